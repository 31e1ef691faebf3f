//! Many seeds, and what they found once.

use super::faults::Event;
use super::story::{Outcome, live, shrunk};
use std::sync::Mutex;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

/// Seeds of `make test-simulation`; `make prove SEEDS=…` looks at more.
const SEEDS: u64 = 40;

fn years(lasted: Duration) -> f64 {
    lasted.as_secs_f64() / (365.25 * 86_400.0)
}

/// Says what happened in a world that broke a law, and how to see it again.
fn report(seed: u64, Outcome { told, broken, .. }: &Outcome, events: &[Event]) -> String {
    let events: Vec<String> = events.iter().map(Event::to_string).collect();
    let (law, how) = broken.clone().unwrap();
    let from = told.len().saturating_sub(80);
    format!(
        "seed {seed} breaks a law: {law}\n  {how}\n{}\nagain: make prove SEED={seed} EVENTS={}",
        told[from..].join("\n"),
        events.join(",")
    )
}

#[test]
fn the_same_seed_is_the_same_world_byte_for_byte() {
    for seed in [0, 3, 55] {
        let (one, other) = (live(seed, None), live(seed, None));
        assert!(one.told.len() > 10, "{one:?}");
        assert_eq!(one, other, "seed {seed}");
    }
}

/// Each was found by a seed, and stands here by its fewest events.
#[test]
fn what_the_worlds_found_stays_mended() {
    for (what, seed, events) in [
        ("two of five that lost their disks waited for each other", 0, "w3.0.0@1000000,w4.0.0@1000100"),
        (
            "a leader restarted beside two that do not reach each other",
            7,
            "c1.2.1339270@1000000,S0.0.9794@1100000,k0.0.0@1900000",
        ),
        (
            "the holder of the turn waited for a removal that waited for the turn",
            0,
            "F0.0.100@700000,B2.0.0@1000000,G0.0.100@1020000",
        ),
        (
            "the holder of the turn waited for a newcomer that waited for the turn",
            0,
            "F0.0.100@700000,B0.0.0@1000000,R2.0.100@1020000",
        ),
        (
            "the holder of the turn lost its data, and the list had no room for it until the others changed it",
            72,
            "i1.2.253@869344,R5.5.94379@1137382,B5.6.308@1146590,i5.6.480741@1317921,G3.1.1108@1558701,\
             d3.0.211779@1787626",
        ),
        (
            "a copy of a member's data that is younger than its mark was started for ever",
            195,
            "w6.3.2931483@795413,R0.1.73378@867392,k1.0.970448@898568,b6.6.5461@946445",
        ),
        (
            "a host that was named no longer before it was a member held the VIP",
            1136,
            "G6.6.5652@829560,G1.3.1033@860471,G5.1.7439@875394,G3.1.21584@884587,d2.6.264@884588,e2.0.5675@884919,\
             d1.2.478979@886958,c1.3.1881780@888922,c5.0.15285@889879,p0.2.224473@894003",
        ),
        (
            "all masters were replaced, and a former one that had lost its disk kept every newcomer out",
            1819,
            "R5.4.21021@692593,B0.1.19179@692595,w2.0.671@709958,S3.6.9569@717583,w4.6.3381@723711,e0.4.344@732538,\
             S2.3.615@760861,R6.6.10726@771620,R0.4.692@781979",
        ),
        (
            "an unhealthy newcomer was taken for another speaker by masters that had not heard of its generation",
            3510,
            "f0.0.1089@863671,f3.4.133@875484,R4.4.88610@877022,d3.5.2516096@887595,e4.1.171@957290,\
             f6.3.175@957310,R4.3.452@982893,e3.0.31877@1039734,p4.5.279107@1091631,R3.3.156563@1150757,\
             w5.1.295173@1232329,e5.3.151@1282082,f2.5.159278@1357059,G3.2.5599583@1421324,f6.1.615088@1423075,\
             e6.6.27348@1552720,p2.5.4537371@1601211,f2.2.11644@1629952,f0.5.36182@1634635,w1.1.1319366@1719993",
        ),
    ] {
        let outcome = live(seed, Some(&events_of(events)));
        assert_eq!(outcome.broken, None, "{what}:\n{}", outcome.told.join("\n"));
        let had_the_turn = outcome.told.iter().any(|line| line.contains("goes down with the turn"));
        assert!(had_the_turn || !what.ends_with("waited for the turn"), "{what}: no master took the turn");
    }
}

