//! The part of `quorate apply` that checks a destructive order against the masters, and delivers a backup.

use crate::apply::{Change, Mode};
use crate::files::decrypted::Decrypted;
use crate::files::draft::Draft;
use crate::remote::cluster::{Cluster, Host};
use crate::remote::plan::recovery::discard::{self, Intent};
use crate::remote::plan::recovery::guard;
use crate::remote::recovery::UNREAD_DISK;
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::shell::word;
use quorate_base::{sanitize, sayln, warnln};
use quorate_model::manifest::next::with_phase;
use quorate_model::manifest::{EtcdPhase, Manifest};

impl Change {
    /// Ends a void or finished recovery, and refuses a file that would give up a working cluster or newer data. Returns the
    /// backup that the file restores, if that is at hand.
    pub(super) fn guard_data(&self, mode: Mode, draft: &mut Draft, cluster: &Cluster) -> Result<Option<Decrypted>> {
        let path = word(&sanitize::path(&self.file));
        let intent = self.accepts.intent;
        // A skipped master may have finished the recovery.
        let everyone =
            (intent == Intent::Cancel).then(|| Cluster::observe(&self.login, &draft.manifest, &[])).transpose()?;
        let disks = everyone.as_ref().map(Cluster::disks).transpose().context(UNREAD_DISK)?.unwrap_or_default();
        let replacement = discard::replacement(&draft.manifest, everyone.as_ref().unwrap_or(cluster), &disks, intent)
            .map_err(|why| {
                let exit = if matches!(why, guard::Refusal::Restoring(_)) { Exit::Waiting } else { Exit::Refused };
                anyhow!(why).context(exit)
            });
        if let Some((entry, why)) = replacement? {
            if mode == Mode::Deliver {
                return Err(anyhow!("{why}; run 'quorate apply {path} --key KEY'")).context(Exit::Refused);
            }
            sayln!("{why}");
            draft.set(
                with_phase(&draft.text, &entry).context("cannot edit 'spec.etcd'; write it without YAML anchors")?,
            )?;
        }
        let file = &draft.manifest;
        discard::check(file, cluster, intent).context(Exit::Refused)?;
        let backup = Decrypted::ordered(&self.file, file, self.backup.as_deref()).context(Exit::Usage)?;
        let needs_evidence = guard::needs_evidence(file, cluster);
        let all =
            (needs_evidence && !self.skip.is_empty()).then(|| Cluster::observe(&self.login, file, &[])).transpose()?;
        let cluster = all.as_ref().unwrap_or(cluster);
        let mut copies = guard::Copies { named: backup.as_ref().map(|it| it.label.age()), ..Default::default() };
        if needs_evidence {
            copies.disks = cluster.disks().context(UNREAD_DISK)?;
            copies.stored = cluster.newest_backups().into_iter().flatten().collect();
        }
        guard::check(&path, file, cluster, &copies).context(Exit::Refused)?;
        Ok(backup)
    }
}

/// Returns the master that restores the data, if it answers.
pub(super) fn restorer<'a>(manifest: &Manifest, cluster: &'a Cluster) -> Option<&'a Host> {
    let EtcdPhase::Recovery(order) = &manifest.etcd else { return None };
    cluster.hosts.iter().find(|host| host.master.name == order.from && host.answer.is_ok())
}

/// Copies the backup to the master that restores it, unless that has it.
pub(super) fn copy_backup(manifest: &Manifest, cluster: &Cluster, backup: Option<&Decrypted>) -> Result<()> {
    let (EtcdPhase::Recovery(order), Some(host)) = (&manifest.etcd, restorer(manifest, cluster)) else { return Ok(()) };
    let Some(digest) = order.snapshot else { return Ok(()) };
    if host.connection.has_backup(digest)? {
        return Ok(());
    }
    let Some(Decrypted { path, .. }) = backup else {
        let why = format!("{} lacks the backup; name its backup.db with '--backup FILE'", order.from);
        // A lost cluster's master waits until someone drops the file.
        if order.discards_live_cluster() {
            return Err(anyhow!(why)).context(Exit::Usage);
        }
        warnln!("warning: {why}");
        return Ok(());
    };
    Decrypted::open(path).context("the decrypted backup is damaged; repeat 'quorate recover'").context(Exit::Usage)?;
    let shown = sanitize::path(path);
    sayln!("{}  copy '{shown}'", order.from);
    let file = std::fs::File::open(path).with_context(|| format!("cannot read '{shown}'"))?;
    host.connection.copy_backup(digest, file.metadata()?.len(), file).context(Exit::Failed)
}
