//! The etcd versions that are known to mistake their own member list, those that a stranger can bring down, and what
//! quorate does about each: the one place.
//!
//! A version whose faults can cost the quorum or acknowledged writes by the very change gets no change.
//! One whose faults need a further step to do harm is named, in plan and status, and changed all the same: the
//! distributions carry such versions, and a dead master that cannot be replaced is the greater risk
//! (spec/decisions/007-etcd-versions.md). A fault of its security changes no decision about its members: a cluster
//! under attack needs its changes too. It is named in status alone. What runs is started in any case. The numbers are
//! etcd's own change logs.

/// The known soundness of a version in its handling of the member list.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Soundness {
    /// No fault of its membership is known.
    Sound,
    /// It has known faults that a membership change alone does not bring out.
    Named {
        /// The fault, in words that follow the name of a master.
        why: String,
    },
    /// Its membership is not changed.
    Refused {
        /// The reason, in words that follow the name of a master.
        why: String,
    },
}

/// Major, minor, patch.
type Number = (u32, u32, u32);

/// The subject of a known fault.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Kind {
    /// A change of the member list does harm by itself.
    Harmful,
    /// A change of the member list does harm together with something else.
    Membership,
    /// Whoever reaches its ports can do harm.
    Security,
    /// Writing its database anew can damage it.
    Defragmentation,
}

/// One known fault and the versions that have it.
#[derive(Debug)]
struct Fault {
    kind: Kind,
    /// The first version that has it.
    from: Number,
    /// The first version of the same series that does not, and the one to go to.
    mended: Number,
    what: &'static str,
}

const fn fault(kind: Kind, from: Number, mended: Number, what: &'static str) -> Fault {
    Fault { kind, from, mended, what }
}

/// In each series the gravest first.
const FAULTS: [Fault; 23] = [
    fault(Kind::Harmful, (0, 0, 0), (3, 4, 0), "it does not support learners"),
    fault(
        Kind::Membership,
        (3, 4, 0),
        (3, 5, 0),
        "it is no longer maintained and lists members without asking a quorum",
    ),
    fault(Kind::Harmful, (3, 5, 0), (3, 5, 3), "a restart can lose acknowledged writes (etcd#13908)"),
    fault(
        Kind::Membership,
        (3, 5, 3),
        (3, 5, 26),
        "members that were made voters can be learners again after an upgrade to 3.6 (etcd#19557, etcd#20967)",
    ),
    fault(Kind::Membership, (3, 5, 0), (3, 5, 28), STALE_READS),
    fault(Kind::Membership, (3, 5, 0), (3, 5, 30), "a dead voter blocks every addition (etcd#16798)"),
    fault(Kind::Membership, (3, 5, 0), (3, 5, 31), LEARNER_FORGOTTEN),
    fault(Kind::Membership, (3, 5, 0), (3, 5, 35), SNAPSHOT_LOST),
    fault(Kind::Harmful, (3, 6, 0), (3, 6, 4), "a new voter is a learner again after a restart (etcd#20340)"),
    fault(Kind::Membership, (3, 6, 0), (3, 6, 9), STALE_READS),
    fault(Kind::Membership, (3, 6, 0), (3, 6, 11), "a dead voter blocks every addition (etcd#16798)"),
    fault(Kind::Membership, (3, 6, 0), (3, 6, 12), LEARNER_FORGOTTEN),
    fault(Kind::Membership, (3, 6, 0), (3, 6, 15), SNAPSHOT_LOST),
    fault(Kind::Membership, (3, 7, 0), (3, 7, 2), SNAPSHOT_LOST),
    fault(Kind::Membership, (3, 7, 0), READS_OLD_ENTRIES, OLD_ENTRIES),
    fault(Kind::Security, (0, 0, 0), (3, 4, 0), HANDSHAKES),
    // 3.4 gets no repair.
    fault(Kind::Security, (3, 4, 0), (3, 5, 0), HANDSHAKES),
    fault(Kind::Security, (3, 5, 0), (3, 5, 33), HANDSHAKES),
    fault(Kind::Security, (3, 6, 0), (3, 6, 14), HANDSHAKES),
    fault(Kind::Security, (3, 7, 0), (3, 7, 1), HANDSHAKES),
    fault(Kind::Defragmentation, (0, 0, 0), (3, 4, 38), DEFRAGMENTED),
    fault(Kind::Defragmentation, (3, 5, 0), (3, 5, 23), DEFRAGMENTED),
    fault(Kind::Defragmentation, (3, 6, 0), (3, 6, 5), DEFRAGMENTED),
];

const LEARNER_FORGOTTEN: &str =
    "'etcdctl member update' on a learner makes it look like a voter that it is not (etcd#21694)";
const SNAPSHOT_LOST: &str =
    "a member that loses its power right after it received a snapshot may not start again (etcd#22401)";
