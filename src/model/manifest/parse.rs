//! From bytes to a checked [`Manifest`], or to everything that is wrong with them.
//!
//! Size first, then UTF-8, then YAML, then the document key by key, then what must hold between its fields, then the
//! quorum policy. A fault in the text itself ends it (the rest would be guesswork); from there on all findings are
//! collected. Who signed the bytes is not known here: on a host only `trust` calls this, with verified bytes.

use super::document::{self, Document, KeepBounds};
use super::image::{Image, Source, Window};
use super::scalar::Cidr;
use super::settings::{Defragment, EtcdSettings, election_for};
use super::worker::Worker;
use super::{
    Api, Backup, Bucket, DroppedBackup, Environment, EtcdPhase, Firewall, Identity, Keep, Manifest, Master, Probe,
    ProbeTarget, Recovery, Renewal, Store, Transport, Vip, Vrrp, VrrpChecksum, VrrpVersion, check,
};
use crate::quorum::policy::Acknowledgements;
use crate::yaml::finding::{Finding, Findings, Weight};
use crate::yaml::read::{Bounded, Read, Reader, Written};
use crate::yaml::{self, Fault, Place, Rules};
use quorate_base::ident::{ClusterId, Digest, Generation, Vrid};
use std::time::Duration;

/// The limit of a manifest's size, which leaves 500 bytes for each of 1,000 workers.
pub const MOST_BYTES: usize = 512 * 1024;

/// The rule for pod and service ranges that Kubernetes cannot use.
pub const CLUSTER_RANGES: &str = "cluster-ranges";
/// The rule for a value that `quorate import` left to be filled in.
pub const PLACEHOLDER: &str = "placeholder";

/// A valid manifest and what it risks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Parsed {
    /// The manifest.
    pub manifest: Manifest,
    /// The risks that it takes: warnings only.
    pub warnings: Findings,
    /// Likely mistakes, for the author of the manifest: warnings only, which hosts do not repeat.
    pub advice: Findings,
}

impl Parsed {
    /// Returns everything that whoever writes the manifest should see.
    pub fn remarks(&self) -> Findings {
        self.warnings.clone().with(&self.advice)
    }
}

/// Reads and checks a manifest; `file` is the name to show.
///
/// # Errors
/// Everything that is wrong, [`Weight::Unsafe`] where it is understood but could cost the cluster its quorum.
pub fn parse(file: &str, bytes: &[u8]) -> Result<Parsed, Findings> {
    read(file, bytes, Rules::New)
}

/// Reads a manifest that is in force: it only has to be decodable, and every rule is a warning.
///
/// # Errors
/// As [`parse`].
pub fn parse_in_force(file: &str, bytes: &[u8]) -> Result<Parsed, Findings> {
    read(file, bytes, Rules::Stored)
}

fn read(file: &str, bytes: &[u8], rules: Rules) -> Result<Parsed, Findings> {
    let text = text(file, bytes)?;
    let only = |finding| Findings::new(file, text, vec![finding]);
    let node = yaml::document_by(rules, text).map_err(|fault| only(finding(fault)))?;
    if node.value == yaml::Value::Null {
        return Err(only(empty()));
    }
    let mut reader = Reader::new(rules);
    let document = Document::read(&node, &mut reader);
    let mut findings = reader.into_findings();
    let mut advice = Vec::new();
    if let Some(document) = &document {
        advice = check::advice(document, text, &findings);
        let between = check::document(document, &findings);
        findings.extend(between.into_iter().map(|finding| match rules {
            Rules::New => finding,
            Rules::Stored => Finding { weight: Weight::Warning, ..finding },
        }));
    }
    let digest = Digest::of(bytes);
    // The limits have to hold before the workers get their copies of the defaults.
    let valid = document.filter(|_| findings.iter().all(|finding| finding.weight == Weight::Warning));
    match valid.and_then(|document| manifest(document, digest)) {
        Some(manifest) => {
            let advice = Findings::new(file, text, advice);
            Ok(Parsed { manifest, warnings: Findings::new(file, text, findings), advice })
        }
        None => Err(Findings::new(file, text, findings)),
    }
}

