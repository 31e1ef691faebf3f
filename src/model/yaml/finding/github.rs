//! Findings as GitHub Actions reads them from a step's log: `::error file=…,line=…::message`, which it shows beside the
//! changed lines (GitHub Docs, "Workflow commands").

use super::{Finding, Findings, Weight};
use std::fmt::Write as _;

impl Findings {
    /// Returns one workflow command for each finding.
    pub fn to_github(&self) -> String {
        let mut commands = String::new();
        for Finding { weight, rule, place, what, why, instead, .. } in &self.list {
            let ((line, column), (end_line, end_column)) = (self.position(place.start), self.position(place.end));
            let command = if *weight == Weight::Warning { "warning" } else { "error" };
            let file = property(&self.file);
            let _ = write!(commands, "::{command} file={file},line={line},endLine={end_line}");
            // Columns are only taken within one line.
            if line == end_line {
                let _ = write!(commands, ",col={column},endColumn={end_column}");
            }
            let message = data(&format!("{what}\nwhy: {why}\nhelp: {instead}"));
            let _ = writeln!(commands, ",title=quorate {rule}::{message}");
        }
        if self.left_out > 0 {
            let left_out = self.left_out;
            let _ = writeln!(commands, "::notice::{left_out} more findings are left out; repair these first");
        }
        commands
    }
}

/// Returns text as it may stand after the second `::`: a line's end would begin another command.
fn data(text: &str) -> String {
    text.replace('%', "%25").replace('\r', "%0D").replace('\n', "%0A")
}

/// Returns text as it may stand as the value of a property.
fn property(text: &str) -> String {
    data(text).replace(':', "%3A").replace(',', "%2C")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_finding_is_one_command_whatever_its_text_says() {
        let finding = Finding {
            weight: Weight::Invalid,
            rule: "wrong-value",
            field: "a".into(),
            place: 3..9,
            what: "100%\n::set-output name=x::y".into(),
            why: "b".into(),
            instead: "c".into(),
            related: Vec::new(),
        };
        let warning = Finding { weight: Weight::Warning, place: 0..12, ..finding.clone() };
        let findings = Findings::new("a:b,c.yaml", "a: sesame\nb: 1\n", vec![finding, warning]);
        let text = "100%25%0A::set-output name=x::y%0Awhy: b%0Ahelp: c";
        assert_eq!(
            findings.to_github(),
            format!(
                "::warning file=a%3Ab%2Cc.yaml,line=1,endLine=2,title=quorate wrong-value::{text}\n\
                 ::error file=a%3Ab%2Cc.yaml,line=1,endLine=1,col=4,endColumn=10,title=quorate wrong-value::{text}\n"
            )
        );
    }
}
