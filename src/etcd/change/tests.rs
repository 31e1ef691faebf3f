use super::*;
use crate::cluster::fit::own;
use crate::peer_url;
use quorate_base::ident::Generation;
use quorate_base::plan::Hold;
use quorate_model::quorum::policy::Acknowledgements;
use std::net::{IpAddr, Ipv4Addr};

fn address(number: u8) -> IpAddr {
    IpAddr::V4(Ipv4Addr::new(10, 0, 0, number))
}

fn name(number: u8) -> NodeName {
    format!("m{number}").parse().unwrap()
}

fn desired(me: u8, masters: &[u8]) -> Desired {
    Desired {
        me: name(me),
        address: address(me),
        members: masters.iter().map(|number| (name(*number), address(*number))).collect(),
        generation: Generation(2),
        ..crate::plan::tests::desired()
    }
}

fn voter(number: u8) -> Listed {
    Listed {
        id: number.into(),
        name: name(number).to_string(),
        peer_urls: vec![peer_url(address(number))],
        client_urls: vec![crate::client_url(address(number))],
        role: Role::Voter,
    }
}

fn view(members: impl IntoIterator<Item = Listed>) -> MemberList {
    MemberList { cluster: 1, ..crate::plan::tests::view(members).unwrap() }
}

fn healthy(numbers: &[u8]) -> BTreeMap<u64, Condition> {
    numbers.iter().map(|number| (u64::from(*number), Condition::Healthy)).collect()
}

/// Returns a watch after which every master has had the time to leave by itself, and no learner is stuck yet.
fn long() -> Watched {
    Watched { still: (1..=9).map(|id| (id, LEAVE_WITHIN)).collect(), ..Watched::default() }
}

fn facts<'a>(
    desired: &'a Desired,
    view: &'a MemberList,
    conditions: &'a BTreeMap<u64, Condition>,
    applied: &'a BTreeMap<u64, u64>,
) -> Facts<'a> {
    Facts { desired, view, conditions, applied }
}

fn due(desired: &Desired, view: &MemberList, conditions: &BTreeMap<u64, Condition>, watched: &Watched) -> Due {
    super::due(facts(desired, view, conditions, &watched.applied), watched)
}

fn ruled(
    desired: &Desired,
    view: &MemberList,
    conditions: &BTreeMap<u64, Condition>,
    wanted: Wanted,
) -> Result<Option<Permit>, Blocked> {
    match rule(wanted, facts(desired, view, conditions, &BTreeMap::new())) {
        Ruling::Permitted(permit) => Ok(Some(permit)),
        Ruling::Done => Ok(None),
        Ruling::Held(blocked) => Err(blocked),
    }
}

fn removal(
    desired: &Desired,
    view: &MemberList,
    conditions: &BTreeMap<u64, Condition>,
    entry: &Listed,
) -> Result<Option<Permit>, Blocked> {
    ruled(desired, view, conditions, Wanted::RemoveMember { cluster: 1, entry: entry.clone() })
}

fn addition(
    desired: &Desired,
    view: &MemberList,
    conditions: &BTreeMap<u64, Condition>,
) -> Result<Option<Permit>, Blocked> {
    let peer_url = peer_url(desired.address);
    ruled(desired, view, conditions, Wanted::AddLearner { cluster: 1, peer_url })
}

fn promotion(
    desired: &Desired,
    view: &MemberList,
    conditions: &BTreeMap<u64, Condition>,
) -> Result<Option<Permit>, Blocked> {
    let member = own(desired, view).map_or(9, |own| own.id);
    ruled(desired, view, conditions, Wanted::Promote { cluster: 1, member })
}

/// Returns which entry is removed, if one is.
fn removes(due: &Due) -> Option<Listed> {
    match due {
        Due::Change(permit) => match permit.wanted() {
            Wanted::RemoveMember { entry, .. } | Wanted::EvictLearner { entry, .. } => Some(entry.clone()),
            other => panic!("{other:?} is no removal"),
        },
        Due::Nothing | Due::Blocked(_) => None,
    }
}

