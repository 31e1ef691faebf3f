//! A client that writes all the time and keeps account of what was acknowledged.

use crate::host::PATIENCE;
use crate::world::{World, address, name};
use etcd_client::{Certificate, Client, ConnectOptions, GetOptions, Identity, MemberAddOptions, TlsOptions};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::path::Path;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::thread;
use std::time::Duration;
use tokio::net::TcpStream;
use tokio::task::{JoinHandle, LocalSet};
use tokio::time::{Instant, sleep, timeout};

/// For one write; then the next endpoint gets its turn.
const ATTEMPT: Duration = Duration::from_millis(400);

/// For any other request. etcd itself waits for ever for a change that was lost when its leader changed.
const ANSWER: Duration = Duration::from_secs(20);

/// Returns a client of one master's member, with a certificate of the cluster CA.
pub async fn client(world: &World, master: u8) -> Client {
    connect(master, options(world, master)).await
}

/// Returns the same for whoever has the key and the certificate that lie in `material`.
pub async fn client_of(material: &Path, master: u8) -> Client {
    connect(master, options_of(material, master)).await
}

fn options(world: &World, master: u8) -> ConnectOptions {
    let material = world.place.path().join("writer");
    world.issue(&material, "writer", address(250));
    options_of(&material, master)
}

fn options_of(material: &Path, master: u8) -> ConnectOptions {
    let read = |file: &str| std::fs::read(material.join(file)).unwrap();
    let tls = TlsOptions::new()
        .ca_certificate(Certificate::from_pem(read("ca.crt")))
        .identity(Identity::from_pem(read("node.crt"), read("node.key")))
        .domain_name(name(master).as_str());
    ConnectOptions::new().with_tls(tls).with_timeout(ANSWER)
}

async fn connect(master: u8, options: ConnectOptions) -> Client {
    Client::connect([format!("https://{}:2379", address(master))], Some(options)).await.unwrap()
}

/// Removes a member by hand, however often that has to be said.
pub async fn remove(world: &World, master: u8, member: u64) {
    let until = Instant::now() + PATIENCE;
    loop {
        let mut etcd = client(world, master).await;
        let asked = etcd.member_remove(member).await;
        let listed = etcd.member_list().await;
        if listed.is_ok_and(|list| list.members().iter().all(|listed| listed.id() != member)) {
            return;
        }
        assert!(Instant::now() < until, "member {member:x} is still there: {asked:?}");
        sleep(Duration::from_millis(500)).await;
    }
}

/// Adds a learner by hand, however often that has to be said.
pub async fn add_learner(world: &World, master: u8, url: &str) {
    let until = Instant::now() + PATIENCE;
    loop {
        let mut etcd = client(world, master).await;
        let asked = etcd.member_add([url], Some(MemberAddOptions::new().with_is_learner())).await;
        let listed = etcd.member_list().await;
        if listed.is_ok_and(|list| list.members().iter().any(|listed| listed.peer_urls() == [url])) {
            return;
        }
        assert!(Instant::now() < until, "{url} is still not a member: {asked:?}");
        sleep(Duration::from_millis(500)).await;
    }
}

/// Makes a master's member the leader, so that a change asked of it needs no election and no other member's word.
pub async fn lead(world: &World, master: u8, masters: &[u8]) {
    let until = Instant::now() + PATIENCE;
    loop {
        let status = client(world, master).await.status().await.unwrap();
        let member = status.header().unwrap().member_id();
        if status.leader() == member {
            return;
        }
        for other in masters {
            // Only the leader does it; all others refuse.
            let _moved = client(world, *other).await.move_leader(member).await;
        }
        assert!(Instant::now() < until, "m{master} does not become the leader");
        sleep(Duration::from_millis(500)).await;
    }
}

/// Writes in the background of `during`, then reads back every acknowledged write. `masters` are those that write and
/// read; the longest gap between two acknowledged writes is printed.
pub async fn while_writing<T>(world: &World, masters: &[u8], during: impl Future<Output = T>) -> T {
    measured(world, masters, during).await.0
}

/// Returns the same, with the longest time in which no write was acknowledged, from the first one on.
pub async fn measured<T>(world: &World, masters: &[u8], during: impl Future<Output = T>) -> (T, Duration) {
    let account = Rc::new(RefCell::new(Account::default()));
    let set = LocalSet::new();
    let mut writers = Vec::new();
    for master in masters {
        writers.push((*master, client(world, *master).await));
    }
    let writer: JoinHandle<()> = set.spawn_local(write(writers.clone(), account.clone()));
    let result = set.run_until(during).await;
    // What was short is over before the first write.
    let first = async {
        while account.borrow().acknowledged.is_empty() {
            sleep(PAUSE).await;
        }
    };
    let _late = timeout(Duration::from_secs(10), set.run_until(first)).await;
    writer.abort();
    let _stopped = set.run_until(writer).await;
    let Account { acknowledged, longest, last } = account.take();
    // A gap that lasts to the end has no write after it.
    let longest = longest.max(last.map_or(Duration::ZERO, |last| last.elapsed()));
    assert!(!acknowledged.is_empty(), "the writer never got through");
    let (reader, found) = read_back(&mut writers).await;
    let lost: Vec<_> = acknowledged.difference(&found).collect();
    let (count, reader) = (acknowledged.len(), name(reader));
    println!("{count} acknowledged writes, {} lost as {reader} reads them, longest gap {longest:?}", lost.len());
    assert!(lost.is_empty(), "acknowledged and lost: {lost:?}");
    (result, longest)
}

