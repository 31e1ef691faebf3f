//! The decision which requests the workstation signs. Pure.
//!
//! A request says itself whose it is, so it is believed in nothing: name, address and cluster are those of the
//! manifest, and its keys are those that the master was given certificates for before, or those whose fingerprint an
//! operator read on that master. All requests are signed, or none.

use super::keys::PublicKey;
use super::request::Request;
use crate::manifest::{Manifest, Master};
use quorate_base::ident::NodeName;
use std::collections::{BTreeMap, BTreeSet};

/// The knowledge of the workstation.
#[derive(Debug, Clone, Default)]
pub struct Known {
    /// The keys that each master has certificates for.
    pub enrolled: BTreeMap<NodeName, Vec<PublicKey>>,
    /// The fingerprints as they were read on the masters.
    pub read: Vec<String>,
    /// The masters whose earlier keys are gone.
    pub anew: Vec<NodeName>,
}

/// The reason why a request is not signed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum Refusal {
    /// It is of another cluster.
    #[error("it was made in the cluster {found}, and the manifest is that of {wanted}")]
    Cluster {
        /// Of the request.
        found: String,
        /// Of the manifest.
        wanted: String,
    },
    /// The manifest has no such master.
    #[error("the manifest names no master '{name}' (it has {known})")]
    Name {
        /// Of the request.
        name: String,
        /// All names of the manifest.
        known: String,
    },
    /// The master has another address.
    #[error(
        "'{name}' asks for {found}, and the manifest has {wanted} for it; sign with the manifest that is in force there"
    )]
    Address {
        /// The master.
        name: NodeName,
        /// Of the request.
        found: String,
        /// Of the manifest.
        wanted: String,
    },
    /// There is another request in the same name.
    #[error("there are two requests of '{0}' with different keys; leave out the one that is not from it")]
    Twice(NodeName),
    /// The master has certificates for other keys.
    #[error("'{0}' is enrolled with another key; if the master was reinstalled, add '--anew {0}'")]
    Enrolled(NodeName),
    /// No fingerprint that an operator read on the master is its own.
    #[error(
        "the request of '{0}' matches no fingerprint that you gave, so it may come from another host; run 'quorate \
         enrol' on '{0}' and pass its fingerprint with '--fingerprint'"
    )]
    Fingerprint(NodeName),
}

/// Returns for which master each request is signed, in their order, or why not: the place of each request that is
/// refused, and the reason.
///
/// # Errors
/// When one of them is refused.
pub fn grant<'a>(
    manifest: &'a Manifest,
    requests: &[Request],
    known: &Known,
) -> Result<Vec<&'a Master>, Vec<(usize, Refusal)>> {
    let mut refused = Vec::new();
    let mut granted = Vec::new();
    for (at, request) in requests.iter().enumerate() {
        match judge(manifest, requests, request, known) {
            Ok(master) => granted.push(master),
            Err(refusal) => refused.push((at, refusal)),
        }
    }
    if refused.is_empty() { Ok(granted) } else { Err(refused) }
}

