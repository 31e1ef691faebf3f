use super::super::tests::{FORMED, SECOND, manifest};
use super::*;
use crate::remote::facts::tests::stock;
use quorate_base::ident::Digest;

const RUNNING: &str = "package quorate installed 0.7.0\npackage quorate-master installed 0.7.0
package quorate-etcd-3.6 installed 3.6.16-0.7.0\npackage quorate-kubernetes installed 1.36.8-0.7.0
program quorate /usr/bin/quorate\nprogram kubelet /usr/bin/kubelet\nprogram containerd /usr/bin/containerd
etcd 3.6.16\ncontrol-plane image: registry.k8s.io/kube-apiserver:v1.36.8\nmanifest";

fn folder([own, etcd, kubernetes]: [&str; 3]) -> Vec<Package> {
    let names = [
        format!("quorate_{own}"),
        format!("quorate-master_{own}"),
        format!("quorate-etcd-{}_{etcd}-{own}", &etcd[..3]),
        format!("quorate-kubernetes_{kubernetes}-{own}"),
    ];
    names.iter().filter_map(|name| Package::listed(&format!("{}  {name}_amd64.deb", Digest::of(b"")))).collect()
}

const SAME: [&str; 3] = ["0.7.0", "3.6.16", "1.36.8"];
const NEXT: [&str; 3] = ["0.7.1", "3.6.17", "1.36.8"];

/// Returns the three hosts with these lines of the probe. One with a manifest is a member, and m1 holds the VIP.
fn targets(lines: [&str; 3]) -> Vec<Target> {
    let target = |((master, number), lines): ((Master, u8), &str)| {
        let standing = if lines.ends_with("\nmanifest") { Standing::Member } else { Standing::Outside };
        Target { master, facts: stock(number, lines), standing, holds_vip: number == 1 }
    };
    manifest(&[]).voters.into_iter().zip(1..).zip(lines).map(target).collect()
}

fn planned(versions: [&str; 3], lines: [&str; 3]) -> Result<Plan, Vec<String>> {
    plan(&manifest(&[FORMED]), &folder(versions), &targets(lines))
}

fn names(jobs: &[Job]) -> String {
    joined(jobs.iter().map(|job| format!("{}:{}", job.target.master.name, job.packages.len())), " ")
}

#[test]
fn a_host_gets_what_it_lacks_and_an_interrupted_one_goes_first() {
    let midway = format!("maintenance {}\n{RUNNING}", serde_json::json!({ "since": null, "reason": UPGRADE_REASON }));
    let (stale, unpacked) = (format!("stale quorate-etcd\n{RUNNING}"), "package quorate unpacked 0.7.0");
    let own_kubelet = RUNNING.replace("package quorate-kubernetes installed 1.36.8-0.7.0", "swap /dev/sda3");
    let image = "program quorate /usr/bin/quorate\netcd 3.6.16\nmanifest";
    for (case, versions, lines, installs, upgrades) in [
        ("new", SAME, ["", unpacked, "package quorate installed 0.7.0"], "m1:4 m2:4 m3:3", ""),
        ("unchanged", SAME, [RUNNING; 3], "", ""),
        ("an upgrade", NEXT, [RUNNING; 3], "", "m2:4 m3:4 m1:4"),
        ("interrupted before apt", NEXT, [RUNNING, RUNNING, &midway], "", "m3:4 m2:4 m1:4"),
        ("interrupted after apt", SAME, [&stale, RUNNING, &midway], "", "m3:0 m1:0"),
        ("the operator's own kubelet", NEXT, [&own_kubelet; 3].map(String::as_str), "", "m2:3 m3:3 m1:3"),
        ("the image", NEXT, [image, image, RUNNING], "", "m3:4"),
        ("a replacement", NEXT, [RUNNING, RUNNING, ""], "m3:4", "m2:4 m1:4"),
    ] {
        let plan = planned(versions, lines).unwrap_or_else(|why| panic!("{case}: {why:?}"));
        assert_eq!((names(&plan.installs), names(&plan.upgrades)), (installs.into(), upgrades.into()), "{case}");
        assert_eq!(plan.upgrades_first, installs.is_empty(), "{case}");
    }
}

#[test]
fn with_a_master_skipped_new_hosts_are_installed_and_none_is_upgraded() {
    let plan = plan(&manifest(&[FORMED]), &folder(NEXT), &targets([RUNNING, "", ""])[..2]).unwrap();
    assert_eq!((names(&plan.installs), plan.upgrades.len(), plan.waiting.len()), ("m2:4".into(), 0, 1));
}

#[test]
fn a_master_that_dies_during_an_upgrade_of_etcd_can_be_replaced() {
    let upgraded = RUNNING.replace("3.6.16", "3.7.4").replace("etcd-3.6", "etcd-3.7");
    let plan = planned(["0.7.0", "3.7.4", "1.36.8"], [&upgraded, RUNNING, ""]).unwrap();
    assert_eq!((names(&plan.installs), names(&plan.upgrades)), ("m3:4".into(), "m2:1".into()));
    assert!(!plan.upgrades_first);
}

