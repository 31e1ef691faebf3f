use super::*;
use crate::marker::formers::InitialMembers;
use proptest::prelude::*;
use std::net::{IpAddr, Ipv4Addr};

fn name(number: usize) -> NodeName {
    format!("m{number}").parse().unwrap()
}

fn desired(me: usize, masters: &[usize]) -> Desired {
    let address = |number: usize| IpAddr::V4(Ipv4Addr::new(10, 0, 0, u8::try_from(number).unwrap()));
    Desired {
        me: name(me),
        address: address(me),
        members: masters.iter().map(|number| (name(*number), address(*number))).collect(),
        ..crate::plan::tests::desired()
    }
}

fn attest(desired: &Desired, data: DataDirectory, held: MarkerState) -> Attestation {
    Attestation {
        node: desired.me.clone(),
        cluster: desired.cluster.clone(),
        generation: desired.generation,
        digest: desired.digest,
        data,
        held,
        formers: InitialMembers::NotSeen,
        clock_s: 0,
    }
}

fn empty(me: usize, held: MarkerState) -> Attestation {
    attest(&desired(me, &[1, 2, 3]), DataDirectory::Empty, held)
}

fn round(seed: u8) -> Round {
    let desired = desired(1, &[1, 2, 3]);
    Round { cluster: desired.cluster, members: desired.members, nonce: Nonce::of([seed; 16]) }
}

fn prepared(seed: u8) -> MarkerState {
    MarkerState::Marker(Marker::Prepared { round: round(seed) })
}

fn heard(attestations: impl IntoIterator<Item = Attestation>) -> BTreeMap<NodeName, Heard> {
    attestations.into_iter().map(|it| (it.node.clone(), Heard::Attested(Box::new(it)))).collect()
}

/// Returns what master 1, which leads, does when the other two attest this.
fn lead(own: MarkerState, second: Attestation, third: Attestation) -> Move {
    next(&desired(1, &[1, 2, 3]), &empty(1, own), &heard([second, third]), Nonce::of([9; 16]))
}

#[test]
fn the_leader_draws_prepares_asks_and_commits_in_this_order() {
    let nothing = |me| empty(me, MarkerState::Nothing);
    assert_eq!(lead(MarkerState::Nothing, nothing(2), nothing(3)), Move::Persist(Marker::Prepared { round: round(9) }));
    assert_eq!(lead(prepared(9), nothing(2), nothing(3)), Move::Ask { round: round(9), to: vec![name(2), name(3)] });
    assert_eq!(lead(prepared(9), nothing(2), empty(3, prepared(9))), Move::Ask { round: round(9), to: vec![name(2)] });
    assert_eq!(
        lead(prepared(9), empty(2, prepared(9)), empty(3, prepared(9))),
        Move::Persist(Marker::Committed { round: round(9) })
    );
}

#[test]
fn a_leader_without_a_marker_takes_the_round_its_peers_hold() {
    let expected = Move::Persist(Marker::Prepared { round: round(5) });
    assert_eq!(lead(MarkerState::Nothing, empty(2, prepared(5)), empty(3, MarkerState::Nothing)), expected);
}

#[test]
fn two_rounds_at_once_are_refused() {
    let refused = lead(MarkerState::Nothing, empty(2, prepared(5)), empty(3, prepared(6)));
    assert!(matches!(refused, Move::Refuse { .. }), "{refused:?}");
}

#[test]
fn a_silent_master_is_not_an_empty_one() {
    let mut answers = heard([empty(2, prepared(9))]);
    answers.insert(name(3), Heard::Silent { why: "timed out".into() });
    let waits = next(&desired(1, &[1, 2, 3]), &empty(1, prepared(9)), &answers, Nonce::of([9; 16]));
    assert_eq!(waits, Move::Wait { on: BTreeMap::from([(name(3), "timed out".to_owned())]) });
}

