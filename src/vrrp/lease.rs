//! The thread that keeps the fence: loads it, extends the kernel lease, and looks whether what it loaded is still
//! there.
//!
//! Frames renew and end the lease ([`super::renewal`]), and the sets are read back each time. Only if the frames had no
//! effect does a transaction follow. That may wait for a service proxy's long one, so this is a thread of its own: an
//! address that falls silent meanwhile is safe, unlike a late advertisement.
//!
//! The claimed fence is the fence that is there: `nft flush ruleset`, a firewall's reload, a link made anew, an
//! administrator's mistake are found by the next extension or the next look, whichever comes first, and mended at once.

use super::config::Fence;
use super::fact::{EventQueue, Fact};
use super::fence::{self, Family, Ground, Hook, LOOPBACK, TABLE, keys};
use super::netlink::NetlinkError;
use super::nft::{self, Nft, Seen, Spans};
use super::renewal::{self, Order};
use super::reporter::{Note, Notes, Pulse};
use super::socket::{self, FrameSocket};
use super::time::Time;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::{Receiver, RecvTimeoutError};
use std::time::Duration;

/// The time that a damaged fence stays so at most where no extension meets the damage.
const LOOK_EVERY: Duration = Duration::from_secs(1);
/// The rest after a look, in times that it took. Each reads every set, links can change without end, and the lease of
/// all addresses hangs on this thread.
const REST: u32 = 9;
/// The kernel's longest tick. Older kernels round a shorter timeout down to zero, which means for ever.
const TICK: Duration = Duration::from_millis(10);
/// The number of renewals by transaction between two warnings. A few are normal after a stall or a reload.
const WARN_EVERY: u32 = 100;
const FAMILIES: [Family; 3] = [Family::Arp, Family::Inet, Family::Netdev];

/// A claim of the loop.
#[derive(Debug, Clone)]
pub enum Claim {
    /// This is to be fenced from now on, and nothing else.
    Fence(Ground),
    /// An advertisement was sent: these may be answered for until then.
    Hold {
        /// The addresses.
        addresses: Arc<[IpAddr]>,
        /// Until when.
        until: Time,
    },
    /// These are not ours any more.
    Drop {
        /// The addresses.
        addresses: Arc<[IpAddr]>,
        /// Set when nothing comes in for them any more.
        ended: Arc<AtomicBool>,
    },
    /// A link changed: see whether its chains did.
    Look,
}

/// The result of a look.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Kept {
    /// All is there.
    Whole,
    /// Something was not, and is again.
    Restored(String),
}

/// The fence as it should be, and the way to the kernel.
#[derive(Debug)]
pub struct Lease {
    nft: Nft,
    loopback: Option<FrameSocket>,
    /// The renewals that needed a transaction since the last warning.
    transactions: u32,
    ground: Ground,
    /// The links that had chains at the last loading.
    links: BTreeSet<String>,
    /// The tables that were loaded; only those can be extended.
    loaded: Vec<Family>,
    /// The fence as it stood right after loading; nothing when it did not stand as it should.
    measure: Option<Seen>,
    /// The addresses that may be answered for, each with its end.
    held: BTreeMap<IpAddr, Time>,
    /// True when the kernel has refused netdev's egress hook.
    lacks_egress: bool,
    /// True when the kernel has refused the rules of [`super::admission`].
    lacks_limit: bool,
}

impl Lease {
    /// Opens a socket to the kernel's nftables.
    ///
    /// # Errors
    /// When there is none.
    pub fn open(ground: Ground) -> Result<Self, NetlinkError> {
        let nft = Nft::open()?;
        let (links, loaded, measure, held) = (BTreeSet::new(), Vec::new(), None, BTreeMap::new());
        Ok(Self {
            nft,
            loopback: None,
            transactions: 0,
            ground,
            links,
            loaded,
            measure,
            held,
            lacks_egress: false,
            lacks_limit: false,
        })
    }

    /// Loads the fence, in the place of whatever is there; what is held stays held.
    ///
    /// # Errors
    /// Why it is not in force as a whole, for the state document. What could be loaded is.
    pub fn establish(&mut self, now: Time) -> Result<(), String> {
        let exists = |link: &str| nix::net::if_::if_nametoindex(link).is_ok();
        self.links = self.ground.links.iter().filter(|link| exists(link)).cloned().collect();
        let mut ground = self.ground.clone();
        if self.lacks_limit {
            ground.servers.clear();
        }
        let mut tables = fence::tables(&ground, |link| self.links.contains(link));
        for table in tables.iter_mut().filter(|_| self.lacks_egress) {
            table.chains.retain(|chain| !matches!(chain.hook, Hook::Egress(_)));
        }
        let spans = self.spans(now);
        (self.loaded, self.measure) = (Vec::new(), None);
        let mut result = Ok(());
        // A link that vanished in this moment costs its own chains and not what guards every link.
        let [.., links] = &tables;
        let everywhere = &tables[..tables.len() - 1];
        for layer in [everywhere, std::slice::from_ref(links)] {
            match self.nft.replace(layer, &spans) {
                Ok(()) => self.loaded.extend(layer.iter().map(|table| table.family)),
                Err(error) if error.is(libc::EOPNOTSUPP) && !self.loaded.is_empty() && !self.lacks_egress => {
                    self.lacks_egress = true;
                    return self.establish(now);
                }
                // The kernel's answer to an expression whose module it lacks.
                Err(error) if error.is(libc::ENOENT) && self.loaded.is_empty() && !ground.servers.is_empty() => {
                    self.lacks_limit = true;
                    return self.establish(now);
                }
                Err(error) => result = result.and(Err(problem(&error))),
            }
        }
        result?;
        let seen = self.nft.look(TABLE, &FAMILIES).map_err(|error| problem(&error))?;
        nft::expected(&tables, &seen)?;
        self.measure = Some(seen);
        Ok(())
    }

