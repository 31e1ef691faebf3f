//! Clusters that other software runs move to quorate's packages by the commands of the migration page.

pub mod mishaps;

use super::safety::{eventually, status_says};
use crate::harness::master::{Fittings, Master};
use crate::harness::network::BRIDGE;
use crate::harness::workstation::{SIGN, Workstation, blocks};
use crate::harness::{Lab, checkout, succeeded};
use anyhow::{Context as _, Result, ensure};
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::path::PathBuf;
use std::process::{Command, Stdio};

const KUBECTL: &str = "kubectl --kubeconfig /etc/kubernetes/admin.conf --request-timeout 20s";
pub const MEMBER_IDS: &str = "etcdctl member list | cut -d, -f1";

pub fn shell(master: &Master, line: &str) -> Result<String> {
    master.must("sh", &["-ec", line])
}

pub fn on_all(lab: &Lab, line: &str) -> Result<Vec<String>> {
    lab.masters.iter().map(|master| shell(master, line)).collect()
}

pub fn page(heading: &str, block: usize) -> Result<String> {
    blocks("migration.md", heading)?.get(block).cloned().context("the page lacks that block")
}

/// Boots three Debian hosts, and returns a workstation that can log in to them.
pub fn hosts(lab: &mut Lab, name: &str) -> Result<Workstation> {
    let old = PathBuf::from(std::env::var("QUORATE_PACKAGES")?);
    let mut fittings = Fittings { directories: vec![(old.clone(), "/opt/old")], ..Fittings::default() };
    if name == "kubeadm" {
        fittings.directories.push((old.join("node").canonicalize()?, "/opt/node"));
        fittings.directories.push((checkout().join("tests/kube/lab"), "/usr/local/lib/systemd/system"));
        fittings.command_line.push("systemd.wants=kubelet.service".into());
    }
    lab.boot_debian(name, &fittings)?;
    let desk = lab.workstation()?;
    lab.masters.iter().try_for_each(|master| admit(lab, &desk, master)).map(|()| desk)
}

pub(super) fn admit(lab: &Lab, desk: &Workstation, master: &Master) -> Result<()> {
    shell(master, "mkdir -p /root/.ssh /etc/pf9; echo 127.0.0.1 localhost >/etc/hosts")?;
    master.put_file("/root/.ssh/authorized_keys", lab.desk.public_key()?.as_bytes())?;
    master.put_file("/packages/allowed_signers", &fs::read(lab.desk.trust())?)?;
    desk.accept_host_key(master.address, 120).map(drop)
}

/// Installs our packages with this minor version of etcd, and etcdctl for the checks.
fn install(masters: &[Master], etcd: &str) -> Result<()> {
    let commands = page("Prepare", 0)?.replace("3.6", etcd).replace("install -y", "install -y ./etcd-client*.deb");
    masters.iter().try_for_each(|master| shell(master, &format!("cd /packages; {commands}")).map(drop))
}

/// Runs `work` under the client of `tests/lab/migration/client.py`.
pub fn under_writes(
    desk: &Workstation,
    client: [&str; 2],
    what: &str,
    work: impl FnOnce() -> Result<()>,
) -> Result<()> {
    let mut python = Command::new("python3");
    python
        .arg(checkout().join("tests/lab/migration/client.py"))
        .args(client)
        .arg(desk.folder.join("client.pem"))
        .arg(BRIDGE);
    let writer = python.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let (worked, output) = (work(), writer.wait_with_output()?);
    worked.context(what.to_owned())?;
    print!("{what}: {}", String::from_utf8_lossy(&succeeded(what, output)?.stdout));
    Ok(())
}

/// Runs `quorate migrate` on a master and kills it in the first step that `kills` picks. Returns its exit code.
fn interrupted(master: &Master, flags: &str, mut kills: impl FnMut(&str) -> bool) -> Result<Option<i32>> {
    let line = format!("echo $$; exec quorate migrate --wait 0s {flags}");
    let mut child = master.command("sh", &["-c", &line])?.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    let mut lines = BufReader::new(child.stdout.take().context("no output")?).lines().map_while(Result::ok);
    let pid = lines.next().context("no process id")?;
    if lines.any(|line| kills(&line)) {
        master.ask("kill", &["-KILL", &pid])?;
    }
    let ended = child.wait_with_output()?;
    ensure!(matches!(ended.status.code(), None | Some(0 | 75)), "{}", String::from_utf8_lossy(&ended.stderr));
    Ok(ended.status.code())
}

