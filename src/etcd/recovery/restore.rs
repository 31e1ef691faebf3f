//! Restoring the data in a recovery.
//!
//! Each step is finished by repeating it. The restored data is made beside the data directory's old place, synced, and
//! moved in by one rename, so that what lies there is always whole.

use super::{dropped, snapshot};
use crate::local::{free_space, highwater, programs, storage};
use crate::marker::Begun;
use crate::task::Task;
use crate::{Desired, EtcdError, RecoveryStep, peer_url};
use quorate_base::hashing::Hasher;
use quorate_base::ident::Digest;
use quorate_base::journal::chain;
use quorate_base::sanitize;
use quorate_base::untrusted::{Place, ReadError};
use quorate_model::manifest::{DroppedBackup, EtcdPhase, Recovery};
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Returns by how much the `revision` of restored data jumps. It goes to the order's date in microseconds, which no
/// earlier cluster has reached, however many restores lie between. Data that is beyond that date gets the step of
/// Kubernetes' guidance.
pub fn revision_bump(revision: i64, issued_at: jiff::Timestamp) -> i64 {
    Some(issued_at.as_microsecond() - revision).filter(|bump| *bump > 0).unwrap_or(1_000_000_000)
}

/// One step of a recovery.
#[derive(Debug)]
pub struct Restore<'a> {
    /// The step, this master and its files, and for how long the step may go on.
    pub task: Task<'a>,
    /// The owner of etcd's data, user and group.
    pub owner: Option<(u32, u32)>,
}

