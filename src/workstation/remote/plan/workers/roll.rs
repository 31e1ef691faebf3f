//! Decides which workers are drained and rebooted, and each next move of one that is out of service.

use super::Site;
use crate::remote::status::Summary;
use jiff::{SignedDuration, Timestamp};
use quorate_base::code::Code;
use quorate_base::version::ImageVersion;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::workers::claims::Claim;
use quorate_model::kubernetes::workers::node::WorkerNode;
use quorate_model::kubernetes::workers::{HostSettings, State};
use quorate_model::kubernetes::{Error, Result};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::worker::Worker;
use quorate_model::reboot_lock::rollout::slot::Slot;
use std::collections::BTreeMap;
use std::fmt;

const GIVEN_UP_AFTER: SignedDuration = SignedDuration::from_mins(30);

/// The reasons for which one command reboots workers.
#[derive(Debug, Clone, Default)]
pub struct Goal {
    /// The image that the masters have proved.
    pub image: Option<ImageVersion>,
    /// True to roll for a new network, and for a new Node.
    pub networks: bool,
    /// True to roll for a kubelet that is installed and does not run yet.
    pub kubelets: bool,
    /// Nodes, each with a boot that has to end.
    pub reboots: BTreeMap<String, String>,
}

/// The reason for one worker's reboot.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Reason {
    Image(ImageVersion),
    Packages,
    Network,
    Kubelet(Version),
    NewNode,
    Request,
}

impl fmt::Display for Reason {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Image(version) => write!(f, "for image {version}"),
            Self::Packages => f.write_str("for its new packages"),
            Self::Network => f.write_str("for its new network"),
            Self::Kubelet(version) => write!(f, "for kubelet {version}"),
            Self::NewNode => f.write_str("to clear its former node's network"),
            Self::Request => f.write_str("on request"),
        }
    }
}

/// Returns the manifest's image, if the host runs an older one.
pub fn newer_image<'a>(site: &Site<'a>, state: &State) -> Option<&'a ImageVersion> {
    let (wanted, own) = (&site.manifest.image.as_ref()?.version, state.image.as_ref()?);
    (own.runs < *wanted).then_some(wanted)
}

impl Goal {
    /// Returns all the reasons of `apply`, once the masters have proved the manifest's image.
    pub fn of(manifest: &Manifest) -> Self {
        let image = manifest.image.as_ref().map(|it| it.version.clone());
        Self { image, networks: true, kubelets: true, ..Self::default() }
    }

    /// Returns why `worker` has to reboot. `has_packages` is true if a package waits for its drain.
    pub fn reason(
        &self,
        site: &Site<'_>,
        worker: &Worker,
        node: &WorkerNode,
        state: &State,
        has_packages: bool,
    ) -> Option<Reason> {
        let moves_network = self.networks && site.moves_network(worker, state);
        let knows_image = site.is_current(state) || moves_network;
        let image = newer_image(site, state).filter(|it| knows_image && self.image.as_ref() == Some(it));
        let kubelet =
            state.kubelet.filter(|installed| self.kubelets && node.kubelet.is_some_and(|runs| runs < *installed));
        [
            image.cloned().map(Reason::Image),
            has_packages.then_some(Reason::Packages),
            moves_network.then_some(Reason::Network),
            kubelet.map(Reason::Kubelet),
            (self.networks && state.has_rejoined).then_some(Reason::NewNode),
            (self.reboots.get(&node.name) == Some(&state.boot)).then_some(Reason::Request),
        ]
        .into_iter()
        .find_map(|reason| reason)
    }

    /// Returns whether to end another command's `claim` without a reboot: only that command wanted one, and it has not
    /// happened. `held` is the claim after its takeover, and `state` the host's answer after that.
    pub fn abandons(&self, node: &str, claim: &Claim, held: Option<&Claim>, state: Option<&State>) -> bool {
        claim.is_requested
            && self.reboots.get(node) != Some(&claim.boot)
            && held.is_some_and(|held| held.since == claim.since)
            && state.is_some_and(|state| state.boot == claim.boot)
    }
}

