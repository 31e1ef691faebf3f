//! From nodes to typed structs, collecting every mistake on the way.
//!
//! A type says how it is read with [`Read`]; for what is written as one piece of text, [`Scalar`] is enough. Objects
//! with keys are declared with [`super::object`].

use super::finding::{Finding, Weight};
use super::{Node, Place, Rules, Value};
use serde_json::{Value as Json, json};

/// A value with the place it was written at.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Written<T> {
    /// The value.
    pub value: T,
    /// The place where it stands.
    pub place: Place,
}

/// A type that can be read from a document.
pub trait Read: Sized {
    /// Reads it, or reports why not.
    fn read(node: &Node, reader: &mut Reader) -> Option<Self>;

    /// Returns its JSON Schema.
    fn schema() -> Json;
}

/// A type that is written as one piece of text or one number.
pub trait Scalar: Sized {
    /// The name of the kind, with an article: `an IP address`.
    const WHAT: &'static str;
    /// The text to write, as an example that is a value itself.
    const EXAMPLE: &'static str;
    /// The text that follows the example: where such a value is found, or how it is quoted.
    const NOTE: &'static str = "";

    /// Decodes the text. What a release decoded must stay decodable: a new restriction goes in [`Self::objection`].
    ///
    /// # Errors
    /// Why the text is not such a value.
    fn from_text(text: &str) -> Result<Self, String>;

    /// Returns why new input may not hold this value, and what to write instead.
    fn objection(&self) -> Option<(&'static str, &'static str)> {
        None
    }

    /// Returns what restricts the text, as JSON Schema keywords.
    fn schema() -> Json {
        json!({ "type": "string" })
    }

    /// Returns what to write instead of a text that is none of the words, where that is something else than one of
    /// them.
    fn remedy() -> Option<&'static str> {
        None
    }

    /// Returns all words of a fixed set, to suggest the nearest.
    fn words() -> &'static [&'static str] {
        &[]
    }
}

/// A number in YAML, with its bounds.
pub trait Bounds {
    /// Smallest and largest, both allowed.
    const BOUNDS: (u64, u64);
    /// The name of the kind, with an article and its unit.
    const WHAT: &'static str;
}

/// An unsigned number within the bounds that `B` names.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Bounded<B> {
    /// The number.
    pub number: u64,
    bounds: std::marker::PhantomData<B>,
}

/// The findings of reading, and the place in the document.
#[derive(Debug, Default)]
pub struct Reader {
    findings: Vec<Finding>,
    path: String,
    rules: Rules,
}

impl Reader {
    /// Returns a reader that applies these rules.
    pub fn new(rules: Rules) -> Self {
        Self { rules, ..Self::default() }
    }

    /// Reports a decoded value that new input may not hold.
    fn object(&mut self, rule: &'static str, place: &Place, what: String, why: &str, instead: &str) {
        self.report(rule, place, what, why, instead.into());
        if self.rules == Rules::Stored {
            self.only_warn();
        }
    }

    /// Makes the latest finding a warning.
    pub(super) fn only_warn(&mut self) {
        if let Some(finding) = self.findings.last_mut() {
            finding.weight = Weight::Warning;
        }
    }

    /// Returns everything that was found.
    pub fn into_findings(self) -> Vec<Finding> {
        self.findings
    }

    /// Reports a value that is not what it should be.
    pub(super) fn report(
        &mut self,
        rule: &'static str,
        place: &Place,
        what: String,
        why: impl Into<String>,
        instead: String,
    ) {
        self.findings.push(Finding {
            weight: Weight::Invalid,
            rule,
            field: self.path.clone(),
            place: place.clone(),
            what,
            why: why.into(),
            instead,
            related: Vec::new(),
        });
    }

    /// Adds other places to the latest finding.
    pub(super) fn see(&mut self, related: Vec<(Place, String)>) {
        if let Some(finding) = self.findings.last_mut() {
            finding.related = related;
        }
    }

    /// Reports a value of another kind, for the reason that makes people write it.
    pub(super) fn wrong_type(&mut self, node: &Node, wanted: &str, why: &str, instead: String) {
        let subject = if self.path.is_empty() { "the document".to_owned() } else { format!("'{}'", self.path) };
        let (what, why) = match node.value {
            Value::Null => (format!("{subject} has no value"), "this key needs a value"),
            _ => (format!("{subject} has to be {wanted}, this is {}", node.value.kind()), why),
        };
        self.report("wrong-type", &node.place, what, why, instead);
    }

    /// Runs `read` one level deeper.
    pub(super) fn within<T>(&mut self, step: &str, read: impl FnOnce(&mut Self) -> T) -> T {
        let length = self.path.len();
        if !step.starts_with('[') && length > 0 {
            self.path.push('.');
        }
        self.path.push_str(step);
        let result = read(self);
        self.path.truncate(length);
        result
    }
}

