//! HAProxy beside quorate, with the settings and the probe of docs/haproxy.md.

use super::kubernetes::healthy_everywhere;
use super::safety::eventually;
use crate::harness::network::VIP;
use crate::harness::{Lab, carried, haproxy, kube};
use anyhow::ensure;
use std::collections::BTreeSet;
use std::time::Duration;

pub fn haproxy_spreads_clients_and_the_vip_leaves_a_master_without_it(lab: &mut Lab) -> anyhow::Result<()> {
    let Some(programs) = kube::kept_or_skip("HAProxy beside quorate") else { return Ok(()) };
    let probe = haproxy::probe()?;
    lab.wipe_all()?;
    lab.desk.prepare_edited(|starter| {
        let add = |line: &str| match line.split_once("- { https:") {
            Some((indent, _)) => format!("{line}\n{indent}{}\n", probe.trim()),
            None => format!("{line}\n"),
        };
        kube::with_api(starter).lines().map(add).collect()
    })?;
    lab.converge()?;
    lab.start_api_servers(&programs)?;
    for master in &lab.masters {
        carried::carry(master, haproxy::PROGRAM)?;
        haproxy::start(master, &haproxy::of_manual()?)?;
    }
    healthy_everywhere(lab)?;
    reaches(3)?;

    let holder = lab.holder()?;
    let signal = |at: usize, name, unit| lab.masters[at].must("systemctl", &["kill", "--signal", name, unit]);
    signal(holder, "STOP", haproxy::UNIT)?;
    eventually("the VIP to leave", || {
        ensure!(lab.holder()? != holder, "it stays");
        Ok(())
    })?;
    reaches(3)?;
    signal(holder, "STOP", "kube-apiserver.service")?;
    reaches(2)?;
    lab.api_servers = None;
    lab.wipe_all()?;
    lab.desk.prepare().map(drop)
}

/// Waits until nine connections in a row are answered, by so many API servers.
fn reaches(count: usize) -> anyhow::Result<()> {
    eventually("answers through HAProxy", || {
        let ask =
            |_| kube::Exchange::open_at((VIP, haproxy::PORT).into(), Duration::from_secs(5))?.ask("GET", "/api", "");
        let answers = (0..9).map(ask).collect::<anyhow::Result<BTreeSet<_>>>()?;
        ensure!(answers.iter().all(|(code, _)| *code == 200) && answers.len() == count, "{} differ", answers.len());
        Ok(())
    })
}
