//! The reasons why a host cannot take the packages, each with its remedy.

use super::{Job, Kind, Standing};
use quorate_model::manifest::{Manifest, identity};
use quorate_model::protocol::{AGENT_PORT, CLIENT_PORT, KUBELET_PORT, PEER_PORT};

/// A workstation's clock is often some seconds off too.
const MOST_CLOCK_OFFSET_S: i64 = 30;

pub(super) fn objections(manifest: &Manifest, job: &Job) -> Vec<String> {
    let (target, facts) = (&job.target, &job.target.facts);
    // Any other remedy would be carried out on a host that is not meant.
    if let Some(why) = stranger(manifest, job).filter(|_| target.standing == Standing::Outside) {
        return vec![why];
    }
    let mut found = Vec::new();
    if target.is_running() {
        let resumes_kubernetes = target.is_upgrading_kubernetes() && job.gets(Kind::Kubernetes).is_some();
        if facts.maintenance.is_some() && !target.is_midway() && !resumes_kubernetes {
            found.push(format!(
                "it is in maintenance; when that is over, run 'quorate maintenance end --on {}'",
                target.master.name
            ));
        }
        if manifest.voters.len() < 3 {
            found.push(
                "an upgrade under the reboot lock needs three masters; install the packages there yourself, and reboot"
                    .into(),
            );
        }
    } else {
        found.extend(clock(facts.clock_offset_s));
        if job.gets(Kind::Etcd).is_none() && facts.etcd.is_none() {
            found.push("it has no etcd, and neither has the folder; run 'make packages'".into());
        }
    }
    if job.has_kubernetes && !(target.is_running() && facts.packages.contains_key("quorate-kubernetes")) {
        found.extend(kubernetes(manifest, job));
    }
    if target.standing == Standing::Outside && found.is_empty() {
        found.extend(occupied(manifest, job));
    }
    found
}

pub(super) fn of_worker(manifest: &Manifest, job: &Job, is_node: bool) -> Vec<String> {
    let (target, facts) = (&job.target, &job.target.facts);
    let is_new = target.standing == Standing::Outside;
    if let Some(why) = stranger(manifest, job).filter(|_| is_new) {
        return vec![why];
    }
    let mut found = Vec::from_iter(clock(facts.clock_offset_s).filter(|_| is_new));
    if job.has_kubernetes && !facts.packages.contains_key("quorate-kubernetes") {
        found.extend(kubernetes(manifest, job));
    }
    if is_new && !is_node && found.is_empty() && job.has_kubernetes {
        found.extend(facts.data.iter().filter(|place| !place.ends_with("/member")).map(archive));
    }
    found
}

fn stranger(manifest: &Manifest, job: &Job) -> Option<String> {
    let (master, facts) = (&job.target.master, &job.target.facts);
    let address = master.address;
    Some(match identity::which_host(manifest, &facts.identity) {
        Err(why) => format!("at {address}, {why}"),
        Ok(found) if found.name != master.name => {
            format!("the host at {address} is {}; correct 'address' or 'identity'", found.name)
        }
        Ok(_) if facts.has_manifest => {
            format!(
                "{address} has the manifest of another cluster. To remove that whole cluster, run 'quorate destroy FILE' with a \
                 manifest that lists this host. If the host has left that cluster, reinstall its system instead"
            )
        }
        Ok(_) if manifest.migration.is_some() => {
            "install the packages of a migration by hand, and then see 'quorate migrate --help'".into()
        }
        Ok(_) => return None,
    })
}

fn clock(offset_s: i64) -> Option<String> {
    let direction = if offset_s > 0 { "ahead of" } else { "behind" };
    (offset_s.abs() > MOST_CLOCK_OFFSET_S).then(|| {
        format!(
            "its clock is {} s {direction} this workstation's. On the one that is wrong, install chrony, or run \
             'timedatectl set-ntp true'",
            offset_s.abs()
        )
    })
}

fn kubernetes(manifest: &Manifest, job: &Job) -> Vec<String> {
    let facts = &job.target.facts;
    let mut found = Vec::new();
    if facts.has_swap {
        found.push(
            "kubelet does not start beside swap. Run there:\n    \
             swapoff -a && sed -i.bak '/\\sswap\\s/s/^/#/' /etc/fstab && systemctl mask swap.target"
                .into(),
        );
    }
    let has_ours = facts.packages.contains_key("quorate-kubernetes");
    let is_foreign =
        |name: &str| name != "quorate" && !(has_ours && ["kubelet", "kubeadm", "containerd"].contains(&name));
    let foreign: Vec<_> = facts.programs.iter().filter(|it| is_foreign(it.0)).map(|it| it.1.as_str()).collect();
    if !foreign.is_empty() {
        found.push(format!(
            "it has {}, which would clash with quorate's kubelet and containerd. Uninstall that. To keep your own runtime \
             and kubelet instead, build with 'make packages KUBERNETES='",
            foreign.join(", ")
        ));
    }
    let uses_ipv6 = job.target.master.address.is_ipv6() || manifest.pod_ranges.iter().any(|it| it.address.is_ipv6());
    // Forwarding makes the kernel ignore router advertisements, which could cut the host off.
    if uses_ipv6 && !facts.forwards_ipv6 {
        found.push(
            "it does not forward IPv6. If its routes come from router advertisements, set accept_ra to 2 first. Run there:\n    \
             echo net.ipv6.conf.all.forwarding=1 >/etc/sysctl.d/60-ipv6-forwarding.conf && sysctl --system"
                .into(),
        );
    }
    found
}

fn occupied(manifest: &Manifest, job: &Job) -> Vec<String> {
    let facts = &job.target.facts;
    let api = manifest.api_of(&job.target.master).filter(|_| job.has_kubernetes).map(|api| [api.port, KUBELET_PORT]);
    let ports = [CLIENT_PORT, PEER_PORT, AGENT_PORT].into_iter().chain(api.into_iter().flatten());
    if let Some(port) = ports.into_iter().find(|port| facts.listens.contains(port)) {
        return vec![format!(
            "another program listens at its port {port} ('ss -ltnp' shows it). Stop that, or to take a running cluster \
             over, see 'quorate migrate --help'"
        )];
    }
    if let Some(place) = &facts.in_use {
        return vec![format!("another etcd runs with its data in {place}. Stop and disable that, or use another host")];
    }
    let data = facts.data.iter().filter(|place| job.has_kubernetes || place.ends_with("/member"));
    data.map(archive).collect()
}

fn archive(place: &String) -> String {
    format!(
        "it has files of an earlier cluster. If you no longer need them, run there:\n    mv --backup=numbered -T {place} {place}.old"
    )
}
