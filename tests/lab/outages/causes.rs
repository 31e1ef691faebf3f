//! etcd's and the kernel's own figures for the longest gaps of the load run.

use crate::harness::Lab;
use anyhow::Context as _;
use std::fs;
use std::thread::sleep;
use std::time::{Duration, Instant, SystemTime};

const SAMPLE_EVERY: Duration = Duration::from_millis(100);
/// The gaps that are explained.
const SHOWN: usize = 5;

/// The kernel's counters at one moment.
#[derive(Debug, Clone, Copy)]
pub struct Sample {
    at: Instant,
    /// Processor time that the hypervisor withheld, in hundredths of a second.
    stolen: u64,
    /// Pages that processes had to wait for, because they were not in memory.
    faults: u64,
    /// Of the machine's own disks: sectors written, and requests under way.
    sectors: u64,
    in_flight: u64,
}

/// Reads the counters for as long as the load `goes_on`.
pub fn sample(goes_on: impl Fn() -> bool) -> anyhow::Result<Vec<Sample>> {
    let disks = fs::read_dir("/sys/block")?.flatten().map(|disk| disk.path());
    let disks: Vec<_> = disks.filter(|disk| disk.join("device").exists()).collect();
    let field = |text: &str, at| anyhow::Ok(text.split_whitespace().nth(at).context("no such field")?.parse::<u64>()?);
    let mut samples = Vec::new();
    while goes_on() {
        let stolen = field(&fs::read_to_string("/proc/stat")?, 8)?;
        let faults = field(fs::read_to_string("/proc/vmstat")?.split_once("pgmajfault").context("no faults")?.1, 0)?;
        let mut sample = Sample { at: Instant::now(), stolen, faults, sectors: 0, in_flight: 0 };
        for disk in &disks {
            let stat = fs::read_to_string(disk.join("stat"))?;
            sample.sectors += field(&stat, 6)?;
            sample.in_flight += field(&stat, 8)?;
        }
        samples.push(sample);
        sleep(SAMPLE_EVERY);
    }
    Ok(samples)
}

/// Prints each of the longest `gaps` with the counters and etcd's slow syncs and compactions of that time.
pub fn print(lab: &Lab, gaps: &[(Instant, Duration)], samples: &[Sample]) -> anyhow::Result<()> {
    let events = events(lab)?;
    let during = |&(from, length): &(Instant, Duration)| {
        let overlaps = move |(_, ended, took): &&Event| *ended > from && *ended - *took < from + length;
        events.iter().filter(overlaps).map(|(name, _, took)| format!("{name} {took:.1?}")).collect::<Vec<_>>()
    };
    let long: Vec<_> = gaps.iter().filter(|(_, length)| length.as_secs() >= 1).collect();
    let explained = long.iter().filter(|gap| !during(gap).is_empty()).count();
    println!("{} gaps of a second or more, {explained} of them during a slow sync or a compaction", long.len());
    for gap @ &(from, length) in gaps.iter().take(SHOWN) {
        let within: Vec<_> = samples.iter().filter(|it| (from..from + length).contains(&it.at)).collect();
        let Some((first, last)) = within.first().zip(within.last()) else { continue };
        let late = within.windows(2).map(|pair| pair[1].at - pair[0].at).max().unwrap_or_default();
        println!(
            "gap of {length:.2?}: in etcd: {:?}; {} major faults; disk: {} MiB written, {} requests under way on average; \
             {} ms stolen; a sleeping thread woke at most {:.0?} late",
            during(gap),
            last.faults - first.faults,
            (last.sectors - first.sectors) >> 11,
            within.iter().map(|it| it.in_flight).sum::<u64>() / within.len() as u64,
            (last.stolen - first.stolen) * 10,
            late.saturating_sub(SAMPLE_EVERY),
        );
    }
    Ok(())
}

/// A master's name with the kind of event, its end, and its length.
type Event = (String, Instant, Duration);

/// Returns the syncs of etcd's log that took over a second, and its compactions.
fn events(lab: &Lab) -> anyhow::Result<Vec<Event>> {
    let mut events = Vec::new();
    for master in &lab.masters {
        let journal = master.must("journalctl", &["--unit=quorate-etcd", "--output=cat"])?;
        for line in journal
            .lines()
            .filter(|line| line.contains("slow fdatasync") || line.contains("finished scheduled compaction"))
        {
            let entry: serde_json::Value = serde_json::from_str(line)?;
            let text = |key: &str| entry[key].as_str().with_context(|| format!("no '{key}' in {line}"));
            let ago = SystemTime::from(text("ts")?.parse::<jiff::Timestamp>()?).elapsed()?;
            let took = text("took")?.parse::<jiff::SignedDuration>()?.unsigned_abs();
            events.push((format!("{}: {}", master.name, text("msg")?), Instant::now() - ago, took));
        }
    }
    Ok(events)
}
