//! Whatever is not signed may lie anywhere and must change nothing; and what kills a run must lose nothing.

use super::*;
use crate::intake::source::collected::{Collection, Slot};
use quorate_base::durable::killed;
use quorate_model::trust::MANIFEST_NAMESPACE;
use quorate_model::trust::testing::{at, key, line, sign};
use std::fs;
use std::path::PathBuf;

const ELSEWHERE: &str = "00000000-5d0e-4b8e-9a3f-6f2f7a1d9c10";

fn of_another_cluster() -> String {
    EXAMPLE.replace("3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10", ELSEWHERE)
}

/// Returns the places that a manifest may come from, but for the image.
fn sources(host: &Host) -> Vec<PathBuf> {
    let paths = host.paths();
    let copies = ["volume-QUORATE", "volume-cidata", "command-line"].map(|slot| paths.collected().join(slot));
    let drops = paths.drops().into_iter().chain(copies).map(|place| place.join("manifest.yaml"));
    drops.chain([paths.system_credentials().join("quorate.manifest")]).collect()
}

/// A volume with a signed manifest.
fn attach(host: &Host, label: &str, manifest: &str) {
    let signature = sign(&key(1), MANIFEST_NAMESPACE, manifest.as_bytes());
    let files = [("manifest.yaml", manifest.as_bytes().to_vec()), ("manifest.yaml.sig", signature.into_bytes())];
    let slot = Slot::volume(label).unwrap();
    Collection::begin(&host.paths()).unwrap().keep(&slot, &format!("volume {label}"), &files).unwrap();
}

#[test]
fn no_unsigned_file_of_any_kind_changes_or_withholds_anything() {
    type Spoil = fn(&Host, &PathBuf);
    let unsigned: [(&str, Spoil); 6] = [
        ("no signature", |host, path| host.write(path, &generation(2))),
        ("garbage for a signature", |host, path| {
            host.write(path, &generation(2));
            host.write(&PathBuf::from(format!("{}.sig", path.display())), "\0\u{1b}[2J");
        }),
        ("a stranger's signature", |host, path| {
            host.write(path, &generation(2));
            let signature = sign(&key(9), MANIFEST_NAMESPACE, generation(2).as_bytes());
            host.write(&PathBuf::from(format!("{}.sig", path.display())), &signature);
        }),
        ("garbage", |host, path| {
            host.write(path, "\0\u{feff}{{{{");
            host.write(&PathBuf::from(format!("{}.sig", path.display())), "");
        }),
        ("a directory", |_, path| fs::create_dir_all(path).unwrap()),
        ("a trust file without signatures", |host, path| {
            host.write(&path.with_file_name("trust.yaml"), "kind: TrustRoot\nversion: 2\nsigners: ''\n");
            host.write(&path.with_file_name("trust.yaml.sig"), "");
        }),
    ];
    let count = sources(&Host::new()).len();
    for (what, spoil) in unsigned {
        for place in 0..count {
            // On a master that runs, over a reboot that empties nothing.
            let host = Host::new();
            host.drop(EXAMPLE);
            host.run(Mode::Store);
            fs::remove_dir_all(host.paths().etc_drop()).unwrap();
            let before = host.state();
            spoil(&host, &sources(&host)[place]);
            let after = host.run(Mode::Store);
            assert_eq!((in_force(&after), &after.change), (Some(1), &Change::Nothing), "{what} at {place}");
            let kept: Vec<_> =
                host.state().into_iter().filter(|(path, _)| !path.starts_with(host.paths().var_drop())).collect();
            assert_eq!(kept, before, "{what} at {place}");
            // On a new host whose image brings a good one.
            let fresh = Host::new();
            fresh.lay(&fresh.paths().baked_manifest(), EXAMPLE);
            spoil(&fresh, &sources(&fresh)[place]);
            assert_eq!(in_force(&fresh.run(Mode::Store)), Some(1), "{what} at {place}, first boot");
        }
    }
}

