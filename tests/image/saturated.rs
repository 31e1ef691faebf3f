//! Measures etcd's writes on a master whose processors and disk are saturated from the pods' slice, with the shipped
//! priorities and with those of an ordinary service. The lab's containers control neither resource.

use crate::boards::{install, voter};
use crate::harness::workstation::Workstation;
use crate::metal::SSH;
use crate::server::Server;
use crate::site::Site;
use std::fs;

const WRITES: usize = 30;
/// kubelet gives its slice this weight on 32 cores.
const PODS: &str = "systemctl set-property --runtime kubepods.slice CPUWeight=1250";
const ORDINARY: (&str, &str) = ("CPUWeight=100 IOWeight=100", "-c0");
const SHIPPED: (&str, &str) = ("CPUWeight=10000 IOWeight=10000", "-c1 -n7");
const LOADS: [(&str, &str); 2] = [
    ("processors", "for n in `seq 8`; do sha256sum /dev/zero & done; wait"),
    ("disk", "for n in `seq 12`; do (while dd if=/dev/sda of=/dev/null bs=16M iflag=direct; do :; done) & done; wait"),
];

pub fn measure_etcd_beside_busy_pods(site: &mut Site) -> anyhow::Result<()> {
    let desk = install(site, &site.image.join("bareos_1.raw"), Server::default())?;
    voter(&desk)?;
    let etcd = "$(systemctl show -P MainPID quorate-etcd)";
    desk.expect(&format!("{SSH} 'ionice -p {etcd}'"), 0, "realtime: prio 7")?;
    desk.expect(&format!("{SSH} 'cat /sys/fs/cgroup/$(cut -d/ -f2 /proc/{etcd}/cgroup)/cpu.weight'"), 0, "10000")?;
    site.machine.order("block_set_io_throttle disk 0 0 0 300 0 0")?;
    println!("  idle: {}", writes(&desk)?);
    for (resource, load) in LOADS {
        for (name, (weights, class)) in [("ordinary", ORDINARY), ("shipped", SHIPPED)] {
            fs::write(desk.folder.join("load"), load)?;
            desk.run(&format!(
                "{SSH} 'set -e; cat >/run/load; {PODS}; systemctl set-property --runtime quorate.slice {weights}
                 ionice {class} -p $(ls /proc/{etcd}/task)
                 systemd-run --collect --unit=pods --slice=kubepods --on-active=2 --timer-property=AccuracySec=1ms \
                     -p RuntimeMaxSec=3min sh /run/load' <load; sleep 6"
            ))?;
            println!("  {resource} saturated, {name} priority: {}", writes(&desk)?);
            // It fails if the load did not last.
            desk.run(&format!("{} systemctl stop pods.service", SSH.replace("=20", "=120")))?;
        }
    }
    Ok(())
}

/// Writes one key after the other over one connection, and returns the times.
fn writes(desk: &Workstation) -> anyhow::Result<String> {
    let times = desk.run(&format!(
        r#"curl -sf --noproxy '*' --cacert pki/ca.crt --cert pki/nodes/m1/node.pem -d '{{"key":"aw=="}}' -o /dev/null \
            -w '%{{time_total}}\n' 'https://10.20.0.11:2379/v3/kv/put?[0-{WRITES}]'"#
    ))?;
    let mut times = times.lines().skip(1).map(str::parse).collect::<Result<Vec<f64>, _>>()?;
    times.sort_by(f64::total_cmp);
    Ok(format!("median {:.0} ms, worst {:.0} ms", times[WRITES / 2] * 1e3, times[WRITES - 1] * 1e3))
}
