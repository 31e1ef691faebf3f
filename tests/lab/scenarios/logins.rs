//! The workstation's logins, with real ssh and sshd.

use super::servers::{form, seeded};
use crate::harness::Lab;
use anyhow::{Result, ensure};

/// Gives the key a passphrase and a name that ssh does not try. `answer` counts the questions for it.
const PROTECT: &str = r#"mv ~/.ssh/id_ed25519 protected; mv ~/.ssh/id_ed25519.pub protected.pub
    ssh-keygen -q -p -a 1 -P '' -N secret -f protected; echo 'KexAlgorithms curve25519-sha256' >config
    printf '#!/bin/sh\necho >>questions; echo secret' >answer; chmod +x answer"#;
const AT_A_TERMINAL: &str =
    "SSH_ASKPASS=$PWD/answer SSH_ASKPASS_REQUIRE=force script --quiet --return /dev/null --command";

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
        desk.expect(&format!("{AT_A_TERMINAL} '{apply}'"), 0, "is in force on 3 of 3 masters")?;
        let (after, questions) = (logins(lab)?, desk.run("wc -l <questions")?);
        ensure!(before.iter().zip(&after).all(|(was, is)| was + 1 == *is), "logins: {before:?}, then {after:?}");
        ensure!(questions.trim() == "1", "{questions} questions");
        for master in &lab.masters {
            let sessions = || master.must("ss", &["-Htn", "state", "established", "sport = :22"]);
            super::safety::eventually("the connection to end", || {
                sessions().and_then(|it| Ok(ensure!(it.is_empty(), "{it}")))
            })?;
        }
        Ok(())
    })
}
