//! A master's key that was stolen: the next generation names its certificate.

use crate::harness::master::DropPlace;
use crate::harness::{Lab, wait};
use anyhow::{Context as _, ensure};
use quorate_etcd::service::material::TlsCredentials;
use std::process::Output;
use std::time::Duration;

/// For three members that start again one after the other, each when all are healthy, on a busy machine.
const IN_FORCE_WITHIN: Duration = Duration::from_secs(240);
/// The copy that the thief keeps.
const LOOT: &str = "/var/tmp/loot";

pub fn a_stolen_key_opens_no_master_once_the_manifest_names_it_and_its_owner_goes_on(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    lab.form_anew()?;
    // From m3, which the thief has for a moment; etcd's copy of its key lies in memory.
    let victim = &lab.masters[2];
    victim.must("sh", &["-c", &format!("mkdir -m 0700 {LOOT} && cp /run/quorate/etcd/node.* {LOOT}/")])?;
    let ask = |master: std::net::Ipv4Addr| -> anyhow::Result<Output> {
        let (endpoint, certificate, key) = (
            format!("--endpoints=https://{master}:2379"),
            format!("--cert={LOOT}/node.crt"),
            format!("--key={LOOT}/node.key"),
        );
        let ca = "--cacert=/run/quorate/etcd/ca.crt";
        victim.ask("etcdctl", &[&endpoint, ca, &certificate, &key, "--command-timeout=5s", "get", "/"])
    };
    for master in &lab.masters {
        ensure!(ask(master.address)?.status.success(), "the stolen key does not even open {}", master.name);
    }
    let certificate = victim.must("cat", &[&format!("{LOOT}/node.crt")])?;
    let serial =
        TlsCredentials::new(Vec::new(), certificate.into_bytes(), Vec::new()).serial().context("no certificate")?;
    let revoked = format!("\", revoked: [\"{serial}\"] }}   # bundles");
    lab.desk.revise(&[("generation: 1 ", "generation: 2 "), ("\" }   # bundles", &revoked)])?;
    lab.desk.quorate(&["pki", "issue"])?;
    lab.masters.iter().try_for_each(|master| {
        let files = lab.desk.drop_for(master)?;
        master.put_drop(DropPlace::Run, &files.iter().map(|(name, bytes)| (*name, &bytes[..])).collect::<Vec<_>>())
    })?;
    let (_, took) = wait::until(
        "the generation that names the key",
        IN_FORCE_WITHIN,
        |_, _| {},
        || {
            for master in &lab.masters {
                let generation = master.status()?.manifest.map(|manifest| manifest.generation.0);
                ensure!(generation == Some(2), "{} has generation {generation:?}", master.name);
                master.status_is_fine()?;
            }
            lab.converged()
        },
    )?;
    println!("    refused everywhere after {:.0} s", took.as_secs_f32());
    for master in &lab.masters {
        let refused = ask(master.address)?;
        ensure!(!refused.status.success(), "{} still serves whoever has the stolen key", master.name);
    }
    victim.must("rm", &["-r", LOOT]).map(drop)
}
