use super::super::Mode;
use super::super::tests::{Host, generation, in_force};
use super::*;
use crate::intake::store::Stored;
use quorate_base::ident::{Digest, Generation};
use quorate_model::manifest::parse::parse;
use quorate_model::trust::rollback::HighWater;
use quorate_model::trust::testing::{key, line, sign};
use quorate_model::trust::{MANIFEST_NAMESPACE, TRUST_NAMESPACE};

/// Stores a generation without judging it, as a version with other rules would.
fn store(host: &Host, number: u64, text: &str) {
    let clean = parse("m", generation(number).as_bytes()).unwrap().manifest;
    let highest = HighWater { digest: Digest::of(text.as_bytes()), ..clean.mark() };
    let signature = sign(&key(1), MANIFEST_NAMESPACE, text.as_bytes());
    let stored = Stored { bytes: text.into(), signature, record: None };
    store::accept(&host.paths(), &Mark { highest, trust_version: 1 }, &stored).unwrap();
}

fn trust(version: u64, head: &str, options: &str) -> (String, String) {
    let text = format!("{head}\nkind: TrustRoot\nversion: {version}\nsigners: |\n  {}", line(&key(1), "ops", options));
    let signature = sign(&key(1), TRUST_NAMESPACE, text.as_bytes());
    (text, signature)
}

fn drop_trust(host: &Host, version: u64) {
    let (text, signature) = trust(version, "", "");
    host.write(&host.paths().etc_drop().join("trust.yaml"), &text);
    host.write(&host.paths().etc_drop().join("trust.yaml.sig"), &signature);
}

#[test]
fn a_rule_refuses_new_input_and_leaves_a_stored_manifest_in_force() {
    let clean = generation(10);
    for text in [
        format!("# \u{202e}\n{clean}"),
        format!("%TAG !e! tag:example.net,2026:\n---\n{clean}"),
        clean.replace("generation: 10", "generation: 010"),
        clean.replace("phase: genesis", "phase: genesis\n    heartbeat: 1ms"),
    ] {
        assert!(parse("m", text.as_bytes()).is_err(), "{text}");
        let host = Host::new();
        store(&host, 10, &text);
        host.write(&host.paths().markers().join(quorate_model::manifest::succession::MARKER), "{}");
        host.drop(&generation(11).replace("address: 10.20.0.1", "address: 10.20.0.2"));
        let intake = host.run(Mode::Store);
        assert_eq!(in_force(&intake), Some(10), "{:?}", intake.refused);
        assert_eq!(intake.refused[0].class, Class::Unsafe, "the succession is still checked");
    }
}

#[test]
fn harmless_forms_are_accepted_as_new_input() {
    let clean = generation(7);
    for text in [
        format!("# \u{1f9d1}\u{200d}\u{1f692} fire\u{ad}wall\n{clean}"),
        format!("%YAML 1.2\n---\n{clean}---\n# end\n"),
        clean.replace("generation: 7", "generation: 007"),
        clean.replace("generation: 7", "generation: '7'"),
        format!("\u{feff}{}", clean.replace("phase: genesis", "phase: !!str genesis\n    formed: null\n    quota: ~")),
    ] {
        let (read, meant) = (parse("m", text.as_bytes()).unwrap(), parse("m", clean.as_bytes()).unwrap());
        assert_eq!(read.warnings.list().len(), meant.warnings.list().len(), "{text}");
        assert_eq!(
            quorate_model::manifest::Manifest { digest: meant.manifest.digest, ..read.manifest },
            meant.manifest
        );
    }
}

#[test]
fn a_stored_trust_file_opens_and_the_next_one_replaces_it() {
    for (head, options, meanwhile) in
        [("# \u{202e}", "", 2), ("", "namespaces=\"git, quorate-*\"", 2), ("laterRestriction: true", "", 1)]
    {
        let host = Host::new();
        store(&host, 1, &generation(1));
        let (text, signature) = trust(2, head, options);
        crate::intake::trust_files::keep_root(&host.paths(), 2, text.as_bytes(), &signature).unwrap();
        host.drop(&generation(2));
        assert_eq!(in_force(&host.run(Mode::Store)), Some(meanwhile), "{text}");
        drop_trust(&host, 3);
        assert_eq!(in_force(&host.run(Mode::Store)), Some(2), "{text}");
        assert_eq!(crate::intake::trust_files::roots(&host.paths()).unwrap().current.version, 3);
    }
}

#[test]
fn the_newest_readable_generation_stands_in_and_the_mark_stays() {
    let host = Host::new();
    store(&host, 1, &generation(1));
    store(&host, 2, &generation(2));
    store(&host, 4, &(generation(4) + "later: 1\n"));
    let before = host.state();
    host.drop(&generation(3));
    let intake = host.run(Mode::Store);
    assert_eq!(in_force(&intake), Some(2));
    assert!(intake.refused.iter().any(|one| one.why.contains("cannot read generation 4")), "{:?}", intake.refused);
    assert_eq!(intake.in_force.unwrap().manifest.get().stands_in_for, Some(Generation(4)));
    assert_eq!(host.state(), before);
    host.drop(&generation(5));
    let repaired = host.run(Mode::Store);
    assert_eq!((in_force(&repaired), repaired.refused), (Some(5), vec![]));
}

#[test]
fn an_image_on_trial_stores_nothing_until_it_is_blessed() {
    let host = Host::new();
    let kernel = |name: &str| host.paths().efi_kernels().join(name);
    host.write(&host.paths().os_release(), "IMAGE_ID=bareos\nIMAGE_VERSION=2\n");
    host.write(&kernel("bareos_1.efi"), "");
    host.write(&kernel("bareos_2+2-1.efi"), "");
    host.drop(&generation(1));
    assert_eq!(in_force(&host.run(Mode::Store)), Some(1), "the first manifest does not wait");
    let before = host.state();
    host.drop(&generation(2));
    drop_trust(&host, 2);
    let waiting = host.run(Mode::Store);
    assert_eq!(waiting.refused.iter().map(|one| one.class).collect::<Vec<_>>(), [Class::Awaited; 2]);
    assert_eq!((in_force(&waiting), host.state()), (Some(1), before));
    std::fs::rename(kernel("bareos_2+2-1.efi"), kernel("bareos_2.efi")).unwrap();
    assert_eq!(in_force(&host.run(Mode::Store)), Some(2));
    assert_eq!(crate::intake::trust_files::roots(&host.paths()).unwrap().current.version, 2);
}
