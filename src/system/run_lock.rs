//! One reconcile at a time: an advisory lock that the kernel drops with its holder, however that one ends.

use nix::fcntl::{Flock, FlockArg};
use quorate_base::paths::Paths;
use std::fs::{File, OpenOptions};
use std::io::{self, Read, Seek, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

/// The pause between two looks of a waiting run. flock(2) could block instead, but then the run could not name the
/// holder.
const LOOK_AGAIN: Duration = Duration::from_millis(200);

/// The time for which a command lets a run finish undisturbed.
const FINISHES_WITHIN: Duration = Duration::from_secs(5);
/// The time that a run needs to step aside: one look and one systemd job.
const YIELDS_WITHIN: Duration = Duration::from_secs(20);

/// The reason why the lock was not had.
#[derive(Debug, thiserror::Error)]
pub enum LockError {
    /// Another run still has it.
    #[error(
        "another reconcile (process {holder}) has held '{}' for the {} s that this one waited; \
         follow it with 'journalctl -fu quorate-reconcile'", path.display(), waited.as_secs()
    )]
    Held {
        /// The lock file.
        path: PathBuf,
        /// The process that has it, as it wrote itself down.
        holder: String,
        /// The time that this run waited.
        waited: Duration,
    },
    /// The lock file cannot be used.
    #[error("cannot lock '{}'", path.display())]
    Io {
        /// The lock file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// The lock; free again when dropped, or when the process dies.
#[derive(Debug)]
pub struct Lock(#[expect(dead_code, reason = "held for its Drop")] Flock<File>);

/// Takes the lock at `path`, waiting for its holder up to `patience`. `waiting` hears once who holds it.
///
/// # Errors
/// When the holder keeps it, or the file cannot be opened.
pub async fn take(path: &Path, patience: Duration, mut waiting: impl FnMut(&str)) -> Result<Lock, LockError> {
    let io = |source| LockError::Io { path: path.to_owned(), source };
    let mut file =
        OpenOptions::new().read(true).write(true).create(true).truncate(false).mode(0o600).open(path).map_err(io)?;
    let mut waited = Duration::ZERO;
    loop {
        match Flock::lock(file, FlockArg::LockExclusiveNonblock) {
            Ok(mut lock) => {
                write_holder(&mut lock).map_err(io)?;
                return Ok(Lock(lock));
            }
            Err((unlocked, nix::errno::Errno::EWOULDBLOCK)) => {
                file = unlocked;
                let holder = read_holder(&mut file);
                if waited.is_zero() {
                    waiting(&holder);
                }
                if waited >= patience {
                    return Err(LockError::Held { path: path.to_owned(), holder, waited });
                }
            }
            Err((_, errno)) => return Err(io(errno.into())),
        }
        tokio::time::sleep(LOOK_AGAIN).await;
        waited += LOOK_AGAIN;
    }
}

/// Returns the file that a command locks while it asks for the run lock.
pub fn request(paths: &Paths) -> PathBuf {
    paths.lock().with_extension("request")
}

/// Takes the run lock for a command. A run that only waits would keep it for minutes, so this makes it step aside.
///
/// # Errors
/// When the holder keeps it, or a file cannot be opened.
pub async fn take_over(paths: &Paths, patience: Duration) -> Result<Lock, LockError> {
    if let Ok(lock) = take(&paths.lock(), FINISHES_WITHIN, |_| {}).await {
        return Ok(lock);
    }
    let _request = take(&request(paths), YIELDS_WITHIN, |_| {}).await?;
    take(&paths.lock(), patience.max(YIELDS_WITHIN), |_| {}).await
}

/// Returns whether a command waits in [`take_over`].
pub fn is_requested(paths: &Paths) -> bool {
    is_held(&request(paths))
}

/// Returns whether a process holds the lock at `path`.
pub fn is_held(path: &Path) -> bool {
    File::open(path).is_ok_and(|file| {
        matches!(Flock::lock(file, FlockArg::LockSharedNonblock), Err((_, nix::errno::Errno::EWOULDBLOCK)))
    })
}

/// Lets the command that waits in [`take_over`] go first, and takes the lock again.
///
/// # Errors
/// As [`take`].
pub async fn step_aside(lock: Lock, paths: &Paths, patience: Duration) -> Result<Lock, LockError> {
    drop(lock);
    drop(take(&request(paths), patience, |_| {}).await?);
    take(&paths.lock(), patience, |_| {}).await
}

fn write_holder(file: &mut File) -> io::Result<()> {
    file.set_len(0)?;
    file.rewind()?;
    writeln!(file, "{}", std::process::id())
}

fn read_holder(file: &mut File) -> String {
    let mut text = String::new();
    let read = file.rewind().and_then(|()| file.take(16).read_to_string(&mut text));
    match read {
        Ok(_) if !text.trim().is_empty() => text.trim().to_owned(),
        // Between its flock and its first write the holder has not said who it is.
        _ => "unknown".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_second_run_names_the_first_and_gets_the_lock_after_it() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("lock");
        let first = take(&path, Duration::ZERO, |_| {}).await.unwrap();
        let mut heard = Vec::new();
        let refused = take(&path, LOOK_AGAIN, |holder| heard.push(holder.to_owned())).await.unwrap_err();
        let me = std::process::id().to_string();
        assert!(matches!(&refused, LockError::Held { holder, .. } if *holder == me), "{refused}");
        assert_eq!(heard, [me]);
        drop(first);
        take(&path, Duration::ZERO, |_| {}).await.unwrap();
    }
}
