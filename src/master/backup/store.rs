//! The store of the backups of one cluster: an encrypted file and a record of each, under names that sort by time. They
//! lie in a directory or in a bucket; what counts and what is kept is the same for both.

mod answer;
pub mod bucket;
mod credentials;
pub mod directory;
pub mod fault;
mod transport;

use super::{Record, context, paced};
use bucket::{Access, Bucket};
use directory::{Directory, DirectoryError};
use fault::BucketError;
use jiff::Timestamp;
use quorate_base::ident::{ClusterId, Digest, NodeName};
use quorate_base::paths::Paths;
use quorate_model::manifest::Store as Place;
use std::collections::BTreeSet;
use std::fs::File;
use std::io;
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

/// No record is larger.
const MOST_RECORD_BYTES: usize = 64 << 10;
/// The beginning of the name of a cluster's folder.
const FOLDER: &str = "quorate-";
const OBJECT: &str = ".age";
const RECORD: &str = ".json";

/// The reasons why a store does not take or give a backup.
#[derive(Debug, thiserror::Error)]
pub enum StoreError {
    /// A directory.
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    /// A bucket.
    #[error(transparent)]
    Bucket(#[from] BucketError),
    /// The name of a backup that is there already.
    #[error("the store has a backup '{0}' already")]
    Taken(String),
    /// A file of this host, on its way.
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
}

impl StoreError {
    /// Returns what an administrator does about it.
    pub fn remedy(&self) -> String {
        match self {
            StoreError::Directory(error) => error.remedy(),
            StoreError::Bucket(error) => error.remedy(),
            StoreError::Taken(_) => "the next attempt uses another name".into(),
            StoreError::File { path, .. } => format!("free room at '{}'", path.parent().unwrap_or(path).display()),
        }
    }
}

/// A backup whose record exists and cannot be read.
#[derive(Debug, thiserror::Error)]
#[error("the backup record '{stem}{RECORD}' is unreadable: {why}")]
pub struct Unreadable {
    /// The backup's name, which begins with its time.
    pub stem: String,
    why: String,
}

/// The backups of one cluster.
#[derive(Debug)]
pub struct Store {
    cluster: ClusterId,
    files: Files,
}

#[derive(Debug)]
enum Files {
    Directory(Directory),
    Bucket(Box<Bucket>),
}

impl Store {
    /// Opens the store of this host's manifest.
    ///
    /// # Errors
    /// It is absent, or this host has no key to it.
    pub fn on_host(paths: &Paths, place: &Place, cluster: &ClusterId) -> Result<Self, StoreError> {
        match place {
            Place::Local => {
                let store = paths.local_backups().join(folder(cluster));
                std::fs::create_dir_all(&store).map_err(|source| failed("create", &store, source))?;
                Ok(Self::in_directory(&paths.local_backups(), cluster))
            }
            Place::Directory(directory) => {
                let files = Files::Directory(Directory::on_host(paths, directory, &folder(cluster))?);
                Ok(Self { cluster: cluster.clone(), files })
            }
            Place::Bucket(place) => Self::in_bucket(place, cluster, Access::of_host(paths, place)?),
        }
    }

    /// Returns the backups of `cluster` in any directory, to be read.
    pub fn in_directory(directory: &Path, cluster: &ClusterId) -> Self {
        Self { cluster: cluster.clone(), files: Files::Directory(Directory::at(directory.join(folder(cluster)))) }
    }

    /// Returns the backups of `cluster` in a bucket.
    ///
    /// # Errors
    /// No CA vouches for the server.
    pub fn in_bucket(
        place: &quorate_model::manifest::Bucket,
        cluster: &ClusterId,
        access: Access,
    ) -> Result<Self, StoreError> {
        let bucket = Bucket::open(place, &folder(cluster), access)?;
        Ok(Self { cluster: cluster.clone(), files: Files::Bucket(Box::new(bucket)) })
    }

    /// Returns the clusters that have backups in a directory.
    ///
    /// # Errors
    /// It cannot be listed.
    pub fn clusters(directory: &Path) -> Result<Vec<ClusterId>, StoreError> {
        let names = Directory::at(directory.to_owned()).names()?;
        Ok(names.iter().filter_map(|name| name.strip_prefix(FOLDER)?.parse().ok()).collect())
    }

    /// Returns the names of its files, also of those that are no backup.
    ///
    /// # Errors
    /// They cannot be listed.
    pub async fn names(&self) -> Result<Vec<String>, StoreError> {
        Ok(match &self.files {
            Files::Directory(directory) => directory.names()?,
            Files::Bucket(bucket) => bucket.names().await?,
        })
    }

