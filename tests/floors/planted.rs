//! The judge's own test: each violation planted here has to be found, and nothing else in the same small house.

use super::house::{House, PACKAGES};
use super::judge::{Floor, Judge, Laws};
use std::collections::BTreeMap;

/// A house that keeps the laws below.
const SOUND: &[(&str, &str)] = &[
    ("lib.rs", "pub mod etcd;\npub mod manifest;\npub mod network;\npub use quorate_base::{durable, ident};"),
    ("base/lib.rs", "pub mod durable;\npub mod ident;"),
    ("base/ident.rs", "pub struct Digest;"),
    ("base/durable.rs", "use std::fs;\npub fn replace() { drop(fs::read(\"x\")) }\npub struct DurableError;"),
    ("vrrp/lib.rs", "pub mod machine;"),
    ("vrrp/machine.rs", "use std::net::IpAddr;\npub fn step(_at: IpAddr) {}"),
    ("manifest/mod.rs", "use crate::ident::Digest;\npub struct Manifest(pub Digest);"),
    ("network/mod.rs", "pub mod kernel;\npub mod plan;\npub struct Link;"),
    ("network/kernel.rs", "use crate::durable;\npub fn links() { durable::replace() }\npub struct KernelError;"),
    (
        "network/plan.rs",
        "use super::Link;\nuse crate::manifest::Manifest;\npub fn plan(_: &Manifest) -> Option<Link> { None }",
    ),
    ("etcd/mod.rs", "pub mod plan;\npub enum EtcdError { Kernel(crate::durable::DurableError) }"),
    ("etcd/plan.rs", "use crate::manifest::Manifest;\npub fn plan(_: &Manifest) {}\n#[cfg(test)]\nmod tests;"),
    (
        "etcd/plan/tests.rs",
        "use crate::network::kernel;\n#[test]\nfn all() { kernel::links(); std::fs::read(\"x\").unwrap(); }",
    ),
];

const LAWS: Laws<'static> = Laws {
    floors: &[
        (Floor::Words, "lib base vrrp ident"),
        (Floor::Decisions, "*::plan *::machine etcd manifest::*"),
        (Floor::Drivers, "durable *::kernel"),
    ],
    services: &["durable"],
    neighbours: &[("network", &["manifest"]), ("etcd", &["manifest"])],
    allowed: &[],
    without_circles: &["etcd"],
};

/// Returns the faults of the sound house with `place` put in.
fn with(place: &str, text: &str, laws: Laws<'_>) -> Vec<String> {
    let sound = SOUND.iter().map(|(place, text)| ((*place).to_owned(), (*text).to_owned()));
    let mut texts: BTreeMap<String, String> = sound.collect();
    if !place.is_empty() {
        texts.insert(place.to_owned(), text.to_owned());
    }
    Judge::faults(&House::read(&texts, PACKAGES), laws)
}

/// Requires one fault, in `place`, that says `why`.
fn found(place: &str, text: &str, why: &str) {
    let faults = with(place, text, LAWS);
    let named = |fault: &String| fault.starts_with(place) && fault.contains(why);
    assert!(faults.len() == 1 && faults.iter().all(named), "wanted '{why}' in {place}: {faults:#?}");
}

/// Returns the text of `etcd/plan.rs` with a line before its tests.
fn plan(line: &str) -> String {
    format!("use crate::manifest::Manifest;\npub fn plan(_: &Manifest) {{}}\n{line}\n#[cfg(test)]\nmod tests;")
}

#[test]
fn a_house_that_keeps_the_laws_has_no_fault() {
    assert_eq!(with("", "", LAWS), [""; 0]);
}

#[test]
fn an_import_from_a_higher_floor_is_found_in_every_form() {
    let above = "higher floor";
    let forms = [
        "use crate::network::kernel::links;",
        "use crate::network::{self, kernel::{links as l}};",
        "use crate::{network::kernel as k};",
        "use super::super::network::kernel;",
        "use quorate::network::kernel;",
        "fn f() { crate::network::kernel::links() }",
        "fn f() -> Vec<crate::network::kernel::Link> { Vec::new() }",
        "fn f() { assert_eq!(1, crate::network::kernel::links()) }",
        "fn f() { g!({ [crate::network::kernel::links()] }) }",
    ];
    for form in forms {
        let faults = with("etcd/plan.rs", &plan(form), LAWS);
        assert!(faults.iter().any(|fault| fault.contains(above)), "{form}: {faults:#?}");
    }
}

#[test]
fn an_import_behind_the_first_item_for_tests_is_found() {
    let behind = "#[cfg(test)]\nfn only_here() {}\npub fn later() { super::kernel::links() }";
    found(
        "network/plan.rs",
        &format!("use crate::manifest::Manifest;\npub fn p(_: Manifest) {{}}\n{behind}"),
        "higher floor",
    );
}

