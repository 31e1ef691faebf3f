//! The values that a manifest writes as one piece of text: how each is read, and what its mistakes are called.

mod address;
mod backup;
mod host;
mod image;
mod service;
mod size;
mod store;
mod target;

pub use address::Cidr;
pub use backup::{Period, Recipient, StorePath};
pub use host::{HostName, SystemUuid, UserName};
pub use image::ImagePlace;
pub use service::ServiceUrl;
pub use size::{Keeping, Percent, Size};
pub use store::{BucketName, Endpoint, ObjectPrefix, Region};
pub use target::{HttpUrl, HttpsUrl, Socket};

use super::document::{ApiVersion, Day, Kind, Phase};
use super::role::MasterRole;
use super::{ApiService, Discards, Environment, Transport, VrrpChecksum, VrrpVersion};
use crate::trust::moment;
use crate::yaml::read::{Scalar, any_case};
use jiff::civil::Weekday;
use quorate_base::ident::{ClusterId, ClusterName, Digest, IdentError, LinkLabel, MachineId, NodeName};
use quorate_base::version::ImageVersion;
use serde_json::{Value as Json, json};
use std::fmt;
use std::time::Duration;

/// Implements [`Scalar`] for a validated type of `ident`.
macro_rules! ident_scalar {
    ($($name:ty: $what:literal, $example:literal $note:literal, $pattern:literal $(, $clean:path)?;)+) => {
        $(impl Scalar for $name {
            const WHAT: &'static str = $what;
            const EXAMPLE: &'static str = $example;
            const NOTE: &'static str = $note;

            fn from_text(text: &str) -> Result<Self, String> {
                $(let text = $clean(text);)?
                text.parse().map_err(|error: IdentError| format!("{} is {}", $what, error.rule))
            }

            fn schema() -> Json {
                json!({ "type": "string", "pattern": $pattern })
            }
        })+
    };
}

ident_scalar! {
    NodeName: "a node name", "m1" "",
        "^(?=.{1,63}$)[a-z0-9]([a-z0-9-]*[a-z0-9])?([.][a-z0-9]([a-z0-9-]*[a-z0-9])?)*$";
    ClusterName: "a cluster name", "prod-east" "", "^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$";
    LinkLabel: "an interface label", "eth0" "", "^[!-.0-~]{1,127}$";
    ClusterId: "a cluster id", "3f0c6a52-5d0e-4b8e-9a3f-6f2f7a1d9c10" " that is unique: 'uuidgen' generates one",
        "^[0-9A-Fa-f]{8}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{4}-[0-9A-Fa-f]{12}$", str::to_ascii_lowercase;
    MachineId: "a machine id", "0b7e5ac0ffee40d1a1b2c3d4e5f60718" ", as /etc/machine-id has it", "^[0-9A-Fa-f]{32}$",
        str::to_ascii_lowercase;
    Digest: "a SHA-256 digest",
        "9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08" ", as 'sha256sum' prints it",
        "^(sha256:|SHA256:)?([0-9A-Fa-f]{2}:?){32}$", digest_digits;
}

/// Returns the digits of a digest as sha256sum, openssl or a container registry prints it.
fn digest_digits(text: &str) -> String {
    let text = text.to_ascii_lowercase();
    text.strip_prefix("sha256:").unwrap_or(&text).replace(':', "")
}

/// Implements [`Scalar`] for a type that is one of some words.
macro_rules! word_scalar {
    ($($name:ty: $what:literal, $($word:literal $(| $also:literal)* => $value:expr),+ $(, else $remedy:literal)?;)+) => {
        $(impl Scalar for $name {
            const WHAT: &'static str = $what;
            const EXAMPLE: &'static str = [$($word),+][0];

            fn from_text(text: &str) -> Result<Self, String> {
                $(if [$word $(, $also)*].iter().any(|word| word.eq_ignore_ascii_case(text)) {
                    return Ok($value);
                })+
                Err(String::new())
            }

            fn schema() -> Json {
                json!({ "type": "string", "pattern": any_case(&[$($word $(, $also)*),+]) })
            }

            fn words() -> &'static [&'static str] {
                &[$($word),+]
            }

            $(fn remedy() -> Option<&'static str> {
                Some($remedy)
            })?
        })+
    };
}