#[test]
fn everything_but_an_empty_master_with_the_same_manifest_is_waited_for() {
    let other = |change: &dyn Fn(&mut Attestation)| {
        let mut attestation = empty(3, MarkerState::Nothing);
        change(&mut attestation);
        attestation
    };
    let committed = MarkerState::Marker(Marker::Committed { round: round(1) });
    let formed = MarkerState::Marker(Marker::Formed { cluster: desired(1, &[1, 2, 3]).cluster, etcd: 1, member: 2 });
    let table: [(&str, Attestation); 9] = [
        ("another time", other(&|it| it.clock_s = 61)),
        ("another generation", other(&|it| it.generation = Generation(2))),
        ("other bytes", other(&|it| it.digest = Digest::of(b"fork"))),
        ("another cluster", other(&|it| it.cluster = "00000000-5d0e-4b8e-9a3f-6f2f7a1d9c10".parse().unwrap())),
        ("data", other(&|it| it.data = DataDirectory::HasWal)),
        ("unknown storage", other(&|it| it.data = DataDirectory::Unknown { why: "not mounted".into() })),
        ("an unreadable marker", other(&|it| it.held = MarkerState::Unknown { why: "torn".into() })),
        ("a commitment this master never agreed to", other(&|it| it.held = committed.clone())),
        ("a cluster", other(&|it| it.held = formed.clone())),
    ];
    for (what, third) in table {
        let moved = lead(MarkerState::Nothing, empty(2, MarkerState::Nothing), third);
        let Move::Wait { on } = moved else { panic!("{what}: {moved:?}") };
        assert_eq!(on.keys().collect::<Vec<_>>(), [&name(3)], "{what}");
    }
}

#[test]
fn a_prepared_straggler_commits_what_a_peer_committed_once_every_master_attests_that_very_round() {
    let executed = |seed| MarkerState::Marker(Marker::Executed { round: round(seed), untouched: None });
    let committed = |seed| MarkerState::Marker(Marker::Committed { round: round(seed) });
    let follow = |first: MarkerState, second: Heard| {
        let leader = attest(&desired(1, &[1, 2, 3]), DataDirectory::HasWal, first);
        let mut answers = heard([leader]);
        answers.insert(name(2), second);
        next(&desired(3, &[1, 2, 3]), &empty(3, prepared(4)), &answers, Nonce::of([9; 16]))
    };
    let second = |held| Heard::Attested(Box::new(empty(2, held)));
    let noted = Move::Persist(Marker::Committed { round: round(4) });
    for first in [committed(4), executed(4)] {
        for agrees in [prepared(4), committed(4), executed(4)] {
            assert_eq!(follow(first.clone(), second(agrees)), noted, "{first:?}");
        }
        let silent = Heard::Silent { why: "down".into() };
        let others =
            [second(MarkerState::Nothing), second(prepared(5)), second(committed(5)), second(executed(5)), silent];
        for other in others {
            let waits = follow(first.clone(), other.clone());
            let Move::Wait { on } = waits else { panic!("{other:?}: {waits:?}") };
            assert_eq!(on.keys().collect::<Vec<_>>(), [&name(2)], "{other:?}");
        }
    }
    // Another master committed, and to another round.
    for other in [committed(5), executed(5)] {
        let moved = follow(other.clone(), second(prepared(4)));
        assert!(matches!(moved, Move::Wait { .. }), "{other:?}: {moved:?}");
    }
}

/// Its cluster may run: this master joins it, and does not wait for others to attest the round that it holds itself.
#[test]
fn a_peer_that_committed_another_round_has_not_committed_this_one() {
    let committed = MarkerState::Marker(Marker::Committed { round: round(4) });
    let waits = lead(prepared(5), empty(2, committed), empty(3, prepared(5)));
    let Move::Wait { on } = waits else { panic!("{waits:?}") };
    assert_eq!(on.keys().collect::<Vec<_>>(), [&name(2)]);
    assert!(on[&name(2)].contains("joins once that cluster answers"), "{on:?}");
}

#[test]
fn a_wiped_master_beside_a_committed_one_never_commits() {
    let answers = heard([empty(1, MarkerState::Marker(Marker::Committed { round: round(4) })), empty(2, prepared(4))]);
    let moved = next(&desired(3, &[1, 2, 3]), &empty(3, MarkerState::Nothing), &answers, Nonce::of([9; 16]));
    assert!(matches!(moved, Move::Wait { .. }), "{moved:?}");
}

