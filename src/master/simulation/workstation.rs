//! `quorate recover`, `apply` and `fetch` on the simulated masters. Each decision is the shipped one; only SSH, the
//! signatures and the certificates are left out. The workstation reaches every master that is on.

use super::seat::Seat;
use super::{Shared, State, manifests};
use crate::reconcile::host::Host as _;
use quorate_base::ident::{Digest, Generation, NodeName};
use quorate_etcd::marker::{Marker, MarkerState};
use quorate_model::manifest::next::with_phase;
use quorate_model::manifest::{EtcdPhase, Manifest, Master};
use quorate_model::pki::history::History;
use quorate_testkit::etcd as model;
use quorate_workstation::apply::Accepts;
use quorate_workstation::remote::cluster::{Cluster, Host, MasterState};
use quorate_workstation::remote::plan::folder::Pki;
use quorate_workstation::remote::plan::origin::{File, Origin, next_generation};
use quorate_workstation::remote::plan::recovery::age::Age;
use quorate_workstation::remote::plan::recovery::discard::{self, Intent};
use quorate_workstation::remote::plan::recovery::remains::{Data, Disk};
use quorate_workstation::remote::plan::recovery::{
    Evidence, Request, Source, Stored, choose, draft, guard, refuses_data,
};
use quorate_workstation::remote::plan::{Folder, Signature, Step, plan};
use quorate_workstation::remote::requests::InForce;
use quorate_workstation::remote::ssh::Login;
use quorate_workstation::remote::status::Summary;
use serde_json::json;
use std::collections::{BTreeMap, BTreeSet};

/// The beginning of the keys that clients write.
pub(super) const CLIENT_KEYS: &str = "w";

/// One backup in the store.
#[derive(Debug, Clone)]
pub(super) struct Backup {
    pub(super) digest: Digest,
    pub(super) data: model::Disk,
    pub(super) age: Age,
    pub(super) generation: Generation,
}

/// The options of `recover`.
#[derive(Debug, Clone, Default)]
pub(super) struct Options {
    pub(super) from: Option<NodeName>,
    pub(super) backup: Option<Backup>,
    pub(super) discards: bool,
}

/// The operator's folder.
pub(super) struct Workstation {
    world: Shared,
    /// The text of manifest.yaml.
    pub(super) file: String,
    /// The texts of all manifests that were signed.
    pub(super) signed: BTreeMap<Digest, String>,
    /// False if no master can list the backups.
    pub(super) sees_store: bool,
}

/// Returns the keys that clients have written to `data`.
pub(super) fn written(data: &model::Disk) -> BTreeSet<String> {
    data.agreed().values.into_keys().filter(|key| key.starts_with(CLIENT_KEYS)).collect()
}

/// Clients only add keys, so their number stands for the revision.
pub(super) fn revision(data: &model::Disk) -> Option<i64> {
    written(data).len().try_into().ok()
}

impl Workstation {
    /// Returns a folder with the manifest in force.
    pub(super) fn new(world: &Shared, file: &str) -> Self {
        let signed = [(Digest::of(file.as_bytes()), file.to_owned())].into();
        Self { world: world.clone(), file: file.into(), signed, sees_store: true }
    }

    pub(super) fn manifest(&self) -> Manifest {
        manifests::signed(&self.file).get().clone()
    }

    pub(super) async fn observe(&self, skip: &[NodeName]) -> Cluster {
        let login = Login { user: "root".into(), config: None, ..Login::default() };
        let mut hosts = Vec::new();
        for master in self.manifest().voters.into_iter().filter(|master| !skip.contains(&master.name)) {
            let answer = self.ask(&master).await;
            hosts.push(Host { connection: login.to(&master), master, moved: None, answer });
        }
        Cluster { hosts, former: Vec::new() }
    }

