//! Going away on purpose and coming back: asks, waits, takes the turn, hands over, proves and gives back. The shell
//! around `turn`, for the verbs, for the unit that runs at shutdown, and for the end of every run.

use super::away::{self, Own};
use super::lock::{self, Lock};
use super::{Desired, observe, roll};
use crate::durable;
use crate::etcd::care::away::{Voice, hand_on};
use crate::etcd::client::ClientError;
use crate::etcd::cluster::Outlook;
use crate::etcd::marker::{Held as MarkerHeld, Marker, store};
use crate::etcd::service::material::Material;
use crate::ident::NodeName;
use crate::journal::chain;
use crate::manifest::intake::{Mode, intake_from};
use crate::manifest::source::Where;
use crate::paths::Paths;
use crate::quorum::membership::Safety;
use crate::status::Status;
use crate::turn::permission::{Facts, Taking, may_go, may_go_as_follower, may_release, may_take};
use crate::turn::proof::{Over, is_over};
use crate::turn::shutdown::may_go_in_passing;
use crate::turn::{BootId, Held, Maintenance, Purpose, Released, Turn};
use crate::version::ImageVersion;
use crate::{etcd, trust};
use jiff::Timestamp;
use std::fs;
use std::time::Duration;
use tokio::time::Instant;

/// Between two questions whether this master may go.
const ASK_AGAIN: Duration = Duration::from_secs(2);
/// The variable by which systemd gives a sandboxed unit the boot id (`%b`), since it does not see the kernel's own
/// file.
const BOOT_VARIABLE: &str = "QUORATE_BOOT";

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
pub enum Asked {
    /// The turn is this master's. No run of reconcile begins before the lock is dropped.
    Taken(Turn, Lock),
    /// It may not go, not now or never.
    Ruled(Safety),
}

/// One master, as it asks for its turn.
#[derive(Debug)]
pub struct Absence {
    paths: Paths,
    desired: etcd::Desired,
    material: Material,
    boot: BootId,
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
    /// Opens this host by the manifest in force.
    ///
    /// # Errors
    /// It is no master, or has no usable key.
    pub async fn open(paths: &Paths) -> Result<Self, AbsenceError> {
        let none = |why: String| AbsenceError::NotAMaster { why };
        let clock = trust::host::clock(paths);
        let intake = intake_from(Where::Nowhere, paths, clock, Mode::DryRun).map_err(|error| none(chain(&error)))?;
        let manifest = intake.in_force.ok_or_else(|| none("no manifest is in force".into()))?.manifest;
        let desired = observe::desired(manifest, paths).await.map_err(|error| none(error.to_string()))?;
        let desired = desired.filter(|desired| !desired.is_leaving());
        let desired = desired.ok_or_else(|| none("the manifest in force does not name it".into()))?;
        Self::new(desired.etcd(), paths, boot(paths)?)
    }

    /// Opens the master of a run.
    ///
    /// # Errors
    /// It has no usable key.
    pub fn of(desired: &Desired) -> Result<Self, AbsenceError> {
        Self::new(desired.etcd(), desired.paths(), boot(desired.paths())?)
    }

    /// Opens the master of `desired`, whose files lie below `paths`, in this `boot`.
    ///
    /// # Errors
    /// It has no usable key.
    pub fn new(desired: etcd::Desired, paths: &Paths, boot: BootId) -> Result<Self, AbsenceError> {
        let material = etcd::observe::read_material(paths).map_err(|why| AbsenceError::NotAsked { why })?;
        Ok(Self { paths: paths.clone(), desired, material, boot })
    }

    /// Returns where this host has its files.
    pub(super) fn paths(&self) -> &Paths {
        &self.paths
    }

    /// Returns the boot that runs.
    pub fn boot(&self) -> &BootId {
        &self.boot
    }

    /// Asks for what the turn is judged by, without taking anything.
    pub async fn facts(&self) -> Facts {
        let outlook = async { Voice::find(&self.desired, &self.material).await?.look(&self.material).await };
        let outlook = outlook.await.map(|(outlook, _)| outlook).map_err(|error| error.to_string());
        self.made_of(outlook.as_ref().map_err(String::clone))
    }