const OLD_ENTRIES: &str = "a joining member can exit at each start while the others' logs have entries of etcd 3.5";
/// The first version of 3.7 that reads what members up to 3.5 wrote of themselves into the log.
const READS_OLD_ENTRIES: Number = (3, 7, 4);
const STALE_READS: &str =
    "after a change of the leader, or a pause, a read with quorum can return stale data (etcd#21387, etcd#21421)";
const DEFRAGMENTED: &str =
    "a database that is defragmented while a snapshot of another member arrives can be damaged (etcd#20271)";
const HANDSHAKES: &str = "whoever reaches ports 2379 or 2380 can fill its memory with TLS handshakes that never end \
                          (GHSA-6vch-q96h-7gc3)";

/// The oldest version of each series without a fault that this program knows: where the others are sent.
const SOUND: [Number; 3] = [(3, 5, 35), (3, 6, 15), (3, 7, 4)];

impl Fault {
    fn concerns(&self, version: Number) -> bool {
        (self.from..self.mended).contains(&version)
    }
}

/// Returns what is known of the membership of `version`, as a member tells it.
pub fn judge(version: &str) -> Soundness {
    let Some(number) = number(version) else {
        return Soundness::Refused { why: format!("runs etcd '{version}', which this program does not know") };
    };
    let of = |kind| FAULTS.iter().find(|fault| fault.kind == kind && fault.concerns(number));
    let why = |fault: &Fault| format!("runs etcd {version}: {}; {}", fault.what, way_out(number));
    match (of(Kind::Harmful), of(Kind::Membership)) {
        (Some(fault), _) => Soundness::Refused { why: why(fault) },
        (None, Some(fault)) => Soundness::Named { why: why(fault) },
        (None, None) => Soundness::Sound,
    }
}

/// Returns what a stranger on the network can do to a version. One that this program cannot read has no fault that it
/// knows; [`judge`] says so.
fn exposure(number: Number) -> Option<&'static Fault> {
    FAULTS.iter().find(|fault| fault.kind == Kind::Security && fault.concerns(number))
}

/// Returns why quorate does not write a database of `version` anew by itself, in words that follow the name of a
/// master. A version that cannot be read may have any fault.
pub fn defragmentation(version: &str) -> Option<String> {
    let Some(number) = number(version) else {
        return Some(format!("runs etcd '{version}', which this program does not know"));
    };
    let fault = FAULTS.iter().find(|fault| fault.kind == Kind::Defragmentation && fault.concerns(number))?;
    Some(format!("runs etcd {version}: {}; {}", fault.what, way_out(number)))
}

/// Returns whether `version` ends at each start from a log in which entries of etcd 3.5 lie behind the newest snapshot.
pub fn ends_from_old_entries(version: &str) -> bool {
    number(version).is_some_and(|number| ((3, 7, 0)..READS_OLD_ENTRIES).contains(&number))
}

/// Returns what status says about `version`, in words that follow the name of a master, and what to do about it; none
/// when it has no fault that is known.
pub fn advice(version: &str) -> Option<(String, String)> {
    let Some(number) = number(version) else {
        let newest = SOUND.map(|(major, minor, patch)| format!("{major}.{minor}.{patch}")).join(", ");
        let what = format!("runs etcd '{version}', which this program does not know");
        return Some((what, format!("go to one of {newest}, or newer ones of these series")));
    };
    let of = |kind| FAULTS.iter().find(|fault| fault.kind == kind && fault.concerns(number));
    let membership = of(Kind::Harmful).or_else(|| of(Kind::Membership)).map(|fault| fault.what);
    let exposure = exposure(number).map(|fault| fault.what);
    let what = match (membership, exposure) {
        (Some(fault), None) | (None, Some(fault)) => fault.to_owned(),
        (Some(fault), Some(exposure)) => format!("{fault}; besides, {exposure}"),
        (None, None) => return None,
    };
    let meanwhile = exposure.map_or("", |_| "; until then let only masters and API servers reach these ports");
    Some((format!("runs etcd {version}: {what}"), format!("{}{meanwhile}", way_out(number))))
}

/// Returns the version to go to from `number`: of its own series, where that is maintained.
fn way_out((major, minor, _): Number) -> String {
    let own = SOUND.iter().find(|sound| (sound.0, sound.1) == (major, minor));
    let (major, minor, patch) = *own.unwrap_or(&SOUND[0]);
    format!("go to {major}.{minor}.{patch} or newer")
}

/// Reads `3.5.30`, `3.6.11+git`, `3.6.0-rc.1`; a release candidate counts as its release.
fn number(version: &str) -> Option<Number> {
    let mut numbers = version.split(['.', '-', '+']).map(|text| text.parse().ok());
    Some((numbers.next()??, numbers.next()??, numbers.next()??))
}

