//! Damaged input for everything that reads bytes from outside, for a bounded time: two seconds each in `cargo test`,
//! `QUORATE_FUZZ_SECONDS=600 cargo test --release --test fuzz` for a night. The seed is printed; `QUORATE_FUZZ_SEED`
//! repeats a run. A target is a few lines: it must not panic, and what it accepts must mean the same when it is
//! written again.
//!
//! `make fuzz` builds the program so that it counts its branches ([`coverage`]): an input that reaches a new one is
//! damaged further, and what is found is kept in `corpus` ([`kept`]), which every run reads first.

#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

mod codec;
mod coverage;
mod kept;
mod readers;
mod wal;

use coverage::Seen;
use quorate_model::manifest::parse::parse;
use quorate_model::trust::envelope::Envelope;
use quorate_model::trust::keyring::Keyring;
use quorate_model::trust::policy;
use quorate_model::trust::policy::Policy;
use quorate_model::yaml::finding::{Look, Weight};
use std::fs;
use std::path::Path;
use std::time::{Duration, Instant};

/// A reader with its assertions. It returns whether it accepted the input.
type Target = fn(&[u8]) -> bool;

/// Checks that a manifest is refused with a reason, or accepted with warnings only; each report can be shown.
fn manifest(bytes: &[u8]) -> bool {
    match parse("manifest.yaml", bytes) {
        Ok(parsed) => {
            assert!(parsed.warnings.list().iter().all(|finding| finding.weight == Weight::Warning));
            assert!(!parsed.manifest.voters.is_empty() && parsed.manifest.voters.len() <= 7);
            true
        }
        Err(findings) => {
            assert!(matches!(findings.heaviest(), Some(Weight::Invalid | Weight::Unsafe)));
            let shown = findings.render(Look::Plain) + &findings.to_string() + &findings.to_json().to_string();
            // Foreign text must not steer the terminal of the reader.
            assert!(
                !findings.to_string().chars().any(|character| character.is_control() && character != '\n'),
                "{shown}"
            );
            false
        }
    }
}

/// Checks that a signature file that is read is written again as the same signatures.
fn envelope(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    let Ok(envelopes) = Envelope::read_all(text) else { return false };
    let again: String = envelopes.iter().map(|envelope| envelope.to_text().unwrap()).collect();
    assert_eq!(Envelope::read_all(&again).unwrap(), envelopes);
    for envelope in envelopes {
        let _ = (envelope.covers(b"other bytes"), envelope.presence(), envelope.algorithm(), envelope.fingerprint());
    }
    true
}

/// Each line of a list of signers is used, or its reason is reported.
fn allowed_signers(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    let keyring = Keyring::parse(text, Policy::default());
    // A line may begin with a carriage return, as for ssh-keygen, or with a byte order mark.
    let lines = text.lines().map(|line| line.trim_start_matches([' ', '\t', '\r', '\u{feff}']));
    let meant = lines.filter(|line| !line.is_empty() && !line.starts_with('#')).count();
    assert_eq!(keyring.signers().len() + keyring.spoiled().len(), meant, "{text:?}");
    !keyring.is_empty()
}

/// Checks that a policy is never weaker than one signature.
fn trust_policy(bytes: &[u8]) -> bool {
    let Ok(text) = std::str::from_utf8(bytes) else { return false };
    policy::parse("policy.yaml", text).inspect(|policy| assert!((1..=16).contains(&policy.threshold))).is_ok()
}

#[test]
fn damaged_manifests_are_explained() {
    fuzz("manifest", manifest, &corpus(&["tests/cli/manifest/bad_input/manifest", "spec/examples"], ".yaml"));
}

#[test]
fn damaged_signature_files_are_refused() {
    fuzz("envelope", envelope, &corpus(&["tests/cli/manifest/bad_input/signature"], ".sig"));
}

#[test]
fn damaged_lists_of_signers_are_told() {
    fuzz("allowed_signers", allowed_signers, &corpus(&["tests/cli/manifest/bad_input/signature"], "allowed_signers"));
}

/// Whatever is imported stays text: the result is YAML, whether or not it is a valid manifest.
fn keepalived_conf(bytes: &[u8]) -> bool {
    use quorate_model::import::{keepalived, render, syntax};
    let text = String::from_utf8_lossy(bytes);
    let itself = |file: &Path, _: &str| Ok(vec![(file.to_owned(), text.to_string())]);
    let Ok(draft) =
        syntax::parse(Path::new("a"), &text, Some("m1"), &itself).and_then(|file| keepalived::draft(&[file]))
    else {
        return false;
    };
    let manifest = render::manifest(&draft.for_new_hosts(), &"a".parse().unwrap(), "id", "now");
    assert!(
        quorate_master::migration::pod::parse(&manifest).is_ok_and(|read| read["spec"]["peerSync"] == true),
        "{manifest}"
    );
    true
}

/// Checks that an edited static pod can be read again, uses quorate's etcd, and is unchanged by a second edit.
fn static_pod(bytes: &[u8]) -> bool {
    use quorate_master::migration::pod::{container, parse, repointed};
    let text = String::from_utf8_lossy(bytes);
    let Ok(before) = parse(&text) else { return false };
    container(&before, "kube-apiserver");
    let Ok(edited) = repointed(&text) else { return false };
    let after = parse(&edited).unwrap();
    assert_eq!(after["metadata"], before["metadata"], "{text}");
    assert!(after["spec"]["containers"].to_string().contains("--etcd-servers=https://127.0.0.1:2379"), "{text}");
    assert_eq!(parse(&repointed(&edited).unwrap()).unwrap(), after, "{text}");
    true
}

