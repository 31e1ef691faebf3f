//! `quorate kubernetes kubeconfig`.

use super::masters::{CommonArgs, Masters, read};
use crate::cli::Exit;
use crate::kubernetes::{Step, kubeconfig};
use crate::pki::bundle::validity;
use crate::{durable, foreign};
use anyhow::{Context, Result};
use quorate_base::{sayln, warnln};
use std::path::PathBuf;
use std::{env, fs};

/// Arguments of `quorate kubernetes kubeconfig`.
#[derive(Debug, clap::Args)]
pub(super) struct KubeconfigArgs {
    /// The file to add the cluster to [default: the first of $KUBECONFIG, or ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// The name of the cluster and context in that file [default: the manifest's name]
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) fn run(args: &KubeconfigArgs) -> Result<()> {
    let masters = Masters::open(&args.common, None)?;
    let listed = || env::split_paths(&env::var_os("KUBECONFIG")?).find(|path| !path.as_os_str().is_empty());
    let file = args.output.clone().or_else(listed).or_else(|| Some(env::home_dir()?.join(".kube").join("config")));
    let file = file.context("there is no home directory; add '--output FILE'").context(Exit::Usage)?;
    // A symbolic link stays one.
    let (shown, file) = (foreign::path(&file), fs::canonicalize(&file).unwrap_or(file));
    let issued = masters.manifest.masters.iter().find_map(|master| {
        masters.ask::<String>(&master.name, Step::Kubeconfig).inspect_err(|error| warnln!("quorate: {error:#}")).ok()
    });
    let issued = issued.context("no master issued a kubeconfig; see 'quorate kubernetes up --dry-run'")?;
    let until = validity(&kubeconfig::certificate(&issued).context("kubeadm issued no certificate")?)?.not_after;
    let existing = if file.try_exists().unwrap_or(true) { read(&file)? } else { Vec::new() };
    let existing =
        String::from_utf8(existing).with_context(|| format!("save '{shown}' as UTF-8")).context(Exit::Usage)?;
    let name = args.name.as_deref().unwrap_or(masters.manifest.name.as_str());
    let merged = kubeconfig::merged(&existing, &issued, name).with_context(|| format!("'{shown}'"))?;
    if args.common.dry_run {
        sayln!("would make '{name}' the current context of '{shown}'");
        return Ok(());
    }
    fs::create_dir_all(file.with_file_name("")).map_err(durable::failed("create the directory of", &file))?;
    durable::replace(&file, merged.as_bytes(), 0o600, None)?;
    sayln!("'{name}' is the current context of '{shown}'; repeat this command before {until}");
    Ok(())
}
