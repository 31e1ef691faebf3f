use super::Path::{HostOnly, Silent, SmallFrames, Whole};
use super::*;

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
