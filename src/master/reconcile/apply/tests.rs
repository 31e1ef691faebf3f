//! A simulated host, killed between and inside any two steps: the next run has to finish what was begun.

use super::super::sim::{self, Death, SimHost};
use super::*;
use crate::vip::link::Carrier;
use quorate_base::plan::Step;
use quorate_model::reboot_lock::{BootId, LockState, Purpose, RebootLock};
use quorate_system::systemd::UnitState;
use quorate_vrrp::config::Config;

fn desired() -> Desired {
    sim::desired(&[])
}

async fn run(host: &mut SimHost, patience: Duration) -> (Ending, Vec<String>) {
    let mut done = Vec::new();
    let ending = converge(host, &desired(), Instant::now() + patience, &mut |event| {
        if let Event::Done(Step { action, .. }) = event {
            done.push(action.to_string());
        }
    })
    .await;
    (ending, done)
}

#[tokio::test(start_paused = true)]
async fn an_empty_host_becomes_a_member_and_then_there_is_nothing_left_to_do() {
    let mut host = SimHost::new();
    let (ending, done) = run(&mut host, Duration::ZERO).await;
    assert!(matches!(ending, Ending::Converged), "{ending:?} after {done:#?}");
    let (ending, done) = run(&mut host, Duration::ZERO).await;
    assert!(matches!(ending, Ending::Converged));
    assert_eq!(done, Vec::<String>::new());
}

