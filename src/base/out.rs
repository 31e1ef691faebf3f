//! Standard output and standard error. The one place that writes to them.
//!
//! A reader that closes its pipe (`quorate status | head -1`) has what it wanted: the rest is dropped, the verb ends as
//! it would have. A device that is full has not: what was to be printed is lost, and [`trouble`] gives the error to the
//! one exit point. Neither stops a verb in the middle of its work.
//!
//! What reaches a terminal holds colours of ours and no other control character, whatever went into the text. What
//! others wrote is made harmless where it enters ([`crate::sanitize`]); this is the second wall.

use crate::sanitize;
use serde::Serialize;
use std::fmt::{Arguments, Write as _};
use std::io::{self, ErrorKind, Write as _};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Mutex, PoisonError};

/// The first error of standard output.
static TROUBLE: Mutex<Option<io::Error>> = Mutex::new(None);
static IS_RESERVED: AtomicBool = AtomicBool::new(false);
static HAS_LEFT_WORK: AtomicBool = AtomicBool::new(false);
static WRITES: AtomicUsize = AtomicUsize::new(0);

/// The start of a line on standard error by which a host tells the workstation what it waits for.
pub const PROGRESS: &str = "in progress: ";

/// The start of each line that names work which a command has left undone.
pub const NOT_DONE: &str = "not done: ";

/// Prints to standard output, as `print!` does.
#[macro_export]
macro_rules! say {
    ($($text:tt)*) => { $crate::out::print(format_args!($($text)*)) };
}

/// Prints to standard output with a newline, as `println!` does.
#[macro_export]
macro_rules! sayln {
    () => { $crate::out::print(format_args!("\n")) };
    ($($text:tt)*) => { $crate::out::print(format_args!("{}\n", format_args!($($text)*))) };
}

/// Prints a line to standard error, as `eprintln!` does.
#[macro_export]
macro_rules! warnln {
    ($($text:tt)*) => { $crate::out::warn(format_args!("{}\n", format_args!($($text)*))) };
}

/// Names work that the command leaves undone, and that the operator has not skipped. The command goes on, but can no
/// longer exit 0.
#[macro_export]
macro_rules! not_done {
    ($($text:tt)*) => { $crate::out::not_done(format_args!($($text)*)) };
}

/// Does the work of [`not_done!`].
pub fn not_done(text: Arguments<'_>) {
    HAS_LEFT_WORK.store(true, Ordering::Relaxed);
    warn(format_args!("{NOT_DONE}{text}\n"));
}

/// Returns whether [`not_done!`] has named any work.
pub fn has_left_work() -> bool {
    HAS_LEFT_WORK.load(Ordering::Relaxed)
}

/// Returns the number of texts that were printed so far.
pub fn writes() -> usize {
    WRITES.load(Ordering::Relaxed)
}

/// Prints to standard output. After an error nothing more is written.
pub fn print(text: Arguments<'_>) {
    if IS_RESERVED.load(Ordering::Relaxed) { warn(text) } else { raw(shown(&text.to_string()).as_bytes()) }
}

/// Reserves standard output for [`json`]. From now on, [`print()`] writes to standard error.
pub fn reserve_for_json() {
    IS_RESERVED.store(true, Ordering::Relaxed);
}

/// Prints a value as an indented JSON document.
pub fn json(value: &impl Serialize) {
    // What is printed as JSON is a tree of strings and numbers: there is nothing in it that JSON could not say.
    let text = serde_json::to_string_pretty(value).unwrap_or_default();
    raw((in_json(&text) + "\n").as_bytes());
}

/// Writes bytes of ours to standard output as they are.
pub fn raw(bytes: &[u8]) {
    WRITES.fetch_add(1, Ordering::Relaxed);
    let mut trouble = TROUBLE.lock().unwrap_or_else(PoisonError::into_inner);
    if trouble.is_none() {
        let mut out = io::stdout().lock();
        *trouble = out.write_all(bytes).and_then(|()| out.flush()).err();
    }
}

