//! The ways in which a member begins, and what etcd refuses to begin with.

use super::{Change, Disk, Entry, Etcd, Id, Member, Process, State};
use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use std::collections::BTreeSet;
use std::rc::Rc;

/// The words of the environment of a start. Where there is data it counts for nothing (E14).
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Start {
    /// `existing`, without a list of members.
    Existing,
    /// `new`, with the first members by name.
    New { token: String, members: Vec<(String, String)> },
    /// `existing`, with the members by name.
    Join { members: Vec<(String, String)> },
}

/// Returns the first eight bytes of a SHA-1, as etcd makes its ids.
fn id(text: &[u8]) -> Id {
    let hash = digest(&SHA1_FOR_LEGACY_USE_ONLY, text);
    hash.as_ref()[..8].iter().fold(0, |id, byte| id << 8 | u64::from(*byte))
}

/// Returns the id of a member at `peer_url`: one of the first by the token, a later one by the second of its addition.
pub fn member_id(peer_url: &str, token: &str, added_s: Option<u64>) -> Id {
    id(format!("{peer_url}{token}{}", added_s.map(|second| second.to_string()).unwrap_or_default()).as_bytes())
}

/// Returns the id of the cluster that these members form.
pub fn cluster_id(members: impl IntoIterator<Item = Id>) -> Id {
    let members: BTreeSet<Id> = members.into_iter().collect();
    id(&members.iter().flat_map(|id| id.to_be_bytes()).collect::<Vec<u8>>())
}

impl Etcd {
    /// Starts a process on `host`.
    ///
    /// # Errors
    /// What etcd says before it ends.
    pub fn start(&mut self, host: usize, start: &Start) -> Result<(), String> {
        if self.runs(host) {
            return Ok(());
        }
        let disk = match (&self.hosts[host].disk, start) {
            (Some(disk), _) if disk.damaged => return Err("failed to recover from the write-ahead log".into()),
            (Some(disk), _) => disk.clone(),
            (None, Start::New { token, members }) => self.begin(host, token, members)?,
            (None, Start::Join { members }) => self.join(host, members)?,
            (None, Start::Existing) => return Err("couldn't find local name in the initial cluster".into()),
        };
        let mut process = Process { applied: 0, state: State::default(), ready: false, lead: None };
        process.catch_up(&disk);
        let host = &mut self.hosts[host];
        (host.disk, host.process, host.ended) = (Some(disk), Some(process), None);
        self.changed();
        Ok(())
    }

    /// Returns what `etcdutl snapshot restore` makes of the data of `from` on `host`: the only member of a new cluster,
    /// with every value and alarm that the old member had applied.
    pub fn restored(&self, host: usize, from: &Disk, token: &str) -> Disk {
        let own = &self.hosts[host];
        let (id, name) = (member_id(&own.peer_url, token, None), own.name.clone());
        let member = Member { id, name, peer_url: own.peer_url.clone(), client_url: None, learns: false };
        let State { values, alarms, .. } = from.agreed();
        let then = values.into_iter().map(|(key, value)| (key, Some(value))).collect();
        let changes = [Change::Add(member), Change::Write { when: Vec::new(), then }].into_iter();
        let changes = changes.chain(alarms.into_iter().map(|alarm| Change::Alarm(alarm, true)));
        let log: Vec<_> = changes.map(|change| Rc::new(Entry { term: 1, change })).collect();
        Disk { cluster: cluster_id([id]), member: id, term: 1, commit: log.len(), log, damaged: false }
    }

    /// Returns the member list that the first of `urls` shows which answers at all: etcd takes it for the truth (E3c).
    fn remote(&self, host: usize, urls: &BTreeSet<&str>) -> Option<(&Disk, &State)> {
        let answers = |url: &&str| {
            let other = (0..self.hosts.len()).find(|other| self.hosts[*other].peer_url == **url && *other != host)?;
            self.member(other).filter(|_| self.reach(host, other))
        };
        urls.iter().find_map(answers).map(|(disk, process)| (disk, &process.state))
    }

    fn begin(&self, host: usize, token: &str, members: &[(String, String)]) -> Result<Disk, String> {
        let own = &self.hosts[host];
        let first = members.iter().map(|(name, url)| Member {
            id: member_id(url, token, None),
            name: name.clone(),
            peer_url: url.clone(),
            client_url: None,
            learns: false,
        });
        let first: Vec<Member> = first.collect();
        let member = first.iter().find(|member| member.name == own.name).ok_or("it is none of the first members")?.id;
        let urls = members.iter().map(|(_, url)| url.as_str()).collect();
        let runs = |(_, state): &(&Disk, &State)| state.members.get(&member).is_some_and(|it| it.client_url.is_some());
        if self.remote(host, &urls).filter(runs).is_some() {
            return Err(format!("member {member:x} has already been bootstrapped"));
        }
        let log: Vec<_> = first.iter().map(|it| Rc::new(Entry { term: 1, change: Change::Add(it.clone()) })).collect();
        let cluster = cluster_id(first.iter().map(|member| member.id));
        Ok(Disk { cluster, member, term: 1, commit: log.len(), log, damaged: false })
    }

    fn join(&self, host: usize, members: &[(String, String)]) -> Result<Disk, String> {
        let urls: BTreeSet<&str> = members.iter().map(|(_, url)| url.as_str()).collect();
        let (disk, state) = self.remote(host, &urls).ok_or("cannot fetch cluster info from peer urls")?;
        let listed: BTreeSet<&str> = state.members.values().map(|member| member.peer_url.as_str()).collect();
        if listed != urls {
            return Err("error validating peerURLs: member count is unequal".into());
        }
        let own = state.members.values().find(|member| member.peer_url == self.hosts[host].peer_url);
        let member = own.ok_or("it is not listed")?.id;
        Ok(Disk { cluster: disk.cluster, member, term: 0, log: Vec::new(), commit: 0, damaged: false })
    }
}
