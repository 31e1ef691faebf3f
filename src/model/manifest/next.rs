//! Rewrites a manifest's text as the next generation, and keeps its comments and layout.

pub mod keys;

use super::authority::CaCertificate;
use super::parse::parse;
use super::serial::CertificateSerial;
use super::{EtcdPhase, Manifest};
use crate::yaml::{self, Node, Place, Value};
use jiff::Timestamp;
use quorate_base::ident::{Digest, Generation};

/// Returns `text` as the successor of `in_force`. `formed` is the id of the running etcd cluster, if it has a quorum;
/// it replaces `phase: genesis` and a finished `recovery`. None when the result would differ in anything else.
pub fn successor(text: &str, in_force: &Manifest, formed: Option<u64>, now: Timestamp) -> Option<String> {
    let before = parse("", text.as_bytes()).ok()?.manifest;
    let generation = before.generation.max(Generation(in_force.generation.0.checked_add(1)?));
    let mut wanted = Manifest { generation, issued_at: now, ..before.clone() };
    let mut text = text.to_owned();
    let mut set = |path: &[&str], entry: String| replace(&mut text, path, &entry);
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
    checked(text, &wanted)
}

/// Returns `text` with `serials` at the head of `spec.pki.revoked`. None when the result would differ in anything else.
pub fn revoking(text: &str, serials: &[CertificateSerial]) -> Option<String> {
    if serials.is_empty() {
        return Some(text.into());
    }
    let mut wanted = parse("", text.as_bytes()).ok()?.manifest;
    wanted.settings.revoked.splice(..0, serials.iter().cloned());
    let quoted: Vec<_> = serials.iter().map(|serial| format!("\"{serial}\"")).collect();
    let text = inserted(text, &["spec", "pki", "revoked"], &quoted)
        .or_else(|| in_pki(text, &format!("revoked: [{}]", quoted.join(", "))))?;
    checked(text, &wanted)
}

/// Returns `text` with `entry` in place of `phase`, `formed` or `recovery`. None when the result would not be valid.
pub fn with_phase(text: &str, entry: &str) -> Option<String> {
    let before = parse("", text.as_bytes()).ok()?.manifest;
    let mut text = text.to_owned();
    let old = ["phase", "formed", "recovery"].iter().find_map(|key| place(&text, &["spec", "etcd", key]))?;
    text.replace_range(old, &in_style(&text, entry));
    let Manifest { etcd, follows, .. } = parse("", text.as_bytes()).ok()?.manifest;
    checked(text, &Manifest { etcd, follows, ..before })
}

/// Returns `text` with `ca` in `spec.pki.ca` and `trust` in `spec.pki.trust`. None when it would differ in anything else.
pub fn with_authorities(text: &str, ca: Digest, trust: &[CaCertificate]) -> Option<String> {
    let before = parse("", text.as_bytes()).ok()?.manifest;
    let (mut text, pin) = (text.to_owned(), format!("ca: \"sha256:{ca}\""));
    if replace(&mut text, &["spec", "pki", "ca"], &pin).is_none() {
        text = in_pki(&text, &pin)?;
    }
    if trust.is_empty() && !before.trust.is_empty() {
        let root = yaml::document(&text).ok()?;
        let Value::Mapping(entries) = &entry(&root, &["spec", "pki"])?.1.value else { return None };
        let start = entry(&root, &["spec", "pki", "trust"])?.0.place.start;
        let next = entries.iter().map(|(key, _)| key.place.start).find(|at| *at > start)?;
        text.replace_range(start..next, "");
    } else if before.trust.is_empty() && !trust.is_empty() {
        let texts: Vec<_> = trust.iter().map(CaCertificate::pem).collect();
        text = in_pki(&text, &format!("trust: {}", serde_json::to_string(&texts).ok()?))?;
    }
    checked(text, &Manifest { ca: Some(ca), trust: trust.to_vec(), ..before })
}

