//! A backup restored into an etcd of its own, which serves no other user and no network: what it holds.
//!
//! The restored member listens at sockets in a directory of mode 0700 and at no port. It ends with [`Scratch`], and its
//! data with it.

use super::{paced, proof};
use quorate_base::ident::Digest;
use quorate_base::sanitize;
use quorate_etcd::client::{ClientError, Endpoint};
use quorate_etcd::cluster::compare::Hash;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// A liveness bound: a member reads its whole database when it starts, some minutes for the largest.
const STARTS_WITHIN: Duration = Duration::from_secs(600);
const LOOK_AGAIN: Duration = Duration::from_millis(100);
/// The largest database that a manifest allows; a member that is full answers questions all the same.
const QUOTA_BYTES: &str = "17179869184";
const NAME: &str = "restored";
const CLIENT: &str = "localhost:1";
const PEER_URL: &str = "unix://localhost:2";
const DATA: &str = "data";
const DATABASE: &str = "data/member/snap/db";
const LOG: &str = "etcd.log";

/// The programs that restore.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Tools {
    /// etcd; looked for in PATH when it has no directory.
    pub etcd: PathBuf,
    /// etcdutl, likewise.
    pub etcdutl: PathBuf,
}

/// The reasons why a backup cannot be restored.
#[derive(Debug, thiserror::Error)]
pub enum ScratchError {
    /// The spare place.
    #[error("cannot {attempt} '{}'", path.display())]
    File {
        /// The attempt.
        attempt: &'static str,
        /// With which file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// A program cannot be run.
    #[error("'{}' cannot be run: {why}; it belongs to etcd, 3.5 or later", program.display())]
    Program {
        /// The file.
        program: PathBuf,
        /// The cause.
        why: String,
    },
    /// etcdutl refuses the backup.
    #[error("'{}' does not restore the backup: {why}", program.display())]
    Refused {
        /// The program.
        program: PathBuf,
        /// Its last words.
        why: String,
    },
    /// etcd does not start on the restored data.
    #[error("etcd does not serve the restored data: {why}")]
    Dead {
        /// Its last words.
        why: String,
    },
    /// It does not answer.
    #[error("the test etcd with the restored backup does not answer")]
    Silent(#[from] ClientError),
}

/// A member that runs on restored data.
#[derive(Debug)]
pub struct Scratch {
    place: PathBuf,
    child: Option<Child>,
}

impl Drop for Scratch {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _gone = child.kill();
            let _reaped = child.wait();
        }
        for large in [self.sealed(), self.snapshot(), self.place.join(DATABASE)] {
            let _removed = paced::remove(&large);
        }
        let _removed = fs::remove_dir_all(&self.place);
    }
}

