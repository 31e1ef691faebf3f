//! The end of a run whose masters have converged. It ends the access of former hosts and signers, takes the secrets out
//! of the site's folder that are no longer needed, and leaves a backup there.

use super::prepare::Prepared;
use super::{Change, Mode};
use crate::backups;
use crate::ca::observe;
use crate::files::decrypted::Decrypted;
use crate::kubernetes::masters::Masters;
use crate::remote::cluster::Cluster;
use crate::remote::plan::{Plan, Step};
use crate::remote::ssh::Connection;
use crate::remote::ssh::at_most;
use crate::remote::workers::LOGINS;
use crate::sign::Signer;
use anyhow::{Context, Result};
use quorate_base::clock::now;
use quorate_base::ident::NodeName;
use quorate_base::{not_done, sanitize, sayln};
use quorate_model::kubernetes::{self, Node};
use quorate_model::manifest::host::{joined, some_of};
use quorate_model::manifest::{EtcdPhase, Manifest};
use quorate_model::pki::history::Record;
use std::collections::BTreeSet;
use std::net::IpAddr;

/// The facts from before the run that its end needs.
pub(super) struct Conclusion {
    /// The public keys that may no longer sign.
    removed: Vec<String>,
    changes_ssh_keys: bool,
    /// The addresses that a master's firewall admits.
    admitted: BTreeSet<IpAddr>,
    /// True if the run could not yet replace the keys that seeds have.
    is_forming: bool,
    has_nodes: bool,
}

impl Conclusion {
    pub fn of(state: &Prepared<'_>) -> Self {
        let keys = |manifest: &Manifest| manifest.host.as_ref().map(|host| host.ssh_keys.clone()).unwrap_or_default();
        let answers = state.cluster.hosts.iter().filter_map(|host| host.answer.as_ref().ok());
        Self {
            removed: state.signers.removed.iter().map(|it| it.public_key()).collect(),
            changes_ssh_keys: state.cluster.oldest().map(keys).unwrap_or_default() != keys(state.manifest()),
            admitted: answers.flat_map(|it| it.keys.admitted.iter().copied()).collect(),
            has_nodes: state.cluster.runs_kubeadm(),
            is_forming: state.plan.steps.contains(&Step::Seal)
                || state.cluster.in_force().count() < state.cluster.hosts.len(),
        }
    }
}