impl Restore<'_> {
    /// Does the part of a step that concerns files; it comes before the part in [`super::loss`].
    ///
    /// # Errors
    /// A refusal, or what failed.
    pub fn execute(&self, step: &RecoveryStep) -> Result<(), EtcdError> {
        let is_checked = self.task.desired.recovery().is_some_and(Recovery::discards_live_cluster);
        match step {
            RecoveryStep::Affirm { .. } if is_checked => Ok(()),
            RecoveryStep::Affirm { snapshot, .. } => self.check(*snapshot),
            RecoveryStep::Restore { begun } => self.restore(begun),
            RecoveryStep::PutBack { name } => self.put_back(name),
            RecoveryStep::Record { .. } => self.sweep(),
            RecoveryStep::Refute { .. } | RecoveryStep::Lift { .. } | RecoveryStep::Replaced { .. } => Ok(()),
        }
    }

    /// Tries whatever can be known to fail, before a fence or a marker begins the recovery.
    ///
    /// # Errors
    /// The tool or the snapshot is missing or unusable.
    pub fn check(&self, snapshot: Option<Digest>) -> Result<(), EtcdError> {
        if !self.etcdutl(|tool| tool.args(["restore", "--help"]))?.contains("--bump-revision") {
            return Err(self.task.refused("etcdutl knows no '--bump-revision'; etcd 3.5.16 or later has it".into()));
        }
        let Some(source) = snapshot.map(|digest| self.find(digest)).transpose()? else { return Ok(()) };
        self.check_room(&source).and_then(|()| self.revision(&source).map(drop))
    }

    /// Refuses a restore that would fill etcd's disk.
    fn check_room(&self, source: &Path) -> Result<(), EtcdError> {
        let bytes = fs::metadata(source).map_err(failed("read", source))?.len();
        free_space::check(&storage::directory(self.task.paths), bytes).map_err(|why| self.task.refused(why.to_string()))
    }

    /// Runs `etcdutl snapshot`, and returns its output.
    #[expect(clippy::disallowed_methods, reason = "a driver: it runs etcd's own tool")]
    fn etcdutl(&self, with: impl FnOnce(&mut Command) -> &mut Command) -> Result<String, EtcdError> {
        let tool = programs::etcdutl(self.task.paths);
        let ran = with(Command::new(&tool).arg("snapshot")).output();
        let ran = ran.map_err(|error| self.task.refused(format!("'{}' cannot be run: {error}", tool.display())))?;
        let last = sanitize::line(String::from_utf8_lossy(&ran.stderr).lines().last().unwrap_or("nothing"));
        let output = ran.status.success().then(|| String::from_utf8_lossy(&ran.stdout).into_owned());
        output.ok_or_else(|| self.task.refused(format!("'{}' does not restore the data: {last}", tool.display())))
    }

    fn revision(&self, database: &Path) -> Result<i64, EtcdError> {
        let status = self.etcdutl(|tool| tool.args(["status", "--write-out", "json"]).arg(database))?;
        let revision = serde_json::from_str::<serde_json::Value>(&status).ok().and_then(|it| it["revision"].as_i64());
        revision.ok_or_else(|| self.task.refused(format!("etcdutl tells no revision of '{}'", database.display())))
    }

    fn put_back(&self, name: &str) -> Result<(), EtcdError> {
        let data = Place::open(&storage::directory(self.task.paths))?;
        let _or_it_rejoins = data.make("archive", 0o755)?.make(name, 0o755)?.hand_over("member", &data)?;
        data.sync()?;
        self.sweep()
    }

    /// Restores the data. Not to be interrupted: no await, so that no second tool is ever started beside a running one.
    fn restore(&self, begun: &Begun) -> Result<(), EtcdError> {
        let path = storage::directory(self.task.paths);
        let data = Place::open(&path)?;
        let source = match begun.snapshot {
            Some(digest) => self.find(digest)?,
            None => {
                let member = Path::new("archive").join(begun.archive()).join("member");
                if let Some(log) = highwater::mark::log(&data, &member).filter(|log| log.last > log.commit) {
                    let (from, to) = (log.commit + 1, log.last);
                    (self.task.patience.progress)(&format!(
                        "entries {from} to {to} of the log are not carried over: this master never saw them committed"
                    ));
                }
                let database = member.join("snap/db");
                // The tool opens it by its path: what is no file is refused before.
                data.file(&database)?;
                path.join(database)
            }
        };
        // The tool of a killed run may still be writing: this one gets a place of its own.
        self.sweep()?;
        self.check_room(&source)?;
        let name = format!("{UNFINISHED}{}-{}", begun.nonce, std::process::id());
        let place = data.make(&name, 0o700)?;
        let Desired { me, address, cluster, issued_at, .. } = self.task.desired;
        let (url, bump) = (peer_url(*address), revision_bump(self.revision(&source)?, *issued_at));
        self.etcdutl(|tool| {
            tool.args(["restore", "--skip-hash-check", "--mark-compacted", "--bump-revision", &bump.to_string()])
                .args(["--name", me.as_str(), "--initial-advertise-peer-urls", &url])
                .args(["--initial-cluster", &format!("{me}={url}"), "--initial-cluster-token", &begun.token(cluster)])
                .args(["--data-dir", RESTORED])
                .arg(&source)
                .current_dir(place.as_working_directory())
        })?;
        let restored = place.below(RESTORED)?;
        // etcd's user gets in only when all of it is given away, the directories last.
        restored.settle(self.owner)?;
        if !restored.hand_over("member", &data)? {
            return Err(self.task.refused("etcdutl restored no data".into()));
        }
        data.sync()?;
        place.remove_empty(RESTORED)?;
        Ok(data.remove_empty(&name)?)
    }

    /// Removes the unfinished copies that killed runs left.
    fn sweep(&self) -> Result<(), EtcdError> {
        let data = storage::directory(self.task.paths);
        for entry in fs::read_dir(&data).map_err(failed("read", &data))? {
            let left = entry.map_err(failed("read", &data))?.path();
            if left.file_name().and_then(|name| name.to_str()).is_some_and(|name| name.starts_with(UNFINISHED)) {
                fs::remove_dir_all(&left).map_err(failed("remove the unfinished copy", &left))?;
            }
        }
        Ok(())
    }

    /// Returns the snapshot with that digest among those on this host, or the backup that was dropped.
    fn find(&self, digest: Digest) -> Result<PathBuf, EtcdError> {
        if let EtcdPhase::Recovery(Recovery { backup: Some(named), .. }) = &self.task.desired.phase
            && named.digest == digest
        {
            return self.dropped(named);
        }
        let place = snapshot::directory(&self.task.paths.markers());
        let entries = match fs::read_dir(&place) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => None,
            entries => Some(entries.map_err(failed("read", &place))?),
        };
        for entry in entries.into_iter().flatten() {
            let path = entry.map_err(failed("read", &place))?.path();
            let mut file = File::open(&path).map_err(failed("open", &path))?;
            if digest_of(&mut file).map_err(failed("read", &path))? == digest {
                return Ok(path);
            }
        }
        Err(self.task.refused(format!("no file in '{}' has the SHA-256 {digest}", place.display())))
    }

    /// Returns the dropped backup that the directive names; what is dropped in its place is refused with what it is.
    fn dropped(&self, named: &DroppedBackup) -> Result<PathBuf, EtcdError> {
        let mut refusal = None;
        for drop in self.task.paths.drops() {
            let path = drop.join(dropped::DATABASE);
            let mut file = match Place::open(&drop).and_then(|place| place.file(Path::new(dropped::DATABASE))) {
                Ok(file) => file,
                Err(ReadError::Absent(_)) => continue,
                Err(error) => {
                    refusal = Some(format!("the delivered backup cannot be used: {}", chain(&error)));
                    continue;
                }
            };
            let digest = digest_of(&mut file).map_err(failed("read", &path))?;
            let label = fs::read(drop.join(dropped::LABEL)).ok();
            let label = label.and_then(|bytes| serde_json::from_slice(&bytes).ok());
            match dropped::judge(named, &self.task.desired.cluster, digest, label.as_ref()) {
                Ok(()) => return Ok(path),
                Err(why) => refusal = Some(format!("'{}' {why}", path.display())),
            }
        }
        Err(self.task.refused(refusal.unwrap_or_else(|| {
            format!(
                "no '{}' is dropped here; 'quorate apply --backup FILE' copies it from the workstation into '{}'",
                dropped::DATABASE,
                self.task.paths.var_drop().display()
            )
        })))
    }
}

fn digest_of(file: &mut File) -> io::Result<Digest> {
    Ok(Hasher::of(file)?.digest())
}

fn failed(attempt: &'static str, path: &Path) -> impl Fn(io::Error) -> EtcdError {
    let path = path.to_owned();
    move |source| EtcdError::File { attempt, path: path.clone(), source }
}

/// The first part of the name of a directory in which data is being restored.
const UNFINISHED: &str = "restoring-";
/// The name that the tool gives its result in there.
const RESTORED: &str = "restored";