/// Returns the text of a file that may be looked at.
fn text<'a>(file: &str, bytes: &'a [u8]) -> Result<&'a str, Findings> {
    let refused = |rule, what: String, why: &str, instead: &str, shown: &str, place: Place| {
        let fault = Fault { place, rule, what, why: why.to_owned(), instead: instead.to_owned() };
        Findings::new(file, shown, vec![finding(fault)])
    };
    if bytes.len() > MOST_BYTES {
        return Err(refused(
            "too-large",
            format!("the file has more than {MOST_BYTES} bytes"),
            "the file is read before its signature is checked, so its size is limited",
            "check that this is the manifest; write what workers share in 'spec.workerDefaults'",
            "",
            0..0,
        ));
    }
    if bytes.starts_with(b"\xff\xfe") || bytes.starts_with(b"\xfe\xff") {
        return Err(refused(
            "not-utf8",
            "the file is UTF-16".into(),
            "programs would differ in what they read; PowerShell and some editors of Windows save text like this",
            "save it as UTF-8, or run 'iconv -f UTF-16 -t UTF-8'",
            "",
            0..0,
        ));
    }
    std::str::from_utf8(bytes).map_err(|error| {
        let (readable, _) = bytes.split_at(error.valid_up_to());
        let readable = std::str::from_utf8(readable).unwrap_or_default();
        refused(
            "not-utf8",
            format!("byte {} is not UTF-8", error.valid_up_to() + 1),
            "programs would differ in what they read",
            "save the file as UTF-8",
            readable,
            readable.len()..readable.len(),
        )
    })
}

fn finding(fault: Fault) -> Finding {
    let Fault { place, rule, what, why, instead } = fault;
    let (weight, field, related) = (Weight::Invalid, String::new(), Vec::new());
    Finding { weight, rule, field, place, what, why, instead, related }
}

fn empty() -> Finding {
    finding(Fault {
        place: 0..0,
        rule: "empty",
        what: "the file has no content".into(),
        why: "an empty file is never taken for an empty cluster".into(),
        instead: "begin with 'quorate init --masters 3 > manifest.yaml'".into(),
    })
}

