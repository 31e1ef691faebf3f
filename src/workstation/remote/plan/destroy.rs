//! Decides what `quorate destroy` does on one host.

use crate::remote::facts::Facts;
use quorate_model::manifest::{Manifest, Master, identity};

/// The things that leave a host.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Removal {
    /// The packages, and the cluster's data and keys.
    Cluster,
    /// Only the packages and their settings. The host has no manifest, so any data is not this cluster's.
    Packages,
}

/// Decides for the host at the address of `master`.
///
/// # Errors
/// It may not be that master, or does not have our packages.
pub fn removal(
    manifest: &Manifest,
    master: &Master,
    in_force: Option<&Manifest>,
    facts: &Facts,
) -> Result<Removal, String> {
    let Master { name, address, .. } = master;
    match in_force {
        _ if facts.is_unmanaged() => Err(format!(
            "{name} did not get quorate from a package; reinstall its system instead, and add '--skip {name}'"
        )),
        Some(own) if own.cluster_id != manifest.cluster_id => Err(format!("{address} is a master of another cluster")),
        Some(own) if own.migration.is_some() => {
            Err(format!("{name} is in a migration; 'quorate migrate --all --back' returns it to its former software"))
        }
        Some(_) => Ok(Removal::Cluster),
        None if identity::which_host(manifest, &facts.identity).is_ok_and(|it| it.name == *name) => {
            Ok(Removal::Packages)
        }
        None => Err(format!("the host at {address} is not {name}; add '--skip {name}'")),
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::manifest;
    use super::*;
    use crate::remote::facts::tests::stock;

    #[test]
    fn data_is_moved_only_on_this_clusters_masters() {
        let file = manifest(&[]);
        let foreign = Manifest { cluster_id: "00000000-0000-4000-8000-000000000000".parse().unwrap(), ..file.clone() };
        for (in_force, facts, expected) in [
            (Some(&file), stock(1, ""), Some(Removal::Cluster)),
            (None, stock(1, ""), Some(Removal::Packages)),
            (None, stock(9, ""), None),
            (Some(&foreign), stock(1, ""), None),
            (Some(&file), stock(1, "program quorate /usr/bin/quorate"), None),
        ] {
            assert_eq!(removal(&file, &file.voters[0], in_force, &facts).ok(), expected);
        }
    }
}
