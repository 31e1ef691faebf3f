//! Runs commands on a master with `ssh`. The destination is always a parsed IP address, and every word of a command
//! is quoted, so no text of a manifest becomes an option or shell code.

use super::failure;
use crate::foreign;
use crate::ident::NodeName;
use crate::manifest::Master;
use std::collections::BTreeMap;
use std::io::{self, Read, Write};
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::{Command, Stdio};

/// The exit code by which ssh reports a failure of its own.
pub(super) const SSH_FAILED: i32 = 255;
/// More than the largest support bundle.
const MOST_BYTES: u64 = 256 << 20;

/// The remote command prints this before and after its output, which sets that apart from the text of login scripts.
const MARKER: &str = "==quorate-output==";
const MARK_BOTH: &str = r#"printf %s "$0"; printf %s "$0" >&2; "$@"; code=$?; printf %s "$0"; exit $code"#;
const MARK_ERRORS: &str = r#"printf %s "$0" >&2; exec "$@""#;

/// The way to log in.
#[derive(Debug, Clone)]
pub struct Login {
    /// The account; any other than root needs sudo without a password.
    pub user: String,
    /// A configuration file in place of the user's.
    pub config: Option<PathBuf>,
    /// For each address that a master is moving to, the one under which its host key is known.
    pub moves: BTreeMap<IpAddr, IpAddr>,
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
}

/// The reason why a command did not run to its end.
#[derive(Debug, Clone, thiserror::Error)]
#[error("{name} ({address}): {cause}")]
pub struct Unreachable {
    name: NodeName,
    address: IpAddr,
    cause: String,
}

impl Connection {
    /// Runs `words` as root with `input` on standard input.
    ///
    /// # Errors
    /// ssh failed; the text has the remedy.
    pub(super) fn run(&self, words: &[&str], input: &[u8]) -> Result<Reply, Unreachable> {
        let reply = self.finish(exchange(self.command(MARK_BOTH, words).stdout(Stdio::piped()), input))?;
        match marked(&reply.output) {
            Some(output) => Ok(Reply { output: output.to_vec(), ..reply }),
            None => Err(self.unreachable(failure::not_run(self, &one_line(&reply.output), &reply))),
        }
    }

    /// Runs `words` with their output on this process's own.
    ///
    /// # Errors
    /// As [`Connection::run`].
    pub(super) fn show(&self, words: &[&str], input: &[u8]) -> Result<Reply, Unreachable> {
        self.finish(exchange(&mut self.command(MARK_ERRORS, words), input))
    }

    #[expect(clippy::disallowed_methods, reason = "the user's ssh brings their keys, agent and jump hosts")]
    fn command(&self, script: &str, words: &[&str]) -> Command {
        let mut ssh = Command::new("ssh");
        if let Some(config) = &self.login.config {
            ssh.arg("-F").arg(config);
        }
        ssh.args(["-T", "-oConnectTimeout=20", "-oServerAliveInterval=10", "-l", &self.login.user]);
        ssh.args(self.known_as.map(|address| format!("-oHostKeyAlias={address}")));
        let sudo: &[&str] = if self.login.user == "root" { &[] } else { &["sudo", "-n"] };
        let quoted: Vec<String> = ["sh", "-c", script, MARKER]
            .iter()
            .chain(sudo)
            .chain(words)
            .map(|word| format!("'{}'", word.replace('\'', r"'\''")))
            .collect();
        ssh.arg("--").arg(self.address.to_string()).arg(quoted.join(" "));
        ssh
    }

    fn finish(&self, reply: io::Result<Reply>) -> Result<Reply, Unreachable> {
        let reply = reply
            .map_err(|error| self.unreachable(format!("cannot run 'ssh': {error}; install the OpenSSH client")))?;
        match failure::explain(self, &reply) {
            Some(cause) => Err(self.unreachable(cause)),
            None => Ok(Reply { errors: one_line(reply.errors.as_bytes()), ..reply }),
        }
    }

    fn unreachable(&self, cause: String) -> Unreachable {
        Unreachable { name: self.name.clone(), address: self.address, cause }
    }
}

/// Asks all `masters` at once.
pub fn together<M: Sync, T: Send>(masters: &[M], ask: impl Fn(&M) -> T + Sync) -> Vec<T> {
    std::thread::scope(|scope| {
        let threads: Vec<_> = masters.iter().map(|master| scope.spawn(|| ask(master))).collect();
        threads.into_iter().map(|it| it.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic))).collect()
    })
}

fn exchange(ssh: &mut Command, input: &[u8]) -> io::Result<Reply> {
    let mut child = ssh.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let (stdin, stdout, stderr) = (child.stdin.take(), child.stdout.take(), child.stderr.take());
    let (output, errors) = std::thread::scope(|scope| {
        // If ssh ends before it has read its input, its exit code says why.
        scope.spawn(move || stdin.map(|mut stdin| stdin.write_all(input)));
        let errors = scope.spawn(|| read(stderr));
        (read(stdout), errors.join().unwrap_or_else(|_| Ok(Vec::new())))
    });
    let code = child.wait()?.code().unwrap_or(SSH_FAILED);
    let errors = String::from_utf8_lossy(&errors?).into_owned();
    let errors = errors.split_once(MARKER).map_or(errors.as_str(), |(_, own)| own).to_owned();
    Ok(Reply { code, output: output?, errors })
}

/// Returns the bytes between the first and the last marker.
fn marked(output: &[u8]) -> Option<&[u8]> {
    let is_marker = |window: &[u8]| window == MARKER.as_bytes();
    let start = output.windows(MARKER.len()).position(is_marker)? + MARKER.len();
    output.get(start..output.windows(MARKER.len()).rposition(is_marker)?)
}

pub(super) fn one_line(text: &[u8]) -> String {
    foreign::sentence(&String::from_utf8_lossy(text).split_whitespace().collect::<Vec<_>>().join(" "))
}

fn read(pipe: Option<impl Read>) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    if let Some(pipe) = pipe {
        pipe.take(MOST_BYTES).read_to_end(&mut bytes)?;
    }
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "a real shell reads the command, as on a master")]
    fn a_remote_shell_reads_each_word_as_text() {
        let login = Login { user: "root".into(), config: None, moves: BTreeMap::new() };
        let master = Connection { login, name: "m1".parse().unwrap(), address: [127, 0, 0, 1].into(), known_as: None };
        let text = "it's $(echo x); `echo y` \\ \"*\"\n-o";
        let ssh = master.command(MARK_BOTH, &["printf", "%s", text]);
        let printed = Command::new("sh").arg("-c").arg(ssh.get_args().last().unwrap()).output().unwrap();
        assert_eq!(marked(&printed.stdout), Some(text.as_bytes()));
    }
}
