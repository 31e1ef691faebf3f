//! `quorate import`: prints a manifest for what runs already, and on standard error what it could not carry over.

use super::init;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::ClusterName;
use quorate_base::{sanitize, say, warnln};
use quorate_model::import::{files, render};
use quorate_model::manifest::parse::parse;
use quorate_workstation::files::input;
use std::net::IpAddr;
use std::path::PathBuf;

/// Arguments of `quorate import`.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Without a command, as root on a master, it reads keepalived or kube-vip, the static pods and etcd."
)]
pub struct ImportArgs {
    #[command(subcommand)]
    source: Option<Source>,
    /// Name of the cluster
    #[arg(long, default_value = "kubernetes", global = true)]
    name: ClusterName,
    /// On a master: the API's VIP, if /etc/kubernetes/admin.conf does not name it
    #[arg(long, value_name = "ADDRESS")]
    vip: Option<IpAddr>,
}

#[derive(Debug, clap::Subcommand)]
enum Source {
    /// Read only keepalived's configuration
    Keepalived {
        /// The keepalived.conf of one or more masters
        #[arg(value_name = "FILE", required = true)]
        files: Vec<PathBuf>,
    },
}

/// Runs the verb.
///
/// # Errors
/// The input cannot be read.
pub fn run(args: &ImportArgs) -> Result<Exit> {
    let draft = match &args.source {
        Some(Source::Keepalived { files }) => files::keepalived(files, None)
            .map_err(|why| anyhow!(sanitize::sentence(&why)))
            .context(Exit::Usage)?
            .for_new_hosts(),
        None => super::linux::import::this_master(args.vip)?,
    };
    let text = render::manifest(&draft, &args.name, &init::random_uuid()?, &init::now());
    say!("{text}");
    draft.notes.iter().for_each(|note| warnln!("note: {}", sanitize::sentence(note)));
    let Err(findings) = parse("the printed manifest", text.as_bytes()) else { return Ok(Exit::Fine) };
    // Without excerpts, which could show the password.
    warnln!("correct this before you sign it:\n{findings}");
    Ok(input::exit_of(&findings))
}
