//! Renews kubeadm's certificates on each master that answers, one at a time.

use super::masters::Masters;
use crate::runner::Steps;
use crate::{exit, masters};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::{Step, Survey, Work, plan};
use quorate_model::manifest::host::joined;

pub fn renew(masters: &Masters, skip: &[NodeName]) -> Result<()> {
    masters::named(&masters.manifest, skip)?;
    let (mut surveys, mut missed, mut exit) = (Vec::new(), Vec::new(), Exit::Refused);
    for name in masters.servers().filter(|name| !skip.contains(name)) {
        match masters.ask::<Survey>(name, Step::Survey) {
            Ok(survey) if survey.control_plane.is_some() => {
                surveys.push(survey);
                continue;
            }
            Ok(_) => warnln!("quorate: {name} has no control plane; run 'quorate kubernetes up'"),
            Err(error) => {
                warnln!("quorate: {error:#}");
                exit = exit::of(&error);
            }
        }
        missed.push(name);
    }
    let names = joined(&missed, ", ");
    match (&surveys[..], &missed[..]) {
        ([], []) => return Err(anyhow!("--skip leaves no master")).context(Exit::Usage),
        ([], _) => return Err(anyhow!("not renewed: {names}; the causes are above")).context(exit),
        _ => {}
    }
    let mut steps = Steps::default();
    for Survey { name, .. } in plan::order(&surveys, Work::Renew)? {
        let remedy = move |_: &_| warnln!("quorate: to renew only the others, add '--skip {name}'");
        let what = "renew the certificates and restart the control plane";
        steps.add(name, what, move || masters.ask(name, Step::Renew).inspect_err(remedy));
    }
    steps.run(masters.is_dry_run)?;
    sayln!("Your own certificate is separate: renew it with 'quorate kubernetes kubeconfig'.");
    if missed.is_empty() {
        return Ok(());
    }
    let done = joined(surveys.iter().map(|master| &master.name), " --skip ");
    Err(anyhow!("not renewed: {names}; fix the cause above, then repeat this command with '--skip {done}'"))
        .context(exit)
}
