//! Masters behind a stand-in `ssh`, each below a folder. The shipped code judges and installs what they receive.
//! etcd and Kubernetes are modelled: a member accepts what its installed CAs and its manifest allow.

use super::etcd::Etcd;
use crate::site::Site;
use quorate_base::paths::Paths;
use quorate_master::intake::{Mode, intake};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::parse::parse;
use quorate_model::pki;
use quorate_model::pki::bundle::fingerprint;
use quorate_model::pki::ledger::Issued;
use quorate_model::pki::set::CertificateSet;
use quorate_model::pki::{Desired, Met};
use quorate_model::trust::clock::Clock;
use serde_json::{Value, json};
use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::PathBuf;
use std::sync::{Arc, Mutex};

/// With `KILL_AT`, the workstation dies at that login. With `LOGIN_TIME`, each login takes that long.
const SSH: &str = r#"#!/bin/bash
address=${*: -2:1} command=${*: -1} PATH=$SITE/bin:$PATH
[[ " $* " != *' -G '* ]] || exit 0
if [ -n "${KILL_AT:-}" ]; then
    exec 8>>"$SITE/logins"; flock -s 8; echo >&8
    [ "$(wc -l <"$SITE/logins")" -lt "$KILL_AT" ] || { kill -9 "$(<"$SITE/pid")"; exit 255; }
fi
if [ -n "${LOGIN_TIME:-}" ]; then echo + >>"$SITE/open"; sleep "$LOGIN_TIME"; echo - >>"$SITE/open"; fi
IFS=. read -r _ _ subnet last <<<"$address"
if [ "$subnet" = 0 ]; then host=m$((last - 10)); else host=w$((subnet * 250 - 250 + last)); fi
[ ! -e "$SITE/$host/slow-login" ] || sleep "$(<"$SITE/$host/slow-login")"
cd "$SITE/$host" 2>/dev/null && [ ! -e off ] && [ ! -e no-ssh ] ||
    { echo "ssh: connect to host $address port 22: No route to host" >&2; exit 255; }
