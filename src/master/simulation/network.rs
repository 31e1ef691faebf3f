//! etcd's ports, served by the model. Other tasks run before each call and before its answer.

use super::seat::Seat;
use super::{State, manifests};
use async_trait::async_trait;
use hyper::body::Bytes;
use quorate_base::ident::NodeName;
use quorate_etcd::Role;
use quorate_etcd::client::messages::Done;
use quorate_etcd::client::metrics::Metrics;
use quorate_etcd::client::network::{Network, Reply};
use quorate_etcd::client::rpc::{Failure, Request, Response, Server};
use quorate_etcd::client::{Endpoint, messages as m};
use quorate_etcd::cluster::PeerSeen;
use quorate_etcd::cluster::list::Listed;
use quorate_etcd::genesis::protocol;
use quorate_testkit::etcd::{Error, Member, Value};
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::net::{IpAddr, SocketAddr};
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The model keeps no leases: the id of one has its seconds in these bits.
const SECONDS: i64 = 0xffff;
/// The key of the one lock that quorate uses.
pub(super) const LOCK: &str = "lock";

/// Returns an index of the model's log as one of etcd's, which has many more entries.
pub(super) fn entries(index: u64) -> u64 {
    index * 40
}

impl Seat {
    async fn reach(&self, name: &NodeName) -> Result<usize, String> {
        let at = self.world.with(|state| state.machine_of(name)).unwrap();
        if at != self.me {
            self.world.pause(self.me, 1, 10).await;
        }
        if self.world.with(|state| state.etcd.reach(self.me, at)) { Ok(at) } else { Err("no answer".into()) }
    }
}

#[async_trait(?Send)]
impl Network for Seat {
    async fn connect(&self, name: &NodeName, address: SocketAddr) -> Result<Endpoint, String> {
        if *name == manifests::name(self.me)
            && self.with(|machine| machine.work.own_port_closed || machine.work.expired)
        {
            return Err("no answer".into());
        }
        Ok(Endpoint::new(name, address, Link { from: self.clone(), at: self.reach(name).await? }))
    }

    async fn members(&self, name: &NodeName, _: IpAddr) -> PeerSeen {
        let listed = |member: &Member| {
            let m::Member { id, name, peer_urls, client_urls, is_learner } = message(member);
            Listed { id, name, peer_urls, client_urls, role: if is_learner { Role::Learner } else { Role::Voter } }
        };
        let at = self.reach(name).await;
        self.world.with(|state| match at.map(|at| state.etcd.shown(at)) {
            Err(why) => PeerSeen::Silent { why },
            Ok(None) => PeerSeen::NotListening,
            Ok(Some((cluster, it))) => {
                PeerSeen::Members { cluster, members: it.members.values().map(listed).collect() }
            }
        })
    }

    async fn revision(&self, _: &NodeName, _: IpAddr, _: u64) -> Option<i64> {
        unreachable!("no simulated site is renumbered")
    }

    async fn metrics(&self, _: &NodeName, _: IpAddr) -> Option<Metrics> {
        unreachable!("no simulated quota is raised")
    }

    async fn agent(&self, _: IpAddr, name: &NodeName, _: IpAddr, request: hyper::Request<Bytes>) -> Reply {
        let other = Seat::new(self.world.clone(), self.reach(name).await?);
        let desired = other.with(|machine| machine.agent.clone()).ok_or("connection refused")?;
        Ok(protocol::answer(&desired, &other, &manifests::name(self.me), &request))
    }
}

/// A connection to the member on machine `at`.
struct Link {
    from: Seat,
    at: usize,
}

#[async_trait(?Send)]
impl Server for Link {
    async fn call(&self, request: Request, deadline: Duration) -> Result<Response, Failure> {
        let (world, me, until) = (&self.from.world, self.from.me, Instant::now() + deadline);
        let serve = |state: &mut State| state.serve(me, self.at, &request);
        let answer = match &request {
            Request::Range(_) | Request::Status(_) | Request::MemberList(_) | Request::LeaseGrant(_) => {
                world.delay(me, 1, 3).await;
                world.with(serve)
            }
            Request::LeaseRevoke(_)
                if world.is_lost() || world.with(|state| std::mem::take(&mut state.loses_revocation)) =>
            {
                world.with(|state| state.judge_call(me, &request));
                Err(Error::TimedOut)
            }
            // No plan depends on these, so they wake no other run.
            Request::Put(_) | Request::Lock(_) | Request::LeaseRevoke(_) => loop {
                world.pause(me, 1, 20).await;
                match world.with(serve) {
                    Err(Error::Refused(LOCK)) if Instant::now() < until => world.delay(me, 400, 600).await,
                    answer => break answer,
                }
            },
            _ => {
                world.pause(me, 1, 20).await;
                let answer = world.change(serve);
                world.pause(me, 1, 20).await;
                if world.is_lost() { Err(Error::TimedOut) } else { answer }
            }
        };
        match answer {
            Ok(response) => Ok(response),
            Err(Error::TimedOut | Error::Refused(LOCK)) => {
                sleep_until(until).await;
                Err(Failure::TimedOut)
            }
            Err(Error::Unreachable) => Err(Failure::Unreachable("connection refused".into())),
            Err(Error::Refused(why)) => Err(Failure::Refused(why.into())),
        }
    }
}

