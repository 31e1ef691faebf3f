//! Going away on purpose, with the real units: the hand-over, the turn, maintenance.

use crate::harness::Lab;
use crate::harness::master::Master;
use crate::harness::observer::{Observer, Stamp};
use crate::harness::wait;
use anyhow::{Context as _, ensure};
use std::collections::BTreeSet;
use std::process::{Child, Output, Stdio};
use std::time::Duration;

/// For a shutdown, for a run, for the others to tell: seconds on an idle machine.
pub(super) const SOON: Duration = Duration::from_secs(90);
/// A bound that only a hand-over that did not happen reaches: an election of etcd and the death of an Active together.
const LIVELY: Duration = Duration::from_secs(10);
/// The id of what the journal says about the turn (docs/reference/metrics.md).
const TURN_ID: &str = "MESSAGE_ID=7c81db05a5494d258aba2b2e563aa709";

/// Writes keys one after the other and leaves the time of each answer, in nanoseconds, and of its end. A file
/// ends it: a signal would end the program that entered the container, and not this one in it.
const WRITER: &str = "while [ ! -e /run/lab-writer-ends ]; do etcdctl --dial-timeout=1s --command-timeout=5s \\
    --endpoints=https://127.0.0.1:2379 --cacert=/run/quorate/etcd/ca.crt --cert=/run/quorate/etcd/node.crt \\
    --key=/run/quorate/etcd/node.key put lab/turn x >/dev/null && date +%s%N; done; date +%s%N";

pub fn an_ordered_reboot_of_the_active_hands_over_first_and_no_other_master_goes_meanwhile(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    lab.form_anew()?;
    everybody_may_go(lab)?;
    let active = lab.holder()?;
    let other = (active + 1) % lab.masters.len();
    let log = lab.masters[other].var().join("writer.log");
    let mut writer = lab.masters[other].command("sh", &["-c", WRITER])?;
    let mut writer = writer.stdout(std::fs::File::create(&log)?).stderr(Stdio::null()).spawn()?;
    let observer = Observer::start()?;
    let began = Stamp::now()?;
    let came_to = reboot(lab, &observer, active, other);
    lab.masters[other].put_file("/run/lab-writer-ends", b"")?;
    let _ended = writer.wait();
    came_to?;
    let (vip, write) = (observer.longest_gap_since(began), longest_gap(&std::fs::read_to_string(&log)?));
    println!("  longest gap of the VIP {vip:?}, of the writer {write:?} (a write by etcdctl takes most of that)");
    ensure!(vip < LIVELY && write < LIVELY, "the hand-over took longer than {LIVELY:?}");
    lab.boot_all()?;
    lab.await_converged()?;
    // The holder's run gives the turn back; the next one of another master tells so.
    everybody_may_go(lab)?;
    let name = lab.masters[active].name.clone();
    let told = || {
        run_everywhere(lab)?;
        let told = lab.masters[other].must("journalctl", &["--no-pager", TURN_ID])?;
        ensure!(
            told.contains(&format!("{name} holds the reboot lock")) && told.contains("has released the reboot lock"),
            "the journal says: {told}"
        );
        Ok(())
    };
    wait::until("the journal of another master", SOON, |_, _| {}, told).map(drop)
}

fn reboot(lab: &mut Lab, observer: &Observer, active: usize, other: usize) -> anyhow::Result<()> {
    let asked = lab.masters[active].ask("quorate", &["reboot", "--wait", "60s", "--reason", "the lab"])?;
    let said = String::from_utf8_lossy(&asked.stdout).into_owned() + &String::from_utf8_lossy(&asked.stderr);
    ensure!(asked.status.success() && said.contains("holds the reboot lock"), "{}: {said}", asked.status);
    let moment = Stamp::now()?;
    lab.masters[active].await_off(SOON)?;
    let held = lab.masters[other].ask("quorate", &["reboot", "--wait", "0s"])?;
    let said = String::from_utf8_lossy(&held.stdout).into_owned();
    ensure!(held.status.code() == Some(75) && said.contains("the lab"), "{}: {said}", held.status);
    ensure!(lab.holder()? != active, "the VIP did not move");
    observer.answered_since(moment).context("the VIP does not answer")?;
    // Only a run logs the turn, and the master may be back before the timer starts one.
    run_on(&lab.masters[other..=other])
}

