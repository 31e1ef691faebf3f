//! A database at its quota, and etcd's alarms.

use super::State;
use quorate_etcd::client::messages::{self, AlarmAction, Done, StatusResponse};
use quorate_etcd::client::rpc::{Request, Response};
use quorate_testkit::etcd::{Alarm, Error};
use std::collections::BTreeSet;

/// At least any quota.
const FULL_BYTES: i64 = 16 << 30;
/// The id in the alarm of a full database.
const FULL_MEMBER: u64 = 1;

#[derive(Debug, Default)]
pub(super) struct Database {
    /// Current keys fill it, so a compaction frees nothing.
    pub(super) has_data: bool,
    pub(super) has_history: bool,
    /// The machines whose file has yet to be defragmented.
    pub(super) full: BTreeSet<usize>,
    pub(super) alarm: bool,
    /// The machines that make room during this alarm. A master that returns may begin while another is at it.
    pub(super) compacted_by: BTreeSet<usize>,
}

impl Database {
    /// Returns the fields of a member's status that concern its size.
    pub(super) fn status(&self, at: usize) -> StatusResponse {
        StatusResponse {
            db_size: FULL_BYTES * i64::from(self.full.contains(&at)),
            db_size_in_use: FULL_BYTES * i64::from(self.has_history),
            ..Default::default()
        }
    }
}

impl State {
    /// Refuses a request that needs space during the alarm. Any full member that applies one raises the alarm.
    pub(super) fn check_quota(&mut self, request: &Request) -> Result<(), Error> {
        let puts = matches!(request, Request::Txn(txn) if txn.then.iter().any(|op| op.put.is_some()));
        if !puts && !matches!(request, Request::Put(_) | Request::LeaseGrant(_) | Request::Lock(_)) {
            return Ok(());
        }
        self.database.alarm |= self.database.full.iter().any(|at| self.votes(*at));
        if self.database.alarm { Err(Error::Refused("etcdserver: mvcc: database space exceeded")) } else { Ok(()) }
    }

    /// Returns the alarms that the member on `at` shows.
    pub(super) fn alarms(&self, at: usize) -> Vec<String> {
        let raised = self.etcd.shown(at).into_iter().flat_map(|(_, agreed)| &agreed.alarms);
        let raised = raised.map(|it| (it.member, if it.is_corrupt { "CORRUPT" } else { "NOSPACE" }));
        raised
            .chain(self.database.alarm.then_some((FULL_MEMBER, "NOSPACE")))
            .map(|(id, kind)| format!("memberID:{id} alarm:{kind}"))
            .collect()
    }

    /// Serves the requests that make room, and those that raise or lift a fence.
    pub(super) fn maintain(&mut self, at: usize, request: &Request) -> Result<Response, Error> {
        self.etcd.read(at)?;
        let database = &mut self.database;
        Ok(match request {
            Request::Compaction(_) => {
                database.has_history = database.has_data;
                Response::Compaction(Done {})
            }
            Request::Defragment(_) => {
                database.full.retain(|other| *other != at || database.has_history);
                Response::Defragment(Done {})
            }
            Request::Alarm(it) if it.member != FULL_MEMBER => {
                let alarm = Alarm { member: it.member, is_corrupt: it.alarm() == messages::Alarm::Corrupt };
                self.etcd.alarm(at, alarm, it.action() == AlarmAction::Activate)?;
                Response::Alarm(Done {})
            }
            Request::Alarm(_) => {
                database.alarm = false;
                database.compacted_by.clear();
                Response::Alarm(Done {})
            }
            _ => unreachable!("no simulated database is corrupt"),
        })
    }
}
