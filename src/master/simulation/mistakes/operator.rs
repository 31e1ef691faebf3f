//! The operator's commands. After a refusal they do the first thing that it quotes, and try again.

use super::super::Shared;
use super::super::laws::Law;
use super::super::manifests::{self, Intent};
use super::super::seat::Seat;
use super::super::workstation::{Backup, Options, Workstation};
use super::SETTLES;
use super::ledger::Ledger;
use quorate_base::ident::NodeName;
use quorate_etcd::marker::MarkerState;
use quorate_model::manifest::next::with_phase;
use quorate_model::manifest::{EtcdPhase, Recovery};
use quorate_workstation::apply::Accepts;
use quorate_workstation::remote::plan::recovery::discard;
use std::time::Duration;
use tokio::time::sleep;

/// The operator follows so many refusals in a row.
const TRIES: usize = 5;
/// The id in an old file, if the cluster has had no other.
const UNKNOWN_ID: u64 = 0x1111_2222_3333_4444;

pub(super) struct Operator {
    pub(super) masters: usize,
    pub(super) ledger: Ledger,
    /// False if they neither overwrite changes nor abandon a command by chance.
    pub(super) errs: bool,
    /// Their answer to a return that has not finished.
    pub(super) unfinished: discard::Intent,
    /// The time between a command's look and its delivery.
    pub(super) signs_for: Duration,
    world: Shared,
    desk: Workstation,
    /// Every file that they have had.
    old_files: Vec<String>,
    /// The backup that they offered for the last draft.
    offered: Option<Backup>,
    /// The masters that the last draft's printed command skips.
    printed_skip: Vec<NodeName>,
}

fn quoted(text: &str) -> impl Iterator<Item = &str> {
    text.split(" '").skip(1).filter_map(|rest| Some(rest.split_once('\'')?.0))
}

impl Operator {
    pub(super) fn new(world: &Shared, sealed: &Intent, sees_store: bool) -> Self {
        let mut desk = Workstation::new(world, &sealed.text());
        desk.sees_store = sees_store;
        let (masters, ledger) = (sealed.masters.len(), Ledger::open(world, sealed.formed.unwrap()));
        let old_files = vec![desk.file.clone()];
        let unfinished = if sees_store { discard::Intent::Discard } else { discard::Intent::Cancel };
        Self {
            masters,
            ledger,
            errs: true,
            signs_for: Duration::ZERO,
            unfinished,
            world: world.clone(),
            old_files,
            desk,
            offered: None,
            printed_skip: Vec::new(),
        }
    }

    fn order(&self) -> Option<Recovery> {
        if let EtcdPhase::Recovery(order) = self.desk.manifest().etcd { Some(order) } else { None }
    }

    fn are_on(&self, is_on: bool) -> Vec<usize> {
        (0..self.masters).filter(|at| self.world.with(|state| state.machines[*at].on) == is_on).collect()
    }

    fn set_phase(&mut self, entry: &str) {
        self.desk.file = with_phase(&self.desk.file, entry).unwrap();
    }

    pub(super) fn edit(&mut self) {
        let (head, count) = self.desk.file.trim_end().rsplit_once(' ').unwrap();
        self.desk.file = format!("{head} {}\n", count.parse::<u64>().unwrap() + 1);
    }

    pub(super) fn take_old_file(&mut self, number: usize) {
        self.desk.file = self.old_files[number % self.old_files.len()].clone();
    }

    pub(super) fn write_old_id(&mut self, follows: bool) {
        let file = self.desk.manifest();
        let EtcdPhase::Formed { cluster_id } = file.etcd else { return };
        let follows = if follows { format!(", follows: \"{cluster_id:016x}\"") } else { String::new() };
        self.set_phase(&format!("formed: {{ clusterId: \"{:016x}\"{follows} }}", file.follows.unwrap_or(UNKNOWN_ID)));
    }

