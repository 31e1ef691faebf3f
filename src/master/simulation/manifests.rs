//! The manifests that the administrators of the world sign, and the masters that they may name.

use crate::reconcile::sim;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::NodeName;
use quorate_model::manifest::Manifest;
use quorate_model::manifest::parse::parse;
use quorate_model::pki::bundle::Bundle;
use quorate_model::pki::issue::Authority;
use quorate_model::pki::profile;
use quorate_model::trust::Verified;
use std::net::IpAddr;
use std::sync::LazyLock;

/// Machines that the world has at most: five masters, and two that take the place of others.
pub(super) const MACHINES: usize = 7;

/// Worlds with a seed from this one on have an arbiter. It is a multiple of 3 and 5, so the rest names the machine.
pub(super) const ARBITER_SEEDS: u64 = 1_500_000;

/// The longest that 'quorate check' lets a directive count.
const DIRECTIVE_COUNTS: SignedDuration = SignedDuration::from_hours(24);

pub(super) fn name(machine: usize) -> NodeName {
    format!("m{}", machine + 1).parse().unwrap()
}

pub(super) fn address(machine: usize) -> IpAddr {
    IpAddr::from([10, 20, 0, 11 + u8::try_from(machine).unwrap()])
}

/// The part of a manifest that the world varies.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Intent {
    pub(super) generation: u64,
    pub(super) issued: Timestamp,
    pub(super) masters: Vec<usize>,
    /// The one of them that only votes.
    pub(super) arbiter: Option<usize>,
    /// The id of the etcd cluster, once it is sealed.
    pub(super) formed: Option<u64>,
    /// The recovery that the administrators order, in place of `formed`.
    pub(super) recovery: Option<Order>,
    /// The cluster that the sealed one followed in a recovery.
    pub(super) follows: Option<u64>,
    /// A setting of etcd: who changes it has every member restarted.
    pub(super) snapshot_count: u64,
}

/// A directive to give a cluster up and go on with the data of one master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Order {
    pub(super) lost: u64,
    pub(super) from: usize,
}

impl Intent {
    /// Returns what forms the cluster.
    pub(super) fn first(masters: Vec<usize>) -> Self {
        Self {
            generation: 1,
            issued: sim::now(),
            masters,
            arbiter: None,
            formed: None,
            recovery: None,
            follows: None,
            snapshot_count: 10_000,
        }
    }

    /// Puts the machine `new` in the place and the role of `old`.
    pub(super) fn replace(&mut self, old: usize, new: usize) {
        self.masters.iter_mut().chain(&mut self.arbiter).filter(|it| **it == old).for_each(|it| *it = new);
    }

    /// Returns one of the first generation that names `machine`.
    pub(super) fn naming(machine: usize) -> Self {
        Self::first(if machine < 5 { vec![0, 1, 2, 3, 4] } else { vec![0, machine, 1] })
    }

    pub(super) fn manifest(&self) -> Verified<Manifest> {
        signed(&self.text())
    }

    pub(super) fn text(&self) -> String {
        let issued = self.issued;
        let masters = self.masters.iter().map(|machine| {
            let (name, address) = (name(*machine), address(*machine));
            let role = if self.arbiter == Some(*machine) { " role: arbiter," } else { "" };
            format!("    - {{ name: {name},{role} address: {address}, identity: {{ hostname: {name} }} }}\n")
        });
        let phase = match (&self.recovery, self.formed) {
            (Some(Order { lost, from }), _) => {
                let (from, expires) = (name(*from), issued.checked_add(DIRECTIVE_COUNTS).unwrap());
                format!("recovery: {{ lostClusterId: \"{lost:016x}\", from: {from}, expiresAt: {expires} }}")
            }
            (None, None) => "phase: genesis".to_owned(),
            (None, Some(id)) => {
                let follows = self.follows.map(|lost| format!(", follows: \"{lost:016x}\"")).unwrap_or_default();
                format!("formed: {{ clusterId: \"{id:016x}\"{follows} }}")
            }
        };
        format!(
            "apiVersion: quorate/v1\nkind: ClusterManifest\nmetadata:\n  name: world\n  \
             clusterId: 3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10\n  generation: {}\n  issuedAt: {issued}\nspec:\n  \
             vip: {{ addresses: [10.20.0.100], interface: eth0 }}\n  masters:\n{}  vrrp: {{ routerId: 51 }}\n  etcd:\n    \
             {phase}\n    snapshotCount: {}\n",
            self.generation,
            masters.collect::<String>(),
            self.snapshot_count
        )
    }
}

pub(super) fn signed(text: &str) -> Verified<Manifest> {
    Verified::assumed(parse("world.yaml", text.as_bytes()).unwrap_or_else(|error| panic!("{error}\n{text}")).manifest)
}

/// The key and certificate of each machine, made once for all worlds: no decision rests on their bytes.
pub(super) static BUNDLES: LazyLock<Vec<Bundle>> =
    LazyLock::new(|| (0..MACHINES).map(|machine| issue(machine, sim::now())).collect());

pub(super) fn expired_bundle(machine: usize) -> Bundle {
    issue(machine, sim::now() - SignedDuration::from_hours(24 * 365 * 6))
}

fn issue(machine: usize, at: Timestamp) -> Bundle {
    static AUTHORITY: LazyLock<Authority> =
        LazyLock::new(|| Authority::create(&profile::authority(sim::now())).unwrap());
    let manifest = Intent::naming(machine).manifest();
    AUTHORITY.issue(&profile::node(manifest.get(), manifest.get().master(&name(machine)).unwrap(), at)).unwrap()
}
