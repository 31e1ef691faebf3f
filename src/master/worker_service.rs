//! Work on a worker, for a request of the workstation.
//!
//! It may use the folders `host`, `intake`, `kubernetes`, `kubernetes_service`, `reconcile` and `update`.

use crate::host::{self, store};
use crate::intake::trust_files;
use crate::kubernetes::worker as node;
use crate::kubernetes_service::alone;
use crate::reconcile::{encryption, worker};
use crate::update::{self, fetch, here, os_release};
use crate::{intake, runtime};
use anyhow::{Context, Result, bail};
use quorate_base::exit::Exit;
use quorate_base::out;
use quorate_base::paths::Paths;
use quorate_model::kubernetes::Error;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::workers::{HostSettings, Image, Request, State, Task};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::worker::Worker;
use quorate_model::reboot_lock::rollout::Told;
use quorate_model::reboot_lock::rollout::slot::Slot;
use serde_json::json;

/// Carries out the request on standard input, and prints the host's state after it.
pub fn serve(paths: &Paths) -> Result<()> {
    let request = serde_json::from_reader(std::io::stdin().lock()).ok();
    let Request { cluster, worker: name, task } = request.context("cannot read the request").context(Exit::Usage)?;
    // An interrupted installation may have left no signer list.
    let has_manifest = paths.manifests().join("current").try_exists()?;
    let in_force = if has_manifest { intake::in_force(paths)? } else { None };
    let manifest = in_force.as_ref().map(|it| it.manifest.get());
    runtime::start()?.block_on(async {
        let me = match manifest {
            Some(manifest) => worker::me(manifest, paths).await,
            None => None,
        };
        if !matches!(task, Task::Survey) {
            let place = manifest.zip(me).filter(|(manifest, me)| manifest.cluster_id == cluster && me.name == name);
            let Some((manifest, me)) = place else {
                bail!(Error::Refused(format!("this host is not the worker {name}; run 'quorate apply --key KEY'")));
            };
            let _alone = alone(paths).await?;
            carry_out(paths, manifest, me, task)?;
        }
        out::json(&json!(state(paths, manifest, me)?));
        Ok(())
    })
}

fn carry_out(paths: &Paths, manifest: &Manifest, me: &Worker, task: Task) -> Result<()> {
    match task {
        Task::Survey => {}
        Task::NoteRejoin => node::note_rejoin(paths)?,
        Task::Join(invitation, shared) => node::join(paths, me, &invitation, &shared)?,
        Task::Reconnect { endpoint } => node::reconnect(paths, &endpoint)?,
        Task::Upgrade(upgrade, shared) => node::upgrade(paths, upgrade, &shared)?,
        Task::Stage => stage(paths, manifest)?,
        Task::Reboot(boot) if boot == boot_id(paths)? => node::systemctl(&["reboot"])?,
        Task::Reboot(_) => {}
    }
    Ok(())
}

fn stage(paths: &Paths, manifest: &Manifest) -> Result<(), Error> {
    let image = manifest.image.as_ref().ok_or_else(|| Error::Refused("its manifest names no image".into()))?;
    let (version, errand) = (&image.version, update::errand(image));
    if errand.is_some() {
        node::systemctl(&["start", quorate_system::systemd::IMAGE])?;
    }
    if here::told(paths, version).slot == Slot::Ready {
        return Ok(());
    }
    let trouble = fetch::account(paths).filter(|it| Some(&it.errand) == errand.as_ref()).and_then(|it| it.trouble);
    Err(Error::Failed(match trouble {
        Some(trouble) => format!("cannot fetch or install image {version}: {}; {}", trouble.what, trouble.remedy),
        None => format!("it lacks image {version}; add 'spec.image.source', or run 'systemd-sysupdate update' there"),
    }))
}

fn boot_id(paths: &Paths) -> Result<String> {
    Ok(std::fs::read_to_string(paths.boot_id()).context("cannot read the boot id")?.trim().into())
}

fn state(paths: &Paths, manifest: Option<&Manifest>, me: Option<&Worker>) -> Result<State> {
    let (kubeadm, kubelet) = node::versions();
    let has_trust = paths.allowed_signers().try_exists()?;
    Ok(State {
        manifest: manifest.map(|it| (it.cluster_id.clone(), it.digest)),
        name: me.map(|it| it.name.clone()),
        is_master: worker::has_masters_files(paths),
        trust: if has_trust { trust_files::roots(paths)?.current.version } else { 0 },
        boot: boot_id(paths)?,
        has_rejoined: paths.worker_rejoined().try_exists()?,
        was_node: node::was_node(paths),
        network: store::record(paths)?.confirmed,
        settings: manifest.filter(|_| me.is_some()).map(|it| settings(paths, it)).unwrap_or_default(),
        lacks_recovery_key: encryption::observe(paths).is_some_and(|disk| disk.recovery_key == Some(false)),
        kubeadm,
        kubelet,
        membership: node::membership(paths)?,
        image: image(paths, manifest)?,
    })
}

fn settings(paths: &Paths, manifest: &Manifest) -> HostSettings {
    let Some(report) = store::report(paths) else {
        return if manifest.host.is_some() { HostSettings::Pending } else { HostSettings::Applied };
    };
    match report.state {
        _ if report.digest != manifest.digest => HostSettings::Pending,
        host::State::Applied => HostSettings::Applied,
        host::State::Pending => HostSettings::Pending,
        host::State::Reverted => HostSettings::Reverted(report.why),
        host::State::Failed => HostSettings::Failed(report.why),
    }
}

fn image(paths: &Paths, manifest: Option<&Manifest>) -> Result<Option<Image>> {
    let Some(runs) = trust_files::image_version(paths)? else { return Ok(None) };
    let (mut slot, mut kubelet) = (Slot::Absent, None);
    if let Some(wanted) = manifest.and_then(|it| it.image.as_ref()).map(|it| &it.version) {
        Told { slot, .. } = here::told(paths, wanted);
        if slot == Slot::Ready {
            kubelet = os_release::value(paths, wanted, "KUBELET_VERSION")?.as_deref().and_then(Version::within);
        }
    }
    Ok(Some(Image { runs, is_on_trial: here::may_be_left(paths), slot, kubelet }))
}
