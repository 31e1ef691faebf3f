//! `quorate backup list`, `fetch`, `verify`, `decrypt` and `rehearse`: the workstation's part, which needs no cluster.

use super::source::{Source, StoreArgs};
use crate::cli::cluster::LoginArgs;
use crate::cli::linux::{answer, create_private};
use anyhow::{Context, Result};
use quorate_base::clock::now;
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{durable, not_done, out, sayln};
use quorate_etcd::recovery::dropped;
use quorate_etcd::recovery::snapshot::{Checked, Written};
use quorate_master::backup::context::Context as BackupContext;
use quorate_master::backup::scratch::{Scratch, Tools};
use quorate_master::backup::sealed::{Key, SealError};
use quorate_master::backup::{Record, context, kubernetes, newest_proven, sealed};
use quorate_master::runtime;
use quorate_workstation::bail_as;
use serde_json::json;
use std::fs::{self, File};
use std::io::{self, BufWriter, Write};
use std::path::{Path, PathBuf};
use std::time::Instant;
use zeroize::Zeroizing;

/// The name of backup.db until it is whole.
const UNFINISHED: &str = "backup.unfinished.db";
/// The record of a backup has some hundred bytes (1 MiB).
const MOST_RECORD_BYTES: u64 = 1 << 20;

/// Arguments of `quorate backup fetch`.
#[derive(Debug, clap::Args)]
pub struct FetchArgs {
    #[command(flatten)]
    from: StoreArgs,
    /// The backup, as 'list' names it
    #[arg(long, value_name = "NAME")]
    name: Option<String>,
    /// The newest backup that has Kubernetes' keys
    #[arg(long, conflicts_with = "name")]
    with_keys: bool,
    /// The directory to write to
    #[arg(long, value_name = "DIR", default_value = ".")]
    into: PathBuf,
}

/// Arguments of `quorate backup verify`.
#[derive(Debug, clap::Args)]
pub struct FileArgs {
    /// The encrypted backup, with its .json record beside it
    file: PathBuf,
    /// The private key of a signer or recipient: an OpenSSH key, or one of age-keygen [default: on a master, its own]
    #[arg(long, value_name = "KEY")]
    identity: Option<PathBuf>,
}

/// Arguments of `quorate backup decrypt`.
#[derive(Debug, clap::Args)]
pub struct DecryptArgs {
    #[command(flatten)]
    from: FileArgs,
    /// Output directory; the files contain all of the cluster's secrets
    #[arg(long, value_name = "DIR", default_value = ".")]
    into: PathBuf,
}

/// Arguments of `quorate backup rehearse`.
#[derive(Debug, clap::Args)]
pub struct RehearseArgs {
    #[command(flatten)]
    from: FileArgs,
    /// etcd, 3.5 or later [default: the one beside etcdutl]
    #[arg(long, value_name = "PROGRAM")]
    etcd: Option<PathBuf>,
    /// etcdutl of the same version [default: that of a quorate-etcd package, or else the one in PATH]
    #[arg(long, value_name = "PROGRAM")]
    etcdutl: Option<PathBuf>,
    /// Directory for the temporary restore
    #[arg(long, value_name = "DIR", default_value = "/var/tmp")]
    place: PathBuf,
}

pub(super) fn list(args: &StoreArgs, json: bool) -> Result<Exit> {
    let source = Source::open(args)?;
    let Source { records, unreadable, silent, .. } = &source;
    silent.iter().for_each(|error| not_done!("list the backups on {error}"));
    unreadable.iter().for_each(|record| quorate_base::warnln!("quorate: {record}"));
    let exit = if unreadable.is_empty() { Exit::Fine } else { Exit::Failed };
    if json {
        out::json(&records);
        return Ok(exit);
    }
    if records.is_empty() {
        quorate_base::warnln!("there is no backup yet; 'quorate backup take' takes one");
    }
    for record in records {
        let mib = record.bytes.div_ceil(1 << 20);
        let proven = match &record.proven {
            Some(proven) => format!("proven: revision {}, {} keys", proven.revision, proven.keys),
            None => "not proven".to_owned(),
        };
        let places = source.places(record).map(|it| format!("  ({it})")).unwrap_or_default();
        sayln!("{}  {}  {mib} MiB  {proven}{places}", record.object_name(), record.taken_at);
    }
    Ok(exit)
}

