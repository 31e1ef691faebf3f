//! One look at the backups by one master: whether one is due here, and if so taken, proven, and the old ones removed.

use super::local::{self, Disk};
use super::paced::{self, Paced};
use super::proof::{self, Taken};
use super::scratch::{self, Scratch, ScratchError, Tools};
use super::sealed::{self, Hashing, Key, SealError};
use super::store::{Store, StoreError};
use super::turn::{Due, Seat, Turn, turn};
use super::{Newest, Proven, Record, SCHEMA, State, Trouble, keep, sharing};
use crate::intake::trust_files::{self, ImageError};
use jiff::Timestamp;
use nix::fcntl::{Flock, FlockArg};
use nix::sys::statvfs::statvfs;
use quorate_base::clock::now;
use quorate_base::durable::DurableError;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{durable, sanitize};
use quorate_etcd::client::ClientError;
use quorate_etcd::cluster::Condition;
use quorate_etcd::cluster::compare::MOST_HASHED_BYTES;
use quorate_etcd::local::programs;
use quorate_etcd::recovery::snapshot;
use quorate_etcd::recovery::snapshot::Checked;
use quorate_etcd::survey::inspect::{InspectError, Inspector, Look};
use quorate_etcd::{EtcdError, Role};
use quorate_model::manifest::{Backup, Manifest, Store as Place};
use std::fs::{self, File};
use std::io::{BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::sleep;

/// Readable for status, which any user may ask.
const STATE_MODE: u32 = 0o644;
/// After it a backup has another name.
const NEXT_SECOND: Duration = Duration::from_secs(1);
/// A few locked backups do not stop the clean-up, and a store that refuses every removal does not delay the backup.
const MOST_FAILED_REMOVALS: usize = 10;

/// The reasons why a backup was not taken, or does not count.
#[derive(Debug, thiserror::Error)]
pub enum TakeError {
    /// The store.
    #[error(transparent)]
    Store(#[from] StoreError),
    /// This master's member.
    #[error("no snapshot was read")]
    Etcd(#[from] EtcdError),
    /// It cannot be asked.
    #[error("cannot query this master's etcd member")]
    Inspect(#[from] InspectError),
    /// It does not answer.
    #[error("this master's member does not answer")]
    Silent(#[from] ClientError),
    /// Encryption.
    #[error(transparent)]
    Seal(#[from] SealError),
    /// Restoring.
    #[error("the backup was written, and could not be restored")]
    Scratch(#[from] ScratchError),
    /// A file of this host.
    #[error(transparent)]
    Durable(#[from] DurableError),
    /// The signers, who are the default recipients.
    #[error("cannot read the signers' keys")]
    Signers(#[from] ImageError),
    /// Proofs keep failing.
    #[error("this master's last backups failed their test; the next attempt is at {0}")]
    Paused(Timestamp),
    /// No room to restore it.
    #[error("'{}' has {available_mib} MiB left, and a backup with its test restore needs {needed_mib} MiB there", path.display())]
    Room {
        /// The place.
        path: PathBuf,
        /// The room there is, in MiB.
        available_mib: u64,
        /// The room it takes, in MiB.
        needed_mib: u64,
    },
    /// The backup lacks the key of its Secrets.
    #[error(
        "the backup does not count: its Secrets need the encryption key '{0}', which this master could not add to it"
    )]
    Keyless(String),
    /// The restored backup is not what the cluster holds.
    #[error("the backup '{object}' is not proven: {why}")]
    Unproven {
        /// Its file.
        object: String,
        /// The difference.
        why: String,
    },
}

impl TakeError {
    /// Returns what an administrator does about it.
    fn remedy(&self) -> String {
        match self {
            TakeError::Store(store) => store.remedy(),
            TakeError::Paused(_) => "'quorate backup take' tries now and prints the cause".into(),
            TakeError::Keyless(_) => {
                "run 'quorate backup take' here, which names any file that it cannot read; if this \
                                      master has no control plane, run 'quorate kubernetes up' on the workstation"
                    .into()
            }
            TakeError::Room { path, .. } => format!("free room at '{}'", path.display()),
            TakeError::Unproven { object, .. } => {
                format!(
                    "run 'quorate backup take'; if that fails too, run 'quorate etcd hash' and save a copy of '{object}'"
                )
            }
            TakeError::Seal(_) | TakeError::Durable(_) | TakeError::Scratch(_) | TakeError::Signers(_) => {
                "'journalctl -u quorate-backup -n 50' has the details; 'quorate backup take' tries again".into()
            }
            TakeError::Etcd(_) | TakeError::Inspect(_) | TakeError::Silent(_) => {
                "'quorate status' shows the member's health; the backup timer tries again".into()
            }
        }
    }
}

/// The result of a look.
#[derive(Debug)]
pub struct Looked {
    /// The backups as they stand now.
    pub state: State,
    /// The backup that was taken and proven.
    pub taken: Option<Record>,
    /// The backups that were removed.
    pub removed: Vec<String>,
    /// The time from which this master would take one; none when its member is not fit to.
    pub not_before: Option<Timestamp>,
}

/// One look of this master; `at_once` takes a backup whether or not one is due.
#[derive(Debug)]
pub struct Taker<'a> {
    /// This host's files.
    pub paths: &'a Paths,
    /// The manifest in force.
    pub manifest: &'a Manifest,
    /// Its backups.
    pub backup: &'a Backup,
    /// Take one even though none is due.
    pub at_once: bool,
}

impl Taker<'_> {
    /// Looks, and writes the state for status. A store that is away or full is in the state, and no error.
    ///
    /// # Errors
    /// The state cannot be written, or the lock not be taken.
    pub async fn look(&self) -> Result<Looked, DurableError> {
        let _alone = alone(&self.paths.backup_lock())?;
        let before = state(self.paths);
        let now = now();
        let store = self.backup.to.to_string();
        let same = before.filter(|before| before.store == store && before.since <= now);
        let mut looked = Looked {
            state: State {
                since: same.as_ref().map_or(now, |before| before.since),
                newest: same.as_ref().and_then(|before| before.newest.clone()),
                cleanup_error: same.as_ref().and_then(|before| before.cleanup_error.clone()),
                ..State::new(self.backup, now)
            },
            taken: None,
            removed: Vec::new(),
            not_before: None,
        };
        if let Err(error) = self.act(&mut looked).await {
            let what = sanitize::line(&chain(&error));
            // During a pause, status goes on showing why the last attempt failed.
            let cause = same.and_then(|before| before.trouble).filter(|_| matches!(error, TakeError::Paused(_)));
            looked.state.trouble = cause.or(Some(Trouble { what, remedy: error.remedy() }));
        }
        // A state is a tree of strings and numbers: there is nothing in it that JSON could not say.
        let text = serde_json::to_string_pretty(&looked.state).unwrap_or_default();
        durable::replace(&self.paths.backup_state(), text.as_bytes(), STATE_MODE, None)?;
        Ok(looked)
    }

    async fn act(&self, looked: &mut Looked) -> Result<(), TakeError> {
        let cluster = &self.manifest.cluster_id;
        let store = Store::on_host(self.paths, &self.backup.to, cluster)?;
        let latest = store.newest(now()).await?.as_ref().and_then(newest);
        if latest != looked.state.newest {
            // Another master took it, and reports on its own clean-up.
            (looked.state.newest, looked.state.cleanup_error) = (latest, None);
        }
        let recipients = self.recipients()?;
        looked.state.lacks_recipient = recipients.is_empty();
        if let Some(disk) = self.own_disk() {
            // Other files may have grown since the last backup.
            let (mut records, _) = store.records().await?;
            self.forget(&store, &mut records, looked).await;
            let two = looked.state.newest.as_ref().map_or(0, |it| it.bytes.saturating_mul(2));
            looked.state.is_history_short = disk.budget(&records) < two;
        }
        let inspector = Inspector::open(self.paths).await?;
        let found = inspector.look().await?;
        looked.state.not_shared_with =
            sharing::stranger(&looked.state, inspector.own.notices().await.unwrap_or_default());
        let due = Due {
            newest: looked.state.newest.as_ref().map(|newest| newest.taken_at),
            since: looked.state.since,
            every: self.backup.every,
        };
        let mut seats = seats(&found, self.manifest);
        // Each server keeps its own. Only the first ones wait for each other, which also keeps the later ones apart.
        seats.retain(|it| !looked.state.is_local || due.newest.is_none() || it.name == inspector.me.as_str());
        match turn(&inspector.me, &seats, due, now()) {
            Turn::Take => {}
            _ if self.at_once && found.leader.is_ok() => {}
            Turn::NotBefore(moment) => {
                looked.not_before = Some(moment);
                return Ok(());
            }
            Turn::Unfit => return Ok(()),
        }
        if let Some(interrupted) = read_json(&self.paths.backup_pending()) {
            store.adopt(&interrupted).await?;
        }
        let (mut records, _never_removed) = store.records().await?;
        looked.state.cleanup_error = store.sweep(&inspector.me).await.err().map(|error| chain(&error));
        // Before the new one, so that a store that is nearly full takes it.
        self.forget(&store, &mut records, looked).await;
        if let Some(until) = keep::paused_until(&records, &inspector.me, self.backup.every, now())
            && !self.at_once
        {
            return Err(TakeError::Paused(until));
        }
        let (mut record, proof) = self.take(&store, &inspector, &found, &recipients, &mut looked.state).await?;
        record.proven = proof.as_ref().ok().cloned();
        // Written only once, because an append-only store refuses to replace it.
        store.record(&record).await?;
        let _gone = fs::remove_file(self.paths.backup_pending());
        records.push(record.clone());
        self.forget(&store, &mut records, looked).await;
        proof?;
        looked.state.newest = newest(&record);
        looked.taken = Some(record);
        Ok(())
    }

    /// Returns the keys that can open the next backup, beside this master's own.
    fn recipients(&self) -> Result<Vec<String>, ImageError> {
        if !self.backup.recipients.is_empty() {
            return Ok(self.backup.recipients.clone());
        }
        Ok(trust_files::roots(self.paths)?.current.keyring.recipients(&trust_files::clock(self.paths)))
    }

    /// Returns the disk that holds the backups, if that is this master's own.
    fn own_disk(&self) -> Option<Disk> {
        disk(&self.paths.local_backups()).filter(|_| self.backup.to == Place::Local)
    }

    /// Removes the expired backups from the store and from `records`. A failure is only noted.
    async fn forget(&self, store: &Store, records: &mut Vec<Record>, looked: &mut Looked) {
        let mut failures = 0;
        let budget = self.own_disk().map_or(u64::MAX, |disk| disk.budget(records));
        let mut expired = keep::expired(records, self.backup.keep, now());
        let kept: Vec<_> = records.iter().filter(|it| !expired.contains(&it.stem())).cloned().collect();
        expired.extend(local::beyond(budget, &kept, now()));
        for stem in expired {
            records.retain(|record| record.stem() != stem);
            match store.remove(&stem).await {
                Ok(()) => looked.removed.push(stem),
                Err(error) => {
                    looked.state.cleanup_error = Some(chain(&error));
                    failures += 1;
                    if failures == MOST_FAILED_REMOVALS {
                        return;
                    }
                }
            }
        }
    }

    /// Streams the snapshot into the store, and returns its record and the result of its proof.
    async fn take(
        &self,
        store: &Store,
        inspector: &Inspector,
        found: &Look,
        recipients: &[String],
        state: &mut State,
    ) -> Result<(Record, Result<Proven, TakeError>), TakeError> {
        let own = sealed::own_key(self.paths)?;
        let status = inspector.own.status().await?;
        let scratch = Scratch::make(&self.paths.backup_scratch())?;
        self.room(status.database_bytes)?;
        let before = inspector.own.revision().await?;
        let held = scratch::held(&inspector.own, before, status.database_bytes <= MOST_HASHED_BYTES).await?;
        let (mut record, part, file) = loop {
            let record = self.record(inspector, found);
            match store.begin(&record.stem(), &scratch.sealed()).await {
                // Its name has whole seconds: the one before, of the same second, is not written over.
                Err(StoreError::Taken(_)) => sleep(NEXT_SECOND).await,
                begun => {
                    let (part, file) = begun?;
                    break (record, part, file);
                }
            }
        };
        let mut lacks = |part: &str, error: std::io::Error| {
            let what = sanitize::line(&format!("the backup lacks {part}: {error}"));
            state.trouble = Some(Trouble { what, remedy: "fix that, and run 'quorate backup take'".into() });
        };
        match super::kubernetes::seal(self.paths, &record.cluster, recipients, &own) {
            Ok(keys) => record.kubernetes_keys = keys,
            Err(error) => lacks("Kubernetes' keys", error),
        }
        let written = Self::stream(store, inspector, (recipients, &own), &part, file, &mut record).await;
        let file = written.inspect_err(|_| {
            let _removed = fs::remove_file(&part);
        })?;
        let context = super::context::seal(self.paths, recipients, &own).unwrap_or_else(|error| {
            lacks("the manifest, the signers and the history", error);
            None
        });
        record.context = context.as_deref().map(quorate_base::ident::Digest::of);
        let taken = Taken { snapshot: record.snapshot, revisions: (before, inspector.own.revision().await?), held };
        // Retention only removes files that have a record. If this run dies, the next one supplies it.
        durable::replace(&self.paths.backup_pending(), &serde_json::to_vec(&record).unwrap_or_default(), 0o600, None)?;
        if let Some(context) = context {
            store.keep_context(&record, context).await.inspect_err(|_| drop(fs::remove_file(&part)))?;
        }
        store.finish(&part, &file, &record).await?;
        // While it is open, the uploaded file still takes up room.
        drop(file);
        let proof = self.prove(store, &Key::from(own), scratch, &taken, &record).await;
        Ok((record, proof))
    }

    async fn stream(
        store: &Store,
        inspector: &Inspector,
        (recipients, own): (&[String], &age::x25519::Identity),
        part: &Path,
        file: File,
        record: &mut Record,
    ) -> Result<File, TakeError> {
        let store = |error| store.broken("write", part, error);
        let hashing = Hashing::new(BufWriter::new(Paced::new(file)));
        let mut writer = sealed::writer(recipients, own, hashing)?.map_err(store)?;
        let sent = snapshot::stream(&inspector.own, &mut writer, part).await.map_err(|error| match error {
            EtcdError::File { source, .. } => TakeError::Store(store(source)),
            error => TakeError::Etcd(error),
        })?;
        let (buffered, object, bytes) = writer.finish().map_err(store)?.end();
        (record.object, record.bytes) = (object, bytes);
        (record.snapshot, record.snapshot_bytes) = (sent.digest, sent.bytes);
        buffered.into_inner().map(Paced::into_inner).map_err(|error| TakeError::Store(store(error.into_error())))
    }

    /// Reads the backup back, decrypts it by this master's own key, restores it, and compares.
    async fn prove(
        &self,
        store: &Store,
        key: &Key,
        mut scratch: Scratch,
        taken: &Taken,
        record: &Record,
    ) -> Result<Proven, TakeError> {
        let unproven = |why: String| TakeError::Unproven { object: record.object_name(), why };
        if record.context.is_some() {
            let context = store.context(record).await?.map_err(unproven)?;
            super::context::open(&context, key)
                .map_err(|error| unproven(format!("its manifest is damaged: {error}")))?;
        }
        let path = scratch.snapshot();
        let file = |source| ScratchError::File { attempt: "write", path: path.clone(), source };
        let mut checked = Checked::new(BufWriter::new(Paced::new(File::create(&path).map_err(file)?)));
        let sealed = store.at_hand(record, &scratch.sealed()).await?;
        sealed::open(&sealed, key, &mut checked)?;
        checked.flush().map_err(file)?;
        // What came out of a bucket is not needed any more, and its room is.
        let _gone = paced::remove(&scratch.sealed());
        let (_, read_back) = checked.end();
        let read_back = read_back.ok_or_else(|| unproven("the stored snapshot is incomplete".into()))?;
        let tools = Tools { etcd: programs::etcd(self.paths), etcdutl: programs::etcdutl(self.paths) };
        let (copy, restored) = scratch.restore(&tools, read_back.digest).await?;
        let before = taken.revisions.0.min(restored.revision);
        let held = scratch::held(&copy, before, taken.held.hash.is_some()).await.map_err(ScratchError::from)?;
        let proven = proof::judge(taken, &restored, &held, now()).map_err(unproven)?;
        let missing = super::kubernetes::missing_key(&copy, record.kubernetes_keys.as_deref(), key).await;
        missing.map_err(ScratchError::from)?.map_or(Ok(proven), |key| Err(TakeError::Keyless(key)))
    }

    fn record(&self, inspector: &Inspector, found: &Look) -> Record {
        let nothing = quorate_base::ident::Digest::of(b"");
        let mut members: Vec<String> = found.members.iter().map(|member| member.listed.name.clone()).collect();
        members.sort();
        Record {
            schema: SCHEMA.to_owned(),
            cluster: self.manifest.cluster_id.clone(),
            name: self.manifest.name.clone(),
            generation: self.manifest.generation,
            etcd: format!("{:016x}", found.cluster),
            members,
            by: inspector.me.clone(),
            // In whole seconds, as its name has it.
            taken_at: Timestamp::from_second(now().as_second()).unwrap_or_default(),
            object: nothing,
            bytes: 0,
            snapshot: nothing,
            snapshot_bytes: 0,
            proven: None,
            kubernetes_keys: None,
            context: None,
        }
    }

    /// Makes sure that the backup and its proof do not fill this master's disk.
    fn room(&self, database_bytes: u64) -> Result<(), TakeError> {
        let path = self.paths.backup_scratch();
        let Some(disk) = disk(&path) else { return Ok(()) };
        let (available, needed) = (disk.available_bytes, disk.needed(database_bytes, self.backup.to == Place::Local));
        if available >= needed {
            return Ok(());
        }
        Err(TakeError::Room { path, available_mib: available >> 20, needed_mib: needed >> 20 })
    }
}

fn disk(path: &Path) -> Option<Disk> {
    let stat = statvfs(path).ok()?;
    let bytes = |blocks: u64| blocks.saturating_mul(stat.fragment_size());
    Some(Disk { size_bytes: bytes(stat.blocks()), available_bytes: bytes(stat.blocks_available()) })
}

/// Waits until no other run of this master takes a backup: both would restore in the same place.
fn alone(path: &Path) -> Result<Flock<File>, DurableError> {
    let file =
        File::options().write(true).create(true).truncate(false).open(path).map_err(durable::failed("open", path))?;
    Flock::lock(file, FlockArg::LockExclusive).map_err(|(_, error)| durable::failed("lock", path)(error.into()))
}

/// Returns how the backups stood when this master last looked; none where it never did, or no program of this version.
pub fn state(paths: &Paths) -> Option<State> {
    read_json(&paths.backup_state())
}

/// Returns the newest copy that a workstation has announced.
pub fn outside_copy(paths: &Paths) -> Option<quorate_model::protocol::BackupCopy> {
    fs::read(paths.backup_copy()).ok().and_then(|text| sanitize::json(&text).ok())
}

fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

fn seats(look: &Look, manifest: &Manifest) -> Vec<Seat> {
    let Ok(leader) = look.leader else { return Vec::new() };
    let seat = |found: &quorate_etcd::survey::inspect::Found| Seat {
        name: found.listed.name.clone(),
        serves: found.listed.role == Role::Voter && found.condition == Condition::Healthy,
        leads: found.listed.id == leader,
    };
    look.members
        .iter()
        .map(seat)
        .filter(|seat| manifest.arbiter().is_none_or(|it| it.name.as_str() != seat.name))
        .collect()
}

fn newest(record: &Record) -> Option<Newest> {
    let proven = record.proven.as_ref()?;
    Some(Newest {
        object: record.object_name(),
        by: record.by.clone(),
        taken_at: record.taken_at,
        snapshot: record.snapshot,
        bytes: record.bytes,
        revision: proven.revision,
        keys: proven.keys,
        kubernetes_keys: record.kubernetes_keys.is_some(),
        proven_at: Some(proven.at),
    })
}
