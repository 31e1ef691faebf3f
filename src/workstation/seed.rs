//! Writes the masters' seeds, as volumes or as cloud-init user-data.

use crate::signed::Signed;
use anyhow::{Context, Result, anyhow, ensure};
use base64ct::{Base64, Encoding as _};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{durable, sanitize, sayln};
use quorate_model::manifest::DROPPED_BUNDLE;
use quorate_model::trust::chain::{self, TrustChain};
use quorate_model::trust::clock::Clock;
use quorate_model::trust::envelope::Envelope;
use std::io::ErrorKind;
use std::path::Path;
use std::process::Command;

/// Writes a seed into `output` for each of these masters, with its bundle if it has one. With the files of `trust`,
/// a host gets from its image's signers to the cluster's before it reads the manifest.
pub fn write(
    signed: &Signed,
    trust: &TrustChain,
    masters: &[(&NodeName, Option<String>)],
    output: &Path,
    is_cloud_init: bool,
) -> Result<()> {
    let keys: Vec<_> = Envelope::read_all(&signed.signature)?.iter().map(Envelope::fingerprint).collect();
    let (root, clock) = (trust.current().filter(|_| trust.has_files()), Clock { now: now(), trusted: true });
    if let Some(why) = root.and_then(|root| root.keyring.objection(&keys, &clock)) {
        let why = anyhow!(
            "the seeds hold the cluster's signers, and {why}. If their keys are lost, move '{}' out of the CA directory, \
             and in a restore add --forget-signers",
            chain::FILE
        );
        return Err(why).context(Exit::NotTrusted);
    }
    let mut seeds = Vec::new();
    for (name, bundle) in masters {
        let mut files: Vec<_> = bundle.iter().map(|bundle| (DROPPED_BUNDLE, bundle.clone())).collect();
        if trust.has_files() {
            files.push((chain::FILE, serde_json::to_string(trust)?));
        }
        files.extend([("manifest.yaml.sig", signed.signature.clone()), ("manifest.yaml", signed.text.clone())]);
        let (kind, bytes) = if is_cloud_init { ("user-data", user_data(&files).into()) } else { ("iso", iso(&files)?) };
        seeds.push((name, output.join(format!("{name}.{kind}")), bytes));
    }
    std::fs::create_dir_all(output).with_context(|| format!("cannot create '{}'", sanitize::path(output)))?;
    crate::files::gitignore::add(output, &["*.iso", "*.user-data"])?;
    for (name, path, bytes) in seeds {
        durable::replace(&path, &bytes, 0o600, None)?;
        sayln!("{name}  {}  generation {}", sanitize::path(&path), signed.manifest.generation);
    }
    if masters.iter().any(|(_, bundle)| bundle.is_some()) {
        sayln!("each seed holds its master's private key: give it to that master only");
        sayln!("once they run, 'quorate apply --key KEY' replaces and revokes these keys");
    }
    Ok(())
}

/// Writes the one seed that all workers share. It holds no secret.
pub fn write_for_workers(signed: &Signed, trust: &TrustChain, output: &Path, is_cloud_init: bool) -> Result<()> {
    write(signed, trust, &[(&"workers".parse()?, None)], output, is_cloud_init)
}

fn user_data(files: &[(&str, String)]) -> String {
    let entries = files.iter().map(|(name, text)| {
        let content = Base64::encode_string(text.as_bytes());
        format!("  - path: /var/lib/quorate/drop/{name}\n    permissions: \"0600\"\n    encoding: b64\n    content: {content}\n")
    });
    format!("#cloud-config\nwrite_files:\n{}", entries.collect::<String>())
}

/// Returns an ISO 9660 image, which serves as virtual CD and, written with dd, as USB stick.
#[expect(clippy::disallowed_methods, reason = "the standard tool writes the file system")]
fn iso(files: &[(&str, String)]) -> Result<Vec<u8>> {
    let staged = tempfile::tempdir().context("cannot create a temporary directory")?;
    for (name, text) in files {
        durable::replace(&staged.path().join(name), text.as_bytes(), 0o600, None)?;
    }
    for tool in ["xorrisofs", "genisoimage", "mkisofs"] {
        let words = ["-quiet", "-J", "-R", "-V", "QUORATE", "."];
        let written = match Command::new(tool).args(words).current_dir(staged.path()).output() {
            Err(error) if error.kind() == ErrorKind::NotFound => continue,
            written => written.with_context(|| format!("cannot run {tool}"))?,
        };
        ensure!(written.status.success(), "{tool} failed: {}", sanitize::bytes(&written.stderr));
        return Ok(written.stdout);
    }
    Err(anyhow!("no program that writes ISO images is installed; install the package 'xorriso'")).context(Exit::Usage)
}
