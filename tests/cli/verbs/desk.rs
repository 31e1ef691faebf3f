//! The verbs of the workstation and of the image build.

use super::{expect, quorate};
use std::fs;
use std::path::Path;
use std::process::Command;
use tempfile::TempDir;

/// Returns a desk with the example as `manifest.yaml`, what shall follow it as `next.yaml`, and a key that may sign.
pub(super) fn desk() -> TempDir {
    let place = tempfile::tempdir().unwrap();
    let example = Path::new(env!("CARGO_MANIFEST_DIR")).join("spec/examples/three-masters.yaml");
    let manifest = fs::read_to_string(example).unwrap();
    let next = manifest.replace("generation: 1", "generation: 2").replace("100ms", "200ms");
    let even = next.replace("    - { name: m3", "    # - { name: m3");
    for (name, text) in [("manifest.yaml", manifest), ("next.yaml", next), ("even.yaml", even)] {
        fs::write(place.path().join(name), text).unwrap();
    }
    let key = place.path().join("id");
    let made = Command::new("ssh-keygen").args(["-q", "-t", "ed25519", "-N", "", "-C", "", "-f"]).arg(&key).status();
    assert!(made.unwrap().success());
    let public = fs::read_to_string(key.with_extension("pub")).unwrap();
    fs::write(place.path().join("signers"), format!("ops@site namespaces=\"quorate-manifest\" {public}")).unwrap();
    place
}

