//! One entry of etcd's member list.

use crate::Role;
use serde::{Deserialize, Serialize};
use std::net::{IpAddr, SocketAddr};

/// One entry of a member list.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Listed {
    /// The member id.
    pub id: u64,
    /// Its name; empty for a member that was added and never started.
    pub name: String,
    /// The URLs at which its peers reach it.
    pub peer_urls: Vec<String>,
    /// The URLs at which its clients reach it; empty until it has run once. A static member has a name before it ever
    /// ran (E15), so this is the test for "has run".
    pub client_urls: Vec<String>,
    /// The role: a voter or a learner.
    pub role: Role,
}

impl Listed {
    /// Returns the addresses that its peers reach it at; none when the URL of one names no address.
    pub fn addresses(&self) -> Option<Vec<IpAddr>> {
        let of = |url: &String| Some(url.strip_prefix("https://")?.parse::<SocketAddr>().ok()?.ip());
        self.peer_urls.iter().map(of).collect()
    }

    /// Returns whether it has ever run.
    pub fn has_run(&self) -> bool {
        !self.client_urls.is_empty()
    }

    /// Returns how an entry is shown: its id and its name, or its URLs as long as it has no name.
    pub fn label(&self) -> String {
        let name = if self.name.is_empty() { self.peer_urls.join(",") } else { self.name.clone() };
        format!("{:x} ({name})", self.id)
    }
}

/// Returns the addresses of the voters among `members`; none if one has no address.
pub fn voters(members: &[Listed]) -> Option<Vec<std::net::IpAddr>> {
    let voters = members.iter().filter(|member| member.role == Role::Voter);
    voters.map(|member| member.addresses()?.first().copied()).collect()
}