/// Returns the manifest that a document without errors describes. What is missing has been reported by then.
fn manifest(document: Document, digest: Digest) -> Option<Manifest> {
    let metadata = document.metadata?.value;
    let spec = document.spec?.value;
    let host = super::host::Host::of(&spec);
    let workers = spec.all_workers().iter().map(|it| Worker::of(&spec, &it.value)).collect::<Option<_>>()?;
    let vip = spec.vip?.value;
    let formed = spec.etcd.as_ref().and_then(|written| written.value.formed.as_ref());
    let follows = formed.and_then(|formed| formed.value.follows.as_ref()).map(|written| written.value.0);
    let settings = spec.etcd.as_ref().map_or_else(EtcdSettings::default, |written| settings(&written.value));
    let firewall = spec.etcd.as_ref().and_then(|written| written.value.firewall.as_ref());
    let firewall = firewall.map(|written| firewall_of(&written.value));
    let pki = spec.pki.map(|written| written.value);
    let revoked = pki.as_ref().and_then(|pki| pki.revoked.as_ref());
    let revoked = revoked.map_or_else(Vec::new, |written| written.value.iter().map(|one| one.value.clone()).collect());
    let cluster_id = metadata.cluster_id?.value;
    let image = match spec.image {
        Some(written) => Some(self::image(written.value)?),
        None => None,
    };
    let masters: Option<Vec<Master>> = spec.masters?.value.into_iter().map(|written| master(written.value)).collect();
    let api = match spec.api {
        Some(written) => Some(self::api(written.value, spec.networks.as_ref().map(|written| &written.value))?),
        None => None,
    };
    let backup = spec.backup.map_or_else(|| Some(Backup::default()), |written| backup(written.value))?;
    let probes: Option<Vec<Probe>> = match spec.health {
        Some(health) => health.value.into_iter().map(|written| probe(written.value)).collect(),
        None => Some(api.iter().map(livez).collect()),
    };
    let [pod_ranges, service_ranges] = spec
        .networks
        .map_or([None, None], |written| [written.value.pods, written.value.services])
        .map(|ranges| ranges.into_iter().flat_map(|ranges| ranges.value).map(|range| range.value).collect());
    let routers = spec.routers.into_iter().flat_map(|written| written.value);
    let trust = [pki.as_ref().map(|pki| &pki.trust), spec.migration.as_ref().map(|written| &written.value.trust)];
    let trust = trust.into_iter().flatten().flatten().flat_map(|list| &list.value).map(|ca| ca.value.clone()).collect();
    Some(Manifest {
        pod_ranges,
        service_ranges,
        name: metadata.name?.value,
        generation: Generation(metadata.generation?.value.number),
        digest,
        issued_at: metadata.issued_at?.value,
        expires_at: metadata.expires_at.map(|written| written.value),
        supersedes: metadata.supersedes.map(|written| written.value),
        stands_in_for: None,
        min_image_version: metadata.min_image_version.map(|written| written.value),
        environment: spec.environment.map_or(Environment::Production, |written| written.value),
        vip: self::vip(vip)?,
        routers: routers.map(|written| router(written.value, &cluster_id)).collect::<Option<_>>()?,
        migration: spec.migration.and_then(|written| super::migration::Migration::of(written.value)),
        voters: masters?,
        workers,
        host,
        peer_sync: spec.peer_sync.is_some_and(|written| written.value),
        vrrp: vrrp(spec.vrrp.map(|written| written.value), &cluster_id)?,
        health: probes?,
        api,
        etcd: etcd(spec.etcd?.value)?,
        follows,
        settings: EtcdSettings { revoked, ..settings },
        firewall,
        image,
        backup,
        acknowledged: spec.acknowledge.map_or_else(Default::default, |written| acknowledgements(&written.value)),
        ca: pki.as_ref().and_then(|pki| pki.ca.as_ref()).map(|written| written.value.0),
        trust,
        renewal: match pki.and_then(|pki| pki.renewal) {
            Some(written) => Some(renewal(written.value)?),
            None => None,
        },
        cluster_id,
    })
}

fn vip(written: document::Vip) -> Option<Vip> {
    Some(Vip {
        addresses: written.addresses?.value.into_iter().map(|written| written.value).collect(),
        interface: written.interface?.value,
        detect_conflicts: written.detect_conflicts.is_none_or(|written| written.value),
    })
}

fn router(written: document::Router, cluster_id: &ClusterId) -> Option<super::Router> {
    let probes = written.health.into_iter().flat_map(|written| written.value);
    Some(super::Router {
        vip: vip(written.vip?.value)?,
        vrrp: vrrp(Some(written.vrrp?.value), cluster_id)?,
        health: probes.map(|written| probe(written.value)).collect::<Option<_>>()?,
    })
}

fn renewal(written: document::Renewal) -> Option<Renewal> {
    Some(Renewal {
        url: written.url?.value.0,
        serving_url: written.serving_url.map(|written| written.value.0),
        ca: written.ca.map(|written| written.value.pem().to_owned()),
    })
}

