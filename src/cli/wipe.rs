//! `quorate wipe`: destroys the keys and data on a server that has left the cluster.

use super::cluster::LoginArgs;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::sayln;
use quorate_model::manifest::Manifest;
use quorate_workstation::files::input;
use quorate_workstation::kubernetes::masters::Masters;
use quorate_workstation::remote::Error;
use quorate_workstation::remote::disk::Wiped;
use quorate_workstation::remote::plan::wipe::{Target, permit, permit_worker};
use quorate_workstation::remote::ssh::{Connection, in_parallel};
use quorate_workstation::workers::{self, Workers};
use quorate_workstation::{bail_as, consent, masters};
use std::net::IpAddr;
use std::path::PathBuf;
use std::time::Duration;

/// Arguments of `quorate wipe`.
#[derive(Debug, clap::Args)]
#[command(after_help = "Nothing is archived. On BareOS, all of /var goes, with the pods' local volumes.\n\n\
    Exit codes: 0 wiped, 3 refused and nothing changed, 8 not finished.")]
pub struct WipeArgs {
    /// The address of the former master or worker
    #[arg(value_name = "ADDRESS")]
    address: IpAddr,
    /// Its name, in place of the question at the terminal
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// The manifest that lists the remaining masters
    #[arg(long, value_name = "FILE", default_value = "manifest.yaml")]
    manifest: PathBuf,
    #[command(flatten)]
    login: LoginArgs,
}

/// Runs the verb.
///
/// # Errors
/// The host has not left the cluster, the name is another, or the wipe did not finish.
pub fn run(args: &WipeArgs) -> Result<Exit> {
    let (file, address) = (input::valid_manifest(&args.manifest)?.1, args.address);
    let mut host = Connection { login: args.login.login(), name: "host".parse()?, address, known_as: None };
    let record = host.worker_record()?;
    let former_name = |host: &Connection, file| former_name(host, file, record.as_ref());
    host.name = former_name(&host, &file)?;
    let typed = match &args.name {
        Some(name) => name.clone(),
        None if consent::has_terminal() => {
            sayln!("{address} was {}. This destroys its keys and data, and powers it off.", host.name);
            let typed = consent::answer("Type its name:")?;
            // The question may have been open for hours.
            host.name = former_name(&host, &file)?;
            typed
        }
        None => String::new(),
    };
    let name = &host.name;
    if typed != name.as_str() {
        bail_as!(Refused, "nothing was wiped: {address} was {name}; if you mean that host, add '--name {name}'");
    }
    let unfinished =
        || format!("{name} may still hold keys or data; repeat this command, or erase its disks from the BMC");
    report(&host, &host.wipe().with_context(unfinished).context(Exit::Failed)?, record.is_some());
    Ok(Exit::Fine)
}

fn former_name(host: &Connection, file: &Manifest, worker: Option<&(String, String)>) -> Result<NodeName> {
    let target = Target {
        in_force: host.in_force()?.map(|found| found.manifest),
        earlier: host.earlier()?,
        name: match host.status() {
            Err(Error::Failed { .. }) => None,
            status => status?.document["host"].as_str().map(str::to_owned),
        },
        addresses: host.addresses()?,
        has_seed: host.has_seed()?,
    };
    let listing = masters::listing(file, &host.login, &[])?;
    let refusal = || format!("{} was not wiped", host.address);
    if let Some(record) = worker {
        let masters = Masters::of(&listing.manifest, &host.login, Duration::ZERO, &[]);
        let nodes = Workers::of(&masters, &workers::Options::default())?
            .nodes()
            .with_context(refusal)
            .context(Exit::Refused)?;
        return permit_worker(&target, record, &listing.manifest, &nodes).with_context(refusal).context(Exit::Refused);
    }
    let masters: Vec<_> =
        listing.manifest.voters.iter().filter(|it| !listing.silent.contains_key(&it.address)).collect();
    let lists: Vec<_> = in_parallel(&masters, |master| host.login.to(master).members()).into_iter().flatten().collect();
    permit(&target, &listing.manifest, &lists).with_context(refusal).context(Exit::Refused)
}

fn report(Connection { name, address, .. }: &Connection, wiped: &Wiped, is_worker: bool) {
    let erased = if wiped.found_data { "its keys and etcd's data" } else { "its keys" };
    if wiped.has_no_keys {
        sayln!("{name}  its encrypted /var has no key left; delete its file in 'recovery-keys'");
    } else if wiped.is_whole {
        sayln!("{name}  {erased} are overwritten, and /var is removed");
    } else {
        sayln!("{name}  {erased} are overwritten; logs, images, pods' volumes and your own files stay");
    }
    if !wiped.found_data && !is_worker {
        sayln!("{name}  no data of etcd was found; unless an earlier wipe erased it, look for an unmounted disk");
    }
    wiped.spared.iter().for_each(|directory| {
        sayln!("{name}  '{directory}' was not overwritten: it is a mount, a link's target or another etcd's")
    });
    wiped
        .outside
        .iter()
        .for_each(|directory| sayln!("{name}  '{directory}' lay outside /var; its files are overwritten"));
    if !wiped.has_no_keys || !wiped.outside.is_empty() || !wiped.spared.is_empty() {
        sayln!(
            "On an unencrypted disk, copies of keys, Secrets, logs and pods' data may remain in free or remapped blocks.\n\
             Erase such a disk from the BMC before it leaves your control."
        );
    }
    sayln!(
        "{name}  should power off now; check that. To reuse it, run 'ssh-keygen -R {address}', and boot it with a new seed only."
    );
}
