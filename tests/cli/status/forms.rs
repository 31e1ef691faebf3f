//! Screen, JSON and metrics of every case.

use super::cases::{all, named, now};
use quorate_master::status::changes::changes;
use quorate_master::status::findings::{Account, Finding, Verdict, causes, findings, verdict};
use quorate_master::status::human::Paint;
use quorate_master::status::{Status, human, metrics};

#[test]
fn each_case_reads_as_its_screen() {
    for case in all() {
        case.expect("screen.txt", &human::render(&case.status, now(), Paint::Plain));
    }
}

#[test]
fn colours_change_no_word_of_the_screen() {
    for case in all() {
        let mut coloured = human::render(&case.status, now(), Paint::Colour);
        while let Some(start) = coloured.find('\x1b') {
            let end = start + coloured[start..].find('m').unwrap();
            coloured.replace_range(start..=end, "");
        }
        assert_eq!(coloured, human::render(&case.status, now(), Paint::Plain), "{}", case.name);
    }
}

#[test]
fn each_case_prints_as_its_account() {
    for case in all() {
        let text = format!("{:#}\n", serde_json::json!(Account::new(&case.status, now())));
        case.expect("account.json", &text);
        assert_eq!(
            serde_json::from_str::<Status>(&text).unwrap(),
            case.status,
            "{}: the account reads back",
            case.name
        );
    }
}

#[test]
fn each_case_is_exported_as_its_metrics() {
    for case in all() {
        case.expect("metrics.prom", &metrics::render(&case.status));
    }
}

#[test]
fn each_case_has_its_verdict() {
    let table = [
        ("active-master-dead", Verdict::Degraded),
        ("arbiter-one-server", Verdict::Degraded),
        ("backup-late", Verdict::Degraded),
        ("cable-out", Verdict::Degraded),
        ("certificate-expired", Verdict::Refused),
        ("converged", Verdict::Fine),
        ("data-linked", Verdict::Failed),
        ("database-full", Verdict::Degraded),
        ("disk-full", Verdict::Failed),
        ("disk-read-only", Verdict::Failed),
        ("encrypted-neglected", Verdict::Degraded),
        ("failed-step", Verdict::Failed),
        ("genesis-one-silent", Verdict::Converging),
        ("image-old", Verdict::Fine),
        ("kubernetes-neglected", Verdict::Degraded),
        ("lab-active-lost-power", Verdict::Degraded),
        ("lab-cable-out", Verdict::Degraded),
        ("lab-fine", Verdict::Fine),
        ("lab-full-disk", Verdict::Failed),
        ("lab-no-quorum", Verdict::Down),
        ("lab-refused-manifest", Verdict::Refused),
        ("lab-wrong-interface", Verdict::Refused),
        ("learner-catching-up", Verdict::Converging),
        ("maintenance", Verdict::Waiting),
        ("no-manifest", Verdict::Waiting),
        ("path-broken", Verdict::Degraded),
        ("plain-vrrp", Verdict::Fine),
        ("probe-failing", Verdict::Degraded),
        ("quorum-lost", Verdict::Down),
        ("refused-drop", Verdict::Refused),
        ("stale", Verdict::Unknown),
        ("transition-storm", Verdict::Degraded),
        ("turn-held", Verdict::Degraded),
        ("unformed-waiting", Verdict::Waiting),
        ("var-full", Verdict::Failed),
        ("wrong-interface", Verdict::Refused),
    ];
    let all = all();
    assert_eq!(all.iter().map(|case| case.name.as_str()).collect::<Vec<_>>(), table.map(|(name, _)| name));
    for (case, (_, expected)) in all.iter().zip(table) {
        assert_eq!(verdict(&case.status, now()), expected, "{}", case.name);
    }
}

#[test]
fn every_finding_says_what_to_do_and_behind_the_causes_the_worst_stands_first() {
    for case in all() {
        let found = findings(&case.status, now());
        assert!(found.iter().all(|finding| !finding.what.is_empty() && !finding.remedy.is_empty()), "{}", case.name);
        let part = case.status.hindrance.as_ref().map(|hindrance| hindrance.part);
        let causes = causes(&case.status, now());
        let local = causes.iter().take_while(|cause| part.is_some() && cause.finding.part == part).count();
        let worst = causes[local..].iter().map(|it| it.effects.iter().chain([&it.finding]).map(|it| it.verdict).max());
        assert!(worst.is_sorted_by(|one, other| one >= other), "{}", case.name);
        assert_eq!(local > 0, part.is_some(), "{}: the cause stands first", case.name);
    }
}

/// Returns the codes of each cause and its effects, once `change` is laid over a case.
fn folded(case: &str, change: &serde_json::Value) -> Vec<String> {
    let mut status = serde_json::to_value(&named(case).status).unwrap();
    quorate_model::kubernetes::settings::merge(&mut status, change);
    let status: Status = serde_json::from_value(status).unwrap();
    let alarms =
        causes(&status, now()).into_iter().filter(|it| it.finding.verdict > Verdict::Fine || !it.effects.is_empty());
    let line = |it: quorate_master::status::findings::Cause| {
        let effects: Vec<_> = it.effects.iter().map(|effect| effect.code.to_string()).collect();
        format!("{}: {}", it.finding.what, effects.join(" "))
    };
    alarms.map(line).collect()
}

