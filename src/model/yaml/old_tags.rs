//! Reads the tags that the first releases accepted, and that serde-saphyr no longer applies: `!str` for `!!str`, and so on.

use super::Loose;
use base64ct::{Base64, Encoding as _};

/// Returns `value`, which is `written` in the source, under `tag`. Returns `None` if no release accepted that tag.
pub(super) fn applied(tag: Option<&str>, value: Loose, written: &str) -> Option<Loose> {
    let Some(name) = tag.and_then(|tag| tag.strip_prefix('!')).filter(|name| !name.starts_with('!')) else {
        return Some(value);
    };
    let text = || if let Loose::Text(text) = &value { text.clone() } else { written.to_owned() };
    match name {
        "null" => Some(Loose::Null),
        "str" => Some(Loose::Text(text())),
        "binary" => {
            let bytes = Base64::decode_vec(&text().split_whitespace().collect::<String>()).ok()?;
            String::from_utf8(bytes).ok().map(Loose::Text)
        }
        // `read` takes numbers and booleans in quotes too.
        "" | "int" | "float" | "bool" | "seq" | "map" => Some(value),
        _ => None,
    }
}

/// Turns `!!null`, which the parser refuses before a value, into `!null`. Every other byte keeps its position.
pub(super) fn with_lax_null(text: &str) -> String {
    let mut text = text.to_owned();
    for tag in ["!!null", "!<tag:yaml.org,2002:null>"] {
        for space in [' ', '\t', '\r', '\n'] {
            text = text.replace(&format!("{tag}{space}"), &format!("{:<1$}{space}", "!null", tag.len()));
        }
    }
    text
}
