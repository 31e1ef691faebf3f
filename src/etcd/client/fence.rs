//! The fence: two committed alarms, under which no member applies a write (spec/etcd.md, "A return to a backup").
//!
//! CORRUPT refuses the writes. But etcd 3.5 forgets it until the next restart whenever the first NOSPACE alarm is raised
//! or the last one is cleared. A NOSPACE alarm of the fence's own, raised before it, prevents both.

use super::messages::{Alarm, AlarmAction};
use super::{ClientError, Endpoint};

impl Endpoint {
    /// Commits the fence with this [id](crate::cluster::alarm::fence_id).
    ///
    /// # Errors
    /// There is no quorum or no answer; it may be committed all the same.
    pub async fn raise_fence(&self, id: u64) -> Result<(), ClientError> {
        self.alarm(AlarmAction::Activate, id, Alarm::NoSpace).await?;
        self.alarm(AlarmAction::Activate, id, Alarm::Corrupt).await
    }

    /// Ends that fence.
    ///
    /// # Errors
    /// There is no quorum or no answer.
    pub async fn lift_fence(&self, id: u64) -> Result<(), ClientError> {
        self.alarm(AlarmAction::Deactivate, id, Alarm::NoSpace).await?;
        self.alarm(AlarmAction::Deactivate, id, Alarm::Corrupt).await
    }
}