/// Returns whether a worker has been out of service for so long that no command waits for it unless it answers.
pub fn is_given_up(claim: &Claim, now: Timestamp) -> bool {
    now.duration_since(claim.since) > GIVEN_UP_AFTER
}

/// Fails if the manifest's image or network has failed on this worker. No other worker gets them then.
pub fn check_trials(site: &Site<'_>, worker: &Worker, state: &State) -> Result {
    let skip = format!("or to go on without it, add '--skip {}'", worker.name);
    let has_failed = state.image.as_ref().is_some_and(|it| it.slot == Slot::Failed);
    match (newer_image(site, state).filter(|_| has_failed), &state.settings) {
        _ if !site.is_current(state) => Ok(()),
        (Some(version), _) => Err(Error::Failed(format!(
            "image {version} failed there, and it fell back; read 'journalctl -b -1' there and apply a corrected image, {skip}"
        ))),
        (None, HostSettings::Reverted(why)) => Err(Error::Failed(format!(
            "it reverted its new network: {why}; correct the manifest or the switch, {skip}"
        ))),
        (None, _) => Ok(()),
    }
}

/// Checks that a master with this `status` has proved the image, if it runs images.
///
/// # Errors
/// It has yet to, or the masters' update has stopped.
pub fn check_master(name: &str, status: &Summary, wanted: &ImageVersion) -> Result {
    let has = |code| status.findings.iter().find(|it| it.code.as_str().and_then(Code::named) == Some(code));
    let runs = serde_json::from_value::<ImageVersion>(status.image["here"]["runs"].clone()).ok();
    let is_stock = status.image.is_object() && runs.is_none();
    if is_stock || (runs.as_ref() == Some(wanted) && status.is_back() && status.turn["holder"] != name) {
        return Ok(());
    }
    match [Code::ImageUpdateStopped, Code::ImageFailed, Code::ImageDownloadFailed].into_iter().find_map(has) {
        Some(finding) => Err(Error::Failed(format!("on {name}, {}; see 'quorate status --on {name}'", finding.what))),
        None => Err(Error::Waiting(format!("the workers wait until {name} runs image {wanted}"))),
    }
}

/// Returns the release for which `kubeadm upgrade node` has to run before the kubelet `next` starts. kubelet 1.35
/// refuses a flag that only that removes.
///
/// # Errors
/// An API server does not support that kubelet.
pub fn upgrade_before(
    next: Version,
    running: Option<Version>,
    state: &State,
    servers: &[Version],
) -> Result<Option<Version>> {
    if let Some(server) = servers.iter().find(|server| !server.supports(next)) {
        return Err(Error::Refused(format!(
            "it would run kubelet {next}, which the API server {server} does not support; run 'quorate kubernetes upgrade' first"
        )));
    }
    let configured = state.membership.as_ref().and_then(|own| own.configured_by).max(running);
    Ok(configured.is_none_or(|it| it.minor < next.minor).then_some(next))
}

/// The next move for a worker that is out of service.
#[derive(Debug, PartialEq, Eq)]
pub enum Move {
    /// Drain, change and reboot it.
    Leave,
    Wait(&'static str),
    /// End the claim.
    Return,
    /// End the claim, and stop the roll.
    FellBack(ImageVersion),
}

/// Decides from the host's `state`, if it answers, and its `node`.
pub fn next(claim: &Claim, state: Option<&State>, node: Option<&WorkerNode>) -> Move {
    let Some(state) = state else { return Move::Wait("does not answer yet") };
    let runs = state.image.as_ref().map(|it| &it.runs);
    if state.boot == claim.boot {
        Move::Leave
    } else if state.image.as_ref().is_some_and(|it| it.is_on_trial) {
        Move::Wait("has booted, and its image is on trial")
    } else if node.is_none_or(|node| node.boot != state.boot || (claim.awaits_ready && !node.takes_pods())) {
        Move::Wait("has booted, and is not Ready yet")
    } else {
        claim.image.clone().filter(|wanted| runs.is_some_and(|runs| runs < wanted)).map_or(Move::Return, Move::FellBack)
    }
}