impl Scratch {
    /// Makes the empty directory `place`, for this user alone. What a killed run left there is removed.
    ///
    /// # Errors
    /// It cannot be made.
    pub fn make(place: &Path) -> Result<Self, ScratchError> {
        match fs::remove_dir_all(place) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(failed("remove", place)(error)),
            _ => {}
        }
        fs::DirBuilder::new().recursive(true).mode(0o700).create(place).map_err(failed("create", place))?;
        Ok(Self { place: place.to_owned(), child: None })
    }

    /// Returns where the decrypted snapshot belongs.
    pub fn snapshot(&self) -> PathBuf {
        self.place.join("backup.db")
    }

    /// Returns where an encrypted backup lies on its way to a bucket, and back.
    pub fn sealed(&self) -> PathBuf {
        self.place.join("backup.age")
    }

    /// Restores [`Scratch::snapshot`], with the hash that etcd put behind it checked, starts etcd on it, and asks.
    ///
    /// # Errors
    /// It cannot be restored, or does not serve.
    pub async fn restore(
        &mut self,
        tools: &Tools,
        snapshot: Digest,
    ) -> Result<(Endpoint, proof::Restored), ScratchError> {
        self.unpack(tools)?;
        let endpoint = self.start(tools).await?;
        let revision = endpoint.revision().await?;
        let keys = endpoint.count_at(revision).await?;
        let hash: Hash = match unless_compacted(endpoint.restored_hash_at(revision).await)? {
            Some(hash) => hash,
            // Older versions refuse the revision of the last compaction by its number; 0 means the newest.
            None => endpoint.restored_hash_at(0).await?,
        };
        Ok((endpoint, proof::Restored { snapshot, revision, keys, hash }))
    }

    #[expect(clippy::disallowed_methods, reason = "a driver: it runs etcd's own tool")]
    fn unpack(&mut self, tools: &Tools) -> Result<(), ScratchError> {
        let child = Command::new(&tools.etcdutl)
            .args(["snapshot", "restore", "--name", NAME, "--data-dir", DATA])
            .args(["--initial-advertise-peer-urls", PEER_URL, "--initial-cluster", &format!("{NAME}={PEER_URL}")])
            .arg(self.snapshot())
            .current_dir(&self.place)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(self.log()?)
            .spawn()
            .map_err(|error| ScratchError::Program { program: tools.etcdutl.clone(), why: error.to_string() })?;
        // etcdutl copies the whole snapshot and would then sync it at once.
        let database = self.place.join(DATABASE);
        if paced::wait(self.child.insert(child), &database).map_err(failed("write", &database))?.success() {
            return Ok(());
        }
        Err(ScratchError::Refused { program: tools.etcdutl.clone(), why: self.last_logged() })
    }

    fn log(&self) -> Result<File, ScratchError> {
        let log = self.place.join(LOG);
        File::create(&log).map_err(failed("create", &log))
    }

    fn last_logged(&self) -> String {
        let said = fs::read_to_string(self.place.join(LOG)).unwrap_or_default();
        sanitize::line(said.lines().last().unwrap_or("it says nothing"))
    }

    #[expect(clippy::disallowed_methods, reason = "a driver: it runs etcd on what was restored")]
    async fn start(&mut self, tools: &Tools) -> Result<Endpoint, ScratchError> {
        let client = format!("unix://{CLIENT}");
        let child = Command::new(&tools.etcd)
            .args(["--name", NAME, "--data-dir", DATA, "--quota-backend-bytes", QUOTA_BYTES])
            .args(["--listen-client-urls", &client, "--advertise-client-urls", &client])
            .args(["--listen-peer-urls", PEER_URL, "--initial-advertise-peer-urls", PEER_URL])
            .args(["--initial-cluster", &format!("{NAME}={PEER_URL}")])
            .current_dir(&self.place)
            // Nothing of this process's surroundings may set it another way.
            .env_clear()
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(self.log()?)
            .spawn()
            .map_err(|error| ScratchError::Program { program: tools.etcd.clone(), why: error.to_string() })?;
        let child = self.child.insert(child);
        let until = Instant::now() + STARTS_WITHIN;
        let socket = self.place.join(CLIENT);
        loop {
            if let Ok(endpoint) = Endpoint::at_socket(&socket).await
                && endpoint.revision().await.is_ok()
            {
                return Ok(endpoint);
            }
            let ended = child.try_wait().is_ok_and(|ended| ended.is_some());
            if ended || Instant::now() >= until {
                return Err(ScratchError::Dead { why: self.last_logged() });
            }
            sleep(LOOK_AGAIN).await;
        }
    }
}

/// Returns what an etcd holds at `revision`.
pub(super) async fn held(endpoint: &Endpoint, revision: i64, hashed: bool) -> Result<proof::Held, ClientError> {
    Ok(proof::Held {
        keys: unless_compacted(endpoint.count_at(revision).await)?,
        hash: if hashed { unless_compacted(endpoint.hash_at(revision).await)? } else { None },
    })
}

fn unless_compacted<T>(answer: Result<T, ClientError>) -> Result<Option<T>, ClientError> {
    match answer {
        Err(ClientError::Refused { message, .. }) if message.contains("has been compacted") => Ok(None),
        answer => answer.map(Some),
    }
}

fn failed(attempt: &'static str, path: &Path) -> impl Fn(io::Error) -> ScratchError {
    let path = path.to_owned();
    move |source| ScratchError::File { attempt, path: path.clone(), source }
}
