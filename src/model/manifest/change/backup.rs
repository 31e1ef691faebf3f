//! Changes of the backups.

use super::Effects;
use crate::manifest::scalar::Period;
use crate::manifest::{Backup, Manifest};
use quorate_base::plan::Part;

pub(super) fn effects(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let mut add = |what: String, then: &str, risk| effects.add(Part::Etcd, what, then, risk);
    let (was, is) = match (&before.backup, &after.backup) {
        (was, is) if was == is => return,
        (_, None) => {
            return add(
                "no backups are taken any more".into(),
                "what was written stays in the store, and nothing is removed from it",
                Some("when every master is gone, what was written since the last backup is lost"),
            );
        }
        (None, Some(is)) => {
            let what = format!("a backup is taken every {} to '{}'", Period(is.every), is.to);
            let then = "one healthy follower takes it and verifies it with a test restore";
            return add(what, then, None);
        }
        (Some(was), Some(is)) => (was, is),
    };
    if was.every != is.every {
        let what = format!("a backup is taken every {} instead of {}", Period(is.every), Period(was.every));
        add(what, "each master applies it at its next run", None);
    }
    if was.to != is.to {
        let what = format!("backups go to '{}' instead of '{}'", is.to, was.to);
        let then = "the first one there is taken at once; what was written before stays where it is";
        add(what, then, Some("the old store is no longer pruned; remove its backups by hand"));
    }
    if was.keep != is.keep {
        let kept = |backup: &Backup| {
            format!("{} hourly, {} daily, {} monthly", backup.keep.hourly, backup.keep.daily, backup.keep.monthly)
        };
        let shrinks =
            is.keep.hourly < was.keep.hourly || is.keep.daily < was.keep.daily || is.keep.monthly < was.keep.monthly;
        let what = format!("backups are kept as {} instead of {}", kept(is), kept(was));
        add(
            what,
            "at the next backup",
            shrinks.then_some("older backups are removed then, but never the newest verified one"),
        );
    }
    if was.recipients != is.recipients {
        let what =
            format!("backups are encrypted to {} recipients instead of {}", is.recipients.len(), was.recipients.len());
        add(what, "from the next backup on", Some("existing backups stay readable by their old recipients only"));
    }
}
