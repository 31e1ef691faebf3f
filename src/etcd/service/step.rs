//! The steps from one etcd to another: the etcd of this image goes on where another one stopped, from one minor version
//! to the next, never past one, and never back. Pure.
//!
//! etcd supports no step that skips a minor version (its upgrade policy), and finds out too late: a member of a skipped
//! version may read its data in another way than the one that wrote it, and ends at each start.

use super::version::{ends_from_old_entries, required_before, series};
use serde::{Deserialize, Serialize};

/// While 3.6 runs for the first time on the data of an older one, it takes a snapshot after so many entries: 3.7 cannot
/// read what lies before it ([`crate::local::wal::requests`]).
const SNAPSHOT_COUNT: &str = "100";

/// The reason that keeps an etcd from starting, and the way on.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Refusal {
    /// The reason, as a sentence.
    pub why: String,
    /// The way on.
    pub remedy: String,
}

/// The programs on this host as far as they are known, looked at only while its member does not run.
#[derive(Debug, Clone, PartialEq, Eq, Default, Serialize, Deserialize)]
pub struct Programs {
    /// The version of this image's etcd; none when it does not say.
    pub own: Option<String>,
    /// The version that the data here was last seen with.
    pub ran: Option<String>,
    /// True when the log holds requests of etcd 3.5 that a start replays.
    pub old_requests: bool,
    /// The error, if one of the last two could not be read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unread: Option<String>,
    /// The host's memory, if etcd may lock it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lockable_bytes: Option<u64>,
}

impl Programs {
    /// Judges whether the data on this host may be started.
    ///
    /// # Errors
    /// The step that etcd cannot make. What is not known refuses nothing: an existing data directory is started.
    pub fn may_start(&self) -> Result<(), Refusal> {
        let Some((own, version)) = self.own.as_deref().and_then(|own| Some((series(own)?, own))) else { return Ok(()) };
        if let Some(before) = self.ran.as_deref().filter(|ran| series(ran) > Some((own.0, own.1 + 1))) {
            return Err(Refusal {
                why: format!("etcd {version} is more than one minor version older than {before}, which wrote the data"),
                remedy: format!("boot the image with etcd {before} again"),
            });
        }
        if let Some((ran, before)) = self.ran.as_deref().and_then(|ran| Some((series(ran)?, ran)))
            && (own.0 != ran.0 || own.1 > ran.1 + 1)
        {
            return Err(Refusal {
                why: format!("etcd {version} would open data of {before}, but etcd cannot skip a minor version"),
                remedy: format!("boot an image with etcd {}.{} on each master first", ran.0, ran.1 + 1),
            });
        }
        self.ran.iter().try_for_each(|ran| upgrade(ran, version))?;
        if self.old_requests && self.minds_old_requests() {
            let does = if ends_from_old_entries(version) { "exits at each start from" } else { "may skip 3.6 with" };
            return Err(Refusal {
                why: format!("etcd {version} {does} this log: it has entries of etcd 3.5 after its newest snapshot"),
                remedy:
                    "boot the image with etcd 3.6 again ('bootctl' or the boot menu), and upgrade once it has written \
                     a new '.snap' file in 'member/snap', after 100 writes at the latest; or archive the data and let \
                     this master rejoin"
                        .into(),
            });
        }
        Ok(())
    }

    /// Returns the explanation for a failed start, if this image's etcd is of an older series than the one before.
    pub fn downgrade(&self) -> Option<Refusal> {
        let (own, ran) = (self.own.as_deref()?, self.ran.as_deref()?);
        (series(own)? < series(ran)?).then(|| Refusal {
            why: format!("etcd {own} exits at each start on the data of the newer etcd {ran}"),
            remedy: format!(
                "boot the image with etcd {ran} again; if 'journalctl -u quorate-etcd' shows another cause, remove that \
                 and run 'systemctl reset-failed quorate-etcd'"
            ),
        })
    }

    /// Returns whether requests of etcd 3.5 in the log keep this etcd from starting: it ends from them; or there is no
    /// note of what ran here, and they are the only sign that it may have been 3.5.
    pub fn minds_old_requests(&self) -> bool {
        let ends = |version: &Option<String>| version.as_deref().is_some_and(ends_from_old_entries);
        let skips = self.ran.is_none() && self.own.as_deref().and_then(series) > Some(LAST_ABLE);
        // What such a version has run on holds none.
        !ends(&self.ran) && (ends(&self.own) || skips)
    }

