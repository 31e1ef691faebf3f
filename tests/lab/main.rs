//! The lab tests: what "in the lab" means, on three real masters.
//!
//! They share one lab and run in order, each from a state that it brings about itself, so that any of them can be run
//! alone: `cargo test --test lab -- NAME`.

#![expect(clippy::disallowed_methods, reason = "a test drives real programs by the real clock")]

mod harness;
mod scenarios;
mod upgrade;

use harness::Lab;
use harness::runner::{Named, scenarios};
use upgrade::{host, kubernetes, packages};

/// Masters that change between a release and this tree: `make test-upgrade`.
const UPGRADES: &[Named<Lab>] = scenarios![
    upgrade::the_previous_release_is_upgraded_and_rolled_back_without_losing_a_write,
    host::the_previous_release_with_host_settings_is_upgraded_and_rolled_back_from_the_workstation,
    upgrade::masters_of_different_releases_form_one_cluster,
    upgrade::a_manifest_waits_while_an_image_is_on_trial,
    upgrade::a_master_that_cannot_read_its_manifest_runs_the_one_before,
];

/// The same suite's part on Debian.
const PACKAGE_UPGRADES: &[Named<Lab>] =
    scenarios![packages::the_packages_of_the_previous_release_are_upgraded_and_downgraded,];

/// The same on the whole cluster, with random faults during planned work: `make test-chaos`.
const CHAOS: &[Named<Lab>] =
    scenarios![kubernetes::a_whole_cluster_of_the_previous_release_is_upgraded_works_under_faults_and_is_rolled_back,];

fn main() -> anyhow::Result<std::process::ExitCode> {
    let both = [scenarios::CORE, scenarios::OPERATIONS].concat();
    harness::runner::main(match std::env::var("LAB_SUITE").unwrap_or_default().as_str() {
        "migration" => scenarios::MIGRATION,
        "upgrade-packages" => PACKAGE_UPGRADES,
        "chaos" => CHAOS,
        "arbiter-packages" => scenarios::ARBITER_WITH_PACKAGES,
        "lifecycle-packages" => scenarios::LIFECYCLE_WITH_PACKAGES,
        _ if harness::packages::Packaged::asked().is_some() => scenarios::PACKAGES,
        _ if harness::releases::built().is_some() => UPGRADES,
        "servers" => scenarios::SERVERS,
        "drills" => scenarios::DRILLS,
        "main" => scenarios::MAIN,
        "lifecycle" => scenarios::LIFECYCLE,
        "hosts" => scenarios::HOSTS,
        "workers" => scenarios::WORKERS,
        "commands" => scenarios::COMMANDS,
        "core" => scenarios::CORE,
        "operations" => scenarios::OPERATIONS,
        "" => &both,
        other => {
            anyhow::bail!(
                "no LAB_SUITE '{other}'; there are: core operations servers drills main lifecycle hosts workers commands chaos migration"
            )
        }
    })
}