fn hold(due: &Due) -> Option<Hold> {
    match due {
        Due::Blocked(blocked) => Some(blocked.hold),
        _ => None,
    }
}

#[test]
fn fault_12_the_url_says_whose_entry_it_is_and_the_name_may_not_contradict() {
    let desired = desired(1, &[1, 2]);
    assert_eq!(fit(&desired, &voter(2)), Fit::Master(name(2)));
    assert_eq!(fit(&desired, &Listed { name: String::new(), ..voter(2) }), Fit::Master(name(2)));
    assert_eq!(fit(&desired, &voter(3)), Fit::Foreign);
    let moved = Listed { peer_urls: vec![peer_url(address(9))], ..voter(2) };
    assert_eq!(fit(&desired, &moved), Fit::Foreign);
    assert_eq!(fit(&desired, &Listed { name: "m1".into(), ..voter(2) }), Fit::Foreign);
}

#[test]
fn a_list_as_in_the_manifest_asks_for_nothing() {
    let members = view([voter(1), voter(2), voter(3)]);
    assert_eq!(due(&desired(1, &[1, 2, 3]), &members, &healthy(&[1, 2, 3]), &long()), Due::Nothing);
    assert_eq!(
        due(&desired(1, &[1, 2, 3, 4]), &members, &healthy(&[1, 2, 3]), &long()),
        Due::Nothing,
        "m4 adds itself"
    );
}

/// The simulated world found two of five reinstalled masters that waited for each other for ever.
#[test]
fn a_dead_masters_own_entry_goes_also_while_another_master_is_down() {
    let five = view([voter(1), voter(2), voter(3), voter(4), voter(5)]);
    let some = healthy(&[1, 2, 3]);
    let wanted = |me| desired(me, &[1, 2, 3, 4, 5]);
    for me in [4, 5] {
        assert!(removal(&wanted(me), &five, &some, &voter(me)).unwrap().is_some(), "m{me}");
    }
    let waits = |me: u8, masters: &[u8], target: u8| {
        let held = removal(&desired(me, masters), &five, &some, &voter(target)).unwrap_err();
        (held.hold, held.why)
    };
    // One that lives, and one that no manifest names, stay until every other master is back.
    assert_eq!(waits(3, &[1, 2, 3, 4, 5], 3).0, Hold::Waiting);
    let (hold, why) = waits(1, &[1, 2, 3, 4, 6], 5);
    assert_eq!(hold, Hold::Waiting);
    assert!(why.contains("m4 is not healthy"), "{why}");
}

#[test]
fn a_living_master_that_is_replaced_keeps_its_vote_until_the_newcomer_has_one() {
    let all = healthy(&[1, 2, 3, 4]);
    let three = view([voter(1), voter(2), voter(3)]);
    let learner = Listed { role: Role::Learner, ..voter(4) };
    let learns = view([voter(1), voter(2), voter(3), learner]);
    let four = view([voter(1), voter(2), voter(3), voter(4)]);
    let wanted = |me| desired(me, &[1, 2, 4]);
    // The newcomer is added beside it and gets its vote; never fewer than three voters.
    assert!(addition(&wanted(4), &three, &all).unwrap().is_some());
    for members in [&three, &learns] {
        for me in [1, 2] {
            let blocked = due(&wanted(me), members, &all, &long());
            assert_eq!(hold(&blocked), Some(Hold::Waiting), "{blocked:?}");
        }
        // Nor does it go by itself.
        let stays = removal(&wanted(3), members, &all, &voter(3)).unwrap_err();
        assert_eq!(stays.hold, Hold::Waiting, "{stays:?}");
    }
    let Due::Blocked(waits) = due(&wanted(1), &three, &all, &long()) else { panic!() };
    assert!(waits.why.contains("until m4 has a vote"), "{waits:?}");
    assert!(promotion(&wanted(4), &learns, &all).unwrap().is_some());
    assert_eq!(removes(&due(&wanted(1), &four, &all, &long())), Some(voter(3)));
    assert!(removal(&wanted(3), &four, &all, &voter(3)).unwrap().is_some(), "or it goes by itself");
}

