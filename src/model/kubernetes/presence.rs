//! Stops the API server's static pod for planned work, by a node selector that no node matches.
//!
//! kubelet would restart a server that is only signalled. The file stays in its place, where backups, kubeadm and
//! administrators expect it, and keeps its layout and comments.

use super::settings::merge;
use super::{Error, Result, document, service, yaml};
use serde_json::{Value, json};

const LABEL: &str = "quorate/stopped-for-planned-work";
const SPEC: &str = "\nspec:\n";

/// The part that this master's API server has for pods.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub enum Presence {
    /// Pods reach it through the VIP at most, or it is no static pod that can be read.
    #[default]
    Unlisted,
    /// The `kubernetes` Service leads to it.
    Listed,
    /// Planned work has stopped it.
    Stopped,
}

impl Presence {
    /// Returns that of a static pod.
    pub fn of(pod: &Value) -> Self {
        match pod["spec"]["nodeSelector"].get(LABEL) {
            Some(_) => Self::Stopped,
            None if service::is_listed(pod) => Self::Listed,
            None => Self::Unlisted,
        }
    }
}

fn line() -> String {
    format!("  nodeSelector: {{ {LABEL}: \"true\" }}   # quorate removes this when etcd runs and the work has ended\n")
}

/// Returns the pod's `text` with the selector.
///
/// # Errors
/// It is no pod.
pub fn stop(text: &str) -> Result<String> {
    let mut pod = document(text)?;
    if !pod["spec"].is_object() {
        return Err(Error::Failed("the API server's static pod has no 'spec'".into()));
    }
    merge(&mut pod, &json!({ "spec": { "nodeSelector": { LABEL: "true" } } }));
    written(&pod, text.replacen(SPEC, &format!("{SPEC}{}", line()), 1))
}

/// Returns the pod's `text` without the selector.
///
/// # Errors
/// It is no YAML mapping.
pub fn start(text: &str) -> Result<String> {
    let mut pod = document(text)?;
    if let Some(spec) = pod.get_mut("spec").and_then(Value::as_object_mut)
        && let Some(Value::Object(mut selector)) = spec.remove("nodeSelector")
    {
        selector.remove(LABEL);
        spec.extend((!selector.is_empty()).then(|| ("nodeSelector".into(), selector.into())));
    }
    written(&pod, text.replace(&line(), ""))
}

/// Returns the `edited` text if it means `pod`. Any other layout is written anew.
fn written(pod: &Value, edited: String) -> Result<String> {
    if document(&edited).as_ref() == Ok(pod) { Ok(edited) } else { yaml(pod) }
}

#[cfg(test)]
mod tests {
    use super::*;

    const POD: &str = "kind: Pod\nspec:\n  containers:\n  - command:\n    - kube-apiserver   # ours\n";

    fn presence(text: &str) -> Presence {
        Presence::of(&document(text).unwrap())
    }

    #[test]
    fn kubeadms_layout_comes_back_byte_for_byte_with_the_edits_made_meanwhile() {
        let edit = |text: &str| format!("{text}    - --endpoint-reconciler-type=none\n");
        let stopped = stop(POD).unwrap();
        assert_eq!(
            [POD, &stopped, &edit(POD)].map(presence),
            [Presence::Listed, Presence::Stopped, Presence::Unlisted]
        );
        assert_eq!(start(&edit(&stopped)).unwrap(), edit(POD));
    }

    #[test]
    fn any_other_layout_keeps_its_meaning() {
        let json = document(POD).unwrap().to_string();
        let own_selector = format!("{POD}  nodeSelector: {{ a: b }}\n");
        for text in [json, own_selector, POD.replace('\n', "\r\n"), POD.replace("\n  ", "\n    ")] {
            let stopped = stop(&stop(&text).unwrap()).unwrap();
            assert_eq!(presence(&stopped), Presence::Stopped, "{text}");
            assert_eq!(document(&start(&stopped).unwrap()), document(&text));
        }
        assert!(stop("kind: Pod\n").is_err());
    }
}
