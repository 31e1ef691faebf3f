//! Planned downtime of one master, from asking for the reboot lock to giving it back. [`Absence`] is the life cycle.

mod cluster;
pub mod facts;
pub mod fleetlock;
pub mod host;
pub mod roll;
pub mod shutdown;

use crate::etcd;
use crate::etcd::client::ClientError;
use crate::etcd::client::network::Network;
use crate::etcd::cluster::Outlook;
use crate::etcd::marker::{Held as MarkerHeld, Marker};
use crate::ident::NodeName;
use crate::lock::{self, Lock};
use crate::paths::Paths;
use crate::quorum::membership::Safety;
use crate::status::Status;
use crate::turn::permission::{Facts, may_go, may_go_as_follower, may_release};
use crate::turn::proof::{Over, is_over};
use crate::turn::{BootId, Held, Maintenance, Purpose, Released, Turn};
use crate::version::ImageVersion;
use facts::Own;
use host::Host;
use std::time::Duration;
use tokio::time::Instant;

/// Between two questions whether this master may go.
const ASK_AGAIN: Duration = Duration::from_secs(2);

/// The reason why nothing could be asked.
#[derive(Debug, thiserror::Error)]
pub enum AbsenceError {
    /// This host is no master of a manifest in force.
    #[error("this host is no master, so no turn keeps it here: {why}; 'systemctl reboot' is free to go")]
    NotAMaster {
        /// The reason.
        why: String,
    },
    /// The cluster cannot be asked.
    #[error("cannot ask etcd: {why}; see 'quorate status'")]
    NotAsked {
        /// The reason.
        why: String,
    },
    /// The request is not granted.
    #[error("{why}; {instead}")]
    Refused {
        /// The fact in the way.
        why: String,
        /// The act to do instead.
        instead: String,
    },
    /// Another run does not end.
    #[error(transparent)]
    Locked(#[from] lock::LockError),
    /// The note of maintenance cannot be written or removed.
    #[error("cannot keep the note of maintenance: {why}")]
    Note {
        /// The file and the error.
        why: String,
    },
}

impl From<ClientError> for AbsenceError {
    fn from(error: ClientError) -> Self {
        AbsenceError::NotAsked { why: error.to_string() }
    }
}

/// The result of a request.
#[derive(Debug)]
pub enum Asked<L = Lock> {
    /// The turn is this master's. No run of reconcile begins before the lock is dropped.
    Taken(Turn, L),
    /// It may not go, not now or never.
    Ruled(Safety),
}

/// One master's way out of service and back. Its state lies in etcd and on disk, since it spans processes and boots.
///
/// | state | ends by | next state |
/// |---|---|---|
/// | in service | [`ask`](Self::ask), `take_for_image`, [`take_in_passing`](Self::take_in_passing) | has the lock |
/// | has the lock | [`reboot`](Absence::reboot) | returning |
/// | | [`begin_maintenance`](Self::begin_maintenance) | in maintenance |
/// | | [`call_off`](Self::call_off) | in service |
/// | in maintenance | [`host::end_maintenance`] | returning |
/// | returning | [`after_run`](Self::after_run), once the image is blessed and the master healthy | in service |
/// | | [`release`](Self::release) on another master | given up |
#[derive(Debug)]
pub struct Absence<H = Paths> {
    pub(crate) host: H,
    pub(crate) desired: etcd::Desired,
    pub(crate) network: Box<dyn Network>,
    pub(crate) boot: BootId,
}

/// The turn, as this master sees it: who has it, and whether this master may go.
#[derive(Debug, serde::Serialize)]
#[serde(rename_all = "camelCase")]
pub struct TurnAccount {
    /// This master.
    pub host: NodeName,
    /// The state of the turn.
    pub held: Held,
    /// The answer to whether this master may go now.
    pub may_go: Safety,
    /// The wait of this master's own turn, by the account of its last run.
    pub awaits: Option<String>,
    /// That an administrator has this host in maintenance.
    pub maintenance: Option<Maintenance>,
}

impl Absence {
    /// Opens the master of a run.
    ///
    /// # Errors
    /// It has no usable key.
    pub fn of(desired: etcd::Desired, paths: &Paths) -> Result<Self, AbsenceError> {
        Self::new(desired, paths, host::boot(paths)?)
    }

    /// Opens the master of `desired`, whose files lie below `paths`, in this `boot`.
    ///
    /// # Errors
    /// It has no usable key.
    pub fn new(desired: etcd::Desired, paths: &Paths, boot: BootId) -> Result<Self, AbsenceError> {
        let material = etcd::observe::read_material(paths).map_err(|why| AbsenceError::NotAsked { why })?;
        Ok(Self { host: paths.clone(), desired, network: Box::new(material), boot })
    }
}

impl<H: Host> Absence<H> {
    /// Returns the boot that runs.
    pub fn boot(&self) -> &BootId {
        &self.boot
    }

    /// Asks for what the turn is judged by, without taking anything.
    pub async fn facts(&self) -> Facts {
        let outlook = self.look().await.map(|(_, outlook, _)| outlook).map_err(|error| error.to_string());
        self.made_of(outlook.as_ref().map_err(String::clone))
    }

