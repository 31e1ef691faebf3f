//! Reads a master's dropped and installed keys and certificates, installs new ones, and renews them over EST.
//!
//! It may use the folders `intake` and `update`.

pub mod archive;
pub mod at_rest;
pub mod est;
pub mod handshake;

use crate::intake::source;
use crate::intake::source::Origin;
use at_rest::{read, read_key};
use nix::unistd::AccessFlags;
use quorate_base::durable;
use quorate_base::durable::DurableError;
use quorate_base::file::RenderedFile;
use quorate_base::paths::Paths;
use quorate_model::pki::bundle::{Bundle, Fault, MOST_BYTES, fingerprint};
use quorate_model::pki::certificates::Certificates;
use quorate_model::pki::enrol::Ask;
use quorate_model::pki::hand_over::{Account, Lying};
use quorate_model::pki::issue::IssueError;
use quorate_model::pki::keys::Keys;
use quorate_model::pki::request::Request;
use quorate_model::pki::{
    Action, CA, CERTIFICATE, CLIENT_CERTIFICATE, CLIENT_KEY, Dropped, DroppedKey, Installed, KEY, Observed, Pinned,
    SERVER_CA, SERVER_CERTIFICATE, SERVER_KEY, enrol, hand_over,
};
use std::collections::BTreeMap;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// Returns everything on this host that [`quorate_model::pki::plan`] needs, as of `now`.
///
/// A run asks apart for what the other masters show and accept, where [`quorate_model::pki::succession::question`] wants it.
pub fn observe(paths: &Paths, now: jiff::Timestamp) -> Observed {
    let place = paths.node_pki();
    let (installed, pinned, enrolment) = (installed(paths), pinned(&place), enrolment(paths));
    let waiting = enrolment.keys.iter().flatten().cloned();
    let own: Vec<Keys> = match &installed {
        Installed::Present(bundle) => waiting.chain([Keys::of(bundle)]).collect(),
        Installed::Absent | Installed::Broken(_) => waiting.collect(),
    };
    // What a service renewed is judged like what was dropped.
    let renewed = Origin::Named(paths.renewed());
    let dropped = source::bundles(paths).into_iter().chain([renewed]).filter_map(|found| {
        let (attached, origin) = (found.is_attached(), found.path().to_owned());
        let settled = source::pair::settle(&origin).map_err(|error| Fault::Unreadable(error.to_string()));
        let text = match settled {
            Ok(()) => read(&origin)?,
            Err(fault) => Err(fault),
        };
        let key = match &text {
            Ok(text) if Certificates::are_in(text) => DroppedKey::None,
            Ok(_) if matches!(found, Origin::Drop(_)) && is_writable(&origin) => DroppedKey::Removable,
            Ok(_) | Err(_) => DroppedKey::Kept(found.to_string()),
        };
        Some(Dropped { origin, attached, key, bundle: text.and_then(|text| bundle(&text, &own)) })
    });
    let mut dropped: Vec<Dropped> = dropped.collect();
    if matches!(installed, Installed::Broken(Fault::Sealed(_))) {
        dropped.extend(archive::sets(paths).filter_map(|origin| archived(paths, origin, now)));
    }
    let in_clear = at_rest::in_clear(paths);
    Observed { at: now, dropped, installed, pinned, place, enrolment, in_clear, others: BTreeMap::new() }
}

/// Returns an archived set that this machine can open and that has not expired. It is judged like a dropped bundle.
fn archived(paths: &Paths, origin: PathBuf, now: jiff::Timestamp) -> Option<Dropped> {
    let Installed::Present(bundle) = read_set(paths, &origin) else { return None };
    bundle.validity().ok().filter(|validity| now < validity.not_after)?;
    let key = if origin.join(enrol::MARKER).exists() {
        DroppedKey::None
    } else {
        DroppedKey::Kept(origin.display().to_string())
    };
    Some(Dropped { origin, attached: false, key, bundle: Ok(bundle.trusting(Vec::new())) })
}

/// Reads what was dropped: a bundle, or certificates for a key that is among `own`.
fn bundle(text: &[u8], own: &[Keys]) -> Result<Bundle, Fault> {
    if !Certificates::are_in(text) {
        return Bundle::read(text);
    }
    let certificates = Certificates::read(text)?;
    let found = own.iter().map(|keys| certificates.for_keys(keys));
    let mine = found.into_iter().find(|found| !matches!(found, Err(Fault::OfOthers(_))));
    mine.unwrap_or_else(|| certificates.for_keys(&Keys::default()))
}

