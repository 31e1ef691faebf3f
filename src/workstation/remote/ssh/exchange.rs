//! Runs one `ssh` process, and ends it when the host stays silent for too long. A host with a stalled disk still
//! answers ssh's keepalives, and `timeout` on the host starts only after the login.

use super::{Limit, MARKER, ORDINARY, Reply, SSH_FAILED};
use crate::progress::{IS_ASKING, locked};
use quorate_base::out::PROGRESS;
use std::io::{self, Read, Write};
use std::process::{Child, Command, Stdio};
use std::sync::atomic::Ordering;
use std::sync::mpsc::{Sender, channel};
use std::sync::{Condvar, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// More than the largest support bundle.
const MOST_BYTES: u64 = 256 << 20;
/// The size of a pipe's buffer, so that a slow link shows progress often.
const BLOCK_BYTES: usize = 64 << 10;
/// Silence is counted in these steps and not by a clock, so the time that the workstation is suspended does not count.
const TICK: Duration = Duration::from_millis(100);
/// The step between the end of ssh's output and its exit.
const LAST_TICK: Duration = Duration::from_millis(1);
/// sshd's default `MaxStartups` drops logins from the tenth on, and a jump host sees those to all hosts. On
/// Windows, each ssh asks its own questions.
const MOST_LOGINS: usize = if cfg!(unix) { 8 } else { 1 };
/// A login that takes longer has passed the jump host and waits for a dead host. It must not keep the others waiting.
const SLOT_HELD: Duration = if cfg!(unix) { Duration::from_secs(5) } else { Duration::MAX };
/// The time after which a login counts as a wait.
const NOTED_AFTER: Duration = Duration::from_secs(2);

static LOGINS: Mutex<usize> = Mutex::new(0);
static LOGIN_ENDED: Condvar = Condvar::new();

/// The reason why ssh has no exit code.
#[derive(Debug)]
pub(super) enum Aborted {
    /// ssh could not be run.
    Ssh(io::Error),
    /// The input could not be read.
    Input(io::Error),
    /// The command did not start in time.
    Login,
    /// The command took no input and gave no output for too long.
    Silence,
}

enum Event {
    /// Standard output (0) or standard error (1) has these bytes.
    Read(usize, Vec<u8>),
    /// One of the two has ended.
    Closed,
    /// Standard input can take a block.
    Writable,
}

/// The permission to have one login under way.
struct Slot;

impl Slot {
    fn take() -> Self {
        *LOGIN_ENDED
            .wait_while(locked(&LOGINS), |logins| *logins >= MOST_LOGINS)
            .unwrap_or_else(PoisonError::into_inner) += 1;
        Self
    }
}

impl Drop for Slot {
    fn drop(&mut self) {
        *locked(&LOGINS) -= 1;
        LOGIN_ENDED.notify_one();
    }
}

/// Runs `ssh` with `input`. `tell` gets what the command waits for.
pub(super) fn exchange(
    ssh: &mut Command,
    input: impl Read,
    limit: Limit,
    tell: impl FnMut(&str),
) -> Result<Reply, Aborted> {
    let slot = Slot::take();
    let mut child = ssh.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().map_err(Aborted::Ssh)?;
    watch(&mut child, slot, input, limit, tell).inspect_err(|_| end(&mut child))
}

fn watch(
    child: &mut Child,
    slot: Slot,
    mut input: impl Read,
    limit: Limit,
    mut tell: impl FnMut(&str),
) -> Result<Reply, Aborted> {
    // No thread is joined: a proxy command can outlive ssh, and keep its pipes open.
    let (sender, events) = channel();
    let mut stdin = child.stdin.take().map(|pipe| write(pipe, sender.clone()));
    read(child.stdout.take(), 0, sender.clone());
    read(child.stderr.take(), 1, sender.clone());
    let (mut slot, mut printed, mut has_progress) = (Some(slot), [Vec::new(), Vec::new()], false);
    let (mut open, mut has_started, mut silent) = (2, false, Duration::ZERO);
    let status = loop {
        if open == 0
            && let Some(status) = child.try_wait().map_err(Aborted::Ssh)?
        {
            break status;
        }
        let tick = if open == 0 { LAST_TICK } else { TICK };
        let event = events.recv_timeout(tick).ok();
        match &event {
            Some(Event::Read(pipe, bytes)) => {
                let unseen = printed[*pipe].len().saturating_sub(MARKER.len());
                printed[*pipe].extend(bytes);
                has_started =
                    has_started || printed[*pipe][unseen..].windows(MARKER.len()).any(|it| it == MARKER.as_bytes());
                let said = String::from_utf8_lossy(if *pipe == 1 { bytes } else { &[] });
                if let Some((_, what)) = said.lines().rev().find_map(|line| line.split_once(PROGRESS)) {
                    has_progress = true;
                    tell(what);
                }
            }
            Some(Event::Closed) => open -= 1,
            Some(Event::Writable) => {
                let mut block = Vec::new();
                input.by_ref().take(BLOCK_BYTES as u64).read_to_end(&mut block).map_err(Aborted::Input)?;
                stdin = stdin.filter(|stdin| !block.is_empty() && stdin.send(block).is_ok());
            }
            None if !has_started && IS_ASKING.load(Ordering::Relaxed) => {}
            None => silent += tick,
        }
        if has_started && event.is_some() {
            silent = Duration::ZERO;
        }
        slot.take_if(|_| has_started || silent >= SLOT_HELD);
        let (most, late) = if has_started { (limit.silence, Aborted::Silence) } else { (limit.login, Aborted::Login) };
        if silent >= most {
            return Err(late);
        }
        if silent == NOTED_AFTER && !has_started {
            tell("waits for the login");
        } else if silent == ORDINARY / 2 && has_started && !has_progress && !crate::progress::is_explained() {
            tell("is still at work");
        }
    };
    let [output, errors] = printed;
    let errors = String::from_utf8_lossy(&errors);
    let errors = errors.split_once(MARKER).map_or(&*errors, |(_, own)| own);
    let errors = errors.split_inclusive('\n').filter(|line| !line.starts_with(PROGRESS)).collect();
    Ok(Reply { code: status.code().unwrap_or(SSH_FAILED), output, errors, has_started })
}

/// Writes each block that the returned sender gets. If ssh ends before it has read them, its exit code says why.
fn write(mut pipe: impl Write + Send + 'static, events: Sender<Event>) -> Sender<Vec<u8>> {
    let (sender, blocks) = channel::<Vec<u8>>();
    thread::spawn(move || {
        while events.send(Event::Writable).is_ok() && blocks.recv().is_ok_and(|it| pipe.write_all(&it).is_ok()) {}
    });
    sender
}

fn read(pipe: Option<impl Read + Send + 'static>, index: usize, events: Sender<Event>) {
    struct Forward<'a>(usize, &'a Sender<Event>);
    impl Write for Forward<'_> {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.1.send(Event::Read(self.0, bytes.to_vec())).map(|()| bytes.len()).map_err(io::Error::other)
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    thread::spawn(move || {
        // Output that is cut short lacks its last marker.
        let _copied = pipe.map(|pipe| io::copy(&mut pipe.take(MOST_BYTES), &mut Forward(index, &events)));
        events.send(Event::Closed).is_ok()
    });
}

