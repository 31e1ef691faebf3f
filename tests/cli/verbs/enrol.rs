//! Masters that make their own keys, with the workstation that signs for them: real programs on both sides, each host a
//! directory in a network without links.

use super::desk::desk;
use super::quorate;
use quorate_model::pki::profile;
use quorate_model::pki::profile::Profile;
use quorate_workstation::ca::directory::{CaDirectory, CaKind};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use tempfile::TempDir;

const DROP: &str = "run/quorate/drop";

/// The workstation, with a CA and a signed manifest, and the hosts m1 and m3 beside it.
struct Site {
    place: TempDir,
}

impl Site {
    fn new() -> Self {
        let place = desk();
        let site = Self { place };
        site.desk(&["pki", "init"]);
        site.sign_manifest();
        for host in ["m1", "m3"] {
            site.install(host);
        }
        site
    }

    fn at(&self, path: impl AsRef<Path>) -> PathBuf {
        self.place.path().join(path)
    }

    /// Runs a verb at the desk, which has to end well.
    fn desk(&self, arguments: &[&str]) -> String {
        let output = quorate(self.place.path(), arguments);
        assert!(output.status.success(), "{arguments:?}: {}", words(&output));
        words(&output)
    }

    /// Runs a verb at the desk, which has to refuse; its words.
    fn refused(&self, arguments: &[&str]) -> String {
        let output = quorate(self.place.path(), arguments);
        assert_eq!(output.status.code(), Some(3), "{arguments:?}: {}", words(&output));
        words(&output)
    }

    fn sign_manifest(&self) {
        let _old = fs::remove_file(self.at("manifest.yaml.sig"));
        self.desk(&["sign", "--key", "id"]);
    }

    /// Installs a host anew: nothing of it is left, and the manifest lies in its drop.
    fn install(&self, host: &str) {
        let root = self.at(host);
        let _old = fs::remove_dir_all(&root);
        for directory in ["usr/lib/quorate/trust", DROP, "var/lib", "etc"] {
            fs::create_dir_all(root.join(directory)).unwrap();
        }
        fs::copy(self.at("signers"), root.join("usr/lib/quorate/trust/allowed_signers")).unwrap();
        fs::write(root.join("etc/machine-id"), "0b7e5ac0ffee40d1a1b2c3d4e5f60718\n").unwrap();
        if host != "m1" {
            fs::write(root.join("etc/machine-id"), "ffffffffffffffffffffffffffffffff\n").unwrap();
            fs::write(root.join("etc/hostname"), format!("{host}\n")).unwrap();
        }
        for file in ["manifest.yaml.sig", "manifest.yaml"] {
            self.put(host, &self.at(file), file);
        }
    }

    fn put(&self, host: &str, file: &Path, name: &str) {
        fs::copy(file, self.at(host).join(DROP).join(name)).unwrap();
    }

    /// Runs reconcile once on a host; what it says. No packet can leave it, and no unit is there to be started.
    fn run(&self, host: &str) -> String {
        words(&self.on(host, &["reconcile", "--wait", "0s"]))
    }

    fn on(&self, host: &str, arguments: &[&str]) -> Output {
        let mut command = Command::new("unshare");
        if !nix::unistd::geteuid().is_root() {
            command.args(["--user", "--map-root-user"]);
        }
        command.arg("--net").arg(env!("CARGO_BIN_EXE_quorate")).args(arguments).args(["--root", host]);
        command.env("DBUS_SYSTEM_BUS_ADDRESS", "unix:path=/nonexistent").env("NO_COLOR", "1");
        command.env_remove("JOURNAL_STREAM").current_dir(self.place.path()).output().unwrap()
    }

    /// Fetches the request of a host, as `ssh HOST quorate enrol >HOST.csr` does; the fingerprint that it shows.
    fn fetch_request(&self, host: &str) -> String {
        let output = self.on(host, &["enrol"]);
        assert!(output.status.success(), "{}", words(&output));
        fs::write(self.at(format!("{host}.csr")), &output.stdout).unwrap();
        let shown = String::from_utf8(output.stderr).unwrap();
        shown.trim().rsplit(' ').next().unwrap().to_owned()
    }

    fn installed(&self, host: &str, file: &str) -> Option<String> {
        fs::read_to_string(self.at(host).join("var/lib/quorate/pki").join(file)).ok()
    }

    fn has(&self, host: &str, file: &str) -> bool {
        self.at(host).join(file).exists()
    }
}

fn words(output: &Output) -> String {
    [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text).into_owned()).concat()
}

