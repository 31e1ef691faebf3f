//! The certificates, components and keys of kubeadm's control plane on this master.

use super::{Finding, Verdict};
use crate::status::{Status, elapsed};
use jiff::Timestamp;
use quorate_base::code::Code;
use quorate_model::kubernetes::state::{Certificate, ClosedBy, Drift, KUBELET, RUNTIME, Renewer};

pub(super) const RENEW: &str = "run 'quorate kubernetes renew' on the workstation; with 'spec.api.renew', \
                                'journalctl -u quorate-kubernetes' shows why the master has not done so";
pub(super) const KUBELET_FILE: &str = "kubelet's configuration is unreadable";
const REMEDIES: [(Renewer, &str); 3] = [
    (Renewer::Kubeadm, RENEW),
    (
        Renewer::Kubelet,
        "'journalctl -u kubelet' shows why it is not rotated; once expired, run 'quorate kubernetes renew'",
    ),
    (
        Renewer::Administrator,
        "kubeadm cannot renew a CA or what an external CA signed; replace it by Kubernetes' guide",
    ),
];

/// Returns whether a finding of a component that is down names this one.
pub(super) fn is_about(finding: &Finding, component: &str) -> bool {
    finding.what.split(' ').next() == Some(component)
}

/// Returns the headline and the remedy for a file that cannot be read. `otherwise` is for all but kubelet's configuration.
fn describe_unreadable(why: &str, otherwise: (&'static str, &'static str)) -> (&'static str, &'static str) {
    let remedy = "correct that file, then run 'systemctl restart kubelet'; 'kubectl -n kube-system get configmap \
                  kubelet-config -o yaml' shows the cluster's settings";
    if why.contains("/kubelet/config.yaml'") { (KUBELET_FILE, remedy) } else { otherwise }
}

fn why_down(name: &str) -> (&'static str, String) {
    match name {
        KUBELET => (
            "its port is closed: it is stopped, or keeps exiting",
            "fix what 'journalctl -u kubelet -n 20' shows, then run 'systemctl start kubelet'".into(),
        ),
        RUNTIME => (
            "nothing listens on its socket",
            "for containerd, read 'journalctl -u containerd', then run 'systemctl start containerd'".into(),
        ),
        _ => (
            "its port is closed, or its file in /etc/kubernetes/manifests is missing",
            format!("read 'journalctl -u kubelet' and 'tail /var/log/pods/*{name}*/*/*.log'"),
        ),
    }
}

pub(super) fn worker(status: &Status, found: &mut Vec<Finding>) {
    let Some(seen) = &status.worker else { return };
    let mut add = |code: Code, verdict, what: &str, why: &str, remedy: &str| {
        found.push(Finding { code, verdict, part: None, what: what.into(), why: why.into(), remedy: remedy.into() });
    };
    if let Some(why) = &seen.unreadable {
        let remedy = "move /etc/kubernetes/kubelet.conf away, and run 'quorate apply --key KEY' on the workstation";
        let (what, remedy) = describe_unreadable(why, ("a file of kubelet is unreadable", remedy));
        add(Code::KubernetesFileUnreadable, Verdict::Degraded, what, why, remedy);
    } else if seen.node.is_none() {
        let remedy = "'quorate apply --key KEY' on the workstation, or for a new cluster 'quorate kubernetes up'";
        add(
            Code::WorkerNotJoined,
            Verdict::Waiting,
            "this worker has not joined",
            "kubelet has no valid certificate",
            remedy,
        );
    }
    for name in &seen.down {
        let (why, remedy) = why_down(name);
        let (what, remedy) = (format!("{name} is down on this worker"), format!("on {}, {remedy}", seen.name));
        add(Code::KubernetesComponentDown, Verdict::Degraded, &what, why, &remedy);
    }
}

