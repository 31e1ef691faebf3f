//! The labels and taints of a worker, in Kubernetes' syntax.

use crate::yaml::read::Scalar;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use std::collections::BTreeMap;
use std::fmt;

const EFFECTS: [&str; 3] = ["NoSchedule", "PreferNoSchedule", "NoExecute"];
const WORD: &str = "at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends";
const WORD_PATTERN: &str = "[A-Za-z0-9]([-A-Za-z0-9_.]{0,61}[A-Za-z0-9])?";

/// The labels and taints that the manifest gives a Node.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Marks {
    pub labels: BTreeMap<String, String>,
    pub taints: Vec<Taint>,
}

impl Marks {
    /// Adds `taint` in place of one with its key and effect.
    pub(super) fn add_taint(&mut self, taint: Taint) {
        self.taints.retain(|it| !it.is_like(&taint));
        self.taints.push(taint);
    }

    /// Lists the changes from `old` as kubectl writes them, with a '-' after a removed one.
    pub fn changes_from(&self, old: &Self) -> Vec<String> {
        let labels = self.labels.iter().filter(|(key, value)| old.labels.get(*key) != Some(value));
        let mut changes: Vec<_> = labels.map(|(key, value)| format!("{key}={value}")).collect();
        changes.extend(old.labels.keys().filter(|key| !self.labels.contains_key(*key)).map(|key| format!("{key}-")));
        changes.extend(self.taints.iter().filter(|it| !old.taints.contains(it)).map(Taint::to_string));
        let removed = old.taints.iter().filter(|was| !self.taints.iter().any(|it| it.is_like(was)));
        changes.extend(removed.map(|taint| format!("{taint}-")));
        changes
    }
}

/// A taint, as Kubernetes writes it.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Taint {
    pub key: String,
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub value: String,
    pub effect: String,
    /// Kubernetes counts a pod's toleration from this time.
    #[serde(default, rename = "timeAdded", skip_serializing_if = "Option::is_none")]
    pub added: Option<String>,
}

impl Taint {
    /// Returns whether both have one key and effect. A Node has only one such taint.
    pub fn is_like(&self, other: &Self) -> bool {
        self.key == other.key && self.effect == other.effect
    }
}

impl fmt::Display for Taint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}:{}", self.key, if self.value.is_empty() { "" } else { "=" }, self.value, self.effect)
    }
}

/// The key of a label or taint.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct LabelKey(pub String);

/// The value of a label or taint.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LabelValue(pub String);

fn is_word(text: &str, signs: &str) -> bool {
    let is_plain = |letter: char| letter.is_ascii_alphanumeric();
    text.starts_with(is_plain) && text.ends_with(is_plain) && text.chars().all(|it| is_plain(it) || signs.contains(it))
}

impl Scalar for LabelKey {
    const WHAT: &'static str = "a label's key";
    const EXAMPLE: &'static str = "topology.kubernetes.io/zone";

    fn from_text(text: &str) -> Result<Self, String> {
        let (domain, name) = text.split_once('/').unwrap_or(("none", text));
        let is_domain = domain.len() <= 253 && domain == domain.to_ascii_lowercase();
        if is_domain && domain.split('.').all(|part| is_word(part, "-")) && name.len() <= 63 && is_word(name, "-_.") {
            return Ok(Self(text.into()));
        }
        Err(format!("Kubernetes takes a lower-case domain and '/', if any, and then {WORD}"))
    }

    fn objection(&self) -> Option<(&'static str, &'static str)> {
        (self.0 == "node-role.kubernetes.io/control-plane")
            .then_some(("quorate and kubeadm would take the worker for a master", "use another key"))
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": format!("^([a-z0-9][-a-z0-9.]*/)?{WORD_PATTERN}$") })
    }
}

impl Scalar for LabelValue {
    const WHAT: &'static str = "a label's value";
    const EXAMPLE: &'static str = "rack-1";
    const NOTE: &'static str = ", and put quotes around \"true\", \"false\" and \"\"";

    fn from_text(text: &str) -> Result<Self, String> {
        let is_valid = text.is_empty() || (text.len() <= 63 && is_word(text, "-_."));
        is_valid.then(|| Self(text.into())).ok_or_else(|| format!("Kubernetes takes {WORD}"))
    }

    fn schema() -> Json {
        json!({ "type": ["string", "number"], "minimum": 0, "maximum": 1e15, "pattern": format!("^({WORD_PATTERN})?$") })
    }
}

impl Taint {
    /// Returns whether it deletes the pods that run on its node.
    pub fn evicts(&self) -> bool {
        self.effect == "NoExecute"
    }
}

impl Scalar for Taint {
    const WHAT: &'static str = "a taint";
    const EXAMPLE: &'static str = "gpu=true:NoSchedule";

    fn from_text(text: &str) -> Result<Self, String> {
        let parts = text.rsplit_once(':').filter(|(_, effect)| EFFECTS.contains(effect));
        let (pair, effect) = parts.ok_or("it ends in ':NoSchedule', ':PreferNoSchedule' or ':NoExecute'")?;
        let (key, value) = pair.split_once('=').unwrap_or((pair, ""));
        let (key, value) = (LabelKey::from_text(key)?.0, LabelValue::from_text(value)?.0);
        Ok(Self { key, value, effect: effect.into(), added: None })
    }

    fn schema() -> Json {
        json!({ "type": "string", "pattern": format!("^[-A-Za-z0-9_./=]+:({})$", EFFECTS.join("|")) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_are_listed_as_kubectl_writes_them() {
        let marks = |labels: &[(&str, &str)], taints: &[&str]| Marks {
            labels: labels.iter().map(|(key, value)| ((*key).into(), (*value).into())).collect(),
            taints: taints.iter().map(|it| Taint::from_text(it).unwrap()).collect(),
        };
        let old = marks(&[("disk", "ssd"), ("pool", "web"), ("rack", "a")], &["a=1:NoSchedule", "b:NoSchedule"]);
        let new = marks(&[("pool", "web"), ("rack", "b")], &["a=2:NoSchedule"]);
        assert_eq!(new.changes_from(&old), ["rack=b", "disk-", "a=2:NoSchedule", "b:NoSchedule-"]);
    }
}
