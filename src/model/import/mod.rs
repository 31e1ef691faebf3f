//! Drafts a manifest from the configuration of keepalived or another VIP manager. [`files`] is the only part of this package
//! that reads files, because the workstation and the masters both follow keepalived's includes.
//!
//! It may use the folder `manifest`.

pub mod files;
pub mod keepalived;
pub mod render;
pub mod syntax;

use crate::manifest::migration::Migration;
use quorate_base::ident::Password;
use std::net::IpAddr;

/// The contents of an imported manifest.
#[derive(Debug, Default)]
pub struct Draft {
    /// The virtual routers; the first carries the API.
    pub routers: Vec<Router>,
    /// True when quorate cannot take part in the old virtual routers, and so uses its own settings.
    pub switched: bool,
    pub masters: Vec<Master>,
    /// Further lines of `spec`, and of `spec.etcd`.
    pub spec: Vec<String>,
    pub etcd: Vec<String>,
    /// The old software, and the CAs of its etcd.
    pub migration: Option<(Migration, Vec<String>)>,
    /// The manifest that this master has accepted already. Hosts accept only its successors.
    pub follows: Option<crate::manifest::Manifest>,
    /// The settings that were not carried over, each with what replaces it.
    pub notes: Vec<String>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Router {
    pub id: Option<u8>,
    pub interface: String,
    pub addresses: Vec<IpAddr>,
    pub unicast: bool,
    /// The addresses between which keepalived sends unicast.
    pub peers: Vec<IpAddr>,
    pub v2: bool,
    pub pseudo_header: bool,
    pub interval_ms: u128,
    pub password: Option<Password>,
}

#[derive(Debug)]
pub struct Master {
    pub name: String,
    address: IpAddr,
    /// A key of `identity`, and its value.
    pub identity: (&'static str, String),
}

impl Master {
    /// Returns a master that matches no host until it is edited.
    pub fn example(number: usize, address: IpAddr) -> Self {
        Self { name: format!("m{number}"), address, identity: ("hostname", format!("replace-me-{number}")) }
    }
}

impl Draft {
    pub fn note(&mut self, text: impl Into<String>) {
        const MOST_NOTES: usize = 200;
        let text = if self.notes.len() < MOST_NOTES { text.into() } else { "further notes are left out".into() };
        if !self.notes.contains(&text) {
            self.notes.push(text);
        }
    }

    /// Decides against sharing the routers, because the keepalived of `place` runs with `what`.
    pub fn switch(&mut self, place: &str, what: &str) {
        self.switched = true;
        self.note(format!(
            "{place}: quorate cannot run beside keepalived with {what}; 'quorate migrate' switches to VRRPv3 at once"
        ));
    }

    /// Fills in what keepalived's configuration does not say.
    #[must_use]
    pub fn for_new_hosts(mut self) -> Self {
        let first = self.routers.first().and_then(|router| router.addresses.first());
        let is_v6 = first.is_some_and(IpAddr::is_ipv6);
        let what = if self.masters.len() < 3 { "host names and example addresses" } else { "host names" };
        for number in (1..=3_u8).skip(self.masters.len()) {
            let v6 = IpAddr::from([0x2001, 0xdb8, 0, 0, 0, 0, 0, u16::from(number)]);
            self.masters.push(Master::example(number.into(), if is_v6 { v6 } else { [192, 0, 2, number].into() }));
        }
        self.note(format!("keepalived.conf does not identify the masters: replace the {what} in 'spec.masters'"));
        if self.routers.len() > 1 {
            self.note("check that 'spec.vip' is the API's address; the other instances are in 'spec.routers'");
        }
        self.etcd.push("phase: genesis".into());
        self.note("'phase: genesis' makes a new etcd cluster; to keep a running one, run 'quorate import' on a master");
        self
    }
}
