//! The daemon: its start-up, and the threads beside the one that waits in epoll (`event_loop`).

mod event_loop;

use super::address;
use super::address_worker::AddressWorker;
use super::claim::{Claim, claim};
use super::client_news::NewsQueue;
use super::client_worker::ClientWorker;
use super::config::{Config, ConfigError, Fence};
use super::departures::Clients;
use super::fact::{EventQueue, Fact};
use super::fence::Ground;
use super::firewall::keeper;
use super::guard;
use super::health::prober::Prober;
use super::lease::{self, Lease};
use super::links::Links;
use super::netlink::{NetlinkError, Route};
use super::packet::{Discard, Remark};
use super::process;
use super::recording::{self, Recording};
use super::reporter::{Note, Notes, Pulse, Reporter};
use super::socket::{self};
use super::time::Time;
use super::watch::{self, Watch};
use crate::rescue;
use event_loop::{Loop, SIGNALS, TIMER, WAKE_UP};
use nix::sys::epoll::{Epoll, EpollCreateFlags, EpollEvent, EpollFlags};
use nix::sys::signal::{SigSet, Signal};
use nix::sys::signalfd::{SfdFlags, SignalFd};
use nix::sys::timerfd::{ClockId, TimerFd, TimerFlags};
use quorate_base::ident::Digest;
use quorate_base::journal::chain;
use std::io;
use std::os::fd::OwnedFd;
use std::path::Path;
use std::sync::Arc;
use std::sync::mpsc::{channel, sync_channel};
use std::thread::{Builder, JoinHandle};

/// Enough for 255 routers to take over, announce, renew and let go while the kernel is busy.
const COMMANDS: usize = 4096;
/// The threads keep little on their stacks, and locked memory counts against the budget of the host.
const STACK: usize = 256 * 1024;
/// The reason why the daemon could not start or go on.
#[derive(Debug, thiserror::Error)]
pub enum DriverError {
    /// The configuration file could not be read.
    #[error("cannot read the configuration '{path}'")]
    Read {
        /// The file.
        path: String,
        /// The reason.
        #[source]
        source: io::Error,
    },
    /// The configuration cannot be run.
    #[error("cannot run '{path}'")]
    Config {
        /// The file.
        path: String,
        /// The reason.
        #[source]
        source: ConfigError,
    },
    /// The kernel refused something the loop cannot do without.
    #[error("cannot {attempt}")]
    Kernel {
        /// The attempt that failed.
        attempt: &'static str,
        /// The reason why not.
        #[source]
        source: io::Error,
    },
    /// Addresses left by an earlier run could not be looked for.
    #[error("cannot clear what an earlier run left")]
    Purge(#[source] NetlinkError),
    /// Another daemon runs here.
    #[error(
        "another quorate-vrrpd runs on this host ({}); stop that one first",
        pid.map_or_else(|| "its process is not known".to_owned(), |pid| format!("process {pid}"))
    )]
    Taken {
        /// Its process, if it tells.
        pid: Option<i32>,
    },
    /// The thread that watches the links ended.
    #[error("the links cannot be watched any more: {0}")]
    Blind(String),
}

fn kernel<E: Into<io::Error>>(attempt: &'static str) -> impl FnOnce(E) -> DriverError {
    move |source| DriverError::Kernel { attempt, source: source.into() }
}

/// Reads and validates a configuration file.
///
/// # Errors
/// Names the file and every problem.
pub fn read_config(path: &Path) -> Result<(Config, Digest), DriverError> {
    let name = || path.display().to_string();
    let bytes = std::fs::read(path).map_err(|source| DriverError::Read { path: name(), source })?;
    let config = Config::parse(&bytes).map_err(|source| DriverError::Config { path: name(), source })?;
    Ok((config, Digest::of(&bytes)))
}