/// Returns whether a file of this directory can be removed here: the sandbox and read-only file systems say no.
fn is_writable(file: &Path) -> bool {
    file.parent().is_some_and(|place| nix::unistd::access(place, AccessFlags::W_OK).is_ok())
}

/// Returns what this host asked for so far.
fn enrolment(paths: &Paths) -> enrol::Seen {
    let (place, keys_file) = (paths.enrolment(), paths.waiting_keys());
    let keys = read_key(paths, &keys_file).map(|text| text.and_then(|text| Keys::read(&text))).transpose();
    let shown = request_files(&place).into_iter().map(|file| {
        let request = read(&file).and_then(Result::ok).and_then(|text| Request::read(&text).ok());
        (file, request)
    });
    let tried = read(&paths.not_renewed()).and_then(Result::ok).and_then(|text| serde_json::from_slice(&text).ok());
    enrol::Seen {
        shown: shown.collect(),
        place,
        keys_file,
        keys,
        tried,
        is_enrolled: paths.node_pki().join(enrol::MARKER).exists(),
    }
}

fn request_files(place: &Path) -> Vec<PathBuf> {
    let files = std::fs::read_dir(place).into_iter().flatten().filter_map(Result::ok).map(|entry| entry.path());
    let mut files: Vec<_> = files.filter(|file| file.extension().is_some_and(|end| end == enrol::ENDING)).collect();
    files.sort();
    files
}

/// Returns the request that this host shows, with its file and its text; nothing when it asks for nothing.
pub fn request(paths: &Paths) -> Option<(PathBuf, Request, String)> {
    request_files(&paths.enrolment()).into_iter().find_map(|file| {
        let text = String::from_utf8(read(&file)?.ok()?.to_vec()).ok()?;
        Some((file, Request::read(text.as_bytes()).ok()?, text))
    })
}

/// Shows a request. The keys are on disk before it can be seen: what is signed has a key, whatever happens here.
fn ask(paths: &Paths, ask: &Ask) -> Result<(), ExecuteError> {
    let mut keys = ask.keys.clone();
    if keys.count() < ask.count {
        keys = keys.completed(ask.count)?;
        durable::directory(ask.keys_file.parent().unwrap_or(Path::new("/")), 0o700)?;
        durable::replace(&ask.keys_file, &at_rest::form(paths, &ask.keys_file, &keys.to_pem()), 0o600, None)?;
    }
    let text = Request::write(&ask.asker, &keys)?;
    let place = ask.request.parent().unwrap_or(Path::new("/"));
    durable::directory(place, 0o755)?;
    Ok(durable::replace(&ask.request, text.as_bytes(), 0o644, None)?)
}

fn remove(file: &Path) -> Result<(), DurableError> {
    match std::fs::remove_file(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(durable::failed("remove", file)(error)),
        Ok(()) | Err(_) => file.parent().map_or(Ok(()), durable::sync_directory),
    }
}