fn killed_at_every_step(lab: &Lab, flags: &str) -> Result<()> {
    let (mut seen, mut kills) = (BTreeSet::new(), 0);
    for _ in 0..200 {
        let run = |master| interrupted(master, flags, |line| seen.insert(line.to_owned()));
        let codes = lab.masters.iter().map(run).collect::<Result<Vec<_>>>()?;
        kills += codes.iter().filter(|code| code.is_none()).count();
        if codes == [Some(0); 3] {
            ensure!(kills >= 12, "only {kills} kills");
            return Ok(());
        }
    }
    anyhow::bail!("the migration does not end; it got through {seen:#?}")
}

/// Migrates until the `nth` master begins `step`, cuts that master's power, and returns its index.
fn cut_power_at(lab: &mut Lab, step: &str, nth: usize) -> Result<usize> {
    let at = kill_at(lab, "--accept tls-min-version", step, nth)?;
    lab.masters[at].cut_power().map(|()| at)
}

/// Migrates until the `nth` master begins `step`, kills the command there, and returns that master's index.
pub fn kill_at(lab: &Lab, flags: &str, step: &str, nth: usize) -> Result<usize> {
    let mut begun = 0;
    for at in (0..3).cycle().take(300) {
        let is_due = |line: &str| {
            begun += usize::from(line.contains(step));
            begun == nth
        };
        if interrupted(&lab.masters[at], flags, is_due)?.is_none() {
            return Ok(at);
        }
    }
    anyhow::bail!("only {begun} masters began to {step}")
}

pub fn finish(lab: &Lab, desk: &Workstation) -> Result<()> {
    desk.run(&page("Finish", 0)?)?;
    lab.masters.iter().try_for_each(|master| status_says(master, "fine:"))?;
    desk.expect(&page("Go back", 0)?, 3, "no 'spec.migration'")
}

fn write_first_manifest(desk: &Workstation) -> Result<()> {
    desk.run(
        "quorate init | grep -v 'health:\\|livez' >manifest.yaml; quorate pki init; quorate pki issue manifest.yaml",
    )
    .map(drop)
}

/// Starts nodelet's layout, then installs our packages.
fn nodelet(lab: &mut Lab, auth: &str) -> Result<Workstation> {
    let desk = old_nodelet(lab, auth)?;
    install(&lab.masters, "3.5").map(|()| desk)
}

/// Starts nodelet's layout with etcd 3.4 and keepalived's authentication `auth`.
pub fn old_nodelet(lab: &mut Lab, auth: &str) -> Result<Workstation> {
    let desk = hosts(lab, auth)?;
    desk.run(
        "KEY='-newkey ec -pkeyopt ec_paramgen_curve:P-256'
         openssl req -x509 $KEY -nodes -subj /CN=old -keyout ca.key -out ca.crt
         openssl req -x509 $KEY -nodes -subj /CN=etcd -keyout old.key -out old.crt -CA ca.crt -CAkey ca.key \
           -addext basicConstraints=CA:FALSE -addext subjectAltName=IP:127.0.0.1,IP:10.20.0.11,IP:10.20.0.12,IP:10.20.0.13
         cat old.crt old.key >client.pem
         for n in 1 2 3; do scp ca.crt old.crt old.key root@10.20.0.1$n:/etc/pf9; done",
    )?;
    on_all(lab, &format!("/opt/old/old-cluster nodelet {auth}"))?;
    on_all(lab, "systemctl start etcd").map(|_| desk)
}