    fn made_of(&self, outlook: Result<&Outlook, String>) -> Facts {
        let formed = matches!(store::read(&self.paths), MarkerHeld::Marker(Marker::Formed { .. }));
        away::facts(&self.desired, outlook, formed)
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
    ) -> Result<Asked, AbsenceError> {
        // A reboot is part of the maintenance, and the others go on showing that.
        let maintenance =
            observe::maintenance(&self.paths).filter(|note| note.since.is_some() && purpose == Purpose::Reboot);
        let (purpose, reason) =
            maintenance.as_ref().map_or((purpose, reason), |note| (Purpose::Maintenance, &note.reason));
        let until = Instant::now() + patience;
        let mut said = String::new();
        loop {
            let mut ruling = may_go(&self.facts().await);
            if ruling == Safety::Safe {
                // Nothing else changes this host from here on: no run, no try.
                let lock = lock::take_over(&self.paths, until.saturating_duration_since(Instant::now())).await?;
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
            tokio::time::sleep(ASK_AGAIN.min(until.saturating_duration_since(Instant::now()))).await;
        }
    }

    /// Judges under the lock on the member list and takes the turn in one transaction; or why not.
    pub(super) async fn take(
        &self,
        purpose: Purpose,
        reason: &str,
        judge: fn(&Facts) -> Safety,
    ) -> Result<Result<Turn, Safety>, ClientError> {
        let (me, boot, reason) = (self.desired.me.clone(), self.boot.clone(), crate::foreign::line(reason));
        self.take_turn(Turn { holder: me, boot, purpose, reason, since: now(), image: None }, judge).await
    }

    /// Takes the turn for a restart into another image, or says why not. The caller has this host's run lock.
    ///
    /// # Errors
    /// etcd does not answer; a time-out is ambiguous.
    pub(super) async fn take_for_image(&self, version: &ImageVersion) -> Result<Result<Turn, Safety>, AbsenceError> {
        let (me, boot, reason) = (self.desired.me.clone(), self.boot.clone(), format!("image {version}"));
        let image = Some(version.clone());
        let turn = Turn { holder: me, boot, purpose: Purpose::Reboot, reason, since: now(), image };
        let _leads_no_more = self.hand_on().await;
        Ok(self.take_turn(turn, may_go_as_follower).await?)
    }

    /// Returns the master that asks etcd, and its key.
    pub(super) fn asks(&self) -> (&etcd::Desired, &Material) {
        (&self.desired, &self.material)
    }

    async fn take_turn(&self, turn: Turn, judge: fn(&Facts) -> Safety) -> Result<Result<Turn, Safety>, ClientError> {
        let mut ruling = Safety::Safe;
        let mut has = None;
        let written = Voice::find(&self.desired, &self.material)
            .await?
            .take(&self.material, |outlook| {
                ruling = judge(&self.made_of(Ok(outlook)));
                let held = outlook.view.turn.among(self.desired.members.keys());
                match may_take(&held, &turn.holder, &turn.boot) {
                    _ if ruling != Safety::Safe => None,
                    Taking::Write => Some(turn.clone()),
                    Taking::Has => {
                        has = held.turn().cloned();
                        None
                    }
                    Taking::Not => None,
                }
            })
            .await?;
        let lost = || Safety::NotNow {
            why: "another master was first, or the lock was lost".into(),
            until: "the next question".into(),
        };
        Ok(match (written, has, ruling) {
            (Some(true), _, _) => Ok(turn),
            (None, Some(own), Safety::Safe) => Ok(own),
            (_, _, ruling @ (Safety::NotNow { .. } | Safety::Never { .. })) => Err(ruling),
            (_, _, Safety::Safe) => Err(lost()),
        })
    }

    /// Gives back what was taken in this boot and is not used after all.
    ///
    /// # Errors
    /// etcd does not answer; then the runs give it back.
    pub async fn call_off(&self) -> Result<(), AbsenceError> {
        let voice = Voice::find(&self.desired, &self.material).await?;
        let (outlook, read) = voice.look(&self.material).await?;
        let own = outlook.view.turn.turn().filter(|turn| turn.holder == self.desired.me && turn.boot == self.boot);
        if own.is_some() && observe::maintenance(&self.paths).is_none() {
            voice.give_back(&read, None).await?;
        }
        Ok(())
    }

    /// Looks how the turn stands; `status` is the account of the last run here.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn account(&self, status: Option<&Status>, stopping: bool) -> Result<TurnAccount, AbsenceError> {
        let (outlook, _) = Voice::find(&self.desired, &self.material).await?.look(&self.material).await?;
        let maintenance = observe::maintenance(&self.paths);
        let awaits = status.and_then(|status| match self.over(&outlook, status, stopping, maintenance.as_ref()) {
            Over::Kept { until } => Some(until),
            Over::GiveBack { .. } => Some("the end of the next run".into()),
            Over::NotMine => None,
        });
        let may_go = may_go(&self.made_of(Ok(&outlook)));
        Ok(TurnAccount { host: self.desired.me.clone(), held: outlook.view.turn, may_go, awaits, maintenance })
    }

    fn over(&self, outlook: &Outlook, status: &Status, stopping: bool, maintenance: Option<&Maintenance>) -> Over {
        let known = Own { boot: self.boot.clone(), now: now(), stopping, maintenance, status };
        is_over(&outlook.view.turn, &away::here(&self.desired, outlook, &known))
    }

