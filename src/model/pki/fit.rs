//! Decides on the workstation whether a master's `node.pem` fits the manifest that it is delivered with.

use super::bundle::{Bundle, Expected, Fault};
use super::certificates::Certificates;
use super::profile;
use crate::manifest::{Manifest, Master};
use jiff::Timestamp;

/// The reason why a file does not fit.
#[derive(Debug, thiserror::Error)]
pub enum Unfit {
    /// The master would refuse it.
    #[error(transparent)]
    Refused(#[from] Fault),
    /// The master would install it, but it was issued for an earlier manifest.
    #[error("it lacks {0}")]
    Stale(String),
}

/// Judges the content of a `node.pem`: a bundle, or the certificates of an enrolled master.
///
/// # Errors
/// The first reason why it does not fit.
pub fn judge(bytes: &[u8], manifest: &Manifest, master: &Master, now: Timestamp) -> Result<(), Unfit> {
    let node = profile::node(manifest, master, now);
    let serving = profile::serving(manifest, master, now);
    let lacking = if Certificates::are_in(bytes) {
        Certificates::read(bytes)?.lacks(&node, serving.as_ref())?
    } else {
        let bundle = Bundle::read(bytes)?;
        let (name, revoked) = (master.name.as_str(), &manifest.settings.revoked);
        let faults = bundle.faults(&Expected { name, address: master.address, ca: manifest.ca, revoked }, now);
        faults.into_iter().chain(bundle.client_fault()).chain(bundle.server_fault()).try_for_each(Err)?;
        let mut lacking = bundle.lacks(&node)?;
        if manifest.api_of(master).is_some() && bundle.client().is_none() {
            lacking.push("the API server's client certificate for etcd".into());
        }
        match serving {
            Some(_) if bundle.server().is_none() => lacking.push("the API server's serving certificate".into()),
            Some(serving) => lacking.extend(bundle.server_lacks(&serving)?),
            None => {}
        }
        lacking
    };
    if lacking.is_empty() { Ok(()) } else { Err(Unfit::Stale(lacking.join(", "))) }
}