    /// Returns what the kernel lacks for the whole fence, although the lease works.
    pub fn shortfall(&self) -> Option<String> {
        self.lacks_egress.then(|| "this kernel's nftables has no egress hook".to_owned())
    }

    /// Looks whether the fence stands as it was loaded, and loads it again if not.
    ///
    /// # Errors
    /// As [`Lease::establish`].
    pub fn keep(&mut self, now: Time) -> Result<Kept, String> {
        let Some(measure) = &self.measure else { return self.establish(now).map(|()| Kept::Whole) };
        let exists = |link: &&String| nix::net::if_::if_nametoindex(link.as_str()).is_ok();
        if self.ground.links.iter().filter(exists).ne(&self.links) {
            // A link came or went, as links do.
            return self.establish(now).map(|()| Kept::Whole);
        }
        let held: BTreeSet<IpAddr> = self.held.keys().copied().flat_map(keys).collect();
        match self.nft.look(TABLE, &FAMILIES) {
            Ok(seen) => match seen.difference(measure, &held) {
                None => Ok(Kept::Whole),
                Some(difference) => self.establish(now).map(|()| Kept::Restored(difference)),
            },
            // Unknown is not gone: the rules changed while we read them. The next look shows more.
            Err(error) if error.is(libc::EINTR) => Ok(Kept::Whole),
            Err(error) => Err(problem(&error)),
        }
    }

    /// Renews the lease of addresses. One lost frame leaves over half of it, and needs no transaction.
    fn extend(&mut self, addresses: &[IpAddr]) -> Result<(), NetlinkError> {
        let clock = || socket::now().map_err(NetlinkError::Talk);
        let mut spans = Spans::new();
        for address in addresses {
            let Some(span) = self.span(address, clock()?) else { continue };
            if let Some(order) = Order::within(&self.ground.orders, span) {
                self.send(order, *address);
            }
            spans.extend(keys(*address).map(|key| (key, span)));
        }
        if self.is_in_force(&spans) {
            return Ok(());
        }
        self.transactions += 1;
        self.nft.hold(&self.loaded, &self.spans(clock()?))
    }

    /// Sends an order. Its caller reads the sets back, which also shows a frame that could not be sent.
    fn send(&mut self, order: Order, address: IpAddr) {
        self.loopback = self.loopback.take().or_else(|| FrameSocket::open(LOOPBACK).ok());
        let Some(socket) = self.loopback.as_ref().filter(|socket| socket.mark(order.mark()).is_ok()) else { return };
        for frame in keys(address).flat_map(renewal::frames) {
            let _ = socket.send(&frame);
        }
    }

    /// Returns whether every table holds each key for at least half of its span, and not beyond it.
    fn is_in_force(&mut self, spans: &Spans) -> bool {
        let sets = self.loaded.iter().flat_map(|family| family.keys().iter().map(move |keys| (*family, *keys)));
        sets.filter(|(_, keys)| spans.keys().any(|key| keys.has(key))).all(|(family, keys)| {
            let Ok(held) = self.nft.held(family, keys) else { return false };
            spans.iter().filter(|(key, _)| keys.has(key)).all(|(key, span)| match held.get(key) {
                Some(left) => !span.is_zero() && (*span / 2..=*span + TICK).contains(left),
                None => span.is_zero(),
            })
        })
    }

    /// Ends the lease of addresses at once.
    ///
    /// # Errors
    /// When a table is gone.
    fn release(&mut self, addresses: &[IpAddr]) -> Result<(), NetlinkError> {
        self.held.retain(|address, _| !addresses.contains(address));
        let fenced: Vec<IpAddr> =
            addresses.iter().copied().filter(|address| self.ground.addresses.contains(address)).collect();
        fenced.iter().for_each(|address| self.send(Order::End, *address));
        if self.is_in_force(&fenced.iter().copied().flat_map(keys).map(|key| (key, Duration::ZERO)).collect()) {
            return Ok(());
        }
        self.nft.release(&self.loaded, &fenced)
    }

    /// Returns what is held, for how long from now. A claim that waited longer than it was worth is no claim.
    fn spans(&self, now: Time) -> Spans {
        self.held.keys().filter_map(|address| Some((*address, self.span(address, now)?))).collect()
    }

