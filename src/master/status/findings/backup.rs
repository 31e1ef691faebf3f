//! Backups that are late, or that this master cannot take.

use super::{Finding, Verdict};
use crate::backup::{CLEANUP_REMEDY, State};
use crate::status::{Status, elapsed};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_base::plan::Part;

pub(super) fn backup(status: &Status, now: Timestamp, found: &mut Vec<Finding>) {
    let Some(state) = &status.backup else { return };
    let age = elapsed::words(elapsed::seconds(state.stands_since(), now));
    let what = match &state.newest {
        Some(_) => format!("the newest proven backup is {age} old"),
        None => format!("no backup has passed its test restore for {age}"),
    };
    let every = elapsed::words(i64::try_from(state.every_s).unwrap_or(i64::MAX));
    let lost = format!("if all masters are lost, so are all later writes; a backup is due every {every}");
    let finding =
        |code, verdict, what, why, remedy| Finding { code, verdict, part: Some(Part::Etcd), what, why, remedy };
    match (&state.trouble, state.is_late(now)) {
        (Some(trouble), true) => {
            found.push(finding(
                Code::BackupLate,
                Verdict::Degraded,
                what,
                format!("{}; {lost}", trouble.what),
                trouble.remedy.clone(),
            ));
        }
        (None, true) => found.push(finding(
            Code::BackupLate,
            Verdict::Degraded,
            what,
            lost,
            "'journalctl -u quorate-backup -n 50' on each master says why; 'quorate backup take' takes one at once"
                .into(),
        )),
        // Another master may have taken it; this one could not have.
        (Some(trouble), false) => found.push(finding(
            Code::BackupFailing,
            // The other servers have their own, and this one's becomes late in time.
            if state.is_local { Verdict::Fine } else { Verdict::Degraded },
            "this master cannot take backups".into(),
            trouble.what.clone(),
            trouble.remedy.clone(),
        )),
        (None, false) => {}
    }
    let mut add = |code: Code, verdict, what: &str, why: &str| {
        found.push(finding(code, verdict, what.into(), why.into(), code.explanation().1.into()));
    };
    if state.lacks_recipient {
        let why = "only Ed25519 keys can decrypt, and no signer has one";
        add(Code::BackupUnreadable, Verdict::Degraded, "no operator can open the backups", why);
    }
    if let Some(other) = &state.not_shared_with {
        let why = format!("{other} has a backup in '{}' that this master does not see there", state.store);
        add(Code::BackupStoreNotShared, Verdict::Degraded, "the masters do not share the backup store", &why);
    }
    if state.is_history_short {
        let why = "the next backup replaces it, so a mistake can be undone only until then";
        add(Code::BackupHistoryShort, Verdict::Fine, "this master has room for one backup only", why);
    }
    if state.is_local && state.newest.is_some() && state.copy.is_none() {
        let why = "if all masters are lost, so are their backups";
        add(Code::BackupNotCopied, Verdict::Fine, "no backup is outside the masters", why);
    }
    if let Some(why) = &state.cleanup_error {
        found.push(finding(
            Code::BackupCleanupFailed,
            Verdict::Fine,
            "old backups are not removed".into(),
            why.clone(),
            CLEANUP_REMEDY.into(),
        ));
    }
}

/// Returns the newest copy in a site's folder in one line.
pub fn copy_line(state: &State, now: Timestamp) -> Option<String> {
    let copy = state.copy.as_ref()?;
    let age = elapsed::words(elapsed::seconds(copy.taken_at, now));
    Some(format!("newest copy outside the masters: {age} old, in {}", copy.place))
}