pub(super) fn master(written: document::Master) -> Option<Master> {
    let identity = written.identity?.value;
    Some(Master {
        name: written.name?.value,
        address: written.address?.value,
        identity: Identity {
            machine_id: identity.machine_id.map(|written| written.value),
            mac: identity.mac.map(|written| written.value),
            hostname: identity.hostname.map(|written| written.value.0),
            serial: identity.serial.map(|written| written.value.0),
            uuid: identity.uuid.map(|written| written.value.0),
        },
        interface: written.interface.map(|written| written.value),
        role: written.role.map(|written| written.value).unwrap_or_default(),
    })
}

fn vrrp(written: Option<document::Vrrp>, cluster_id: &ClusterId) -> Option<Vrrp> {
    let router_id = written.as_ref().and_then(|vrrp| vrrp.router_id.as_ref());
    let interval = written.as_ref().and_then(|vrrp| vrrp.advertise_interval.as_ref());
    Some(Vrrp {
        router_id: match router_id {
            Some(written) => Vrid::try_from(u8::try_from(written.value.number).ok()?).ok()?,
            None => derived_router_id(cluster_id),
        },
        advertise_interval_cs: match interval {
            Some(written) => u16::try_from(written.value.0 / 10).ok()?,
            None => ADVERTISE_INTERVAL_CS,
        },
        transport: written
            .as_ref()
            .and_then(|vrrp| vrrp.transport.as_ref())
            .map_or(Transport::Multicast, |written| written.value),
        preempt: written.as_ref().and_then(|vrrp| vrrp.preempt.as_ref()).is_some_and(|written| written.value),
        preempt_delay: written
            .as_ref()
            .and_then(|vrrp| vrrp.preempt_delay.as_ref())
            .map_or(Duration::ZERO, |written| written.value.duration()),
        version: written
            .as_ref()
            .and_then(|vrrp| vrrp.version.as_ref())
            .map_or(VrrpVersion::V3, |written| written.value),
        checksum: written
            .as_ref()
            .and_then(|vrrp| vrrp.checksum.as_ref())
            .map_or(VrrpChecksum::MessageOnly, |written| written.value),
        password: written.and_then(|vrrp| vrrp.password).map(|written| written.value),
    })
}

/// Two clusters on one link collide in one case of 255 and not always, as they would with a fixed default.
pub(super) fn derived_router_id(cluster_id: &ClusterId) -> Vrid {
    let sum = cluster_id.as_str().bytes().fold(0_u32, |sum, byte| sum.wrapping_mul(31).wrapping_add(u32::from(byte)));
    let octet = u8::try_from(sum % 255 + 1).unwrap_or(1);
    // 1 to 255 by construction.
    Vrid::try_from(octet).unwrap_or_else(|_| unreachable!("{octet} is not 0"))
}

fn api(written: document::Api, networks: Option<&document::Networks>) -> Option<Api> {
    let port = written.port.map_or(Some(API_PORT), |written| u16::try_from(written.value.number).ok())?;
    let user = written.user.map_or_else(|| "root".to_owned(), |written| written.value.0);
    let ranges = networks.and_then(|networks| networks.services.as_ref());
    let firsts = ranges.iter().flat_map(|ranges| &ranges.value).map(|range| range.value.first_host());
    let serving = written.serving.is_some_and(|written| written.value).then(|| firsts.collect());
    let endpoint = written.endpoint.map(|name| name.value.0.to_ascii_lowercase());
    let names = super::host::values(&written.names).into_iter().map(|name| name.0).collect();
    let renew = written.renew.is_some_and(|written| written.value);
    let service = written.service.map(|written| written.value).unwrap_or_default();
    let hardened = written.hardened.is_some_and(|written| written.value);
    let kubelet_certificates = written.kubelet_certificates.is_some_and(|written| written.value);
    let withdraw_pods = written.withdraw_pods.is_some_and(|written| written.value);
    Some(Api { port, user, serving, renew, hardened, kubelet_certificates, withdraw_pods, service, endpoint, names })
}

