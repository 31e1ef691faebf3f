//! Reads YAML that people write, and reports all mistakes with their positions.
//!
//! [`Node`] is a document with the position of every key and value. [`read`] and [`object`] turn it into typed structs, and
//! collect a [`finding`] for each mistake. Serde's derived readers would stop at the first.
//!
//! The reader builds on serde-saphyr. It refuses anchors, aliases, merge keys, custom tags and a second document, and limits
//! depth and size. Scalars keep their text, so a machine id such as `1e10…` is no number. Repeated keys are all reported.
//!
//! It may use no other folder.

pub mod finding;
pub mod object;
mod old_tags;
pub mod read;
mod text;

use serde::de::{Deserialize, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_saphyr::options::{DuplicateKeyPolicy, MergeKeyPolicy, NonFiniteFloatPolicy};
use serde_saphyr::{Location, Spanned, Tagged};
use std::fmt;
use std::ops::Range;

/// No real manifest is deeper; a parser bomb would be.
const MOST_DEPTH: usize = 16;
/// Enough for 1,000 workers with a dozen labels each.
const MOST_NODES: usize = 50_000;

/// The rules that apply to a document.
///
/// Reading has two steps. Decoding finds the meaning, and a release never decodes less than the one before it. Rules
/// then object to some of what was decoded. They apply to new input only, so a new rule cannot stop a running master.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Rules {
    /// New input: an objection refuses it.
    #[default]
    New,
    /// A document that this or another release accepted: an objection is a warning at most.
    Stored,
}

/// A place in the text, in bytes.
pub type Place = Range<usize>;

/// A key or value with its place.
#[derive(Debug, Clone, PartialEq)]
pub struct Node {
    /// The place where it stands; for a block collection, where it begins.
    pub place: Place,
    /// The value at that place.
    pub value: Value,
}

/// The value at a place.
#[derive(Debug, Clone, PartialEq)]
pub enum Value {
    /// `~`, `null`, or nothing; the place of nothing is empty.
    Null,
    /// `true` or `false` without quotes.
    Bool(bool),
    /// A number without quotes; its text as written.
    Number(String),
    /// Text, unquoted.
    Text(String),
    /// A list.
    Sequence(Vec<Node>),
    /// Keys and values in the order as written, repeated keys included.
    Mapping(Vec<(Node, Node)>),
}

impl Value {
    /// Returns what was found, in words for messages.
    pub fn kind(&self) -> &'static str {
        match self {
            Value::Null => "nothing",
            Value::Bool(_) => "true or false",
            Value::Number(_) => "a number",
            Value::Text(_) => "text",
            Value::Sequence(_) => "a list",
            Value::Mapping(_) => "a mapping",
        }
    }
}

/// The reason why a text is not a YAML document of the strict kind.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Fault {
    /// The place where it was noticed.
    pub place: Place,
    /// A name for the kind of fault, as in `finding::Finding::rule`.
    pub rule: &'static str,
    /// The kind of fault.
    pub what: String,
    /// The reason why it is not accepted.
    pub why: String,
    /// The text to write instead.
    pub instead: String,
}

/// Reads a document that is new input.
///
/// # Errors
/// The first fault: after it the structure of the rest is guesswork.
pub fn document(text: &str) -> Result<Node, Fault> {
    document_by(Rules::New, text)
}

/// Reads a document by these rules.
///
/// # Errors
/// As [`document`].
pub fn document_by(rules: Rules, text: &str) -> Result<Node, Fault> {
    let options = serde_saphyr::options! {
        budget: serde_saphyr::budget! {
            max_documents: 1,
            max_aliases: 0,
            max_anchors: 0,
            max_depth: MOST_DEPTH,
            max_nodes: MOST_NODES,
        },
        strict_booleans: true,
        // Passed on so that each repetition is reported with both of its places; `read` accepts none of them.
        duplicate_keys: DuplicateKeyPolicy::PassThrough,
        merge_keys: MergeKeyPolicy::Error,
        // `node` judges the tags of a stored document.
        reject_unsupported_tags: rules == Rules::New,
        // Numbers are kept as text, so none can overflow.
        non_finite_float_policy: NonFiniteFloatPolicy::PassThrough,
        with_snippet: false,
    };
    if rules == Rules::New {
        text::unfit(text)?;
    }
    let text = text::without_closing_separator(text);
    let read = |text: &str| serde_saphyr::from_str_with_options::<Tree>(text, options.clone());
    read(text)
        .or_else(|error| if rules == Rules::Stored { read(&old_tags::with_lax_null(text)) } else { Err(error) })
        .map_err(|error| fault(&error, text))
        .and_then(|spanned| node(spanned, text, rules))
}

