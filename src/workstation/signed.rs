//! Reads the files that `seed` and `apply` deliver, and refuses those that no master would accept.

use crate::ca::directory::CaDirectory;
use crate::files::input;
use crate::remote::cluster::Cluster;
use crate::remote::requests::InForce;
use anyhow::{Context, Result, anyhow, ensure};
use quorate_base::exit::Exit;
use quorate_base::{sanitize, warnln};
use quorate_model::manifest::parse::{PLACEHOLDER, Parsed, parse};
use quorate_model::manifest::{Manifest, Master, signature_file};
use quorate_model::pki::fit;
use quorate_model::pki::fit::Unfit;
use quorate_model::trust::envelope::Envelope;
use std::path::Path;

/// A valid manifest with a signature over its bytes.
#[derive(Debug)]
pub struct Signed {
    pub manifest: Manifest,
    pub text: String,
    pub signature: String,
}

/// The handling of a bundle that lets etcd run, but lacks something that the manifest asks for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Stale {
    Refuse,
    Warn,
}

/// Refuses a draft of `quorate import` that has not been filled in.
pub fn refuse_placeholders(parsed: &Parsed) -> Result<()> {
    match parsed.advice.list().iter().find(|finding| finding.rule == PLACEHOLDER) {
        Some(found) => Err(anyhow!("{}: {}; {}", found.field, found.what, found.instead)).context(Exit::Invalid),
        None => Ok(()),
    }
}

/// Prints the warnings about a manifest that is about to be delivered, and refuses placeholders.
pub fn review(file: &Path, text: &str) -> Result<()> {
    if let Ok(parsed) = parse(&sanitize::path(file), text.as_bytes()) {
        refuse_placeholders(&parsed)?;
        input::print(&parsed.remarks());
    }
    Ok(())
}

/// Returns the text of the signature file beside `file`; empty if there is none.
pub fn signature_of(file: &Path) -> Result<String> {
    let beside = signature_file(file);
    if beside.exists() { input::text(&beside) } else { Ok(String::new()) }
}

/// Returns whether one of the signatures is over `text`. Only a master knows whether the signer is trusted.
pub fn covers(signature: &str, text: &str) -> bool {
    Envelope::read_all(signature).is_ok_and(|all| all.iter().any(|one| one.covers(text.as_bytes())))
}

impl Signed {
    /// Reads `file` and the signature beside it.
    pub fn read(file: &Path) -> Result<Self> {
        let (text, manifest) = input::valid_manifest(file)?;
        review(file, &text)?;
        let signature = signature_of(file)?;
        if !covers(&signature, &text) {
            let file = sanitize::path(file);
            let unsigned = anyhow!(
                "'{file}' is not signed as it is now; add '--key KEY' to 'quorate apply'. In separate steps, run 'quorate \
                 sign {file} --key KEY'; to check it without a key, 'quorate apply {file} --dry-run --unsigned'"
            );
            return Err(unsigned).context(Exit::NotTrusted);
        }
        Ok(Self { manifest, text, signature })
    }

    /// Reads the cluster's manifest and its signatures from a master that has it.
    pub fn in_force(cluster: &Cluster) -> Result<Self> {
        let (host, InForce { manifest, text }) =
            cluster.newest().context("no master answers with a manifest of this cluster")?;
        let (name, signature) = (&host.master.name, host.connection.signature()?);
        ensure!(covers(&signature, text), "the manifest and signature on {name} do not match; repeat this command");
        Ok(Self { manifest: manifest.clone(), text: text.clone(), signature })
    }

    /// Returns the node bundle of `master`, if the CA directory has one.
    pub fn bundle(&self, directory: &Path, master: &Master, stale: Stale) -> Result<Option<String>> {
        let path = CaDirectory::at(directory).bundle(&master.name);
        if !path.try_exists().with_context(|| format!("cannot open '{}'", sanitize::path(&path)))? {
            return Ok(None);
        }
        let text = input::text(&path)?;
        let now = quorate_base::clock::now();
        if let Err(unfit) = fit::judge(text.as_bytes(), &self.manifest, master, now) {
            let (path, name) = (sanitize::path(&path), &master.name);
            let remedy = match CaDirectory::at(directory).fingerprint(self.manifest.ca)? == self.manifest.ca {
                false if self.manifest.ca.is_some() => "name the directory of the pinned CA with --dir",
                _ => "run 'quorate pki issue'",
            };
            let error = anyhow!("'{path}' does not fit {name}: {unfit}; {remedy}");
            match unfit {
                Unfit::Stale(_) if stale == Stale::Warn => warnln!("quorate: {error}"),
                _ => return Err(error).context(Exit::Refused),
            }
        }
        Ok(Some(text))
    }
}
