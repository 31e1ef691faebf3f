//! `quorate next`: turns the manifest file into the generation after the one in force.

use super::cluster::LoginArgs;
use anyhow::{Context, Result};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::{sanitize, sayln, warnln};
use quorate_model::pki::undone::PendingWork;
use quorate_workstation::apply::revoke;
use quorate_workstation::ca::observe;
use quorate_workstation::files::draft::Draft;
use quorate_workstation::remote::cluster::Cluster;
use quorate_workstation::remote::ssh::Login;
use std::path::{Path, PathBuf};

/// Arguments of `quorate next`.
#[derive(Debug, clap::Args)]
pub struct NextArgs {
    /// The manifest; it is rewritten in place, with its comments and your edits
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// Directory of the cluster CA; its certificates that no member uses any longer are revoked
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
    /// Go on although the file lacks changes that the cluster has, and so undo them
    #[arg(long)]
    overwrite: bool,
    #[command(flatten)]
    login: LoginArgs,
}

/// Raises the generation, sets the date, and writes the id of the etcd cluster once it has formed.
///
/// # Errors
/// No master answers, or the file is behind the cluster; it is unchanged then.
pub fn run(args: &NextArgs) -> Result<Exit> {
    let file = sanitize::path(&args.manifest);
    write(Draft::read(&args.manifest)?, &args.dir, &args.login.login(), args.overwrite)?;
    sayln!("make your changes, then run 'quorate sign {file} --key KEY' and 'quorate apply {file}'");
    Ok(Exit::Fine)
}

/// Saves `draft` as the generation after the one that its masters run.
pub(super) fn write(mut draft: Draft, pki: &Path, login: &Login, overwrites: bool) -> Result<()> {
    let (file, cluster) = (sanitize::path(&draft.path), Cluster::observe(login, &draft.manifest, &[])?);
    for host in &cluster.hosts {
        match &host.answer {
            Ok(answer) if answer.in_force.is_some() => {}
            Ok(_) => warnln!("quorate: {} has no manifest of this cluster in force", host.master.name),
            Err(why) => warnln!("quorate: {why}"),
        }
    }
    let (_, newest) = cluster.newest().with_context(|| {
        format!("no master of this cluster answers; '{file}' is unchanged: raise metadata.generation by hand")
    })?;
    draft.follow(&cluster, None, overwrites)?;
    draft.raise(&cluster)?;
    let directory = observe::directory(pki, &draft.manifest, &cluster)?;
    let history = observe::observe(&directory, &draft.manifest, &cluster)?.history(&newest.manifest, &cluster, now());
    let facts = revoke::facts(&history, &newest.manifest, &cluster);
    let revoked = revoke::revocable(&facts, &cluster).and_then(|mut retired| {
        let is_added = |name: &_| newest.manifest.master(name).is_none() && draft.manifest.master(name).is_some();
        retired.retain(|it| !is_added(&it.master) && !draft.manifest.settings.revoked.contains(&it.serial));
        revoke::revoke(&mut draft, &retired)
    });
    revoked.unwrap_or_else(|error| {
        warnln!("quorate: replaced certificates stay valid until a later generation: {error:#}")
    });
    let by_hand = PendingWork::all(&facts)
        .into_iter()
        .filter(|it| matches!(it, PendingWork::CopiedClient(_) | PendingWork::Unrecorded(_)));
    by_hand.for_each(|undone| warnln!("warning: {undone}"));
    sayln!("{file} follows generation {}:", newest.manifest.generation);
    draft.print_edits();
    draft.save()
}
