//! Words that spec/style.md forbids: they make a sentence passive, or leave out who acts.

use std::fs;
use std::path::{Path, PathBuf};

/// The forbidden words, each with the words to write instead.
const FORBIDDEN: &[(&str, &str)] = &[
    ("nobody", "name who: 'no master', 'no member', 'no client'"),
    ("somebody", "name who: 'another master', 'an administrator'"),
    ("anybody", "name who: 'any host', 'any user'"),
    ("everybody", "name who: 'all masters', 'all users'"),
    ("is told", "name who tells whom, or 'is shown', 'is logged'"),
    ("are told", "name who tells whom, or 'are shown', 'are logged'"),
    ("was told", "name who told whom, or 'was shown', 'was logged'"),
    ("be told", "name who tells whom, or 'is known', 'is shown'"),
    ("is asked", "name who asks"),
    ("are asked", "name who asks"),
    ("no more", "'no longer'"),
    ("be had", "'is missing', 'is free'"),
];

/// The words that stay: a word of the field, or a comparison.
const ALLOWED: &[&str] = &["no more than", "no more and no less"];

/// Pages about words, which have to name them, and files that wait for their turn.
const LEFT_OUT: &[&str] = &["spec/style.md", "src/master/support_bundle/redact", "src/vrrp/fence"];

/// The endings of files that hold text of ours.
const KINDS: [&str; 11] = ["rs", "md", "txt", "json", "yaml", "service", "timer", "path", "socket", "conf", "rules"];

#[test]
fn no_page_and_no_comment_uses_a_word_that_style_forbids() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut faults = Vec::new();
    for folder in ["src", "docs", "spec", "units", "monitoring"] {
        for path in files(&root.join(folder)) {
            let place = path.strip_prefix(root).unwrap().display().to_string();
            if LEFT_OUT.iter().any(|left_out| place.starts_with(left_out)) {
                continue;
            }
            let text = fs::read_to_string(&path).unwrap();
            for (number, line) in text.lines().enumerate() {
                faults.extend(found(line).map(|(words, instead)| {
                    format!("{place}:{}: '{words}'; write {instead}: {}", number + 1, line.trim())
                }));
            }
        }
    }
    assert!(faults.is_empty(), "\n{}\n", faults.join("\n"));
}

/// Returns the forbidden words of a line, each with what to write instead.
fn found(line: &str) -> impl Iterator<Item = (&'static str, &'static str)> {
    let line = ALLOWED.iter().fold(line.to_lowercase(), |line, allowed| line.replace(allowed, ""));
    let is_word = |letter: char| letter.is_alphanumeric() || letter == '_';
    FORBIDDEN.iter().copied().filter(move |(words, _)| {
        line.match_indices(words).any(|(at, _)| {
            !line[..at].ends_with(is_word) && (words.ends_with('.') || !line[at + words.len()..].starts_with(is_word))
        })
    })
}

#[test]
fn a_forbidden_word_is_found_as_a_word_and_nowhere_else() {
    let words = |line| found(line).map(|(words, _)| words).collect::<Vec<_>>();
    assert_eq!(words("/// Nobody is told."), ["nobody", "is told"]);
    assert_eq!(words("fn a_quota_restarts_nobody() { busybody(); }"), [""; 0]);
    assert_eq!(words("at most 16, no more than that; this is toldest"), [""; 0]);
    assert_eq!(words("a master that is named no more"), ["no more"]);
}

/// Returns the texts below a folder: code, pages and expected outputs.
pub(super) fn files(folder: &Path) -> Vec<PathBuf> {
    let (mut found, mut folders) = (Vec::new(), vec![folder.to_owned()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let kind = path.extension().and_then(|kind| kind.to_str()).unwrap_or_default();
            if path.is_dir() {
                folders.push(path);
            } else if KINDS.contains(&kind) {
                found.push(path);
            }
        }
    }
    found
}
