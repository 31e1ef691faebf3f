//! A master's key that was stolen: its thief is refused everywhere, and the master goes on with another one.

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::Host;
use crate::world::{NEWEST, address, with_etcd};
use crate::writer::{client_of, while_writing};
use quorate_base::paths::Paths;
use quorate_etcd::client::probe;
use quorate_etcd::genesis::peer::Agent;
use quorate_etcd::observe::read_material;
use quorate_etcd::{AGENT_PORT, PEER_PORT};
use std::net::SocketAddr;

const MASTERS: [u8; 3] = [1, 2, 3];

#[test]
fn who_has_a_stolen_key_is_refused_by_every_master_and_its_owner_goes_on_with_another() {
    with_etcd(NEWEST, |world| async move {
        let mut hosts = hosts(&world, &MASTERS);
        converge(&mut hosts).await;
        // The thief copies everything that m3 has, and keeps a connection open.
        let thief = Paths::below(world.place.path().join("thief"));
        std::fs::create_dir_all(thief.node_pki()).unwrap();
        for entry in std::fs::read_dir(hosts[2].paths.node_pki()).unwrap() {
            let file = entry.unwrap();
            std::fs::copy(file.path(), thief.node_pki().join(file.file_name())).unwrap();
        }
        let stolen = read_material(&thief).unwrap();
        let mut open = client_of(&thief.node_pki(), 1).await;
        open.put("by", "a thief", None).await.unwrap();

        // The members read their list at each connection, although it was empty when they started.
        let (places, own) = (quorate_etcd::observe::places(&hosts[0].paths), read_material(&hosts[0].paths).unwrap());
        for (serials, is_served) in [(vec![stolen.serial().unwrap()], false), (vec![], true)] {
            let list = quorate_etcd::service::revoked::file(&serials, &places, &own);
            quorate_base::durable::replace(&list.path, &list.content, list.mode, None).unwrap();
            assert_eq!(client_of(&thief.node_pki(), 1).await.put("by", "a thief", None).await.is_ok(), is_served);
        }

        // The next generation names its certificate, and m3 gets a new key with it.
        let before: Vec<_> = hosts.iter().map(Host::etcd_pid).collect();
        while_writing(&world, &MASTERS, async {
            world.issue(&hosts[2].paths.node_pki(), "m3", address(3));
            for host in &mut hosts {
                host.desired.settings.revoked = vec![stolen.serial().unwrap()];
            }
            converge(&mut hosts).await;
        })
        .await;
        assert!(hosts.iter().zip(before).all(|(host, before)| host.etcd_pid() != before), "a connection could be open");
        assert_one_cluster(&mut hosts).await;

        assert!(open.put("by", "a thief", None).await.is_err(), "the open connection goes on");
        let tls = stolen.client().unwrap();
        for (master, host) in MASTERS.into_iter().zip(&hosts) {
            let refused = client_of(&thief.node_pki(), master).await.put("by", "a thief", None).await;
            assert!(refused.is_err(), "m{master} serves a client with the stolen key");
            let ask = |port| {
                let request = hyper::Request::get("/attestation").body(http_body_util::Full::default()).unwrap();
                probe::exchange_from(
                    address(3),
                    &tls,
                    &host.desired.me,
                    SocketAddr::new(address(master), port),
                    request,
                )
            };
            // A peer that is refused after the handshake has no answer.
            assert!(ask(PEER_PORT).await.is_err(), "m{master} speaks to a peer with the stolen key");
            let agent = Agent::listen(&host.desired, &host.paths, &read_material(&host.paths).unwrap()).await.unwrap();
            let answer = ask(AGENT_PORT).await.unwrap();
            assert_eq!(answer.status(), 403, "the agent of m{master} hears the thief");
            drop(agent);
        }
    });
}

#[test]
fn the_step_that_writes_a_new_key_also_writes_its_certificate() {
    use quorate_etcd::driver::{Account, Driver};
    with_etcd(NEWEST, |world| async move {
        let host = &hosts(&world, &MASTERS)[0];
        let places = quorate_etcd::observe::places(&host.paths);
        let [file, certificate, _] = quorate_etcd::service::key_files(&places, &read_material(&host.paths).unwrap());
        let patience = quorate_etcd::task::patience::Deadline { until: tokio::time::Instant::now(), progress: &|_| {} };
        let mut driver = Driver::new(host.paths.clone(), Account::Own);
        driver.execute(&quorate_etcd::Action::Render { file }, &host.desired, patience).await.unwrap();
        assert_eq!(std::fs::read(&certificate.path).unwrap(), certificate.content);
    });
}
