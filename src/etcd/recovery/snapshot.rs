//! A snapshot on this host's own disk before a voter is removed (M8), and only as many of them as are useful.

use crate::EtcdError;
use crate::client::{ClientError, Endpoint};
use crate::local::free_space;
use quorate_base::durable;
use quorate_base::hashing::Hasher;
use quorate_base::ident::Digest;
use std::fs::{self, File};
use std::io::Write;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;
use tokio::time::timeout;

/// Snapshots kept: the one of this change, and two to fall back on.
const KEPT: usize = 3;
/// The extension of a snapshot that is being written.
const UNFINISHED: &str = "new";
/// For each part of a snapshot: a member that stops in the middle is not waited for. The whole may take as long as a
/// database of any size needs.
const PART_DEADLINE: Duration = Duration::from_secs(20);
/// The hash that etcd puts behind the database, in bytes: its SHA-256.
const HASH_BYTES: usize = 32;

/// Returns where the snapshots lie, below the directory of the markers.
pub fn directory(markers: &Path) -> PathBuf {
    markers.join("snapshots")
}

/// Streams a snapshot from `endpoint` to disk and forgets the oldest ones.
///
/// # Errors
/// It could not be read or written; nothing was changed.
pub async fn take(endpoint: &Endpoint, markers: &Path, cluster: u64) -> Result<PathBuf, EtcdError> {
    let place = directory(markers);
    durable::directory(&place, 0o700)?;
    let path = place.join(format!("{:x}-{}.db", cluster, unix_s()));
    let clean_up =
        || forget(&place).map_err(|source| EtcdError::File { attempt: "clean up", path: place.clone(), source });
    clean_up()?;
    to_file(endpoint, &path).await?;
    clean_up()?;
    Ok(path)
}

/// A snapshot that was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Written {
    /// Its size.
    pub bytes: u64,
    /// The digest of the file: what 'recovery.snapshot' of a manifest names.
    pub digest: Digest,
}

/// Streams a snapshot from `endpoint` into the new file `path`. What arrived is compared with the hash that etcd sends
/// behind it before the file has its name.
///
/// # Errors
/// It could not be read or written, would fill the disk, there is such a file, or the hash is another one. No part of it
/// stays.
pub async fn to_file(endpoint: &Endpoint, path: &Path) -> Result<Written, EtcdError> {
    let failed = |attempt: &'static str, path: &Path| {
        let path = path.to_owned();
        move |source| EtcdError::File { attempt, path, source }
    };
    if path.exists() {
        return Err(failed("write over", path)(std::io::ErrorKind::AlreadyExists.into()));
    }
    let place = path.parent().filter(|place| !place.as_os_str().is_empty()).unwrap_or(Path::new("."));
    let status = endpoint.status().await.map_err(unread)?;
    free_space::check(place, status.database_bytes)?;
    let new = Unfinished(path.with_added_extension(UNFINISHED));
    // All secrets of the cluster are in it.
    let mut options = File::options();
    let options = options.write(true).create(true).truncate(true).mode(0o600);
    let mut file = options.open(&new.0).map_err(failed("create", &new.0))?;
    let written = stream(endpoint, &mut file, &new.0).await?;
    file.sync_all().map_err(failed("sync", &new.0))?;
    fs::rename(&new.0, path).map_err(failed("rename into place", path))?;
    durable::sync_directory(place)?;
    Ok(written)
}

/// A file that is removed after an error, and when a deadline cancels its writer.
struct Unfinished(PathBuf);

impl Drop for Unfinished {
    fn drop(&mut self) {
        let _or_it_is_renamed = fs::remove_file(&self.0);
    }
}

fn unread(source: ClientError) -> EtcdError {
    EtcdError::Client { what: "reading a snapshot".into(), source }
}

/// Streams a snapshot from `endpoint` into `to`, called `name`, in parts of bounded size. What arrived is compared with
/// the hash that etcd sends behind it.
///
/// # Errors
/// It could not be read or written, or the hash is another one: what was written is nothing then.
pub async fn stream(endpoint: &Endpoint, to: &mut impl Write, name: &Path) -> Result<Written, EtcdError> {
    let late = || unread(ClientError::TimedOut { call: "snapshot", address: endpoint.address() });
    let mut stream = endpoint.snapshot().await.map_err(unread)?;
    let mut check = Check::default();
    loop {
        let part = timeout(PART_DEADLINE, stream.next()).await.map_err(|_| late())?;
        // An etcd that cannot open its database sends empty parts without end.
        let Some(part) = part.map_err(unread)?.filter(|part| !part.is_empty()) else { break };
        check.take(&part);
        to.write_all(&part).map_err(|source| EtcdError::File { attempt: "write", path: name.to_owned(), source })?;
    }
    check.end().ok_or_else(|| unread(ClientError::Incomplete { call: "snapshot", address: endpoint.address() }))
}

