//! `quorate recover`: asks the survivors of a lost quorum, and drafts `spec.etcd.recovery`.

use super::Exit;
use super::cluster::LoginArgs;
use super::draft::Draft;
use crate::foreign;
use crate::manifest::next::with_phase;
use crate::remote::cluster::Cluster;
use crate::remote::plan::recovery::choose;
use anyhow::{Context, Result};
use jiff::SignedDuration;
use quorate_base::sayln;
use std::path::PathBuf;

/// Arguments of `quorate recover`.
#[derive(Debug, clap::Args)]
#[command(after_help = "It changes only the file. Exit codes: 0 drafted, 3 no recovery is needed or possible.")]
pub struct RecoverArgs {
    /// The manifest; it is rewritten in place
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

/// Runs the verb.
///
/// # Errors
/// The quorum is not lost, or no master that answers has data; the file is unchanged then.
pub fn run(args: &RecoverArgs) -> Result<Exit> {
    let (mut draft, file) = (Draft::read(&args.manifest)?, foreign::path(&args.manifest));
    let cluster = Cluster::observe(&args.login.login(), &draft.manifest, &[]);
    draft.follow(&cluster, None, false)?;
    let mut members = Vec::new();
    for host in &cluster.hosts {
        let name = &host.master.name;
        match host.answer.as_ref().map(|_| host.connection.reached()) {
            Err(why) => sayln!("{name}  no answer from {why}"),
            Ok(reached) => match reached? {
                None => sayln!("{name}  has never been an etcd member"),
                Some(reached) => {
                    sayln!("{name}  has etcd cluster {:016x} up to entry {}", reached.cluster, reached.applied);
                    members.push((name.clone(), reached));
                }
            },
        }
    }
    let none = "no master of this cluster answers; if all are lost, restore a backup ('quorate help recovery')";
    let (_, in_force) = cluster.newest().context(none).context(Exit::Refused)?;
    let (lost, from) =
        choose(&in_force.manifest, &cluster, &members).map_err(anyhow::Error::msg).context(Exit::Refused)?;
    let by_hand = || format!("cannot edit 'spec.etcd' in '{file}'; write 'recovery' as 'quorate help recovery' shows");
    // An earlier draft may have expired, and would not be valid with today's date.
    draft.set(with_phase(&draft.text, "phase: genesis").with_context(by_hand)?)?;
    draft.raise(&cluster)?;
    let end = draft.manifest.issued_at.checked_add(SignedDuration::from_hours(24))?;
    let order = format!("recovery: {{ lostClusterId: \"{lost:016x}\", from: \"{from}\", expiresAt: {end:.0} }}");
    draft.set(with_phase(&draft.text, &order).with_context(by_hand)?)?;
    sayln!("\n'{file}' now recovers etcd from {from}, and loses any write that {from} had not committed:");
    draft.print_edits();
    draft.save()?;
    sayln!("Make sure that the lost masters are off, and give the new machines' 'identity' in 'spec.masters'.");
    sayln!("Then run 'quorate apply {file} --key KEY'.");
    Ok(Exit::Fine)
}
