//! Elections and replication.

use super::{Change, Disk, End, Entry, Etcd, Id, Lead, Process};
use std::rc::Rc;

/// Rounds until nothing moves any more; each needs a new fact, and there are few.
const MOST_ROUNDS: usize = 64;

impl Process {
    /// Applies what is committed.
    pub(super) fn catch_up(&mut self, disk: &Disk) {
        for entry in &disk.log[self.applied.min(disk.commit)..disk.commit] {
            self.state.apply(&entry.change);
        }
        self.applied = self.applied.max(disk.commit);
    }
}

fn last_term(disk: &Disk) -> u64 {
    disk.log.last().map_or(0, |entry| entry.term)
}

impl Etcd {
    /// Lets everything happen that happens within a second: elections, replication, ends of removed members.
    pub fn settle(&mut self) {
        for _ in 0..MOST_ROUNDS {
            let moved =
                [self.remove(), self.step_down(), self.elect(), self.replicate(), self.publish(), self.expire()];
            if !moved.contains(&true) {
                return;
            }
        }
        panic!("the model of etcd does not come to rest: {self:#?}");
    }

    /// Returns the running host that has member `id` of `cluster`, as `from` reaches it.
    fn at(&self, from: usize, cluster: Id, id: Id) -> Option<usize> {
        (0..self.hosts.len()).find(|host| {
            let is = |(disk, _): (&Disk, &Process)| (disk.cluster, disk.member) == (cluster, id);
            self.member(*host).is_some_and(is) && self.reach(from, *host)
        })
    }

    /// Returns how many voters the member on `host` knows, and those of them that it reaches.
    fn voters(&self, host: usize) -> (usize, Vec<usize>) {
        let Some((disk, process)) = self.member(host) else { return (0, Vec::new()) };
        let voters: Vec<Id> = process.state.voters().map(|member| member.id).collect();
        let reached = voters.iter().filter_map(|id| self.at(host, disk.cluster, *id)).collect();
        (voters.len(), reached)
    }

    fn leads(&self, host: usize) -> bool {
        let Some((disk, process)) = self.member(host) else { return false };
        let (all, reached) = self.voters(host);
        let newer = |other: &usize| self.member(*other).is_some_and(|(other, _)| other.term > disk.term);
        process.lead.is_some() && reached.len() > all / 2 && !reached.iter().any(newer)
    }

    /// Returns the leader that the member on `host` follows, itself included.
    pub fn leader(&self, host: usize) -> Option<usize> {
        let (disk, _) = self.member(host)?;
        (0..self.hosts.len()).find(|other| {
            let knows = |(led, process): (&Disk, &Process)| {
                led.cluster == disk.cluster && process.state.members.contains_key(&disk.member)
            };
            self.reach(host, *other) && self.member(*other).is_some_and(knows) && self.leads(*other)
        })
    }

    /// Ends each member that was removed, once one that knows so can tell it (E16).
    fn remove(&mut self) -> bool {
        let is_removed = |host: &usize| {
            let Some((disk, _)) = self.member(*host) else { return false };
            let knows = |other: usize| {
                self.reach(*host, other)
                    && self.member(other).is_some_and(|(known, process)| {
                        known.cluster == disk.cluster && process.state.removed.contains(&disk.member)
                    })
            };
            (0..self.hosts.len()).any(knows)
        };
        let removed: Vec<usize> = (0..self.hosts.len()).filter(is_removed).collect();
        for host in &removed {
            self.end(*host, End::Removed { served: self.serves(*host) });
        }
        !removed.is_empty()
    }

    fn end(&mut self, host: usize, end: End) {
        self.hosts[host].process = None;
        self.hosts[host].ended = Some(end);
    }

    fn step_down(&mut self) -> bool {
        let led = |host: &usize| self.member(*host).is_some_and(|(_, process)| process.lead.is_some());
        let over: Vec<usize> = (0..self.hosts.len()).filter(led).filter(|host| !self.leads(*host)).collect();
        for host in &over {
            if let Some(process) = &mut self.hosts[*host].process {
                process.lead = None;
            }
        }
        !over.is_empty()
    }

