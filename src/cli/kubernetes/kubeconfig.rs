//! `quorate kubernetes kubeconfig`.

use super::options::CommonArgs;
use anyhow::{Context, Result};
use quorate_base::{durable, sanitize, say, sayln, warnln};
use quorate_model::kubernetes::kubeconfig::Kept;
use quorate_model::kubernetes::{Step, endpoint, kubeconfig};
use quorate_model::pki::bundle::validity;
use quorate_workstation::kubernetes::kubeconfigs::{Existing, is_stream, listed, resolved};
use std::fs;
use std::path::PathBuf;

/// Arguments of `quorate kubernetes kubeconfig`.
#[derive(Debug, clap::Args)]
pub(super) struct KubeconfigArgs {
    /// The file to add the cluster to, or '-' to print it [default: a file of $KUBECONFIG, or ~/.kube/config]
    #[arg(long, value_name = "FILE")]
    output: Option<PathBuf>,
    /// The name of the cluster and context in that file [default: the manifest's name]
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    name: Option<String>,
    #[command(flatten)]
    common: CommonArgs,
}

pub(super) fn run(args: &KubeconfigArgs) -> Result<()> {
    let masters = args.common.masters()?;
    let issued = masters.manifest.servers().find_map(|master| {
        masters.ask::<String>(&master.name, Step::Kubeconfig).inspect_err(|error| warnln!("quorate: {error:#}")).ok()
    });
    let issued = issued.context("no master issued a kubeconfig; see 'quorate kubernetes up --dry-run'")?;
    let until = validity(&kubeconfig::certificate(&issued).context("kubeadm issued no certificate")?)?.not_after;
    let name = args.name.as_deref().unwrap_or(masters.manifest.name.as_str());
    if let Some(stream) = args.output.as_deref().filter(|output| is_stream(output)) {
        let (text, _) = kubeconfig::merged("", &issued, name, || true)?;
        match (args.common.dry_run, stream == "-") {
            (true, _) => warnln!("would print a kubeconfig with the context '{name}'"),
            (false, true) => say!("{text}"),
            (false, false) => fs::write(stream, text).map_err(durable::failed("write", stream))?,
        }
        return Ok(());
    }
    let all = listed(args.output.as_deref())?.into_iter().map(Existing::read).collect::<Result<Vec<_>>>()?;
    let has = |file: &Existing, elsewhere| kubeconfig::has(&file.text, &issued, name, elsewhere);
    let owner = all.iter().position(|file| has(file, true) == Ok(true));
    for file in &all {
        has(file, owner.is_some()).with_context(|| format!("'{}'", file.shown))?;
    }
    let named = args.output.as_ref().and_then(|output| all.iter().position(|file| file.path == resolved(output)));
    let at = named.or(owner).unwrap_or_default();
    let (Existing { path, shown, text }, server) = (&all[at], kubeconfig::server(&issued).unwrap_or_default());
    let (merged, kept) = kubeconfig::merged(text, &issued, name, || works(&server, &issued))?;
    let switch = format!("to use it, run 'kubectl config set-cluster {name} --server {server}'");
    match kept {
        Some(Kept::Own(old)) => {
            warnln!("note: '{name}' keeps its server {}. The endpoint is {server}; {switch}", sanitize::line(&old))
        }
        Some(Kept::Working(old)) => {
            warnln!(
                "note: '{name}' keeps its server {}, because {server} does not work from here",
                sanitize::line(&old)
            );
        }
        None => {}
    }
    if args.common.dry_run {
        sayln!("would make '{name}' the current context of '{shown}'");
        return Ok(());
    }
    fs::create_dir_all(path.with_file_name("")).map_err(durable::failed("create the directory of", path))?;
    durable::replace(path, merged.as_bytes(), 0o600, None)?;
    sayln!("'{name}' is the current context of '{shown}'; repeat this command before {until}");
    if all[..at].iter().find_map(|file| kubeconfig::current_context(&file.text)).is_some_and(|other| other != name) {
        sayln!("An earlier file of KUBECONFIG selects another context; run 'kubectl config use-context {name}'.");
    }
    Ok(())
}

fn works(server: &str, issued: &str) -> bool {
    let (host, port) = endpoint::split(server);
    kubeconfig::authority(issued)
        .is_some_and(|ca| quorate_workstation::kubernetes::endpoint::verify(host, port.unwrap_or(443), &ca).is_ok())
}
