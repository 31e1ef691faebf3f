//! The fire: three masters with empty disks, a signed manifest and one file bring the cluster back.

use crate::harness::Lab;
use crate::harness::master::{DropPlace, Fittings};
use crate::harness::network::CLIENT;
use anyhow::{Context as _, ensure};
use jiff::{SignedDuration, Timestamp};
use quorate_testkit::s3::{KEY, Store};
use std::net::{IpAddr, SocketAddr};
use std::path::Path;
use std::process::Command;
use std::time::Instant;

/// Forms a cluster that is backed up `to` there and has something to lose; returns its id.
fn form(lab: &mut Lab, to: &str) -> anyhow::Result<String> {
    // The administrator's own key reads the backups as well as it signs.
    let reader = lab.desk.public_key()?;
    let wanted = format!("  backup:\n    to: {to}\n    recipients: [\"{reader}\"]\n  etcd:");
    lab.desk.prepare_edited(|starter| starter.replacen("  etcd:", &wanted, 1))?;
    lab.drop_everywhere()?;
    lab.await_converged()?;
    lab.masters[0].etcdctl(&["put", "/witness", WITNESS])?;
    super::recovery::cluster(lab, 0)
}

pub fn three_blank_masters_come_back_from_a_backup_that_the_unit_took(lab: &mut Lab) -> anyhow::Result<()> {
    lab.wipe_all()?;
    lab.boot_all()?;
    for master in &lab.masters {
        master.must("mount", &["-t", "tmpfs", "-o", "mode=0700", "tmpfs", "/mnt"])?;
        master.must("mkdir", &["/mnt/backup"])?;
    }
    let lost = form(lab, "{ directory: /mnt/backup }")?;

    // In its sandbox, as the timer starts it.
    for master in &lab.masters {
        master.must("systemctl", &["start", "quorate-backup.service"])?;
    }
    let listed = |master: &crate::harness::master::Master| {
        master.must("sh", &["-c", "ls /mnt/backup/quorate-*/*.age 2>/dev/null || true"])
    };
    let mut files = Vec::new();
    for (index, master) in lab.masters.iter().enumerate() {
        files.extend(listed(master)?.lines().map(|path| (index, path.to_owned())));
    }
    let journal = lab.masters[1].must("journalctl", &["--no-pager", "--lines=20", "--unit=quorate-backup"])?;
    // Each master has a store of its own here, so each that looks for long enough would take one; the first follower at
    // once.
    let [(taker, path)] = &files[..] else { anyhow::bail!("{files:?}\n{journal}") };
    let record = path.replace(".age", ".json");
    lab.masters[*taker].must("quorate", &["reconcile"])?;
    let shown = lab.masters[*taker].ask("quorate", &["status"])?;
    let shown = String::from_utf8_lossy(&shown.stdout).into_owned();
    ensure!(shown.contains("backup") && shown.contains("in /mnt/backup"), "status shows no backup:\n{shown}");
    for (name, path) in [("taken.age", path), ("taken.json", &record)] {
        let read = lab.masters[*taker].ask("cat", &[path])?;
        ensure!(read.status.success(), "'{path}' cannot be read");
        lab.desk.put(name, &read.stdout)?;
    }

    lab.wipe_all()?;
    lab.boot_all()?;
    brought_back(lab, &lost, "taken.age")
}

/// Brings a cluster of which nothing is left back on new machines, with a backup that lies on the desk.
fn brought_back(lab: &Lab, lost: &str, file: &str) -> anyhow::Result<()> {
    let told = lab.desk.quorate(&["backup", "decrypt", file, "--identity", "admin"])?;
    let named = told.lines().find_map(|line| line.trim().strip_prefix("backup: ")).context("no directive")?;
    ensure!(told.contains(lost), "the directive names another cluster:\n{told}");
    let expires = Timestamp::now() + SignedDuration::from_hours(1);
    let order =
        format!("recovery: {{ lostClusterId: \"{lost}\", from: m1, backup: {named}, expiresAt: {expires:.0} }}");
    lab.desk.revise(&[("generation: 1 ", "generation: 2 "), ("phase: genesis", &order)])?;
    let (database, label) = (lab.desk.file("backup.db")?, lab.desk.file("backup.json")?);
    lab.masters[0].put_drop(DropPlace::Var, &[("backup.db", &database), ("backup.json", &label)])?;
    lab.drop_everywhere()?;
    super::recovery::carried_over(lab, lost, WITNESS)?;
    lab.holder().context("no master holds the VIP")?;
    let hashes = lab.masters[0].must("quorate", &["etcd", "hash"])?;
    ensure!(hashes.contains("3 members hold the same data at revision"), "{hashes}");
    Ok(())
}