    /// Judges whether a new member of this image's etcd may join those that run `others`.
    ///
    /// # Errors
    /// It is too new or too old for one of them.
    pub fn may_join<'a>(&self, mut others: impl Iterator<Item = &'a str> + Clone) -> Result<(), Refusal> {
        let Some((own, version)) = self.own.as_deref().and_then(|own| Some((series(own)?, own))) else { return Ok(()) };
        let Some(oldest) = others.clone().filter_map(series).min() else { return Ok(()) };
        let (major, minor) = oldest;
        if own.0 != major || own.1 > minor + 1 {
            return Err(Refusal {
                why: format!(
                    "etcd {version} would join members of etcd {major}.{minor}, but etcd cannot skip a minor version"
                ),
                remedy: format!("an image with etcd {major}.{minor} or {major}.{} on this master", minor + 1),
            });
        }
        if own < oldest {
            return Err(Refusal {
                why: format!(
                    "etcd {version} would join members of etcd {major}.{minor}, but an older etcd cannot join a newer \
                     cluster"
                ),
                remedy: format!("an image with etcd {major}.{minor} on this master"),
            });
        }
        others.try_for_each(|other| upgrade(other, version))
    }

    /// Returns the variables of a start that has to leave a log which the next minor version can read.
    pub fn variables(&self) -> Option<(&'static str, String)> {
        let first = self.own.as_deref().and_then(series) == Some(LAST_ABLE)
            && self.ran.as_deref().and_then(series).is_some_and(|ran| ran < LAST_ABLE);
        first.then(|| ("ETCD_SNAPSHOT_COUNT", SNAPSHOT_COUNT.to_owned()))
    }
}

fn upgrade(from: &str, to: &str) -> Result<(), Refusal> {
    let Some(least) = required_before(from, to) else { return Ok(()) };
    Err(Refusal {
        why: format!("etcd's upgrade guide rules out the step from {from} to {to}"),
        remedy: format!("boot an image with etcd {least} or a later patch release on each master first"),
    })
}

/// The last series that goes on from what 3.5 wrote.
const LAST_ABLE: (u32, u32) = (3, 6);

#[cfg(test)]
mod tests {
    use super::*;

    fn programs(own: &str, ran: &str) -> Programs {
        let known = |version: &str| (!version.is_empty()).then(|| version.to_owned());
        Programs { own: known(own), ran: known(ran), ..Programs::default() }
    }

    #[test]
    fn a_step_that_skips_a_minor_version_is_refused_and_every_other_one_is_etcds_to_judge() {
        let table = [
            ("3.5.30", "3.4.23", true),
            ("3.5.30", "3.5.16", true),
            ("3.5.16", "3.5.30", true),
            ("3.6.16", "3.5.30", true),
            ("3.7.3", "3.6.16", true),
            ("3.7.3", "3.5.35", false),
            ("3.6.16", "3.4.23", false),
            ("3.6.16", "3.5.25", false),
            ("3.6.16", "3.5.26", true),
            ("3.7.4", "3.6.10", false),
            ("3.5.30", "3.7.4", false),
            ("3.7.4", "4.0.0", false),
            ("4.0.0", "3.7.3", false),
            // etcd refuses a step back by itself, where its data does not allow it.
            ("3.6.16", "3.7.3", true),
            ("3.7.3", "", true),
            ("", "3.5.30", true),
            ("devel", "3.5.30", true),
        ];
        for (own, ran, may) in table {
            assert_eq!(programs(own, ran).may_start().is_ok(), may, "{ran} to {own}");
        }
        let refusal = programs("3.7.3", "3.5.30").may_start().unwrap_err();
        assert!(refusal.why.contains("etcd 3.7.3 would open data of 3.5.30"), "{refusal:?}");
        assert_eq!(refusal.remedy, "boot an image with etcd 3.6 on each master first");
    }

    #[test]
    fn a_log_with_requests_that_3_7_cannot_read_is_not_started_by_it() {
        let table = [
            ("3.6.16", "3.5.30", true),
            ("3.7.0", "3.6.17", false),
            ("3.7.3", "3.6.17", false),
            ("3.7.4", "3.6.17", true),
            // Back from one that reads them.
            ("3.7.3", "3.7.4", false),
            ("3.7.3", "3.7.0", true),
            // It is not known whether 3.6 ran here.
            ("3.7.4", "", false),
            ("3.6.16", "", true),
            ("", "", true),
        ];
        for (own, ran, may) in table {
            let programs = Programs { old_requests: true, ..programs(own, ran) };
            assert_eq!(programs.may_start().is_ok(), may, "{ran} to {own}");
        }
    }

    #[test]
    fn a_new_member_is_neither_two_minor_versions_ahead_nor_behind_all() {
        let table: [(&str, &[&str], bool); 9] = [
            ("3.6.16", &["3.5.30", "3.5.16"], false),
            ("3.5.30", &["3.5.30", "3.5.16"], true),
            ("3.6.16", &["3.5.30", "3.5.30"], true),
            ("3.7.3", &["3.6.16", "3.5.30"], false),
            ("3.7.3", &["3.5.30"], false),
            ("3.5.30", &["3.6.16", "3.5.30"], true),
            ("3.5.30", &["3.6.16", "3.6.16"], false),
            ("3.7.3", &[], true),
            ("", &["3.5.30"], true),
        ];
        for (own, others, may) in table {
            assert_eq!(programs(own, "").may_join(others.iter().copied()).is_ok(), may, "{own} {others:?}");
        }
    }

    #[test]
    fn only_the_first_start_of_3_6_on_older_data_takes_snapshots_soon() {
        for (own, ran, soon) in [
            ("3.6.16", "3.5.30", true),
            ("3.6.16", "3.6.4", false),
            ("3.6.16", "", false),
            ("3.5.30", "3.4.23", false),
            ("3.7.3", "3.6.16", false),
        ] {
            assert_eq!(programs(own, ran).variables().is_some(), soon, "{ran} to {own}");
        }
    }
}
