//! Stand-ins for a host's package manager, and the law that a plan lists what then happens. The file `packages` in a
//! host's folder is what it has installed; a host without it has its quorate from elsewhere.

use super::world::World;
use std::collections::BTreeSet;
use std::fs;

const PROGRAMS: [(&str, &str); 5] = [
    ("dpkg-query", "cat packages"),
    ("dpkg-deb", "true"),
    // It runs in the folder of the uploads.
    (
        "apt-get",
        r#"case "$*" in *--download-only*) exit ;; esac
        for file; do case $file in ./*.deb) set -- $(echo "${file#./}" | tr _ ' ')
            sed -i "s/^package $1 .*/package $1 installed $2/" ../../../packages ;;
        esac; done"#,
    ),
    ("ufw", "true"),
    (
        "kubectl",
        r#"case "$*" in *nodeName=*) eval "path=\${$#}"; cat "../${path##*=}/pods.json" 2>/dev/null && exit ;; esac; echo {}"#,
    ),
];

/// One thing that can happen to one host.
pub type Event = (String, &'static str);

impl World {
    pub(super) fn add_package_manager(&self) {
        for (name, script) in PROGRAMS {
            self.site.write("script", format!("#!/bin/sh\n{script}\n"));
            self.site.run(&format!("install script bin/{name}"));
        }
    }

    /// Builds packages of this `revision`, for all present hosts.
    pub fn build_packages(&self, revision: usize) {
        self.site.run(&format!(
            "rm -rf packages; mkdir packages
             for name in quorate_0.7.0+ quorate-master_0.7.0+ quorate-kubernetes_1.34.3-; do
                 touch packages/${{name}}{revision}_$(dpkg --print-architecture).deb
                 echo package $name | sed 's/_/ installed /; s/$/0/'
             done >first
             (cd packages; sha256sum *.deb >SHA256SUMS)
             for host in m[0-9]* w[0-9]*; do
                 mkdir -p $host/run/systemd/system $host/proc/sys/net/ipv4; echo 1 >$host/proc/sys/net/ipv4/ip_forward
                 [ -e $host/packages ] || [ ! -e $host/containers ] || cp first $host/packages
             done"
        ));
    }

    /// Returns each host's state for each kind of [`Event`].
    pub(super) fn states(&self) -> BTreeSet<(Event, String)> {
        let model = self.masters.workers.lock().unwrap();
        let packages = |name: &str| fs::read_to_string(self.masters.file(name, "packages")).unwrap_or_default();
        let mut all: BTreeSet<_> = self.machines().map(|name| ((name.clone(), "packages"), packages(&name))).collect();
        for (name, host) in &model.hosts {
            let node = if model.nodes.contains_key(name) { "Node" } else { "" };
            let states = [("packages", packages(name)), ("reboot", host.boots.to_string()), ("node", node.into())];
            all.extend(states.map(|(kind, state)| ((name.clone(), kind), state)));
        }
        all
    }

    /// Checks that a run which `said` this has taken the `steps` of its dry run, and no others.
    pub(super) fn check_steps(&self, before: &BTreeSet<(Event, String)>, steps: &[&str], said: &str) {
        let (mut planned, mut possible) = (BTreeSet::new(), BTreeSet::new());
        let mut lines = said.lines();
        for step in steps {
            let upgraded =
                step.strip_prefix("upgrade the packages and restart etcd on ").map(|names| (names, "packages"));
            let (names, work) =
                step.split_once(": ").filter(|it| it.0.starts_with('w')).or(upgraded).unwrap_or_default();
            let events = |kind| names.split(", ").map(move |name| (name.to_owned(), kind));
            for (words, kind) in [
                ("packages", "packages"),
                ("and reboot", "reboot"),
                ("kubeadm join", "node"),
                ("delete its node", "node"),
            ] {
                planned.extend(events(kind).filter(|_| work.contains(words)));
            }
            possible.extend(events("reboot").filter(|_| work.contains("finish its roll")));
            let is_preparation = ["create", "raise", "sign nothing", "issue", "install this", "stop all writes"];
            if !step.starts_with('w') && !is_preparation.iter().any(|it| step.starts_with(it)) {
                assert!(lines.any(|line| line == *step), "law: each step is taken, in its order: {step}");
            }
        }
        let mut happened: BTreeSet<_> = self.states().difference(before).map(|(event, _)| event.clone()).collect();
        happened.retain(|event| planned.contains(event) || !possible.contains(event));
        assert_eq!(happened, planned, "law: the plan lists each installation, join, reboot and removal");
    }
}

#[test]
fn new_packages_list_each_drain_and_need_consent() {
    let mut world = World::with_workers(2);
    world.build_packages(1);
    let before = world.states();
    let (code, said) = world.run("a", "quorate apply --key ../key --packages ../packages");
    assert!(said.contains("w1, w2: install packages, drain and reboot it for its new packages"), "{said}");
    assert!(code == 3 && said.contains("add --yes") && world.states() == before, "{said}");
    world.upgrade_packages("a", 1);
    assert_eq!(world.states().difference(&before).count(), 3 + 2 * 2);
}

#[test]
fn a_pod_that_would_stop_a_drain_is_found_before_any_host_changes() {
    let world = World::with_workers(2);
    world.build_packages(1);
    world.site.write("w2/pods.json", r#"{ "items": [{ "metadata": { "namespace": "default", "name": "debug" } }] }"#);
    let before = world.states();
    for command in ["quorate apply --key ../key --packages ../packages --yes", "quorate reboot --all"] {
        let (code, said) = world.run("a", command);
        assert!(code == 3 && said.contains("cannot drain w2") && said.contains("delete pod debug"), "{said}");
        assert!(world.states() == before && world.masters.workers.lock().unwrap().cordoned().is_empty());
    }
    world.site.write("w1/pods.json", "an error page");
    assert!(world.run("a", "quorate reboot --all").0 != 0 && world.states() == before);
    world.site.run("rm w1/pods.json");
    let said = world.must("a", "quorate reboot --all --skip w2 --dry-run");
    assert!(said.contains("- m3: evict its pods and reboot\n  - w1: drain and reboot\n"), "{said}");
    assert!(world.states() == before);
}

#[test]
fn an_upgrade_beside_a_skipped_master_is_named_as_not_done() {
    let world = World::with_workers(1);
    world.build_packages(1);
    let said = world.run("a", "quorate apply --key ../key --packages ../packages --yes --skip m3").1;
    assert!(
        said.contains("not done: the packages of m1, m2 are not upgraded") && !said.contains("nothing to do"),
        "{said}"
    );
}

#[test]
fn an_unchanged_manifest_is_delivered_again_only_if_reconcile_does_not_run() {
    let world = World::with_workers(1);
    for (systemctl, deliveries) in [("true", "0"), ("false", "3")] {
        world.site.run(&format!("rm -f m?/run/quorate/drop/*; ln -sf /bin/{systemctl} bin/systemctl"));
        let said = world.must("a", "quorate apply --key ../key");
        assert!(
            said.contains("in force on 3 of 3 masters") && said.contains("1 of 1 workers are up to date"),
            "{said}"
        );
        assert_eq!(world.must(".", "find m? -path '*/drop/manifest.yaml' | wc -l").trim(), deliveries);
    }
}

#[test]
fn a_long_step_says_what_its_host_waits_for() {
    let world = World::with_kubernetes();
    world.site.write("m2/slow-step", "");
    let said = world.must("a", "quorate kubernetes renew");
    assert!(said.contains("... m2  kube-apiserver is not ready yet"), "{said}");
}

#[test]
fn status_prints_what_the_living_hosts_say_before_it_waits_for_another() {
    let world = World::with_workers(1);
    world.site.write("m1/slow-login", "4");
    world.site.write("m1/off", "");
    let said = world.run("a", "quorate status --all").1;
    let (living, dead) = (said.find("1 of 1 workers are fine").unwrap(), said.find("No route to host").unwrap());
    assert!(living < dead && said.contains("m1 (10.20.0.11): no answer yet"), "{said}");
    assert!(world.run("a", "rm ../m1/off; quorate status --all").1.contains("more hosts have answered"));
}

#[test]
fn the_plan_names_the_work_in_the_folder_that_follows_its_steps() {
    let world = World::with_workers(1);
    let (keys, backup) = ("then delete the installed keys", "then keep a current backup");
    let said = world.must("a", "quorate apply --key ../key --dry-run");
    assert!(!said.contains(keys) && said.contains(backup), "{said}");
    let said = world.must("a", "quorate pki issue --anew m1 && quorate apply --key ../key --yes");
    assert!(said.contains(keys) && said.contains("deleted the keys of m1"), "{said}");
}
