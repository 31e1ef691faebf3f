//! Keys, CAs and oversized files that other tools made.

use super::{QUORATE, Workstation, transcript};
use std::process::Command;

/// Runs shell commands that have to succeed, with quorate as `$Q`.
fn shell(desk: &Workstation, script: &str) {
    let mut shell = Command::new("sh");
    shell.args(["-ec", script]).current_dir(desk.place.path()).env("Q", QUORATE).env_remove("SSH_AUTH_SOCK");
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{script}\n{}", transcript(&output));
}

fn refuses(desk: &Workstation, line: &str, cause: &str) {
    let output = desk.quorate(&line.split(' ').collect::<Vec<_>>());
    assert!(!output.status.success() && transcript(&output).contains(cause), "{line}: {}", transcript(&output));
}

const KEY: &str = "openssl ecparam -genkey -name prime256v1 -out ca.key";
const CERTIFICATE: &str = "openssl req -new -x509 -key ca.key -out ca.crt -subj";

#[test]
fn a_ca_of_another_tool_issues_bundles_that_openssl_verifies() {
    let root = format!("{KEY}; {CERTIFICATE} /CN=root; mv ca.key root.key; mv ca.crt root.crt");
    let below = format!("{root}; {KEY}; {CERTIFICATE} /CN=etcd -CA root.crt -CAkey root.key");
    for make in [
        format!("{KEY}; {CERTIFICATE} /DC=org/DC=example/OU=a/OU=b/CN=etcd+serialNumber=7"),
        format!("openssl genrsa -traditional -out ca.key; {CERTIFICATE} /CN=etcd-ca"),
        format!("{}; {CERTIFICATE} /CN=etcd -text", KEY.replace("prime256v1", "secp384r1")),
        format!("openssl genpkey -algorithm ed25519 -out ca.key; {CERTIFICATE} /CN=etcd"),
        format!("{KEY}; {CERTIFICATE} /CN=cfssl; mv ca.key ca-key.pem; mv ca.crt ca.pem"),
        format!("{below}; cat root.crt >>ca.crt"),
        format!("{below}; cat ca.crt >>root.crt; mv root.crt ca.crt"),
    ] {
        let desk = Workstation::new();
        let verify = "openssl verify -partial_chain -CAfile ca.[cp]* nodes/m2/node.pem nodes/m2/*.crt";
        shell(&desk, &format!("{make}; \"$Q\" pki issue --dir .; {verify}"));
        let again = transcript(&desk.quorate(&["pki", "issue", "--dir", "."]));
        assert_eq!(again.matches("kept ").count(), 3, "{make}: {again}");
        // 'init' pins only a CA that no cluster uses.
        shell(&desk, "rm -r cluster nodes issued");
        shell(&desk, "\"$Q\" init --dir . >pinned.yaml; \"$Q\" pki issue pinned.yaml --dir .");
    }
}

#[test]
fn a_ca_that_cannot_vouch_for_masters_writes_nothing() {
    for (more, cause) in [
        (format!("; {KEY}"), "belongs to no certificate"),
        (" -addext keyUsage=digitalSignature".into(), "may not sign certificates"),
        (" -addext extendedKeyUsage=serverAuth".into(), "lacks serverAuth or clientAuth"),
        (" -addext 'nameConstraints=permitted;DNS:example.net'".into(), "name constraints"),
        ("; openssl x509 -in ca.crt -key ca.key -days -1 -out ca.crt".into(), "expired"),
        ("; cat ed25519 >>ca.key".into(), "2 private keys"),
    ] {
        let desk = Workstation::new();
        shell(&desk, &format!("{KEY}; {CERTIFICATE} /CN=etcd{more}"));
        refuses(&desk, "pki issue --dir .", cause);
        assert!(!desk.place.path().join("nodes").exists(), "{cause}");
    }
}

#[test]
fn rsa_keys_pem_keys_and_keys_with_a_passphrase_sign() {
    let ask = "printf '#!/bin/sh\\necho sesame' >ask; chmod +x ask; SSH_ASKPASS=./ask SSH_ASKPASS_REQUIRE=force";
    for (options, sign) in [
        ("-t rsa -b 2048 -N ''", "\"$Q\" sign --key id"),
        ("-t rsa -b 2048 -N ''", "ssh-agent sh -c 'ssh-add id && rm id && \"$Q\" sign --key id.pub'"),
        ("-t ecdsa -m PEM -N ''", "\"$Q\" sign --key id"),
        ("-t ed25519 -N sesame", &format!("{ask} \"$Q\" sign --key id")),
    ] {
        let desk = Workstation::new();
        shell(&desk, &format!("ssh-keygen -q -f id {options}; echo ops $(cat id.pub) >allowed_signers; {sign}"));
        assert!(desk.openssh_accepts("ops", "quorate-manifest"), "{options}");
        shell(&desk, "\"$Q\" verify --trust allowed_signers; echo >>manifest.yaml");
        refuses(&desk, "verify --trust allowed_signers", "does not match this file");
    }
    for bits in [1024, 2047] {
        let desk = Workstation::new();
        shell(&desk, &format!("ssh-keygen -q -f id -t rsa -b {bits} -N ''; echo ops $(cat id.pub) >allowed_signers"));
        refuses(&desk, "sign --key id", &format!("{bits} bits"));
        desk.openssh_signs("id", "quorate-manifest");
        refuses(&desk, "verify --trust allowed_signers", &format!("{bits} bits"));
    }
}

#[test]
fn a_list_of_signers_is_read_whole() {
    let desk = Workstation::new();
    desk.openssh_signs("ecdsa", "quorate-manifest");
    shell(&desk, "yes '# comment' | head -n 50000 | cat - allowed_signers >long; \"$Q\" verify --trust long");
    shell(&desk, "paste -s allowed_signers >folded");
    refuses(&desk, "verify --trust folded", "several keys");
}

#[test]
fn a_huge_file_is_refused_with_the_limit() {
    let desk = Workstation::new();
    shell(&desk, "truncate -s 3G huge ca.key backup.json");
    for line in [
        "plan --replay huge",
        "verify huge --trust allowed_signers",
        "verify --trust huge",
        "sign --key huge",
        "sign huge --trust-file --key ecdsa",
        "pki issue --dir .",
        "backup verify other.age --identity huge",
        "backup verify backup.age --identity ed25519",
    ] {
        refuses(&desk, line, "larger than the limit of");
    }
}

#[test]
fn a_manifest_that_hosts_keep_in_force_can_be_compared_with_its_correction() {
    let desk = Workstation::new();
    shell(
        &desk,
        "sed 's/interface: [a-z0-9]*/interface: lo/' manifest.yaml >old; sed -i 's/generation: 1/generation: 2/' manifest.yaml",
    );
    refuses(&desk, "check old", "loopback-interface");
    shell(&desk, "\"$Q\" diff old manifest.yaml; \"$Q\" check --against old");
}