word_scalar! {
    ApiVersion: "a known version", "quorate/v1" => ApiVersion;
    Kind: "a known kind", "ClusterManifest" => Kind;
    Environment: "an environment", "production" => Environment::Production, "test" => Environment::Test;
    ApiService: "a choice of endpoints", "masters" => ApiService::Masters, "vip" => ApiService::Vip;
    Discards: "a kind of data", "newer-data" => Discards::NewerData, "live-cluster" => Discards::LiveCluster;
    MasterRole: "a role", "server" => MasterRole::Server, "arbiter" => MasterRole::Arbiter;
    Transport: "a transport", "multicast" => Transport::Multicast, "unicast" => Transport::Unicast;
    VrrpVersion: "a version of VRRP", "v3" | "3" => VrrpVersion::V3, "v2" | "2" => VrrpVersion::V2;
    VrrpChecksum: "a form of checksum", "message-only" => VrrpChecksum::MessageOnly,
        "pseudo-header" => VrrpChecksum::PseudoHeader;
    Day: "a day of the week", "mon" | "monday" => Day(Weekday::Monday), "tue" | "tuesday" => Day(Weekday::Tuesday),
        "wed" | "wednesday" => Day(Weekday::Wednesday), "thu" | "thursday" => Day(Weekday::Thursday),
        "fri" | "friday" => Day(Weekday::Friday),
        "sat" | "saturday" => Day(Weekday::Saturday), "sun" | "sunday" => Day(Weekday::Sunday);
    Phase: "a phase", "genesis" => Phase, else "for a cluster that exists write 'formed: { clusterId: … }' in place of \
        'phase'; 'quorate status' on a master shows its etcd cluster id ('genesis' is for a cluster that does not exist yet)";
}

impl Scalar for ImageVersion {
    const WHAT: &'static str = "an image version";
    const EXAMPLE: &'static str = "20261122.1";
    const NOTE: &'static str = ", in quotes";

    fn from_text(text: &str) -> Result<Self, String> {
        ImageVersion::parse(text).ok_or_else(|| {
            "it is made of letters, digits and '._~^+-', as IMAGE_VERSION in /etc/os-release has it".to_owned()
        })
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^[A-Za-z0-9._~^+-]{1,128}$" })
    }
}

impl Scalar for jiff::Timestamp {
    const WHAT: &'static str = "a point in time";
    const EXAMPLE: &'static str = "2026-11-22T20:00:00Z";

    fn from_text(text: &str) -> Result<Self, String> {
        moment::written(text).ok_or_else(|| moment::fault(text).to_owned())
    }

    fn schema() -> Json {
        json!({ "type": "string", "format": "date-time" })
    }
}

/// A duration in whole milliseconds, written with its unit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Milliseconds(pub u64);

impl Milliseconds {
    /// Returns it as a duration.
    pub fn duration(self) -> Duration {
        Duration::from_millis(self.0)
    }
}

/// In the largest unit that says it in a whole number.
impl fmt::Display for Milliseconds {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            ms if ms > 0 && ms % 60_000 == 0 => write!(f, "{}min", ms / 60_000),
            ms if ms > 0 && ms % 1000 == 0 => write!(f, "{}s", ms / 1000),
            ms => write!(f, "{ms}ms"),
        }
    }
}

impl Scalar for Milliseconds {
    const WHAT: &'static str = "a duration";
    const EXAMPLE: &'static str = "100ms";
    const NOTE: &'static str = " or 1s";