#[test]
fn a_dead_master_that_is_replaced_is_removed_first() {
    let members = view([voter(1), voter(2), voter(3)]);
    assert_eq!(removes(&due(&desired(1, &[1, 2, 4]), &members, &healthy(&[1, 2]), &long())), Some(voter(3)));
    assert_eq!(hold(&due(&desired(2, &[1, 2, 4]), &members, &healthy(&[1, 2]), &long())), Some(Hold::Waiting));
    assert!(addition(&desired(4, &[1, 2, 4]), &members, &healthy(&[1, 2])).is_err(), "etcd refuses it too (E8)");
    // It died after its replacement had joined: the promotion costs nothing, and then it goes.
    let learner = Listed { role: Role::Learner, ..voter(4) };
    let learns = view([voter(1), voter(2), voter(3), learner]);
    assert!(promotion(&desired(4, &[1, 2, 4]), &learns, &healthy(&[1, 2])).unwrap().is_some());
    let four = view([voter(1), voter(2), voter(3), voter(4)]);
    assert_eq!(removes(&due(&desired(1, &[1, 2, 4]), &four, &healthy(&[1, 2, 4]), &long())), Some(voter(3)));
}

#[test]
fn fault_22_a_living_master_that_moved_gives_up_its_former_vote_before_it_joins() {
    let mut wanted = desired(1, &[1, 2, 3]);
    wanted.members.insert("m3".parse().unwrap(), "10.9.9.33".parse().unwrap());
    let members = view([voter(1), voter(2), voter(3)]);
    for alive in [healthy(&[1, 2, 3]), healthy(&[1, 2])] {
        assert_eq!(hold(&due(&wanted, &members, &alive, &long())), Some(Hold::Waiting), "it may be mistyped");
        let at_the_old = Desired { members: wanted.members.clone(), ..desired(3, &[1, 2, 3]) };
        assert!(removal(&at_the_old, &members, &alive, &voter(3)).is_err());
        let at_the_new = Desired { address: "10.9.9.33".parse().unwrap(), ..at_the_old };
        assert!(removal(&at_the_new, &members, &alive, &voter(3)).unwrap().is_some());
    }
}

#[test]
fn two_voters_or_five_replace_a_living_one_in_the_same_order() {
    let two = view([voter(1), voter(2)]);
    let blocked = due(&desired(1, &[1, 3]), &two, &healthy(&[1, 2]), &long());
    assert_eq!(hold(&blocked), Some(Hold::Waiting), "{blocked:?}");
    assert!(addition(&desired(3, &[1, 3]), &two, &healthy(&[1, 2])).is_ok());
    let three = view([voter(1), voter(2), voter(3)]);
    assert_eq!(removes(&due(&desired(1, &[1, 3]), &three, &healthy(&[1, 2, 3]), &long())), Some(voter(2)));
    let five = view([1, 2, 3, 4, 5].map(voter));
    assert_eq!(
        hold(&due(&desired(1, &[1, 2, 3, 4, 6]), &five, &healthy(&[1, 2, 3, 4, 5]), &long())),
        Some(Hold::Waiting)
    );
    // Two are replaced at once, as a host sees it that was away for a generation: one after the other.
    let wanted = desired(1, &[1, 2, 3, 6, 7]);
    assert_eq!(hold(&due(&wanted, &five, &healthy(&[1, 2, 3, 4, 5]), &long())), Some(Hold::Waiting));
    let six = view([1, 2, 3, 4, 5, 6].map(voter));
    assert_eq!(removes(&due(&wanted, &six, &healthy(&[1, 2, 3, 4, 5, 6]), &long())), Some(voter(4)));
}

