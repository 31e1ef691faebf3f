//! The requests that a master answers, one method each.

use super::ssh::{Connection, LONG, Limit, ORDINARY, Reply, SLOW};
use super::status::Report;
use super::{Error, Result};
use crate::progress::Upload;
use base64ct::{Base64, Encoding as _};
use jiff::Timestamp;
use quorate_base::ident::Digest;
use quorate_base::out::NOT_DONE;
use quorate_base::paths::Paths;
use quorate_base::{not_done, sanitize};
use quorate_model::kubernetes::workers::Call;
use quorate_model::kubernetes::{Request, Step, UPLOADED_KUBEADM};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::parse::parse_in_force;
use quorate_model::pki::history::History;
use quorate_model::pki::ledger::Issued;
use quorate_model::pki::set::CertificateSet;
use quorate_model::protocol::{Delivery, Receipt};
use quorate_model::trust::chain::TrustChain;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use std::io::Read;
use std::net::IpAddr;
use std::time::Duration;

const IN_FORCE: &str = "/var/lib/quorate/manifests/current/manifest.yaml";
const DROP: &str = "/run/quorate/drop";
const CLAIM_FILE: &str = "/run/quorate-delivery";

pub(super) const WRITE: &str = include_str!("scripts/write-file.sh");
const HISTORY: &str = "/var/lib/quorate/history.jsonl";
/// Prints the parts of [`Keys`], each ended by a null byte.
const KEYS: &str = include_str!("scripts/read-keys.sh");
/// Prints some of the stored manifests, each ended by a null byte. It takes the number to leave out, and that to print.
const EARLIER: &str = include_str!("scripts/earlier-manifests.sh");
/// So many of the largest manifests fit into one answer.
const EARLIER_AT_ONCE: usize = 100;
/// Takes a generation, a digest, seconds and a date. Prints the seconds that are left of a claim in its way, or null.
const CLAIM: &str = include_str!("scripts/claim.sh");

/// The manifest in force on a master.
#[derive(Debug, Clone)]
pub struct InForce {
    /// The manifest.
    pub manifest: Manifest,
    /// Its text.
    pub text: String,
}

/// A master's certificates and records.
#[derive(Debug, Default)]
pub struct Keys {
    /// The installed certificates.
    pub installed: Option<CertificateSet>,
    /// The copies that its member and its API server read.
    pub copies: Vec<Issued>,
    /// True when the installed certificates came without keys.
    pub is_marked_enrolled: bool,
    /// For an encrypted BareOS disk: the digest of its recovery key, once a workstation has stored that.
    pub recovery_key: Option<Option<Digest>>,
    /// The digest and date of the last manifest that a workstation began to deliver.
    pub claimed: Option<(Digest, Timestamp)>,
    /// The output of its `quorate --version`.
    pub version: String,
    /// The files that decide whom it trusts.
    pub trust: TrustChain,
    /// The hosts that `--open-firewall` has admitted.
    pub admitted: Vec<IpAddr>,
    /// Its copy of the cluster's history.
    pub history: History,
}

/// The position of a master's etcd member when it last had a quorum.
#[derive(Debug, Clone, Copy, Deserialize)]
pub struct Reached {
    /// The etcd cluster.
    pub cluster: u64,
    /// The index of the last entry that it applied.
    pub applied: u64,
}

impl Connection {
    /// Logs in and does nothing, so that ssh asks its questions now.
    pub fn log_in(&self) -> Result {
        self.output(&["true"], &[]).map(drop)
    }

    /// Returns the manifest in force.
    pub fn in_force(&self) -> Result<Option<InForce>> {
        self.in_force_within(Limit::of(ORDINARY))
    }

    pub(super) fn in_force_within(&self, limit: Limit) -> Result<Option<InForce>> {
        let Some(text) = self.read_within(limit, IN_FORCE)? else { return Ok(None) };
        let parsed = parse_in_force(self.name.as_str(), text.as_bytes()).map_err(|why| self.unreadable(why))?;
        Ok(Some(InForce { manifest: parsed.manifest, text }))
    }

