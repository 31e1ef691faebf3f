//! `quorate migrate --finish`: writes, signs and applies the generation that ends a migration.

use super::{MigrateArgs, progress};
use crate::cli::apply::{self, ApplyArgs};
use crate::cli::sign::{self, SignArgs};
use crate::cli::{Exit, cluster, next, preflight};
use crate::foreign;
use crate::manifest::host::joined;
use crate::manifest::next::without_migration;
use crate::migration::Stage;
use anyhow::{Context, Result, anyhow};
use quorate_base::sayln;
use std::time::Duration;

/// Finishes the migration. Run again after an interruption, it delivers the same generation.
pub(super) fn run(args: &MigrateArgs) -> Result<Exit> {
    if let Some((name, progress)) = progress(args)?.iter().find(|(_, progress)| progress.done != Some(Stage::LAST)) {
        return Err(anyhow!("{name}: {progress}; run this command without '--finish' and '--key' first"))
            .context(Exit::Refused);
    }
    let ((text, manifest), file) = (cluster::manifest(&args.manifest)?, foreign::path(&args.manifest));
    if manifest.migration.is_some() {
        // From here on, masters that do not hear each other would both hold the VIP.
        preflight::on_all(&args.manifest, &args.without, &args.login)?;
        let text = without_migration(&text).with_context(|| {
            format!("cannot edit '{file}'; run 'quorate next', remove 'spec.migration', and run this command again")
        })?;
        next::write(&args.manifest, &text, &manifest, "pki".as_ref(), &args.login)?;
    }
    let Some(key) = args.key.clone() else {
        let skip: String = args.without.iter().map(|name| format!(" --skip {name}")).collect();
        sayln!("To finish, run 'quorate sign {file} --key KEY' and 'quorate apply {file}{skip}'.");
        return Ok(Exit::Fine);
    };
    let signed =
        sign::run(&SignArgs { file: args.manifest.clone(), key, trust_file: false, append: false, json: false })?;
    if signed != Exit::Fine {
        return Ok(signed);
    }
    // No member restarts beside a lost one, so the masters converge only after its replacement.
    let (skip, login) = (args.without.clone(), args.login.clone());
    let wait = if skip.is_empty() { args.wait } else { Duration::ZERO };
    match apply::run(&ApplyArgs {
        manifest: args.manifest.clone(),
        dry_run: false,
        skip,
        wait,
        dir: "pki".into(),
        login,
    }) {
        Err(error) if Exit::of(&error) == Exit::Waiting && !args.without.is_empty() => {
            sayln!(
                "Now replace {} (docs/masters.md). etcd trusts the old CA until then.",
                joined(&args.without, " and ")
            );
            Ok(Exit::Fine)
        }
        applied => applied,
    }
}
