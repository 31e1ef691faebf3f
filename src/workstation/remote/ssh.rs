//! Runs commands on a master with `ssh`. The destination is always a parsed IP address, and every word of a command
//! is quoted, so no text of a manifest becomes an option or shell code. Every command has a [`Limit`].

mod exchange;
#[cfg(unix)]
pub mod questions;
mod sharing;

use super::failure;
use crate::progress;
use exchange::{Aborted, exchange};
use quorate_base::ident::NodeName;
use quorate_base::sanitize;
use quorate_model::manifest::Master;
use std::collections::BTreeMap;
use std::io::{self, IsTerminal, Read};
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::Mutex;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::time::Duration;

/// The exit code by which ssh reports a failure of its own.
pub(super) const SSH_FAILED: i32 = 255;

/// The silence allowed to a request that reads or writes a few small files.
pub(super) const ORDINARY: Duration = Duration::from_secs(30);
/// The silence allowed to one that asks other servers, or reads or syncs a whole database.
pub(super) const SLOW: Duration = Duration::from_secs(10 * 60);
/// The silence allowed to one that pulls images, restarts servers or overwrites a disk.
pub(super) const LONG: Duration = Duration::from_secs(60 * 60);
/// The time for a login while a person can answer ssh. It is sshd's default `LoginGraceTime`.
const ATTENDED_LOGIN: Duration = Duration::from_secs(120);
/// The time for any other login: ssh's `ConnectTimeout`, or the touch of a security key that an agent asks for.
const UNATTENDED_LOGIN: Duration = Duration::from_secs(45);

/// More of a request's input than ssh takes before the login. A second attempt sends it again.
const REPEATABLE_BYTES: u64 = 1 << 20;

/// The remote command prints this before and after its output, which sets that apart from the text of login scripts.
const MARKER: &str = "==quorate-output==";
const MARK_BOTH: &str = r#"printf %s "$0"; printf %s "$0" >&2; "$@"; code=$?; printf %s "$0"; exit $code"#;
const MARK_ERRORS: &str = r#"printf %s "$0" >&2; exec "$@""#;

/// The times after which the workstation gives a request up.
#[derive(Debug, Clone, Copy)]
pub struct Limit {
    /// The time until the command starts, which includes ssh's questions.
    pub login: Duration,
    /// The time for which the command may then take no input and give no output.
    pub silence: Duration,
}

impl Limit {
    /// Returns the limit with this `silence`, and with time for ssh's questions.
    pub(super) fn of(silence: Duration) -> Self {
        Self { login: if is_attended() { ATTENDED_LOGIN } else { UNATTENDED_LOGIN }, silence }
    }

    /// Returns the limit for a command that the host itself ends after so many seconds.
    pub(super) fn beyond(seconds: u32) -> Self {
        Self::of(Duration::from_secs(u64::from(seconds) + 5))
    }
}

/// Returns whether a person can answer ssh's questions.
fn is_attended() -> bool {
    io::stdin().is_terminal() || io::stderr().is_terminal()
}

/// The way to log in.
#[derive(Debug, Clone, Default)]
pub struct Login {
    /// The account; any other than root needs sudo without a password.
    pub user: String,
    /// A configuration file in place of the user's.
    pub config: Option<PathBuf>,
    /// For each address that a master is moving to, the one under which its host key is known.
    pub moves: BTreeMap<IpAddr, IpAddr>,
    /// A key to offer after the configured ones.
    pub key: Option<PathBuf>,
    /// A shorter time for each login, without that for a person's answers.
    pub patience: Option<Duration>,
}

impl Login {
    /// Returns the connection to `master`.
    pub fn to(&self, master: &Master) -> Connection {
        let known_as = self.moves.get(&master.address).copied();
        Connection { login: self.clone(), name: master.name.clone(), address: master.address, known_as }
    }
}

/// One master, as ssh reaches it.
#[derive(Debug, Clone)]
pub struct Connection {
    /// The way to log in.
    pub login: Login,
    /// The master.
    pub name: NodeName,
    /// Its address.
    pub address: IpAddr,
    /// The address under which its host key is known, while it moves to another.
    pub known_as: Option<IpAddr>,
}

/// The result of a command that ran.
#[derive(Debug)]
pub struct Reply {
    /// Its exit code.
    pub code: i32,
    /// Its standard output.
    pub output: Vec<u8>,
    /// Its standard error, as one line.
    pub errors: String,
    /// False if the login failed.
    pub has_started: bool,
}