    fn span(&self, address: &IpAddr, now: Time) -> Option<Duration> {
        self.held.get(address).filter(|until| **until >= now.after(TICK)).map(|until| until.since(now))
    }
}

/// Ends the lease of addresses in a dead daemon's place: nothing comes in for them any more.
///
/// # Errors
/// When the fence is not there as a whole.
pub fn end(addresses: &[IpAddr]) -> Result<(), NetlinkError> {
    Nft::open()?.release(&FAMILIES, addresses)
}

/// Takes the fence away, for the unit's last step.
///
/// # Errors
/// When the kernel refuses.
pub fn remove() -> Result<(), NetlinkError> {
    Nft::open()?.remove(TABLE, &FAMILIES)
}

/// Serves claims until their sender is gone. What piled up while the kernel was busy is served together.
pub fn run(
    mut lease: Lease,
    claims: &Receiver<Claim>,
    event_queue: &EventQueue,
    notes: &Notes,
    pulse: &Pulse,
    mut known: (Fence, Option<String>),
) {
    if lease.lacks_limit {
        let warning = "new connections are not limited after a takeover, which can overload a large cluster's API \
                       server; install the kernel modules nft_limit and nft_reject_inet, and reboot";
        notes.tell(Note::Warning(warning.to_owned()));
    }
    let Ok(mut rested) = socket::now() else { return };
    let mut look_at = rested.after(LOOK_EVERY);
    loop {
        let Ok(now) = socket::now() else { return };
        let wait = if look_at > now { look_at.since(now) } else { Duration::ZERO };
        let first = match claims.recv_timeout(wait) {
            Ok(claim) => Some(claim),
            Err(RecvTimeoutError::Timeout) => None,
            Err(RecvTimeoutError::Disconnected) => return,
        };
        let Ok(now) = socket::now() else { return };
        let (mut hold, mut ground, mut result) = (Vec::new(), None, Ok(()));
        let mut dropped = Vec::new();
        for claim in first.into_iter().chain(claims.try_iter()) {
            match claim {
                Claim::Fence(wanted) => ground = Some(wanted),
                Claim::Hold { addresses, until } => {
                    lease.held.extend(addresses.iter().map(|address| (*address, until)));
                    hold.extend_from_slice(&addresses);
                }
                Claim::Drop { addresses, ended } => {
                    result = result.and(lease.release(&addresses));
                    dropped.push(ended);
                }
                Claim::Look => look_at = look_at.min(rested),
            }
        }
        if result.is_ok() {
            dropped.drain(..).for_each(|ended| ended.store(true, Ordering::Release));
        }
        let other = ground.filter(|ground| *ground != lease.ground);
        let other_ground = other.is_some();
        if let Some(ground) = other {
            lease.ground = ground;
        } else if !hold.is_empty() && !lease.loaded.is_empty() {
            result = result.and(lease.extend(&hold));
            if lease.transactions >= WARN_EVERY {
                lease.transactions = 0;
                let warning = "frames on 'lo' do not renew the VIP's lease, so nftables transactions do, which can stall \
                               kube-proxy; check that 'lo' is up, unfiltered and has the VIP's address family";
                notes.tell(Note::Warning(warning.to_owned()));
            }
            pulse.lease_extended.fetch_add(u64::from(result.is_ok()), Ordering::Relaxed);
        }
        let kept = if other_ground {
            lease.establish(now).map(|()| Kept::Whole)
        } else if let Err(error) = result {
            lease.establish(now).map(|()| Kept::Restored(problem(&error)))
        } else if look_at <= now {
            lease.keep(now)
        } else {
            continue;
        };
        let Ok(done) = socket::now() else { return };
        rested = done.after(done.since(now) * REST);
        look_at = rested.max(now.after(LOOK_EVERY));
        // A fence that was loaded anew holds only what is held.
        if kept.is_ok() {
            dropped.drain(..).for_each(|ended| ended.store(true, Ordering::Release));
        }
        // A moment longer than the kernel keeps them, whose clock ticks: what it still shows then is not ours.
        lease.held.retain(|_, until| until.after(LOOK_EVERY) > now);
        let (fence, problem) = match kept {
            Ok(Kept::Whole) => (Fence::Lease, lease.shortfall()),
            Ok(Kept::Restored(why)) => {
                notes.tell(Note::FenceRestored(why));
                (Fence::Lease, lease.shortfall())
            }
            Err(problem) => (Fence::LifetimeOnly, Some(problem)),
        };
        let found = (fence, problem);
        if found != known {
            known = found;
            let (fence, problem) = known.clone();
            event_queue.tell(Fact::Fence { fence, problem });
        }
    }
}

/// Returns an error in words for the state document.
pub fn problem(error: &NetlinkError) -> String {
    let cause = std::error::Error::source(error).map(|cause| format!(": {cause}")).unwrap_or_default();
    if error.is(libc::ENOENT) {
        return format!("a table '{TABLE}' or a set in it is gone");
    }
    format!("{error}{cause}")
}
