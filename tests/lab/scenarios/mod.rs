//! The scenarios by subject. Names are sentences.

mod ansible;
mod arbiter;
mod authority;
mod backup;
mod boot;
mod builders;
mod care;
mod causes;
mod chaos;
mod commands;
mod converge;
mod current;
mod dhcp;
mod drills;
mod enrol;
mod faults;
mod haproxy;
mod kubeadm;
mod kubernetes;
mod leave;
mod lifecycle;
mod logins;
pub mod migration;
mod misconfigured;
mod moment;
mod oncall;
mod packages;
pub mod planned_chaos;
mod poweroff;
mod progress;
mod recorded;
mod recovery;
mod remedies;
mod renewal;
mod restore;
mod roll;
pub mod safety;
pub mod servers;
mod site;
mod sources;
mod speed_up;
mod stays;
mod stock;
mod stolen;
mod team;
mod trial;
mod turn;
mod unfit_image;
mod varlink;
mod vip;
mod workers;
mod workstation;

use super::harness::Lab;
use super::harness::runner::{Named, scenarios};
use migration::mishaps;

/// Hosts that got quorate as packages, in the order in which their administrator goes: `make dist-test`.
pub const PACKAGES: &[Named<Lab>] = scenarios![
    packages::packages_install_beside_etcd_and_start_nothing,
    packages::three_masters_converge_once_they_trust_a_key_and_are_turned_on,
    packages::an_upgrade_of_the_active_master_hands_the_vip_over_and_leaves_etcd_alone,
    packages::a_removed_package_leaves_no_vip_no_unit_and_the_data_of_etcd,
];

/// It needs hosts without quorate, and so a lab of its own: `make test-install`.
pub const ARBITER_WITH_PACKAGES: &[Named<Lab>] =
    scenarios![arbiter::an_arbiter_from_packages_keeps_the_quorum_beside_one_server,];

/// Masters that are set up by seeds and managed over SSH: `make test-servers`.
pub const SERVERS: &[Named<Lab>] = scenarios![
    servers::a_wrong_seed_is_named_and_the_right_one_still_works,
    servers::apply_is_all_or_nothing_and_an_absent_master_catches_up_from_its_peers,
    servers::the_manual_works_with_ipv6_alone,
    logins::a_command_logs_in_once_to_each_host_and_asks_once_for_the_passphrase,
    workstation::of_two_administrators_one_wins_and_the_other_fetches,
    workstation::a_master_that_missed_its_replacement_is_wiped_and_a_member_is_not,
    arbiter::an_arbiter_votes_hands_leadership_back_and_is_a_source_for_recovery,
    arbiter::an_arbiter_is_replaced_by_a_server,
    team::two_administrators_take_turns_and_etcd_refuses_every_retired_certificate,
    team::a_colleague_signs_logs_in_and_opens_backups_until_one_command_removes_them,
    workstation::a_lost_folder_gets_a_new_ca_under_writes,
    servers::the_real_cloud_init_delivers_the_user_data_of_a_seed,
    servers::a_new_network_is_kept_and_an_interrupted_trial_is_not,
    servers::a_wrong_name_and_wrong_addresses_in_the_first_seeds_need_no_reinstall,
    servers::new_seeds_renumber_a_site_in_one_generation,
    servers::an_orphaned_mutex_delays_a_network_change_only_by_its_lease,
    servers::a_wrong_gateway_vlan_or_mtu_is_reverted_and_writes_go_on,
    servers::a_disk_in_a_new_board_votes_again_once_a_seed_names_its_port,
    site::one_manifest_describes_a_whole_site_and_a_wrong_route_is_reverted,
    dhcp::masters_outlast_their_leases_and_boot_without_the_dhcp_server,
    dhcp::ipv6_masters_with_dhcp_hold_the_vip_without_router_advertisements,
];

