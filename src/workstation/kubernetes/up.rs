//! Creates or restores the cluster with kubeadm, and joins the masters that are not part of it.

use super::config::{self, Checker};
use super::masters::{Masters, read};
use crate::remote::ssh::in_parallel;
use crate::runner::Steps;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::{sanitize, sayln, warnln};
use quorate_model::kubernetes::{Error, Keys, Node, Step, Survey, Work, cni, generated, plan};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::host::{Host, joined, some_of};
use std::cell::RefCell;
use std::path::{Path, PathBuf};

/// The options of `quorate kubernetes up`, which has their help.
#[derive(Default)]
#[expect(missing_debug_implementations, reason = "it holds a function")]
pub struct Options<'a> {
    pub config: Option<&'a Path>,
    pub files: &'a [String],
    pub cni: &'a [PathBuf],
    pub schedulable: Option<bool>,
    pub keys: Option<&'a Path>,
    /// The work that joins the listed workers.
    pub join_workers: Option<Join<'a>>,
}

type Join<'a> = &'a dyn Fn(&Masters) -> Result<()>;

pub fn set_up(mut masters: Masters, args: &Options<'_>) -> Result<()> {
    config::load(&mut masters, args.config, Checker::Kubeadm)?;
    let keys = args.keys.map(|file| keys(file, &masters.manifest)).transpose()?;
    if let Some(keys) = &keys {
        masters.settings = keys.settings.clone().with(&masters.settings);
    }
    let files = config::files(args.files, &[&masters.settings])?;
    if !files.0.is_empty() {
        masters.settings.add_files(&files);
    }
    let plugin = args.cni.iter().map(|file| objects(file)).collect::<Result<Vec<_>>>()?;
    if masters.manifest.host.as_ref().is_some_and(Host::lacks_dns) {
        warnln!("warning[no-dns]: CoreDNS crashes on masters without a DNS server; list one in 'spec.host.dns'");
    }
    let surveys = masters.survey()?;
    let plan = plan::up(&surveys, keys.is_some())?;
    if let Some(warning) = plan.version.untested() {
        warnln!("{warning}");
    }
    let first = &plan.first.name;
    args.cni.iter().zip(&plugin).try_for_each(|(file, objects)| check_ranges(&masters, &plan, file, objects))?;
    let (masters, workers, mut steps) = (&masters, RefCell::new(Ok(())), Steps::default());
    if plan.start.is_some() {
        masters.ask::<()>(first, Step::Validate)?;
        if !files.0.is_empty() {
            masters.add(&mut steps, first, "store your files", Step::Place(files.clone()));
        }
    }
    match (plan.start, keys) {
        (Some(_), Some(keys)) => masters.add(&mut steps, first, "start the restored cluster", Step::Restore(keys)),
        (Some(_), None) => masters.add(&mut steps, first, "run kubeadm init", Step::Init),
        (None, _) if args.config.is_some() || !files.0.is_empty() => {
            sayln!(
                "the cluster exists, so your settings change no running master; 'quorate kubernetes configure' does"
            );
        }
        (None, _) => {}
    }
    add_joins(&mut steps, masters, &plan);
    for Survey { name, unhealthy, .. } in surveys.iter().filter(|master| master.is_member()) {
        match unhealthy {
            Some(why) => masters.add(&mut steps, name, format!("wait: {why}"), Step::Verify),
            None => sayln!("{name}  has joined already"),
        }
    }
    masters.add(&mut steps, first, "give pods' leases their own queue", Step::Apply(generated::LEASE_PRIORITY.into()));
    if let Some(is_schedulable) = args.schedulable {
        let what = if is_schedulable { "reserve memory and admit pods" } else { "keep new pods off" };
        surveys.iter().for_each(|it| masters.add(&mut steps, &it.name, what, Step::Schedule(is_schedulable)));
    }
    for (file, text) in args.cni.iter().zip(plugin) {
        masters.add(&mut steps, first, format!("apply '{}'", sanitize::path(file)), Step::Apply(text));
    }
    // A worker's failure stops no later step.
    let names = some_of(masters.manifest.workers.iter().map(|it| &it.name));
    let (join, outcome) = (args.join_workers.filter(|_| !names.is_empty()), &workers);
    let join = join.map(|join| {
        move || {
            *outcome.borrow_mut() = join(masters);
            Ok(())
        }
    });
    // CoreDNS may have no other place to run.
    join.into_iter().for_each(|join| steps.add(&names, "join, unless they have", join));
    if !args.cni.is_empty() {
        steps.add(first, "wait for Ready masters and CoreDNS", || {
            [Step::Ready, Step::SpreadDns, Step::Ready].into_iter().try_for_each(|step| masters.ask(first, step))
        });
        join.into_iter().for_each(|join| steps.add(&names, "check that they are Ready", join));
    }
    steps.run(masters.is_dry_run)?;
    if !masters.is_dry_run {
        advise(&masters.manifest, &masters.ask::<Vec<Node>>(first, Step::Nodes)?);
    }
    workers.into_inner()
}

