//! Looks at what is left after a lost quorum, drafts `spec.etcd.recovery`, and prints the next steps.

use crate::files::decrypted::Decrypted;
use crate::files::draft::Draft;
use crate::files::effects;
use crate::remote::cluster::Cluster;
use crate::remote::plan::recovery::draft::{inheriting_keys, next_steps, write};
use crate::remote::plan::recovery::remains::Disk;
use crate::remote::plan::recovery::{Choice, Evidence, Request, Source, Stored, choose, lacks_keys};
use crate::remote::poll::{Poll, poll};
use crate::remote::recovery::{Label, UNREAD_DISK};
use crate::remote::ssh::Login;
use crate::{backups, masters, remote, signed};
use anyhow::{Context, Result, anyhow, ensure};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::ident::{Digest, NodeName};
use quorate_base::shell::word;
use quorate_base::{durable, sanitize, sayln, warnln};
use quorate_model::manifest::{Discards, Manifest, Store, change};
use quorate_model::trust::envelope::Envelope;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The time for a survivor's etcd to start.
const STARTS_WITHIN: Duration = Duration::from_secs(30);

/// The options of `quorate recover`, which has their help.
#[derive(Debug)]
pub struct Options {
    pub manifest: PathBuf,
    pub from: Option<NodeName>,
    pub snapshot: Option<Digest>,
    /// A decrypted backup.db.
    pub backup: Option<PathBuf>,
    pub discard_newer_data: bool,
    pub login: Login,
}

/// Drafts the recovery.
///
/// # Errors
/// The quorum is not lost, or there is no data to recover from; the file is unchanged then.
pub fn run(args: &Options) -> Result<Exit> {
    let backup = args.backup.as_deref().map(|source| open_backup(args, source)).transpose()?;
    let mut draft = Draft::read(&args.manifest)?;
    masters::named(&draft.manifest, args.from.as_slice()).context("--from")?;
    let source = match &backup {
        Some(Decrypted { path, label }) if label.cluster != draft.manifest.cluster_id => {
            let why = anyhow!("'{}' is of cluster {}; fetch one of this cluster", sanitize::path(path), label.cluster);
            return Err(why).context(Exit::Usage);
        }
        Some(Decrypted { label, .. }) => {
            Source::Backup { digest: label.snapshot, age: label.age(), generation: label.generation }
        }
        None => args.snapshot.map_or(Source::Member, Source::Snapshot),
    };
    let cluster = Cluster::observe(&args.login, &draft.manifest, &[])?;
    draft.follow(&cluster, None, false)?;
    backup.iter().for_each(|it| sayln!("the named backup: {}", it.label.age()));
    let stored = newest_backup(&draft, &cluster);
    let known = Evidence { file: &draft.manifest, cluster: &cluster, disks: &[], backup: stored.as_ref() };
    let disks = comparable_disks(&known, source).context(UNREAD_DISK)?;
    cluster.hosts.iter().for_each(|host| match &host.answer {
        Err(why) => sayln!("{}  no answer from {why}", host.master.name),
        Ok(_) => disks.iter().filter(|disk| disk.name == host.master.name).for_each(|disk| sayln!("{disk}")),
    });
    if cluster.hosts.iter().any(|host| host.answer.is_err()) {
        sayln!(
            "\nA master with an encrypted disk does not answer while it is locked. If its console asks for a recovery key,\n\
             unlock it with the key from 'recovery-keys' instead of recovering: that loses nothing."
        );
    }
    let evidence = Evidence { disks: &disks, ..known };
    let command = &command("recover", args);
    let choice =
        choose(&evidence, &Request { command, from: args.from.as_ref(), source, discards: args.discard_newer_data });
    let choice = choice.map_err(anyhow::Error::msg).context(Exit::Refused)?;
    edit(&mut draft, &cluster, &choice, backup.as_ref())?;
    draft.save()?;
    advise(args, &draft.manifest, &cluster, &choice, backup.as_ref())
}

/// Reads the masters' data, and waits for an etcd that is starting if its revision decides.
fn comparable_disks(known: &Evidence<'_>, source: Source) -> remote::Result<Vec<Disk>> {
    let read = |_| {
        let disks = known.cluster.disks();
        let evidence = Evidence { disks: disks.as_deref().unwrap_or_default(), ..*known };
        match evidence.awaited(source).map(|name| format!("{name}  waiting for its etcd to tell its revision")) {
            Some(line) => Poll::Pending(line, disks),
            None => Poll::Ready(disks),
        }
    };
    poll(STARTS_WITHIN, Duration::from_secs(2), |line| sayln!("{line}"), read)
}

/// Returns the start of a command for the same manifest.
fn command(verb: &str, args: &Options) -> String {
    match sanitize::path(&args.manifest).as_str() {
        "manifest.yaml" => format!("quorate {verb}"),
        path => format!("quorate {verb} {}", word(path)),
    }
}

/// Opens the backup, and takes the manifest from it if the operator has none.
fn open_backup(args: &Options, source: &Path) -> Result<Decrypted> {
    if source.is_dir() || source.extension().is_some_and(|it| it == "age") {
        return Err(anyhow!("'{}' is encrypted; add '--identity KEY'", sanitize::path(source))).context(Exit::Usage);
    }
    let backup = Decrypted::open(source).context(Exit::Usage)?;
    if let (false, Some((manifest, text))) = (args.manifest.try_exists()?, backup.manifest()?) {
        let signature = backup.label.signature.as_deref().unwrap_or_default();
        ensure!(signed::covers(signature, text), "the manifest in the backup is not signed; use your own copy");
        let signers: Vec<_> = Envelope::read_all(signature)?.iter().map(Envelope::fingerprint).collect();
        durable::replace(&args.manifest, text.as_bytes(), 0o644, None)?;
        let (file, generation) = (sanitize::path(&args.manifest), manifest.generation);
        sayln!("'{file}' is generation {generation} from the backup, signed by {}", signers.join(", "));
    }
    Ok(backup)
}