#[test]
fn only_the_leader_with_the_same_manifest_and_masters_is_obeyed() {
    let me = desired(2, &[1, 2, 3]);
    let request = Prepare { generation: me.generation, digest: me.digest, round: round(7) };
    let own = |held| attest(&me, DataDirectory::Empty, held);
    let accepted = PrepareReply::Persist(Marker::Prepared { round: round(7) });
    assert_eq!(prepare(&me, &own(MarkerState::Nothing), &name(1), &request), accepted);
    assert_eq!(prepare(&me, &own(prepared(7)), &name(1), &request), PrepareReply::Held);
    let former = Round { members: desired(1, &[1, 2, 4]).members, ..round(3) };
    let against = InitialMembers::Of { masters: desired(1, &[1, 2, 4]).members };
    let foreign = Round { members: desired(1, &[1, 2]).members, ..round(7) };
    let refused = [
        prepare(&me, &own(MarkerState::Marker(Marker::Prepared { round: former })), &name(1), &request),
        prepare(&me, &Attestation { formers: against, ..own(MarkerState::Nothing) }, &name(1), &request),
        prepare(&me, &own(MarkerState::Nothing), &name(3), &request),
        prepare(&me, &own(MarkerState::Nothing), &name(1), &Prepare { generation: Generation(2), ..request.clone() }),
        prepare(&me, &own(MarkerState::Nothing), &name(1), &Prepare { digest: Digest::of(b""), ..request.clone() }),
        prepare(&me, &own(MarkerState::Nothing), &name(1), &Prepare { round: foreign, ..request.clone() }),
        prepare(&me, &own(prepared(8)), &name(1), &request),
        prepare(&me, &own(MarkerState::Marker(Marker::Committed { round: round(7) })), &name(1), &request),
        prepare(&me, &own(MarkerState::Unknown { why: "torn".into() }), &name(1), &request),
        prepare(&me, &attest(&me, DataDirectory::HasWal, MarkerState::Nothing), &name(1), &request),
    ];
    for (row, answer) in refused.iter().enumerate() {
        assert!(matches!(answer, PrepareReply::Refuse(_)), "row {row}: {answer:?}");
    }
}

/// An event at one of the masters.
#[derive(Debug, Clone)]
enum Event {
    /// It asks those of the others that the bits name; the rest is silent.
    Poll { me: usize, reach: u8 },
    /// It acts on its last poll, however old; a request to prepare reaches only those that the bits name.
    Act { me: usize, reach: u8 },
    /// It starts etcd `new` if it may; the bit says whether the power fails before the first log is written.
    Start { me: usize, cut: u8 },
    /// It is killed: what it heard is gone, what it noted is not.
    Crash { me: usize },
    /// It is reinstalled: everything is gone.
    Wipe { me: usize },
}

/// Masters with their disks. Numbers are 0-based here.
struct World {
    held: Vec<MarkerState>,
    data: Vec<DataDirectory>,
    polled: Vec<Option<BTreeMap<NodeName, Heard>>>,
    /// Rounds that each master ever prepared.
    ever_prepared: Vec<Vec<Nonce>>,
    drawn: u8,
    masters: Vec<usize>,
}

impl World {
    fn new(count: usize) -> Self {
        Self {
            held: vec![MarkerState::Nothing; count],
            data: vec![DataDirectory::Empty; count],
            polled: vec![None; count],
            ever_prepared: vec![Vec::new(); count],
            drawn: 0,
            masters: (1..=count).collect(),
        }
    }

    fn desired(&self, me: usize) -> Desired {
        desired(me + 1, &self.masters)
    }

    fn attest(&self, me: usize) -> Attestation {
        attest(&self.desired(me), self.data[me].clone(), self.held[me].clone())
    }

    fn persist(&mut self, me: usize, marker: Marker) {
        match &marker {
            Marker::Prepared { round } => self.ever_prepared[me].push(round.nonce),
            Marker::Committed { round } => {
                assert_eq!(
                    self.held[me],
                    MarkerState::Marker(Marker::Prepared { round: round.clone() }),
                    "only what was agreed to since the last wipe is committed"
                );
                let unanimous = self.ever_prepared.iter().all(|rounds| rounds.contains(&round.nonce));
                assert!(unanimous, "a commitment without unanimity");
            }
            other => panic!("genesis never notes {other}"),
        }
        self.held[me] = MarkerState::Marker(marker);
    }