#[test]
fn planned_downtime_goes_one_master_at_a_time() {
    for (events, expected) in [
        ("M0.0.900000@1000000,B1.0.0@1100000", &["m1 begins", "m1 releases the reboot lock", "m2 goes down"][..]),
        ("U0.0.600000@1000000,B1.0.0@1100000", &["being blessed", "m1 releases the reboot lock", "m2 goes down"]),
        ("n0.0.900000@1000000,n1.0.900000@1000000,B2.0.0@1100000,k0.0.0@1800000", &["data copied", "m3 goes down"]),
        (
            "T0.0.900000@1000000,B0.0.0@1100000,w2.0.0@2000000",
            &["m1 goes down", "m1 releases the reboot lock", "learner"],
        ),
    ] {
        let Outcome { told, broken, .. } = live(7, Some(&events_of(&format!("{events},k0.0.0@4000000"))));
        let mut lines = told.iter();
        let in_order = expected.iter().all(|text| lines.any(|line| line.contains(text)));
        assert!(in_order && broken.is_none(), "{events}: {broken:?}\n{}", told.join("\n"));
    }
}

#[test]
fn worlds_with_an_arbiter_keep_the_same_laws() {
    for seed in (super::manifests::ARBITER_SEEDS..).take(12) {
        if let Some((law, _)) = live(seed, None).broken {
            let events = shrunk(seed, law);
            panic!("{}", report(seed, &live(seed, Some(&events)), &events));
        }
    }
}

fn events_of(text: &str) -> Vec<Event> {
    text.split(',').map(|event| event.parse().unwrap()).collect()
}

/// The sum of many worlds.
#[derive(Debug, Clone, Copy, Default)]
struct Lived {
    worlds: u64,
    lasted: Duration,
    /// The longest time to heal, with its seed.
    slowest: (Duration, u64),
    /// The first seed that breaks a law.
    broken: Option<u64>,
}

#[test]
#[expect(clippy::disallowed_methods, reason = "how fast it goes is part of what it prints")]
fn worlds_keep_the_laws() {
    let asked = |name: &str| std::env::var(name).ok().filter(|text| !text.is_empty());
    if let Some(seed) = asked("SEED") {
        let seed = seed.parse().unwrap();
        let events = asked("EVENTS").map(|text| events_of(&text));
        let outcome = live(seed, events.as_deref());
        println!("{}", outcome.told.join("\n"));
        assert_eq!(outcome.broken, None);
        return;
    }
    let hours: Option<f64> = asked("HOURS").map(|text| text.parse().unwrap());
    // With hours alone, as many as there are.
    let seeds = asked("SEEDS").map(|text| text.parse::<u64>().unwrap());
    let seeds = seeds.unwrap_or(if hours.is_some() { u64::MAX / 2 } else { SEEDS });
    let first: u64 = asked("FIRST").map_or(0, |text| text.parse().unwrap());
    let (next, began) = (AtomicU64::new(first), Instant::now());
    let found: Mutex<Lived> = Mutex::default();
    let is_over = || hours.is_some_and(|hours| began.elapsed().as_secs_f64() > hours * 3600.0);
    let work = || {
        loop {
            let seed = next.fetch_add(1, Ordering::Relaxed);
            if seed >= first + seeds || is_over() || found.lock().unwrap().broken.is_some() {
                return;
            }
            let outcome = live(seed, None);
            let mut found = found.lock().unwrap();
            found.worlds += 1;
            found.lasted += outcome.lasted;
            found.slowest = found.slowest.max((outcome.healed, seed));
            if outcome.broken.is_some() {
                found.broken = Some(found.broken.map_or(seed, |before| before.min(seed)));
            }
            if found.worlds.is_multiple_of(1000) {
                let minutes = began.elapsed().as_secs_f64() / 60.0;
                println!(
                    "{} worlds in {minutes:.0} min, {:.0} years, {:.1} a minute",
                    found.worlds,
                    years(found.lasted),
                    years(found.lasted) / minutes
                );
            }
        }
    };
    std::thread::scope(|scope| {
        scope.spawn(work);
        scope.spawn(work);
    });
    let Lived { worlds, lasted, slowest: (healed, slowest), broken } = *found.lock().unwrap();
    let minutes = began.elapsed().as_secs_f64() / 60.0;
    println!(
        "{worlds} worlds from seed {first} on: {:.1} years in {:.1} minutes, {:.2} a minute; healed within {:.0} s (seed \
         {slowest})",
        years(lasted),
        minutes,
        years(lasted) / minutes,
        healed.as_secs_f64()
    );
    if let Some(seed) = broken {
        let (law, _) = live(seed, None).broken.unwrap();
        let events = shrunk(seed, law);
        panic!("{}", report(seed, &live(seed, Some(&events)), &events));
    }
}