    /// Returns the signatures of the manifest in force.
    pub fn signature(&self) -> Result<String> {
        Ok(self.read(&format!("{IN_FORCE}.sig"))?.unwrap_or_default())
    }

    /// Returns the certificate of Kubernetes' CA, if the host has one.
    pub fn kubernetes_ca(&self) -> Result<Option<String>> {
        self.read("/etc/kubernetes/pki/ca.crt")
    }

    /// Returns the status.
    pub fn status(&self) -> Result<Report> {
        let reply = self.run(Limit::of(ORDINARY), &["quorate", "status", "--json"], std::io::empty())?;
        let Ok(document) = sanitize::json::<serde_json::Value>(&reply.output) else {
            return Err(self.failed(1, format!("it has no status: {}", reply.errors)));
        };
        let summary = serde_json::from_value(document.clone()).map_err(|why| self.unreadable(why))?;
        Ok(Report { document, summary, code: reply.code })
    }

    /// Returns the installed certificates and the master's copy of the cluster's history.
    pub fn keys(&self) -> Result<Keys> {
        let output = self.output(&["sh", "-ec", KEYS, HISTORY, CLAIM_FILE], &[])?;
        let text = String::from_utf8_lossy(&output);
        let mut parts = text.splitn(9, '\0');
        let [installed, copies, marker, disk, claim, version, trust, admitted, history] =
            [(); 9].map(|()| parts.next().unwrap_or_default());
        let file = |line: &str| {
            let (name, encoded) = line.split_once(' ')?;
            Some((name.to_owned(), String::from_utf8_lossy(&Base64::decode_vec(encoded).ok()?).into_owned()))
        };
        Ok(Keys {
            trust: TrustChain(trust.lines().filter_map(file).collect()),
            admitted: admitted.lines().filter_map(|line| line.parse().ok()).collect(),
            installed: CertificateSet::read(installed, &self.name),
            copies: copies
                .split_inclusive("-----END CERTIFICATE-----")
                .flat_map(|it| Issued::all_in(it, &self.name))
                .collect(),
            is_marked_enrolled: !marker.is_empty(),
            recovery_key: disk.strip_prefix("encrypted").map(|rest| rest.split_whitespace().next()?.parse().ok()),
            claimed: claim.trim().split_once(' ').and_then(|(digest, date)| digest.parse().ok().zip(date.parse().ok())),
            version: sanitize::line(version.trim()),
            history: History::read(history),
        })
    }

    /// Appends to the master's copy of the history.
    pub fn record(&self, lines: &str) -> Result {
        self.output(&["sh", "-c", include_str!("scripts/append.sh"), HISTORY], lines.as_bytes()).map(drop)
    }

    /// Returns the manifests that the master has accepted, without their workers.
    pub fn earlier(&self) -> Result<Vec<Manifest>> {
        let mut all = Vec::new();
        for seen in (0_usize..).step_by(EARLIER_AT_ONCE) {
            let output = self.output(&["sh", "-c", EARLIER, &seen.to_string(), &EARLIER_AT_ONCE.to_string()], &[])?;
            let texts: Vec<_> = output.split(|byte| *byte == 0).collect();
            all.extend(texts.iter().filter_map(|text| Some(parse_in_force("", text).ok()?.manifest.without_workers())));
            if texts.len() <= EARLIER_AT_ONCE {
                break;
            }
        }
        Ok(all)
    }

    /// Returns the position of the etcd member. That record outlives the data.
    pub fn reached(&self) -> Result<Option<Reached>> {
        self.read_json("/var/lib/quorate/etcd/reached.json")
    }

    /// Returns whether etcd's data directory has a database and a log.
    pub fn has_data(&self) -> Result<bool> {
        self.answer(&["sh", "-c", include_str!("scripts/has-etcd-data.sh")], &[])
    }

    /// Returns the digest and the date of the master's newest snapshot.
    pub fn newest_snapshot(&self) -> Result<Option<(Digest, Timestamp)>> {
        self.answer_within(Limit::of(SLOW), &["sh", "-ec", include_str!("scripts/newest-snapshot.sh")], &[])
    }

