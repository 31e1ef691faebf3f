//! `quorate etcd …`: what on-call would use etcdctl for, which the image does not have. Asks with this master's own
//! certificate, beginning at its own member; the verbs in this file only read.

mod archive;
mod disable_auth;
mod disarm;
mod lock_memory;
mod move_data;
mod position;
mod upkeep;

use super::answer;
use anyhow::{Context, Result};
use clap::Subcommand;
use quorate_base::exit::Exit;
use quorate_base::{out, sayln};
use quorate_etcd::Role;
use quorate_etcd::cluster::Condition;
use quorate_etcd::cluster::compare::Comparison;
use quorate_etcd::survey::inspect::{Found, Inspector, Look};
use quorate_etcd::upkeep::room::prefixes;
use quorate_etcd::upkeep::space::largest;
use quorate_master::runtime;
use serde_json::{Value as Json, json};
use std::path::PathBuf;

/// Arguments of `quorate etcd`.
#[derive(Debug, clap::Args)]
#[command(arg_required_else_help = true, disable_help_subcommand = true, after_help = EXIT_CODES)]
pub struct EtcdArgs {
    #[command(subcommand)]
    verb: Verb,
    /// Print JSON
    #[arg(long, global = true)]
    json: bool,
    #[command(flatten)]
    root: super::Root,
    #[command(flatten)]
    on: super::on::On,
}

const EXIT_CODES: &str = "Exit codes: 0 fine, 9 a member is missing, full or holds other data, 10 no quorum, 75 try again later, 8 this \
     master's own member does not answer.";

/// The verbs below `quorate etcd`.
#[derive(Debug, Subcommand)]
enum Verb {
    /// List the members with their roles, addresses and health
    Members,
    /// Check the quorum and each member's health
    Health,
    /// Compare the members' data by its hash at one revision
    Hash,
    /// Show how large each database is, how much of it is free, and what fills it
    Size,
    /// List keys, never their values
    Get(upkeep::GetArgs),
    /// Defragment this master's member; it serves no requests meanwhile
    Defrag,
    /// Restart this master's full member with the raised 'spec.etcd.quota'; 'quorate apply' does this for you
    RaiseQuota {
        /// Accept that reads pause for some seconds, because another member is down
        #[arg(long)]
        yes: bool,
    },
    /// Clear the CORRUPT alarm of a member whose data is archived
    Disarm(disarm::DisarmArgs),
    /// Turn off etcd's own authentication; reads the password of etcd's user root
    DisableAuth,
    /// Write a verified snapshot of the database to a local file
    Snapshot(upkeep::SnapshotArgs),
    /// Move this master's data to /var/lib/quorate-etcd, out of reach of 'kubeadm reset'
    MoveData(move_data::MoveArgs),
    /// Archive data that this master cannot use, when 'quorate status' asks for it; the master then rejoins
    Archive(archive::ArchiveArgs),
    /// Archive a bootstrap that cannot finish, so that the masters of the manifest in force form the cluster
    Reset(archive::ArchiveArgs),
    /// Print the revision and the voters of this master's member, for 'quorate recover'
    #[command(hide = true)]
    Position,
    /// Keep etcd's database in memory (quorate-etcd-memory.service)
    #[command(hide = true)]
    LockMemory {
        /// The database's file
        database: PathBuf,
    },
}

