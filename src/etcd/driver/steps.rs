//! The order of marker writes and calls to other masters in each step. Production and the simulator both run it.

use crate::client::record::GenesisRecord;
use crate::marker::Marker;
use crate::task::{PAUSE, Task};
use crate::{Action, Desired, EtcdError, RecoveryStep};
use tokio::time::Instant;

/// The bootstrap agent of this master.
#[expect(async_fn_in_trait, reason = "its futures stay on one thread")]
pub trait Listener {
    /// Has the agent listen for `desired`, unless it does already.
    async fn listen(&mut self, desired: &Desired) -> Result<(), EtcdError>;
    fn close(&mut self);
}

impl Task<'_> {
    /// Carries out the rest of `action`, after the caller has done the part that concerns only local files and units.
    pub async fn execute(&self, action: &Action, agent: &mut impl Listener) -> Result<(), EtcdError> {
        match action {
            Action::WriteMarker { marker } => {
                // A master that prepared and was away hears of the commitment here, or later from etcd.
                if matches!(marker, Marker::Executed { .. })
                    && let Err(error) = agent.listen(self.desired).await
                {
                    (self.patience.progress)(&format!("{error}, ignoring"));
                }
                self.node.write_marker(marker)
            }
            Action::FormCluster { .. } => {
                self.listen(agent).await?;
                self.converse().await
            }
            Action::AwaitFormation => {
                self.listen(agent).await?;
                self.retry(async |own| own.view().await.map(drop)).await
            }
            Action::RecordFormed { etcd, member, round } => {
                if let Some(round) = round {
                    let record = GenesisRecord { etcd: format!("{etcd:x}"), round: round.clone() };
                    self.retry(async |own| own.record_genesis(&record).await).await?;
                }
                let cluster = self.desired.cluster.clone();
                self.node.write_marker(&Marker::Formed { cluster, etcd: *etcd, member: *member })?;
                agent.close();
                Ok(())
            }
            Action::Members(permit) => self.change_members(permit).await,
            Action::Care(step) => self.attend(step).await,
            Action::Rescue { etcd, member } => self.rescue(*etcd, *member).await,
            Action::Recovery(step) => match step {
                RecoveryStep::Affirm { lost, member, snapshot } => self.affirm(*lost, *member, *snapshot).await,
                RecoveryStep::Record { etcd, member, begun } => self.record_recovery(*etcd, *member, begun).await,
                RecoveryStep::Refute { .. } => self.refute().await,
                RecoveryStep::Lift { generation } => self.lift(*generation).await,
                RecoveryStep::Replaced { cluster, by } => self.node.set_replaced(*cluster, *by),
                RecoveryStep::Restore { .. } | RecoveryStep::PutBack { .. } => Ok(()),
            },
            Action::Unit(_) | Action::Render { .. } | Action::NoteFormers { .. } => Ok(()),
            Action::Measure | Action::ArchiveData { .. } => Ok(()),
        }
    }

    /// Listens at this master's address, which may not be there yet on first boot: it tries until the deadline.
    async fn listen(&self, agent: &mut impl Listener) -> Result<(), EtcdError> {
        let mut said = String::new();
        loop {
            match agent.listen(self.desired).await {
                Err(EtcdError::Listen { address, source }) if Instant::now() + PAUSE < self.patience.until => {
                    self.pause(format!("the address {address} ({source})"), &mut said).await?;
                }
                done => return done,
            }
        }
    }
}
