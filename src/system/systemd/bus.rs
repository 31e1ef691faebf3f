//! Talks to systemd over D-Bus: reads unit states, queues jobs, and waits for each with a deadline.

use super::{Unit, UnitAction, UnitSeen, UnitState, Verb};
use futures_util::StreamExt;
use quorate_base::sanitize;
use std::time::Duration;
use systemd_zbus::{ActiveState, ManagerProxy, Mode, ServiceProxy, UnitProxy};
use zbus::Connection;
use zbus::proxy::CacheProperties;

/// The reason why systemd did not do what it was asked.
#[derive(Debug, thiserror::Error)]
pub enum BusError {
    /// No system bus, or systemd is not on it.
    #[error("cannot reach systemd on the system bus")]
    Connect(#[source] zbus::Error),
    /// A request was refused.
    #[error("systemd refused to {action}")]
    Refused {
        /// The request.
        action: UnitAction,
        /// Its answer.
        #[source]
        source: zbus::Error,
    },
    /// The job ended in another way than done.
    #[error("systemd could not {action}: the job ended '{result}'; see 'journalctl -u {}'", action.unit)]
    Job {
        /// The request.
        action: UnitAction,
        /// systemd's word for the end of the job.
        result: String,
        /// True when the unit's program ran at all; yes where systemd does not say.
        executed: bool,
    },
    /// The system is not rebooted.
    #[error("cannot reboot this host")]
    Reboot(#[source] zbus::Error),
    /// A unit could not be queued.
    #[error("systemd could not start or reload {unit}")]
    Queue {
        /// The one that is meant.
        unit: &'static str,
        /// Its answer.
        #[source]
        source: zbus::Error,
    },
    /// Another program's service did not restart.
    #[error("the restart of {unit} ended '{result}'; see 'journalctl -u {unit}'")]
    Restart {
        /// The service.
        unit: &'static str,
        /// systemd's word for the end of the job.
        result: String,
    },
    /// The job is still running.
    #[error("systemd did not {action} within {} s; see 'systemctl list-jobs'", waited.as_secs())]
    Deadline {
        /// The request.
        action: UnitAction,
        /// The time that it was waited for.
        waited: Duration,
    },
}

/// Exit codes by which systemd says that it could not set up or execute a program (systemd.exec(5), "Process Exit
/// Codes").
const OF_SYSTEMD: std::ops::RangeInclusive<i32> = 200..=245;
/// The signal that ends a daemon in order (signal(7)).
const SIGTERM: i32 = 15;
/// Between two looks at a unit that goes down.
const LOOK_AGAIN: Duration = Duration::from_millis(10);

/// Returns whether D-Bus says that there is no such service, or none that could be started.
pub(super) fn is_absence(error: &str) -> bool {
    ["ServiceUnknown", "NameHasNoOwner", "NoSuchUnit", "UnitMasked", "Spawn.ServiceNotFound", "LoadFailed"]
        .iter()
        .any(|kind| error.ends_with(kind))
}

/// The longest wait for the restart of another program's service.
const RESTART_LIMIT: Duration = Duration::from_secs(60);

/// The states in which a service is restarted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Restart {
    /// A stopped service is started.
    Always,
    /// A service that is stopped or not installed is left alone.
    IfRunning,
}

/// A connection to the system's service manager.
#[derive(Debug)]
pub struct Bus {
    connection: Connection,
    manager: ManagerProxy<'static>,
}

impl Bus {
    /// Connects and subscribes to job signals.
    ///
    /// # Errors
    /// When there is no system bus.
    pub async fn connect() -> Result<Self, BusError> {
        let connection = Connection::system().await.map_err(BusError::Connect)?;
        // systemd sends no signal when SystemState changes, so a cached value would stay 'running'.
        let manager = ManagerProxy::builder(&connection).cache_properties(CacheProperties::No);
        let manager = manager.build().await.map_err(BusError::Connect)?;
        manager.subscribe().await.map_err(BusError::Connect)?;
        Ok(Self { connection, manager })
    }

    /// Returns the connection, for what is not systemd's own.
    pub(super) fn connection(&self) -> &Connection {
        &self.connection
    }