    /// Returns whether there is a new draft.
    pub(super) async fn recover(&mut self, mut options: Options) -> bool {
        self.offered = None;
        for _ in 0..TRIES {
            self.offered = options.backup.clone().or(self.offered.take());
            let said = self.desk.recover(&options).await;
            self.world.tell("*", format_args!("recover: {said:?}"));
            let why = match said {
                Err(why) => why,
                Ok(steps) => {
                    let is_skipped = |name: &NodeName| steps.iter().any(|it| it.contains(&format!("--skip {name}")));
                    self.printed_skip = (0..self.masters).map(manifests::name).filter(is_skipped).collect();
                    self.old_files.push(self.desk.file.clone());
                    return true;
                }
            };
            let is_advice =
                |it: &&str| ["quorate recover", "quorate fetch", "formed: {"].iter().any(|s| it.starts_with(s));
            match quoted(&why).find(is_advice) {
                Some(entry) if entry.starts_with("formed") => {
                    self.set_phase(entry);
                    break;
                }
                Some("quorate fetch") => self.desk.fetch().await,
                Some(command) => {
                    let from = command.split_once("--from ").map(|(_, name)| name.parse().unwrap());
                    let backup = self.world.with(|state| state.backups.last().cloned());
                    options =
                        Options { from, backup: backup.filter(|_| command.contains("--backup")), discards: false };
                }
                None => break,
            }
        }
        false
    }

    /// Applies the file, skips the masters that are off or that `recover` named, and seals a finished recovery.
    pub(super) async fn apply(&mut self, intent: discard::Intent) {
        let printed = std::mem::take(&mut self.printed_skip);
        let mut skip: Vec<NodeName> = self.are_on(false).into_iter().map(manifests::name).chain(printed).collect();
        for _ in 0..TRIES {
            let overwriting = self.order().is_none() && self.errs && self.world.with(|state| state.chance.once_in(4));
            let prepared = self.desk.prepare(&skip, &Accepts { overwriting, intent, ..Accepts::default() }).await;
            self.world.tell("*", format_args!("apply {intent:?}: {prepared:?}"));
            match prepared {
                Ok((machines, fences)) => {
                    sleep(self.signs_for).await;
                    match fences {
                        true if !self.go_back(&machines).await => return,
                        true => {}
                        false => self.deliver(&machines),
                    }
                    return self.seal(&skip, &machines).await;
                }
                Err(why) if why.contains("may still be restoring") => sleep(Duration::from_secs(20)).await,
                Err(ref why) if let Some(name) = quoted(why).find_map(|it| it.strip_prefix("--skip ")) => {
                    skip.extend(name.parse());
                }
                Err(why) if self.follow(&why).await => {}
                Err(_) => return,
            }
        }
    }

    /// Has the source fence the cluster, delivers the order, and attends it. Returns whether the source has restored.
    async fn go_back(&mut self, machines: &[usize]) -> bool {
        let (manifest, order) = (self.desk.manifest(), self.order().unwrap());
        let source = Seat::new(self.world.clone(), self.world.with(|state| state.machine_of(&order.from)).unwrap());
        if let Err(why) = source.fence(&manifest).await {
            self.world.tell("*", why);
            return false;
        }
        self.ledger.fenced(&order, &self.desk.backup_of(&manifest).unwrap().data);
        sleep(Duration::from_millis(100)).await;
        self.deliver(machines);
        for _ in 0..SETTLES.as_secs() {
            let shown = self.world.with(|state| state.etcd.status(source.me).map(|status| status.cluster));
            if shown.is_ok_and(|cluster| cluster != order.lost) {
                return true;
            }
            let _or_it_is_off = source.fence(&manifest).await;
            sleep(Duration::from_secs(1)).await;
        }
        false
    }

    /// Does what a refusal of `apply` or a master's status quotes. Returns false if that is nothing.
    async fn follow(&mut self, advice: &str) -> bool {
        for text in quoted(advice) {
            match text {
                _ if text.starts_with("formed: {") => self.set_phase(text),
                _ if text.starts_with("quorate fetch") => self.desk.fetch().await,
                _ if text.starts_with("quorate recover") => return self.recover(Options::default()).await,
                _ => continue,
            }
            return true;
        }
        false
    }

