//! The citations of pages and comments, each of which has to be there: labels of rules and experiments, faults,
//! decisions, tests, files, sections and metrics.

use regex_lite::Regex;
use std::collections::{BTreeMap, BTreeSet};

/// Everything that may cite or be cited, by its place in the repository.
#[derive(Debug, Default)]
pub struct Pages {
    /// The Markdown pages.
    pub spec: BTreeMap<String, String>,
    /// Rust files of `src` and `tests`, and the units.
    pub code: BTreeMap<String, String>,
    /// Every file and folder of the repository.
    pub places: BTreeSet<String>,
}

impl Pages {
    /// Returns every citation that leads nowhere.
    pub fn faults(&self) -> Vec<String> {
        let mut faults = Vec::new();
        self.labels(&mut faults);
        self.tests(&mut faults);
        self.files(&mut faults);
        self.links(&mut faults);
        faults
    }

    /// Labels are the first column of a table: `| M4 | …`. Faults of etcd are numbered: `| 4 | …`.
    fn labels(&self, faults: &mut Vec<String>) {
        let row = regex(r"(?m)^\| ([A-Z]?\d{1,2}[a-z]?) \|");
        let defined: BTreeSet<&str> = self
            .spec
            .values()
            .flat_map(|page| row.captures_iter(page))
            .filter_map(|found| Some(found.get(1)?.as_str()))
            .collect();
        let label = regex(r"\b([MERTFDIB]\d{1,2}[a-z]?)\b");
        let range = regex(r"\b([MERTFDIB])(\d{1,2}) to [MERTFDIB](\d{1,2})\b");
        let fault = regex(r"\bfaults? (\d{1,2})\b");
        let decision = regex(r"\bdecisions?[ /](\d{3})\b");
        for (place, text) in self.spec.iter().chain(&self.code) {
            let cited = if place.ends_with(".rs") { comments(text) } else { text.clone() };
            let mut missing = BTreeSet::new();
            let labels =
                label.captures_iter(&cited).chain(fault.captures_iter(&cited)).filter_map(|found| found.get(1));
            missing.extend(
                labels.map(|found| found.as_str().to_owned()).filter(|label| !defined.contains(label.as_str())),
            );
            for found in range.captures_iter(&cited) {
                let number = |at| found.get(at).and_then(|part| part.as_str().parse::<u8>().ok()).unwrap_or_default();
                let letter = found.get(1).map_or("", |part| part.as_str());
                let all = (number(2)..=number(3)).map(|number| format!("{letter}{number}"));
                missing.extend(all.filter(|label| !defined.contains(label.as_str())));
            }
            faults.extend(missing.iter().map(|label| format!("{place}: no table of spec defines '{label}'")));
            for number in decision.captures_iter(&cited).filter_map(|found| Some(found.get(1)?.as_str().to_owned())) {
                let start = format!("spec/decisions/{number}-");
                if !self.places.iter().any(|place| place.starts_with(&start)) {
                    faults.push(format!("{place}: there is no decision {number}"));
                }
            }
        }
    }

    /// A word of four parts or more in a page is a test, but for the metrics, and `fault_01_…` is the beginning of
    /// some.
    fn tests(&self, faults: &mut Vec<String>) {
        let function = regex(r"\bfn ([a-z0-9_]+)");
        let functions: BTreeSet<&str> = self
            .code
            .values()
            .flat_map(|text| function.captures_iter(text))
            .filter_map(|found| Some(found.get(1)?.as_str()))
            .collect();
        let word = regex(r"`([a-z0-9]+(?:_[a-z0-9]+){3,}|[a-z0-9_]+…|quorate_[a-z0-9_]+)`");
        for (place, page) in &self.spec {
            for name in word.captures_iter(page).filter_map(|found| Some(found.get(1)?.as_str())) {
                let known = match name.strip_suffix('…') {
                    Some(start) => functions.iter().any(|function| function.starts_with(start)),
                    None if name.starts_with("quorate_") => {
                        self.code.values().any(|text| text.contains(&name["quorate_".len()..]))
                    }
                    None => functions.contains(name),
                };
                if !known {
                    faults.push(format!("{place}: nothing is called '{name}'"));
                }
            }
        }
    }

    /// `src/etcd/plan.rs`, `etcd/plan.rs` and `etcd/plan` are files or folders of the repository.
    fn files(&self, faults: &mut Vec<String>) {
        let path =
            regex(r"`((?:src|tests|spec|units|image|monitoring)/[A-Za-z0-9_./-]+|[a-z_]+(?:/[a-z_]+)+(?:\.rs)?)`");
        let folders = |name: &str| self.places.contains(&format!("src/{name}")) || self.places.contains(name);
        for (place, page) in &self.spec {
            for name in path.captures_iter(page).filter_map(|found| Some(found.get(1)?.as_str())) {
                // A path of a host or of etcd begins with nothing that we have.
                if !name.split('/').next().is_some_and(folders) {
                    continue;
                }
                let name = name.trim_end_matches('/');
                let forms = [name.to_owned(), format!("src/{name}"), format!("src/{name}.rs")];
                if !forms.iter().any(|form| self.places.contains(form)) {
                    faults.push(format!("{place}: there is no '{name}'"));
                }
            }
        }
    }

