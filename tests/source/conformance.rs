//! Checks tests/rules/vrrp.md: every rule has a row, one of its tests is named after it, and every named test exists.
//! Also checks the citations and links of all other pages.

#![allow(clippy::unwrap_used, clippy::disallowed_methods)]

mod conformance {
    mod headless;
    pub mod pages;
    mod words;
}

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

/// Rules of each letter, as the reference numbers them.
const RULES: [(&str, usize); 6] = [("R", 20), ("T", 11), ("F", 20), ("D", 8), ("I", 4), ("B", 10)];

/// The pages whose citations are checked, by the start of their paths.
const PAGES: [&str; 6] = ["README.md", "SECURITY.md", "docs/", "spec/", "tests/benches/", "tests/rules/"];

#[test]
fn every_rule_has_a_row_and_every_named_test_exists() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut source = String::new();
    read(&root.join("src/vrrp"), &mut source);
    read(&root.join("src/master/vip"), &mut source);
    read(&root.join("tests/vrrp/netns"), &mut source);
    let tests: BTreeSet<&str> =
        source.match_indices("fn ").filter_map(|(at, _)| source[at + 3..].split(['(', '<']).next()).collect();
    let spec = fs::read_to_string(root.join("tests/rules/vrrp.md")).unwrap();
    let rows: Vec<Vec<&str>> = spec
        .lines()
        .filter(|line| line.starts_with("| "))
        .map(|line| line.trim_matches('|').split('|').map(str::trim).collect::<Vec<_>>())
        .filter(|row| row.len() == 5)
        .collect();
    let mut faults = Vec::new();
    for (letter, count) in RULES {
        for number in 1..=count {
            let rule = format!("{letter}{number}");
            match rows.iter().find(|row| row[0] == rule) {
                None => faults.push(format!("{rule} has no row")),
                // Without a test the status has to say why.
                Some(row) if row[3] == "—" && row[4] == "done" => {
                    faults.push(format!("{rule} is done without a test"))
                }
                Some(row) if row[3] != "—" && !row[3].split('`').any(|name| is_named_after(name, &rule)) => {
                    faults.push(format!("no test of {rule} is named after it"));
                }
                Some(_) => {}
            }
        }
    }
    for name in rows.iter().skip(1).flat_map(|row| row[3].split('`')).filter(|name| name.contains('_')) {
        if !tests.contains(name) {
            faults.push(format!("there is no test '{name}'"));
        }
    }
    assert!(faults.is_empty(), "\n{}\n", faults.join("\n"));
}

/// `r5_r11_r12_what_is_odd` is named after three rules.
fn is_named_after(test: &str, rule: &str) -> bool {
    test.split('_').any(|word| word.eq_ignore_ascii_case(rule))
}

#[test]
fn every_label_test_file_and_section_that_is_cited_is_there() {
    let root = Path::new(env!("CARGO_MANIFEST_DIR"));
    let mut pages = conformance::pages::Pages::default();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            let place = path.strip_prefix(root).unwrap().to_str().unwrap().to_owned();
            if place.starts_with('.') || place == "target" {
                continue;
            }
            let kind = path.extension().and_then(|kind| kind.to_str()).unwrap_or_default();
            if path.is_dir() {
                folders.push(path);
            } else if kind == "md" && PAGES.iter().any(|start| place.starts_with(start)) {
                pages.spec.insert(place.clone(), fs::read_to_string(&path).unwrap());
            } else if (kind == "rs" || place.starts_with("units/")) && !place.starts_with("tests/source/conformance") {
                pages.code.insert(place.clone(), fs::read_to_string(&path).unwrap());
            }
            pages.places.insert(place);
        }
    }
    let faults = pages.faults();
    assert!(faults.is_empty(), "\n{}\n", faults.join("\n"));
}

fn read(folder: &Path, into: &mut String) {
    for entry in fs::read_dir(folder).unwrap() {
        let path = entry.unwrap().path();
        if path.is_dir() {
            read(&path, into);
        } else if path.extension().is_some_and(|extension| extension == "rs") {
            into.push_str(&fs::read_to_string(path).unwrap());
        }
    }
}

#[test]
fn unsafe_code_is_allowed_in_the_sockets_and_the_process_of_the_daemon_and_nowhere_else() {
    let mut allowed = Vec::new();
    let mut folders = vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src")];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder).unwrap() {
            let path = entry.unwrap().path();
            if path.is_dir() {
                folders.push(path);
            } else if fs::read_to_string(&path).is_ok_and(|text| text.contains("(unsafe_code")) {
                allowed.push(path);
            }
        }
    }
    allowed.sort();
    let vrrp = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/vrrp");
    assert_eq!(allowed, [vrrp.join("process.rs"), vrrp.join("socket.rs")]);
}