    async fn ask(&self, master: &Master) -> Result<MasterState, String> {
        let me = self.world.with(|state| state.machine_of(&master.name)).unwrap();
        let seat = Seat::new(self.world.clone(), me);
        if !seat.with(|machine| machine.on) {
            return Err(format!("{} is off", master.name));
        }
        let Some(desired) = self.world.desired(me) else { return Ok(MasterState::default()) };
        let before = seat.with(|machine| machine.host.clone()).observe(&desired).await;
        let seen = seat.look(&desired.etcd(), before.etcd).await;
        let blocked = quorate_etcd::plan::plan(&desired.etcd(), &seen).blocked;
        let fence = seen.view.as_ref().and_then(|view| view.fence);
        let etcd = json!({ "clusterId": seen.view.map(|view| format!("{:016x}", view.cluster)) });
        let status: Summary =
            serde_json::from_value(json!({ "etcd": etcd, "fence": fence, "blocked": blocked })).unwrap();
        let manifest = desired.manifest().clone();
        let text = self.signed.get(&manifest.digest).cloned().unwrap_or_default();
        Ok(MasterState { in_force: Some(InForce { manifest, text }), status: Some(status), ..MasterState::default() })
    }

    fn disks(&self, cluster: &Cluster) -> Vec<Disk> {
        let answering = cluster.hosts.iter().filter(|host| host.answer.is_ok());
        answering.map(|host| self.world.with(|state| disk(state, host))).collect()
    }

    fn stored(&self) -> Option<Age> {
        self.world.with(|state| state.backups.last().map(|it| it.age)).filter(|_| self.sees_store)
    }

    fn refuse_outdated(&self, cluster: &Cluster) -> Result<(), String> {
        let (file, Some((_, found))) = (&self.manifest(), cluster.newest()) else { return Ok(()) };
        let file = File { written: file, merged: file, base: None, checkout: None };
        match file.origin(&found.manifest, &History::default(), self.world.now()) {
            Origin::Outdated => Err("the file is outdated; run 'quorate fetch'".into()),
            Origin::Current | Origin::Inherits => Ok(()),
        }
    }

    pub(super) async fn fetch(&mut self) {
        self.observe(&[]).await.newest().into_iter().for_each(|(_, found)| self.file.clone_from(&found.text));
    }

    /// Drafts a recovery, and returns the printed steps.
    pub(super) async fn recover(&mut self, options: &Options) -> Result<Vec<String>, String> {
        let cluster = self.observe(&[]).await;
        self.refuse_outdated(&cluster)?;
        let stored = self.stored().map(|age| Stored { age, options: "--backup STORE".into() });
        let source = options.backup.as_ref().map_or(Source::Member, |&Backup { digest, age, generation, .. }| {
            Source::Backup { digest, age, generation }
        });
        let (file, disks) = (&self.manifest(), &self.disks(&cluster));
        let request =
            Request { command: "quorate recover", from: options.from.as_ref(), source, discards: options.discards };
        let choice = choose(&Evidence { file, cluster: &cluster, disks, backup: stored.as_ref() }, &request)?;
        self.file = draft::write(&self.file, &cluster, &choice, self.world.now()).unwrap();
        Ok(draft::next_steps("quorate apply --key KEY", &cluster, &choice))
    }