/// Returns the version that etcd's upgrade guide requires between `from` and `to`, if the direct step is unsafe.
pub fn required_before(from: &str, to: &str) -> Option<String> {
    let (least, (major, minor, patch)) = match series(to)? {
        // 3.5.26 has the last repair that the step needs; 3.5.32 only adds tools for v2 data (spec/decisions/007).
        (3, 6) => ((3, 5, 26), (3, 5, 32)),
        (3, 7) => ((3, 6, 11), (3, 6, 11)),
        _ => return None,
    };
    (number(from)? < least).then(|| format!("{major}.{minor}.{patch}"))
}

/// Major and minor; none of a version that cannot be read.
pub fn series(version: &str) -> Option<(u32, u32)> {
    number(version).map(|(major, minor, _)| (major, minor))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `R`efused, `N`amed, `S`ound; then whether a stranger can do harm.
    fn soundness(version: &str) -> (char, bool) {
        let membership = match judge(version) {
            Soundness::Refused { .. } => 'R',
            Soundness::Named { .. } => 'N',
            Soundness::Sound => 'S',
        };
        (membership, number(version).and_then(exposure).is_some())
    }

    #[test]
    fn fault_18_every_released_version_is_judged_by_its_membership_and_by_its_security() {
        // Series, first and last patch, membership, whether a stranger can do harm.
        let table = [
            ("2.3", 0..=8, 'R', true),
            ("3.3", 0..=27, 'R', true),
            ("3.4", 0..=44, 'N', true),
            ("3.5", 0..=2, 'R', true),
            ("3.5", 3..=32, 'N', true),
            ("3.5", 33..=34, 'N', false),
            ("3.5", 35..=60, 'S', false),
            ("3.6", 0..=3, 'R', true),
            ("3.6", 4..=13, 'N', true),
            ("3.6", 14..=14, 'N', false),
            ("3.6", 15..=60, 'S', false),
            ("3.7", 0..=0, 'N', true),
            ("3.7", 1..=3, 'N', false),
            ("3.7", 4..=60, 'S', false),
            ("3.8", 0..=60, 'S', false),
            ("4.0", 0..=60, 'S', false),
        ];
        for (series, patches, membership, exposed) in table {
            for patch in patches {
                for suffix in ["", "+git", "-rc.1"] {
                    let version = format!("{series}.{patch}{suffix}");
                    assert_eq!(soundness(&version), (membership, exposed), "{version}");
                    assert_eq!(advice(&version).is_some(), membership != 'S' || exposed, "{version}");
                }
            }
        }
        for unknown in ["", "devel", "3.5", "3.x.1", "v3.5.30"] {
            assert_eq!(soundness(unknown), ('R', false), "{unknown}");
        }
    }

    #[test]
    fn every_released_version_is_judged_by_whether_it_may_be_defragmented() {
        let table = [
            ("3.3", 0..=27, false),
            ("3.4", 0..=37, false),
            ("3.4", 38..=45, true),
            ("3.5", 0..=22, false),
            ("3.5", 23..=40, true),
            ("3.6", 0..=4, false),
            ("3.6", 5..=40, true),
            ("3.7", 0..=40, true),
        ];
        for (series, patches, may) in table {
            for patch in patches {
                let version = format!("{series}.{patch}");
                assert_eq!(defragmentation(&version).is_none(), may, "{version}");
            }
        }
        assert!(defragmentation("devel").is_some());
    }

    #[test]
    fn the_way_out_is_a_version_without_a_known_fault_that_is_named_for_each_fault() {
        for fault in &FAULTS {
            let version = format!("{}.{}.{}", fault.from.0, fault.from.1, fault.from.2);
            let (_, remedy) = advice(&version).unwrap();
            let (_, to) = remedy.split_once("go to ").unwrap();
            let to = to.split_whitespace().next().unwrap();
            assert_eq!(soundness(to), ('S', false), "{remedy}");
        }
        for (major, minor, patch) in SOUND {
            assert_eq!(advice(&format!("{major}.{minor}.{patch}")), None);
        }
    }

    #[test]
    fn a_refused_step_to_3_6_names_the_version_of_etcds_guide() {
        assert_eq!(required_before("3.5.25", "3.6.16").as_deref(), Some("3.5.32"));
        assert_eq!(required_before("3.5.26", "3.6.16"), None);
    }

    #[test]
    fn a_fault_of_the_security_refuses_no_change_and_says_what_helps_meanwhile() {
        let Soundness::Named { why } = judge("3.7.0") else { panic!() };
        assert!(why.contains("etcd#22401") && !why.contains("GHSA"), "{why}");
        let (said, remedy) = advice("3.7.0").unwrap();
        assert!(said.contains("; besides, whoever reaches ports 2379 or 2380 "), "{said}");
        assert!(said.contains("GHSA-6vch-q96h-7gc3") && remedy.contains("let only masters"), "{said}: {remedy}");
        let (both, _) = advice("3.5.16").unwrap();
        assert!(both.contains("etcd#19557") && both.contains("GHSA-6vch-q96h-7gc3"), "{both}");
    }
}
