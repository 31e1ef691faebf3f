//! The bounds of the value behind a name, in the notations that texts are written in.

use super::shape::{after_journal_prefix, boundary};
use super::sign::{Kind, Sign};
use std::ops::Range;

/// A name in a text.
pub struct Place<'a> {
    /// The whole text.
    pub text: &'a str,
    /// The byte at which the name starts, with the dashes of a flag.
    pub start: usize,
    /// The byte at which it ends.
    pub name_end: usize,
    /// True when it is a flag of a command line.
    pub flag: bool,
}

/// A value with more lines than that is taken to end with its first.
const MOST_LINES: usize = 200;
/// No value is looked for beyond as many bytes, so that a hostile text takes no more time than its length.
const LONG_LINE: usize = 16 << 10;
/// Lines that an open quote or bracket may go on for.
const MOST_QUOTED_LINES: usize = 20;

/// Returns the value behind a sign. `line` says that it is all that stands on the line, `sentence` that it may have
/// blanks.
pub fn signed(place: &Place<'_>, sign: &Sign, line: bool, sentence: bool) -> Option<Range<usize>> {
    let text = place.text;
    let mut at = skip(text, sign.end, &[' ', '\t']);
    // YAML's tags and anchors stand before a value.
    while text[at..].starts_with('!') && sign.kind == Kind::Colon && tag(&text[at..]) {
        at = at + text[at..].find([' ', '\n']).unwrap_or(text.len() - at);
        at = skip(text, at, &[' ', '\t']);
    }
    let rest = &text[at..];
    let line_end = end_of_line(text, at);
    match sign.kind {
        Kind::Bracket => return Some(at..at + text[at..line_end].find(']')?),
        Kind::Separator => {
            let end = text[at..line_end].find(|letter: char| letter.is_whitespace() || ",;~|".contains(letter));
            let end = end.map_or(line_end, |end| at + end);
            return (end > at).then(|| at..at + text[at..end].trim_end_matches(['.', ')', '"', '\'']).len());
        }
        Kind::Colon | Kind::Equals | Kind::Markup | Kind::Call => {}
    }
    if at == line_end || block(&text[at..line_end]) {
        return deeper(place, line_end);
    }
    if sign.kind == Kind::Markup {
        return Some(at..at + text[at..nth_line_end(text, at, MOST_LINES)].find("</").unwrap_or(line_end - at));
    }
    let alone = alone(text, place.start);
    let slashes = rest.len() - rest.trim_start_matches('\\').len();
    if let Some(quote) = rest[slashes..].chars().next().filter(|letter| matches!(letter, '"' | '\'' | '`')) {
        let opened = at + slashes + 1;
        return Some(opened..quoted(text, opened, quote, slashes, alone || line));
    }
    if rest.starts_with(['[', '{']) && !rest.starts_with(super::TAKEN) {
        if let Some(end) = bracket(text, at) {
            return Some(at..end);
        }
        if let Some(below) = deeper(place, line_end) {
            return Some(at..below.end);
        }
    }
    // "DB_PASSWORD=two words" inside one pair of quotes.
    let around = text[..place.start].chars().next_back().filter(|letter| matches!(letter, '"' | '\''));
    if let Some(quote) = around.filter(|quote| !text[place.name_end..sign.end].contains(*quote))
        && let Some(end) = text[at..line_end].find(quote)
    {
        return Some(at..at + end);
    }
    let flow = text[..place.start].trim_end_matches([' ', '"', '\'', '\\']).ends_with(['{', ',']);
    let closed = text[place.name_end..].starts_with(['"', '\'', '\\']);
    let inner = &text[at..line_end];
    let until = |signs: &[&str]| at + signs.iter().filter_map(|sign| inner.find(sign)).min().unwrap_or(inner.len());
    let end = if closed {
        // Not quoted while its name is: a number of JSON.
        until(&[",", "}", "]", " "])
    } else if line || (alone && !(sign.kind == Kind::Colon && in_journal(text, place.start))) {
        line_end
    } else if flow && sign.kind == Kind::Colon {
        until(&[", ", "}"])
    } else if (sentence || alone) && sign.kind == Kind::Colon && at > sign.end {
        until(&[", ", "; "])
    } else {
        word(place, at)
    };
    let end = continued(text, end);
    // A plain scalar of YAML goes on in the lines that stand deeper.
    let more = (alone && sign.kind == Kind::Colon).then(|| deeper(place, end)).flatten();
    Some(at..more.map_or(end, |more| more.end))
}

