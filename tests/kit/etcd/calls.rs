//! The answers that a client hears. The texts are etcd's own, and quorate reads some of them.

use super::{Alarm, Change, Etcd, Id, Member, State, Value, member_id};

/// The links have to be the same for so long before etcd adds a member (`HealthInterval`).
const HEALTH_MS: u64 = 5000;

/// The reason why a call gave no result.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Error {
    /// Nothing serves clients there.
    Unreachable,
    /// No answer: the change may come true later, or never.
    TimedOut,
    /// etcd said no.
    Refused(&'static str),
}

/// The words of a member about itself.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Status {
    pub cluster: Id,
    pub member: Id,
    pub learns: bool,
    pub leader: Option<Id>,
    pub term: u64,
    pub applied: u64,
}

impl Etcd {
    /// Returns what the member on `host` says of itself, without quorum.
    ///
    /// # Errors
    /// It does not serve.
    pub fn status(&self, host: usize) -> Result<Status, Error> {
        let (disk, process) = self.member(host).filter(|_| self.serves(host)).ok_or(Error::Unreachable)?;
        Ok(Status {
            cluster: disk.cluster,
            member: disk.member,
            learns: process.state.members.get(&disk.member).is_some_and(|member| member.learns),
            leader: self.leader(host).and_then(|leader| Some(self.hosts[leader].disk.as_ref()?.member)),
            term: disk.term,
            applied: process.applied as u64,
        })
    }

    /// Returns the cluster and the list that the peer port shows, possibly stale; none when nothing listens.
    pub fn shown(&self, host: usize) -> Option<(Id, &State)> {
        self.member(host).map(|(disk, process)| (disk.cluster, &process.state))
    }

    /// Returns what the members agree on, by a linearizable read at `host`.
    ///
    /// # Errors
    /// No quorum, no service, or a learner.
    pub fn read(&mut self, host: usize) -> Result<&State, Error> {
        self.lead(host)?;
        self.member(host).map(|(_, process)| &process.state).ok_or(Error::Unreachable)
    }

    /// Returns the leader of a request at `host`; everything that can be committed is by then.
    fn lead(&mut self, host: usize) -> Result<usize, Error> {
        if !self.serves(host) {
            return Err(Error::Unreachable);
        }
        if self.status(host)?.learns {
            return Err(Error::Refused("etcdserver: rpc not supported for learner"));
        }
        self.settle();
        let leader = self.leader(host).ok_or(Error::TimedOut)?;
        // A read waits until this member has applied what was committed, however slow its disk is; the second time it
        // hears what is committed by now.
        self.send(leader, true);
        self.send(leader, true);
        let commit = |host| self.member(host).map(|(disk, _)| disk.commit);
        if commit(host) < commit(leader) { Err(Error::TimedOut) } else { Ok(leader) }
    }

