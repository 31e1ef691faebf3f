//! The frames on the loopback link that renew and end the kernel lease.
//!
//! Each nftables transaction makes every reader of the ruleset start over, so kube-proxy's `iptables-save` never ends
//! beside ten a second. A rule that changes a set when a packet passes needs no transaction. The frame's destination is
//! the set's key, and its mark selects the rule. Marks do not cross links or namespaces, and setting one is privileged.

use super::announce::{BROADCAST, ETHERTYPE_ARP, ETHERTYPE_IPV6};
use super::fence::Set;
use super::packet::{fold, sum};
use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

/// The high octet of the marks, VRRP's protocol number. The rest is the timeout in milliseconds.
const MARK: u32 = 112 << 24;
/// The mark of [`Order::Limit`], whose timeout only the rule has.
pub const LIMIT_MARK: u32 = MARK | 0xff_ffff;
const ETHERTYPE_IPV4: [u8; 2] = [0x08, 0x00];
/// The protocol number for "no next header" (RFC 8200 §4.7).
const NO_PAYLOAD: u8 = 59;

/// The effect of a frame on the lease of its key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Order {
    /// Ends it.
    End,
    /// Starts or renews it, for this many milliseconds.
    Hold(u32),
    /// Leaves it as it is, and starts the limit of [`super::admission`] for this many milliseconds.
    Limit(u32),
}

impl Order {
    /// Returns the orders that a lease of this length needs. A rule's timeout is fixed, and must not outlast the
    /// advertisement that it stands for, so a late renewal takes a shorter one.
    pub fn for_lease(lease: Duration) -> [Self; 3] {
        [lease * 63 / 64, lease * 3 / 4, lease / 2].map(Self::hold)
    }

    /// Returns the longest of `orders` that ends within `span`.
    pub fn within(orders: &BTreeSet<Self>, span: Duration) -> Option<Self> {
        orders.range(Self::Hold(0)..=Self::hold(span)).next_back().copied()
    }

    /// Returns the mark of its frames.
    pub fn mark(self) -> u32 {
        match self {
            Self::End => MARK,
            Self::Hold(timeout_ms) => MARK | timeout_ms,
            Self::Limit(_) => LIMIT_MARK,
        }
    }

    /// Returns the set that it changes, and the key's new timeout in milliseconds. Without one, it deletes the key.
    pub fn change(self) -> (Set, Option<u32>) {
        match self {
            Self::End => (Set::Held, None),
            Self::Hold(timeout_ms) => (Set::Held, Some(timeout_ms)),
            Self::Limit(timeout_ms) => (Set::Taken, Some(timeout_ms)),
        }
    }

    fn hold(span: Duration) -> Self {
        Self::Hold(u32::try_from(span.as_millis()).unwrap_or(u32::MAX))
    }
}

/// Returns the frames that bring `key` to every table. They have no source, payload or ARP operation, so the kernel
/// discards them if the fence is gone.
pub fn frames(key: IpAddr) -> Vec<Vec<u8>> {
    let frame = |ethertype: [u8; 2], packet: &[u8]| [&BROADCAST.0[..], &[0; 6], &ethertype, packet].concat();
    match key {
        IpAddr::V4(key) => {
            let mut ip = [&[0x45, 0, 0, 20, 0, 0, 0, 0, 1, NO_PAYLOAD][..], &[0; 6], &key.octets()].concat();
            let checksum = !fold(sum(&ip));
            ip[10..12].copy_from_slice(&checksum.to_be_bytes());
            let arp = [&[0, 1][..], &ETHERTYPE_IPV4, &[6, 4], &[0; 18], &key.octets()].concat();
            vec![frame(ETHERTYPE_IPV4, &ip), frame(ETHERTYPE_ARP, &arp)]
        }
        IpAddr::V6(key) => {
            vec![frame(ETHERTYPE_IPV6, &[&[0x60, 0, 0, 0, 0, 0, NO_PAYLOAD, 1][..], &[0; 16], &key.octets()].concat())]
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_renewal_never_outlasts_its_advertisement() {
        let orders = Order::for_lease(Duration::from_millis(275)).into_iter().chain([Order::End]).collect();
        for (left_us, timeout_ms) in [(274_900, Some(270)), (269_999, Some(206)), (137_000, Some(137)), (136_999, None)]
        {
            assert_eq!(Order::within(&orders, Duration::from_micros(left_us)), timeout_ms.map(Order::Hold));
        }
    }
}
