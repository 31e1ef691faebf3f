//! Care for etcd beside an API server: what whoever asks at the VIP notices of it.

use crate::harness::clients::{Asked, Asking};
use crate::harness::master::Master;
use crate::harness::{Lab, kube, wait};
use anyhow::{Context as _, ensure};
use std::thread::sleep;
use std::time::Duration;

/// Each of them reads from etcd behind a quorum.
const ASKED: &str = "/api/v1/namespaces/default";
/// For the disk to write out what a compaction freed.
const SETTLED: Duration = Duration::from_secs(5);
/// The word of a run that defragmented its member.
const DONE: &str = "done: defragment this master's member";
/// The word of one that had the VIP leave before.
const LEFT: &str = "done: stop quorate-vrrpd.service";
/// For API servers to start, or for each master's next run by its timer and the work itself.
const WITHIN: Duration = Duration::from_secs(240);

pub fn the_vip_leaves_a_master_before_its_member_is_defragmented(lab: &mut Lab) -> anyhow::Result<()> {
    let Some(programs) = kube::kept_or_skip("the_vip_leaves_a_master_before_its_member_is_defragmented") else {
        return Ok(());
    };
    // MiB that stay in each database, and twice as many that are freed: QUORATE_MIB measures with larger ones.
    let measured = std::env::var("QUORATE_MIB").ok();
    let mib: usize = measured.as_ref().map_or(Ok(60), |text| text.parse())?;
    lab.wipe_all()?;
    lab.desk.prepare_edited(kube::with_api)?;
    lab.boot_all()?;
    lab.drop_everywhere()?;
    lab.await_converged()?;
    lab.start_api_servers(&programs)?;
    answering(lab)?;
    lab.await_converged()?;

    let asking = loosened(lab, mib)?;
    // Not before: the VIP may leave a master whose disk is that busy.
    let holder = lab.holder()?;
    runs(lab, "start")?;
    let quiet = |_: Duration, _: &str| {};
    wait::until("defragmented members", WITHIN, quiet, || {
        lab.masters.iter().try_for_each(|master| {
            let journal = journal(master)?;
            ensure!(journal.contains(DONE), "{} has not begun", master.name);
            let size = size_mib(master)?;
            ensure!(size < 2 * mib, "the database of {} has {size} MiB", master.name);
            Ok(())
        })?;
        lab.converged()
    })?;
    let asked = asking.end();
    println!("{} MiB each, by quorate, asked at the VIP: {asked}", 3 * mib);
    let told = journal(&lab.masters[holder])?;
    let at = |words: &str| told.find(words).with_context(|| format!("no '{words}' in\n{told}"));
    ensure!(at(LEFT)? < at(DONE)?, "{told}");
    // It may be back, if the one that took it was defragmented later and gave it away for the same reason.
    let others = (0..lab.masters.len()).filter(|at| *at != holder).map(|at| journal(&lab.masters[at]));
    let given_on = others.collect::<anyhow::Result<Vec<_>>>()?.iter().any(|told| told.contains(LEFT));
    ensure!(lab.holder()? != holder || given_on, "the VIP is where it was");

    if measured.is_some() {
        let by_hand = by_hand(lab, mib)?;
        println!("{} MiB each, one after another as 'etcdctl defrag --cluster', at the VIP: {by_hand}", 3 * mib);
    }
    Ok(())
}

/// Does what `etcdctl defrag --cluster` does, while no quorate looks on.
fn by_hand(lab: &Lab, mib: usize) -> anyhow::Result<Asked> {
    let asking = loosened(lab, mib)?;
    let endpoints: Vec<_> = lab.masters.iter().map(|master| format!("https://{}:2379", master.address)).collect();
    for endpoint in endpoints {
        lab.masters[0].etcdctl(&[&format!("--endpoints={endpoint}"), "--command-timeout=240s", "defrag"])?;
    }
    let asked = asking.end();
    runs(lab, "start")?;
    Ok(asked)
}

/// Has the timer bring runs of reconcile, or not.
fn runs(lab: &Lab, verb: &str) -> anyhow::Result<()> {
    let units = ["quorate-reconcile.timer", "quorate-reconcile.path"];
    lab.masters.iter().try_for_each(|master| master.must("systemctl", &[&[verb], &units[..]].concat()).map(drop))
}

/// Fills the databases, frees two thirds of them while no run of reconcile sees it, and begins to ask at the VIP.
fn loosened(lab: &Lab, mib: usize) -> anyhow::Result<Asking> {
    runs(lab, "stop")?;
    let master = &lab.masters[0];
    let fill = format!(
        "set -e; export ETCDCTL_ENDPOINTS=https://127.0.0.1:2379 ETCDCTL_CACERT=/run/quorate/etcd/ca.crt \
         ETCDCTL_CERT=/run/quorate/etcd/node.crt ETCDCTL_KEY=/run/quorate/etcd/node.key; \
         head -c 1048576 /dev/urandom | base64 -w 0 | head -c 1048576 >/tmp/mib; \
         for number in $(seq {mib}); do for part in kept gone/a gone/b; do \
         etcdctl put /bulk/$part/$number </tmp/mib >/dev/null; done; done"
    );
    master.must("sh", &["-c", &fill])?;
    master.etcdctl(&["del", "--prefix", "/bulk/gone/"])?;
    let status = master.etcdctl(&["endpoint", "status", "--write-out=json"])?;
    let status: serde_json::Value = serde_json::from_str(&status)?;
    let revision = status[0]["Status"]["header"]["revision"].as_u64().context("no revision")?;
    master.etcdctl(&["compact", "--physical", "--command-timeout=60s", &revision.to_string()])?;
    // So much at once keeps the disk busy for a while.
    sleep(SETTLED);
    answering(lab)?;
    Ok(Asking::start(ASKED))
}

/// Waits until the API server of each master answers with what etcd has.
fn answering(lab: &Lab) -> anyhow::Result<()> {
    let quiet = |_: Duration, _: &str| {};
    wait::until("answering API servers", WITHIN, quiet, || {
        for master in &lab.masters {
            let code = kube::get_at(master.address, ASKED, Duration::from_secs(2))?;
            ensure!(code == 200, "the API server of {} answers {code}", master.name);
        }
        Ok(())
    })
    .map(drop)
}

fn journal(master: &Master) -> anyhow::Result<String> {
    master.must("journalctl", &["--boot", "--quiet", "--no-pager", "--unit=quorate-reconcile"])
}

fn size_mib(master: &Master) -> anyhow::Result<usize> {
    let status = master.etcdctl(&["endpoint", "status", "--write-out=json"])?;
    let status: serde_json::Value = serde_json::from_str(&status)?;
    let bytes = status[0]["Status"]["dbSize"].as_u64().context("no size")?;
    Ok(usize::try_from(bytes >> 20)?)
}
