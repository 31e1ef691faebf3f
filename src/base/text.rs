//! Decodes the files that people save: UTF-8, or UTF-16 with a byte order mark. Signed bytes do not pass through here.

use std::borrow::Cow;

/// Returns the text without its byte order mark; none if the bytes are in another encoding.
pub fn exact(bytes: &[u8]) -> Option<Cow<'_, str>> {
    let (text, _, has_errors) = encoding_rs::UTF_8.decode(bytes);
    (!has_errors).then_some(text)
}

/// Does the same, but replaces what it cannot decode. This suits keys and lists, whose comments may be in any encoding.
/// They are often joined from several files, so every byte order mark goes.
pub fn lossy(bytes: &[u8]) -> String {
    encoding_rs::UTF_8.decode(bytes).0.replace('\u{feff}', "")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_from_windows_gives_the_same_text() {
        let units = || "\u{feff}Zürich\n".encode_utf16();
        let (little, big): (Vec<_>, Vec<_>) =
            (units().flat_map(u16::to_le_bytes).collect(), units().flat_map(u16::to_be_bytes).collect());
        for bytes in ["Zürich\n".as_bytes(), "\u{feff}Zürich\n".as_bytes(), &little, &big] {
            assert_eq!(exact(bytes).as_deref(), Some("Zürich\n"));
        }
        assert_eq!(lossy("\u{feff}a\n\u{feff}b".as_bytes()), "a\nb");
        assert_eq!((exact(b"Z\xfcrich"), lossy(b"Z\xfcrich")), (None, "Z\u{fffd}rich".into()));
    }
}