pub(super) fn fetch(args: &FetchArgs, json: bool) -> Result<Exit> {
    let (to, record) = download(args)?;
    let line = format!("'{}': whole, taken by {} at {}", to.display(), record.by, record.taken_at);
    Ok(answer(json, || json!({ "file": to, "record": record }), &line))
}

/// Copies the files of a backup out of the store, and returns the path of the encrypted snapshot.
fn download(args: &FetchArgs) -> Result<(PathBuf, Record)> {
    let source = Source::open(&args.from)?;
    let Source { records, unreadable, silent, .. } = &source;
    silent.iter().for_each(|error| quorate_base::warnln!("warning: there may be other backups on {error}"));
    let chosen = match &args.name {
        Some(name) => records.iter().find(|record| record.object_name() == *name || record.stem() == *name),
        None if args.with_keys => kubernetes::newest(records),
        None => newest_proven(records, now()),
    };
    let may_be_meant = |stem: &String| match &args.name {
        Some(name) => name.trim_end_matches(".age") == stem,
        None => chosen.is_none_or(|record| *stem > record.stem()),
    };
    if let Some(record) = unreadable.iter().rfind(|record| may_be_meant(&record.stem)) {
        bail_as!(Failed, "{record}; repair it, or choose another backup with '--name'");
    }
    let Some(record) = chosen else {
        let newest = if args.with_keys { "backup with Kubernetes' keys" } else { "proven backup" };
        let wanted = args.name.as_ref().map_or(newest.to_owned(), |name| format!("backup '{name}'"));
        bail_as!(Failed, "the store has no {wanted}; 'quorate backup list' shows what it has");
    };
    fs::create_dir_all(&args.into).map_err(durable::failed("create", &args.into)).context(Exit::Failed)?;
    let to = args.into.join(record.object_name());
    // One that was fetched before is as good; anything else of that name is not ours to remove.
    if to.exists() {
        whole(&to, record)?;
    } else {
        let part = to.with_extension("part");
        let _former = fs::remove_file(&part);
        source.fetch(record, &part).context(Exit::Failed)?;
        whole(&part, record)?;
        fs::rename(&part, &to).with_context(|| format!("cannot name '{}'", to.display())).context(Exit::Failed)?;
    }
    if let Err(why) = source.fetch_context(record, &to.with_extension(context::EXTENSION)) {
        not_done!("fetch the backup's manifest and signers: {why:#}");
    }
    beside(&to, &format!("{}.json", record.stem()), record)?;
    if let Some(other) = kubernetes::newest(records).filter(|_| record.kubernetes_keys.is_none()) {
        quorate_base::warnln!(
            "warning: this backup lacks Kubernetes' keys; for those, also fetch '--name {}' and decrypt it into another directory",
            other.object_name()
        );
    }
    Ok((to, record.clone()))
}

/// Returns a new file for this user alone.
fn create(path: &Path) -> Result<File> {
    create_private(path).with_context(|| format!("cannot create '{}'", path.display())).context(Exit::Failed)
}

fn beside(file: &Path, name: &str, record: &impl serde::Serialize) -> Result<()> {
    let text = serde_json::to_string_pretty(record)? + "\n";
    durable::replace(&file.with_file_name(name), text.as_bytes(), 0o600, None).context(Exit::Failed)
}

/// Makes sure that the encrypted file is what its record says.
fn whole(file: &Path, record: &Record) -> Result<()> {
    let read = sealed::digest_of(file).with_context(|| format!("cannot read '{}'", file.display()));
    let (digest, bytes) = read.context(Exit::Failed)?;
    if (digest, bytes) == (record.object, record.bytes) {
        return Ok(());
    }
    bail_as!(
        Refused,
        "'{}' is not what its record says: {bytes} bytes with SHA-256 {digest}, not {} with {}; move it away \
         and fetch it again",
        file.display(),
        record.bytes,
        record.object
    )
}

