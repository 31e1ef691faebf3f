//! Writes and frees large files in small steps. They share a disk with etcd's log, and each `fdatasync` of that log
//! waits behind whatever the disk was given before it.

use nix::sys::signal::{Signal, kill};
use nix::unistd::Pid;
use std::fs::{self, File};
use std::io::{self, Write};
use std::path::Path;
use std::process::{Child, ExitStatus};
use std::time::Duration;

/// The most that is written between two syncs: 20 ms of a disk that writes 100 MB/s.
const WRITE_STEP_BYTES: usize = 2 << 20;
/// The most that is freed between two syncs. A file system mounted with `discard` passes each step to the disk.
const FREE_STEP_BYTES: u64 = 16 << 20;
/// The time that another program writes between two syncs; it copies a few MiB meanwhile.
const RUNS_FOR: Duration = Duration::from_millis(2);

/// A file that is synced after every few MiB.
#[derive(Debug)]
pub struct Paced {
    file: File,
    unsynced_bytes: usize,
}

impl Paced {
    /// Wraps a file that is open for writing.
    pub fn new(file: File) -> Self {
        Self { file, unsynced_bytes: 0 }
    }

    /// Returns the file; its last step is not synced.
    pub fn into_inner(self) -> File {
        self.file
    }
}

impl Write for Paced {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.unsynced_bytes == WRITE_STEP_BYTES {
            self.file.sync_data()?;
            self.unsynced_bytes = 0;
        }
        let written = self.file.write(&bytes[..bytes.len().min(WRITE_STEP_BYTES - self.unsynced_bytes)])?;
        self.unsynced_bytes += written;
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.file.flush()
    }
}

/// Waits for a program that writes the file `path`. Whenever the file has grown, the program is stopped until the file
/// is synced.
///
/// # Errors
/// The program cannot be signalled or waited for, or the file cannot be synced.
pub fn wait(child: &mut Child, path: &Path) -> io::Result<ExitStatus> {
    let pid = Pid::from_raw(child.id().cast_signed());
    let mut synced_bytes = 0;
    loop {
        if let Some(status) = child.try_wait()? {
            return Ok(status);
        }
        if let Ok(file) = File::open(path)
            && file.metadata()?.len() > synced_bytes
        {
            kill(pid, Signal::SIGSTOP)?;
            let synced = file.sync_data().and_then(|()| file.metadata());
            kill(pid, Signal::SIGCONT)?;
            synced_bytes = synced?.len();
        }
        std::thread::sleep(RUNS_FOR);
    }
}

/// Shrinks a temporary file step by step, and removes it.
///
/// # Errors
/// It is missing, or cannot be changed.
pub fn remove(path: &Path) -> io::Result<()> {
    let file = File::options().write(true).open(path)?;
    let mut bytes = file.metadata()?.len();
    while bytes > FREE_STEP_BYTES {
        bytes -= FREE_STEP_BYTES;
        file.set_len(bytes)?;
        file.sync_data()?;
    }
    fs::remove_file(path)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_write_is_cut_at_the_step_and_loses_no_byte() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("file");
        let bytes: Vec<u8> = (0..=250).cycle().take(2 * WRITE_STEP_BYTES + 7).collect();
        let mut paced = Paced::new(File::create(&path).unwrap());
        assert_eq!(paced.write(&bytes[..3]).unwrap(), 3);
        assert_eq!(paced.write(&bytes[3..]).unwrap(), WRITE_STEP_BYTES - 3);
        paced.write_all(&bytes[WRITE_STEP_BYTES..]).unwrap();
        assert!(fs::read(&path).unwrap() == bytes);
    }

    #[test]
    fn a_large_file_is_shrunk_before_it_is_removed() {
        let place = tempfile::tempdir().unwrap();
        let path = place.path().join("file");
        let file = File::create(&path).unwrap();
        file.set_len(2 * FREE_STEP_BYTES + 7).unwrap();
        remove(&path).unwrap();
        assert_eq!((path.exists(), file.metadata().unwrap().len()), (false, 7));
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the test needs a program that writes")]
    fn a_program_that_is_stopped_for_syncs_runs_to_its_end() {
        let place = tempfile::tempdir().unwrap();
        let script = "for step in 1 2 3; do echo $step >>file; sleep 0.05; done; exit 4";
        let mut child = std::process::Command::new("sh").args(["-c", script]).current_dir(&place).spawn().unwrap();
        let path = place.path().join("file");
        assert_eq!(wait(&mut child, &path).unwrap().code(), Some(4));
        assert_eq!(fs::read_to_string(path).unwrap(), "1\n2\n3\n");
    }
}
