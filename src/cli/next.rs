//! `quorate next`: turns the manifest file into the generation after the one in force.

use super::Exit;
use super::cluster::{self, LoginArgs};
use crate::manifest::Manifest;
use crate::manifest::host::joined;
use crate::manifest::next::{revoking, successor};
use crate::{durable, foreign};
use anyhow::{Context, Result, anyhow};
use jiff::Timestamp;
use quorate_base::{sayln, warnln};
use std::collections::BTreeSet;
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
    #[command(flatten)]
    login: LoginArgs,
}

/// Raises the generation, sets the date, and writes the id of the etcd cluster once it has formed.
///
/// # Errors
/// No master answers, or the masters run different etcd clusters; the file is unchanged then.
pub fn run(args: &NextArgs) -> Result<Exit> {
    let (text, manifest) = cluster::manifest(&args.manifest)?;
    let file = foreign::path(&args.manifest);
    write(&args.manifest, &text, &manifest, &args.dir, &args.login)?;
    sayln!("make your changes, then run 'quorate sign {file} --key KEY' and 'quorate apply {file}'");
    Ok(Exit::Fine)
}

/// Writes `text` to `path` as the generation after the one that the masters of `manifest` run.
pub(super) fn write(path: &Path, text: &str, manifest: &Manifest, pki: &Path, login: &LoginArgs) -> Result<()> {
    let file = foreign::path(path);
    let (mut in_force, mut ids) = (Vec::new(), BTreeSet::new());
    for master in manifest.masters.iter().map(|master| login.to(master)) {
        match cluster::in_force(&master).and_then(|found| Ok((found, cluster::status(&master)?.0))) {
            Ok((Some(found), status)) if found.cluster_id == manifest.cluster_id => {
                in_force.push(found);
                ids.extend(status["etcd"]["clusterId"].as_str().and_then(|id| u64::from_str_radix(id, 16).ok()));
            }
            Ok(_) => warnln!("quorate: {} has no manifest of this cluster in force", master.name),
            Err(error) => warnln!("quorate: {error:#}"),
        }
    }
    let by_hand = format!("'{file}' is unchanged: raise metadata.generation by hand");
    let newest = in_force.iter().max_by_key(|found| found.generation);
    let newest = newest.with_context(|| format!("no master of this cluster answers; {by_hand}"))?;
    if ids.len() > 1 {
        let split = anyhow!("the masters run different etcd clusters; see 'quorate status --all'");
        return Err(split).context(Exit::Refused);
    }
    #[expect(clippy::disallowed_methods, reason = "a face: the generation is issued now")]
    let now = Timestamp::from_second(Timestamp::now().as_second())?;
    let next = successor(text, newest, ids.first().copied(), now)
        .with_context(|| format!("it would not be valid with today's date (see 'expiresAt'); {by_hand}"))?;
    let mut retired = super::retired::find(pki, manifest, newest, login);
    let serials: Vec<_> = retired.iter().map(|it| it.serial.clone()).collect();
    let next = revoking(&next, &serials).unwrap_or_else(|| {
        warnln!(
            "quorate: add the retired certificates to 'spec.pki.revoked' by hand: \"{}\"",
            joined(&serials, "\", \"")
        );
        retired.clear();
        next
    });
    let path = path.canonicalize()?;
    let permissions = path.metadata()?.permissions();
    durable::replace(&path, next.as_bytes(), 0o600, None)?;
    std::fs::set_permissions(&path, permissions)?;
    sayln!("{file} follows generation {}:", newest.generation);
    for line in next.lines().filter(|line| !text.lines().any(|old| old == *line)) {
        sayln!("  {}", line.split(" #").next().unwrap_or_default().trim());
    }
    for certificate in retired {
        sayln!("it revokes a retired certificate of {}: {}", certificate.master, certificate.serial);
    }
    Ok(())
}
