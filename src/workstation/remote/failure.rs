//! Names the cause and the remedy of a failed login. ssh and sudo tell their causes apart only by text.

use super::ssh::{Connection, Reply, SSH_FAILED, one_line};
use quorate_base::shell::word;

/// The exit code of a shell that does not find the program.
const NOT_FOUND: i32 = 127;

/// Words of ssh, and the remedy that follows the line with them. The first match counts.
const REMEDIES: [(&[&str], &str); 10] = [
    (
        &["Too many authentication failures"],
        "ssh offers too many keys: set 'IdentitiesOnly yes' and 'IdentityFile KEY' for this address in ~/.ssh/config",
    ),
    (&["bad permissions", "Bad owner or permissions"], "run 'chmod 600' on that file"),
    (&["signing failed", "Load key"], "ssh cannot use that key: check the file, or unlock it with 'ssh-add KEY'"),
    (
        &["Bad configuration option", "bad configuration options", "open user config file"],
        "correct your SSH configuration",
    ),
    (&["Could not resolve hostname"], "correct 'HostName' or 'ProxyJump' in your SSH configuration"),
    (&["Unable to negotiate"], "allow one of the offered algorithms in your SSH configuration"),
    (&["Connection refused"], "the host is up, but sshd does not listen there: wait for its boot, or check the port"),
    (&["Network is unreachable"], "this workstation has no route there: check its network, or set 'ProxyJump'"),
    (&["timed out", "No route to host", "not responding"], "check its power and cable, and the address on its console"),
    (&["kex_exchange_identification"], "sshd or a jump host hung up before the login: check their limits and logs"),
];

/// Returns why the command did not run to its end; none if it did.
pub(super) fn explain(master: &Connection, reply: &Reply) -> Option<String> {
    let (user, address, errors) = (&master.login.user, master.address, &reply.errors);
    let line = |words: &[&str]| {
        errors.lines().find(|line| words.iter().any(|word| line.contains(word))).map(|line| one_line(line.as_bytes()))
    };
    match reply.code {
        SSH_FAILED if reply.has_started && errors.is_empty() => return Some("the connection was lost".into()),
        SSH_FAILED => {}
        1 | NOT_FOUND => {
            let sudo =
                ["sudo: a password", "must have a tty", "sudoers file", "sudo: not found", "sudo: command not found"];
            let sudo = line(&sudo).map(|line| format!("{line}; give '{user}' sudo without a password, or use --user"));
            let missing = line(&["quorate: not found", "quorate: command not found"]);
            return sudo.or(missing.map(|_| {
                "quorate is not installed there; add '--packages DIR' to 'quorate apply', or correct the address".into()
            }));
        }
        _ => return None,
    }
    let ssh = ssh(master);
    let accept = format!("'{ssh} {user}@{address} true', and compare the fingerprint with that host's console");
    // ssh names the host, which may be a jump host or an alias.
    let host = between(errors, "Host key for ", " has changed").or_else(|| between(errors, "is known for ", " and"));
    let other = host.filter(|host| *host != address.to_string());
    let key = other.map_or("its SSH host key".into(), |host| format!("the SSH host key of {}", word(host)));
    Some(if errors.contains("IDENTIFICATION HAS CHANGED") {
        let file = between(errors, "ssh-keygen -f ", " -R ").map(|file| file.trim_matches(['"', '\'']));
        let file = file.filter(|file| !file.ends_with("/.ssh/known_hosts")).map(|file| format!(" -f {}", word(file)));
        let forget = format!("ssh-keygen -R {}{}", other.map_or(address.to_string(), word), file.unwrap_or_default());
        format!("{key} has changed; if it was reinstalled, run '{forget}' and {accept}")
    } else if errors.contains("Host key verification failed") {
        format!("{key} is not known; run {accept}")
    } else if let Some(known) = REMEDIES.iter().find_map(|(words, remedy)| Some(format!("{}; {remedy}", line(words)?)))
    {
        known
    } else if let Some(line) = line(&["Permission denied"]) {
        format!(
            "it refuses your key for '{user}' ({line}); name the right one as 'IdentityFile' in ~/.ssh/config, or use --user"
        )
    } else {
        format!("{}; '{ssh} -v {user}@{address} true' shows more", one_line(errors.as_bytes()))
    })
}

/// Returns whether a server hung up before the login, as sshd does beyond `MaxStartups`. ssh prints the same line
/// when a jump host cannot reach the host, after that cause.
pub(super) fn is_throttled(reply: &Reply) -> bool {
    let says = |words: &[&str]| words.iter().any(|word| reply.errors.contains(word));
    says(&["_exchange_identification", "Connection closed by UNKNOWN", "MaxStartups"])
        && !says(&["open failed", "forwarding failed", "Connection refused", "No route to host", "timed out", "denied"])
}

/// Describes a login that has not ended within `limit`.
pub(super) fn hung_login(master: &Connection, limit: &str) -> String {
    let (ssh, user, address) = (ssh(master), &master.login.user, master.address);
    format!("the login has not finished within {limit}; '{ssh} -v {user}@{address} true' shows what it waits for")
}

/// Describes a command that has been silent for `limit`.
pub(super) fn hung_command(limit: &str) -> String {
    format!("it accepts logins, but a command has hung for {limit} and may still run; check its disks and its console")
}

fn ssh(master: &Connection) -> String {
    let config = master.login.config.as_ref().map(|file| format!(" -F {}", word(&file.to_string_lossy())));
    format!("ssh{}", config.unwrap_or_default())
}

fn between<'a>(text: &'a str, start: &str, end: &str) -> Option<&'a str> {
    text.lines().find_map(|line| Some(line.split_once(start)?.1.split_once(end)?.0))
}

/// Describes a login that ran something else than the command, such as a forced command or `nologin`.
pub(super) fn not_run(master: &Connection, printed: &str, reply: &Reply) -> String {
    let (user, said) = (&master.login.user, format!("{printed} {}", reply.errors));
    format!(
        "the login as '{user}' ended with code {} before the command finished, and printed '{}'; name an account that \
         may run commands with --user",
        reply.code,
        said.trim()
    )
}
