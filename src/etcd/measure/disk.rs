//! The time that a small write takes until it is on the disk: etcd's own pattern, sequential writes of a few kilobytes
//! into a file that has its room already, each followed by `fdatasync`.

use super::{SyncTime, WRITES, is_good, sync_time};
use std::fs::{File, OpenOptions};
use std::io;
use std::os::unix::fs::{FileExt, OpenOptionsExt};
use std::path::Path;
use std::time::{Duration, Instant};

/// The size that etcd's documentation measures with: an entry of its log with a small value.
const WRITE_BYTES: usize = 2300;
/// Rounds at most. The quietest one counts, so a stall in another one costs nothing.
const ROUNDS: usize = 8;
/// No round begins after so long, but for the first [`FEWEST`].
const BEGUN_WITHIN: Duration = Duration::from_secs(12);
/// Rounds that are measured however slow they are.
const FEWEST: usize = 3;
/// A round that takes longer ends with the writes that it has.
const ROUND: Duration = Duration::from_secs(5);

/// Returns the quietest of some rounds in the file system of `directory`. Ends early with a good one. The file has no
/// name, so that nothing of it stays however this ends.
///
/// # Errors
/// The file system has no such files, or does not take a write.
#[expect(clippy::disallowed_methods, reason = "a driver: what it measures is time")]
pub fn quietest(directory: &Path) -> io::Result<Option<SyncTime>> {
    let began = Instant::now();
    quietest_of(|| one_round(directory), || began.elapsed())
}

fn quietest_of(
    mut measure: impl FnMut() -> io::Result<Option<SyncTime>>,
    elapsed: impl Fn() -> Duration,
) -> io::Result<Option<SyncTime>> {
    let mut quietest: Option<SyncTime> = None;
    for round in 0..ROUNDS {
        if round >= FEWEST && elapsed() > BEGUN_WITHIN {
            break;
        }
        quietest = quietest.into_iter().chain(measure()?).min();
        if quietest.is_some_and(is_good) {
            break;
        }
    }
    Ok(quietest)
}

#[expect(clippy::disallowed_methods, reason = "a driver: what it measures is time")]
fn one_round(directory: &Path) -> io::Result<Option<SyncTime>> {
    let file = OpenOptions::new().write(true).mode(0o600).custom_flags(nix::libc::O_TMPFILE).open(directory)?;
    make_room(&file)?;
    let (bytes, began, mut times) = ([0x71; WRITE_BYTES], Instant::now(), Vec::with_capacity(WRITES));
    for at in 0..WRITES {
        let write = Instant::now();
        file.write_all_at(&bytes, (at * WRITE_BYTES) as u64)?;
        file.sync_data()?;
        times.push(write.elapsed());
        if began.elapsed() > ROUND {
            break;
        }
    }
    Ok(sync_time(times))
}

/// etcd makes its log files whole before it writes into them, so that a write changes no more than its own blocks.
fn make_room(file: &File) -> io::Result<()> {
    file.write_all_at(&vec![0; WRITES * WRITE_BYTES], 0)?;
    file.sync_all()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::{Measured, judge};

    /// Judges a disk by its rounds, each given as the usual time of a write and that of every tenth, in milliseconds.
    fn is_accepted(rounds: &[(u64, u64)]) -> bool {
        let (mut rounds, clock) = (rounds.iter().cycle(), std::cell::Cell::new(Duration::ZERO));
        let measure = || {
            let &(usual, stall) = rounds.next().unwrap();
            let times: Vec<_> =
                (0..WRITES).map(|at| Duration::from_millis(if at % 10 == 0 { stall } else { usual })).collect();
            clock.set(clock.get() + times.iter().sum::<Duration>());
            Ok(sync_time(times))
        };
        let (at, sync) = (jiff::Timestamp::UNIX_EPOCH, quietest_of(measure, || clock.get()).unwrap());
        judge(&Measured { at, sync, free_mib: None, round_trip_us: Default::default() }, &Default::default()).is_ok()
    }

    #[test]
    fn a_good_disk_on_a_busy_machine_is_not_refused() {
        assert!(is_accepted(&[(2, 200)]), "stalls in every round");
        assert!(is_accepted(&[(90, 400), (90, 400), (2, 5)]), "a long burst of load");
        assert!(is_accepted(&[(12, 30), (12, 30), (12, 30), (8, 20), (12, 30)]), "one quieter round");
        assert!(!is_accepted(&[(12, 30)]), "a disk that is always slow");
    }

    #[test]
    fn a_disk_is_measured_and_nothing_stays_of_it() {
        // Not in /tmp, which may be in memory and know no such files.
        let place = tempfile::tempdir_in(concat!(env!("CARGO_MANIFEST_DIR"), "/../../target")).unwrap();
        let found = quietest(place.path()).unwrap().unwrap();
        assert!(found.median_us > 0 && found.p99_us >= found.median_us, "{found:?}");
        assert_eq!(std::fs::read_dir(place.path()).unwrap().count(), 0);
        assert!(quietest(&place.path().join("absent")).is_err());
    }
}
