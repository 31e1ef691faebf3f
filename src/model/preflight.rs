//! Describes blocked traffic, with the commands that open it.

use crate::manifest::Manifest;
use crate::manifest::host::joined;
use crate::protocol::{AGENT_PORT, Problem, Traffic};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// Returns one paragraph for each master and kind of traffic.
pub fn problems(manifest: &Manifest, problems: &[Problem]) -> String {
    let name = |at: &IpAddr| {
        manifest.voters.iter().find(|master| master.address == *at).map_or(at.to_string(), |it| it.name.to_string())
    };
    let (mut lines, mut blocked) = (Vec::new(), BTreeMap::<_, BTreeSet<_>>::new());
    for problem in problems {
        match problem {
            Problem::Blocked { to, traffic, from } => drop(blocked.entry((to, traffic)).or_default().insert(from)),
            Problem::PortTaken(on) => lines.push(format!(
                "another program listens at TCP port {AGENT_PORT} on {}; give it another port ('ss -ltnp' shows it)",
                name(on)
            )),
        }
    }
    let has_rules = !blocked.is_empty();
    for ((to, traffic), senders) in blocked {
        let (receiver, names) = (name(to), joined(senders.iter().map(|at| name(at)), ", "));
        let (heading, firewalld, ufw) = match traffic {
            Traffic::Tcp(port) if manifest.api.as_ref().is_some_and(|api| api.port == *port) => (
                format!(
                    "the API's port {port}/tcp of {receiver} is blocked for clients such as {names}. Run on {receiver}:"
                ),
                format!("--add-port={port}/tcp"),
                format!("ufw prepend allow {port}/tcp"),
            ),
            Traffic::Tcp(port) | Traffic::Udp(port) => {
                let protocol = if matches!(traffic, Traffic::Tcp(_)) { "tcp" } else { "udp" };
                let rule = |from| format!("ufw prepend allow from {from} to any port {port} proto {protocol}");
                let heading =
                    format!("port {port}/{protocol} of {receiver} is blocked for {names}. Run on {receiver}:");
                (heading, format!("--add-port={port}/{protocol}"), joined(senders.iter().map(rule), " && "))
            }
            // quorate hears VRRP before the receiver's firewall does. Older versions of ufw cannot name the protocol.
            Traffic::Vrrp => {
                let heading = format!(
                    "VRRP from {names} does not reach {receiver}. If the switch drops multicast, set 'transport: unicast' \
                     under 'vrrp'. If a firewall drops IP protocol 112, run on {names}:"
                );
                let ufw = ["224.0.0.18".into(), to.to_string(), "ff02::12".into()]
                    .map(|to| format!("ufw prepend allow out to {to}"));
                (heading, "--add-protocol=112".into(), ufw.join(" && "))
            }
        };
        lines.push(format!(
            "{heading}\n  firewalld:  firewall-cmd {firewalld} && firewall-cmd --permanent {firewalld}\n  ufw:        {ufw}"
        ));
    }
    if has_rules {
        lines.push("If 'firewall-cmd --get-active-zones' lists the link or a sender, add its --zone=NAME.".into());
    }
    lines.push("Then run this command again".into());
    lines.join("\n")
}