#[tokio::test(start_paused = true)]
async fn killed_before_or_after_any_step_the_next_run_converges() {
    let (_, steps) = run(&mut SimHost::new(), Duration::ZERO).await;
    assert!(steps.len() > 8, "a shrunken plan would make this test empty: {steps:#?}");
    for at in 1..=steps.len() {
        for death in [Death::Before(at), Death::After(at)] {
            let mut host = SimHost { death, ..SimHost::new() };
            let (ending, _) = run(&mut host, Duration::ZERO).await;
            assert!(matches!(ending, Ending::Failed(_)), "{death:?}: {ending:?}");
            (host.death, host.executed) = (Death::Never, 0);
            let (ending, done) = run(&mut host, Duration::ZERO).await;
            // Also between the marker `executed` and the start: the directory shows that etcd never began.
            assert!(matches!(ending, Ending::Converged), "{death:?}: {ending:?} after {done:#?}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_vip_does_not_wait_for_etcd_nor_etcd_for_the_vip() {
    let mut alone = SimHost { peers_agree: false, ..SimHost::new() };
    let (ending, _) = run(&mut alone, Duration::from_secs(5)).await;
    assert!(
        matches!(&ending, Ending::Waiting(blocked) if blocked.iter().any(|b| b.why == "m2 does not answer")),
        "{ending:?}"
    );
    assert_eq!(alone.vrrpd, UnitState::Active);

    let mut unplugged = SimHost { link: Carrier::Absent, ..SimHost::new() };
    let (ending, _) = run(&mut unplugged, Duration::from_secs(5)).await;
    assert!(matches!(ending, Ending::Waiting(_)), "{ending:?}");
    assert_eq!((unplugged.etcd, unplugged.vrrpd), (UnitState::Active, UnitState::Inactive));
}

#[tokio::test(start_paused = true)]
async fn a_master_with_the_turn_does_not_wait_for_what_the_others_do_without_it() {
    // Not healthy as far as is known, so that it takes more than one look until it is removed.
    let stranger = sim::listed(9);
    for (name, waited) in [("m1", Duration::ZERO), ("m2", Duration::from_secs(600))] {
        let mut host = SimHost::new();
        run(&mut host, Duration::ZERO).await;
        host.listed.push(stranger.clone());
        let boot = BootId::read(&"1".repeat(32)).unwrap();
        let (holder, reason) = (name.parse().unwrap(), String::new());
        host.turn = LockState::By(RebootLock {
            holder,
            boot,
            purpose: Purpose::Reboot,
            owner: None,
            reason,
            since: sim::now(),
            image: None,
            had_fault: false,
        });
        let since = Instant::now();
        let (ending, done) = run(&mut host, Duration::from_secs(600)).await;
        assert!(matches!(ending, Ending::Waiting(_)), "{name}: {ending:?} after {done:?}");
        assert_eq!(since.elapsed(), waited, "{name} has the turn: {ending:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_step_ends_its_own_part_and_no_other() {
    // The first action of all is the VRRP configuration; its part ends there, the others go on.
    let mut host = SimHost { death: Death::Before(1), ..SimHost::new() };
    let (ending, done) = run(&mut host, Duration::ZERO).await;
    let Ending::Failed(failures) = ending else { panic!("{ending:?}") };
    assert_eq!(failures.len(), 1);
    assert_eq!(failures[0].step.action.part(), Part::Vrrp);
    assert_eq!(host.vrrpd, UnitState::Inactive);
    assert_eq!(done, ["install the key and certificates of '/etc/quorate/drop/node.pem'"]);
}

#[test]
fn the_simulated_daemon_runs_what_the_plan_renders() {
    let desired = desired();
    let rendered = desired.vrrp("eth0", None, Vec::new(), Some(1)).config;
    assert!(Config::parse(&rendered.content).is_ok());
}

#[tokio::test(start_paused = true)]
async fn what_was_dropped_during_the_run_is_looked_at_before_it_ends() {
    let mut host = SimHost { dropped_meanwhile: true, ..SimHost::new() };
    let (ending, _) = run(&mut host, Duration::ZERO).await;
    assert!(matches!(ending, Ending::NewInput), "{ending:?}");
}

/// Returns a master that ran and was switched off: all that is durable is there, nothing runs.
async fn rebooted() -> SimHost {
    let mut host = SimHost::new();
    run(&mut host, Duration::ZERO).await;
    (host.etcd, host.vrrpd, host.vrrpd_runs) = (UnitState::Inactive, UnitState::Inactive, None);
    host
}

#[tokio::test(start_paused = true)]
async fn whatever_lies_in_a_drop_a_member_with_a_good_key_starts_after_a_reboot() {
    use quorate_model::pki::bundle::Fault;
    use quorate_model::pki::issue::Authority;
    use quorate_model::pki::profile;
    let manifest = sim::manifest(sim::EXAMPLE, &[]);
    let masters = &manifest.get().voters;
    // A day later than what is installed.
    let later = sim::now().checked_add(jiff::Span::new().hours(24)).unwrap();
    let foreign = Authority::create(&profile::authority(sim::now())).unwrap();
    let bundle = |master: usize| foreign.issue(&profile::node(manifest.get(), &masters[master], later)).unwrap();
    let rows = [
        ("nothing", None, None),
        ("another master's", Some(bundle(1)), None),
        ("another CA's", Some(bundle(0)), None),
        ("garbage", None, Some(Fault::Form("it holds nothing".into()))),
        ("a device", None, Some(Fault::Unreadable("it is not a regular file".into()))),
    ];
    for (what, dropped, reads) in rows {
        let mut host = rebooted().await;
        host.bundle = dropped.is_some() || reads.is_some();
        host.dropped = dropped.unwrap_or_else(|| host.dropped.clone());
        host.bundle_reads = reads;
        let installed = format!("{:?}", host.installed);
        let (ending, done) = run(&mut host, Duration::ZERO).await;
        assert_eq!((&host.etcd, &host.vrrpd), (&UnitState::Active, &UnitState::Active), "{what}: {done:?}");
        assert_eq!(format!("{:?}", host.installed), installed, "{what}");
        let refused = matches!(&ending, Ending::Refused(blocked) if blocked.iter().all(|one| one.part == Part::Pki));
        assert!(refused || matches!(ending, Ending::Converged) && what == "nothing", "{what}: {ending:?}");
    }
}
