//! The requests that concern workers.

use super::ssh::{Connection, LONG, Limit, ORDINARY, SLOW};
use super::{Error, Result};
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::workers::{Request, State, Task};

/// The most logins to workers at once. sshd, as on a jump host, drops logins from the tenth on.
pub const LOGINS: usize = 8;

/// Prints each trust file's name, text and signatures, each ended by a null byte.
const TRUST_FILES: &str = include_str!("scripts/trust-files.sh");

/// A trust file that a master has accepted.
#[derive(Debug)]
pub struct AcceptedTrust {
    pub version: u64,
    pub text: String,
    pub signature: String,
}

impl Connection {
    /// Has a worker carry out `request`, and returns its state. None if the host lacks a quorate that knows workers.
    pub fn worker(&self, request: &Request) -> Result<Option<State>> {
        let limit = Limit::of(if matches!(request.task, Task::Survey | Task::Reboot(_)) { ORDINARY } else { LONG });
        match self.answer_within(limit, &["sh", "-c", include_str!("scripts/worker-task.sh")], &self.json(request)?) {
            Err(Error::TooOld(_)) => Ok(None),
            answer => answer,
        }
    }

    /// Returns the cluster id and the name of the worker that this host is, or last was.
    pub fn worker_record(&self) -> Result<Option<(String, String)>> {
        let record = self.read("/var/lib/quorate/worker")?;
        Ok(record.and_then(|text| text.trim().split_once(' ').map(|(cluster, name)| (cluster.into(), name.into()))))
    }

    /// Returns a master's trust files, the oldest first.
    pub fn accepted_trust(&self) -> Result<Vec<AcceptedTrust>> {
        let output = self.output(&["sh", "-ec", TRUST_FILES], &[])?;
        let text = String::from_utf8_lossy(&output);
        let parts: Vec<_> = text.split('\0').collect();
        let read = |[name, text, signature]: &[&str; 3]| {
            let version = name.strip_suffix(".yaml")?.parse().ok()?;
            Some(AcceptedTrust { version, text: (*text).into(), signature: (*signature).into() })
        };
        let mut files: Vec<_> = parts.as_chunks().0.iter().filter_map(read).collect();
        files.sort_by_key(|file| file.version);
        Ok(files)
    }

    /// Returns a master's kubeadm, if that has the minor version of `release`.
    pub fn kubeadm_for(&self, release: Version) -> Result<Option<Vec<u8>>> {
        let program = self.output_within(
            Limit::of(SLOW),
            &["sh", "-c", include_str!("scripts/read-kubeadm.sh"), &format!("v1.{}.", release.minor)],
            &[],
        )?;
        Ok(Some(program).filter(|it| !it.is_empty()))
    }
}