/// The reason why a command did not run to its end.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{name} ({address}): {cause}")]
pub struct Unreachable {
    name: NodeName,
    address: IpAddr,
    /// The class of the cause.
    pub kind: Kind,
    cause: String,
}

/// The causes of [`Unreachable`] that callers tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// The [`Limit`] ran out. The host may be on, and the command may still run.
    Hung,
    /// sshd or a jump host hung up before the login, so the command did not start.
    Throttled,
    /// Any other cause.
    Other,
}

impl Connection {
    /// Runs `words` as root with `input` on standard input.
    ///
    /// # Errors
    /// ssh failed; the text has the remedy.
    pub(super) fn run(&self, limit: Limit, words: &[&str], input: impl Read) -> Result<Reply, Unreachable> {
        let reply = self.request(MARK_BOTH, words, input, limit)?;
        match marked(&reply.output) {
            Some(output) => Ok(Reply { output: output.to_vec(), ..reply }),
            None => Err(self.unreachable(Kind::Other, failure::not_run(self, &one_line(&reply.output), &reply))),
        }
    }

    /// Runs `words` with their output on this process's own. The limit takes that output for silence.
    ///
    /// # Errors
    /// As [`Connection::run`].
    pub(super) fn show(&self, limit: Limit, words: &[&str], input: &[u8]) -> Result<Reply, Unreachable> {
        self.request(MARK_ERRORS, words, input, limit)
    }

    #[expect(clippy::disallowed_methods, reason = "the user's ssh brings their keys, agent and jump hosts")]
    fn ssh(&self) -> Command {
        let mut ssh = Command::new("ssh");
        if let Some(config) = &self.login.config {
            ssh.arg("-F").arg(config);
        }
        ssh.args(["-T", "-oConnectTimeout=20", "-oServerAliveInterval=10", "-l", &self.login.user]);
        ssh.args(self.known_as.map(|address| format!("-oHostKeyAlias={address}")));
        ssh
    }

    /// Ends the arguments of `ssh` with the host and its command.
    fn command<'a>(&self, ssh: &'a mut Command, script: &str, words: &[&str]) -> &'a mut Command {
        let sudo: &[&str] = if self.login.user == "root" { &[] } else { &["sudo", "-n"] };
        let quoted: Vec<String> = ["sh", "-c", script, MARKER]
            .iter()
            .chain(sudo)
            .chain(words)
            .map(|word| format!("'{}'", word.replace('\'', r"'\''")))
            .collect();
        ssh.arg("--").arg(self.address.to_string()).arg(quoted.join(" "))
    }

    /// Returns ssh's settings for this host, as the user's configuration makes them.
    fn settings(&self) -> String {
        static KNOWN: Mutex<BTreeMap<IpAddr, String>> = Mutex::new(BTreeMap::new());
        let known = progress::locked(&KNOWN).get(&self.address).cloned();
        known.unwrap_or_else(|| {
            let (mut ssh, time) = (self.ssh(), Duration::from_secs(3));
            ssh.args(["-G", "--", &self.address.to_string(), "true"]).stdout(Stdio::piped());
            let reply = exchange(&mut ssh, io::empty(), Limit { login: time, silence: time }, |_| {});
            let text = String::from_utf8_lossy(&reply.map(|it| it.output).unwrap_or_default()).into_owned();
            progress::locked(&KNOWN).entry(self.address).or_insert(text).clone()
        })
    }

    /// Runs a request.
    fn request(&self, script: &str, words: &[&str], mut input: impl Read, limit: Limit) -> Result<Reply, Unreachable> {
        let (settings, mut head) = (self.settings(), Vec::new());
        let values = |name| settings.lines().filter_map(move |line| line.strip_prefix(name));
        let has_proxy = values("proxyjump ").chain(values("proxycommand ")).next().is_some();
        let read = input.by_ref().take(REPEATABLE_BYTES).read_to_end(&mut head);
        read.map_err(|error| self.aborted(Aborted::Input(error), limit))?;
        let mut attempt = |shares: bool| {
            let mut ssh = self.ssh();
            #[cfg(unix)]
            questions::route_questions(&mut ssh);
            if shares && values("controlpath ").next().is_none() {
                sharing::share_connection(&mut ssh, self.address);
            }
            // Any key on the command line would hide the default ones.
            if let Some((key, _)) = self.login.key.as_ref().zip(values("identityfile ").next()) {
                ssh.args(values("identityfile ").map(|file| format!("-oIdentityFile=\"{file}\""))).arg("-i").arg(key);
            }
            if script == MARK_BOTH {
                ssh.stdout(Stdio::piped());
            }
            let limit = Limit { login: self.login.patience.unwrap_or(limit.login), ..limit };
            let mut wait = progress::Wait::default();
            let tell = |what: &str| wait.set(format!("{}  {}", self.name, sanitize::line(what)));
            exchange(self.command(&mut ssh, script, words), head.as_slice().chain(&mut input), limit, tell)
                .map_err(|aborted| self.aborted(aborted, limit))
        };
        let mut reply = attempt(true)?;
        // For a connection that stays open, ssh discards the proxy's errors.
        if has_proxy && !reply.has_started && failure::is_throttled(&reply) {
            reply = attempt(false)?;
        }
        match failure::explain(self, &reply) {
            Some(cause) if failure::is_throttled(&reply) => Err(self.unreachable(Kind::Throttled, cause)),
            Some(cause) => Err(self.unreachable(Kind::Other, cause)),
            None => Ok(Reply { errors: one_line(reply.errors.as_bytes()), ..reply }),
        }
    }

    fn aborted(&self, aborted: Aborted, limit: Limit) -> Unreachable {
        let (kind, cause) = match aborted {
            Aborted::Ssh(error) => (Kind::Other, format!("cannot run 'ssh': {error}; install the OpenSSH client")),
            Aborted::Input(error) => (Kind::Other, format!("cannot read the file to send: {error}")),
            Aborted::Login if self.login.patience.is_some() => (Kind::Hung, "no answer yet".into()),
            Aborted::Login => (Kind::Hung, failure::hung_login(self, &in_words(limit.login))),
            Aborted::Silence => (Kind::Hung, failure::hung_command(&in_words(limit.silence))),
        };
        self.unreachable(kind, cause)
    }

    pub(super) fn unreachable(&self, kind: Kind, cause: String) -> Unreachable {
        Unreachable { name: self.name.clone(), address: self.address, kind, cause }
    }
}