/// Every list of up to four voters of five masters, whoever is healthy: what is permitted leaves at least as many
/// losses to spare as before, or takes out a member that is dead, or shrinks as the manifest asks.
#[test]
fn no_permitted_change_costs_a_loss_that_could_be_survived_before() {
    let signed = |count: usize| i64::try_from(count).unwrap();
    let spare = |voters: usize, healthy: usize| signed(healthy) - signed(quorate_model::quorum::quorum(voters));
    let mut permitted = 0;
    for listed in 1_u8..32 {
        for alive in (0_u8..32).filter(|alive| alive & !listed == 0) {
            let numbers = |bits: u8| (1..=5).filter(|number| bits & (1 << (number - 1)) != 0).collect::<Vec<u8>>();
            let members = view(numbers(listed).into_iter().map(voter));
            let conditions = healthy(&numbers(alive));
            for masters in [&[1, 2, 3][..], &[1, 2, 4], &[1, 2, 3, 4, 5]] {
                for me in 1..=5 {
                    let wanted = desired(me, masters);
                    for target in numbers(listed) {
                        let Ok(Some(_)) = removal(&wanted, &members, &conditions, &voter(target)) else { continue };
                        permitted += 1;
                        let (voters, well) = (listed.count_ones() as usize, alive.count_ones() as usize);
                        let dead = alive & (1 << (target - 1)) == 0;
                        let then = spare(voters - 1, well - usize::from(!dead));
                        let shrinks = voters > masters.len();
                        let own = target == me && masters.contains(&me);
                        assert!(then >= 0, "{listed:b} {alive:b} {masters:?} {target}");
                        assert!(dead || shrinks || own, "{listed:b} {alive:b} {masters:?} {target}: a vote that works");
                        assert!(!dead || then >= spare(voters, well), "{listed:b} {alive:b} {masters:?} {target}");
                    }
                }
            }
        }
    }
    assert!(permitted > 500, "{permitted}");
}

#[test]
fn shrinking_to_one_goes_through_when_it_was_signed_and_only_then() {
    let members = view([voter(1), voter(2)]);
    let unsigned = desired(1, &[1]);
    assert_eq!(hold(&due(&unsigned, &members, &healthy(&[1, 2]), &long())), Some(Hold::Refused));
    let signed = |me, masters: &[u8]| {
        let acknowledged = Acknowledgements { single_master_remains: true, ..Default::default() };
        Desired { acknowledged, ..desired(me, masters) }
    };
    assert_eq!(removes(&due(&signed(1, &[1]), &members, &healthy(&[1, 2]), &long())), Some(voter(2)));
    assert!(removal(&signed(2, &[1]), &members, &healthy(&[1, 2]), &voter(2)).unwrap().is_some(), "m2 goes by itself");
    assert!(removal(&signed(2, &[1]), &members, &healthy(&[1]), &voter(2)).is_err(), "not without a majority");
    // It was signed for one master, and says nothing about a manifest that names more.
    let more = removal(&signed(2, &[1, 2]), &members, &healthy(&[1, 2]), &voter(2));
    assert_eq!(more.unwrap_err().hold, Hold::Refused);
}