/// Passes bytes on and checks them as [`stream`] does: what was decrypted is the snapshot that etcd sent.
#[derive(Debug, Default)]
pub struct Checked<W> {
    to: W,
    check: Check,
}

impl<W: Write> Checked<W> {
    /// Before the first byte.
    pub fn new(to: W) -> Self {
        Self { to, check: Check::default() }
    }

    /// After the last: what was written, if it is a whole snapshot.
    pub fn end(self) -> (W, Option<Written>) {
        (self.to, self.check.end())
    }
}

impl<W: Write> Write for Checked<W> {
    fn write(&mut self, part: &[u8]) -> std::io::Result<usize> {
        let written = self.to.write(part)?;
        self.check.take(part.get(..written).unwrap_or_default());
        Ok(written)
    }

    fn flush(&mut self) -> std::io::Result<()> {
        self.to.flush()
    }
}

/// One pass over the bytes that gives two hashes: of the database alone, and of the whole file.
#[derive(Debug, Default)]
struct Check {
    database: Hasher,
    /// The newest bytes: in the end the hash.
    tail: Vec<u8>,
}

impl Check {
    fn take(&mut self, part: &[u8]) {
        self.tail.extend_from_slice(part);
        let known = self.tail.len().saturating_sub(HASH_BYTES);
        self.database.update(&self.tail[..known]);
        self.tail.drain(..known);
    }

    /// Returns what was written, if it is what etcd sent.
    fn end(self) -> Option<Written> {
        let whole = self.database.digest().bytes().as_slice() == self.tail;
        let mut file = self.database;
        file.update(&self.tail);
        whole.then(|| Written { bytes: file.bytes(), digest: file.digest() })
    }
}

/// Leaves the newest snapshots, and none that a killed run has not finished.
fn forget(place: &Path) -> std::io::Result<()> {
    let dated = |file: fs::DirEntry| Ok((file.metadata()?.modified()?, file.path()));
    let mut found = fs::read_dir(place)?.map(|file| dated(file?)).collect::<std::io::Result<Vec<_>>>()?;
    let unfinished: Vec<_> = found.extract_if(.., |(_, path)| path.extension() == Some(UNFINISHED.as_ref())).collect();
    found.sort();
    for (_, old) in found.iter().rev().skip(KEPT).chain(&unfinished) {
        fs::remove_file(old)?;
    }
    Ok(())
}

fn unix_s() -> i64 {
    quorate_base::clock::now().as_second()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_arrived_is_the_snapshot_only_with_the_hash_that_etcd_sends_behind_it() {
        let database = b"a database".repeat(1000);
        let sent = [database.as_slice(), Digest::of(&database).bytes().as_slice()].concat();
        let end = |bytes: &[u8], step: usize| {
            let mut check = Check::default();
            bytes.chunks(step).for_each(|part| check.take(part));
            check.end()
        };
        for step in [1, 7, 31, 32, 33, 4096, sent.len()] {
            let written = end(&sent, step).unwrap();
            assert_eq!((written.bytes, written.digest), (sent.len() as u64, Digest::of(&sent)), "{step}");
            assert_eq!(end(&sent[..sent.len() - 1], step), None, "cut off");
            assert_eq!(end(&database, step), None, "without its hash");
        }
        assert_eq!(end(b"", 1), None);
    }

    #[test]
    fn only_the_newest_snapshots_are_kept() {
        let place = tempfile::tempdir().unwrap();
        for number in 0..5_u64 {
            let file = File::create(place.path().join(format!("c-{number}.db"))).unwrap();
            file.set_modified(std::time::UNIX_EPOCH + Duration::from_secs(number)).unwrap();
        }
        forget(place.path()).unwrap();
        let mut left: Vec<_> = fs::read_dir(place.path()).unwrap().map(|file| file.unwrap().file_name()).collect();
        left.sort();
        assert_eq!(left, ["c-2.db", "c-3.db", "c-4.db"]);
    }
}
