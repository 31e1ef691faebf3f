//! The requests that stop a host's pods or the host itself. They need only a shell, so they reach workers too.

use super::ssh::{Connection, Limit};
use super::{Error, Result};
use quorate_model::manifest::Manifest;
use std::time::Duration;

/// The time for a login while the battery drains. It exceeds `ConnectTimeout`, so ssh names a host that is off.
pub const HURRIED_LOGIN: Duration = Duration::from_secs(25);
/// The time for a request that starts no work.
const HURRIED_ANSWER: Duration = Duration::from_secs(10);

const STOP_CONTAINERS: &str = include_str!("scripts/stop-containers.sh");
/// Unlike `systemctl poweroff`, this passes inhibitors.
const POWER_OFF: [&str; 5] = ["systemctl", "--no-block", "--job-mode=replace-irreversibly", "start", "poweroff.target"];
/// Keeps quorate from restarting anything until the next boot, and the shutdown from taking the reboot lock.
const REST: &str = include_str!("scripts/stop-reconciling.sh");

impl Connection {
    /// Returns the manifest in force, if the login takes less than `login` and the answer follows at once.
    pub fn manifest_after(&self, login: Duration) -> Result<Option<Manifest>> {
        Ok(self.in_force_within(Limit { login, silence: HURRIED_ANSWER })?.map(|found| found.manifest))
    }

    /// Logs in, in a hurry.
    pub fn ping(&self) -> Result {
        self.output_within(Limit { login: HURRIED_LOGIN, silence: HURRIED_ANSWER }, &["true"], &[]).map(drop)
    }

    /// Fails unless the host has known itself as this worker of `cluster`.
    pub fn check_worker(&self, cluster: &quorate_base::ident::ClusterId) -> Result {
        self.limited(
            Some(HURRIED_LOGIN),
            10,
            &["sh", "-c", include_str!("scripts/is-worker.sh"), &format!("{cluster} {}", self.name)],
        )
    }

    /// Stops kubelet and the pods' containers for good, and deletes the host's keys to Kubernetes.
    pub fn retire_node(&self) -> Result {
        self.limited(None, 120, &["sh", "-c", STOP_CONTAINERS])?;
        self.limited(None, 30, &["sh", "-c", include_str!("scripts/retire-node.sh")])
    }

    /// Stops them until the next boot, if kubelet runs.
    pub fn stop_pods(&self) -> Result {
        let script = format!("systemctl --quiet is-active kubelet || exit 0\n{STOP_CONTAINERS}");
        self.limited(Some(HURRIED_LOGIN), 55, &["sh", "-c", &script])
    }

    /// Has the host power off after `delay`, whatever becomes of this process.
    pub fn power_off_after(&self, delay: Duration, login: Duration) -> Result {
        let timer = format!("--on-active={}", delay.as_secs());
        self.limited(
            Some(login),
            10,
            &[&["systemd-run", "--quiet", "--timer-property=AccuracySec=1", &timer], &POWER_OFF[..]].concat(),
        )
    }

    /// Ends quorate's own work on a master that is about to power off.
    pub fn stop_reconciling(&self) -> Result {
        self.stop_reconciling_within(Some(HURRIED_LOGIN), 15)
    }

    pub(super) fn stop_reconciling_within(&self, login: Option<Duration>, seconds: u32) -> Result {
        self.limited(login, seconds, &["sh", "-ec", REST])
    }

    /// Stops the VRRP daemon and etcd. systemd kills them after 10 s and 20 s, which etcd can take beside a dead peer.
    pub fn stop_member(&self) -> Result {
        self.limited(Some(HURRIED_LOGIN), 35, &["systemctl", "stop", "quorate-vrrpd", "quorate-etcd"])
    }

    /// Has the host end `words` after so many seconds. Without a limit for the `login`, ssh has time for questions.
    fn limited(&self, login: Option<Duration>, seconds: u32, words: &[&str]) -> Result {
        let limit = Limit::beyond(seconds);
        let limit = Limit { login: login.unwrap_or(limit.login), ..limit };
        match self.output_within(limit, &[&["timeout", "--kill-after=2", &seconds.to_string()], words].concat(), &[]) {
            Err(Error::Failed { master, code: code @ (124 | 137), .. }) => {
                Err(Error::Failed { master, code, cause: format!("it has not finished within {seconds} s") })
            }
            ended => ended.map(drop),
        }
    }
}
