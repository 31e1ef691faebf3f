//! The answers of `quorate status` on a host of the lab, kept as a case of `tests/cli/status`.
//!
//! `UPDATE=1 cargo test --test lab -- NAME` writes the case anew; without it the host is compared with the case: the
//! same verdict, and the same first finding. What differs from machine to machine and from run to run is made the same
//! first: ids, digests, times and sizes.

use super::Lab;
use super::master::Master;
use anyhow::{Context as _, ensure};
use jiff::{SignedDuration, Timestamp};
use quorate_master::status::findings::{Verdict, findings, verdict};
use quorate_master::status::room::{Room, room};
use quorate_master::status::{Asked, Status};
use serde_json::Value;
use std::fs;
use std::path::{Path, PathBuf};

/// The time at which all cases are read (`tests/cli/status/cases.rs`).
const NOW: &str = "2026-11-22T20:00:04Z";
/// Of a cluster, of a manifest and of an etcd cluster, in every case.
const CLUSTER_ID: &str = "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10";
const DIGEST: &str = "7f83fb2abfd2be3b491a4da19dc1f64369a67d20947adc162768c9d88870ffa0";
const ETCD_ID: &str = "cdf818194e3a8c32";
/// Before the hardware address of a master's link, and what it is in every case.
const LINK: &str = "eth0 [";
const MAC: &str = "52:54:00:00:00:01";
/// A file system that is no part of a case has this size, and this much of it is left.
const ANY_SIZE: (u64, u64, u64) = (8 << 30, 6 << 30, 500_000);

/// Compares what `master` shows with the case of that name, or writes the case. `names` are the masters that are m1, m2
/// and m3 in it: which one holds the VIP is chance.
pub fn record(lab: &Lab, master: usize, case: &str, names: [usize; 3]) -> anyhow::Result<()> {
    let output = lab.masters[master].ask("quorate", &["status", "--json"])?;
    let account: Value = serde_json::from_slice(&output.stdout).context("no status")?;
    let age = account["ageSeconds"].as_i64().context("no age")?;
    let text = with_mac(&with_etcd_id(&renamed(&serde_json::to_string(&account)?, lab, names)));
    let seen = plain(serde_json::from_str(&text)?, age)?;
    let place = place(case);
    if std::env::var_os("UPDATE").is_some() {
        fs::create_dir_all(&place)?;
        fs::write(place.join("status.json"), serde_json::to_string_pretty(&seen)? + "\n")?;
        return Ok(());
    }
    let kept: Status = serde_json::from_slice(&fs::read(place.join("status.json"))?)?;
    let now: Timestamp = NOW.parse()?;
    // What is only good to know (a fault of etcd's version) comes and goes with Debian.
    let told = |status: &Status| {
        let first = findings(status, now).into_iter().find(|finding| finding.verdict > Verdict::Fine);
        (verdict(status, now), first.map(|finding| finding.what))
    };
    let (was, is) = (told(&kept), told(&seen));
    ensure!(was == is, "{case} is no longer what a host shows: {is:?} was {was:?}; UPDATE=1 records it");
    Ok(())
}

fn place(case: &str) -> PathBuf {
    super::checkout().join("tests/cli/status/cases").join(case)
}

/// Returns the text with every master under its name and address in the case.
fn renamed(text: &str, lab: &Lab, names: [usize; 3]) -> String {
    let mark = |at: usize| (format!("\u{1}n{at}\u{1}"), format!("\u{1}a{at}\u{1}"));
    let mut text = text.to_owned();
    for (at, number) in names.into_iter().enumerate() {
        let (name, address) = mark(at);
        let Master { name: real, address: known, .. } = &lab.masters[number];
        text = text.replace(&known.to_string(), &address).replace(real.as_str(), &name);
    }
    for (at, master) in lab.masters[..names.len()].iter().enumerate() {
        let (name, address) = mark(at);
        text = text.replace(&name, &master.name).replace(&address, &master.address.to_string());
    }
    text
}

/// Returns the document without what belongs to this machine and this run. `age` is how old it was when it was read.
fn plain(mut status: Status, age: i64) -> anyhow::Result<Status> {
    let now: Timestamp = NOW.parse()?;
    let shift = now.duration_since(status.at) - SignedDuration::from_secs(age);
    let at = |time: Timestamp| Timestamp::from_second((time + shift).as_second()).unwrap_or(now);
    status.at = at(status.at);
    if let Some(manifest) = &mut status.manifest {
        (manifest.cluster_id, manifest.digest) = (CLUSTER_ID.parse()?, DIGEST.parse()?);
    }
    // In the order of the manifest.
    status.masters.sort_by(|one, other| one.name.cmp(&other.name));
    if let Some(vip) = &mut status.vip {
        vip.transitions.iter_mut().for_each(|moved| moved.at = at(moved.at));
    }
    if let Some(Asked::Yes { at: asked }) = &mut status.asked {
        *asked = now;
    }
    if let Some(since) = &mut status.since {
        since.at = at(since.at);
    }
    for seen in &mut status.units {
        seen.since = seen.since.map(at);
    }
    // Issued a moment ago, for so many days: that it is short of a day by seconds is chance.
    for seen in &mut status.certificates {
        seen.not_after = at(seen.not_after);
    }
    for volume in &mut status.storage {
        if room(volume) != Room::Full {
            let (size, left, files) = ANY_SIZE;
            (volume.size_bytes, volume.available_bytes, volume.available_files) = (size, left, Some(files));
        }
    }
    Ok(status)
}

/// Returns the text with one hardware address in place of what the kernel drew for the link of a master.
fn with_mac(text: &str) -> String {
    let mut pieces = text.split(LINK);
    let first = pieces.next().unwrap_or_default().to_owned();
    pieces.fold(first, |text, piece| text + LINK + MAC + piece.get(MAC.len()..).unwrap_or_default())
}

/// Returns the text with one id in place of every other of etcd's: 16 hexadecimal digits, no more and no less.
fn with_etcd_id(text: &str) -> String {
    let (mut out, mut rest) = (String::new(), text);
    while let Some(start) = rest.find(|letter: char| letter.is_ascii_hexdigit()) {
        let word = &rest[start..];
        let length = word.find(|letter: char| !letter.is_ascii_hexdigit()).unwrap_or(word.len());
        out += &rest[..start];
        out += if length == ETCD_ID.len() { ETCD_ID } else { &word[..length] };
        rest = &word[length..];
    }
    out + rest
}