    /// Gives the turn back when this host has proved that it is back. Returns what was proved, or what is missing.
    ///
    /// # Errors
    /// etcd does not answer; the next run looks again.
    pub async fn prove(&self, status: &Status, stopping: bool) -> Result<Over, AbsenceError> {
        let voice = Voice::find(&self.desired, &self.material).await?;
        let (outlook, read) = voice.look(&self.material).await?;
        let maintenance = observe::maintenance(&self.paths);
        let over = self.over(&outlook, status, stopping, maintenance.as_ref());
        if matches!(over, Over::GiveBack { .. }) {
            let rolled = roll::rolled(self, &voice, &read.held).await?;
            if !voice.give_back(&read, rolled.as_ref()).await? {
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
        let voice = Voice::find(&self.desired, &self.material).await?;
        let (outlook, read) = voice.look(&self.material).await?;
        let turn = match &outlook.view.turn {
            Held::By(turn) if turn.holder == *holder => turn.clone(),
            Held::By(turn) => return Err(refused(turn.to_string(), "name the master that has it")),
            Held::Free => return Err(refused(format!("{holder} does not have the turn"), "there is nothing to do")),
            Held::Unreadable { why } => {
                return Err(refused(format!("the turn is not understood here: {why}"), "do it on the newest master"));
            }
        };
        let answers = away::answers(&self.desired, &outlook, holder);
        may_release(&turn, &self.desired.me, stopping, answers)
            .map_err(|(why, instead)| AbsenceError::Refused { why, instead })?;
        let record = Released { turn: turn.clone(), by: self.desired.me.clone(), at: now() };
        if voice.release(&read, &record).await? {
            Ok(turn)
        } else {
            Err(refused("the turn has changed meanwhile".into(), "'quorate turn' shows who has it"))
        }
    }

    /// Hands the leadership of etcd on, if this host's member has it.
    ///
    /// # Errors
    /// The member does not answer, or no other one could lead.
    pub async fn hand_on(&self) -> Result<Option<NodeName>, String> {
        hand_on(&self.desired, &self.material).await
    }

    /// Takes the turn once, without waiting, for a host whose shutdown is under way.
    ///
    /// # Errors
    /// etcd does not answer.
    pub async fn take_in_passing(&self, reason: &str) -> Result<Result<Turn, Safety>, AbsenceError> {
        let (outlook, _) = Voice::find(&self.desired, &self.material).await?.look(&self.material).await?;
        // Whatever the others are by now: it is this master's, and it goes.
        if let Some(own) = outlook.view.turn.turn().filter(|turn| turn.holder == self.desired.me) {
            return Ok(Ok(own.clone()));
        }
        Ok(self.take(Purpose::Reboot, reason, may_go_in_passing).await?)
    }

    /// Notes on this host that it is in maintenance; its next run takes the VIP off.
    ///
    /// # Errors
    /// Names the file.
    pub fn note_maintenance(&self, turn: &Turn) -> Result<(), AbsenceError> {
        let note = Maintenance { since: Some(turn.since), reason: turn.reason.clone() };
        let text = serde_json::to_vec(&note).unwrap_or_default();
        durable::replace(&self.paths.maintenance(), &text, 0o644, None)
            .map_err(|error| AbsenceError::Note { why: chain(&error) })
    }
}

/// Reads the id of the running boot.
fn boot(paths: &Paths) -> Result<BootId, AbsenceError> {
    let given = std::env::var(BOOT_VARIABLE).ok();
    let read = || fs::read_to_string(paths.boot_id()).ok();
    given.or_else(read).and_then(|text| BootId::read(&text)).ok_or_else(|| AbsenceError::NotAsked {
        why: format!("'{}' gives no boot id, nor does {BOOT_VARIABLE}=", paths.boot_id().display()),
    })
}

/// The outcome for the turn at the end of a run, in words.
#[derive(Debug)]
pub enum TurnAtEnd {
    /// It stands as it will until something else happens.
    Settled(String),
    /// This master keeps it until it has proved that it is back, which may take seconds.
    Unproven(String),
}

/// Does what a run does about the turn at its end: the holder proves that it is back; one in maintenance does not lead.
/// Returns what came of it, when that is worth a line.
///
/// # Errors
/// etcd does not answer; nothing depends on it.
pub(super) async fn at_the_end(
    desired: &Desired,
    status: &Status,
    stopping: bool,
) -> Result<Option<TurnAtEnd>, AbsenceError> {
    let mine = status.turn.as_ref().is_some_and(|turn| turn.holder == desired.me().name);
    let maintained = observe::maintenance(desired.paths()).is_some();
    if !mine && !maintained {
        return Ok(None);
    }
    let absence = Absence::of(desired)?;
    if maintained && let Ok(Some(to)) = absence.hand_on().await {
        return Ok(Some(TurnAtEnd::Settled(format!("{to} leads etcd now: this master is in maintenance"))));
    }
    let keeps = |until| format!("{} keeps the turn; it waits for {until}", desired.me().name);
    // For the blessing, which comes after the run at boot.
    if let Some(until) = roll::keeps_the_turn(&absence, desired.paths()).await? {
        return Ok(Some(TurnAtEnd::Settled(keeps(until))));
    }
    match absence.prove(status, stopping).await? {
        Over::GiveBack { why } => {
            Ok(Some(TurnAtEnd::Settled(format!("{} gives the turn back: {why}", desired.me().name))))
        }
        // The plan says so in every run.
        Over::Kept { .. } if maintained => Ok(None),
        Over::Kept { until } => Ok(Some(TurnAtEnd::Unproven(keeps(until)))),
        Over::NotMine => Ok(None),
    }
}

#[expect(clippy::disallowed_methods, reason = "a shell: it dates what it writes")]
fn now() -> Timestamp {
    Timestamp::now()
}
