//! Asks the operator to accept the losses and risks of a plan.

use super::{Change, prepare::Prepared};
use crate::remote::plan::recovery::discard::{self, Intent};
use crate::{bail_as, consent};
use anyhow::Result;
use quorate_base::{sanitize, sayln};

impl Change {
    pub(super) fn ask_consent(&self, state: &Prepared<'_>) -> Result<()> {
        let loss = discard::loss(state.manifest(), &state.cluster);
        if let Some(loss) = loss.as_ref().filter(|_| self.accepts.intent != Intent::Discard) {
            self.confirm_loss(loss)?;
        }
        let unheard = discard::risk_of_keeping(state.manifest(), &state.cluster);
        unheard.iter().for_each(|risk| sayln!("risk: {risk}"));
        let is_risky = (unheard.is_some() && state.signed.is_none()) || state.needs_consent(loss.is_some());
        if !is_risky || self.accepts.risks {
            return Ok(());
        }
        if !consent::has_terminal() {
            bail_as!(Refused, "the change has the risks shown above; add --yes to accept them");
        }
        consent::ask("Accept the risks above?")
    }

    fn confirm_loss(&self, loss: &str) -> Result<()> {
        if self.accepts.risks || !consent::has_terminal() {
            let file = quorate_base::shell::word(&sanitize::path(&self.file));
            bail_as!(
                Refused,
                "the recovery in the file loses {loss}; add --discard-newer-data to accept that (--yes does not), or keep \
                 the data: discard a mere draft with 'quorate fetch {file}', and a begun one with --cancel-recovery"
            );
        }
        consent::ask(&format!("Lose {loss}?"))
    }
}