    /// `[text](page.md#section)`.
    fn links(&self, faults: &mut Vec<String>) {
        let link = regex(r"\]\(([^)\s]+)\)");
        for (place, page) in &self.spec {
            for target in link.captures_iter(page).filter_map(|found| Some(found.get(1)?.as_str())) {
                if target.contains("://") {
                    continue;
                }
                let (file, section) = target.split_once('#').unwrap_or((target, ""));
                let file = if file.is_empty() { place.clone() } else { beside(place, file.trim_end_matches('/')) };
                if !self.places.contains(&file) {
                    faults.push(format!("{place}: the link '{target}' leads nowhere"));
                } else if let Some(page) = self.spec.get(&file).filter(|_| !section.is_empty())
                    && !headings(page).contains(section)
                {
                    faults.push(format!("{place}: '{file}' has no section '{section}'"));
                }
            }
        }
    }
}

/// Returns the comments of a Rust file, and what its messages say in brackets: `(M4)`.
fn comments(text: &str) -> String {
    let brackets = regex(r#""[^"\n]*(\([A-Z]\d{1,2}[a-z]?\))[^"\n]*""#);
    let line = |line: &str| {
        let comment = line.find("//").map_or("", |at| &line[at..]);
        let said = brackets.captures(line).and_then(|found| found.get(1)).map_or("", |found| found.as_str());
        format!("{comment} {said}\n")
    };
    text.lines().map(line).collect()
}

/// Returns the anchors of a page, as its readers make them of headings.
fn headings(page: &str) -> BTreeSet<String> {
    let kept = |c: char| c.is_alphanumeric() || matches!(c, ' ' | '-' | '_');
    let anchor =
        |heading: &str| heading.to_lowercase().chars().filter(|c| kept(*c)).collect::<String>().replace(' ', "-");
    page.lines().filter(|line| line.starts_with('#')).map(|line| anchor(line.trim_start_matches('#').trim())).collect()
}

/// Returns the path of `x.md` and `../x.md`, seen from a page.
fn beside(page: &str, target: &str) -> String {
    let mut parts: Vec<&str> = page.split('/').collect();
    parts.pop();
    for part in target.split('/') {
        match part {
            ".." => drop(parts.pop()),
            "." => {}
            part => parts.push(part),
        }
    }
    parts.join("/")
}

fn regex(pattern: &str) -> Regex {
    Regex::new(pattern).unwrap()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn faults(page: &str, code: &str) -> Vec<String> {
        let defined = "# Rules of change\n| M1 | one |\n| E2c | two |\n| 4 | fault |\n";
        let spec =
            [("spec/a.md", defined), ("spec/b.md", page)].map(|(place, text)| (place.to_owned(), text.to_owned()));
        let test = "#[test]\nfn a_test_that_is_there() {}\nfn fault_04_stale() {}";
        let code = [("src/x.rs", code), ("tests/t.rs", test)].map(|(place, text)| (place.to_owned(), text.to_owned()));
        let places =
            ["spec/a.md", "spec/b.md", "spec/decisions/001-one.md", "src", "src/etcd", "src/etcd/plan.rs", "src/x.rs"];
        Pages { spec: spec.into(), code: code.into(), places: places.map(str::to_owned).into() }.faults()
    }

    #[test]
    fn what_is_there_is_no_fault() {
        let page = "M1 and E2c, fault 4, `a_test_that_is_there`, `fault_04_…`, `etcd/plan`, `src/etcd/plan.rs`, \
                    [one](decisions/001-one.md), [rules](a.md#rules-of-change), `/var/lib/etcd`, `a_word`.";
        assert_eq!(faults(page, "// M1, decision 001\nlet host = \"M3\";"), [""; 0]);
    }

    #[test]
    fn each_citation_that_leads_nowhere_is_found() {
        for (page, code) in [
            ("M2", ""),
            ("E2d", ""),
            ("fault 5", ""),
            ("see decision 002", ""),
            ("`a_test_that_is_gone`", ""),
            ("`fault_05_…`", ""),
            ("`quorate_no_such_metric`", ""),
            ("`etcd/gone`", ""),
            ("`src/etcd/gone.rs`", ""),
            ("[one](decisions/002-two.md)", ""),
            ("[rules](a.md#rules-of-nothing)", ""),
            ("", "fn f() {} // as R1 has it"),
            ("", "/// The rules (M1 to M3)."),
            ("", "assert!(x, \"m1 is down (M4)\");"),
            ("", "//! spec/decisions/002-two.md"),
        ] {
            assert!(!faults(page, code).is_empty(), "{page} {code}");
        }
    }
}