    fn happen(&mut self, event: &Event) {
        let count = self.held.len();
        let reaches = |reach: u8, other: usize| reach & (1 << other) != 0;
        match *event {
            Event::Poll { me, reach } => {
                let answer = |other: usize| match reaches(reach, other) {
                    true => Heard::Attested(Box::new(self.attest(other))),
                    false => Heard::Silent { why: "lost".into() },
                };
                let polled = (0..count).filter(|other| *other != me).map(|other| (name(other + 1), answer(other)));
                self.polled[me] = Some(polled.collect());
            }
            Event::Act { me, reach } => {
                let Some(polled) = self.polled[me].take() else { return };
                self.drawn += 1;
                match next(&self.desired(me), &self.attest(me), &polled, Nonce::of([self.drawn; 16])) {
                    Move::Persist(marker) => self.persist(me, marker),
                    Move::Ask { round, to } => {
                        let own = self.desired(me);
                        let request = Prepare { generation: own.generation, digest: own.digest, round };
                        for other in (0..count).filter(|other| to.contains(&name(other + 1)) && reaches(reach, *other))
                        {
                            if let PrepareReply::Persist(marker) =
                                prepare(&self.desired(other), &self.attest(other), &name(me + 1), &request)
                            {
                                self.persist(other, marker);
                            }
                        }
                    }
                    Move::Wait { .. } | Move::Done | Move::Refuse { .. } => {}
                }
            }
            Event::Start { me, cut } => {
                if let MarkerState::Marker(Marker::Committed { round }) = self.held[me].clone() {
                    self.held[me] = MarkerState::Marker(Marker::Executed { round, untouched: None });
                    if cut & 1 == 0 {
                        self.data[me] = DataDirectory::HasWal;
                    }
                    self.polled[me] = None;
                }
            }
            Event::Crash { me } => self.polled[me] = None,
            Event::Wipe { me } => {
                self.polled[me] = None;
                self.held[me] = MarkerState::Nothing;
                self.data[me] = DataDirectory::Empty;
            }
        }
        let mut committed: Vec<_> = self.held.iter().filter_map(committed_round).map(|round| round.nonce).collect();
        committed.sort();
        committed.dedup();
        assert!(committed.len() <= 1, "two tokens: {committed:?}");
    }

    /// Every master polls and acts in turn, with nothing lost.
    fn calm(&mut self, turns: usize) {
        for _ in 0..turns {
            for me in 0..self.held.len() {
                self.happen(&Event::Poll { me, reach: u8::MAX });
                self.happen(&Event::Act { me, reach: u8::MAX });
            }
        }
    }
}

fn events(count: usize, wipes: bool) -> impl Strategy<Value = Vec<Event>> {
    let me = 0..count;
    let event = (me, any::<u8>(), 0..if wipes { 20 } else { 19 }).prop_map(|(me, reach, kind)| match kind {
        // Mostly whole polls, so that runs get far enough to be dangerous.
        0..=5 => Event::Poll { me, reach: u8::MAX },
        6..=7 => Event::Poll { me, reach },
        8..=13 => Event::Act { me, reach: u8::MAX },
        14..=15 => Event::Act { me, reach },
        16..=17 => Event::Start { me, cut: reach },
        18 => Event::Crash { me },
        _ => Event::Wipe { me },
    });
    proptest::collection::vec(event, 0..120)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(1500))]

    #[test]
    fn no_loss_crash_or_wipe_brings_two_tokens_to_life(events in events(3, true)) {
        let mut world = World::new(3);
        events.iter().for_each(|event| world.happen(event));
        world.calm(6);
    }

    #[test]
    fn without_a_wipe_all_masters_end_committed_to_one_round(events in events(5, false)) {
        let mut world = World::new(5);
        events.iter().for_each(|event| world.happen(event));
        world.calm(6);
        let rounds: Vec<_> = world.held.iter().filter_map(committed_round).map(|round| round.nonce).collect();
        prop_assert_eq!(rounds.len(), 5);
        prop_assert!(rounds.windows(2).all(|pair| pair[0] == pair[1]));
    }
}

#[test]
fn the_simulation_reaches_commitments_and_wipes_after_them() {
    let mut world = World::new(3);
    world.calm(3);
    assert_eq!(world.held.iter().filter_map(committed_round).count(), 3);
    world.happen(&Event::Wipe { me: 2 });
    world.calm(3);
    assert_eq!(world.held[2], MarkerState::Nothing, "a wiped master does not form again beside committed ones");
}

/// Returns masters of a later generation, as they attest; `knows` are those that took part in the first one.
fn later(generation: u64, masters: &[usize], knows: &[(usize, &[usize])]) -> (Desired, Vec<Attestation>) {
    let wanted = |me| Desired { generation: Generation(generation), ..desired(me, masters) };
    let attestations = masters.iter().map(|me| {
        let formers = knows
            .iter()
            .find(|(who, _)| who == me)
            .map_or(InitialMembers::NotSeen, |(_, first)| InitialMembers::Of { masters: desired(*me, first).members });
        Attestation { formers, ..attest(&wanted(*me), DataDirectory::Empty, MarkerState::Nothing) }
    });
    (wanted(masters[0]), attestations.collect())
}

