//! Debian masters go from the packages of the previous release to those of this tree, by the commands of the manual.

use super::{PREVIOUS, hand_over_for_health, kept_all};
use crate::harness::desk::API_PROBE;
use crate::harness::master::Master;
use crate::harness::workstation::{SIGN, Workstation, blocks};
use crate::harness::writer::Writer;
use crate::harness::{Lab, releases};
use crate::scenarios::migration::{hosts, on_all, page, shell};
use crate::scenarios::safety::status_says;
use anyhow::{Context as _, Result, ensure};
use quorate_base::release::{self, VERSION};
use std::time::Duration;

/// The packages of the previous release, as a host sees them.
const RELEASED: &str = "/opt/old/released";

/// Starts the unit `api`, which accepts connections on the API server's port and restarts after a kill.
const START_API: &str = "systemd-run --unit=api --property=Restart=always --property=RestartSec=5 \
                         systemd-socket-activate --listen=127.0.0.1:6443 --accept /bin/true";

fn install_released(lab: &Lab, desk: &mut Workstation) -> Result<()> {
    desk.use_program(&releases::built().context("run 'make test-upgrade'")?.join(PREVIOUS).join("quorate"));
    let turn_on = page("Prepare", 0)?.lines().skip(1).collect::<Vec<_>>().join("\n");
    on_all(lab, &format!("cd /packages; apt install -y ./etcd-*.deb {RELEASED}/*.deb\n{turn_on}")).map(drop)
}

/// Runs a block of the upgrade page in `folder`, and checks the version that is installed then.
fn follow(master: &Master, block: usize, folder: &str, version: &str) -> Result<()> {
    let commands = &blocks("upgrades.md", "Change packages by hand")?[block];
    shell(master, &format!("mkdir -p /root/{version}; cd /root/{version}; cp {folder}/quorate*.deb .\n{commands}"))?;
    let printed = shell(master, "dpkg-query --show --showformat '${Version}' quorate")?;
    ensure!(printed.trim() == version, "{printed}");
    Ok(())
}

pub fn the_packages_of_the_previous_release_are_upgraded_and_downgraded(lab: &mut Lab) -> Result<()> {
    let mut desk = hosts(lab, "released")?;
    install_released(lab, &mut desk)?;
    on_all(lab, START_API)?;
    desk.run("quorate init >manifest.yaml; quorate pki init; quorate pki issue manifest.yaml")?;
    desk.edit(API_PROBE, "tcp: \"127.0.0.1:6443\"")?;
    desk.run(&format!("{SIGN}; quorate apply; quorate next; {SIGN}; quorate apply"))?;
    let etcd = || on_all(lab, "systemctl show --property MainPID quorate-etcd");
    let (before, writer) = (etcd()?, Writer::start_every(lab, Duration::from_millis(50))?);
    let travel = || {
        let released = format!("{}~released", release::PREVIOUS);
        for (block, folder, version) in [(0, "/packages", VERSION), (1, RELEASED, &released)] {
            // The former holder goes first: another transition would replace the reason in its state file.
            let first = lab.holder()?;
            if block == 1 {
                hand_over_for_health(&lab.masters[first], "api")?;
                status_says(&lab.masters[first], "fine:")?;
            }
            for master in lab.masters.iter().cycle().skip(first).take(3) {
                follow(master, block, folder, version)?;
                status_says(master, "fine:")?;
                let failed = shell(master, "systemctl list-units --failed --no-legend 'quorate*'")?;
                ensure!(failed.is_empty(), "{version}: {failed}");
            }
            desk.expect(&format!("quorate next; {SIGN}; quorate apply"), 0, "on 3 of 3 masters")?;
            lab.await_converged()?;
        }
        anyhow::Ok(())
    };
    let (travelled, written) = (travel(), writer.end()?);
    travelled?;
    ensure!(etcd()? == before, "etcd was restarted");
    kept_all(lab, &written)
}
