//! A workstation whose `ssh` answers from a folder for each master. A master without a folder is down.

use std::fs;
use std::process::Command;
use tempfile::TempDir;

const SSH: &str = r#"#!/bin/bash
address=${*: -2:1}
cd "m${address: -1}" 2>/dev/null || { echo "ssh: connect to host $address port 22: No route to host" >&2; exit 255; }
printf ==quorate-output==
case "${*: -1} $(cat)" in
*manifests/current*) cat manifest.yaml ;;
*"'status'"*) cat status.json ;;
*.crt*) cat node.pem ;;
*'"Survey"'*) cat survey.json ;;
*'"Nodes"'* | *'"Publish"'*) echo [] ;;
*'"step":"Settings"'*) echo {} ;;
*'"Compare"'*) cat difference.json ;;
*'"Configure"'*) echo "${PWD##*/}" >>../configured; [ ! -e fails ] && echo null || exit 8 ;;
*) echo null ;;
esac
printf ==quorate-output==
"#;

pub(super) struct Site(pub(super) TempDir);

impl Site {
    pub(super) fn new() -> Self {
        let site = Self(tempfile::tempdir().unwrap());
        site.write("script", SSH);
        site.run("install script ssh; mkdir m1 m2 m3; quorate init | sed 's/^spec:/&\\n  api: { renew: true }/' >manifest.yaml");
        site.run("quorate pki init");
        site
    }

    pub(super) fn write(&self, file: &str, text: impl ToString) {
        fs::write(self.0.path().join(file), text.to_string()).unwrap();
    }

    /// Runs a script that has to succeed, and returns all that it prints.
    pub(super) fn run(&self, script: &str) -> String {
        let script = format!("exec 2>&1; export SITE=$PWD; PATH=$PWD:${{0%/*}}:$PATH; {script}");
        let output = Command::new("sh")
            .args(["-ec", &script, env!("CARGO_BIN_EXE_quorate")])
            .current_dir(&self.0)
            .output()
            .unwrap();
        let printed = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success(), "{script}: {printed}");
        printed
    }
}

/// The rule for all verbs: one that names unfinished work succeeds only if the operator has skipped a host.
pub(super) fn check_exit(command: &str, has_succeeded: bool, said: &str) {
    let has_left_work = said.lines().any(|line| line.starts_with(quorate_base::out::NOT_DONE));
    assert!(
        !(has_succeeded && has_left_work) || command.contains("--skip "),
        "{command} hides unfinished work:\n{said}"
    );
}
