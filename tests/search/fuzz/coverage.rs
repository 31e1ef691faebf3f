//! The branches of the program that an input reached. The compiler counts them where `make fuzz` built it to
//! (`-sanitizer-coverage-inline-8bit-counters`); otherwise there are no counters, and no input is news.

#![allow(unsafe_code)]

use std::sync::Mutex;

/// The counters of one object file, as the compiler lays them out.
struct Counters {
    start: *mut u8,
    length: usize,
}

// SAFETY: the counters are static memory of this program. Only the thread that holds the lock reads and clears them.
unsafe impl Send for Counters {}

static COUNTERS: Mutex<Vec<Counters>> = Mutex::new(Vec::new());

/// The start of every object file calls this, as clang's SanitizerCoverage documents it.
///
/// # Safety
/// `start` and `stop` are the bounds of one array of counters that lives as long as the program.
// SAFETY: the name belongs to the sanitizer's interface, and nothing else here defines it.
#[unsafe(no_mangle)]
unsafe extern "C" fn __sanitizer_cov_8bit_counters_init(start: *mut u8, stop: *mut u8) {
    let length = (stop as usize).saturating_sub(start as usize);
    COUNTERS.lock().unwrap().push(Counters { start, length });
}

/// The branches that were reached so far: of each counter, how often in powers of two.
#[derive(Default)]
pub struct Seen(Vec<u8>);

impl Seen {
    /// Runs `target`, and says whether it reached what none before it did. Only one target runs at a time where there
    /// are counters, since they do not know who was counted.
    pub fn news(&mut self, target: impl FnOnce() -> bool) -> bool {
        let counters = COUNTERS.lock().unwrap();
        let all = || {
            counters.iter().flat_map(|counters| {
                // SAFETY: the bounds are those of the array that the compiler made, and the lock is held.
                unsafe { std::slice::from_raw_parts_mut(counters.start, counters.length) }
            })
        };
        if counters.is_empty() {
            drop(counters);
            target();
            return false;
        }
        all().for_each(|counter| *counter = 0);
        target();
        let mut news = false;
        self.0.resize(counters.iter().map(|counters| counters.length).sum(), 0);
        for (seen, counter) in self.0.iter_mut().zip(all()).filter(|(_, counter)| **counter > 0) {
            let often = 1 << counter.ilog2();
            news |= *seen & often == 0;
            *seen |= often;
        }
        news
    }

    /// Returns how many branches were reached.
    pub fn branches(&self) -> usize {
        self.0.iter().filter(|often| **often > 0).count()
    }
}
