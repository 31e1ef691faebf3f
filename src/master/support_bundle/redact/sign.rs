//! The sign between a name and its value.

use super::value::{Place, end_of_line, skip};

/// The sign between a name and its value.
pub struct Sign {
    /// The byte at which it ends.
    pub end: usize,
    /// The notation.
    pub kind: Kind,
    /// True when the name is the last part of a path, and what follows may be an error about it.
    pub after_a_path: bool,
}

/// The notations.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    /// `:`, as in YAML and JSON.
    Colon,
    /// `=` and its likes.
    Equals,
    /// `<name>value</name>`.
    Markup,
    /// `name("value")`.
    Call,
    /// `name[value]`.
    Bracket,
    /// `name;value`, `name,value`, `name~value`: in a sentence as well, so the value has to look like one.
    Separator,
}

/// Returns the sign behind a name, also the one behind the word "value" that belongs to it (`name: X`, `value: …`).
pub fn sign(place: &Place<'_>) -> Option<Sign> {
    let text = place.text;
    let after_a_path = text[..place.start].ends_with('/');
    let closed = skip(text, place.name_end, &['"', '\'', '\\', '`', ']', ')']);
    let at = skip(text, closed, &[' ', '\t']);
    let rest = &text[at..];
    let signed =
        |length: usize, kind| Some(Sign { end: at + length, kind, after_a_path: after_a_path && kind == Kind::Colon });
    if rest.starts_with("::") {
        return None;
    }
    for &(sign, kind) in SIGNS {
        if rest.starts_with(sign) {
            return signed(sign.len(), kind);
        }
    }
    let tag = rest[..end_of_line(rest, 0)].find('>').filter(|_| text[..place.start].ends_with('<'));
    let attribute = (text[..place.start].ends_with("name=\"") && rest.starts_with('>')).then_some(0);
    if let Some(end) = tag.or(attribute) {
        return Some(Sign { end: at + end + 1, kind: Kind::Markup, after_a_path: false });
    }
    if closed == place.name_end && ["(\"", "('", "(\\\""].iter().any(|call| text[closed..].starts_with(call)) {
        return Some(Sign { end: closed + 1, kind: Kind::Call, after_a_path: false });
    }
    if place.flag {
        return argument(text, closed, at);
    }
    if let Some(inner) = text[place.name_end..].strip_prefix('[') {
        return bracket(text, place.name_end + 1, inner);
    }
    if let Some(separated) = separator(text, place.name_end, at) {
        return Some(separated);
    }
    // {"name": "DB_PASSWORD", "value": "…"}, and the same in YAML and property lists.
    let at = skip(text, closed, &[' ', '\t', '\n', '\r', ',']);
    let at = skip(text, at, &['"', '\'', '\\']);
    let rest = &text[at..];
    for value in ["value", "Value", "</key>", "</name>"] {
        if let Some(behind) = rest.strip_prefix(value) {
            let behind = text.len() - behind.len();
            let behind = skip(text, behind, &['"', '\'', '\\', ' ', '\t', '\n']);
            let rest = &text[behind..];
            if rest.starts_with('<') {
                let end = behind + text[behind..end_of_line(text, behind)].find('>')? + 1;
                return Some(Sign { end, kind: Kind::Markup, after_a_path: false });
            }
            let kind = if rest.starts_with(':') { Kind::Colon } else { Kind::Equals };
            return rest.starts_with([':', '=']).then_some(Sign { end: behind + 1, kind, after_a_path: false });
        }
    }
    None
}

/// Reads `password[hunter2]` and `tokens[0]=hunter2`; not `tokend[812]: hello`, a process of the journal.
fn bracket(text: &str, start: usize, inner: &str) -> Option<Sign> {
    let length = inner[..end_of_line(inner, 0)].find(']')?;
    let index = inner[..length].chars().all(|letter| letter.is_ascii_digit());
    if !index {
        return Some(Sign { end: start, kind: Kind::Bracket, after_a_path: false });
    }
    let behind = skip(text, start + length + 1, &[' ']);
    text[behind..].starts_with('=').then_some(Sign { end: behind + 1, kind: Kind::Equals, after_a_path: false })
}

/// Returns a separator without a blank behind it, or a tilde.
fn separator(text: &str, name_end: usize, at: usize) -> Option<Sign> {
    let glued = text[name_end..].starts_with([';', ',']) && !text[name_end + 1..].starts_with([' ', '\t', '\n']);
    let end = if glued { name_end + 1 } else { text[at..].starts_with('~').then_some(at + 1)? };
    Some(Sign { end, kind: Kind::Separator, after_a_path: false })
}

/// Returns the next argument in a list of arguments: `["--token", "…"]`, also as a list of YAML.
fn argument(text: &str, closed: usize, at: usize) -> Option<Sign> {
    let comma = skip(text, at, &[',', ' ', '\t', '\n', '\r']);
    let item = skip(text, skip(text, closed, &[' ', '\t', '\r']), &['\n', ' ']);
    let dash = text[item..].strip_prefix("- ").filter(|_| text[closed..item].contains('\n'));
    let end = match dash {
        Some(next) => text.len() - next.len(),
        None if text[at..].starts_with(',') => comma,
        None => return None,
    };
    let flag = text[end..].trim_start_matches(['"', '\'', '\\']).starts_with('-');
    (!flag).then_some(Sign { end, kind: Kind::Equals, after_a_path: false })
}

#[rustfmt::skip]
const SIGNS: &[(&str, Kind)] = &[
    (":=", Kind::Equals), ("=>", Kind::Equals), ("->", Kind::Equals), ("==", Kind::Equals), (":", Kind::Colon),
    ("=", Kind::Equals), ("%3D", Kind::Equals), ("%3d", Kind::Equals), ("%3A", Kind::Colon), ("\\u003d", Kind::Equals),
    ("|", Kind::Equals), ("→", Kind::Equals),
];
