//! Seeded changes of the names, addresses and identities of living and dead masters. The hosts' plans carry out what
//! the workstation accepts, and a refused change works in the ways that its refusal names.

use super::*;
use crate::RecoverySeen;
use crate::marker::{Begun, Stage};
use quorate_model::manifest::earlier::Earlier;
use quorate_model::manifest::{Identity, Manifest, Master, Recovery, succession};
use quorate_model::quorum::quorum;
use quorate_testkit::chance::Chance;

/// A machine that is switched on.
struct Host {
    /// Its identity, its real address, and the name in its certificate.
    is: Master,
    held: MarkerState,
    /// The cluster and member id of its data.
    data: Option<(u64, u64)>,
    runs: bool,
    files: BTreeMap<std::path::PathBuf, ObservedFile>,
}

struct Site {
    manifest: Manifest,
    hosts: Vec<Host>,
    etcd: MemberList,
    chance: Chance,
}

fn master(number: u8) -> Master {
    let identity = Identity { serial: Some(format!("S{number}")), ..Identity::default() };
    Master { name: name(number), address: address(number), identity, interface: None, role: Default::default() }
}

fn blank(is: &Master) -> Host {
    Host { is: is.clone(), held: MarkerState::Nothing, data: None, runs: false, files: BTreeMap::new() }
}

impl Site {
    fn new(seed: u64, masters: u8) -> Self {
        let example =
            quorate_model::manifest::parse::parse("", include_bytes!("../../../../spec/examples/three-masters.yaml"));
        let manifest = Manifest {
            voters: (1..=masters).map(master).collect(),
            etcd: sealed(ETCD).phase,
            ..example.unwrap().manifest
        };
        let hosts = manifest.voters.iter().zip(1..).map(|(master, member)| Host {
            held: MarkerState::Marker(Marker::Formed { cluster: manifest.cluster_id.clone(), etcd: ETCD, member }),
            data: Some((ETCD, member)),
            ..blank(master)
        });
        let etcd = view((1..=masters).map(voter)).unwrap();
        let mut site = Self { hosts: hosts.collect(), manifest, etcd, chance: Chance::of(seed, 1) };
        site.settle();
        site
    }

    fn is_up(&self, entry: &Listed) -> bool {
        let serves = |host: &&Host| host.runs && host.data == Some((self.etcd.cluster, entry.id));
        self.hosts.iter().find(serves).is_some_and(|host| entry.peer_urls == [peer_url(host.is.address)])
    }

    fn has_quorum(&self) -> bool {
        let voters = || self.etcd.members.iter().filter(|entry| entry.role == Role::Voter);
        voters().filter(|entry| self.is_up(entry)).count() >= quorum(voters().count())
    }

    fn port(&self, address: IpAddr) -> PeerSeen {
        let data = self.hosts.iter().find(|host| host.runs && host.is.address == address).and_then(|host| host.data);
        data.map_or(PeerSeen::NotListening, |(cluster, _)| PeerSeen::Members {
            cluster,
            members: self.etcd.members.clone(),
        })
    }

    fn desired(&self, host: &Host) -> Desired {
        let me = self.manifest.voters.iter().find(|master| master.identity == host.is.identity).unwrap_or(&host.is);
        let desired = Desired::new(&self.manifest, me, Earlier::Clear);
        if me.address == host.is.address { desired } else { desired.keeping(&host.is.name, host.is.address, ETCD) }
    }

    fn plan(&self, host: &Host) -> Plan<Action> {
        let desired = self.desired(host);
        let entry = host.data.and_then(|(_, member)| self.etcd.member(member)).filter(|entry| self.is_up(entry));
        let local = match entry.map(|entry| (entry.id, answers(entry.role))) {
            Some((member, Local::Answers(status))) => {
                Local::Answers(LocalStatus { cluster: self.etcd.cluster, member, ..status })
            }
            _ => fresh().local,
        };
        let condition =
            |entry| if self.is_up(entry) { Condition::Healthy } else { Condition::Unhealthy { why: "down".into() } };
        let seen = Observed {
            data: if host.data.is_some() { DataDirectory::HasWal } else { DataDirectory::Empty },
            held: host.held.clone(),
            unit: if host.runs { UnitState::Active } else { UnitState::Inactive },
            files: host.files.clone(),
            local,
            peers: desired.peers().map(|(name, address)| (name.clone(), self.port(*address))).collect(),
            view: self.has_quorum().then(|| self.etcd.clone()),
            conditions: self.etcd.members.iter().map(|entry| (entry.id, condition(entry))).collect(),
            watched: Watched {
                still: self.etcd.members.iter().map(|entry| (entry.id, change::watch::LEAVE_WITHIN)).collect(),
                ..Watched::default()
            },
            recovery: Some(RecoverySeen {
                is_attended: false,
                hears_successor: false,
                is_refuted: false,
                now: jiff::Timestamp::UNIX_EPOCH,
                own_port: self.port(host.is.address),
            }),
            ..fresh()
        };
        plan(&desired, &seen)
    }

