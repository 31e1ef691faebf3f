//! The floors of the house, held by reading all code (`tests/floors/`): imports run downwards only, between subjects
//! only as listed here, and words and decisions touch neither the world nor a clock (spec/architecture.md; the table in
//! src/lib.rs).
//!
//! A file's layer follows from its path and name (`floors/layers.rs`), so a new file needs no entry.

#![allow(clippy::unwrap_used)]

mod floors {
    mod circles;
    pub mod house;
    pub mod judge;
    mod layers;
    mod planted;
    pub mod source;
}

use floors::house::{House, PACKAGES};
use floors::judge::{Floor, Judge, Laws};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;

/// The patterns of each layer, separated by spaces.
const LAYERS: &[(Floor, &str)] = &[
    (Floor::Words, "lib base ident plan file paths message version foreign record"),
    (Floor::Decisions, "*::plan *::machine *::change *::proof *::policy *::answer *::render *::redact *::admission"),
    (Floor::Decisions, "manifest::* quorum::* status::* turn::* virtual_router::* yaml::* etcd::cluster::*"),
    // Decisions that only drivers import, and that have none of those names.
    (Floor::Decisions, "reconcile reconcile::host *::facts *::decided *::story *::trial reconcile::firewall *::beside"),
    (Floor::Decisions, "backup::keep backup::turn *::sums *::messages *::error *::wal *::dropped *::cmdline *::choice"),
    (Floor::Decisions, "image::* pki::grant pki::issue pki::locked pki::site_ca remote *::progress report"),
    (
        Floor::Decisions,
        "vrrp vrrp::announce vrrp::client_list vrrp::departure vrrp::tickle vrrp::conflict *::syntax *::keepalived *::pod",
    ),
    (Floor::Drivers, "*::kernel *::bus *::driver durable::* untrusted::change manifest::source::* etcd::client"),
    (Floor::Drivers, "image::install::* reconcile::protection reconcile::cautions reconcile::storage"),
    (Floor::Shells, "reconcile::* reconcile::machine manifest::intake::* manifest::source::collect vrrp::driver::*"),
    (Floor::Shells, "downtime::* backup::take delivery::fetch delivery::install migration::run migration::steps"),
    (Floor::Faces, "cli::* main vrrp::main vrrp::arguments"),
];

/// Drivers that belong to no subject; every driver, shell and face may use them.
const SERVICES: &[&str] = &[
    "durable",
    "durable::host",
    "hashing",
    "http",
    "https",
    "https::fault",
    "https::trust",
    "journal",
    "limited",
    "lock",
    "notify",
    "out",
    "tls",
    "untrusted",
    "untrusted::change",
];

/// The subjects that a subject may import from, besides words, services (from drivers up) and itself.
const NEIGHBOURS: &[(&str, &[&str])] = &[
    ("quorum", &[]),
    ("yaml", &[]),
    ("trust", &["yaml"]),
    ("manifest", &["quorum", "trust", "turn", "yaml"]),
    ("turn", &["quorum"]),
    ("downtime", &["delivery", "etcd", "host", "manifest", "quorum", "status", "systemd", "trust", "turn"]),
    ("pki", &["delivery", "manifest", "systemd", "trust"]),
    ("image", &["etcd", "trust"]),
    ("network", &["manifest"]),
    ("host", &["etcd", "manifest", "network", "quorum", "turn"]),
    ("remote", &["manifest"]),
    ("systemd", &["tpm"]),
    ("tpm", &[]),
    ("vrrp", &[]),
    ("virtual_router", &["manifest", "systemd", "vrrp"]),
    ("etcd", &["manifest", "pki", "quorum", "systemd", "tpm", "turn"]),
    ("backup", &["etcd", "manifest", "systemd"]),
    ("delivery", &["manifest", "trust", "turn"]),
    ("status", &["backup", "etcd", "host", "manifest", "network", "pki", "quorum", "systemd", "turn", "vrrp"]),
    ("report", &[]),
    ("migration", &["downtime", "etcd", "manifest", "network", "systemd", "turn", "virtual_router", "vrrp"]),
    ("import", &["etcd", "manifest", "migration", "network"]),
    (
        "reconcile",
        &[
            "backup",
            "delivery",
            "downtime",
            "etcd",
            "host",
            "manifest",
            "migration",
            "network",
            "pki",
            "quorum",
            "status",
            "systemd",
            "trust",
            "turn",
            "virtual_router",
            "vrrp",
        ],
    ),
];

/// Folders whose parts (files and folders) do not import each other, not even by way of a third. `etcd::plan` and
/// `etcd::change` are left out: each is one table whose rows stand in several files.
const WITHOUT_CIRCLES: &[&str] = &[
    "etcd",
    "etcd::action",
    "etcd::care",
    "etcd::client",
    "etcd::cluster",
    "etcd::driver",
    "etcd::genesis",
    "etcd::local",
    "etcd::marker",
    "etcd::measure",
    "etcd::recovery",
    "etcd::service",
    "etcd::survey",
    "etcd::task",
];

/// The acts of a file that its floor may not do: the file, what, and why.
const ALLOWED: &[(&str, &str, &str)] =
    &[("reconcile::host", "tokio", "the deadline of a step is an instant of the runtime that waits for it")];

/// Test programs that include a file of another one, because it needs the root package (spec/decisions/002).
const INCLUDED: &[(&str, usize)] = &[("benches/etcd/main.rs", 4), ("image/bench.rs", 1), ("image/main.rs", 1)];

#[test]
fn what_tests_share_is_in_the_kit() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests");
    let mut included: Vec<(String, usize)> = Vec::new();
    for (place, text) in sources(&root) {
        let paths = text.lines().filter(|line| line.trim_start().starts_with("#[path = \"../")).count();
        included.extend((paths > 0).then_some((place, paths)));
    }
    let listed: Vec<(String, usize)> = INCLUDED.iter().map(|(place, paths)| ((*place).to_owned(), *paths)).collect();
    assert_eq!(included, listed, "move what they share to tests/kit");
}

#[test]
fn the_house_keeps_its_laws() {
    let texts = sources(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    let laws = Laws {
        floors: LAYERS,
        services: SERVICES,
        neighbours: NEIGHBOURS,
        allowed: ALLOWED,
        without_circles: WITHOUT_CIRCLES,
    };
    let faults = Judge::faults(&House::read(&texts, PACKAGES), laws);
    assert!(faults.is_empty(), "\n{}\n", faults.join("\n"));
}

/// Returns every Rust file below `root`, by its path from there.
fn sources(root: &Path) -> BTreeMap<String, String> {
    let (mut texts, mut folders) = (BTreeMap::new(), vec![root.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if path.extension().is_some_and(|kind| kind == "rs") {
                let place = path.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
                texts.insert(place, fs::read_to_string(&path).unwrap());
            }
        }
    }
    texts
}
