//! Status and metrics follow a fault without waiting for the reconcile timer.
//!
//! The timer is set to a day, so only the product can start a run. The times are printed and not asserted.

use crate::harness::master::Master;
use crate::harness::{Lab, wait};
use anyhow::{Context as _, ensure};
use quorate_master::status::{Asked, EtcdStatus, Health, MemberRole, Status, VrrpRole};
use std::fs;
use std::time::{Duration, Instant};

const SHOWN_WITHIN: Duration = Duration::from_secs(120);
const TIMER: &str = "quorate-reconcile.timer";
const WATCH: &str = "quorate-shutdown-watch.service";
const SLOW_TIMER: &str = "/run/systemd/system/quorate-reconcile.timer.d";
/// The time in which the trigger regains the two runs that one fault and its repair take.
const REST: Duration = Duration::from_secs(20);

pub fn status_and_metrics_follow_a_lost_and_a_returning_master_without_the_timer(lab: &mut Lab) -> anyhow::Result<()> {
    // Maintenance needs the same generation on all masters.
    lab.form_anew()?;
    for (fault, is_active) in [("power cut of the Active and leader", true), ("power cut of a Backup", false)] {
        let holder = lab.holder()?;
        let (victim, witness) = if is_active { (holder, (holder + 1) % 3) } else { ((holder + 1) % 3, holder) };
        lab.have_lead(holder)?;
        prepare(lab, witness, victim)?;
        let start = Instant::now();
        lab.masters[victim].cut_power()?;
        measure(fault, lab, witness, victim, Health::Unhealthy, start)?;
        lab.boot_all()?;
        measure("its return", lab, witness, victim, Health::Healthy, serving(&lab.masters[victim])?)?;
        lab.await_converged()?;
    }

    let witness = lab.holder()?;
    let victim = (witness + 1) % 3;
    let signal = |name: &str| lab.masters[victim].must("systemctl", &["kill", "--signal", name, "quorate-etcd"]);
    prepare(lab, witness, victim)?;
    let start = Instant::now();
    signal("STOP")?;
    measure("a peer's etcd frozen", lab, witness, victim, Health::Unhealthy, start)?;
    let seen = as_nobody(&lab.masters[witness])?;
    ensure!(matches!(seen.asked, Some(Asked::No { .. })), "a user without the key gets {:?}", seen.asked);
    ensure!(seen.masters[victim].health == Health::Unhealthy, "a user without the key sees {:?}", seen.masters);
    let start = Instant::now();
    signal("CONT")?;
    measure("its thaw", lab, witness, victim, Health::Healthy, start)?;

    // systemd restarts a killed member after two seconds; this keeps it dead until the metrics have shown it.
    prepare(lab, witness, victim)?;
    let start = Instant::now();
    signal("KILL")?;
    lab.masters[victim].freeze()?;
    measure("a peer's etcd killed", lab, witness, victim, Health::Unhealthy, start)?;
    lab.masters[victim].thaw()?;
    measure("its restart", lab, witness, victim, Health::Healthy, serving(&lab.masters[victim])?)?;

    flap(lab, witness, victim)?;
    maintenance(lab, witness)?;
    for master in &lab.masters {
        set_timer(master, &format!("rm -rf {SLOW_TIMER}"))?;
    }
    lab.await_converged()
}

/// Slows the witness's timer, and waits until it shows a healthy victim and is at rest.
fn prepare(lab: &Lab, witness: usize, victim: usize) -> anyhow::Result<()> {
    let slow = "[Timer]\\nOnBootSec=\\nOnActiveSec=1d\\n";
    set_timer(&lab.masters[witness], &format!("mkdir -p {SLOW_TIMER} && printf '{slow}' >{SLOW_TIMER}/slow.conf"))?;
    until("healthy metrics", || metrics_show(lab, witness, victim, Health::Healthy))?;
    std::thread::sleep(REST);
    Ok(())
}

fn set_timer(master: &Master, edit: &str) -> anyhow::Result<()> {
    master.must("sh", &["-c", &format!("{edit} && systemctl daemon-reload && systemctl restart {TIMER}")]).map(drop)
}

/// Waits until the member of `master` serves, and returns that moment.
fn serving(master: &Master) -> anyhow::Result<Instant> {
    until("the member to serve", || {
        ensure!(master.unit("quorate-etcd.service", "ActiveState")? == "active", "it is not active");
        Ok(())
    })
}

/// Waits until status and metrics on the witness show the victim's `health`, and prints both times since `start`.
fn measure(what: &str, lab: &Lab, witness: usize, victim: usize, health: Health, start: Instant) -> anyhow::Result<()> {
    let (file, names) = (metrics_file(lab, witness)?, expected_metrics(lab, victim, health));
    let (status, metrics) = std::thread::scope(|scope| {
        let metrics = scope.spawn(|| until("the metrics", || has_lines(&file, &names)));
        (until("the status", || status_shows(&lab.masters[witness].status()?, victim, health)), metrics.join())
    });
    let metrics = metrics.ok().context("the thread that reads the metrics panicked")?;
    let [status, metrics] = [status?, metrics?].map(|shown| (shown - start).as_secs_f64());
    println!("    {what}: status after {status:.1} s, metrics after {metrics:.1} s");
    Ok(())
}

