//! API servers that are set wrongly, on the Backups of a cluster whose Active has a good one: what `quorate status`
//! says of each, and that the VIP stays.

use crate::harness::master::Master;
use crate::harness::network::VIP;
use crate::harness::{Lab, kube, wait};
use anyhow::ensure;
use std::time::Duration;

/// For an API server to start on a busy machine, and for a run of reconcile to see it.
const NAMED_WITHIN: Duration = Duration::from_secs(90);
const FAILS: &str = "the probe of https://127.0.0.1:6443/livez fails";
/// Behind this unit the API server answers nobody without a certificate or token but for its health: what the CIS
/// benchmark wants of '--anonymous-auth=false', and a probe that still says something.
const HEALTH_ALONE: &str = "apiVersion: apiserver.config.k8s.io/v1\nkind: AuthenticationConfiguration\n\
                            anonymous: { enabled: true, conditions: [{ path: /livez }] }\n";

pub fn those_that_are_set_wrongly_are_named_and_get_no_vip(lab: &Lab) -> anyhow::Result<()> {
    let holder = lab.holder()?;
    let [one, another] = [1, 2].map(|next| &lab.masters[(holder + next) % lab.masters.len()]);
    // Whatever fails leaves good ones behind.
    let named = one_of_another_cluster(one)
        .and_then(|()| one_that_shows_what_no_client_takes(one))
        .and_then(|()| one_that_refuses_its_probe(one))
        .and_then(|()| one_whose_port_is_taken(another));
    let stayed = lab.holder()? == holder;
    one.restart_api_server(&[])?;
    another.restart_api_server(&[])?;
    named?;
    ensure!(stayed, "the VIP moved");
    Ok(())
}

/// Shows etcd a certificate that its cluster did not sign.
fn one_of_another_cluster(master: &Master) -> anyhow::Result<()> {
    let other = files(master, "other", rcgen::CertificateParams::new(["kube-apiserver-etcd-client".into()])?)?;
    let own = ["crt", "key"].map(|ending| format!("{}/apiserver-etcd-client.{ending}", kube::HANDED_OVER));
    master.restart_api_server(&[(&own[0], &other[0]), (&own[1], &other[1])])?;
    names(master, &[FAILS])
}

/// Shows clients a certificate that has expired and is of a stranger, and advertises the VIP as its own address.
fn one_that_shows_what_no_client_takes(master: &Master) -> anyhow::Result<()> {
    let mut old = rcgen::CertificateParams::new([VIP.to_string()])?;
    old.not_after = rcgen::date_time_ymd(2025, 1, 1);
    let old = files(master, "old", old)?;
    let own = ["crt", "key"].map(|ending| format!("{}/apiserver.{ending}", kube::HANDED_OVER));
    let addresses = [master.address, VIP].map(|address| format!("--advertise-address={address}"));
    master.restart_api_server(&[(&own[0], &old[0]), (&own[1], &old[1]), (&addresses[0], &addresses[1])])?;
    names(
        master,
        &[
            "the certificate of this master's API server has expired",
            "is not from the CA that clients trust",
            &format!("an API server advertises the VIP {VIP} as its own address"),
        ],
    )
}

/// Answers 401 to whoever has no certificate, as '--anonymous-auth=false' has it; and its health again, where that
/// alone is for everybody.
fn one_that_refuses_its_probe(master: &Master) -> anyhow::Result<()> {
    let usual = "--authorization-mode=RBAC";
    master.restart_api_server(&[(usual, &format!("{usual} --anonymous-auth=false"))])?;
    names(master, &[FAILS, "401"])?;
    master.put_file("/var/kube/authentication.yaml", HEALTH_ALONE.as_bytes())?;
    master.restart_api_server(&[(usual, &format!("{usual} --authentication-config=/var/kube/authentication.yaml"))])?;
    wait::until("a probe that succeeds", NAMED_WITHIN, quiet, || {
        let told = status(master)?;
        ensure!(!told.contains(FAILS), "{told}");
        Ok(())
    })
    .map(drop)
}

/// Something that speaks first, and no TLS, listens where the API server should.
fn one_whose_port_is_taken(master: &Master) -> anyhow::Result<()> {
    master.must("systemctl", &["stop", "kube-apiserver.service"])?;
    master.put_file("/run/systemd/system/taker.socket", b"[Socket]\nListenStream=6443\nAccept=yes\n")?;
    let speaks = "[Service]\nExecStart=/bin/echo SSH-2.0-other\nStandardOutput=socket\n";
    master.put_file("/run/systemd/system/taker@.service", speaks.as_bytes())?;
    master.must("systemctl", &["daemon-reload"])?;
    master.must("systemctl", &["start", "taker.socket"])?;
    let named = names(master, &["port 6443 of this master is taken by a program that is not an API server"]);
    master.must("systemctl", &["stop", "taker.socket"])?;
    named
}

/// Puts a certificate that signs itself on the disk of a master, and its key; returns both places.
fn files(master: &Master, name: &str, parameters: rcgen::CertificateParams) -> anyhow::Result<[String; 2]> {
    let key = rcgen::KeyPair::generate()?;
    let places = ["crt", "key"].map(|ending| format!("/var/kube/{name}.{ending}"));
    master.put_file(&places[0], parameters.self_signed(&key)?.pem().as_bytes())?;
    master.put_file(&places[1], key.serialize_pem().as_bytes())?;
    Ok(places)
}

/// Waits until status on this master says all of these.
fn names(master: &Master, expected: &[&str]) -> anyhow::Result<()> {
    wait::until(&format!("a status with '{}'", expected.join("', '")), NAMED_WITHIN, quiet, || {
        let told = status(master)?;
        // A probe that has not succeeded yet says nothing of the API server.
        let proven = !told.contains("it has not succeeded yet");
        ensure!(proven && expected.iter().all(|words| told.contains(words)), "{told}");
        Ok(())
    })
    .map(drop)
}

/// Returns what status says after a run that has just looked.
fn status(master: &Master) -> anyhow::Result<String> {
    master.ask("systemctl", &["start", "quorate-reconcile.service"])?;
    Ok(String::from_utf8_lossy(&master.ask("quorate", &["status"])?.stdout).into_owned())
}

/// Tells nothing of what is awaited.
fn quiet(_: Duration, _: &str) {}
