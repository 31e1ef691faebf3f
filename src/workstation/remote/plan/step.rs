//! The steps of `quorate apply`, and their names in a plan.

use quorate_base::ident::NodeName;
use quorate_model::manifest::host::joined;
use std::fmt;

/// One step. Those after `Deliver` observe the cluster again, and may find nothing to do.
#[derive(Debug, Clone, PartialEq, Eq, serde::Serialize)]
#[serde(tag = "do", content = "masters", rename_all = "camelCase")]
pub enum Step {
    /// Create the CA of a new or restored cluster, and pin it.
    CreateCa,
    /// Make the file the next generation.
    Raise,
    /// Go on with the manifest in force, from which the file differs in nothing that counts.
    Keep,
    /// Issue new keys to these masters.
    NewKeys(Vec<NodeName>),
    /// Issue certificates for the keys that these masters have.
    Issue(Vec<NodeName>),
    /// Give these masters the bundles that the folder has.
    Install(Vec<NodeName>),
    /// Sign the file.
    Sign,
    /// Open the firewalls if asked to, and install the packages on these new masters.
    InstallPackages(Vec<NodeName>),
    /// Take a backup, and upgrade these control planes to the packages' release.
    UpgradeKubernetes(Vec<NodeName>),
    /// Upgrade the packages of these running masters.
    UpgradePackages(Vec<NodeName>),
    /// Deliver the trust files that a master lacks.
    Trust,
    /// Copy the recovery keys of these masters' disks into the folder, and enrol those that are missing.
    RecoveryKeys(Vec<NodeName>),
    /// Write the seeds of these masters, which do not answer yet, and stop.
    Seed(Vec<NodeName>),
    /// Evict the pods from these running masters, which the manifest removes.
    Drain(Vec<NodeName>),
    /// Copy the backup to the master that restores it.
    CopyBackup(Vec<NodeName>),
    /// Have this master end the writes of the live cluster, and attend its restore.
    Fence(Vec<NodeName>),
    /// Deliver the manifest and the bundles, and wait.
    Deliver,
    /// Deliver a generation with the id of the new etcd cluster.
    Seal,
    /// Start Kubernetes on new masters, with the keys in the backup.
    RestoreKubernetes,
    /// Stop the containers on the drained masters, and remove their Nodes.
    StopNodes(Vec<NodeName>),
    /// Restart these control planes, whose caches describe a lost etcd cluster.
    Restart(Vec<NodeName>),
    /// Give Kubernetes the manifest's names, addresses and endpoint.
    Configure,
    /// Join these masters to Kubernetes.
    Join(Vec<NodeName>),
    /// Remove the Node objects of these former masters.
    RemoveNodes(Vec<NodeName>),
    /// Deliver a generation that revokes these masters' retired certificates.
    Revoke(Vec<NodeName>),
    /// Go on to the workers, which have a plan of their own.
    Workers,
}

impl Step {
    /// Returns whether it only describes what a later step delivers. The folder changes once the masters accept that.
    pub fn is_preparation(&self) -> bool {
        self.is_signing() || matches!(self, Step::NewKeys(_) | Step::Issue(_) | Step::Install(_) | Step::Fence(_))
    }

    pub(super) fn is_signing(&self) -> bool {
        matches!(self, Step::CreateCa | Step::Raise | Step::Keep | Step::Sign)
    }

    /// Returns whether, at the end of a plan, it needs masters that have converged.
    pub fn needs_convergence(&self) -> bool {
        matches!(self, Step::UpgradePackages(_) | Step::Workers)
    }

    /// Returns whether it can make an API server ready that is not.
    pub fn starts_server(&self) -> bool {
        matches!(self, Step::Restart(_) | Step::Configure | Step::Join(_) | Step::RestoreKubernetes)
    }

    /// Returns whether it works on Kubernetes. If such a step fails, the retired certificates are still revoked.
    pub fn is_kubernetes(&self) -> bool {
        self.starts_server() || matches!(self, Step::StopNodes(_) | Step::RemoveNodes(_))
    }
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Step::CreateCa => f.write_str("create the cluster CA"),
            Step::Raise => f.write_str("raise the generation"),
            Step::Keep => f.write_str("sign nothing: a master already has this manifest"),
            Step::Issue(names) => write!(f, "issue certificates to {}", joined(names, ", ")),
            Step::NewKeys(names) => write!(f, "issue new keys to {}", joined(names, ", ")),
            Step::Install(names) => write!(f, "install this folder's keys and certificates on {}", joined(names, ", ")),
            Step::Sign => f.write_str("sign the manifest"),
            Step::InstallPackages(names) if names.is_empty() => f.write_str("open the firewalls"),
            Step::InstallPackages(names) => write!(f, "install the packages on {}", joined(names, ", ")),
            Step::UpgradeKubernetes(names) => {
                write!(f, "take a backup, then upgrade and restart the control plane on {}", joined(names, ", "))
            }
            Step::UpgradePackages(names) => {
                write!(f, "upgrade the packages and restart etcd on {}", joined(names, ", "))
            }
            Step::Trust => f.write_str("deliver the trust file"),
            Step::RecoveryKeys(names) => write!(f, "save the disk recovery key of {}", joined(names, ", ")),
            Step::Seed(names) => write!(f, "write a seed for {}", joined(names, ", ")),
            Step::Drain(names) => write!(f, "drain {}", joined(names, ", ")),
            Step::StopNodes(names) => write!(f, "stop the containers on {}", joined(names, ", ")),
            Step::Restart(names) => write!(f, "restart the control plane on {}", joined(names, ", ")),
            Step::CopyBackup(names) => write!(f, "copy the backup to {}", joined(names, ", ")),
            Step::Fence(names) => write!(f, "stop all writes to etcd, and restore the data on {}", joined(names, ", ")),
            Step::RestoreKubernetes => f.write_str("start Kubernetes with the backup's keys"),
            Step::Deliver => f.write_str("deliver the manifest and wait for the masters"),
            Step::Seal => f.write_str("seal the new etcd cluster"),
            Step::Configure => f.write_str("update Kubernetes' certificates, addresses and endpoint"),
            Step::Join(names) => write!(f, "join {} to Kubernetes", joined(names, ", ")),
            Step::RemoveNodes(names) => write!(f, "remove the Kubernetes node of {}", joined(names, ", ")),
            Step::Workers => f.write_str("bring the workers up to date"),
            Step::Revoke(names) => write!(f, "revoke retired certificates of {}", joined(names, ", ")),
        }
    }
}
