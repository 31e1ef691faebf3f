//! The daemon's configuration: a JSON document that the reconciler renders and `quorate-vrrpd --check` explains.
//!
//! Everything that follows from the manifest's order is already in it (the master's `vip::derive`):
//! the daemon knows no manifest. [`Config::parse`] reports every problem at once; a document with one is not run.

use super::firewall::{Admitted, Firewall};
use super::health::target::{endpoint, own_service};
use super::machine::{Incarnation, MOST_VOTERS, Preempt, Rules, Seat, lease, settling};
use super::packet::{ChecksumForm, Family, OWNER, TTL, Version};
use super::time::Interval;
use quorate_base::ident::{Password, Vrid};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::{IpAddr, Ipv6Addr};
use std::time::Duration;

/// As many IPv6 addresses as an advertisement carries in an Ethernet frame: (1500 - 40 - 8) / 16.
const ADDRESSES_MAX: usize = 90;
/// An address lifetime that is not the only fence: long enough that a slow kernel never costs the VIP.
const LIFETIME_BEHIND_LEASE: Duration = Duration::from_secs(10);
/// The kernel counts lifetimes in seconds, and checks them with up to a quarter of one to spare.
const LIFETIME_MIN: Duration = Duration::from_secs(2);
/// The pause between two questions to an etcd member that no probe paces.
const ASK_ETCD_EVERY_MS: u32 = 1000;

/// The configuration of `quorate-vrrpd`.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Config {
    /// The virtual routers; none is allowed and holds nothing.
    pub routers: Vec<Router>,
    /// Health probes; one that fails makes every router unhealthy that has no probes of its own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub probes: Vec<Probe>,
    /// The clients that may connect to some ports of this host; without it the daemon restricts no one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub firewall: Option<Firewall>,
}

/// One virtual router: one machine, in every family that its addresses have.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Router {
    /// Its id, unique on its link.
    pub vrid: Vrid,
    // A downgrade of the packages deletes the lines of these three keys (dist/), so none of them may come last.
    /// The incarnation of this master's etcd data, if it has any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<Incarnation>,
    /// True while the cluster may be new. Otherwise, a router that watches etcd does not claim after a start alone.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub unsealed: bool,
    /// The metrics port of the etcd member that it watches, if `api` names none. Only its quorum counts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub etcd: Option<Target>,
    /// Kernel name of the link that carries it.
    pub link: String,
    /// VRRPv3 unless something old has to be migrated from.
    #[serde(default)]
    pub version: Version,
    /// 255 owns the addresses and always preempts.
    pub priority: u8,
    /// Advertised while a probe fails.
    pub unhealthy_priority: u8,
    /// The lowest priority that a healthy router of this cluster advertises.
    pub healthy_from: u8,
    /// In centiseconds.
    pub advert_interval_cs: Interval,
    /// The rule for taking over from a working Active.
    pub preempt: Preempt,
    /// The transport of advertisements.
    pub transport: Transport,
    /// The form of checksum sent in VRRPv3 over IPv4.
    #[serde(default)]
    pub checksum: ChecksumForm,
    /// Lowest TTL accepted; below 255 only for unicast peers behind a router.
    #[serde(default = "ttl_default")]
    pub ttl_min: u8,
    /// The virtual addresses, in the order of advertisement; IPv6 ones start with a link-local one.
    pub addresses: Vec<IpAddr>,
    /// The VRRPv2 password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub password: Option<Password>,
    /// The probes of this router, in place of the common ones.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub probes: Option<Vec<Probe>>,
    /// True when it does not look for other hosts that answer for its addresses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub ignore_conflicts: bool,
    /// True during a migration: it leaves its addresses to any other software that holds them.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub yields: bool,
    /// True on an arbiter: it takes part in the pre-vote, and never claims.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub only_votes: bool,
    /// The API server behind its addresses, whose clients are reset while it fails.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub api: Option<ApiServer>,
}

/// This host's API server.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ApiServer {
    /// Its port.
    pub port: u16,
    /// The targets of the probes that show whether it can serve: its own, and its etcd's.
    pub probes: Vec<Target>,
}

fn ttl_default() -> u8 {
    TTL
}

/// The transport of advertisements.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Transport {
    /// To 224.0.0.18 and ff02::12.
    Multicast,
    /// To each peer; advertisements of others are discarded (R17).
    Unicast {
        /// The address by which the peers know this master; without one it is the address of the link in their network.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        source: Option<IpAddr>,
        /// The other masters.
        peers: Vec<IpAddr>,
    },
}

/// A health probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Probe {
    /// The target.
    pub target: Target,
    /// HTTP status codes that count as an answer; 2xx when there are none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub expect: Vec<u16>,
    /// Time between two probes; also the deadline of one.
    pub interval_ms: u32,
    /// Failures in a row that make it unhealthy.
    pub fall: u8,
    /// Successes in a row that make it healthy again.
    pub rise: u8,
}

