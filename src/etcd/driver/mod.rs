//! Carrying out one action on this host's member.
//!
//! Decides nothing but how long to go on: every action is bounded by the caller's deadline, and every await point may
//! be the last one, since what matters is durable or in etcd before it. The agent of genesis lives here, from
//! its first use to the end of the run, so that slow masters hear of a commitment while etcd starts.

mod membership;
mod rescue;

use super::client::Endpoint;
use super::client::record::GenesisRecord;
use super::genesis::peer::Agent;
use super::local::storage;
use super::marker::{Marker, store};
use super::recovery::restore::Restore;
use super::service::material::Material;
use super::task::Task;
use super::task::patience::{PAUSE, Patience, pause};
use super::{Action, Desired, EtcdError, Observed, observe};
use crate::durable;
use crate::file::{Owner, RenderedFile};
use crate::paths::Paths;
use crate::systemd::UnitState;
use crate::untrusted::Place;
use tokio::time::Instant;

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
        patience: Patience<'_>,
    ) -> Result<(), EtcdError> {
        let what = action.to_string();
        match action {
            Action::Unit(_) => Ok(()),
            Action::WriteMarker { marker } => self.write_marker(marker, desired, patience).await,
            Action::Render { file } => self.render(file),
            Action::NoteFormers { masters } => Ok(store::note_formers(&self.paths, &desired.cluster, masters)?),
            Action::Measure => {
                let (paths, material) = (&self.paths, &self.material()?);
                Task { desired, paths, material, what: &what, patience }.measure().await
            }
            Action::FormCluster { .. } => {
                self.agent(desired, &what, patience).await?.converse(patience.until, patience.progress).await?;
                Ok(())
            }
            Action::AwaitFormation => {
                self.agent(desired, &what, patience).await?;
                self.await_quorum(desired, &what, patience).await
            }
            Action::Members(permit) => {
                let (paths, material) = (&self.paths, &self.material()?);
                Task { desired, paths, material, what: &what, patience }.change_members(permit).await
            }
            Action::Care(step) => {
                let (paths, material) = (&self.paths, &self.material()?);
                Task { desired, paths, material, what: &what, patience }.attend(step).await
            }
            Action::Rescue { etcd, member } => {
                let (paths, material) = (&self.paths, &self.material()?);
                Task { desired, paths, material, what: &what, patience }.rescue(*etcd, *member).await
            }
            Action::ArchiveData { name } => self.archive(name),
            Action::Recovery(step) => {
                let (paths, material) = (&self.paths, &self.material()?);
                let task = Task { desired, paths, material, what: &what, patience };
                Restore { task, owner: self.owner(Owner::Etcd)? }.execute(step).await
            }
            Action::RecordFormed { etcd, member, round } => {
                if let Some(round) = round {
                    let record = GenesisRecord { etcd: format!("{etcd:x}"), round: round.clone() };
                    self.record_genesis(&record, desired, &what, patience).await?;
                }
                let formed = Marker::Formed { cluster: desired.cluster.clone(), etcd: *etcd, member: *member };
                store::write(&self.paths, &formed)?;
                self.agent = None;
                Ok(())
            }
        }
    }

    /// Writes the marker. A start in genesis keeps the agent, so that a master that prepared and was away hears of the
    /// commitment.
    async fn write_marker(
        &mut self,
        marker: &Marker,
        desired: &Desired,
        patience: Patience<'_>,
    ) -> Result<(), EtcdError> {
        if matches!(marker, Marker::Executed { .. })
            && let Err(error) =
                self.agent(desired, "listening for stragglers", Patience { until: Instant::now(), ..patience }).await
        {
            // The record in etcd tells them later; the start does not depend on this.
            (patience.progress)(&format!("{error}, ignoring"));
        }
        if matches!(marker, Marker::Executed { .. } | Marker::Joining { .. }) {
            storage::note(&self.paths)?;
        }
        Ok(store::write(&self.paths, marker)?)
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
            (Account::Own, _) | (_, Owner::Root | Owner::ApiServer) => None,
            (Account::Named(name), Owner::Etcd) => {
                let user = nix::unistd::User::from_name(name).ok().flatten();
                let user = user.ok_or_else(|| EtcdError::NoUser(name.clone()))?;
                Some((user.uid.as_raw(), user.gid.as_raw()))
            }
        })
    }

    fn render(&self, file: &RenderedFile) -> Result<(), EtcdError> {
        let owner = self.owner(file.owner)?;
        if let Some(directory) = file.path.parent().filter(|directory| !directory.exists()) {
            // The image makes it, for the unit's user alone; elsewhere the files guard themselves.
            durable::directory(directory, 0o755)?;
        }
        Ok(durable::replace(&file.path, &file.content, file.mode, owner)?)
    }

    /// Returns the agent for `desired`, listening.
    async fn agent(&mut self, desired: &Desired, what: &str, patience: Patience<'_>) -> Result<&Agent, EtcdError> {
        let agent = match self.agent.take().filter(|agent| agent.desired() == desired) {
            Some(agent) => agent,
            None => self.listen(desired, what, patience).await?,
        };
        Ok(self.agent.insert(agent))
    }

    /// Listens at this master's address, which may not be there yet on first boot: it tries until the deadline.
    async fn listen(&self, desired: &Desired, what: &str, patience: Patience<'_>) -> Result<Agent, EtcdError> {
        let material = self.material()?;
        let mut said = String::new();
        loop {
            match Agent::listen(desired, &self.paths, &material).await {
                Err(EtcdError::Listen { address, source }) if Instant::now() + PAUSE < patience.until => {
                    pause(what, format!("the address {address} ({source})"), &mut said, patience).await?;
                }
                done => return done,
            }
        }
    }

    /// Records the genesis, once, by whoever is first. An election may be under way, so it tries until the deadline.
    async fn record_genesis(
        &self,
        record: &GenesisRecord,
        desired: &Desired,
        what: &str,
        patience: Patience<'_>,
    ) -> Result<(), EtcdError> {
        let material = self.material()?;
        let mut said = String::new();
        loop {
            let write =
                async { Endpoint::open(&desired.me, desired.address, &material).await?.record_genesis(record).await };
            match write.await {
                Ok(()) => return Ok(()),
                Err(error) => pause(what, error.to_string(), &mut said, patience).await?,
            }
        }
    }

    async fn await_quorum(&self, desired: &Desired, what: &str, patience: Patience<'_>) -> Result<(), EtcdError> {
        let material = self.material()?;
        let mut said = String::new();
        loop {
            let read = async { Endpoint::open(&desired.me, desired.address, &material).await?.view().await };
            match read.await {
                Ok(_) => return Ok(()),
                Err(error) => pause(what, error.to_string(), &mut said, patience).await?,
            }
        }
    }

    fn material(&self) -> Result<Material, EtcdError> {
        observe::read_material(&self.paths).map_err(|why| EtcdError::Refused { what: "speaking to etcd".into(), why })
    }
}
