//! An ordinary site: a storage network, routes, search domains, a proxy, its own CA, SSH certificates and a name for
//! the API. dnsmasq, tinyproxy, sshd, resolved and containerd are real.

use super::servers::{form, seeded, until};
use crate::harness::daemon::Daemon;
use crate::harness::master::Master;
use crate::harness::workstation::{SIGN, Workstation};
use crate::harness::writer::Writer;
use crate::harness::{Lab, checkout, must};
use anyhow::ensure;
use quorate_testkit::server::{Answer, Pages, Server};
use serde_json::json;
use std::fs;
use std::process::Command;
use std::time::Duration;

const CONTAINERD: &str = "[Service]\nType=notify\nExecStart=/opt/node/debian/usr/bin/containerd\n";
/// networkd has run since before quorate's files were installed.
const AS_WITH_PACKAGES: &str = "cd /usr/lib/systemd/networkd.conf.d; mv 50-quorate.conf aside
    systemctl restart systemd-networkd; sleep 3; mv aside 50-quorate.conf";
const CNI: &str = "ip route add 10.99.1.0/26 via 10.20.0.19 proto bird; ip route add blackhole 10.99.2.0/26 proto bird
    ip rule add fwmark 0x200 table 2004";
const NETWORK: &str = "gateways: [10.21.0.1]
      onLink: true
      links: [{ name: storage, ports: [eth1], mtu: 9000 }]
      routes: [{ to: 10.50.0.0/16, via: 10.30.0.1 }]";

pub fn one_manifest_describes_a_whole_site_and_a_wrong_route_is_reverted(lab: &mut Lab) -> anyhow::Result<()> {
    seeded(lab, |lab, desk| {
        desk.run(
            "ip link add br-store up type bridge
             for address in 10.30.0.1/24 10.21.0.1 10.50.0.53 10.60.0.1; do ip address add $address dev br-store; done
             printf 'Port 3128\nLogFile \"%s/proxy.log\"\nLogLevel Connect\n' \"$PWD\" >proxy.conf
             ssh-keygen -q -t ed25519 -N '' -f ssh-ca; ssh-keygen -q -t ed25519 -N '' -f user
             ssh-keygen -q -s ssh-ca -I user -n root user.pub",
        )?;
        let _dns = Daemon::dnsmasq("--local=/example.net/ --host-record=api.example.net,10.20.0.100")?;
        let _proxy = Daemon::start(Command::new("tinyproxy").arg("-dc").arg(desk.folder.join("proxy.conf")))?;
        let server = Server::start([10, 60, 0, 1].into(), "10.60.0.1", Pages::new());
        let node = String::from_utf8(must(Command::new(checkout().join("tests/kube/node")).arg("--kept"))?.stdout)?;
        lab.masters[0].fittings.directories = vec![(node.trim().into(), "/opt/node")];
        form(lab, desk)?;
        lab.masters[0].put_file("/run/systemd/system/containerd.service", CONTAINERD.as_bytes())?;
        lab.masters[0].must("systemctl", &["start", "containerd"])?;
        until("containerd to refuse the unknown CA", || Ok(pull(&lab.masters[0], desk, &server)?.contains("x509")))?;
        lab.masters[2].must("sh", &["-ec", AS_WITH_PACKAGES])?;
        lab.masters.iter().try_for_each(|master| master.must("sh", &["-ec", CNI]).map(drop))?;
        let writer = Writer::start(lab)?;
        describe(lab, desk, &server)?;
        check_services(&lab.masters[0], desk, &server)?;
        check_logins(&lab.masters[0], desk)?;

        desk.revise(&[("via: 10.30.0.1", "via: 10.30.0.9")])?;
        desk.expect("quorate apply", 7, "the gateway 10.30.0.9 does not answer")?;
        for master in &lab.masters {
            let routes = master.must("ip", &["route"])?;
            ensure!(
                routes.contains("10.50.0.0/16 via 10.30.0.1 dev eth1") && !routes.contains("10.30.0.9"),
                "{routes}"
            );
            ensure!(routes.contains("default via 10.21.0.1 dev eth0"), "{routes}");
            ensure!(routes.matches("proto bird").count() == 2, "{routes}");
            ensure!(master.must("ip", &["rule"])?.contains("fwmark 0x200"));
        }
        let written = writer.end()?;
        // Two masters on trial at once would stop writes for most of 45 s.
        ensure!(written.longest < Duration::from_secs(15), "the quorum was lost: {written:?}");
        check_boot(lab, desk, &server)?;
        desk.run("ip link delete br-store").map(drop)
    })
}

