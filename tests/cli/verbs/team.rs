//! A team with folders of different ages, against masters that install what they receive.
//!
//! `TEAM_SEEDS=FIRST-LAST` chooses the random histories. `TEAM_PROGRAM` gives the workstations another quorate.

mod access;
mod etcd;
mod kubernetes;
mod masters;
mod packages;
mod pipeline;
mod rolls;
mod workers;
mod world;

use world::{APPLY, FOLDERS, World};

const EVENTS: usize = 10;

fn simulate(seed: u64) {
    println!("seed {seed}");
    let mut state = seed;
    let mut below = |limit: usize| {
        state = state.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
        usize::try_from(state >> 33).unwrap() % limit
    };
    let mut world = World::with_workers(2);
    for event in 0..EVENTS {
        let (folder, other, live) = (FOLDERS[below(3)], FOLDERS[below(3)], world.live());
        let master = world.dead.clone().unwrap_or_else(|| live[below(live.len())].clone());
        if below(2) == 0 {
            world.must(folder, "quorate fetch");
        }
        world.interruption = (below(3) == 0).then(|| (10 + below(60), (below(2) == 0).then_some(other)));
        match (below(15), world.dead.is_some()) {
            (0, _) => world.change(folder, &format!("sed -i 's/^  name: .*/  name: prod{event}/' manifest.yaml")),
            (1, _) => {
                world.change(folder, &format!("sed -i 's/\\[10.20.0.1..\\]/[10.20.0.{}]/' manifest.yaml", 101 + event))
            }
            (2 | 3, _) => world.replace(folder, &master),
            (4, _) | (9, true) => world.replace_keys(folder, Some(&master)),
            (5, _) => world.replace_keys(folder, None),
            (6, _) => world.rotate_secrets_key(folder, event),
            (7, false) if live.len() == 3 => world.grow(folder),
            (7..=10, false) => world.replace_ca(folder),
            (13.., false) => world.lose_quorum(folder, &master),
            (_, false) => world.switch_off(&master),
            (_, true) => {
                world.must(&master, "rm off");
                world.dead = None;
                let folder = FOLDERS.into_iter().find(|it| *it != world.ca_folder).unwrap();
                world.welcome(folder, &master);
            }
        }
        world.check_repeat(other);
        if below(2) == 0 {
            world.interruption = (below(2) == 0).then(|| (30 + below(60), (below(2) == 0).then_some(other)));
            change_workers(&mut world, folder, below(6), event);
        }
    }
    assert!(world.masters.workers.lock().unwrap().most_out <= 1, "law: one worker is out at a time");
}

fn change_workers(world: &mut World, folder: &'static str, kind: usize, event: usize) {
    let first = world.in_force().workers[0].name.to_string();
    match (kind, world.dead_workers().pop()) {
        (0, _) => world.change(
            folder,
            &format!("sed -i '/^  image:/d; s/^spec:/&\\n  image: {{ version: \"{}\" }}/' manifest.yaml", event + 2),
        ),
        (1, None) => {
            let entry = world.new_worker();
            world.change(folder, &format!("sed -i 's/.*name: {first},.*/{entry}/' manifest.yaml"));
        }
        (2, None) => world.site.write(&format!("{first}/off"), ""),
        (4.., _) => world.upgrade_packages(folder, event + 1),
        (_, dead) => {
            dead.iter().for_each(|name| drop(world.must(name, "rm off")));
            world.change(folder, &format!("sed -i 's/labels: {{[^}}]*/labels: {{ key{event}: new /' manifest.yaml"));
        }
    }
}

#[test]
fn random_histories_keep_the_laws() {
    let seeds = std::env::var("TEAM_SEEDS").unwrap_or("2-2".into());
    let (first, last) = seeds.split_once('-').unwrap();
    (first.parse().unwrap()..=last.parse().unwrap()).for_each(simulate);
}

#[test]
fn masters_that_return_after_a_recovery_are_retired_like_any_other() {
    let mut world = World::with_kubernetes();
    world.lose_quorum("b", "m2");
    world.replace("a", "m3");
    world.switch_off("m1");
    world.replace("c", "m1");
}

#[test]
fn a_role_does_not_change_in_place_across_a_gap_of_generations() {
    let world = World::new();
    let edit = "s/{ name: m3,/& role: arbiter,/; s/^  generation: .*/  generation: 9/";
    let (code, said) = world.run("a", &format!("sed -i '{edit}' manifest.yaml; {APPLY}"));
    assert!(code == 3 && said.contains("the role of 'm3' changes"), "{said}");
    assert!(world.in_force().arbiter().is_none());
}

#[test]
fn a_skipped_master_keeps_its_node_until_it_is_off() {
    let world = World::with_kubernetes();
    world.masters.add_blank("m4");
    let command = format!("sed -i 's/m3/m4/g; s/10.20.0.13/10.20.0.14/' manifest.yaml; {APPLY} --skip m3");
    assert!(world.must("a", &command).contains("m3  keeps its node: it is still Ready"));
    // With the new manifest, its Node is no longer Ready.
    world.must("m3", "cp ../a/manifest.yaml* run/quorate/drop; ../bin/quorate status </dev/null");
    let (code, said) = world.run("a", &command);
    assert!(code == 8 && said.contains("'kubectl delete node m3'"), "{said}");
    world.must("a", &format!("test -e ../m3/node; touch ../m3/off; {command}; test ! -e ../m3/node"));
}

