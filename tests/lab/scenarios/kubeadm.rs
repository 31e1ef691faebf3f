//! Kubernetes by real kubeadm, kubelet and containerd on three masters.

use super::safety::{eventually, status_says};
use crate::harness::master::{Fittings, Master};
use crate::harness::network::VIP;
use crate::harness::{Lab, must};
use anyhow::{Context as _, ensure};
use std::fs;
use std::io::ErrorKind;
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// Checks of the machine that a container cannot pass.
const PREFLIGHT: &str = "--ignore-preflight-errors=SystemVerification,Swap,NumCPU";

fn shell(master: &Master, line: &str) -> anyhow::Result<String> {
    master.must("sh", &["-ec", line])
}

/// Runs kubectl against the VIP.
fn kubectl(master: &Master, arguments: &str) -> anyhow::Result<String> {
    shell(master, &format!("kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 10s {arguments}"))
}

pub fn kubeadm_makes_three_ready_nodes_that_outlast_reboots_a_power_cut_and_a_reset(
    lab: &mut Lab,
) -> anyhow::Result<()> {
    let kube = Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/kube");
    let node = match must(Command::new(kube.join("node")).arg("--kept")) {
        Ok(output) => PathBuf::from(String::from_utf8(output.stdout)?.trim()),
        Err(why) => {
            println!("SKIPPED the cluster by kubeadm: {why}");
            return Ok(());
        }
    };
    lab.wipe_all()?;
    let fittings = Fittings {
        directories: vec![(node.clone(), "/opt/node"), (kube.join("lab"), "/usr/local/lib/systemd/system")],
        command_line: vec!["systemd.wants=kubelet.service".into()],
        ..Fittings::default()
    };
    lab.masters.iter_mut().for_each(|master| master.fit(fittings.clone()));
    let outcome = install(lab, &node).and_then(|()| disturb(lab));
    lab.masters.iter_mut().for_each(|master| master.fit(Fittings::default()));
    outcome?;
    lab.wipe_all()?;
    lab.desk.prepare().map(drop)
}

/// Follows the manual's Kubernetes page, with a port and ranges that are not kubeadm's defaults.
fn install(lab: &mut Lab, node: &Path) -> anyhow::Result<()> {
    lab.desk.prepare_edited(|starter| {
        let replaced = |line: &&str| {
            line.starts_with("  health:") || line.starts_with("  api:") || line.contains("127.0.0.1:2379")
        };
        let kept: Vec<_> = starter.lines().filter(|line| !replaced(line)).collect();
        kept.join("\n") + "\n  api: { port: 8443 }\n  networks: { pods: [10.32.0.0/16], services: [10.48.0.0/16] }\n"
    })?;
    lab.boot_all()?;
    lab.drop_everywhere()?;
    lab.await_converged()?;
    for master in &lab.masters {
        shell(master, "systemctl start containerd; ctr -n k8s.io images import /opt/node/images.tar")?;
    }
    let configuration = format!(
        "{}kubernetesVersion: {}{}",
        lab.desk.quorate(&["kubeadm", "manifest.yaml"])?,
        fs::read_to_string(node.join("version"))?,
        include_str!("../../kube/lab/kubelet.yaml")
    );
    let first = &lab.masters[0];
    first.put_file("/run/kubeadm.yaml", configuration.as_bytes())?;
    eventually("healthy members", || shell(first, "quorate etcd health").map(drop))?;
    let said = shell(
        first,
        &format!("kubeadm init --config /run/kubeadm.yaml --upload-certs --skip-phases addon {PREFLIGHT}"),
    )?
    .replace("\\\n", "");
    let join =
        said.lines().find(|line| line.contains("--certificate-key")).context("kubeadm printed no join command")?;
    for master in &lab.masters[1..] {
        shell(master, &format!("{join} --apiserver-bind-port 8443 {PREFLIGHT}"))?;
    }
    await_ready(lab)?;
    ensure!(kubectl(first, "get service kubernetes")?.contains("10.48.0.1"), "the range of services was ignored");
    run_pod(first, "before")
}

fn disturb(lab: &mut Lab) -> anyhow::Result<()> {
    let active = lab.holder()?;
    lab.masters[active].cut_power()?;
    let survivor = &lab.masters[(active + 1) % 3];
    eventually("the API at the VIP", || kubectl(survivor, "get pod before").map(drop))?;
    run_pod(survivor, "after")?;
    lab.boot_all()?;
    await_ready(lab)?;
    for line in ["quorate reboot", "systemctl reboot"] {
        the_vip_leaves_first(lab, line)?;
    }
    let members = lab.masters[0].etcdctl(&["member", "list"])?;
    for master in &lab.masters[1..] {
        // The second time kubeadm has no configuration, as after a failed join.
        shell(master, "kubeadm reset --force; kubeadm reset --force; systemctl restart quorate-etcd")?;
    }
    lab.await_converged()?;
    ensure!(lab.masters[0].etcdctl(&["member", "list"])? == members, "kubeadm reset cost a member");
    Ok(())
}

