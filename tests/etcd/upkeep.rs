//! The care that keeps a cluster well, by the plan and by hand: databases that are defragmented or given room, and
//! `quorate etcd`.

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::{Host, PATIENCE};
use crate::world::{NEWEST, Partition, World, private_mounts, with_etcd, with_etcdutl};
use crate::writer::{beside_each, client, lead, measured, while_writing};
use etcd_client::{CompactionOptions, DeleteOptions};
use quorate_base::plan::Plan;
use quorate_etcd::cluster::claim::Claimed;
use quorate_etcd::service::version::defragmentation;
use quorate_model::manifest::scalar::{Percent, Size};
use quorate_model::manifest::settings::Defragment;
use std::process::{Command, Output};
use tokio::time::Instant;

/// A quota that a test fills in a moment. etcd does not come to rest below some megabytes.
const QUOTA: Size = Size(16 << 20);

/// Keys that go one after another.
const LEASED: u32 = 20;

/// One row of what fills a database.
const VALUE_BYTES: usize = 64 << 10;

/// Returns the size of each master's database as etcd counts it against the quota: the file on the disk grows ahead of
/// it, by 16 MiB at a time.
async fn database_bytes(world: &World) -> Vec<i64> {
    let mut sizes = Vec::new();
    for master in [1, 2, 3] {
        sizes.push(client(world, master).await.status().await.unwrap().db_size());
    }
    sizes
}

fn defragmentations(host: &Host) -> usize {
    host.log.iter().filter(|line| line.starts_with("defragment this")).count()
}

/// Writes until etcd refuses; `key` names each write's key.
async fn fill(world: &World, key: impl Fn(u32) -> String) {
    let mut etcd = client(world, 1).await;
    let until = Instant::now() + PATIENCE;
    for number in 0.. {
        if etcd.put(key(number), vec![7; VALUE_BYTES], None).await.is_err() {
            return;
        }
        assert!(Instant::now() < until, "it is never full");
    }
}

#[test]
fn fault_20_a_full_database_is_given_room_by_one_master_and_nothing_is_restarted() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        hosts.iter_mut().for_each(|host| host.desired.settings.quota = Some(QUOTA));
        let ((), gap) = measured(&world, &[1, 2, 3], async {
            converge(&mut hosts).await;
            let before: Vec<_> = hosts.iter().map(Host::etcd_pid).collect();
            // One key again and again: its history is what fills the database.
            fill(&world, |_| "bulk".to_owned()).await;
            let named =
                |plan: &Plan<_>| plan.blocked.iter().any(|held| held.why.starts_with("NOSPACE: the database of"));
            let plan = hosts[1].plan_that("that names the alarm", named).await;
            assert!(plan.blocked[0].unblock.contains("m1 making room"), "{plan:?}");
            assert_eq!(hosts[1].summary().await.alarms, Some(["NOSPACE".to_owned()].into()));
            converge(&mut hosts).await;
            let acted: Vec<bool> =
                hosts.iter().map(|host| host.log.iter().any(|line| line.starts_with("compact etcd"))).collect();
            assert_eq!(acted, [true, false, false], "one does it for all");
            assert_eq!(hosts.iter().map(Host::etcd_pid).collect::<Vec<_>>(), before, "nothing was restarted");
        })
        .await;
        println!("from the refused write to the next acknowledged one: {gap:?}");
        let sizes = database_bytes(&world).await;
        assert!(sizes.iter().all(|bytes| bytes.cast_unsigned() < QUOTA.0), "{sizes:?}");
        client(&world, 2).await.put("after", "it", None).await.unwrap();
        assert_one_cluster(&mut hosts).await;
    });
}

#[test]
fn fault_20_where_nothing_can_be_freed_what_fills_the_database_is_said() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        hosts.iter_mut().for_each(|host| host.desired.settings.quota = Some(QUOTA));
        converge(&mut hosts).await;
        for number in 0..LEASED {
            client(&world, 1).await.put(format!("leased/{number}"), "", None).await.unwrap();
        }
        let said = ["in use without its history, of a quota of 16MiB", "most keys begin with '/registry/events/' ("];
        // The first time some room is found between the pages.
        for round in 0.. {
            fill(&world, |number| format!("/registry/events/default/{round}/{number:06}")).await;
            let ended = format!("{:?}", hosts[0].reconcile(PATIENCE).await);
            if said.iter().all(|words| ended.contains(words)) {
                break;
            }
            assert!(round < 6 && ended == "Converged", "{ended}");
        }
        // What the administrator does then.
        let mut etcd = client(&world, 1).await;
        etcd.delete("/registry/events/", Some(DeleteOptions::new().with_prefix())).await.unwrap();
        let revision = etcd.status().await.unwrap().header().unwrap().revision();
        etcd.compact(revision, Some(CompactionOptions::new().with_physical())).await.unwrap();
        // Keys whose leases end go one by one in a cluster that lives: a member tells what is free only after another
        // write, and each drops the history when it gets to it.
        for number in 0..LEASED {
            etcd.delete(format!("leased/{number}"), None).await.unwrap();
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
        converge(&mut hosts).await;
        etcd.put("after", "it", None).await.unwrap();
        assert_one_cluster(&mut hosts).await;
    });
}

