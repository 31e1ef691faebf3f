use super::*;
use quorate_base::ident::Generation;
use quorate_model::trust::testing::{at, key, line, sign};
use quorate_model::trust::{MANIFEST_NAMESPACE, TRUST_NAMESPACE};
use std::fs;
use std::path::Path;

const OURS: u8 = 1;
const STOLEN: u8 = 2;

/// Returns a master whose image trusts two keys.
fn image() -> tempfile::TempDir {
    let root = tempfile::tempdir().unwrap();
    let signers = Paths::below(root.path()).allowed_signers();
    fs::create_dir_all(signers.parent().unwrap()).unwrap();
    fs::write(signers, line(&key(OURS), "ours", "") + &line(&key(STOLEN), "stolen", "")).unwrap();
    root
}

fn lay(path: &Path, text: &str, namespace: &'static str, by: &[u8]) {
    fs::create_dir_all(path.parent().unwrap()).unwrap();
    let signature: String = by.iter().map(|seed| sign(&key(*seed), namespace, text.as_bytes())).collect();
    fs::write(format!("{}.sig", path.display()), signature).unwrap();
    fs::write(path, text).unwrap();
}

fn generation(number: u64) -> String {
    include_str!("../../../../spec/examples/three-masters.yaml")
        .replace("generation: 1", &format!("generation: {number}"))
}

fn accepted(paths: &Paths) -> (Option<Generation>, Vec<String>) {
    let intake = intake(paths, at("2026-11-22T21:00:00Z"), Mode::Store).unwrap();
    let refused = intake.refused.iter().map(|refused| format!("{}: {}", refused.origin, refused.why)).collect();
    (intake.in_force.map(|in_force| in_force.manifest.get().generation), refused)
}

#[test]
fn a_reinstalled_master_takes_over_what_the_others_accepted_before_it_accepts_anything() {
    // Another master: generation 7 is in force, and a trust file took the stolen key away.
    let other = image();
    let paths = Paths::below(other.path());
    let trust = format!("kind: TrustRoot\nversion: 2\nsigners: |\n  {}", line(&key(OURS), "ours", ""));
    lay(&paths.etc_drop().join("trust.yaml"), &trust, TRUST_NAMESPACE, &[OURS]);
    lay(&paths.etc_drop().join("manifest.yaml"), &generation(7), MANIFEST_NAMESPACE, &[OURS]);
    assert_eq!(accepted(&paths).0, Some(Generation(7)));
    let told = papers(&paths).unwrap();

    for (number, by, alone) in [(3, OURS, 3), (9, STOLEN, 9)] {
        // What is dropped on the reinstalled one is an old manifest, or one that a thief signed.
        let host = || {
            let root = image();
            lay(
                &Paths::below(root.path()).etc_drop().join("manifest.yaml"),
                &generation(number),
                MANIFEST_NAMESPACE,
                &[by],
            );
            root
        };
        let unasked = host();
        assert_eq!(accepted(&Paths::below(unasked.path())).0, Some(Generation(alone)));
        let asked = host();
        let paths = Paths::below(asked.path());
        keep(&paths, [("m2".parse().unwrap(), told.clone())].into()).unwrap();
        let (in_force, refused) = accepted(&paths);
        assert_eq!(in_force, Some(Generation(7)), "{refused:?}");
        assert_eq!(crate::intake::trust_files::roots(&paths).unwrap().current.version, 2);
        assert_eq!(refused.len(), 1, "{refused:?}");
        // From now on it tells the same.
        assert_eq!(papers(&paths).unwrap(), told);
    }
}

#[test]
fn what_a_master_invents_is_refused_like_any_drop() {
    let root = image();
    let paths = Paths::below(root.path());
    lay(&paths.etc_drop().join("manifest.yaml"), &generation(1), MANIFEST_NAMESPACE, &[OURS]);
    let paper = |content: String| SignedManifest { content, signature: "none".into() };
    let forged = Papers { manifest: paper(generation(900)), trust: vec![paper("kind: TrustRoot".into()); 100] };
    let other_cluster = generation(5).replace("3f0c6a52", "00000000");
    let signature = sign(&key(OURS), MANIFEST_NAMESPACE, other_cluster.as_bytes());
    let replayed = Papers { manifest: SignedManifest { content: other_cluster, signature }, trust: Vec::new() };
    let answers = [("m2", forged), ("m3", replayed)]
        .map(|(name, papers)| (name.parse().unwrap(), serde_json::to_vec(&papers).unwrap()));
    keep(&paths, answers.into()).unwrap();
    keep(&paths, [("m4".parse().unwrap(), b"{".to_vec())].into()).unwrap();
    let (in_force, refused) = accepted(&paths);
    assert_eq!(in_force, Some(Generation(1)), "{refused:?}");
    assert!(
        refused.iter().any(|why| why.starts_with("what master m3 accepted: the manifest is for cluster 00000000")),
        "{refused:?}"
    );
}