    /// Puts values, or removes them, where all conditions hold. Returns whether they did.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn write(
        &mut self,
        host: usize,
        when: Vec<(String, Option<String>)>,
        then: Vec<(String, Option<Value>)>,
    ) -> Result<bool, Error> {
        let leader = self.lead(host)?;
        let state = self.agreed(leader)?;
        if state.is_corrupt() {
            return Err(Error::Refused("etcdserver: corrupt cluster"));
        }
        if !state.alarms.is_empty() && then.iter().any(|(_, value)| value.is_some()) {
            return Err(Error::Refused("etcdserver: mvcc: database space exceeded"));
        }
        let holds = self.member(leader).is_some_and(|(_, process)| process.state.holds(&when));
        if holds {
            self.propose(leader, Change::Write { when, then })?;
        }
        Ok(holds)
    }

    /// Raises an alarm, or with false, clears it.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn alarm(&mut self, host: usize, alarm: Alarm, is_raised: bool) -> Result<(), Error> {
        let leader = self.lead(host)?;
        self.propose(leader, Change::Alarm(alarm, is_raised))
    }

    fn propose(&mut self, leader: usize, change: Change) -> Result<(), Error> {
        self.append(leader, change);
        let index = self.hosts[leader].disk.as_ref().map_or(0, |disk| disk.log.len());
        self.settle();
        let is_committed = self.hosts[leader].disk.as_ref().is_some_and(|disk| disk.commit >= index);
        if is_committed { Ok(()) } else { Err(Error::TimedOut) }
    }

    fn agreed(&self, leader: usize) -> Result<&State, Error> {
        self.member(leader).map(|(_, process)| &process.state).ok_or(Error::TimedOut)
    }

    /// Adds a member. `now_s` is the time by which etcd makes its id.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn add(&mut self, host: usize, peer_url: &str, learns: bool, now_s: u64) -> Result<Id, Error> {
        let leader = self.lead(host)?;
        let state = self.agreed(leader)?;
        let (started, voters) = (started(state.voters()), state.voters().count());
        // From one to two it lets through what it would refuse later (E7).
        if !learns && voters > 1 && started < voters.div_ceil(2) + 1 {
            return Err(Error::Refused("etcdserver: re-configuration failed due to not enough started members"));
        }
        if self.connected(leader) < state.voters().count() || self.now < self.steady_since + HEALTH_MS {
            return Err(Error::Refused("etcdserver: unhealthy cluster"));
        }
        if state.members.values().any(|member| member.peer_url == peer_url) {
            return Err(Error::Refused("etcdserver: Peer URLs already exists"));
        }
        if learns && state.members.values().any(|member| member.learns) {
            return Err(Error::Refused("etcdserver: too many learner members in cluster"));
        }
        let id = member_id(peer_url, "", Some(now_s));
        let member = Member { id, name: String::new(), peer_url: peer_url.to_owned(), client_url: None, learns };
        self.propose(leader, Change::Add(member)).map(|()| id)
    }

    /// Returns how many voters the leader reaches, itself included.
    fn connected(&self, leader: usize) -> usize {
        let Ok(state) = self.agreed(leader) else { return 0 };
        let answers = |member: &&Member| {
            let at = |host: &usize| {
                self.reach(leader, *host)
                    && self.member(*host).is_some_and(|(disk, _)| disk.member == member.id && !disk.damaged)
            };
            (0..self.hosts.len()).any(|host| at(&host))
        };
        state.voters().filter(answers).count()
    }

    /// Removes a member.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn remove_member(&mut self, host: usize, id: Id) -> Result<(), Error> {
        let leader = self.lead(host)?;
        let state = self.agreed(leader)?;
        let member = state.members.get(&id).ok_or(Error::Refused("etcdserver: member not found"))?;
        let voters = state.voters().count();
        if !member.learns {
            if started(state.voters().filter(|other| other.id != id)) < (voters - 1) / 2 + 1 {
                return Err(Error::Refused("etcdserver: re-configuration failed due to not enough started members"));
            }
            let cluster = self.member(leader).map_or(0, |(disk, _)| disk.cluster);
            let lives = (0..self.hosts.len()).any(|other| {
                self.reach(leader, other)
                    && self.member(other).is_some_and(|(disk, _)| (disk.cluster, disk.member) == (cluster, id))
            });
            if lives && self.connected(leader) - 1 < 1 + (voters - 1) / 2 {
                return Err(Error::Refused("etcdserver: unhealthy cluster"));
            }
        }
        self.propose(leader, Change::Remove(id))
    }

    /// Gives a learner its vote.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn promote(&mut self, host: usize, id: Id) -> Result<(), Error> {
        let leader = self.lead(host)?;
        let (disk, process) = self.member(leader).ok_or(Error::TimedOut)?;
        let member = process.state.members.get(&id).ok_or(Error::Refused("etcdserver: member not found"))?;
        let matched = process.lead.as_ref().and_then(|lead| lead.matched.get(&id)).copied().unwrap_or(0);
        if matched * 10 < disk.log.len() * 9 {
            return Err(Error::Refused("etcdserver: can only promote a learner member which is in sync with leader"));
        }
        if !member.learns {
            return Err(Error::Refused("etcdserver: can only promote a learner member"));
        }
        self.propose(leader, Change::Promote(id))
    }

    /// Hands leadership to member `to`. Only the leader's own endpoint does this.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn move_leader(&mut self, host: usize, to: Id) -> Result<(), Error> {
        if self.lead(host)? != host {
            return Err(Error::Refused("etcdserver: not leader"));
        }
        if self.hand_over(host, to) { Ok(()) } else { Err(Error::TimedOut) }
    }
}

/// To etcd a member has started when it has a name: the first ones have theirs before they ever ran (E15).
fn started<'a>(members: impl Iterator<Item = &'a Member>) -> usize {
    members.filter(|member| !member.name.is_empty()).count()
}
