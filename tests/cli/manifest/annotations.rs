//! Findings as CI reads them, for every bad input: SARIF against the schema of OASIS, and both forms against the text,
//! out of which each region has to cut what the finding is about.
//!
//! `sarif-schema-2.1.0.json` is the schema of OASIS as the crate serde-sarif 0.8.0 (MIT) carries it.

use super::{here, inputs};
use quorate_model::manifest::parse;
use quorate_model::yaml::finding::{Findings, sarif};
use serde_json::Value as Json;
use std::fs;

const SCHEMA: &str = include_str!("sarif-schema-2.1.0.json");

/// Returns every bad input that is text, with its findings.
fn bad_inputs() -> Vec<(String, String, Findings)> {
    let directory = here("tests/cli/manifest/bad_input/manifest");
    let read = |name: String| {
        let text = String::from_utf8(fs::read(directory.join(&name)).unwrap()).ok()?;
        let findings = match parse::parse(&name, text.as_bytes()) {
            Ok(parsed) => parsed.remarks(),
            Err(findings) => findings,
        };
        Some((name, text, findings))
    };
    inputs(&directory, ".yaml").into_iter().filter_map(read).collect()
}

fn validator() -> jsonschema::Validator {
    let mut schema: Json = serde_json::from_str(SCHEMA).unwrap();
    for part in ["run", "toolComponent"] {
        // Its pattern has a bracket too many, which a strict reader refuses.
        schema["definitions"][part]["properties"]["language"].as_object_mut().unwrap().remove("pattern").unwrap();
    }
    jsonschema::options().should_validate_formats(true).build(&schema).unwrap()
}

/// Returns what lies between two places, counted from 1 in characters, the second one outside.
fn cut(text: &str, from: (usize, usize), to: (usize, usize)) -> String {
    let text = text.trim_start_matches('\u{feff}');
    let at = |(line, column): (usize, usize)| {
        let before: usize = text.split_inclusive('\n').take(line - 1).map(|line| line.chars().count()).sum();
        before + column - 1
    };
    text.chars().skip(at(from)).take(at(to) - at(from)).collect()
}

#[test]
fn every_log_fits_the_schema_of_sarif_and_marks_the_text_that_is_meant() {
    let validator = validator();
    let bad_inputs = bad_inputs();
    assert!(bad_inputs.len() > 50, "inputs were lost");
    for (name, text, findings) in &bad_inputs {
        let log = sarif::log(std::slice::from_ref(findings));
        let errors: Vec<String> = validator.iter_errors(&log).map(|error| error.to_string()).collect();
        assert!(errors.is_empty(), "{name}: {errors:?}");
        let results = log["runs"][0]["results"].as_array().unwrap();
        assert_eq!(results.len(), findings.list().len(), "{name}");
        for (result, finding) in results.iter().zip(findings.list()) {
            let region = &result["locations"][0]["physicalLocation"]["region"];
            let number = |key: &str| usize::try_from(region[key].as_u64().unwrap()).unwrap();
            let from = (number("startLine"), number("startColumn"));
            let marked = cut(text, from, (number("endLine"), number("endColumn")));
            let meant = text[finding.place.clone()].trim_start_matches('\u{feff}');
            assert_eq!(marked, meant, "{name}: {}", finding.rule);
        }
    }
    let all: Vec<Findings> = bad_inputs.into_iter().map(|(.., findings)| findings).collect();
    let log = sarif::log(&all);
    assert!(validator.is_valid(&log), "one log over all files");
    let rules: Vec<&Json> = log["runs"][0]["tool"]["driver"]["rules"].as_array().unwrap().iter().collect();
    let known = |id: &Json| rules.iter().filter(|rule| rule["id"] == *id).count();
    assert!(log["runs"][0]["results"].as_array().unwrap().iter().all(|result| known(&result["ruleId"]) == 1));
}

#[test]
fn the_schema_of_sarif_refuses_what_is_none() {
    let (_, _, findings) = bad_inputs().pop().unwrap();
    let mut log = sarif::log(&[findings]);
    log["runs"][0]["results"][0]["level"] = "fatal".into();
    assert!(!validator().is_valid(&log));
}

#[test]
fn every_finding_is_one_line_of_a_log_that_github_reads() {
    for (name, _, findings) in bad_inputs() {
        let commands = findings.to_github();
        assert_eq!(commands.lines().count(), findings.list().len(), "{name}");
        let start = format!(" file={name},line=");
        for line in commands.lines() {
            let (command, message) = line.strip_prefix("::").unwrap().split_once("::").unwrap();
            assert!(command.contains(&start) && message.contains("%0Ahelp: "), "{line}");
        }
    }
}
