//! `quorate backup …`: on a master it takes one, on the workstation it fetches, checks, decrypts and rehearses.

mod desk;
mod host;
mod source;
mod tools;

pub(in crate::cli) use desk::unpack;

use anyhow::Result;
use clap::Subcommand;
use quorate_base::exit::Exit;

/// Arguments of `quorate backup`.
#[derive(Debug, clap::Args)]
#[command(arg_required_else_help = true, disable_help_subcommand = true, after_help = EXIT_CODES)]
pub struct BackupArgs {
    #[command(subcommand)]
    verb: Verb,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    root: super::Root,
}

const EXIT_CODES: &str = "Exit codes: 0 done, or nothing to do; 3 the backup fails verification; 8 it could not be taken, \
                          read or restored; 75 a line says 'not done'.";

/// The things that can be done with backups.
#[derive(Debug, Subcommand)]
enum Verb {
    /// Take a backup and test it by a restore; on the workstation, also copy it into the folder 'backups'
    Take(host::TakeArgs),
    /// Print the record of the newest proven backup in this master's store, for 'quorate recover'
    #[command(hide = true)]
    Newest,
    /// List the backups on the masters, in the site's folder or in a store
    List(source::StoreArgs),
    /// Copy one of those backups, the newest proven one unless another is named
    Fetch(desk::FetchArgs),
    /// Verify a backup, and print the manifest lines that restore it
    Verify(desk::FileArgs),
    /// Decrypt a backup into backup.db and backup.json, for 'quorate recover'
    Decrypt(desk::DecryptArgs),
    /// Restore a backup into a temporary etcd, and report its contents and the time taken
    Rehearse(desk::RehearseArgs),
}

/// Runs the verb.
///
/// # Errors
/// The backup, the store or a key cannot be used.
pub fn run(args: &BackupArgs) -> Result<Exit> {
    match &args.verb {
        Verb::Take(take) => host::take(take, &args.root.directory, args.json),
        Verb::Newest => host::newest(&args.root.directory),
        Verb::List(list) => desk::list(list, args.json),
        Verb::Fetch(fetch) => desk::fetch(fetch, args.json),
        Verb::Verify(file) => desk::verify(file, args.json),
        Verb::Decrypt(decrypt) => desk::decrypt(decrypt, args.json),
        Verb::Rehearse(rehearse) => desk::rehearse(rehearse, args.json),
    }
}
