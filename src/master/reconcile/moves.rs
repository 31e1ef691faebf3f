//! The moves of the turn since the last run here: every master's journal has it, wherever it was moved.

use crate::status::{EtcdStatus, Status};
use quorate_base::durable;
use quorate_base::paths::Paths;
use quorate_model::reboot_lock::{RebootLock, Released};
use serde::{Deserialize, Serialize};

/// The last report; below /run, so that a boot begins with what stands there.
#[derive(Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Told {
    turn: Option<RebootLock>,
    released: Option<Released>,
}

/// Returns what is new, in words. Without a read with quorum nothing is known of the turn, and nothing is reported.
pub(super) fn news(paths: &Paths, status: &Status) -> Vec<String> {
    if !matches!(status.etcd, EtcdStatus::Quorate { .. }) {
        return Vec::new();
    }
    let place = paths.run().join("turn.json");
    let before = std::fs::read(&place).ok().and_then(|text| serde_json::from_slice::<Told>(&text).ok());
    let after = Told { turn: status.turn.clone(), released: status.released.clone() };
    if before.as_ref() == Some(&after) {
        return Vec::new();
    }
    let text = serde_json::to_vec(&after).unwrap_or_default();
    // Told once more after a run that cannot write there.
    let _ignored = durable::replace(&place, &text, 0o644, None);
    told(before.unwrap_or_default(), &after)
}

fn told(before: Told, after: &Told) -> Vec<String> {
    let mut news = Vec::new();
    if after.released != before.released {
        news.extend(after.released.as_ref().map(ToString::to_string));
    }
    if after.turn != before.turn {
        let ended = before.turn.filter(|turn| after.turn.as_ref().is_none_or(|after| after.holder != turn.holder));
        news.extend(ended.map(|turn| format!("{} has released the reboot lock", turn.holder)));
        news.extend(after.turn.as_ref().map(ToString::to_string));
    }
    news
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::reboot_lock::testing::{at, name, turn};

    #[test]
    fn a_turn_that_is_taken_ends_or_is_taken_away_is_told_once() {
        let taken = || Told { turn: Some(turn(2, 1)), released: None };
        assert_eq!(told(Told::default(), &taken()).len(), 1);
        assert_eq!(told(taken(), &taken()), Vec::<String>::new());
        assert_eq!(told(taken(), &Told::default()), ["m2 has released the reboot lock"]);
        let released = Released { turn: turn(2, 1), by: name(3), at: at(9) };
        let news = told(taken(), &Told { turn: None, released: Some(released) });
        assert!(news[0].starts_with("an administrator on m3 released the reboot lock of m2"), "{news:?}");
        let next = told(taken(), &Told { turn: Some(turn(1, 1)), released: None });
        assert_eq!(next.len(), 2, "{next:?}");
    }
}
