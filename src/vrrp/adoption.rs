//! The clients of a former holder that its successor has promised to reset.
//!
//! A new holder's client list names the clients whose turn in the [`super::pace`] has not come. The former holder ends
//! those connections without a reset. It resets all others, so a successor that sends no such list strands no client.
//! The successor sends that list only once it has [`Evidence`] that its tickles work.

use super::client_list::{Client, MOST};
use super::fence::{Chain, Fate, Field, Hook, Rule, Set, Test};
use super::time::Time;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

/// The time for which a former holder with many clients waits for that list, after its successor has settled.
/// The threads that pass the list have no real-time priority, and a busy host can delay them for much of it.
pub const WAIT: Duration = Duration::from_millis(300);

/// The time between two looks at the [`Evidence`].
const LOOK_EVERY: Duration = Duration::from_millis(5);

/// The time after which the first tickles count as lost, as when they leave before the VIP takes answers.
const LOST_AFTER: Duration = Duration::from_millis(100);

/// The proof that tickles reset clients: this host's kernel sends resets. A firewall on either side can prevent that.
#[derive(Debug, Clone, Copy)]
pub struct Evidence {
    /// The kernel's count of sent resets that is enough, if it can be read.
    enough: Option<u64>,
    began: Time,
    /// The size of a second sample, until it is taken.
    spare: Option<usize>,
}

impl Evidence {
    /// Starts counting before the first tickles go to so many `clients`. Some of those have left since they were listed.
    pub fn expect(clients: usize, resets_sent: Option<u64>, now: Time) -> Self {
        Self { enough: resets_sent.map(|sent| sent + clients as u64 / 2), began: now, spare: Some(clients) }
    }

    /// Returns whether enough resets were sent.
    pub fn is_in(self, resets_sent: Option<u64>) -> bool {
        self.enough.zip(resets_sent).is_some_and(|(enough, sent)| sent >= enough)
    }

    /// Returns, once, how many further clients to tickle if the first ones seem lost. Those ignore another tickle for
    /// longer than the former holder waits.
    pub fn second_sample(&mut self, now: Time) -> Option<usize> {
        self.spare.take_if(|_| now.since(self.began) >= LOST_AFTER)
    }

    /// Returns when to look again, while the former holder still waits.
    pub fn next_look(self, now: Time) -> Option<Time> {
        (now.since(self.began) < WAIT).then(|| now.after(LOOK_EVERY))
    }
}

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tickles_are_proven_by_resets_for_half_of_the_clients() {
        for (before, after, expected) in [
            (Some(100), Some(110), true),
            (Some(100), Some(109), false),
            (None, Some(110), false),
            (Some(100), None, false),
        ] {
            assert_eq!(
                Evidence::expect(20, before, Time::from_nanos(0)).is_in(after),
                expected,
                "{before:?} to {after:?}"
            );
        }
    }
}
