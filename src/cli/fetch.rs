//! `quorate fetch`: replaces the manifest file by the one in force.

use super::cluster::LoginArgs;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::{durable, sanitize, sayln, warnln};
use quorate_model::manifest::{Manifest, change, signature_file};
use quorate_model::trust::envelope::Envelope;
use quorate_workstation::files::{effects, input};
use quorate_workstation::masters::list;
use quorate_workstation::remote::cluster::Cluster;
use quorate_workstation::remote::plan::listing::Listing;
use quorate_workstation::remote::ssh::Connection;
use quorate_workstation::signed::Signed;
use std::net::IpAddr;
use std::path::{Path, PathBuf};

/// Arguments of `quorate fetch`.
#[derive(Debug, clap::Args)]
pub struct FetchArgs {
    /// The file to write; if it differs, it is kept under another name
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// The address of a master, if the file is missing or lists none that answers
    #[arg(long, value_name = "ADDRESS")]
    from: Option<IpAddr>,
    #[command(flatten)]
    login: LoginArgs,
}

/// Runs the verb.
///
/// # Errors
/// No master answers; the file is unchanged then.
pub fn run(args: &FetchArgs) -> Result<Exit> {
    let file = sanitize::path(&args.manifest);
    let Listing { manifest, silent, .. } = list(&args.login.login(), &listing(args)?, &[]);
    silent.values().for_each(|why| warnln!("quorate: {why}"));
    let down = manifest.voters.iter().filter(|it| silent.contains_key(&it.address)).map(|it| it.name.clone());
    let cluster = Cluster::observe(&args.login.login(), &manifest, &down.collect::<Vec<_>>())?;
    let Signed { manifest, text, signature } = Signed::in_force(&cluster)?;
    // A symbolic link stays one.
    let path = args.manifest.canonicalize().unwrap_or_else(|_| args.manifest.clone());
    let earlier = path.try_exists()?.then(|| input::read(&path)).transpose()?;
    if let Some(earlier) = earlier.as_ref().filter(|earlier| *earlier != text.as_bytes()) {
        if let Ok(Ok(before)) = input::in_force(&path) {
            sayln!("Compared with the manifest in force, your file would have done this:");
            effects::print_effects(&change::effects(&manifest, &before.manifest));
        }
        sayln!("\nyour file is kept as '{}'", sanitize::path(&archive(&args.manifest, earlier)?));
    }
    let permissions = path.metadata().map(|found| found.permissions()).ok();
    durable::replace(&path, text.as_bytes(), 0o600, None)?;
    permissions.into_iter().try_for_each(|permissions| std::fs::set_permissions(&path, permissions))?;
    durable::replace(&signature_file(&args.manifest), signature.as_bytes(), 0o644, None)?;
    if let Ok(directory) =
        quorate_workstation::ca::observe::directory(&args.manifest.with_file_name("pki"), &manifest, &cluster)
    {
        let _may_be_read_only = directory.hide_from_git().and_then(|()| directory.restore_certificates());
    }
    let signers: Vec<_> = Envelope::read_all(&signature)?.iter().map(Envelope::fingerprint).collect();
    sayln!("'{file}' is generation {}, signed by {}", manifest.generation, signers.join(", "));
    Ok(Exit::Fine)
}

/// Returns a manifest that lists the masters to ask.
fn listing(args: &FetchArgs) -> Result<Manifest> {
    let Some(address) = args.from else {
        let missing = || format!("there is no '{}'; add '--from ADDRESS'", sanitize::path(&args.manifest));
        args.manifest.exists().then_some(()).with_context(missing).context(Exit::Usage)?;
        return input::host_list(&args.manifest);
    };
    let name = "master".parse().map_err(anyhow::Error::msg)?;
    let found = Connection { login: args.login.login(), name, address, known_as: None }.in_force()?;
    Ok(found.with_context(|| format!("{address} has no manifest in force; name another master"))?.manifest)
}

fn archive(file: &Path, bytes: &[u8]) -> Result<PathBuf> {
    let mut name = file.as_os_str().to_owned();
    name.push(format!(".before-{}", quorate_base::clock::now().strftime("%Y%m%dT%H%M%S%.3fZ")));
    durable::replace(name.as_ref(), bytes, 0o600, None)?;
    Ok(name.into())
}