pub fn the_layout_of_nodelet_is_left_alone_then_migrated_with_a_kill_at_every_step(lab: &mut Lab) -> Result<()> {
    let desk = nodelet(lab, "AH")?;
    let (first, third) = (&lab.masters[0], &lab.masters[2]);
    let ids = shell(first, MEMBER_IDS)?;

    write_first_manifest(&desk)?;
    desk.expect(&format!("{SIGN}; quorate apply --wait 0s"), 75, "not every master")?;
    for master in &lab.masters {
        eventually("a refusal", || {
            shell(master, "quorate status --json | grep 'of etcd.service) listens at'").map(drop)
        })?;
    }
    on_all(lab, "systemctl stop etcd")?;
    on_all(lab, "quorate plan --json | grep 'may only be restarting'; ! systemctl is-active quorate-vrrpd")?;
    on_all(lab, "systemctl start --no-block etcd")?;
    on_all(lab, "systemctl start etcd")?;

    desk.run(page("Migrate", 0)?.lines().next().unwrap_or_default())?;
    // The change from the first manifest has risks, and no terminal is there to confirm them.
    desk.expect(&page("Migrate", 1)?.replace("apply", "apply --yes"), 3, "the cluster runs etcd 3.4")?;
    on_all(lab, "install /usr/libexec/quorate/etcd /opt/etcd; systemctl restart etcd")?;
    shell(third, "systemctl stop etcd")?;
    desk.expect(&page("Migrate", 2)?, 3, "m3 is unhealthy")?;
    shell(third, "systemctl start etcd")?;
    shell(first, "quorate plan | grep 'stop keepalived.service'; test ! -e /var/lib/quorate-migration")?;

    let client = ["etcd", "443"];
    under_writes(&desk, client, "nodelet's layout with AH", || desk.run(&page("Migrate", 2)?).map(drop))?;
    under_writes(&desk, client, "back, killed at every step", || {
        killed_at_every_step(lab, "--back")?;
        eventually("keepalived's election", || lab.holder().map(drop))
    })?;
    on_all(lab, "systemctl is-active etcd; ! grep quorate /etc/pf9/ca.crt")?;
    under_writes(&desk, client, "forward, killed at every step", || killed_at_every_step(lab, ""))?;
    finish(lab, &desk)?;
    let members = first.etcdctl(&["member", "list"])?;
    ensure!(ids.lines().filter(|id| members.contains(id)).count() == 3 && members.contains(" m1,"), "{ids}{members}");
    let old_client = "curl --insecure --noproxy '*' --cert client.pem https://10.20.0.11:2379/version";
    ensure!(!desk.ask(old_client)?.status.success(), "the old CA is still trusted");
    Ok(())
}

pub fn new_masters_start_from_a_plain_snapshot(lab: &mut Lab) -> Result<()> {
    let desk = hosts(lab, "snapshot")?;
    install(&lab.masters, "3.5")?;
    let listed = shell(
        &lab.masters[1],
        "systemd-run --unit plain --service-type notify /usr/libexec/quorate/etcd --data-dir /var/tmp/plain
         etcdctl put key kept >&2; etcdctl snapshot save /root/backup.db >&2
         etcdctl member list -w json; systemctl stop plain",
    )?;
    let listed: serde_json::Value = serde_json::from_str(&listed)?;
    let digest = desk.run("scp root@10.20.0.12:backup.db .; sha256sum backup.db")?;
    write_first_manifest(&desk)?;
    let order = page("Start from", 0)?
        .replace("CLUSTER_ID", &format!("{:016x}", listed["header"]["cluster_id"].as_u64().context("no cluster id")?))
        .replace("TIME", desk.run("date -u -d 1hour +%FT%TZ")?.trim())
        .replace("SHA256", &digest[..64]);
    desk.edit("phase: genesis", &order)?;
    desk.expect(&page("Start from", 1)?, 0, "will seal the etcd cluster")?;
    lab.await_converged()?;
    ensure!(lab.masters[2].etcdctl(&["get", "key"])?.contains("kept"));
    chrony_follows_the_manifest(lab, &desk)
}

fn chrony_follows_the_manifest(lab: &Lab, desk: &Workstation) -> Result<()> {
    let is_doubted = || {
        Ok::<_, anyhow::Error>(shell(&lab.masters[1], "quorate reconcile 2>&1")?.contains("clock is not synchronised"))
    };
    ensure!(is_doubted()?);
    shell(&lab.masters[0], "printf 'local\nallow\n' >/etc/chrony/conf.d/serve.conf")?;
    desk.run(&format!("quorate next; echo '  host: {{ ntp: [10.20.0.11] }}' >>manifest.yaml; {SIGN}; quorate apply"))?;
    eventually("chrony", || {
        shell(&lab.masters[1], "systemctl start quorate-reconcile; ls /run/quorate/chrony/synchronized").map(drop)
    })?;
    ensure!(!is_doubted()?);
    Ok(())
}

