//! Carries out one action on this host's member.
//!
//! Every action has the caller's deadline, and may be killed at any await point: its state is on disk or in etcd by then.
//! The genesis server runs here until the end of the run, so that slow masters learn of a commit while etcd starts.
//!
//! It may use the folders `change`, `client`, `cluster`, `genesis`, `local`, `marker`, `observe`, `recovery`, `service`
//! and `task`.

mod membership;
mod node;
mod notes;
mod rescue;
pub mod steps;

use super::genesis::peer::Agent;
use super::local::storage;
use super::marker::{Marker, store};
use super::recovery::restore::Restore;
use super::service::material::TlsCredentials;
use super::task::Task;
use super::task::patience::Deadline;
use super::{Action, Desired, EtcdError, Observed, observe};
use quorate_base::durable;
use quorate_base::file::{Owner, RenderedFile};
use quorate_base::paths::Paths;
use quorate_base::untrusted::Place;
use quorate_system::systemd::UnitState;

/// The account that owns the files rendered for the unit.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Account {
    /// The system user of that name.
    Named(String),
    /// The user that runs this program: where no unit file drops privileges.
    Own,
}

/// Drives the etcd member of this host.
#[derive(Debug)]
pub struct Driver {
    paths: Paths,
    account: Account,
    agent: Option<Agent>,
}

impl Driver {
    /// Returns a driver for the host below `paths`, whose etcd runs as `account`.
    pub fn new(paths: Paths, account: Account) -> Self {
        Self { paths, account, agent: None }
    }

    /// Looks at the member, and at the others as far as needed. Changes nothing but its own memory of what stood still.
    pub async fn observe(&self, desired: &Desired, unit: UnitState) -> Observed {
        observe::observe(desired, &self.paths, unit).await
    }

    /// Carries out one action; [`Action::Unit`] is the caller's, over D-Bus. May be dropped at any await point.
    ///
    /// # Errors
    /// The deadline, a refusal, or what failed.
    pub async fn execute(
        &mut self,
        action: &Action,
        desired: &Desired,
        patience: Deadline<'_>,
    ) -> Result<(), EtcdError> {
        let paths = &self.paths.clone();
        // These need no key.
        match action {
            Action::Unit(_) => return Ok(()),
            Action::Render { file } if file.path.ends_with(quorate_model::pki::KEY) => return self.render_pair(),
            Action::Render { file } => return self.render(file),
            Action::NoteFormers { masters } => return Ok(store::note_formers(paths, &desired.cluster, masters)?),
            Action::ArchiveData { name } => return self.archive(name),
            _ => {}
        }
        let task =
            Task { desired, paths, node: paths, network: &self.material()?, what: &action.to_string(), patience };
        match action {
            Action::WriteMarker { marker: Marker::Executed { .. } | Marker::Joining { .. } } => storage::note(paths)?,
            Action::Measure => task.measure().await?,
            Action::Recovery(step) => Restore { task, owner: self.owner(Owner::Etcd)? }.execute(step)?,
            _ => {}
        }
        task.execute(action, self).await
    }

    /// Fences the live cluster that `desired` discards, unless this master has done so, and lets the return go on for
    /// some seconds. Only the operator's command calls this, before `desired` is in force.
    ///
    /// # Errors
    /// The return could not be carried out, or etcd did not answer.
    pub async fn fence(&self, desired: &Desired, unit: UnitState, patience: Deadline<'_>) -> Result<(), EtcdError> {
        let paths = &self.paths;
        let task = Task { desired, paths, node: paths, network: &self.material()?, what: "the fence", patience };
        task.fence(async || {
            Restore { task, owner: None }.check(desired.recovery().and_then(|order| order.snapshot))?;
            Ok(self.observe(desired, unit).await)
        })
        .await
    }

    /// Archives by one rename inside the data directory, so that it also works where that is a partition of its own.
    /// etcd owns that directory, so nothing in it is named by a path.
    ///
    /// # Errors
    /// Names the entry that could not be made or moved.
    pub fn archive(&self, name: &str) -> Result<(), EtcdError> {
        let data = Place::open(&storage::directory(&self.paths))?;
        let place = data.make("archive", 0o755)?.make(name, 0o755)?;
        // None is there for a run after one that was killed right behind the rename.
        let _moved = data.hand_over("member", &place)?;
        place.sync()?;
        Ok(data.sync()?)
    }

    /// Returns user and group of what belongs to `owner`, where that is not whoever runs this program.
    fn owner(&self, owner: Owner) -> Result<Option<(u32, u32)>, EtcdError> {
        Ok(match (&self.account, owner) {
            (Account::Own, _) | (_, Owner::Root | Owner::ApiServer | Owner::Vrrpd) => None,
            (Account::Named(name), Owner::Etcd) => {
                let user = nix::unistd::User::from_name(name).ok().flatten();
                let user = user.ok_or_else(|| EtcdError::NoUser(name.clone()))?;
                Some((user.uid.as_raw(), user.gid.as_raw()))
            }
        })
    }

    /// Writes the key together with its certificate. etcd reads both at each handshake, and seconds may pass between
    /// two steps of a plan.
    fn render_pair(&self) -> Result<(), EtcdError> {
        let [key, certificate, _] = super::service::key_files(&observe::places(&self.paths), &self.material()?);
        self.render(&key).and_then(|()| self.render(&certificate))
    }

    fn render(&self, file: &RenderedFile) -> Result<(), EtcdError> {
        let owner = self.owner(file.owner)?;
        if let Some(directory) = file.path.parent().filter(|directory| !directory.exists()) {
            // The image makes it, for the unit's user alone; elsewhere the files guard themselves.
            durable::directory(directory, 0o755)?;
        }
        Ok(durable::replace(&file.path, &file.content, file.mode, owner)?)
    }

    fn material(&self) -> Result<TlsCredentials, EtcdError> {
        observe::read_material(&self.paths).map_err(|why| EtcdError::Refused { what: "speaking to etcd".into(), why })
    }
}

impl steps::Listener for Driver {
    async fn listen(&mut self, desired: &Desired) -> Result<(), EtcdError> {
        self.agent = Some(match self.agent.take().filter(|agent| agent.desired() == desired) {
            Some(agent) => agent,
            None => Agent::listen(desired, &self.paths, &self.material()?).await?,
        });
        Ok(())
    }

    fn close(&mut self) {
        self.agent = None;
    }
}