#[test]
fn a_promotion_is_judged_like_every_change() {
    let learner = |number| Listed { role: Role::Learner, ..voter(number) };
    let members = view([voter(1), voter(2), learner(3)]);
    assert!(promotion(&desired(3, &[1, 2, 3]), &members, &healthy(&[1, 2])).unwrap().is_some());
    let refused = |members: &MemberList, alive: &[u8]| {
        promotion(&desired(3, &[1, 2, 3]), members, &healthy(alive)).unwrap_err().hold
    };
    assert_eq!(refused(&members, &[1]), Hold::Waiting, "no majority to carry it");
    let newer = MemberList { generation: Some(Generation(9)), ..members.clone() };
    assert_eq!(refused(&newer, &[1, 2]), Hold::Waiting, "a newer manifest has changed the list");
    let turn = quorate_model::reboot_lock::LockState::By(quorate_model::reboot_lock::testing::turn(2, 1));
    let away = MemberList { turn, ..members.clone() };
    let held = promotion(&desired(3, &[1, 2, 3]), &away, &healthy(&[1, 2])).unwrap_err();
    assert!(held.why.contains("m2 holds the reboot lock"), "another master is away on purpose: {held:?}");
    assert!(
        promotion(&desired(3, &[1, 3, 4]), &away, &healthy(&[1, 2])).is_ok(),
        "one that is replaced holds no other one back"
    );
    let lost = MemberList { turn: away.turn.clone(), ..view([voter(1), voter(4), learner(3)]) };
    let promoted = promotion(&desired(3, &[1, 2, 3]), &lost, &healthy(&[1, 4]));
    assert!(promoted.is_ok(), "one without an entry waits for the list itself: {promoted:?}");
    let single = view([voter(1), learner(3)]);
    assert_eq!(refused(&single, &[1]), Hold::Refused, "from one voter to two");
    let recovered =
        crate::cluster::Recovered { nonce: crate::marker::round::Nonce::of([1; 16]), by: None, given_up: vec![7] };
    let back = MemberList { recovered: Some(recovered), ..single };
    assert!(promotion(&desired(3, &[1, 2, 3]), &back, &healthy(&[1])).unwrap().is_some(), "back after a recovery");
    assert_eq!(
        promotion(&desired(4, &[1, 2, 4]), &members, &healthy(&[1, 2])).unwrap_err().hold,
        Hold::Refused,
        "gone"
    );
    let other = ruled(&desired(1, &[1, 2, 3]), &members, &healthy(&[1, 2]), Wanted::Promote { cluster: 1, member: 3 });
    assert_eq!(other.unwrap_err().hold, Hold::Refused, "its own master asks for it");
    let done = ruled(&desired(2, &[1, 2, 3]), &members, &healthy(&[1, 2]), Wanted::Promote { cluster: 1, member: 2 });
    assert_eq!(done, Ok(None), "it votes");
}

#[test]
fn what_comes_before_a_permitted_change_is_decided_here() {
    let learner = Listed { role: Role::Learner, ..voter(3) };
    let members = view([voter(1), voter(2), learner]);
    let (wanted, well) = (desired(3, &[1, 2, 3]), healthy(&[1, 2]));
    let ready = |applied: &[(u64, u64)]| {
        let applied = applied.iter().copied().collect();
        let facts = facts(&wanted, &members, &well, &applied);
        let Ruling::Permitted(permit) = rule(Wanted::Promote { cluster: 1, member: 3 }, facts) else { panic!() };
        matches!(first(&permit, facts), First::Nothing)
    };
    assert!(ready(&[(1, 1000), (3, 900)]) && ready(&[(1, 1000), (3, 1001)]));
    assert!(!ready(&[(1, 1000), (3, 899)]), "too far behind");
    assert!(!ready(&[(1, 1000)]) && !ready(&[(3, 1000)]), "unknown is not in sync");
    // A leader hands on to a healthy voter of the manifest.
    let four = view([voter(1), voter(2), voter(3), voter(4)]);
    let hands_on = |masters: &[u8], alive: &[u8]| {
        let (wanted, well, none) = (desired(1, masters), healthy(alive), BTreeMap::new());
        let facts = facts(&wanted, &four, &well, &none);
        match rule(Wanted::RemoveMember { cluster: 1, entry: voter(1) }, facts) {
            Ruling::Permitted(permit) => Some(first(&permit, facts)),
            _ => None,
        }
    };
    assert_eq!(hands_on(&[2, 3, 4], &[1, 2, 3, 4]), Some(First::HandOn { leader: voter(1), to: 2 }));
    assert_eq!(
        hands_on(&[3, 4], &[1, 2, 3, 4]),
        Some(First::HandOn { leader: voter(1), to: 3 }),
        "m2 is of no manifest"
    );
    let away = MemberList {
        turn: quorate_model::reboot_lock::LockState::By(quorate_model::reboot_lock::testing::turn(2, 1)),
        ..four.clone()
    };
    let (wanted, well, none) = (desired(1, &[1, 2, 3, 4]), healthy(&[1, 2, 3, 4]), BTreeMap::new());
    let next = successor(facts(&wanted, &away, &well, &none), &voter(1)).map(|next| next.id);
    assert_eq!(next, Some(3), "m2 is about to go");
}