/// The emergency pages: `make test-drills`.
pub const DRILLS: &[Named<Lab>] = scenarios![
    drills::a_full_database_gets_room_and_a_larger_quota_also_beside_a_dead_master,
    drills::without_peer_sync_a_returning_master_gets_the_raised_quota_by_a_repeated_apply,
    drills::a_full_disk_expired_certificates_and_a_held_lock_are_repaired_also_beside_a_dead_master,
    drills::a_corrupt_member_is_replaced_also_beside_a_dead_master,
    drills::a_survivor_serves_alone_and_then_lost_masters_return_or_new_ones_join,
    drills::a_snapshot_is_recovered_when_no_data_is_left,
    restore::a_fresh_clone_or_an_empty_folder_restores_a_backup_and_its_revocations,
    restore::a_healthy_cluster_goes_back_to_a_backup_also_beside_a_dead_master,
    restore::a_healthy_cluster_goes_back_to_a_snapshot_only_if_the_master_has_it,
    restore::a_return_to_a_backup_that_cannot_begin_stops_nothing,
    restore::an_interrupted_return_takes_no_write_until_it_is_cancelled_or_finished,
    restore::a_survivor_without_pki_gets_a_new_ca_and_new_masters,
    restore::a_draft_or_an_old_id_stops_no_cluster_that_works,
    drills::a_site_is_renumbered_also_beside_a_dead_master,
    poweroff::a_site_powers_down_also_beside_a_dead_master_and_returns_in_any_order,
    poweroff::the_hosts_power_off_by_their_timers_when_the_workstation_dies,
];

/// Clusters that other software runs: `make test-migration`.
pub const MIGRATION: &[Named<Lab>] = scenarios![
    migration::the_layout_of_nodelet_is_left_alone_then_migrated_with_a_kill_at_every_step,
    migration::new_masters_start_from_a_plain_snapshot,
    migration::a_kubeadm_cluster_migrates_goes_back_and_migrates_through_a_power_cut,
    // Last: it leaves m4 in the lab.
    mishaps::mistakes_are_refused_and_two_masters_go_on_without_a_lost_one,
];

/// `make test-main`
pub const MAIN: &[Named<Lab>] =
    scenarios![lifecycle::a_cluster_is_set_up_survives_a_power_cut_and_is_changed_upgraded_and_restored,];

/// `quorate kubernetes`: `make test-lifecycle`.
pub const LIFECYCLE: &[Named<Lab>] = scenarios![
    lifecycle::pods_reach_a_service_across_a_vip_move_a_network_change_and_a_reboot,
    lifecycle::kubernetes_comes_up_renews_itself_and_is_upgraded_through_a_power_cut,
    lifecycle::a_running_control_plane_follows_its_settings_and_the_manifest,
    lifecycle::a_whole_site_is_repaired_recovered_powered_down_and_renumbered,
    arbiter::both_servers_are_lost_and_the_arbiter_has_every_write,
    arbiter::two_servers_and_an_arbiter_lose_no_write_to_power_cuts_and_planned_work,
    lifecycle::kubernetes_is_restored_on_blank_masters_and_renewed_after_expiry,
];

/// The lifecycle suite's part on Debian.
pub const LIFECYCLE_WITH_PACKAGES: &[Named<Lab>] =
    scenarios![lifecycle::one_master_with_packages_comes_up_and_is_renewed_and_upgraded_after_a_backup,];

