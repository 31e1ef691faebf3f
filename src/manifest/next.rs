//! Rewrites a manifest's text as the next generation, and keeps its comments and layout.

use super::parse::parse;
use super::{EtcdPhase, Manifest};
use crate::ident::Generation;
use crate::yaml::{self, Node, Place, Value};
use jiff::Timestamp;

/// Returns `text` as the successor of `in_force`. `formed` is the id of the running etcd cluster, if it has a quorum;
/// it replaces `phase: genesis` and a finished `recovery`. None when the result would differ in anything else.
pub fn successor(text: &str, in_force: &Manifest, formed: Option<u64>, now: Timestamp) -> Option<String> {
    let before = parse("", text.as_bytes()).ok()?.manifest;
    let generation = before.generation.max(Generation(in_force.generation.0.checked_add(1)?));
    let mut wanted = Manifest { generation, issued_at: now, ..before.clone() };
    let mut text = text.to_owned();
    let mut set = |path: &[&str], entry: String| place(&text, path).map(|place| text.replace_range(place, &entry));
    set(&["metadata", "generation"], format!("generation: {generation}"))?;
    set(&["metadata", "issuedAt"], format!("issuedAt: {now}"))?;
    if before.supersedes.is_some() {
        wanted.supersedes = Some(in_force.digest);
        set(&["metadata", "supersedes"], format!("supersedes: \"{}\"", in_force.digest))?;
    }
    match (&before.etcd, formed) {
        (EtcdPhase::Genesis, Some(cluster_id)) => {
            wanted.etcd = EtcdPhase::Formed { cluster_id };
            set(&["spec", "etcd", "phase"], format!("formed: {{ clusterId: \"{cluster_id:016x}\" }}"))?;
        }
        (EtcdPhase::Recovery(order), Some(cluster_id)) if before.etcd == in_force.etcd && order.lost != cluster_id => {
            (wanted.etcd, wanted.follows) = (EtcdPhase::Formed { cluster_id }, Some(order.lost));
            let entry = format!("formed: {{ clusterId: \"{cluster_id:016x}\", follows: \"{:016x}\" }}", order.lost);
            set(&["spec", "etcd", "recovery"], entry)?;
        }
        _ => {}
    }
    let after = parse("", text.as_bytes()).ok()?.manifest;
    (Manifest { digest: wanted.digest, ..after } == wanted).then_some(text)
}

/// Returns `text` without the lines of `spec.migration`. None when the result would differ in anything else.
pub fn without_migration(text: &str) -> Option<String> {
    let before = parse("", text.as_bytes()).ok()?.manifest;
    let key = place(text, &["spec", "migration"])?.start;
    let start = text[..key].rfind('\n')? + 1;
    let (mut end, mut read) = (start, start);
    for line in text[start..].split_inclusive('\n') {
        let is_inside = read == start || line.len() - line.trim_start_matches(' ').len() > key - start;
        read += line.len();
        match line.trim().chars().next() {
            Some(_) if is_inside => end = read,
            None | Some('#') => {}
            Some(_) => break,
        }
    }
    let text = [&text[..start], &text[end..]].concat();
    let after = parse("", text.as_bytes()).ok()?.manifest;
    (Manifest { digest: after.digest, trust: after.trust.clone(), migration: None, ..before } == after).then_some(text)
}

/// Returns the place of the entry at `path`, from its key to the end of its value.
fn place(text: &str, path: &[&str]) -> Option<Place> {
    let root = yaml::document(text).ok()?;
    let (key, value) = path.iter().try_fold((&root, &root), |(_, node), name| {
        let Value::Mapping(entries) = &node.value else { return None };
        let (key, value) = entries.iter().find(|(key, _)| matches!(&key.value, Value::Text(key) if key == name))?;
        Some((key, value))
    })?;
    Some(key.place.start..end(text, value)?)
}

fn end(text: &str, node: &Node) -> Option<usize> {
    let Value::Mapping(entries) = &node.value else { return Some(node.place.end) };
    let last = end(text, &entries.last()?.1)?;
    let in_braces = text.get(node.place.start..)?.starts_with('{');
    if in_braces { Some(last + text.get(last..)?.find('}')? + 1) } else { Some(last) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn next(text: &str, formed: Option<u64>) -> String {
        let in_force = parse("", text.as_bytes()).unwrap().manifest;
        successor(text, &in_force, formed, "2026-12-01T00:00:00Z".parse().unwrap()).unwrap()
    }

    #[test]
    fn only_the_generation_the_date_and_the_phase_change() {
        let plain = include_str!("../../spec/examples/servers.yaml");
        let flow = plain.replace("\n    phase: genesis", " { phase: genesis, quota: 2GiB } # größer");
        for text in [plain.to_owned(), plain.replace('\n', "\r\n"), format!("\u{feff}# é\n{flow}")] {
            let raised = text.replace("generation: 1", "generation: 2").replace("2026-11-22T20", "2026-12-01T00");
            assert_eq!(next(&text, None), raised);
            let formed = raised.replace("phase: genesis", "formed: { clusterId: \"00000000000000ab\" }");
            assert_eq!(next(&text, Some(0xab)), formed);
        }
    }

    #[test]
    fn a_finished_recovery_becomes_the_cluster_that_follows_the_lost_one() {
        let flow = "recovery: { lostClusterId: \"1a\", from: m1, expiresAt: \"2026-11-22T21:00:00Z\" }";
        let flow = include_str!("../../spec/examples/servers.yaml").replace("phase: genesis", flow);
        for text in [include_str!("../../spec/examples/recovery.yaml"), &flow] {
            assert!(next(text, Some(0xab)).contains("formed: { clusterId: \"00000000000000ab\", follows: \""));
        }
    }
}