#[test]
fn an_eviction_is_asked_again_with_what_is_true_by_then() {
    let learner = Listed { role: Role::Learner, ..voter(3) };
    let (wanted, well) = (desired(1, &[1, 2, 3]), healthy(&[1, 2]));
    let evict = |members: &MemberList, now: Option<u64>| {
        let applied = now.map(|now| (3, now)).into_iter().collect();
        let evict = Wanted::EvictLearner { cluster: 1, entry: learner.clone(), applied: Some(7) };
        rule(evict, facts(&wanted, members, &well, &applied))
    };
    let stuck = view([voter(1), voter(2), learner.clone()]);
    assert!(matches!(evict(&stuck, Some(7)), Ruling::Permitted(_)));
    assert!(matches!(evict(&stuck, None), Ruling::Permitted(_)), "it says nothing");
    assert!(matches!(evict(&stuck, Some(8)), Ruling::Held(_)), "it moves again");
    assert!(matches!(evict(&view([voter(1), voter(2), voter(3)]), Some(7)), Ruling::Held(_)), "it votes");
    assert_eq!(evict(&view([voter(1), voter(2)]), None), Ruling::Done);
    let renamed = view([voter(1), voter(2), Listed { name: "x".into(), ..voter(3) }]);
    assert!(removal(&desired(3, &[1, 2, 3]), &renamed, &well, &voter(3)).is_err(), "not the entry that was meant");
}

#[test]
fn five_shrink_to_three_dead_members_first() {
    let members = view([voter(1), voter(2), voter(3), voter(4), voter(5)]);
    let wanted = desired(1, &[1, 2, 3]);
    assert_eq!(removes(&due(&wanted, &members, &healthy(&[1, 2, 3, 4]), &long())), Some(voter(5)));
    assert_eq!(removes(&due(&wanted, &members, &healthy(&[1, 2, 3, 5]), &long())), Some(voter(4)));
    assert_eq!(
        removes(&due(&wanted, &members, &healthy(&[1, 2, 3]), &long())),
        Some(voter(4)),
        "both dead, one at a time"
    );
}

#[test]
fn an_orphan_learner_goes_first() {
    let orphan = Listed { name: String::new(), client_urls: Vec::new(), role: Role::Learner, ..voter(9) };
    let members = view([voter(1), voter(2), voter(3), orphan.clone()]);
    assert_eq!(removes(&due(&desired(1, &[1, 2, 4]), &members, &healthy(&[1, 2, 3]), &long())), Some(orphan.clone()));
    assert_eq!(
        removes(&due(&desired(1, &[1, 2, 3]), &members, &healthy(&[1, 2]), &long())),
        Some(orphan),
        "whoever is down"
    );
}

#[test]
fn fault_16_the_next_master_is_replaced_only_after_the_first_replacement_votes() {
    let learning = Listed { role: Role::Learner, ..voter(4) };
    let members = view([voter(1), voter(2), voter(3), learning]);
    let due = due(&desired(1, &[1, 2, 4]), &members, &healthy(&[1, 2, 3, 4]), &long());
    assert_eq!(hold(&due), Some(Hold::Waiting));
}

/// Found on a busy machine: m2 was sure to be done in the one look in which no member answered in time, left, and the
/// others waited for it.
#[test]
fn while_no_master_is_known_to_be_healthy_what_is_left_to_do_is_awaited_and_not_forgotten() {
    let members = view([voter(1), voter(2), voter(3), voter(4)]);
    let unknown = due(&desired(2, &[2, 3, 4]), &members, &BTreeMap::new(), &long());
    assert_eq!(hold(&unknown), Some(Hold::Waiting), "{unknown:?}");
    let whole = view([voter(1), voter(2), voter(3)]);
    assert_eq!(due(&desired(2, &[1, 2, 3]), &whole, &BTreeMap::new(), &long()), Due::Nothing);
}

