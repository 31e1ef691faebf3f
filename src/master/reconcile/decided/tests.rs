//! Every decision on the way of a host comes out the same from what was written down.

use super::super::apply::{Event, converge};
use super::super::sim::{self, SimHost};
use super::*;
use tokio::time::Instant;

/// Returns what an empty host decides until it is a member, one line a round.
async fn lines() -> (Vec<String>, SimHost) {
    let (mut host, desired, mut lines) = (SimHost::new(), sim::desired(&[]), Vec::new());
    let mut hear = |event: Event<'_>| {
        if let Event::Planned(observed, plan) = event {
            let decided = Decided::of(Timestamp::UNIX_EPOCH, &desired, observed, plan);
            lines.extend(decided.map(|decided| serde_json::to_string(&decided).unwrap()));
        }
    };
    converge(&mut host, &desired, Instant::now(), &mut hear).await;
    (lines, host)
}

#[tokio::test(start_paused = true)]
async fn what_a_host_decided_is_decided_again_from_what_it_wrote_down() {
    let (lines, host) = lines().await;
    assert!(lines.len() > 3, "{lines:#?}");
    for line in &lines {
        serde_json::from_str::<Decided>(line).unwrap().again().unwrap();
        for secret in host.dropped.key().lines().filter(|line| !line.starts_with('-')) {
            assert!(!line.contains(secret), "the private key is in it: {line}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn another_decision_is_named_with_its_time_and_with_both_plans() {
    let (lines, _) = lines().await;
    let mut decided: Decided = serde_json::from_str(&lines[0]).unwrap();
    assert!(!decided.plan.steps.is_empty(), "{decided:?}");
    decided.plan.steps.clear();
    let said = decided.again().unwrap_err().to_string();
    assert!(said.starts_with("1970-01-01T00:00:00Z: the host finds nothing to do; this version does {"), "{said}");
}