#[test]
fn a_manifest_from_the_starter_to_the_signature() {
    let desk = desk();
    let at = desk.path();
    expect("init", at, &["init"]);
    expect("init-refused", at, &["init", "--masters", "4"]);
    expect("kubeadm", at, &["kubeadm"]);
    for (form, json) in [("", &[][..]), ("-json", &["--json"][..])] {
        let with = |arguments: &[&'static str]| [arguments, json].concat();
        expect(&format!("check{form}"), at, &with(&["check"]));
        expect(&format!("check-refused{form}"), at, &with(&["check", "even.yaml"]));
        expect(&format!("check-against{form}"), at, &with(&["check", "manifest.yaml", "--against", "next.yaml"]));
        expect(&format!("diff{form}"), at, &with(&["diff", "manifest.yaml", "next.yaml"]));
        expect(&format!("diff-refused{form}"), at, &with(&["diff", "next.yaml", "manifest.yaml"]));
        expect(&format!("verify-unsigned{form}"), at, &with(&["verify", "--trust", "signers"]));
        expect(&format!("sign{form}"), at, &with(&["sign", "--key", "id"]));
        expect(&format!("verify{form}"), at, &with(&["verify", "--trust", "signers"]));
        fs::remove_file(at.join("manifest.yaml.sig")).unwrap();
        expect(&format!("tolerance{form}"), at, &with(&["tolerance"]));
        expect(&format!("tolerance-refused{form}"), at, &with(&["tolerance", "4"]));
    }
}

#[test]
fn keys_of_a_cluster() {
    let desk = desk();
    expect("pki-init", desk.path(), &["pki", "init"]);
    expect("pki-issue", desk.path(), &["pki", "issue", "manifest.yaml"]);
    expect("pki-issue-again", desk.path(), &["pki", "issue", "manifest.yaml"]);
    expect("pki-issue-json", desk.path(), &["pki", "issue", "manifest.yaml", "--json"]);
}

/// A master keeps what it has only while that is what the manifest asks for. As every remedy writes it, without an
/// argument.
#[test]
fn certificates_that_the_manifest_outgrew_are_issued_anew() {
    let desk = desk();
    let at = desk.path();
    let manifest = fs::read_to_string(at.join("manifest.yaml")).unwrap();
    let issued = || {
        let output = quorate(at, &["pki", "issue"]);
        assert!(output.status.success(), "{output:?}");
        let text = String::from_utf8(output.stdout).unwrap();
        let lines = text.lines().filter(|line| line.starts_with("issued") || line.starts_with("kept"));
        lines.map(|line| format!("{} {}", &line[..6], line.split_once("node.pem").unwrap().1)).collect::<Vec<_>>()
    };
    quorate(at, &["pki", "init", "--manifest", "none"]);
    assert_eq!(issued(), ["issued   (it had none)"; 3]);
    assert_eq!(issued(), ["kept   "; 3]);
    fs::write(at.join("manifest.yaml"), manifest.replace("10.20.0.100", "10.20.0.200")).unwrap();
    assert_eq!(issued(), ["issued   (its certificate does not cover 10.20.0.200)"; 3]);
    assert_eq!(issued(), ["kept   "; 3]);
    fs::write(at.join("manifest.yaml"), manifest.replace("10.20.0.13", "10.20.0.23")).unwrap();
    let moved = "issued   (its certificate does not cover 10.20.0.23, 10.20.0.100)";
    assert_eq!(issued(), [&moved.replace("10.20.0.23, ", ""), &moved.replace("10.20.0.23, ", ""), moved]);
    let named = manifest.replace("10.20.0.13", "10.20.0.23").replace("\nspec:\n", "\nspec:\n  api: {}\n");
    fs::write(at.join("manifest.yaml"), named).unwrap();
    assert_eq!(issued(), ["issued   (it has no etcd client certificate for the API server)"; 3]);
    assert_eq!(issued(), ["kept   "; 3]);
    // What API servers show to their clients comes of a CA of its own, which is made once.
    let served = |vip: &str| {
        let serving = "  api: { serving: true }\n  networks: { services: [10.96.0.0/12] }\n";
        let named = manifest.replace("10.20.0.13", "10.20.0.23").replace("10.20.0.100", vip);
        fs::write(at.join("manifest.yaml"), named.replace("\nspec:\n", &format!("\nspec:\n{serving}"))).unwrap();
    };
    served("10.20.0.100");
    assert_eq!(issued(), ["issued   (it has no serving certificate for the API server)"; 3]);
    assert_eq!(issued(), ["kept   "; 3]);
    let trusted = fs::read(at.join("pki/apiserver-ca.crt")).unwrap();
    served("10.20.0.200");
    let again = issued();
    assert!(
        again[0].ends_with(
            "(its API server's certificate does not cover 10.20.0.200; its certificate does not cover \
                                10.20.0.200)"
        ),
        "{again:?}"
    );
    assert_eq!(fs::read(at.join("pki/apiserver-ca.crt")).unwrap(), trusted);
    // Clients trust it, so another one is never made in its place by itself.
    fs::rename(at.join("pki/apiserver-ca.key"), at.join("kept")).unwrap();
    let lost = quorate(at, &["pki", "issue"]);
    assert_eq!(lost.status.code(), Some(2), "{lost:?}");
    assert!(String::from_utf8(lost.stderr).unwrap().contains("put them back"));
    fs::rename(at.join("kept"), at.join("pki/apiserver-ca.key")).unwrap();
    assert_eq!(issued(), ["kept   "; 3]);
    // A CA made anew beside the bundles of the one before it.
    for name in ["ca.crt", "ca.key"] {
        fs::remove_file(at.join("pki").join(name)).unwrap();
    }
    quorate(at, &["pki", "init", "--manifest", "none"]);
    assert!(issued().iter().all(|line| line.contains("it came from another CA")));
    // The pin of the cluster's own CA stops that at the desk.
    quorate(at, &["pki", "init", "--dir", "another"]);
    let refused = quorate(at, &["pki", "issue"]);
    assert_eq!(refused.status.code(), Some(3), "{refused:?}");
}

#[test]
fn the_pin_of_the_ca_is_the_normal_case() {
    let desk = desk();
    let at = desk.path();
    expect("pki-init-again", at, &["pki", "init", "--dir", "first", "--manifest", "none.yaml"]);
    let started = quorate(at, &["init", "--dir", "first"]).stdout;
    assert!(String::from_utf8(started).unwrap().contains("  pki: { ca: \"sha256:"));
    let before = fs::read_to_string(at.join("manifest.yaml")).unwrap();
    let made = quorate(at, &["pki", "init"]);
    assert!(String::from_utf8(made.stdout).unwrap().contains("pinned it in manifest.yaml (spec.pki.ca)"));
    let after = fs::read_to_string(at.join("manifest.yaml")).unwrap();
    let added: Vec<&str> = after.lines().filter(|line| !before.lines().any(|old| old == *line)).collect();
    assert_eq!(added.len(), 1, "{added:?}");
    assert!(added[0].starts_with("  pki: { ca: \"sha256:"), "{added:?}");
    assert!(quorate(at, &["check"]).status.success());
}

#[test]
fn an_image_tree() {
    let desk = desk();
    for directory in ["tree/usr/bin", "tree/usr/lib/systemd/system", "tree/etc"] {
        fs::create_dir_all(desk.path().join(directory)).unwrap();
    }
    fs::write(desk.path().join("tree/usr/lib/os-release"), "ID=debian\n").unwrap();
    // What loads the program, wherever this machine has it.
    for loader in ["tree/lib64/ld-linux-x86-64.so.2", "tree/lib/ld-linux-aarch64.so.1"] {
        fs::create_dir_all(desk.path().join(loader).parent().unwrap()).unwrap();
        fs::write(desk.path().join(loader), "").unwrap();
    }
    // The header of a program of this machine.
    let daemon = fs::read(env!("CARGO_BIN_EXE_quorate")).unwrap()[..64].to_vec();
    fs::write(desk.path().join("vrrpd"), daemon).unwrap();
    let install = ["install", "--root", "tree", "--trust", "signers", "--vrrpd", "vrrpd"];
    expect("install-check", desk.path(), &[&install[..], &["--check"]].concat());
    expect("install", desk.path(), &install);
    expect("install-json", desk.path(), &[&install[..], &["--json"]].concat());
}

#[test]
fn help_of_every_verb_and_topic() {
    let desk = desk();
    expect("help", desk.path(), &["help"]);
    let help = quorate(desk.path(), &["help"]);
    let text = String::from_utf8(help.stdout).unwrap();
    let listed = |heading: &str| -> Vec<String> {
        let lines = text.lines().skip_while(|line| !line.starts_with(heading)).skip(1);
        let words = lines.take_while(|line| line.starts_with("  ")).filter_map(|line| line.split_whitespace().next());
        words.map(str::to_owned).collect()
    };
    let verbs = ["On the workstation:", "On the workstation or", "On a master", "Reference"].map(listed).concat();
    let topics = listed("Topics");
    assert!(verbs.len() >= 17 && topics.len() == 4, "{verbs:?} {topics:?}");
    for word in verbs.iter().chain(&topics) {
        expect(&format!("help-{word}"), desk.path(), &["help", word]);
    }
    expect("help-backup-take", desk.path(), &["help", "backup", "take"]);
    expect("help-no-subcommand", desk.path(), &["help", "backup", "tke"]);
    expect("man", desk.path(), &["man", "pages"]);
}

/// The README's manifest and its commands, as far as they go without masters.
#[test]
fn the_readme_leads_from_nothing_to_a_signed_manifest() {
    let place = tempfile::tempdir().unwrap();
    let at = |path: &str| place.path().join(path);
    let programs = Path::new(env!("CARGO_BIN_EXE_quorate")).parent().unwrap();
    let path = format!("{}:{}:{}", at("bin").display(), programs.display(), std::env::var("PATH").unwrap());
    let run = |line: &str, code: i32| {
        let mut shell = Command::new("sh");
        shell.args(["-c", line]).current_dir(place.path()).env("PATH", &path).env("HOME", place.path());
        let output = shell.output().unwrap();
        assert_eq!(output.status.code(), Some(code), "{line}\n{}", String::from_utf8_lossy(&output.stderr));
    };
    run("mkdir .ssh bin && ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519", 0);
    // The example's addresses may exist on this machine's network.
    let ssh = "#!/bin/sh\necho 'ssh: connect to host m port 22: Network is unreachable' >&2\nexit 255\n";
    fs::write(at("ssh"), ssh).unwrap();
    run("install ssh bin", 0);
    let readme = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("README.md")).unwrap();
    let typed = |start: &str| readme.split(['`', '\n']).find(|text| text.starts_with(start)).unwrap();
    // Exit code 1: it has read its options, and reaches no host.
    run(typed("quorate init"), 1);
    run("quorate init --kubernetes >manifest.yaml && mkdir packages && touch packages/SHA256SUMS", 0);
    let written = fs::read_to_string(at("manifest.yaml")).unwrap();
    let head = written.split_once("\nspec:").unwrap().0;
    let spec = readme.split("```").find_map(|block| block.strip_prefix("yaml")).unwrap();
    fs::write(at("manifest.yaml"), format!("{head}{spec}")).unwrap();
    run(typed("quorate apply"), 1);
    assert!(!at("manifest.yaml.sig").exists() && !at("pki").exists());
    run(&typed("quorate apply").replace(" --packages packages", ""), 75);
    assert!(at("manifest.yaml.sig").exists() && at("pki/ca.crt").exists());
}

