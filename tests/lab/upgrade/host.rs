//! Masters that have their network and SSH keys from `spec.host` alone change between the previous release and this tree.

use super::{PREVIOUS, check_rollback, kept_all, members, restart};
use crate::harness::Lab;
use crate::harness::master::Fittings;
use crate::harness::releases::Version;
use crate::harness::runner::World as _;
use crate::harness::workstation::Workstation;
use crate::harness::writer::Writer;
use crate::scenarios::servers::{seal, seeds};
use anyhow::{Result, anyhow, ensure};
use quorate_base::release::{self, VERSION};
use std::time::Duration;

pub fn the_previous_release_with_host_settings_is_upgraded_and_rolled_back_from_the_workstation(
    lab: &mut Lab,
) -> Result<()> {
    let old = lab.release(PREVIOUS)?;
    lab.wipe_all()?;
    let mut desk = lab.workstation()?;
    desk.use_program(&old.program);
    desk.run(&seeds()?)?;
    for at in 0..3 {
        desk.attach(&mut lab.masters[at], &format!("seeds/m{}.iso", at + 1))?;
        lab.boot_with(at, &old)?;
    }
    // Later boots have no seed.
    lab.masters.iter_mut().for_each(|master| master.fit(Fittings { bare: true, ..Fittings::default() }));
    let outcome = there_and_back(lab, &mut desk, &old);
    let outcome = outcome.map_err(|error| anyhow!("{error:#}\n{}", lab.evidence()));
    lab.wipe_all()?;
    lab.masters = (1..=3).map(|number| lab.new_master(number)).collect::<Result<_>>()?;
    outcome
}

fn there_and_back(lab: &mut Lab, desk: &mut Workstation, old: &Version) -> Result<()> {
    lab.masters.iter().try_for_each(|master| desk.accept_host_key(master.address, 90).map(drop))?;
    seal(desk)?;
    let (new, before) = (lab.current(), members(lab)?);
    let writer = Writer::start_every(lab, Duration::from_millis(50))?;
    let mut travel = || {
        restart(lab, 0, &new)?;
        desk.await_output("quorate status --all", &format!("m1  {VERSION}  prod  fine"), 90)?;
        desk.use_program(&new.program);
        desk.expect("quorate status --all", 0, &format!("m1  {VERSION}  prod  fine"))?;
        desk.expect("quorate status --all", 0, &format!("m2  {}  prod  fine", release::PREVIOUS))?;
        (1..3).try_for_each(|master| restart(lab, master, &new))?;
        // The way back then reads a network that the new version has tried and stored.
        change_mtu(lab, desk, ("gateways:", "mtu: 1400\n      gateways:"))?;
        has_mtu(lab, 1400)?;
        for master in 0..3 {
            check_rollback(&lab.masters[master], old)?;
            restart(lab, master, old)?;
        }
        has_mtu(lab, 1400)?;
        desk.use_program(&old.program);
        change_mtu(lab, desk, ("mtu: 1400", "mtu: 1450"))?;
        has_mtu(lab, 1450)
    };
    let (travelled, written) = (travel(), writer.end()?);
    travelled?;
    ensure!(members(lab)? == before, "a member was replaced");
    kept_all(lab, &written)
}

/// Logs in to each master, which needs its former SSH host key, and applies the edit.
fn change_mtu(lab: &Lab, desk: &Workstation, edit: (&str, &str)) -> Result<()> {
    lab.masters.iter().try_for_each(|master| desk.accept_host_key(master.address, 90).map(drop))?;
    desk.revise(&[edit])?;
    desk.expect("quorate apply --wait 4m", 0, "on 3 of 3 masters")
}

fn has_mtu(lab: &Lab, mtu: u16) -> Result<()> {
    for master in &lab.masters {
        let link = master.must("ip", &["link", "show", "eth0"])?;
        ensure!(link.contains(&format!("mtu {mtu} ")), "{}: {link}", master.name);
    }
    Ok(())
}