#[test]
fn nobody_is_removed_while_a_listed_master_is_down() {
    let members = view([voter(1), voter(2), voter(3), voter(4), voter(5)]);
    let down = due(&desired(1, &[1, 2, 3]), &members, &healthy(&[1, 2, 4, 5]), &long());
    assert_eq!(hold(&down), Some(Hold::Waiting), "m3 may be rebooting (fault 25)");
}

#[test]
fn a_listed_master_is_never_removed_by_another_one() {
    let members = view([voter(1), voter(2), voter(3)]);
    let refused = removal(&desired(1, &[1, 2, 3]), &members, &healthy(&[1, 2]), &voter(3)).unwrap_err();
    assert_eq!(refused.hold, Hold::Refused);
    assert!(removal(&desired(3, &[1, 2, 3]), &members, &healthy(&[1, 2]), &voter(3)).is_ok(), "its own stale entry");
}

#[test]
fn no_removal_and_no_addition_without_the_quorum_to_carry_it() {
    let members = view([voter(1), voter(2), voter(3)]);
    let wanted = desired(3, &[1, 2, 3]);
    assert!(removal(&wanted, &members, &healthy(&[1]), &voter(3)).is_err());
    let four = desired(4, &[1, 2, 3, 4, 5]);
    assert!(addition(&four, &members, &healthy(&[1, 2, 3])).is_ok());
    assert!(addition(&four, &members, &healthy(&[1, 2])).is_err(), "etcd refuses it too (E8)");
    let learning = view([voter(1), voter(2), voter(3), Listed { role: Role::Learner, ..voter(5) }]);
    assert!(addition(&four, &learning, &healthy(&[1, 2, 3])).is_err(), "one learner at a time");
}

#[test]
fn an_older_manifest_changes_nothing() {
    let members = MemberList { generation: Some(Generation(3)), ..view([voter(1), voter(2), voter(3)]) };
    assert_eq!(hold(&due(&desired(1, &[1, 2, 4]), &members, &healthy(&[1, 2, 3]), &long())), Some(Hold::Waiting));
    assert!(addition(&desired(4, &[1, 2, 4]), &members, &healthy(&[1, 2, 3])).is_err());
}

#[test]
fn a_living_member_of_no_manifest_gets_time_to_leave_and_a_dead_one_does_not() {
    let members = view([voter(1), voter(2), voter(3), voter(4)]);
    let wanted = desired(1, &[1, 2, 4]);
    let alive = due(&wanted, &members, &healthy(&[1, 2, 3, 4]), &Watched::default());
    assert!(matches!(&alive, Due::Blocked(blocked) if blocked.unblock == "that member removing itself"), "{alive:?}");
    assert_eq!(removes(&due(&wanted, &members, &healthy(&[1, 2, 4]), &Watched::default())), Some(voter(3)));
}

#[test]
fn a_stuck_learner_is_evicted_by_one_master_when_its_own_host_does_not_answer() {
    let learner = Listed { role: Role::Learner, ..voter(3) };
    let members = view([voter(1), voter(2), learner.clone()]);
    let watched = |still, answering: &[u8]| Watched {
        still: [(3, still)].into(),
        applied: [(1, 1000), (3, 7)].into(),
        answering: answering.iter().map(|number| name(*number)).collect(),
    };
    let due = |me, watched: &Watched| due(&desired(me, &[1, 2, 3]), &members, &healthy(&[1, 2]), watched);
    assert_eq!(due(1, &watched(LEAVE_WITHIN, &[])), Due::Nothing, "a joining one is left alone");
    assert_eq!(removes(&due(1, &watched(EVICT_AFTER, &[]))), Some(learner));
    assert_eq!(hold(&due(2, &watched(EVICT_AFTER, &[]))), Some(Hold::Waiting), "it is the turn of m1");
    assert_eq!(hold(&due(1, &watched(EVICT_AFTER, &[3]))), Some(Hold::Waiting), "its master can help itself");
    assert_eq!(due(3, &watched(EVICT_AFTER, &[])), Due::Nothing, "its own learner is the plan's row");
}
