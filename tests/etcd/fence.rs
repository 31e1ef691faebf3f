//! The fence of a return to a backup, on real members.

use crate::genesis::converge;
use crate::host::Host;
use crate::recovery::{formed, take};
use crate::world::{NEWEST, World, address, name, with_etcd};
use crate::writer;
use etcd_client::{AlarmAction, AlarmOptions, AlarmType};
use quorate_etcd::client::Endpoint;
use quorate_etcd::cluster::alarm::fence_id;
use quorate_etcd::observe;
use quorate_model::manifest::EtcdPhase;
use std::time::Duration;

async fn assert_fenced(world: &World, when: &str) {
    let mut client = writer::client(world, 2).await;
    let refusals = [client.put("a", "b", None).await.err(), client.delete("written/00000", None).await.err()];
    for refusal in refusals {
        assert!(refusal.as_ref().is_some_and(|it| it.to_string().contains("corrupt cluster")), "{when}: {refusal:?}");
    }
}

#[test]
fn a_fence_outlives_other_alarms_and_a_restart_until_a_later_generation_lifts_it() {
    with_etcd(NEWEST, |world| async move {
        let (mut hosts, cluster_id) = formed(&world).await;
        let (material, generation) = (observe::read_material(&hosts[0].paths).unwrap(), hosts[0].desired.generation);
        let source = Endpoint::open(&name(1), address(1), &material).await.unwrap();
        source.raise_fence(fence_id(generation).unwrap()).await.unwrap();
        assert_fenced(&world, "at first").await;
        for action in [AlarmAction::Activate, AlarmAction::Deactivate] {
            let mut options = AlarmOptions::new();
            options.with_member(2);
            writer::client(&world, 2).await.alarm(action, AlarmType::Nospace, Some(options)).await.unwrap();
            assert_fenced(&world, &format!("after {action:?} of NOSPACE")).await;
        }

        hosts.iter_mut().for_each(Host::crash);
        futures_util::future::join_all(hosts[1..].iter_mut().map(|host| host.reconcile(Duration::from_secs(15)))).await;
        assert_eq!(hosts[1].view().await.fence, Some(generation));
        assert_fenced(&world, "after a restart without its source").await;

        hosts.iter_mut().for_each(|host| take(host, EtcdPhase::Formed { cluster_id }));
        converge(&mut hosts).await;
        writer::client(&world, 2).await.put("a", "b", None).await.unwrap();
    });
}
