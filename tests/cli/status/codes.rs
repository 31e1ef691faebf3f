//! The table of codes, its page, and documents from other versions.

use super::cases::{named, now};
use quorate_base::code::{Code, RULE_REMEDY, RULES};
use quorate_master::status::findings::{Verdict, findings};
use quorate_master::status::{Status, Warning};
use serde_json::json;
use std::fs;
use std::process::Command;

const HEAD: &str = "# Codes

<!-- Generated from src/base/code/table.rs by 'UPDATE=1 cargo test --test status'. -->

`quorate status` and `quorate plan` show a code in brackets after each finding. It is `code` in JSON and `QUORATE_CODE` in
the journal. Texts may change between releases; codes do not. `quorate help CODE` prints the remedy.
";

#[test]
fn the_reference_page_matches_the_table() {
    let mut page = String::new();
    for codes in Code::ALL.chunk_by(|one, next| one.part() == next.part()) {
        let part = codes[0].part().map_or("General".into(), |part| part.to_string());
        page += &format!("\n## {part}\n\n| code | cause |\n|---|---|\n");
        for code in codes {
            page += &format!("| `{code}` | {} |\n", code.explanation().0);
        }
    }
    page += &format!("\n## Manifest rules\n\n{RULE_REMEDY} 'quorate help RULE' explains each of these:\n\n");
    page.extend(
        RULES
            .chunks(5)
            .map(|rules| rules.iter().map(|(rule, _)| format!("`{rule}`")).collect::<Vec<_>>().join(" ") + "\n"),
    );
    let page = HEAD.to_owned() + &regex_lite::Regex::new(r" '([^']+)'").unwrap().replace_all(&page, " `$1`");
    let path = "docs/reference/codes.md";
    if std::env::var_os("UPDATE").is_some() {
        fs::write(path, &page).unwrap();
    }
    assert!(fs::read_to_string(path).unwrap() == page, "{path} is outdated; run this test with UPDATE=1");
}

/// Also fails if a name is used twice, or by a command or topic.
#[test]
#[expect(clippy::disallowed_methods, reason = "it runs the program")]
fn help_explains_every_code_and_rule() {
    let codes = Code::ALL.iter().map(|code| (code.name(), code.explanation()));
    for (name, (cause, remedy)) in codes.chain(RULES.iter().map(|(rule, cause)| (*rule, (*cause, RULE_REMEDY)))) {
        let output = Command::new(env!("CARGO_BIN_EXE_quorate")).args(["help", name]).output().unwrap();
        let text = String::from_utf8(output.stdout).unwrap();
        assert!(output.status.success() && text.contains(cause) && text.contains(remedy), "{name}: {text}");
    }
}

#[test]
fn every_tested_manifest_rule_is_in_the_table() {
    let page = fs::read_to_string("tests/rules/manifest.md").unwrap();
    let rows = page.split_once("## Validation rules").unwrap().1.split("\n| `").skip(1);
    for rule in rows.map(|row| row.split_once('`').unwrap().0) {
        assert!(RULES.iter().any(|(name, _)| *name == rule), "add '{rule}' to src/base/code/table.rs");
    }
}

#[test]
fn a_status_with_the_code_of_a_later_release_is_read() {
    let mut document = json!(named("converged").status);
    document["blocked"] = json!([
        { "part": "etcd", "hold": "waiting", "code": "from-a-later-release", "what": "later", "why": "", "unblock": "" }
    ]);
    let status: Status = serde_json::from_value(document).unwrap();
    let codes: Vec<_> = findings(&status, now()).iter().map(|finding| finding.code).collect();
    assert_eq!(codes, [Code::Unknown]);
}

#[test]
fn a_warning_keeps_its_code_in_a_list_of_its_own() {
    let (code, part) = (Code::AddressConflict, quorate_base::plan::Part::Vrrp);
    let warnings = vec![Warning { code, part, what: "reworded".into(), remedy: "x".into() }];
    let document = json!(Status { warnings, ..named("converged").status });
    assert_eq!(document["warnings"], json!([{ "part": "vrrp", "what": "reworded", "remedy": "x" }]));
    let found = findings(&serde_json::from_value(document).unwrap(), now());
    assert_eq!((found[0].code, found[0].verdict), (code, Verdict::Degraded));
}