fn stacked_cluster(lab: &Lab, desk: &Workstation) -> Result<()> {
    const PREFLIGHT: &str = "--ignore-preflight-errors=all";
    let first = &lab.masters[0];
    on_all(lab, "/opt/old/old-cluster kubeadm")?;
    let configuration = format!(
        "apiVersion: kubeadm.k8s.io/v1beta4\nkind: ClusterConfiguration\ncontrolPlaneEndpoint: 10.20.0.100:8443\n\
         kubernetesVersion: {}{}",
        shell(first, "cat /opt/node/version")?,
        include_str!("../../kube/lab/kubelet.yaml")
    );
    first.put_file("/run/kubeadm.yaml", configuration.as_bytes())?;
    let init = format!("kubeadm init --config /run/kubeadm.yaml --upload-certs --skip-phases addon {PREFLIGHT}");
    let said = shell(first, &init)?.replace("\\\n", "");
    let join =
        said.lines().find(|line| line.contains("--certificate-key")).context("kubeadm printed no join command")?;
    for master in &lab.masters[1..] {
        shell(master, &format!("{join} {PREFLIGHT}"))?;
    }
    let client = shell(first, "sed -n 's/.*client-.*-data: //p' /etc/kubernetes/admin.conf | base64 -d")?;
    Ok(fs::write(desk.folder.join("client.pem"), client)?)
}

pub fn a_kubeadm_cluster_migrates_goes_back_and_migrates_through_a_power_cut(lab: &mut Lab) -> Result<()> {
    const FILES: &str = "cd /etc/kubernetes; sha256sum manifests/* pki/etcd/*; stat -c %U /var/lib/etcd/member/wal";
    let stored = format!("{KUBECTL} -n kube-system get configmap kubeadm-config -o yaml");
    let desk = hosts(lab, "kubeadm")?;
    stacked_cluster(lab, &desk)?;
    let before = on_all(lab, FILES)?;
    install(&lab.masters, "3.6")?;
    on_all(lab, "quorate etcd move-data --force 2>&1 | grep 'leave it as it is'")?;
    under_writes(&desk, ["kubernetes", "6443"], "kubeadm with PASS", || {
        desk.run(&format!("{}\n{}", page("Migrate", 0)?, page("Migrate", 1)?))?;
        ensure!(on_all(lab, FILES)? == before, "something changed before 'quorate migrate'");
        desk.run(&page("Migrate", 2)?).map(drop)
    })?;
    on_all(lab, "systemctl is-active quorate-etcd; ! pidof keepalived")?;
    let printed = on_all(lab, "quorate report --output -; journalctl")?.concat();
    ensure!(printed.contains("routerId") && !printed.contains("zebra42"), "the password was printed");
    ensure!(!printed.contains("authentication differs") && !printed.contains("invalid passwd"), "the passwords differ");

    under_writes(&desk, ["kubernetes", "6443"], "the way back", || desk.run(&page("Go back", 0)?).map(drop))?;
    ensure!(on_all(lab, FILES)? == before && !shell(&lab.masters[0], &stored)?.contains("external"));

    under_writes(&desk, ["kubernetes", "8443"], "through HAProxy, with a power cut", || {
        let at = cut_power_at(lab, "move the data", 2)?;
        desk.expect(&page("Migrate", 2)?, 1, "run this command again")?;
        lab.boot_all()?;
        desk.accept_host_key(lab.masters[at].address, 120)?;
        desk.run(&page("Migrate", 2)?).map(drop)
    })?;
    under_writes(&desk, ["kubernetes", "6443"], "dropping the old CA", || finish(lab, &desk))?;
    let master = &lab.masters[1];
    shell(master, "kubeadm upgrade node phase control-plane; test ! -e /etc/kubernetes/manifests/etcd.yaml")?;
    status_says(master, "fine:")?;
    ensure!(shell(master, &format!("{KUBECTL} get nodes"))?.matches(" Ready ").count() == 3);
    Ok(())
}
