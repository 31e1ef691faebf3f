//! `make image-test`: the disk image itself, booted by firmware in a virtual machine, as one master of three.
//!
//! What the lab cannot show on containers: firmware, UKI, dm-verity, a first boot that makes its own `/var`,
//! credentials from firmware, an update and what happens when it is broken. Without KVM a boot takes a minute on an
//! idle machine and several on a busy one, so `cargo test` leaves it out. `IMAGE_SUITE` chooses the scenarios.

#![expect(clippy::disallowed_methods, reason = "a test drives real programs by the real clock")]

mod boards;
mod cluster;
mod damage;
mod encrypted;
mod extension;
#[path = "../lab/harness/mod.rs"]
mod harness;
mod kubernetes;
mod machine;
mod metal;
mod processor;
mod roll;
mod saturated;
mod scenarios;
mod serial;
mod server;
mod site;
mod sync_latency;
mod tpm;
mod update;
#[allow(dead_code, reason = "the bench builds again")]
mod versions;
mod world;

use harness::runner::{Named, scenarios};
use site::Site;
use world::Image;

/// The profile of the programs in the image: no test shows what those that ship have beyond that.
const PROFILE: &str = "release";

fn main() -> anyhow::Result<std::process::ExitCode> {
    let is_set = |name| std::env::var_os(name).is_some();
    harness::runner::main(match suite().as_str() {
        _ if is_set(extension::EXTENSIONS) => EXTENSIONS,
        _ if is_set(world::ARM64) => ARM64,
        "boot" => BOOT,
        "update" => UPDATE,
        "roll" => ROLL,
        "metal" => return harness::runner::main(METAL),
        "boards" => return harness::runner::main(BOARDS),
        "encrypted" => return harness::runner::main(ENCRYPTED),
        "sync-latency" => return harness::runner::main(SYNC_LATENCY),
        "saturated" => return harness::runner::main(SATURATED),
        "kubernetes" => return harness::runner::main(KUBERNETES),
        other => anyhow::bail!(
            "no IMAGE_SUITE '{other}': boot, update, roll, metal, boards, encrypted, sync-latency, saturated or kubernetes"
        ),
    })
}

fn suite() -> String {
    std::env::var("IMAGE_SUITE").unwrap_or_else(|_| "boot".into())
}

const METAL: &[Named<Site>] = scenarios![
    metal::the_initrd_has_the_disk_drivers_of_servers_and_microcode,
    metal::getting_started_works_on_a_virtual_server,
    metal::a_server_waits_with_dhcp_and_a_seed_moves_it_to_a_bond_and_vlan,
];

const BOARDS: &[Named<Site>] = scenarios![
    boards::a_disk_keeps_its_key_with_another_uuid_with_none_and_beside_an_old_disk,
    boards::another_tpm_gets_one_remedy_and_the_old_board_still_works,
    boards::a_released_disk_without_a_uuid_keeps_its_id_and_key_across_an_update,
    boards::a_released_disk_keeps_its_sealed_key_across_an_update,
];

const ENCRYPTED: &[Named<Site>] = scenarios![
    encrypted::a_plain_disk_of_the_fifth_release_updates_and_shows_its_data,
    encrypted::an_encrypted_disk_of_the_last_release_opens_by_its_tpm_and_by_its_recovery_key,
    encrypted::an_unattended_installation_lives_through_updates_and_a_new_board,
    encrypted::a_replaced_master_is_wiped_and_takes_a_new_seed,
];

/// A benchmark.
const SYNC_LATENCY: &[Named<Site>] = scenarios![sync_latency::measure_etcd_with_and_without_encryption,];

/// A benchmark.
const SATURATED: &[Named<Site>] = scenarios![saturated::measure_etcd_beside_busy_pods,];

const KUBERNETES: &[Named<Site>] =
    scenarios![kubernetes::a_pod_resolves_a_name_and_etcd_outlives_a_full_disk_and_a_power_cut,];

/// Needs an image for another processor, and emulates that: `make image-arm64`.
const ARM64: &[Named<Image>] = scenarios![scenarios::a_master_on_arm64_forms_a_cluster_with_two_on_x86_64,];

/// Of a release, which `make dist-test` builds.
const EXTENSIONS: &[Named<Image>] = scenarios![extension::an_extension_is_merged_only_as_it_was_signed,];

const ROLL: &[Named<Image>] = scenarios![
    roll::a_roll_updates_the_disk_across_a_power_cut_and_a_false_digest_reaches_no_slot,
    update::a_disk_of_the_second_release_updates_to_this_image,
];

const UPDATE: &[Named<Image>] = scenarios![
    update::an_update_boots_and_is_blessed,
    update::a_rollback_boots_the_version_before,
    update::a_version_that_never_proves_itself_gives_way_to_the_one_before,
];

const BOOT: &[Named<Image>] = scenarios![
    scenarios::as_a_directory_it_passes_the_gate_and_carries_no_kernel,
    scenarios::a_master_without_a_manifest_boots_and_says_on_its_console_what_it_waits_for,
    scenarios::the_firmware_enforces_the_signature_of_the_image,
    scenarios::nothing_of_the_image_can_be_written,
    scenarios::a_volume_plugged_into_the_waiting_master_makes_three_converge,
    scenarios::after_a_power_cut_of_the_site_it_converges_without_any_drop,
    tpm::the_key_lies_sealed_on_the_disk_and_another_machine_does_not_open_it,
    scenarios::a_reinstalled_master_takes_the_manifest_from_its_firmware_and_rejoins,
    update::a_master_that_hangs_is_reset_by_its_watchdog_and_comes_back,
    damage::a_flipped_byte_of_the_root_stops_the_kernel_and_starts_the_machine_again,
    damage::a_root_that_cannot_be_opened_starts_the_machine_again,
    damage::a_kernel_that_is_not_as_signed_is_refused_by_the_firmware,
];
