//! Makes untrusted text safe to show.
//!
//! A certificate's name, a peer's answer, a label, a file name or a YAML key may hold terminal escapes, newlines that forge a
//! line for systemd or the journal, characters that reorder or hide text, or a megabyte. Pass such text through [`line()`],
//! [`bytes`] or [`path`] where it is read. Dangerous characters stay visible, as in `\u{1b}`.

use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::fmt::Write as _;
use std::path::Path;

/// The most characters of one foreign text that a message takes along. An etcd error or a page of HTML beyond that
/// tells a reader nothing more, and would push what matters off the screen.
pub const MOST_CHARACTERS: usize = 512;

/// The most characters of a sentence of ours that has foreign parts, such as an error with its causes. systemd takes
/// a status of any length, a person does not.
pub const MOST_SENTENCE_CHARACTERS: usize = 4096;

/// Stands where text was cut off.
const CUT: char = '…';

/// Returns `text` as one harmless line of at most [`MOST_CHARACTERS`].
pub fn line(text: &str) -> String {
    within(text, MOST_CHARACTERS)
}

/// Returns a sentence of ours with foreign parts as one harmless line of at most [`MOST_SENTENCE_CHARACTERS`].
pub fn sentence(text: &str) -> String {
    within(text, MOST_SENTENCE_CHARACTERS)
}

/// Returns what `bytes` say as one harmless line; what is no UTF-8 becomes U+FFFD.
pub fn bytes(bytes: &[u8]) -> String {
    // A character has at most four bytes: no more than these can be shown, however long the rest.
    let shown = &bytes[..bytes.len().min(4 * (MOST_CHARACTERS + 1))];
    line(&String::from_utf8_lossy(shown))
}

/// Returns a path that others named as one harmless line.
pub fn path(path: &Path) -> String {
    bytes(path.as_os_str().as_encoded_bytes())
}

/// Reads a JSON document that others wrote: every string and every key in it is a harmless
/// [`sentence`].
///
/// # Errors
/// It is no JSON, or not of this form.
pub fn json<T: DeserializeOwned>(document: &[u8]) -> serde_json::Result<T> {
    crate::record::check_format(document)?;
    serde_json::from_value(harmless(serde_json::from_slice(document)?))
        .map_err(|error| serde::de::Error::custom(line(&error.to_string())))
}

/// Returns a document of ours, into which text of others may have come on any way, with every string in it a harmless
/// [`sentence`]: the second wall, behind those who read that text.
pub fn document<T: Serialize + DeserializeOwned>(document: T) -> T {
    let harmless = serde_json::to_value(&document).and_then(|value| serde_json::from_value(harmless(value)));
    harmless.unwrap_or(document)
}

fn harmless(value: Value) -> Value {
    match value {
        Value::String(text) => Value::String(sentence(&text)),
        Value::Array(values) => values.into_iter().map(harmless).collect(),
        Value::Object(fields) => fields.into_iter().map(|(key, value)| (sentence(&key), harmless(value))).collect(),
        other => other,
    }
}

/// Returns `text` as one harmless line of at most `most` characters: white space that breaks lines becomes one blank,
/// everything that [`is_harmless`] forbids becomes its escape, and what is too long ends in `…`.
pub fn within(text: &str, most: usize) -> String {
    let mut out = String::new();
    let mut written = 0;
    let mut escape = String::new();
    let mut broken = false;
    for letter in text.trim_end_matches(breaks).trim_start_matches(breaks).chars() {
        if breaks(letter) {
            broken = true;
            continue;
        }
        escape.clear();
        if std::mem::take(&mut broken) {
            escape.push(' ');
        }
        if is_harmless(letter) {
            escape.push(letter);
        } else {
            // Writing to a String does not fail.
            let _ = write!(escape, "\\u{{{:x}}}", u32::from(letter));
        }
        written += escape.chars().count();
        if written > most {
            return cut(out, most);
        }
        out.push_str(&escape);
    }
    out
}

/// Returns whether a line of ours may hold this character: it is neither a control character (C0, DEL, C1) nor one that
/// breaks lines, reorders its neighbours (Unicode Bidirectional Algorithm, UAX #9), or is not seen at all
/// (`Default_Ignorable_Code_Point`, and the interlinear annotations).
pub fn is_harmless(letter: char) -> bool {
    !letter.is_control()
        && !matches!(
            letter,
            '\u{ad}'
                | '\u{34f}'
                | '\u{61c}'
                | '\u{115f}'..='\u{1160}'
                | '\u{17b4}'..='\u{17b5}'
                | '\u{180b}'..='\u{180f}'
                | '\u{200b}'..='\u{200f}'
                | '\u{2028}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}'
                | '\u{3164}'
                | '\u{fe00}'..='\u{fe0f}'
                | '\u{feff}'
                | '\u{ffa0}'
                | '\u{fff0}'..='\u{fffb}'
                | '\u{1bca0}'..='\u{1bca3}'
                | '\u{1d173}'..='\u{1d17a}'
                | '\u{e0000}'..='\u{e0fff}'
        )
}

