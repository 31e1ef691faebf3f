//! Keeps the host's proxy away from the cluster's own traffic.
//!
//! kubectl obeys the proxy variables of a login or a unit. kubeadm also copies them into the static pods, where they would
//! catch the API server's connections to etcd. They are not removed, because an OIDC provider may need them.

use crate::intake;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::proxy::{PRIVATE_RANGES, covers};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::api::direct_destinations;

/// Returns the variables to set for kubeadm and kubectl.
pub(super) fn environment() -> Vec<(&'static str, String)> {
    let in_force = || Some(intake::in_force(&Paths::default()).ok()??.manifest.get().clone());
    exceptions(|name| std::env::var(name).ok(), in_force)
}

fn exceptions(
    variable: impl Fn(&str) -> Option<String>,
    in_force: impl FnOnce() -> Option<Manifest>,
) -> Vec<(&'static str, String)> {
    // Go reads the upper-case name first.
    let read = |name: &str| [name, &name.to_lowercase()].into_iter().filter_map(&variable).find(|it| !it.is_empty());
    let Some(manifest) = read("HTTPS_PROXY").or_else(|| read("HTTP_PROXY")).and_then(|_| in_force()) else {
        return Vec::new();
    };
    // The API server connects to their kubelets.
    let workers = manifest.workers.iter().map(|worker| worker.address.to_string());
    let workers = [PRIVATE_RANGES.into()].into_iter().chain(workers.filter(|it| !covers(PRIVATE_RANGES, it)));
    let list =
        read("NO_PROXY").into_iter().chain(direct_destinations(&manifest)).chain(workers).collect::<Vec<_>>().join(",");
    vec![("NO_PROXY", list.clone()), ("no_proxy", list)]
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::manifest::host::testing::edited;

    #[test]
    fn a_proxy_gets_the_masters_as_exceptions_beside_the_hosts_own() {
        let with = |set: &[(&str, &str)]| {
            exceptions(|name| set.iter().find(|it| it.0 == name).map(|it| it.1.into()), || edited(&[]).ok())
        };
        assert_eq!(with(&[("NO_PROXY", "lan"), ("HTTPS_PROXY", "")]), []);
        for (proxy, own) in [("https_proxy", "no_proxy"), ("HTTP_PROXY", "NO_PROXY")] {
            let set = with(&[(proxy, "http://proxy:3128"), (own, "lan")]);
            assert_eq!(set.len(), 2);
            for entry in ["lan", "10.20.0.100", "10.20.0.13", "localhost"] {
                assert!(set.iter().all(|(_, list)| list.split(',').any(|it| it == entry)), "{entry}: {set:?}");
            }
        }
    }
}
