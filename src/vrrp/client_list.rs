//! The clients that are connected to the Active, as it tells the other masters about once a second, so that the next
//! one can reach them should it vanish without a word.
//!
//! ```text
//! octets 0-3  "QVC1"
//!        4    virtual router id
//!        5    family of every address here: 4 or 6
//!        6-7  port of the service, most significant octet first, as all ports here
//!        8-   the virtual address, 4 or 16 octets
//!             then each client: address, 4 or 16 octets, and port, 2 octets
//! ```
//!
//! Each datagram is complete, so a lost one affects only its own clients. The most urgent clients are sent
//! last. A list has to pass what an advertisement has to pass (R1, R17), so whoever can forge one can forge an
//! advertisement. What fails a check changes nothing.

use quorate_base::ident::Vrid;
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv6Addr};
use std::sync::Arc;
use std::time::Duration;

use super::time::Time;

/// UDP port of the lists, beside those of etcd (2379, 2380) and of quorate (2381, 2382).
pub const PORT: u16 = 2383;
/// Longest datagram, in octets: fits every link without fragments.
pub const LONGEST: usize = 1200;
/// Clients of one virtual router that are sent to peers and remembered: about three for each of 5,000 nodes. Others
/// find out by themselves.
pub const MOST: usize = 16_384;

const MAGIC: [u8; 4] = *b"QVC1";
const HEADER: usize = 8;

/// One client that is connected at a virtual address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Client {
    /// The virtual address.
    pub vip: IpAddr,
    /// The port there.
    pub service: u16,
    /// Its own address.
    pub address: IpAddr,
    /// Its own port.
    pub port: u16,
}

/// The reason why a datagram is no list for a router.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Flaw {
    /// Too short, too long, or not a whole number of clients; one without clients says nothing either.
    Length,
    /// Another protocol, or a version of this one that is not known.
    Magic,
    /// Virtual router id 0.
    Vrid,
    /// Neither 4 nor 6.
    Family,
    /// It was forwarded by more routers than the peers are behind (R1).
    Ttl,
    /// Not from a listed peer (R17).
    Source,
    /// Its address is none of the router's.
    Vip,
}

/// The terms on which a router accepts an advertisement.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Terms {
    /// Its addresses.
    pub vips: Arc<[IpAddr]>,
    /// Lowest TTL of a datagram.
    pub ttl_min: u8,
    /// The only senders; any on the link where there are none, as with advertisements.
    pub peers: Option<Arc<[IpAddr]>>,
    /// For how long a client counts that is not heard of again.
    pub keep: Duration,
}

/// Returns the datagrams that tell of these clients of a virtual router.
pub fn datagrams(vrid: Vrid, clients: &[Client]) -> Vec<Vec<u8>> {
    let mut services: BTreeMap<(IpAddr, u16), Vec<&Client>> = BTreeMap::new();
    for client in clients.iter().take(MOST) {
        services.entry((client.vip, client.service)).or_default().push(client);
    }
    let mut datagrams = Vec::new();
    for ((vip, service), clients) in services {
        let (family, width) = if vip.is_ipv4() { (4, 4) } else { (6, 16) };
        for some in clients.chunks((LONGEST - HEADER - width) / (width + 2)) {
            let mut octets = Vec::with_capacity(LONGEST);
            octets.extend(MAGIC);
            octets.extend([vrid.octet(), family]);
            octets.extend(service.to_be_bytes());
            put(&mut octets, vip);
            for client in some {
                put(&mut octets, client.address);
                octets.extend(client.port.to_be_bytes());
            }
            datagrams.push(octets);
        }
    }
    datagrams
}

/// Returns whose router a datagram is about and which clients it tells of.
///
/// # Errors
/// What is wrong with its form.
pub fn read(datagram: &[u8]) -> Result<(Vrid, Vec<Client>), Flaw> {
    let (header, rest) = datagram.split_at_checked(HEADER).ok_or(Flaw::Length)?;
    if header[..4] != MAGIC {
        return Err(Flaw::Magic);
    }
    let vrid = Vrid::try_from(header[4]).map_err(|_| Flaw::Vrid)?;
    let width = match header[5] {
        4 => 4,
        6 => 16,
        _ => return Err(Flaw::Family),
    };
    let service = u16::from_be_bytes([header[6], header[7]]);
    let (vip, rest) = rest.split_at_checked(width).ok_or(Flaw::Length)?;
    if datagram.len() > LONGEST || rest.is_empty() || rest.len() % (width + 2) != 0 {
        return Err(Flaw::Length);
    }
    let vip = address(vip).ok_or(Flaw::Length)?;
    let clients = rest.chunks_exact(width + 2).filter_map(|one| {
        let (own, port) = one.split_at(width);
        Some(Client { vip, service, address: address(own)?, port: u16::from_be_bytes([port[0], port[1]]) })
    });
    Ok((vrid, clients.collect()))
}