    /// Elects whoever has a log that a majority of its voters finds good enough. One that follows a leader gives no
    /// vote (`--pre-vote`).
    fn elect(&mut self) -> bool {
        let count = self.hosts.len();
        for turn in 0..count {
            // Not always the first: who is fastest is chance.
            let host = (turn + usize::try_from(self.now).unwrap_or_default()) % count;
            let Some((disk, process)) = self.member(host) else { continue };
            let votes_itself = process.state.members.get(&disk.member).is_some_and(|member| !member.learns);
            if !votes_itself || self.leader(host).is_some() {
                continue;
            }
            let (all, reached) = self.voters(host);
            let grants = |voter: &usize| {
                let up_to_date = |(other, process): (&Disk, &Process)| {
                    (last_term(disk), disk.log.len()) >= (last_term(other), other.log.len())
                        && !process.state.removed.contains(&disk.member)
                };
                *voter == host || (self.member(*voter).is_some_and(up_to_date) && self.leader(*voter).is_none())
            };
            let granted: Vec<usize> = reached.into_iter().filter(grants).collect();
            if granted.len() > all / 2 {
                self.crown(host, &granted);
                return true;
            }
        }
        false
    }

    fn crown(&mut self, host: usize, granted: &[usize]) {
        self.stalled.remove(&host);
        self.led_since = self.now;
        let terms = granted.iter().filter_map(|voter| Some(self.hosts[*voter].disk.as_ref()?.term));
        let term = terms.max().unwrap_or_default() + 1;
        for voter in granted {
            if let Some(disk) = &mut self.hosts[*voter].disk {
                disk.term = term;
            }
        }
        if let Some(process) = &mut self.hosts[host].process {
            process.lead = Some(Lead::default());
        }
        self.append(host, Change::Begin);
    }

    /// Hands leadership over, once the successor has the whole log. Returns whether it could.
    pub(super) fn hand_over(&mut self, leader: usize, to: Id) -> bool {
        self.send(leader, true);
        let Some((disk, _)) = self.member(leader) else { return false };
        let (cluster, last) = (disk.cluster, disk.log.len());
        let Some(next) = self.at(leader, cluster, to) else { return false };
        let (all, reached) = self.voters(next);
        if reached.len() <= all / 2 || self.member(next).is_none_or(|(disk, _)| disk.log.len() != last) {
            return false;
        }
        if let Some(process) = &mut self.hosts[leader].process {
            process.lead = None;
        }
        self.crown(next, &reached);
        self.settle();
        true
    }

    /// Writes an entry into the log of a leader; what becomes of it is decided by [`Etcd::replicate`].
    pub(super) fn append(&mut self, leader: usize, change: Change) {
        if let Some(disk) = &mut self.hosts[leader].disk {
            disk.log.push(Rc::new(Entry { term: disk.term, change }));
        }
    }

    pub(super) fn replicate(&mut self) -> bool {
        let leaders: Vec<usize> = (0..self.hosts.len()).filter(|host| self.leads(*host)).collect();
        // A slow voter is waited for when there is no majority without it.
        leaders.into_iter().fold(false, |moved, leader| {
            let first = self.send(leader, false);
            let is_behind = self.hosts[leader].disk.as_ref().is_some_and(|disk| disk.commit < disk.log.len());
            moved | first | (is_behind && self.send(leader, true))
        })
    }

