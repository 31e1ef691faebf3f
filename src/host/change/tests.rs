use super::Path::{HostOnly, Silent, SmallFrames, Whole};
use super::*;
use crate::ident::Generation;
use crate::turn::permission::{List, Peer, Told};
use crate::turn::{BootId, Held, Purpose, Turn};

fn peers(paths: &[Path]) -> Peers {
    (2..).zip(paths).map(|(number, path)| (format!("m{number}").parse().unwrap(), *path)).collect()
}

#[test]
fn a_voter_needs_the_lock_until_it_has_been_cut_off_for_a_minute() {
    for (may_vote, paths, seconds, expected) in [
        (true, &[Whole, Whole][..], 0, Method::Locked),
        (true, &[Silent, Silent], 59, Method::Locked),
        (true, &[Silent, Silent], 60, Method::Unlocked),
        (true, &[], 0, Method::Unlocked),
        (false, &[HostOnly, Silent], 0, Method::Unlocked),
        (false, &[Silent, Silent], 0, Method::AtOnce),
    ] {
        assert_eq!(method(may_vote, true, &peers(paths), Duration::from_secs(seconds)), expected, "{paths:?}");
    }
    let on_dhcp = |may_vote| method(may_vote, false, &peers(&[Whole]), Duration::ZERO);
    assert_eq!([on_dhcp(false), on_dhcp(true)], [Method::AtOnce, Method::Locked]);
}

#[test]
fn a_trial_is_kept_only_if_no_path_got_worse_and_one_works() {
    let judged = |before: &[Path], after: &[Path]| verdict(&peers(before), &peers(after), &[]);
    assert_eq!(judged(&[Whole, Silent], &[Whole, Silent]), Ok(()));
    assert_eq!(judged(&[Silent, Silent], &[HostOnly, Silent]), Ok(()));
    assert!(judged(&[Whole, Whole], &[Whole, Silent]).unwrap_err().contains("m3"));
    assert!(judged(&[Whole, Whole], &[SmallFrames, Whole]).unwrap_err().contains("MTU"));
    assert!(judged(&[Silent, Silent], &[Silent, SmallFrames]).is_err());
    assert!(verdict(&peers(&[]), &peers(&[]), &["10.0.0.9".parse().unwrap()]).unwrap_err().contains("10.0.0.9"));
}

fn allowed(change: impl FnOnce(&mut List)) -> bool {
    let told = Told { generation: Generation(1), open: None, trying: None, router: true, ails: Some("probe".into()) };
    let peer =
        |name: &str| Peer { name: name.parse().unwrap(), seat: Seat::Voter, unhealthy: None, told: Some(told.clone()) };
    let mut list = List {
        own: Seat::Voter,
        leads: false,
        peers: vec![peer("m2"), peer("m3")],
        strangers: Vec::new(),
        changed_by: None,
        held: Held::Free,
        at_work: None,
        alarms: Vec::new(),
    };
    change(&mut list);
    may_try(&Facts { me: "m1".parse().unwrap(), generation: Generation(1), cluster: Cluster::Read(list) })
        == Safety::Safe
}

#[test]
fn a_trial_begins_only_when_the_others_keep_the_quorum_and_the_lock_is_free() {
    let held = |holder: &str, reason: &str| {
        let (holder, boot) = (holder.parse().unwrap(), BootId::read(&"a".repeat(32)).unwrap());
        let since = jiff::Timestamp::UNIX_EPOCH;
        Held::By(Turn { holder, boot, purpose: Purpose::Reboot, reason: reason.into(), since, image: None })
    };
    let strangers = |count| vec![("old".to_owned(), Seat::Voter); count];
    assert!(allowed(|_| {}));
    assert!(allowed(|list| list.held = held("m1", REASON)));
    assert!(allowed(|list| (list.own, list.strangers) = (Seat::Absent, strangers(1))));
    assert!(!allowed(|list| (list.own, list.strangers) = (Seat::Absent, strangers(2))));
    assert!(!allowed(|list| list.strangers = strangers(1)));
    assert!(!allowed(|list| list.held = held("m1", "firmware")));
    assert!(!allowed(|list| list.held = held("m2", REASON)));
    assert!(!allowed(|list| list.peers[0].unhealthy = Some("silent".into())));
}
