//! `quorate recover`: drafts the recovery of a lost quorum.

use super::cluster::LoginArgs;
use super::linux;
use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::ident::{Digest, NodeName};
use quorate_workstation::recover::{self, Options};
use std::path::PathBuf;

/// Arguments of `quorate recover`.
#[derive(Debug, clap::Args)]
#[command(after_help = "It changes no master. Exit codes: 0 drafted, 3 no recovery is needed or possible.")]
pub struct RecoverArgs {
    /// The manifest; it is rewritten in place, or created from the backup
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// The master that restores the data, even if it is off [default: the survivor with the newest data]
    #[arg(long, value_name = "NAME")]
    from: Option<NodeName>,
    /// Restore the snapshot with this SHA-256, from that master's /var/lib/quorate/etcd/snapshots
    #[arg(long, value_name = "SHA256", requires = "from", conflicts_with = "backup")]
    snapshot: Option<Digest>,
    /// Restore a backup: with --identity, a name from 'backup list', a .age file, or the newest in a folder such as
    /// 'backups' or in a manifest's store; otherwise a decrypted backup.db
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    /// The private key of a signer, or of one of the backup's recipients
    #[arg(long, value_name = "KEY", requires = "backup")]
    identity: Option<PathBuf>,
    /// Go back on purpose, even while the masters are healthy; they archive their data
    #[arg(long)]
    discard_newer_data: bool,
    #[command(flatten)]
    login: LoginArgs,
}

pub fn run(args: &RecoverArgs) -> Result<Exit> {
    let backup = match (&args.backup, &args.identity) {
        (Some(source), Some(key)) => Some(linux::backup::unpack(source, key, &args.manifest, &args.login)?),
        (source, _) => source.clone(),
    };
    recover::run(&Options {
        manifest: args.manifest.clone(),
        from: args.from.clone(),
        snapshot: args.snapshot,
        backup,
        discard_newer_data: args.discard_newer_data,
        login: args.login.login(),
    })
}
