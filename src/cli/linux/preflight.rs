//! `quorate preflight`: tests the ports and VRRP between the masters of a manifest.

use crate::cli::cluster::LoginArgs;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::sayln;
use quorate_master::preflight;
use quorate_master::vip::link;
use quorate_model::manifest::Manifest;
use quorate_model::protocol::Problem;
use quorate_workstation::files::input;
use quorate_workstation::masters;
use quorate_workstation::preflight::{between, from_workstation, verdict};
use std::path::{Path, PathBuf};

/// Arguments of `quorate preflight`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Without --all, run it as root on all masters within a few seconds.\n\
                        Exit codes: 0 all traffic passes, 3 some is blocked.")]
pub struct PreflightArgs {
    /// The manifest; it need not be signed or in force
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// From the workstation: run on every master over SSH, and test the API's port as a client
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
        let (manifest, mut problems) = on_all(&args.manifest, &args.skip, &args.login)?;
        problems.extend(from_workstation(&manifest, &args.skip));
        return verdict(&manifest, &problems).map(|()| Exit::Fine);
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

/// Tests the ports that a migration needs. The cluster runs already, so its clients reach it.
pub(super) fn before_migration(file: &Path, skip: &[NodeName], login: &LoginArgs) -> Result<()> {
    let (manifest, problems) = on_all(file, skip, login)?;
    verdict(&manifest, &problems)
}

fn on_all(file: &Path, skip: &[NodeName], login: &LoginArgs) -> Result<(Manifest, Vec<Problem>)> {
    let (text, manifest) = input::valid_manifest(file)?;
    masters::named(&manifest, skip)?;
    let masters = manifest.voters.iter().filter(|it| !skip.contains(&it.name));
    let masters: Vec<_> = masters.map(|it| (login.login().to(it), "quorate")).collect();
    let problems = between(&masters, &text, skip)?;
    Ok((manifest, problems))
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