    /// Restarts a full member with the raised quota. Returns false if it needs no restart.
    pub fn raise_quota(&self, accepts_pause: bool) -> Result<bool> {
        let words =
            [&["quorate", "etcd", "raise-quota", "--json"], accepts_pause.then_some("--yes").as_slice()].concat();
        Ok(self.answer_within::<serde_json::Value>(Limit::of(LONG), &words, &[])?["restarted"] == true)
    }

    /// Keeps other workstations from delivering a rival of `manifest` for `time`, or with zero, ends that. Returns the
    /// seconds that are left of another workstation's claim, if one is in the way.
    pub fn claim(&self, manifest: &Manifest, time: Duration) -> Result<Option<u64>> {
        let [generation, digest, seconds] =
            [manifest.generation.to_string(), manifest.digest.to_string(), time.as_secs().to_string()];
        self.answer(
            &["sh", "-ec", CLAIM, CLAIM_FILE, &generation, &digest, &seconds, &manifest.issued_at.to_string()],
            &[],
        )
    }

    /// Asks whether the master would accept `delivery`. It gets no private key, having yet to prove who it is.
    pub fn check(&self, delivery: &Delivery) -> Result {
        let input = self.json(&Delivery { bundle: None, ..delivery.clone() })?;
        self.answer::<Receipt>(&["quorate", "receive", "--check"], &input).map(drop)
    }

    /// Does the same for a delivery without signatures.
    pub fn rehearse(&self, delivery: &Delivery) -> Result {
        self.answer::<Receipt>(&["quorate", "receive", "--check", "--unsigned"], &self.json(delivery)?).map(drop)
    }

    /// Delivers a manifest that has passed [`Connection::check`], and returns the master's time.
    pub fn deliver(&self, delivery: &Delivery) -> Result<Timestamp> {
        Ok(self.answer::<Receipt>(&["quorate", "receive"], &self.json(delivery)?)?.at)
    }

    /// Puts a file and its signatures into the drop directory, and returns the master's time.
    pub fn drop_signed(&self, name: &str, text: &str, signature: &str) -> Result<Timestamp> {
        self.drop_file(&format!("{name}.sig"), signature)?;
        self.drop_file(name, text)
    }

    /// Undoes [`Connection::drop_signed`].
    pub fn withdraw(&self, name: &str) -> Result {
        self.output(&["rm", "-f", &format!("{DROP}/{name}"), &format!("{DROP}/{name}.sig")], &[]).map(drop)
    }

    /// Returns the accepted trust file of this version.
    pub fn trust_file(&self, version: u64) -> Result<Option<String>> {
        self.read(&format!("/var/lib/quorate/trust/{version}.yaml"))
    }

    /// Runs reconcile now, ahead of its timer.
    pub fn reconcile(&self) -> Result {
        self.output_within(Limit::of(ORDINARY * 2), &["timeout", "30", "systemctl", "start", "quorate-reconcile"], &[])
            .map(drop)
    }

    /// Returns the id of the current boot.
    pub fn boot_id(&self) -> Result<Vec<u8>> {
        self.output(&["cat", "/proc/sys/kernel/random/boot_id"], &[])
    }

    /// Reboots the master: at once, or within a time and with a reason under the lock.
    pub fn reboot(&self, politely: Option<(Duration, &str)>) -> Result {
        let flags = match politely {
            Some((wait, reason)) => vec![format!("--wait={}s", wait.as_secs()), format!("--reason={reason}")],
            None => vec!["--force".into()],
        };
        let limit = Limit::of(SLOW.saturating_add(politely.unwrap_or_default().0));
        self.succeeded(self.show(limit, &command(&["reboot"], &flags), &[])?).map(drop)
    }

    /// Returns the support bundle.
    pub fn report(&self) -> Result<Vec<u8>> {
        self.output_within(Limit::of(SLOW), &["quorate", "report", "--output", "-"], &[])
    }

    /// Runs the user's own `arguments`. Output streams, except for JSON, which must not mix with a login script's text.
    /// They may ask the master to `wait`.
    pub fn forward(&self, arguments: &[String], wait: Duration, input: &[u8]) -> Result<Reply> {
        let limit = Limit::of(LONG.saturating_add(wait));
        let (words, is_json) = (command(&[], arguments), arguments.iter().any(|word| word == "--json"));
        Ok(if is_json { self.run(limit, &words, input)? } else { self.show(limit, &words, input)? })
    }

