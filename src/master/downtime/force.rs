//! A reboot that ignores the reboot lock. It leaves a mark in /run, which tells the hand-over not to wait.
//!
//! The mark holds the seconds since the boot, so that no step of the wall clock voids or revives it.

use nix::time::{ClockId, clock_gettime};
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
    let marked = durable::replace(&paths.reboot_forced(), boot_s().to_string().as_bytes(), 0o644, None);
    if let Err(error) = reboot.await {
        let _or_it_expires = fs::remove_file(paths.reboot_forced());
        return Err(error);
    }
    Ok(marked)
}

/// Returns the age of the mark, if there is one.
pub(super) fn age(paths: &Paths) -> Option<Duration> {
    let written_s = fs::read_to_string(paths.reboot_forced()).ok()?.trim().parse().ok()?;
    boot_s().checked_sub(written_s)?.try_into().ok().map(Duration::from_secs)
}

fn boot_s() -> nix::sys::time::time_t {
    clock_gettime(ClockId::CLOCK_BOOTTIME).map_or(0, |now| now.tv_sec())
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::reboot_lock::shutdown::is_forced;
    use std::time::UNIX_EPOCH;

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
    async fn a_step_of_the_wall_clock_does_not_void_the_mark() {
        let (_root, paths) = host();
        reboot(&paths, async { Ok::<_, ()>(()) }).await.unwrap().unwrap();
        for written in [UNIX_EPOCH, UNIX_EPOCH + Duration::from_hours(1_000_000)] {
            fs::File::open(paths.reboot_forced()).unwrap().set_modified(written).unwrap();
            assert!(is_forced(age(&paths)), "{written:?}");
        }
    }

    #[test]
    fn an_old_or_unreadable_mark_forces_nothing() {
        let (_root, paths) = host();
        for mark in [(boot_s() - 300).to_string(), (boot_s() + 3600).to_string(), String::new(), "now".into()] {
            fs::write(paths.reboot_forced(), &mark).unwrap();
            assert!(!is_forced(age(&paths)), "'{mark}'");
        }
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
