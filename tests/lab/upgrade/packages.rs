//! Debian masters go from the packages of a release to those of this tree, by the commands of the manual.

use super::{PREVIOUS, hand_over_for_health, kept_all};
use crate::harness::desk::API_PROBE;
use crate::harness::master::Master;
use crate::harness::workstation::{SIGN, Workstation, blocks};
use crate::harness::writer::Writer;
use crate::harness::{Lab, releases};
use crate::scenarios::migration::{MEMBER_IDS, finish, hosts, kill_at, old_nodelet, on_all, page, shell, under_writes};
use crate::scenarios::safety::{eventually, status_says};
use anyhow::{Context as _, Result, ensure};
use quorate_base::release::{self, VERSION};
use std::time::Duration;

/// Release 0.3, the first that migrates.
const THIRD: &str = "5cdbffd5";
/// Has a folder with the packages of each release, as a host sees it.
const RELEASED: &str = "/opt/old";

/// Starts the unit `api`, which accepts connections on the API server's port and restarts after a kill.
const START_API: &str = "systemd-run --unit=api --property=Restart=always --property=RestartSec=5 \
                         systemd-socket-activate --listen=127.0.0.1:6443 --accept /bin/true";

fn install_released(lab: &Lab, desk: &mut Workstation, commit: &str) -> Result<()> {
    desk.use_program(&releases::built().context("run 'make test-upgrade'")?.join(commit).join("quorate"));
    let turn_on = page("Prepare", 0)?.lines().skip(1).collect::<Vec<_>>().join("\n");
    on_all(lab, &format!("cd /packages; apt install -y ./etcd-*.deb {RELEASED}/{commit}/*.deb\n{turn_on}")).map(drop)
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
    install_released(lab, &mut desk, PREVIOUS)?;
    on_all(lab, START_API)?;
    desk.run("quorate init >manifest.yaml; quorate pki init; quorate pki issue manifest.yaml")?;
    desk.edit(API_PROBE, "tcp: \"127.0.0.1:6443\"")?;
    desk.run(&format!("{SIGN}; quorate apply; quorate next; {SIGN}; quorate apply"))?;
    let etcd = || on_all(lab, "systemctl show --property MainPID quorate-etcd");
    let (before, writer) = (etcd()?, Writer::start_every(lab, Duration::from_millis(50))?);
    let travel = || {
        let released = [format!("{RELEASED}/{PREVIOUS}"), format!("{}~released", release::PREVIOUS)];
        for (block, folder, version) in [(0, "/packages", VERSION), (1, &released[0], &released[1])] {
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

/// Kills 0.3's migration while the second master moves its data, upgrades the packages, and runs
/// `command`. Returns the former members' ids too.
fn resumed(lab: &mut Lab, auth: &str, command: &str) -> Result<(Workstation, String)> {
    let mut desk = old_nodelet(lab, auth)?;
    install_released(lab, &mut desk, THIRD)?;
    on_all(lab, "install /usr/bin/etcd /opt/etcd; systemctl restart etcd")?;
    let ids = shell(&lab.masters[0], MEMBER_IDS)?;
    desk.run(&format!("{}\nquorate pki issue; {SIGN}; quorate apply", page("Migrate", 0)?))?;
    desk.use_program(&lab.current().program);
    under_writes(&desk, ["etcd", "443"], "  resumed", || {
        kill_at(lab, "", "move the data", 2)?;
        lab.masters.iter().try_for_each(|master| follow(master, 0, "/packages", VERSION))?;
        desk.run(command)?;
        eventually("one holder", || lab.holder().map(drop))
    })?;
    Ok((desk, ids))
}

pub fn a_migration_that_the_third_release_began_is_undone(lab: &mut Lab) -> Result<()> {
    let (_, ids) = resumed(lab, "PASS", &page("Go back", 0)?)?;
    on_all(lab, "systemctl is-active etcd; systemctl is-active keepalived; ! grep quorate /etc/pf9/ca.crt")?;
    ensure!(shell(&lab.masters[0], MEMBER_IDS)? == ids, "the members changed");
    Ok(())
}

pub fn a_migration_that_the_third_release_began_is_finished(lab: &mut Lab) -> Result<()> {
    let (desk, ids) = resumed(lab, "AH", &page("Migrate", 2)?)?;
    finish(lab, &desk)?;
    let members = lab.masters[0].etcdctl(&["member", "list"])?;
    ensure!(ids.lines().filter(|id| members.contains(id)).count() == 3, "{ids}{members}");
    Ok(())
}