#[test]
fn an_old_folder_neither_drops_the_new_ca_nor_brings_the_old_one_back() {
    let mut world = World::new();
    ["a", "b", "a", "b", "c"].into_iter().for_each(|folder| world.replace_ca(folder));
    assert_eq!(world.ca_folder, "c", "a second replacement has begun");
    world.switch_off("m3");
    world.must(
        "b",
        &format!("sed -i '/ pki:/d' manifest.yaml; quorate pki issue --anew m3; quorate fetch; {APPLY} --skip m3"),
    );
    assert!(world.in_force().settings.revoked.contains(&world.masters.installed("m3").unwrap().node.serial));
}

#[test]
fn any_folder_revokes_a_dead_master_that_another_has_added() {
    let mut world = World::new();
    world.replace("a", "m3");
    world.switch_off("m4");
    world.replace("b", "m4");
}

#[test]
fn a_revocation_waits_for_a_replaced_master_but_not_for_ever() {
    let mut world = World::new();
    world.site.write("m3/slow", "2");
    world.replace("a", "m3");
    world.must("m3", "test -e left");

    world.site.write("m2/slow", "1000");
    world.masters.add_blank("m5");
    let apply = APPLY.replace("30s", "8s");
    let said = world.must("a", &format!("sed -i 's/m2/m5/g; s/10.20.0.12/10.20.0.15/' manifest.yaml; {apply}"));
    assert!(said.contains("m2 is out of etcd but has not confirmed"), "{said}");
    assert!(world.in_force().settings.revoked.contains(&world.masters.installed("m2").unwrap().node.serial));
}

#[test]
fn a_revocation_stops_if_the_members_change_during_its_wait() {
    for fault in ["extra-voter", "off"] {
        let world = World::new();
        world.masters.add_blank("m4");
        world.site.write("m3/slow", "2");
        // The link's target appears when m3 has seen its removal.
        world.must("m1", &format!("ln -s ../m3/left {fault}"));
        let serial = world.masters.installed("m3").unwrap().node.serial;
        let apply = APPLY.replace("30s", "8s");
        let (code, said) =
            world.run("a", &format!("sed -i 's/m3/m4/g; s/10.20.0.13/10.20.0.14/' manifest.yaml; {apply}"));
        assert!(code != 0 && said.contains("m3 has yet to read") && !said.contains("will revoke them"), "{said}");
        assert!(!world.in_force().settings.revoked.contains(&serial));

        world.must("a", &format!("test -e ../m3/left; rm ../m1/{fault}; {APPLY}"));
        assert!(world.in_force().settings.revoked.contains(&serial));
    }
}

#[test]
fn a_stolen_master_is_revoked_while_it_is_gone() {
    let mut world = World::new();
    world.switch_off("m3");
    world.replace_keys("a", Some("m3"));
    world.must("m3", "rm off");
    world.dead = None;
    world.welcome("b", "m3");
}

#[test]
fn a_forgotten_request_spares_a_newer_key() {
    let mut world = World::new();
    // Certificates tell their order by whole seconds.
    world.must("b", "quorate pki issue --anew m3; sleep 2");
    world.replace_keys("a", Some("m3"));
    world.switch_off("m3");
    world.change("b", "quorate fetch");
}

#[test]
fn the_key_of_secrets_reaches_masters_that_the_folder_does_not_list() {
    let mut world = World::with_kubernetes();
    world.grow("a");
    world.rotate_secrets_key("b", 1);
}

#[test]
fn a_second_cluster_does_not_get_the_first_ones_ca() {
    let world = World::new();
    ["m11", "m12", "m13"].iter().for_each(|name| world.masters.add_blank(name));
    // Folders of 0.5.0 do not name their cluster.
    world.must("b", "rm -f pki/cluster manifest.yaml*");
    for folder in ["a", "b"] {
        world.must(
            folder,
            r"quorate init --name staging | sed 's/: m\([123]\)/: m1\1/g; s/0\.1\(.\),/0.2\1,/' >staging.yaml",
        );
        let (files, (code, _)) = (world.files(folder), world.run(folder, &format!("{APPLY} staging.yaml")));
        assert!(code == 3 && world.files(folder) == files, "law: a folder belongs to one cluster");
    }
    world.must(".", &format!("mkdir staging; cd staging; mv ../a/staging.yaml .; {APPLY} staging.yaml"));
    assert!(!world.masters.trusts("m11", world.in_force().ca));
}

#[test]
fn clusters_that_shared_a_ca_under_an_earlier_release_keep_it() {
    let world = World::new();
    let other = |to: &str, id: &str| {
        format!(r"mkdir -p {to}; sed -E 's/[0-9a-f]{{8}}(-[0-9a-f]{{4}}-)/{id}\1/' manifest.yaml >{to}/manifest.yaml")
    };
    world.must(
        "a",
        &format!("{}; rm pki/cluster; quorate pki issue; grep ^aaaaaaaa pki/cluster", other("west", "aaaaaaaa")),
    );
    world.must("a", &format!("{}; quorate pki issue ../far/manifest.yaml --dir pki", other("../far", "bbbbbbbb")));
}

#[test]
fn a_refused_change_leaves_the_folder_as_it_was() {
    let mut world = World::new();
    world.must("a", r"sed -i 's/0\.1\([23]\),/0.2\1,/' manifest.yaml");
    world.must("b", "sed -i 's/hostname: m2/hostname: other/' manifest.yaml");
    assert!(!world.apply("a") && !world.apply("b"));
    assert_eq!(world.run("c", &format!("{APPLY} --skip m9")).0, 2);
}
