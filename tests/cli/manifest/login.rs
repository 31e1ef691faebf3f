//! Failed and noisy logins, with a stand-in for ssh. The lab's site scenario has a real sshd.

use super::Workstation;

fn with_ssh(body: &str, command: &str) -> String {
    format!("cat >ssh <<'END'\n#!/bin/sh\n{body}\nEND\nchmod +x ssh; {command}")
}

#[test]
fn each_failed_login_gets_its_own_remedy() {
    let desk = Workstation::new();
    for (said, code, remedy) in [
        ("Received disconnect from host port 22:2: Too many authentication failures", 255, "IdentitiesOnly"),
        ("Load key id: bad permissions\nroot@host: Permission denied (publickey).", 255, "chmod 600"),
        ("root@host: Permission denied (publickey).", 255, "IdentityFile"),
        ("ssh: connect to host port 22: Connection refused", 255, "sshd does not listen"),
        ("ssh: connect to host port 22: Connection timed out", 255, "power and cable"),
        ("ssh: Could not resolve hostname bastion", 255, "ProxyJump"),
        ("something new", 255, "something new; 'ssh -v"),
        ("sudo: a password is required", 1, "sudo without a password"),
        ("sh: 1: quorate: not found", 127, "not installed"),
    ] {
        desk.expect(&with_ssh(&format!("echo '{said}' >&2; exit {code}"), "quorate status --on m1"), 1, remedy);
    }
}

#[test]
fn a_forced_command_is_not_taken_for_the_answer() {
    for code in [0, 142] {
        let script = with_ssh(&format!("echo Log in as admin.; exit {code}"), "quorate report --on m1");
        Workstation::new().expect(&script, 1, "'Log in as admin.'; name an account");
    }
}

#[test]
fn the_text_of_login_scripts_stays_out_of_a_report() {
    let ssh = r#"for last; do :; done; printf hello; PATH=$PWD/master:$PATH sh -c "$last"; echo bye"#;
    let report =
        "mkdir master; echo 'cat sent.tar' >master/quorate; chmod +x master/quorate; tar -cf sent.tar manifest.yaml
                  quorate report --on m1 --output saved.tar; cmp sent.tar saved.tar";
    Workstation::new().expect(&with_ssh(ssh, report), 0, "saved.tar");
}