fn judge<'a>(
    manifest: &'a Manifest,
    requests: &[Request],
    request: &Request,
    known: &Known,
) -> Result<&'a Master, Refusal> {
    let wanted = manifest.cluster_id.to_string();
    if request.cluster != wanted {
        return Err(Refusal::Cluster { found: request.cluster.clone(), wanted });
    }
    let Some(master) = manifest.voters.iter().find(|master| master.name.as_str() == request.name) else {
        let known: Vec<&str> = manifest.voters.iter().map(|master| master.name.as_str()).collect();
        return Err(Refusal::Name { name: request.name.clone(), known: known.join(", ") });
    };
    let name = master.name.clone();
    if request.addresses != [master.address] {
        let found: Vec<String> = request.addresses.iter().map(ToString::to_string).collect();
        return Err(Refusal::Address { name, found: found.join(", "), wanted: master.address.to_string() });
    }
    if requests.iter().any(|other| other.name == request.name && other.keys != request.keys) {
        return Err(Refusal::Twice(name));
    }
    let enrolled = known.enrolled.get(&name);
    let enrolled: BTreeSet<&PublicKey> = enrolled.into_iter().flatten().collect();
    // The master's own key speaks for it. One that is new beside it, for an API server, has to be read all the same:
    // nothing binds the parts of a request to each other but their fingerprint.
    if request.keys.iter().all(|key| enrolled.contains(key)) {
        return Ok(master);
    }
    let is_its_own = request.keys.first().is_some_and(|key| enrolled.contains(key));
    if !enrolled.is_empty() && !is_its_own && !known.anew.contains(&name) {
        return Err(Refusal::Enrolled(name));
    }
    let fingerprint = request.fingerprint();
    if known.read.iter().any(|read| fingerprint.is(read)) { Ok(master) } else { Err(Refusal::Fingerprint(name)) }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::pki::keys::Keys;

    fn manifest() -> Manifest {
        let text = include_bytes!("../../../spec/examples/three-masters.yaml");
        crate::manifest::parse::parse("manifest.yaml", text).unwrap().manifest
    }

    fn request(name: &str, address: &str, keys: &Keys) -> Request {
        Request {
            cluster: manifest().cluster_id.to_string(),
            name: name.into(),
            addresses: vec![address.parse().unwrap()],
            keys: keys.public().unwrap(),
        }
    }

    #[test]
    fn a_request_is_signed_for_whom_the_manifest_names_and_an_operator_or_an_earlier_certificate_vouches() {
        let manifest = manifest();
        let made = |count| Keys::default().completed(count).unwrap();
        let (old, new) = (made(1), made(1));
        let (m1, fresh) = (request("m1", "10.20.0.11", &old), request("m1", "10.20.0.11", &new));
        let name: NodeName = "m1".parse().unwrap();
        let read = |request: &Request| vec!["0000-0000".to_owned(), request.fingerprint().to_string()];
        let enrolled = BTreeMap::from([(name.clone(), old.public().unwrap())]);
        let more = request("m1", "10.20.0.11", &old.clone().completed(2).unwrap());
        let nothing = Known::default();
        let verdict = |requests: &[&Request], known: &Known| {
            let requests: Vec<Request> = requests.iter().map(|request| (*request).clone()).collect();
            match grant(&manifest, &requests, known) {
                Ok(masters) => masters.iter().map(|master| master.name.to_string()).collect::<Vec<_>>().join(" "),
                Err(refused) => format!("{:?}", refused[0].1).split(['(', ' ']).next().unwrap().to_owned(),
            }
        };
        let seen = Known { read: read(&m1), ..nothing.clone() };
        let has = Known { enrolled, ..nothing.clone() };
        let another = Known { read: read(&fresh), ..has.clone() };
        let again = Known { anew: vec![name.clone()], ..another.clone() };
        let stranger = Request { cluster: "another".into(), ..m1.clone() };
        let table = [
            ("not read", verdict(&[&m1], &nothing), "Fingerprint"),
            ("it was read", verdict(&[&m1], &seen), "m1"),
            ("another was read", verdict(&[&fresh], &seen), "Fingerprint"),
            ("a renewal", verdict(&[&m1], &has), "m1"),
            ("another key for who is enrolled", verdict(&[&fresh], &another), "Enrolled"),
            ("installed anew", verdict(&[&fresh], &again), "m1"),
            ("installed anew, not read", verdict(&[&fresh], &Known { read: vec![], ..again }), "Fingerprint"),
            ("a key more, not read", verdict(&[&more], &has), "Fingerprint"),
            ("a key more", verdict(&[&more], &Known { read: read(&more), ..has.clone() }), "m1"),
            ("the same twice", verdict(&[&m1, &m1], &seen), "m1 m1"),
            ("two of one name", verdict(&[&m1, &fresh], &another), "Twice"),
            ("an unknown name", verdict(&[&request("m9", "10.20.0.11", &old)], &seen), "Name"),
            ("another address", verdict(&[&request("m1", "10.20.0.12", &old)], &seen), "Address"),
            ("another cluster", verdict(&[&stranger], &seen), "Cluster"),
        ];
        for (what, found, expected) in table {
            assert_eq!(found, expected, "{what}");
        }
    }
}
