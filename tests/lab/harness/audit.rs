//! At the end of each scenario: what etcd remembers of the masters' deeds, judged, and what the hosts noted of their
//! decisions, decided again.

use super::Lab;
use super::master::Master;
use super::writer::{self, Member};
use anyhow::{Context as _, ensure};
use etcd_client::{EventType, WatchOptions};
use quorate_base::paths::Paths;
use quorate_master::reconcile::recording;
use quorate_master::reconcile::recording::Replayed;
use quorate_testkit::deeds::{BELOW, Deeds};
use std::fs;
use std::io::ErrorKind;
use std::time::Duration;
use tokio::time::timeout;

/// For etcd to tell all; without a quorum it tells nothing.
const TELLS_WITHIN: Duration = Duration::from_secs(5);

/// Its own key ends the tale.
const END: &str = "/quorate/lab-audit";

/// Judges all that the cluster remembers. Returns how much that was; nothing where no master has an etcd that answers.
pub fn judge(lab: &Lab) -> anyhow::Result<usize> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
    for master in lab.masters.iter().filter(|master| master.is_on()) {
        if let Ok(Ok(told)) = runtime.block_on(async { timeout(TELLS_WITHIN, remembered(master)).await }) {
            let mut deeds = Deeds::default();
            for (key, value) in told {
                deeds.next(&key, value.as_deref()).map_err(anyhow::Error::msg).context("a deed that breaks a law")?;
            }
            return Ok(deeds.judged);
        }
    }
    Ok(0)
}

/// Decides again what the hosts noted since the last scenario, but for those that lost their power since. Returns how
/// many decisions came out the same.
pub fn decide_again(lab: &Lab) -> anyhow::Result<usize> {
    let mut same = 0;
    for master in lab.masters.iter().filter(|master| master.is_on()) {
        let paths = Paths::below(master.root()?);
        for place in [paths.former_decisions(), paths.decisions()] {
            let taken = place.with_extension("taken");
            match fs::rename(&place, &taken) {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                renamed => renamed?,
            }
            let Replayed { decisions, otherwise } = recording::replay(fs::read(&taken)?.as_slice())?;
            ensure!(
                otherwise.is_empty(),
                "{} decided something that its notes do not explain: {otherwise:#?}",
                master.name
            );
            fs::remove_file(taken)?;
            same += decisions;
        }
    }
    Ok(same)
}

type Told = Vec<(String, Option<Vec<u8>>)>;

async fn remembered(master: &Master) -> anyhow::Result<Told> {
    let mut member = writer::member(master).await?;
    let end = member.client.put(END, "", None).await?.header().context("no header")?.revision();
    match since(&mut member, 1, end).await? {
        Ok(told) => Ok(told),
        // What was compacted is gone for good.
        Err(compacted) => since(&mut member, compacted, end).await?.map_err(|_| anyhow::anyhow!("compacted again")),
    }
}

/// Returns everything from one revision to another, or the first that is still there.
async fn since(member: &mut Member, from: i64, end: i64) -> anyhow::Result<Result<Told, i64>> {
    let options = WatchOptions::new().with_prefix().with_start_revision(from);
    let (mut stream, mut told) = (member.client.watch(BELOW, Some(options)).await?, Vec::new());
    while let Some(response) = stream.message().await? {
        if response.compact_revision() > 0 {
            return Ok(Err(response.compact_revision()));
        }
        ensure!(!response.canceled(), "etcd ends the watch: {}", response.cancel_reason());
        for event in response.events() {
            let pair = event.kv().context("an event without a key")?;
            if pair.mod_revision() >= end {
                return Ok(Ok(told));
            }
            let value = (event.event_type() == EventType::Put).then(|| pair.value().to_vec());
            told.push((pair.key_str()?.to_owned(), value));
        }
    }
    anyhow::bail!("etcd ends the watch")
}
