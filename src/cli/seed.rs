//! `quorate seed`: one seed volume, or one cloud-init user-data file, for each master.

use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::sanitize;
use quorate_workstation::masters;
use quorate_workstation::seed::{write, write_for_workers};
use quorate_workstation::signed::{Signed, Stale};
use std::path::PathBuf;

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
    let directory = quorate_workstation::ca::directory::CaDirectory::at(&args.dir);
    if !args.no_bundle {
        directory.check_owner(&signed.manifest).context(Exit::Refused)?;
    }
    let mut seeds = Vec::new();
    for master in masters::named(&signed.manifest, &args.master)? {
        let name = &master.name;
        let missing = || anyhow!("'{}' has no bundle for {name}; run 'quorate pki issue'", sanitize::path(&args.dir));
        let bundle = || signed.bundle(&args.dir, master, Stale::Refuse)?.ok_or_else(missing).context(Exit::Usage);
        seeds.push((name, if args.no_bundle { None } else { Some(bundle()?) }));
    }
    for (name, bundle) in &seeds {
        bundle.iter().try_for_each(|bundle| directory.keep_as_seeded(name, bundle))?;
    }
    let trust = quorate_workstation::apply::trust::known_signers(&args.dir)?.unwrap_or_default();
    if args.master.is_empty() && !signed.manifest.workers.is_empty() {
        write_for_workers(&signed, &trust, &args.output, args.cloud_init)?;
    }
    write(&signed, &trust, &seeds, &args.output, args.cloud_init).map(|()| Exit::Fine)
}