    fn made_of(&self, outlook: Result<&Outlook, String>) -> Facts {
        let formed = matches!(self.host.marker(), MarkerHeld::Marker(Marker::Formed { .. }));
        facts::facts(&self.desired, outlook, formed)
    }

    /// Asks again and again until the turn is this master's or `patience` ends. `tell` hears what is waited for, once
    /// each.
    ///
    /// # Errors
    /// A run of reconcile that does not end.
    pub async fn ask(
        &self,
        purpose: Purpose,
        reason: &str,
        patience: Duration,
        tell: &mut dyn FnMut(&str),
    ) -> Result<Asked<H::Lock>, AbsenceError> {
        // A reboot is part of the maintenance, and the others go on showing that.
        let maintenance = self.host.in_maintenance().filter(|note| note.since.is_some() && purpose == Purpose::Reboot);
        let (purpose, reason) =
            maintenance.as_ref().map_or((purpose, reason), |note| (Purpose::Maintenance, &note.reason));
        let until = Instant::now() + patience;
        let mut said = String::new();
        loop {
            let mut ruling = may_go(&self.facts().await);
            if ruling == Safety::Safe {
                // Nothing else changes this host from here on: no run, no try.
                let lock = self.host.lock_runs(until.saturating_duration_since(Instant::now())).await?;
                // Where none can lead in its place, the judge says why.
                let _leads_no_more = self.hand_on().await;
                match self.take(purpose, reason, may_go_as_follower).await {
                    Ok(Ok(turn)) => return Ok(Asked::Taken(turn, lock)),
                    Ok(Err(ruled)) => ruling = ruled,
                    // Ambiguous: the next round reads what stands there.
                    Err(error) => {
                        ruling = Safety::NotNow { why: error.to_string(), until: "etcd answering".into() };
                    }
                }
            }
            let Safety::NotNow { why, until: awaited } = &ruling else { return Ok(Asked::Ruled(ruling)) };
            let waits = format!("waiting for {awaited} ({why})");
            if Instant::now() >= until {
                return Ok(Asked::Ruled(ruling));
            }
            if said != waits {
                tell(&waits);
                said = waits;
            }
            self.host.idle(ASK_AGAIN.min(until.saturating_duration_since(Instant::now()))).await;
        }
    }

    /// Judges under the lock on the member list and takes the turn in one transaction; or why not.
    pub(crate) async fn take(
        &self,
        purpose: Purpose,
        reason: &str,
        judge: fn(&Facts) -> Safety,
    ) -> Result<Result<Turn, Safety>, ClientError> {
        let (me, boot, reason) = (self.desired.me.clone(), self.boot.clone(), crate::foreign::line(reason));
        self.take_turn(Turn { holder: me, boot, purpose, reason, since: self.host.now(), image: None }, judge).await
    }

    /// Takes the turn for a restart into another image, or says why not. The caller has this host's run lock.
    ///
    /// # Errors
    /// etcd does not answer; a time-out is ambiguous.
    pub(crate) async fn take_for_image(&self, version: &ImageVersion) -> Result<Result<Turn, Safety>, AbsenceError> {
        let (me, boot, reason) = (self.desired.me.clone(), self.boot.clone(), format!("image {version}"));
        let image = Some(version.clone());
        let turn = Turn { holder: me, boot, purpose: Purpose::Reboot, reason, since: self.host.now(), image };
        let _leads_no_more = self.hand_on().await;
        Ok(self.take_turn(turn, may_go_as_follower).await?)
    }

    /// Gives back what was taken in this boot and is not used after all.
    ///
    /// # Errors
    /// etcd does not answer; then the runs give it back.
    pub async fn call_off(&self) -> Result<(), AbsenceError> {
        let (endpoint, outlook, read) = self.look().await?;
        let own = outlook.view.turn.turn().filter(|turn| turn.holder == self.desired.me && turn.boot == self.boot);
        if own.is_some() && self.host.in_maintenance().is_none() {
            endpoint.give_turn(&read, None).await?;
        }
        Ok(())
    }

    /// Looks how the turn stands; `status` is the account of the last run here.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn account(&self, status: Option<&Status>, stopping: bool) -> Result<TurnAccount, AbsenceError> {
        let (_, outlook, _) = self.look().await?;
        let maintenance = self.host.in_maintenance();
        let awaits = status.and_then(|status| match self.over(&outlook, status, stopping, maintenance.as_ref()) {
            Over::Kept { until } => Some(until),
            Over::GiveBack { .. } => Some("the end of the next run".into()),
            Over::NotMine => None,
        });
        let may_go = may_go(&self.made_of(Ok(&outlook)));
        Ok(TurnAccount { host: self.desired.me.clone(), held: outlook.view.turn, may_go, awaits, maintenance })
    }

    fn over(&self, outlook: &Outlook, status: &Status, stopping: bool, maintenance: Option<&Maintenance>) -> Over {
        let known = Own { boot: self.boot.clone(), now: self.host.now(), stopping, maintenance, status };
        is_over(&outlook.view.turn, &facts::here(&self.desired, outlook, &known))
    }