/// Says why these tests do not run here, where a network of one's own is not to be had.
fn has_namespaces() -> bool {
    let mut command = Command::new("unshare");
    if !nix::unistd::geteuid().is_root() {
        command.args(["--user", "--map-root-user"]);
    }
    let ended = command.args(["--net", "true"]).stderr(Stdio::null()).status();
    let works = ended.is_ok_and(|status| status.success());
    if !works {
        println!("SKIPPED masters that make their own keys: this user gets no network namespace ('unshare --net')");
    }
    works
}

#[test]
fn a_key_is_born_on_its_host_and_certificates_travel_in_one_file_for_all() {
    if !has_namespaces() {
        return;
    }
    let site = Site::new();
    let mut arguments = vec!["pki".to_owned(), "sign".into(), "m1.csr".into(), "m3.csr".into()];
    for host in ["m1", "m3"] {
        let said = site.run(host);
        assert!(said.contains("this master's key has no certificate yet; its fingerprint is"), "{said}");
        let fingerprint = site.fetch_request(host);
        assert!(said.contains(&fingerprint), "the console and 'quorate enrol' show one fingerprint: {said}");
        let status = words(&site.on(host, &["status"]));
        assert!(status.contains(&fingerprint), "{status}");
        // Another run, and a reboot, change nothing of it.
        fs::remove_dir_all(site.at(host).join("run/quorate/enrol")).unwrap();
        site.run(host);
        assert_eq!(site.fetch_request(host), fingerprint);
        arguments.extend(["--fingerprint".into(), fingerprint]);
    }
    site.desk(&arguments.iter().map(String::as_str).collect::<Vec<_>>());
    let shared = fs::read_to_string(site.at("pki/node.pem")).unwrap();
    assert!(!shared.contains("PRIVATE"), "it may travel in any drop");
    for host in ["m1", "m3"] {
        site.put(host, &site.at("pki/node.pem"), "node.pem");
        let said = site.run(host);
        assert!(site.installed(host, "node.crt").is_some_and(|text| shared.contains(text.trim())), "{said}");
        assert!(!site.has(host, "var/lib/quorate/enrol.key") && !site.has(host, "run/quorate/enrol/m1.csr"));
        assert!(site.has(host, &format!("{DROP}/node.pem")), "it holds no key, so it may stay");
        assert_eq!(site.on(host, &["enrol"]).status.code(), Some(3), "it asks for nothing any more");
    }
    assert_ne!(site.installed("m1", "node.key"), site.installed("m3", "node.key"));
}

/// The lines of the runbook, typed as they stand there: `ssh` and `scp` reach a directory in place of a host.
#[test]
fn the_commands_of_the_runbook_enrol_three_masters() {
    if !has_namespaces() {
        return;
    }
    let site = Site::new();
    let manifest = fs::read_to_string(site.at("manifest.yaml")).unwrap();
    let named = manifest.replace(r#"{ mac: "52:54:00:00:00:02" }"#, "{ hostname: m2 }");
    fs::write(site.at("manifest.yaml"), named).unwrap();
    site.sign_manifest();
    let masters = ["m1", "m2", "m3"];
    let read = masters.map(|host| {
        site.install(host);
        site.run(host);
        site.fetch_request(host)
    });
    let page = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("docs/certificates.md")).unwrap();
    let (_, section) = page.split_once("## Enrol masters that make their own keys").unwrap();
    let lines: Vec<&str> = section.split("```").nth(1).unwrap().trim().lines().collect();
    assert_eq!(lines.len(), 3, "{lines:?}");
    let program = Path::new(env!("CARGO_BIN_EXE_quorate")).parent().unwrap().display();
    for line in lines {
        let reach = format!(
            r#"PATH="{program}:$PATH"; ssh() {{ host=$1; shift; "$@" --root "$host"; }}; scp() {{ cp "$1" "${{2%%:*}}${{2#*:}}"; }}"#
        );
        let mut shell = Command::new("python3");
        shell.args(["-c", AT_A_TERMINAL, &read.join(","), "/bin/sh", "-ec", &format!("{reach}; {line}")]);
        let output = shell.current_dir(site.place.path()).output().unwrap();
        assert!(output.status.success(), "{line}: {}", words(&output));
    }
    for host in masters {
        let said = site.run(host);
        assert!(site.installed(host, "node.crt").is_some(), "{host}: {said}");
    }
}