/// Boot, certificates, bootstrap, the VIP, reboots and image rolls: `make test-lab-core`.
pub const CORE: &[Named<Lab>] = scenarios![
    builders::a_directory_is_installed_into_once_and_then_unchanged,
    builders::the_lines_of_the_container_file_install_and_pass_their_gate,
    boot::masters_boot_with_their_own_address_and_no_failed_unit,
    boot::every_unit_is_found_correct_by_the_systemd_of_the_image,
    boot::no_unit_is_more_exposed_than_two_out_of_ten,
    boot::drop_directories_are_for_root_alone,
    boot::a_master_after_a_power_cut_is_the_same_machine,
    boot::a_cut_cable_is_a_lost_carrier,
    stays::the_verbs_of_a_lab_that_stays_do_what_they_say,
    authority::one_cluster_ca_takes_the_place_of_another_under_writes,
    stolen::a_stolen_key_opens_no_master_once_the_manifest_names_it_and_its_owner_goes_on,
    renewal::a_service_of_the_site_renews_the_certificates_of_all_masters,
    enrol::three_masters_enrol_with_keys_of_their_own_and_form_the_cluster,
    enrol::a_disk_in_another_machine_has_no_key_and_asks_for_another_one,
    workstation::the_manual_forms_a_cluster_and_replaces_a_dead_master,
    converge::a_drop_brings_one_vip_and_three_healthy_voters,
    converge::masters_that_wait_say_for_whom_and_the_last_one_completes_the_cluster,
    converge::the_database_stays_locked_in_memory_while_etcd_runs,
    converge::the_vrrp_daemon_runs_in_real_time_with_locked_memory_and_a_fence,
    converge::a_power_cut_of_the_active_master_moves_the_vip,
    converge::a_master_that_lost_power_comes_back_as_a_member_by_itself,
    converge::all_masters_come_back_after_a_power_cut_of_the_site_without_any_drop,
    converge::a_reinstalled_master_rejoins_with_the_manifest_in_force,
    converge::a_master_whose_database_is_damaged_rejoins_by_itself,
    vip::a_killed_vrrp_daemon_leaves_no_second_vip_and_comes_back,
    vip::networkd_restarting_and_reconfiguring_the_link_keeps_the_vip,
    vip::network_manager_leaves_the_vip_alone_and_what_it_takes_comes_back_or_moves,
    sources::masters_get_their_manifest_on_volumes_and_converge,
    sources::masters_get_their_manifest_as_system_credentials_and_converge,
    sources::masters_get_their_manifest_over_https_and_converge,
    sources::a_manifest_is_fetched_once_there_is_a_network,
    faults::a_second_reconcile_waits_for_the_first,
    faults::a_refused_drop_changes_nothing_and_is_reported,
    faults::a_manifest_that_does_not_fit_the_host_is_refused_and_the_vip_stays,
    turn::an_ordered_reboot_of_the_active_hands_over_first_and_no_other_master_goes_meanwhile,
    turn::a_reboot_that_nobody_asked_quorate_for_waits_for_its_turn_or_is_refused,
    turn::three_reboots_in_the_same_second_go_one_at_a_time_and_lose_no_write,
    turn::a_reboot_beside_a_dead_voter_is_refused_by_name_and_by_a_logind_that_restarted_too,
    moment::a_reboot_in_the_moment_in_which_a_voter_dies_waits_in_its_shutdown_and_serves_meanwhile,
    moment::a_waiting_shutdown_outlasts_a_lost_quorum_and_goes_on_when_its_member_dies,
    moment::a_reboot_during_the_update_of_the_inhibitor_waits_too,
    moment::a_scheduled_reboot_waits_for_the_lock,
    moment::a_reboot_by_a_signal_to_systemd_waits_for_the_lock,
    moment::a_delay_by_another_program_than_kubelet_leaves_the_vrrp_daemon_running,
    moment::a_renamed_master_still_waits_for_the_lock,
    moment::a_forced_reboot_does_not_wait_without_an_inhibitor,
    moment::a_forced_reboot_ends_the_wait_of_a_shutdown,
    roll::an_image_rolls_over_all_masters_the_active_last_and_one_that_fails_stops_at_the_first,
    unfit_image::an_image_that_lacks_a_service_or_whose_etcd_exits_ends_the_roll_at_the_first_master,
    roll::a_version_comes_into_the_other_slot_of_each_master_by_one_drop_and_a_false_one_into_none,
    turn::maintenance_keeps_vip_and_leadership_away_until_it_is_ended,
];

