//! Prints a plan and takes its steps. A dry run prints the same list, and takes none.

use crate::progress::{Wait, count_step};
use anyhow::Result;
use quorate_base::clock::now;
use quorate_base::{sayln, warnln};
use std::cell::Cell;
use std::fmt::Display;

thread_local! {
    /// True during a step. A plan that it makes is a part of it, and is neither listed nor counted.
    static IS_IN_STEP: Cell<bool> = const { Cell::new(false) };
}

/// Prints the list of steps.
pub fn show(steps: impl IntoIterator<Item = impl Display>) {
    if !IS_IN_STEP.get() {
        sayln!("\nsteps:");
        steps.into_iter().for_each(|step| sayln!("  - {step}"));
    }
}

/// Announces step `number` of `count`, and takes it.
pub fn take<T>((number, count): (usize, usize), step: &str, act: impl FnOnce() -> T) -> T {
    let (is_part, mut wait) = (IS_IN_STEP.replace(true), Wait::default());
    if !is_part {
        count_step(number, count);
    }
    wait.say(step);
    let result = act();
    IS_IN_STEP.set(is_part);
    result
}

type Action<'a> = Box<dyn FnOnce() -> Result<()> + 'a>;

/// Steps that end at the first failure.
#[derive(Default)]
#[expect(missing_debug_implementations, reason = "it holds functions")]
pub struct Steps<'a>(Vec<(String, String, Action<'a>)>);

impl<'a> Steps<'a> {
    /// Adds the work `what` on `hosts`.
    pub fn add(&mut self, hosts: impl Display, what: impl Display, act: impl FnOnce() -> Result<()> + 'a) {
        self.0.push((hosts.to_string(), what.to_string(), Box::new(act)));
    }

    /// Prints the steps, and takes them unless this is a dry run.
    pub fn run(self, is_dry_run: bool) -> Result<()> {
        let count = self.0.len();
        if count > 0 {
            show(self.0.iter().map(|(hosts, what, _)| format!("{hosts}: {what}")));
        }
        if is_dry_run {
            sayln!("nothing was changed");
            return Ok(());
        }
        for ((hosts, what, act), number) in self.0.into_iter().zip(1..) {
            let start = now();
            take((number, count), &format!("{hosts}  {what}"), act)
                .inspect_err(|_| warnln!("quorate: stopped at {hosts}; fix the cause below and repeat this command"))?;
            sayln!("{hosts}  done after {} s", now().duration_since(start).as_secs());
        }
        Ok(())
    }
}
