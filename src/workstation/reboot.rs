//! Reboots hosts from the workstation: one master after the other, and then the workers.

use crate::progress::Wait;
use crate::remote::Error;
use crate::remote::poll::{Poll, poll};
use crate::remote::ssh::Connection;
use crate::runner::Steps;
use crate::workers::Workers;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use std::time::Duration;

/// Servers spend many minutes in their firmware.
pub const BACK_WITHIN: Duration = Duration::from_secs(20 * 60);

/// Returns the steps for these `hosts`, as [`Connection::reboot`] takes them, and for all `workers` or the named one.
pub fn steps<'a>(
    mut hosts: &'a [Connection],
    politely: Option<(Duration, &'a str)>,
    workers: Option<(&'a Workers<'_>, Option<&'a NodeName>)>,
) -> Result<Steps<'a>> {
    let mut steps = Steps::default();
    match workers {
        Some((_, Some(_))) => hosts = &[],
        Some((workers, None)) if workers.has_unfinished_reboots() => {
            sayln!("resuming an unfinished 'quorate reboot --all', which has rebooted the masters");
            hosts = &[];
        }
        _ => {}
    }
    for host in hosts {
        let before = host.boot_id().context("no master was rebooted")?;
        let what = if politely.is_some() { "evict its pods and reboot" } else { "reboot at once" };
        steps.add(&host.name, what, move || reboot(host, &before, politely));
    }
    workers.map_or(Ok(()), |(workers, one)| workers.add_reboots(&mut steps, one)).map(|()| steps)
}

fn reboot(host: &Connection, before: &[u8], politely: Option<(Duration, &str)>) -> Result<()> {
    let limit = match host.reboot(politely) {
        // The shutdown may end the connection before the exit code arrives.
        Err(Error::Unreachable(error)) => {
            warnln!("note: lost the connection to {error}");
            BACK_WITHIN.saturating_add(politely.unwrap_or_default().0)
        }
        ended => ended.map(|()| BACK_WITHIN)?,
    };
    let (name, mut wait) = (&host.name, Wait::default());
    let ask = |elapsed| match host.boot_id().is_ok_and(|now| now != before) {
        true if host.status().is_ok_and(|it| it.summary.is_back()) => Poll::Ready(Some(elapsed)),
        true => Poll::Pending(format!("{name}  has booted, and is not in service yet"), None),
        false => Poll::Pending(format!("{name}  has not booted yet"), None),
    };
    let took = poll(limit, Duration::from_secs(2), |line| wait.say(line), ask);
    let took = took.with_context(|| format!("{name} has not come back; look at its console")).context(Exit::Waiting)?;
    sayln!("{name}  is back after {} s", took.as_secs());
    Ok(())
}