#[test]
fn no_host_is_installed_for_a_manifest_that_the_masters_refuse() {
    let (before, plan) = (manifest(&[FORMED]), planned(SAME, [RUNNING, "", ""]).unwrap());
    let one = [FORMED, SECOND, ("{ name: m3", "{ name: m5"), ("10.20.0.13", "10.20.0.15"), (":00:03", ":00:05")];
    let two = [&one[..], &[("name: m2", "name: m4"), ("10.20.0.12", "10.20.0.14"), (":00:02", ":00:04")]].concat();
    assert_eq!(plan.objection(Some(&before), &manifest(&one)), None);
    assert!(plan.objection(Some(&before), &manifest(&two)).unwrap().contains("make it 2 manifests"));
    assert_eq!(plan.objection(None, &manifest(&two)), None);
}

#[test]
fn an_upgrade_resumes_after_a_power_cut_between_two_packages_of_etcd() {
    let midway = format!("maintenance {}\n{RUNNING}", serde_json::json!({ "since": null, "reason": UPGRADE_REASON }));
    for (facts, state) in [(midway.as_str(), "3.6 half-installed"), (RUNNING, "3.6 config-files")] {
        let cut = facts.replace("3.6 installed", state).replace("\netcd 3.6.16", "");
        let plan = planned(["0.7.0", "3.7.4", "1.36.8"], [RUNNING, RUNNING, &cut]).unwrap();
        assert_eq!(names(&plan.upgrades), "m3:1 m2:1 m1:1");
        assert!(plan.saves_snapshot().is_none());
        assert!(planned(["0.7.0", "3.5.30", "1.36.8"], [RUNNING, RUNNING, &cut]).is_err());
    }
}

#[test]
fn one_unfit_host_stops_all() {
    for (lines, words) in [
        ("swap /dev/sda3 partition", "swapoff -a"),
        ("program kubelet /usr/local/bin/kubelet", "/usr/local/bin/kubelet"),
        (
            "program dockerd /usr/bin/dockerd\nprogram containerd /usr/bin/containerd",
            "/usr/bin/containerd, /usr/bin/dockerd",
        ),
        ("clock 1100", "99 s ahead of"),
        ("clock 900", "99 s behind"),
        ("listens LISTEN 0 1 127.0.0.1:2379 *:*\ndata /var/lib/etcd/member", "port 2379"),
        ("data /var/lib/quorate-etcd/member", "member.old"),
        ("data /var/lib/etcd/member\nin-use /var/lib/etcd/member", "another etcd runs"),
        ("manifest", "another cluster"),
        ("machine aarch64", "ARCHITECTURES=arm64"),
        ("format rpm", "no quorate .rpm"),
        ("package quorate installed 0.8.0", "newer than the folder's"),
    ] {
        let refusals = planned(SAME, ["", "", lines]).unwrap_err();
        assert!(
            matches!(&refusals[..], [one] if one.starts_with("m3: ") && one.contains(words)),
            "{words}: {refusals:?}"
        );
    }
}

#[test]
fn a_host_with_another_identity_gets_no_other_advice() {
    let mut targets = targets(["", "", ""]);
    for (number, words) in [(2, "is m2"), (9, "none of the masters")] {
        targets[2].facts = stock(number, "swap /dev/sda3");
        let refusals = plan(&manifest(&[]), &folder(SAME), &targets).unwrap_err();
        assert!(matches!(&refusals[..], [one] if one.contains(words)), "{refusals:?}");
    }
}

#[test]
fn an_operators_maintenance_is_not_ended_by_an_upgrade() {
    let busy = format!("maintenance {{\"since\":null,\"reason\":\"disk\"}}\n{RUNNING}");
    assert!(planned(NEXT, [RUNNING, &busy, RUNNING]).unwrap_err()[0].contains("maintenance end --on m2"));
    assert!(planned(SAME, [RUNNING, &busy, RUNNING]).unwrap().upgrades.is_empty());
}

