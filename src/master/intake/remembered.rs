//! The manifests that this host accepted before the one in force, read back and verified again.

use crate::intake::store::Accepted;
use crate::intake::{store, trust_files};
use quorate_base::ident::NodeName;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_model::manifest::earlier::{Earlier, judge};
use quorate_model::manifest::identity::HostFacts;
use quorate_model::manifest::parse::parse_in_force;
use quorate_model::manifest::{EtcdPhase, Manifest, Master, former, identity};
use quorate_model::trust;
use quorate_model::trust::Purpose;
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Returns what this host knows, where `manifest` asks the master `me` for a recovery.
pub fn earlier(paths: &Paths, manifest: &Manifest, me: &NodeName) -> Earlier {
    let EtcdPhase::Recovery(order) = &manifest.etcd else { return Earlier::NotAsked };
    if order.from != *me {
        return Earlier::NotAsked;
    }
    match accepted_before(paths, manifest).and_then(|before| before.into_iter().collect::<Result<Vec<_>, _>>()) {
        Ok(before) => judge(&before, order),
        Err(why) => Earlier::Unknown { why },
    }
}

/// Returns the masters that this host knows from earlier generations and `manifest` does not name: only a hint where to
/// ask, so what cannot be read back is left out.
pub fn former_masters(paths: &Paths, manifest: &Manifest) -> BTreeMap<NodeName, IpAddr> {
    let before: Vec<Manifest> = accepted_before(paths, manifest).into_iter().flatten().flatten().collect();
    former::masters(&before, manifest)
}

/// Returns the earlier generations of the same cluster that this host accepted and can read back, oldest first.
pub fn generations_before(paths: &Paths, manifest: &Manifest) -> Vec<Manifest> {
    let before = accepted_before(paths, manifest).into_iter().flatten().flatten();
    before.filter(|it| it.cluster_id == manifest.cluster_id && it.generation < manifest.generation).collect()
}

/// Returns the master that this host was by the last earlier generation of the same cluster which names it.
pub fn named_before(paths: &Paths, manifest: &Manifest, facts: &HostFacts) -> Option<Master> {
    let before = accepted_before(paths, manifest).ok()?;
    let mut same = before.into_iter().rev().flatten().filter(|before| before.cluster_id == manifest.cluster_id);
    same.find_map(|before| identity::which(&before, facts).ok().cloned())
}

/// Returns everything but `manifest` that this host accepted, oldest generation first, verified again and without workers.
fn accepted_before(paths: &Paths, manifest: &Manifest) -> Result<Vec<Result<Manifest, String>>, String> {
    let roots = trust_files::roots(paths).map_err(|error| chain(&error))?;
    let accepted = store::accepted(paths).map_err(|error| chain(&error))?;
    let read = |one: &Accepted| {
        let named = |why: &str| format!("generation {} that was accepted here: {why}", one.generation);
        let stored = one.read().ok_or_else(|| named("its content has changed"))?;
        let signed = roots.earlier.iter().chain([&roots.current]).rev().find_map(|root| {
            trust::verify(stored.bytes.clone(), &stored.signature, &root.keyring, Purpose::InForce).ok()
        });
        let bytes = signed.ok_or_else(|| named("no key that was ever trusted signed it"))?.bytes;
        let parsed = parse_in_force(&format!("generation {}", one.generation), bytes.get());
        parsed.map(|parsed| parsed.manifest.without_workers()).map_err(|_| named("it is not a manifest"))
    };
    let mut others: Vec<&Accepted> = accepted.iter().filter(|one| one.digest != manifest.digest).collect();
    others.sort_by_key(|one| one.generation);
    Ok(others.into_iter().map(read).collect())
}

#[cfg(test)]
mod tests {
    use super::super::Mode;
    use super::super::tests::{Host, generation};
    use super::*;
    use quorate_base::ident::Generation;
    use std::fs;
    use std::path::Path;

    /// Returns a generation of the example that says this of etcd.
    fn saying(number: u64, etcd: &str) -> String {
        generation(number).replace("phase: genesis", etcd)
    }

    const FORMED: &str = "formed: { clusterId: cdf818194e3a8c32 }";

    fn recovery(from: &str) -> String {
        format!("recovery: {{ lostClusterId: cdf818194e3a8c32, from: {from}, expiresAt: 2026-11-22T22:00:00Z }}")
    }

    /// Returns what `me` knows once it accepted all of these, in this order.
    fn known(host: &Host, accepted: &[String], me: &str) -> Earlier {
        let mut in_force = None;
        for one in accepted {
            host.drop(one);
            let intake = host.run(Mode::Store);
            assert!(intake.refused.iter().all(|refused| !refused.class.needs_repair()), "{:?}", intake.refused);
            in_force = intake.in_force;
        }
        earlier(&host.paths(), in_force.unwrap().manifest.get(), &me.parse().unwrap())
    }

    #[test]
    fn a_host_knows_every_recovery_that_it_accepted_however_long_ago() {
        let signed = [saying(1, FORMED), saying(2, &recovery("m2")), saying(3, FORMED), saying(4, &recovery("m1"))];
        let asked = Earlier::From { generation: Generation(2), master: "m2".parse().unwrap() };
        assert_eq!(known(&Host::new(), &signed, "m1"), asked);
        assert_eq!(known(&Host::new(), &signed, "m2"), Earlier::NotAsked, "another master begins");
        assert_eq!(known(&Host::new(), &signed[..2], "m2"), Earlier::Clear);
        assert_eq!(known(&Host::new(), &signed[3..], "m1"), Earlier::Nothing, "its disk is new");
        assert_eq!(known(&Host::new(), &signed[2..], "m1"), Earlier::Clear, "the generation before reached it");
        assert_eq!(known(&Host::new(), &signed[..1], "m1"), Earlier::NotAsked);
    }

    #[test]
    fn what_was_accepted_and_cannot_be_read_may_have_been_a_recovery() {
        let signed = [saying(1, FORMED), saying(2, &recovery("m2")), saying(3, FORMED), saying(4, &recovery("m1"))];
        let spoils: [fn(&Path); 2] = [|path| fs::write(path, "spoilt").unwrap(), |path| fs::remove_file(path).unwrap()];
        for spoil in spoils {
            let host = Host::new();
            known(&host, &signed, "m1");
            let second = fs::read_dir(host.paths().manifests()).unwrap().map(|entry| entry.unwrap().path());
            let second = second.into_iter().find(|path| path.file_name().unwrap().to_str().unwrap().starts_with("2-"));
            spoil(&second.unwrap().join("manifest.yaml"));
            let found = known(&host, &signed[3..], "m1");
            assert!(matches!(&found, Earlier::Unknown { why } if why.contains("generation 2")), "{found:?}");
        }
    }
}