/// Runs the daemon until SIGTERM or SIGINT, then resigns. What its virtual routers do goes to the file `record`.
///
/// # Errors
/// When it cannot start, or cannot see the links any more.
pub fn run(config_path: &Path, state_path: &Path, record: Option<&Path>) -> Result<(), DriverError> {
    let (config, digest) = read_config(config_path)?;
    // Before any thread is made: they inherit the mask, and the signals wait for the descriptor.
    let mut mask = SigSet::empty();
    [Signal::SIGTERM, Signal::SIGINT, Signal::SIGHUP].into_iter().for_each(|signal| mask.add(signal));
    mask.thread_block().map_err(kernel("block signals"))?;
    let (notes, note_queue, backlog) = Notes::new();
    let (memory, program) = (process::lock_memory(), process::lock_program());
    let part = if program.is_ok() { "only the program itself" } else { "nothing" };
    if let Err(error) = memory.and(program) {
        notes.tell(Note::Warning(format!(
            "{part} is locked in memory, advertisements may be late on a busy disk: {error}"
        )));
    }
    let record = record.map(recording::open).transpose().map_err(kernel("open the file of the recording"))?;
    // Before anything is touched: what is on the links then is another daemon's.
    let _host = claim_host(&notes)?;
    // Opened here: a daemon that cannot change addresses must not be elected.
    let mut route = Route::open().map_err(DriverError::Purge)?;
    let mut clients = open_clients(&notes);
    purge(&mut route, &mut clients, &config, &notes)?;

    let (event_queue, inbox, wake_up) = EventQueue::new().map_err(kernel("make an event descriptor"))?;
    let pulse = Arc::new(Pulse::default());
    let reporter = Reporter {
        config_path: config_path.to_owned(),
        state_path: state_path.to_owned(),
        event_queue: event_queue.clone(),
        pulse: Arc::clone(&pulse),
        backlog,
    };
    let reporter = spawn("reporter", move || {
        // Refused only where real-time scheduling is not in force anyway.
        let _ = process::yield_to_the_loop();
        reporter.run(&note_queue);
    })?;
    let (commands, work) = sync_channel(COMMANDS);
    let (news, news_inbox) = NewsQueue::new().map_err(kernel("make an event descriptor"))?;
    let client_worker = ClientWorker::new(notes.clone());
    // It ends with the program: what it would still tell would be wrong by then.
    spawn("client_worker", move || client_worker.run(&news_inbox))?;
    let (queue, address_notes, address_news) = (event_queue.clone(), notes.clone(), news.clone());
    let address_worker = AddressWorker { route, clients, event_queue: queue, news: address_news, notes: address_notes };
    let address_worker = spawn("address_worker", move || {
        rescue::watch_me();
        address_worker.run(&work);
    })?;
    let (claims, claim_queue) = sync_channel(COMMANDS);
    let (lease, fence, problem) = open_lease(&config, socket::now().map_err(kernel("read the clock"))?);
    notes.tell(Note::Fenced { fence, problem: problem.clone() });
    let (teller, turning, lease_notes) = (event_queue.clone(), Arc::clone(&pulse), notes.clone());
    let keep = |lease| {
        spawn("lease", move || {
            rescue::watch_me();
            lease::run(lease, &claim_queue, &teller, &lease_notes, &turning, (fence, problem));
        })
    };
    let lease = lease.map(keep);
    let lease = lease.transpose()?;
    let (firewall, asked) = channel();
    let keeper_notes = notes.clone();
    spawn("firewall", move || keeper::run(&asked, &keeper_notes))?;
    let (guarded, guard_notes) = (config_path.to_owned(), notes.clone());
    spawn("guard", move || guard::keep(&guarded, &guard_notes))?;
    let (searches, requests) = channel();
    let (teller, search_notes) = (event_queue.clone(), notes.clone());
    spawn("conflicts", move || super::conflict_worker::run(&requests, &teller, &search_notes))?;
    let watch = Watch::new().map_err(kernel("make an event descriptor"))?;
    let (watching, teller) = (watch.clone(), event_queue.clone());
    spawn("watch", move || {
        if let Err(error) = watch::run(&watching, &teller) {
            teller.tell(Fact::Blind(error.to_string()));
        }
    })?;

    rescue::watch_me();
    for processor in rescue::processors() {
        let notes = notes.clone();
        spawn("rescue", move || {
            if let Err(error) = rescue::run(processor) {
                notes.tell(Note::Warning(format!("cannot bind a thread to processor {processor}: {error}")));
            }
        })?;
    }

    let (recording, recorder) = match record {
        None => (None, None),
        Some(file) => {
            let (recording, lines) = Recording::new();
            let recorder_notes = notes.clone();
            let recorder = spawn("recording", move || {
                let _ = process::yield_to_the_loop();
                if let Err(error) = recording::write(file, &lines) {
                    recorder_notes.tell(Note::Warning(format!("the recording ends here: {error}")));
                }
            });
            (Some(recording), Some(recorder?))
        }
    };
    let epoll = Epoll::new(EpollCreateFlags::EPOLL_CLOEXEC).map_err(kernel("make an epoll descriptor"))?;
    let timer = TimerFd::new(ClockId::CLOCK_BOOTTIME, TimerFlags::TFD_NONBLOCK | TimerFlags::TFD_CLOEXEC)
        .map_err(kernel("make a timer"))?;
    let signals = SignalFd::with_flags(&mask, SfdFlags::SFD_NONBLOCK | SfdFlags::SFD_CLOEXEC)
        .map_err(kernel("make a signal descriptor"))?;
    let waiting = kernel("wait for events");
    epoll
        .add(&timer, EpollEvent::new(EpollFlags::EPOLLIN, TIMER))
        .and_then(|()| epoll.add(&wake_up, EpollEvent::new(EpollFlags::EPOLLIN, WAKE_UP)))
        .and_then(|()| epoll.add(&signals, EpollEvent::new(EpollFlags::EPOLLIN, SIGNALS)))
        .map_err(waiting)?;
    let mut daemon = Loop {
        links: Links::default(),
        routers: Vec::new(),
        unassigned: Arc::default(),
        fence,
        epoll,
        timer,
        armed: None,
        inbox,
        wake_up,
        signals,
        commands,
        claims,
        firewall,
        news,
        notes: notes.clone(),
        watch,
        prober: Prober::new(event_queue.clone()),
        event_queue,
        stops_at: None,
        probes: Vec::new(),
        conflicts: event_loop::conflicts::Conflicts::new(searches),
        pulse,
        recording,
        rested: Time::default(),
        asked: None,
        told: [None; Discard::ALL.len() + Remark::ALL.len()],
    };
    daemon.take_over(config, digest, socket::now().map_err(kernel("read the clock"))?);
    let result = daemon.run();
    // The loop's end of the commands goes, the address worker does the last ones, and only then is the last word
    // written.
    drop(daemon);
    let _ = address_worker.join();
    if let Some(lease) = lease {
        let _ = lease.join();
    }
    if let Some(recorder) = recorder {
        let _ = recorder.join();
    }
    notes.close();
    let _ = reporter.join();
    result
}

