//! A terminal that a live view borrows: the alternate screen without a cursor, and single keys without an echo.
//!
//! Whatever ends the view gives back what was there before: a key, a signal, an error, a panic (by [`Drop`]). A view
//! that is suspended (Ctrl-Z) gives it back as well, and takes it again when it goes on.

use anyhow::{Context, Result};
use nix::sys::termios::{LocalFlags, SetArg, SpecialCharacterIndices, Termios, tcgetattr, tcsetattr};
use nix::unistd::{getpgrp, tcgetpgrp};
use std::io::{self, IsTerminal, Read, Write};
use tokio::sync::mpsc::{Receiver, channel};

/// Another screen, and no cursor on it.
const TAKE: &[u8] = b"\x1b[?1049h\x1b[?25l";
/// The cursor, and what was on the screen before.
const GIVE_BACK: &[u8] = b"\x1b[?25h\x1b[?1049l";

/// A borrowed terminal.
#[derive(Debug)]
pub struct Terminal {
    /// The mode in which its keys were read before; none where they are not ours to read.
    before: Option<Termios>,
}

impl Terminal {
    /// Borrows the terminal of standard output, with the keys of standard input if that is one, too, and ours.
    ///
    /// # Errors
    /// It cannot be written to.
    pub fn take() -> Result<Self> {
        let before = before();
        if let Some(before) = &before {
            set(&single_keys(before));
        }
        // From here on it is given back, also when the write below fails.
        let taken = Self { before };
        write(TAKE).context("cannot write to the terminal")?;
        Ok(taken)
    }

    /// Returns whether single keys are heard.
    pub fn hears_keys(&self) -> bool {
        self.before.is_some()
    }
}

impl Drop for Terminal {
    fn drop(&mut self) {
        if let Some(before) = &self.before {
            set(before);
        }
        // A terminal that is gone needs no restoring.
        let _ = write(GIVE_BACK);
    }
}

/// Returns how the keys of standard input are read now. A process in the background does not touch them: it would be
/// stopped.
fn before() -> Option<Termios> {
    let input = io::stdin();
    let is_ours = input.is_terminal() && tcgetpgrp(&input).is_ok_and(|foreground| foreground == getpgrp());
    is_ours.then(|| tcgetattr(&input).ok()).flatten()
}

/// Returns the settings that pass keys one by one and without an echo; Ctrl-C and Ctrl-Z go on being signals.
fn single_keys(before: &Termios) -> Termios {
    let mut keys = before.clone();
    keys.local_flags.remove(LocalFlags::ICANON | LocalFlags::ECHO);
    keys.control_chars[SpecialCharacterIndices::VMIN as usize] = 1;
    keys.control_chars[SpecialCharacterIndices::VTIME as usize] = 0;
    keys
}

fn set(to: &Termios) {
    // A terminal that is gone has no keys.
    let _ = tcsetattr(io::stdin(), SetArg::TCSADRAIN, to);
}

fn write(sequence: &[u8]) -> io::Result<()> {
    let mut out = io::stdout();
    out.write_all(sequence)?;
    out.flush()
}

/// Returns the keys that are pressed, as bytes. They are read on a thread of their own: standard input is shared with
/// the shell, which would find it non-blocking. The thread ends with the process.
pub fn keys() -> Receiver<u8> {
    let (pressed, keys) = channel(1);
    std::thread::spawn(move || {
        let mut key = [0];
        while let Ok(1) = io::stdin().read(&mut key) {
            if pressed.blocking_send(key[0]).is_err() {
                break;
            }
        }
    });
    keys
}