/// Returns text from a document, fit to be shown: bounded, and with control characters made visible.
pub fn shown(text: &str) -> String {
    const MOST: usize = 60;
    let escaped: String = text.escape_debug().take(MOST + 1).collect();
    if escaped.chars().count() > MOST {
        format!("{}…", escaped.chars().take(MOST).collect::<String>())
    } else {
        escaped
    }
}

/// Returns the decimal number that a text writes.
pub fn number(text: &str) -> Option<u64> {
    text.parse().ok()
}

/// Returns a pattern that matches each of these words in any case. JSON Schema has no flag for that.
pub fn any_case(words: &[&str]) -> String {
    let both = |letter: char| match letter.is_ascii_alphabetic() {
        true => format!("[{}{}]", letter.to_ascii_uppercase(), letter.to_ascii_lowercase()),
        false => letter.to_string(),
    };
    let words: Vec<String> = words.iter().map(|word| word.chars().map(both).collect()).collect();
    format!("^({})$", words.join("|"))
}

const TRUE: [&str; 3] = ["true", "yes", "on"];
const FALSE: [&str; 3] = ["false", "no", "off"];

/// No word that is known is longer, and comparing costs the product of the lengths.
const LONGEST_WORD: usize = 64;

/// Returns the word that was probably meant: at most a third of its letters differ, or its end is missing.
pub fn nearest<'a>(text: &str, words: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    if text.len() > LONGEST_WORD {
        return None;
    }
    let plain = |text: &str| text.to_lowercase().replace(['-', '_'], "");
    let written = plain(text);
    let begins = |word: &str| written.len() >= 3 && plain(word).starts_with(&written);
    words
        .into_iter()
        .map(|word| (if begins(word) { 0 } else { strsim::osa_distance(&written, &plain(word)) }, word))
        .filter(|(distance, word)| distance * 3 <= word.len().max(3))
        .min_by_key(|(distance, _)| *distance)
        .map(|(_, word)| word)
}

/// Returns `'a', 'b' or 'c'`.
fn listed(words: &[&str]) -> String {
    let quoted: Vec<String> = words.iter().map(|word| format!("'{word}'")).collect();
    match quoted.as_slice() {
        [most @ .., last] if !most.is_empty() => format!("{} or {last}", most.join(", ")),
        _ => quoted.concat(),
    }
}

impl<T: Read> Read for Written<T> {
    fn read(node: &Node, reader: &mut Reader) -> Option<Self> {
        // A list entry that is a mapping has no text of its own: its first key stands for it.
        let place = match &node.value {
            Value::Mapping(entries) => entries.first().map_or(&node.place, |(key, _)| &key.place),
            _ => &node.place,
        };
        T::read(node, reader).map(|value| Written { value, place: place.clone() })
    }

    fn schema() -> Json {
        T::schema()
    }
}

impl<T: Scalar> Read for T {
    fn read(node: &Node, reader: &mut Reader) -> Option<Self> {
        // A number is fine where text is meant: `hostname: 17` and an all-digit machine id are text to us.
        let (Value::Text(text) | Value::Number(text)) = &node.value else {
            // Where one word is known, that word may be what must not be written here.
            let instead = T::remedy().map_or_else(|| format!("write it like {}{}", T::EXAMPLE, T::NOTE), str::to_owned);
            reader.wrong_type(node, T::WHAT, "this field takes a single value", instead);
            return None;
        };
        match T::from_text(text) {
            Ok(value) => {
                if let Some((why, instead)) = value.objection() {
                    reader.object(
                        "wrong-value",
                        &node.place,
                        format!("'{}' is not {}", shown(text), T::WHAT),
                        why,
                        instead,
                    );
                }
                Some(value)
            }
            Err(why) => {
                let instead = match nearest(text, T::words().iter().copied()) {
                    _ if text.starts_with(['“', '”', '„', '‘', '’', '«', '»']) => {
                        "write it with straight quotes, or without any: curly ones are part of the text".to_owned()
                    }
                    Some(word) => format!("did you mean '{word}'?"),
                    None if T::words().is_empty() => format!("write it like {}{}", T::EXAMPLE, T::NOTE),
                    None => T::remedy().map_or_else(|| format!("write {}", listed(T::words())), str::to_owned),
                };
                let why = if T::words().is_empty() { why } else { format!("it is {}", listed(T::words())) };
                let what = format!("'{}' is not {}", shown(text), T::WHAT);
                reader.report("wrong-value", &node.place, what, why, instead);
                None
            }
        }
    }

