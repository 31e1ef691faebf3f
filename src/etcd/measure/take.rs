//! Measuring, and the note of what came out: beside the marker, so that status shows it for as long as this master is
//! one.

use super::{Measured, disk};
use crate::local::storage;
use crate::task::Task;
use crate::{EtcdError, PEER_PORT};
use futures_util::future::join_all;
use quorate_base::clock::now;
use quorate_base::durable;
use quorate_base::ident::NodeName;
use quorate_base::paths::Paths;
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::net::{IpAddr, SocketAddr};
use std::path::PathBuf;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::time::{Instant, timeout};

/// Round trips to one master; the shortest counts.
const TRIPS: usize = 5;
/// A master that takes longer is not measured. Longer than any round trip that etcd could live with by default.
const ANSWERS_WITHIN: Duration = Duration::from_secs(3);

impl Task<'_> {
    /// Measures the disk under the data and the paths to the other masters, and notes what came out.
    ///
    /// # Errors
    /// The note cannot be written. What cannot be measured is unknown.
    pub async fn measure(&self) -> Result<(), EtcdError> {
        let told = |text: String| (self.patience.progress)(&format!("{}: {text}", self.what));
        let place = storage::existing(&storage::directory(self.paths)).to_owned();
        let sync = match tokio::task::spawn_blocking(move || disk::quietest(&place)).await {
            Ok(Ok(sync)) => sync,
            Ok(Err(error)) => {
                told(format!("the disk is not measured: {error}"));
                None
            }
            Err(error) => {
                told(format!("the disk is not measured: {error}"));
                None
            }
        };
        let asked = self.desired.peers().map(|(name, address)| async { (name.clone(), round_trip(*address).await) });
        let round_trip_us: BTreeMap<NodeName, u64> =
            join_all(asked).await.into_iter().filter_map(|(name, time)| Some((name, time?))).collect();
        let measured = Measured { at: now(), sync, free_mib: storage::free_mib(self.paths), round_trip_us };
        if let Some(sync) = sync {
            told(format!("small writes take {} us (99th percentile) and {} us (median)", sync.p99_us, sync.median_us));
        }
        durable::directory(&self.paths.markers(), 0o700)?;
        let text = serde_json::to_vec_pretty(&measured).unwrap_or_default();
        Ok(durable::replace(&path(self.paths), &text, 0o600, None)?)
    }
}

/// Returns the shortest of some round trips, in microseconds; none where the host does not answer. A port where nothing
/// listens answers as fast as any other.
async fn round_trip(address: IpAddr) -> Option<u64> {
    let mut shortest: Option<Duration> = None;
    for _ in 0..TRIPS {
        let began = Instant::now();
        let answer = timeout(ANSWERS_WITHIN, TcpStream::connect(SocketAddr::new(address, PEER_PORT))).await.ok()?;
        if answer.is_err_and(|error| error.kind() != ErrorKind::ConnectionRefused) {
            return None;
        }
        shortest = shortest.into_iter().chain([began.elapsed()]).min();
    }
    shortest.and_then(|time| u64::try_from(time.as_micros()).ok())
}

fn path(paths: &Paths) -> PathBuf {
    paths.markers().join("measured.json")
}

/// Returns what was measured last; none when there is no such note, or it cannot be read: then it is measured anew.
pub fn noted(paths: &Paths) -> Option<Measured> {
    serde_json::from_slice(&std::fs::read(path(paths)).ok()?).ok()
}