    /// Does what `apply --key` does up to the delivery. Returns the masters that get the manifest, and whether a fence
    /// comes first.
    pub(super) async fn prepare(&mut self, skip: &[NodeName], accepts: &Accepts) -> Result<(Vec<usize>, bool), String> {
        let cluster = self.observe(skip).await;
        if cluster.hosts.is_empty() {
            return Err("--skip leaves no master".into());
        }
        if !accepts.overwriting {
            self.refuse_outdated(&cluster)?;
        }
        let mut text = self.file.clone();
        let entry = discard::replacement(&self.manifest(), &cluster, &self.disks(&cluster), accepts.intent);
        if let Some((entry, _)) = entry.map_err(|why| why.to_string())? {
            text = with_phase(&text, &entry).unwrap();
        }
        let file = manifests::signed(&text).get().clone();
        discard::check(&file, &cluster, accepts.intent).map_err(|why| why.to_string())?;
        let all = if guard::needs_evidence(&file, &cluster) { Some(self.observe(&[]).await) } else { None };
        let disks = all.as_ref().map(|all| self.disks(all)).unwrap_or_default();
        let named = self.backup_of(&file).map(|backup| backup.age);
        let copies = guard::Copies { disks, stored: self.stored().into_iter().collect(), named };
        guard::check("manifest.yaml", &file, all.as_ref().unwrap_or(&cluster), &copies)
            .map_err(|why| why.to_string())?;
        let is_signed = self.signed.contains_key(&file.digest);
        let folder = Folder {
            manifest: &file,
            signature: if is_signed { Signature::Current } else { Signature::Outdated },
            pki: Pki { ca: Some(Digest::of(b"")), ..Pki::default() },
            has_key: true,
            days: None,
            has_new_trust: false,
            backup: None,
        };
        let steps = plan(&folder, &cluster, self.world.now()).map_err(|why| why.to_string())?.steps;
        if steps.contains(&Step::Raise) {
            text = self.raised(&text, &cluster)?;
        } else if steps.contains(&Step::Keep) {
            text.clone_from(&cluster.newest().unwrap().1.text);
        }
        if steps.iter().any(|step| matches!(step, Step::Seed(_))) {
            return Err("boot the masters with their seeds".into());
        }
        if let Some(loss) = discard::loss(&file, &cluster).filter(|_| accepts.intent != Intent::Discard) {
            return Err(format!("it loses {loss}; discard a mere draft with 'quorate fetch'"));
        }
        let machine = |host: &Host| self.world.with(|state| state.machine_of(&host.master.name)).unwrap();
        let (machines, next): (Vec<_>, _) = (cluster.hosts.iter().map(machine).collect(), manifests::signed(&text));
        if let Some(why) = machines.iter().find_map(|at| self.world.with(|state| state.refusal(*at, next.get()))) {
            return Err(why);
        }
        self.file = text;
        Ok((machines, steps.iter().any(|step| matches!(step, Step::Fence(_)))))
    }

    /// Returns `text` as the next generation, with the id of the running cluster in place of a finished recovery.
    pub(super) fn raised(&self, text: &str, cluster: &Cluster) -> Result<String, String> {
        next_generation(text, manifests::signed(text).get(), cluster, self.world.now())
            .map_err(|why| format!("{why:?}"))
    }

    /// Signs the file, and drops it on `machines`.
    pub(super) fn deliver(&mut self, machines: &[usize]) {
        let manifest = manifests::signed(&self.file);
        self.signed.insert(manifest.get().digest, self.file.clone());
        machines.iter().for_each(|machine| self.world.drop_manifest(*machine, &manifest));
    }

    /// Returns the backup that `file` restores.
    pub(super) fn backup_of(&self, file: &Manifest) -> Option<Backup> {
        let EtcdPhase::Recovery(order) = &file.etcd else { return None };
        self.world.with(|state| state.backups.iter().find(|it| Some(it.digest) == order.snapshot).cloned())
    }
}

fn disk(state: &State, host: &Host) -> Disk {
    let me = state.machine_of(&host.master.name).unwrap();
    let (kept, data) = (&state.machines[me].kept, state.etcd.hosts[me].disk.as_ref());
    let shown = state.etcd.shown(me);
    let mark = kept.mark.filter(|mark| shown.is_none_or(|(cluster, _)| cluster == mark.cluster));
    let address =
        |url: &String| manifests::address(state.etcd.hosts.iter().position(|it| it.peer_url == *url).unwrap());
    Disk {
        name: host.master.name.clone(),
        data: match data {
            Some(_) if host.status().is_some_and(refuses_data) => Data::Refused,
            Some(_) => Data::Usable,
            None => Data::Missing,
        },
        age: Age {
            cluster: shown.map(|(cluster, _)| cluster).or(mark.map(|mark| mark.cluster)),
            revision: shown.and(data).and_then(revision),
            entry: mark.map(|mark| mark.applied),
            time: mark.and(kept.marked_at),
        },
        voters: shown.map(|(_, agreed)| agreed.voters().map(|member| address(&member.peer_url)).collect()),
        is_joining: matches!(kept.held, MarkerState::Marker(Marker::Joining { .. })),
        snapshot: None,
        accepted: kept.accepted.iter().map(|manifest| manifest.get().clone()).collect(),
    }
}
