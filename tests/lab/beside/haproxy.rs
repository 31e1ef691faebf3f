//! HAProxy on a master, in front of all API servers, with the settings in kubeadm's guide to high availability.

use super::keepalived;
use crate::harness::kube;
use crate::harness::master::Master;
use std::fmt::Write as _;

pub const UNIT: &str = "haproxy.service";
pub const PORT: u16 = 8443;
pub const PROGRAM: &str = "/usr/sbin/haproxy";

/// Starts it on `master`.
pub fn start(master: &Master, all: &[Master]) -> anyhow::Result<()> {
    let mut config = format!(
        "global\n  maxconn 1000\n\
         listen api\n  bind :{PORT}\n  mode tcp\n  balance roundrobin\n  option redispatch\n  retries 1\n  \
         timeout connect 5s\n  timeout client 20s\n  timeout server 20s\n  timeout check 10s\n  \
         option httpchk GET /healthz\n"
    );
    for Master { name, address, .. } in all {
        writeln!(config, "  server {name} {address}:{} check check-ssl verify none", kube::PORT)?;
    }
    master.put_file("/run/haproxy.cfg", config.as_bytes())?;
    // Ordered as a service that keepalived depends on, so that the VIP leaves first at a shutdown.
    let command = format!("{} -db -f /run/haproxy.cfg", keepalived::run("haproxy"));
    let before = format!("--property=Before={}", keepalived::UNIT);
    let mut words = vec!["--collect", "--unit", UNIT, &before];
    words.extend(command.split(' '));
    master.must("systemd-run", &words).map(drop)
}