#[test]
fn versions_go_one_step_at_a_time_and_the_control_plane_first() {
    let with = |from: &str, to: &str| RUNNING.replace(from, to);
    for (versions, third, expected) in [
        (["0.7.1", "3.7.4", "1.36.8"], RUNNING.into(), Ok(true)),
        (["0.7.1", "3.6.16", "1.36.9"], RUNNING.into(), Ok(false)),
        (["0.6.0", "3.6.16", "1.36.8"], RUNNING.into(), Err("newer than the folder's")),
        (["0.7.1", "3.5.35", "1.36.8"], RUNNING.into(), Err("cannot go back. Build with 'make packages ETCD=3.6'")),
        (
            ["0.7.1", "3.8.0", "1.36.8"],
            RUNNING.into(),
            Err("cannot skip a series. Build with 'make packages ETCD=3.7'"),
        ),
        (["0.7.1", "3.7.4", "1.36.8"], with("etcd 3.6.16", "etcd 3.6.5"), Err("needs 3.6.11")),
        (["0.7.1", "3.6.17", "1.36.8"], with("etcd 3.6.16", ""), Err("etcd on m3 is unknown")),
        (["0.7.1", "3.7.4", "1.36.8"], String::new(), Err("joins with the cluster's series")),
        (["0.7.0", "3.6.16", "1.37.3"], String::new(), Err("only while every master runs")),
        (["0.7.0", "3.6.16", "1.38.0"], RUNNING.into(), Err("KUBERNETES=v1.36.8")),
    ] {
        match (planned(versions, [RUNNING, RUNNING, &third]), expected) {
            (Ok(plan), Ok(is_risky)) => assert_eq!(plan.risk.is_some(), is_risky, "{versions:?}"),
            (Err(why), Err(words)) => assert!(why.iter().any(|it| it.contains(words)), "{words}: {why:?}"),
            (found, _) => panic!("{versions:?}: {found:?}"),
        }
    }
    let upgraded = with(":v1.36.8", ":v1.37.3");
    let plan = planned(["0.7.0", "3.6.16", "1.37.3"], [upgraded.as_str(); 3]).unwrap();
    assert_eq!(
        (names(&plan.upgrades), plan.upgrades[0].restarts()),
        ("m2:1 m3:1 m1:1".into(), vec!["containerd", "kubelet"])
    );
}

#[test]
fn a_newer_kubernetes_upgrades_the_control_planes_before_the_packages() {
    use super::super::Step;
    let note = serde_json::json!({ "since": null, "reason": quorate_model::kubernetes::UPGRADE_REASON });
    let done = RUNNING.replace(":v1.36.8", ":v1.37.3");
    let (done, interrupted) = (done.as_str(), format!("maintenance {note}\n{done}"));
    for (version, lines, is_upgraded, drains) in [
        ("1.37.3", [RUNNING; 3], true, 3),
        ("1.36.9", [RUNNING; 3], true, 0),
        ("1.37.3", [done, RUNNING, done], true, 3),
        ("1.37.3", [done, done, &interrupted], true, 3),
        ("1.37.3", [done, done, &format!("unfinished-upgrade\n{done}")], true, 3),
        ("1.37.3", [done; 3], false, 3),
    ] {
        let packages = planned(["0.7.0", "3.6.16", version], lines).unwrap();
        assert_eq!((packages.control_plane.is_some(), packages.drained().count()), (is_upgraded, drains), "{lines:?}");
        assert!(!packages.risks().is_empty());
        let (steps, (supplies, history, undone)) = (vec![Step::Keep, Step::Deliver, Step::Workers], Default::default());
        let mut plan = super::super::Plan { steps, supplies, history, undone };
        plan.add_packages(&packages, false);
        let masters = super::super::tests::names("m2 m3 m1");
        let first = is_upgraded.then(|| Step::UpgradeKubernetes(masters.clone()));
        let rest = [Step::UpgradePackages(masters), Step::Deliver, Step::Workers];
        assert_eq!(plan.steps[1..], first.into_iter().chain(rest).collect::<Vec<_>>());
    }
}

#[test]
fn only_traffic_that_a_new_host_needs_blocks_its_installation() {
    let blocked = |to, port, from| Problem::Blocked {
        to: [10, 20, 0, to].into(),
        traffic: Traffic::Tcp(port),
        from: [10, 20, 0, from].into(),
    };
    let (open, guarded) = (manifest(&[]), manifest(&[("phase: genesis", "phase: genesis\n    firewall: {}")]));
    for (manifest, problems, expected) in [
        (&open, vec![blocked(13, 2380, 11), blocked(11, 2380, 13), blocked(13, 6443, 1)], 3),
        (&open, vec![blocked(11, 10250, 12)], 0),
        (&open, vec![blocked(11, 6443, 1), blocked(13, 6443, 1)], 0),
        (&guarded, vec![blocked(11, 2380, 13), blocked(13, 2380, 11)], 1),
    ] {
        assert_eq!(
            blocking(manifest, &targets([RUNNING, RUNNING, ""]), problems.clone()).len(),
            expected,
            "{problems:?}"
        );
    }
}

#[test]
fn the_next_host_waits_for_a_ready_node_with_the_new_kubelet() {
    let node = |name: &str, kubelet: &str, is_ready| Node {
        name: name.into(),
        kubelet: kubelet.parse().ok(),
        is_master: true,
        is_ready,
        addresses: Vec::new(),
    };
    for (kubelet, is_ready, other_is_ready, waits) in [
        ("1.36.8", true, true, false),
        ("1.35.1", true, true, true),
        ("1.36.8", false, true, true),
        ("1.36.8", false, false, false),
    ] {
        let nodes = [node("m1", kubelet, is_ready), node("m2", "1.35.1", other_is_ready)];
        assert_eq!(unproven_kubelet(&targets([RUNNING; 3])[0], &nodes).is_some(), waits, "{nodes:?}");
    }
}
