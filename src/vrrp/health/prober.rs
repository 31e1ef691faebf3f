//! The threads that probe, one per probe, so that a target that hangs delays no other. They tell the loop only when the
//! health over all of them changes, or a stall begins or ends.

use super::processors::Times;
use super::target::endpoint;
use super::watch::Watch;
use super::{Attempt, ProbeTable, etcd};
use crate::config::Probe;
use crate::fact::{EventQueue, Fact};
use crate::machine::Etcd;
use crate::{process, socket};
use std::io;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::Builder;
use std::time::{Duration, Instant};

/// A TLS handshake needs more room than the other threads do.
const STACK: usize = 512 * 1024;

/// All probing of the daemon.
#[derive(Debug, Clone)]
pub struct Prober {
    event_queue: EventQueue,
    table: Arc<Mutex<ProbeTable>>,
    /// A thread of an older configuration ends at its next turn.
    generation: Arc<AtomicU64>,
}

impl Prober {
    /// Probes nothing yet.
    pub fn new(event_queue: EventQueue) -> Self {
        Self { event_queue, table: Arc::default(), generation: Arc::default() }
    }

    /// Probes these from now on, and returns the health to begin with. Probes that stay keep what they have shown.
    ///
    /// # Errors
    /// When a thread cannot be started; the probe then stays unhealthy.
    pub fn follow(&self, probes: &[Probe]) -> (ProbeTable, io::Result<()>) {
        let generation = self.generation.fetch_add(1, Ordering::SeqCst) + 1;
        let health = {
            let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
            table.reconfigure(probes);
            self.tell(&table);
            table.clone()
        };
        let mut started = Ok(());
        for probe in probes {
            let (prober, probe) = (self.clone(), probe.clone());
            let work = move || prober.run(&probe, generation);
            started = started.and(Builder::new().name("prober".into()).stack_size(STACK).spawn(work).map(|_| ()));
        }
        (health, started)
    }

    /// Asks the etcd member of `probe` for its quorum, until the next call of [`Self::follow`].
    ///
    /// # Errors
    /// When the thread cannot be started; the member's state then stays unknown.
    pub fn follow_etcd(&self, probe: &Probe) -> io::Result<()> {
        /// The loop has to learn soon when a member has lacked a leader for too long.
        const WITHOUT_LEADER: Duration = Duration::from_millis(200);
        let member = endpoint(&probe.target).map_err(io::Error::other)?.address;
        let interval = Duration::from_millis(u64::from(probe.interval_ms));
        let (prober, generation) = (self.clone(), self.generation.load(Ordering::SeqCst));
        let work = move || {
            let _ = process::yield_to_the_loop();
            let clock = || socket::now().unwrap_or_default();
            let mut etcd = Etcd::Unknown;
            while prober.generation.load(Ordering::SeqCst) == generation {
                let start = clock();
                etcd = etcd::ask(member, etcd, clock);
                prober.event_queue.tell(Fact::Etcd { etcd, interval });
                let pause = if matches!(etcd, Etcd::NoLeader { .. }) { WITHOUT_LEADER } else { interval };
                std::thread::sleep(start.after(pause).since(clock()));
            }
        };
        Builder::new().name("quorum".into()).stack_size(STACK / 2).spawn(work).map(drop)
    }

    #[expect(clippy::disallowed_methods, reason = "a driver: it paces attempts by the clock")]
    fn run(&self, probe: &Probe, generation: u64) {
        // Refused only where real-time scheduling is not in force anyway.
        let _ = process::yield_to_the_loop();
        let interval = Duration::from_millis(u64::from(probe.interval_ms));
        let mut watch = Watch::default();
        let mut looked: Option<(Instant, Times)> = None;
        while self.generation.load(Ordering::SeqCst) == generation {
            let start = Instant::now();
            let patience = self.table.lock().unwrap_or_else(PoisonError::into_inner).patience(probe);
            let attempt = watch.attempt(probe, patience);
            // A stall lasts for several attempts, so the times are read only once it has begun.
            if attempt == Attempt::Stalled {
                let look = Times::read().map(|times| (Instant::now(), times));
                if let Some(((then, before), (now, times))) = std::mem::replace(&mut looked, look).zip(look)
                    && times.was_saturated(before, now - then)
                {
                    self.event_queue.tell(Fact::Saturated);
                }
            } else if attempt == Attempt::Passed {
                looked = None;
            }
            {
                let mut table = self.table.lock().unwrap_or_else(PoisonError::into_inner);
                let news = |table: &ProbeTable| {
                    let own = table.of(std::slice::from_ref(probe));
                    (table.complaints(), own.is_stalled(), own.is_only_slow(), own.fails(&probe.target))
                };
                let before = news(&table);
                table.record(probe, attempt);
                if news(&table) != before {
                    self.tell(&table);
                }
            }
            watch.wait(start + interval);
        }
    }

    fn tell(&self, table: &ProbeTable) {
        self.event_queue.tell(Fact::Health(table.clone()));
    }
}