#[test]
fn requests_that_are_not_what_they_say_are_refused_and_nothing_is_signed() {
    if !has_namespaces() {
        return;
    }
    let site = Site::new();
    let fingerprints = ["m1", "m3"].map(|host| {
        site.run(host);
        site.fetch_request(host)
    });
    let [own, others] = fingerprints.each_ref().map(String::as_str);
    let sign = |more: &[&str]| site.refused(&[&["pki", "sign", "m1.csr"], more].concat());
    // Nobody read its fingerprint; and one that another host made, in the place of m1's.
    assert!(sign(&[]).contains("the request of 'm1' matches no fingerprint"));
    assert!(sign(&["--fingerprint", others]).contains("it may come from another host"));
    // A name that the manifest has not.
    let manifest = fs::read_to_string(site.at("manifest.yaml")).unwrap();
    fs::write(site.at("renamed.yaml"), manifest.replace("name: m1", "name: m7")).unwrap();
    let said = sign(&["--manifest", "renamed.yaml", "--fingerprint", own]);
    assert!(said.contains("the manifest names no master 'm1' (it has m7, m2, m3)"), "{said}");
    // Another cluster.
    let another = manifest.replace("3f0c6a52-5d0e-4b8e-9a3f", "3f0c6a52-5d0e-4b8e-9a40");
    fs::write(site.at("another.yaml"), another).unwrap();
    assert!(sign(&["--manifest", "another.yaml", "--fingerprint", own]).contains("belongs to the cluster"));
    // A damaged one beside a good one.
    let text = fs::read_to_string(site.at("m3.csr")).unwrap();
    fs::write(site.at("damaged.csr"), text.replacen("MII", "MIJ", 1)).unwrap();
    let said = sign(&["damaged.csr", "--fingerprint", own, "--fingerprint", others]);
    assert!(said.contains("'damaged.csr' is refused, so no request was signed"), "{said}");
    assert!(!site.at("pki/nodes").exists() && !site.at("pki/node.pem").exists(), "nothing was signed");

    // A second request for a name that is enrolled: the host was installed anew, or it is another one.
    site.desk(&["pki", "sign", "m1.csr", "--fingerprint", own]);
    let before = fs::read(site.at("pki/node.pem")).unwrap();
    site.install("m1");
    site.run("m1");
    let anew = site.fetch_request("m1");
    assert_ne!(anew, own);
    assert!(sign(&["--fingerprint", &anew]).contains("'m1' is enrolled with another key"));
    assert_eq!(fs::read(site.at("pki/node.pem")).unwrap(), before);
    // What was signed for the earlier key is of no use here, and withholds nothing.
    site.put("m1", &site.at("pki/node.pem"), "node.pem");
    let said = site.run("m1");
    assert!(said.contains("its certificate for 'm1' belongs to a key that this host does not have"), "{said}");
    assert_eq!(site.fetch_request("m1"), anew);
    site.desk(&["pki", "sign", "m1.csr", "--fingerprint", &anew, "--anew", "m1"]);
    site.put("m1", &site.at("pki/node.pem"), "node.pem");
    site.run("m1");
    assert!(site.installed("m1", "node.crt").is_some());
}

#[test]
fn certificates_and_bundles_of_another_ca_are_refused_and_the_right_ones_taken_afterwards() {
    if !has_namespaces() {
        return;
    }
    let site = Site::new();
    site.run("m1");
    let fingerprint = site.fetch_request("m1");
    let manifest = fs::read_to_string(site.at("manifest.yaml")).unwrap();
    let unpinned: String = manifest.split_inclusive('\n').filter(|line| !line.contains("pki:")).collect();
    fs::write(site.at("unpinned.yaml"), unpinned).unwrap();
    site.desk(&["pki", "init", "--dir", "foreign", "--manifest", "none"]);
    let foreign = ["--dir", "foreign", "--manifest", "unpinned.yaml", "--fingerprint", &fingerprint];
    site.desk(&[&["pki", "sign", "m1.csr"], &foreign[..]].concat());
    site.desk(&["pki", "issue", "unpinned.yaml", "--dir", "foreign"]);
    // For m1 a certificate for its very key, for m3 a bundle with a key: both of a CA that the manifest does not pin.
    for host in ["m1", "m3"] {
        site.put(host, &site.at(format!("foreign/nodes/{host}/node.pem")), "node.pem");
        let said = site.run(host);
        assert!(said.contains("the manifest pins sha256:"), "{said}");
        assert_eq!(site.installed(host, "node.crt"), None);
        assert!(site.has(host, &format!("{DROP}/node.pem")), "what is refused stays where it is");
    }
    assert_eq!(site.fetch_request("m1"), fingerprint, "it goes on waiting");
    site.desk(&["pki", "sign", "m1.csr", "--fingerprint", &fingerprint]);
    site.desk(&["pki", "issue"]);
    for (host, file) in [("m1", "pki/node.pem"), ("m3", "pki/nodes/m3/node.pem")] {
        site.put(host, &site.at(file), "node.pem");
        let said = site.run(host);
        assert!(site.installed(host, "node.crt").is_some(), "{said}");
    }
}