const WITNESS: &str = "written before the fire";

/// The bucket stands beside the masters, at the address of their clients.
const BUCKET_AT: SocketAddr = SocketAddr::new(IpAddr::V4(CLIENT), 7443);

pub fn masters_back_their_cluster_up_into_a_bucket_by_a_key_that_is_a_system_credential(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    let install = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/etcd/install.sh");
    let kept = Command::new(install).args(["s3", "--kept"]).output()?;
    if !kept.status.success() {
        let (name, why) = ("masters_back_their_cluster_up_into_a_bucket", String::from_utf8_lossy(&kept.stderr));
        println!("SKIPPED {name}: {}", why.trim());
        return Ok(());
    }
    let place = tempfile::tempdir()?;
    let store = Store::start(Path::new(String::from_utf8(kept.stdout)?.trim()), BUCKET_AT, place.path());
    let credentials = vec![("quorate.s3", KEY.as_bytes().to_vec())];
    lab.wipe_all()?;
    lab.masters
        .iter_mut()
        .for_each(|master| master.fit(Fittings { credentials: credentials.clone(), ..Fittings::default() }));
    let outcome = into(lab, &store);
    lab.masters.iter_mut().for_each(|master| master.fit(Fittings::default()));
    lab.wipe_all()?;
    outcome
}

fn into(lab: &mut Lab, store: &Store) -> anyhow::Result<()> {
    lab.boot_all()?;
    let lost = form(lab, &store.target())?;

    // In its sandbox, on all of them: one takes it, and the others see that it is there.
    for master in &lab.masters {
        master.must("systemctl", &["start", "quorate-backup.service"])?;
    }
    let journal = lab.masters[1].must("journalctl", &["--no-pager", "--lines=20", "--unit=quorate-backup"])?;
    let files = store.files();
    ensure!(files.len() == 3, "{files:?}\n{journal}");
    lab.desk.put("s3.credentials", KEY.as_bytes())?;
    let asked = ["manifest.yaml", "--credentials", "s3.credentials"];
    let listed = lab.desk.quorate(&[&["backup", "list"], &asked[..]].concat())?;
    ensure!(listed.contains("proven: revision"), "{listed}");
    for master in &lab.masters {
        // The first one looked before there was any.
        master.must("systemctl", &["start", "quorate-backup.service"])?;
        master.must("quorate", &["reconcile"])?;
        master.status_is_fine()?;
        let shown = master.must("quorate", &["status"])?;
        ensure!(shown.contains(&format!("https://{BUCKET_AT}")), "{}: no bucket in\n{shown}", master.name);
    }
    ensure!(store.files() == files, "a second one within the hour: {:?}", store.files());

    // QUORATE_RUNS=10 repeats the measurement.
    let runs = std::env::var("QUORATE_RUNS").map_or(Ok(1), |text| text.parse())?;
    let file =
        files.iter().find(|name| name.ends_with(".age")).context("no backup")?.rsplit('/').next().context("no name")?;
    let genesis = lab.desk.file("manifest.yaml")?;
    let mut times = Vec::new();
    for _ in 0..runs {
        lab.wipe_all()?;
        lab.boot_all()?;
        let began = Instant::now();
        lab.desk.put("manifest.yaml", &genesis)?;
        lab.desk.quorate(&[&["backup", "fetch"], &asked[..], &["--into", "."]].concat())?;
        brought_back(lab, &lost, file)?;
        times.push(began.elapsed());
        lab.desk.file(file)?;
    }
    println!("from three blank masters and a bucket to one VIP and three members with one hash: {times:.1?}");
    Ok(())
}
