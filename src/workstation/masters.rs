//! Finds the masters that a command is meant for, and refuses hosts of another cluster.

use crate::remote::plan::listing::{Listing, search};
use crate::remote::plan::site::{Entry, describe};
use crate::remote::ssh::{Connection, Login, in_parallel};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_base::warnln;
use quorate_model::manifest::host::joined;
use quorate_model::manifest::{Manifest, Master};
use std::collections::BTreeMap;
use std::net::IpAddr;

/// Finds the masters that the cluster of `file` has now.
pub fn listing(file: &Manifest, login: &Login, skip: &[NodeName]) -> Result<Listing> {
    let listing = list(login, file, skip);
    compare(file, &listing).map(|()| listing)
}

/// Refuses a listing with a master of another cluster, and names masters that differ from those of `file`.
pub fn compare(file: &Manifest, listing: &Listing) -> Result<()> {
    let Manifest { voters: masters, generation, .. } = &listing.manifest;
    if let Some(Master { name, address, .. }) = masters.iter().find(|it| listing.foreign.contains(&it.address)) {
        let why = anyhow!(
            "the host at {address} is not {name}, but a master of another cluster; check your SSH configuration"
        );
        return Err(why).context(Exit::Refused);
    }
    let seats = |masters: &[Master]| masters.iter().map(|it| (it.name.clone(), it.address)).collect::<Vec<_>>();
    if seats(masters) != seats(&file.voters) {
        let names = joined(masters.iter().map(|master| &master.name), ", ");
        warnln!("note: your file differs from generation {generation}, which is in force; using its masters {names}");
    }
    Ok(())
}

/// Returns the connection to one master, which may be in the cluster, in `file`, or in both.
pub fn one(file: &Manifest, login: &Login, name: &NodeName) -> Result<Connection> {
    if let Some(listed) = file.master(name) {
        let is_it = |found: &Manifest| {
            let is_other = |it: &Master| it.address == listed.address && it.name != *name;
            found.cluster_id == file.cluster_id && !found.voters.iter().any(is_other)
        };
        match login.to(listed).in_force() {
            Ok(Some(found)) if !is_it(&found.manifest) => {}
            Err(crate::remote::Error::Unreachable(_)) => {
                let now = list(login, file, std::slice::from_ref(name)).manifest;
                return Ok(login.to(now.master(name).unwrap_or(listed)));
            }
            _ => return Ok(login.to(listed)),
        }
    }
    Ok(login.to(named(&listing(file, login, &[])?.manifest, std::slice::from_ref(name))?[0]))
}

/// Returns the masters that `names` lists; all of them for an empty list.
pub fn named<'a>(manifest: &'a Manifest, names: &[NodeName]) -> Result<Vec<&'a Master>> {
    if let Some(name) = names.iter().find(|name| manifest.master(name).is_none()) {
        let known = joined(manifest.voters.iter().map(|master| &master.name), ", ");
        return Err(anyhow!("the manifest has no master '{name}'; it has {known}")).context(Exit::Usage);
    }
    Ok(manifest.voters.iter().filter(|master| names.is_empty() || names.contains(&master.name)).collect())
}

/// Refuses a name that no master or worker has, and suggests those that exist.
pub fn refuse_unknown_host(manifest: &Manifest, name: &NodeName) -> Result<()> {
    const MOST_SHOWN: usize = 20;
    if manifest.workers.is_empty() || manifest.hosts().any(|host| host.name == *name) {
        return Ok(());
    }
    let known = joined(manifest.hosts().take(MOST_SHOWN).map(|host| &host.name), ", ");
    let more = if manifest.hosts().count() > MOST_SHOWN { " and more" } else { "" };
    Err(anyhow!("the manifest has no master or worker '{name}'; it has {known}{more}")).context(Exit::Usage)
}

/// Finds the present masters over SSH, starting from `file`.
pub fn list(login: &Login, file: &Manifest, skip: &[NodeName]) -> Listing {
    let mut answers = BTreeMap::new();
    search(file, skip, |master, next| {
        // Only a login without patience can afford to ask hosts that the first answer may show to be gone.
        let asked = next.iter().filter(|_| login.patience.is_some()).chain([master]);
        let asked: Vec<_> = asked.filter(|it| !answers.contains_key(&it.address)).collect();
        answers.extend(in_parallel(&asked, |it| (it.address, login.to(it).in_force())));
        Ok(answers[&master.address].clone()?.map(|found| found.manifest))
    })
}

/// Asks running hosts for their entries in a new manifest with these `vips`. It changes nothing on them.
/// They are workers if there are `masters`.
pub fn discover(login: &Login, addresses: &[IpAddr], vips: &[IpAddr], masters: &[Entry]) -> Result<Vec<Entry>> {
    let name: NodeName = "host".parse()?;
    let to = |address| Connection { login: login.clone(), name: name.clone(), address, known_as: None };
    let hosts = in_parallel(addresses, |address| Ok((*address, to(*address).facts()?)));
    let hosts = hosts.into_iter().collect::<Result<Vec<_>>>()?;
    if let Some((address, _)) = hosts.iter().find(|(_, facts)| facts.has_manifest) {
        warnln!("warning: {address} belongs to a cluster already; 'quorate destroy' in that one's folder removes it");
    }
    let site = describe(&hosts, vips, masters).map_err(|why| anyhow!(why)).context(Exit::Refused)?;
    for (vip, first) in vips.iter().filter_map(|vip| Some((vip, addresses.first().filter(|_| masters.is_empty())?))) {
        if to(*first).sees_neighbour(*vip)? {
            crate::bail_as!(Refused, "another host on the link answers at {vip}; give --vip a free address");
        }
    }
    site.warnings.iter().for_each(|warning| warnln!("warning: {warning}"));
    Ok(site.masters)
}
