//! Members whose files are deleted while they run.

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::{Host, PATIENCE};
use crate::world::{NEWEST, with_etcd};
use crate::writer::client;
use quorate_etcd::Action;
use quorate_etcd::cluster::Condition;
use std::fs;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const VALUE: &str = "written before the files were deleted";

/// Deletes `part` of the data, takes the next step, and checks the snapshot.
async fn lose(host: &mut Host, part: &str) {
    let path = host.paths.etcd_data().join(part);
    if path.is_dir() { fs::remove_dir_all(path) } else { fs::remove_file(path) }.unwrap();
    let action = host.plan().await.steps.remove(0).action;
    assert!(matches!(action, Action::Rescue { .. }), "{action}");
    host.execute(&action, Instant::now() + PATIENCE).await.unwrap();
    let snapshot = fs::read(fs::read_to_string(host.paths.rescued()).unwrap()).unwrap();
    assert!(String::from_utf8_lossy(&snapshot).contains(VALUE));
}

#[test]
fn a_member_whose_files_vanish_is_saved_counts_as_unhealthy_and_rejoins() {
    for suite in [NEWEST, "trixie"] {
        with_etcd(suite, |world| async move {
            let mut hosts = hosts(&world, &[1, 2, 3]);
            converge(&mut hosts).await;
            client(&world, 1).await.put("key", VALUE, None).await.unwrap();
            for part in ["member", "member/wal", "member/snap/db"] {
                lose(&mut hosts[2], part).await;
                let health = hosts[0].summary().await.members.remove(2).health;
                assert!(matches!(&health, Condition::Unhealthy { why } if why.contains("deleted")), "{health:?}");
                converge(&mut hosts).await;
                assert_one_cluster(&mut hosts).await;
            }
        });
    }
}

#[test]
fn members_whose_files_all_vanish_each_save_a_snapshot_and_none_is_stopped() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &[1, 2, 3]);
        converge(&mut hosts).await;
        client(&world, 1).await.put("key", VALUE, None).await.unwrap();
        sleep(Duration::from_millis(500)).await;
        for host in &mut hosts {
            lose(host, "member").await;
        }
        for host in &mut hosts {
            let plan = host.plan().await;
            assert!(plan.steps.is_empty() && plan.blocked[0].why.contains("a snapshot is in"), "{plan:?}");
        }
    });
}