    /// Carries out one step of `quorate kubernetes`.
    pub fn kubernetes<T: DeserializeOwned>(&self, request: &Request) -> Result<T> {
        let only_reads = matches!(request.step, Step::Survey | Step::Nodes | Step::Keys | Step::Settings);
        let is_short = only_reads || matches!(&request.step, Step::Workers(call) if !matches!(call, Call::Mark(..)));
        let limit = Limit::of(if is_short { ORDINARY * 4 } else { LONG });
        match self.answer_within(limit, &["quorate", "kubernetes", "step"], &self.json(request)?) {
            Err(Error::Failed { code: 2, cause, .. }) => {
                Err(self.failed(2, cause + "; install this version of quorate there"))
            }
            answer => answer,
        }
    }

    /// Does the same in a hurry, and gives up after so many seconds.
    pub fn kubernetes_within<T: DeserializeOwned>(&self, seconds: u32, request: &Request) -> Result<T> {
        self.answer_within(
            Limit { login: super::HURRIED_LOGIN, ..Limit::beyond(seconds) },
            &["timeout", "--verbose", "--kill-after=1", &seconds.to_string(), "quorate", "kubernetes", "step"],
            &self.json(request)?,
        )
    }

    /// Has the master's status ask for a restart of its control plane, until that has happened.
    pub fn owe_restart(&self) -> Result {
        self.output(&["sh", "-c", WRITE, &Paths::default().kubernetes_stale().to_string_lossy()], &[]).map(drop)
    }

    /// Stores the kubeadm that an upgrade brings along.
    pub fn upload_kubeadm(&self, program: &[u8]) -> Result {
        self.upload(UPLOADED_KUBEADM, Digest::of(program), "700", program.len() as u64, program)
    }

    /// Saves a snapshot of etcd as `file` on the master.
    pub fn snapshot(&self, file: &str) -> Result {
        self.output_within(Limit::of(LONG), &["quorate", "etcd", "snapshot", file], &[]).map(drop)
    }

    /// Tests the traffic to the other masters of the manifest `text`. `program` is the path of quorate there.
    pub fn preflight(
        &self,
        program: &str,
        text: &str,
        skip: &[quorate_base::ident::NodeName],
    ) -> Result<Vec<quorate_model::protocol::Problem>> {
        let flags: Vec<_> = skip.iter().map(|name| format!("--skip={name}")).collect();
        let mut words = command(&["preflight", "--raw", "-"], &flags);
        words[0] = program;
        self.answer_within(Limit::of(SLOW), &words, text.as_bytes())
    }

    /// Reads an object or a list from the Kubernetes API.
    pub fn api_object(&self, path: &str) -> Result<serde_json::Value> {
        let admin = "--kubeconfig=/etc/kubernetes/admin.conf";
        self.answer(&["env", "NO_PROXY=*", "kubectl", admin, "--request-timeout=15s", "get", "--raw", path], &[])
    }

    /// Returns the progress of the migration.
    pub fn migration(&self) -> Result<quorate_model::protocol::Progress> {
        Ok(self.read_json("/var/lib/quorate-migration/progress.json")?.unwrap_or_default())
    }

    /// Migrates as far as the master can without waiting.
    pub fn migrate(&self, is_back: bool, is_dry_run: bool, consent: &quorate_model::protocol::Consent) -> Result {
        let switches = [is_back.then(|| "--back".into()), is_dry_run.then(|| "--dry-run".into())];
        let mut flags: Vec<String> = switches.into_iter().flatten().collect();
        flags.extend(consent.without.iter().map(|name| format!("--without={name}")));
        flags.extend(consent.accepted.iter().map(|loss| format!("--accept={loss}")));
        self.succeeded(self.show(Limit::of(LONG), &command(&["migrate", "--wait=0s"], &flags), &[])?).map(drop)
    }