/// Prints and returns the newest backup that a master sees in the store, or that lies in this folder.
fn newest_backup(draft: &Draft, cluster: &Cluster) -> Option<Stored> {
    let local = Decrypted::near(&draft.path, &draft.manifest).into_iter();
    let mut found: Vec<_> = local
        .map(|it| Stored { age: it.label.age(), options: format!("--backup {}", word(&sanitize::path(&it.path))) })
        .collect();
    let (listed, file) = (cluster.newest_backups(), word(&sanitize::path(&draft.path)));
    if listed.is_empty() && draft.manifest.backup.to != Store::Local {
        let store = if matches!(draft.manifest.backup.to, Store::Bucket(_)) { &file } else { "STORE" };
        sayln!("backups: unknown in the store, as no master can list it; compare with 'quorate backup list {store}'");
    }
    if !listed.is_empty() && listed.iter().all(Option::is_none) {
        sayln!("backups: the masters that answer see no proven one in their store");
    }
    let copies = backups::site_records(&draft.path, &draft.manifest);
    let copies = copies.iter().filter_map(|(text, _)| serde_json::from_slice(text).ok()).map(|it: Label| it.age());
    let stored = |age, place: &str| Stored { age, options: format!("--backup {place} --identity KEY") };
    found.extend(copies.map(|age| stored(age, &word(&sanitize::path(&backups::site_store(&draft.path))))));
    found.extend(listed.into_iter().flatten().map(|age| stored(age, &file)));
    let newest = found.into_iter().reduce(|best, other| if other.age.time > best.age.time { other } else { best });
    newest.inspect(|it| sayln!("the newest known backup: {}", it.age))
}

/// Makes the draft the recovery, and prints the edits.
fn edit(draft: &mut Draft, cluster: &Cluster, choice: &Choice, backup: Option<&Decrypted>) -> Result<()> {
    let (file, from) = (sanitize::path(&draft.path), &choice.from);
    let by_hand =
        || format!("cannot edit 'metadata', 'spec.pki' and 'spec.etcd' in '{file}'; write them without YAML anchors");
    if cluster.newest().is_none() && draft.manifest.supersedes.is_some() {
        let why = anyhow!("no master can say which manifest is in force; remove 'metadata.supersedes' from '{file}'");
        return Err(why).context(Exit::Refused);
    }
    let is_unseen =
        |it: &&Decrypted| cluster.in_force().all(|(_, found)| found.manifest.generation < it.label.generation);
    if let Some(backup) = backup.filter(is_unseen) {
        let (generation, is_older) = (backup.label.generation, draft.manifest.generation < backup.label.generation);
        match backup.manifest()? {
            Some((kept, _)) => {
                draft.set(inheriting_keys(&draft.text, &kept).with_context(by_hand)?)?;
                let effects = change::effects(&kept, &Manifest { etcd: kept.etcd.clone(), ..draft.manifest.clone() });
                if is_older && !effects.is_empty() {
                    sayln!(
                        "\nThe backup has generation {generation}. Your file keeps its revocations, and differs in this:"
                    );
                    effects::print_effects(&effects);
                    sayln!("\nTo use the backup's manifest instead, move '{file}' away and repeat this command.");
                }
            }
            None if is_older => warnln!(
                "warning: the cluster had generation {generation}, which this backup does not hold; '{file}' may lack \
                 revocations. If a key was ever stolen, move 'pki' away: 'quorate apply' then makes a new CA"
            ),
            None => {}
        }
    }
    draft.set(write(&draft.text, cluster, choice, now()).with_context(by_hand)?)?;
    choice.warning.iter().for_each(|warning| warnln!("warning: {warning}"));
    let source = match choice.source {
        Source::Member => format!("{from}, and loses any write that {from} had not committed"),
        Source::Snapshot(_) => format!("a snapshot on {from}, and loses all later writes"),
        Source::Backup { age, .. } => format!("the backup ({age}), and loses all later writes"),
    };
    sayln!("\n'{file}' now recovers etcd from {source}:");
    draft.print_edits();
    Ok(())
}

fn advise(
    args: &Options,
    manifest: &Manifest,
    cluster: &Cluster,
    choice: &Choice,
    backup: Option<&Decrypted>,
) -> Result<Exit> {
    let mut apply = format!("{} --key KEY", command("apply", args));
    if let (Some(backup), None) = (backup, Decrypted::ordered(&args.manifest, manifest, None)?) {
        apply += &format!(" --backup {}", word(&sanitize::path(&backup.path)));
    }
    if choice.discards == Some(Discards::LiveCluster) {
        sayln!(
            "The API stops during the restore. Each master keeps its present data in its etcd directory's 'archive'."
        );
    }
    sayln!("Next:");
    (1..).zip(next_steps(&apply, cluster, choice)).for_each(|(number, step)| sayln!("  {number}. {step}"));
    sayln!("To discard this draft, as when the masters return, run '{}'.", command("fetch", args));
    if backup.is_none() && lacks_keys(manifest, cluster, &choice.from) {
        sayln!(
            "\n{} is the arbiter, so the API stays down until a server runs. It lacks Kubernetes' CA keys, the service\n\
             account key and the key of the Secrets. A server that returns with its /etc/kubernetes has them. For new\n\
             servers, run 'quorate backup decrypt' on the newest backup, and then\n\
             'quorate kubernetes up --keys kubernetes-keys.json'. Without these keys, encrypted Secrets are lost.",
            choice.from
        );
    }
    Ok(Exit::Fine)
}
