//! The read that proves a voter up to date, and the key by which its master reports that its files are gone.

use super::messages::{LeaseGrantRequest, PutRequest, RangeRequest};
use super::{ClientError, Endpoint, READ_DEADLINE, WRITE_DEADLINE};
use crate::cluster::condition::Read;

/// The report expires after this many seconds, in case the files were put back.
const REPORT_S: i64 = 300;

fn key(member: u64) -> String {
    format!("/quorate/vanished/{member:x}")
}

impl Endpoint {
    /// Makes a linearizable read at this endpoint, which belongs to `member`.
    pub(super) async fn read_as(&self, member: u64) -> Read {
        match self.ask("quorum read", READ_DEADLINE, RangeRequest::key(&key(member))).await {
            Ok(found) if found.kvs.is_empty() => Read::Current,
            Ok(_) => Read::FilesGone,
            Err(ClientError::TimedOut { .. }) => Read::Behind,
            Err(error) => Read::Failed(error.to_string()),
        }
    }

    /// Tells all masters that the files of `member` are gone, so that none counts it as healthy.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn report_vanished(&self, member: u64) -> Result<(), ClientError> {
        let lease = self.ask("lease grant", WRITE_DEADLINE, LeaseGrantRequest { ttl: REPORT_S }).await?.id;
        let report = PutRequest { key: key(member).into(), value: Vec::new(), lease };
        self.ask("report", WRITE_DEADLINE, report).await.map(drop)
    }
}