/// Returns the word behind a name without a sign, on the same line.
pub fn next_word(place: &Place<'_>, line: bool) -> Option<Range<usize>> {
    let text = place.text;
    let at = skip(text, place.name_end, &[' ', '\t']);
    let line_end = end_of_line(text, at);
    if at == place.name_end || at == line_end {
        return None;
    }
    if line {
        return Some(at..line_end);
    }
    let rest = &text[at..];
    match rest.chars().next().filter(|letter| matches!(letter, '"' | '\'')) {
        Some(quote) => Some(at + 1..quoted(text, at + 1, quote, 0, false)),
        None => Some(at..continued(text, word(place, at))),
    }
}

/// Returns a word further on that the sentence points at: behind "is", or behind a colon after at most four words.
pub fn later(place: &Place<'_>) -> Option<Range<usize>> {
    let text = place.text;
    let mut at = skip(text, place.name_end, &[' ', '\t']);
    let mut points = false;
    for _ in 0..5 {
        let end = word(place, at);
        let whole = at + text[at..].find([' ', '\t', '\n']).unwrap_or(text.len() - at);
        if points {
            return Some(at..end);
        }
        let said = &text[at..whole];
        points = matches!(said, "is" | "was" | "to" | "equals" | "as" | "=" | ":" | "create" | "add" | "use")
            || said.ends_with([':', '=']);
        at = skip(text, whole, &[' ', '\t', '"', '\'']);
        if at >= end_of_line(text, place.name_end) {
            return None;
        }
    }
    None
}

/// Returns where a word ends: at a blank that is neither quoted nor escaped, without the signs of the sentence around
/// it.
fn word(place: &Place<'_>, at: usize) -> usize {
    let text = place.text;
    let in_query = text[..place.start].ends_with(['?', '&', ';']);
    let (mut quote, mut escaped, mut end) = (None, false, text.len());
    for (offset, letter) in text[at..].char_indices() {
        let stop = match (quote, letter) {
            (_, '\n') => true,
            _ if escaped => {
                escaped = false;
                false
            }
            (None, '\\') => {
                escaped = true;
                false
            }
            (Some(open), letter) if letter == open => {
                quote = None;
                false
            }
            (None, '"' | '\'') if text[at + offset + 1..end_of_line(text, at)].contains(letter) => {
                quote = Some(letter);
                false
            }
            (None, '&') => in_query,
            (None, '<') => text[at + offset..].starts_with("</"),
            (None, letter) => letter.is_whitespace(),
            _ => false,
        };
        if stop {
            end = at + offset;
            break;
        }
    }
    let kept = text[at..end].trim_end_matches([',', ';', ')', '}', ']', '>', '.', '"', '\'', '`']);
    if kept.is_empty() { end } else { at + kept.len() }
}

/// Returns where a quoted value ends. Its quote may be escaped by as many backslashes as opened it; one that is escaped
/// more often, or doubled, or follows at once, goes on with the value.
fn quoted(text: &str, opened: usize, quote: char, slashes: usize, lines: bool) -> usize {
    let first_end = end_of_line(text, opened);
    let most = if lines { nth_line_end(text, opened, MOST_QUOTED_LINES) } else { first_end };
    let (mut before, mut open, mut closed_at) = (0, true, None);
    for (offset, letter) in text[opened..most].char_indices() {
        let at = opened + offset;
        if letter == '\\' {
            before += 1;
            continue;
        }
        let escaped = before > slashes && (slashes > 0 || before % 2 == 1);
        before = 0;
        if open && letter == quote && !escaped {
            (open, closed_at) = (false, Some(at - slashes));
        } else if !open {
            let over = letter.is_whitespace() || ",;}])>:&|<\\`".contains(letter);
            if over {
                break;
            }
            open = letter == quote || open;
            if !open {
                // "abc"def is one word of a shell.
                let end = text[at..most].find(|letter: char| letter.is_whitespace()).map_or(most, |end| at + end);
                closed_at = Some(end);
            }
        }
    }
    match (open, closed_at) {
        (false, Some(end)) => end.max(opened),
        // Never closed: at least this line.
        _ => first_end,
    }
}