/// Makes a run on each master that is on.
pub(super) fn run_everywhere(lab: &Lab) -> anyhow::Result<()> {
    run_on(&lab.masters)
}

/// Makes a run, now and not when its timer comes: what it came to is for others to judge.
fn run_on(masters: &[Master]) -> anyhow::Result<()> {
    let runs = masters.iter().filter(|master| master.is_on());
    let runs = runs.map(|master| Ok(master.command("systemctl", &["start", "quorate-reconcile.service"])?.spawn()?));
    let runs: Vec<Child> = runs.collect::<anyhow::Result<_>>()?;
    runs.into_iter().try_for_each(|mut run| run.wait().map(drop).context("a run does not end"))
}

/// Checks that `quorate turn` leaves with 0 on each: it is free, and all have told that they are in order.
pub(super) fn everybody_may_go(lab: &Lab) -> anyhow::Result<()> {
    let may_go = |master: &Master| {
        let turn = master.ask("quorate", &["turn"])?;
        let said = String::from_utf8_lossy(&turn.stdout).into_owned() + &String::from_utf8_lossy(&turn.stderr);
        ensure!(turn.status.success() && said.contains("no master holds"), "{}: {}: {said}", master.name, turn.status);
        Ok(())
    };
    let look = || {
        run_everywhere(lab)?;
        lab.masters.iter().try_for_each(may_go)
    };
    wait::until("a free turn", SOON, |_, _| {}, look).map(drop)
}

fn longest_gap(log: &str) -> Duration {
    let moments: Vec<u64> = log.lines().filter_map(|line| line.trim().parse().ok()).collect();
    let gaps = moments.windows(2).map(|pair| pair[1].saturating_sub(pair[0]));
    Duration::from_nanos(gaps.max().unwrap_or(u64::MAX))
}

/// Returns what stands against a shutdown, as logind lists it.
pub(super) fn inhibitors(master: &Master) -> anyhow::Result<String> {
    master.must("systemd-inhibit", &["--list", "--no-pager", "--mode=block"])
}

