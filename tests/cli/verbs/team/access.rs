//! Access ends when the operator ends it: that of seeds, of the site's folder, and of signers.

use super::world::{APPLY, World};

const REMOVE: &str = "quorate signers remove colleague --key $SITE/key --yes";
const CHANGE: &str = "quorate fetch; sed -i 's/^  name: .*/&x/' manifest.yaml; quorate apply --yes --key";

fn private_keys(world: &World) -> String {
    world.must("a", "grep -rl 'PRIVATE KEY' . | sort | xargs").trim().into()
}

/// Returns a cluster whose masters also trust the key `colleague`, which may log in.
fn with_colleague() -> World {
    let world = World::blank();
    world.must(".", "ssh-keygen -q -t ed25519 -N '' -C colleague -f colleague");
    world.must(
        ".",
        "for list in m?/usr/lib/quorate/trust/allowed_signers; do echo colleague $(cat colleague.pub) >>$list; done",
    );
    world.must("a", APPLY);
    world
}

#[test]
fn only_the_key_of_the_ca_stays_in_the_folder_of_a_sealed_cluster() {
    let world = World::blank();
    world.must("a", "touch ../m3/off");
    assert_eq!(world.run("a", APPLY).0, 75);
    assert_eq!(private_keys(&world), "./pki/ca.key", "a seed has a key");
    world.must("a", &format!("rm ../m3/off; {APPLY}"));
    assert_eq!(private_keys(&world), "./pki/ca.key");
}

#[test]
fn keys_that_went_into_seeds_are_replaced_and_revoked_also_if_the_seeds_are_gone() {
    // A folder of 0.7.0 has no record of its seeds.
    for seeds in ["quorate seed; rm -r seeds", "quorate seed --cloud-init; rm pki/issued/*/*.seeded"] {
        let world = World::blank();
        world.must("a", &format!("quorate pki init; quorate pki issue; quorate sign --key $SITE/key; {seeds}"));
        world.must("a", "for m in m1 m2 m3; do cp manifest.yaml* pki/nodes/$m/node.pem ../$m/run/quorate/drop; done");
        world.run_timers();
        let serial = world.must("a", "openssl x509 -noout -serial -in pki/nodes/m2/node.pem | cut -d= -f2");
        world.must("a", &format!("{APPLY}; grep -i {} manifest.yaml", serial.trim().trim_start_matches('0')));
        assert_eq!(private_keys(&world), "./pki/ca.key");
    }
}

#[test]
fn a_removal_that_is_interrupted_anywhere_is_finished_by_the_same_command() {
    for login in [22, 32, 42] {
        let world = with_colleague();
        let killed = format!("KILL_AT={login} sh -c 'echo $$ >$SITE/pid; exec {REMOVE}'");
        world.run("a", &format!("{killed} || flock $SITE/logins true"));
        world.must("a", REMOVE);
        assert!(!world.must("a", "quorate signers").contains("colleague"));
        assert_eq!(world.run("a", &format!("{CHANGE} $SITE/colleague")).0, 5);
    }
}

#[test]
fn a_master_that_missed_a_removal_gets_it_with_the_next_apply() {
    let world = with_colleague();
    let (code, said) = world.run("a", &REMOVE.replace("SITE/key", "SITE/colleague"));
    assert!(code == 5 && said.contains("cannot remove itself"), "{said}");
    assert_eq!(world.run("a", &format!("touch ../m3/off; {REMOVE}")).0, 1);
    let said = world.must("a", &format!("{REMOVE} --skip m3"));
    assert!(said.contains("colleague (SHA256:") && said.contains("risk"), "{said}");
    let (code, said) = world.run("a", "rm ../m3/off; quorate signers");
    assert!(code == 75 && said.contains("m3 still has an older list"), "{said}");
    assert!(world.must("a", APPLY).contains("m3  accepted version 2"));
}

#[test]
fn a_blank_host_has_the_present_signers_from_its_seed() {
    let world = with_colleague();
    world.must("a", "ssh-keygen -q -t ed25519 -N '' -C new -f ../new");
    assert_eq!(world.run("a", "quorate signers --user ops add ../new.pub --key $SITE/key --yes").0, 75);
    world.must("a", &format!("{REMOVE}; {CHANGE} $SITE/new; quorate seed --no-bundle --cloud-init"));
    world.masters.add_blank("m3");
    let unpack = "awk '/path:/ { file = $3 } /content:/ { print file, $2 }' seeds/m3.user-data | while read -r file text; \
                  do echo $text | base64 -d >../m3/run/quorate/drop/${file##*/}; done";
    world.must("a", &format!("rm -rf ../m3/var/lib/quorate/trust ../m3/var/lib/quorate/manifests; {unpack}"));
    world.run_timers();
    world.must("a", "cmp manifest.yaml ../m3/var/lib/quorate/manifests/current/manifest.yaml");
    world
        .must("a", "! grep colleague ../m3/var/lib/quorate/trust/3.yaml && test -s ../m3/var/lib/quorate/trust/3.yaml");
}

