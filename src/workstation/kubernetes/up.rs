//! `quorate kubernetes up`.

use super::config::{self, Checker, FileArgs};
use super::masters::{CommonArgs, Masters, read};
use crate::cli::Exit;
use crate::foreign;
use crate::kubernetes::{Error, Keys, Node, Step, Work, cni, plan};
use crate::manifest::Manifest;
use crate::manifest::host::Host;
use anyhow::{Context, Result};
use quorate_base::{sayln, warnln};
use std::path::{Path, PathBuf};

/// Arguments of `quorate kubernetes up`.
#[derive(Debug, clap::Args)]
pub(super) struct UpArgs {
    #[command(flatten)]
    options: Options,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, clap::Args)]
struct Options {
    /// Your own kubeadm settings, as for 'kubeadm init --config'; the masters remember them
    #[arg(long, value_name = "FILE")]
    config: Option<PathBuf>,
    #[command(flatten)]
    files: FileArgs,
    /// Your CNI plugin's YAML: apply it, then wait for Ready masters and CoreDNS; may be repeated
    #[arg(long, value_name = "FILE")]
    cni: Vec<PathBuf>,
    /// Let pods run on the masters, with memory reserved for etcd; the masters remember it
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true, default_missing_value = "true")]
    schedulable: Option<bool>,
    /// After a restore of etcd: kubernetes-keys.json from 'quorate backup decrypt'
    #[arg(long, value_name = "FILE")]
    keys: Option<PathBuf>,
}

pub(super) fn run(args: &UpArgs) -> Result<()> {
    set_up(Masters::open(&args.common)?, &args.options)
}

fn set_up(mut masters: Masters, args: &Options) -> Result<()> {
    config::load(&mut masters, args.config.as_deref(), Checker::Kubeadm)?;
    let keys = args.keys.as_deref().map(|file| keys(file, &masters.manifest)).transpose()?;
    if let Some(keys) = &keys {
        masters.settings = keys.settings.clone().with(&masters.settings);
    }
    let files = args.files.read(&[&masters.settings])?;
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
    if plan.start.is_some() {
        masters.ask::<()>(first, Step::Validate)?;
        if !files.0.is_empty() {
            masters.change(first, "store your files", || masters.ask(first, Step::Place(files.clone())))?;
        }
    }
    match (plan.start, keys) {
        (Some(_), Some(keys)) => {
            masters.change(first, "start the restored cluster", || masters.ask(first, Step::Restore(keys)))?;
        }
        (Some(_), None) => masters.change(first, "run kubeadm init", || masters.ask(first, Step::Init))?,
        (None, _) if args.config.is_some() || !files.0.is_empty() => {
            sayln!(
                "the cluster exists, so your settings change no running master; 'quorate kubernetes configure' does"
            );
        }
        (None, _) => {}
    }
    join_all(&masters, &plan)?;
    for member in surveys.iter().filter(|master| master.is_member()) {
        let name = &member.name;
        match &member.unhealthy {
            Some(why) => masters.change(name, &format!("wait: {why}"), || masters.ask(name, Step::Verify))?,
            None => sayln!("{name}  has joined already"),
        }
    }
    if let Some(is_schedulable) = args.schedulable {
        let what = if is_schedulable { "reserve memory and admit pods" } else { "keep new pods off" };
        for name in surveys.iter().map(|master| &master.name) {
            masters.change(name, what, || masters.ask(name, Step::Schedule(is_schedulable)))?;
        }
    }
    for (file, text) in args.cni.iter().zip(plugin) {
        masters.change(first, &format!("apply '{}'", foreign::path(file)), || masters.ask(first, Step::Apply(text)))?;
    }
    if !args.cni.is_empty() {
        masters.change(first, "wait for Ready masters and CoreDNS", || {
            [Step::Ready, Step::SpreadDns, Step::Ready].into_iter().try_for_each(|step| masters.ask(first, step))
        })?;
    }
    if !masters.is_dry_run {
        advise(&masters.manifest, &masters.ask::<Vec<Node>>(first, Step::Nodes)?);
    }
    Ok(())
}

/// Starts Kubernetes on a restored etcd, with the `keys` of its backup.
pub(in crate::cli) fn restore(masters: Masters, keys: &Path) -> Result<()> {
    let options = Options {
        config: None,
        files: FileArgs::default(),
        cni: Vec::new(),
        schedulable: None,
        keys: Some(keys.into()),
    };
    let again = || {
        format!(
            "Kubernetes is not restored; run 'quorate kubernetes up --keys {}'",
            crate::remote::word(&foreign::path(keys))
        )
    };
    set_up(masters, &options).map_err(super::classed).with_context(again)
}

pub(super) fn join_all(masters: &Masters, plan: &plan::Up<'_>) -> Result<()> {
    for name in plan.joiners.iter().map(|master| &master.name) {
        let join = || masters.ask(name, Step::Join(masters.ask(&plan.first.name, Step::Keys)?));
        masters.change(name, "run kubeadm join", join)?;
    }
    Ok(())
}

/// Refuses a plugin with another pod range while the cluster's can still be chosen. Later it only warns.
fn check_ranges(masters: &Masters, plan: &plan::Up<'_>, file: &Path, objects: &str) -> Result<()> {
    let generated = super::generated(&masters.manifest)?;
    let known = match plan.start {
        Some(_) => masters.settings.clone(),
        None => masters.ask(&plan.first.name, Step::Settings)?,
    };
    let pods = known.pod_ranges().or(generated.pod_ranges()).unwrap_or_default();
    let Some(why) = cni::contradiction(objects, pods, &masters.manifest) else { return Ok(()) };
    let why = format!("pods would have no network with '{}': {why}; correct that file", foreign::path(file));
    if plan.start == Some(Work::Init) && !plan.first.etcd_has_cluster {
        return Err(
            Error::Refused(format!("{why}, or set 'spec.networks.pods' and run 'quorate apply --key KEY'")).into()
        );
    }
    warnln!("warning: {why}");
    Ok(())
}

/// Reads a file of Kubernetes objects. Only the API server can check them; this catches a failed download early.
fn objects(file: &Path) -> Result<String> {
    let (bytes, file) = (read(file)?, foreign::path(file));
    let text = String::from_utf8(bytes).with_context(|| format!("save '{file}' as UTF-8")).context(Exit::Usage)?;
    let has_objects = text.contains("apiVersion") && !text.trim_start().starts_with('<');
    let advice =
        || format!("'{file}' has no Kubernetes objects; give the CNI plugin's YAML, or the output of 'helm template'");
    has_objects.then_some(text).with_context(advice).context(Exit::Usage)
}

fn keys(file: &Path, manifest: &Manifest) -> Result<Keys> {
    let keys = serde_json::from_slice(&read(file)?).ok().filter(|keys: &Keys| keys.cluster == manifest.cluster_id);
    let (file, name) = (foreign::path(file), &manifest.name);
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
    sayln!(
        "  - Add a worker: run 'kubeadm token create --print-join-command' on a master, and its output on the worker."
    );
    let is_listed = |node: &Node| manifest.servers().any(|it| node.addresses.contains(&it.address));
    for Node { name, .. } in nodes.iter().filter(|node| node.is_master && !is_listed(node)) {
        sayln!(
            "  - {name} has no address of the manifest. If it was replaced and is off: 'kubectl delete node {name}'."
        );
    }
}
