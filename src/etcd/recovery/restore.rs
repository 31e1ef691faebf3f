//! Carrying out the steps of a recovery: affirming the loss, restoring the data, recording what came of it.
//!
//! Each step is finished by repeating it. The restored data is made beside the data directory's old place, synced, and
//! moved in by one rename, so that what lies there is always whole.

use super::begin::{is_newest, renumbered, running};
use super::{dropped, snapshot};
use crate::etcd::client::{Endpoint, probe};
use crate::etcd::cluster::{PeerSeen, Recovered};
use crate::etcd::local::highwater;
use crate::etcd::local::storage;
use crate::etcd::marker::round::Nonce;
use crate::etcd::marker::{Begun, Marker, Stage, store};
use crate::etcd::task::Task;
use crate::etcd::task::patience::pause;
use crate::etcd::{EtcdError, RecoveryStep, peer_url};
use crate::foreign;
use crate::ident::{Digest, NodeName};
use crate::journal::chain;
use crate::manifest::{DroppedBackup, EtcdPhase, Recovery};
use crate::plan::Hold;
use crate::quorum::quorum;
use crate::untrusted::{Place, ReadError};
use futures_util::future::join_all;
use sha2::{Digest as _, Sha256};
use std::collections::BTreeMap;
use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// The time that the loss has to be seen without a break: ten elections, each of which would bring a quorum that exists
/// back.
const AFFIRMED_AFTER: Duration = Duration::from_secs(10);
/// Between two looks at all masters.
const LOOK_AGAIN: Duration = Duration::from_secs(1);
/// By how much revisions jump, so that none is ever seen twice with different content. Kubernetes' guidance for
/// restores; a cluster that writes a thousand times a second needs eleven days for as many.
const REVISIONS: &str = "1000000000";

/// One step of a recovery.
#[derive(Debug)]
pub struct Restore<'a> {
    /// The step, this master and its files, and for how long the step may go on.
    pub task: Task<'a>,
    /// The owner of etcd's data, user and group.
    pub owner: Option<(u32, u32)>,
}