    fn drop_file(&self, name: &str, text: &str) -> Result<Timestamp> {
        self.answer(&["sh", "-c", WRITE, &format!("{DROP}/{name}")], text.as_bytes())
    }

    pub(super) fn read(&self, path: &str) -> Result<Option<String>> {
        self.read_within(Limit::of(ORDINARY), path)
    }

    fn read_within(&self, limit: Limit, path: &str) -> Result<Option<String>> {
        let text = String::from_utf8(self.output_within(
            limit,
            &["sh", "-c", include_str!("scripts/read-file.sh"), path],
            &[],
        )?);
        Ok(Some(text.map_err(|why| self.unreadable(format!("{path}: {why}")))?).filter(|text| !text.is_empty()))
    }

    pub(super) fn read_json<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        let parse = |text: String| serde_json::from_str(&text).map_err(|why| self.unreadable(format!("{path}: {why}")));
        self.read(path)?.map(parse).transpose()
    }

    /// Returns the parsed output of an ordinary request.
    pub(super) fn answer<T: DeserializeOwned>(&self, words: &[&str], input: &[u8]) -> Result<T> {
        self.answer_within(Limit::of(ORDINARY), words, input)
    }

    /// Returns the parsed output. An error leaves that out, because it may hold keys.
    pub(super) fn answer_within<T: DeserializeOwned>(&self, limit: Limit, words: &[&str], input: &[u8]) -> Result<T> {
        serde_json::from_slice(&self.output_within(limit, words, input)?).map_err(|_| self.unreadable("unknown JSON"))
    }

    pub(super) fn output(&self, words: &[&str], input: &[u8]) -> Result<Vec<u8>> {
        self.output_within(Limit::of(ORDINARY), words, input)
    }

    pub(super) fn output_within(&self, limit: Limit, words: &[&str], input: &[u8]) -> Result<Vec<u8>> {
        self.succeeded(self.run(limit, words, input)?)
    }

    /// Returns whether the host has this `file` with this `digest`.
    pub(super) fn has_file(&self, file: &str, digest: Digest) -> Result<bool> {
        self.answer_within(
            Limit::of(SLOW),
            &["sh", "-c", include_str!("scripts/has-file.sh"), file, &digest.to_string()],
            &[],
        )
    }

    /// Streams `content` into `file`, for as long as that makes progress. Only content with this `digest` is kept.
    pub(super) fn upload(&self, file: &str, digest: Digest, mode: &str, bytes: u64, content: impl Read) -> Result {
        let content = Upload::of(&self.name, file, bytes, content);
        let words = ["sh", "-c", include_str!("scripts/upload.sh"), file, &digest.to_string(), mode];
        self.succeeded(self.run(Limit::of(SLOW), &words, content)?).map(drop)
    }

    pub(super) fn succeeded(&self, Reply { code, output, errors, .. }: Reply) -> Result<Vec<u8>> {
        match errors.trim_start_matches("quorate: ") {
            said if code == 0 => {
                said.split(NOT_DONE).skip(1).for_each(|work| not_done!("{}: {work}", self.name));
                Ok(output)
            }
            cause if cause.contains("unrecognized subcommand") => Err(Error::TooOld(self.name.clone())),
            "" => Err(self.failed(code, format!("exit code {code} {}", sanitize::bytes(&output)))),
            cause => Err(self.failed(code, cause.into())),
        }
    }

    pub(super) fn json(&self, request: &impl serde::Serialize) -> Result<Vec<u8>> {
        serde_json::to_vec(request).map_err(|why| self.failed(1, format!("cannot write the request: {why}")))
    }

    pub(super) fn failed(&self, code: i32, cause: String) -> Error {
        Error::Failed { master: format!("{} ({})", self.name, self.address), code, cause }
    }

    pub(super) fn unreadable(&self, why: impl ToString) -> Error {
        Error::Unreadable(self.name.clone(), why.to_string())
    }
}

fn command<'a>(verb: &[&'a str], flags: &'a [String]) -> Vec<&'a str> {
    ["quorate"].into_iter().chain(verb.iter().copied()).chain(flags.iter().map(String::as_str)).collect()
}
