//! Clients of the API server at the VIP: those that wait in silence, and one that asks over new connections.

use super::kube;
use super::network::VIP;
use nix::poll::{PollFd, PollFlags, PollTimeout, poll};
use std::io::{Error, ErrorKind};
use std::net::{IpAddr, TcpStream};
use std::os::fd::AsFd;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};
use std::thread::{JoinHandle, sleep, spawn};
use std::time::{Duration, Instant};

/// The time that a client waits for one answer, and the time from one request to the next.
pub const ANSWER: Duration = Duration::from_millis(500);
pub const ASK_EVERY: Duration = Duration::from_millis(40);
/// Opens so many watches that wait in silence, for `limit` at most; each tells when the other side ended it.
pub fn watches(count: usize, limit: Duration) -> anyhow::Result<mpsc::Receiver<Instant>> {
    watches_at(VIP.into(), count, limit)
}

/// Does the same at one of several virtual addresses.
pub fn watches_at(vip: IpAddr, count: usize, limit: Duration) -> anyhow::Result<mpsc::Receiver<Instant>> {
    let (ended, all) = mpsc::channel();
    for _ in 0..count {
        let watch = kube::watch_at(vip, "/api/v1/namespaces/default/configmaps?watch=true", limit)?;
        let ended = ended.clone();
        spawn(move || {
            // One that reached its own limit learned nothing.
            let is_over = |error: &Error| matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut);
            if !watch().is_err_and(|error| is_over(&error)) {
                let _ = ended.send(Instant::now());
            }
        });
    }
    Ok(all)
}

/// Opens so many connections that say nothing at all; each tells when it ended. The API server closes such a one by
/// itself half a minute later.
pub fn idle(count: usize) -> anyhow::Result<mpsc::Receiver<Instant>> {
    let mut open = (0..count).map(|_| kube::connect(ANSWER * 10)).collect::<anyhow::Result<Vec<TcpStream>>>()?;
    let (ended, all) = mpsc::channel();
    spawn(move || {
        while !open.is_empty() {
            let mut waiting: Vec<_> =
                open.iter().map(|stream| PollFd::new(stream.as_fd(), PollFlags::POLLIN)).collect();
            if poll(&mut waiting, PollTimeout::from(100_u8)).is_err() {
                return;
            }
            let over: Vec<bool> = waiting.iter().map(|one| one.any().unwrap_or(true)).collect();
            let now = Instant::now();
            let mut over = over.into_iter();
            // Whoever listened no longer is gone, and its connections with it.
            open.retain(|_| !over.next().unwrap_or_default() || ended.send(now).is_err());
        }
    });
    Ok(all)
}

/// Returns when those of `count` clients learned that did within `limit` of `start`, the first ones first.
pub fn learned(clients: &mpsc::Receiver<Instant>, count: usize, start: Instant, limit: Duration) -> Vec<Duration> {
    let mut learned = Vec::new();
    while learned.len() < count {
        let Ok(at) = clients.recv_timeout(limit.saturating_sub(start.elapsed())) else { break };
        learned.push(at.saturating_duration_since(start));
    }
    learned.sort();
    learned
}

/// A client that asks again and again over new connections, whether the former request was answered or not.
#[derive(Debug)]
pub struct Asking {
    done: Arc<AtomicBool>,
    thread: JoinHandle<Vec<Request>>,
}

/// One request.
#[derive(Debug, Clone, Copy)]
pub struct Request {
    pub begun: Instant,
    pub ended: Instant,
    pub answered: bool,
}

/// The requests and their answers.
#[derive(Debug, Default)]
pub struct Asked {
    pub requests: usize,
    pub failed: usize,
    pub last_failure: Option<Instant>,
    /// The longest time without an answer.
    pub longest: Duration,
    /// The start and length of each time without an answer, the longest first.
    pub gaps: Vec<(Instant, Duration)>,
    /// From the first request that failed to the first one after the last that failed.
    pub window: Duration,
}

impl std::fmt::Display for Asked {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{} of {} failed, longest without an answer {:?}", self.failed, self.requests, self.longest)
    }
}

impl Asking {
    pub fn start(path: &'static str) -> Self {
        Self::at_port(kube::PORT, path)
    }

    /// Starts one that asks at this port of the VIP.
    pub fn at_port(port: u16, path: &'static str) -> Self {
        let done = Arc::new(AtomicBool::new(false));
        let end = Arc::clone(&done);
        let ask = move || {
            let begun = Instant::now();
            let answered = kube::get_through((VIP, port).into(), path, ANSWER).is_ok_and(|code| code == 200);
            Request { begun, ended: Instant::now(), answered }
        };
        let thread = spawn(move || {
            let mut under_way = Vec::new();
            while !end.load(Ordering::Relaxed) {
                under_way.push(spawn(ask));
                sleep(ASK_EVERY);
            }
            under_way.into_iter().filter_map(|request| request.join().ok()).collect()
        });
        Self { done, thread }
    }

    /// Ends it; what it saw.
    pub fn end(self) -> Asked {
        self.done.store(true, Ordering::Relaxed);
        Asked::of(&self.thread.join().unwrap_or_default())
    }
}

impl Asked {
    /// Sums up `requests`, which are in the order of their start.
    pub fn of(requests: &[Request]) -> Self {
        let (answers, failures): (Vec<Request>, Vec<Request>) = requests.iter().partition(|request| request.answered);
        // From the beginning to the end: a gap that has not ended counts as well.
        let mut moments: Vec<Instant> = answers.iter().map(|request| request.ended).collect();
        moments.extend(requests.first().map(|request| request.begun));
        // Not the end of the last request: no other is sent while that one waits for its time-out.
        moments.extend(requests.last().map(|request| request.begun));
        moments.sort();
        let mut gaps: Vec<_> = moments.windows(2).map(|pair| (pair[0], pair[1].duration_since(pair[0]))).collect();
        gaps.sort_by_key(|(_, length)| std::cmp::Reverse(*length));
        let window = failures.first().zip(failures.last());
        Self {
            requests: requests.len(),
            failed: failures.len(),
            last_failure: failures.iter().map(|request| request.ended).max(),
            longest: gaps.first().map(|(_, length)| *length).unwrap_or_default(),
            gaps,
            window: window.map_or(Duration::ZERO, |(first, last)| last.begun.duration_since(first.begun) + ASK_EVERY),
        }
    }
}
