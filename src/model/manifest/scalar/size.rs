//! Amounts of memory and time that are written with units of their own.

use super::{DURATION, Milliseconds};
use crate::yaml::read::{Scalar, number};
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use std::fmt;
use std::time::Duration;

/// Splits `1.5h30m` into `1.5`, `h` and `30m`.
pub(super) fn split_amount(text: &str) -> (&str, &str, &str) {
    let text = text.strip_prefix('+').unwrap_or(text);
    let (amount, rest) = text.split_at(text.find(|it: char| !it.is_ascii_digit() && it != '.').unwrap_or(text.len()));
    let rest = rest.trim_start_matches(' ');
    let (unit, rest) = rest.split_at(rest.find(|it: char| !it.is_ascii_alphabetic()).unwrap_or(rest.len()));
    (amount, unit, rest.trim_start_matches(' '))
}

/// Returns a decimal `amount` times `unit`, rounded up, and whether that is exact.
pub(super) fn scaled(amount: &str, unit: u64) -> Option<(u64, bool)> {
    let (whole, fraction) = amount.split_once('.').unwrap_or((amount, ""));
    let product = format!("{whole}{fraction}").parse::<u128>().ok()?.checked_mul(unit.into())?;
    let divisor = 10_u128.checked_pow(fraction.len().try_into().ok()?)?;
    Some((product.div_ceil(divisor).try_into().ok()?, product.is_multiple_of(divisor)))
}

/// A number of bytes, written as a Kubernetes quantity or in KiB, MiB or GiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Size(pub u64);

/// In the largest unit that says it in a whole number.
impl fmt::Display for Size {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = [("GiB", 1 << 30), ("MiB", 1 << 20), ("KiB", 1 << 10)];
        match unit.iter().find(|(_, bytes)| self.0 > 0 && self.0.is_multiple_of(*bytes)) {
            Some((name, bytes)) => write!(f, "{}{name}", self.0 / bytes),
            None => write!(f, "{} bytes", self.0),
        }
    }
}

impl Scalar for Size {
    const WHAT: &'static str = "a size";
    const EXAMPLE: &'static str = "8GiB";
    const NOTE: &'static str = " or 512MiB";

    fn from_text(text: &str) -> Result<Self, String> {
        let (amount, unit, rest) = split_amount(text);
        let unit = match (unit, rest) {
            ("" | "B", "") => 1,
            ("Ki" | "KiB", "") => 1 << 10,
            ("Mi" | "MiB", "") => 1 << 20,
            ("Gi" | "GiB", "") => 1 << 30,
            ("Ti" | "TiB", "") => 1 << 40,
            ("k", "") => 1_000,
            ("M", "") => 1_000_000,
            ("G", "") => 1_000_000_000,
            ("T", "") => 1_000_000_000_000,
            ("e" | "E", power) => {
                power.parse().ok().and_then(|power| 10_u64.checked_pow(power)).ok_or("its exponent is 0 to 19")?
            }
            ("kB" | "KB" | "MB" | "GB" | "TB", "") => {
                return Err(format!("'{unit}' is a power of 1000 in some programs and of 1024 in others"));
            }
            _ => return Err("its unit is Ki, Mi or Gi (powers of 1024), or k, M or G (powers of 1000)".to_owned()),
        };
        Ok(Size(scaled(amount, unit).ok_or("its number is malformed or too large")?.0))
    }

    fn schema() -> Json {
        let pattern = "^[+]?([0-9]+([.][0-9]*)?|[.][0-9]+) *([KMGT]iB?|[BkMGT]|[eE][+]?[01]?[0-9])?$";
        json!({ "type": ["string", "number"], "minimum": 0, "maximum": u64::MAX, "pattern": pattern })
    }
}

/// A share of a whole, in percent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Percent(pub u64);

impl fmt::Display for Percent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}%", self.0)
    }
}

impl Scalar for Percent {
    const WHAT: &'static str = "a share";
    const EXAMPLE: &'static str = "45%";

    fn from_text(text: &str) -> Result<Self, String> {
        let digits = text.strip_suffix('%').ok_or_else(|| "a share ends in '%'".to_owned())?;
        let share = number(digits.trim_end_matches(' ')).filter(|share| *share <= 100);
        share.map(Percent).ok_or_else(|| "it is a whole number of percent, 0% to 100%".to_owned())
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^[+]?0*([0-9]{1,2}|100) *%$" })
    }
}

/// For how long the past is kept, or `off`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum Keeping {
    /// It is not given up.
    Off,
    /// History older than this goes.
    For(Duration),
}

impl fmt::Display for Keeping {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Keeping::Off => f.write_str("off"),
            Keeping::For(time) if time.as_secs() > 0 && time.as_secs().is_multiple_of(3600) => {
                write!(f, "{}h", time.as_secs() / 3600)
            }
            Keeping::For(time) => Milliseconds(u64::try_from(time.as_millis()).unwrap_or(u64::MAX)).fmt(f),
        }
    }
}

impl Scalar for Keeping {
    const WHAT: &'static str = "'off' or a time";
    const EXAMPLE: &'static str = "1h";
    const NOTE: &'static str = ", 30min, or off";

    fn from_text(text: &str) -> Result<Self, String> {
        if text.eq_ignore_ascii_case("off") {
            return Ok(Keeping::Off);
        }
        Ok(Keeping::For(Milliseconds::from_text(text)?.duration()))
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": format!("^([Oo][Ff][Ff]|{DURATION})$") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_size_is_read_in_units_of_1024_and_shown_as_it_is_written() {
        for (text, bytes) in [("1536KiB", 1_572_864), ("512MiB", 536_870_912), ("8GiB", 8_589_934_592)] {
            let size = Size::from_text(text).unwrap();
            assert_eq!((size.0, size.to_string().as_str()), (bytes, text));
        }
        assert_eq!(Size::from_text("2048MiB").unwrap().to_string(), "2GiB");
        for text in ["8GB", "8m", "-1GiB", "1.5.1GiB", "GiB", "99999999999999GiB", ""] {
            assert!(Size::from_text(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_share_ends_in_a_percent_sign() {
        for text in ["0%", "45%", "100%"] {
            assert_eq!(Percent::from_text(text).unwrap().to_string(), text);
        }
        for text in ["45", "0.45", "101%", "-1%", "%", ""] {
            assert!(Percent::from_text(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_time_to_keep_is_off_or_has_a_unit() {
        for text in ["off", "1h", "30min", "36h", "90s"] {
            assert_eq!(Keeping::from_text(text).unwrap().to_string(), text);
        }
        for text in ["", "on", "1", "h", "-1h", "1M", "99999999999999999999h"] {
            assert!(Keeping::from_text(text).is_err(), "{text}");
        }
    }
}
