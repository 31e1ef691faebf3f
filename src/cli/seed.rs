//! `quorate seed`: one seed volume, or one cloud-init user-data file, for each master.

use super::signed::{Signed, Stale};
use super::{Exit, cluster};
use crate::ident::NodeName;
use crate::manifest::DROPPED_BUNDLE;
use crate::{durable, foreign};
use anyhow::{Context, Result, anyhow, ensure};
use base64ct::{Base64, Encoding};
use quorate_base::sayln;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Arguments of `quorate seed`.
#[derive(Debug, clap::Args)]
pub struct SeedArgs {
    /// The signed manifest
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// Write the seed of this master only; may be repeated
    #[arg(long, value_name = "NAME")]
    master: Vec<NodeName>,
    /// Write NAME.user-data for hosts that run cloud-init, in place of NAME.iso
    #[arg(long)]
    cloud_init: bool,
    /// Leave the node bundle out: each master makes its own key ('quorate enrol')
    #[arg(long)]
    no_bundle: bool,
    /// Directory of the cluster CA
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
    /// Directory for the seeds
    #[arg(long, value_name = "DIR", default_value = "seeds")]
    output: PathBuf,
}

/// Writes the seeds.
///
/// # Errors
/// The manifest is not signed, a bundle is missing or unfit, or no ISO writer is installed; nothing is written then.
pub fn run(args: &SeedArgs) -> Result<Exit> {
    let signed = Signed::read(&args.manifest)?;
    if !args.no_bundle {
        crate::pki::ca_directory::CaDirectory::at(&args.dir).check_owner(&signed.manifest).context(Exit::Refused)?;
    }
    let mut seeds = Vec::new();
    for master in cluster::named(&signed.manifest, &args.master)? {
        let name = &master.name;
        let missing = || anyhow!("'{}' has no bundle for {name}; run 'quorate pki issue'", foreign::path(&args.dir));
        let bundle = || signed.bundle(&args.dir, master, Stale::Refuse)?.ok_or_else(missing).context(Exit::Usage);
        seeds.push((name, if args.no_bundle { None } else { Some(bundle()?) }));
    }
    write(&signed, &seeds, &args.output, args.cloud_init).map(|()| Exit::Fine)
}

/// Writes a seed into `output` for each of these masters, with its bundle if it has one.
pub(super) fn write(
    signed: &Signed,
    masters: &[(&NodeName, Option<String>)],
    output: &Path,
    is_cloud_init: bool,
) -> Result<()> {
    let mut seeds = Vec::new();
    for (name, bundle) in masters {
        let mut files: Vec<_> = bundle.iter().map(|bundle| (DROPPED_BUNDLE, bundle.clone())).collect();
        files.extend([("manifest.yaml.sig", signed.signature.clone()), ("manifest.yaml", signed.text.clone())]);
        let (kind, bytes) = if is_cloud_init { ("user-data", user_data(&files).into()) } else { ("iso", iso(&files)?) };
        seeds.push((name, output.join(format!("{name}.{kind}")), bytes));
    }
    std::fs::create_dir_all(output).with_context(|| format!("cannot create '{}'", foreign::path(output)))?;
    crate::gitignore::add(output, &["*.iso", "*.user-data"])?;
    for (name, path, bytes) in seeds {
        durable::replace(&path, &bytes, 0o600, None)?;
        sayln!("{name}  {}  generation {}", foreign::path(&path), signed.manifest.generation);
    }
    if masters.iter().any(|(_, bundle)| bundle.is_some()) {
        sayln!("each seed holds its master's private key: give it to that master only");
    }
    Ok(())
}

fn user_data(files: &[(&str, String)]) -> String {
    let entries = files.iter().map(|(name, text)| {
        let content = Base64::encode_string(text.as_bytes());
        format!("  - path: /var/lib/quorate/drop/{name}\n    permissions: \"0600\"\n    encoding: b64\n    content: {content}\n")
    });
    format!("#cloud-config\nwrite_files:\n{}", entries.collect::<String>())
}

/// Returns an ISO 9660 image, which serves as virtual CD and, written with dd, as USB stick.
fn iso(files: &[(&str, String)]) -> Result<Vec<u8>> {
    let staged = tempfile::tempdir().context("cannot create a temporary directory")?;
    for (name, text) in files {
        durable::replace(&staged.path().join(name), text.as_bytes(), 0o600, None)?;
    }
    write_iso(staged.path())
}

#[expect(clippy::disallowed_methods, reason = "the standard tool writes the file system")]
fn write_iso(directory: &Path) -> Result<Vec<u8>> {
    for tool in ["xorrisofs", "genisoimage", "mkisofs"] {
        let written =
            match Command::new(tool).args(["-quiet", "-J", "-R", "-V", "QUORATE", "."]).current_dir(directory).output()
            {
                Err(error) if error.kind() == ErrorKind::NotFound => continue,
                written => written.with_context(|| format!("cannot run {tool}"))?,
            };
        ensure!(written.status.success(), "{tool} failed: {}", foreign::bytes(&written.stderr));
        return Ok(written.stdout);
    }
    Err(anyhow!("no program that writes ISO images is installed; install the package 'xorriso'")).context(Exit::Usage)
}