/// The target of a probe.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Target {
    /// A TCP connection, `host:port`.
    Tcp(String),
    /// A 2xx answer over HTTP.
    Http(String),
    /// A 2xx answer over HTTPS from a loopback address, whose certificate is not verified.
    Https(String),
}

/// The reason why a document is not run.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// It is not the JSON document described here.
    #[error("it is not a configuration as spec/vrrp.md describes it")]
    Json(#[from] serde_json::Error),
    /// It contradicts itself or the protocol; every problem is listed.
    #[error("{}", .0.join("; "))]
    Problems(Vec<String>),
}

impl Config {
    /// Reads and validates a document.
    ///
    /// # Errors
    /// Names every problem.
    pub fn parse(bytes: &[u8]) -> Result<Self, ConfigError> {
        let mut config: Config = serde_json::from_slice(bytes)?;
        let addresses: BTreeSet<IpAddr> = config.routers.iter().flat_map(|router| router.addresses.clone()).collect();
        let own = config.routers.iter_mut().flat_map(|router| router.probes.iter_mut().flatten());
        config.probes.iter_mut().chain(own).for_each(|probe| own_service(&mut probe.target, &addresses));
        let mut problems = Vec::new();
        let (mut seen, mut holders) = (BTreeSet::new(), BTreeMap::new());
        for router in &config.routers {
            if !seen.insert((&router.link, router.vrid)) {
                problems.push(format!("virtual router {} on '{}' is there twice", router.vrid, router.link));
            }
            problems.extend(
                router
                    .problems()
                    .map(|problem| format!("virtual router {} on '{}': {problem}", router.vrid, router.link)),
            );
            for address in &router.addresses {
                if let Some(other) =
                    holders.insert((&router.link, address), router.vrid).filter(|other| *other != router.vrid)
                {
                    problems.push(format!("{address} is an address of virtual router {other} and of {}", router.vrid));
                }
            }
        }
        for probe in &config.all_probes() {
            if probe.interval_ms == 0 || probe.fall == 0 || probe.rise == 0 {
                problems.push(format!("probe {}: interval, fall and rise must be at least 1", probe.target));
            }
            if let Err(why) = endpoint(&probe.target) {
                problems.push(format!("probe {}: {why}", probe.target));
            }
        }
        problems.extend(config.firewall.iter().flat_map(Firewall::problems));
        if !problems.is_empty() {
            return Err(ConfigError::Problems(problems));
        }
        Ok(config)
    }

    /// Returns the common probes and those of all routers, each once.
    pub fn all_probes(&self) -> Vec<Probe> {
        let mut all = self.probes.clone();
        for probe in self.routers.iter().flat_map(|router| router.probes.iter().flatten()) {
            if !all.contains(probe) {
                all.push(probe.clone());
            }
        }
        all
    }

    /// Returns the probe of this master's etcd member, if a router depends on one.
    pub fn etcd_probe(&self) -> Option<Probe> {
        let target = self.routers.iter().find_map(Router::etcd_target)?;
        let unpaced =
            || Probe { target: target.clone(), expect: Vec::new(), interval_ms: ASK_ETCD_EVERY_MS, fall: 1, rise: 1 };
        Some(self.all_probes().into_iter().find(|probe| probe.target == *target).unwrap_or_else(unpaced))
    }

    /// Returns the document as it is rendered: for people too, and the same text for the same configuration.
    pub fn render(&self) -> Vec<u8> {
        // Serialising plain data into memory cannot fail; an empty document would be refused by `parse`.
        let mut text = serde_json::to_vec_pretty(self).unwrap_or_default();
        text.push(b'\n');
        text
    }
}

/// Returns the link-local address of a router that has IPv6 addresses and names none. 0x70 is VRRP's protocol number,
/// and no interface identifier is taken from the virtual MAC (RFC 9568 §7.4).
pub fn default_link_local(vrid: u8) -> IpAddr {
    Ipv6Addr::new(0xfe80, 0, 0, 0, 0, 0, 0x70, u16::from(vrid)).into()
}

impl Router {
    /// Returns the addresses that tell it from other routers with its id, which all have the same default link-local one.
    pub fn own_addresses(&self) -> impl Iterator<Item = IpAddr> {
        let shared = (self.addresses.len() > 1).then(|| default_link_local(self.vrid.octet()));
        self.addresses.iter().copied().filter(move |address| Some(*address) != shared)
    }

    /// Returns the virtual addresses of one family, in order.
    pub fn addresses_of(&self, family: Family) -> Vec<IpAddr> {
        self.addresses.iter().copied().filter(|address| Family::of(*address) == family).collect()
    }

