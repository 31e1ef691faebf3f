//! A member whose data is not that of the others: found by its hash, replaced by its own master.

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::{Host, PATIENCE};
use crate::upkeep::ask;
use crate::world::{NEWEST, World, address, with_etcd};
use crate::writer::{client, while_writing};
use etcd_client::{AlarmAction, AlarmOptions, AlarmType, CompactionOptions};
use quorate_etcd::cluster::compare::{Comparison, MOST_HASHED_BYTES};
use std::fs;
use std::io::{Read, Write};
use std::net::TcpStream;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const VALUE: &[u8] = b"a value that stands in the database as it is";

/// Changes one byte of that value on the disk of a member that is off: no checksum of etcd's covers it.
fn flip(host: &Host) {
    let database = host.paths.etcd_data().join("member/snap/db");
    let mut bytes = fs::read(&database).unwrap();
    let found: Vec<_> = bytes.windows(VALUE.len()).enumerate().filter(|(_, part)| *part == VALUE).collect();
    assert!(!found.is_empty(), "the value is not on the disk");
    let places: Vec<usize> = found.into_iter().map(|(at, _)| at).collect();
    places.into_iter().for_each(|at| bytes[at] = b'A');
    fs::write(&database, bytes).unwrap();
}

/// Notes what the members' hashes say together, as the daily comparison does on that master.
fn note(world: &World, host: &Host) {
    let told: serde_json::Value = serde_json::from_str(&ask(world, &["hash", "--json"], 9)).unwrap();
    let note = serde_json::json!({ "atS": 0, "verdict": told["verdict"] });
    fs::write(host.paths.run().join("etcd-hashes.json"), note.to_string()).unwrap();
}

#[test]
fn a_member_whose_data_differs_is_replaced_by_its_own_master_under_writes() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        client(&world, 1).await.put("odd", VALUE, None).await.unwrap();
        // etcd brings its writes to the database ten times a second.
        sleep(Duration::from_secs(1)).await;
        hosts[2].crash();
        flip(&hosts[2]);
        while_writing(&world, &[1, 2], async {
            converge(&mut hosts).await;
            hosts[0].summary().await;
            note(&world, &hosts[2]);
            converge(&mut hosts).await;
            let did = |host: &Host, what: &str| host.log.iter().any(|line| line.contains(what));
            assert!(did(&hosts[2], "move the old data directory to"), "{:?}", hosts[2].log);
            assert!(!hosts[..2].iter().any(|host| did(host, "move the old data")), "the others are as they were");
        })
        .await;
        assert_one_cluster(&mut hosts).await;
        assert!(ask(&world, &["hash"], 0).contains("3 members hold the same data at revision"));
        let archived = hosts[2].paths.etcd_data().join("archive");
        assert_eq!(fs::read_dir(archived).unwrap().count(), 1, "the odd data is kept");
    });
}

/// Returns one of a member's metrics.
fn metric(master: u8, name: &str) -> f64 {
    let mut connection = TcpStream::connect((address(master), 2381)).unwrap();
    connection.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").unwrap();
    let mut text = String::new();
    connection.read_to_string(&mut text).unwrap();
    text.lines().find_map(|line| line.strip_prefix(name)).unwrap().trim().parse().unwrap()
}

#[test]
fn large_members_are_compared_by_the_hash_of_their_last_compaction() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let mut etcd = client(&world, 1).await;
        let mut revision = 0;
        for number in 0..=MOST_HASHED_BYTES >> 20 {
            let put = etcd.put(format!("bulk/{number}"), vec![7; 1 << 20], None).await.unwrap();
            revision = put.header().unwrap().revision();
        }
        let hashed = || [1, 2, 3].map(|master| metric(master, "etcd_mvcc_hash_rev_duration_seconds_count"));
        let note = hosts[2].paths.run().join("etcd-hashes.json");
        // A note that calls m3 odd makes that master compare at once.
        let mut compare = async || {
            let before = hashed();
            fs::write(&note, r#"{"atS":0,"verdict":{"verdict":"differ","odd":["m3"],"agreed":true}}"#).unwrap();
            let verdict = hosts[2].observe().await.hashes;
            assert_eq!(verdict, Some(Comparison::Alike { members: 3 }));
            hashed() != before
        };
        assert!(compare().await, "without a compaction the members compute a hash");
        etcd.compact(revision - 3, Some(CompactionOptions::new().with_physical())).await.unwrap();
        let until = Instant::now() + PATIENCE;
        while [1, 2, 3].iter().any(|master| metric(*master, "etcd_debugging_mvcc_db_compaction_last") == 0.0) {
            assert!(Instant::now() < until, "a member never finishes the compaction");
            sleep(Duration::from_millis(100)).await;
        }
        assert!(!compare().await, "a member computed a hash");
    });
}

#[test]
fn the_alarm_of_corrupt_data_is_ended_once_that_data_is_put_aside() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let view = hosts[0].view().await;
        let third = view.members.iter().find(|listed| listed.name == "m3").unwrap().id;
        assert!(ask(&world, &["disarm", "m3", "--yes"], 75).contains("no CORRUPT alarm for m3"));
        let mut options = AlarmOptions::new();
        options.with_member(third);
        client(&world, 1).await.alarm(AlarmAction::Activate, AlarmType::Corrupt, Some(options)).await.unwrap();
        sleep(Duration::from_millis(300)).await;
        assert!(ask(&world, &["disarm", "m3", "--yes"], 75).contains("m3 still answers and would serve corrupt data"));
        // As 'quorate help recovery' has it.
        hosts[2].kill_etcd();
        let data = hosts[2].paths.etcd_data();
        fs::create_dir_all(data.join("archive/corrupt")).unwrap();
        fs::rename(data.join("member"), data.join("archive/corrupt/member")).unwrap();
        assert!(ask(&world, &["disarm", "m3"], 75).contains("add '--yes'"));
        assert!(ask(&world, &["disarm", "m3", "--yes"], 0).contains("the alarm of m3 is cleared"));
        converge(&mut hosts).await;
        assert_one_cluster(&mut hosts).await;
        assert!(data.join("archive/corrupt/member").exists(), "what was put aside stays");
    });
}