for place in /run/ /var/ /etc/ /usr/lib/quorate/ /proc/sys/net/; do command=${command//$place/.$place}; done
exec sh -c "$command"
"#;

const QUORATE: &str = r#"#!/bin/bash
[ "$1" != receive ] || exec 'PROGRAM' "$@" --root "$PWD"
[ "$1" != maintenance ] || exit 0
[ "$1" != turn ] || exec echo '{ "held": FREE }'
read -r request
[[ ! -e slow-step || $request != *'"Renew"'* ]] || { echo 'in progress: kube-apiserver is not ready yet' >&2; sleep 13; }
exec 3<>/dev/tcp/127.0.0.1/PORT
echo "${PWD##*/} $request" >&3; answer=$(cat <&3)
[[ $answer != '"waits'* ]] || { echo "$answer" >&2; exit 75; }
[ "${answer:0:1}" != '"' ] || { echo "$answer" >&2; exit 8; }
echo "$answer"
"#;

const CRICTL: &str = r#"#!/bin/sh
if [ "$1" = stop ]; then rm containers; elif [ -e containers ]; then cat containers; fi
"#;

#[derive(Clone)]
pub struct Masters {
    root: PathBuf,
    /// Every certificate that a master has had.
    pub ever_installed: Arc<Mutex<BTreeSet<Issued>>>,
    pub etcd: Arc<Mutex<Etcd>>,
    pub workers: Arc<Mutex<super::workers::Model>>,
}

impl Masters {
    pub fn serve(site: &Site) -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = listener.local_addr().unwrap().port().to_string();
        site.write("script", SSH);
        site.write(
            "master",
            QUORATE
                .replace("FREE", &json!(quorate_model::reboot_lock::LockState::Free).to_string())
                .replace("PORT", &port)
                .replace("PROGRAM", env!("CARGO_BIN_EXE_quorate")),
        );
        site.run("install script ssh; install -D master bin/quorate; ln -s /bin/true bin/systemctl");
        site.write("script", "#!/bin/sh\nshift; exec \"$@\"");
        site.run("install script bin/sudo");
        site.write("script", CRICTL);
        site.run("install script bin/crictl; ssh-keygen -q -t ed25519 -N '' -f key");
        let masters = Self {
            root: site.0.path().into(),
            ever_installed: Arc::default(),
            etcd: Arc::new(Mutex::new(Etcd::new())),
            workers: Arc::default(),
        };
        let server = masters.clone();
        std::thread::spawn(move || {
            for mut stream in listener.incoming().flatten() {
                let line = BufReader::new(&stream).lines().next().unwrap().unwrap();
                let (name, request) = line.split_once(' ').unwrap();
                let answer = match serde_json::from_str(request).ok() {
                    request if name.starts_with('w') => server.on_worker(name, request),
                    Some(request) => server.step(name, &request),
                    None => server.reconcile(name),
                };
                let _ = stream.write_all(format!("{answer}\n").as_bytes());
            }
        });
        masters
    }

    pub fn add_blank(&self, name: &str) {
        let paths = self.paths(name);
        let signer = format!("ops {}", fs::read_to_string(self.root.join("key.pub")).unwrap());
        for (file, text) in [(paths.hostname(), name), (paths.allowed_signers(), &signer)] {
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        [paths.run_drop(), paths.state()].iter().for_each(|folder| fs::create_dir_all(folder).unwrap());
    }

    pub fn file(&self, name: &str, file: &str) -> PathBuf {
        self.root.join(name).join(file)
    }

    pub fn is_on(&self, name: &str) -> bool {
        !self.file(name, "off").exists()
    }

    pub fn paths(&self, name: &str) -> Paths {
        Paths::below(self.root.join(name))
    }

    pub fn manifest(&self, name: &str) -> Option<Manifest> {
        let text = fs::read(self.paths(name).manifests().join("current/manifest.yaml")).ok()?;
        Some(parse("", &text).unwrap().manifest)
    }

    fn read(&self, name: &str, file: &str) -> String {
        fs::read_to_string(self.paths(name).node_pki().join(file)).unwrap_or_default()
    }

    pub fn installed(&self, name: &str) -> Option<CertificateSet> {
        let text = [pki::CERTIFICATE, pki::CA, pki::CLIENT_CERTIFICATE].map(|file| self.read(name, file)).concat();
        CertificateSet::read(&text, &name.parse().unwrap())
    }

    pub fn trusts(&self, name: &str, ca: Option<quorate_base::ident::Digest>) -> bool {
        let authorities = pem::parse_many(self.read(name, pki::CA)).unwrap();
        authorities.iter().any(|block| fingerprint(&pem::encode(block)).ok() == ca)
    }

    /// Takes in what was dropped, and returns the status.
    fn reconcile(&self, name: &str) -> Value {
        if let Ok(recorded) = fs::read_to_string(self.file(name, "recorded-status")) {
            return serde_json::from_str(&recorded).unwrap();
        }
        let (paths, now) = (self.paths(name), jiff::Timestamp::now());
        let Some(in_force) = intake(&paths, Clock { now, trusted: true }, Mode::Store).unwrap().in_force else {
            return json!({});
        };
        let manifest = in_force.manifest.get();
        let me = manifest.master(&name.parse().unwrap());
        let is_converged = me.is_some_and(|me| (0..6).any(|_| self.install(name, &Desired::new(manifest, me))));
        self.ever_installed.lock().unwrap().extend(self.installed(name).map(|set| set.issued()).unwrap_or_default());
        let mut etcd = self.etcd.lock().unwrap();
        let has_quorum = etcd.run(name, manifest, |name| self.is_on(name));
        let member =
            |name: &str| json!({ "name": name, "member": if etcd.absent.contains(name) { "absent" } else { "voter" } });
        let mut members: Vec<_> = manifest.voters.iter().map(|master| member(master.name.as_str())).collect();
        members.extend(self.file(name, "extra-voter").exists().then(|| member("extra")));
        let voters = members.iter().filter(|it| it["member"] == "voter").count();
        let state = if has_quorum {
            self.store_data(name, etcd.id);
            json!({ "state": "quorate", "clusterId": format!("{:016x}", etcd.id), "voters": voters })
        } else {
            members.iter_mut().for_each(|it| it["member"] = "unknown".into());
            json!({ "state": "noQuorum" })
        };
        let left = (me.is_none() && self.sees_its_removal(name, manifest)).then(|| json!({ "code": "member-left" }));
        json!({
            "version": "0.5.0", "at": now, "host": name, "phase": if is_converged && has_quorum { "converged" } else { "waiting" },
            "manifest": { "digest": manifest.digest }, "masters": members, "etcd": state,
            "blocked": Vec::from_iter(left), "kubernetes": self.control_plane(name),
            "image": manifest.image.as_ref().map(|image| json!({ "here": { "runs": image.version } })),
        })
    }

    /// Writes the files by which `quorate recover` knows a survivor.
    fn store_data(&self, name: &str, cluster: u64) {
        for file in ["etcd/member/wal/0.wal", "etcd/member/snap/db", "quorate/etcd/reached.json"] {
            let file = self.file(name, "var/lib").join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, json!({ "cluster": cluster, "applied": 100 }).to_string()).unwrap();
        }
    }

    /// Returns whether a former master has read the member list. Its file `slow` delays that by so many runs.
    fn sees_its_removal(&self, name: &str, manifest: &Manifest) -> bool {
        let [slow, left] = ["slow", "left"].map(|file| self.root.join(name).join(file));
        let serial = self.installed(name).map(|set| set.node.serial);
        let mut members = manifest.voters.iter().filter_map(|master| self.manifest(master.name.as_str()));
        if let Ok(runs @ 1_u32..) = fs::read_to_string(&slow).unwrap_or_default().parse() {
            fs::write(slow, (runs - 1).to_string()).unwrap();
        } else if serial.is_some_and(|serial| members.any(|it| !it.settings.revoked.contains(&serial))) {
            fs::write(&left, "").unwrap();
        }
        left.exists()
    }

    /// Runs one plan, and returns whether it was empty.
    fn install(&self, name: &str, desired: &Desired) -> bool {
        let mut seen = quorate_master::pki::observe(&self.paths(name), jiff::Timestamp::now());
        if let Some(shown) = pki::succession::question(desired, &seen) {
            for other in desired.others.iter().filter(|it| self.trusts(it.as_str(), fingerprint(shown.ca()).ok())) {
                let shows = self.installed(other.as_str()).unwrap().ca.fingerprint();
                seen.others.insert(other.clone(), Met::Accepts { shows });
            }
        }
        let plan = pki::plan::plan(desired, &seen);
        plan.steps.iter().for_each(|step| quorate_master::pki::execute(&self.paths(name), &step.action).unwrap());
        plan.is_empty()
    }
}