/// Returns the probe of an API server where the manifest names it and no probe. Not `/readyz`: that fails as soon as it
/// has to stop.
fn livez(api: &Api) -> Probe {
    Probe {
        target: ProbeTarget::Https(format!("https://127.0.0.1:{}/livez", api.port)),
        expect: Vec::new(),
        interval: PROBE_INTERVAL,
        fall: PROBE_FALL,
        rise: PROBE_RISE,
    }
}

fn probe(written: document::Probe) -> Option<Probe> {
    let target = match (written.https, written.http, written.tcp) {
        (Some(url), None, None) => ProbeTarget::Https(url.value.0),
        (None, Some(url), None) => ProbeTarget::Http(url.value.0),
        (None, None, Some(socket)) => ProbeTarget::Tcp(socket.value.0),
        _ => return None,
    };
    let streak = |written: Option<Written<Bounded<_>>>, default| match written {
        Some(written) => u8::try_from(written.value.number).ok(),
        None => Some(default),
    };
    let expect = written.expect.map_or_else(Vec::new, |written| written.value);
    Some(Probe {
        target,
        expect: expect.iter().filter_map(|code| u16::try_from(code.value.number).ok()).collect(),
        interval: written.interval.map_or(PROBE_INTERVAL, |written| written.value.duration()),
        fall: streak(written.fall, PROBE_FALL)?,
        rise: streak(written.rise, PROBE_RISE)?,
    })
}

fn backup(written: document::Backup) -> Option<Backup> {
    let keep = written.keep.map(|written| written.value);
    let (keep, default) = (keep.as_ref(), Backup::default());
    let kept = |written: Option<&Option<Written<Bounded<KeepBounds>>>>, default: usize| match written
        .and_then(Option::as_ref)
    {
        Some(written) => usize::try_from(written.value.number).ok(),
        None => Some(default),
    };
    Some(Backup {
        every: written.every.map_or(default.every, |written| written.value.0),
        keep: Keep {
            hourly: kept(keep.map(|keep| &keep.hourly), default.keep.hourly)?,
            daily: kept(keep.map(|keep| &keep.daily), default.keep.daily)?,
            monthly: kept(keep.map(|keep| &keep.monthly), default.keep.monthly)?,
        },
        to: written.to.map_or(Some(default.to), |written| store(written.value))?,
        recipients: super::host::values(&written.recipients).into_iter().map(|it| it.0).collect(),
    })
}

fn store(written: document::BackupTarget) -> Option<Store> {
    match (written.directory, written.s3) {
        (Some(directory), None) => Some(Store::Directory(directory.value.0.into())),
        (None, Some(s3)) => Some(Store::Bucket(bucket(s3.value)?)),
        _ => None,
    }
}

fn bucket(written: document::Bucket) -> Option<Bucket> {
    Some(Bucket {
        endpoint: written.endpoint?.value.0,
        bucket: written.bucket?.value.0,
        prefix: written.prefix.map_or_else(String::new, |prefix| prefix.value.0 + "/"),
        region: written.region.map_or_else(|| REGION.to_owned(), |region| region.value.0),
        virtual_host: written.virtual_host.is_some_and(|wanted| wanted.value),
        ca: written.ca.map(|ca| ca.value.pem().to_owned()),
    })
}

fn etcd(written: document::Etcd) -> Option<EtcdPhase> {
    match (written.phase, written.formed, written.recovery) {
        (Some(_), None, None) => Some(EtcdPhase::Genesis),
        (None, Some(formed), None) => Some(EtcdPhase::Formed { cluster_id: formed.value.cluster_id?.value.0 }),
        (None, None, Some(recovery)) => Some(EtcdPhase::Recovery(self::recovery(recovery.value)?)),
        _ => None,
    }
}