fn end(child: &mut Child) {
    // At a question, ssh has turned the terminal's echo off. This signal lets it turn that on again.
    #[cfg(target_os = "linux")]
    if let Ok(id) = child.id().try_into()
        && nix::sys::signal::kill(nix::unistd::Pid::from_raw(id), nix::sys::signal::SIGTERM).is_ok()
    {
        thread::sleep(TICK);
    }
    let _or_it_has_ended = child.kill().and_then(|()| child.wait());
}

#[cfg(all(test, unix))]
#[expect(clippy::disallowed_methods, reason = "a shell stands in for ssh")]
mod tests {
    use super::*;

    const NEVER: Duration = Duration::from_secs(600);

    fn run(script: &str, input: impl Read, login: Duration, silence: Duration) -> Result<Reply, Aborted> {
        let mut shell = Command::new("sh");
        shell.args(["-c", script, MARKER]).stdout(Stdio::piped());
        exchange(&mut shell, input, Limit { login, silence }, |_| {})
    }

    #[test]
    fn a_hung_login_and_a_hung_command_each_end_at_their_own_limit() {
        assert!(matches!(run("echo banner >&2; exec sleep 60", io::empty(), TICK, NEVER), Err(Aborted::Login)));
        // A child keeps the pipes open, and nothing reads the endless input.
        let hung = run("printf $0 >&2; exec 3<&0; sleep 9 & exec sleep 60", io::repeat(0), NEVER, TICK);
        assert!(matches!(hung, Err(Aborted::Silence)), "{hung:?}");
    }

    #[test]
    fn the_time_for_a_question_does_not_count_against_the_command() {
        assert_eq!(run("sleep 3; printf $0; exit 7", io::empty(), NEVER, TICK * 20).unwrap().code, 7);
    }

    #[test]
    fn an_upload_outlasts_its_limit_while_it_makes_progress() {
        let slow = "printf $0 >&2; for _ in $(seq 20); do sleep 0.2; head -c 131072 >/dev/null; done; wc -c";
        let reply = run(slow, io::repeat(1).take(21 * 131_072), NEVER, TICK * 30).unwrap();
        assert_eq!(String::from_utf8_lossy(&reply.output).trim(), "131072");
    }

    #[test]
    fn an_input_that_cannot_be_read_is_no_success() {
        let directory = std::fs::File::open("/").unwrap();
        assert!(matches!(run("printf $0; cat", directory, NEVER, NEVER), Err(Aborted::Input(_))));
    }
}
