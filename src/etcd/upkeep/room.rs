//! Making room in a full database: compact, write every database anew, end the alarm; or say what fills it.

use super::cramped;
use super::space::{self, behind, compacted_up_to, has_room, largest, order, prefix_of};
use crate::EtcdError;
use crate::capacity::{self, quota_bytes};
use crate::client::{ClientError, Endpoint, poll};
use crate::cluster::MemberList;
use crate::local::{free_space, storage};
use crate::task::{PAUSE, Task};
use quorate_base::sanitize;
use std::time::Duration;
use tokio::time::{Instant, sleep};

impl Task<'_> {
    /// Makes room on every voter that serves. One that returns with a full database raises the alarm again.
    ///
    /// # Errors
    /// A member does not answer, or nothing can be freed: then what fills the database.
    pub async fn make_room(&self, margin: i64) -> Result<(), EtcdError> {
        let failed = |source| EtcdError::Client { what: self.what.to_owned(), source };
        let told = |text: String| (self.patience.progress)(&format!("{}: {text}", self.what));
        let own = Endpoint::open(&self.desired.me, self.desired.address, self.network).await.map_err(failed)?;
        let view = own.view().await.map_err(failed)?;
        if let Some(revision) = compacted_up_to(own.revision().await.map_err(failed)?, margin) {
            // What a compaction frees counts as free only once something else was written: that is the second one.
            own.compact(revision - 1).await.map_err(failed)?;
            own.compact(revision).await.map_err(failed)?;
            told(format!("the history before revision {revision} is compacted"));
        }
        let quota = quota_bytes(self.desired.settings.quota, storage::size_bytes(self.paths));
        let members = self.open_all(&view).await.map_err(failed)?;
        if let Err(why) = self.freed(&members, quota).await.map_err(failed)? {
            let fills = largest(prefixes(&own).await.map_err(failed)?);
            let instead = "delete what is not needed, or raise 'spec.etcd.quota' and run 'quorate apply --key KEY'";
            return Err(EtcdError::Refused { what: self.what.to_owned(), why: format!("{why}; {fills}: {instead}") });
        }
        let cramped = cramped::members(self.desired, &view, self.network).await;
        for (name, id, endpoint) in &members {
            let before = endpoint.status().await.map_err(failed)?;
            // After a raised quota there is nothing to gain.
            if !capacity::is_nearly_full(before.database_bytes, quota)
                && capacity::is_nearly_full(before.in_use_bytes, before.database_bytes)
            {
                continue;
            }
            if name == self.desired.me.as_str() {
                let fits = free_space::check(&storage::directory(self.paths), before.in_use_bytes);
                fits.map_err(|why| self.refused(why.to_string()))?;
            } else if cramped.contains(id) {
                let mib = before.in_use_bytes.div_ceil(1 << 20) + capacity::ROOM_MIB;
                return Err(
                    self.refused(format!("{name} has no room to defragment; give etcd's disk {mib} MiB free there"))
                );
            }
            // It leads, so it is the last: all others are done.
            if before.leader == Some(*id)
                && let Some((_, next, _)) =
                    members.iter().filter(|it| it.1 != *id).min_by_key(|it| self.desired.is_arbiter(it.0.as_str()))
            {
                endpoint.move_leader(*next).await.map_err(failed)?;
            }
            endpoint.defragment().await.map_err(failed)?;
            let after = endpoint.status().await.map_err(failed)?;
            told(format!("{name}: {} MiB before, {} MiB now", before.database_bytes >> 20, after.database_bytes >> 20));
        }
        for alarm in space::full(&own.status().await.map_err(failed)?) {
            own.disarm_no_space(alarm.member).await.map_err(failed)?;
        }
        told("the alarm is disarmed, and etcd accepts writes again".into());
        Ok(())
    }

    /// Judges whether every member has room. Each drops its history by itself, and only this one's was waited for.
    async fn freed(&self, members: &[(String, u64, Endpoint)], quota: u64) -> Result<Result<(), String>, ClientError> {
        let until = self.patience.until.min(Instant::now() + SETTLED_WITHIN);
        loop {
            let mut in_use = Vec::new();
            for (name, _, endpoint) in members {
                in_use.push((name.clone(), endpoint.status().await?.in_use_bytes));
            }
            match has_room(quota, &in_use) {
                Err(_) if Instant::now() < until => sleep(PAUSE).await,
                told => return Ok(told),
            }
        }
    }

    /// Returns each serving voter's endpoint, the leader's last.
    async fn open_all(&self, view: &MemberList) -> Result<Vec<(String, u64, Endpoint)>, ClientError> {
        let mut opened = Vec::new();
        for listed in order(view, &poll::poll(view, self.network).await.serving) {
            if let Some((name, address)) = poll::endpoint_of(listed) {
                let endpoint = Endpoint::open(&name, address, self.network).await?;
                opened.push((listed.name.clone(), listed.id, endpoint));
            }
        }
        Ok(opened)
    }
}

/// A compaction that takes longer than this on another member shows as a database without room, until the next run.
const SETTLED_WITHIN: Duration = Duration::from_secs(10);

/// More prefixes than this are not counted: whoever has them knows the key space better.
const MOST_PREFIXES: usize = 64;

/// Returns how many keys begin with each prefix of two steps, as `endpoint` has them.
///
/// # Errors
/// It does not answer.
pub async fn prefixes(endpoint: &Endpoint) -> Result<Vec<(String, u64)>, ClientError> {
    let mut counts = Vec::new();
    let mut from = vec![0];
    while let Some(key) = endpoint.key_from(&from).await? {
        let prefix = prefix_of(&key);
        counts.push((sanitize::line(&String::from_utf8_lossy(prefix)), endpoint.keys(prefix, 0).await?.count));
        match behind(prefix) {
            Some(next) if counts.len() < MOST_PREFIXES => from = next,
            _ => break,
        }
    }
    Ok(counts)
}