/// Returns `text` with the edits that `apply` has made to `in_force`: generation, date, seal, pin and revocations.
pub fn inheriting(text: &str, in_force: &Manifest) -> Option<String> {
    let before = parse("", text.as_bytes()).ok()?.manifest;
    let revoked = in_force.settings.revoked.iter().filter(|serial| !before.settings.revoked.contains(serial));
    let mut text = revoking(text, &revoked.cloned().collect::<Vec<_>>())?;
    if let Some(ca) = in_force.ca.filter(|_| before.ca.is_none()) {
        text = with_authorities(&text, ca, &before.trust)?;
    }
    let is_sealed = match &before.etcd {
        EtcdPhase::Genesis => true,
        EtcdPhase::Recovery(order) => in_force.follows == Some(order.lost),
        EtcdPhase::Formed { .. } => false,
    };
    if let (true, EtcdPhase::Formed { cluster_id }) = (is_sealed, &in_force.etcd) {
        let follows = in_force.follows.map(|lost| format!(", follows: \"{lost:016x}\"")).unwrap_or_default();
        text = with_phase(&text, &format!("formed: {{ clusterId: \"{cluster_id:016x}\"{follows} }}"))?;
    }
    let Manifest { generation, issued_at, .. } = *in_force;
    let wanted = Manifest { generation, issued_at, ..parse("", text.as_bytes()).ok()?.manifest };
    replace(&mut text, &["metadata", "generation"], &format!("generation: {generation}"))?;
    replace(&mut text, &["metadata", "issuedAt"], &format!("issuedAt: {issued_at}"))?;
    checked(text, &wanted)
}

fn replace(text: &mut String, path: &[&str], entry: &str) -> Option<()> {
    place(text, path).map(|place| text.replace_range(place, &in_style(text, entry)))
}

/// Returns `entry`, which is YAML in flow style without escaped quotes, with its words quoted if `text` is JSON.
fn in_style(text: &str, entry: &str) -> String {
    if serde_json::from_str::<serde::de::IgnoredAny>(text.trim_start_matches('\u{feff}')).is_err() {
        return entry.into();
    }
    let quote = |token: &str| {
        let (word, rest) = token.split_at(token.trim_end_matches([' ', ':', ',']).len());
        if word.contains(char::is_alphabetic) { format!("\"{word}\"{rest}") } else { token.into() }
    };
    let parts = entry.split('"').zip([true, false].into_iter().cycle());
    let parts =
        parts.map(|(part, is_bare)| if is_bare { part.split_inclusive(' ').map(quote).collect() } else { part.into() });
    parts.collect::<Vec<String>>().join("\"")
}

fn checked(text: String, wanted: &Manifest) -> Option<String> {
    let after = parse("", text.as_bytes()).ok()?.manifest;
    (Manifest { digest: wanted.digest, ..after } == *wanted).then_some(text)
}

/// Returns `text` with `entry` at the head of `spec.pki`.
fn in_pki(text: &str, entry: &str) -> Option<String> {
    inserted(text, &["spec", "pki"], &[entry.into()])
        .or_else(|| inserted(text, &["spec"], &[format!("pki: {{ {entry} }}")]))
}

/// Returns `text` with `items` at the head of the list or mapping at `path`.
fn inserted(text: &str, path: &[&str], items: &[String]) -> Option<String> {
    let root = yaml::document(text).ok()?;
    let (_, parent) = entry(&root, path)?;
    let first = match &parent.value {
        Value::Sequence(items) => items.first(),
        Value::Mapping(entries) => entries.first().map(|(key, _)| key),
        _ => return None,
    };
    let at = first.map_or(parent.place.start + 1, |first| first.place.start);
    let (head, tail) = text.split_at_checked(at)?;
    // In block style, each item repeats the line break and indentation of the first.
    let is_flow = text.get(parent.place.start..at).is_some_and(|opening| opening.starts_with(['[', '{']));
    let separator = if is_flow { ", " } else { &head[head[..head.rfind('\n')?].trim_end_matches('\r').len()..] };
    let items: Vec<_> = items.iter().map(|item| in_style(text, item)).collect();
    Some([head, &items.join(separator), first.map_or("", |_| separator), tail].concat())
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
    let (key, value) = entry(&root, path)?;
    Some(key.place.start..end(text, value)?)
}

