//! First lines of documentation that say no sentence: a clause whose verb belongs to something else ("What it is."), or
//! a function whose line names a thing and not what the function does (spec/style.md, rule 2).

use super::words::files;
use regex_lite::Regex;
use std::fs;
use std::path::Path;

/// The words that begin a clause. Behind "Returns" each of them is fine.
const CLAUSES: &[&str] = &["What", "How", "Where", "Who", "Whom", "Whose", "Why", "Which", "When", "Whether"];

/// The words that begin the name of a thing, which is what a function that returns something may not begin with.
const THINGS: &[&str] = &["The", "A", "An", "Its", "Every", "All", "One", "This", "Another", "Everything"];

/// One documented item: its line, the first word of its documentation, and its first line of code.
struct Documented<'a> {
    line: usize,
    first: &'a str,
    code: String,
}

#[test]
fn no_documentation_begins_with_a_headless_clause() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut faults = Vec::new();
    let all = ["src", "tests"].iter().flat_map(|folder| files(&root.join(folder)));
    for path in all.filter(|path| path.extension().is_some_and(|extension| extension == "rs")) {
        let place = path.strip_prefix(root).unwrap().display().to_string();
        let text = fs::read_to_string(&path).unwrap();
        faults.extend(found(&text).into_iter().map(|(line, fault)| format!("{place}:{line}: {fault}")));
    }
    assert!(faults.is_empty(), "\n{}\n", faults.join("\n"));
}

#[test]
fn a_headless_clause_is_found_wherever_documentation_begins() {
    let lines = |text: &str| found(text).into_iter().map(|(line, _)| line).collect::<Vec<_>>();
    assert_eq!(lines("//! Where it lies.\n\nuse std::fs;\n"), [1]);
    assert_eq!(lines("/// What it is.\n///\n/// How it is.\n#[derive(Debug)]\nstruct It;\n"), [1]);
    assert_eq!(lines("enum Of {\n    /// Why.\n    One,\n}\n"), [2]);
    assert_eq!(lines("/// The member that leads.\nfn leader(\n    view: &View,\n) -> u64 {\n"), [1]);
    assert_eq!(lines("/// Returns what it is.\nfn it() -> u64 {\n/// A link is gone.\nfn gone(&mut self) {\n"), [0; 0]);
    assert_eq!(lines("/// The exploration's case.\n#[test]\nfn it_holds() -> Result<()> {\n"), [0; 0]);
    assert_eq!(lines("/// Whatever it is, the member stays.\nfn stays() {}\n/// The member.\nstruct It;\n"), [0; 0]);
}

/// Returns the faults of one file, each with its line.
fn found(text: &str) -> Vec<(usize, String)> {
    let returns = Regex::new(r"^(pub(\([a-z: ]+\))? )?((async|const|unsafe) )*fn .*->").unwrap();
    let fault = |item: Documented<'_>| {
        let first = item.first;
        if CLAUSES.contains(&first) {
            Some((item.line, format!("begins with '{first}'; write a noun phrase, or a verb before it: 'Returns …'")))
        } else if THINGS.contains(&first) && returns.is_match(&item.code) {
            Some((item.line, format!("begins with '{first}'; say what the function does: 'Returns …'")))
        } else {
            None
        }
    };
    documented(text).into_iter().filter_map(fault).collect()
}

/// Returns every piece of documentation of a file. The code of a test is left out, for its name says what it does.
fn documented(text: &str) -> Vec<Documented<'_>> {
    let lines: Vec<&str> = text.lines().map(str::trim).collect();
    let mut found = Vec::new();
    let mut at = 0;
    while at < lines.len() {
        let mark = ["///", "//!"].into_iter().find(|mark| lines[at].starts_with(mark));
        let Some(mark) = mark else {
            at += 1;
            continue;
        };
        let (line, first) = (at + 1, lines[at][mark.len()..].split_whitespace().next().unwrap_or_default());
        at += lines[at..].iter().take_while(|line| line.starts_with(mark)).count();
        let is_beside = |line: &&&str| line.starts_with("//") || line.starts_with('#');
        let is_test = lines[at..].iter().take_while(is_beside).any(|line| line.contains("test]"));
        let mut code = String::new();
        for part in lines[at..].iter().skip_while(is_beside) {
            code = code + part + " ";
            if is_test || part.contains(['{', ';']) {
                break;
            }
        }
        let first = first.trim_end_matches(['.', ',', ':', ';']);
        found.push(Documented { line, first, code: if is_test { String::new() } else { code } });
    }
    found
}
