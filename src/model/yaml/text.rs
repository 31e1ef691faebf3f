//! The characters that must not stand in a document, wherever: characters that show a person something else than a
//! program reads, and directives, which change how the rest is read.

use super::{Fault, Place};

/// Refuses the first thing in the text that makes it unfit, whatever it says.
pub(super) fn unfit(text: &str) -> Result<(), Fault> {
    let body = text.strip_prefix('\u{feff}').unwrap_or(text);
    let offset = text.len() - body.len();
    let mut at = offset;
    for line in body.split_inclusive(['\n', '\r']) {
        let mut marks = line.match_indices('#').map(|(mark, _)| mark);
        let comment = marks.find(|mark| *mark == 0 || line[..*mark].ends_with([' ', '\t'])).unwrap_or(line.len());
        visible(&line[..comment], at, false)?;
        visible(&line[comment..], at + comment, true)?;
        at += line.len();
    }
    let mut at = offset;
    for line in body.split_inclusive('\n') {
        let words: Vec<&str> = line.split_whitespace().take(2).collect();
        if line.starts_with('%') && !matches!(words[..], ["%YAML", "1.1" | "1.2"]) {
            return Err(Fault {
                place: at..at + line.trim_end().len(),
                rule: "directive",
                what: "directives other than '%YAML 1.1' and '%YAML 1.2' are not accepted".into(),
                why: "a directive changes how the rest is read, and programs differ in which they follow".into(),
                instead: "remove the line".into(),
            });
        }
        // Only comments and blank lines can stand before a directive.
        if !line.trim().is_empty() && !line.trim_start().starts_with(['#', '%']) {
            break;
        }
        at += line.len();
    }
    Ok(())
}

/// Refuses a hidden character in `part`, which begins at byte `offset`. A comment may hold those that emoji and
/// natural languages need, but none that can make it look like content.
pub(super) fn visible(part: &str, offset: usize, is_comment: bool) -> Result<(), Fault> {
    if part.is_ascii() {
        return Ok(());
    }
    let refused = |character| if is_comment { rearranges(character) } else { hidden(character) };
    let Some((at, character)) = part.char_indices().find(|(_, character)| refused(*character)) else { return Ok(()) };
    Err(Fault {
        place: offset + at..offset + at + character.len_utf8(),
        rule: "hidden-character",
        what: format!("U+{:04X} is invisible, or reorders the text", u32::from(character)),
        why: "a person who reads the document before signing it would read something else than the hosts".into(),
        instead: "remove the character; it often comes with text that was copied from a web page".into(),
    })
}

