//! Changes of the backups.

use super::Effects;
use crate::manifest::scalar::Period;
use crate::manifest::{Backup, Manifest, Store};
use quorate_base::plan::Part;

pub(super) fn effects(before: &Manifest, after: &Manifest, effects: &mut Effects) {
    let mut add = |what: String, then: &str, risk| effects.add(Part::Etcd, what, then, risk);
    let (was, is) = (&before.backup, &after.backup);
    if was.every != is.every {
        let what = format!("a backup is taken every {} instead of {}", Period(is.every), Period(was.every));
        add(what, "each master applies it at its next run", None);
    }
    if was.to != is.to {
        let what = format!("backups go to '{}' instead of '{}'", is.to, was.to);
        let then = "the first one there is taken at once; what was written before stays where it is";
        let risk = match (&was.to, &is.to) {
            (Store::Local, _) => None,
            (_, Store::Local) => Some("if all masters are lost, only the copies in the site's folder are left"),
            _ => Some("the old store is no longer pruned; remove its backups by hand"),
        };
        add(what, then, risk);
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
        let risk =
            (!was.recipients.is_empty()).then_some("existing backups stay readable by their old recipients only");
        let [was, is] = [was, is].map(|backup| match backup.recipients.len() {
            0 => "the signers".into(),
            1 => "1 recipient".into(),
            count => format!("{count} recipients"),
        });
        let what = format!("backups are encrypted to {is} instead of {was}");
        add(what, "from the next backup on", risk);
    }
}
