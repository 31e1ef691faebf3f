//! The parts of a migration that network namespaces can show. `run` beside this file migrates whole clusters.

#![allow(clippy::unwrap_used, reason = "a test that cannot go on has failed")]
#![expect(clippy::disallowed_methods, reason = "a test drives real programs by the real clock")]

mod holders;
mod preflight;

/// Returns a manifest for the three hosts of a `wire::Lab`.
fn manifest(vip: &str, vrrp: &str) -> String {
    let master = |n| format!("    - {{ name: m{n}, address: 10.77.0.{n}, identity: {{ hostname: m{n} }} }}\n");
    let head = include_str!("../../../spec/examples/three-masters.yaml").split("\nspec:").next().unwrap();
    format!(
        "{head}\nspec:\n  vip: {{ interface: eth0, {vip} }}\n  vrrp: {{ {vrrp} }}\n  etcd: {{ phase: genesis }}\n  masters:\n{}",
        [1, 2, 3].map(master).concat()
    )
}