#[test]
fn a_module_under_another_name_is_found() {
    found(
        "network/plan.rs",
        "use crate::manifest::Manifest;\nuse super as above;\nfn p(_: Manifest) { above::kernel::links() }",
        "higher floor",
    );
}

#[test]
fn a_name_that_a_glob_brings_is_found() {
    found(
        "network/plan.rs",
        "use crate::manifest::Manifest;\nuse super::*;\nfn p(_: Manifest) { kernel::links() }",
        "higher floor",
    );
}

#[test]
fn an_import_from_within_an_inline_module_is_found() {
    found(
        "network/plan.rs",
        "use crate::manifest::Manifest;\nfn p(_: Manifest) {}\nmod inner { use super::super::kernel; }",
        "higher floor",
    );
}

#[test]
fn what_a_module_passes_on_counts_as_what_it_is() {
    let faults =
        with("network/mod.rs", "pub mod kernel;\npub mod plan;\npub use kernel::links;\npub struct Link;", LAWS);
    assert!(faults.iter().any(|fault| fault.starts_with("network/mod.rs:3")), "{faults:#?}");
    let text = "use super::links;\nuse crate::manifest::Manifest;\npub fn plan(_: &Manifest) { links() }";
    let mut texts: BTreeMap<String, String> =
        SOUND.iter().map(|(place, text)| ((*place).into(), (*text).into())).collect();
    texts.insert(
        "network/mod.rs".into(),
        "pub mod kernel;\npub mod plan;\npub use kernel::links;\npub struct Link;".into(),
    );
    texts.insert("network/plan.rs".into(), text.into());
    let faults = Judge::faults(&House::read(&texts, PACKAGES), LAWS);
    assert!(faults.iter().any(|fault| fault.starts_with("network/plan.rs:1")), "{faults:#?}");
}

#[test]
fn a_service_is_for_drivers_whichever_package_it_is_in() {
    found("vrrp/machine.rs", "use quorate_base::durable::replace;\npub fn step() { replace() }", "higher floor");
}

#[test]
fn a_subject_that_is_no_listed_neighbour_is_found() {
    found("etcd/plan.rs", &plan("fn f(_: crate::network::Link) {}"), "'network' is no listed neighbour of 'etcd'");
}

#[test]
fn files_sockets_programs_and_the_environment_are_not_for_decisions() {
    for line in [
        "fn f() { std::fs::read(\"x\").ok(); }",
        "use std::fs as disk;\nfn f() { disk::read(\"x\").ok(); }",
        "use std::{fs::File};",
        "use std::net::TcpStream;",
        "use std::net::{IpAddr, ToSocketAddrs};",
        "use std::process::Command;",
        "fn f() { std::env::var(\"X\").ok(); }",
        "fn f(p: &std::path::Path) -> bool { p.exists() }",
        "fn f() { println!(\"x\") }",
        "async fn f() { g().await }",
        "use nix::unistd::getpid;",
    ] {
        let faults = with("etcd/plan.rs", &plan(line), LAWS);
        assert!(faults.iter().any(|fault| fault.starts_with("etcd/plan.rs")), "{line}: {faults:#?}");
    }
}

#[test]
fn a_decision_reads_no_clock() {
    for line in [
        "fn f() { std::time::SystemTime::now(); }",
        "use std::time::Instant;\nfn f() { Instant::now(); }",
        "use std::time::Instant;\nfn f() { <Instant>::now(); }",
        "use std::time::Instant as Then;\nfn f() -> Option<Then> { None.or_else(|| Some(Then::now())) }",
        "use std::time::Instant;\nfn f(since: Instant) { since.elapsed(); }",
        "use std::time::Instant;\nfn f(since: Instant) { assert!(since.elapsed() > X); }",
        "fn f() { jiff::Timestamp::now(); }",
        "use jiff::Timestamp;\nfn f(t: Option<Timestamp>) { t.unwrap_or_else(Timestamp::now); }",
    ] {
        found("etcd/plan.rs", &plan(line), "");
    }
    assert_eq!(with("etcd/plan.rs", &plan("fn f(_: std::time::Instant, _: jiff::Timestamp) {}"), LAWS), [""; 0]);
}

#[test]
fn a_file_that_no_list_names_is_found() {
    let faults = with("network/mod.rs", "pub mod kernel;\npub mod plan;\nmod tests;\npub struct Link;", LAWS);
    assert!(faults[0].contains("'tests'"), "{faults:#?}");
    let mut texts: BTreeMap<String, String> =
        SOUND.iter().map(|(place, text)| ((*place).into(), (*text).into())).collect();
    // Named like tests, and compiled into the program.
    texts.insert(
        "manifest/mod.rs".into(),
        "use crate::ident::Digest;\nmod tests;\npub struct Manifest(pub Digest);".into(),
    );
    texts.insert("manifest/tests.rs".into(), "use std::fs;".into());
    let faults = Judge::faults(&House::read(&texts, PACKAGES), LAWS);
    assert!(matches!(&faults[..], [fault] if fault.starts_with("manifest/tests.rs:1")), "{faults:?}");
}

