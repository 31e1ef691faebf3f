//! Blocks between `-----BEGIN …-----` and `-----END …-----` (RFC 7468), and what OpenSSH's and PuTTY's keys do
//! likewise.

use std::ops::Range;

/// Finds private keys: everything from the first line to the last. Without a last line, to the end of the text; without
/// a first one, from where the lines of base64 begin.
pub fn private(text: &str) -> Vec<Range<usize>> {
    // Same length as the text: only ASCII letters change.
    let upper = text.to_ascii_uppercase();
    let (mut found, mut at) = (Vec::new(), 0);
    while let Some((start, label, begins)) = marker(&upper, at) {
        at = label.end;
        if !secret(&upper[label.clone()]) {
            continue;
        }
        if !begins {
            found.push(head(text, start)..behind(text, label.end));
            continue;
        }
        let mut later = std::iter::successors(marker(&upper, at), |(_, label, _)| marker(&upper, label.end));
        at = later.find(|(.., begins)| !begins).map_or(text.len(), |(_, label, _)| behind(text, label.end));
        found.push(start..at);
    }
    found.extend(putty(text));
    found
}

/// Finds certificates, public keys and signatures, as far as nothing but base64 is in them.
pub fn public(text: &str) -> Vec<Range<usize>> {
    let upper = text.to_ascii_uppercase();
    let (mut found, mut at) = (Vec::new(), 0);
    while let Some((start, label, begins)) = marker(&upper, at) {
        at = label.end;
        if !begins || secret(&upper[label.clone()]) {
            continue;
        }
        let body = behind(text, label.end);
        if let Some((end, _, false)) = marker(&upper, label.end) {
            let plain = |letter: char| {
                letter.is_ascii_alphanumeric() || letter.is_whitespace() || matches!(letter, '+' | '/' | '=' | '\\')
            };
            if body <= end && text[body..end].chars().all(plain) {
                found.push(start..end);
            }
        }
    }
    found
}

/// Returns the next line that begins or ends a block: where it starts, where its label stands, whether it begins one.
fn marker(upper: &str, from: usize) -> Option<(usize, Range<usize>, bool)> {
    let mut at = from;
    loop {
        let dashes = at + upper[at..].find("---")?;
        let word = dashes + upper[dashes..].find(|letter| letter != '-').unwrap_or(upper.len() - dashes);
        at = word;
        let rest = upper[word..].trim_start_matches(' ');
        for (begin, begins) in [("BEGIN ", true), ("END ", false)] {
            if let Some(label) = rest.strip_prefix(begin) {
                let start = upper.len() - label.len();
                let end = label.find(['-', '\n', '\\']).unwrap_or(label.len());
                return Some((dashes, start..start + end, begins));
            }
        }
    }
}

fn secret(label: &str) -> bool {
    let public = label.contains("PUBLIC");
    label.contains("PRIVATE") || label.contains("SECRET") || (label.contains("KEY") && !public)
}

/// Returns the place behind the dashes that follow a label.
fn behind(text: &str, label_end: usize) -> usize {
    let rest = &text[label_end..];
    text.len() - rest.trim_start_matches(' ').trim_start_matches('-').len()
}

/// Returns where the lines of base64 before `end` begin.
fn head(text: &str, end: usize) -> usize {
    let coded = |letter: char| letter.is_ascii_alphanumeric() || matches!(letter, '+' | '/' | '=');
    let mut start = text[..end].rfind('\n').map_or(0, |at| at + 1);
    while start > 0 {
        let before = text[..start - 1].rfind('\n').map_or(0, |at| at + 1);
        let last = text[before..start].trim().rsplit([' ', '\t']).next().unwrap_or_default();
        if last.is_empty() || !last.chars().all(coded) {
            break;
        }
        start = before;
    }
    start.min(end)
}

/// Returns the part of a PuTTY key that is secret.
fn putty(text: &str) -> Vec<Range<usize>> {
    let (mut found, mut at) = (Vec::new(), 0);
    while let Some(start) = text[at..].find("Private-Lines:").map(|start| at + start) {
        at = text[start..].find("Private-MAC:").map_or(text.len(), |end| start + end);
        found.push(start..at);
    }
    found
}