#[test]
fn a_host_of_no_cluster_believes_its_provisioning_before_what_can_be_attached() {
    let accepted = |host: &Host| {
        let intake = host.run(Mode::Store);
        let cluster = intake.in_force.map(|in_force| in_force.manifest.get().cluster_id.to_string());
        (cluster.map(|cluster| cluster == ELSEWHERE), intake.refused)
    };
    // The volume has the higher generation, which wins among equals.
    let stick = || of_another_cluster().replace("generation: 1", "generation: 7");
    let host = Host::new();
    host.drop(EXAMPLE);
    attach(&host, "QUORATE", &stick());
    let (elsewhere, refused) = accepted(&host);
    assert_eq!(elsewhere, Some(false));
    assert_eq!((refused.len(), refused[0].class), (1, Class::Unsafe));
    assert!(refused[0].why.contains("what provisions this host (drop directory"), "{refused:?}");
    // Two that provision it disagree, or two volumes: nothing is accepted, and both say so.
    for label in [None, Some("cidata")] {
        let host = Host::new();
        match label {
            None => {
                host.drop(EXAMPLE);
                host.lay(&host.paths().system_credentials().join("quorate.manifest"), &stick());
            }
            Some(label) => {
                attach(&host, label, EXAMPLE);
                attach(&host, "QUORATE", &stick());
            }
        }
        let (elsewhere, refused) = accepted(&host);
        assert_eq!((elsewhere, refused.len()), (None, 2), "{refused:?}");
        assert!(refused.iter().all(|one| one.why.contains("manifests of 2 clusters are on this host")), "{refused:?}");
    }
    // Provisioning that is on its way is awaited.
    let host = Host::new();
    attach(&host, "QUORATE", &stick());
    let (collection, lack) = (Collection::begin(&host.paths()).unwrap(), source::collected::Lack::Awaited);
    collection.complain(&Slot::CommandLine, lack, "kernel command line, https://host/m.yaml", "no route").unwrap();
    let (elsewhere, refused) = accepted(&host);
    assert_eq!(elsewhere, None);
    assert!(refused.iter().all(|one| one.class == Class::Awaited), "{refused:?}");
    // Alone it is what the host was given; from then on the cluster is pinned.
    let host = Host::new();
    attach(&host, "QUORATE", &stick());
    assert_eq!(accepted(&host).0, Some(true));
    host.drop(EXAMPLE);
    let (elsewhere, refused) = accepted(&host);
    assert_eq!(elsewhere, Some(true));
    assert!(refused[0].why.contains("this host belongs to 00000000"), "{refused:?}");
}

#[test]
fn one_date_in_the_future_stops_nothing_and_there_is_a_way_back() {
    let never = |number: u64| generation(number).replace("2026-11-22T20:00:00Z", "9999-12-30T00:00:00Z");
    let expiring = |number: u64| {
        generation(number).replace(
            "issuedAt: 2026-11-22T20:00:00Z",
            "issuedAt: 2026-11-22T20:00:00Z\n  expiresAt: 2026-12-01T00:00:00Z",
        )
    };
    let synchronised = at("2026-11-22T21:00:00Z");
    let alone = Clock { trusted: false, ..synchronised };
    let intake = |host: &Host, clock| intake(&host.paths(), clock, Mode::Store).unwrap();
    // A synchronised clock knows better.
    let host = Host::new();
    host.drop(&never(1));
    let refused = intake(&host, synchronised);
    assert_eq!((in_force(&refused), refused.refused[0].class), (None, Class::Unsafe));
    assert!(refused.refused[0].why.starts_with("generation 1 says that it was issued at 9999-12-30T00:00:00Z, and the synchronised clock here says 2026-11-22T21:00:00Z"), "{:?}", refused.refused);
    // A clock that is not synchronised can prove nothing of the kind, and is not moved either.
    assert_eq!(in_force(&intake(&host, alone)), Some(1));
    host.write(&host.paths().allowed_signers(), &(line(&key(1), "ops", "valid-before=\"20270101Z\"")));
    host.drop(&expiring(2));
    let next = intake(&host, alone);
    assert_eq!(in_force(&next), Some(2), "{:?}", next.refused);
    assert!(next.notes.iter().any(|note| note.contains("that date is ignored")), "{:?}", next.notes);
    // Within the bound it is believed, until the clock is synchronised or a later manifest corrects it.
    let next_year = |number: u64| generation(number).replace("2026-11-22T20:00:00Z", "2027-11-22T20:00:00Z");
    for way_back in ["synchronised", "corrected"] {
        let host = Host::new();
        host.drop(&next_year(1));
        intake(&host, alone);
        host.drop(&expiring(2));
        assert_eq!(in_force(&intake(&host, alone)), Some(1));
        if way_back == "synchronised" {
            assert_eq!(in_force(&intake(&host, synchronised)), Some(2));
        } else {
            host.drop(&generation(2));
            assert_eq!(in_force(&intake(&host, alone)), Some(2));
            host.drop(&expiring(3));
            assert_eq!(in_force(&intake(&host, alone)), Some(3));
        }
    }
}

