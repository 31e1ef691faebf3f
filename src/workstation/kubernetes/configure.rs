//! Changes the running control planes, one at a time.

use super::config;
use super::masters::Masters;
use crate::bail_as;
use crate::remote::ssh::in_parallel;
use crate::runner::Steps;
use anyhow::Result;
use quorate_base::ident::NodeName;
use quorate_base::{sayln, warnln};
use quorate_model::kubernetes::change::{Change, Difference, Reach};
use quorate_model::kubernetes::settings::{INIT, Settings};
use quorate_model::kubernetes::{Node, Step, Survey, Work, change, plan};
use quorate_model::manifest::host::joined;

/// Compares all masters, and only then changes them, one at a time.
pub fn configure(masters: &mut Masters, reach: Reach, files: &[String], overwrites: bool) -> Result<()> {
    let surveys = masters.survey()?;
    let members = plan::configure(&surveys)?;
    if reach == Reach::Settings {
        plan::all_joined(&surveys)?;
    }
    for Survey { name, .. } in surveys.iter().filter(|master| !master.is_member()) {
        sayln!("{name}  has not joined; 'quorate kubernetes up' gives it the cluster's settings");
    }
    let given = std::mem::take(&mut masters.settings);
    // The comparison needs the files from before an interrupted change.
    for Survey { name, .. } in members.iter().copied().filter(|master| master.unfinished.contains(&Work::Configure)) {
        let mut steps = Steps::default();
        masters.add(&mut steps, name, "undo the interrupted change", Step::Undo);
        steps.run(masters.is_dry_run)?;
    }
    // The healthy masters come last.
    let source = &members[members.len() - 1].name;
    let stored: Settings = masters.ask(source, Step::Settings)?;
    masters.settings = change::wanted(&stored, &given);
    let change = Change { reach, files: config::files(files, &[&masters.settings, &stored])?, overwrites };
    masters.settings.add_files(&change.files);
    let compare = |it: &&'_ Survey| masters.ask::<Difference>(&it.name, Step::Compare(change.clone()));
    let differences = in_parallel(&members, compare).into_iter().collect::<Result<Vec<_>>>()?;
    let all = || members.iter().map(|master| &master.name).zip(&differences);
    all().for_each(|(name, difference)| show(name, difference));
    match masters.ask::<Vec<String>>(source, Step::Publish { reach, is_dry_run: true }) {
        Err(error) if members.iter().all(|master| master.unhealthy.is_some()) => {
            warnln!("warning: the API is down, so this plan rests on {source}'s copy of the settings ({error:#})");
        }
        records => records?.iter().for_each(|line| sayln!("cluster  {line}")),
    }
    if !overwrites && differences.iter().any(|difference| !difference.lost.is_empty()) {
        let remedy = format!("put them into '--config', or into the 'patches' of its {INIT}, or add '--overwrite'");
        bail_as!(Refused, "edits by hand would be lost; {remedy}");
    }
    let mut steps = Steps::default();
    for (name, _) in all().filter(|(_, difference)| !difference.names.is_empty()) {
        let step = Step::Configure(Change { reach: Reach::Names, ..change.clone() });
        masters.add(&mut steps, name, "replace the API server's certificate", step);
    }
    for (name, _) in all().filter(|(_, difference)| !difference.lines.is_empty() || !difference.lost.is_empty()) {
        masters.add(&mut steps, name, "change the control plane", Step::Configure(change.clone()));
    }
    steps.run(masters.is_dry_run)?;
    if masters.is_dry_run {
        return Ok(());
    }
    for (name, _) in all() {
        masters.ask::<Vec<String>>(name, Step::Publish { reach, is_dry_run: false })?;
    }
    sayln!("Kubernetes follows the manifest{}.", if reach == Reach::Settings { " and its settings" } else { "" });
    let now: Settings = masters.ask(source, Step::Settings)?;
    if let Some((old, new)) = stored.endpoint().zip(now.endpoint()).filter(|(old, new)| old != new) {
        advise(old, new, &masters.ask::<Vec<Node>>(source, Step::Nodes)?);
    }
    Ok(())
}

fn show(name: &NodeName, difference: &Difference) {
    if !difference.names.is_empty() {
        sayln!("{name}  certificate: add {}", joined(&difference.names, ", "));
    }
    difference.lines.iter().for_each(|line| sayln!("{name}  {line}"));
    difference.lost.iter().for_each(|line| sayln!("{name}  {line} (an edit by hand is lost)"));
    if *difference == Difference::default() {
        sayln!("{name}  needs no change");
    }
}

fn advise(old: &str, new: &str, nodes: &[Node]) {
    sayln!("The endpoint is now {new}. Keep {old} until these have moved too:");
    let workers: Vec<_> = nodes.iter().filter(|node| !node.is_master).map(|node| &node.name).collect();
    if !workers.is_empty() {
        sayln!(
            "  - Each worker ({}). 'quorate apply --key KEY' moves those in 'spec.workers'; on any other, as root:",
            joined(&workers, ", ")
        );
        sayln!(
            "      sed -i 's|server: .*|server: https://{new}|' /etc/kubernetes/kubelet.conf && systemctl restart kubelet"
        );
    }
    sayln!("  - Each administrator: 'quorate kubernetes kubeconfig'.");
    sayln!("  - Add-ons and scripts that name the old endpoint, such as Cilium's 'k8sServiceHost'.");
}
