//! A simulated host for the tests of this folder: one master of three whose peers are well.

#![allow(clippy::unwrap_used, clippy::panic, clippy::disallowed_methods)]

use super::host::{Fault, Host, StepError};
use super::{Action, Desired, Observed};
use crate::status::notice::Notice;
use crate::status::{Phase, VrrpRole};
use crate::vip;
use crate::vip::link;
use crate::vip::link::{Carrier, Link};
use ipnet::IpNet;
use quorate_base::file::{ObservedFile, RenderedFile};
use quorate_base::ident::{Digest, Generation, NodeName};
use quorate_base::paths::Paths;
use quorate_base::plan::Hold;
use quorate_etcd as etcd;
use quorate_etcd::cluster::list::Listed;
use quorate_etcd::cluster::{Condition, MemberList};
use quorate_etcd::marker::formers::InitialMembers;
use quorate_etcd::marker::round::Round;
use quorate_etcd::marker::{Marker, MarkerState, Stamp};
use quorate_etcd::service::material::TlsCredentials;
use quorate_etcd::survey::summary::{Leading, MemberSummary, Quorum, Summary};
use quorate_etcd::{DataDirectory, Local, LocalStatus, Places, Role};
use quorate_model::manifest::parse::parse;
use quorate_model::pki::issue::Authority;
use quorate_model::pki::{Dropped, Installed, profile};
use quorate_model::trust::Verified;
use quorate_model::{pki, reboot_lock};
use quorate_system::systemd::{Unit, UnitState, Verb};
use quorate_vrrp::config::Fence;
use quorate_vrrp::counters::Counted;
use quorate_vrrp::machine;
use quorate_vrrp::state::{ObservedState, RouterState, State};
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::path::PathBuf;
use tokio::time::Instant;

pub(crate) const ETCD_CLUSTER: u64 = 0xc1;
const MEMBER: u64 = 0xa1;

/// The cause of the failure.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Death {
    /// Before the effect of the n-th action.
    Before(usize),
    /// After its effect, before the caller hears of it.
    After(usize),
    Never,
}

/// One master of three whose peers are well; everything that outlives a process.
#[derive(Clone, Debug)]
pub struct SimHost {
    pub address: IpAddr,
    pub dropped: pki::bundle::Bundle,
    pub installed: Installed,
    /// True when the bundle lies in the drop directory.
    pub bundle: bool,
    /// The fault of the file that lies there, when it is no bundle at all.
    pub bundle_reads: Option<pki::bundle::Fault>,
    /// Its enrolment, where no bundle was dropped.
    pub enrolment: pki::enrol::Seen,
    pub link: Carrier,
    pub files: BTreeMap<PathBuf, (Digest, u32)>,
    pub vrrpd: UnitState,
    pub vrrpd_runs: Option<Digest>,
    pub etcd: UnitState,
    pub data: DataDirectory,
    /// The number of times that anything was put into the data directory.
    pub touched: i64,
    pub held: MarkerState,
    pub formers: InitialMembers,
    pub peers_agree: bool,
    pub dropped_meanwhile: bool,
    /// The part that the daemon plays once it runs.
    pub role: machine::State,
    /// True while its VRRP daemon hears a later incarnation.
    pub hears_successor: bool,
    /// The roles that the other masters report, at their next notice and after it; those that are missing do not
    /// answer.
    pub others: BTreeMap<NodeName, VrrpRole>,
    /// The time when the others told last, in seconds.
    pub told_at: i64,
    /// True when they tell again before every look.
    pub talkative: bool,
    /// The entries of the member list, once etcd runs.
    pub listed: Vec<Listed>,
    // What belongs to one process.
    /// As the cluster remembers it.
    pub turn: reboot_lock::LockState,
    pub executed: usize,
    pub death: Death,
}

impl SimHost {
    #[expect(clippy::new_without_default, reason = "a fixture")]
    pub fn new() -> Self {
        let manifest = manifest(EXAMPLE, &[]);
        let authority = Authority::create(&profile::authority(now())).unwrap();
        let master = &manifest.get().voters[0];
        Self::of(authority.issue(&profile::node(manifest.get(), master, now())).unwrap(), master.address)
    }

