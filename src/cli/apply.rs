//! `quorate apply`: checks a signed manifest on every master, then delivers it and follows each until it has converged.

use super::cluster::{self, LoginArgs};
use super::signed::{Signed, Stale};
use super::{Exit, diff};
use crate::ident::NodeName;
use crate::manifest::{Manifest, Master, change};
use crate::remote::progress::{Progress, progress};
use crate::remote::ssh::Connection;
use crate::remote::{Delivery, Receipt};
use anyhow::{Context, Result, anyhow, bail};
use jiff::Timestamp;
use quorate_base::{sayln, warnln};
use std::path::PathBuf;
use std::time::{Duration, Instant};

const PAUSE: Duration = Duration::from_secs(2);
/// Each question is an SSH login, so a slow master gets a pause as long as its answer took, up to this.
const LONGEST_PAUSE: Duration = Duration::from_secs(10);
/// A master that is stuck for longer than a period of its timer has tried again in vain.
const STUCK_FOR: Duration = Duration::from_secs(45);

/// Arguments of `quorate apply`.
#[derive(Debug, clap::Args)]
#[command(after_help = EXIT_CODES)]
pub struct ApplyArgs {
    /// The signed manifest
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    pub(super) manifest: PathBuf,
    /// Show the diff and ask each master whether it would accept the manifest; deliver nothing
    #[arg(long)]
    pub(super) dry_run: bool,
    /// Go on without this master, which is down; may be repeated
    #[arg(long, value_name = "NAME")]
    pub(super) skip: Vec<NodeName>,
    /// Longest time to wait for the masters to converge: 90s, 15m
    #[arg(long, value_name = "TIME", default_value = "15m", value_parser = super::duration)]
    pub(super) wait: Duration,
    /// Directory of the cluster CA; the node bundles in it are delivered too
    #[arg(long, value_name = "DIR", default_value = "pki")]
    pub(super) dir: PathBuf,
    #[command(flatten)]
    pub(super) login: LoginArgs,
}

const EXIT_CODES: &str = "Exit codes: 0 all converged; nothing delivered: 1 a master is unreachable, 3 refused, 5 not \
                          trusted, 6 invalid; delivered: 7 a network change was reverted, 8 a step failed, 75 --wait is over.";

/// A host that gets the manifest.
struct Target {
    connection: Connection,
    /// The connection after the change, if the manifest gives the host another address.
    moved: Option<Connection>,
    delivery: Delivery,
}

/// Runs the verb.
///
/// # Errors
/// A master is unreachable or would refuse the manifest; no master has received it then.
pub fn run(args: &ApplyArgs) -> Result<Exit> {
    let signed = Signed::read(&args.manifest)?;
    let manifest = &signed.manifest;
    let targets = prepare(args, &signed).inspect_err(|_| warnln!("quorate: nothing was delivered"))?;
    if args.dry_run {
        sayln!("every master would accept generation {}; nothing was delivered", manifest.generation);
        return Ok(Exit::Fine);
    }
    // All at once: the first master to get a network change may leave the network.
    let exits: Vec<Exit> = std::thread::scope(|scope| {
        let threads: Vec<_> =
            targets.iter().map(|target| scope.spawn(|| deliver(target, manifest, args.wait))).collect();
        threads.into_iter().map(|thread| thread.join().unwrap_or(Exit::Failed)).collect()
    });
    let (generation, digest) = (manifest.generation, manifest.digest.short());
    if let Some(exit) = [Exit::Reverted, Exit::Failed, Exit::Waiting].into_iter().find(|exit| exits.contains(exit)) {
        let unfinished =
            anyhow!("not every master has converged on generation {generation}; see 'quorate status --all'");
        return Err(unfinished).context(exit);
    }
    let masters: Vec<&Target> = targets.iter().filter(|target| target.delivery.master.is_some()).collect();
    // A master publishes its generation at the end of a run and reads the others' in the next. Without these two
    // rounds, status would lag until the timers have fired.
    masters.repeat(2).into_iter().for_each(Target::reconcile);
    let count = masters.len();
    sayln!("generation {generation} ({digest}) is in force on {count} of {} masters", manifest.masters.len());
    super::retired::remind(&args.dir, manifest, &args.login);
    Ok(Exit::Fine)
}