/// Returns the documents of another program's file, for the places of its keys. A file that cannot be read has none.
pub fn outline(text: &str) -> Vec<Node> {
    let trees: Vec<Tree> = serde_saphyr::from_multiple(text).unwrap_or_default();
    trees.into_iter().filter_map(|tree| node(tree, text, Rules::Stored).ok()).collect()
}

/// A node with its place and its tag.
type Tree = Spanned<Tagged<Loose>>;

/// A node as serde hands it over; places and number texts are taken from the source afterwards.
enum Loose {
    Null,
    Bool(bool),
    Number,
    Text(String),
    Sequence(Vec<Tree>),
    Mapping(Vec<(Tree, Tree)>),
}

fn node(spanned: Tree, text: &str, rules: Rules) -> Result<Node, Fault> {
    let mut place = place(spanned.defined, text);
    let Tagged(loose, tag) = spanned.value;
    let source = text.get(place.clone()).unwrap_or_default();
    if rules == Rules::New {
        if tag.as_deref().is_some_and(|tag| !is_plain_tag(tag)) {
            return Err(tagged(place));
        }
        // A '#' inside quotes begins no comment.
        if matches!(loose, Loose::Text(_)) && source.starts_with(['"', '\'']) {
            text::visible(source, place.start, false)?;
        }
    }
    if matches!(loose, Loose::Null) && source != "~" && !source.eq_ignore_ascii_case("null") {
        place.end = place.start;
    }
    let written = if place.is_empty() { "" } else { source };
    let loose = old_tags::applied(tag.as_deref(), loose, written).ok_or_else(|| tagged(place.clone()))?;
    let value = match loose {
        Loose::Null => Value::Null,
        Loose::Bool(value) => Value::Bool(value),
        Loose::Number => Value::Number(source.trim_matches(['"', '\'']).to_owned()),
        Loose::Text(value) => Value::Text(value),
        Loose::Sequence(items) => {
            Value::Sequence(items.into_iter().map(|item| node(item, text, rules)).collect::<Result<_, Fault>>()?)
        }
        Loose::Mapping(entries) => {
            let entry = |(key, value)| Ok((node(key, text, rules)?, node(value, text, rules)?));
            Value::Mapping(entries.into_iter().map(entry).collect::<Result<_, Fault>>()?)
        }
    };
    Ok(Node { place, value })
}

/// Returns whether a tag only names the type of the value that a reviewer sees.
fn is_plain_tag(tag: &str) -> bool {
    let name = tag.strip_prefix("tag:yaml.org,2002:").or(tag.strip_prefix("!!"));
    tag == "!" || matches!(name, Some("str" | "int" | "float" | "bool" | "seq" | "map"))
}

fn tagged(place: Place) -> Fault {
    Fault {
        place,
        rule: "tag",
        what: "tags ('!name', '!!binary') are not accepted".to_owned(),
        why: "a tag changes how a value is read, and no field needs one".to_owned(),
        instead: "remove the tag".to_owned(),
    }
}

fn anchored(place: Place) -> Fault {
    Fault {
        place,
        rule: "anchor",
        what: "anchors (&) and aliases (*) are not accepted".to_owned(),
        why: "aliases can multiply a small file into gigabytes, and hide what a line means".to_owned(),
        instead: "write the value out where it is used; text that begins with '*' or '&' goes in quotes".to_owned(),
    }
}

/// Returns the bytes a location covers. Some faults only carry a position in characters.
fn place(location: Location, text: &str) -> Place {
    let span = location.span();
    let clamp = |at: u64| usize::try_from(at).unwrap_or(usize::MAX).min(text.len());
    if let (Some(start), Some(length)) = (span.byte_offset(), span.byte_len()) {
        let (start, end) = (clamp(start), clamp(start.saturating_add(length)));
        if text.is_char_boundary(start) && text.is_char_boundary(end) {
            return start..end;
        }
    }
    let start = line_start(text, usize::try_from(location.line()).unwrap_or(usize::MAX));
    let column = usize::try_from(location.column()).unwrap_or(usize::MAX).saturating_sub(1);
    let rest = text.get(start..).unwrap_or_default();
    let line = rest.lines().next().unwrap_or_default();
    let (at, length) =
        line.char_indices().nth(column).map_or((line.len(), 0), |(at, character)| (at, character.len_utf8()));
    start + at..start + at + length
}

/// Returns the byte at which a line (counted from 1) starts.
fn line_start(text: &str, line: usize) -> usize {
    match line {
        0 | 1 => 0,
        _ => text.match_indices('\n').nth(line - 2).map_or(text.len(), |(at, _)| at + 1),
    }
}

