//! The place of a service that signs certificates.

use crate::yaml::read::Scalar;
use serde_json::{Value as Json, json};

/// A URL below which an EST service (RFC 7030) answers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceUrl(pub String);

impl Scalar for ServiceUrl {
    const WHAT: &'static str = "the URL of an EST service";
    const EXAMPLE: &'static str = "https://est.example.net/.well-known/est";
    const NOTE: &'static str = ", with the label of the CA behind it where the service has several";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = text.trim_end_matches('/');
        let rest = text.strip_prefix("https://").ok_or("it has to begin with 'https://'")?;
        let (host, path) = rest.split_once('/').unwrap_or((rest, ""));
        let is_plain = text.bytes().all(|byte| byte.is_ascii_graphic()) && !text.contains(['@', '?', '#']);
        match is_plain && !host.is_empty() && path.starts_with(".well-known/est") {
            true => Ok(Self(text.to_owned())),
            false => {
                Err("it is 'https://', a host, '/.well-known/est', and a label of letters behind another '/' where \
                          there is one"
                    .to_owned())
            }
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^https://[!-\"$->A-~]+/\\.well-known/est(/[!-\"$-.0->A-~]+)*/*$" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_service_answers_below_the_path_that_est_gives_it() {
        for good in ["https://est.example.net/.well-known/est", "https://[fd00::1]:8443/.well-known/est/etcd"] {
            assert_eq!(ServiceUrl::from_text(good), Ok(ServiceUrl(good.into())));
        }
        for bad in [
            "http://est.example.net/.well-known/est",
            "https://est.example.net",
            "https://est.example.net/est",
            "https:///.well-known/est",
            "https://me:secret@est.example.net/.well-known/est",
            "https://est.example.net/.well-known/est?label=etcd",
            "https://est.example.net/.well-known/est etcd",
        ] {
            assert!(ServiceUrl::from_text(bad).is_err(), "{bad}");
        }
    }
}