pub(super) fn control_plane(status: &Status, now: Timestamp, found: &mut Vec<Finding>) {
    let Some(seen) = &status.kubernetes else { return };
    let mut add = |code: Code, verdict, what: &str, why: &str, remedy: &str| {
        found.push(Finding {
            code,
            verdict,
            part: code.part(),
            what: what.into(),
            why: why.into(),
            remedy: remedy.into(),
        });
    };
    for (renewer, remedy) in REMEDIES {
        let due = || seen.certificates.iter().filter(|it| it.renewed_by == renewer && now >= it.warned_from());
        let Some(first @ Certificate { not_after, .. }) = due().min_by_key(|it| it.not_after) else { continue };
        let left = not_after.duration_since(now);
        let what = match left.as_secs() {
            ..=0 => "Kubernetes certificates of this master have expired".into(),
            seconds => format!("Kubernetes certificates of this master expire in {}", elapsed::words(seconds)),
        };
        let names: Vec<_> = due().map(|it| it.name.as_str()).collect();
        let why = format!("{}: valid until {not_after}", names.join(", "));
        add(
            Code::KubernetesCertificateExpiry,
            if first.is_critical(now) { Verdict::Degraded } else { Verdict::Fine },
            &what,
            &why,
            remedy,
        );
    }
    for why in &seen.unreadable {
        let remedy = "copy /etc/kubernetes away, then restore that file: another master has the same CAs, and \
                      /var/lib/quorate/kubernetes has the other files from before each renewal ('quorate help recovery')";
        let (what, remedy) = describe_unreadable(why, ("a file of the control plane is unreadable", remedy));
        add(Code::KubernetesFileUnreadable, Verdict::Degraded, what, why, remedy);
    }
    for (name, _) in seen.components.iter().filter(|(_, is_up)| !**is_up) {
        let (why, remedy) = why_down(name);
        add(Code::KubernetesComponentDown, Verdict::Degraded, &format!("{name} is down on this master"), why, &remedy);
    }
    if let Some((request, why)) = seen.unapproved.first_key_value() {
        let remedy = format!(
            "list that host in 'spec.workers' and run 'quorate apply --key KEY'; or if you trust the request, run 'kubectl \
             certificate approve {}', and otherwise 'deny'",
            quorate_base::shell::word(request)
        );
        let what = "a kubelet lacks its serving certificate, so 'kubectl logs' and 'exec' may fail there";
        add(Code::KubeletUnapproved, Verdict::Fine, what, why, &remedy);
    }
    if let [name, others @ ..] = &seen.not_ready[..] {
        let what = match others.len() {
            0 => format!("the node {name} is no longer Ready"),
            count => format!("the node {name} and {count} more are no longer Ready"),
        };
        let why = "the API said so at the last check, which runs about once a minute";
        let remedy =
            format!("run 'kubectl describe node {name}'; if it is gone for good, 'kubectl delete node {name}'");
        add(Code::KubernetesNodeNotReady, Verdict::Degraded, &what, why, &remedy);
    }
    for (failure, what, remedy) in [
        (
            &seen.failed_renewal,
            "the renewal of Kubernetes' certificates failed",
            "fix the cause, then run 'quorate kubernetes renew' on the workstation",
        ),
        (
            &seen.failed_undo,
            "this master could not undo an interrupted change, and renews no certificates until it has",
            "fix the cause, then run 'quorate kubernetes configure' on the workstation",
        ),
        (
            &seen.failed_drain,
            "this master could not drain and reboot for the image",
            "fix the cause, such as a PodDisruptionBudget; the master tries again within an hour",
        ),
    ] {
        if let Some(failure) = failure {
            let why = format!("attempt {} at {:.0}: {}", failure.count, failure.at, failure.why);
            add(Code::KubernetesWorkFailed, Verdict::Degraded, what, &why, remedy);
        }
    }
    for work in seen.unfinished.iter().filter(|work| *work != "renew" || seen.failed_renewal.is_none()) {
        if work == quorate_model::kubernetes::RESTART {
            let (what, why) = ("the control plane needs a restart", "its caches describe the given-up etcd cluster");
            add(
                Code::KubernetesWorkUnfinished,
                Verdict::Degraded,
                what,
                why,
                "repeat 'quorate apply' on the workstation",
            );
            continue;
        }
        let verb = if matches!(work.as_str(), "renew" | "upgrade" | "configure") { work } else { "up" };
        let what = format!("'quorate kubernetes {verb}' has not finished on this master");
        let why = format!("its step '{work}' failed or was interrupted");
        add(Code::KubernetesWorkUnfinished, Verdict::Degraded, &what, &why, "repeat that command on the workstation");
    }
    for Drift { what: why, closed_by, is_harmful } in &seen.drift {
        let remedy = match closed_by {
            ClosedBy::Apply => "run 'quorate kubernetes configure' or 'quorate apply --key KEY' on the workstation",
            ClosedBy::Configure => {
                "run 'quorate kubernetes configure' on the workstation, with your '--config' if you have one"
            }
            ClosedBy::Hand => {
                "quorate cannot change that in a running cluster; correct the manifest, or follow Kubernetes' manual"
            }
        };
        let verdict = if *is_harmful { Verdict::Degraded } else { Verdict::Fine };
        add(Code::KubernetesDrift, verdict, "Kubernetes differs from the manifest or its stored settings", why, remedy);
    }
    if !seen.differing_keys.is_empty() {
        let why = format!("this master's differ from {}", seen.differing_keys.join(", "));
        let code = Code::KubernetesKeysDiffer;
        add(code, Verdict::Degraded, "the masters' API servers have different keys", &why, code.explanation().1);
    }
    if let Some(why) = &seen.pending_service {
        let what = "this master has yet to apply or check 'spec.api.service'";
        let remedy = "the master tries again by itself; 'journalctl -u quorate-kubernetes' shows each attempt";
        add(Code::KubernetesServicePending, Verdict::Fine, what, why, remedy);
    }
    if !status.has_kubernetes_backup() {
        add(
            Code::KubernetesKeysNotBackedUp,
            Verdict::Fine,
            "no current backup has Kubernetes' keys",
            "if all masters are lost, etcd's data alone does not bring Kubernetes back",
            "run 'quorate backup take'; it names any file that it cannot read",
        );
    }
}
