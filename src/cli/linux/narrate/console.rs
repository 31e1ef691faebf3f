//! One line to the console of this host, which no process owns: a getty that starts hangs up (vhangup(2)) whoever had
//! it open before, so it is opened for each line, as systemd does.

use nix::errno::Errno;
use nix::fcntl::OFlag;
use std::fs::{File, OpenOptions};
use std::io::{self, Write};
use std::os::fd::AsFd;
use std::os::unix::fs::{FileTypeExt, MetadataExt, OpenOptionsExt};
use std::path::Path;
use std::time::Duration;

/// The console of a unit with `TTYPath=/dev/console`.
pub const PLACE: &str = "/dev/console";

/// While it is being hung up, opening and writing fail with EIO. systemd tries again for a second too.
const ATTEMPTS: u32 = 20;
const PAUSE: Duration = Duration::from_millis(50);

/// Returns whether systemd connected standard output to a terminal. One that was hung up meanwhile answers no question
/// about terminals any more, and is still a character device; so is `/dev/null`, which has no reader.
pub fn is_stdout() -> bool {
    let Ok(stdout) = io::stdout().as_fd().try_clone_to_owned() else { return false };
    let Ok(stdout) = File::from(stdout).metadata() else { return false };
    let null = std::fs::metadata("/dev/null").is_ok_and(|null| null.rdev() == stdout.rdev());
    stdout.file_type().is_char_device() && !null
}

/// Writes one line in one go. Never waits for a terminal without a reader.
///
/// # Errors
/// The console cannot be opened, or takes nothing.
pub fn write_line(console: &Path, line: &str) -> io::Result<()> {
    for _ in 1..ATTEMPTS {
        match try_line(console, line) {
            Err(error) if error.raw_os_error() == Some(Errno::EIO as i32) => std::thread::sleep(PAUSE),
            ended => return ended,
        }
    }
    try_line(console, line)
}

fn try_line(console: &Path, line: &str) -> io::Result<()> {
    let flags = OFlag::O_NOCTTY | OFlag::O_NONBLOCK | OFlag::O_CLOEXEC;
    let mut console = OpenOptions::new().write(true).custom_flags(flags.bits()).open(console)?;
    console.write_all(format!("{line}\n").as_bytes())
}

#[cfg(test)]
#[allow(clippy::disallowed_methods)]
mod tests {
    use super::*;
    use std::io::{BufRead, BufReader};
    use std::process::{Command, Stdio};

    /// A terminal that says what it got, and hangs up when asked: as a getty does, in a session of its own.
    const TERMINAL: &str = r#"
import ctypes, fcntl, os, pty, signal, sys, termios
master, held = pty.openpty()
name = os.ttyname(held)
def hang_up():
    if os.fork() == 0:
        signal.signal(signal.SIGHUP, signal.SIG_IGN)
        os.setsid()
        fcntl.ioctl(os.open(name, os.O_RDWR), termios.TIOCSCTTY, 1)
        os._exit(ctypes.CDLL(None).vhangup() != 0)
    return os.waitstatus_to_exitcode(os.wait()[1]) == 0
print(name, flush=True)
for command in sys.stdin:
    if command == 'read\n':
        print(os.read(master, 1000).decode().strip(), flush=True)
    else:
        print('gone' if hang_up() else 'refused', flush=True)
        held = os.open(name, os.O_RDWR | os.O_NOCTTY)
"#;

    #[test]
    fn a_console_that_was_hung_up_takes_the_next_line() {
        if !nix::unistd::geteuid().is_root() {
            println!("SKIPPED a console that was hung up: only root hangs up a terminal");
            return;
        }
        let mut terminal = Command::new("python3")
            .args(["-c", TERMINAL])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .unwrap();
        let (mut orders, mut answers) =
            (terminal.stdin.take().unwrap(), BufReader::new(terminal.stdout.take().unwrap()));
        let mut answer = || {
            let mut line = String::new();
            answers.read_line(&mut line).unwrap();
            line.trim_end().to_owned()
        };
        let place = std::path::PathBuf::from(answer());
        let mut held = OpenOptions::new().write(true).custom_flags(OFlag::O_NOCTTY.bits()).open(&place).unwrap();
        write_line(&place, "one").unwrap();
        writeln!(orders, "read").unwrap();
        assert_eq!(answer(), "one");
        writeln!(orders, "hang up").unwrap();
        assert_eq!(answer(), "gone");
        let lost = held.write(b"lost\n").unwrap_err();
        assert_eq!(lost.raw_os_error(), Some(Errno::EIO as i32), "what was open before is dead: this lost the line");
        write_line(&place, "two").unwrap();
        writeln!(orders, "read").unwrap();
        assert_eq!(answer(), "two");
        drop(orders);
        assert!(terminal.wait().unwrap().success());
    }
}