    /// Returns the host at `address` that gets this bundle.
    pub(crate) fn of(dropped: pki::bundle::Bundle, address: IpAddr) -> Self {
        Self {
            address,
            dropped,
            installed: Installed::Absent,
            bundle: true,
            bundle_reads: None,
            enrolment: pki::enrol::Seen::nothing(),
            link: Carrier::Present,
            files: BTreeMap::new(),
            vrrpd: UnitState::Inactive,
            vrrpd_runs: None,
            etcd: UnitState::Inactive,
            data: DataDirectory::Absent,
            touched: 0,
            held: MarkerState::Nothing,
            formers: InitialMembers::NotSeen,
            peers_agree: true,
            dropped_meanwhile: false,
            role: machine::State::Backup,
            hears_successor: false,
            others: ["m2", "m3"].map(|name| (name.parse().unwrap(), VrrpRole::Backup)).into(),
            told_at: 0,
            talkative: true,
            listed: vec![listed(1)],
            turn: reboot_lock::LockState::Free,
            executed: 0,
            death: Death::Never,
        }
    }

    pub(crate) fn file(&self, path: &PathBuf) -> ObservedFile {
        match self.files.get(path) {
            Some((digest, mode)) => ObservedFile::Present { digest: *digest, mode: *mode },
            None => ObservedFile::Absent,
        }
    }

    /// Loses what is not on the disk, with the power.
    pub fn boots(&mut self) {
        self.files.clear();
        (self.vrrpd, self.vrrpd_runs) = (UnitState::Inactive, None);
    }

    /// Gets a new disk.
    pub fn installed_anew(&mut self) {
        self.boots();
        (self.installed, self.bundle) = (Installed::Absent, true);
    }

    pub(crate) fn write(&mut self, file: &RenderedFile) {
        self.files.insert(file.path.clone(), (file.digest(), file.mode));
    }

    /// The effect of one action on the world.
    pub(crate) fn effect(&mut self, desired: &Desired, action: &Action) {
        match action {
            Action::Pki(pki::Action::Install { .. }) => self.installed = Installed::Present(self.dropped.clone()),
            Action::Pki(pki::Action::Ask(ask)) => self.enrolment = self.enrolment.clone().after(ask),
            Action::Pki(pki::Action::Remove { .. }) => self.enrolment = pki::enrol::Seen::nothing(),
            // The manifests of simulations name no API server, no second CA and no service.
            Action::Pki(pki::Action::HandOver { .. } | pki::Action::Trust { .. } | pki::Action::Renew(_)) => {}
            Action::Vrrp(vip::Action::WriteConfig(file)) => self.write(file),
            Action::Vrrp(vip::Action::Unit(unit)) | Action::Etcd(etcd::Action::Unit(unit)) => {
                match (unit.unit, unit.verb) {
                    (Unit::Vrrpd, Verb::Start | Verb::ResetAndStart | Verb::Reload) => {
                        self.vrrpd = UnitState::Active;
                        self.vrrpd_runs = self.files.get(&desired.paths().vrrpd_config()).map(|(digest, _)| *digest);
                    }
                    (Unit::Vrrpd, Verb::Stop) => (self.vrrpd, self.vrrpd_runs) = (UnitState::Inactive, None),
                    (Unit::Etcd, Verb::Start | Verb::ResetAndStart) => {
                        self.etcd = UnitState::Active;
                        self.data = DataDirectory::HasWal;
                        self.touched += 1;
                    }
                    other => panic!("this simulation has no {other:?}"),
                }
            }
            Action::Etcd(etcd::Action::NoteFormers { masters }) => {
                self.formers = InitialMembers::Of { masters: masters.clone() };
            }
            Action::Etcd(etcd::Action::FormCluster { .. }) => {
                let subject = desired.etcd();
                let round = Round {
                    cluster: subject.cluster,
                    members: subject.members,
                    nonce: "00112233445566778899aabbccddeeff".parse().unwrap(),
                };
                self.held = MarkerState::Marker(Marker::Committed { round });
            }
            Action::Etcd(etcd::Action::WriteMarker { marker }) => self.held = MarkerState::Marker(marker.clone()),
            Action::Etcd(etcd::Action::Render { file }) => self.write(file),
            Action::Etcd(etcd::Action::AwaitFormation) => {}
            Action::Etcd(etcd::Action::RecordFormed { etcd, member, .. }) => {
                let cluster = desired.manifest().cluster_id.clone();
                self.held = MarkerState::Marker(Marker::Formed { cluster, etcd: *etcd, member: *member });
            }
            other => panic!("genesis never needs {other}"),
        }
    }

    fn view(&self, desired: &Desired) -> Option<MemberList> {
        (self.etcd == UnitState::Active).then(|| MemberList {
            unreadable: None,
            unreadable_marks: BTreeMap::new(),
            edition: None,
            fence: None,
            cluster: ETCD_CLUSTER,
            members: self.listed.clone(),
            leader: MEMBER,
            genesis: None,
            generation: None,
            recovered: None,
            marks: BTreeMap::new(),
            turn: self.turn.clone(),
            claimed: quorate_etcd::cluster::claim::Claimed::Free,
            from: desired.me().name.clone(),
        })
    }

