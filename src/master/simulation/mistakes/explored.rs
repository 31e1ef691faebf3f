//! A return to a backup and a recovery on three masters, with each fault after each of their steps.
//!
//! A step is a change of a marker, a disk, a member, an alarm, a manifest or a VRRP daemon. The faults are a power cut
//! of any master, a partition of any master, and the end of the operator's command. Each is followed in every way:
//! the site heals before or after the operator's next command, which repeats or cancels.

use super::Event::{self, *};
use super::operator::Operator;
use super::{SETTLES, Shared, State, happen, live_through, on_sealed_cluster};
use tokio::time::sleep;

const MASTERS: usize = 3;

struct Story {
    before: &'static [Event],
    command: Event,
    faults: &'static [Event],
    /// The events after the fault, in every order that differs.
    endings: &'static [&'static [Event]],
}

fn progress(state: &mut State) -> String {
    let of = |at: usize| {
        let (machine, data) = (&state.machines[at], state.etcd.hosts[at].disk.as_ref());
        let member = state.etcd.shown(at).map(|(_, agreed)| (&agreed.alarms, &agreed.members));
        let notes = (&machine.kept.held, &machine.kept.replaced, &machine.kept.fenced, machine.kept.accepted.len());
        format!("{:?}", (notes, data.map(|it| it.cluster), member, machine.runs.is_some()))
    };
    (0..MASTERS).map(of).collect()
}

/// Ends after so many steps.
async fn steps(world: &Shared, count: usize) {
    for _ in 0..count {
        let before = world.with(progress);
        while world.with(progress) == before {
            world.news.notified().await;
        }
    }
}

/// Runs the command with `fault` after `step`; none abandons it. Returns false if it has fewer steps.
pub(super) async fn interrupt(
    world: &Shared,
    operator: &mut Operator,
    command: Event,
    step: usize,
    fault: Option<Event>,
) -> bool {
    let mut running = Box::pin(async {
        happen(world, operator, command).await;
        sleep(SETTLES / 10).await;
    });
    tokio::select! {
        biased;
        () = steps(world, step) => {}
        () = &mut running => return false,
    }
    world.tell("*", format_args!("after step {step}: {fault:?}"));
    if let Some(fault) = fault {
        super::strike(world, MASTERS, fault);
        running.await;
    }
    true
}

impl Story {
    /// Returns the number of steps. `SHARE=N` takes only every Nth world, and `STEP=N` begins at that step.
    fn explore(&self) -> usize {
        let number = |name, default| std::env::var(name).map_or(default, |number| number.parse().unwrap());
        let (share, first) = (number("SHARE", 1), number("STEP", 0));
        let faults = self.faults.iter().copied().map(Some).chain([None]);
        let cases: Vec<_> = faults.flat_map(|fault| self.endings.iter().map(move |ending| (fault, *ending))).collect();
        let worlds = (first..).flat_map(|step| cases.iter().map(move |case| (step, *case)));
        for (count, (step, (fault, ending))) in worlds.step_by(share).enumerate() {
            let name = format!("{:?}, {fault:?} after step {step}, {ending:?}", self.command);
            let has_step = on_sealed_cluster(1, MASTERS, &name, async |world, operator| {
                operator.errs = false;
                live_through(world, operator, self.before).await;
                let has_step = interrupt(world, operator, self.command, step, fault).await;
                sleep(SETTLES / 10).await;
                live_through(world, operator, ending).await;
                has_step
            });
            if !has_step {
                println!("{:?}: {step} steps, {count} worlds", self.command);
                return step;
            }
        }
        unreachable!("every command ends")
    }
}

fn explore_return(endings: &'static [&'static [Event]]) {
    let faults = &[Off(0), Off(1), Off(2), Isolate(0), Isolate(1), Isolate(2)];
    assert!(Story { before: &[TakeBackup], command: GoBackToBackup, faults, endings }.explore() > 20);
}

#[test]
fn a_repeated_return_keeps_the_laws_with_every_fault_after_every_step() {
    explore_return(&[&[Finish], &[Heal, Finish]]);
}

#[test]
fn a_cancelled_return_keeps_the_laws_with_every_fault_after_every_step() {
    explore_return(&[&[Cancel], &[Heal, Cancel]]);
}

#[test]
fn a_recovery_keeps_the_laws_with_every_fault_after_every_step() {
    // The lost majority returns with its disks: at once, behind a slow uplink, or after the next command.
    let endings: &[&[Event]] = &[&[Heal], &[Isolate(1), Boot(0), Boot(2)], &[Boot(1), Apply], &[Boot(1), Cancel]];
    // The other masters are off already, so their return is the fault.
    let faults = &[Off(1), Isolate(1), Boot(0), Heal];
    assert!(Story { before: &[Off(0), Off(2), Draft], command: Apply, faults, endings }.explore() > 8);
}
