//! The place that holds the versions of an image.

use crate::yaml::read::Scalar;
use serde_json::{Value as Json, json};
use std::fmt;

/// The place from which a master brings a version of its image.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ImagePlace {
    /// A directory on the master itself.
    Directory(String),
    /// A place on a server.
    Server(String),
}

impl fmt::Display for ImagePlace {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (ImagePlace::Directory(text) | ImagePlace::Server(text)) = self;
        f.write_str(text)
    }
}

impl Scalar for ImagePlace {
    const WHAT: &'static str = "a place for images";
    const EXAMPLE: &'static str = "https://images.example.net/bareos/";
    const NOTE: &'static str = ", or an absolute path such as /srv/images";

    fn from_text(text: &str) -> Result<Self, String> {
        if !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return Err("it has no white space or control characters".to_owned());
        }
        if let Some(rest) = text.strip_prefix("https://") {
            // A user, a query or a fragment would stand between the place and the name of a file.
            return if rest.starts_with('/') || rest.is_empty() || rest.contains(['@', '?', '#']) {
                Err("after 'https://' it has a host and a path, and nothing else".to_owned())
            } else {
                Ok(ImagePlace::Server(text.to_owned()))
            };
        }
        if text.starts_with("http://") {
            return Err("it is not encrypted: whoever is in between would learn which master runs what".to_owned());
        }
        if text.starts_with('/') && !text.split('/').any(|part| part == "..") {
            Ok(ImagePlace::Directory(text.to_owned()))
        } else {
            Err("it is an absolute path without '..', or begins with 'https://'".to_owned())
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^(/[!-~]*|https://[!-\"$-.0->A-~][!-\"$->A-~]*)$" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn images_lie_in_a_directory_or_on_a_server_that_is_asked_in_secret() {
        for good in ["/srv/images", "/mnt/images/", "https://images.example.net/bareos/", "https://[fd00::1]:8443/x"] {
            assert_eq!(ImagePlace::from_text(good).unwrap().to_string(), good);
        }
        for (bad, words) in [
            ("images", "absolute path"),
            ("", "absolute path"),
            ("/srv/../etc", "without '..'"),
            ("http://images.example.net/", "not encrypted"),
            ("https://", "a host and a path"),
            ("https:///x", "a host and a path"),
            ("https://me:secret@images.example.net/", "nothing else"),
            ("https://images.example.net/?v=", "nothing else"),
            ("/srv/my images", "white space"),
        ] {
            assert!(ImagePlace::from_text(bad).unwrap_err().contains(words), "{bad}");
        }
    }
}
