//! Random faults from a seed on three or five real masters, with a client of etcd at each and one of the VIP
//! (`make chaos`). `make test` has a minute of it.
//!
//! What happens is drawn, not when each program meets it: the same seed is the same list of faults, and another run.

use crate::harness::clients::ANSWER;
use crate::harness::master::{DropPlace, Master};
use crate::harness::network::{self, Cable, Loss};
use crate::harness::observer::{Observer, Stamp};
use crate::harness::registers::{Account, Registers};
use crate::harness::{Lab, events, kube, wait};
use anyhow::{Context as _, ensure};
use quorate_testkit::chance::Chance;
use std::fs;
use std::path::Path;
use std::thread::sleep;
use std::time::{Duration, Instant};

#[derive(Debug, Clone, Copy)]
pub(super) enum Fault {
    PowerCut,
    Frozen,
    CableCut,
    /// It reaches no other master, and clients reach it.
    Parted,
    /// The others hear nothing of it, and it hears them.
    Mute,
    /// Its link to the others loses packets.
    Lossy,
    /// Nothing on it moves for most of the time, as on a host that has too much to do.
    Slow,
    EtcdKilled,
    VrrpdKilled,
    ReconcileKilled,
    NewDisk,
    FullDisk,
    /// The last entries of its log are gone, as on a disk that had only said that it wrote them.
    TornLog,
    RebootsEverywhere,
    OtherSettings,
}

const FAULTS: [Fault; 15] = [
    Fault::PowerCut,
    Fault::Frozen,
    Fault::CableCut,
    Fault::Parted,
    Fault::Mute,
    Fault::Lossy,
    Fault::Slow,
    Fault::EtcdKilled,
    Fault::VrrpdKilled,
    Fault::ReconcileKilled,
    Fault::NewDisk,
    Fault::FullDisk,
    Fault::TornLog,
    Fault::RebootsEverywhere,
    Fault::OtherSettings,
];

/// For all masters to be well again.
const HEALED_WITHIN: Duration = Duration::from_secs(240);

/// A silence of the VIP that the page names.
const NOTICED: Duration = Duration::from_secs(1);

/// For API servers to start side by side on two busy cores.
const STARTED_WITHIN: Duration = Duration::from_secs(120);

/// Objects that clients make through the VIP.
const OBJECTS_A_SECOND: usize = 4;

/// The time for which a slow host does nothing at a time.
const STILL: Duration = Duration::from_millis(200);

/// The bytes at the end of a log that a disk forgets: some entries.
const TORN: usize = 2000;

pub fn under_random_faults_etcd_stays_linearizable_and_all_masters_come_back(lab: &mut Lab) -> anyhow::Result<()> {
    let asked = |name: &str| std::env::var(name).ok().and_then(|text| text.parse::<u64>().ok());
    let seed = asked("CHAOS_SEED").unwrap_or(1);
    let minutes = asked("CHAOS_MINUTES");
    let lasts = Duration::from_secs(60 * minutes.unwrap_or(1));
    // Each takes half a processor while it starts: 'make test' has no time for them here.
    let programs = minutes.and_then(|_| kube::kept().inspect_err(|why| println!("  no API servers: {why}")).ok());
    form(lab, programs.as_deref())?;
    let Some(programs) = programs else { return trouble(lab, seed, lasts) };
    println!("  with Kubernetes {}", kube::version(&programs));
    let count = OBJECTS_A_SECOND * usize::try_from(lasts.as_secs())?;
    let pause = lasts / u32::try_from(count / events::WRITERS)?;
    let followed = events::across(count, pause, lasts + 2 * HEALED_WITHIN, || trouble(lab, seed, lasts))?;
    println!("  {count} objects came once each to a client that connected anew {} times", followed.again);
    followed.is_whole(count)
}

/// Forms a cluster on disks of its own, with API servers where there are programs of them.
fn form(lab: &mut Lab, programs: Option<&Path>) -> anyhow::Result<()> {
    lab.wipe_all()?;
    if programs.is_some() {
        lab.desk.prepare_edited(kube::with_api)?
    } else {
        lab.desk.prepare()?
    };
    lab.masters.iter().try_for_each(Master::give_disk)?;
    lab.boot_all()?;
    lab.drop_everywhere()?;
    lab.await_converged()?;
    let Some(programs) = programs else { return Ok(()) };
    lab.start_api_servers(programs)?;
    wait::until(
        "an API server at the VIP",
        STARTED_WITHIN,
        |_, _| {},
        || {
            let code = kube::get("/readyz", ANSWER)?;
            ensure!(code == 200, "it answers {code}");
            Ok(())
        },
    )
    .map(drop)
}

