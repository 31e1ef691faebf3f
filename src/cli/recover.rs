//! `quorate recover`: looks at what is left after a lost quorum, drafts `spec.etcd.recovery`, and prints the next steps.

use super::cluster::{self, LoginArgs};
use super::draft::Draft;
use super::{Exit, report};
use crate::clock::now;
use crate::foreign;
use crate::hashing::Hasher;
use crate::ident::{ClusterId, Digest, Generation, NodeName};
use crate::manifest::host::joined;
use crate::manifest::next::{successor, with_phase};
use crate::manifest::{EtcdPhase, Manifest};
use crate::remote::cluster::{Cluster, Host};
use crate::remote::plan::knows_lost_cluster;
use crate::remote::plan::recovery::{Choice, Disk, Source, choose, lacks_keys, refuses_data};
use crate::remote::{self, word};
use anyhow::{Context, Result, anyhow, ensure};
use jiff::{SignedDuration, Timestamp};
use quorate_base::{sayln, warnln};
use std::path::{Path, PathBuf};

/// Arguments of `quorate recover`.
#[derive(Debug, clap::Args)]
#[command(after_help = "It changes only the file. Exit codes: 0 drafted, 3 no recovery is needed or possible.")]
pub struct RecoverArgs {
    /// The manifest; it is rewritten in place
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// The master that restores the data, even if it is off [default: the survivor with the newest data]
    #[arg(long, value_name = "NAME")]
    from: Option<NodeName>,
    /// Restore the snapshot with this SHA-256, from that master's /var/lib/quorate/etcd/snapshots
    #[arg(long, value_name = "SHA256", requires = "from", conflicts_with = "backup")]
    snapshot: Option<Digest>,
    /// Restore this backup.db, which 'quorate backup decrypt' writes beside its backup.json
    #[arg(long, value_name = "FILE")]
    backup: Option<PathBuf>,
    #[command(flatten)]
    login: LoginArgs,
}

/// The fields of backup.json that a draft needs.
#[derive(serde::Deserialize)]
#[serde(rename_all = "camelCase")]
struct Label {
    cluster: ClusterId,
    generation: Generation,
    etcd: String,
    taken_at: Timestamp,
    snapshot: Digest,
}

/// Runs the verb.
///
/// # Errors
/// The quorum is not lost, or there is no data to recover from; the file is unchanged then.
pub fn run(args: &RecoverArgs) -> Result<Exit> {
    let mut draft = Draft::read(&args.manifest)?;
    cluster::named(&draft.manifest, args.from.as_slice()).context("--from")?;
    let (source, backed_up) = match &args.backup {
        Some(file) => read_backup(file, &draft.manifest).context(Exit::Usage)?,
        None => (args.snapshot.map_or(Source::Member, Source::Snapshot), Generation(0)),
    };
    let cluster = Cluster::observe(&args.login.login(), &draft.manifest, &[]);
    draft.follow(&cluster, None, false)?;
    let disks = cluster.hosts.iter().filter_map(|host| inspect(host).transpose()).collect::<Result<Vec<_>, _>>()?;
    if cluster.hosts.iter().any(|host| host.answer.is_err()) {
        sayln!(
            "\nA master with an encrypted disk does not answer while it is locked. If its console asks for a recovery key,\n\
             unlock it with the key from 'recovery-keys' instead of recovering: that loses nothing."
        );
    }
    let choice = choose(&draft.manifest, &cluster, &disks, args.from.as_ref(), source);
    let choice = choice.map_err(anyhow::Error::msg).context(Exit::Refused)?;
    write(&mut draft, &cluster, &choice, backed_up)?;
    let (file, from) = (foreign::path(&args.manifest), &choice.from);
    match source {
        Source::Member => {
            sayln!("\n'{file}' now recovers etcd from {from}, and loses any write that {from} had not committed:")
        }
        Source::Snapshot(_) => {
            sayln!("\n'{file}' now recovers etcd from a snapshot on {from}, and loses all later writes:")
        }
        Source::Backup { taken_at, .. } => {
            sayln!("\n'{file}' now recovers etcd from the backup of {taken_at:.0}, and loses all later writes:");
        }
    }
    draft.print_edits();
    draft.save()?;
    sayln!("Next:");
    (1..).zip(next_steps(args, &cluster, from)).for_each(|(number, step)| sayln!("  {number}. {step}"));
    if args.backup.is_none() && lacks_keys(&draft.manifest, &cluster, from) {
        sayln!(
            "\n{from} is the arbiter, so the API stays down until a server runs. It lacks Kubernetes' CA keys, the service\n\
             account key and the key of the Secrets. A server that returns with its /etc/kubernetes has them. For new\n\
             servers, run 'quorate backup decrypt' on the newest backup, and then\n\
             'quorate kubernetes up --keys kubernetes-keys.json'. Without these keys, encrypted Secrets are lost."
        );
    }
    Ok(Exit::Fine)
}

