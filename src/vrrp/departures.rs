//! Addresses that were let go while clients are connected to them: kept on their link until the connections are reset.
//! *When* that is stands in [`super::departure`].

use super::departure::{Departure, Gate, Next};
use super::inet_diag::Diag;
use super::netlink::NetlinkError;
use super::time::Time;
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The clients of addresses of this host, as far as the kernel shows them and ends their connections.
#[derive(Debug)]
pub struct Clients(Option<Diag>);

impl Clients {
    /// Returns the way to them; where there is none, the reason, and then none is seen and none reset.
    pub fn open() -> (Self, Option<NetlinkError>) {
        match Diag::open().and_then(|mut diag| diag.check().map(|()| diag)) {
            Ok(diag) => (Self(Some(diag)), None),
            Err(error) => (Self(None), Some(error)),
        }
    }

    /// Returns how many there are at `addresses`, if that can be seen.
    pub fn count(&mut self, addresses: &BTreeSet<IpAddr>) -> Option<usize> {
        self.0.as_mut()?.at(addresses).ok().map(|clients| clients.len())
    }

    /// Resets the clients of `addresses`, has these taken off by `remove`, and resets those that came in between: a
    /// program on this host meets no fence. Returns how many were reset, and what went wrong.
    pub fn part(&mut self, addresses: &BTreeSet<IpAddr>, remove: impl FnOnce()) -> (usize, Option<NetlinkError>) {
        let (first, error) = self.reset(addresses);
        remove();
        let (second, again) = self.reset(addresses);
        (first + second, error.or(again))
    }

    fn reset(&mut self, addresses: &BTreeSet<IpAddr>) -> (usize, Option<NetlinkError>) {
        let Some(diag) = self.0.as_mut() else { return (0, None) };
        let reset = diag.at(addresses).and_then(|connections| diag.reset(&connections));
        reset.map_or_else(|error| (0, Some(error)), |count| (count, None))
    }
}

/// One that waits.
#[derive(Debug)]
pub struct Waiting<Whose> {
    /// The owner, which the caller needs to take the addresses off.
    pub whose: Whose,
    /// The link.
    pub index: u32,
    /// The addresses.
    pub addresses: BTreeSet<IpAddr>,
    /// The number of their clients, if that could be seen.
    pub clients: Option<usize>,
    /// The time.
    pub departure: Departure,
    /// Set when the lease has ended; nothing where no lease guards them.
    pub ended: Option<Arc<AtomicBool>>,
}

impl<Whose> Waiting<Whose> {
    fn next(&self, now: Time) -> Next {
        let gate = match &self.ended {
            None => Gate::Open,
            Some(ended) if ended.load(Ordering::Acquire) => Gate::Shut,
            Some(_) => Gate::Closing,
        };
        self.departure.next(self.clients, gate, now)
    }
}

/// All that wait, each with the time when it is looked at next.
#[derive(Debug)]
pub struct Departures<Whose>(Vec<(Time, Waiting<Whose>)>);

impl<Whose> Default for Departures<Whose> {
    fn default() -> Self {
        Self(Vec::new())
    }
}

impl<Whose> Departures<Whose> {
    /// Addresses are let go now.
    pub fn add(&mut self, waiting: Waiting<Whose>, now: Time) {
        self.0.push((now, waiting));
    }

    /// Addresses are wanted again before they went: their clients stay.
    pub fn stay(&mut self, index: u32, addresses: &[IpAddr]) {
        for (_, waiting) in self.0.iter_mut().filter(|(_, waiting)| waiting.index == index) {
            waiting.addresses.retain(|address| !addresses.contains(address));
        }
        self.0.retain(|(_, waiting)| !waiting.addresses.is_empty());
    }

    /// Returns when [`Departures::due`] is to be asked next, if anything waits.
    pub fn next(&self) -> Option<Time> {
        self.0.iter().map(|(at, _)| *at).min()
    }

    /// Returns those whose time has come.
    pub fn due(&mut self, now: Time) -> Vec<Waiting<Whose>> {
        let mut due = Vec::new();
        for (_, waiting) in std::mem::take(&mut self.0) {
            match waiting.next(now) {
                Next::Leave => due.push(waiting),
                Next::Wait(at) => self.0.push((at, waiting)),
            }
        }
        due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(ms: u64) -> Time {
        Time::from_nanos(ms * 1_000_000)
    }

    fn waiting(index: u32, addresses: &[&str], clients: Option<usize>, ended: &Arc<AtomicBool>) -> Waiting<u32> {
        Waiting {
            whose: index,
            index,
            addresses: addresses.iter().map(|text| text.parse().unwrap()).collect(),
            clients,
            departure: Departure { settled: at(30), expired: at(300) },
            ended: Some(Arc::clone(ended)),
        }
    }

    #[test]
    fn an_address_goes_at_once_unless_it_has_clients() {
        let (ended, mut departures) = (Arc::default(), Departures::default());
        departures.add(waiting(1, &["10.7.0.100"], Some(0), &ended), at(0));
        departures.add(waiting(2, &["10.7.0.101"], Some(1), &ended), at(0));
        departures.add(waiting(3, &["10.7.0.102"], None, &ended), at(0));
        let whose = |due: Vec<Waiting<u32>>| due.iter().map(|one| one.whose).collect::<Vec<_>>();
        assert_eq!(whose(departures.due(at(0))), [1, 3]);
        assert_eq!(departures.next(), Some(at(30)));
        assert_eq!(whose(departures.due(at(30))), [0; 0], "the lease has not ended");
        assert_eq!(departures.next(), Some(at(300)));
        ended.store(true, Ordering::Release);
        assert_eq!(whose(departures.due(at(31))), [2]);
        assert_eq!(departures.next(), None);
    }

    #[test]
    fn an_address_that_is_wanted_again_before_it_went_keeps_its_clients() {
        let (ended, mut departures) = (Arc::default(), Departures::default());
        departures.add(waiting(1, &["10.7.0.100", "fd00::100"], Some(1), &ended), at(0));
        departures.stay(2, &["10.7.0.100".parse().unwrap()]);
        departures.stay(1, &["10.7.0.100".parse().unwrap()]);
        let due = departures.due(at(300));
        assert_eq!(due[0].addresses, ["fd00::100".parse().unwrap()].into());
        departures.add(waiting(1, &["10.7.0.100"], Some(1), &ended), at(0));
        departures.stay(1, &["10.7.0.100".parse().unwrap()]);
        assert_eq!(departures.next(), None);
    }

    #[test]
    fn where_the_kernel_ends_no_connections_the_address_goes_all_the_same() {
        let (mut clients, mut gone) = (Clients(None), false);
        let vips = ["10.7.0.100".parse().unwrap()].into();
        assert_eq!(clients.count(&vips), None);
        assert!(matches!(clients.part(&vips, || gone = true), (0, None)));
        assert!(gone);
    }
}
