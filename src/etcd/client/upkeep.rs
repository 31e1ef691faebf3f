//! The calls that looking after a member needs: hashes, keys without their values, defragmentation, compaction, alarms.

use super::messages::{
    Alarm, AlarmAction, AlarmRequest, AuthenticateRequest, CompactionRequest, DefragmentRequest, HashKvRequest,
    KeyValue, RangeRequest, StatusRequest,
};
use super::rpc::Request;
use super::{ClientError, Endpoint, READ_DEADLINE, WRITE_DEADLINE};
use crate::cluster::compare::Hash;
use quorate_base::sanitize;
use std::time::Duration;

const VALUES_AT_ONCE: i64 = 64;
/// For hashing a whole database: some seconds for each gibibyte.
const HASH_DEADLINE: Duration = Duration::from_secs(60);
/// For writing a database anew; the member answers nothing else meanwhile. 16 GiB at 70 MB/s.
pub const DEFRAGMENT_DEADLINE: Duration = Duration::from_secs(240);
/// For dropping a history from the disk.
const COMPACT_DEADLINE: Duration = Duration::from_secs(120);

/// Keys without values.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Keys {
    /// The number of all matching keys.
    pub count: u64,
    /// The first of them, in order; bytes that are no text are made visible.
    pub first: Vec<String>,
}

impl Endpoint {
    /// Returns the newest revision that this member has.
    ///
    /// # Errors
    /// No answer.
    pub async fn revision(&self) -> Result<i64, ClientError> {
        let status = self.ask("status", READ_DEADLINE, StatusRequest {}).await?;
        let header = status.header.ok_or(ClientError::Incomplete { call: "status", address: self.address })?;
        Ok(header.revision)
    }

    /// Returns the hash of its keys at `revision`.
    ///
    /// # Errors
    /// It has not come so far, has given that history up, or does not answer.
    pub async fn hash_at(&self, revision: i64) -> Result<Hash, ClientError> {
        let found = self.ask("hash", HASH_DEADLINE, HashKvRequest { revision }).await?;
        Ok(Hash { hash: found.hash, compacted: found.compact_revision })
    }

    /// Returns the revision of this member's last compaction, if it had one. etcd names it only to a watcher, so this
    /// searches for the oldest revision that can be read.
    ///
    /// # Errors
    /// No answer.
    pub async fn compacted(&self) -> Result<Option<i64>, ClientError> {
        let (mut gone, mut readable) = (0_i64, self.revision().await?);
        while readable - gone > 1 {
            let revision = gone.midpoint(readable);
            let read = RangeRequest { revision, count_only: true, ..RangeRequest::key("/").locally() };
            match self.ask("keys", READ_DEADLINE, read).await {
                Ok(_) => readable = revision,
                Err(error) if error.says("has been compacted") => gone = revision,
                Err(error) => return Err(error),
            }
        }
        Ok((gone > 0).then_some(readable))
    }

    /// Returns the keys that begin with `prefix`, at most `most` of them, as this member has them.
    ///
    /// # Errors
    /// No answer.
    pub async fn keys(&self, prefix: &[u8], most: u32) -> Result<Keys, ClientError> {
        let read = RangeRequest {
            count_only: most == 0,
            keys_only: most > 0,
            limit: most.into(),
            ..RangeRequest::below(prefix).locally()
        };
        let found = self.ask("keys", READ_DEADLINE, read).await?;
        let shown = |pair: &KeyValue| sanitize::line(&String::from_utf8_lossy(&pair.key));
        Ok(Keys { count: u64::try_from(found.count).unwrap_or_default(), first: found.kvs.iter().map(shown).collect() })
    }

    /// Shows `visit` each value below `prefix`, as this member has it.
    ///
    /// # Errors
    /// No answer.
    pub async fn visit_values(&self, prefix: &[u8], mut visit: impl FnMut(&[u8])) -> Result<(), ClientError> {
        let (mut read, mut page) = (RangeRequest::below(prefix).locally(), VALUES_AT_ONCE);
        loop {
            read.limit = page;
            let found = match self.ask("values", READ_DEADLINE, read.clone()).await {
                // The answer may have been too large.
                Err(_) if page > 1 => {
                    page /= 2;
                    continue;
                }
                found => found?,
            };
            found.kvs.iter().for_each(|pair| visit(&pair.value));
            let Some(last) = found.kvs.last() else { return Ok(()) };
            (read.key, page) = ([&last.key[..], &[0]].concat(), (page + 1).min(VALUES_AT_ONCE));
        }
    }

    /// Returns the first key at or after `from`, as this member has it.
    ///
    /// # Errors
    /// No answer.
    pub async fn key_from(&self, from: &[u8]) -> Result<Option<Vec<u8>>, ClientError> {
        let read = RangeRequest { keys_only: true, limit: 1, ..RangeRequest::from_on(from).locally() };
        let found = self.ask("keys", READ_DEADLINE, read).await?;
        Ok(found.kvs.into_iter().next().map(|pair| pair.key))
    }

    /// Has this member write its database anew, without what was freed in it.
    ///
    /// # Errors
    /// It refuses, or has not answered in time; it may be at it still.
    pub async fn defragment(&self) -> Result<(), ClientError> {
        self.ask("defragmentation", DEFRAGMENT_DEADLINE, DefragmentRequest {}).await.map(drop)
    }

    /// Gives up the history before `revision`, on every member, and answers once it is off this one's disk.
    ///
    /// # Errors
    /// It was given up already, there is no quorum, or no answer.
    pub async fn compact(&self, revision: i64) -> Result<(), ClientError> {
        match self.ask("compaction", COMPACT_DEADLINE, CompactionRequest { revision, physical: true }).await {
            // An API server was faster.
            Err(error) if error.says("has been compacted") => Ok(()),
            done => done.map(drop),
        }
    }

    /// Ends the NOSPACE alarm of `member`; etcd raises it anew where it still holds.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn disarm_no_space(&self, member: u64) -> Result<(), ClientError> {
        self.alarm(AlarmAction::Deactivate, member, Alarm::NoSpace).await
    }

    /// Ends the CORRUPT alarm of `member`, whatever its data is like.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn disarm_corrupt(&self, member: u64) -> Result<(), ClientError> {
        self.alarm(AlarmAction::Deactivate, member, Alarm::Corrupt).await
    }

    /// Turns off etcd's own authentication as its user root. It may be off already.
    ///
    /// # Errors
    /// The password is wrong, or there is no quorum or no answer.
    pub async fn disable_auth(&self, password: &str) -> Result<(), ClientError> {
        let login = AuthenticateRequest { name: "root".into(), password: password.into() };
        let token = match self.ask("login as root", WRITE_DEADLINE, login).await {
            Err(error) if error.says("authentication is not enabled") => return Ok(()),
            answer => answer?.token,
        };
        let disabled = self.server.call(Request::AuthDisable { token }, WRITE_DEADLINE).await;
        disabled.map(drop).map_err(|failure| ClientError::of("auth disable", self.address, failure))
    }

    pub(super) async fn alarm(&self, action: AlarmAction, member: u64, alarm: Alarm) -> Result<(), ClientError> {
        let request = AlarmRequest { action: action.into(), member, alarm: alarm.into() };
        self.ask("alarm", WRITE_DEADLINE, request).await.map(drop)
    }
}
