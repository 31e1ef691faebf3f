//! Lists of signers and signatures, generated, with ssh-keygen as the judge: quorate may be stricter, never laxer.
//!
//! The test asks only about what quorate accepts: what it refuses cannot be too lax, so most cases cost no process.
//! `QUORATE_OPENSSH_CASES=100000 cargo test --test manifest openssh` for the long run; the seed is printed, and
//! `QUORATE_OPENSSH_SEED` repeats it.

use base64ct::{Base64, Encoding};
use quorate_model::trust;
use quorate_model::trust::Purpose;
use quorate_model::trust::clock::Clock;
use quorate_model::trust::keyring::Keyring;
use quorate_model::trust::policy::Policy;
use ssh_key::private::{Ed25519Keypair, KeypairData};
use ssh_key::{HashAlg, LineEnding, PrivateKey};
use std::fs;
use std::io::Write;
use std::path::Path;
use std::process::{Command, Stdio};

const MANIFEST: &[u8] = b"what is signed\n";

/// A small generator (SplitMix64): a run is repeated by its seed.
struct Chance(u64);

impl Chance {
    fn below(&mut self, limit: usize) -> usize {
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let mut z = self.0;
        z = (z ^ (z >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
        z = (z ^ (z >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
        usize::try_from((z ^ (z >> 31)) % limit as u64).unwrap()
    }

    fn of<'a>(&mut self, choices: &[&'a str]) -> &'a str {
        choices[self.below(choices.len())]
    }
}

const NAMES: [&str; 26] = [
    "ops@site",
    "ops",
    "ops@site,ops@home",
    "*",
    "ops@*",
    "o?s",
    "\"two words\"",
    "\"ops\"",
    "!ops@site",
    "!*",
    "*,!*",
    "ops,!ops",
    "ops@*,!ops@site",
    "\"!ops\"",
    "\"\"",
    ",",
    "ops,,x",
    "ops\"x\"",
    "\"ops\"x",
    "\rops",
    "\u{feff}ops",
    "ops=",
    "cert-authority",
    "namespaces=\"git\"",
    "valid-before=\"20200101Z\"",
    "from=\"10.0.0.0/8\",restrict",
];
const OPTIONS: [&str; 34] = [
    "",
    "",
    "",
    "",
    "namespaces=\"quorate-manifest\"",
    "NAMESPACES=\"quorate-manifest\"",
    "namespaces=\"quorate-*\"",
    "namespaces=\"git,quorate-manifest\"",
    "namespaces=\"git, quorate-manifest\"",
    "namespaces=\" quorate-manifest\"",
    "namespaces=\"*,!quorate-manifest\"",
    "namespaces=\"!git,*\"",
    "namespaces=\"\"",
    "namespaces=\",\"",
    "namespaces=\"git\"",
    "namespaces=quorate-manifest",
    "namespaces=\"a\\\"b,quorate-manifest\"",
    "namespaces",
    "namespaces=\"*\",namespaces=\"*\"",
    "valid-after=\"19700101Z\"",
    "valid-after=\"19600101Z\"",
    "valid-after=\"20200101Z\"",
    "valid-after=\"20990101Z\"",
    "valid-before=\"20200101Z\"",
    "valid-before=\"20990101Z\"",
    "valid-before=\"99991231235959Z\"",
    "valid-before=\"20990230Z\"",
    "valid-after=\"202001010000Z\"",
    "valid-after=\"20200101000060Z\"",
    "cert-authority",
    "restrict",
    "namespaces=\"*\",",
    ",namespaces=\"*\"",
    "Valid-After=\"20200101Z\"",
];
const BLANKS: [&str; 6] = [" ", " ", " ", "  ", "\t", " \t "];
const ENDS: [&str; 6] = ["\n", "\n", "\n", "\r\n", " comment\n", " comment namespaces=\"git\"\n"];

/// Returns a list of one to three lines; each key is ours or a stranger's.
fn list(chance: &mut Chance, keys: &[String; 2]) -> String {
    let mut text = String::new();
    for _ in 0..=chance.below(3) {
        let mut options = chance.of(&OPTIONS).to_owned();
        if !options.is_empty() && chance.below(4) == 0 {
            options = format!("{options},{}", chance.of(&OPTIONS));
        }
        let key = &keys[usize::from(chance.below(5) == 0)];
        let (name, blank, end) = (chance.of(&NAMES), chance.of(&BLANKS), chance.of(&ENDS));
        let line = format!("{}{name}{blank}{options}{blank}{key}{end}", if chance.below(12) == 0 { blank } else { "" });
        text.push_str(&line);
    }
    if chance.below(6) == 0 { damaged(chance, &text) } else { text }
}

/// Leaves out, doubles, or replaces one character by one that means something.
fn damaged(chance: &mut Chance, text: &str) -> String {
    let mut characters: Vec<char> = text.chars().collect();
    let at = chance.below(characters.len());
    match chance.below(3) {
        0 => drop(characters.remove(at)),
        1 => characters.insert(at, characters[at]),
        _ => {
            characters[at] =
                chance.of(&["!", "\"", ",", "=", " ", "#", "\\", "*", "\r", "\u{b}"]).chars().next().unwrap()
        }
    }
    characters.into_iter().collect()
}

/// Returns a signature in one of many armours, sometimes with a byte of its content changed.
fn signature(chance: &mut Chance, good: &str) -> String {
    let base64: String = good.lines().filter(|line| !line.starts_with('-')).collect();
    let mut blob = Base64::decode_vec(&base64).unwrap();
    match chance.below(12) {
        0 => {
            let at = chance.below(blob.len());
            blob[at] ^= 1 << chance.below(8);
        }
        1 => blob.push(0),
        2 => blob.truncate(blob.len() - 1),
        _ => {}
    }
    let base64 = Base64::encode_string(&blob);
    let end = chance.of(&["\n", "\n", "\n", "\r\n", " \n", "\n\n", "\u{b}\n"]);
    let width = [1, 4, 64, 70, 70, 70, 76, 100_000][chance.below(8)];
    let lines: Vec<&str> = base64.as_bytes().chunks(width).map(|line| std::str::from_utf8(line).unwrap()).collect();
    let begin = chance.of(&[
        "-----BEGIN SSH SIGNATURE-----",
        "-----BEGIN SSH SIGNATURE-----",
        " -----BEGIN SSH SIGNATURE-----",
    ]);
    let first = chance.of(&["\n", "\n", "\n", end]);
    let before = chance.of(&["", "", "", "", "", "\n", "\u{feff}", "Comment: x\n"]);
    let after = chance.of(&["\n", "\n", "", "\r\n", "\nx", " \n\n"]);
    let text = format!("{before}{begin}{first}{}\n-----END SSH SIGNATURE-----{after}", lines.join(end));
    if chance.below(20) == 0 { damaged(chance, &text) } else { text }
}

/// Returns a person whom a list of principals may name: its first pattern, with something in place of `*` and `?`.
fn person(name: &str) -> String {
    name.split(',').next().unwrap_or_default().replace(['*', '?'], "x")
}

fn openssh_accepts(place: &Path, identity: &str) -> bool {
    let mut judge = Command::new("ssh-keygen")
        .args(["-Y", "verify", "-n", trust::MANIFEST_NAMESPACE, "-s", "sig", "-f", "list", "-I", identity])
        .current_dir(place)
        .stdin(Stdio::piped())
        .stdout(Stdio::null())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    // It may end before it reads: a list that it cannot use.
    let _ = judge.stdin.take().unwrap().write_all(MANIFEST);
    judge.wait().unwrap().success()
}

#[test]
fn openssh_accepts_whatever_quorate_accepts() {
    let number = |name: &str| std::env::var(name).ok().map(|text| text.parse::<u64>().unwrap());
    let cases = number("QUORATE_OPENSSH_CASES").unwrap_or(4_000);
    // The default has a signature with a lone carriage return.
    let seed = number("QUORATE_OPENSSH_SEED").unwrap_or(18_942);
    println!("QUORATE_OPENSSH_SEED={seed}");
    let mut chance = Chance(seed);
    let key = |seed: u8| PrivateKey::new(KeypairData::Ed25519(Ed25519Keypair::from_seed(&[seed; 32])), "").unwrap();
    let keys = [1, 2].map(|seed| key(seed).public_key().to_openssh().unwrap());
    let good: Vec<String> = [
        (HashAlg::Sha512, trust::MANIFEST_NAMESPACE),
        (HashAlg::Sha256, trust::MANIFEST_NAMESPACE),
        (HashAlg::Sha512, "git"),
    ]
    .map(|(hash, namespace)| key(1).sign(namespace, hash, MANIFEST).unwrap().to_pem(LineEnding::LF).unwrap())
    .into();
    let place = tempfile::tempdir().unwrap();
    let clock = Clock { now: jiff::Timestamp::now(), trusted: true };
    let (mut accepted, mut laxer) = (0, Vec::new());
    for case in 0..cases {
        let list = list(&mut chance, &keys);
        let which = [0, 0, 0, 0, 1, 2][chance.below(6)];
        let text = signature(&mut chance, &good[which]);
        let keyring = Keyring::parse(&list, Policy::default());
        let Ok(signed) = trust::verify(MANIFEST.to_vec(), &text, &keyring, Purpose::NewInput(&clock)) else { continue };
        accepted += 1;
        // quorate alone ignores byte order marks and white space around lines.
        let tidy = |text: &str| -> String {
            text.replace('\u{feff}', "").trim().lines().flat_map(|line| [line.trim(), "\n"]).collect()
        };
        fs::write(place.path().join("list"), tidy(&list)).unwrap();
        // In PEM, a lone carriage return ends a line too (RFC 7468 §3).
        fs::write(place.path().join("sig"), tidy(&text.replace("\r\n", "\n").replace('\r', "\n"))).unwrap();
        if !openssh_accepts(place.path(), &person(&signed.signers[0])) {
            laxer.push(format!("case {case}, as '{}':\n{list:?}\n{text:?}", signed.signers[0]));
        }
    }
    println!("{cases} cases, {accepted} accepted, {} that ssh-keygen refuses", laxer.len());
    assert!(laxer.is_empty(), "{}", laxer.join("\n"));
    assert!(accepted * 50 > cases, "only {accepted} of {cases} were accepted: the generator is off");
}