fn status_shows(status: &Status, victim: usize, health: Health) -> anyhow::Result<()> {
    let (seen, spare) = (&status.masters[victim], usize::from(health == Health::Healthy));
    ensure!(matches!(status.asked, Some(Asked::Yes { .. })), "the members were not asked: {:?}", status.asked);
    ensure!(matches!(status.etcd, EtcdStatus::Quorate { may_lose, .. } if may_lose == spare), "{:?}", status.etcd);
    ensure!(seen.health == health, "{seen:?}");
    let has_role = seen.member == MemberRole::Leader || seen.vrrp != VrrpRole::Unknown;
    ensure!(health == Health::Healthy || !has_role, "{seen:?}");
    ensure!(status.vip.as_ref().is_some_and(|vip| vip.active.is_some()), "no Active");
    Ok(())
}

fn metrics_file(lab: &Lab, witness: usize) -> anyhow::Result<std::path::PathBuf> {
    Ok(lab.masters[witness].root()?.join("run/quorate/metrics.prom"))
}

fn expected_metrics(lab: &Lab, victim: usize, health: Health) -> Vec<String> {
    let (name, healthy) = (&lab.masters[victim].name, u8::from(health == Health::Healthy));
    let mut lines = vec![
        format!("quorate_etcd_member_healthy{{master=\"{name}\"}} {healthy}"),
        format!("quorate_etcd_expendable_voters {healthy}"),
    ];
    lines.extend((healthy == 0).then(|| format!("quorate_vip_active{{master=\"{name}\"}} 0")));
    lines
}

fn metrics_show(lab: &Lab, witness: usize, victim: usize, health: Health) -> anyhow::Result<()> {
    has_lines(&metrics_file(lab, witness)?, &expected_metrics(lab, victim, health))
}

fn has_lines(file: &std::path::Path, lines: &[String]) -> anyhow::Result<()> {
    let text = fs::read_to_string(file)?;
    let missing = lines.iter().find(|line| !text.lines().any(|has| has == *line));
    missing.map_or(Ok(()), |line| anyhow::bail!("no '{line}'"))
}

/// Freezes and thaws a member until the trigger's limit applies. No unit fails, and the last change is followed.
fn flap(lab: &Lab, witness: usize, victim: usize) -> anyhow::Result<()> {
    let master = &lab.masters[witness];
    let signal = |name: &str| lab.masters[victim].must("systemctl", &["kill", "--signal", name, "quorate-etcd"]);
    let process = master.unit(WATCH, "MainPID")?;
    for name in ["STOP", "CONT"].repeat(10).into_iter().chain(["STOP"]) {
        signal(name)?;
        std::thread::sleep(Duration::from_millis(if name == "STOP" { 2000 } else { 700 }));
    }
    until("the last loss", || metrics_show(lab, witness, victim, Health::Unhealthy))?;
    // Each look at a frozen member opens a connection, and each must end after the handshake's ten seconds.
    std::thread::sleep(Duration::from_secs(30));
    let open = fs::read_dir(master.root()?.join(format!("proc/{process}/fd")))?.count();
    signal("CONT")?;
    ensure!(open < 40, "{WATCH} has {open} open files beside a frozen member");
    until("the last return", || metrics_show(lab, witness, victim, Health::Healthy))?;
    let failed = master.must("systemctl", &["list-units", "--failed", "--no-legend", "quorate*"])?;
    ensure!(failed.trim().is_empty(), "a flapping peer made units fail: {failed}");
    ensure!(master.unit(WATCH, "MainPID")? == process, "{WATCH} was restarted");
    Ok(())
}

/// Puts the Active into maintenance. It hears no advertisements then, and still names its successor.
fn maintenance(lab: &Lab, holder: usize) -> anyhow::Result<()> {
    let master = &lab.masters[holder];
    lab.await_converged()?;
    master.must("quorate", &["maintenance", "begin", "--wait", "2m", "--reason", "a test"])?;
    let start = Instant::now();
    let shown = until("the successor", || {
        let active = master.status()?.vip.and_then(|vip| vip.active).context("no Active is named")?;
        ensure!(active.as_str() == lab.masters[lab.holder()?].name && active.as_str() != master.name, "{active}");
        Ok(())
    })?;
    println!("    maintenance: status names the successor after {:.1} s", (shown - start).as_secs_f64());
    master.must("quorate", &["maintenance", "end"]).map(drop)
}

fn as_nobody(master: &Master) -> anyhow::Result<Status> {
    let output = master.ask("runuser", &["-u", "nobody", "--", "quorate", "status", "--json"])?;
    serde_json::from_slice(&output.stdout).context("no status for a user without rights")
}

/// Returns the moment at which `look` first succeeds.
fn until(what: &str, look: impl FnMut() -> anyhow::Result<()>) -> anyhow::Result<Instant> {
    wait::until(what, SHOWN_WITHIN, |_, _| {}, look).map(|_| Instant::now())
}