impl Terms {
    /// Returns the clients of a list that count, out of a datagram from `source` that arrived with `ttl`.
    ///
    /// # Errors
    /// What it fails.
    pub fn accept(&self, source: IpAddr, ttl: u8, clients: Vec<Client>) -> Result<Vec<Client>, Flaw> {
        if ttl < self.ttl_min {
            return Err(Flaw::Ttl);
        }
        if self.peers.as_ref().is_some_and(|peers| !peers.contains(&source)) {
            return Err(Flaw::Source);
        }
        if clients.iter().any(|client| !self.vips.contains(&client.vip)) {
            return Err(Flaw::Vip);
        }
        Ok(clients.into_iter().filter(|client| self.is_client(client)).collect())
    }

    /// Returns whether that can be a client of this router on another host. A program of the Active itself is connected
    /// from the virtual address.
    pub fn is_client(&self, client: &Client) -> bool {
        let Client { vip, service, address, port } = client;
        let single = match address {
            IpAddr::V4(address) => !address.is_broadcast() && !address.is_unspecified(),
            // One of IPv4 would leave in another family than it came in.
            IpAddr::V6(address) => !address.is_unspecified() && address.to_ipv4_mapped().is_none(),
        };
        single
            && !address.is_multicast()
            && !address.is_loopback()
            && address.is_ipv4() == vip.is_ipv4()
            && self.vips.contains(vip)
            && !self.vips.contains(address)
            && *service != 0
            && *port != 0
    }
}

/// The clients of one router's Active, as far as it was heard of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClientTable {
    /// The time when each was heard of last, and the value of `entries` then.
    clients: BTreeMap<Client, (Time, u64)>,
    /// The number of list entries so far.
    entries: u64,
    cleared: Time,
}

impl ClientTable {
    /// The Active has these now. Beyond [`MOST`] none is taken until others are old.
    pub fn hear(&mut self, clients: Vec<Client>, keep: Duration, now: Time) {
        /// Between two looks for old ones: a flood of lists is no reason to look more often.
        const LOOK: Duration = Duration::from_secs(1);
        if now.since(self.cleared) >= LOOK {
            self.cleared = now;
            self.clients.retain(|_, (heard, _)| now.since(*heard) <= keep);
        }
        for client in clients {
            if self.clients.len() < MOST || self.clients.contains_key(&client) {
                self.entries += 1;
                self.clients.insert(client, (now, self.entries));
            }
        }
    }

    /// Removes all clients, and returns those that count now, the last heard first.
    pub fn take(&mut self, keep: Duration, now: Time) -> Vec<Client> {
        let mut clients: Vec<_> = std::mem::take(&mut self.clients).into_iter().collect();
        clients.sort_by_key(|(_, (_, entry))| std::cmp::Reverse(*entry));
        clients.into_iter().filter(|(_, (heard, _))| now.since(*heard) <= keep).map(|(client, _)| client).collect()
    }

    /// Returns how many are remembered.
    pub fn len(&self) -> usize {
        self.clients.len()
    }

    /// Returns whether none is.
    pub fn is_empty(&self) -> bool {
        self.clients.is_empty()
    }
}

fn put(octets: &mut Vec<u8>, address: IpAddr) {
    match address {
        IpAddr::V4(address) => octets.extend(address.octets()),
        IpAddr::V6(address) => octets.extend(address.octets()),
    }
}

fn address(octets: &[u8]) -> Option<IpAddr> {
    let v4 = <[u8; 4]>::try_from(octets).map(IpAddr::from);
    v4.ok().or_else(|| <[u8; 16]>::try_from(octets).ok().map(|octets| Ipv6Addr::from(octets).into()))
}

#[cfg(test)]
mod tests;
