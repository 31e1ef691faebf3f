//! Lines as wide as the terminal: broken between words, continued under their text, and a command is never cut.

use std::io::IsTerminal;
use textwrap::core::{Word, display_width};
use textwrap::{Options, WordSeparator, WordSplitter};

/// Returns `text` as wide as the terminal of standard output. A pipe gets whole lines: what reads it counts on them.
pub fn fitted(text: String) -> String {
    let columns = std::io::stdout().is_terminal().then(terminal_size::terminal_size).flatten();
    columns.map_or_else(|| text.clone(), |(columns, _)| wrapped(&text, columns.0.into()))
}

/// Returns `text` with no line wider than `columns`, unless one word or one command in single quotes is. Escape
/// sequences take no room.
pub fn wrapped(text: &str, columns: usize) -> String {
    let lines: Vec<String> = text.lines().map(|line| wrapped_line(line, columns)).collect();
    let end = if text.ends_with('\n') { "\n" } else { "" };
    lines.join("\n") + end
}

fn wrapped_line(line: &str, columns: usize) -> String {
    if display_width(line) <= columns {
        return line.to_owned();
    }
    let indent = " ".repeat(hanging(line).min(columns / 2));
    let options = Options::new(columns).subsequent_indent(&indent).word_separator(WordSeparator::Custom(words));
    textwrap::fill(line, options.break_words(false).word_splitter(WordSplitter::NoHyphenation))
}

/// Returns where the text of a line begins: after its label, which two blanks or more end.
fn hanging(line: &str) -> usize {
    let start = line.len() - line.trim_start().len();
    let Some(gap) = line[start..].find("  ") else { return start.max(2) };
    let label = start + gap;
    let after = line[label..].len() - line[label..].trim_start().len();
    display_width(&line[..label + after])
}

/// Splits a line into words. A label belongs to the first one, and text in single quotes is one word.
fn words(line: &str) -> Box<dyn Iterator<Item = Word<'_>> + '_> {
    let (mut starts, mut is_quoted, mut before, label) = (vec![0], false, ' ', hanging(line));
    for (at, letter) in line.char_indices() {
        if !is_quoted
            && before == ' '
            && letter != ' '
            && at > 0
            && (starts.len() > 1 || display_width(&line[..at]) > label)
        {
            starts.push(at);
        }
        // An apostrophe stands after a letter and opens nothing.
        is_quoted ^= letter == '\'' && (is_quoted || !before.is_alphanumeric());
        before = letter;
    }
    starts.push(line.len());
    Box::new((1..starts.len()).map(move |next| Word::from(&line[starts[next - 1]..starts[next]])))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_is_continued_under_its_text_and_no_command_is_cut() {
        let line = "  do   look after m2 ('systemctl status quorate-etcd quorate-vrrpd' there); it rejoins";
        let wide = wrapped(line, 40);
        let expected =
            "  do   look after m2\n       ('systemctl status quorate-etcd quorate-vrrpd'\n       there); it rejoins";
        assert_eq!(wide, expected);
        assert_eq!(wrapped(line, 200), line);
        assert_eq!(
            wrapped("  do   for a trial write 'environment: test'", 30),
            "  do   for a trial write\n       'environment: test'"
        );
    }

    #[test]
    fn an_apostrophe_opens_no_command_and_colours_take_no_room() {
        let line = "  why  \x1b[31mthis master's certificate\x1b[0m has expired and its peers refuse it";
        let found = wrapped(line, 30);
        assert!(found.lines().all(|line| display_width(line) <= 30), "{found}");
        assert_eq!(found.split_whitespace().collect::<Vec<_>>(), line.split_whitespace().collect::<Vec<_>>());
    }

    #[test]
    fn every_screen_of_the_cases_fits_eighty_columns_but_for_whole_words() {
        let cases = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/cli/status/cases");
        for case in std::fs::read_dir(cases).unwrap() {
            let Ok(screen) = std::fs::read_to_string(case.unwrap().path().join("screen.txt")) else { continue };
            for line in wrapped(&screen, 80).lines().filter(|line| display_width(line) > 80) {
                assert!(words(line.trim()).any(|word| display_width(&word) > 40), "{line}");
            }
        }
    }
}