/// The reason why a step did not work.
#[derive(Debug, thiserror::Error)]
pub enum ExecuteError {
    /// A file.
    #[error(transparent)]
    Durable(#[from] DurableError),
    /// A key.
    #[error(transparent)]
    Issue(#[from] IssueError),
}

/// Puts the files of `action` in place, all at once: killed anywhere, the old set is complete or the new one is. A
/// renewal that was torn would leave a key that fits no certificate, and the drop it came from may be gone after a
/// reboot.
///
/// # Errors
/// Names the file that could not be written; what was installed is still in place.
pub fn execute(paths: &Paths, action: &Action) -> Result<(), ExecuteError> {
    let files = match action {
        Action::Install { files, .. } => files,
        Action::Ask(step) => return ask(paths, step),
        // It takes a while, and asks a server: `renewal::est` does it.
        Action::Renew(_) => return Ok(()),
        Action::Seal { files } => return Ok(files.iter().try_for_each(|file| at_rest::seal(paths, file))?),
        Action::Remove { files } => return Ok(files.iter().try_for_each(|file| remove(file))?),
        Action::Trust { file, .. } => return Ok(durable::replace(&file.path, &file.content, file.mode, None)?),
        Action::HandOver { owner, files, .. } => return Ok(hand_over(files, *owner)?),
    };
    let Some(place) = files.first().and_then(|file| file.path.parent()) else { return Ok(()) };
    if matches!((read(&place.join(KEY)), read_key(paths, &place.join(KEY))), (Some(Ok(_)), Some(Err(_)))) {
        archive::keep(paths)?;
    }
    let staged = durable::stage(place)?;
    for file in files {
        let name = at_rest::name(&file.path);
        match std::str::from_utf8(&file.content) {
            Ok(key) if [KEY, CLIENT_KEY, SERVER_KEY].contains(&name.as_str()) => {
                durable::replace(&staged.join(&name), &at_rest::form(paths, &file.path, key), file.mode, None)?;
            }
            _ => durable::replace(&staged.join(&name), &file.content, file.mode, None)?,
        }
    }
    Ok(durable::exchange(&staged, place)?)
}

fn hand_over(files: &[RenderedFile], owner: (u32, u32)) -> Result<(), DurableError> {
    for file in files {
        if let Some(place) = file.path.parent() {
            // Readable by all: the key in it guards itself.
            durable::directory(place, 0o755)?;
        }
        durable::replace(&file.path, &file.content, file.mode, Some(owner))?;
    }
    Ok(())
}

/// Returns what [`quorate_model::pki::hand_over`] needs of this host.
pub fn observe_handed_over(desired: &hand_over::Desired) -> hand_over::Observed {
    let account = match nix::unistd::User::from_name(&desired.user) {
        Ok(Some(user)) => Account::Known { uid: user.uid.as_raw(), gid: user.gid.as_raw() },
        Ok(None) => Account::Absent,
        Err(error) => Account::Unknown { why: error.to_string() },
    };
    let lying = |name: &'static str| {
        let path = desired.place.join(name);
        let owner = std::fs::symlink_metadata(&path).ok().map(|found| (found.uid(), found.gid()));
        (name, Lying { file: durable::observe(&path), owner })
    };
    hand_over::Observed { account, files: hand_over::FILES.map(lying).into() }
}

/// Returns the pin of the CA beside the installed key, which outlives the key: it says to which cluster this host
/// belongs.
fn pinned(place: &Path) -> Pinned {
    let text = match read(&place.join(CA)) {
        None => return Pinned::Nothing,
        Some(Err(fault)) => return Pinned::Unknown { why: fault.to_string() },
        Some(Ok(text)) => text,
    };
    match std::str::from_utf8(&text).map_err(|error| error.to_string()).map(fingerprint) {
        Ok(Ok(digest)) => Pinned::To(digest),
        Ok(Err(fault)) => Pinned::Unknown { why: fault.to_string() },
        Err(why) => Pinned::Unknown { why },
    }
}

fn installed(paths: &Paths) -> Installed {
    read_set(paths, &paths.node_pki())
}

fn read_set(paths: &Paths, place: &Path) -> Installed {
    // Wiped when it is done with: one of the three is the private key.
    let mut text = Zeroizing::new(Vec::with_capacity(MOST_BYTES));
    for name in [KEY, CERTIFICATE, CA] {
        match read_key(paths, &place.join(name)) {
            Some(Ok(part)) => text.extend_from_slice(&part),
            Some(Err(fault)) => return Installed::Broken(fault),
            // All three come at once: without one of them nothing was ever put in force, or it was taken away since.
            None => return Installed::Absent,
        }
    }
    let mut bundle = match Bundle::read_installed(&text) {
        Ok(bundle) => bundle,
        Err(fault) => return Installed::Broken(fault),
    };
    // What is there for an API server comes along if it can be read; the member depends on nothing of it.
    let shares: [&[&str]; 2] = [&[CLIENT_KEY, CLIENT_CERTIFICATE], &[SERVER_KEY, SERVER_CERTIFICATE, SERVER_CA]];
    for names in shares {
        for name in names {
            if let Some(Ok(part)) = read_key(paths, &place.join(name)) {
                text.extend_from_slice(&part);
            }
        }
        match Bundle::read_installed(&text) {
            Ok(whole) => bundle = whole,
            Err(_) => break,
        }
    }
    Installed::Present(bundle)
}

#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::disallowed_methods)]
mod tests {
    use super::*;
    use quorate_base::durable::killed;
    use quorate_model::pki::issue::Authority;
    use quorate_model::pki::{Desired, plan, profile};
    use std::fs;

    fn now() -> jiff::Timestamp {
        "2026-11-22T20:00:00Z".parse().unwrap()
    }

    /// Puts a file where a host takes it in, as one that has lain there for a while: the reader waits for whoever may
    /// still be writing.
    fn lay(path: &Path, text: &str) {
        fs::write(path, text).unwrap();
        let earlier = std::time::SystemTime::now() - std::time::Duration::from_secs(10);
        fs::File::open(path).unwrap().set_modified(earlier).unwrap();
    }