impl State {
    fn serve(&mut self, me: usize, at: usize, request: &Request) -> Result<Response, Error> {
        if !self.etcd.reach(me, at) {
            return Err(Error::TimedOut);
        }
        self.judge_call(me, request);
        let said = self.etcd.status(at)?;
        self.check_quota(request)?;
        let revisions = 1000 * i64::from(self.database.has_history);
        let header = Some(m::ResponseHeader { cluster_id: said.cluster, member_id: said.member, revision: revisions });
        let lock = |lease: i64, value: Option<Value>| vec![(LOCK.into(), value.clone()), (lease.to_string(), value)];
        let response = match request {
            Request::Status(_) => Response::Status(m::StatusResponse {
                header,
                version: "3.5.30".into(),
                leader: said.leader.unwrap_or_default(),
                raft_term: said.term,
                raft_applied_index: entries(said.applied),
                is_learner: said.learns,
                errors: self.alarms(at),
                ..self.database.status(at)
            }),
            Request::MemberList(_) => {
                let members = self.etcd.shown(at).unwrap().1.members.values().map(message).collect();
                Response::MemberList(m::MemberListResponse { header, members })
            }
            Request::Range(read) => {
                let agreed = if read.serializable { self.etcd.shown(at).unwrap().1 } else { self.etcd.read(at)? };
                let end = match read.range_end[..] {
                    [] => text(&read.key) + "\0",
                    [0] => char::MAX.to_string(),
                    _ => text(&read.range_end),
                };
                let kvs = agreed.values.range(text(&read.key)..end).map(|(key, Value { text, .. })| m::KeyValue {
                    key: key.clone().into(),
                    mod_revision: revision(Some(text)),
                    value: text.clone().into(),
                });
                Response::Range(m::RangeResponse { kvs: kvs.collect(), count: 0 })
            }
            // Without its lease: a quiet world skips the runs that would renew a notice.
            Request::Put(one) => {
                self.etcd.write(at, Vec::new(), vec![put(one, None)]).map(|_| Response::Put(Done {}))?
            }
            Request::Txn(txn) => Response::Txn(m::TxnResponse { succeeded: self.transact(at, txn)? }),
            Request::LeaseGrant(lease) => Response::LeaseGrant(m::LeaseGrantResponse {
                id: self.chance.draw().cast_signed() & !SECONDS | lease.ttl,
            }),
            Request::Lock(m::LockRequest { lease, .. }) => {
                let value = Some(Value { text: String::new(), lease: leased(*lease, self.etcd.now) });
                if !self.etcd.write(at, vec![(LOCK.into(), None)], lock(*lease, value))? {
                    return Err(Error::Refused(LOCK));
                }
                Response::Lock(m::LockResponse { key: lease.to_string().into() })
            }
            Request::LeaseRevoke(m::LeaseRevokeRequest { id }) => {
                self.etcd.write(at, vec![(id.to_string(), Some(String::new()))], lock(*id, None))?;
                Response::LeaseRevoke(Done {})
            }
            Request::MemberAdd(new) => {
                self.etcd.add(at, &new.peer_urls[0], new.is_learner, self.second(at))?;
                Response::MemberAdd(Done {})
            }
            Request::MemberRemove(it) => {
                self.etcd.remove_member(at, it.id).map(|()| Response::MemberRemove(Done {}))?
            }
            Request::MemberPromote(it) => self.etcd.promote(at, it.id).map(|()| Response::MemberPromote(Done {}))?,
            Request::MoveLeader(it) => self.etcd.move_leader(at, it.to).map(|()| Response::MoveLeader(Done {}))?,
            _ => self.maintain(at, request)?,
        };
        self.judge_answer(me, &response);
        Ok(response)
    }

    fn transact(&mut self, at: usize, txn: &m::TxnRequest) -> Result<bool, Error> {
        let (agreed, mut when) = (self.etcd.read(at)?, Vec::new());
        for compare in &txn.when {
            let found = agreed.values.get(&text(&compare.key)).map(|value| &value.text);
            let holds = match (&compare.value, compare.mod_revision) {
                (Some(value), _) => found == Some(&text(value)),
                (_, Some(read)) => revision(found) == read,
                _ => found.is_some() == (*compare == m::Compare::present(&compare.key)),
            };
            if !holds {
                return Ok(false);
            }
            when.push((text(&compare.key), found.cloned()));
        }
        let now = self.etcd.now;
        let put = |request: &m::PutRequest| put(request, leased(request.lease, now));
        let change =
            |op: &m::RequestOp| op.put.as_ref().map(put).or_else(|| Some((text(&op.delete.as_ref()?.key), None)));
        self.etcd.write(at, when, txn.then.iter().filter_map(change).collect())
    }
}

fn leased(id: i64, now: u64) -> Option<(u64, u64)> {
    (id != 0).then_some((now, 1000 * (id & SECONDS).unsigned_abs()))
}

fn put(request: &m::PutRequest, lease: Option<(u64, u64)>) -> (String, Option<Value>) {
    (text(&request.key), Some(Value { text: text(&request.value), lease }))
}

/// Stands in for a key's revision. A counter would make equal states differ in the exhaustive search.
fn revision(value: Option<&String>) -> i64 {
    value.map_or(0, |text| BuildHasherDefault::<DefaultHasher>::default().hash_one(text).cast_signed())
}

fn text(bytes: &[u8]) -> String {
    std::str::from_utf8(bytes).unwrap().to_owned()
}

fn message(member: &Member) -> m::Member {
    let Member { id, name, peer_url, client_url, learns } = member.clone();
    m::Member { id, name, peer_urls: vec![peer_url], client_urls: client_url.into_iter().collect(), is_learner: learns }
}