    fn router(&self, desired: &Desired) -> RouterState {
        let manifest = desired.manifest();
        RouterState {
            vote: None,
            etcd_stranded: false,
            hears_successor: self.hears_successor,
            vrid: manifest.vrrp.router_id,
            link: "eth0".into(),
            state: self.role,
            since: now(),
            why: None,
            obstacle: None,
            priority: 254,
            active: None,
            transitions: 1,
            recent: Vec::new(),
            lately: None,
            addresses: manifest.vip.addresses.clone(),
            counters: Counted::default(),
        }
    }

    /// Returns what the others tell, each at the end of its runs.
    fn summary(&self) -> Summary {
        let member = |name: &NodeName| MemberSummary {
            name: name.to_string(),
            id: None,
            role: Some(Role::Voter),
            health: Condition::Healthy,
            leader: Leading::Follower,
            version: None,
        };
        let notice = |role: &VrrpRole| Notice {
            is_cramped: false,
            backup: None,
            certificates: Vec::new(),
            kubernetes_keys: [].into(),
            paths: None,
            at: jiff::Timestamp::from_second(self.told_at).unwrap(),
            phase: Phase::Converged,
            generation: Generation(1),
            digest: Digest::of(b""),
            vrrp: *role,
            trying: None,
            ails: None,
            image: None,
        };
        let told = |(name, role)| (NodeName::clone(name), serde_json::to_vec(&notice(role)).unwrap());
        Summary {
            cluster: None,
            quorum: Quorum::Unknown,
            members: self.others.keys().map(member).collect(),
            advice: Vec::new(),
            turn: None,
            released: None,
            alarms: None,
            fence: None,
            measured: None,
            notices: self.others.iter().map(told).collect(),
            api_servers: BTreeSet::new(),
        }
    }
}

impl Host for SimHost {
    async fn observe(&mut self, desired: &Desired) -> Observed {
        self.told_at += i64::from(self.talkative);
        let places = Places { run: "/run/quorate/etcd".into(), data: "/var/lib/etcd".into() };
        let material = match &self.installed {
            Installed::Present(bundle) => Ok(TlsCredentials::new(
                bundle.key().as_bytes().to_vec(),
                bundle.certificate().as_bytes().to_vec(),
                bundle.ca().as_bytes().to_vec(),
            )),
            _ => Err("nothing is installed".to_owned()),
        };
        let files = [
            "environment",
            "settings",
            etcd::plan::replaced::NOTE,
            pki::KEY,
            pki::CERTIFICATE,
            pki::CA,
            etcd::service::revoked::FILE,
        ];
        let files = files.map(|name| places.run.join(name));
        let local = match self.etcd {
            UnitState::Active => Local::Answers(LocalStatus {
                cluster: ETCD_CLUSTER,
                member: MEMBER,
                version: "3.5.30".into(),
                role: Role::Voter,
                leader: Some(MEMBER),
                term: 2,
                applied: 9,
                database_bytes: 0,
                in_use_bytes: 0,
                alarms: Vec::new(),
            }),
            _ => Local::Silent { why: "connection refused".into() },
        };
        let state = self.vrrpd_runs.map_or(ObservedState::Absent, |config_digest| {
            ObservedState::Present(Box::new(State {
                config_digest,
                updated: now(),
                fence: Fence::Lease,
                fence_problem: None,
                fence_restored: None,
                firewall: None,
                foreign: Vec::new(),
                fence_refreshes: 0,
                unhealthy_routers: Vec::new(),
                conflicts: Vec::new(),
                held_back: None,
                unhealthy: Vec::new(),
                routers: vec![self.router(desired)],
                unassigned: Counted::default(),
            }))
        });
        Observed {
            pki: pki::Observed {
                at: now(),
                dropped: self
                    .bundle
                    .then(|| Dropped {
                        origin: "/etc/quorate/drop/node.pem".into(),
                        attached: false,
                        key: pki::DroppedKey::None,
                        bundle: self.bundle_reads.clone().map_or(Ok(self.dropped.clone()), Err),
                    })
                    .into_iter()
                    .collect(),
                installed: self.installed.clone(),
                pinned: match &self.installed {
                    Installed::Present(bundle) => pki::Pinned::To(pki::bundle::fingerprint(bundle.ca()).unwrap()),
                    Installed::Absent | Installed::Broken(_) => pki::Pinned::Nothing,
                },
                place: "/var/lib/quorate/pki".into(),
                enrolment: self.enrolment.clone(),
                in_clear: Vec::new(),
                others: BTreeMap::new(),
            },
            api: None,
            api_shown: None,
            api_server: Default::default(),
            network: link::Observed::Links(vec![Link {
                name: "eth0".into(),
                alt_names: Vec::new(),
                mac: None,
                permanent_macs: Vec::new(),
                carrier: self.link,
                addresses: vec![IpNet::new(self.address, 24).unwrap()],
                gateways: Vec::new(),
            }]),
            vrrp: vip::Observed {
                config_file: self.file(&desired.paths().vrrpd_config()),
                unit: self.vrrpd.clone(),
                state,
            },
            sources: BTreeMap::new(),
            etcd: etcd::Observed {
                data: self.data.clone(),
                stamp: Some(Stamp { device: 1, inode: 2, modified_s: 3, modified_ns: self.touched }),
                room: Ok(()),
                measured: Some((
                    etcd::measure::Measured {
                        at: jiff::Timestamp::UNIX_EPOCH,
                        sync: None,
                        free_mib: None,
                        round_trip_us: BTreeMap::new(),
                    },
                    etcd::Recent::Yes,
                )),
                programs: Default::default(),
                fragmented: Default::default(),
                serving: Default::default(),
                roomy: Default::default(),
                largest_database: None,
                free_mib: None,
                is_last_server: false,
                parted: Default::default(),
                room_for_copy: None,
                defragmented_ago: None,
                running_quota: None,
                vanished: None,
                denied: None,
                disk_bytes: Some(1 << 40),
                database_bytes: None,
                damage: None,
                held: self.held.clone(),
                formers: self.formers.clone(),
                unit: self.etcd.clone(),
                material,
                files: files.into_iter().map(|path| (path.clone(), self.file(&path))).collect(),
                local,
                peers: BTreeMap::new(),
                view: self.view(desired),
                past: etcd::local::highwater::Seen::default(),
                versions: BTreeMap::new(),
                hashes: None,
                // A master that the manifest no longer names has had its time to leave by itself.
                watched: etcd::change::watch::Watched {
                    still: self.listed.iter().map(|listed| (listed.id, etcd::change::watch::LEAVE_WITHIN)).collect(),
                    ..etcd::change::watch::Watched::default()
                },
                recovery: None,
                replaced: None,
                conditions: self.listed.iter().map(|listed| (listed.id, Condition::Healthy)).collect(),
                places,
            },
            cluster: self.summary(),
            storage: Vec::new(),
            maintenance: None,
            stranger: None,
            migration: Ok(Default::default()),
        }
    }

