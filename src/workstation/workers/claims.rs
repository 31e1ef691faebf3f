//! Takes, renews and ends this run's claims on workers. [`quorate_model::kubernetes::workers::claims`] has their rules.

use super::Workers;
use crate::exit::retry;
use crate::remote::plan::workers::Site;
use anyhow::Result;
use quorate_model::kubernetes::workers::Call;
use quorate_model::kubernetes::workers::claims::{Claim, Claims, Edit};
use std::sync::mpsc::{self, RecvTimeoutError};
use std::time::Duration;

/// A third of a claim's lease, which one call of a drain outlasts.
const RENEW_EVERY: Duration = Duration::from_secs(10);

impl Workers<'_> {
    /// Takes a `new` claim on `node`, or renews or takes over its present one. None if it has none.
    pub(super) fn take(&self, site: &Site<'_>, node: &str, new: Option<&Claim>) -> Result<Option<Claim>> {
        Ok(self.edit(&self.taking(site, node, new))?.out.remove(node))
    }

    /// Runs `work`, and meanwhile renews the claim on `node`. A failed renewal shows at the next [`Self::take`].
    pub(super) fn renewing<T>(&self, site: &Site<'_>, node: &str, work: impl FnOnce() -> T) -> T {
        let renewal = self.taking(site, node, None);
        beside(RENEW_EVERY, || drop(self.call::<Claims>(Call::Claim(renewal.clone()))), work)
    }

    fn taking(&self, site: &Site<'_>, node: &str, new: Option<&Claim>) -> Edit {
        let skipped = self.options.skip.iter().filter_map(|name| site.node_of(site.manifest.worker(name)?, None));
        Edit::Take {
            node: node.into(),
            claim: Claim { owner: self.owner.clone(), limit: self.limit(), ..new.cloned().unwrap_or_default() },
            begins: new.is_some(),
            generation: site.manifest.generation,
            ignored: skipped.map(|node| node.name.clone()).collect(),
        }
    }

    pub(super) fn release(&self, node: &str, uncordons: bool) -> Result<()> {
        self.edit(&Edit::Release { node: node.into(), owner: self.owner.clone(), uncordons }).map(drop)
    }

    pub(super) fn edit(&self, edit: &Edit) -> Result<Claims> {
        // Long enough for the lease of an interrupted run to end.
        retry(self.masters.wait.max(Duration::from_secs(40)), || self.call(Call::Claim(edit.clone())))
    }
}

/// Runs `work`, and calls `tick` after each `interval` until that has ended.
fn beside<T>(interval: Duration, tick: impl Fn() + Send, work: impl FnOnce() -> T) -> T {
    std::thread::scope(|scope| {
        let (_working, ended) = mpsc::channel::<()>();
        scope.spawn(move || {
            while ended.recv_timeout(interval) == Err(RecvTimeoutError::Timeout) {
                tick();
            }
        });
        work()
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lease_is_renewed_while_a_long_step_runs() {
        let (renewed, renewals) = mpsc::channel();
        let wait = || (0..3).filter(|_| renewals.recv_timeout(Duration::from_secs(60)).is_ok()).count();
        assert_eq!(beside(Duration::from_millis(1), move || renewed.send(()).unwrap(), wait), 3);
    }
}
