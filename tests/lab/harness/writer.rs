//! A client of etcd that writes all the time: it keeps to one member, and goes to the next one when that fails.
//!
//! It waits for no answer before it writes again: a write that etcd loses while its leader changes fails alone, after
//! its own time-out, and says nothing of the others.

use super::master::Master;
use super::{Lab, go_first};
use anyhow::Context as _;
use etcd_client::{Certificate, Client, ConnectOptions, Identity, TlsOptions};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fs;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::task::{LocalSet, spawn_local};
use tokio::time::{sleep, timeout};

/// Between two writes.
const PAUSE: Duration = Duration::from_millis(5);
/// For one write.
const ATTEMPT: Duration = Duration::from_secs(1);

/// The running client.
#[derive(Debug)]
pub struct Writer {
    over: Arc<AtomicBool>,
    thread: JoinHandle<anyhow::Result<Written>>,
}

/// Its account.
#[derive(Debug, Clone, Copy, Default)]
pub struct Written {
    pub acknowledged: usize,
    pub failed: usize,
    /// Acknowledged writes that got the revision of an earlier one: etcd had lost that.
    pub repeated: usize,
    /// The longest time without an acknowledged write.
    pub longest: Duration,
}

/// A member, and what it takes to be its client.
#[derive(Clone)]
pub struct Member {
    pub at: (std::net::Ipv4Addr, u16),
    pub client: Client,
}

impl Writer {
    /// Starts it; returns once the first write is acknowledged.
    pub fn start(lab: &Lab) -> anyhow::Result<Self> {
        Self::start_every(lab, PAUSE)
    }

    /// Starts it with this pause between two writes.
    pub fn start_every(lab: &Lab, pause: Duration) -> anyhow::Result<Self> {
        let over = Arc::new(AtomicBool::new(false));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let mut members = runtime.block_on(async {
            let mut members = Vec::new();
            for master in &lab.masters {
                members.push(member(master).await?);
            }
            anyhow::Ok(members)
        })?;
        runtime.block_on(write(&mut members[0])).context("the first write is not acknowledged")?;
        let until = Arc::clone(&over);
        let thread = std::thread::spawn(move || {
            go_first();
            Ok(runtime.block_on(LocalSet::new().run_until(write_until(&members, &until, pause))))
        });
        Ok(Self { over, thread })
    }

    /// Ends it.
    pub fn end(self) -> anyhow::Result<Written> {
        self.over.store(true, Ordering::Relaxed);
        self.thread.join().map_err(|_| anyhow::anyhow!("the writer panicked"))?
    }
}

/// Connects with the certificate that the master itself has.
pub async fn member(master: &Master) -> anyhow::Result<Member> {
    let place = master.root()?.join("run/quorate/etcd");
    let read = |file: &str| fs::read(place.join(file));
    let tls = TlsOptions::new()
        .ca_certificate(Certificate::from_pem(read("ca.crt")?))
        .identity(Identity::from_pem(read("node.crt")?, read("node.key")?))
        .domain_name(&master.name);
    let at = (master.address, 2379);
    let options = ConnectOptions::new().with_tls(tls);
    Ok(Member { at, client: Client::connect([format!("https://{}:{}", at.0, at.1)], Some(options)).await? })
}

/// Returns the revision of the write.
async fn write(member: &mut Member) -> anyhow::Result<i64> {
    let attempt = async {
        // The library would connect again and again in silence where nobody listens.
        TcpStream::connect(member.at).await?;
        let answer = member.client.put("lab/written", "x", None).await?;
        anyhow::Ok(answer.header().context("no header")?.revision())
    };
    timeout(ATTEMPT, attempt).await?
}

/// The account while it is kept.
struct Account {
    written: Written,
    last: Instant,
    revisions: BTreeSet<i64>,
    /// The member that is asked.
    at: usize,
}

async fn write_until(members: &[Member], over: &AtomicBool, pause: Duration) -> Written {
    let account = Rc::new(RefCell::new(Account {
        written: Written::default(),
        last: Instant::now(),
        revisions: BTreeSet::new(),
        at: 0,
    }));
    let many = members.len();
    while !over.load(Ordering::Relaxed) {
        let (asked, account) = (account.borrow().at, Rc::clone(&account));
        let mut member = members[asked].clone();
        spawn_local(async move {
            let outcome = write(&mut member).await;
            let mut account = account.borrow_mut();
            if let Ok(revision) = outcome {
                account.written.repeated += usize::from(!account.revisions.insert(revision));
                account.written.acknowledged += 1;
                account.written.longest = account.written.longest.max(account.last.elapsed());
                account.last = Instant::now();
            } else {
                account.written.failed += 1;
                // The first of several that fail there.
                account.at = if account.at == asked { (asked + 1) % many } else { account.at };
            }
        });
        sleep(pause).await;
    }
    let open_gap = account.borrow().last.elapsed();
    sleep(ATTEMPT).await;
    let written = account.borrow().written;
    Written { longest: written.longest.max(open_gap), ..written }
}
