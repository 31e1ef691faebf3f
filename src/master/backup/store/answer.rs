//! The reasons for which an S3 server refuses a request.

use quorate_base::sanitize;
use serde::Deserialize;

#[derive(Debug, Default, Deserialize)]
#[serde(rename_all = "PascalCase", default)]
struct Complaint {
    code: String,
    message: String,
}

/// The refusal of a request.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Refusal {
    /// No such object.
    Missing,
    /// The server's clock and this host's are too far apart.
    Clocks,
    /// No room, or no more than someone allows.
    Full,
    /// The key does not open the bucket.
    Denied(String),
    /// The server is not able to now.
    Unable(String),
    /// Anything else.
    Other(String),
}

/// Returns why a request was refused, from the status and the document that came with it.
pub fn refusal(status: u16, body: &[u8]) -> Refusal {
    let Complaint { code, message } = quick_xml::de::from_str(&String::from_utf8_lossy(body)).unwrap_or_default();
    let said = match code.as_str() {
        "" => format!("status {status}"),
        _ => sanitize::line(&format!("{code}: {message}")),
    };
    // Servers other than Amazon's have codes of their own for a full disk and a quota.
    let full = ["QuotaExceeded", "StorageFull", "InsufficientStorage", "InsufficientCapacity"];
    match code.as_str() {
        "NoSuchKey" | "NoSuchUpload" => Refusal::Missing,
        "RequestTimeTooSkewed" | "RequestExpired" => Refusal::Clocks,
        code if full.iter().any(|part| code.contains(part)) => Refusal::Full,
        _ if status == 507 => Refusal::Full,
        // 'UserNotFound' is that of versitygw, with another status.
        code if [401, 403].contains(&status) || code.contains("UserNotFound") => Refusal::Denied(said),
        // These come with status 200, 400 or 409 as well.
        "InternalError" | "SlowDown" | "ServiceUnavailable" | "RequestTimeout" | "OperationAborted" | "BadDigest" => {
            Refusal::Unable(said)
        }
        _ if matches!(status, 408 | 429 | 500 | 502..) => Refusal::Unable(said),
        _ => Refusal::Other(said),
    }
}

/// Returns whether completing an upload failed. S3 sends status 200 before it knows the result.
pub fn is_late_refusal(body: &[u8]) -> bool {
    str::from_utf8(body).is_ok_and(|text| text.contains("<Error>"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_refusal_is_told_by_its_code_and_then_by_its_status() {
        let said = |code: &str| format!("<Error><Code>{code}</Code><Message>why\n</Message></Error>").into_bytes();
        let rows = [
            (404, said("NoSuchKey"), Refusal::Missing),
            (403, said("RequestTimeTooSkewed"), Refusal::Clocks),
            (403, said("QuotaExceeded"), Refusal::Full),
            (400, b"<Error><Code>QuotaExceeded</Code><Key>\xe4</Key></Error>".to_vec(), Refusal::Full),
            (507, said("XMinioStorageFull"), Refusal::Full),
            (507, Vec::new(), Refusal::Full),
            (403, said("InvalidAccessKeyId"), Refusal::Denied("InvalidAccessKeyId: why ".into())),
            (503, b"<html>".to_vec(), Refusal::Unable("status 503".into())),
            (404, said("NoSuchBucket"), Refusal::Other("NoSuchBucket: why ".into())),
        ];
        for (status, body, expected) in rows {
            let found = refusal(status, &body);
            // How a line break of others is shown is for 'foreign' to say.
            let same = match (&found, &expected) {
                (Refusal::Denied(found), Refusal::Denied(expected))
                | (Refusal::Other(found), Refusal::Other(expected)) => found.starts_with(expected.trim_end()),
                _ => found == expected,
            };
            assert!(same, "{found:?}, not {expected:?}");
        }
    }
}
