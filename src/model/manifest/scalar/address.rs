//! Addresses of hosts, links and networks.

use crate::yaml::read::{Scalar, number};
use quorate_base::ident::Mac;
use serde_json::{Value as Json, json};
use std::fmt;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

impl Scalar for IpAddr {
    const WHAT: &'static str = "an IP address";
    const EXAMPLE: &'static str = "10.20.0.11";

    fn from_text(text: &str) -> Result<Self, String> {
        if !text.contains('/') {
            let why = "it is four numbers from 0 to 255 with dots, without leading zeros, or IPv6";
            return text.parse().map_err(|_| why.to_owned());
        }
        // As 'ip address' and keepalived write it. The prefix length that counts is that of the link.
        let Cidr { address, prefix } = Cidr::from_text(text)?;
        let range = ipnet::IpNet::new(address, prefix).map_err(|error| error.to_string())?;
        if address == range.network() && prefix + 1 < range.max_prefix_len() {
            return Err("it names a whole network, not one address in it".to_owned());
        }
        Ok(address)
    }

    fn schema() -> Json {
        json!({ "type": "string", "anyOf": [{ "format": "ipv4" }, { "format": "ipv6" }, Cidr::schema()] })
    }
}

impl Scalar for Mac {
    const WHAT: &'static str = "a MAC address";
    const EXAMPLE: &'static str = "52:54:00:00:00:01";
    const NOTE: &'static str = ", in quotes";

    fn from_text(text: &str) -> Result<Self, String> {
        // Windows and BMCs write hyphens, switches write two or three groups, and labels have no separator.
        let groups: Vec<&str> = text.split(['.', '-', ':']).collect();
        let is_even = groups.iter().all(|group| group.len() % 2 == 0 && group.len() * groups.len() == 12);
        let text = match is_even {
            true => groups.concat().as_bytes().chunks(2).map(String::from_utf8_lossy).collect::<Vec<_>>().join(":"),
            false => text.replace('-', ":"),
        };
        let mac: Mac = text.parse().map_err(|_| "it is six pairs of hexadecimal digits with colons".to_owned())?;
        if mac.0[0] & 1 == 1 || mac.0 == [0; 6] {
            return Err("it is a multicast or all-zero address".to_owned());
        }
        Ok(mac)
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": "^(([0-9A-Fa-f]{2}[.:-]){5}[0-9A-Fa-f]{2}|([0-9A-Fa-f]{4}[.:-]){2}[0-9A-Fa-f]{4}|[0-9A-Fa-f]{6}[.:-]?[0-9A-Fa-f]{6})$" })
    }
}

/// A range of addresses.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Cidr {
    /// Its first address.
    pub address: IpAddr,
    /// The number of leading bits that all its addresses share.
    pub prefix: u8,
}

impl Cidr {
    /// Returns the address with its prefix length.
    pub fn net(&self) -> ipnet::IpNet {
        ipnet::IpNet::new(self.address, self.prefix).unwrap_or_else(|_| self.address.into())
    }

    /// Returns whether `address` lies in it.
    pub fn contains(&self, address: IpAddr) -> bool {
        self.net().contains(&address)
    }

    /// Returns the address behind the first one: that of the service `kubernetes`, where it is a range of services.
    pub fn first_host(&self) -> IpAddr {
        match self.net().network() {
            IpAddr::V4(first) => Ipv4Addr::from_bits(first.to_bits().wrapping_add(1)).into(),
            IpAddr::V6(first) => Ipv6Addr::from_bits(first.to_bits().wrapping_add(1)).into(),
        }
    }
}

impl fmt::Display for Cidr {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.address, self.prefix)
    }
}

impl Scalar for Cidr {
    const WHAT: &'static str = "an address range";
    const EXAMPLE: &'static str = "10.244.0.0/16";

    fn from_text(text: &str) -> Result<Self, String> {
        let why = || "it is an address, '/' and a prefix length".to_owned();
        let (address, prefix) = text.split_once('/').ok_or_else(|| match text.parse::<IpAddr>() {
            Ok(address) => format!("{}, such as {address}/{}", why(), if address.is_ipv4() { 24 } else { 64 }),
            Err(_) => why(),
        })?;
        let address: IpAddr = address.parse().map_err(|_| why())?;
        let prefix = number(prefix).and_then(|prefix| u8::try_from(prefix).ok()).ok_or_else(why)?;
        let most = if address.is_ipv4() { 32 } else { 128 };
        if prefix > most { Err(format!("its prefix length is at most {most}")) } else { Ok(Cidr { address, prefix }) }
    }

    fn schema() -> Json {
        let v4 = format!("{IPV4}/(3[0-2]|[12]?[0-9])");
        let v6 = format!("{IPV6}/(12[0-8]|1[01][0-9]|[1-9]?[0-9])");
        json!({ "type": "string", "pattern": format!("^({v4}|{v6})$") })
    }
}

/// Four numbers up to 255, without leading zeros.
pub(super) const IPV4: &str =
    "(25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])(\\.(25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])){3}";
/// The characters of an IPv6 address; where its '::' stands is the parser's to judge.
pub(super) const IPV6: &str = "[0-9A-Fa-f]{0,4}:[0-9A-Fa-f:.]+";