impl Change {
    /// Returns what [`Self::conclude`] does in the folder after `plan`.
    pub(super) fn plan_conclusion(
        &self,
        mode: Mode,
        manifest: &Manifest,
        plan: &Plan,
        has_keys: bool,
    ) -> Vec<&'static str> {
        let ends =
            mode != Mode::Deliver && manifest.migration.is_none() && !matches!(plan.steps[..], [.., Step::Seed(_)]);
        let has_keys = has_keys || plan.supplies.values().any(|supply| supply.changes());
        let has_backup = !self.skips_backup && crate::remote::backups::directory(manifest).is_some();
        let work = [
            (has_keys, "delete the installed keys from this folder"),
            (has_backup, "keep a current backup in this folder"),
        ];
        work.into_iter().filter(|it| ends && it.0).map(|it| it.1).collect()
    }

    /// Each part reports its own failure, and none keeps the next from running. The masters are observed again, unless
    /// they are `unchanged` since the last look.
    pub(super) fn conclude(
        &self,
        facts: &Conclusion,
        manifest: &Manifest,
        unchanged: Option<Cluster>,
        mode: Mode,
        signer: &mut Signer<'_>,
    ) -> Result<()> {
        self.close_firewalls(manifest, facts);
        self.check_ssh_keys(manifest, facts);
        let has_work = mode == Mode::Sign || self.trust.is_some() || self.file.with_file_name("restore").exists();
        if !has_work || manifest.migration.is_some() || !matches!(manifest.etcd, EtcdPhase::Formed { .. }) {
            return Ok(());
        }
        let cluster = unchanged.map_or_else(|| Cluster::observe(&self.login, manifest, &self.skip), Ok)?;
        for result in [self.keep_signers(&cluster), self.remove_decrypted(manifest, &cluster)] {
            result.unwrap_or_else(|error| not_done!("{}", crate::exit::without_class(&error)));
        }
        // Without a signing key, the next change needs the masters' keys in this folder.
        if mode != Mode::Sign {
            return Ok(());
        }
        let directory = observe::directory(&self.pki, manifest, &cluster)?;
        let pki = observe::observe(&directory, manifest, &cluster)?;
        let (history, has_ca) =
            (pki.history(manifest, &cluster, now()), pki.ca.is_some() && pki.ca == cluster.ca(manifest));
        let mut installed = cluster.hosts.iter().filter_map(|host| host.installed());
        if facts.is_forming
            && has_ca
            && self.skip.is_empty()
            && installed.any(|it| history.0.contains(&Record::Seeded(it.node.key)))
        {
            sayln!("\nthe seeds' keys are replaced now");
            return Self { packages: None, trust: None, base: None, ..self.clone() }.run(mode, signer);
        }
        match if has_ca { directory.delete_keys(manifest, &cluster, &history) } else { Ok(Vec::new()) } {
            Ok(names) if names.is_empty() => {}
            Ok(names) => {
                let rest = if manifest.api.is_some() { "" } else { "; those for your API servers stay" };
                sayln!("deleted the keys of {} from '{}'{rest}", joined(names, ", "), sanitize::path(&self.pki));
            }
            Err(error) => not_done!("delete the masters' keys: {:#}", anyhow::Error::from(error)),
        }
        if !self.skips_backup {
            backups::secure(&self.file, &cluster);
        }
        Ok(())
    }

    /// Removes what `recover` has decrypted, unless Kubernetes has yet to start with its keys.
    fn remove_decrypted(&self, manifest: &Manifest, cluster: &Cluster) -> Result<()> {
        let folder = self.file.with_file_name("restore");
        let awaits_keys = manifest.api.is_some() && !cluster.runs_kubeadm();
        let own = Decrypted::near(&self.file, manifest).into_iter().filter(|it| it.path.starts_with(&folder));
        for backup in own.filter(|it| !awaits_keys || it.kubernetes_keys().is_none()) {
            let place = backup.path.with_file_name("");
            std::fs::remove_dir_all(&place).with_context(|| format!("cannot remove '{}'", sanitize::path(&place)))?;
            sayln!("removed the decrypted backup in '{}'", sanitize::path(&place));
        }
        let left =
            std::fs::read_dir(&folder).map(|entries| entries.flatten().map(|it| it.file_name()).collect::<Vec<_>>());
        if left.is_ok_and(|names| names == [".gitignore"]) {
            std::fs::remove_dir_all(&folder)?;
        }
        Ok(())
    }

    /// Returns the hosts that the operator has not skipped, the workers first.
    fn hosts(&self, manifest: &Manifest, with_workers: bool) -> Vec<Connection> {
        let workers = manifest.workers.iter().map(|it| &it.entry).filter(|_| with_workers);
        let is_skipped = |name: &NodeName| self.skip.contains(name) || self.workers.skip.contains(name);
        workers.chain(&manifest.voters).filter(|it| !is_skipped(&it.name)).map(|it| self.login.to(it)).collect()
    }

    fn close_firewalls(&self, manifest: &Manifest, facts: &Conclusion) {
        let listed: BTreeSet<_> = manifest.hosts().map(|host| host.address).collect();
        let mut former: Vec<_> = facts.admitted.difference(&listed).copied().collect();
        if former.is_empty() {
            return;
        }
        // A host that is still a Node may run pods.
        let masters = Masters::of(manifest, &self.login, self.wait, &self.skip);
        let nodes =
            masters.servers().find_map(|name| masters.ask_once::<Vec<Node>>(name, kubernetes::Step::Nodes).ok());
        if nodes.is_none() && facts.has_nodes {
            return not_done!("remove the firewall rules for {}; repeat this when the API answers", some_of(&former));
        }
        former.retain(|address| nodes.iter().flatten().all(|node| !node.addresses.contains(address)));
        if former.is_empty() {
            return;
        }
        let addresses = some_of(&former);
        sayln!("remove the firewall rules for {addresses}");
        for error in
            at_most(LOGINS, &self.hosts(manifest, true), |host| host.close_firewall(&former).err()).iter().flatten()
        {
            not_done!("remove the firewall rules for {addresses} on {error}; delete them there");
        }
    }

    /// Checks that sshd lets the manifest's keys in, and no key of a removed signer.
    fn check_ssh_keys(&self, manifest: &Manifest, facts: &Conclusion) {
        let has_keys = manifest.host.as_ref().is_some_and(|host| !host.ssh_keys.is_empty());
        if !has_keys && facts.removed.is_empty() {
            return;
        }
        let hosts = self.hosts(manifest, facts.changes_ssh_keys || !facts.removed.is_empty());
        for (host, found) in hosts.iter().zip(at_most(LOGINS, &hosts, |host| host.root_keys(&facts.removed))) {
            let (name, found) = match found {
                Ok(found) => (&host.name, found),
                Err(error) => {
                    not_done!("check the SSH keys on {error}");
                    continue;
                }
            };
            if found.are_unread {
                not_done!(
                    "sshd on {name} ignores 'spec.host.sshKeys'; in its sshd_config, add /var/lib/quorate/ssh/%u to \
                     AuthorizedKeysFile, set 'PermitRootLogin prohibit-password', and reload sshd; or remove that field"
                );
            }
            found
                .files
                .iter()
                .for_each(|file| not_done!("a removed signer can still log in to {name}; delete its key from {file}"));
        }
    }
}