    /// Returns whether a job for one of `units` waits or runs.
    ///
    /// # Errors
    /// When systemd cannot be asked.
    pub async fn has_job(&self, units: &[&str]) -> Result<bool, BusError> {
        for unit in units {
            let job = async {
                let path = self.manager.load_unit(unit).await?;
                UnitProxy::builder(&self.connection).path(path)?.build().await?.job().await
            };
            let (number, _) = job.await.map_err(BusError::Connect)?;
            if number != 0 {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// Returns the services that have a process and a unit file of their own in the image, so no instances of templates.
    ///
    /// # Errors
    /// systemd does not answer.
    pub async fn running_services_of_image(&self) -> Result<Vec<String>, BusError> {
        let filter = (&["running"][..], &["*.service"][..]);
        let units: Vec<systemd_zbus::Unit> =
            self.manager.inner().call("ListUnitsByPatterns", &filter).await.map_err(BusError::Connect)?;
        let is_of_image = |name: &String| std::path::Path::new("/usr/lib/systemd/system").join(name).is_file();
        Ok(units.into_iter().map(|unit| unit.name).filter(is_of_image).collect())
    }

    /// Returns the state of `unit` as systemd has it now.
    pub async fn state(&self, unit: Unit) -> UnitState {
        self.look(unit.name()).await.state
    }

    /// Returns the unit of that name, a service or not, as systemd has it now.
    pub async fn look(&self, name: &str) -> UnitSeen {
        let unknown = |error: &zbus::Error| UnitState::Unknown { why: sanitize::line(&error.to_string()) };
        let (state, since) = self.read(name).await.unwrap_or_else(|error| (unknown(&error), None));
        UnitSeen { unit: name.to_owned(), state, since }
    }

    async fn read(&self, name: &str) -> zbus::Result<(UnitState, Option<jiff::Timestamp>)> {
        // LoadUnit answers for units that are on disk but not in memory; GetUnit would not.
        let path = self.manager.load_unit(name).await?;
        let proxy = UnitProxy::builder(&self.connection).path(path.clone())?;
        let proxy = proxy.cache_properties(CacheProperties::No).build().await?;
        if proxy.load_state().await? != "loaded" {
            return Ok((UnitState::Missing, None));
        }
        let mut active = proxy.active_state().await?;
        // systemd retries such a unit without end, and never calls it failed.
        if active == ActiveState::Activating
            && proxy.sub_state().await? == "auto-restart"
            && !self.was_executed(name).await?
        {
            active = ActiveState::Failed;
        }
        let state = match active {
            ActiveState::Active => UnitState::Active,
            ActiveState::Inactive => UnitState::Inactive,
            ActiveState::Failed => {
                let service = ServiceProxy::builder(&self.connection).path(path)?.build().await?;
                let exited = service.exec_main_code().await? == libc::CLD_EXITED;
                let status = if exited { Some(service.exec_main_status().await?) } else { None };
                UnitState::Failed { result: sanitize::line(&service.result().await?), status }
            }
            ActiveState::Reloading | ActiveState::Activating | ActiveState::Deactivating | ActiveState::Maintenance => {
                UnitState::Changing
            }
        };
        // A reload is no change here: the unit is active all the time.
        let since_us = match state {
            UnitState::Active => proxy.active_enter_timestamp().await?,
            _ => proxy.state_change_timestamp().await?,
        };
        // 0: never, as far as this systemd remembers.
        let since_us = i64::try_from(since_us).ok().filter(|us| *us > 0);
        Ok((state, since_us.and_then(|us| jiff::Timestamp::from_microsecond(us).ok())))
    }

    /// Returns whether systemd takes the system down, or logind has announced that.
    ///
    /// # Errors
    /// When it cannot be asked.
    pub async fn is_stopping(&self) -> Result<bool, BusError> {
        Ok(self.manager.system_state().await.map_err(BusError::Connect)? == "stopping"
            || self.is_shutdown_announced().await)
    }

    /// Has the system rebooted in order: by logind, which hears inhibitors and tells those who are logged in; where
    /// there is no logind, by systemd itself.
    ///
    /// # Errors
    /// When that is refused.
    pub async fn reboot(&self) -> Result<(), BusError> {
        let (name, place, interface) = ("org.freedesktop.login1", "/org/freedesktop/login1", "Manager");
        let interface = format!("{name}.{interface}");
        let asked = self.connection.call_method(Some(name), place, Some(&*interface), "Reboot", &(false,)).await;
        match asked {
            Ok(_) => Ok(()),
            Err(zbus::Error::MethodError(error, _, _)) if is_absence(error.as_str()) => {
                self.manager.start_unit("reboot.target", Mode::Replace).await.map(drop).map_err(BusError::Reboot)
            }
            Err(source) => Err(BusError::Reboot(source)),
        }
    }

    /// Has the system rebooted in order by systemd itself, past all inhibitors.
    ///
    /// # Errors
    /// When that is refused.
    pub async fn reboot_past_inhibitors(&self) -> Result<(), BusError> {
        let (name, place) = (Some("org.freedesktop.systemd1"), "/org/freedesktop/systemd1");
        let interface = Some("org.freedesktop.systemd1.Manager");
        // As logind does it: nothing that is started meanwhile calls it off.
        let job = ("reboot.target", "replace-irreversibly");
        let started = self.connection.call_method(name, place, interface, "StartUnit", &job).await;
        started.map(drop).map_err(BusError::Reboot)
    }

    /// Asks the main process of `unit` to end and waits until the unit is down. Unlike a stop job this is not queued
    /// behind the jobs of a shutdown that is under way. Whether it went down within `deadline`.
    ///
    /// # Errors
    /// When systemd refuses.
    pub async fn end_process(&self, unit: Unit, deadline: Duration) -> Result<bool, BusError> {
        let action = UnitAction { unit, verb: Verb::Stop };
        let ended = self.manager.kill_unit(unit.name(), "main", SIGTERM).await;
        ended.map_err(|source| BusError::Refused { action, source })?;
        let down = async {
            while matches!(self.state(unit).await, UnitState::Active | UnitState::Changing) {
                tokio::time::sleep(LOOK_AGAIN).await;
            }
        };
        Ok(tokio::time::timeout(deadline, down).await.is_ok())
    }

    /// Has `unit` started and does not wait for it.
    ///
    /// # Errors
    /// When systemd refuses.
    pub async fn queue(&self, unit: &'static str) -> Result<(), BusError> {
        let queued = self.manager.start_unit(unit, Mode::Replace).await;
        queued.map(drop).map_err(|source| BusError::Queue { unit, source })
    }

    /// Has `unit` reload and does not wait for it; it is started first if it does not run.
    ///
    /// # Errors
    /// When systemd refuses.
    pub async fn queue_reload(&self, unit: &'static str) -> Result<(), BusError> {
        self.queue(unit).await?;
        let queued = self.manager.reload_unit(unit, Mode::Replace).await;
        queued.map(drop).map_err(|source| BusError::Queue { unit, source })
    }

    /// Returns whether the main process of the service `name` came as far as to run its program the last time.
    async fn was_executed(&self, name: &str) -> zbus::Result<bool> {
        let path = self.manager.load_unit(name).await?;
        let service = ServiceProxy::builder(&self.connection).path(path)?.build().await?;
        let exited = service.exec_main_code().await? == libc::CLD_EXITED;
        Ok(!exited || !OF_SYSTEMD.contains(&service.exec_main_status().await?))
    }

    /// Carries out `action` and waits until systemd reports its job done.
    ///
    /// # Errors
    /// When systemd refuses, the job fails, or `deadline` passes first; the job then goes on in systemd.
    pub async fn execute(&self, action: UnitAction, deadline: Duration) -> Result<(), BusError> {
        let refused = |source| BusError::Refused { action, source };
        // Listen before asking: a job can be over before its path has been read.
        let mut removed = self.manager.receive_job_removed().await.map_err(refused)?;
        let name = action.unit.name();
        let job = match action.verb {
            Verb::Start => self.manager.start_unit(name, Mode::Replace).await,
            Verb::ResetAndStart => {
                self.manager.reset_failed_unit(name).await.map_err(refused)?;
                self.manager.start_unit(name, Mode::Replace).await
            }
            Verb::Reload => self.manager.reload_unit(name, Mode::Replace).await,
            Verb::Stop => self.manager.stop_unit(name, Mode::Replace).await,
        }
        .map_err(refused)?;
        let ended = result_of(job.as_str(), &mut removed);
        match tokio::time::timeout(deadline, ended).await {
            Ok(result) if result == "done" => Ok(()),
            Ok(result) => {
                let executed = self.was_executed(name).await.unwrap_or(true);
                Err(BusError::Job { action, result, executed })
            }
            Err(_) => Err(BusError::Deadline { action, waited: deadline }),
        }
    }

    /// Restarts another program's service, and waits for the result.
    ///
    /// # Errors
    /// systemd refuses, or the service does not come up.
    pub async fn restart(&self, unit: &'static str, when: Restart) -> Result<(), BusError> {
        let ended = async {
            let mut removed = self.manager.receive_job_removed().await?;
            let job = match when {
                Restart::Always => self.manager.restart_unit(unit, Mode::Replace).await?,
                Restart::IfRunning => self.manager.try_restart_unit(unit, Mode::Replace).await?,
            };
            Ok(result_of(job.as_str(), &mut removed).await)
        };
        match tokio::time::timeout(RESTART_LIMIT, ended).await.unwrap_or_else(|_| Ok("timeout".into())) {
            Ok(result) if result == "done" => Ok(()),
            Ok(result) => Err(BusError::Restart { unit, result }),
            Err(zbus::Error::MethodError(name, ..)) if when == Restart::IfRunning && is_absence(&name) => Ok(()),
            Err(source) => Err(BusError::Queue { unit, source }),
        }
    }
}

/// Waits for the end of a job, and returns systemd's word for it.
async fn result_of(job: &str, removed: &mut systemd_zbus::JobRemovedStream) -> String {
    while let Some(signal) = removed.next().await {
        if let Some(ended) = signal.args().ok().filter(|ended| ended.job.as_str() == job) {
            return sanitize::line(ended.result);
        }
    }
    "bus closed".to_owned()
}