/// Strikes for so long, and returns once all is well again.
fn trouble(lab: &mut Lab, seed: u64, lasts: Duration) -> anyhow::Result<()> {
    let clients = Registers::start(lab)?;
    let (observer, began, start) = (Observer::start()?, Stamp::now()?, Instant::now());
    let mut chance = Chance::of(seed, 0);
    println!("  seed {seed}, {} masters, {} s", lab.masters.len(), lasts.as_secs());
    while start.elapsed() < lasts {
        let fault = chance.one_of(&FAULTS).context("there are faults")?;
        let at = usize::try_from(chance.within(0, lab.masters.len().try_into()?))?;
        let pause = Duration::from_millis(chance.within(500, 12_000));
        println!(
            "  {:>5.1} s  {fault:?} at {}, {:.1} s; {} leads etcd, {}",
            start.elapsed().as_secs_f64(),
            lab.masters[at].name,
            pause.as_secs_f64(),
            lab.leader().map_or("none", |leader| &lab.masters[leader].name),
            lab.holder().map_or_else(
                |error| error.to_string().lines().next().unwrap_or_default().to_owned(),
                |holder| format!("{} holds the VIP", lab.masters[holder].name)
            )
        );
        strike(lab, fault, at, pause)?;
        come_back(lab)?;
        sleep(Duration::from_millis(chance.within(0, 5000)));
    }
    let faults_over = Instant::now();
    // Reboots that were asked for go on one at a time, and a machine of the lab does not come back by itself.
    while let Err(why) = lab.converged() {
        ensure!(faults_over.elapsed() < HEALED_WITHIN, "the masters do not come back (seed {seed}): {why:#}");
        come_back(lab)?;
        sleep(Duration::from_millis(500));
    }
    println!("  all is well {:.1} s after the last fault", faults_over.elapsed().as_secs_f64());
    let account = clients.end(lab).with_context(|| format!("seed {seed}"))?;
    let Account { registers, acknowledged, read, longest } = account;
    println!(
        "  {registers} keys with {acknowledged} acknowledged writes and {read} reads are linearizable; longest gap of \
         writes {:.1} s, of the VIP {:.1} s",
        longest.as_secs_f64(),
        observer.longest_gap_since(began).as_secs_f64()
    );
    for (began, length) in observer.gaps_since(began).into_iter().filter(|(_, length)| *length > NOTICED) {
        println!("  the VIP was silent from {:.1} s on, for {:.1} s", began.as_secs_f64(), length.as_secs_f64());
    }
    ensure!(acknowledged > 100 && read > 100, "{acknowledged} writes and {read} reads tell too little");
    Ok(())
}

pub(super) fn strike(lab: &mut Lab, fault: Fault, at: usize, pause: Duration) -> anyhow::Result<()> {
    let systemctl =
        |master: &mut Master, words: &[&str]| unless_down(master, |it| it.ask("systemctl", words).map(drop));
    let kill = |master: &mut Master, unit: &str| systemctl(master, &["kill", "--signal=KILL", unit]).map(drop);
    let all = lab.masters.len();
    let master = &mut lab.masters[at];
    let loss = match fault {
        Fault::Parted => Some(Loss::All),
        Fault::Mute => Some(Loss::OneWay),
        Fault::Lossy => Some(Loss::Some),
        _ => None,
    };
    if let Some(loss) = loss {
        master.part(loss)?;
        sleep(pause);
        return network::unite();
    }
    match fault {
        Fault::PowerCut => master.cut_power()?,
        Fault::Frozen => return freeze(master, pause).map(drop),
        Fault::Slow => {
            let until = Instant::now() + pause;
            while Instant::now() < until && freeze(master, STILL)? {
                sleep(STILL / 4);
            }
            return Ok(());
        }
        Fault::FullDisk => {
            master.fill_disk()?;
            sleep(pause);
            return master.free_disk();
        }
        Fault::CableCut => unless_down(master, |master| master.set_cable(Cable::Cut)).map(drop)?,
        Fault::EtcdKilled => kill(master, "quorate-etcd.service")?,
        Fault::VrrpdKilled => kill(master, "quorate-vrrpd.service")?,
        Fault::ReconcileKilled => kill(master, "quorate-reconcile.service")?,
        // One disk at a time: of two that lose something nothing is promised.
        Fault::NewDisk | Fault::TornLog if lab.healthy_voters().is_ok_and(|healthy| healthy == all) => {
            let master = &mut lab.masters[at];
            master.cut_power()?;
            if matches!(fault, Fault::NewDisk) {
                master.wipe()?;
                master.give_disk()?
            } else {
                tear(master)?
            }
            lab.boot_all()?;
            deliver(lab)?;
        }
        Fault::RebootsEverywhere => {
            // One that is held back says so and stays.
            lab.masters.iter_mut().try_for_each(|master| systemctl(master, &["reboot"]).map(drop))?;
        }
        Fault::OtherSettings => settings(lab)?,
        _ => {}
    }
    sleep(pause);
    Ok(())
}

