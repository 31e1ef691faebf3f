//! The signature of a request to an S3 server (AWS Signature Version 4, in the Authorization header), and the key that
//! makes it.

use crate::ident::Digest;
use hmac::{Hmac, Mac};
use jiff::Timestamp;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use sha2::Sha256;
use std::fmt::{self, Write};

/// Everything but what a URL may hold as it is.
const QUOTED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'-').remove(b'.').remove(b'_').remove(b'~');
const SERVICE: &str = "s3";

/// An access key of an object store.
#[derive(Clone, PartialEq, Eq)]
pub struct AccessKey {
    /// Its name, which is no secret.
    pub id: String,
    pub(super) secret: String,
    pub(super) session: Option<String>,
}

impl fmt::Debug for AccessKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("AccessKey").field("id", &self.id).finish_non_exhaustive()
    }
}

impl AccessKey {
    /// Reads the default profile of a file such as ~/.aws/credentials.
    ///
    /// # Errors
    /// The cause, without any value of the file.
    pub fn parse(text: &str) -> Result<Self, String> {
        super::credentials::read(text, None)
    }
}

/// The parts of a request that are signed.
#[derive(Debug)]
pub struct Request<'a> {
    /// GET, PUT, POST or DELETE.
    pub method: &'a str,
    /// Host, and port where it is not the one of https.
    pub host: &'a str,
    /// The path, of characters that need no quoting.
    pub path: &'a str,
    /// Names and values behind the '?'.
    pub query: &'a [(&'a str, &'a str)],
    /// Headers beside host, time and digest: names in small letters.
    pub headers: &'a [(&'a str, &'a str)],
    /// SHA-256 of the body.
    pub body: Digest,
}

impl Request<'_> {
    /// Returns path and query as they are sent.
    pub fn target(&self) -> String {
        match self.query {
            [] => self.path.to_owned(),
            _ => format!("{}?{}", self.path, self.quoted_query()),
        }
    }

    fn quoted_query(&self) -> String {
        let quote = |text: &str| utf8_percent_encode(text, QUOTED).to_string();
        let mut pairs: Vec<String> =
            self.query.iter().map(|(name, value)| format!("{}={}", quote(name), quote(value))).collect();
        pairs.sort();
        pairs.join("&")
    }

    /// Returns all headers that `key` adds to those that the request names, its signature among them, as of `now`.
    pub fn signed(&self, key: &AccessKey, region: &str, now: Timestamp) -> Vec<(String, String)> {
        let (day, time) = (now.strftime("%Y%m%d").to_string(), now.strftime("%Y%m%dT%H%M%SZ").to_string());
        let mut headers: Vec<(String, String)> = vec![
            ("host".into(), self.host.into()),
            ("x-amz-content-sha256".into(), self.body.to_string()),
            ("x-amz-date".into(), time.clone()),
        ];
        headers.extend(key.session.iter().map(|token| ("x-amz-security-token".into(), token.clone())));
        headers.extend(self.headers.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())));
        headers.sort();
        let names = headers.iter().map(|(name, _)| name.as_str()).collect::<Vec<_>>().join(";");
        let mut canonical = format!("{}\n{}\n{}\n", self.method, self.path, self.quoted_query());
        for (name, value) in &headers {
            // Writing to a String does not fail.
            let _written = writeln!(canonical, "{name}:{value}");
        }
        let _written = write!(canonical, "\n{names}\n{}", self.body);
        let scope = format!("{day}/{region}/{SERVICE}/aws4_request");
        let text = format!("AWS4-HMAC-SHA256\n{time}\n{scope}\n{}", Digest::of(canonical.as_bytes()));
        let mut derived = format!("AWS4{}", key.secret).into_bytes();
        for part in [&day, region, SERVICE, "aws4_request", &text] {
            derived = authenticated(&derived, part);
        }
        let signature = derived.iter().fold(String::new(), |text, byte| text + &format!("{byte:02x}"));
        let credential = format!("{}/{scope}", key.id);
        let value = format!("AWS4-HMAC-SHA256 Credential={credential},SignedHeaders={names},Signature={signature}");
        headers.push(("authorization".into(), value));
        headers
    }
}

#[expect(clippy::expect_used, reason = "HMAC takes a key of any length")]
fn authenticated(key: &[u8], text: &str) -> Vec<u8> {
    let mut mac = Hmac::<Sha256>::new_from_slice(key).expect("a key of any length");
    mac.update(text.as_bytes());
    mac.finalize().into_bytes().to_vec()
}

#[cfg(test)]
mod tests {
    use super::*;

    const FILE: &str = "[default]\naws_access_key_id = AKIAIOSFODNN7EXAMPLE\n\
                        aws_secret_access_key=wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY\n\n\
                        [other]\naws_access_key_id = OTHER\n";

    /// The examples of "Signature Calculations for the Authorization Header" in Amazon's S3 API reference.
    #[test]
    fn the_examples_of_amazon_have_the_signatures_that_amazon_names() {
        type Row = (
            &'static str,
            &'static [(&'static str, &'static str)],
            &'static [(&'static str, &'static str)],
            &'static str,
        );
        let rows: [Row; 3] = [
            (
                "/test.txt",
                &[],
                &[("range", "bytes=0-9")],
                "f0e8bdb87c964420e857bd35b5d6ed310bd44f0170aba48dd91039c6036bdb41",
            ),
            ("/", &[("lifecycle", "")], &[], "fea454ca298b7da1c68078a5d1bdbfbbe0d65c699e0f91ac7a200a0136783543"),
            (
                "/",
                &[("prefix", "J"), ("max-keys", "2")],
                &[],
                "34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7",
            ),
        ];
        let key = AccessKey::parse(FILE).unwrap();
        let now = "2013-05-24T00:00:00Z".parse().unwrap();
        for (path, query, headers, signature) in rows {
            let host = "examplebucket.s3.amazonaws.com";
            let request = Request { method: "GET", host, path, query, headers, body: Digest::of(b"") };
            let signed = request.signed(&key, "us-east-1", now);
            let (_, value) = signed.last().unwrap();
            assert!(value.ends_with(&format!("Signature={signature}")), "{path}: {value}");
        }
    }
}