#[test]
fn seeds_keep_the_signers_while_no_master_answers_and_never_refuse_their_own_manifest() {
    let world = with_colleague();
    world.must("a", &format!("{REMOVE}; touch ../m1/off ../m2/off ../m3/off"));
    world.must("a", "mkdir -p ../new/pki; cp pki/trust.json ../new/pki; cd ../new; quorate init >manifest.yaml");
    let (code, said) = world.run("new", "quorate apply --key ../colleague");
    assert!(code == 5 && said.contains("move 'trust.json'") && !said.contains(".iso"), "{said}");
    assert_eq!(world.run("new", "quorate apply --key ../key").0, 75);
    world.must("new", "grep -q TrustRoot seeds/m1.iso");
    assert_eq!(world.run("new", "mv pki/trust.json ..; quorate apply --key ../colleague").0, 75);
}

#[test]
fn the_first_ssh_key_is_no_risk_for_hosts_that_keep_their_names() {
    let world = World::new();
    let edit = r#"sed -i "s|^spec:|&\n  host: { sshKeys: ['$(cat ../key.pub)'] }|" manifest.yaml"#;
    let said = world.must("a", &format!("{edit}; {APPLY} --dry-run"));
    assert!(said.contains("may log in as root") && !said.contains("gets the host name"), "{said}");
}

#[test]
fn a_declined_colleague_leaves_no_trace() {
    let world = World::blank();
    world.must("a", &format!("ssh-keygen -q -t ed25519 -N '' -C new -f ../new; {APPLY}"));
    let files = world.files("a");
    let (code, said) = world.run("a", "quorate signers --user ops add ../new.pub --key $SITE/key");
    assert!(code == 3 && said.contains("new (SHA256:") && world.files("a") == files, "{said}");
}

#[test]
fn masters_that_go_back_to_a_removed_signer_are_reported() {
    let world = with_colleague();
    world.must("a", &format!("{REMOVE}; rm -f ../m?/var/lib/quorate/trust/* ../m?/run/quorate/drop/trust*"));
    let (code, said) = world.run("a", APPLY);
    assert!(code == 75 && said.contains("older signers") && said.contains("colleague (SHA256:"), "{said}");
    world.must("a", REMOVE);
}

#[test]
fn without_spec_api_the_key_for_the_own_api_server_stays_and_is_renewed() {
    let world = World::blank();
    world.must("a", &format!("sed -i '/^  api:/d' manifest.yaml; {APPLY}; cp -r pki/nodes/m1 first"));
    world.must("a", &format!("sed -i 's/10.20.0.100/10.20.0.101/' manifest.yaml; {APPLY}"));
    world.must("a", "! cmp first/*-client.crt pki/nodes/m1/*-client.crt");
    let key = |folder| world.must("a", &format!("openssl pkey -pubout -in {folder}/*-client.key"));
    world.must("a", "quorate pki issue");
    assert_eq!(key("first"), key("pki/nodes/m1"));
    let (code, said) = world.run("a", &format!("quorate pki issue --anew m1; {APPLY}"));
    assert!(code == 75 && said.contains("not done: an old apiserver-etcd-client.crt of m1"), "{said}");
}

#[test]
fn unfinished_work_fails_the_command_unless_it_was_skipped() {
    let world = World::new();
    world.masters.add_blank("m4");
    let replace = "sed -i 's/m3/m4/g; s/10.20.0.13/10.20.0.14/' manifest.yaml";
    let sign = "quorate next; quorate pki issue; quorate sign --key $SITE/key";
    let (code, said) = world.run("a", &format!("{replace}; {sign}; quorate apply"));
    assert!(code == 75 && said.contains("not done: retired certificates of m3"), "{said}");
    assert!(!world.must("a", APPLY).contains("not done"));
    assert!(world.must("a", &format!("touch ../m2/off; {CHANGE} $SITE/key --skip m2")).contains("not done: m2"));
}

#[test]
fn firewall_rules_of_a_former_host_stay_while_the_api_cannot_say_that_it_has_left() {
    let world = World::with_kubernetes();
    world.must("m1", "echo 10.20.0.77 >var/lib/quorate/admitted");
    world.masters.workers.lock().unwrap().is_api_down = true;
    let (code, said) = world.run("a", APPLY);
    assert!(code == 75 && said.contains("not done: remove the firewall rules for 10.20.0.77"), "{said}");
    world.must("m1", "grep 10.20.0.77 var/lib/quorate/admitted");
}