    fn from_text(text: &str) -> Result<Self, String> {
        if text == "0" {
            return Ok(Milliseconds(0));
        }
        let (mut rest, mut total) = (text, 0_u64);
        loop {
            let (amount, unit, after) = size::split_amount(rest);
            let unit = match unit {
                "ms" => 1,
                "s" | "sec" => 1000,
                "m" | "min" => 60_000,
                "h" => 3_600_000,
                "d" => 86_400_000,
                "" if !amount.is_empty() => return Err("the number needs a unit".to_owned()),
                _ => return Err("it is a positive number with the unit ms, s, m, h or d".to_owned()),
            };
            let (part, exact) = size::scaled(amount, unit).ok_or("its number is malformed or too large")?;
            if !exact {
                return Err("it is not a whole number of milliseconds".to_owned());
            }
            total = total.checked_add(part).ok_or("it is too long to wait")?;
            if after.is_empty() {
                return Ok(Milliseconds(total));
            }
            rest = after;
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": format!("^({DURATION})$") })
    }
}

/// A duration as Go and Kubernetes write it, with the units that systemd adds.
const DURATION: &str = "0|([+]?([0-9]+([.][0-9]*)?|[.][0-9]+) *(ms|s|sec|m|min|h|d) *)+";

/// A time of day, in minutes since midnight.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct TimeOfDay(pub u16);

impl Scalar for TimeOfDay {
    const WHAT: &'static str = "a time of day";
    const EXAMPLE: &'static str = "01:00";
    const NOTE: &'static str = ", in quotes";

    fn from_text(text: &str) -> Result<Self, String> {
        let two = |digits: &str| {
            let fit = digits.len() == 2 && digits.bytes().all(|digit| digit.is_ascii_digit());
            fit.then(|| digits.parse::<u16>().ok()).flatten()
        };
        let read = match text.split(':').collect::<Vec<_>>()[..] {
            [hours, minutes] | [hours, minutes, "00"] if !hours.is_empty() => {
                two(&format!("{hours:0>2}")).zip(two(minutes))
            }
            _ => None,
        };
        match read {
            Some((hours @ 0..24, minutes @ 0..60)) => Ok(TimeOfDay(hours * 60 + minutes)),
            _ => Err("it is two digits of hours, ':' and two of minutes, 00:00 to 23:59".to_owned()),
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^([01]?[0-9]|2[0-3]):[0-5][0-9](:00)?$" })
    }
}

/// An etcd cluster id.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HexId(pub u64);

impl Scalar for HexId {
    const WHAT: &'static str = "an etcd cluster id";
    const EXAMPLE: &'static str = "cdf818194e3a8c32";
    const NOTE: &'static str = ", in quotes";

    fn from_text(text: &str) -> Result<Self, String> {
        let text = text.strip_prefix("0x").unwrap_or(text);
        let is_hex = text.bytes().all(|digit| digit.is_ascii_hexdigit());
        // etcd prints it without leading zeros.
        match u64::from_str_radix(text, 16) {
            Ok(id) if id != 0 && is_hex && text.len() <= 16 => Ok(HexId(id)),
            _ => Err("it has up to 16 hexadecimal digits".to_owned()),
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^(0x)?[0-9A-Fa-f]{1,16}$" })
    }
}

/// The SHA-256 fingerprint of a certificate.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Fingerprint(pub Digest);

impl Scalar for Fingerprint {
    const WHAT: &'static str = "a CA fingerprint";
    const EXAMPLE: &'static str = "sha256:9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08";
    const NOTE: &'static str = ", as 'quorate pki init' prints it";

    fn from_text(text: &str) -> Result<Self, String> {
        Digest::from_text(text).map(Fingerprint).map_err(|_| "after 'sha256:' it has 64 hexadecimal digits".to_owned())
    }

    fn schema() -> Json {
        <Digest as Scalar>::schema()
    }
}

#[cfg(test)]
mod tests;