fn control_plane(components: &serde_json::Value, not_ready: &[&str]) -> serde_json::Value {
    serde_json::json!({ "certificates": [], "components": components, "unreadable": [], "notReady": not_ready })
}

#[test]
fn a_dead_master_explains_its_own_node_and_silence_but_not_anothers() {
    let votes = serde_json::json!([{
        "routerId": 51, "link": "eth0", "fallback": null, "holders": ["m2"], "silent": ["m1"], "broken": [], "etcdStranded": false,
    }]);
    let with =
        |nodes| serde_json::json!({ "votes": votes, "kubernetes": control_plane(&serde_json::json!({}), nodes) });
    assert_eq!(
        folded("active-master-dead", &with(&["m1"])),
        ["m1 does not answer: no-spare kubernetes-node-not-ready prevote-incomplete"]
    );
    assert_eq!(folded("active-master-dead", &with(&["m1", "w1"])).len(), 2);
    let mut both = with(&["m1"]);
    both["votes"][0]["silent"] = serde_json::json!(["m1", "m3"]);
    both["turn"] = serde_json::to_value(&named("maintenance").status.turn).unwrap();
    both["turn"]["holder"] = "m3".into();
    assert!(folded("active-master-dead", &both)[0].ends_with("prevote-incomplete"));
}

#[test]
fn a_crashing_kubelet_comes_before_what_it_cannot_start() {
    let components = serde_json::json!({ "kube-scheduler": false, "kubelet": false, "container-runtime": true });
    let change = serde_json::json!({ "kubernetes": control_plane(&components, &["m1"]) });
    assert_eq!(
        folded("probe-failing", &change),
        ["kubelet is down on this master: probe-failing kubernetes-component-down kubernetes-node-not-ready"]
    );
}

#[test]
fn a_damaged_kubelet_configuration_explains_its_node() {
    let mut seen = control_plane(&serde_json::json!({}), &["m1"]);
    seen["unreadable"] = serde_json::json!(["cannot read '/var/lib/kubelet/config.yaml': line 63 is not valid"]);
    let change = serde_json::json!({ "host": "m1", "kubernetes": seen });
    assert_eq!(folded("converged", &change), ["kubelet's configuration is unreadable: kubernetes-node-not-ready"]);
    let worker = serde_json::json!({ "name": "w1", "down": [], "unreadable": change["kubernetes"]["unreadable"][0] });
    let on_worker = folded("converged", &serde_json::json!({ "worker": worker }));
    assert_eq!(on_worker, ["kubelet's configuration is unreadable: "]);
}

#[test]
fn a_full_file_system_is_named_before_what_fails_because_of_it() {
    let found = findings(&named("disk-full").status, now());
    assert_eq!(found[0].what, "the file system at '/var/lib/etcd' is full");
    assert!(found.iter().skip(1).any(|finding| finding.verdict == Verdict::Failed), "nothing else failed");
}

#[test]
fn what_keeps_a_host_from_asking_is_named_first_and_nobody_is_called_down_for_it() {
    for (case, cause) in [("certificate-expired", "certificate has expired"), ("cable-out", "eth0 has no carrier")] {
        let case = named(case);
        let found = findings(&case.status, now());
        assert!(found[0].what.contains(cause), "{found:?}");
        let down = |finding: &&Finding| finding.verdict == Verdict::Down || finding.what.contains("does not answer");
        assert_eq!(found.iter().find(down), None);
        let screen = human::render(&case.status, now(), Paint::Plain);
        assert!(screen.lines().next().unwrap().contains(cause), "{screen}");
    }
}

#[test]
fn a_failover_is_told_in_one_line_each() {
    let (before, after) = (named("converged"), named("active-master-dead"));
    assert_eq!(
        changes((&before.status, now()), (&after.status, now())),
        ["fine → degraded", "the VIP moved from m1 to m2", "m1: healthy → unhealthy"]
    );
    assert_eq!(changes((&after.status, now()), (&after.status, now())), Vec::<String>::new());
}

#[test]
fn a_document_that_is_not_renewed_becomes_unknown_once() {
    let case = named("converged");
    let later = now() + jiff::SignedDuration::from_mins(10);
    assert_eq!(changes((&case.status, now()), (&case.status, later)), ["fine → unknown"]);
    assert_eq!(changes((&case.status, later), (&case.status, later)), Vec::<String>::new());
}

#[test]
fn a_wait_with_a_deadline_keeps_its_document_fresh_until_then() {
    let status = named("unformed-waiting").status;
    let deadline = status.activity.as_ref().and_then(|activity| activity.deadline).unwrap();
    let after = |minutes| deadline + jiff::SignedDuration::from_mins(minutes);
    assert_eq!(verdict(&status, after(-1)), Verdict::Waiting);
    assert_eq!(verdict(&status, after(2)), Verdict::Waiting);
    assert_eq!(verdict(&status, after(4)), Verdict::Unknown);
}