    /// Returns the records of all backups whose encrypted file is there, oldest first, and the unreadable ones.
    ///
    /// # Errors
    /// The store cannot be listed or read.
    pub async fn records(&self) -> Result<(Vec<Record>, Vec<Unreadable>), StoreError> {
        let (mut records, mut unreadable) = (Vec::new(), Vec::new());
        for stem in stems(&self.names().await?) {
            match self.read(&stem).await? {
                Ok(record) => records.extend(record),
                Err(why) => unreadable.push(Unreadable { stem: quorate_base::sanitize::line(&stem), why }),
            }
        }
        records.sort_by_key(|record| record.taken_at);
        Ok((records, unreadable))
    }

    /// Returns the newest proven backup by `now`, and reads as few records as that takes: each master asks every few
    /// minutes.
    ///
    /// # Errors
    /// The store cannot be listed or read.
    pub async fn newest(&self, now: Timestamp) -> Result<Option<Record>, StoreError> {
        for stem in stems(&self.names().await?).iter().rev() {
            // An unreadable record proves nothing, so the next backup is due sooner.
            let record = self.read(stem).await?.unwrap_or(None);
            let speaks = |record: &Record| record.proven.is_some() && record.taken_at <= now;
            if record.as_ref().is_some_and(speaks) {
                return Ok(record);
            }
        }
        Ok(None)
    }

    /// Reads a record. The inner error is a fault of that file alone.
    async fn read(&self, stem: &str) -> Result<Result<Option<Record>, String>, StoreError> {
        let name = format!("{stem}{RECORD}");
        let bytes = self.read_file(&name, MOST_RECORD_BYTES).await?;
        let decode = |bytes: Vec<u8>| match quorate_base::record::read::<Record>(&bytes) {
            Ok(record) if record.cluster == self.cluster && record.stem() == stem => Ok(record),
            Ok(_) => Err("it describes another backup".into()),
            Err(error) => Err(quorate_base::sanitize::line(&error.to_string())),
        };
        Ok(bytes.and_then(|bytes| bytes.map(decode).transpose()))
    }

    async fn read_file(&self, name: &str, most_bytes: usize) -> Result<Result<Option<Vec<u8>>, String>, StoreError> {
        Ok(match &self.files {
            Files::Directory(directory) => directory.read(name, most_bytes),
            Files::Bucket(bucket) => bucket.read(name, most_bytes).await?,
        })
    }

    async fn write_file(&self, name: &str, bytes: Vec<u8>) -> Result<(), StoreError> {
        match &self.files {
            Files::Directory(directory) => directory.write(name, &bytes)?,
            Files::Bucket(bucket) => bucket.write(name, bytes).await?,
        }
        Ok(())
    }

    /// Reads the encrypted manifest and history of a backup. The inner error is a fault of that file alone.
    ///
    /// # Errors
    /// The store cannot be read.
    pub async fn context(&self, record: &Record) -> Result<Result<Vec<u8>, String>, StoreError> {
        let name = context_name(&record.stem());
        let read = self.read_file(&name, context::MOST_BYTES).await?;
        let is_whole = |bytes: &Vec<u8>| Some(Digest::of(bytes)) == record.context;
        Ok(read.and_then(|bytes| bytes.filter(is_whole).ok_or(format!("'{name}' is missing or damaged"))))
    }

    /// Writes that file.
    ///
    /// # Errors
    /// It cannot be kept.
    pub async fn keep_context(&self, record: &Record, sealed: Vec<u8>) -> Result<(), StoreError> {
        self.write_file(&context_name(&record.stem()), sealed).await
    }

    /// Returns a new file for the backup `stem`: in a directory under a name that no reader takes for one, and for a
    /// bucket at `spare` on this host. A member that sends a snapshot frees no page of its database meanwhile, so it
    /// does not wait for a network.
    ///
    /// # Errors
    /// There is such a backup, or the file cannot be created.
    pub async fn begin(&self, stem: &str, spare: &Path) -> Result<(PathBuf, File), StoreError> {
        match &self.files {
            Files::Directory(directory) => match directory.begin(&format!("{stem}{OBJECT}"))? {
                Some(begun) => Ok(begun),
                None => Err(StoreError::Taken(stem.to_owned())),
            },
            Files::Bucket(bucket) => {
                if bucket.names().await?.iter().any(|name| name.strip_suffix(OBJECT) == Some(stem)) {
                    return Err(StoreError::Taken(stem.to_owned()));
                }
                let file = File::options().write(true).create_new(true).mode(0o600).open(spare);
                let file = file.map_err(|source| failed("create", spare, source))?;
                Ok((spare.to_owned(), file))
            }
        }
    }

