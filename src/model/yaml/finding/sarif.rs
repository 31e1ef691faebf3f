//! Findings in the Static Analysis Results Interchange Format (OASIS, SARIF 2.1.0), which code scanning services and
//! editors take.

use super::{Finding, Findings, Place, Weight};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;

/// The table of the rules, for people.
const RULES: &str = "https://github.com/quorate/quorate/blob/main/tests/rules/manifest.md";

const SCHEMA: &str = "https://docs.oasis-open.org/sarif/sarif/v2.1.0/errata01/os/schemas/sarif-schema-2.1.0.json";

/// The characters that need a code in a relative reference (RFC 3986): a colon would make its first part a scheme.
const PATH: &AsciiSet = &NON_ALPHANUMERIC.remove(b'/').remove(b'-').remove(b'.').remove(b'_').remove(b'~');

/// Returns a log with one run over all documents: services take one run of a tool from a log.
pub fn log(documents: &[Findings]) -> Json {
    // Each rule once, in the words of the first finding that breaks it.
    let found = documents.iter().flat_map(|document| &document.list);
    let mut rules: BTreeMap<&str, &Finding> = BTreeMap::new();
    for finding in found {
        rules.entry(finding.rule).or_insert(finding);
    }
    let rules = rules.into_iter().map(|(rule, finding)| {
        json!({
            "id": rule,
            "shortDescription": { "text": rule.replace('-', " ") },
            "fullDescription": { "text": finding.why },
            "help": { "text": finding.instead },
            "helpUri": RULES,
        })
    });
    let results = documents.iter().flat_map(|document| document.list.iter().map(|finding| document.result(finding)));
    let mut run = json!({
        "tool": { "driver": {
            "name": "quorate",
            "semanticVersion": env!("CARGO_PKG_VERSION"),
            "informationUri": "https://github.com/quorate/quorate",
            "rules": rules.collect::<Vec<_>>(),
        } },
        "columnKind": "unicodeCodePoints",
        "results": results.collect::<Vec<_>>(),
    });
    let left_out: usize = documents.iter().map(|document| document.left_out).sum();
    if left_out > 0 {
        let text = format!("{left_out} more findings are left out; repair these first");
        let notes = json!([{ "level": "warning", "message": { "text": text } }]);
        run["invocations"] = json!([{ "executionSuccessful": true, "toolExecutionNotifications": notes }]);
    }
    json!({ "$schema": SCHEMA, "version": "2.1.0", "runs": [run] })
}

impl Findings {
    fn result(&self, finding: &Finding) -> Json {
        let Finding { weight, rule, field, place, what, why, instead, related } = finding;
        let mut location = json!({ "physicalLocation": self.location(place) });
        if !field.is_empty() {
            location["logicalLocations"] = json!([{ "fullyQualifiedName": field }]);
        }
        let related = related.iter().enumerate().map(|(id, (place, what))| {
            json!({ "id": id + 1, "physicalLocation": self.location(place), "message": { "text": what } })
        });
        json!({
            "ruleId": rule,
            "level": if *weight == Weight::Warning { "warning" } else { "error" },
            "message": { "text": format!("{what}; {why}; {instead}") },
            "locations": [location],
            "relatedLocations": related.collect::<Vec<_>>(),
        })
    }

    fn location(&self, place: &Place) -> Json {
        let ((line, column), (end_line, end_column)) = (self.position(place.start), self.position(place.end));
        let file = match self.file.strip_prefix('/') {
            Some(rest) => format!("file:///{}", utf8_percent_encode(rest, PATH)),
            None => utf8_percent_encode(&self.file, PATH).to_string(),
        };
        json!({
            "artifactLocation": { "uri": file },
            "region": { "startLine": line, "startColumn": column, "endLine": end_line, "endColumn": end_column },
        })
    }
}
