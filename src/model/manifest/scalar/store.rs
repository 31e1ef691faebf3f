//! The words of a bucket in `spec.backup.to.s3`.

use crate::yaml::read::Scalar;
use serde_json::{Value as Json, json};
use std::net::Ipv6Addr;

/// The address of an S3 server: `https://`, host, and a port where it is not 443.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Endpoint(pub String);

impl Scalar for Endpoint {
    const WHAT: &'static str = "the address of an S3 server";
    const EXAMPLE: &'static str = "https://s3.example.net";
    const NOTE: &'static str = " or https://192.0.2.9:9000";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = &text.trim_end_matches('/').to_ascii_lowercase();
        let rest = text.strip_prefix("https://").ok_or("it has to begin with 'https://'")?;
        let (host, port) = match rest.rsplit_once(':') {
            Some((host, port)) if !port.ends_with(']') => (host, Some(port)),
            _ => (rest, None),
        };
        let plain = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".-".contains(&byte);
        let known = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(address) => address.parse::<Ipv6Addr>().is_ok(),
            None => host.bytes().all(plain) && host.bytes().next().is_some_and(|first| first.is_ascii_alphanumeric()),
        };
        let numbered =
            port.is_none_or(|port| port.parse::<u16>().is_ok_and(|port| port != 0) && !port.starts_with('+'));
        match known && numbered {
            true => Ok(Endpoint(text.to_owned())),
            false => Err("it is 'https://', a host, and its port where that is not 443; the bucket \
                          stands under 'bucket'"
                .to_owned()),
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^https://([A-Za-z0-9][A-Za-z0-9.-]*|\\[[0-9A-Fa-f:.]+\\])(:[0-9]{1,5})?/*$" })
    }
}

/// The name of a bucket, as S3 allows it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketName(pub String);

impl Scalar for BucketName {
    const WHAT: &'static str = "the name of a bucket";
    const EXAMPLE: &'static str = "etcd-backups";

    fn from_text(text: &str) -> Result<Self, String> {
        let inner = |byte: u8| byte.is_ascii_lowercase() || byte.is_ascii_digit() || b".-".contains(&byte);
        let ends = [text.bytes().next(), text.bytes().last()];
        let whole = ends.iter().flatten().all(|byte| byte.is_ascii_alphanumeric());
        match (3..=63).contains(&text.len()) && text.bytes().all(inner) && whole {
            true => Ok(BucketName(text.to_owned())),
            false => {
                Err("it has 3 to 63 small letters, digits, '-' and '.', and a letter or digit at both ends".into())
            }
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$" })
    }
}

/// The beginning of the names of objects, without '/' at its ends.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ObjectPrefix(pub String);

impl Scalar for ObjectPrefix {
    const WHAT: &'static str = "the beginning of the names of objects";
    const EXAMPLE: &'static str = "site-a/quorate";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = text.trim_end_matches('/');
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
        let part = |part: &str| !part.is_empty() && part.bytes().all(plain) && part != "." && part != "..";
        match text.len() <= 200 && text.split('/').all(part) {
            true => Ok(ObjectPrefix(text.to_owned())),
            false => {
                Err("it has letters, digits, '.', '_' and '-', with single '/' between them and none at its start"
                    .into())
            }
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "maxLength": 200, "pattern": "^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*/*$" })
    }
}

/// The region of an S3 server.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Region(pub String);

impl Scalar for Region {
    const WHAT: &'static str = "a region";
    const EXAMPLE: &'static str = "eu-central-1";

    fn from_text(text: &str) -> Result<Self, String> {
        let plain = |byte: u8| byte.is_ascii_alphanumeric() || b"_-".contains(&byte);
        match (1..=64).contains(&text.len()) && text.bytes().all(plain) {
            true => Ok(Region(text.to_owned())),
            false => Err("it has letters, digits, '_' and '-'".into()),
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^[A-Za-z0-9_-]{1,64}$" })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn holds<S: Scalar>(good: &[&str], bad: &[&str]) {
        for text in good {
            assert!(S::from_text(text).is_ok(), "{text}");
        }
        for text in bad {
            assert!(S::from_text(text).is_err(), "{text}");
        }
    }

    #[test]
    fn an_endpoint_is_a_server_and_nothing_behind_it() {
        holds::<Endpoint>(
            &["https://s3.example.net", "https://192.0.2.9:9000", "https://[2001:db8::1]", "https://[::1]:9000"],
            &[
                "http://s3.example.net",
                "https://",
                "https://s3.example.net/bucket",
                "https://user@host",
                "https://host:0",
                "https://host:70000",
                "https://host:+1",
                "https://[::1",
                "https://.example.net",
            ],
        );
    }

    #[test]
    fn names_in_a_bucket_need_no_quoting_in_a_url() {
        holds::<BucketName>(&["etcd-backups", "a.b", "abc"], &["", "ab", "-ab", "ab-", "Ab3", "a/b", "a_b"]);
        holds::<ObjectPrefix>(&["a", "site-a/quorate", "A_1/b.c"], &["", "/a", "a//b", "a/../b", "a b", "ä"]);
        holds::<Region>(&["us-east-1", "garage"], &["", "eu central", "a/b"]);
    }
}