    pub(super) fn send(&mut self, leader: usize, to_slow: bool) -> bool {
        let Some((disk, process)) = self.member(leader) else { return false };
        let (disk, mut moved) = (disk.clone(), false);
        let members: Vec<(Id, bool)> = process.state.members.values().map(|it| (it.id, it.learns)).collect();
        let known = process.lead.as_ref().map(|lead| lead.matched.clone()).unwrap_or_default();
        let mut has = known.clone();
        for (id, learns) in members.iter().filter(|(id, _)| *id != disk.member) {
            let Some(follower) = self.at(leader, disk.cluster, *id) else { continue };
            if self.stalled.contains(&follower) || (self.slow.contains(&follower) && (*learns || !to_slow)) {
                continue;
            }
            let known = known.get(id).copied().unwrap_or_default();
            match self.take_over(follower, &disk, known) {
                Ok(changed) => {
                    moved |= changed;
                    has.insert(*id, disk.log.len());
                }
                Err(end) => {
                    self.end(follower, end);
                    moved = true;
                }
            }
        }
        has.insert(disk.member, disk.log.len());
        let mut reached: Vec<usize> =
            members.iter().filter(|(_, learns)| !learns).map(|(id, _)| has.get(id).copied().unwrap_or(0)).collect();
        reached.sort_unstable_by(|one, other| other.cmp(one));
        let agreed = reached.get(members.iter().filter(|(_, learns)| !learns).count() / 2).copied().unwrap_or(0);
        // Only an entry of its own term makes those before it count (Raft §5.4.2).
        let commits = agreed > disk.commit && disk.log[agreed - 1].term == disk.term;
        let super::Host { disk: Some(own), process: Some(process), .. } = &mut self.hosts[leader] else { return moved };
        if let Some(lead) = &mut process.lead {
            lead.matched = has;
        }
        if commits {
            own.commit = agreed;
            process.catch_up(own);
        }
        moved | commits
    }

    /// Has a follower take over the leader's log. `known` is up to where the leader remembers it to have been.
    fn take_over(&mut self, follower: usize, leader: &Disk, known: usize) -> Result<bool, End> {
        let super::Host { disk: Some(own), process: Some(process), .. } = &mut self.hosts[follower] else {
            return Ok(false);
        };
        // "tocommit is out of range": its data was wiped, and the leader counts on it (E5).
        if known.min(leader.commit) > own.log.len() {
            return Err(End::Panicked);
        }
        let mut common = own.log.len().min(leader.log.len());
        while common > 0 && own.log[common - 1].term != leader.log[common - 1].term {
            common -= 1;
        }
        if common < own.commit {
            return Err(End::Panicked);
        }
        let commit = leader.commit.max(own.commit);
        let changed =
            (own.log.len(), common, own.term, own.commit) != (leader.log.len(), leader.log.len(), leader.term, commit);
        own.log.truncate(common);
        own.log.extend(leader.log[common..].iter().cloned());
        (own.term, own.commit) = (leader.term, commit);
        process.catch_up(own);
        Ok(changed)
    }

    /// Puts name and URL of each member that follows a leader into the list, and has it serve clients from then on.
    fn publish(&mut self) -> bool {
        for host in 0..self.hosts.len() {
            let Some(leader) = self.leader(host).filter(|_| !self.serves(host)) else { continue };
            let Some((disk, process)) = self.member(host) else { continue };
            let (id, name, client_url) =
                (disk.member, self.hosts[host].name.clone(), self.hosts[host].client_url.clone());
            let Some(listed) = process.state.members.get(&id) else { continue };
            if (&listed.name, listed.client_url.as_ref()) == (&name, Some(&client_url)) {
                if let Some(process) = &mut self.hosts[host].process {
                    process.ready = true;
                }
                return true;
            }
            if self.slow.contains(&host) && listed.learns {
                continue;
            }
            let asked = self.member(leader).and_then(|(_, led)| led.state.members.get(&id)?.client_url.clone());
            let commits = self.member(leader).is_some_and(|(disk, _)| disk.commit == disk.log.len());
            if commits && asked.as_ref() != Some(&client_url) {
                self.append(leader, Change::Publish { id, name, client_url });
                return true;
            }
        }
        false
    }

    /// Drops what no lease holds any longer.
    fn expire(&mut self) -> bool {
        let (mut moved, now) = (false, self.now);
        for leader in (0..self.hosts.len()).filter(|host| self.leads(*host)).collect::<Vec<_>>() {
            let Some((disk, process)) = self.member(leader) else { continue };
            let is_over =
                |value: &super::Value| value.lease.is_some_and(|(start, ms)| start.max(self.led_since) + ms <= now);
            let over = process.state.values.iter().filter(|(_, value)| is_over(value));
            let then: Vec<_> = over.map(|(key, _)| (key.clone(), None)).collect();
            if !then.is_empty() && !process.state.is_corrupt() && disk.commit == disk.log.len() {
                self.append(leader, Change::Write { when: Vec::new(), then });
                moved = true;
            }
        }
        moved
    }
}