fn recovery(written: document::Recovery) -> Option<Recovery> {
    let backup = match written.backup.map(|written| written.value) {
        Some(backup) => {
            Some(DroppedBackup { digest: backup.sha256?.value, taken_at: backup.taken_at.map(|written| written.value) })
        }
        None => None,
    };
    let snapshot = written.snapshot.map(|written| written.value);
    Some(Recovery {
        lost: written.lost_cluster_id?.value.0,
        from: written.from?.value,
        snapshot: backup.map(|backup| backup.digest).or(snapshot),
        backup,
        instead_of: written.instead_of.map(|written| written.value),
        expires_at: written.expires_at?.value,
        discards: written.discards.map(|written| written.value),
    })
}

fn settings(written: &document::Etcd) -> EtcdSettings {
    let default = EtcdSettings::default();
    let heartbeat = written.heartbeat.as_ref().map_or(default.heartbeat, |written| written.value.duration());
    EtcdSettings {
        quota: written.quota.as_ref().map(|written| written.value),
        heartbeat,
        election: written.election.as_ref().map_or_else(|| election_for(heartbeat), |written| written.value.duration()),
        snapshot_count: written.snapshot_count.as_ref().map_or(default.snapshot_count, |written| written.value.number),
        auto_compaction: written.auto_compaction.as_ref().map_or(default.auto_compaction, |written| written.value),
        max_request: written.max_request_bytes.as_ref().map_or(default.max_request, |written| written.value),
        metrics: written.metrics.as_ref().is_some_and(|written| written.value),
        pageable: written.lock_memory.as_ref().is_some_and(|written| !written.value),
        defragment: defragment(written.defragment.as_ref().map(|written| &written.value)),
        ..default
    }
}

fn firewall_of(written: &document::Firewall) -> Firewall {
    let networks = |written: &Option<Written<Vec<Written<Cidr>>>>| -> Vec<Cidr> {
        written.iter().flat_map(|written| &written.value).map(|written| written.value).collect()
    };
    Firewall { masters: networks(&written.masters), clients: networks(&written.clients) }
}

fn image(written: document::Image) -> Option<Image> {
    let window = match written.window {
        Some(window) => Some(Window {
            days: window.value.days.into_iter().flat_map(|days| days.value).map(|day| day.value.0).collect(),
            from: window.value.from?.value.0,
            length: window.value.length?.value.duration(),
        }),
        None => None,
    };
    let source = written.source.zip(written.sha256);
    Some(Image {
        version: written.version?.value,
        source: source.map(|(place, sha256)| Source { place: place.value, sha256: sha256.value }),
        canary: written.canary.map(|written| written.value),
        window,
    })
}

fn defragment(written: Option<&document::Defragment>) -> Defragment {
    let default = Defragment::default();
    let share = written.and_then(|written| written.free_share.as_ref());
    let size = written.and_then(|written| written.free_size.as_ref());
    Defragment {
        share: share.map_or(default.share, |written| written.value),
        size: size.map_or(default.size, |written| written.value),
    }
}

/// Returns `spec.acknowledge` in the words of the quorum policy.
pub(super) fn acknowledgements(written: &document::Acknowledge) -> Acknowledgements {
    Acknowledgements {
        seven_masters: written.seven_masters.as_ref().is_some_and(|written| written.value),
        even_masters_until: written.even_masters_until.as_ref().map(|written| Generation(written.value.number)),
        single_master_remains: written.single_master_remains.as_ref().is_some_and(|written| written.value),
    }
}

/// One second, the default of RFC 9568 §6.1.
const ADVERTISE_INTERVAL_CS: u16 = 100;
/// The port that kubeadm and most others use.
pub const API_PORT: u16 = 6443;
/// Servers other than Amazon's take it unless they were set to another one.
const REGION: &str = "us-east-1";
/// Short against the time clients wait, long against one slow answer.
const PROBE_INTERVAL: Duration = Duration::from_secs(1);
/// One lost answer is not a failure; three in a row are.
const PROBE_FALL: u8 = 3;
/// One answer after a failure is not health yet.
const PROBE_RISE: u8 = 2;

#[cfg(test)]
mod tests;