    struct Host {
        root: tempfile::TempDir,
        authority: Authority,
        manifest: quorate_model::manifest::Manifest,
    }

    impl Host {
        fn new() -> Self {
            let text = include_bytes!("../../../spec/examples/three-masters.yaml");
            let manifest = quorate_model::manifest::parse::parse("manifest.yaml", text).unwrap().manifest;
            let authority = Authority::create(&profile::authority(now())).unwrap();
            Self { root: tempfile::tempdir().unwrap(), authority, manifest }
        }

        fn paths(&self) -> Paths {
            Paths::below(self.root.path())
        }

        fn desired(&self) -> Desired {
            Desired::new(&self.manifest, &self.manifest.voters[0])
        }

        fn drop_issued(&self, hours: i64) {
            self.drop(hours, |bundle, _| bundle);
        }

        fn drop_with_client(&self, hours: i64) {
            self.drop(hours, |bundle, at| {
                bundle.with_client(&self.authority.issue(&profile::etcd_client(at)).unwrap())
            });
        }

        fn drop(&self, hours: i64, with: impl Fn(Bundle, jiff::Timestamp) -> Bundle) {
            let at = now().checked_add(jiff::Span::new().hours(hours)).unwrap();
            let bundle = self.authority.issue(&profile::node(&self.manifest, &self.manifest.voters[0], at)).unwrap();
            let bundle = with(bundle, at);
            fs::create_dir_all(self.paths().run_drop()).unwrap();
            lay(&self.paths().run_drop().join("node.pem"), &bundle.to_pem());
        }

        /// Plans and carries out; what is installed is good afterwards, or a step failed.
        fn run(&self) -> bool {
            let later = now().checked_add(jiff::Span::new().hours(100)).unwrap();
            let plan = plan::plan(&self.desired(), &observe(&self.paths(), later));
            plan.steps.iter().all(|step| execute(&self.paths(), &step.action).is_ok())
        }

        fn usable(&self) -> bool {
            plan::usable(&self.desired(), &observe(&self.paths(), now()))
        }
    }

    #[test]
    fn what_an_api_server_shows_to_etcd_arrives_with_the_bundle_and_is_renewed_with_it() {
        let host = Host::new();
        let me = nix::unistd::User::from_uid(nix::unistd::geteuid()).unwrap().unwrap();
        let desired = hand_over::Desired { user: me.name, place: host.paths().apiserver_run(), serving: false };
        let place = |name: &str| fs::read_to_string(desired.place.join(name)).unwrap();
        let step = || {
            let plan = hand_over::plan(&desired, &installed(&host.paths()), &observe_handed_over(&desired));
            plan.steps.iter().for_each(|step| execute(&host.paths(), &step.action).unwrap());
            (plan.steps.len(), plan.blocked.into_iter().map(|blocked| blocked.why).collect::<Vec<_>>())
        };
        host.drop_with_client(0);
        assert!(host.run() && host.usable());
        assert_eq!(step(), (1, Vec::new()));
        assert_eq!(step(), (0, Vec::new()), "verified means planning again gives an empty plan");
        let (first, key) = (place(CLIENT_CERTIFICATE), desired.place.join(CLIENT_KEY));
        assert_eq!(place(CLIENT_KEY), fs::read_to_string(host.paths().node_pki().join(CLIENT_KEY)).unwrap());
        assert_eq!(fs::metadata(&key).unwrap().mode() & 0o7777, 0o600);
        assert_eq!(place(CA), fs::read_to_string(host.paths().node_pki().join(CA)).unwrap());
        host.drop_with_client(24);
        assert!(host.run());
        assert_eq!(step(), (1, Vec::new()));
        assert_ne!(place(CLIENT_CERTIFICATE), first);
        // Whatever is no file of ours is left alone.
        fs::remove_file(&key).unwrap();
        fs::create_dir(&key).unwrap();
        host.drop_with_client(48);
        assert!(host.run());
        let (steps, why) = step();
        assert_eq!((steps, why.len()), (0, 1), "{why:?}");
        assert!(fs::metadata(&key).unwrap().is_dir());
        fs::remove_dir(&key).unwrap();
        assert_eq!(step(), (1, Vec::new()));
        // The member depends on nothing of it.
        fs::write(host.paths().node_pki().join(CLIENT_KEY), "torn").unwrap();
        assert!(host.usable());
        assert_eq!(step(), (0, vec!["the bundle in force was issued without it".to_owned()]));
    }