/// Returns the record beside an encrypted file; none where there is none.
fn record_of(file: &Path) -> Result<Option<Record>> {
    let path = file.with_extension("json");
    match quorate_base::limited::read(&path, MOST_RECORD_BYTES) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error).with_context(|| format!("cannot read '{}'", path.display())).context(Exit::Failed),
        Ok(bytes) => quorate_base::record::read(&bytes)
            .with_context(|| format!("'{}' is not a backup record", path.display()))
            .context(Exit::Refused),
    }
}

/// The decrypted parts of a backup beside its snapshot, as far as it has them.
struct Extras {
    keys: Option<Zeroizing<Vec<u8>>>,
    context: Option<BackupContext>,
}

/// The content of backup.json.
#[derive(serde::Serialize)]
struct Label<'a> {
    #[serde(flatten)]
    record: &'a Record,
    #[serde(flatten)]
    context: Option<&'a BackupContext>,
}

/// Decrypts the manifest and the history. The data can be restored without them, so a fault is only a warning.
fn context_of(file: &Path, record: &Record, key: &Key) -> Option<BackupContext> {
    record.context?;
    let path = file.with_extension(context::EXTENSION);
    let opened = quorate_base::limited::read(&path, context::MOST_BYTES as u64).and_then(|it| context::open(&it, key));
    let warn = |error: &io::Error| {
        quorate_base::warnln!(
            "warning: cannot read the manifest and the revocations in '{}': {error}; copy that file from the store",
            path.display()
        );
    };
    opened.inspect_err(warn).ok()
}

fn key(identity: Option<&Path>) -> Result<Key> {
    let Some(file) = identity else {
        let paths = Paths::default();
        anyhow::ensure!(paths.backup_key().exists(), "name your private key with '--identity KEY'");
        return Ok(sealed::own_key(&paths)?.into());
    };
    Ok(Key::read(file, || rpassword::prompt_password(format!("passphrase of '{}': ", file.display())))?)
}

/// Decrypts into `to`, and holds what came out against the record.
fn opened<W: Write>(args: &FileArgs, record: Option<&Record>, to: W) -> Result<(W, Written, Extras)> {
    if let Some(record) = record {
        whole(&args.file, record)?;
    }
    let key = key(args.identity.as_deref()).context(Exit::Usage)?;
    let mut checked = Checked::new(to);
    if let Err(error) = sealed::open(&args.file, &key, &mut checked) {
        // A file that cannot be read or written may be a good backup.
        let exit = if matches!(error, SealError::BrokeOff { .. }) { Exit::Failed } else { Exit::Refused };
        return Err(error).context(exit);
    }
    let (to, written) = checked.end();
    let Some(written) = written else {
        bail_as!(Refused, "'{}' holds no whole snapshot of etcd", args.file.display());
    };
    if let Some(record) = record.filter(|record| record.snapshot != written.digest) {
        bail_as!(
            Refused,
            "'{}' holds a snapshot with SHA-256 {}, and its record says {}: it belongs to another backup",
            args.file.display(),
            written.digest,
            record.snapshot
        );
    }
    let keys = record.and_then(|it| it.kubernetes_keys.as_ref()).map(|keys| kubernetes::open(keys, &key));
    let damaged = "cannot decrypt 'kubernetesKeys' in the record; remove that field, and use another backup's keys";
    let keys = keys.transpose().context(damaged).context(Exit::Refused)?;
    Ok((to, written, Extras { keys, context: record.and_then(|it| context_of(&args.file, it, &key)) }))
}

/// Prints what a manifest names it by.
fn directive(record: Option<&Record>, written: &Written) {
    let lost = record.map_or("…", |record| record.etcd.as_str());
    let taken = record.map_or_else(String::new, |record| format!(", takenAt: \"{}\"", record.taken_at));
    sayln!("  etcd:");
    sayln!("    recovery:");
    sayln!("      lostClusterId: \"{lost}\"");
    sayln!("      from: …");
    sayln!("      backup: {{ sha256: {}{taken} }}", written.digest);
    sayln!("      expiresAt: …");
}