/// Cables the storage network, and applies a generation with every setting of the site.
fn describe(lab: &Lab, desk: &Workstation, server: &Server) -> anyhow::Result<()> {
    desk.run("quorate next")?;
    for n in 1..=3 {
        desk.run(&format!("ip link add store{n} up mtu 9000 master br-store type veth peer eth1 netns m{n}"))?;
        let own = format!("\"m{n}\", host: {{ links: [{{ name: storage, addresses: [10.30.0.1{n}/24] }}] }},");
        desk.edit(&format!("\"m{n}\","), &own)?;
    }
    // A static neighbour entry never becomes reachable.
    let pinned = "cd /run/systemd/network; mkdir -p 05-quorate-port0.network.d
        printf '[Neighbor]\\nAddress=10.21.0.1\\nLinkLayerAddress=02:00:00:00:00:01' >05-quorate-port0.network.d/site.conf";
    lab.masters[1].must("sh", &["-ec", pinned])?;
    desk.edit("gateways: [\"10.20.0.1\"]", NETWORK)?;
    let services = "dns: [10.50.0.53]\n    search: [example.net]\n    proxy: { url: \"http://10.20.0.1:3128\" }";
    desk.edit("dns: []", &format!("{services}\n    ca: {}", json!(server.ca_pem)))?;
    desk.edit(
        "sshKeys:",
        &format!("sshKeys:\n      - cert-authority,from=\"10.20.0.1\" {}", desk.run("cat ssh-ca.pub")?),
    )?;
    let api = "api: { endpoint: api.example.net, names: [k8s.example.net], serving: true }\n  health: []";
    desk.edit("peerSync", &format!("{api}\n  networks: {{ services: [10.96.0.0/12] }}\n  peerSync"))?;
    desk.expect(&format!("quorate pki issue; {SIGN}; quorate apply"), 0, "on 3 of 3 masters")
}

fn check_services(master: &Master, desk: &Workstation, server: &Server) -> anyhow::Result<()> {
    // The DNS server is behind the storage network's router.
    desk.expect("ssh root@10.20.0.11 resolvectl query api", 0, "10.20.0.100")?;
    let served = "ssh root@10.20.0.11 cat /run/quorate/apiserver/apiserver.crt | openssl x509 -noout -text";
    desk.expect(served, 0, "DNS:api.example.net, DNS:k8s.example.net")?;
    let pulled = pull(master, desk, server)?;
    ensure!(pulled.contains("not found") && tunnels(desk)? > 0, "containerd did not ask through the proxy: {pulled}");
    Ok(())
}

fn tunnels(desk: &Workstation) -> anyhow::Result<usize> {
    Ok(fs::read_to_string(desk.folder.join("proxy.log"))?.matches("CONNECT 10.60.0.1").count())
}

/// Boots m1 without its storage port, and has it fetch the manifest with the stored proxy and CA.
fn check_boot(lab: &mut Lab, desk: &Workstation, server: &Server) -> anyhow::Result<()> {
    for name in ["manifest.yaml", "manifest.yaml.sig"] {
        server.answer(&format!("/{name}"), Answer::file(&fs::read(desk.folder.join(name))?));
    }
    lab.masters[0].cut_power()?;
    let before = tunnels(desk)?;
    lab.masters[0].fittings.command_line = vec![format!("quorate.manifest={}", server.url("/manifest.yaml"))];
    lab.boot_all()?;
    desk.await_output("ssh root@10.20.0.11 journalctl -u quorate-fetch", "copy manifest.yaml", 90)?;
    ensure!(tunnels(desk)? > before, "quorate did not fetch through the proxy");
    Ok(())
}

fn check_logins(master: &Master, desk: &Workstation) -> anyhow::Result<()> {
    let login = "ssh -oIdentitiesOnly=yes -i user -oHostKeyAlias=10.20.0.11";
    desk.run(&format!("{login} root@10.20.0.11 true"))?;
    desk.expect(&format!("{login} root@10.30.0.11 true"), 255, "Permission denied")?;
    master.put_file("/root/.bashrc", b"echo hello; echo there >&2\n")?;
    desk.expect("ssh root@10.20.0.11 true", 0, "hello")?;
    desk.expect("quorate report --on m1; tar -tf quorate-report-m1-*.tar", 0, "plan.json")?;
    let many = "for n in $(seq 7); do ssh-keygen -q -t ed25519 -N '' -f k$n; echo IdentityFile k$n; done >many";
    desk.expect(&format!("{many}; quorate status --on m2 --ssh-config many"), 1, "IdentitiesOnly")
}

/// Asks containerd for an image as kubelet does, and returns its answer.
fn pull(master: &Master, desk: &Workstation, server: &Server) -> anyhow::Result<String> {
    let image = format!("{}/none:1", server.address);
    let length = u8::try_from(image.len())?;
    // A gRPC frame with PullImageRequest { image: ImageSpec { image } }.
    fs::write(
        desk.folder.join("pull"),
        [&[0, 0, 0, 0, length + 4, 10, length + 2, 10, length], image.as_bytes()].concat(),
    )?;
    desk.run(&format!(
        "curl -si -m 60 --http2-prior-knowledge --unix-socket {}/run/containerd/containerd.sock --data-binary @pull \
         -H 'content-type: application/grpc' http://localhost/runtime.v1.ImageService/PullImage",
        master.root()?.display()
    ))
}