    fn execute(&mut self, at: usize, action: Action) {
        let Desired { me, address, cluster, .. } = self.desired(&self.hosts[at]);
        let added = Listed { id: self.chance.draw(), peer_urls: vec![peer_url(address)], ..unstarted(1) };
        let (host, members) = (&mut self.hosts[at], &mut self.etcd.members);
        match action {
            Action::Render { file } => drop(
                host.files.insert(file.path.clone(), ObservedFile::Present { digest: file.digest(), mode: file.mode }),
            ),
            Action::WriteMarker { marker } => host.held = MarkerState::Marker(marker),
            Action::ArchiveData { .. } => host.data = None,
            Action::Unit(unit) if unit.verb == systemd::Verb::Stop => host.runs = false,
            Action::Unit(_) => {
                if let MarkerState::Marker(Marker::Joining { etcd, member, .. }) = host.held {
                    host.data = Some((etcd, member));
                }
                if let Some(entry) =
                    members.iter_mut().find(|entry| entry.id == host.data.unwrap().1 && !entry.has_run())
                {
                    (entry.name, entry.client_urls) = (me.to_string(), vec![client_url(address)]);
                }
                (host.runs, host.is.name) = (true, me);
            }
            Action::Members(permit) => {
                match permit.wanted() {
                    Wanted::AddLearner { .. } => members.push(added),
                    Wanted::Promote { member, .. } => {
                        members.iter_mut().find(|it| it.id == *member).unwrap().role = Role::Voter
                    }
                    Wanted::RemoveMember { entry, .. } | Wanted::EvictLearner { entry, .. } => {
                        members.retain(|it| it.id != entry.id)
                    }
                }
                assert!(self.has_quorum(), "'{permit}' cost the quorum");
            }
            Action::RecordFormed { etcd, member, .. } => {
                host.held = MarkerState::Marker(Marker::Formed { cluster, etcd, member })
            }
            Action::Recovery(RecoveryStep::Affirm { lost, member, snapshot }) => {
                let begun = Begun { lost, member, nonce: round().nonce, snapshot, stage: Stage::Affirmed };
                host.held = MarkerState::Marker(Marker::Recovering { cluster, begun });
            }
            Action::Recovery(RecoveryStep::Restore { .. }) => {
                (host.data, self.etcd.cluster) = (Some((ETCD + 1, added.id)), ETCD + 1);
                *members = vec![Listed { role: Role::Voter, ..added }];
            }
            Action::Recovery(RecoveryStep::Record { etcd, member, begun }) => {
                host.held = MarkerState::Marker(Marker::Formed { cluster, etcd, member });
                self.etcd.recovered =
                    Some(crate::cluster::Recovered { nonce: begun.nonce, by: Some(me), given_up: vec![begun.lost] });
            }
            other => panic!("unexpected step: {other}"),
        }
    }

    /// Runs the hosts in a random order until none has a step left.
    fn settle(&mut self) {
        for _ in 0..200 {
            let mut order: Vec<_> = (0..self.hosts.len()).collect();
            order.sort_by_cached_key(|_| self.chance.draw());
            let mut plans = order.into_iter().map(|at| (at, self.plan(&self.hosts[at]).steps));
            let Some((at, steps)) = plans.find(|(_, steps)| !steps.is_empty()) else { return };
            steps.into_iter().for_each(|step| self.execute(at, step.action));
        }
        panic!("the plans do not settle");
    }

    /// Puts the next generation in force if the workstation accepts it.
    fn sign(&mut self, masters: &[Master], etcd: EtcdPhase) -> Result<(), String> {
        let generation = Generation(self.manifest.generation.0 + 1);
        let next = Manifest { generation, voters: masters.to_vec(), etcd, ..self.manifest.clone() };
        succession::follows(&self.manifest, &next).map(|()| self.manifest = next)
    }