fn said(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

pub fn a_reboot_that_nobody_asked_quorate_for_waits_for_its_turn_or_is_refused(lab: &mut Lab) -> anyhow::Result<()> {
    lab.converge()?;
    everybody_may_go(lab)?;
    nothing_holds_back(lab)?;
    // Another updater takes the same turn, by the socket that somebody enabled, and gives it back.
    lab.masters[2].must("systemctl", &["start", "quorate-fleetlock.socket"])?;
    let granted = fleetlock(&lab.masters[2], "pre-reboot")?;
    let turn = lab.masters[0].ask("quorate", &["turn"])?;
    let name = lab.masters[2].name.clone();
    let told = said(&turn).contains(&format!("{name} holds the reboot lock"))
        && said(&turn).contains("FleetLock: mock-workers");
    ensure!(granted.contains(" 200 ") && told, "FleetLock says: {granted}; 'quorate turn' elsewhere: {}", said(&turn));
    let back = fleetlock(&lab.masters[2], "steady-state")?;
    ensure!(back.contains(" 200 "), "FleetLock says: {back}");
    nothing_holds_back(lab)?;
    // Two in the same second, and nothing holds either back: one goes, and the other one waits, and serves meanwhile.
    let asked = [0, 1].map(|master| anyhow::Ok(lab.masters[master].command("systemctl", &["reboot"])?.spawn()?));
    for asked in asked {
        let mut asked: Child = asked?;
        ensure!(asked.wait()?.success(), "a plain reboot is held back while all is well");
    }
    let ((first, second), _) = wait::until(
        "one of them to go",
        SOON,
        |_, _| {},
        || match [lab.masters[0].has_gone_down()?, lab.masters[1].has_gone_down()?] {
            [true, false] => Ok((0, 1)),
            [false, true] => Ok((1, 0)),
            [both, _] => anyhow::bail!("{} of two are down", if both { 2 } else { 0 }),
        },
    )?;
    let name = lab.masters[first].name.clone();
    let waits = || {
        let told = lab.masters[second].must("journalctl", &["--no-pager", "--unit=quorate-handover.service"])?;
        ensure!(
            told.contains("the shutdown waits") && told.contains(&format!("{name} holds the reboot lock")),
            "{told}"
        );
        Ok(())
    };
    wait::until("the second one to wait", SOON, |_, _| {}, waits)?;
    ensure!(lab.masters[2].etcdctl(&["endpoint", "health"]).is_ok(), "the cluster has lost its quorum");
    // The third one is held back as soon as a run of it has seen that, in the words of the plan, root as well.
    let refused = || {
        run_on(&lab.masters[2..])?;
        let listed = inhibitors(&lab.masters[2])?;
        ensure!(listed.contains("quorate") && listed.contains(&format!("{name} holds the reboot lock")), "{listed}");
        Ok(())
    };
    wait::until("an inhibitor on the third one", SOON, |_, _| {}, refused)?;
    let refused = lab.masters[2].ask("systemctl", &["reboot"])?;
    ensure!(!refused.status.success(), "a plain reboot goes: {}", said(&refused));
    // What it shows at a terminal by itself.
    let refused = lab.masters[2].ask("systemctl", &["reboot", "--check-inhibitors=yes"])?;
    let words = format!("{name} holds the reboot lock");
    ensure!(
        !refused.status.success() && said(&refused).contains(&words),
        "the reason is not shown: {}",
        said(&refused)
    );
    let turn = lab.masters[2].ask("quorate", &["turn"])?;
    ensure!(said(&turn).contains("is held back: "), "{}", said(&turn));
    let ruled = lab.masters[2].ask("quorate", &["reboot", "--wait", "0s"])?;
    ensure!(ruled.status.code() == Some(75) && said(&ruled).contains(&name), "{}: {}", ruled.status, said(&ruled));
    // The first one is back and proves it; then the second one goes by itself, and keeps its turn while it is down.
    lab.boot_all()?;
    wait::until(
        "the second one to go",
        SOON,
        |_, _| {},
        || {
            run_on(&lab.masters[first..=first])?;
            ensure!(lab.masters[second].has_gone_down()?, "it still waits");
            Ok(())
        },
    )?;
    let name = lab.masters[second].name.clone();
    let held = lab.masters[2].ask("quorate", &["turn"])?;
    ensure!(
        held.status.code() == Some(75) && said(&held).contains(&format!("{name} holds the reboot lock")),
        "{}",
        said(&held)
    );
    let asked = fleetlock(&lab.masters[2], "pre-reboot")?;
    ensure!(
        asked.contains(" 409 ") && asked.contains(&format!("{name} holds the reboot lock")),
        "FleetLock says: {asked}"
    );
    // Whoever knows better goes past it, at once.
    let over = lab.masters[2].ask("quorate", &["reboot", "--force"])?;
    ensure!(over.status.success(), "there is no way past it: {}", said(&over));
    lab.masters[2].await_off(LIVELY * 2)
}

/// Writes numbered keys until it ends with its host, and notes each number that was acknowledged.
const NUMBERS: &str = "exec >/var/numbers.log 2>/dev/null; n=0; while sleep 0.05; do n=$((n+1)); etcdctl --dial-timeout=1s --command-timeout=5s \\
    --endpoints=https://127.0.0.1:2379 --cacert=/run/quorate/etcd/ca.crt --cert=/run/quorate/etcd/node.crt \\
    --key=/run/quorate/etcd/node.key put lab/numbers/$(hostname)/$n x >/dev/null && echo $n; done";

pub fn three_reboots_in_the_same_second_go_one_at_a_time_and_lose_no_write(lab: &mut Lab) -> anyhow::Result<()> {
    lab.converge()?;
    everybody_may_go(lab)?;
    nothing_holds_back(lab)?;
    for master in &lab.masters {
        // A process of the container, which goes on until nothing else is left.
        let late = "--property=DefaultDependencies=no";
        master.must("systemd-run", &["--unit=lab-numbers", late, "sh", "-c", NUMBERS])?;
    }
    let observer = Observer::start()?;
    let began = Stamp::now()?;
    let asked = [0, 1, 2].map(|master| anyhow::Ok(lab.masters[master].command("systemctl", &["reboot"])?.spawn()?));
    for asked in asked {
        let mut asked: Child = asked?;
        ensure!(asked.wait()?.success(), "a plain reboot is held back while all is well");
    }
    let mut gone = Vec::new();
    while gone.len() < lab.masters.len() {
        let back = gone.last().copied();
        let (down, _) = wait::until("the next one to go", SOON, |_, _| {}, || gone_down(lab, back))?;
        ensure!(down.len() == 1, "{} masters are away at the same time", down.len());
        let next = down[0];
        let served = lab.healthy_voters()?;
        ensure!(served == lab.masters.len() - 1, "{served} voters answer while {} is away", lab.masters[next].name);
        gone.push(next);
        lab.boot_all()?;
    }
    lab.await_converged()?;
    everybody_may_go(lab)?;
    println!("  three reboots: longest gap of the VIP {:?}", observer.longest_gap_since(began));
    let mut order = gone.clone();
    order.sort_unstable();
    ensure!(order == [0, 1, 2], "they went in this order: {gone:?}");
    lab.masters.iter().try_for_each(|master| kept(lab, master))
}

/// Returns the masters that are down, once there is one. `back` went before, was booted again and has to prove itself.
pub(super) fn gone_down(lab: &mut Lab, back: Option<usize>) -> anyhow::Result<Vec<usize>> {
    if let Some(back) = back {
        run_on(&lab.masters[back..=back])?;
    }
    let mut down = Vec::new();
    for (number, master) in lab.masters.iter_mut().enumerate() {
        if master.has_gone_down()? {
            down.push(number);
        }
    }
    ensure!(!down.is_empty(), "none has gone down");
    Ok(down)
}

/// Whatever etcd acknowledged to the writer on `master` is there.
fn kept(lab: &Lab, master: &Master) -> anyhow::Result<()> {
    let acknowledged = std::fs::read_to_string(master.var().join("numbers.log"))?;
    let prefix = format!("lab/numbers/{}/", master.name);
    let keys = lab.masters[0].etcdctl(&["get", "--prefix", "--keys-only", &prefix])?;
    let keys: BTreeSet<&str> = keys.lines().filter_map(|key| key.strip_prefix(&prefix)).collect();
    let lost: Vec<&str> = acknowledged.lines().filter(|number| !keys.contains(number)).collect();
    println!("  {}: {} writes acknowledged, {} lost", master.name, acknowledged.lines().count(), lost.len());
    ensure!(lost.is_empty() && !keys.is_empty(), "of {} acknowledged writes are lost: {lost:?}", keys.len());
    Ok(())
}

pub fn a_reboot_beside_a_dead_voter_is_refused_by_name_and_by_a_logind_that_restarted_too(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    lab.converge()?;
    everybody_may_go(lab)?;
    lab.masters[2].cut_power()?;
    let name = lab.masters[2].name.clone();
    let words = format!("the etcd member of {name} is not healthy");
    let refused = |lab: &Lab| {
        run_on(&lab.masters[..1])?;
        let listed = inhibitors(&lab.masters[0])?;
        ensure!(listed.contains("quorate") && listed.contains(&words), "logind lists: {listed}");
        Ok(())
    };
    wait::until("an inhibitor beside a dead voter", SOON, |_, _| {}, || refused(lab))?;
    let asked = lab.masters[0].ask("systemctl", &["reboot", "--check-inhibitors=yes"])?;
    ensure!(!asked.status.success() && said(&asked).contains(&words), "a plain reboot: {}", said(&asked));
    let held_back = |lab: &Lab| {
        let asked = lab.masters[0].ask("systemctl", &["reboot"])?;
        ensure!(!asked.status.success(), "a plain reboot goes: {}", said(&asked));
        let ruled = lab.masters[0].ask("quorate", &["reboot", "--wait", "0s"])?;
        ensure!(ruled.status.code() == Some(75) && said(&ruled).contains(&words), "quorate: {}", said(&ruled));
        Ok(())
    };
    held_back(lab)?;
    // No run of quorate in between: what stands has to stand by itself.
    lab.masters[0].must("systemctl", &["stop", "quorate-reconcile.timer", "quorate-reconcile.path"])?;
    lab.masters[0].must("systemctl", &["restart", "systemd-logind.service"])?;
    let listed = inhibitors(&lab.masters[0])?;
    ensure!(listed.contains(&words), "after its restart logind lists: {listed}");
    held_back(lab).context("logind restarted")?;
    lab.masters[0].must("systemctl", &["start", "quorate-reconcile.timer", "quorate-reconcile.path"])?;
    // The voter is back: nothing is held back any longer.
    lab.boot_all()?;
    lab.await_converged()?;
    everybody_may_go(lab)?;
    nothing_holds_back(lab)
}

/// No master holds an inhibitor of quorate.
pub(super) fn nothing_holds_back(lab: &Lab) -> anyhow::Result<()> {
    let free = || {
        run_everywhere(lab)?;
        lab.masters.iter().try_for_each(|master| {
            let held = inhibitors(master)?;
            ensure!(!held.contains("quorate"), "{} is held back: {held}", master.name);
            Ok(())
        })
    };
    wait::until("masters that nothing holds back", SOON, |_, _| {}, free).map(drop)
}

/// Returns what quorate-fleetlock.socket answers to zincati's own words.
fn fleetlock(master: &Master, ask: &str) -> anyhow::Result<String> {
    let body = r#"{ "client_params": { "id": "e0f3745b108f471cbd4883c6fbed8cdd", "group": "mock-workers" } }"#;
    let head = format!(
        "POST /v1/{ask} HTTP/1.1\\r\\nhost: x\\r\\nfleet-lock-protocol: true\\r\\ncontent-length: {}\\r\\n\\r\\n",
        body.len()
    );
    let script = format!("exec 3<>/dev/tcp/127.0.0.1/2383; printf '{head}%s' '{body}' >&3; cat <&3");
    master.must("bash", &["-c", &script])
}

pub fn maintenance_keeps_vip_and_leadership_away_until_it_is_ended(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    everybody_may_go(lab)?;
    let active = lab.holder()?;
    let begin = ["maintenance", "begin", "--wait", "60s", "--reason", "new disk"];
    let master = &lab.masters[active];
    let drop_in = |line: &str| {
        let place = "/run/systemd/system/quorate-vrrpd.service.d";
        master
            .must("sh", &["-ec", &format!("mkdir -p {place}; cd {place}; {line} stays.conf; systemctl daemon-reload")])
    };
    drop_in(r"printf '[Unit]\nRefuseManualStop=yes\n' >")?;
    let stayed = master.ask("quorate", &begin)?;
    drop_in("rm")?;
    let is_told = String::from_utf8_lossy(&stayed.stderr).contains("the VIP has not left");
    ensure!(stayed.status.code() == Some(8) && is_told, "{stayed:?}");
    lab.masters[active].must("quorate", &begin)?;
    let away = |lab: &Lab| {
        ensure!(lab.holder()? != active, "the VIP is still here");
        let leads = lab.masters[active].etcdctl(&["endpoint", "status", "--write-out=fields"])?;
        let field = |name: &str| leads.lines().find(|line| line.contains(name)).and_then(|line| line.split(':').nth(1));
        ensure!(field("\"MemberID\"") != field("\"Leader\""), "it leads etcd: {leads}");
        let status = lab.masters[active].status()?;
        let blocked = status.blocked.iter().any(|blocked| blocked.unblock.contains("quorate maintenance end"));
        ensure!(blocked && status.turn.is_some(), "its status does not say so: {:?} {:?}", status.blocked, status.turn);
        Ok(())
    };
    wait::until("VIP and leadership elsewhere", SOON, |_, _| {}, || away(lab))?;
    lab.masters[active].cut_power()?;
    lab.boot_all()?;
    wait::until("the same after a reboot", SOON, |_, _| {}, || away(lab))?;
    let name = lab.masters[active].name.clone();
    let held = lab.masters[(active + 1) % 3].ask("quorate", &["turn"])?;
    let said = String::from_utf8_lossy(&held.stdout).into_owned();
    ensure!(held.status.code() == Some(75) && said.contains(&format!("'quorate maintenance end' on {name}")), "{said}");
    lab.masters[active].must("quorate", &["maintenance", "end"])?;
    lab.await_converged()?;
    everybody_may_go(lab)
}