/// Reaches every master, shows the diff, and has each judge the manifest. One after the other: ssh may ask questions.
fn prepare(args: &ApplyArgs, signed: &Signed) -> Result<Vec<Target>> {
    let manifest = &signed.manifest;
    let masters = manifest.masters.iter().filter(|master| !args.skip.contains(&master.name));
    let answers: Vec<_> = masters.map(|master| (master, cluster::in_force(&args.login.to(master)))).collect();
    if answers.is_empty() {
        return Err(anyhow!("--skip leaves no master")).context(Exit::Usage);
    }
    let known = answers.iter().filter_map(|(_, answer)| answer.as_ref().ok()?.as_ref());
    let before = known.min_by_key(|found| found.generation).cloned();
    let delivery = |master, bundle| Delivery {
        master,
        manifest: signed.text.clone(),
        signature: signed.signature.clone(),
        bundle,
    };
    let mut targets = Vec::new();
    for (master, answer) in answers {
        let connection = args.login.to(master);
        let delivery = delivery(Some(master.name.clone()), signed.bundle(&args.dir, master, Stale::Warn)?);
        let former =
            before.as_ref().and_then(|before| before.masters.iter().find(|was| was.identity == master.identity));
        targets.push(match (answer, former.filter(|was| was.address != master.address)) {
            (Ok(_), _) => Target { connection, moved: None, delivery },
            (Err(_), Some(former)) => {
                let moved = Some(Connection { known_as: Some(former.address), ..connection });
                Target { connection: args.login.to(former), moved, delivery }
            }
            (Err(error), None) => bail!("{error:#}. If it is down, add '--skip {}'", master.name),
        });
    }
    match &before {
        Some(before) if before.digest != manifest.digest => {
            diff::print(before, manifest, &change::effects(before, manifest))
        }
        _ => sayln!("cluster '{}', generation {}", manifest.name, manifest.generation),
    }
    sayln!("");
    targets.iter().try_for_each(Target::check)?;
    // A master that the manifest removes gives up the VIP and leaves once it has the manifest. It may well be dead.
    for master in
        before.iter().flat_map(|before| removed(before, manifest)).filter(|master| !args.skip.contains(&master.name))
    {
        if targets.iter().all(|target| target.connection.address != master.address) {
            let target = Target { connection: args.login.to(master), moved: None, delivery: delivery(None, None) };
            match target.check() {
                Ok(()) => targets.push(target),
                Err(error) => warnln!("quorate: going on without the former master {error:#}"),
            }
        }
    }
    Ok(targets)
}

/// Returns the masters whose hosts are no masters after the change. A renamed or renumbered master keeps its identity.
fn removed<'a>(before: &'a Manifest, after: &Manifest) -> impl Iterator<Item = &'a Master> {
    before.masters.iter().filter(|was| after.masters.iter().all(|master| master.identity != was.identity))
}

impl Target {
    /// Sends no private key: the host has yet to prove that it is this master.
    fn check(&self) -> Result<()> {
        self.send(&["quorate", "receive", "--check"], &Delivery { bundle: None, ..self.delivery.clone() }).map(drop)
    }

    fn reconcile(&self) {
        let master = self.moved.as_ref().unwrap_or(&self.connection);
        let _or_by_its_timer = master.run(&["timeout", "30", "systemctl", "start", "quorate-reconcile"], &[]);
    }

    fn send(&self, command: &[&str], delivery: &Delivery) -> Result<Timestamp> {
        let (name, reply) = (&self.connection.name, self.connection.run(command, &serde_json::to_vec(delivery)?)?);
        if reply.errors.contains("unrecognized subcommand") {
            bail!(
                "quorate on {name} is too old for 'apply'; upgrade it, or copy the files into /run/quorate/drop there"
            );
        }
        let receipt = serde_json::from_slice::<Receipt>(&cluster::output(&self.connection, reply)?);
        Ok(receipt.with_context(|| format!("cannot read the answer of {name}; upgrade quorate here"))?.at)
    }
}

#[expect(clippy::disallowed_methods, reason = "a face: it waits by the real clock")]
fn deliver(target: &Target, manifest: &Manifest, wait: Duration) -> Exit {
    let name = &target.connection.name;
    let delivered = match target.send(&["quorate", "receive"], &target.delivery) {
        Ok(at) => at,
        Err(error) => {
            warnln!("quorate: {error:#}; run 'quorate apply' again");
            return Exit::Failed;
        }
    };
    if target.delivery.master.is_none() {
        sayln!("{name}  delivered; this master leaves the cluster");
        return Exit::Fine;
    }
    let (start, mut moving, mut said) = (Instant::now(), Instant::now(), String::new());
    loop {
        let asked = Instant::now();
        let moved = target.moved.as_ref().and_then(|moved| cluster::status(moved).ok());
        let (state, line) = match moved.map_or_else(|| cluster::status(&target.connection), Ok) {
            Ok((status, _)) => progress(&status, manifest, delivered),
            Err(error) => (Progress::Pending, format!("no answer from {error:#}")),
        };
        if line != said {
            sayln!("{name}  {line}");
            said = line;
        }
        match state {
            Progress::Converged => return Exit::Fine,
            Progress::Reverted => return Exit::Reverted,
            Progress::Stuck if moving.elapsed() >= STUCK_FOR => return Exit::Failed,
            _ if start.elapsed() >= wait => return Exit::Waiting,
            Progress::Stuck => {}
            Progress::Pending => moving = Instant::now(),
        }
        std::thread::sleep(asked.elapsed().clamp(PAUSE, LONGEST_PAUSE));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::manifest::parse::parse;

    #[test]
    fn a_renumbered_master_is_not_removed_and_a_replaced_one_is() {
        let text = include_str!("../../spec/examples/servers.yaml");
        let manifest = |text: &str| parse("", text.as_bytes()).unwrap().manifest;
        let renumbered = text.replace("10.20.0.13", "10.20.0.23");
        assert_eq!(removed(&manifest(text), &manifest(&renumbered)).count(), 0);
        assert_eq!(removed(&manifest(text), &manifest(&renumbered.replace("00:03", "00:04"))).count(), 1);
    }
}