/// Remedies, kubeadm, recovery, backups and status: `make test-lab-operations`.
pub const OPERATIONS: &[Named<Lab>] = scenarios![
    safety::no_master_reboots_beside_a_voter_that_receives_no_entries,
    safety::a_master_keeps_its_vote_until_its_new_address_exists,
    safety::an_image_whose_etcd_cannot_open_the_data_fails_the_boot_check,
    remedies::maintenance_allows_a_reboot_and_leaves_a_stopped_etcd_alone,
    remedies::unusable_data_and_marks_are_repaired_by_the_printed_commands,
    remedies::authentication_a_new_vip_and_a_new_name_cost_no_quorum,
    remedies::a_renumbered_site_continues_from_its_newest_data,
    remedies::a_bootstrap_with_other_masters_is_reset_by_the_printed_command,
    vip::a_further_router_moves_by_its_own_probe_and_a_taken_address_is_named,
    kubeadm::data_in_var_lib_etcd_stays_until_it_is_moved_and_a_wipe_costs_no_key,
    kubeadm::kubeadm_makes_three_ready_nodes_that_outlast_reboots_a_power_cut_and_a_reset,
    leave::an_active_master_that_is_named_no_more_gives_the_vip_up_and_leaves,
    recovery::two_destroyed_masters_are_recovered_from_the_third_by_a_signed_directive,
    recovery::lost_masters_that_return_together_stop_their_cluster_and_join_the_recovered_one,
    backup::three_blank_masters_come_back_from_a_backup_that_the_unit_took,
    backup::masters_back_their_cluster_up_into_a_bucket_by_a_key_that_is_a_system_credential,
    faults::reconcile_killed_again_and_again_converges_in_the_end,
    trial::a_manifest_on_trial_is_kept_only_when_it_proves_good,
    trial::a_trial_that_nobody_confirms_or_that_is_killed_is_taken_back,
    oncall::status_names_a_dead_master,
    current::status_and_metrics_follow_a_lost_and_a_returning_master_without_the_timer,
    recorded::the_recorded_cases_of_status_are_what_hosts_show,
    causes::the_first_finding_names_each_single_fault_and_its_remedy_repairs_it,
    oncall::status_names_a_full_disk,
    oncall::status_names_an_expired_certificate,
    oncall::status_names_a_wrong_interface_and_a_refused_manifest,
    oncall::the_journal_says_what_was_done_and_why,
    oncall::a_report_has_units_journal_and_plan_and_no_secret,
    varlink::other_programs_ask_over_varlink_for_what_the_verbs_print,
    ansible::the_ansible_role_brings_three_blank_masters_to_a_manifest,
    progress::a_master_that_waits_says_so_to_systemd_and_on_its_console,
    // It leaves a later generation on the desk; those that follow begin anew.
    chaos::under_random_faults_etcd_stays_linearizable_and_all_masters_come_back,
    haproxy::haproxy_spreads_clients_and_the_vip_leaves_a_master_without_it,
    // Last: they leave a manifest whose probe asks API servers that a boot does not start, and a master without power.
    care::the_vip_leaves_a_master_before_its_member_is_defragmented,
    speed_up::a_slow_cluster_takes_the_fast_timing_with_one_restart_of_each_member,
    kubernetes::clients_of_the_api_server_follow_the_vip,
];

/// `make test-hosts`
pub const HOSTS: &[Named<Lab>] = scenarios![
    stock::stock_hosts_get_a_cluster_an_upgrade_and_a_second_cluster,
    stock::packages_installed_by_hand_lead_to_a_workload,
];

/// `make bench-commands`
pub const COMMANDS: &[Named<Lab>] =
    scenarios![commands::measure_commands_of_quorate, commands::measure_commands_of_kubeadm,];

/// `make test-workers`
pub const WORKERS: &[Named<Lab>] = scenarios![workers::workers_join_roll_catch_up_and_leave,];
