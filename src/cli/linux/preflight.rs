//! `quorate preflight`: tests the ports and VRRP between the masters of a manifest.

use crate::cli::cluster::LoginArgs;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::sayln;
use quorate_master::preflight;
use quorate_master::preflight::render;
use quorate_master::vip::link;
use quorate_model::manifest::Manifest;
use quorate_model::protocol::Problem;
use quorate_workstation::files::input;
use quorate_workstation::masters;
use quorate_workstation::remote::ssh::{Connection, in_parallel};
use std::path::{Path, PathBuf};

/// Arguments of `quorate preflight`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Without --all, run it as root on all masters within a few seconds.\n\
                        Exit codes: 0 all traffic passes, 3 some is blocked.")]
pub struct PreflightArgs {
    /// The manifest; it need not be signed or in force
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// From the workstation: run on every master, over SSH
    #[arg(long)]
    all: bool,
    /// Leave out this master, which is down; may be repeated
    #[arg(long, value_name = "NAME")]
    skip: Vec<NodeName>,
    /// Internal: print the problems for --all
    #[arg(long, hide = true)]
    raw: bool,
    #[command(flatten)]
    login: LoginArgs,
}

/// Runs the verb.
///
/// # Errors
/// Traffic is blocked, or a master cannot run the test.
pub fn run(args: &PreflightArgs) -> Result<Exit> {
    if args.all {
        return on_all(&args.manifest, &args.skip, &args.login).map(|()| Exit::Fine);
    }
    let manifest = input::valid_manifest(&args.manifest)?.1;
    let problems = here(&manifest, &args.skip)?;
    if args.raw {
        sayln!("{}", serde_json::to_string(&problems)?);
        return Ok(Exit::Fine);
    }
    let hint = |_: &anyhow::Error| sayln!("VRRP and UDP pass only if all masters run this command at the same time.");
    verdict(&manifest, &problems).inspect_err(hint).map(|()| Exit::Fine)
}

/// Runs the test on all masters at once.
pub(super) fn on_all(file: &Path, skip: &[NodeName], login: &LoginArgs) -> Result<()> {
    let (text, manifest) = input::valid_manifest(file)?;
    masters::named(&manifest, skip)?;
    let masters: Vec<_> =
        manifest.voters.iter().filter(|it| !skip.contains(&it.name)).map(|it| login.login().to(it)).collect();
    // One after the other first, because ssh may ask questions.
    masters.iter().try_for_each(Connection::log_in)?;
    let problems = in_parallel(&masters, |master| master.preflight(&text, skip));
    let problems = problems.into_iter().collect::<Result<Vec<_>, _>>()?;
    verdict(&manifest, &problems.concat())
}

fn verdict(manifest: &Manifest, problems: &[Problem]) -> Result<()> {
    if problems.is_empty() {
        sayln!("The masters reach each other's ports and hear each other's VRRP.");
        return Ok(());
    }
    sayln!("{}.", render::problems(manifest, problems));
    Err(anyhow!("traffic between the masters is blocked")).context(Exit::Refused)
}

#[tokio::main(flavor = "current_thread")]
async fn here(manifest: &Manifest, skip: &[NodeName]) -> Result<Vec<Problem>> {
    let links = match link::kernel::observe().await {
        link::Observed::Links(links) => links,
        link::Observed::Unknown { why } => return Err(anyhow!(why)),
    };
    let addresses = manifest.voters.iter().filter(|master| !skip.contains(&master.name)).map(|master| master.address);
    let (own, peers): (Vec<_>, Vec<_>) = addresses.partition(|at| links.iter().any(|link| link.holds(*at)));
    let own = *own
        .first()
        .context("this host has no master's address; on the workstation, add '--all'")
        .context(Exit::Usage)?;
    let routers = preflight::routers(manifest, own).await.map_err(|why| anyhow!(why)).context(Exit::Refused)?;
    let mut problems = preflight::exchange(&routers, own, &peers).context("cannot test VRRP, which needs root")?;
    problems.extend(preflight::ports(manifest, own, peers.into_iter()).await?);
    Ok(problems)
}
