//! Decides which trust files each master gets, and what they change.

use quorate_base::plan::Part;
use quorate_model::manifest::change::Effect;
use quorate_model::trust::Purpose;
use quorate_model::trust::chain::TrustChain;
use quorate_model::trust::clock::Clock;
use quorate_model::trust::keyring::{Keyring, Signer};
use quorate_model::trust::rotation::Root;

/// Returns the chain with the highest version; of equal ones the first.
pub fn newest<'a>(chains: impl DoubleEndedIterator<Item = &'a TrustChain>) -> Option<&'a TrustChain> {
    chains.rev().filter_map(|chain| Some((chain.current()?.version, chain))).max_by_key(|it| it.0).map(|it| it.1)
}

/// Returns the versions of `wanted` that a host with its `own` files lacks and would accept.
pub fn missing(own: &TrustChain, wanted: &TrustChain, clock: &Clock) -> Vec<Root> {
    let next = |root: &Root| wanted.after(root, Purpose::NewInput(clock));
    std::iter::successors(own.current().as_ref().and_then(next), next).collect()
}

/// Returns the signers that such a host has afterwards.
pub fn reached(own: &TrustChain, wanted: &TrustChain, clock: &Clock) -> Option<Keyring> {
    missing(own, wanted, clock).pop().or_else(|| own.current()).map(|root| root.keyring)
}

/// Returns what the signers `found` on a host allow, although the `wanted` ones do not.
pub fn excess(found: &Keyring, wanted: &Keyring) -> Vec<String> {
    let keys = found.beyond(wanted).map(|it| format!("{} may sign", named(it)));
    let (has, needs) = (found.threshold(), wanted.threshold());
    keys.chain((has < needs).then(|| format!("the threshold is {has} instead of {needs}"))).collect()
}

/// Returns a signer as plans name it.
pub fn named(signer: &Signer) -> String {
    format!("{} ({})", quorate_base::sanitize::line(&signer.name), signer.fingerprint())
}

/// Returns whether `after` lets anyone do more than `before`.
pub fn widens(before: &Keyring, after: &Keyring) -> bool {
    after.beyond(before).next().is_some()
        || after.threshold() < before.threshold()
        || (before.verifies_users() && !after.verifies_users())
}

/// Returns the effects of a trust file.
pub fn effects(before: &Keyring, after: &Keyring) -> Vec<Effect> {
    let effect = |what: String, risk: Option<&str>| Effect {
        part: Part::Manifest,
        what,
        then: "each master applies it when it accepts the trust file".into(),
        risk: risk.map(Into::into),
    };
    let gains = "that key gets control of the cluster, and by default opens its new backups";
    let loses = "it still opens the earlier backups, which hold Kubernetes' keys";
    let mut all: Vec<_> =
        after.beyond(before).map(|it| effect(format!("{} may sign", named(it)), Some(gains))).collect();
    all.extend(before.beyond(after).map(|it| effect(format!("{} may no longer sign", named(it)), Some(loses))));
    let is_changed = |it: &&Signer| !before.signers().contains(it) && after.beyond(before).all(|new| new != *it);
    all.extend(
        after.signers().iter().filter(is_changed).map(|it| effect(format!("the line of {} changes", named(it)), None)),
    );
    let (was, is) = (before.threshold(), after.threshold());
    if was != is {
        all.push(effect(
            format!("{is} keys have to sign instead of {was}"),
            (is < was).then_some("fewer people can act alone"),
        ));
    }
    if before.verifies_users() && !after.verifies_users() {
        all.push(effect("security keys need no PIN or finger".into(), Some("a stolen one can sign")));
    }
    all
}

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_model::trust::TRUST_NAMESPACE;
    use quorate_model::trust::chain::{LIST, POLICY, successor_text};
    use quorate_model::trust::testing::{at, key, line, sign};

    fn list(seeds: &[u8]) -> TrustChain {
        let lines: Vec<_> = seeds.iter().map(|seed| line(&key(*seed), &format!("k{seed}"), "")).collect();
        TrustChain([(LIST.into(), lines.join("\n"))].into())
    }

    /// Returns the list of keys 1 and 2, and a version that removes key 2.
    fn rotated() -> TrustChain {
        let mut chain = list(&[1, 2]);
        let text = successor_text(&chain.current().unwrap(), 1, &[line(&key(1), "k1", "").trim().into()]);
        chain.add(2, &text, &sign(&key(1), TRUST_NAMESPACE, text.as_bytes()));
        chain
    }

    #[test]
    fn a_blank_host_gets_the_removal_or_its_other_signers_are_named() {
        let (clock, wanted) = (at("2027-01-09T00:00:00Z"), rotated());
        let outcome = |own| {
            let found = excess(&reached(&own, &wanted, &clock).unwrap(), &wanted.current().unwrap().keyring);
            let names: Vec<_> = found.iter().map(|it| &it[..2]).collect();
            (missing(&own, &wanted, &clock).len(), names.join(" "))
        };
        assert_eq!(outcome(list(&[1, 2])), (1, String::new()));
        assert_eq!(outcome(rotated()), (0, String::new()));
        assert_eq!(outcome(list(&[2, 3])), (0, "k2 k3".into()), "no key of its list has signed the removal");
        let mut two = list(&[1, 2]);
        two.0.insert(POLICY.into(), "threshold: 2".into());
        let [found, needed] = [list(&[1, 2]), two].map(|it| it.current().unwrap().keyring);
        assert_eq!(excess(&found, &needed), ["the threshold is 1 instead of 2"]);
        assert_eq!(newest([list(&[1]), rotated(), TrustChain::default()].iter()), Some(&wanted));
    }

    #[test]
    fn both_directions_are_risks_with_the_key_and_only_a_new_key_widens() {
        let [one, two] = [list(&[1]), list(&[1, 2])].map(|it| it.current().unwrap().keyring);
        for (before, after, verb) in [(&one, &two, "may sign"), (&two, &one, "may no longer sign")] {
            let [effect] = &effects(before, after)[..] else { panic!() };
            assert!(effect.what.starts_with("k2 (SHA256:") && effect.what.ends_with(verb) && effect.risk.is_some());
        }
        assert!(widens(&one, &two) && !widens(&two, &one));
    }
}