#[test]
fn init_warns_of_kubernetes_without_a_dns_server() {
    let place = tempfile::tempdir().unwrap();
    let init = "[ -e key ] || ssh-keygen -q -t ed25519 -N '' -f key
        \"$0\" init --test --vip 10.20.0.100/24 --master m1,10.20.0.11,52:54:00:00:00:01 --ssh-key key.pub $1";
    for (flags, warns) in
        [("--kubernetes", true), ("--kubernetes --dns 10.20.0.1", false), ("--kubernetes --dhcp", false), ("", false)]
    {
        let mut shell = std::process::Command::new("sh");
        let output =
            shell.args(["-c", init, env!("CARGO_BIN_EXE_quorate"), flags]).current_dir(&place).output().unwrap();
        let said = String::from_utf8(output.stderr).unwrap();
        assert_eq!((output.status.success(), said.contains("warning[no-dns]")), (true, warns), "{flags}: {said}");
    }
}

#[test]
fn init_names_the_file_of_a_truncated_key() {
    let place = tempfile::tempdir().unwrap();
    let init = "ssh-keygen -q -t rsa -b 2048 -N '' -f key; cut -c -208 key.pub >cut.pub
        \"$0\" init --test --vip 10.20.0.100/24 --master m1,10.20.0.11,52:54:00:00:00:01 --ssh-key cut.pub";
    let mut shell = Command::new("sh");
    let output = shell.args(["-c", init, env!("CARGO_BIN_EXE_quorate")]).current_dir(&place).output().unwrap();
    let said = String::from_utf8(output.stderr).unwrap();
    assert_eq!((output.status.code(), said.contains("line 1 of 'cut.pub'")), (Some(2), true), "{said}");
}