    /// Returns where advertisements of one family go; nowhere if this router does not advertise in it. A router whose
    /// unicast peers have one family advertises in that one, and its addresses of the other family move along.
    pub fn destinations(&self, family: Family) -> Vec<IpAddr> {
        if self.addresses_of(family).is_empty() {
            return Vec::new();
        }
        match &self.transport {
            Transport::Multicast => vec![family.group()],
            Transport::Unicast { peers, .. } => {
                peers.iter().copied().filter(|peer| Family::of(*peer) == family).collect()
            }
        }
    }

    /// Returns the families it advertises in; the first is the one in which equal routers compare addresses.
    pub fn families(&self) -> Vec<Family> {
        [Family::V4, Family::V6].into_iter().filter(|family| !self.destinations(*family).is_empty()).collect()
    }

    /// Returns whether messages from `source` count (R17).
    pub fn accepts(&self, source: IpAddr) -> bool {
        match &self.transport {
            Transport::Multicast => true,
            Transport::Unicast { peers, .. } => peers.contains(&source),
        }
    }

    /// Returns its position in the pre-vote. The masters have the priorities from 254 down to `healthy_from`.
    ///
    /// Fewer than three have no majority without the holder, and during a migration other software may hold the VIP.
    pub fn seat(&self) -> Option<Seat> {
        let seat = Seat { rank: (OWNER - 1).checked_sub(self.priority)?, voters: OWNER - self.healthy_from };
        ((3..=MOST_VOTERS).contains(&seat.voters) && seat.rank < seat.voters && !self.yields).then_some(seat)
    }

    /// Returns the etcd member that it watches. Of its API server's probes, only that member's is without TLS.
    pub fn etcd_target(&self) -> Option<&Target> {
        self.api.iter().flat_map(|api| &api.probes).chain(&self.etcd).find(|target| matches!(target, Target::Http(_)))
    }

    /// Returns what the machine needs to know.
    pub fn rules(&self, fence: Fence) -> Rules {
        Rules {
            version: self.version,
            priority: self.priority,
            unhealthy_priority: self.unhealthy_priority,
            healthy_from: self.healthy_from,
            // The only master is the preferred one, and the lowest healthy priority is its own.
            seat: self.seat(),
            only_votes: self.only_votes,
            sealed: !self.unsealed && self.etcd_target().is_some(),
            incarnation: self.incarnation,
            interval: self.advert_interval_cs,
            preempt: self.preempt,
            lead: self.families().first().copied().unwrap_or(Family::V4),
            settling: settling(self.version, self.advert_interval_cs),
            lifetime: self.lifetime(fence),
        }
    }

    /// Returns how long an address stays on the link without being renewed. Where it is the only fence it is the
    /// largest number of seconds below three intervals, so that it ends before a successor starts if the interval
    /// allows that at all.
    pub fn lifetime(&self, fence: Fence) -> Duration {
        let silence = self.advert_interval_cs.span() * 3;
        match fence {
            Fence::Lease => LIFETIME_BEHIND_LEASE.max(silence + Duration::from_secs(1)),
            Fence::LifetimeOnly => LIFETIME_MIN.max(Duration::from_secs((silence - Duration::from_nanos(1)).as_secs())),
        }
    }