fn fault(error: &serde_saphyr::Error, text: &str) -> Fault {
    use serde_saphyr::Error;
    use serde_saphyr::budget::BudgetBreach;
    let place = error.location().map_or(0..0, |location| place(location, text));
    let (rule, what, why, instead) = match error {
        Error::Budget { breach, .. } => match breach {
            BudgetBreach::Documents { .. } => (
                "second-document",
                "a second document begins here".to_owned(),
                "a reader that stops at '---' would see something other than what was signed",
                "keep one document per file: remove '---' and what follows it".to_owned(),
            ),
            BudgetBreach::Anchors { .. } | BudgetBreach::Aliases { .. } => return anchored(place),
            BudgetBreach::Depth { .. } => (
                "too-deep",
                format!("more than {MOST_DEPTH} levels of nesting"),
                "a manifest has no more than five; deeper nesting is a parser bomb",
                "remove the nesting".to_owned(),
            ),
            _ => (
                "too-large",
                format!("more than {MOST_NODES} keys and values"),
                "a manifest with 1,000 workers has about 15,000; more may be a parser bomb",
                "remove what does not belong here".to_owned(),
            ),
        },
        Error::UnknownAnchor { .. } => return anchored(place),
        // `!!null` before a value.
        Error::UnexpectedValueForUnit { .. } => return tagged(place),
        Error::MergeKeyNotAllowed { .. } => (
            "merge-key",
            "the merge key '<<' is not accepted".to_owned(),
            "it hides what a line means",
            "write the keys out where they belong".to_owned(),
        ),
        _ => {
            let said = error.without_snippet().to_string();
            // The library reads some tags itself, and finds the value unfit for them.
            if ["unsupported tag", "invalid !!", "cannot deserialize tagged"].iter().any(|it| said.starts_with(it)) {
                return tagged(place);
            }
            if let Some(stray) = text::stray(text, &place) {
                return stray;
            }
            ("syntax", syntax(error), "the file cannot be read as YAML", syntax_advice(text, &place))
        }
    };
    Fault { place, rule, what, why: why.to_owned(), instead }
}

/// Returns the parser's words without its own ` at line 1, column 2`.
fn syntax(error: &serde_saphyr::Error) -> String {
    let text = error.without_snippet().to_string();
    text.rsplit_once(" at line ").map_or(text.clone(), |(what, _)| what.to_owned())
}

/// Returns what usually causes a syntax fault at this place.
fn syntax_advice(text: &str, place: &Place) -> String {
    let start = text.get(..place.start).and_then(|before| before.rfind('\n')).map_or(0, |at| at + 1);
    let line = text.get(start..).and_then(|rest| rest.lines().next()).unwrap_or_default();
    let indentation: String = line.chars().take_while(|character| character.is_whitespace()).collect();
    if indentation.contains('\t') {
        "indent with spaces, not with tabs".to_owned()
    } else if line.matches(": ").count() > 1 || line.contains(":\"") || line.contains(":'") {
        "one 'key: value' per line, with a space after the colon; text that contains ': ' goes in quotes".to_owned()
    } else {
        "check the indentation, and that brackets and quotes are closed, on this line and the one before".to_owned()
    }
}

impl<'de> Deserialize<'de> for Loose {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_any(LooseVisitor)
    }
}

struct LooseVisitor;

impl<'de> Visitor<'de> for LooseVisitor {
    type Value = Loose;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("any value")
    }

    fn visit_unit<E>(self) -> Result<Loose, E> {
        Ok(Loose::Null)
    }

    fn visit_none<E>(self) -> Result<Loose, E> {
        Ok(Loose::Null)
    }

    fn visit_bool<E>(self, value: bool) -> Result<Loose, E> {
        Ok(Loose::Bool(value))
    }

    fn visit_i64<E>(self, _: i64) -> Result<Loose, E> {
        Ok(Loose::Number)
    }

    fn visit_u64<E>(self, _: u64) -> Result<Loose, E> {
        Ok(Loose::Number)
    }

    fn visit_i128<E>(self, _: i128) -> Result<Loose, E> {
        Ok(Loose::Number)
    }

    fn visit_u128<E>(self, _: u128) -> Result<Loose, E> {
        Ok(Loose::Number)
    }

    fn visit_f64<E>(self, _: f64) -> Result<Loose, E> {
        Ok(Loose::Number)
    }

    fn visit_str<E>(self, text: &str) -> Result<Loose, E> {
        Ok(Loose::Text(text.to_owned()))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut access: A) -> Result<Loose, A::Error> {
        let mut items = Vec::new();
        while let Some(item) = access.next_element()? {
            items.push(item);
        }
        Ok(Loose::Sequence(items))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut access: A) -> Result<Loose, A::Error> {
        let mut entries = Vec::new();
        while let Some(entry) = access.next_entry()? {
            entries.push(entry);
        }
        Ok(Loose::Mapping(entries))
    }
}

#[cfg(test)]
mod tests;
