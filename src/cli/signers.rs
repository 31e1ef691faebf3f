//! `quorate signers`: lists, adds and removes the administrators' keys.

use super::cluster::LoginArgs;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{not_done, sanitize, sayln};
use quorate_workstation::apply::signers::Edit;
use quorate_workstation::apply::{Accepts, Change};
use ssh_key::PublicKey;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// Arguments of `quorate signers`.
#[derive(Debug, clap::Args)]
#[command(
    disable_help_subcommand = true,
    after_help = "'add' and 'remove' end with 'quorate apply', and have its exit codes."
)]
pub struct SignersArgs {
    #[command(subcommand)]
    verb: Option<Verb>,
    /// The manifest that lists the masters
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml", global = true)]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

#[derive(Debug, clap::Subcommand)]
enum Verb {
    /// Let a key sign, log in as root and open new backups
    Add {
        /// The colleague's public key
        #[arg(value_name = "FILE")]
        file: PathBuf,
        /// A name for it [default: the key's comment]
        #[arg(long, value_name = "NAME")]
        name: Option<String>,
        #[command(flatten)]
        apply: ApplyArgs,
    },
    /// End all of that for a key
    Remove {
        /// Its name, its fingerprint, or its .pub file
        #[arg(value_name = "SIGNER")]
        signer: String,
        #[command(flatten)]
        apply: ApplyArgs,
    },
}

#[derive(Debug, clap::Args)]
struct ApplyArgs {
    /// Your own signing key
    #[arg(long, value_name = "KEY")]
    key: PathBuf,
    /// Accept the plan's risks without being asked
    #[arg(long)]
    yes: bool,
    /// Go on without this master or worker, which is down; may be repeated
    #[arg(long, value_name = "NAME")]
    skip: Vec<NodeName>,
    /// Directory of the cluster CA
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
}

pub fn run(args: &SignersArgs) -> Result<Exit> {
    let change = Change::confirmed(args.manifest.clone(), args.login.login(), Vec::new(), Duration::from_mins(15));
    let (edit, apply) = match &args.verb {
        None => return list(&change),
        Some(Verb::Add { file, name, apply }) => {
            let (key, comment) = public_key(file)?;
            let name =
                name.clone().or(comment).filter(|it| it.chars().all(|it| it.is_alphanumeric() || "@._-+".contains(it)));
            let unnamed = "give the key a name of letters, digits and '@._-+' with --name";
            (Edit::Add { key, name: name.filter(|it| !it.is_empty()).context(unnamed).context(Exit::Usage)? }, apply)
        }
        Some(Verb::Remove { signer, apply }) if Path::new(signer).is_file() => {
            (Edit::Remove(public_key(signer.as_ref())?.0), apply)
        }
        Some(Verb::Remove { signer, apply }) => (Edit::Remove(signer.clone()), apply),
    };
    let accepts = Accepts { risks: apply.yes, ..Accepts::default() };
    let login = args.login.login_with(Some(&apply.key));
    let change =
        Change { pki: apply.dir.clone(), skip: apply.skip.clone(), login, accepts, ..change }.sort_skipped()?;
    change.edit_signers(&edit, &apply.key).map(|()| Exit::Fine)
}

fn list(change: &Change) -> Result<Exit> {
    let (cluster, chain) = change.trust_chain()?;
    let root = chain.current().context("the masters' signer list cannot be read")?;
    sayln!("version {}; {} of these have to sign:", root.version, root.keyring.threshold());
    root.keyring.signers().iter().for_each(|it| sayln!("  {}  {}", it.fingerprint(), sanitize::line(&it.name)));
    for host in &cluster.hosts {
        let name = &host.master.name;
        match host.answer.as_ref().map(|it| it.keys.trust.current().map(|own| own.version)) {
            Ok(version) if version == Some(root.version) => {}
            Ok(_) => not_done!("{name} still has an older list; run 'quorate apply --key KEY'"),
            Err(why) => not_done!("read the list on {why}"),
        }
    }
    Ok(Exit::Fine)
}

/// Returns the one key in `file`, and its comment.
fn public_key(file: &Path) -> Result<(String, Option<String>)> {
    let one = match &super::init::keys::read(file)?[..] {
        [line] => PublicKey::from_openssh(line).ok().zip(Some(line.split_whitespace().nth(2).map(Into::into))),
        _ => None,
    };
    let wrong = || anyhow!("'{}' has to hold one public key without options", sanitize::path(file));
    let (key, comment) = one.ok_or_else(wrong).context(Exit::Usage)?;
    Ok((PublicKey::from(key.key_data().clone()).to_openssh()?, comment))
}
