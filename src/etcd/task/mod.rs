//! [`Task`] holds what the driver of one step needs: the desired state, the network, the host and a deadline.
//!
//! `driver`, `upkeep` and `recovery` add their own methods to it.
//!
//! It may use the folders `client`, `cluster` and `marker`.

pub mod node;
pub mod patience;

use super::client::network::Network;
use super::client::{ClientError, Endpoint};
use super::{Desired, EtcdError};
use node::Node;
use patience::Deadline;
use quorate_base::paths::Paths;
use std::time::Duration;
use tokio::time::Instant;

/// Between two attempts at something that only time can change.
pub(super) const PAUSE: Duration = Duration::from_millis(500);

/// One step to be carried out, and for how long it may go on.
#[derive(Debug, Clone, Copy)]
pub struct Task<'a> {
    /// This master.
    pub desired: &'a Desired,
    /// Its files, for the steps that the simulator leaves out.
    pub paths: &'a Paths,
    /// Its marker and clock.
    pub node: &'a dyn Node,
    /// Its way to the other masters.
    pub network: &'a dyn Network,
    /// The step, in words.
    pub what: &'a str,
    /// Until when, and who hears of it.
    pub patience: Deadline<'a>,
}

impl Task<'_> {
    /// Says what is awaited if that is news, and waits a little.
    pub(super) async fn pause(&self, whom: String, said: &mut String) -> Result<(), EtcdError> {
        if Instant::now() + PAUSE >= self.patience.until {
            return Err(EtcdError::Waiting { what: self.what.to_owned(), whom });
        }
        if *said != whom {
            (self.patience.progress)(&format!("{}: waiting for {whom}", self.what));
            *said = whom;
        }
        self.node.idle(PAUSE).await;
        Ok(())
    }

    /// Repeats `call` at this master's own member until it succeeds or the deadline is near.
    pub(super) async fn retry<T>(
        &self,
        call: impl AsyncFn(&Endpoint) -> Result<T, ClientError>,
    ) -> Result<T, EtcdError> {
        let (Desired { me, address, .. }, mut said) = (self.desired, String::new());
        loop {
            match async { call(&Endpoint::open(me, *address, self.network).await?).await }.await {
                Ok(done) => return Ok(done),
                Err(error) => self.pause(error.to_string(), &mut said).await?,
            }
        }
    }

    pub(super) fn refused(&self, why: String) -> EtcdError {
        EtcdError::Refused { what: self.what.to_owned(), why }
    }
}
