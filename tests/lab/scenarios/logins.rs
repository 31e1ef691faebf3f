//! The workstation's logins, with real ssh and sshd.

use super::servers::{form, seeded};
use crate::harness::Lab;
use anyhow::{Result, ensure};

/// Gives the key a passphrase and a name that ssh does not try.
const PROTECT: &str = "mv ~/.ssh/id_ed25519 protected; mv ~/.ssh/id_ed25519.pub protected.pub
    ssh-keygen -q -p -a 1 -P '' -N secret -f protected; echo 'KexAlgorithms curve25519-sha256' >config";
/// Runs its arguments at a terminal, and answers the first question wrongly.
const TYPIST: &str = r#"
import os, pty, sys, time
pid, terminal = pty.fork()
if not pid: os.execvp(sys.argv[1], sys.argv[1:])
text, asked = b"", 0
while True:
    try: text += os.read(terminal, 4096)
    except OSError: break
    while asked < text.count(b"Enter passphrase"):
        time.sleep(0.5); os.write(terminal, b"secret\n" if asked else b"wrong\n"); asked += 1
print(text.decode())
sys.exit(os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]))"#;

pub fn a_command_logs_in_once_to_each_host_and_asks_once_for_the_passphrase(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        desk.run(PROTECT)?;
        desk.edit("name: prod", "name: renamed")?;
        let logins = |lab: &Lab| -> Result<Vec<usize>> {
            let count = |text: String| text.matches("Accepted publickey").count();
            lab.masters.iter().map(|it| it.must("sh", &["-c", "journalctl --sync; journalctl"]).map(count)).collect()
        };
        let before = logins(lab)?;
        let apply = "quorate apply --key protected --ssh-config config --yes";
        let (said, after) = (desk.run(&format!("python3 -c '{TYPIST}' {apply}"))?, logins(lab)?);
        ensure!(before.iter().zip(&after).all(|(was, is)| was + 1 == *is), "logins: {before:?}, then {after:?}");
        // The wrong answer, the logins and the signature.
        ensure!(said.matches("Enter passphrase").count() == 3 && !said.contains("secret"), "{said}");
        for master in &lab.masters {
            let sessions = || master.must("ss", &["-Htn", "state", "established", "sport = :22"]);
            super::safety::eventually("the connection to end", || {
                let open = sessions()?;
                ensure!(open.is_empty(), "{open}");
                Ok(())
            })?;
        }
        Ok(())
    })
}
