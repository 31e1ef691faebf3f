//! Decides whether a worker is healthy, for `status --all` and `report --all`.

use super::Site;
use crate::remote::status::Summary;
use quorate_model::manifest::worker::Worker;

/// Returns what is wrong with a worker that answers, and what to do.
pub fn fault(site: &Site<'_>, worker: &Worker, status: &Summary) -> Option<String> {
    let (name, manifest) = (&worker.name, site.manifest);
    if status.worker["name"] != name.as_str() {
        return Some("the host at its address is not this worker yet; run 'quorate apply --key KEY'".into());
    }
    if let Some(finding) = status.findings.iter().find(|it| it.verdict != "fine") {
        return Some(format!("{}; see 'quorate status --on {name}'", finding.what));
    }
    if let Some(own) = status.manifest.as_ref().filter(|it| it.digest != manifest.digest.to_string()) {
        return Some(format!(
            "has generation {}, and not {}; run 'quorate apply --key KEY'",
            own.generation, manifest.generation
        ));
    }
    if let Some((runs, wanted)) = status.worker["image"].as_str().zip(manifest.image.as_ref().map(|it| &it.version))
        && quorate_base::version::ImageVersion::parse(runs).is_some_and(|runs| runs < *wanted)
    {
        return Some(format!("runs image {runs}, and not {wanted}; run 'quorate apply --key KEY'"));
    }
    let Some(fleet) = &site.fleet else { return Some("the state of its node is unknown".into()) };
    let Some(node) = status.worker["node"].as_str().and_then(|own| fleet.nodes.get(own)) else {
        return Some("has no node; run 'quorate apply --key KEY'".into());
    };
    if site.is_claimed(node) {
        Some("is out of service for a roll; if that was interrupted, repeat its command".into())
    } else if !node.is_ready {
        Some(format!("is not Ready; run 'kubectl describe node {}'", node.name))
    } else {
        node.is_cordoned.then(|| format!("is cordoned; to end that, run 'kubectl uncordon {}'", node.name))
    }
}