/// Returns the MiB that stay in each database, and as many that are freed: QUORATE_MIB=512 measures with a gigabyte.
fn bulk_mib() -> usize {
    std::env::var("QUORATE_MIB").map_or(18, |text| text.parse().unwrap())
}

/// Fills the databases, and frees half of it on every member.
async fn loosen(world: &World, mib: usize) {
    let mut etcd = client(world, 1).await;
    for number in 0..mib * (1 << 20) / VALUE_BYTES {
        for half in ["kept", "gone"] {
            etcd.put(format!("bulk/{half}/{number}"), vec![7; VALUE_BYTES], None).await.unwrap();
        }
    }
    etcd.delete("bulk/gone/", Some(DeleteOptions::new().with_prefix())).await.unwrap();
    let revision = etcd.status().await.unwrap().header().unwrap().revision();
    etcd.compact(revision, None).await.unwrap();
    // Each drops its history by itself, once it has come so far.
    let until = Instant::now() + PATIENCE;
    let most = i64::try_from((mib + 8) << 20).unwrap();
    for master in [1, 2, 3] {
        loop {
            // A database counts pages as free at its next write.
            etcd.put("tick", "", None).await.unwrap();
            let status = client(world, master).await.status().await.unwrap();
            if status.header().unwrap().revision() >= revision && status.raft_used_db_size() < most {
                break;
            }
            assert!(Instant::now() < until, "m{master} keeps its history");
            tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        }
    }
}

/// Gives each member a disk of its own where a run measures, as masters have it: on one, each waits for the others'
/// copies. 'TMPDIR=/dev/shm' keeps them in memory.
fn disks(hosts: &[Host]) -> Vec<Partition> {
    if std::env::var_os("QUORATE_MIB").is_none() {
        return Vec::new();
    }
    private_mounts();
    // The quota is a quarter of it.
    hosts.iter().map(|host| Partition::over(&host.paths.etcd_data(), 9 << 10).unwrap()).collect()
}

#[test]
fn members_with_much_free_space_are_defragmented_one_after_another_under_a_writer() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        let mib = bulk_mib();
        let _disks = disks(&hosts);
        converge(&mut hosts).await;
        lead(&world, 1, &[1, 2, 3]).await;
        let before: Vec<_> = hosts.iter().map(Host::etcd_pid).collect();
        loosen(&world, mib).await;
        let full = database_bytes(&world).await;
        assert!(full.iter().all(|bytes| *bytes > i64::try_from((mib * 3) << 19).unwrap()), "{full:?}");
        if mib < 100 {
            converge(&mut hosts).await;
            let touched = hosts.iter().any(|host| defragmentations(host) > 0);
            assert!(!touched, "not worth it by default");
        }
        let defragment = Defragment { share: Percent(30), size: Size(8 << 20) };
        hosts.iter_mut().for_each(|host| host.desired.settings.defragment = defragment);
        let version = client(&world, 1).await.status().await.unwrap().version().to_owned();
        if let Some(why) = defragmentation(&version) {
            // Decision 007: a known fault of this version makes it worse than the space is worth. Each says so at once.
            for host in &mut hosts {
                let refused = |plan: &Plan<_>| plan.blocked.iter().any(|blocked| blocked.why.contains(&why));
                host.plan_that("that refuses", refused).await;
                assert_eq!(defragmentations(host), 0, "{:?}", host.log);
            }
            return;
        }
        let began = Instant::now();
        let work = beside_each(&world, &[1, 2, 3], converge(&mut hosts));
        let ((), gaps) = while_writing(&world, &[1, 2, 3], work).await;
        println!("{full:?} bytes defragmented in {:?}; {gaps}", began.elapsed());
        let sizes = database_bytes(&world).await;
        assert!(sizes.iter().all(|bytes| *bytes < i64::try_from((mib + 16) << 20).unwrap()), "{sizes:?}");
        for host in &hosts {
            assert_eq!(defragmentations(host), 1, "{:?}", host.log);
        }
        assert_eq!(hosts.iter().map(Host::etcd_pid).collect::<Vec<_>>(), before, "nothing was restarted");
        let view = hosts[0].view().await;
        assert_eq!(view.claimed, Claimed::Free, "the last one gave it back");
        assert_one_cluster(&mut hosts).await;

        if std::env::var_os("QUORATE_MIB").is_some() {
            // Beside it: the requests of 'etcdctl defrag --cluster', which asks one member after another as listed.
            lead(&world, 1, &[1, 2, 3]).await;
            loosen(&world, mib).await;
            let began = Instant::now();
            let by_hand = async {
                for master in [1, 2, 3] {
                    client(&world, master).await.defragment().await.unwrap();
                }
            };
            let ((), gaps) = while_writing(&world, &[1, 2, 3], beside_each(&world, &[1, 2, 3], by_hand)).await;
            println!("as etcdctl does it, in {:?}; {gaps}", began.elapsed());
        }
    });
}