fn leads(generation: u64, masters: &[usize], knows: &[(usize, &[usize])]) -> Move {
    let (desired, attestations) = later(generation, masters, knows);
    next(&desired, &attestations[0], &heard(attestations[1..].to_vec()), Nonce::of([9; 16]))
}

/// The counterexample: generation 1 was formed by m1, m2 and m3; two generations, still in `genesis`, put m4 and m5 in
/// the places of m2 and m3, which never saw them; then m1 was wiped. All that generation 3 lists is empty and
/// unanimous.
#[test]
fn a_second_cluster_is_never_formed_beside_the_living_data_of_masters_that_are_listed_no_longer() {
    let refused = leads(3, &[1, 4, 5], &[]);
    let Move::Refuse { why } = refused else { panic!("{refused:?}") };
    assert!(why.contains("none of its masters knows the first") && why.contains("'formed'"), "{why}");
    // Its neighbours: another master remembers, as one that leads, follows or was prepared then.
    let first: &[usize] = &[1, 2, 3];
    assert!(matches!(leads(3, &[1, 4, 5], &[(1, first)]), Move::Refuse { .. }), "m1 was not wiped");
    let waits = leads(3, &[1, 2, 4], &[(2, first)]);
    assert!(matches!(&waits, Move::Wait { on } if on[&name(2)].contains("m3 (10.0.0.3)")), "{waits:?}");
    let (desired, mut attestations) = later(2, &[1, 2, 4], &[]);
    attestations[0].held = prepared(4);
    let prepared_then = next(&desired, &attestations[0], &heard(attestations[1..].to_vec()), Nonce::of([9; 16]));
    assert!(matches!(prepared_then, Move::Refuse { .. }), "the others may have committed: {prepared_then:?}");
    let (desired, mut attestations) = later(2, &[1, 2, 4], &[]);
    attestations[1].held = prepared(4);
    let beside = next(&desired, &attestations[0], &heard(attestations[1..].to_vec()), Nonce::of([9; 16]));
    assert!(matches!(beside, Move::Wait { .. }), "{beside:?}");
}

#[test]
fn a_later_generation_with_the_masters_of_the_first_one_forms_when_one_of_them_vouches() {
    let first: &[usize] = &[1, 2, 3];
    for knows in [&[(1, first)][..], &[(2, first)], &[(3, first)], &[(1, first), (2, first), (3, first)]] {
        let moved = leads(2, first, knows);
        assert!(matches!(moved, Move::Persist(Marker::Prepared { .. })), "{knows:?}: {moved:?}");
    }
    assert!(matches!(leads(2, first, &[]), Move::Refuse { .. }), "no master knows");
    assert!(matches!(leads(1, first, &[]), Move::Persist(_)), "it is the first one");
    let torn = |me: usize| {
        let (desired, mut attestations) = later(1, first, &[]);
        attestations[me].formers = InitialMembers::Unknown { why: "torn".into() };
        next(&desired, &attestations[0], &heard(attestations[1..].to_vec()), Nonce::of([9; 16]))
    };
    assert!(matches!(torn(0), Move::Refuse { .. }), "unknown is not absent");
    assert!(matches!(torn(1), Move::Wait { .. }));
}

