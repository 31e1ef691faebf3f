//! The time that a roll took, from the first restart to the last proof, for whoever plans the next one.
//!
//! Each master adds itself in the transaction by which it gives its turn back: what is remembered was proved.

use crate::reboot_lock::RebootLock;
use jiff::{SignedDuration, Timestamp};
use quorate_base::ident::NodeName;
use quorate_base::version::ImageVersion;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use std::fmt;

/// The restarts for one version, as far as masters are back from them.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Rolled {
    /// The version.
    pub version: ImageVersion,
    /// The masters that restarted for it and proved themselves.
    pub masters: BTreeSet<NodeName>,
    /// The time when the first one took its turn, by its clock.
    pub began: Timestamp,
    /// The time when the last one gave it back, by its clock.
    pub ended: Timestamp,
}

impl Rolled {
    /// Returns what is remembered once the holder of `turn` has proved itself `now`; none where it was away for
    /// something else than an image. A master that restarts for the same version once more begins another roll.
    pub fn after(before: Option<Self>, turn: &RebootLock, now: Timestamp) -> Option<Self> {
        let version = turn.image.clone()?;
        let same = before.filter(|before| before.version == version && !before.masters.contains(&turn.holder));
        let (began, mut masters) = same.map_or((turn.since, BTreeSet::new()), |same| (same.began, same.masters));
        masters.insert(turn.holder.clone());
        Some(Self { version, masters, began, ended: now })
    }

    /// Returns the time between the first restart and the last proof; none by clocks that disagree by more than that.
    fn took(&self) -> SignedDuration {
        SignedDuration::from_secs(self.ended.duration_since(self.began).as_secs().max(0))
    }
}

impl fmt::Display for Rolled {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let masters: Vec<_> = self.masters.iter().map(ToString::to_string).collect();
        write!(f, "the update to image {} took {:#} on {}", self.version, self.took(), masters.join(", "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::reboot_lock::testing::{at, turn};

    #[test]
    fn a_roll_lasts_from_its_first_restart_to_its_last_proof() {
        let away = |holder, version: Option<&str>, since| RebootLock {
            image: version.map(|version| ImageVersion::parse(version).unwrap()),
            since: at(since),
            ..turn(holder, 1)
        };
        assert_eq!(Rolled::after(None, &away(2, None, 0), at(90)), None, "a plain reboot");
        let first = Rolled::after(None, &away(2, Some("2"), 0), at(90)).unwrap();
        assert_eq!(first.to_string(), "the update to image 2 took 1m 30s on m2");
        let second = Rolled::after(Some(first), &away(1, Some("2"), 100), at(200)).unwrap();
        assert_eq!(second.to_string(), "the update to image 2 took 3m 20s on m1, m2");
        let again = Rolled::after(Some(second.clone()), &away(1, Some("2"), 5000), at(5060)).unwrap();
        assert_eq!(again.to_string(), "the update to image 2 took 1m on m1", "the same master once more");
        let next = Rolled::after(Some(second), &away(2, Some("3"), 300), at(250)).unwrap();
        assert_eq!(next.to_string(), "the update to image 3 took 0s on m2", "another version, and a clock set back");
    }
}
