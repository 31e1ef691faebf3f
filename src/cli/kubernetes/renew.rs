//! `quorate kubernetes renew`.

use super::options::CommonArgs;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::{Step, Survey, Work, plan};
use quorate_model::manifest::host::joined;
use quorate_workstation::{exit, masters};

/// Arguments of `quorate kubernetes renew`.
#[derive(Debug, clap::Args)]
pub(super) struct RenewArgs {
    /// Leave out this master; may be repeated
    #[arg(long, value_name = "NAME")]
    skip: Vec<NodeName>,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) fn run(args: &RenewArgs) -> Result<()> {
    let masters = args.common.masters()?;
    masters::named(&masters.manifest, &args.skip)?;
    let (mut surveys, mut missed, mut exit) = (Vec::new(), Vec::new(), Exit::Refused);
    for name in masters.servers().filter(|name| !args.skip.contains(name)) {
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
    for Survey { name, .. } in plan::order(&surveys, Work::Renew)? {
        masters
            .change(name, "renew the certificates and restart the control plane", || masters.ask(name, Step::Renew))
            .inspect_err(|_| warnln!("quorate: to renew only the others, add '--skip {name}'"))?;
    }
    sayln!("Your own certificate is separate: renew it with 'quorate kubernetes kubeconfig'.");
    if missed.is_empty() {
        return Ok(());
    }
    let done = joined(surveys.iter().map(|master| &master.name), " --skip ");
    Err(anyhow!("not renewed: {names}; fix the cause above, then repeat this command with '--skip {done}'"))
        .context(exit)
}