/// Returns the end of a bracket that opens at `at`, with quoted brackets left out.
fn bracket(text: &str, at: usize) -> Option<usize> {
    let (mut depth, mut quote, mut escaped) = (0_usize, None, false);
    for (offset, letter) in text[at..nth_line_end(text, at, MOST_QUOTED_LINES)].char_indices() {
        match (quote, letter) {
            _ if escaped => escaped = false,
            (_, '\\') => escaped = true,
            (Some(open), letter) if letter == open => quote = None,
            (Some(_), _) => {}
            (None, '"' | '\'') => quote = Some(letter),
            (None, '[' | '{') => depth += 1,
            (None, ']' | '}') => {
                depth = depth.saturating_sub(1);
                if depth == 0 {
                    return Some(at + offset + 1);
                }
            }
            _ => {}
        }
    }
    None
}

/// Returns whether the line is one of the journal, whose messages are sentences.
fn in_journal(text: &str, start: usize) -> bool {
    let line = start_of_line(text, start).map_or("", |begin| &text[begin..start]);
    after_journal_prefix(line).len() < line.len()
}

/// Returns whether nothing stands before the name on its line but what introduces a setting.
fn alone(text: &str, start: usize) -> bool {
    let Some(line) = start_of_line(text, start).map(|begin| &text[begin..start]) else { return false };
    let line = line.trim_start_matches(|letter: char| letter.is_whitespace() || "-#;*>|\"'".contains(letter));
    let line = after_journal_prefix(line);
    let line = line.trim_start_matches(|letter: char| letter.is_whitespace() || "-#;*>|\"'".contains(letter));
    let words = ["", "export", "set", "declare", "-x", "env", "ENV", "ARG", "local", "Environment=", "SetCredential="];
    line.split_whitespace().all(|word| words.contains(&word.trim_end_matches(['"', '\''])))
}

/// Returns the lines below the one that ends at `line_end` that stand deeper than the name, or are items of its list.
fn deeper(place: &Place<'_>, line_end: usize) -> Option<Range<usize>> {
    let text = place.text;
    let name_line = start_of_line(text, place.start)?;
    let own = text[name_line..place.start].chars().count();
    let (mut at, mut end) = (line_end, None);
    for _ in 0..MOST_LINES {
        if at >= text.len() {
            break;
        }
        let next = at + 1;
        let next_end = end_of_line(text, next);
        let line = &text[next..next_end];
        let indent = line.chars().take_while(|letter| matches!(letter, ' ' | '\t')).count();
        let item = indent == own && (line[indent..].starts_with("- ") || line[indent..].starts_with("\"- "));
        if !line.trim().is_empty() {
            if indent <= own && !item {
                break;
            }
            end = Some(next_end);
        }
        at = next_end;
    }
    let first = line_end + 1;
    end.map(|end| first + (text[first..end].len() - text[first..end].trim_start().len())..end)
}

/// Returns the end of lines that end with a backslash.
fn continued(text: &str, mut end: usize) -> usize {
    for _ in 0..MOST_LINES {
        if !text[end..].starts_with('\n') || !text[..end].ends_with('\\') {
            break;
        }
        end = end_of_line(text, end + 1);
    }
    end
}

/// Returns whether the value is the block below, as after `|`, `>-`, `|2+`: the value is the block below.
fn block(rest: &str) -> bool {
    let mut letters = rest.trim_end().chars();
    matches!(letters.next(), Some('|' | '>')) && letters.all(|letter| matches!(letter, '+' | '-' | '0'..='9'))
}

fn tag(rest: &str) -> bool {
    rest.starts_with("!!") || rest[1..].starts_with(|letter: char| letter.is_ascii_lowercase() || letter == '<')
}

/// Returns the place behind the `letters` that stand at `at`.
pub fn skip(text: &str, at: usize, letters: &[char]) -> usize {
    text.len() - text[at..].trim_start_matches(letters).len()
}

/// Returns where the line ends, and where a longer one is taken to end.
pub fn end_of_line(text: &str, at: usize) -> usize {
    let near = &text[at..boundary(text, at.saturating_add(LONG_LINE))];
    near.find('\n').map_or(at + near.len(), |end| at + end)
}

/// Returns where the line starts; none when that is too far away.
fn start_of_line(text: &str, at: usize) -> Option<usize> {
    let from = boundary(text, at.saturating_sub(LONG_LINE));
    text[from..at].rfind('\n').map(|end| from + end + 1).or((from == 0).then_some(0))
}

fn nth_line_end(text: &str, at: usize, lines: usize) -> usize {
    let near = &text[at..boundary(text, at.saturating_add(LONG_LINE))];
    near.match_indices('\n').nth(lines).map_or(at + near.len(), |(end, _)| at + end)
}
