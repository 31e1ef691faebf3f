//! Masters with `dhcp: true`, against dnsmasq.

use super::servers::{HEALTHY, form, reseed, seal, seeded, seeds, until};
use crate::harness::daemon::Daemon;
use crate::harness::master::Master;
use crate::harness::{Lab, network};
use anyhow::ensure;
use std::time::Duration;

/// The shortest lease that dnsmasq grants, and a little more.
const LEASE: Duration = Duration::from_secs(130);

fn has_its_network(master: &Master) -> anyhow::Result<()> {
    let state = master.must("sh", &["-c", "ip address show eth0; ip route; grep ^DNS= /run/systemd/netif/state"])?;
    for wanted in [&format!("inet {}/24", master.address), "default via 10.20.0.1", "DNS=10.20.0.53"] {
        ensure!(state.contains(wanted), "{} lacks '{wanted}':\n{state}", master.name);
    }
    Ok(())
}

pub fn masters_outlast_their_leases_and_boot_without_the_dhcp_server(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, _| {
        let hosts = [1, 2, 3].map(|n| format!("--dhcp-host=52:54:00:00:00:0{n},10.20.0.1{n},2m")).join(" ");
        let options = format!("--dhcp-range=10.20.0.0,static,2m --dhcp-option=6,10.20.0.53 {hosts}");
        let server = Daemon::dnsmasq(&options)?;
        let mut desk = lab.workstation()?;
        // Only the lease has the prefix length and the gateway.
        desk.run(&seeds()?.replace("/24", "").replace("--gateway 10.20.0.1", "--dhcp"))?;
        reseed(lab, &mut desk)?;
        form(lab, &desk)?;
        // With the stored lease and the server's answer together.
        lab.masters[2].cut_power()?;
        lab.boot_all()?;
        until("a lease", || Ok(!lab.masters[2].must("ip", &["route", "show", "proto", "dhcp"])?.is_empty()))?;
        drop(server);
        std::thread::sleep(LEASE);
        lab.masters.iter().try_for_each(has_its_network)?;
        desk.expect("quorate status --all", 0, HEALTHY)?;

        lab.masters.iter_mut().try_for_each(Master::cut_power)?;
        lab.boot_all()?;
        desk.await_output("quorate status --all", HEALTHY, 180)?;
        lab.masters.iter().try_for_each(has_its_network)?;

        let _server = Daemon::dnsmasq(&options)?;
        desk.revise(&[("dhcp: true", "prefixLength: 24")])?;
        desk.expect("quorate apply", 0, "on 3 of 3 masters")?;
        for master in &lab.masters {
            let routes = master.must("ip", &["route"])?;
            ensure!(!routes.contains("default"), "{} keeps the routes of its lease: {routes}", master.name);
        }
        Ok(())
    })
}

pub fn ipv6_masters_with_dhcp_hold_the_vip_without_router_advertisements(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, _| {
        network::speak_ipv6()?;
        let _server =
            Daemon::dnsmasq("--dhcp-range=fd00:20::200,fd00:20::2ff,2m --dhcp-option=option6:23,[fd00:20::53]")?;
        let mut desk = lab.workstation()?;
        desk.run(
            &seeds()?.replace("/24", "").replace("--gateway 10.20.0.1", "--dhcp").replace("10.20.0.", "fd00:20::"),
        )?;
        reseed(lab, &mut desk)?;
        (11..=13).try_for_each(|host| desk.accept_host_key(format!("fd00:20::{host}"), 90).map(drop))?;
        seal(&desk)?;
        desk.accept_host_key(network::VIP6, 30)?;
        desk.await_output("ssh root@fd00:20::11 cat /run/systemd/netif/state", "DNS=fd00:20::53", 60)?;
        let leased = desk.run("ssh root@fd00:20::11 ip address show to fd00:20::200/120")?;
        ensure!(leased.is_empty(), "etcd might connect from a pool address: {leased}");
        Ok(())
    })
}
