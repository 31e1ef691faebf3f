//! Shares one connection to each host among a command's requests.

use std::io::{BufRead, BufReader};
use std::net::IpAddr;
use std::path::PathBuf;
use std::process::{Child, Command, Stdio};
use std::sync::LazyLock;

/// The folder of the sockets, and the process that closes them when this one has ended in any way. Windows has neither.
pub(super) static SOCKETS: LazyLock<Option<(PathBuf, Child)>> = LazyLock::new(|| {
    #[expect(clippy::disallowed_methods, reason = "it has to outlive a killed command")]
    let mut shell = Command::new("sh");
    shell.args(["-c", include_str!("../scripts/share-logins.sh")]);
    #[cfg(unix)]
    std::os::unix::process::CommandExt::process_group(&mut shell, 0);
    shell.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut shell = cfg!(unix).then(|| shell.spawn())?.ok()?;
    Some((BufReader::new(shell.stdout.take()?).lines().next()?.ok()?.into(), shell))
});

/// Has `ssh` use the connection to `address`, or leave its own open. ssh replaces one that has ended.
pub(super) fn share_connection(ssh: &mut Command, address: IpAddr) {
    if let Some((folder, _)) = &*SOCKETS {
        ssh.args(["-oControlMaster=auto", "-oControlPersist=1h", "-S"]).arg(folder.join(format!("host-{address}")));
    }
}
