//! Decides which signer list a new host gets. A host that has one keeps it.

use super::hosts::Target;
use crate::remote::facts::TrustFiles;
use quorate_model::trust::clock::Clock;
use quorate_model::trust::keyring::Keyring;
use quorate_model::trust::policy::{self, Policy};

pub use quorate_model::trust::chain::LIST;

/// Returns the trust files of a running master. Trust files that it accepted later reach a new host from its peers.
pub fn of_cluster(targets: &[Target]) -> Option<&TrustFiles> {
    targets.iter().filter(|it| it.is_running()).map(|it| &it.facts.trust).find(|files| files.contains_key(LIST))
}

/// Returns a list that trusts one `public_key`, which is in OpenSSH's form.
pub fn of_key(public_key: &str) -> TrustFiles {
    let line = format!("ops namespaces=\"quorate-manifest,quorate-trust\" {public_key}\n");
    TrustFiles::from([(LIST.into(), line.into_bytes())])
}

/// Returns the keys in `files`.
pub fn keyring(files: &TrustFiles) -> Result<Keyring, String> {
    let text = |name| files.get(name).map(|bytes| String::from_utf8_lossy(bytes));
    let policy = text("policy.yaml").map(|text| policy::parse("policy.yaml", &text)).transpose();
    let policy: Policy = policy.map_err(|findings| findings.to_string())?.unwrap_or_default();
    Ok(Keyring::parse(&text(LIST).unwrap_or_default(), policy))
}

/// Returns why a new host would refuse a manifest of these `signers`, if it is offered the files `given`.
pub fn objection(
    host: &Target,
    all: &[Target],
    given: &TrustFiles,
    signers: &[String],
    clock: &Clock,
) -> Option<String> {
    let has_own = host.facts.trust.contains_key(LIST);
    let files = if has_own { &host.facts.trust } else { given };
    // The cluster may have changed its keys since. Its masters judge the manifest themselves.
    if Some(files) == of_cluster(all) {
        return None;
    }
    let why = keyring(files).map_or_else(Some, |keyring| keyring.objection(signers, clock))?;
    Some(match has_own {
        true => format!(
            "its signer list stays, and {why}. Sign with a key in it, or run there:\n    \
             mv --backup=numbered -T /etc/quorate/trust /etc/quorate/trust.old"
        ),
        false => format!("it would get the folder's '{LIST}', and {why}. Add your key to that file, or move it away"),
    })
}

#[cfg(test)]
mod tests {
    use super::super::hosts::Standing;
    use super::super::tests::{NOW, manifest};
    use super::*;
    use crate::remote::facts::tests::stock;
    use ssh_key::private::Ed25519Keypair;
    use ssh_key::{HashAlg, PublicKey};

    #[test]
    fn a_new_host_has_to_trust_the_signer_or_have_the_clusters_list() {
        let keys = [1, 2].map(|seed| PublicKey::from(Ed25519Keypair::from_seed(&[seed; 32]).public));
        let [own, other] = keys.each_ref().map(|key| of_key(&key.to_openssh().unwrap()));
        let host = |standing, trust: Option<&TrustFiles>| {
            let mut facts = stock(1, "package quorate-master installed 1");
            facts.trust = trust.cloned().unwrap_or_default();
            Target { master: manifest(&[]).voters[0].clone(), facts, standing, holds_vip: false }
        };
        let (signers, clock) =
            ([keys[0].fingerprint(HashAlg::Sha256).to_string()], Clock { now: NOW.parse().unwrap(), trusted: true });
        for (on_host, on_master, given, expected) in [
            (None, None, &own, None),
            (Some(&own), None, &other, None),
            (None, Some(&other), &other, None),
            (None, None, &other, Some("the folder's")),
            (Some(&other), None, &own, Some("stays")),
            (Some(&other), Some(&own), &own, Some("stays")),
        ] {
            let all = [host(Standing::Outside, on_host), host(Standing::Member, on_master)];
            let found = objection(&all[0], &all, given, &signers, &clock);
            assert_eq!(found.is_some(), expected.is_some(), "{found:?}");
            assert!(found.unwrap_or_default().contains(expected.unwrap_or_default()));
        }
    }
}