/// Returns whether a character overrides the direction of text, or is a line break in some editors only.
fn rearranges(character: char) -> bool {
    matches!(character, '\u{85}' | '\u{2028}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
}

/// Returns the text up to a `---` that only comments and blank lines follow.
pub(super) fn without_closing_separator(text: &str) -> &str {
    let (mut at, mut end) = (text.len(), text.len());
    for line in text.split_inclusive(['\n', '\r']).rev() {
        at -= line.len();
        match line.split(" #").next().unwrap_or_default().trim_ascii_end() {
            "---" => end = at,
            "" | "..." => {}
            comment if comment.starts_with('#') => {}
            _ => break,
        }
    }
    &text[..end]
}

/// Returns what explains a syntax fault at `place`: something in its line, or the one before, that came with copying.
/// People read it as a blank, or as no part of the document.
pub(super) fn stray(text: &str, place: &Place) -> Option<Fault> {
    let before = text.get(..place.start)?;
    let line = before.rfind('\n').map_or(0, |at| at + 1);
    let start = before[..line.saturating_sub(1)].rfind('\n').map_or(0, |at| at + 1);
    let end = text[place.start..].find('\n').map_or(text.len(), |at| place.start + at);
    let fault = |place: Place, what: String, instead: &str| Fault {
        place,
        rule: "syntax",
        what,
        why: "the file cannot be read as YAML".into(),
        instead: instead.into(),
    };
    let mut at = start;
    let mut found = None;
    for line in text[start..end].split_inclusive('\n') {
        let marks = [("```", "the fence of a code block"), ("<<<<<<<", "a merge conflict marker")];
        if let Some((mark, what)) = marks.iter().find(|(mark, _)| line.starts_with(mark)) {
            return Some(fault(at..at + mark.len(), format!("'{mark}' is {what}"), "remove such lines"));
        }
        // In a comment it does no harm.
        let said = if line.starts_with('#') { "" } else { line.split(" #").next().unwrap_or_default() };
        // The last one, which is the nearest.
        found = said.char_indices().find(|(_, it)| odd(*it)).map(|(offset, it)| (at + offset, it)).or(found);
        at += line.len();
    }
    // Far from where it was noticed, only what takes the place of an indentation.
    let (at, character) = found.or_else(|| indentation(text))?;
    let place = at..at + character.len_utf8();
    let what = match character.is_whitespace() {
        true => format!("U+{:04X} looks like a space but is another character", u32::from(character)),
        false => format!("U+{:04X} is a control character", u32::from(character)),
    };
    let instead = match character {
        '\0' => "save the file as UTF-8",
        _ if character.is_whitespace() => "replace it with an ordinary space",
        _ => "remove it",
    };
    Some(fault(place, what, instead))
}

/// Returns the first odd character that a line begins with.
fn indentation(text: &str) -> Option<(usize, char)> {
    let mut at = 0;
    text.split_inclusive('\n').find_map(|line| {
        let start = at;
        at += line.len();
        let blank = line.char_indices().take_while(|(_, character)| character.is_whitespace());
        blank.map(|(offset, character)| (start + offset, character)).find(|(_, character)| odd(*character))
    })
}

/// Returns whether a character is a blank to people alone, or controls a terminal.
fn odd(character: char) -> bool {
    !matches!(character, ' ' | '\t' | '\n' | '\r') && (character.is_whitespace() || character.is_control())
}

/// Returns whether a character is invisible or changes the order of its neighbours (Unicode Bidirectional Algorithm,
/// UAX #9).
fn hidden(character: char) -> bool {
    matches!(character,
        '\u{ad}' | '\u{61c}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{2028}'..='\u{202e}'
        | '\u{2060}'..='\u{206f}' | '\u{feff}' | '\u{fff9}'..='\u{fffb}' | '\u{e0000}'..='\u{e0fff}')
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn characters_that_hide_or_reorder_are_refused_in_content() {
        for character in ['\u{202e}', '\u{2066}', '\u{200b}', '\u{200f}', '\u{ad}', '\u{feff}', '\u{e0041}'] {
            for text in [format!("a: b{character}c"), format!("a: b#{character}"), format!("a{character}: 'b'")] {
                assert_eq!(unfit(&text).unwrap_err().rule, "hidden-character", "{text:?}");
            }
        }
        assert_eq!(unfit("\u{feff}a: 'Zürich, 東京 … ✓'\n"), Ok(()));
    }

    #[test]
    fn what_came_with_copying_explains_a_syntax_fault() {
        for (text, what) in [
            ("a: 1\nb:\u{a0}2\nc: 3\n", "U+00A0 looks like a space but is another character"),
            ("a: 1\n\u{3000}b: 2\n c: 3", "U+3000 looks like a space but is another character"),
            ("a:\n  b: 1\n\u{a0}\u{a0}c: 2\n  d: 3\n", "U+00A0 looks like a space but is another character"),
            ("```yaml\na: 1\n```\n", "'```' is the fence of a code block"),
            ("a: 1\n<<<<<<< HEAD\nb: 2\n", "'<<<<<<<' is a merge conflict marker"),
            ("a: 1\n\u{1a}", "U+001A is a control character"),
        ] {
            assert_eq!(super::super::document(text).unwrap_err().what, what, "{text:?}");
        }
        // A comment explains nothing.
        assert_eq!(stray("# attention\u{a0}: x\na: [\n", &(20..21)), None);
    }

    #[test]
    fn directives_are_refused() {
        for text in
            ["%YAML 2.0\n---\na: 1\n", "# x\n\n%TAG ! tag:x,2026:\n---\na: 1", "\u{feff}%YAML 1.2\n%X\n---\na: 1"]
        {
            assert_eq!(unfit(text).unwrap_err().rule, "directive", "{text:?}");
        }
        assert_eq!(unfit("---\na: 5%\n"), Ok(()));
    }
}