#[test]
fn commands_that_reach_no_host_or_file_say_so_and_fail() {
    let place = tempfile::tempdir().unwrap();
    let run = |line: &str, code: i32, text: &str| {
        let script = format!("PATH=$PWD:$PATH; quorate=$0; {line}");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, env!("CARGO_BIN_EXE_quorate")]).current_dir(&place).env("HOME", place.path());
        let output = shell.output().unwrap();
        let said = String::from_utf8_lossy(&output.stderr).into_owned();
        assert!(output.status.code() == Some(code) && said.contains(text), "{line}: {}\n{said}", output.status);
        said
    };
    let ssh = "#!/bin/sh\necho 'ssh: connect to host m port 22: Network is unreachable' >&2\nexit 255\n";
    fs::write(place.path().join("ssh"), ssh).unwrap();
    run("chmod +x ssh && ssh-keygen -q -t ed25519 -N '' -f key && $quorate init --masters 3 >manifest.yaml", 0, "");

    run("$quorate backup --root . take", 8, "no backup was taken");
    run("$quorate backup --root . take --due", 0, "");
    run("$quorate backup verify missing.age --identity key", 8, "No such file");
    run("mkdir store && $quorate backup verify store --identity key", 8, "Is a directory");
    run("$quorate backup verify manifest.yaml --identity key", 3, "cannot be decrypted");
    run("$quorate backup decrypt missing.age --identity key", 8, "No such file");
    run("$quorate fetch", 1, "no master answers");
    run("$quorate poweroff --dry-run --workers", 8, "not every host would be shut down");
    let said = run("$quorate apply --key key --packages missing", 2, "give --packages the folder");
    assert_eq!(said.matches("usage:").count(), 1, "{said}");
}