    fn problems(&self) -> impl Iterator<Item = String> {
        let mut problems = Vec::new();
        let mut bad = |is: bool, what: String| {
            if is {
                problems.push(what);
            }
        };
        let name = &self.link;
        let named =
            (1..=15).contains(&name.len()) && name.bytes().all(|b| b.is_ascii_graphic() && b != b'/' && b != b'"');
        bad(!named, format!("'{name}' is not the kernel name of a link, at most 15 visible characters"));
        bad(self.only_votes && self.priority == OWNER, "onlyVotes needs a priority below 255".into());
        let is_member = |target: &Target| matches!(target, Target::Http(_)) && endpoint(target).is_ok();
        bad(!self.etcd.iter().all(is_member), "etcd must be an 'http' target with an address and a port".into());
        bad(self.priority == 0, "priority 0 means resignation; write 1 to 255".into());
        bad(self.unhealthy_priority == 0, "unhealthyPriority 0 means resignation; write 1 to 254".into());
        bad(
            self.unhealthy_priority > self.priority,
            format!("unhealthyPriority {} is above priority {}", self.unhealthy_priority, self.priority),
        );
        bad(self.addresses.is_empty(), "it has no address; write at least one (RFC 9568 §5.2.5)".into());
        let distinct: BTreeSet<_> = self.addresses.iter().collect();
        bad(distinct.len() < self.addresses.len(), "an address is there twice".into());
        let v6 = self.addresses_of(Family::V6);
        bad(
            v6.len() > ADDRESSES_MAX || self.addresses_of(Family::V4).len() > ADDRESSES_MAX,
            format!("more than {ADDRESSES_MAX} addresses of one family do not fit an advertisement"),
        );
        let unusable = |address: &IpAddr| {
            address.is_unspecified()
                || address.is_multicast()
                || address.is_loopback()
                || matches!(address, IpAddr::V4(v4) if v4.is_broadcast())
        };
        for address in self.addresses.iter().filter(|address| unusable(address)) {
            bad(true, format!("{address} cannot be a virtual address"));
        }
        let link_local = |address: &IpAddr| matches!(address, IpAddr::V6(v6) if v6.is_unicast_link_local());
        bad(
            v6.first().is_some_and(|first| !link_local(first)),
            "the first IPv6 address must be link-local (RFC 9568 §5.2.9), such as fe80::70:33".into(),
        );
        if let Transport::Unicast { source: Some(source), peers } = &self.transport {
            bad(peers.contains(source), format!("{source} is its own address and cannot be a peer"));
            bad(self.addresses.contains(source), format!("{source} is a virtual address and cannot be the source"));
        }
        if let Transport::Unicast { peers, .. } = &self.transport {
            for peer in peers.iter().filter(|peer| self.addresses.contains(peer)) {
                bad(true, format!("{peer} is a virtual address and cannot be a peer; write the master's own address"));
            }
        }
        bad(!self.addresses.is_empty() && self.families().is_empty(), "no peer has the family of its addresses".into());
        bad(self.password.is_some() && self.version != Version::V2, "only VRRPv2 has a password".into());
        if self.version == Version::V2 {
            bad(!v6.is_empty(), "VRRPv2 has no IPv6; write version v3 (RFC 3768 §5)".into());
            bad(
                !self.advert_interval_cs.centiseconds().is_multiple_of(100),
                format!("VRRPv2 advertises in whole seconds, not every {}", self.advert_interval_cs),
            );
        }
        bad(
            self.ttl_min < TTL && self.transport == Transport::Multicast,
            "ttlMin below 255 would accept multicast from other networks".into(),
        );
        problems.into_iter()
    }
}

/// The fence that stops us from answering for an address when the daemon no longer can.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Fence {
    /// A kernel lease of milliseconds (nftables), and the address lifetime behind it.
    Lease,
    /// The address lifetime alone.
    LifetimeOnly,
}

impl fmt::Display for Target {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Target::Tcp(address) => write!(f, "tcp://{address}"),
            Target::Http(url) | Target::Https(url) => f.write_str(url),
        }
    }
}

/// Prints the configuration for `--check`: what the configuration means in time.
impl fmt::Display for Config {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for router in &self.routers {
            let interval = router.advert_interval_cs;
            let silence = interval.span() * 3 + interval.skew(router.priority);
            writeln!(f, "virtual router {} on {}: {:?}", router.vrid, router.link, router.version)?;
            let addresses: Vec<_> = router.addresses.iter().map(ToString::to_string).collect();
            writeln!(f, "  addresses         {}", addresses.join(", "))?;
            let owner = if router.priority == OWNER { " (owner)" } else { "" };
            writeln!(
                f,
                "  priority          {}{owner}, {} while unhealthy",
                router.priority, router.unhealthy_priority
            )?;
            match &router.transport {
                Transport::Multicast => writeln!(f, "  advertises        every {interval} by multicast")?,
                Transport::Unicast { source, peers } => {
                    let peers: Vec<_> = peers.iter().map(ToString::to_string).collect();
                    let from = source.map(|source| format!(" from {source}")).unwrap_or_default();
                    writeln!(f, "  advertises        every {interval}{from} to {}", peers.join(", "))?;
                }
            }
            writeln!(
                f,
                "  takes over        {:?} after an Active resigns, {silence:?} after one falls silent",
                interval.skew(router.priority)
            )?;
            writeln!(f, "  lets go by itself {:?} after its last advertisement, by kernel lease", lease(interval))?;
        }
        if let Some(firewall) = &self.firewall {
            let ports: Vec<_> = firewall.ports.iter().map(ToString::to_string).collect();
            writeln!(f, "TCP ports {} only from", ports.join(", "))?;
            for Admitted { from, ports } in &firewall.admitted {
                let ports: Vec<_> = ports.iter().map(ToString::to_string).collect();
                writeln!(f, "  {from} to {}", ports.join(", "))?;
            }
        }
        self.all_probes().iter().try_for_each(|probe| {
            writeln!(
                f,
                "probe {} every {} ms: unhealthy after {} failures, healthy after {} successes",
                probe.target, probe.interval_ms, probe.fall, probe.rise
            )
        })
    }
}

#[cfg(test)]
mod tests;