fn in_words(time: Duration) -> String {
    match time.as_secs() {
        seconds @ ..180 => format!("{seconds} s"),
        seconds => format!("{} min", seconds / 60),
    }
}

/// Asks all `masters` at once.
pub fn in_parallel<M: Sync, T: Send>(masters: &[M], ask: impl Fn(&M) -> T + Sync) -> Vec<T> {
    at_most(masters.len(), masters, ask)
}

/// Asks the `hosts` in their order, but no more than `limit` at once.
pub fn at_most<M: Sync, T: Send>(limit: usize, hosts: &[M], ask: impl Fn(&M) -> T + Sync) -> Vec<T> {
    let next = AtomicUsize::new(0);
    let work = || -> Vec<(usize, T)> {
        let places = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
        places.map_while(|at| Some((at, ask(hosts.get(at)?)))).collect()
    };
    let mut answers: Vec<_> = std::thread::scope(|scope| {
        let threads: Vec<_> = (0..limit.min(hosts.len())).map(|_| scope.spawn(work)).collect();
        threads.into_iter().flat_map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    });
    answers.sort_by_key(|(at, _)| *at);
    answers.into_iter().map(|(_, answer)| answer).collect()
}

/// Returns the bytes between the first and the last marker.
fn marked(output: &[u8]) -> Option<&[u8]> {
    let is_marker = |window: &[u8]| window == MARKER.as_bytes();
    let start = output.windows(MARKER.len()).position(is_marker)? + MARKER.len();
    output.get(start..output.windows(MARKER.len()).rposition(is_marker)?)
}

pub(super) fn one_line(text: &[u8]) -> String {
    sanitize::sentence(&String::from_utf8_lossy(text).split_whitespace().collect::<Vec<_>>().join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a real shell reads the command, as on a master")]
    fn a_remote_shell_reads_each_word_as_text() {
        let login = Login { user: "root".into(), ..Login::default() };
        let master = Connection { login, name: "m1".parse().unwrap(), address: [127, 0, 0, 1].into(), known_as: None };
        let text = "it's $(echo x); `echo y` \\ \"*\"\n-o";
        let mut ssh = master.ssh();
        master.command(&mut ssh, MARK_BOTH, &["printf", "%s", text]);
        let printed = Command::new("sh").arg("-c").arg(ssh.get_args().last().unwrap()).output().unwrap();
        assert_eq!(marked(&printed.stdout), Some(text.as_bytes()));
    }
}