/// Runs the verb.
///
/// # Errors
/// This master's own member does not answer, or a file cannot be written.
pub fn run(args: &EtcdArgs) -> Result<Exit> {
    let input = || match args.verb {
        Verb::DisableAuth => Ok(format!("{}\n", *disable_auth::password()?).into()),
        _ => super::on::no_input(),
    };
    if let Some(exit) = args.on.forward(input)? {
        return Ok(exit);
    }
    let paths = args.root.paths();
    runtime::start()?.block_on(async {
        let inspector = async || Inspector::open(&paths).await.context(Exit::Failed);
        match &args.verb {
            Verb::Members => members(&inspector().await?, args.json).await,
            Verb::Health => health(&inspector().await?, args.json).await,
            Verb::Hash => hash(&inspector().await?, args.json).await,
            Verb::Size => size(&inspector().await?, args.json).await,
            Verb::Get(get) => upkeep::get(&inspector().await?, get, args.json).await,
            Verb::MoveData(how) => move_data::run(&paths, how, args.json).await,
            Verb::Archive(how) => archive::run(&paths, how, archive::Scope::Data, args.json).await,
            Verb::Reset(how) => archive::run(&paths, how, archive::Scope::Bootstrap, args.json).await,
            Verb::Position => Ok(position::run(&paths).await),
            Verb::LockMemory { database } => lock_memory::run(database).await,
            Verb::Defrag => upkeep::defrag(&paths, &inspector().await?, args.json).await,
            Verb::RaiseQuota { yes } => upkeep::raise_quota(&paths, *yes, args.json).await,
            Verb::Disarm(disarm) => disarm::run(&inspector().await?, disarm, args.json).await,
            Verb::DisableAuth => {
                let password = disable_auth::password()?;
                disable_auth::run(&inspector().await?, &password, args.json).await
            }
            Verb::Snapshot(snapshot) => upkeep::snapshot(&inspector().await?, snapshot, args.json).await,
        }
    })
}

async fn look(inspector: &Inspector) -> Result<Look> {
    inspector.look().await.context(Exit::Failed)
}

/// Says why the verb has to wait.
fn not_now(why: &str, json: bool) -> Exit {
    answer(json, || json!({ "done": false, "why": why }), &format!("not now: {why}"));
    Exit::Waiting
}

/// Returns how a look ends the process: no quorum before a missing member.
fn exit(look: &Look) -> Exit {
    match (&look.leader, look.members.iter().all(|found| found.condition == Condition::Healthy)) {
        (Err(_), _) => Exit::Down,
        (Ok(_), false) => Exit::Degraded,
        (Ok(_), true) => Exit::Fine,
    }
}

fn shown_name(found: &Found) -> String {
    if found.listed.name.is_empty() { found.listed.peer_urls.join(",") } else { found.listed.name.clone() }
}

fn leads(look: &Look, found: &Found) -> bool {
    look.leader.as_ref().is_ok_and(|leader| *leader == found.listed.id)
}

fn why(condition: &Condition) -> Option<&str> {
    match condition {
        Condition::Healthy => None,
        Condition::Unhealthy { why } | Condition::NotAsked { why } => Some(why),
    }
}

async fn members(inspector: &Inspector, json: bool) -> Result<Exit> {
    let look = look(inspector).await?;
    if json {
        let member = |found: &Found| {
            json!({
                "name": found.listed.name, "id": format!("{:x}", found.listed.id), "role": found.listed.role,
                "leader": leads(&look, found), "peerUrls": found.listed.peer_urls, "clientUrls": found.listed.client_urls,
                "condition": found.condition, "version": found.status.as_ref().map(|status| &status.version),
            })
        };
        let members: Vec<Json> = look.members.iter().map(member).collect();
        out::json(
            &json!({ "cluster": format!("{:016x}", look.cluster), "quorum": look.leader.is_ok(), "members": members }),
        );
        return Ok(exit(&look));
    }
    if let Err(why) = &look.leader {
        sayln!("no quorum: the list is this member's own and may be old ({why})");
    }
    sayln!("etcd cluster {:016x}", look.cluster);
    for found in &look.members {
        let role = match (leads(&look, found), found.listed.role) {
            (true, _) => "leader",
            (false, Role::Voter) => "voter",
            (false, Role::Learner) => "learner",
        };
        let version = found.status.as_ref().map_or("-", |status| status.version.as_str());
        let health = why(&found.condition).unwrap_or("healthy");
        let (id, name, url) = (found.listed.id, shown_name(found), found.listed.peer_urls.join(","));
        sayln!("{id:>16x}  {name:<12}  {role:<7}  {version:<8}  {url}  {health}");
    }
    Ok(exit(&look))
}