/// Freezes a master for `time`. Returns false if it went down instead.
fn freeze(master: &mut Master, time: Duration) -> anyhow::Result<bool> {
    unless_down(master, |master| {
        master.freeze()?;
        sleep(time);
        master.thaw()
    })
}

/// Takes the last bytes off the log of a master that is off.
fn tear(master: &Master) -> anyhow::Result<()> {
    let logs = master.var().join("lib/quorate-etcd/member/wal");
    let files = fs::read_dir(&logs).with_context(|| format!("no log in '{}'", logs.display()))?;
    let files = files.map(|file| Ok(file?.path())).collect::<std::io::Result<Vec<_>>>()?;
    let last = files.into_iter().filter(|file| file.extension().is_some_and(|kind| kind == "wal")).max();
    let last = last.context("a log without a segment")?;
    let mut bytes = fs::read(&last)?;
    // Its space is there before it is written.
    let end = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |at| at + 1);
    bytes[end.saturating_sub(TORN)..end].fill(0);
    Ok(fs::write(last, bytes)?)
}

/// Signs the next generation with another `snapshotCount`: every member is restarted for it, one at a time.
fn settings(lab: &mut Lab) -> anyhow::Result<()> {
    let text = fs::read_to_string(lab.desk.manifest())?;
    let generation = text.split("generation: ").nth(1).and_then(|rest| rest.split_whitespace().next());
    let generation: u64 = generation.context("no generation")?.parse()?;
    let [old, new] = [generation, generation + 1].map(|generation| format!("generation: {generation} "));
    let counts = ["snapshotCount: 20000", "snapshotCount: 30000"];
    let (from, to) = match counts.iter().position(|count| text.contains(count)) {
        Some(at) => (counts[at], counts[1 - at].to_owned()),
        None => ("phase: genesis", format!("phase: genesis\n    {}", counts[0])),
    };
    lab.desk.revise(&[(&old, &new), (from, &to)])?;
    deliver(lab)
}

/// Delivers the manifest to a place that outlasts a reboot.
fn deliver(lab: &mut Lab) -> anyhow::Result<()> {
    for at in 0..lab.masters.len() {
        let files = lab.desk.drop_for(&lab.masters[at])?;
        let files: Vec<_> = files.iter().map(|(name, bytes)| (*name, bytes.as_slice())).collect();
        let put = |master: &Master| master.put_drop(DropPlace::Var, &files);
        if !unless_down(&mut lab.masters[at], put)? {
            lab.boot_all()?;
            put(&lab.masters[at])?;
        }
    }
    Ok(())
}

/// Acts on a master, which an earlier reboot may take down at any moment. Returns false if it did.
pub(super) fn unless_down(master: &mut Master, act: impl Fn(&Master) -> anyhow::Result<()>) -> anyhow::Result<bool> {
    act(master).map(|()| true).or_else(|error| master.await_off(Duration::from_secs(60)).map(|()| false).context(error))
}

/// Plugs and boots everything.
pub(super) fn come_back(lab: &mut Lab) -> anyhow::Result<()> {
    for master in &mut lab.masters {
        if !master.has_gone_down()? {
            unless_down(master, |master| master.set_cable(Cable::Plugged))?;
        }
    }
    lab.boot_all()?;
    // One that goes down just now starts nothing; it comes back with the next call.
    let _later = lab.restart_api_servers();
    Ok(())
}
