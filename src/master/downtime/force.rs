//! A reboot that ignores the reboot lock. It leaves a mark in /run, which tells the hand-over not to wait.

use quorate_base::durable::{self, DurableError};
use quorate_base::paths::Paths;
use std::fs;
use std::time::Duration;

/// Writes the mark, and runs `reboot`. If that fails, the mark is removed, so that a later reboot waits as usual.
///
/// The mark comes first, because the shutdown can end this process at once.
///
/// # Errors
/// The outer error is that of `reboot`. The inner one means that the host reboots without the mark.
pub async fn reboot<E>(
    paths: &Paths,
    reboot: impl Future<Output = Result<(), E>>,
) -> Result<Result<(), DurableError>, E> {
    let marked = durable::replace(&paths.reboot_forced(), b"", 0o644, None);
    if let Err(error) = reboot.await {
        let _or_it_expires = fs::remove_file(paths.reboot_forced());
        return Err(error);
    }
    Ok(marked)
}

/// Returns the age of the mark, if there is one.
pub(super) fn age(paths: &Paths) -> Option<Duration> {
    fs::metadata(paths.reboot_forced()).ok()?.modified().ok()?.elapsed().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn host() -> (tempfile::TempDir, Paths) {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        fs::create_dir_all(paths.run()).unwrap();
        (root, paths)
    }

    #[tokio::test]
    async fn the_mark_exists_before_the_reboot_begins() {
        let (_root, paths) = host();
        reboot(&paths, async { age(&paths).map(drop).ok_or("no mark") }).await.unwrap().unwrap();
        assert!(age(&paths).is_some());
    }

    #[tokio::test]
    async fn a_refused_reboot_leaves_no_mark() {
        let (_root, paths) = host();
        assert_eq!(reboot(&paths, async { Err("refused") }).await.unwrap_err(), "refused");
        assert_eq!(age(&paths), None);
    }

    #[tokio::test]
    async fn the_host_reboots_although_the_mark_cannot_be_written() {
        let (_root, paths) = host();
        fs::remove_dir(paths.run()).unwrap();
        let mut rebooted = false;
        let begin = async {
            rebooted = true;
            Ok::<_, ()>(())
        };
        assert!(reboot(&paths, begin).await.unwrap().is_err());
        assert!(rebooted);
    }
}