    fn deliver(&mut self, machines: &[usize]) {
        let manifest = self.desk.manifest();
        if !self.desk.signed.contains_key(&manifest.digest) {
            let restored = self.desk.backup_of(&manifest);
            let offered = self.offered.as_ref().or(restored.as_ref());
            self.ledger.delivered(&manifest, offered.map(|it| &it.data), restored.as_ref().map(|it| &it.data));
            self.old_files.push(self.desk.file.clone());
        }
        self.desk.deliver(machines);
    }

    /// Waits for a recovery as `apply` does, unless they abandon the command.
    async fn seal(&mut self, skip: &[NodeName], machines: &[usize]) {
        if self.order().is_none() || (self.errs && self.world.with(|state| state.chance.once_in(3))) {
            return;
        }
        sleep(SETTLES).await;
        let converged = |at: &usize| self.world.with(|state| state.machines[*at].converged);
        if machines.iter().all(converged)
            && let Ok(text) = self.desk.raised(&self.desk.file, &self.desk.observe(skip).await)
        {
            self.desk.file = text;
            self.deliver(machines);
        }
    }

    pub(super) async fn drop_by_hand(&mut self) {
        if self.order().is_none() {
            let cluster = self.desk.observe(&[]).await;
            self.desk.file = self.desk.raised(&self.desk.file, &cluster).unwrap_or_else(|_| self.desk.file.clone());
        }
        // Only the workstation compares a source with the other survivors, and checks the ids of two clusters.
        if self.ledger.healthy().is_some() {
            self.deliver(&self.are_on(true));
        }
    }

    /// Follows status, `recover` and `apply` until the cluster is healthy.
    pub(super) async fn restore_health(&mut self) {
        let mut lacks = Vec::new();
        for _ in 0..2 * TRIES {
            sleep(SETTLES).await;
            let newest = manifests::signed(&self.desk.file);
            lacks = self.world.with(|state| {
                state.newest.iter_mut().for_each(|(_, manifest)| *manifest = newest.clone());
                state.lacks()
            });
            if lacks.is_empty() && self.order().is_none() {
                return self.ledger.close();
            }
            let cluster = self.desk.observe(&[]).await;
            if cluster.newest().is_some_and(|(_, found)| discard::pending_return(&found.manifest, &cluster).is_some()) {
                self.desk.fetch().await;
            }
            let is_pending = discard::pending_return(&self.desk.manifest(), &cluster).is_some();
            if discard::fence(&cluster).is_some() || (is_pending && cluster.etcd_ids().is_empty()) {
                // If one of the two printed commands does not help, they try the other.
                let intent = std::mem::replace(&mut self.unfinished, discard::Intent::Cancel);
                self.apply(intent).await;
                if self.ledger.healthy().is_some() {
                    continue;
                }
                sleep(SETTLES).await;
            }
            let cluster = self.desk.observe(&[]).await;
            let is_drafted = cluster.etcd_ids().is_empty() && self.recover(Options::default()).await;
            if !is_drafted {
                (0..self.masters).for_each(|at| self.archive_if_asked(at));
            }
            self.apply(discard::Intent::Unstated).await;
            sleep(Duration::from_secs(60)).await;
        }
        self.world.with(|state| state.laws.break_it(Law::WorkEnds, lacks.join("; ")));
    }

    /// Runs `quorate etcd archive --yes` where status asks for it.
    fn archive_if_asked(&self, at: usize) {
        let seat = Seat::new(self.world.clone(), at);
        let blocked = seat.with(|machine| machine.status.clone()).map(|status| status.blocked).unwrap_or_default();
        if blocked.iter().any(|it| it.unblock.contains("'quorate etcd archive --yes'")) {
            seat.tell("quorate etcd archive --yes");
            self.world.change(|state| {
                state.etcd.kill(at);
                let (kept, data) = (&mut state.machines[at].kept, state.etcd.hosts[at].disk.take());
                kept.archive.extend(data.map(|it| (format!("by-hand-{:x}", it.cluster), it)));
                (kept.held, kept.mark, kept.touched) = (MarkerState::Nothing, None, kept.touched + 1);
            });
        }
    }
}