pub(super) fn verify(args: &FileArgs, json: bool) -> Result<Exit> {
    let record = record_of(&args.file)?;
    let (_, written, _) = opened(args, record.as_ref(), io::sink())?;
    if json {
        out::json(&json!({ "sha256": written.digest, "bytes": written.bytes, "record": record }));
        return Ok(Exit::Fine);
    }
    sayln!(
        "'{}': whole, and this key opens it; {} bytes, sha256 {}",
        args.file.display(),
        written.bytes,
        written.digest
    );
    match &record {
        Some(record) => {
            let (name, cluster, by, at) = (&record.name, &record.cluster, &record.by, record.taken_at);
            sayln!("cluster '{name}' ({cluster}), taken by {by} at {at}, generation {}", record.generation);
            match &record.proven {
                Some(proven) => sayln!("restored once: revision {}, {} keys", proven.revision, proven.keys),
                None => sayln!("never restored: 'quorate backup rehearse' does it"),
            }
        }
        None => sayln!("its '.json' record is missing, so its cluster and time are unknown"),
    }
    sayln!("'quorate recover --backup FILE --identity KEY' restores it, or put this into the manifest:");
    directive(record.as_ref(), &written);
    Ok(Exit::Fine)
}

/// Writes Kubernetes' keys, backup.json and, last, backup.db. Returns whether the backup has those keys.
fn write_decrypted(args: &DecryptArgs, record: Option<&Record>) -> Result<(Written, bool)> {
    fs::create_dir_all(&args.into).map_err(durable::failed("create", &args.into)).context(Exit::Failed)?;
    let path = args.into.join(dropped::DATABASE);
    if path.exists() {
        bail_as!(Failed, "'{}' exists; remove it, or name another folder with --into", path.display());
    }
    if args.into.canonicalize()?.ancestors().any(|folder| folder.join(".git").exists()) {
        quorate_workstation::files::gitignore::add(&args.into, &[dropped::DATABASE, UNFINISHED, kubernetes::FILE])
            .context(Exit::Failed)?;
    }
    let part = tempfile::TempPath::try_from_path(args.into.join(UNFINISHED))?;
    let _of_a_killed_run = fs::remove_file(&part);
    let (file, written, Extras { keys, context }) = opened(&args.from, record, BufWriter::new(create(&part)?))?;
    let unwritten = || format!("cannot write '{}'", path.display());
    let file = file.into_inner().map_err(io::IntoInnerError::into_error);
    file.and_then(|file| file.sync_all()).with_context(unwritten).context(Exit::Failed)?;
    if let Some(keys) = &keys {
        durable::replace(&args.into.join(kubernetes::FILE), keys, 0o600, None).context(Exit::Failed)?;
    }
    if let Some(record) = record {
        beside(&path, dropped::LABEL, &Label { record, context: context.as_ref() })?;
    }
    part.persist(&path).with_context(unwritten).context(Exit::Failed)?;
    Ok((written, keys.is_some()))
}

/// Decrypts a backup into its own folder beside the `manifest`, and returns its backup.db. `source` is an encrypted
/// file, a name that `list` shows, or a store.
pub(in crate::cli) fn unpack(source: &Path, identity: &Path, manifest: &Path, login: &LoginArgs) -> Result<PathBuf> {
    let folder = manifest.with_file_name("restore");
    fs::create_dir_all(&folder).map_err(durable::failed("create", &folder)).context(Exit::Failed)?;
    quorate_workstation::files::gitignore::add(&folder, &["*"]).context(Exit::Failed)?;
    let is_name = !source.exists() && source.to_string_lossy().starts_with(|it: char| it.is_ascii_digit());
    let fetched = tempfile::tempdir_in(&folder).context(Exit::Failed)?;
    let (file, record) = if !is_name && source.extension().is_some_and(|it| it == "age") {
        let missing = || format!("'{}' is missing; copy it from the store", source.with_extension("json").display());
        (source.to_owned(), record_of(source)?.with_context(missing).context(Exit::Usage)?)
    } else {
        let store = if is_name { manifest } else { source }.to_owned();
        let from = StoreArgs { store, cluster: None, credentials: None, login: login.clone() };
        let name = is_name.then(|| source.to_string_lossy().into_owned());
        download(&FetchArgs { from, name, with_keys: false, into: fetched.path().to_owned() })?
    };
    let into = folder.join(record.stem());
    let path = into.join(dropped::DATABASE);
    let _of_an_earlier_run = fs::remove_file(&path);
    let from = FileArgs { file, identity: Some(identity.to_owned()) };
    write_decrypted(&DecryptArgs { from, into }, Some(&record))?;
    sayln!("'{}' holds every secret of the cluster; 'quorate apply' removes it at its end", folder.display());
    Ok(path)
}

