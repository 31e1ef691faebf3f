//! Moves the daemon's real-time threads off a processor that is stuck in the kernel.
//!
//! A server's kernel does not preempt system calls, and kube-proxy's nftables transaction is one that lasts seconds. A
//! real-time thread that wakes on that processor waits for its end, even beside idle ones. Two rescuers, each bound to
//! its own processor, pull any thread that they find waiting.

use nix::sched::{CpuSet, sched_getaffinity, sched_setaffinity};
use nix::unistd::{Pid, gettid};
use std::fs::File;
use std::io;
use std::os::unix::fs::FileExt;
use std::sync::RwLock;
use std::time::Duration;

/// The loop and then the lease's thread may each wait this long, within a lease of the usual 100 ms interval.
const PERIOD: Duration = Duration::from_millis(70);

/// The watched threads, each with its `stat` in /proc.
static WATCHED: RwLock<Vec<(Pid, File)>> = RwLock::new(Vec::new());

/// Has the calling thread watched, if /proc shows it.
pub fn watch_me() {
    if let (Ok(stat), Ok(mut watched)) = (File::open("/proc/thread-self/stat"), WATCHED.write()) {
        watched.push((gettid(), stat));
    }
}

/// Returns the processors for the rescuers; none if this process has only one.
pub fn processors() -> Vec<usize> {
    let allowed = sched_getaffinity(gettid()).unwrap_or_default();
    let two: Vec<_> = (0..CpuSet::count()).filter(|at| allowed.is_set(*at) == Ok(true)).take(2).collect();
    if two.len() == 2 { two } else { Vec::new() }
}

/// Rescues threads to `processor` until the process ends.
///
/// # Errors
/// The kernel does not bind this thread to it.
pub fn run(processor: usize) -> io::Result<()> {
    let (allowed, mut here) = (sched_getaffinity(gettid())?, CpuSet::new());
    here.set(processor)?;
    sched_setaffinity(gettid(), &here)?;
    loop {
        std::thread::sleep(PERIOD);
        let Ok(watched) = WATCHED.read() else { return Ok(()) };
        // One that merely runs at this moment loses nothing by the move.
        for (thread, _) in watched.iter().filter(|(_, stat)| is_runnable(stat)) {
            let _unless_it_has_ended =
                sched_setaffinity(*thread, &here).and_then(|()| sched_setaffinity(*thread, &allowed));
        }
    }
}

fn is_runnable(stat: &File) -> bool {
    let mut start = [0; 32];
    stat.read_at(&mut start, 0).is_ok() && start.windows(3).any(|bytes| bytes == b") R")
}