/// Prints to standard error. An error there cannot be reported anywhere.
pub fn warn(text: Arguments<'_>) {
    WRITES.fetch_add(1, Ordering::Relaxed);
    let _ = io::stderr().lock().write_all(shown(&text.to_string()).as_bytes());
}

/// Takes the error that lost a part of standard output; a pipe that its reader closed is none.
pub fn trouble() -> Option<io::Error> {
    let trouble = TROUBLE.lock().unwrap_or_else(PoisonError::into_inner).take();
    trouble.filter(|error| error.kind() != ErrorKind::BrokenPipe)
}

/// Returns `text` with its line breaks, tabs and colours (SGR, ECMA-48 §8.3.117) kept, and every other character that
/// is not harmless written as its escape.
pub fn shown(text: &str) -> String {
    let mut out = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(letter) = rest.chars().next() {
        let length = colour(rest).unwrap_or(letter.len_utf8());
        if length > letter.len_utf8() || sanitize::is_harmless(letter) || matches!(letter, '\n' | '\t') {
            out.push_str(&rest[..length]);
        } else {
            // Writing to a String does not fail.
            let _ = write!(out, "\\u{{{:x}}}", u32::from(letter));
        }
        rest = &rest[length..];
    }
    out
}

/// Returns the length of the colour sequence that `text` begins with.
fn colour(text: &str) -> Option<usize> {
    let parameters = text.strip_prefix("\u{1b}[")?;
    let end = parameters.find(|letter: char| !letter.is_ascii_digit() && letter != ';')?;
    parameters[end..].starts_with('m').then_some("\u{1b}[".len() + end + 1)
}

/// Returns a JSON document in which every character that is not harmless is escaped: such characters stand in strings
/// only.
pub fn in_json(document: &str) -> String {
    let mut out = String::with_capacity(document.len());
    for letter in document.chars() {
        if sanitize::is_harmless(letter) || letter == '\n' {
            out.push(letter);
        } else {
            for unit in letter.encode_utf16(&mut [0; 2]) {
                let _ = write!(out, "\\u{unit:04x}");
            }
        }
    }
    out
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn colours_pass_and_what_drives_a_terminal_does_not() {
        let table = [
            ("\u{1b}[1;31mbad\u{1b}[0m\n\tx\n", "\u{1b}[1;31mbad\u{1b}[0m\n\tx\n"),
            ("\u{1b}[2J", "\\u{1b}[2J"),
            ("\u{1b}]0;title\u{7}", "\\u{1b}]0;title\\u{7}"),
            ("\u{1b}[31", "\\u{1b}[31"),
            ("\u{1b}[31\u{1b}[m", "\\u{1b}[31\u{1b}[m"),
            ("a\rb\u{9b}m\u{202e}", "a\\u{d}b\\u{9b}m\\u{202e}"),
        ];
        for (text, expected) in table {
            assert_eq!(shown(text), expected, "{text:?}");
        }
    }

    proptest! {
        #[test]
        fn a_json_document_keeps_its_value_and_holds_no_dangerous_character(text in any::<String>()) {
            let document = in_json(&serde_json::to_string_pretty(&[&text]).unwrap());
            prop_assert!(document.chars().all(|letter| letter == '\n' || sanitize::is_harmless(letter)));
            prop_assert_eq!(serde_json::from_str::<[String; 1]>(&document).unwrap(), [text]);
        }

        #[test]
        fn without_its_colours_shown_text_holds_no_dangerous_character(text in "[\u{1b}\\[0-9;m\u{9b}\u{7}a\n]{0,60}") {
            let mut rest = &shown(&text)[..];
            while let Some(letter) = rest.chars().next() {
                let length = colour(rest).unwrap_or(letter.len_utf8());
                prop_assert!(length > 1 || letter == '\n' || sanitize::is_harmless(letter), "{rest:?}");
                rest = &rest[length..];
            }
        }
    }
}