/// Starts Kubernetes on a restored etcd, with the `keys` of its backup.
pub fn restore(masters: Masters, keys: &Path) -> Result<()> {
    let options = Options { keys: Some(keys), ..Options::default() };
    let again = || {
        format!(
            "Kubernetes is not restored; run 'quorate kubernetes up --keys {}'",
            quorate_base::shell::word(&sanitize::path(keys))
        )
    };
    set_up(masters, &options).map_err(crate::kubernetes::with_exit_code).with_context(again)
}

/// Adds the step that joins masters. etcd's members do not change, so all join at once.
pub(super) fn add_joins<'a>(steps: &mut Steps<'a>, masters: &'a Masters, plan: &'a plan::Up<'_>) {
    if !plan.joiners.is_empty() {
        steps.add(joined(plan.joiners.iter().map(|it| &it.name), ", "), "run kubeadm join", || {
            let join = Step::Join(masters.ask(&plan.first.name, Step::Keys)?);
            in_parallel(&plan.joiners, |it| masters.ask::<()>(&it.name, join.clone())).into_iter().collect()
        });
    }
}

/// Refuses a plugin with another pod range while the cluster's can still be chosen. Later it only warns.
fn check_ranges(masters: &Masters, plan: &plan::Up<'_>, file: &Path, objects: &str) -> Result<()> {
    let generated = generated::settings(&masters.manifest)?;
    let known = match plan.start {
        Some(_) => masters.settings.clone(),
        None => masters.ask(&plan.first.name, Step::Settings)?,
    };
    let pods = known.pod_ranges().or(generated.pod_ranges()).unwrap_or_default();
    let Some(why) = cni::contradiction(objects, pods, &masters.manifest) else { return Ok(()) };
    let why = format!("pods would have no network with '{}': {why}; correct that file", sanitize::path(file));
    if plan.start == Some(Work::Init) && !plan.first.etcd_has_cluster {
        return Err(
            Error::Refused(format!("{why}, or set 'spec.networks.pods' and run 'quorate apply --key KEY'")).into()
        );
    }
    quorate_base::not_done!("{why}");
    Ok(())
}

/// Reads a file of Kubernetes objects. Only the API server can check them; this catches a failed download early.
fn objects(file: &Path) -> Result<String> {
    let (bytes, file) = (read(file)?, sanitize::path(file));
    let text = quorate_base::text::exact(&bytes)
        .map(String::from)
        .with_context(|| format!("save '{file}' as UTF-8"))
        .context(Exit::Usage)?;
    let has_objects = text.contains("apiVersion") && !text.trim_start().starts_with('<');
    let advice =
        || format!("'{file}' has no Kubernetes objects; give the CNI plugin's YAML, or the output of 'helm template'");
    has_objects.then_some(text).with_context(advice).context(Exit::Usage)
}

fn keys(file: &Path, manifest: &Manifest) -> Result<Keys> {
    let keys = serde_json::from_slice(&read(file)?).ok().filter(|keys: &Keys| keys.cluster == manifest.cluster_id);
    let (file, name) = (sanitize::path(file), &manifest.name);
    keys.with_context(|| {
        format!("'{file}' does not hold the keys of cluster '{name}'; 'quorate backup decrypt' writes them")
    })
    .context(Exit::Usage)
}

fn advise(manifest: &Manifest, nodes: &[Node]) {
    sayln!("Kubernetes runs on every master. Next:");
    sayln!("  - Get access: 'quorate kubernetes kubeconfig'.");
    if !nodes.iter().any(|node| node.is_ready) {
        sayln!("  - Install a CNI plugin: repeat this command with '--cni FILE'. Nodes are NotReady without one.");
    }
    sayln!("  - Add a worker: list it in 'spec.workers', and run 'quorate apply --key KEY'.");
    let is_listed = |node: &Node| manifest.servers().any(|it| node.addresses.contains(&it.address));
    for Node { name, .. } in nodes.iter().filter(|node| node.is_master && !is_listed(node)) {
        sayln!(
            "  - {name} has no address of the manifest. If it was replaced and is off: 'kubectl delete node {name}'."
        );
    }
}
