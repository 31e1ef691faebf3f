//! The reasons why the packages' versions do not fit a host or its cluster.

use super::super::packages::kubelet_on;
use super::{Job, Kind, Target};
use quorate_model::etcd_version::{required_before, series};
use quorate_model::kubernetes::version::Version;

/// Returns the release of the job's kubelet, if the control planes have to be upgraded to it first.
pub(super) fn next_control_plane(job: &Job, all: &[Target]) -> Option<Version> {
    let to = Version::within(job.gets(Kind::Kubernetes)?.upstream())?;
    let running: Vec<_> = all.iter().flat_map(|it| it.facts.control_plane.iter().copied()).collect::<Option<_>>()?;
    let is_due = running.iter().any(|runs| *runs < to) || all.iter().any(Target::is_upgrading_kubernetes);
    // Each control plane needs the kubeadm in its host's new package.
    let gets_package =
        |it: &Target| it.facts.control_plane.is_empty() || kubelet_on(&it.facts).is_some_and(|own| own < to);
    (is_due && all.iter().all(gets_package) && running.iter().all(|runs| *runs <= to && to.minor <= runs.minor + 1))
        .then_some(to)
}

/// `next` is the release to which this run upgrades the control planes.
pub(super) fn objections(job: &Job, all: &[Target], next: Option<Version>) -> Vec<String> {
    let members: Vec<_> = all.iter().filter(|it| it.is_running()).collect();
    [downgrade(job), etcd(job, &members), kubelet(job, &members).filter(|_| next.is_none())]
        .into_iter()
        .flatten()
        .collect()
}

pub(super) fn of_worker(job: &Job, servers: &[Version]) -> Vec<String> {
    let skew = job.gets(Kind::Kubernetes).and_then(|package| {
        let to = Version::within(package.upstream())?;
        let runs = servers.iter().find(|server| !server.supports(to))?;
        Some(format!(
            "the folder has Kubernetes {to}, and the cluster runs {runs}; build with 'make packages KUBERNETES={runs}'"
        ))
    });
    downgrade(job).into_iter().chain(skew).collect()
}

fn downgrade(job: &Job) -> Option<String> {
    let (package, own) = job.packages.iter().find_map(|it| Some((it, it.newer_on(&job.target.facts)?)))?;
    Some(format!(
        "it has {} {own}, which is newer than the folder's {}. Use the newer packages, or leave --packages out",
        package.name, package.version
    ))
}

/// Judges by every member: a step that one of them cannot make would stop the upgrade with mixed versions.
fn etcd(job: &Job, members: &[&Target]) -> Option<String> {
    let to = job.gets(Kind::Etcd)?.upstream();
    let (major, minor) = series(to)?;
    // In the middle of an upgrade, a replacement may join with either series.
    let runs_it = |member: &&Target| member.facts.etcd.as_deref().and_then(series) == Some((major, minor));
    let joins_its_series = !job.target.is_running() && members.iter().any(runs_it);
    // The other members decide which etcd one gets that has none.
    let is_known = members.iter().any(|it| it.facts.etcd.is_some());
    members.iter().filter(|it| !(is_known && it.has_lost_etcd())).find_map(|member| {
        let name = &member.master.name;
        let Some((from, old)) = member.facts.etcd.as_deref().and_then(|from| Some((from, series(from)?))) else {
            return Some(format!("the version of etcd on {name} is unknown; see 'quorate status --on {name}'"));
        };
        let (why, build) = if old == (major, minor) || joins_its_series {
            return None;
        } else if old > (major, minor) {
            ("etcd cannot go back".into(), old.1)
        } else if !job.target.is_running() {
            ("a new master joins with the cluster's series".into(), old.1)
        } else if old != (major, minor - 1) {
            ("etcd cannot skip a series".into(), old.1 + 1)
        } else {
            (format!("that step needs {} on every master first", required_before(from, to)?), old.1)
        };
        Some(format!(
            "the folder has etcd {to}, and {name} runs {from}: {why}. Build with 'make packages ETCD={major}.{build}'"
        ))
    })
}

fn kubelet(job: &Job, members: &[&Target]) -> Option<String> {
    let to = Version::within(job.gets(Kind::Kubernetes)?.upstream())?;
    let keeps_minor = kubelet_on(&job.target.facts).is_some_and(|own| own.minor == to.minor) && job.target.is_running();
    let servers =
        members.iter().flat_map(|member| member.facts.control_plane.iter().map(move |it| (&member.master.name, *it)));
    servers.filter(|_| !keeps_minor).find_map(|(name, runs)| {
        let Some(runs) = runs else {
            return Some(format!("the version of the control plane on {name} is unknown; give its images a tag"));
        };
        let build = format!("build with 'make packages KUBERNETES={runs}'");
        if job.target.is_running() && to.minor == runs.minor + 1 {
            return Some(format!(
                "Kubernetes goes from {runs} to {to} only while every master runs, and has the older package; run 'quorate kubernetes upgrade' first, or {build}"
            ));
        }
        let fits = if job.target.is_running() { runs.supports(to) } else { runs.minor == to.minor };
        (!fits).then(|| format!("the folder has Kubernetes {to}, and {name} runs {runs}; {build}"))
    })
}

/// Returns the risk of an upgrade to the next series of etcd.
pub(super) fn risk(job: &Job) -> Option<String> {
    let (from, to) = (job.target.facts.etcd.as_deref()?, job.gets(Kind::Etcd)?.upstream());
    (series(from) < series(to)).then(|| format!("etcd goes from {from} to {to}, and cannot go back afterwards"))
}
