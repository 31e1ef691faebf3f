//! keepalived on a master, as kubeadm's guide to high availability has it: a check script that asks the API server of
//! this host with curl, and a weight. It advertises as often as quorate does.

use crate::harness::carried::{self, PLACE};
use crate::harness::kube;
use crate::harness::master::Master;
use crate::harness::network::VIP;
use std::fs;
use std::os::unix::fs::PermissionsExt as _;

/// The unit.
pub const UNIT: &str = "keepalived.service";
/// The id of the virtual router; any that no quorate uses here, since a master that boots starts quorate's first.
const VRID: u8 = 77;

/// The settings of the check script.
#[derive(Debug, Clone, Copy)]
pub struct Check {
    /// The port on loopback that it asks.
    pub port: u16,
    /// Seconds between two runs, and seconds that curl waits.
    interval: u8,
    limit: u8,
    fall: u8,
}

/// The settings in kubeadm's guide.
pub const KUBEADM: Check = Check { port: kube::PORT, interval: 3, limit: 2, fall: 10 };
/// keepalived 2.2 takes no interval below a second.
pub const FASTEST: Check = Check { port: kube::PORT, interval: 1, limit: 1, fall: 1 };

/// Carries keepalived, curl and the check script onto the disk of a master.
pub fn carry(master: &Master) -> anyhow::Result<()> {
    carried::carry(master, "/usr/sbin/keepalived")?;
    carried::carry(master, "/usr/bin/curl")?;
    let check = format!(
        "#!/bin/sh\nexec {} -sfk --max-time $1 https://127.0.0.1:$2/livez -o /dev/null\n",
        carried::command("curl")
    );
    let script = master.var().join("carried/check_apiserver.sh");
    fs::write(&script, check)?;
    Ok(fs::set_permissions(script, fs::Permissions::from_mode(0o755))?)
}

/// Starts it in place of quorate-vrrpd, with the priority that quorate gives the master at `place`.
pub fn start(master: &Master, place: usize, check: Check) -> anyhow::Result<()> {
    let (priority, Check { port, interval, limit, fall }) = (254 - place, check);
    let config = format!(
        "global_defs {{\n  script_user root\n}}\n\
         vrrp_script check_apiserver {{\n  script \"{PLACE}/check_apiserver.sh {limit} {port}\"\n  \
         interval {interval}\n  fall {fall}\n  rise 2\n  weight -16\n}}\n\
         vrrp_instance VI_1 {{\n  version 3\n  state BACKUP\n  interface eth0\n  virtual_router_id {VRID}\n  \
         priority {priority}\n  advert_int 0.1\n  virtual_ipaddress {{\n    {VIP}/32 dev eth0\n  }}\n  \
         track_script {{\n    check_apiserver\n  }}\n}}\n"
    );
    let unit = format!(
        "[Unit]\nDescription=keepalived, as Debian has it\nAfter=network-online.target\n\
         [Service]\nType=exec\nKillMode=process\n\
         ExecStart={} --dont-fork --log-console --vrrp --use-file /run/keepalived.conf --pid /run/keepalived.pid \
         --vrrp_pid /run/keepalived-vrrp.pid\n",
        carried::command("keepalived")
    );
    master.put_file("/run/keepalived.conf", config.as_bytes())?;
    master.put_file(&format!("/run/systemd/system/{UNIT}"), unit.as_bytes())?;
    master.must("systemctl", &["daemon-reload"])?;
    master.must("systemctl", &["restart", UNIT]).map(drop)
}
