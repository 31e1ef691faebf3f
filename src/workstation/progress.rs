//! Tells the operator what a command waits for, whenever it has been silent for some seconds.

use quorate_base::clock::now;
use quorate_base::ident::NodeName;
use quorate_base::{out, sayln, warnln};
use std::collections::HashSet;
use std::io::{self, IsTerminal, Read};
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError, Weak};
use std::thread::{self, ThreadId};
use std::time::Duration;

/// The first wait may be noted only after two seconds.
const SILENT_SECONDS: usize = 7;
const MOST_LINES: usize = 10;

/// The line of each [`Wait`] with its thread, the latest last.
static WAITS: Mutex<Vec<(ThreadId, Weak<String>)>> = Mutex::new(Vec::new());
/// The start of the plan, the number of its present step, and their count.
static POSITION: Mutex<Option<(jiff::Timestamp, usize, usize)>> = Mutex::new(None);
/// True while the command waits for the operator's answer.
pub(crate) static IS_ASKING: AtomicBool = AtomicBool::new(false);

pub(crate) fn locked<T>(shared: &Mutex<T>) -> MutexGuard<'_, T> {
    shared.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sets the step that a terminal shows before each line of progress.
pub(crate) fn count_step(number: usize, count: usize) {
    let mut position = locked(&POSITION);
    *position = Some((position.map_or_else(now, |it| it.0), number, count));
}

fn prefix() -> String {
    let Some((start, number, count)) = locked(&POSITION).filter(|_| io::stderr().is_terminal()) else {
        return String::new();
    };
    let seconds = now().duration_since(start).as_secs();
    format!("[{number}/{count} {}:{:02}] ", seconds / 60, seconds % 60)
}

/// One thing that a thread waits for, until this is dropped.
#[derive(Debug, Default)]
pub struct Wait(Arc<String>);

impl Wait {
    /// Prints `line` now, and again after each silence.
    pub fn say(&mut self, line: &str) {
        sayln!("{}{line}", prefix());
        self.set(line.into());
    }

    /// Prints `line` only after a silence.
    pub fn set(&mut self, line: String) {
        static STARTED: Once = Once::new();
        STARTED.call_once(|| drop(thread::spawn(break_silences)));
        self.0 = line.into();
        let mut waits = locked(&WAITS);
        waits.retain(|(_, line)| line.strong_count() > 0);
        waits.push((thread::current().id(), Arc::downgrade(&self.0)));
    }
}

/// Returns whether this thread has said what it waits for.
pub(crate) fn is_explained() -> bool {
    locked(&WAITS).iter().any(|(id, line)| *id == thread::current().id() && line.strong_count() > 0)
}

/// Prints the latest wait of each thread.
fn break_silences() {
    loop {
        let before = out::writes();
        let is_silent = |_| {
            thread::sleep(Duration::from_secs(1));
            out::writes() == before
        };
        if (0..SILENT_SECONDS).all(is_silent) && !IS_ASKING.load(Ordering::Relaxed) {
            let (mut threads, waits) = (HashSet::new(), locked(&WAITS).clone());
            let lines = waits.iter().rev().filter_map(|(id, line)| line.upgrade().filter(|_| threads.insert(*id)));
            lines.take(MOST_LINES).for_each(|line| warnln!("{}... {line}", prefix()));
        }
    }
}

/// The content of an upload, which reports how much of it is sent.
pub(crate) struct Upload<R> {
    content: R,
    what: String,
    sent: u64,
    mebibytes: u64,
    wait: Wait,
}

impl<R> Upload<R> {
    pub(crate) fn of(host: &NodeName, path: &str, bytes: u64, content: R) -> Self {
        let what = format!("{host}  upload {}", path.rsplit('/').next().unwrap_or_default());
        let mebibytes = bytes.div_ceil(1 << 20);
        sayln!("{}{what}, {mebibytes} MiB", prefix());
        Self { content, what, sent: 0, mebibytes, wait: Wait::default() }
    }
}

impl<R: Read> Read for Upload<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let length = self.content.read(buffer)?;
        self.sent += length as u64;
        self.wait.set(format!("{}: {} of {} MiB", self.what, self.sent.div_ceil(1 << 20), self.mebibytes));
        Ok(length)
    }
}