impl Restore<'_> {
    /// Carries out one step.
    ///
    /// # Errors
    /// The deadline, a refusal, or what failed.
    pub async fn execute(&self, step: &RecoveryStep) -> Result<(), EtcdError> {
        match step {
            RecoveryStep::Affirm { lost, member, snapshot } => self.affirm(*lost, *member, *snapshot).await,
            RecoveryStep::Restore { begun } => self.restore(begun),
            RecoveryStep::Record { etcd, member, begun } => self.record(*etcd, *member, begun).await,
        }
    }

    /// Affirms the loss. Whatever can be known to fail is tried before the marker is written: from then on there is no
    /// way back.
    async fn affirm(&self, lost: u64, member: u64, snapshot: Option<Digest>) -> Result<(), EtcdError> {
        self.able()?;
        if let Some(digest) = snapshot {
            self.find(digest)?;
        }
        let (mut since, mut said) = (Instant::now(), String::new());
        while since.elapsed() < AFFIRMED_AFTER {
            let ports = self.look(lost).await?;
            let shows_it =
                matches!(ports.get(&self.task.desired.me), Some(PeerSeen::Members { cluster, .. }) if *cluster == lost);
            if snapshot.is_none() && !shows_it {
                since = Instant::now();
                pause(
                    self.task.what,
                    format!("etcd here as a member of cluster {lost:x}"),
                    &mut said,
                    self.task.patience,
                )
                .await?;
                continue;
            }
            if Instant::now() + LOOK_AGAIN >= self.task.patience.until {
                let whom = format!("{} s in which no member reads with quorum", AFFIRMED_AFTER.as_secs());
                return Err(EtcdError::Waiting { what: self.task.what.to_owned(), whom });
            }
            sleep(LOOK_AGAIN).await;
        }
        if snapshot.is_none() {
            self.compare(lost, &mut said).await?;
        }
        let mut bytes = [0; 16];
        getrandom::fill(&mut bytes).map_err(|error| EtcdError::Random(error.to_string()))?;
        let begun = Begun { lost, member, nonce: Nonce::of(bytes), snapshot, stage: Stage::Affirmed };
        Ok(store::write(self.task.paths, &Marker::Recovering { cluster: self.task.desired.cluster.clone(), begun })?)
    }

    /// Makes sure that a renumbered site continues from its newest data.
    async fn compare(&self, lost: u64, said: &mut String) -> Result<(), EtcdError> {
        let desired = self.task.desired;
        let tls = &self.task.material.client().map_err(|error| self.refused(error.to_string()))?;
        let own_port = probe::members(tls, &desired.me, desired.address).await;
        if !matches!(own_port, PeerSeen::Members { .. }) {
            return Err(EtcdError::Waiting { what: self.task.what.to_owned(), whom: "etcd here answering".into() });
        }
        let Some(members) = renumbered(desired, &own_port) else { return Ok(()) };
        loop {
            let asked = desired.members.iter().map(|(name, address)| async move {
                Some((name.clone(), probe::revision(tls, name, *address, lost).await?))
            });
            match is_newest(desired, members, &join_all(asked).await.into_iter().flatten().collect()) {
                // A quorum may have returned during the wait.
                Ok(()) => return self.look(lost).await.map(drop),
                Err((Hold::Refused, why)) => return Err(self.refused(why)),
                Err((Hold::Waiting, whom)) => pause(self.task.what, whom, said, self.task.patience).await?,
            }
            sleep(LOOK_AGAIN).await;
        }
    }

    /// Takes one look at all masters: no member reads with quorum, no majority runs.
    async fn look(&self, lost: u64) -> Result<BTreeMap<NodeName, PeerSeen>, EtcdError> {
        let tls = self.task.material.client().map_err(|error| self.refused(error.to_string()))?;
        let asked = self.task.desired.members.iter().map(|(name, address)| {
            let tls = tls.clone();
            async move {
                let read = async { Endpoint::open(name, *address, self.task.material).await?.view().await };
                let (read, port) = tokio::join!(read, probe::members(&tls, name, *address));
                (name, read.ok(), port)
            }
        });
        let mut ports = BTreeMap::new();
        for (name, read, port) in join_all(asked).await {
            if let Some(view) = read {
                return Err(self.refused(format!("{name} reads etcd cluster {:x} with quorum", view.cluster)));
            }
            ports.insert(name.clone(), port);
        }
        let (up, voters) = running(self.task.desired, lost, ports.iter());
        if up >= quorum(voters) {
            return Err(self.refused(format!("{up} of {voters} voters of etcd cluster {lost:x} run")));
        }
        Ok(ports)
    }

    /// Checks that the tool is there and knows the options that are needed.
    #[expect(clippy::disallowed_methods, reason = "a driver: it runs etcd's own tool")]
    fn able(&self) -> Result<(), EtcdError> {
        let tool = self.task.paths.etcdutl();
        let help = Command::new(&tool).args(["snapshot", "restore", "--help"]).output();
        let help = help.map_err(|error| self.refused(format!("'{}' cannot be run: {error}", tool.display())))?;
        if String::from_utf8_lossy(&help.stdout).contains("--bump-revision") {
            return Ok(());
        }
        Err(self.refused(format!("'{}' knows no '--bump-revision'; etcd 3.5.16 or later has it", tool.display())))
    }

    /// Restores the data. Not to be interrupted: no await, so that no second tool is ever started beside a running one.
    #[expect(clippy::disallowed_methods, reason = "a driver: it runs etcd's own tool")]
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
                        "entries {from} to {to} of the log are not carried over: this master never heard that a majority had them"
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
        let name = format!("{UNFINISHED}{}-{}", begun.nonce, std::process::id());
        let place = data.make(&name, 0o700)?;
        let (tool, url) = (self.task.paths.etcdutl(), peer_url(self.task.desired.address));
        let ran = Command::new(&tool)
            .args(["snapshot", "restore", "--skip-hash-check", "--mark-compacted", "--bump-revision", REVISIONS])
            .args(["--name", self.task.desired.me.as_str(), "--initial-advertise-peer-urls", &url])
            .args(["--initial-cluster", &format!("{}={url}", self.task.desired.me)])
            .args(["--initial-cluster-token", &begun.token(&self.task.desired.cluster)])
            .args(["--data-dir", RESTORED])
            .arg(&source)
            .current_dir(place.as_working_directory())
            .output()
            .map_err(failed("run", &tool))?;
        if !ran.status.success() {
            let said = String::from_utf8_lossy(&ran.stderr);
            let last = foreign::line(said.lines().last().unwrap_or("nothing"));
            return Err(self.refused(format!("'{}' does not restore '{}': {last}", tool.display(), source.display())));
        }
        let restored = place.below(RESTORED)?;
        // etcd's user gets in only when all of it is given away, the directories last.
        restored.settle(self.owner)?;
        if !restored.hand_over("member", &data)? {
            return Err(self.refused(format!("'{}' restored no data", tool.display())));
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
        Err(self.refused(format!("no file in '{}' has the SHA-256 {digest}", place.display())))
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
                    refusal = Some(format!("what is dropped as a backup cannot be used: {}", chain(&error)));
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
        Err(self.refused(refusal.unwrap_or_else(|| {
            format!(
                "no '{}' is dropped here; 'quorate backup decrypt' on the workstation writes it, and it belongs beside the \
                 manifest, for example into '{}'",
                dropped::DATABASE,
                self.task.paths.var_drop().display()
            )
        })))
    }

    /// Records the recovery, in the cluster first: a run that is killed in between records the same once more.
    async fn record(&self, etcd: u64, member: u64, begun: &Begun) -> Result<(), EtcdError> {
        self.sweep()?;
        let mut said = String::new();
        loop {
            let write = async {
                let endpoint =
                    Endpoint::open(&self.task.desired.me, self.task.desired.address, self.task.material).await?;
                let before = endpoint.view().await?.recovered;
                let mut given_up = before.map(|recovered| recovered.given_up).unwrap_or_default();
                if !given_up.contains(&begun.lost) {
                    given_up.push(begun.lost);
                }
                endpoint
                    .record_recovery(&Recovered {
                        nonce: begun.nonce,
                        by: Some(self.task.desired.me.clone()),
                        given_up,
                    })
                    .await
            };
            match write.await {
                Ok(()) => break,
                Err(error) => pause(self.task.what, error.to_string(), &mut said, self.task.patience).await?,
            }
        }
        let formed = Marker::Formed { cluster: self.task.desired.cluster.clone(), etcd, member };
        Ok(store::write(self.task.paths, &formed)?)
    }

    fn refused(&self, why: String) -> EtcdError {
        EtcdError::Refused { what: self.task.what.to_owned(), why }
    }
}

fn digest_of(file: &mut File) -> io::Result<Digest> {
    let mut hash = Sha256::new();
    io::copy(file, &mut hash)?;
    Ok(Digest::computed(hash.finalize().into()))
}

fn failed(attempt: &'static str, path: &Path) -> impl Fn(io::Error) -> EtcdError {
    let path = path.to_owned();
    move |source| EtcdError::File { attempt, path: path.clone(), source }
}

/// The first part of the name of a directory in which data is being restored.
const UNFINISHED: &str = "restoring-";
/// The name that the tool gives its result in there.
const RESTORED: &str = "restored";