fn await_ready(lab: &Lab) -> anyhow::Result<()> {
    lab.masters.iter().try_for_each(|master| status_says(master, "fine:"))?;
    eventually("three Ready nodes", || {
        let nodes = kubectl(&lab.masters[0], "get nodes")?;
        ensure!(nodes.matches(" Ready ").count() == 3, "{nodes}");
        Ok(())
    })
}

/// Has the scheduler place a pod on `master`, and waits until it runs.
fn run_pod(master: &Master, name: &str) -> anyhow::Result<()> {
    let spec = serde_json::json!({ "spec": {
        "nodeSelector": { "kubernetes.io/hostname": master.name }, "tolerations": [{ "operator": "Exists" }]
    }});
    eventually("the service account", || kubectl(master, "get serviceaccount default").map(drop))?;
    kubectl(master, &format!("run {name} --image \"$(cat /opt/node/pause)\" --overrides '{spec}'"))?;
    eventually("a running pod", || {
        kubectl(master, &format!("wait --for condition=Ready --timeout 5s pod/{name}")).map(drop)
    })
}

/// Reboots the Active by `line`. By its journal, the VRRP daemon has ended before systemd began to stop units.
fn the_vip_leaves_first(lab: &mut Lab, line: &str) -> anyhow::Result<()> {
    let active = lab.holder()?;
    let master = &mut lab.masters[active];
    ensure!(shell(master, "systemd-inhibit --list")?.contains("kubelet"), "kubelet delays no shutdown");
    eventually("a free turn", || shell(master, "quorate turn; systemctl reload quorate-handover").map(drop))?;
    let (mut connections, mut refused) = (0, 0);
    std::thread::scope(|scope| {
        let reboot = scope.spawn(|| shell(master, line).and_then(|_| master.await_off(Duration::from_secs(180))));
        while !reboot.is_finished() {
            let tried = TcpStream::connect_timeout(&(VIP, 8443).into(), Duration::from_secs(2));
            connections += 1;
            refused += usize::from(tried.is_err_and(|error| error.kind() == ErrorKind::ConnectionRefused));
            std::thread::sleep(Duration::from_millis(50));
        }
        reboot.join().map_err(|_| anyhow::anyhow!("the reboot panicked"))?
    })?;
    println!("'{line}': the VIP refused {refused} of {connections} connections");
    // A plain reboot starts kubelet's shutdown and the hand-over at the same moment.
    ensure!(refused == 0 || line != "quorate reboot", "the API server ended before the VIP left");
    lab.boot_all()?;
    await_ready(lab)?;
    let master = &lab.masters[active];
    let journal = shell(master, "journalctl --boot -1 --output cat")?;
    let at = |words: &str| journal.rfind(words).with_context(|| format!("the journal lacks '{words}'"));
    let next = if line == "quorate reboot" { "The system will reboot now" } else { "Stopping quorate-handover" };
    ensure!(at("quorate-vrrpd.service: Deactivated")? < at(next)?, "'{line}': the VIP left after '{next}'");
    let logs = shell(master, "cat /var/log/pods/*kube-apiserver*/*/*.log")?;
    ensure!(!logs.contains("no such file"), "the API server started before its certificates were there");
    Ok(())
}

pub fn data_in_var_lib_etcd_stays_until_it_is_moved_and_a_wipe_costs_no_key(lab: &mut Lab) -> anyhow::Result<()> {
    lab.form_anew()?;
    lab.masters[0].etcdctl(&["put", "key", "kept"])?;
    // This leaves the master as an earlier release set it up.
    shell(&lab.masters[2], "quorate etcd move-data --back --wait 3m")?;
    lab.masters[2].cut_power()?;
    lab.boot_all()?;
    lab.await_converged()?;
    let master = &lab.masters[2];
    status_says(master, "run 'quorate etcd move-data'")?;
    shell(master, "systemctl start quorate-reconcile; rm -r /var/lib/etcd/*")?;
    let rescued = "journalctl --boot | grep 'report member'; grep -l kept /var/lib/quorate/etcd/snapshots/*.db";
    eventually("a snapshot", || shell(master, rescued).map(drop))?;
    lab.await_converged()?;
    let members = master.etcdctl(&["member", "list"])?;
    shell(master, "quorate etcd move-data --wait 3m; rmdir /var/lib/etcd")?;
    lab.await_converged()?;
    ensure!(master.etcdctl(&["member", "list"])? == members, "the move cost a member");
    ensure!(master.etcdctl(&["get", "key"])?.contains("kept"));
    eventually("a free turn", || shell(&lab.masters[0], "quorate turn").map(drop))
}