    fn schema() -> Json {
        let mut schema = <T as Scalar>::schema();
        if let Some(map) = schema.as_object_mut() {
            if T::words().is_empty() {
                map.insert("examples".into(), json!([T::EXAMPLE]));
            } else {
                // Editors offer the words; the pattern admits their other spellings.
                let pattern = map.remove("pattern").unwrap_or_else(|| json!(any_case(T::words())));
                map.insert("anyOf".into(), json!([{ "enum": T::words() }, { "pattern": pattern }]));
            }
        }
        schema
    }
}

impl Read for bool {
    fn read(node: &Node, reader: &mut Reader) -> Option<Self> {
        match &node.value {
            Value::Bool(value) => Some(*value),
            Value::Text(text) if TRUE.iter().any(|word| word.eq_ignore_ascii_case(text)) => Some(true),
            Value::Text(text) if FALSE.iter().any(|word| word.eq_ignore_ascii_case(text)) => Some(false),
            _ => {
                let why = "programs differ in which other words they take for true or false";
                reader.wrong_type(node, "true or false", why, "write true or false".into());
                None
            }
        }
    }

    fn schema() -> Json {
        json!({ "type": ["boolean", "string"], "pattern": any_case(&[TRUE, FALSE].concat()) })
    }
}

impl<B: Bounds> Read for Bounded<B> {
    fn read(node: &Node, reader: &mut Reader) -> Option<Self> {
        let (least, most) = B::BOUNDS;
        let example = format!("a number from {least} to {most}");
        let text = match &node.value {
            Value::Number(text) => text,
            Value::Text(text) if number(text).is_some() => text,
            _ => {
                reader.wrong_type(node, "a number", "this field takes a number", format!("write {example}"));
                return None;
            }
        };
        match number(text) {
            Some(number) if (least..=most).contains(&number) => {
                let octal = u64::from_str_radix(text, 8).ok().filter(|_| text.trim_start_matches('+').starts_with('0'));
                if let Some(octal) = octal.filter(|octal| *octal != number) {
                    let what = format!("'{}' can mean {number} or {octal}", shown(text));
                    let why = "YAML 1.1 reads a number with a leading zero as octal";
                    reader.object("out-of-bounds", &node.place, what, why, "write it without leading zeros");
                }
                Some(Self { number, bounds: std::marker::PhantomData })
            }
            _ => {
                let what = format!("'{}' is not {}", shown(text), B::WHAT);
                let why = format!("it is a whole number from {least} to {most}");
                reader.report("out-of-bounds", &node.place, what, why, format!("write {example}"));
                None
            }
        }
    }

    fn schema() -> Json {
        json!({ "type": ["integer", "string"], "pattern": "^[+]?[0-9]+$", "minimum": B::BOUNDS.0, "maximum": B::BOUNDS.1 })
    }
}

impl<T: Read> Read for Vec<T> {
    fn read(node: &Node, reader: &mut Reader) -> Option<Self> {
        let Value::Sequence(items) = &node.value else {
            let instead = match &node.value {
                Value::Text(text) | Value::Number(text) => format!("write [{}]", shown(text)),
                _ => "write one line per entry, each beginning with '- '".to_owned(),
            };
            reader.wrong_type(node, "a list", "this field takes a list, even for one entry", instead);
            return None;
        };
        let read = |(at, item): (usize, &Node)| reader.within(&format!("[{at}]"), |reader| T::read(item, reader));
        // All entries are read for their findings; a list with a gap would be judged as a shorter one.
        let entries: Vec<Option<T>> = items.iter().enumerate().map(read).collect();
        entries.into_iter().collect()
    }

    fn schema() -> Json {
        json!({ "type": "array", "items": T::schema() })
    }
}

/// A mapping whose keys the author chooses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Map<K, V>(pub std::collections::BTreeMap<K, V>);

impl<K: Scalar + Ord, V: Read> Read for Map<K, V> {
    fn read(node: &Node, reader: &mut Reader) -> Option<Self> {
        let Value::Mapping(entries) = &node.value else {
            reader.wrong_type(node, "a mapping", "this field has named keys", format!("write {{ {}: … }}", K::EXAMPLE));
            return None;
        };
        let (mut map, mut is_whole) = (std::collections::BTreeMap::new(), true);
        for (written, value) in entries {
            let Some((key, value)) = K::read(written, reader).zip(V::read(value, reader)) else {
                is_whole = false;
                continue;
            };
            if map.insert(key, value).is_some() {
                let (what, why) = ("this key is written twice".into(), "programs differ in which of the two they take");
                reader.report("duplicate-key", &written.place, what, why, "remove one of the two".into());
            }
        }
        is_whole.then_some(Self(map))
    }

    fn schema() -> Json {
        json!({ "type": "object", "propertyNames": <K as Scalar>::schema(), "additionalProperties": V::schema() })
    }
}
