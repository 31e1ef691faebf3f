//! Screen, JSON and metrics of every case.

use super::cases::{all, named, now};
use quorate_master::status::changes::changes;
use quorate_master::status::findings::{Account, Finding, Verdict, findings, verdict};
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
        let causes = found.iter().take_while(|finding| part.is_some() && finding.part == part).count();
        assert!(found[causes..].is_sorted_by(|one, other| one.verdict >= other.verdict), "{}", case.name);
        assert_eq!(causes > 0, part.is_some(), "{}: the cause stands first", case.name);
    }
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
