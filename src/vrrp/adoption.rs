//! The clients of a former holder that its successor has promised to reset.
//!
//! A new holder's client list names the clients whose turn in the [`super::pace`] has not come. The former holder ends
//! those connections without a reset. It resets all others, so a successor that sends no such list strands no client.

use super::client_list::{Client, MOST};
use super::fence::{Chain, Fate, Field, Hook, Rule, Set, Test};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The time for which a former holder with many clients waits for that list, after its successor has settled.
/// The threads that pass the list have no real-time priority, and a busy host can delay them for much of it.
pub const WAIT: Duration = Duration::from_millis(300);

/// Returns the chain that drops resets from an IPv6 VIP after its removal. Over IPv4, the kernel sends none.
pub fn chain() -> Chain {
    let late = vec![Test::In(Field::Ip6From, Set::Fenced), Test::Reset, Test::SourceGone];
    let rules =
        vec![Rule { tests: vec![Test::ToLoopback], fate: Fate::Accept }, Rule { tests: late, fate: Fate::Drop }];
    Chain { name: "adopted".to_owned(), hook: Hook::Output, rules }
}

/// The adopted clients, which the client thread passes to the address thread.
#[derive(Debug, Clone, Default)]
pub struct Adopted(Arc<Mutex<BTreeSet<Client>>>);

impl Adopted {
    /// Adds clients from the successor's list.
    pub fn add(&self, clients: &[Client]) {
        let mut all = self.lock();
        let room = MOST.saturating_sub(all.len());
        all.extend(clients.iter().take(room));
    }

    /// Removes and returns the clients of some VIPs.
    pub fn take(&self, is_wanted: impl Fn(&IpAddr) -> bool) -> BTreeSet<Client> {
        let mut all = self.lock();
        let (taken, rest) = all.iter().partition(|client| is_wanted(&client.vip));
        *all = rest;
        taken
    }

    fn lock(&self) -> MutexGuard<'_, BTreeSet<Client>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