/// Returns the generation that the mark says and the one that `current` points to.
fn on_disk(host: &Host) -> (u64, u64) {
    let mark = store::high_water(&host.paths()).unwrap().map_or(0, |mark| mark.highest.generation.0);
    let current = fs::read_link(host.paths().manifests().join("current")).ok();
    let current = current.and_then(|link| link.to_str()?.split_once('-')?.0.parse().ok());
    (mark, current.unwrap_or(0))
}

#[test]
fn an_acceptance_that_is_killed_at_any_call_neither_loses_nor_goes_back() {
    for before in [0, 1] {
        let mut deaths = 0;
        for calls in 0.. {
            let host = Host::new();
            if before == 1 {
                host.drop(EXAMPLE);
                host.run(Mode::Store);
            }
            host.drop(&generation(3));
            let died = killed::after(calls, || drop(intake(&host.paths(), at("2026-11-22T21:00:00Z"), Mode::Store)));
            let told = format!("from {before}, killed at call {calls}: {:?}", on_disk(&host));
            let (mark, current) = on_disk(&host);
            assert!(mark >= current, "{told}");
            // The drop is gone, and an older one lies there.
            host.drop(&generation(2));
            let next = host.run(Mode::Store);
            let expected = if mark == 3 { 3 } else { 2 };
            assert_eq!(in_force(&next), Some(expected), "{told}: {:?}", next.refused);
            assert_eq!(on_disk(&host), (expected, expected), "{told}");
            host.drop(&generation(3));
            assert_eq!(in_force(&host.run(Mode::Store)), Some(3), "{told}");
            if !died {
                break;
            }
            deaths += 1;
        }
        assert!(deaths > 25, "{deaths} calls: this test would be empty");
    }
}

#[test]
fn a_rotation_that_is_killed_at_any_call_is_finished_by_the_next_run() {
    let text = format!("kind: TrustRoot\nversion: 2\nsigners: |\n  {}", line(&key(2), "ops", ""));
    let signature: String = [1, 2].map(|seed| sign(&key(seed), trust::TRUST_NAMESPACE, text.as_bytes())).concat();
    let mut deaths = 0;
    for calls in 0.. {
        let host = Host::new();
        host.drop(EXAMPLE);
        host.run(Mode::Store);
        let path = host.paths().etc_drop().join("trust.yaml");
        host.write(&path, &text);
        host.write(&path.with_extension("yaml.sig"), &signature);
        let died = killed::after(calls, || drop(intake(&host.paths(), at("2026-11-22T21:00:00Z"), Mode::Store)));
        let version = crate::intake::trust_files::roots(&host.paths()).map(|roots| roots.current.version);
        assert!(matches!(version, Ok(1 | 2)), "killed at call {calls}: {version:?}");
        assert_eq!(in_force(&host.run(Mode::Store)), Some(1));
        assert_eq!(
            crate::intake::trust_files::roots(&host.paths()).unwrap().current.version,
            2,
            "killed at call {calls}"
        );
        if !died {
            break;
        }
        deaths += 1;
    }
    assert!(deaths > 10, "{deaths} calls: this test would be empty");
}
