//! The drill of "Power the site down".

use super::drills::{await_health, emergency, set_up};
use super::servers::{form, seeded};
use crate::harness::Lab;
use crate::harness::master::Master;
use crate::harness::workstation::Workstation;
use anyhow::{Result, ensure};
use std::time::{Duration, Instant};

/// Gives a master a kubelet without pods, and has it note in /var/stopped when that, etcd and the host stop.
const WITNESSES: &str = r#"rm -rf /var/stopped; mkdir /var/stopped; ln -sf /bin/true /usr/local/bin/crictl
    cd /run/systemd/system
    witness() {
        printf '[Unit]\n%b\n[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStop=touch /var/stopped/%s\n' "$3" "$2" >"$1.service"
    }
    witness kubelet pods ''
    witness witness-etcd etcd 'BindsTo=quorate-etcd.service\nBefore=quorate-etcd.service'
    witness witness-host host ''
    systemctl daemon-reload; systemctl start kubelet witness-etcd witness-host"#;

/// Runs the page's command, and requires that every host is off within five minutes.
pub(super) fn power_down(lab: &mut Lab, desk: &Workstation, command: &str, code: i32) -> Result<()> {
    let start = Instant::now();
    desk.expect(command, code, "m2  no longer answers")?;
    await_off(lab, start)
}

fn await_off(lab: &mut Lab, start: Instant) -> Result<()> {
    for host in lab.masters.iter_mut().chain(&mut lab.workers).filter(|host| host.is_on()) {
        host.await_off(Duration::from_secs(300).saturating_sub(start.elapsed()))?;
    }
    println!("  the site is off after {:.0?}", start.elapsed());
    Ok(())
}

/// Checks that all pods stopped before any etcd, the first master's etcd last, and the hosts after that.
fn check_order(masters: &[Master]) -> Result<()> {
    let times = |masters: &[Master], what: &str| -> Result<Vec<_>> {
        masters.iter().map(|it| Ok(it.var().join("stopped").join(what).metadata()?.modified()?)).collect()
    };
    let (first, others) = masters.split_at(1);
    let stages = [times(masters, "pods")?, times(others, "etcd")?, times(first, "etcd")?, times(masters, "host")?];
    let is_ordered = stages.windows(2).all(|pair| pair[0].iter().max() < pair[1].iter().min());
    ensure!(is_ordered, "pods, the others' etcd, the first etcd and the hosts stopped at {stages:?}");
    Ok(())
}

pub fn a_site_powers_down_also_beside_a_dead_master_and_returns_in_any_order(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let desk = set_up(lab)?;
        // This site has no Kubernetes.
        let command = emergency("Power the site down")?[0].replace(" --workers", "");
        for (dead, order) in [(None, [2, 1, 0]), (Some(0), [0, 2, 1])] {
            dead.into_iter().try_for_each(|at: usize| lab.masters[at].cut_power())?;
            let running = usize::from(dead.is_some());
            lab.masters[running..].iter().try_for_each(|it| it.must("sh", &["-ec", WITNESSES]).map(drop))?;
            power_down(lab, &desk, &format!("{command} 2>errors"), if dead.is_some() { 8 } else { 0 })?;
            check_order(&lab.masters[running..])?;
            let errors = desk.run("cat errors")?;
            let named: Vec<_> = errors.split("quorate: ").skip(1).collect();
            let expected: &[&str] =
                if dead.is_some() { &["m1 (10.20.0.11): ssh: ", "failed: not every host"] } else { &[] };
            let fits =
                named.len() == expected.len() && named.iter().zip(expected).all(|(it, start)| it.starts_with(start));
            ensure!(fits, "expected {expected:?}, got:\n{errors}");
            for at in order {
                lab.boot(at)?;
                std::thread::sleep(Duration::from_secs(20));
            }
            await_health(lab, &desk)?;
        }
        Ok(())
    })
}

pub fn the_hosts_power_off_by_their_timers_when_the_workstation_dies(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, desk| {
        form(lab, desk)?;
        let dies = r#"#!/bin/sh
            case "$*" in *'systemctl mask'*) kill -9 $PPID; exit ;; esac; exec /usr/bin/ssh "$@""#;
        std::fs::write(desk.folder.join("ssh"), dies)?;
        let start = Instant::now();
        desk.run("chmod +x ssh; PATH=$PWD:$PATH quorate poweroff --yes && exit 1; test $? = 137")?;
        lab.masters.iter().try_for_each(|master| master.etcdctl(&["put", "still", "on"]).map(drop))?;
        await_off(lab, start)
    })
}