fn entry<'a>(root: &'a Node, path: &[&str]) -> Option<(&'a Node, &'a Node)> {
    path.iter().try_fold((root, root), |(_, node), name| {
        let Value::Mapping(entries) = &node.value else { return None };
        let (key, value) = entries.iter().find(|(key, _)| matches!(&key.value, Value::Text(key) if key == name))?;
        Some((key, value))
    })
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
        let plain = include_str!("../../../spec/examples/servers.yaml");
        let flow = plain.replace("\n    phase: genesis", " { phase: genesis, quota: 2GiB } # größer");
        for text in [plain.to_owned(), plain.replace('\n', "\r\n"), format!("\u{feff}# é\n{flow}")] {
            let raised = text.replace("generation: 1", "generation: 2").replace("2026-11-22T20", "2026-12-01T00");
            assert_eq!(next(&text, None), raised);
            let formed = raised.replace("phase: genesis", "formed: { clusterId: \"00000000000000ab\" }");
            assert_eq!(next(&text, Some(0xab)), formed);
        }
    }

    #[test]
    fn serials_are_revoked_in_every_style_of_yaml() {
        use crate::yaml::read::Scalar;
        let serials = ["11", "2B"].map(|text| CertificateSerial::from_text(text).unwrap());
        for pki in [
            "",
            "  pki: {} # kept",
            "  pki: { ca: CA } # kept",
            "  pki:\n    # kept\n    ca: CA",
            "  pki: { revoked: [] }",
            "  pki:\n    revoked: [\n      AB, # kept\n      CD]",
            "  pki:\n    revoked:\n      - AB # kept",
            "  pki:\n    revoked:\n    - \"AB\"",
        ] {
            let pki = format!("\nspec:\n{}", pki.replace("CA", &format!("\"sha256:{}\"", "ab".repeat(32))));
            let text = include_str!("../../../spec/examples/servers.yaml").replace("\nspec:", &pki);
            for text in [format!("\u{feff}{}", text.replace('\n', "\r\n")), text] {
                let revoked = revoking(&text, &serials).expect(&pki);
                assert_eq!(parse("", revoked.as_bytes()).unwrap().manifest.settings.revoked[..2], serials);
                assert_eq!(revoked.matches('#').count(), text.matches('#').count());
            }
        }
    }

    #[test]
    fn a_ca_is_replaced_in_every_style_of_yaml() {
        use crate::pki::issue::Authority;
        use crate::pki::profile;
        use crate::yaml::read::Scalar;
        let create = |()| Authority::create(&profile::authority("2026-12-01T00:00:00Z".parse().unwrap())).unwrap();
        let both = [(); 2].map(create).map(|ca| CaCertificate::from_text(ca.certificate()).unwrap());
        let [old, new] = both.each_ref().map(CaCertificate::fingerprint);
        for pki in ["", "  pki: { ca: CA } # kept", "  pki:\n    # kept\n    revoked: [AB]\n    ca: CA"] {
            let pki = format!("\nspec:\n{}", pki.replace("CA", &format!("\"sha256:{old}\"")));
            let text = include_str!("../../../spec/examples/servers.yaml").replace("\nspec:", &pki);
            let stages = [(old, &both[..]), (new, &both), (new, &[])];
            let last =
                stages.iter().fold(text.clone(), |text, (ca, trust)| with_authorities(&text, *ca, trust).expect(&text));
            assert!(last.contains(&new.to_string()) && !last.contains("trust"), "{last}");
            assert_eq!(last.matches('#').count(), text.matches('#').count());
        }
    }

    #[test]
    fn a_finished_recovery_becomes_the_cluster_that_follows_the_lost_one() {
        let flow = "recovery: { lostClusterId: \"1a\", from: m1, expiresAt: \"2026-11-22T21:00:00Z\" }";
        let flow = include_str!("../../../spec/examples/servers.yaml").replace("phase: genesis", flow);
        for text in [include_str!("../../../spec/examples/recovery.yaml"), &flow] {
            assert!(next(text, Some(0xab)).contains("formed: { clusterId: \"00000000000000ab\", follows: \""));
        }
    }
}
