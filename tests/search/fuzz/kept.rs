//! The corpus that was found: one file of text for each target, one input a line, with everything but printing ASCII
//! escaped. `cargo test` reads each of them first; `make fuzz` adds what reaches new branches.

use crate::coverage::Seen;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};

/// Longer inputs and more of them are not kept: these files are read by people.
const MOST_BYTES: usize = 600;
const MOST_INPUTS: usize = 60;

fn file(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/search/fuzz/corpus").join(format!("{name}.txt"))
}

/// Returns the inputs that were kept for the target `name`.
pub fn read(name: &str) -> Vec<Vec<u8>> {
    let text = fs::read_to_string(file(name)).unwrap_or_default();
    text.lines().map(unescaped).collect()
}

/// Keeps of `found` what reaches something that neither `corpus` nor what was kept before does, the shortest first.
pub fn add(name: &str, target: crate::Target, corpus: &[Vec<u8>], mut found: Vec<Vec<u8>>) {
    let mut seen = Seen::default();
    let before = read(name);
    for input in corpus.iter().chain(&before) {
        seen.news(|| target(input));
    }
    found.retain(|input| input.len() <= MOST_BYTES);
    found.sort_by_key(Vec::len);
    let mut text: String = before.iter().map(|input| line(input)).collect();
    let room = MOST_INPUTS.saturating_sub(before.len());
    let news: Vec<String> =
        found.iter().filter(|input| seen.news(|| target(input))).map(|it| line(it)).take(room).collect();
    println!("{name}: {} inputs more are kept", news.len());
    news.iter().for_each(|line| text.push_str(line));
    if !text.is_empty() {
        fs::write(file(name), text).unwrap();
    }
}

fn line(input: &[u8]) -> String {
    let mut line = String::new();
    let _ = writeln!(line, "{}", input.escape_ascii());
    line
}

/// Returns the opposite of `escape_ascii`.
fn unescaped(line: &str) -> Vec<u8> {
    let (mut bytes, mut letters) = (Vec::new(), line.bytes());
    while let Some(letter) = letters.next() {
        bytes.push(match (letter, if letter == b'\\' { letters.next() } else { None }) {
            (_, Some(b'n')) => b'\n',
            (_, Some(b'r')) => b'\r',
            (_, Some(b't')) => b'\t',
            (_, Some(b'x')) => {
                let digits: String = letters.by_ref().take(2).map(char::from).collect();
                u8::from_str_radix(&digits, 16).unwrap()
            }
            (_, Some(other)) => other,
            (letter, None) => letter,
        });
    }
    bytes
}

#[test]
fn what_is_kept_is_read_as_it_was_found() {
    let input: Vec<u8> = (0..=255).chain(*b"\\n'\"").collect();
    assert_eq!(unescaped(line(&input).trim_end_matches('\n')), input);
}
