//! Works out the files of a change to this master's running control plane. kubeadm writes them into a staging folder.

use super::{Local, certificates, files, kubelet, pods, programs};
use crate::api_client::Api;
use quorate_base::durable::failed;
use quorate_model::kubernetes::change::{Change, Edit, Files, Reach};
use quorate_model::kubernetes::pod::{API_SERVER, Fields};
use quorate_model::kubernetes::presence::Presence;
use quorate_model::kubernetes::service::RECONCILER;
use quorate_model::kubernetes::settings::{CLUSTER, INIT, PKI, Settings};
use quorate_model::kubernetes::{Error, Result, change, document, drift, encryption, endpoint, pod, service, yaml};
use quorate_model::manifest::host::joined;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

const KUBECONFIGS: [(&str, Option<&str>); 5] = [
    ("admin.conf", None),
    ("super-admin.conf", None),
    (certificates::KUBELET, None),
    ("controller-manager.conf", Some("kube-controller-manager")),
    ("scheduler.conf", Some("kube-scheduler")),
];

type Pods = BTreeMap<&'static str, Value>;

impl Local<'_> {
    /// Returns the work that `change` means here, and changes nothing.
    ///
    /// # Errors
    /// It is unsafe, a file cannot be read, or kubeadm fails.
    pub fn plan_change(&self, change: &Change) -> Result<Edit> {
        let _the_stored_copy_serves = self.refresh();
        let (before, mut edit) = (pods::all(self.paths)?, Edit::default());
        if before.get(API_SERVER).is_some_and(|server| Presence::of(server) == Presence::Stopped) {
            return Err(Error::Refused("planned work has stopped this API server; see 'quorate turn'".into()));
        }
        self.plan_names(before.get(API_SERVER), &mut edit)?;
        if change.reach == Reach::Names {
            return Ok(edit);
        }
        let mut after = before.clone();
        let mut restarts = self.plan_addresses(&mut after, &mut edit)?;
        edit.is_repair = after != before;
        if change.reach == Reach::Settings {
            let readdressed = after.clone();
            let readers = self.plan_settings(change, &mut after, &mut edit)?;
            edit.is_repair &= readers.is_empty() && after == readdressed;
            restarts.extend(readers);
        }
        for name in pods::ALL {
            let pod = after.remove(name).filter(|pod| restarts.contains(&name) || Some(pod) != before.get(name));
            edit.difference.lines.extend(pod.is_some().then(|| format!("{name}: restart")));
            edit.pods.extend(pod.map(|pod| (name, pod)));
        }
        Ok(edit)
    }

    /// Returns the restart that drops the caches of a lost etcd cluster. A renumbered master restarts with its addresses.
    ///
    /// # Errors
    /// A static pod cannot be read.
    pub fn plan_restart(&self) -> Result<Edit> {
        let pods = pods::all(self.paths)?;
        let (old, new) =
            drift::addresses(self.site.manifest, &self.site.me, pods.get(API_SERVER), &pods::host_addresses());
        let is_stopped = pods.get(API_SERVER).is_some_and(|server| Presence::of(server) == Presence::Stopped);
        let pods = pods.into_iter().filter(|_| old == new && !is_stopped).collect();
        Ok(Edit { pods, is_repair: true, ..Edit::default() })
    }

    /// Checks what only matters when `edit` is carried out.
    ///
    /// # Errors
    /// It would lose edits by hand, or lead to an endpoint that this master cannot use.
    pub fn check_edit(&self, change: &Change, edit: &Edit) -> Result {
        if let Some(line) = edit.difference.lost.first().filter(|_| !change.overwrites) {
            return Err(Error::Refused(format!("an edit by hand would be lost ({line}); see '--dry-run'")));
        }
        let old_endpoint_works = || Api::new(self.paths).and_then(|api| api.check("/version")).is_ok();
        if edit.files.0.contains_key(&self.paths.kubernetes().join("admin.conf")) && old_endpoint_works() {
            let url = format!("https://{}", endpoint::wanted(self.site.manifest, &self.settings()?));
            Api::at(self.paths, &url)?.check("/version").map_err(|error| {
                Error::Refused(format!("the new endpoint {url} does not work from here; check its DNS record: {error}"))
            })?;
        }
        Ok(())
    }

    /// Returns the `ClusterConfiguration` of a running cluster. Its ranges stay, and the timer switches the reconciler.
    pub(super) fn running_cluster(&self, settings: &Settings) -> Result<Value> {
        let mut cluster = self.site.cluster(settings, programs::kubeadm_version("kubeadm")?);
        cluster["networking"] = settings.of(CLUSTER)["networking"].clone();
        cluster["controlPlaneEndpoint"] = endpoint::wanted(self.site.manifest, settings).into();
        if let Some(server) = pods::read(self.paths, API_SERVER)?
            && settings.api_flag(RECONCILER).is_none_or(|value| value == "none")
        {
            service::switch_settings(&mut cluster, service::is_listed(&server));
        }
        Ok(cluster)
    }

    fn plan_names(&self, server: Option<&Value>, edit: &mut Edit) -> Result {
        let Some(has) = certificates::served_names(self.paths, server)? else { return Ok(()) };
        let mut settings = self.settings()?;
        edit.difference.names = drift::lacking(self.site.manifest, &self.site.me, &settings, &has);
        if edit.difference.names.is_empty() {
            return Ok(());
        }
        let (stage, pki) = (self.stage()?, self.paths.at(Path::new(PKI)));
        if !pki.join("ca.key").exists() {
            let names = joined(&edit.difference.names, ", ");
            return Err(Error::Refused(format!("{PKI}/ca.key is missing; have your CA add {names} to apiserver.crt")));
        }
        for name in ["ca.crt", "ca.key"] {
            files::write(&stage.path().join(name), &files::required(&pki.join(name))?)?;
        }
        settings.amend(CLUSTER, &json!({ "certificatesDir": stage.path(), "apiServer": { "certSANs": has } }));
        let configuration = self.site.signing(&settings, programs::kubeadm_version("kubeadm")?);
        self.kubeadm(&["init", "phase", "certs", "apiserver"], &configuration)?;
        for name in ["apiserver.crt", "apiserver.key"] {
            edit.files.0.insert(pki.join(name), files::required(&stage.path().join(name))?);
        }
        Ok(())
    }

    /// Moves the pods, kubelet and the kubeconfigs to the manifest's addresses. Returns the pods with a new kubeconfig.
    fn plan_addresses(&self, pods: &mut Pods, edit: &mut Edit) -> Result<Vec<&'static str>> {
        let own = drift::addresses(self.site.manifest, &self.site.me, pods.get(API_SERVER), &pods::host_addresses());
        let ((old, new), mut restarts) = (own, Vec::new());
        if old != new {
            pods.values_mut().for_each(|pod| pod::readdress(pod, old, new));
            edit.difference.lines.push(format!("{API_SERVER}: advertise {new} instead of {old}"));
        }
        if old != new
            && let Some(flags) = change::with_node_ip(&kubelet::Kubelet::read(self.paths)?.flags, &self.site.node_ip())
        {
            edit.difference.lines.push(format!("kubelet: use --node-ip={}", self.site.node_ip()));
            edit.files.0.insert(kubelet::flags_file(self.paths), flags);
            (edit.restarts_kubelet, edit.renumbers) = (true, true);
        }
        let wanted = endpoint::wanted(self.site.manifest, &self.settings()?);
        for (name, user) in KUBECONFIGS {
            let path = self.paths.kubernetes().join(name);
            let Some(mut config) = files::read_yaml(&path)? else { continue };
            let Some(server) = config.pointer_mut("/clusters/0/cluster/server") else { continue };
            let was = quorate_base::sanitize::line(server.as_str().unwrap_or_default());
            let Some(url) = endpoint::replacement(&was, &wanted, Some(own)) else { continue };
            edit.difference.lines.push(format!("{name}: use {url} instead of {was}"));
            *server = url.into();
            edit.files.0.insert(path, yaml(&config)?);
            edit.restarts_kubelet |= name == certificates::KUBELET;
            restarts.extend(user);
        }
        Ok(restarts)
    }

    /// Replaces the pods that differ from kubeadm's, and adds the user's files. Returns the pods that read a changed file.
    fn plan_settings(&self, change: &Change, pods: &mut Pods, edit: &mut Edit) -> Result<Vec<&'static str>> {
        let (settings, mut restarts) = (self.settings()?, Vec::new());
        let wanted = self.render(&settings, &change.files)?;
        let stored = self.render(&self.stored()?, &Files::default())?;
        let ahead: BTreeMap<String, Fields> = files::load(&self.paths.kubernetes_ahead())?;
        if let Some((old, new)) = pods.get(API_SERVER).zip(wanted.get(API_SERVER)) {
            change::check_tokens(old, new)?;
            let old = self.encryption(old, &Files::default())?;
            encryption::check_change(&old, &self.encryption(new, &change.files)?)?;
        }
        for (name, mut new) in wanted {
            if let Some(running) = pods.get(name).filter(|_| !change.overwrites) {
                quorate_model::kubernetes::proxy::keep_exceptions(running, &mut new);
            }
            let (running, fields) = (pods.get(name).map(pod::fields).unwrap_or_default(), pod::fields(&new));
            if let Some(runs) =
                pods.get(name).map(pods::version).transpose()?.filter(|it| pods::version(&new) != Ok(*it))
            {
                return Err(Error::Refused(format!(
                    "{name} runs {runs}, and the settings name another version; remove 'kubernetesVersion', or run \
                     'quorate kubernetes upgrade'"
                )));
            }
            if running != fields {
                self.check_inputs(&new, &change.files)?;
                let of_stored = stored.get(name).map(pod::fields).unwrap_or_default();
                let known: Vec<_> = [&of_stored].into_iter().chain(ahead.get(name)).collect();
                change::compare(name, &running, &fields, &known, &mut edit.difference)?;
                pods.insert(name, new);
            }
        }
        for (path, text) in &change.files.0 {
            change::check_path(path)?;
            if files::read(&self.paths.at(path))?.unwrap_or_default() == *text && self.paths.at(path).exists() {
                continue;
            }
            edit.difference.lines.push(format!("write {}", quorate_base::sanitize::path(path)));
            edit.files.0.insert(self.paths.at(path), text.clone());
            let reads = |name: &&str| pods.get(name).is_some_and(|pod| pods::host_files(pod).any(|it| it.1 == *path));
            let readers: Vec<_> = pods::ALL.into_iter().filter(reads).collect();
            // A file that no flag names is one that another of the API server's files names, or a patch.
            let is_indirect = readers.is_empty() && settings.patches().is_none_or(|folder| !path.starts_with(folder));
            restarts.extend(readers.into_iter().chain(is_indirect.then_some(API_SERVER)));
        }
        Ok(restarts)
    }

    /// Has kubeadm write the static pods for these settings, with the patches as they will be.
    fn render(&self, settings: &Settings, delivered: &Files) -> Result<Pods> {
        let (kubeadm, stage, mut settings) = (programs::kubeadm_version("kubeadm")?, self.stage()?, settings.clone());
        if let Some(runs) = pods::oldest(self.paths)?.filter(|runs| runs.minor != kubeadm.minor) {
            return Err(Error::Refused(format!(
                "kubeadm is {kubeadm}, and the control plane {runs}; install that kubeadm"
            )));
        }
        if let Some(folder) = settings.patches().map(PathBuf::from) {
            let staged = stage.path().join("patches");
            std::fs::create_dir(&staged).map_err(failed("create", &staged))?;
            let present =
                files::list(&self.paths.at(&folder))?.into_iter().map(|it| Ok((files::possibly_empty(&it)?, it)));
            let new = delivered.0.iter().filter(|(path, _)| path.parent() == Some(&folder));
            for patch in present.chain(new.map(|(path, text)| Result::Ok((text.clone(), path.clone())))) {
                let (text, path) = patch?;
                files::write(&staged.join(path.file_name().unwrap_or_default()), &text)?;
            }
            settings.amend(INIT, &json!({ "patches": { "directory": staged } }));
        }
        let configuration = self.site.init_with(&self.running_cluster(&settings)?, &settings, &[]);
        programs::stage_pods(self.paths, "kubeadm", &configuration, stage.path())?;
        let read = |name| Ok((name, document(&files::required(&stage.path().join(format!("{name}.yaml")))?)?));
        pods::ALL.into_iter().map(read).collect()
    }

    /// Checks that the pod can read each file that its flags name.
    fn check_inputs(&self, pod: &Value, delivered: &Files) -> Result {
        for (flag, value) in pod::flags(pod).filter(|(flag, value)| pods::is_input(flag) && value.starts_with('/')) {
            let shown = quorate_base::sanitize::line(&format!("--{flag}={value}"));
            let Some((_, path)) = pods::host_files(pod).find(|(found, _)| found.strip_prefix("--") == Some(flag))
            else {
                return Err(Error::Refused(format!(
                    "{shown} is on no volume; add one to 'extraVolumes', or use {PKI}"
                )));
            };
            if !delivered.0.contains_key(&path) && !self.paths.at(&path).exists() {
                return Err(Error::Refused(format!(
                    "the file of {shown} is missing; add '--file' with your copy of it"
                )));
            }
        }
        Ok(())
    }

    /// Returns the encryption configuration of an API server; an empty text if it has none.
    fn encryption(&self, server: &Value, delivered: &Files) -> Result<String> {
        if pod::flag(server, encryption::FLAG).is_none() {
            return Ok(String::new());
        }
        self.check_inputs(server, delivered)?;
        let path = pods::encryption_file(server).unwrap_or_default();
        delivered.0.get(&path).cloned().map_or_else(|| files::required(&self.paths.at(&path)), Ok)
    }

    /// Returns a folder in memory that only root reads, and that is removed when it is dropped.
    pub(super) fn stage(&self) -> Result<tempfile::TempDir> {
        let private = std::os::unix::fs::PermissionsExt::from_mode(0o700);
        let folder = tempfile::Builder::new().permissions(private).tempdir_in(self.paths.run());
        Ok(folder.map_err(failed("create a folder in", &self.paths.run()))?)
    }
}