#[test]
fn a_certificate_that_ends_soon_is_renewed_without_a_key_that_travels() {
    if !has_namespaces() {
        return;
    }
    let site = Site::new();
    // The old way: a bundle with a key, of which ten days are left.
    let manifest = fs::read(site.at("manifest.yaml")).unwrap();
    let manifest = quorate_model::manifest::parse::parse("manifest.yaml", &manifest).unwrap().manifest;
    let now = jiff::Timestamp::now();
    let m3 = &manifest.voters[2];
    let day = |number: i64| now.checked_add(jiff::Span::new().hours(24 * number)).unwrap();
    let profile = Profile { not_before: day(-355), not_after: day(10), ..profile::node(&manifest, m3, now) };
    let ca_directory = CaDirectory::at(&site.at("pki"));
    let bundle = ca_directory.authority(CaKind::Cluster).unwrap().issue(&profile).unwrap();
    let path = ca_directory.keep_bundle(&m3.name, &bundle).unwrap();
    site.put("m3", &path, "node.pem");
    let said = site.run("m3");
    assert!(said.contains("its private key is installed"), "{said}");
    assert!(!site.has("m3", &format!("{DROP}/node.pem")), "the copy of the key is gone: {said}");
    let key = site.installed("m3", "node.key").unwrap();

    // It asks by itself, for the key that it has; nobody has to compare anything.
    site.fetch_request("m3");
    site.desk(&["pki", "sign", "m3.csr"]);
    site.put("m3", &site.at("pki/node.pem"), "node.pem");
    let before = site.installed("m3", "node.crt");
    site.run("m3");
    // A run without etcd and systemd ends with its first round, and the next one tidies up.
    site.run("m3");
    assert_ne!(site.installed("m3", "node.crt"), before);
    assert_eq!(site.installed("m3", "node.key"), Some(key));
    assert_eq!(site.on("m3", &["enrol"]).status.code(), Some(3));
    // From here on the workstation has no key of it, and renews without being asked.
    assert!(!fs::read_to_string(&path).unwrap().contains("PRIVATE"));
    let said = site.desk(&["pki", "issue", "--renew"]);
    assert!(said.contains("issued  m3  pki/nodes/m3/node.pem  (asked for)"), "{said}");
    assert!(!fs::read_to_string(&path).unwrap().contains("PRIVATE"));
}

/// Answers the questions of a program at a terminal of its own.
const AT_A_TERMINAL: &str = r#"
import os, pty, sys, termios, time
answers = sys.argv[1].split(',')
child, terminal = pty.fork()
if child == 0:
    os.execv(sys.argv[2], sys.argv[2:])
said = b''
try:
    while True:
        part = os.read(terminal, 1000)
        if not part:
            break
        said += part
        if part.rstrip().endswith(b':') and answers:
            # A passphrase is not shown: the program turns the echo off after it has asked.
            hidden = b'passphrase' in part or b'again' in part
            for _ in range(2000):
                if not hidden or not termios.tcgetattr(terminal)[3] & termios.ECHO:
                    break
                time.sleep(0.01)
            os.write(terminal, answers.pop(0).encode() + b'\n')
except OSError:
    pass
sys.stdout.write(said.decode())
sys.exit(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1]))
"#;

#[test]
fn the_key_of_the_ca_lies_below_a_passphrase_that_is_asked_for() {
    let desk = desk();
    let at_terminal = |answers: &str, arguments: &[&str]| {
        let mut command = Command::new("python3");
        command.args(["-c", AT_A_TERMINAL, answers, env!("CARGO_BIN_EXE_quorate")]).args(arguments);
        let output = command.current_dir(desk.path()).env("NO_COLOR", "1").output().unwrap();
        (output.status.code(), words(&output))
    };
    let init = ["pki", "init", "--passphrase"];
    let (code, said) = at_terminal("open sesame,open simsim", &init);
    assert!(code == Some(2) && said.contains("the passphrases differ"), "{said}");
    assert!(!desk.path().join("pki").exists(), "nothing was made");
    let (code, said) = at_terminal("open sesame,open sesame", &init);
    assert!(code == Some(0) && !said.contains("sesame"), "it is not shown: {said}");
    // What any other program opens.
    let openssl = |passphrase: &str| {
        let mut command = Command::new("openssl");
        command.args(["pkey", "-noout", "-in", "pki/ca.key", "-passin", &format!("pass:{passphrase}")]);
        command.current_dir(desk.path()).stderr(Stdio::null()).status().unwrap().success()
    };
    assert!(openssl("open sesame") && !openssl("open simsim"));
    let (code, said) = at_terminal("open simsim", &["pki", "issue"]);
    assert!(code == Some(2) && said.contains("the passphrase does not open it"), "{said}");
    let (code, said) = at_terminal("open sesame", &["pki", "issue"]);
    assert!(code == Some(0) && said.contains("issued  m1"), "{said}");
}
