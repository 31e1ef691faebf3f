//! `quorate kubernetes renew`.

use super::masters::{CommonArgs, Masters};
use crate::kubernetes::{Step, Survey, Work, plan};
use anyhow::Result;
use quorate_base::sayln;

pub(super) fn run(args: &CommonArgs) -> Result<()> {
    let masters = Masters::open(args, None)?;
    for Survey { name, .. } in plan::order(&masters.survey()?, Work::Renew)? {
        masters
            .change(name, "renew the certificates and restart the control plane", || masters.ask(name, Step::Renew))?;
    }
    sayln!("Your own certificate is separate: renew it with 'quorate kubernetes kubeconfig'.");
    Ok(())
}