#[test]
fn damaged_static_pods_are_refused_or_edited() {
    let pod = "kind: Pod
metadata: { name: kube-apiserver, labels: { a: 'on', b: '010' } }
spec:
  containers:
  - name: kube-apiserver
    command: [kube-apiserver, --etcd-servers, 'https://10.0.0.1:2379', --etcd-cafile=/pki/ca.crt]
    volumeMounts:
    - { name: pki, mountPath: /pki, readOnly: true }
  volumes:
  - name: pki
    hostPath: { path: /pki }
";
    fuzz("static_pod", static_pod, &[pod.into()]);
}

#[test]
#[should_panic(expected = "accepts none of its seeds")]
fn a_target_that_refuses_all_its_seeds_fails() {
    fuzz("policy", trust_policy, &[b"threshold: 0\n".to_vec()]);
}

#[test]
fn damaged_keepalived_configurations_are_refused_or_imported() {
    fuzz("keepalived", keepalived_conf, &corpus(&["tests/lab/migration/keepalived"], ".conf"));
}

#[test]
fn damaged_policies_are_refused() {
    fuzz("policy", trust_policy, &[b"threshold: 2\nuserVerification: true\n".to_vec()]);
}

fn corpus(directories: &[&str], suffix: &str) -> Vec<Vec<u8>> {
    let mut inputs = Vec::new();
    for directory in directories {
        for entry in fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join(directory)).unwrap() {
            let path = entry.unwrap().path();
            if path.to_str().unwrap().ends_with(suffix) {
                inputs.push(fs::read(path).unwrap());
            }
        }
    }
    inputs.sort();
    assert!(!inputs.is_empty(), "no inputs in {directories:?}");
    inputs
}

/// Inputs that are tried, however long it takes.
const LEAST_RUNS: u64 = 100;

/// Damages inputs until the time is over.
fn fuzz(name: &str, target: Target, corpus: &[Vec<u8>]) {
    fuzz_with(name, target, corpus, damage);
}

/// The same with a damage that knows the format.
fn fuzz_with(name: &str, target: Target, corpus: &[Vec<u8>], damage: impl Fn(&mut Vec<u8>, &[u8], &mut Chance)) {
    let number = |variable: &str| std::env::var(variable).ok().and_then(|text| text.parse::<u64>().ok());
    let limit = Duration::from_secs(number("QUORATE_FUZZ_SECONDS").unwrap_or(2));
    let clock = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap().as_nanos();
    let seed = number("QUORATE_FUZZ_SEED").unwrap_or(u64::try_from(clock & u128::from(u64::MAX)).unwrap()) | 1;
    println!("{name}: QUORATE_FUZZ_SEED={seed}");
    let mut chance = Chance(seed);
    let (mut runs, mut seen, mut pool) = (0_u64, Seen::default(), corpus.to_vec());
    pool.extend(kept::read(name));
    // Undamaged first: the corpus is part of the contract.
    for input in &pool {
        seen.news(|| target(input));
    }
    assert!(
        corpus.iter().any(|seed| target(seed)),
        "{name} accepts none of its seeds, so damage would test only its first check"
    );
    let given = pool.len();
    let started = Instant::now();
    // A busy machine gets the time that so many take.
    while runs < LEAST_RUNS || started.elapsed() < limit {
        let mut input = pool[chance.below(pool.len())].clone();
        for _ in 0..=chance.below(4) {
            damage(&mut input, &pool[chance.below(pool.len())], &mut chance);
        }
        runs += 1;
        if seen.news(|| target(&input)) {
            pool.push(input);
        }
    }
    println!("{name}: {runs} inputs, {} branches, {} inputs reached new ones", seen.branches(), pool.len() - given);
    if std::env::var_os("QUORATE_FUZZ_KEEP").is_some() {
        kept::add(name, target, corpus, pool.split_off(given));
    }
}

/// Changes one thing: a bit, a byte, a piece removed, repeated, or taken from another input.
fn damage(input: &mut Vec<u8>, other: &[u8], chance: &mut Chance) {
    if input.is_empty() {
        input.push(chance.byte());
        return;
    }
    let at = chance.below(input.len());
    let end = (at + 1 + chance.below(40)).min(input.len());
    match chance.below(7) {
        0 => input[at] ^= 1 << chance.below(8),
        1 => input[at] = chance.byte(),
        2 => drop(input.drain(at..end)),
        3 => {
            let piece = input[at..end].to_vec();
            input.splice(at..at, piece);
        }
        4 if !other.is_empty() => {
            let from = chance.below(other.len());
            let to = (from + 1 + chance.below(80)).min(other.len());
            input.splice(at..end, other[from..to].to_vec());
        }
        5 => {
            const PIECES: [&[u8]; 12] = [
                b"\n",
                b"\"",
                b": ",
                b"- ",
                b"{",
                b"[",
                b"&a ",
                b"*a",
                b"\xff",
                b"\x00",
                b"18446744073709551616",
                b"---\n",
            ];
            input.splice(at..at, PIECES[chance.below(PIECES.len())].to_vec());
        }
        _ => input.truncate(at),
    }
}

/// xorshift64: all that is needed of chance, and it repeats.
struct Chance(u64);

impl Chance {
    fn next(&mut self) -> u64 {
        self.0 ^= self.0 << 13;
        self.0 ^= self.0 >> 7;
        self.0 ^= self.0 << 17;
        self.0
    }

    fn below(&mut self, most: usize) -> usize {
        usize::try_from(self.next() % u64::try_from(most).unwrap()).unwrap()
    }

    fn byte(&mut self) -> u8 {
        self.next().to_le_bytes()[0]
    }
}