    async fn execute(
        &mut self,
        desired: &Desired,
        action: &Action,
        _deadline: Instant,
        progress: &mut dyn FnMut(&str),
    ) -> Result<(), StepError> {
        let dead = || StepError::Failed {
            attempt: "the process was killed".into(),
            fault: Fault::Here,
            source: "SIGKILL".into(),
        };
        self.executed += 1;
        if self.death == Death::Before(self.executed) {
            return Err(dead());
        }
        if matches!(action, Action::Etcd(etcd::Action::FormCluster { .. })) && !self.peers_agree {
            progress("waiting for m2");
            return Err(StepError::Held { hold: Hold::Waiting, why: "m2 does not answer".into() });
        }
        self.effect(desired, action);
        if self.death == Death::After(self.executed) { Err(dead()) } else { Ok(()) }
    }

    fn new_input(&mut self) -> bool {
        self.dropped_meanwhile
    }
}

/// Returns master `number` as the member list has it.
pub(crate) fn listed(number: u8) -> Listed {
    let address = IpAddr::from([10, 20, 0, 10 + number]);
    Listed {
        id: MEMBER + u64::from(number) - 1,
        name: format!("m{number}"),
        peer_urls: vec![etcd::peer_url(address)],
        client_urls: vec![etcd::client_url(address)],
        role: Role::Voter,
    }
}

pub(crate) fn now() -> jiff::Timestamp {
    "2026-11-22T20:00:00Z".parse().unwrap()
}

/// The manifest that the host of these tests belongs to.
pub(crate) const EXAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../spec/examples/three-masters.yaml");

/// Returns an example with some of its text replaced.
pub(crate) fn manifest(path: &str, edits: &[(&str, &str)]) -> Verified<quorate_model::manifest::Manifest> {
    let mut text = std::fs::read_to_string(path).unwrap();
    for (old, new) in edits {
        assert!(text.contains(old), "{path} has no '{old}'");
        text = text.replace(old, new);
    }
    Verified::assumed(parse(path, text.as_bytes()).unwrap().manifest)
}

/// Returns what it asks of its first master.
pub fn desired(edits: &[(&str, &str)]) -> Desired {
    let manifest = manifest(EXAMPLE, edits);
    let me = manifest.get().voters[0].name.clone();
    Desired::new(manifest, &me, Paths::default()).unwrap()
}