async fn health(inspector: &Inspector, json: bool) -> Result<Exit> {
    let look = look(inspector).await?;
    let alarms: Vec<&String> = look.members.iter().flat_map(|found| &found.status).flat_map(|it| &it.alarms).collect();
    if json {
        let member = |found: &Found| json!({ "name": shown_name(found), "condition": found.condition });
        let members: Vec<Json> = look.members.iter().map(member).collect();
        out::json(&json!({ "quorum": look.leader.is_ok(), "members": members, "alarms": alarms }));
        return Ok(exit(&look));
    }
    match &look.leader {
        Ok(_) => sayln!("quorum: held"),
        Err(why) => sayln!("quorum: lost, or not reachable from here ({why})"),
    }
    for found in &look.members {
        sayln!("{:<12}  {}", shown_name(found), why(&found.condition).unwrap_or("healthy"));
    }
    Ok(exit(&look))
}

async fn hash(inspector: &Inspector, json: bool) -> Result<Exit> {
    let hashes = inspector.hashes().await.context(Exit::Failed)?;
    let ended = match &hashes.verdict {
        Comparison::Alike { .. } => Exit::Fine,
        Comparison::Differ { .. } => Exit::Degraded,
        Comparison::Unknown { .. } => Exit::Waiting,
    };
    if json {
        let member = |(name, hash): &(String, Result<_, String>)| match hash {
            Ok(hash) => json!({ "name": name, "hash": hash }),
            Err(why) => json!({ "name": name, "why": why }),
        };
        let members: Vec<Json> = hashes.told.iter().map(member).collect();
        out::json(&json!({ "revision": hashes.revision, "members": members, "verdict": hashes.verdict }));
        return Ok(ended);
    }
    for (name, hash) in &hashes.told {
        match hash {
            Ok(hash) => sayln!("{name:<12}  {:08x}  compacted up to {}", hash.hash, hash.compacted),
            Err(why) => sayln!("{name:<12}  {why}"),
        }
    }
    let revision = hashes.revision;
    match &hashes.verdict {
        Comparison::Alike { members } => sayln!("{members} members hold the same data at revision {revision}"),
        Comparison::Differ { odd, agreed: true } => {
            sayln!(
                "{} differs from the others at revision {revision}; its master replaces the data once its daily \
                 comparison finds that, while all run one version of etcd",
                odd.join(", ")
            );
        }
        Comparison::Differ { agreed: false, .. } => {
            sayln!(
                "the members differ at revision {revision}, and no majority agrees: change nothing, take a snapshot of each"
            );
        }
        Comparison::Unknown { why } => sayln!("cannot compare the members: {why}"),
    }
    Ok(ended)
}

/// Returns mebibytes, rounded up: nothing is shown as nothing that is something.
fn mib(bytes: u64) -> u64 {
    bytes.div_ceil(1 << 20)
}

async fn size(inspector: &Inspector, json: bool) -> Result<Exit> {
    let look = look(inspector).await?;
    let counts = prefixes(&inspector.own).await.context(Exit::Failed)?;
    let sized = |found: &Found| found.status.as_ref().map(|status| (status.database_bytes, status.in_use_bytes));
    if json {
        let member = |found: &Found| {
            let (database, used) = sized(found).unzip();
            json!({ "name": shown_name(found), "databaseBytes": database, "inUseBytes": used, "why": why(&found.condition) })
        };
        let members: Vec<Json> = look.members.iter().map(member).collect();
        let counts: Vec<Json> = counts.iter().map(|(prefix, keys)| json!({ "prefix": prefix, "keys": keys })).collect();
        out::json(&json!({ "members": members, "prefixes": counts }));
        return Ok(exit(&look));
    }
    for found in &look.members {
        match sized(found) {
            Some((database, used)) => {
                let free = database.saturating_sub(used);
                let share = free.saturating_mul(100).checked_div(database).unwrap_or_default();
                let (database, used) = (mib(database), mib(used));
                sayln!("{:<12}  {database} MiB on disk, {used} MiB in use, {share} % free in it", shown_name(found));
            }
            None => sayln!("{:<12}  {}", shown_name(found), why(&found.condition).unwrap_or("size unknown")),
        }
    }
    sayln!("{}", largest(counts));
    Ok(exit(&look))
}