/// Returns a decrypted backup, and the generation that was in force when it was taken.
fn read_backup(file: &Path, manifest: &Manifest) -> Result<(Source, Generation)> {
    let shown = foreign::path(file);
    let again = "give the backup.db that 'quorate backup decrypt' writes, beside its backup.json";
    let label = report::read(&file.with_file_name("backup.json")).context(again)?;
    let label: Label = serde_json::from_slice(&label).with_context(|| format!("cannot read backup.json; {again}"))?;
    ensure!(
        label.cluster == manifest.cluster_id,
        "'{shown}' is of cluster {}; fetch one of this cluster",
        label.cluster
    );
    let digest =
        std::fs::File::open(file).and_then(Hasher::of).with_context(|| format!("cannot read '{shown}'"))?.digest();
    ensure!(
        digest == label.snapshot && file.ends_with("backup.db"),
        "'{shown}' is not the file that backup.json describes; {again}"
    );
    let cluster = u64::from_str_radix(&label.etcd, 16).context("backup.json names no etcd cluster")?;
    Ok((Source::Backup { digest, taken_at: label.taken_at, cluster }, label.generation))
}

/// Prints and returns what a master has; none if it does not answer.
fn inspect(host: &Host) -> remote::Result<Option<Disk>> {
    let name = host.master.name.clone();
    if let Err(why) = &host.answer {
        sayln!("{name}  no answer from {why}");
        return Ok(None);
    }
    let has_files = host.connection.has_data()?;
    let has_data = has_files && !host.status().is_some_and(refuses_data);
    let reached = match host.connection.reached() {
        Err(remote::Error::Unreadable(..)) => None,
        reached => reached?,
    };
    match reached {
        Some(at) if has_data => sayln!("{name}  has etcd cluster {:016x} up to entry {}", at.cluster, at.applied),
        None if has_data => sayln!("{name}  has etcd data of unknown age"),
        _ if has_files => sayln!("{name}  refuses its etcd data; 'quorate status --on {name}' says why"),
        Some(_) => sayln!("{name}  has lost its etcd data; if a disk is only not mounted, mount it instead"),
        None => sayln!("{name}  has never been an etcd member"),
    }
    let snapshot = if has_data { None } else { host.connection.newest_snapshot()? };
    Ok(Some(Disk { name, has_data, reached, snapshot }))
}

/// Makes the draft the next generation, also after the one that is `backed_up`, with the recovery as its phase.
fn write(draft: &mut Draft, cluster: &Cluster, choice: &Choice, backed_up: Generation) -> Result<()> {
    let file = foreign::path(&draft.path);
    let by_hand = || format!("cannot edit 'metadata' and 'spec.etcd' in '{file}'; write them without YAML anchors");
    let mut last = cluster.newest().map_or(&draft.manifest, |(_, found)| &found.manifest).clone();
    if cluster.newest().is_none() {
        if last.supersedes.is_some() {
            let why =
                anyhow!("no master can say which manifest is in force; remove 'metadata.supersedes' from '{file}'");
            return Err(why).context(Exit::Refused);
        }
        // A master refuses a recovery that skips a generation, so a second draft replaces the first.
        last.generation.0 -= u64::from(matches!(last.etcd, EtcdPhase::Recovery(_)));
    }
    if backed_up > last.generation {
        warnln!(
            "warning: the cluster had generation {backed_up}; '{file}' is older, and may lack changes and revocations"
        );
        last.generation = backed_up;
    }
    // An earlier draft may have expired, and would not be valid with today's date.
    draft.set(with_phase(&draft.text, "phase: genesis").with_context(by_hand)?)?;
    let date = Timestamp::from_millisecond(now().as_millisecond())?;
    draft.set(successor(&draft.text, &last, None, date).with_context(by_hand)?)?;
    let entry = choice.entry(date.checked_add(SignedDuration::from_hours(24))?);
    draft.set(with_phase(&draft.text, &entry).with_context(by_hand)?)
}

fn next_steps(args: &RecoverArgs, cluster: &Cluster, from: &NodeName) -> Vec<String> {
    let path = |path: &Path| word(&foreign::path(path));
    let apply = format!("quorate apply {} --key KEY", path(&args.manifest));
    let silent: Vec<_> =
        cluster.hosts.iter().filter(|host| host.answer.is_err()).map(|host| &host.master.name).collect();
    let mut steps = Vec::new();
    let mut skip = String::new();
    // A blank master restores a backup only once it sees that no other runs etcd.
    let needs_all = args.backup.is_some() && !knows_lost_cluster(from, cluster);
    if silent.contains(&from) || (needs_all && !silent.is_empty()) {
        steps.push(format!(
            "Run '{apply}', which writes the seeds. Boot the masters with them, and accept their host keys."
        ));
    } else if !silent.is_empty() {
        steps.push(format!("Make sure that these are off, and not just unreachable: {}.", joined(&silent, ", ")));
        skip = format!(" --skip {}", joined(&silent, " --skip "));
    }
    if let Some((file, host)) = args.backup.as_ref().zip(cluster.hosts.iter().find(|host| host.master.name == *from)) {
        let files = [path(file), path(&file.with_file_name("backup.json"))].join(" ");
        let address = host.master.address;
        let target = if address.is_ipv4() { address.to_string() } else { word(&format!("[{address}]")) };
        steps.push(format!("Run 'scp {files} root@{target}:/var/lib/quorate/drop/'."));
    }
    steps.push(format!("Run '{apply}{skip}'. {from} then restores the data and serves again."));
    if !skip.is_empty() {
        steps.push(format!("When you have new servers, give their 'identity' in 'spec.masters', and run '{apply}'."));
    }
    let keys = args.backup.iter().map(|file| file.with_file_name("kubernetes-keys.json")).filter(|keys| keys.exists());
    steps.extend(keys.map(|keys| format!("Run 'quorate kubernetes up --keys {}'.", path(&keys))));
    steps
}