    /// Gives each listed machine its address, installs the missing ones, and expects the manifest's members.
    fn carry_out(&mut self) {
        for master in &self.manifest.voters {
            self.hosts.retain(|host| host.is.identity == master.identity || host.is.address != master.address);
            match self.hosts.iter_mut().find(|host| host.is.identity == master.identity) {
                Some(host) => host.is.address = master.address,
                None => self.hosts.push(blank(master)),
            }
        }
        self.settle();
        for master in &self.manifest.voters {
            let host = self.hosts.iter().find(|host| host.is.identity == master.identity).unwrap();
            assert_eq!(self.plan(host), Plan::default(), "{}", master.name);
            assert!(self.etcd.members.iter().any(|entry| entry.name == master.name.as_str() && self.is_up(entry)));
        }
        assert_eq!(self.etcd.members.len(), self.manifest.voters.len());
    }
}

/// Changes the name, the address, the machine, or several of them.
fn changed(was: &Master, new: Master, chance: &mut Chance) -> Master {
    let fields = chance.within(1, 8);
    let pick = |bit: u64| if fields & bit == 0 { was.clone() } else { new.clone() };
    Master { name: pick(1).name, address: pick(2).address, ..pick(4) }
}

#[test]
fn hosts_carry_out_each_change_that_is_accepted_and_several_at_once_are_refused() {
    for seed in 0..150 {
        println!("seed {seed}");
        let (mut site, mut chance) = (Site::new(seed, if seed % 3 == 0 { 5 } else { 3 }), Chance::of(seed, 0));
        let first = site.manifest.clone();
        for number in 10..13 {
            let (mut masters, at) = (site.manifest.voters.clone(), chance.one_of(&[0, 1, 2]).unwrap());
            let (was, dies) = (masters[at].clone(), chance.once_in(2));
            masters[at] = changed(&was, master(number), &mut chance);
            site.hosts.retain(|host| !dies || host.is.identity != was.identity);
            site.sign(&masters, sealed(ETCD).phase).unwrap();
            if masters[at].address != was.address {
                // No host has the new address yet, as after a typing error.
                let before = site.etcd.members.clone();
                site.settle();
                assert!(dies || site.etcd.members == before, "a working voter was removed");
            }
            site.carry_out();
        }
        let at_once = Manifest { generation: Generation(2), ..site.manifest };
        let count = first.seats().iter().filter(|seat| !at_once.seats().contains(seat)).count();
        match succession::follows(&first, &at_once) {
            Ok(()) => assert!(count <= 1),
            Err(why) => assert!(why.contains(&format!("make it {count} manifests")), "{why}"),
        }
    }
}

#[test]
fn a_recovery_onto_any_masters_is_accepted_and_carried_out() {
    for seed in 0..100 {
        println!("seed {seed}");
        let (mut site, mut chance) = (Site::new(seed, if seed % 3 == 0 { 5 } else { 3 }), Chance::of(seed, 0));
        let renumber = |(was, number)| Master { address: address(number), ..changed(was, master(number), &mut chance) };
        let masters: Vec<_> = site.manifest.voters.iter().zip(10..).map(renumber).collect();
        site.hosts.retain(|host| masters.iter().any(|master| master.identity == host.is.identity));
        assert!(site.sign(&masters, sealed(ETCD).phase).unwrap_err().contains("'quorate help recovery'"));
        let survives = site.hosts.iter().any(|host| host.is.identity == masters[0].identity);
        let (from, snapshot) = (masters[0].name.clone(), (!survives).then(|| Digest::of(b"snapshot")));
        let order = Recovery {
            lost: ETCD,
            from,
            snapshot,
            backup: None,
            instead_of: None,
            discards: None,
            expires_at: jiff::Timestamp::MAX,
        };
        site.sign(&masters, EtcdPhase::Recovery(order)).unwrap();
        site.carry_out();
    }
}

#[test]
fn what_hosts_cannot_carry_out_is_refused_and_would_cost_no_vote() {
    let swapped =
        [(1, 2), (2, 1), (3, 3)].map(|(seat, machine)| Master { identity: master(machine).identity, ..master(seat) });
    let renamed = [master(1), Master { name: name(9), ..master(2) }];
    for masters in [&swapped[..], &renamed, &[master(9)]] {
        let mut site = Site::new(0, masters.len().try_into().unwrap());
        let before = site.etcd.members.clone();
        assert!(site.sign(masters, sealed(ETCD).phase).is_err(), "{masters:?}");
        site.manifest.voters = masters.to_vec();
        site.settle();
        assert_eq!(site.etcd.members, before);
    }
}
