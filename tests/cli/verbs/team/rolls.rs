//! Rolls of workers that fail, are interrupted, or meet another administrator's.

use super::world::{APPLY, World};
use quorate_model::kubernetes::workers::claims::Claim;

const IMAGE: &str = r#"sed -i 's/^spec:/&\n  image: { version: "2" }/' manifest.yaml"#;

fn images(world: &World) -> Vec<usize> {
    world.masters.workers.lock().unwrap().hosts.iter().filter(|it| it.0 != "w99").map(|it| it.1.image).collect()
}

#[test]
fn a_worker_that_is_off_holds_nobody_up_and_catches_up_from_any_generation() {
    let mut world = World::with_workers(2);
    world.site.write("w1/off", "");
    let (code, said) = world.run("a", &format!("{IMAGE}; {APPLY}"));
    assert!(code == 75 && said.contains("the masters are done, but not w1"), "{said}");
    assert_eq!(images(&world), [1, 2]);
    assert!(world.run("a", "quorate status --all").1.contains("1 of 2 workers are fine"));
    // No master would accept these changes in one step.
    ["m1", "m2", "m3"].into_iter().for_each(|master| world.replace("a", master));
    for (version, old, new) in [(2, "key", "second"), (3, "second", "third")] {
        world.must(
            "a",
            &format!(
                r#"ssh-keygen -qt ed25519 -N '' -f ../{new}
                printf 'kind: TrustRoot\nversion: {version}\nsigners: |\n  ops %s\n' "$(cat ../{new}.pub)" >trust.yaml; rm -f trust.yaml.sig
                for key in {old} {new}; do quorate sign trust.yaml --trust-file --append --key ../$key; done
                {} --trust trust.yaml --skip w1"#,
                APPLY.replace("/key", &format!("/{new}"))
            ),
        );
    }
    world.must("a", &format!("rm ../w1/off; {APPLY}"));
    world.check_workers();
}

#[test]
fn a_roll_that_is_killed_at_any_login_is_finished_from_another_folder() {
    let mut world = World::with_workers(2);
    for (round, login) in (34..85).step_by(5).enumerate() {
        world.interruption = Some((login, Some("b")));
        world.change(
            "a",
            &format!("sed -i '/^  image:/d' manifest.yaml; {}", IMAGE.replace('2', &(round + 2).to_string())),
        );
    }
    assert_eq!(world.masters.workers.lock().unwrap().most_out, 1);
}

#[test]
fn two_administrators_keep_the_limit_together() {
    for (option, limit) in [("", 1), ("--parallel 2", 2)] {
        let world = World::with_workers(4);
        world.must("a", &format!("{IMAGE}; {APPLY} --skip w1 --skip w2 --skip w3 --skip w4; cp manifest.yaml* ../b"));
        world.must(
            "a",
            &format!("{APPLY} {option} & (cd ../b; {APPLY} {option}) || failed=1; wait $!; [ -z \"$failed\" ]"),
        );
        world.check_workers();
        assert_eq!(world.masters.workers.lock().unwrap().most_out, limit);
    }
}

#[test]
fn a_fallback_stops_the_roll_until_that_worker_is_skipped() {
    let world = World::with_workers(3);
    world.masters.workers.lock().unwrap().hosts.get_mut("w2").unwrap().is_incompatible = true;
    for command in [format!("{IMAGE}; {APPLY}"), APPLY.into()] {
        let (code, said) = world.run("a", &command);
        assert!(code == 8 && said.contains("image 2 failed there"), "{said}");
        assert_eq!(images(&world), [2, 1, 1]);
        assert!(world.masters.workers.lock().unwrap().cordoned().is_empty());
    }
    world.must("a", &format!("{APPLY} --skip w2"));
    assert_eq!(images(&world), [2, 1, 2]);
}

#[test]
fn a_failed_drain_stops_a_roll_or_a_removal_and_cordons_nothing() {
    let world = World::with_workers(2);
    world.masters.workers.lock().unwrap().hosts.get_mut("w1").unwrap().is_pinned = true;
    for (edit, expected) in [(IMAGE, [1, 1]), ("sed -i '/name: w1,/d; /^  image:/d' manifest.yaml", [1, 1])] {
        let (code, said) = world.run("a", &format!("{edit}; {}", APPLY.replace("30s", "3s")));
        assert!(code == 8 && said.contains("it was not drained"), "{said}");
        assert_eq!(images(&world), expected);
        let model = world.masters.workers.lock().unwrap();
        assert!(model.cordoned().is_empty() && model.claims.out.is_empty() && model.nodes.contains_key("w1"));
    }
}

#[test]
fn a_worker_that_was_cordoned_by_hand_stays_so_and_a_dead_master_stops_no_roll() {
    let mut world = World::with_workers(1);
    world.masters.workers.lock().unwrap().nodes.get_mut("w1").unwrap()["spec"]["unschedulable"] = true.into();
    world.switch_off("m1");
    assert!(world.must("a", "quorate reboot --on w1").contains("w1  is back"));
    let model = world.masters.workers.lock().unwrap();
    assert_eq!((model.hosts["w1"].boots, model.cordoned().len()), (1, 1));
}