/// The longest times without an acknowledged write.
pub struct Gaps {
    /// At each master's own member: what the API server beside it notices.
    pub own: Vec<(u8, Duration)>,
    /// At all of them together: what the cluster as a whole costs its clients.
    pub together: Duration,
}

impl std::fmt::Display for Gaps {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "longest without a write at any member {:?}, at each one's own {:?}", self.together, self.own)
    }
}

/// Writes at every member in the background of `during`, each client at its own one for as long as it takes, as API
/// servers do. They have a thread of their own: what quorate does to its disk meanwhile stops no client.
pub async fn beside_each<T>(world: &World, masters: &[u8], during: impl Future<Output = T>) -> (T, Gaps) {
    let (over, begun) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicUsize::new(0)));
    let (ended, wrote) = (Arc::clone(&over), Arc::clone(&begun));
    let clients: Vec<_> = masters.iter().map(|master| (*master, options(world, *master))).collect();
    let writers = thread::spawn(move || {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
        let each = clients.into_iter().map(|(master, options)| acknowledged(master, options, &wrote, &ended));
        runtime.block_on(futures_util::future::join_all(each))
    });
    // Whoever has written nothing yet would notice nothing.
    while begun.load(Ordering::Relaxed) < masters.len() {
        sleep(PAUSE).await;
    }
    let result = during.await;
    over.store(true, Ordering::Relaxed);
    let each = writers.join().unwrap();
    let longest = |mut moments: Vec<Instant>| {
        moments.sort();
        moments.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or(Duration::MAX)
    };
    let together = longest(each.iter().flat_map(|(_, moments)| moments.clone()).collect());
    let own = each.into_iter().map(|(master, moments)| (master, longest(moments))).collect();
    (result, Gaps { own, together })
}

/// Returns when the writes of one client were acknowledged; the first one is counted in `begun`.
async fn acknowledged(
    master: u8,
    options: ConnectOptions,
    begun: &AtomicUsize,
    over: &AtomicBool,
) -> (u8, Vec<Instant>) {
    let mut etcd = connect(master, options).await;
    let mut moments = Vec::new();
    while !over.load(Ordering::Relaxed) {
        if etcd.put(format!("beside/{master}"), "", None).await.is_ok() {
            begun.fetch_add(usize::from(moments.is_empty()), Ordering::Relaxed);
            moments.push(Instant::now());
        }
        sleep(PAUSE).await;
    }
    (master, moments)
}

#[derive(Default)]
struct Account {
    acknowledged: BTreeSet<u64>,
    longest: Duration,
    last: Option<Instant>,
}

/// Stays with an endpoint as long as it acknowledges.
async fn write(writers: Vec<(u8, Client)>, account: Rc<RefCell<Account>>) {
    let mut turn = 0;
    for number in 0..u64::MAX {
        let (master, mut client) = writers[turn % writers.len()].clone();
        let attempt = async {
            // The library would retry in silence without a listener.
            TcpStream::connect((address(master), 2379)).await.ok()?;
            client.put(format!("written/{number:08}"), number.to_string(), None).await.ok()
        };
        if let Ok(Some(_)) = timeout(ATTEMPT, attempt).await {
            let mut account = account.borrow_mut();
            account.acknowledged.insert(number);
            let now = Instant::now();
            account.longest = account.longest.max(account.last.map_or(Duration::ZERO, |last| now - last));
            account.last = Some(now);
        } else {
            turn += 1;
        }
        sleep(PAUSE).await;
    }
}

/// Returns what the first master that reads with quorum has.
async fn read_back(readers: &mut [(u8, Client)]) -> (u8, BTreeSet<u64>) {
    for _ in 0..READ_ATTEMPTS {
        for (master, client) in &mut *readers {
            let range = GetOptions::new().with_prefix().with_keys_only().with_limit(0);
            let read = timeout(Duration::from_secs(2), client.get("written/", Some(range))).await;
            if let Ok(Ok(found)) = read {
                let number = |key: &str| key["written/".len()..].parse().unwrap();
                return (*master, found.kvs().iter().map(|pair| number(pair.key_str().unwrap())).collect());
            }
        }
        sleep(Duration::from_millis(200)).await;
    }
    panic!("no member reads back what was acknowledged");
}

/// Tries for `time` and expects that no member says yes: there is no quorum, so whoever acknowledges is another
/// cluster.
pub async fn assert_no_write_is_acknowledged(world: &World, masters: &[u8], time: Duration) {
    let account = Rc::new(RefCell::new(Account::default()));
    let mut writers = Vec::new();
    for master in masters {
        writers.push((*master, client(world, *master).await));
    }
    let _until_then = timeout(time, write(writers, account.clone())).await;
    assert!(account.borrow().acknowledged.is_empty(), "a write was acknowledged without a quorum");
}

/// Between two writes of the writer.
const PAUSE: Duration = Duration::from_millis(5);
/// An election may be under way when the reading begins.
const READ_ATTEMPTS: usize = 30;
