//! `quorate migrate --finish`: writes, signs and applies the generation that ends a migration.

use super::{MigrateArgs, progress};
use crate::cli::linux::preflight;
use crate::cli::next;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::{sanitize, sayln};
use quorate_model::manifest::host::joined;
use quorate_model::manifest::next::without_migration;
use quorate_model::protocol::Stage;
use quorate_workstation::apply::Change;
use quorate_workstation::files::draft::Draft;
use quorate_workstation::{bail_as, exit};
use std::time::Duration;

/// Finishes the migration. Run again after an interruption, it delivers the same generation.
pub(super) fn run(args: &MigrateArgs) -> Result<Exit> {
    if let Some((name, progress)) = progress(args)?.iter().find(|(_, progress)| progress.done != Some(Stage::LAST)) {
        bail_as!(Refused, "{name}: {progress}; run this command without '--finish' and '--key' first");
    }
    let (mut draft, file) = (Draft::read(&args.manifest)?, sanitize::path(&args.manifest));
    if draft.manifest.migration.is_some() {
        // From here on, masters that do not hear each other would both hold the VIP.
        preflight::before_migration(&args.manifest, &args.without, &args.login)?;
        let text = without_migration(&draft.text).with_context(|| {
            format!("cannot edit '{file}'; run 'quorate next', remove 'spec.migration', and run this command again")
        })?;
        draft.set(text)?;
        next::write(draft, "pki".as_ref(), &args.login.login(), false)?;
    }
    let Some(key) = &args.key else {
        let skip: String = args.without.iter().map(|name| format!(" --skip {name}")).collect();
        sayln!("To finish, run 'quorate sign {file} --key KEY' and 'quorate apply {file}{skip}'.");
        return Ok(Exit::Fine);
    };
    // No member restarts beside a lost one, so the masters converge only after its replacement.
    let wait = if args.without.is_empty() { args.wait } else { Duration::ZERO };
    match Change::confirmed(args.manifest.clone(), args.login.login(), args.without.clone(), wait).make(Some(key)) {
        Err(error) if exit::of(&error) == Exit::Waiting && !args.without.is_empty() => {
            sayln!(
                "Now replace {} ('quorate help recovery'). etcd trusts the old CA until then.",
                joined(&args.without, " and ")
            );
            Ok(Exit::Fine)
        }
        applied => applied.map(|()| Exit::Fine),
    }
}