#[test]
fn a_node_is_adopted_without_a_join_and_removed_only_with_consent() {
    let world = World::with_workers(1);
    let entry = world.new_worker();
    world.masters.join(&mut world.masters.workers.lock().unwrap(), "w2", "https://10.20.0.100:6443");
    let said = world.must("a", &format!("sed -i 's/^  workers:/&\\n{entry}/' manifest.yaml; {APPLY}"));
    assert!(!said.contains("kubeadm join") && !said.contains("drain"), "{said}");
    world.check_workers();

    let (code, said) = world.run("a", "sed -i '/workers:/d; /name: w/d' manifest.yaml; quorate apply --key ../key");
    assert!(code == 3 && said.contains("it removes the workers 'w1', 'w2'"), "{said}");
    world.site.write("w2/off", "");
    world.must("a", APPLY);
    world.check_workers();
}

fn boots(world: &World) -> Vec<usize> {
    world.masters.workers.lock().unwrap().hosts.iter().filter(|it| it.0 != "w99").map(|it| it.1.boots).collect()
}

/// Leaves the claims of a `reboot --all` that was killed in the drain of w2, and in which w1 did not answer.
fn abandon_reboot(world: &World) {
    let mut model = world.masters.workers.lock().unwrap();
    let since = jiff::Timestamp::now() - jiff::SignedDuration::from_mins(2);
    let claim =
        Claim { boot: "0".into(), is_requested: true, uncordons: true, since, lease_ends: since, ..Claim::default() };
    model.claims.out.insert("w2".into(), claim);
    (model.claims.reboots, model.claims.reboots_at) = ([("w2".into(), "0".into())].into(), Some(since));
    model.nodes.get_mut("w2").unwrap()["spec"]["unschedulable"] = true.into();
}

#[test]
fn a_resumed_reboot_includes_a_worker_that_was_silent() {
    let world = World::with_workers(2);
    abandon_reboot(&world);
    assert!(world.must("a", "quorate reboot --all").contains("2 of 2 workers have rebooted"));
    assert_eq!(boots(&world), [1, 1]);
}

#[test]
fn apply_ends_an_abandoned_reboot_without_it() {
    let world = World::with_workers(2);
    abandon_reboot(&world);
    assert!(world.must("a", APPLY).contains("run 'quorate reboot --on w2'"));
    assert_eq!(boots(&world), [0, 0]);
    world.check_workers();
}

#[test]
fn a_mistyped_name_gets_the_names_of_the_workers_too() {
    let (code, said) = World::with_workers(2).run("a", "quorate reboot --on w9");
    assert!(code == 2 && said.contains("it has m1, m2, m3, w1, w2"), "{said}");
}

#[test]
fn a_reboot_does_not_deliver_the_manifest() {
    let world = World::with_workers(1);
    world.must("a", &format!("{IMAGE}; {APPLY} --skip w1; quorate reboot --on w1"));
    assert_eq!(boots(&world), [1]);
    assert!(world.run("a", "quorate status --all").1.contains("w1  has generation"));
}

#[test]
fn workers_get_the_manifest_while_the_api_is_down() {
    let world = World::with_workers(1);
    world.masters.workers.lock().unwrap().is_api_down = true;
    let (code, said) = world.run("a", &format!("{IMAGE}; {APPLY}"));
    assert!(code == 75 && said.contains("w1  has generation") && said.contains("need the API"), "{said}");
}

#[test]
fn a_ready_node_without_a_login_is_not_drained_and_its_later_removal_needs_consent() {
    let world = World::with_workers(2);
    world.site.write("w1/no-ssh", "");
    let (code, said) = world.run("a", &format!("sed -i '/name: w1,/d' manifest.yaml; {APPLY}"));
    assert!(code == 75 && said.contains("No route to host") && !said.contains("w1  drain"), "{said}");
    let (code, said) = world.run("a", "rm ../w1/no-ssh; quorate apply --key ../key");
    assert!(code == 3 && said.contains("add '--yes'"), "{said}");
    {
        let model = world.masters.workers.lock().unwrap();
        assert!(model.cordoned().is_empty() && model.nodes.contains_key("w1"));
    }
    world.must("a", APPLY);
    world.check_workers();
}

#[test]
fn a_worker_whose_node_was_deleted_reboots_once_as_the_dry_run_says() {
    let world = World::with_workers(1);
    world.masters.workers.lock().unwrap().nodes.remove("w1");
    for (option, expected) in [("--dry-run", [0]), ("", [1])] {
        let said = world.must("a", &format!("{APPLY} {option}"));
        assert!(said.contains("to clear its former node's network"), "{said}");
        assert_eq!(boots(&world), expected);
    }
    world.must("a", APPLY);
    assert_eq!(boots(&world), [1]);
}

#[test]
fn a_refusal_after_the_drain_returns_the_worker_to_service() {
    let world = World::with_workers(2);
    abandon_reboot(&world);
    world.masters.workers.lock().unwrap().hosts.get_mut("w2").unwrap().kubelet = Some(36);
    let (code, said) = world.run("a", "quorate reboot --all");
    assert!(code == 3 && said.contains("w2  drain") && said.contains("does not support"), "{said}");
    let model = world.masters.workers.lock().unwrap();
    assert!(model.cordoned().is_empty() && model.claims.out.is_empty() && model.hosts["w2"].boots == 0);
}

#[test]
fn a_reboot_says_that_it_cannot_evict_the_pods_of_a_worker_that_is_not_ready() {
    let world = World::with_workers(1);
    world.site.write("w1/kubelet-is-down", "");
    let said = world.must("a", "quorate reboot --on w1");
    assert!(said.contains("it is not Ready, so its pods are not evicted"), "{said}");
    assert_eq!(boots(&world), [1]);
}
