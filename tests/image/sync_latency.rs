//! Measures etcd's log syncs on the encrypted /var, and on a plain ext4 in the empty root slot of the same disk.

use crate::boards::{install, voter};
use crate::harness::workstation::Workstation;
use crate::metal::SSH;
use crate::server::Server;
use crate::site::Site;
use anyhow::{Context as _, Result};

const URL: &str = "http://10.20.0.11:12379";
const CURL: &str = "curl -sSf --noproxy '*'";
const ROUNDS: usize = 3;
const WRITES: usize = 300;

pub fn measure_etcd_with_and_without_encryption(site: &mut Site) -> Result<()> {
    let desk = install(site, &site.encrypted("bareos_0.raw"), Server { nvme: true, ..Server::default() })?;
    voter(&desk)?;
    // A new master does not use that directory.
    desk.run(&format!("{SSH} 'mkfs.ext4 -q -b 4096 /dev/nvme0n1p4 && mount /dev/nvme0n1p4 /var/lib/etcd'"))?;
    desk.expect("quorate status --on m1 || true", 0, "'/var/lib/etcd' lies outside the encrypted /var")?;
    desk.run(&format!("{SSH} \"systemctl stop 'quorate-*' 'bareos-console*'\""))?;
    for (name, directory) in [("plain", "/var/lib/etcd"), ("encrypted", "/var/tmp")].repeat(ROUNDS) {
        desk.run(&format!(
            "{SSH} systemd-run --collect --unit=bench etcd --data-dir={directory}/bench --heartbeat-interval=25 \
             --election-timeout=250 --listen-client-urls={URL} --advertise-client-urls={URL} \
             --listen-peer-urls=http://127.0.0.1:12380"
        ))?;
        desk.await_output(&format!("{CURL} {URL}/health"), "true", 120)?;
        let before = syncs(&desk)?;
        desk.run(&format!(r#"{CURL} -d '{{"key":"aw=="}}' '{URL}/v3/kv/put?[1-{WRITES}]'"#))?;
        let after = syncs(&desk)?;
        let count = after.1 - before.1;
        println!("  {name}: {:.2} ms on average over {count} syncs", (after.0 - before.0) / count * 1e3);
        desk.run(&format!("{SSH} systemctl stop bench"))?;
    }
    Ok(())
}

/// Returns the seconds and the number of etcd's log syncs so far.
fn syncs(desk: &Workstation) -> Result<(f64, f64)> {
    let metrics = desk.run(&format!("{CURL} {URL}/metrics"))?;
    let read = |part: &str| {
        let name = format!("etcd_disk_wal_fsync_duration_seconds_{part} ");
        metrics.lines().find_map(|line| line.strip_prefix(&name)?.parse().ok()).context("etcd lacks the metric")
    };
    Ok((read("sum")?, read("count")?))
}
