//! Removes a whole cluster from hosts with packages. Its data and keys are moved aside, and not deleted.

use crate::ca::directory::CaDirectory;
use crate::files::input;
use crate::kubernetes::kubeconfigs;
use crate::remote::plan::destroy::{Removal, removal};
use crate::remote::ssh::{Connection, Login, at_most};
use crate::remote::workers::LOGINS;
use crate::{consent, exit, masters};
use anyhow::{Context, Result, anyhow};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::{sanitize, sayln};
use quorate_model::manifest::host::joined;
use quorate_model::manifest::{Manifest, signature_file};
use std::path::Path;

/// The options of `quorate destroy`, which has their help.
#[derive(Debug)]
pub struct Options<'a> {
    pub manifest: &'a Path,
    pub pki: &'a Path,
    pub name: Option<&'a str>,
    pub skip: &'a [NodeName],
    pub login: Login,
}

/// Removes the cluster.
///
/// # Errors
/// A host does not answer or is not this cluster's, the name is another, or a removal did not finish.
pub fn run(options: &Options<'_>) -> Result<()> {
    let file = input::valid_manifest(options.manifest)?.1;
    let (mut manifest, mut hosts) = survey(&file, options)?;
    let list = |hosts: &[(Connection, Removal)]| {
        joined(hosts.iter().map(|(it, _)| format!("{} ({})", it.name, it.address)), ", ")
    };
    sayln!("This stops cluster '{}' with all its pods, and removes quorate from {}.", manifest.name, list(&hosts));
    let typed = match options.name {
        Some(name) => name.to_owned(),
        None if consent::has_terminal() => {
            let typed = consent::answer("Type the cluster's name:")?;
            // The question may have been open for hours.
            (manifest, hosts) = survey(&file, options)?;
            typed
        }
        None => String::new(),
    };
    let name = &manifest.name;
    if typed != name.as_str() {
        crate::bail_as!(Refused, "nothing was changed; if you mean cluster '{name}', add '--name {name}'");
    }
    let suffix = format!("removed-{}", now().strftime("%Y%m%dT%H%M%SZ"));
    let mut masters = hosts.iter().filter(|(_, removal)| *removal == Removal::Cluster);
    if let Some(ca) = masters.find_map(|(host, _)| host.kubernetes_ca().ok()?) {
        let renamed = kubeconfigs::rename(name.as_str(), &ca, &format!("{name}.{suffix}"));
        renamed.unwrap_or_else(|error| quorate_base::not_done!("your kubeconfig keeps '{name}': {error:#}"));
    }
    // On all hosts first, so that none reacts to the loss of another.
    on_all(&hosts, |host, _| Ok(host.stop_reconciling_patiently()?))?;
    on_all(&hosts, |host, removal| {
        if removal == Removal::Cluster {
            host.stop_pods().unwrap_or_else(|error| quorate_base::not_done!("pods may run until a reboot of {error}"));
        }
        let archived = host.remove_cluster(removal == Removal::Cluster, &suffix)?;
        let places = joined(archived.iter().map(|place| place.replace(&suffix, "*")), " ");
        sayln!("{}  quorate is removed{}{places}", host.name, if archived.is_empty() { "" } else { "; kept: " });
        Ok(())
    })?;
    if !options.skip.is_empty() {
        let skipped = joined(options.skip, ", ");
        sayln!("The cluster is still on {skipped}. When you can reach all hosts, repeat this command without --skip.");
        sayln!("If that host is lost for good, start the next trial in a new folder.");
        return Ok(());
    }
    archive_folder(options, &manifest, &suffix)?;
    sayln!(
        "In those places, * is '{suffix}'. They hold the cluster's keys and Secrets, so delete them when you are sure."
    );
    sayln!("Firewall rules stay, and those of Kubernetes last until a reboot.");
    Ok(())
}

fn survey(
    file: &Manifest,
    Options { login, skip, .. }: &Options<'_>,
) -> Result<(Manifest, Vec<(Connection, Removal)>)> {
    let manifest = masters::listing(file, login, skip)?.manifest;
    let skipped: Vec<_> = skip.iter().filter(|name| manifest.worker(name).is_none()).cloned().collect();
    masters::named(&manifest, &skipped).context("--skip")?;
    let mut hosts = Vec::new();
    for master in manifest.hosts().filter(|it| !skip.contains(&it.name)) {
        let (host, name) = (login.to(master), &master.name);
        let down = || format!("nothing was changed; to go on without {name}, add '--skip {name}'");
        let in_force = host.in_force().with_context(down)?.map(|it| it.manifest);
        let removal = removal(&manifest, master, in_force.as_ref(), &host.facts().with_context(down)?);
        hosts.push((host, removal.map_err(|why| anyhow!("nothing was changed: {why}")).context(Exit::Refused)?));
    }
    Ok((manifest, hosts))
}

fn on_all(hosts: &[(Connection, Removal)], act: impl Fn(&Connection, Removal) -> Result<()> + Sync) -> Result<()> {
    let results = at_most(LOGINS, hosts, |(host, removal)| act(host, *removal));
    exit::all(results, "the cluster is partly removed; fix the cause above, and repeat this command")
}

/// Renames the manifest and its CA, which a new cluster must not use. A CA that other clusters share stays.
fn archive_folder(options: &Options<'_>, manifest: &Manifest, suffix: &str) -> Result<()> {
    let owners = CaDirectory::at(options.pki).owners()?;
    let is_own = !owners.is_empty() && owners.iter().all(|(id, _)| *id == manifest.cluster_id.to_string());
    let files = [signature_file(options.manifest), options.manifest.to_owned()];
    for place in is_own.then(|| options.pki.components().collect()).into_iter().chain(files).filter(|it| it.exists()) {
        let mut archive = place.clone().into_os_string();
        archive.push(format!(".{suffix}"));
        let shown = sanitize::path(&place);
        std::fs::rename(&place, archive)
            .with_context(|| format!("the cluster is removed, but '{shown}' cannot be renamed"))?;
        sayln!("'{shown}' is now '{shown}.*'");
    }
    Ok(())
}
