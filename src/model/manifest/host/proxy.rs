//! `spec.host.proxy`. Its values end up in an environment file, so they admit only names, addresses and ports.

use super::scalar::Server;
use crate::manifest::scalar::Cidr;
use crate::yaml::read::Scalar;
use serde_json::{Value as Json, json};
use std::net::Ipv6Addr;
use std::num::NonZeroU16;

/// An HTTP proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Proxy {
    /// Its URL.
    pub url: String,
    /// The destinations that the manifest lists as reached directly.
    pub bypass: Vec<String>,
}

/// The URL of a proxy.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyUrl {
    /// The URL, with its scheme and without a path.
    pub url: String,
    /// The name or address in it.
    pub host: Server,
}

impl Scalar for ProxyUrl {
    const WHAT: &'static str = "the URL of a proxy";
    const EXAMPLE: &'static str = "http://proxy.example.net:3128";

    fn from_text(text: &str) -> Result<Self, String> {
        if text.contains('@') {
            return Err("a manifest is not secret, so it takes no password; admit the masters by address".into());
        }
        let text = text.trim_end_matches('/').to_ascii_lowercase();
        let (scheme, rest) = text.split_once("://").unwrap_or(("http", &text));
        let host =
            rest.rsplit_once(':').filter(|(_, port)| !port.starts_with('+') && port.parse::<NonZeroU16>().is_ok());
        let host = host.map_or(rest, |(host, _)| host);
        let host = match host.strip_prefix('[').and_then(|host| host.strip_suffix(']')) {
            Some(address) => address.parse::<Ipv6Addr>().ok().map(|address| Server(address.to_string())),
            None => Server::from_text(host).ok().filter(|_| !host.contains(':')),
        };
        let host = host.filter(|_| ["http", "https"].contains(&scheme));
        Ok(Self {
            url: format!("{scheme}://{rest}"),
            host: host.ok_or("it is 'http://' or 'https://', a host and a port")?,
        })
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": r"^([A-Za-z]+://)?[A-Za-z0-9.:\[\]-]+/*$" })
    }
}

/// An entry of `NO_PROXY`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Bypass(pub String);

impl Scalar for Bypass {
    const WHAT: &'static str = "a domain, an address or an address range";
    const EXAMPLE: &'static str = "example.net";

    fn from_text(text: &str) -> Result<Self, String> {
        match text {
            "localhost" => Ok(Self(text.into())),
            _ if text.contains('/') => Cidr::from_text(text).map(|range| Self(range.net().trunc().to_string())),
            // A domain includes its subdomains.
            _ => Server::from_text(text.trim_start_matches("*.").trim_start_matches('.'))
                .map(|name| Self(name.0.to_ascii_lowercase())),
        }
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": r"^(\*\.)?[A-Za-z0-9.:/-]+$" })
    }
}