    /// Gives the turn back when this host has proved that it is back. Returns what was proved, or what is missing.
    ///
    /// # Errors
    /// etcd does not answer; the next run looks again.
    pub async fn prove(&self, status: &Status, stopping: bool) -> Result<Over, AbsenceError> {
        let (endpoint, outlook, read) = self.look().await?;
        let maintenance = self.host.in_maintenance();
        let over = self.over(&outlook, status, stopping, maintenance.as_ref());
        if matches!(over, Over::GiveBack { .. }) {
            let rolled = roll::rolled(self, &endpoint, &read.held).await?;
            if !endpoint.give_turn(&read, rolled.as_ref()).await? {
                return Ok(Over::Kept { until: "the next run: the key has changed meanwhile".into() });
            }
        }
        Ok(over)
    }

    /// Takes the turn away from `holder`, on an administrator's word. Returns the turn as it stood.
    ///
    /// # Errors
    /// It is not that master's, or that master is not lost.
    pub async fn release(&self, holder: &NodeName, stopping: bool) -> Result<Turn, AbsenceError> {
        let refused = |why: String, instead: &str| AbsenceError::Refused { why, instead: instead.to_owned() };
        let (endpoint, outlook, read) = self.look().await?;
        let turn = match &outlook.view.turn {
            Held::By(turn) if turn.holder == *holder => turn.clone(),
            Held::By(turn) => return Err(refused(turn.to_string(), "name the master that has it")),
            Held::Free => return Err(refused(format!("{holder} does not have the turn"), "there is nothing to do")),
            Held::Unreadable { why } => {
                return Err(refused(format!("the turn is not understood here: {why}"), "do it on the newest master"));
            }
        };
        let answers = facts::answers(&self.desired, &outlook, holder);
        may_release(&turn, &self.desired.me, stopping, answers)
            .map_err(|(why, instead)| AbsenceError::Refused { why, instead })?;
        let record = Released { turn: turn.clone(), by: self.desired.me.clone(), at: self.host.now() };
        if endpoint.release_turn(&read, &record).await? {
            Ok(turn)
        } else {
            Err(refused("the turn has changed meanwhile".into(), "'quorate turn' shows who has it"))
        }
    }

    /// Takes the turn once, without waiting, for a host whose shutdown is under way, if `judge` allows it.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn take_in_passing(
        &self,
        reason: &str,
        judge: fn(&Facts) -> Safety,
    ) -> Result<Result<Turn, Safety>, AbsenceError> {
        let (_, outlook, _) = self.look().await?;
        // Whatever the others are by now: it is this master's, and it goes.
        if let Some(own) = outlook.view.turn.turn().filter(|turn| turn.holder == self.desired.me) {
            return Ok(Ok(own.clone()));
        }
        Ok(self.take(Purpose::Reboot, reason, judge).await?)
    }

    /// Begins maintenance with the `turn` that this master has taken.
    ///
    /// # Errors
    /// Names the file.
    pub fn begin_maintenance(&self, turn: &Turn) -> Result<(), AbsenceError> {
        self.host.note_maintenance(&Maintenance { since: Some(turn.since), reason: turn.reason.clone() })
    }

    /// Ends a run: the holder proves that it is back, and a master in maintenance stops leading. Returns the outcome,
    /// when that is worth a line.
    ///
    /// # Errors
    /// etcd does not answer; the next run looks again.
    pub async fn after_run(&self, status: &Status, stopping: bool) -> Result<Option<TurnAtEnd>, AbsenceError> {
        let (me, maintained) = (&self.desired.me, self.host.in_maintenance().is_some());
        if maintained && let Ok(Some(to)) = self.hand_on().await {
            return Ok(Some(TurnAtEnd::Settled(format!("{to} leads etcd now: this master is in maintenance"))));
        }
        let keeps = |until| format!("{me} keeps the turn; it waits for {until}");
        // For the blessing, which comes after the run at boot.
        if let Some(until) = roll::keeps_the_turn(self).await? {
            return Ok(Some(TurnAtEnd::Settled(keeps(until))));
        }
        Ok(match self.prove(status, stopping).await? {
            Over::GiveBack { why } => Some(TurnAtEnd::Settled(format!("{me} gives the turn back: {why}"))),
            // In maintenance, the plan says so in every run.
            Over::Kept { until } => (!maintained).then(|| TurnAtEnd::Unproven(keeps(until))),
            Over::NotMine => None,
        })
    }
}

/// Returns whether a run of `me` has to end with [`Absence::after_run`].
pub fn is_under_way(me: &NodeName, status: &Status, host: &impl Host) -> bool {
    status.turn.as_ref().is_some_and(|turn| turn.holder == *me) || host.in_maintenance().is_some()
}

/// The outcome for the turn at the end of a run, in words.
#[derive(Debug)]
pub enum TurnAtEnd {
    /// It stands as it will until something else happens.
    Settled(String),
    /// This master keeps it until it has proved that it is back, which may take seconds.
    Unproven(String),
}