/// Returns the backups in one line.
pub fn line(state: &State, now: Timestamp) -> String {
    let whose = if state.is_local { " on this master" } else { "" };
    let Some(newest) = &state.newest else { return format!("none proven yet{whose}, in {}", state.store) };
    let age = elapsed::words(elapsed::seconds(newest.taken_at, now));
    format!("{age} old, by {}, {} keys, in {}", newest.by, newest.keys, state.store)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup::{Newest, Trouble};
    use crate::status::compose::{Known, compose};
    use quorate_base::ident::Digest;
    use quorate_model::manifest::{Backup, Store};
    use quorate_model::protocol::BackupCopy;

    fn at(minute: i64) -> Timestamp {
        Timestamp::from_second(1_700_000_000 + minute * 60).unwrap()
    }

    fn status(newest: Option<i64>, trouble: bool) -> Status {
        let mut status = compose(Known {
            image: None,
            at: at(0),
            phase: crate::status::Phase::Converged,
            refused_drops: &[],
            awaited: &[],
            cluster: None,
            origin: None,
            activity: None,
            pending: Vec::new(),
            blocked: Vec::new(),
            failed: Vec::new(),
            backup: None,
        });
        let newest = newest.map(|minute| Newest {
            object: "20261122T200000Z-m2.age".into(),
            by: "m2".parse().unwrap(),
            taken_at: at(minute),
            snapshot: Digest::of(b""),
            bytes: 1,
            revision: 7,
            keys: 5,
            kubernetes_keys: false,
            proven_at: None,
        });
        let trouble =
            trouble.then(|| Trouble { what: "the store '/mnt/backup' is full".into(), remedy: "give it room".into() });
        let backup = Backup { to: Store::Directory("/mnt/backup".into()), ..Backup::default() };
        status.backup = Some(State { newest, trouble, ..State::new(&backup, at(0)) });
        status
    }

    #[test]
    fn local_backups_are_degraded_only_when_late_or_unreadable() {
        let found = |minute, change: fn(&mut State)| {
            let (mut status, mut found) = (status(Some(0), false), Vec::new());
            let state = status.backup.as_mut().unwrap();
            (state.is_local, state.copy) = (true, Some(BackupCopy { taken_at: at(0), place: "desk:/site".into() }));
            change(state);
            backup(&status, at(minute), &mut found);
            found.iter().map(|it| (it.code, it.verdict)).collect::<Vec<_>>()
        };
        let fails = |it: &mut State| it.trouble = Some(Trouble { what: "full".into(), remedy: "free it".into() });
        assert_eq!(found(10, |_| ()), []);
        assert_eq!(found(10, |it| it.copy = None), [(Code::BackupNotCopied, Verdict::Fine)]);
        assert_eq!(found(10, |it| it.is_history_short = true), [(Code::BackupHistoryShort, Verdict::Fine)]);
        assert_eq!(found(10, fails), [(Code::BackupFailing, Verdict::Fine)]);
        assert_eq!(found(121, fails), [(Code::BackupLate, Verdict::Degraded)]);
        assert_eq!(found(10, |it| it.lacks_recipient = true), [(Code::BackupUnreadable, Verdict::Degraded)]);
    }

    #[test]
    fn late_backups_and_a_store_that_takes_none_are_findings_with_what_to_do() {
        let rows = [
            (status(Some(0), false), 119, None),
            (status(Some(0), false), 121, Some(("the newest proven backup is 2 h", "so are all later writes"))),
            (status(None, false), 30, None),
            (
                status(None, false),
                121,
                Some(("no backup has passed its test restore for 2 h", "so are all later writes")),
            ),
            (status(Some(0), true), 10, Some(("this master cannot take backups", "is full"))),
            (status(Some(0), true), 121, Some(("the newest proven backup is 2 h", "is full; if all masters"))),
        ];
        for (status, minute, expected) in rows {
            let mut found = Vec::new();
            backup(&status, at(minute), &mut found);
            match (found.first(), expected) {
                (None, None) => {}
                (Some(finding), Some((what, why))) => {
                    assert!(finding.what.starts_with(what) && finding.why.contains(why), "{finding:?}");
                    assert_eq!(finding.verdict, Verdict::Degraded);
                    assert!(!finding.remedy.is_empty());
                }
                (found, expected) => panic!("at {minute}: {found:?}, not {expected:?}"),
            }
        }
    }

    #[test]
    fn the_line_of_the_screen_names_age_master_and_store() {
        let state = status(Some(0), false).backup.unwrap();
        let line = line(&state, at(30));
        assert!(line.contains("by m2, 5 keys, in /mnt/backup"), "{line}");
        let own = State::new(&Backup::default(), at(0));
        assert!(super::line(&own, at(30)).starts_with("none proven yet on this master"));
    }
}