#[test]
fn a_file_without_a_pattern_has_to_be_pure_if_a_decision_imports_it() {
    found("network/mod.rs", "pub mod kernel;\npub mod plan;\npub struct Link(std::fs::File);", "touches the world");
}

#[test]
fn a_file_that_no_module_declares_is_found() {
    found("etcd/stray.rs", "fn f() {}", "no module declares this file");
}

#[test]
fn a_test_module_stands_last() {
    let text = "use crate::manifest::Manifest;\n#[cfg(test)]\nmod tests { fn t() {} }\npub fn plan(_: &Manifest) {}";
    found("network/plan.rs", text, "code behind a test module");
}

#[test]
fn an_entry_that_nothing_needs_is_found() {
    let sound = |laws| with("", "", laws);
    let neighbours: &[(&str, &[&str])] = &[("network", &["manifest"]), ("etcd", &["manifest", "network"])];
    assert_eq!(
        sound(Laws { neighbours, ..LAWS }),
        ["tests/floors.rs lets 'etcd' import from 'network', and nothing does"]
    );
    let allowed = &[("etcd::plan", "std::fs", "because")];
    assert_eq!(
        sound(Laws { allowed, ..LAWS }),
        ["tests/floors.rs allows 'etcd::plan' to use 'std::fs', and it does not"]
    );
    let floors: Vec<_> = LAWS.floors.iter().copied().chain([(Floor::Shells, "gone")]).collect();
    let expected = ["tests/floors.rs lists 'gone', which is no file"];
    assert_eq!(sound(Laws { floors: &floors, ..LAWS }), expected);
}

#[test]
fn a_circle_within_a_subject_is_found_at_each_of_its_imports() {
    let found = |more: &[(&str, &str)]| {
        let sound = SOUND.iter().filter(|(place, _)| !place.starts_with("etcd/plan"));
        let words = (
            "etcd/mod.rs",
            "pub mod change;\npub mod plan;\npub mod watch;\npub use watch::Watched;\npub struct Desired;",
        );
        let texts = sound.chain([&words]).chain(more).map(|(place, text)| ((*place).to_owned(), (*text).to_owned()));
        let laws = Laws { neighbours: &[("network", &["manifest"])], ..LAWS };
        let faults = Judge::faults(&House::read(&texts.collect(), PACKAGES), laws);
        faults.iter().map(|fault| fault.split(" imports").next().unwrap_or_default().to_owned()).collect::<Vec<_>>()
    };
    let (change, watch) = ("pub struct Fit;", "use super::change::Fit;\npub struct Watched(pub Fit);");
    let plan = "use super::{Desired, Watched};\npub fn plan(_: Desired, _: Watched) {}";
    assert_eq!(found(&[("etcd/change.rs", change), ("etcd/watch.rs", watch), ("etcd/plan.rs", plan)]), [""; 0]);
    // Two parts; three of them; by a name that the `mod.rs` passes on; by words of the `mod.rs` itself.
    let back = "pub fn f(_: &super::watch::Watched) {}\npub struct Fit;";
    let both = ["etcd/change.rs:1: 'change'", "etcd/watch.rs:1: 'watch'"];
    assert_eq!(found(&[("etcd/change.rs", back), ("etcd/watch.rs", watch), ("etcd/plan.rs", plan)]), both);
    let back = "use crate::etcd::plan::plan;\npub struct Fit;";
    let all = ["etcd/change.rs:1: 'change'", "etcd/plan.rs:1: 'plan'", "etcd/watch.rs:1: 'watch'"];
    assert_eq!(found(&[("etcd/change.rs", back), ("etcd/watch.rs", watch), ("etcd/plan.rs", plan)]), all);
    let back = "use super::Watched;\npub struct Fit;";
    assert_eq!(found(&[("etcd/change.rs", back), ("etcd/watch.rs", watch), ("etcd/plan.rs", plan)]), both);
    let words = "pub mod change;\npub mod plan;\npub mod watch;\nuse change::Fit;\npub struct Desired(pub Fit);";
    let back = "use super::Desired;\npub struct Fit;";
    let rest = [("etcd/watch.rs", watch), ("etcd/plan.rs", "pub fn plan() {}")];
    let both = ["etcd/change.rs:1: 'change'", "etcd/mod.rs:4: 'mod.rs'"];
    assert_eq!(found(&[&[("etcd/mod.rs", words), ("etcd/change.rs", back)][..], &rest].concat()), both);
}

#[test]
fn what_is_allowed_is_no_fault() {
    let allowed = &[("etcd::plan", "std::process", "because")];
    assert_eq!(with("etcd/plan.rs", &plan("use std::process::Command;"), Laws { allowed, ..LAWS }), [""; 0]);
}