    /// Returns the error of an `attempt` at what [`Store::begin`] returned.
    pub fn broken(&self, attempt: &'static str, part: &Path, source: io::Error) -> StoreError {
        match &self.files {
            Files::Directory(_) => DirectoryError::of(attempt, part, source).into(),
            Files::Bucket(_) => failed(attempt, part, source),
        }
    }

    /// Gives the whole file `part` its name. It counts as a backup once it has a [`Store::record`].
    ///
    /// # Errors
    /// It cannot be kept.
    pub async fn finish(&self, part: &Path, file: &File, record: &Record) -> Result<(), StoreError> {
        let name = record.object_name();
        match &self.files {
            Files::Directory(directory) => directory.finish(part, file, &name)?,
            Files::Bucket(bucket) => {
                bucket.put(&name, part).await?;
                paced::remove(part).map_err(|source| failed("remove", part, source))?;
            }
        }
        Ok(())
    }

    /// Writes the record of an interrupted backup, if its file is in this store without one.
    ///
    /// # Errors
    /// The store cannot be listed or written to.
    pub async fn adopt(&self, record: &Record) -> Result<(), StoreError> {
        let names = self.names().await?;
        if names.contains(&record.object_name()) && !stems(&names).contains(&record.stem()) {
            self.record(record).await?;
        }
        Ok(())
    }

    /// Writes the record of a backup.
    ///
    /// # Errors
    /// It cannot be kept.
    pub async fn record(&self, record: &Record) -> Result<(), StoreError> {
        let name = format!("{}{RECORD}", record.stem());
        // A record is strings and numbers: there is nothing in it that JSON could not say.
        let text = serde_json::to_string_pretty(record).unwrap_or_default() + "\n";
        self.write_file(&name, text.into_bytes()).await
    }

    /// Copies the encrypted file of a backup to the new file `to`, as it is in the store.
    ///
    /// # Errors
    /// It cannot be read, or not be written here.
    pub async fn fetch(&self, record: &Record, to: &Path) -> Result<(), StoreError> {
        let name = record.object_name();
        match &self.files {
            Files::Directory(directory) => directory.get(&name, to)?,
            Files::Bucket(bucket) => bucket.get(&name, record.bytes, to).await?,
        }
        Ok(())
    }

    /// Returns where the encrypted file of a backup can be read: in a directory where it lies, and out of a bucket at
    /// `spare`.
    ///
    /// # Errors
    /// It cannot be read, or not be written here.
    pub async fn at_hand(&self, record: &Record, spare: &Path) -> Result<PathBuf, StoreError> {
        if let Files::Directory(directory) = &self.files {
            return Ok(directory.path(&record.object_name()));
        }
        self.fetch(record, spare).await?;
        Ok(spare.to_owned())
    }

    /// Removes a backup: its record last, so that what a killed run leaves is a few bytes.
    ///
    /// # Errors
    /// It cannot be removed.
    pub async fn remove(&self, stem: &str) -> Result<(), StoreError> {
        for name in [format!("{stem}{OBJECT}"), context_name(stem), format!("{stem}{RECORD}")] {
            match &self.files {
                Files::Directory(directory) => directory.remove(&name)?,
                Files::Bucket(bucket) => bucket.remove(&name).await?,
            }
        }
        Ok(())
    }

    /// Removes what killed runs of the master `me` left unfinished.
    ///
    /// # Errors
    /// It cannot be removed.
    pub async fn sweep(&self, me: &NodeName) -> Result<(), StoreError> {
        match &self.files {
            Files::Directory(directory) => directory.sweep(me)?,
            Files::Bucket(bucket) => bucket.sweep().await?,
        }
        Ok(())
    }
}

fn failed(attempt: &'static str, path: &Path, source: io::Error) -> StoreError {
    StoreError::File { attempt, path: path.to_owned(), source }
}

fn context_name(stem: &str) -> String {
    format!("{stem}.{}", context::EXTENSION)
}

fn folder(cluster: &ClusterId) -> String {
    format!("{FOLDER}{cluster}")
}

/// Returns the names without their ends of all backups whose file and record are both there, oldest first.
fn stems(names: &[String]) -> Vec<String> {
    let objects: BTreeSet<&str> = names.iter().filter_map(|name| name.strip_suffix(OBJECT)).collect();
    let recorded = names.iter().filter_map(|name| name.strip_suffix(RECORD));
    let mut stems: Vec<String> = recorded.filter(|stem| objects.contains(stem)).map(str::to_owned).collect();
    stems.retain(|stem| jiff::fmt::strtime::BrokenDownTime::parse_prefix("%Y%m%dT%H%M%SZ-", stem).is_ok());
    stems.sort();
    stems
}

#[cfg(test)]
mod tests;
