//! The drill of "Power the site down".

use super::drills::{await_health, emergency, set_up};
use super::servers::seeded;
use crate::harness::Lab;
use crate::harness::workstation::Workstation;
use anyhow::Result;
use std::time::{Duration, Instant};

/// Runs the page's command, and requires that every host is off within five minutes.
pub(super) fn power_down(lab: &mut Lab, desk: &Workstation, command: &str, code: i32) -> Result<()> {
    let start = Instant::now();
    desk.expect(command, code, "m2  no longer answers")?;
    for host in lab.masters.iter_mut().chain(&mut lab.workers).filter(|host| host.is_on()) {
        host.await_off(Duration::from_secs(300).saturating_sub(start.elapsed()))?;
    }
    println!("  the site is off after {:.0?}", start.elapsed());
    Ok(())
}

pub fn a_site_powers_down_also_beside_a_dead_master_and_returns_in_any_order(lab: &mut Lab) -> Result<()> {
    seeded(lab, |lab, _| {
        let desk = set_up(lab)?;
        // This site has no Kubernetes.
        let command = emergency("Power the site down")?[0].replace(" --workers", "");
        for (dead, order) in [(None, [2, 1, 0]), (Some(0), [0, 2, 1])] {
            dead.into_iter().try_for_each(|at: usize| lab.masters[at].cut_power())?;
            power_down(lab, &desk, &command, if dead.is_some() { 8 } else { 0 })?;
            for at in order {
                lab.boot(at)?;
                std::thread::sleep(Duration::from_secs(20));
            }
            await_health(lab, &desk)?;
        }
        Ok(())
    })
}