/// Returns whether `letter` is white space of which the harmless form is a blank.
fn breaks(letter: char) -> bool {
    matches!(letter, '\t'..='\r' | '\u{85}' | '\u{2028}' | '\u{2029}')
}

/// Returns `text` shortened to `most` characters, the last of which says so.
fn cut(text: String, most: usize) -> String {
    let kept = most.saturating_sub(1);
    match text.char_indices().nth(kept) {
        Some((end, _)) => text[..end].to_owned() + &CUT.to_string(),
        None => text + &CUT.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    #[test]
    fn each_kind_of_dangerous_text_is_shown_harmlessly() {
        let table = [
            ("plain words, ünïcödé and 漢字", "plain words, ünïcödé and 漢字"),
            ("", ""),
            ("a\nWATCHDOG=trigger", "a WATCHDOG=trigger"),
            ("\r\n a\r\n\r\n\tb\n", " a b"),
            ("a\u{2028}b\u{85}c", "a b c"),
            ("\u{1b}[2J\u{7}", "\\u{1b}[2J\\u{7}"),
            ("\u{9b}31m", "\\u{9b}31m"),
            ("\u{7f}\0", "\\u{7f}\\u{0}"),
            ("m1\u{202e}gpj", "m1\\u{202e}gpj"),
            ("m\u{200b}1\u{feff}\u{e0041}", "m\\u{200b}1\\u{feff}\\u{e0041}"),
        ];
        for (foreign, harmless) in table {
            assert_eq!(line(foreign), harmless, "{foreign:?}");
        }
        assert_eq!(bytes(b"a\xff\x1bb"), "a\u{fffd}\\u{1b}b");
        assert_eq!(path(Path::new("/run/a\nb")), "/run/a b");
    }

    #[test]
    fn a_document_of_others_has_only_harmless_strings_and_keys() {
        let document = br#"{"a\u001b":["b\nREADY=1",{"c":7,"d":18446744073709551615}],"e":null}"#;
        let read: Value = json(document).unwrap();
        let harmless = serde_json::json!({"a\\u{1b}":["b READY=1",{"c":7,"d":u64::MAX}],"e":null});
        assert_eq!(read, harmless);
        let error = json::<crate::ident::NodeName>(br#""\u001b[2J""#).unwrap_err().to_string();
        assert!(error.chars().all(is_harmless), "{error:?}");
    }

    #[test]
    fn what_is_too_long_is_cut_and_says_so() {
        assert_eq!(within("abcdef", 6), "abcdef");
        assert_eq!(within("abcdefg", 6), "abcde…");
        assert_eq!(within("äöüäöüä", 6), "äöüäö…");
        assert_eq!(within("abc\u{1b}", 6), "abc…", "an escape is shown as a whole or not at all");
        assert_eq!(bytes(&vec![b'x'; 1 << 20]).chars().count(), MOST_CHARACTERS);
        assert_eq!(bytes("ä".repeat(MOST_CHARACTERS + 1).as_bytes()).chars().last(), Some(CUT));
    }

    proptest! {
        #[test]
        fn whatever_is_read_the_line_is_harmless_bounded_and_the_same_when_read_again(
            raw in proptest::collection::vec(any::<u8>(), 0..4000),
            most in 0usize..600,
        ) {
            let text = String::from_utf8_lossy(&raw);
            for (shown, most) in [(bytes(&raw), MOST_CHARACTERS), (within(&text, most), most.max(1))] {
                prop_assert!(shown.chars().all(is_harmless), "{shown:?}");
                prop_assert!(shown.chars().count() <= most);
                prop_assert_eq!(within(&shown, most), shown);
            }
        }

        #[test]
        fn the_same_holds_for_every_character(text in "\\PC{0,40}[\\p{C}\\p{Z}]{0,40}\\PC{0,40}") {
            let shown = line(&text);
            prop_assert!(shown.chars().all(is_harmless), "{shown:?}");
            prop_assert_eq!(line(&shown), shown);
        }
    }
}
