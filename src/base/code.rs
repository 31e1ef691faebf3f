//! Stable codes for blocked items, findings and warnings. Programs decide by the code, so the text may change.

mod table;

pub use table::{Code, RULE_REMEDY, RULES};

use crate::plan::{Blocked, Hold, Part};
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use std::fmt;

impl Code {
    /// Returns the code with this name.
    pub fn named(name: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|code| code.name() == name)
    }

    /// Returns a blocked item of this code's part. For a code without a part, the caller overrides that field.
    pub fn blocked(self, hold: Hold, what: &str, why: impl Into<String>, unblock: impl Into<String>) -> Blocked {
        let part = self.part().unwrap_or(Part::Manifest);
        Blocked { part, hold, what: what.into(), why: why.into(), unblock: unblock.into(), code: self }
    }

    /// Returns a blocked item that ends without help.
    pub fn waiting(self, what: &str, why: impl Into<String>, until: impl Into<String>) -> Blocked {
        self.blocked(Hold::Waiting, what, why, until)
    }

    /// Returns a blocked item that needs a change to the manifest or the host.
    pub fn refused(self, what: &str, why: impl Into<String>, remedy: impl Into<String>) -> Blocked {
        self.blocked(Hold::Refused, what, why, remedy)
    }
}

impl fmt::Display for Code {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.name())
    }
}

impl Serialize for Code {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.serialize_str(self.name())
    }
}

impl<'de> Deserialize<'de> for Code {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::named(&String::deserialize(deserializer)?).unwrap_or_default())
    }
}