    #[test]
    fn what_an_api_server_shows_to_its_clients_is_installed_and_a_torn_part_of_it_costs_only_that() {
        let host = Host::new();
        let authority = Authority::create(&profile::serving_authority(now())).unwrap();
        host.drop(0, |bundle, at| {
            let profile = profile::api_server(&host.manifest, host.manifest.servers().next().unwrap(), &[], at);
            let client = host.authority.issue(&profile::etcd_client(at)).unwrap();
            bundle.with_client(&client).with_server(&authority.issue(&profile).unwrap())
        });
        assert!(host.run() && host.usable());
        let place = host.paths().node_pki();
        let installed = || match installed(&host.paths()) {
            Installed::Present(bundle) => (bundle.client().is_some(), bundle.server().is_some()),
            other => panic!("{other:?}"),
        };
        assert_eq!(installed(), (true, true));
        assert_eq!(fs::metadata(place.join(SERVER_KEY)).unwrap().mode() & 0o7777, 0o600);
        fs::remove_file(place.join(SERVER_CA)).unwrap();
        assert_eq!(installed(), (true, false));
        fs::write(place.join(CLIENT_CERTIFICATE), "torn").unwrap();
        assert_eq!(installed(), (false, false));
        assert!(host.usable());
    }

    #[test]
    fn a_renewal_that_is_killed_anywhere_leaves_a_whole_set() {
        let mut deaths = 0;
        for calls in 0.. {
            let host = Host::new();
            host.drop_issued(0);
            assert!(host.run() && host.usable());
            host.drop_issued(24);
            let died = killed::after(calls, || {
                host.run();
            });
            // The drop was in /run and is gone, as after a power cut.
            fs::remove_dir_all(host.paths().run_drop()).unwrap();
            assert!(host.usable(), "killed at call {calls}");
            host.drop_issued(48);
            assert!(host.run() && host.usable(), "killed at call {calls}");
            assert!(host.run(), "and then there is nothing left to do");
            if !died {
                break;
            }
            deaths += 1;
        }
        assert!(deaths > 15, "{deaths} calls: this test would be empty");
    }

    /// Signs what the host shows, as the workstation does.
    fn signed(host: &Host) -> Option<String> {
        let (_, request, _) = request(&host.paths())?;
        let at = now().checked_add(jiff::Span::new().hours(1)).unwrap();
        let profile = profile::node(&host.manifest, &host.manifest.voters[0], at);
        let certificate = host.authority.certify(&profile, &request.keys[0]).unwrap();
        Some([certificate.as_str(), host.authority.certificate()].concat())
    }

    #[test]
    fn an_enrolment_that_is_killed_anywhere_is_finished_by_the_next_run() {
        let mut deaths = 0;
        for calls in 0.. {
            let host = Host::new();
            let drop = host.paths().run_drop().join("node.pem");
            fs::create_dir_all(host.paths().run_drop()).unwrap();
            let mut early = None;
            let died = killed::after(calls, || {
                host.run();
                early = signed(&host);
                if let Some(early) = &early {
                    lay(&drop, early);
                }
                host.run();
                host.run();
            });
            // What was signed before is still for the key of this host, and a request that was lost is shown again.
            for _ in 0..3 {
                assert!(host.run(), "killed at call {calls}");
                if let Some(text) = early.clone().or_else(|| signed(&host)) {
                    lay(&drop, &text);
                }
            }
            assert!(host.usable(), "killed at call {calls}");
            let seen = observe(&host.paths(), now());
            assert!(plan::plan(&host.desired(), &seen).is_empty(), "killed at call {calls}");
            assert!(!host.paths().waiting_keys().exists() && seen.enrolment.shown.is_empty());
            if !died {
                break;
            }
            deaths += 1;
        }
        assert!(deaths > 20, "{deaths} calls: this test would be empty");
    }

    #[test]
    fn the_ca_outlives_a_lost_key_and_is_never_taken_for_absent() {
        let host = Host::new();
        let pinned = || observe(&host.paths(), now()).pinned;
        assert_eq!(pinned(), Pinned::Nothing);
        host.drop_issued(0);
        host.run();
        let ours = Pinned::To(fingerprint(host.authority.certificate()).unwrap());
        assert_eq!(pinned(), ours);
        let place = host.paths().node_pki();
        fs::remove_file(place.join(KEY)).unwrap();
        assert_eq!(pinned(), ours);
        fs::write(place.join(CA), "damaged").unwrap();
        assert!(matches!(pinned(), Pinned::Unknown { .. }));
    }
}