/// A lie of a hostile master: an attestation to one of the others, or a request to it.
#[derive(Debug, Clone)]
enum Lie {
    /// An honest master polls; the hostile one attests this marker with this round, other honest ones are reached or
    /// not.
    Poll { me: usize, reach: u8, marker: u8, round: u8 },
    /// An honest master acts on what it heard.
    Act { me: usize },
    /// The hostile one, whatever its name, asks to prepare for this round.
    Ask { to: usize, round: u8 },
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(3000))]

    /// One of three is hostile, the one that leads among them: it tells each of the others what it likes.
    #[test]
    fn one_hostile_master_brings_no_two_honest_ones_to_two_rounds(
        hostile in 0usize..3,
        lies in proptest::collection::vec(prop_oneof![
            4 => (0usize..3, any::<u8>(), 0u8..4, 1u8..4).prop_map(|(me, reach, marker, round)|
                Lie::Poll { me, reach: reach | 1 << (reach % 3), marker, round }),
            4 => (0usize..3).prop_map(|me| Lie::Act { me }),
            3 => (0usize..3, 1u8..4).prop_map(|(to, round)| Lie::Ask { to, round }),
        ], 0..60)
    ) {
        let mut world = World::new(3);
        for lie in lies {
            match lie {
                Lie::Poll { me, .. } | Lie::Act { me } if me == hostile => {}
                Lie::Ask { to, .. } if to == hostile => {}
                Lie::Poll { me, reach, marker, round: seed } => {
                    let kept = std::mem::replace(&mut world.held[hostile], match marker {
                        0 => MarkerState::Nothing,
                        1 => prepared(seed),
                        2 => MarkerState::Marker(Marker::Committed { round: round(seed) }),
                        _ => MarkerState::Marker(Marker::Executed { round: round(seed), untouched: None }),
                    });
                    let answer = |other: usize| match other == hostile || reach & (1 << other) != 0 {
                        true => Heard::Attested(Box::new(world.attest(other))),
                        false => Heard::Silent { why: "lost".into() },
                    };
                    let polled: BTreeMap<_, _> =
                        (0..3).filter(|other| *other != me).map(|other| (name(other + 1), answer(other))).collect();
                    world.polled[me] = Some(polled);
                    world.held[hostile] = kept;
                }
                Lie::Act { me } => {
                    let Some(polled) = world.polled[me].take() else { continue };
                    let own = world.desired(me);
                    match next(&own, &world.attest(me), &polled, Nonce::of([3; 16])) {
                        Move::Persist(marker) => world.held[me] = MarkerState::Marker(marker),
                        Move::Ask { round, to } => for other in (0..3).filter(|other| to.contains(&name(other + 1))) {
                            let request = Prepare { generation: own.generation, digest: own.digest, round: round.clone() };
                            let answer = prepare(&world.desired(other), &world.attest(other), &own.me, &request);
                            if let (PrepareReply::Persist(marker), true) = (answer, other != hostile) {
                                world.held[other] = MarkerState::Marker(marker);
                            }
                        },
                        Move::Wait { .. } | Move::Done | Move::Refuse { .. } => {}
                    }
                }
                Lie::Ask { to, round: seed } => {
                    let own = world.desired(to);
                    let request = Prepare { generation: own.generation, digest: own.digest, round: round(seed) };
                    if let PrepareReply::Persist(marker) = prepare(&own, &world.attest(to), &name(hostile + 1), &request) {
                        world.held[to] = MarkerState::Marker(marker);
                    }
                }
            }
            let mut committed: Vec<_> = (0..3)
                .filter(|me| *me != hostile)
                .filter_map(|me| committed_round(&world.held[me]))
                .map(|round| round.nonce)
                .collect();
            committed.dedup();
            prop_assert!(committed.len() <= 1, "two rounds: {:?}", committed);
        }
    }
}

#[test]
fn a_correction_forms_the_cluster_only_where_the_first_masters_cannot_have_committed() {
    let mistyped = |hosts: [u8; 3]| (1..).map(name).zip(hosts.map(|host| IpAddr::from([10, 0, 0, host]))).collect();
    for (what, generation, first, noted, forms) in [
        ("one address", 2, mistyped([1, 2, 30]), 3, true),
        ("found before m3 was installed", 2, mistyped([1, 2, 30]), 1, true),
        ("every address, at the second attempt", 3, mistyped([10, 20, 30]), 3, true),
        ("a name and its address", 2, desired(1, &[1, 2, 9]).members, 3, true),
        ("the first m2 and m3 may run elsewhere", 2, mistyped([1, 20, 30]), 1, false),
        ("generation 2 may have formed it with another m3", 3, mistyped([1, 2, 30]), 2, false),
    ] {
        let (desired, mut all) = later(generation, &[1, 2, 3], &[]);
        let note = InitialMembers::Of { masters: first };
        all[..noted].iter_mut().for_each(|master| master.formers = note.clone());
        match next(&desired, &all[0], &heard(all[1..].to_vec()), Nonce::of([9; 16])) {
            Move::Refuse { why } => assert!(!forms && why.contains("'quorate etcd reset --yes'"), "{what}: {why}"),
            other => assert!(forms && matches!(other, Move::Persist(_)), "{what}: {other:?}"),
        }
    }
}
