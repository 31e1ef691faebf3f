//! A database at its quota, and etcd's NOSPACE alarm.

use super::State;
use quorate_etcd::client::messages::{Done, StatusResponse};
use quorate_etcd::client::rpc::{Request, Response};
use quorate_testkit::etcd::Error;
use std::collections::BTreeSet;

/// At least any quota.
const FULL_BYTES: i64 = 16 << 30;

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
            errors: self.alarm.then(|| "memberID:1 alarm:NOSPACE".to_owned()).into_iter().collect(),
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

    /// Serves the requests that make room.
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
            Request::Alarm(_) => {
                database.alarm = false;
                database.compacted_by.clear();
                Response::Alarm(Done {})
            }
            _ => unreachable!("no simulated database is corrupt"),
        })
    }
}