/// Runs `quorate etcd …` on m1, with the exit code that is right.
pub fn ask(world: &World, arguments: &[&str], code: i32) -> String {
    let output: Output = Command::new(env!("CARGO_BIN_EXE_quorate"))
        .arg("etcd")
        .args(arguments)
        .arg("--root")
        .arg(world.place.path().join("m1"))
        .output()
        .unwrap();
    let text = String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr);
    println!("$ quorate etcd {}\n{text}", arguments.join(" "));
    assert_eq!(output.status.code(), Some(code), "{arguments:?}: {text}");
    text
}

#[test]
fn on_call_asks_etcd_with_the_masters_own_certificate_and_without_etcdctl() {
    with_etcdutl(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        while_writing(&world, &[1, 2, 3], converge(&mut hosts)).await;
        hosts[0].plan_that("with nothing left to do", Plan::is_empty).await;
        let members: serde_json::Value = serde_json::from_str(&ask(&world, &["members", "--json"], 0)).unwrap();
        let members = members["members"].as_array().unwrap();
        assert_eq!(members.len(), 3);
        assert_eq!(members.iter().filter(|member| member["leader"] == true).count(), 1);
        assert!(
            members.iter().all(|member| member["condition"] == "healthy" && member["role"] == "voter"),
            "{members:?}"
        );
        let shown = ask(&world, &["members"], 0);
        assert!(shown.lines().count() == 4 && shown.contains("leader") && shown.contains("m3"), "{shown}");
        assert!(ask(&world, &["health"], 0).starts_with("quorum: held\n"));
        assert!(ask(&world, &["hash"], 0).contains("3 members hold the same data at revision"));
        let size = ask(&world, &["size"], 0);
        assert!(size.contains("MiB in use") && size.contains("'/quorate/"), "{size}");
        let keys = ask(&world, &["get", "/quorate/", "--keys-only"], 0);
        assert!(keys.starts_with("/quorate/genesis\n"), "{keys}");
        assert!(ask(&world, &["get", "--keys-only", "--limit", "1"], 0).contains("1 of them shown"));
        // A value could be a secret of the cluster.
        assert!(ask(&world, &["get", "/quorate/"], 2).contains("--keys-only"));
        assert!(ask(&world, &["defrag"], 0).contains("MiB on disk before"));
        let file = world.place.path().join("snapshot.db");
        let file = file.to_str().unwrap();
        assert!(ask(&world, &["snapshot", file], 0).contains("checked; sha256 "));
        ask(&world, &["snapshot", file], 8);
        let tool =
            Command::new(world.etcd.with_file_name("etcdutl")).args(["snapshot", "status", file]).output().unwrap();
        assert!(tool.status.success(), "{tool:?}");
        // One that follows: its end costs no election.
        lead(&world, 1, &[1, 2, 3]).await;
        hosts[2].kill_etcd();
        assert!(ask(&world, &["health"], 9).contains("m3"));
        assert!(ask(&world, &["defrag"], 75).contains("m3 does not serve"));
        hosts[1].kill_etcd();
        assert!(ask(&world, &["health"], 10).starts_with("quorum: lost"));
        hosts[0].kill_etcd();
        assert!(ask(&world, &["members"], 8).contains("does not answer"));
    });
}

#[test]
fn authentication_is_turned_off_by_the_command_that_the_plan_names() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        let mut etcd = client(&world, 1).await;
        etcd.user_add("root", "two words", None).await.unwrap();
        etcd.user_grant_role("root", "root").await.unwrap();
        etcd.auth_enable().await.unwrap();
        let named =
            |plan: &Plan<_>| plan.blocked.iter().any(|held| held.unblock.contains("'quorate etcd disable-auth'"));
        hosts[0].plan_that("that names the command", named).await;
        let disable = |input: &str| {
            let script = r#"printf "$1" | "$0" etcd disable-auth --root "$2""#;
            let mut shell = Command::new("sh");
            shell.args(["-c", script, env!("CARGO_BIN_EXE_quorate"), input]).arg(world.place.path().join("m1"));
            let output = shell.output().unwrap();
            (output.status.code().unwrap(), String::from_utf8([output.stdout, output.stderr].concat()).unwrap())
        };
        for (input, code, words) in [
            ("", 2, "cannot read the password"),
            ("wrong\n", 8, "invalid user ID or password"),
            ("two words\n", 0, "is disabled"),
            ("two words\n", 0, "is disabled"),
        ] {
            let (ended, said) = disable(input);
            assert!(ended == code && said.contains(words), "{input:?}: {ended}: {said}");
        }
        converge(&mut hosts).await;
        assert_one_cluster(&mut hosts).await;
    });
}
