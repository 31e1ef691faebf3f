//! Clients of etcd that read and write the same keys at different masters, and remember what they saw and when: what a
//! cluster that loses a write, or is two, gives itself away by.

use super::writer::{self, Member};
use super::{Lab, go_first};
use anyhow::Context as _;
use etcd_client::GetOptions;
use quorate_testkit::chance::Chance;
use quorate_testkit::history::History;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread::JoinHandle;
use std::time::{Duration, Instant};
use tokio::net::TcpStream;
use tokio::task::LocalSet;
use tokio::time::{sleep, timeout};

/// All clients are at one key for so long: what is written last stays to be read at the end.
const EACH: Duration = Duration::from_secs(2);
/// For one operation.
const ATTEMPT: Duration = Duration::from_secs(2);
const BELOW: &str = "lab/register/";

/// The running clients.
#[derive(Debug)]
pub struct Registers {
    over: Arc<AtomicBool>,
    began: Instant,
    thread: JoinHandle<Seen>,
}

/// Their memories.
#[derive(Debug, Default)]
struct Seen {
    registers: BTreeMap<u64, History>,
    /// The times when writes were acknowledged.
    answered: Vec<u64>,
}

/// Their account.
#[derive(Debug, Clone, Copy)]
pub struct Account {
    pub registers: usize,
    pub acknowledged: usize,
    pub read: usize,
    /// The longest time in which no write was acknowledged.
    pub longest: Duration,
}

fn nanoseconds(since: Instant) -> u64 {
    u64::try_from(since.elapsed().as_nanos()).unwrap_or(u64::MAX)
}

impl Registers {
    /// Starts one client at each master.
    pub fn start(lab: &Lab) -> anyhow::Result<Self> {
        let over = Arc::new(AtomicBool::new(false));
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        let members = runtime.block_on(async {
            let mut members = Vec::new();
            for master in &lab.masters {
                members.push(writer::member(master).await?);
            }
            anyhow::Ok(members)
        })?;
        let (until, began) = (Arc::clone(&over), Instant::now());
        let thread = std::thread::spawn(move || {
            go_first();
            let clients = members.into_iter().zip(1..).map(|(member, number)| client(member, number, began, &until));
            let seen = runtime.block_on(LocalSet::new().run_until(futures_util::future::join_all(clients)));
            seen.into_iter().fold(Seen::default(), |mut all, one| {
                all.answered.extend(one.answered);
                one.registers
                    .into_iter()
                    .for_each(|(key, history)| all.registers.entry(key).or_default().join(history));
                all
            })
        });
        Ok(Self { over, began, thread })
    }

    /// Ends them, reads every key once more at a master, and judges what was seen of each.
    pub fn end(self, lab: &Lab) -> anyhow::Result<Account> {
        self.over.store(true, Ordering::Relaxed);
        let ended = nanoseconds(self.began);
        let mut seen = self.thread.join().map_err(|_| anyhow::anyhow!("a client panicked"))?;
        // A gap may begin with the run, or last to its end.
        seen.answered.extend([0, ended]);
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build()?;
        runtime.block_on(async {
            let mut member = writer::member(&lab.masters[0]).await?;
            for (key, history) in &mut seen.registers {
                let began = nanoseconds(self.began);
                history.read(get(&mut member, *key).await?, began, nanoseconds(self.began));
            }
            anyhow::Ok(())
        })?;
        let (mut acknowledged, mut read) = (0, 0);
        for (key, history) in &seen.registers {
            history.judge().map_err(anyhow::Error::msg).with_context(|| format!("{BELOW}{key} is not linearizable"))?;
            let size = history.size();
            (acknowledged, read) = (acknowledged + size.0, read + size.1);
        }
        seen.answered.sort_unstable();
        let longest = seen.answered.windows(2).map(|pair| pair[1] - pair[0]).max().unwrap_or_default();
        let longest = Duration::from_nanos(longest);
        Ok(Account { registers: seen.registers.len(), acknowledged, read, longest })
    }
}

async fn client(mut member: Member, number: u64, start: Instant, over: &AtomicBool) -> Seen {
    let (mut seen, mut chance, mut value) = (Seen::default(), Chance::of(number, 4), number << 40);
    while !over.load(Ordering::Relaxed) {
        let key = start.elapsed().as_secs() / EACH.as_secs();
        let history = seen.registers.entry(key).or_default();
        let began = nanoseconds(start);
        if chance.once_in(2) {
            value += 1;
            let done = timeout(ATTEMPT, put(&mut member, key, value)).await;
            let ended = matches!(done, Ok(Ok(()))).then(|| nanoseconds(start));
            history.wrote(value, began, ended);
            seen.answered.extend(ended);
        } else if let Ok(Ok(value)) = timeout(ATTEMPT, get(&mut member, key)).await {
            history.read(value, began, nanoseconds(start));
        }
        sleep(Duration::from_millis(chance.within(1, 40))).await;
    }
    seen
}

async fn put(member: &mut Member, key: u64, value: u64) -> anyhow::Result<()> {
    // The library would connect again and again in silence where nobody listens.
    TcpStream::connect(member.at).await?;
    member.client.put(format!("{BELOW}{key}"), value.to_string(), None).await?;
    Ok(())
}

/// Reads as etcd does by default, with the word of its leader that it still leads.
async fn get(member: &mut Member, key: u64) -> anyhow::Result<Option<u64>> {
    TcpStream::connect(member.at).await?;
    let found = member.client.get(format!("{BELOW}{key}"), None::<GetOptions>).await?;
    found.kvs().first().map(|found| Ok(found.value_str()?.parse()?)).transpose()
}