pub(super) fn decrypt(args: &DecryptArgs, json: bool) -> Result<Exit> {
    let (record, path) = (record_of(&args.from.file)?, args.into.join(dropped::DATABASE));
    let (written, has_keys) = write_decrypted(args, record.as_ref())?;
    if json {
        out::json(&json!({ "file": path, "bytes": written.bytes, "sha256": written.digest }));
        return Ok(Exit::Fine);
    }
    if has_keys {
        let keys = args.into.join(kubernetes::FILE);
        sayln!("'{}': Kubernetes' private keys, for 'quorate kubernetes up --keys'", keys.display());
    } else {
        sayln!("this backup has no Kubernetes keys; a cluster made by kubeadm needs those of another backup");
    }
    sayln!("'{}': {} bytes, sha256 {}", path.display(), written.bytes, written.digest);
    sayln!("it holds every secret of the cluster: remove it when the cluster is back");
    let file = quorate_base::shell::word(&path.to_string_lossy());
    match record {
        Some(_) => sayln!("to restore it, run 'quorate recover --backup {file}', which writes this into the manifest:"),
        None => sayln!("to restore it, raise 'generation', set 'issuedAt' to now, and write this into the manifest:"),
    }
    directive(record.as_ref(), &written);
    Ok(Exit::Fine)
}

#[expect(clippy::disallowed_methods, reason = "it tells how long a rehearsal took")]
pub(super) fn rehearse(args: &RehearseArgs, json: bool) -> Result<Exit> {
    let began = Instant::now();
    let record = record_of(&args.from.file)?;
    let tools: Tools = super::tools::find(args.etcd.as_deref(), args.etcdutl.as_deref()).context(Exit::Failed)?;
    let place = args.place.join(format!("quorate-rehearsal-{}", std::process::id()));
    let mut scratch = Scratch::make(&place).context(Exit::Failed)?;
    let file = create(&scratch.snapshot())?;
    let (mut file, written, _) = opened(&args.from, record.as_ref(), BufWriter::new(file))?;
    file.flush().context(Exit::Failed)?;
    let runtime = runtime::start()?;
    let restored =
        runtime.block_on(async { scratch.restore(&tools, written.digest).await.map(|(_, restored)| restored) });
    let restored = restored.context(Exit::Failed)?;
    drop(scratch);
    let took = began.elapsed();
    let proven = record.as_ref().and_then(|record| record.proven.as_ref());
    let agrees = proven.is_none_or(|proven| {
        (proven.revision, proven.keys, proven.hash) == (restored.revision, restored.keys, restored.hash.hash)
    });
    let members = record.as_ref().map_or_else(Vec::new, |record| record.members.clone());
    if json {
        out::json(&json!({
            "revision": restored.revision, "keys": restored.keys, "hash": format!("{:08x}", restored.hash.hash),
            "members": members, "tookMs": u64::try_from(took.as_millis()).unwrap_or(u64::MAX), "agrees": agrees,
        }));
    } else {
        sayln!("revision {}, {} keys, hash {:08x}", restored.revision, restored.keys, restored.hash.hash);
        if !members.is_empty() {
            sayln!("members when it was taken: {}", members.join(", "));
        }
        sayln!("decrypted, restored and served in {:.1} s", took.as_secs_f64());
    }
    if agrees {
        return Ok(Exit::Fine);
    }
    bail_as!(
        Refused,
        "the restored data differs from the test result recorded with this backup; keep the file and use another backup"
    )
}