fn spawn(name: &str, work: impl FnOnce() + Send + 'static) -> Result<JoinHandle<()>, DriverError> {
    let work = move || {
        // Refused only where real-time scheduling is not in force anyway.
        let _ = process::follow_the_loop();
        work();
    };
    Builder::new().name(name.into()).stack_size(STACK).spawn(work).map_err(kernel("start a thread"))
}

/// Claims the host for this daemon, for as long as the result lives; nothing where that fails and cannot be helped.
fn claim_host(notes: &Notes) -> Result<Option<OwnedFd>, DriverError> {
    let unnoticed = match claim() {
        Ok(Claim::Ours(name)) => return Ok(Some(name)),
        Ok(Claim::Daemon(pid)) => return Err(DriverError::Taken { pid }),
        Ok(Claim::Stranger(uid)) => format!("user {uid} holds its socket name"),
        Err(error) => error.to_string(),
    };
    notes.tell(Note::Warning(format!("a second quorate-vrrpd on this host would not be noticed: {unnoticed}")));
    Ok(None)
}

/// Returns the way to the clients of virtual addresses. Without it they find out by themselves that an address moved.
fn open_clients(notes: &Notes) -> Clients {
    let (clients, problem) = Clients::open();
    if let Some(problem) = problem {
        let text = "connections to a VIP are not reset when it moves, so clients must wait for their own timeouts";
        notes.tell(Note::Warning(format!("{text}: {}", chain(&problem))));
    }
    clients
}

/// Takes off addresses that an earlier run left, and ends connections to any virtual address: a Backup answers for
/// nothing (F5).
fn purge(route: &mut Route, clients: &mut Clients, config: &Config, notes: &Notes) -> Result<(), DriverError> {
    let mut vips = Ground::of(config).addresses;
    let left = address::all(route).map_err(DriverError::Purge)?;
    vips.extend(left.iter().filter(|found| found.owner == address::Owner::Us).map(|found| found.address));
    let (mut removed, mut result) = (Vec::new(), Ok(()));
    let (reset, error) = clients.part(&vips, || (removed, result) = address::purge(route));
    for address in removed {
        notes.tell(Note::Warning(format!("{address} was left on a link by an earlier run and is removed")));
    }
    if reset > 0 || error.is_some() {
        notes.tell(Note::ClientsReset { addresses: vips, reset, error });
    }
    result.map_err(DriverError::Purge)
}

/// Returns the kernel lease, if the kernel provides it, and otherwise why not.
fn open_lease(config: &Config, now: Time) -> (Option<Lease>, Fence, Option<String>) {
    match Lease::open(Ground::of(config)) {
        Err(error) => (None, Fence::LifetimeOnly, Some(lease::problem(&error))),
        Ok(mut lease) => match lease.establish(now) {
            Ok(()) => {
                let shortfall = lease.shortfall();
                (Some(lease), Fence::Lease, shortfall)
            }
            // Kept all the same: what is in the way may go.
            Err(problem) => (Some(lease), Fence::LifetimeOnly, Some(problem)),
        },
    }
}
