//! The administrators' actions, and the laws that hold after each.

use super::masters::Masters;
use crate::site::{Site, check_exit};
use quorate_base::ident::Digest;
use quorate_model::manifest::{EtcdPhase, Manifest};
use quorate_model::pki::ledger::Issued;
use std::collections::{BTreeMap, BTreeSet};

pub const FOLDERS: [&str; 3] = ["a", "b", "c"];
pub const APPLY: &str = "quorate apply --key $SITE/key --yes --wait 30s";

pub struct World {
    pub site: Site,
    pub masters: Masters,
    /// The number of machines so far.
    machines: usize,
    pub dead: Option<String>,
    /// The majority that is off during a recovery.
    lost: Vec<String>,
    /// The keys that an administrator has asked to replace, and whether they are stolen.
    ordered: BTreeMap<Digest, bool>,
    /// The folder that made the newest CA, and the CAs before it.
    pub ca_folder: &'static str,
    old_cas: Vec<Option<Digest>>,
    /// The next `apply` dies at this login, and this folder may run before it is repeated.
    pub interruption: Option<(usize, Option<&'static str>)>,
    has_packages: bool,
}

/// The manifest and the certificate on each master.
type Snapshot = BTreeMap<String, (Digest, Option<Issued>)>;

impl World {
    /// Returns three blank masters and a manifest in the folder `a`.
    pub fn blank() -> Self {
        let site = Site(tempfile::tempdir().unwrap());
        let masters = Masters::serve(&site);
        ["m1", "m2", "m3"].iter().for_each(|name| masters.add_blank(name));
        site.run(r#"[ -z "${TEAM_PROGRAM:-}" ] || ln -s "$TEAM_PROGRAM" quorate"#);
        site.run("mkdir a; cd a; quorate init | sed 's/^spec:/&\\n  api: { renew: true }/' >manifest.yaml");
        let (ordered, old_cas, lost) = Default::default();
        let (dead, interruption, has_packages) = Default::default();
        let world = Self {
            site,
            masters,
            machines: 3,
            dead,
            lost,
            ordered,
            ca_folder: "a",
            old_cas,
            interruption,
            has_packages,
        };
        world.add_package_manager();
        world
    }

    /// Returns a sealed cluster. `b` is a copy of `a`; `c` has the CA and no record of its certificates.
    pub fn new() -> Self {
        let world = Self::blank();
        world.must("a", &format!("{APPLY}; cp -a . ../b; cp -a . ../c; rm -r ../c/pki/nodes ../c/pki/issued"));
        world
    }

    pub fn run(&self, folder: &str, script: &str) -> (u8, String) {
        let said = self.site.run(&format!("cd {folder}; set +e; (set -e; {script}); printf '\\n%s' $?"));
        println!("{folder}$ {script}\n{said}");
        let (said, code) = said.rsplit_once('\n').unwrap();
        check_exit(script, code == "0", said);
        (code.parse().unwrap(), said.into())
    }

    pub fn must(&self, folder: &str, script: &str) -> String {
        let (code, said) = self.run(folder, script);
        assert_eq!(code, 0, "{script}");
        said
    }

    pub fn machines(&self) -> impl Iterator<Item = String> {
        (1..=self.machines).map(|n| format!("m{n}"))
    }

    pub fn in_force(&self) -> Manifest {
        self.machines().filter_map(|name| self.masters.manifest(&name)).max_by_key(|it| it.generation).unwrap()
    }

    fn skipped(&self) -> impl Iterator<Item = &String> {
        self.dead.iter().chain(&self.lost)
    }

    pub fn live(&self) -> Vec<String> {
        let names = self.in_force().voters.into_iter().map(|master| master.name.to_string());
        names.filter(|name| self.skipped().all(|it| it != name)).collect()
    }

    pub fn files(&self, folder: &str) -> String {
        self.site.run(&format!("find {folder} -type f -exec sha256sum {{}} + | sort"))
    }

    fn snapshot(&self) -> Snapshot {
        let state =
            |name: &str| Some((self.masters.manifest(name)?.digest, self.masters.installed(name).map(|it| it.node)));
        self.machines().filter_map(|name| Some((name.clone(), state(&name)?))).collect()
    }

    pub fn run_timers(&self) {
        self.site.run("for m in m[0-9]*; do (cd $m; [ -e off ] || ../bin/quorate status </dev/null); done");
    }

    fn command(&self) -> String {
        self.skipped().chain(&self.dead_workers()).fold(
            format!("{APPLY}{}", if self.has_packages { " --packages $SITE/packages" } else { "" }),
            |command, name| format!("{command} --skip {name}"),
        )
    }

    /// Applies the folder's file under all laws. Returns false if it is refused.
    pub fn apply(&mut self, folder: &str) -> bool {
        let command = self.command();
        if let Some((login, colleague)) = self.interruption.take() {
            let killed = format!("KILL_AT={login} sh -c 'echo $$ >$SITE/pid; exec {command}'");
            self.run(folder, &format!(": >$SITE/logins; {killed} || flock $SITE/logins true"));
            self.run_timers();
            self.let_time_pass();
            if let Some(colleague) = colleague.filter(|it| *it != folder) {
                // The claim has expired by then.
                self.run(colleague, &format!("rm -f $SITE/m*/run/quorate-delivery; quorate fetch; {command}"));
            }
        }
        let (before, files) = (self.snapshot(), self.files(folder));
        let states = self.states();
        let (dry_code, dry) = self.run(folder, &format!("{command} --dry-run"));
        assert!(self.snapshot() == before && self.files(folder) == files, "law: a dry run changes nothing");
        let (code, said) = self.run(folder, &command);
        assert_eq!((code, steps(&said)), (dry_code, steps(&dry)), "law: the dry run predicts the run");
        if code != 0 {
            assert!(self.snapshot() == before && self.files(folder) == files, "law: a refused run changes nothing");
            return false;
        }
        self.dead = self.dead.take().filter(|name| self.in_force().master(&name.parse().unwrap()).is_some());
        self.check_plan(&before, &said);
        self.check_steps(&states, &steps(&dry), &said);
        self.check_retired();
        self.check_kubernetes();
        self.check_workers();
        self.run_timers();
        true
    }

    fn check_plan(&self, before: &Snapshot, said: &str) {
        let manifest = self.in_force();
        for name in self.live() {
            let (now, was) = (self.masters.installed(&name).unwrap(), before.get(&name).and_then(|it| it.1.as_ref()));
            let gives = |step: &&str| step.starts_with("issue") || step.starts_with("install");
            let is_named =
                steps(said).into_iter().filter(gives).any(|step| step.split([' ', ',']).any(|it| it == name));
            assert_eq!(Some(&now.node) != was, is_named, "law: the plan names each new certificate: {name}");
            let is_kept = was.is_none_or(|was| {
                was.key == now.node.key || was.ca != now.node.ca || self.ordered.contains_key(&was.key)
            });
            assert!(is_kept, "law: a good key stays: {name}");
            assert_eq!(self.masters.manifest(&name).unwrap().digest, manifest.digest, "law: it is in force: {name}");
            let master = manifest.master(&now.node.master).unwrap();
            let is_fit = now.defect(&manifest, master, manifest.ca, jiff::Timestamp::now()).is_none();
            let is_done = is_fit && !self.ordered.contains_key(&now.node.key);
            assert!(is_done || said.contains(&format!("not done: {name} ")), "law: unfinished work is named: {name}");
        }
        let plans_revocation = steps(said).iter().any(|step| step.starts_with("revoke"));
        assert!(plans_revocation || !said.contains("it revokes"), "law: no revocation without a plan");
        // Release 0.5.0 also plans revocations that find nothing; that would hide its other faults.
        assert!(
            said.contains("it revokes") || !said.contains("revoke retired certificates of"),
            "law: the plan happens"
        );
    }

    fn check_retired(&self) {
        let (manifest, live) = (self.in_force(), self.live());
        let is_stolen =
            |name: &&String| self.ordered.get(&self.masters.installed(name).unwrap().node.key) == Some(&true);
        let keepers = live.iter().chain(self.skipped().filter(|name| !is_stolen(name)));
        let used: BTreeSet<_> =
            keepers.flat_map(|name| self.masters.installed(name).unwrap().issued()).map(|it| it.key).collect();
        for certificate in self.masters.ever_installed.lock().unwrap().iter() {
            let is_revoked = manifest.settings.revoked.contains(&certificate.serial);
            let opens = !is_revoked && live.iter().any(|name| self.masters.trusts(name, certificate.ca));
            // The third round of the CA's replacement ends these.
            let is_leaving = certificate.ca != manifest.ca && manifest.master(&certificate.master).is_some();
            if used.contains(&certificate.key) {
                assert!(!is_revoked, "law: a key in use is not revoked: {certificate:?}");
            } else {
                assert!(!opens || is_leaving, "law: a retired certificate is refused: {certificate:?}");
            }
        }
    }

    /// Checks that a copy of `folder` with the current manifest changes nothing.
    pub fn check_repeat(&self, folder: &str) {
        let before = self.snapshot();
        let fetch = format!("quorate fetch --from {}", self.address());
        self.must(".", &format!("rm -rf copy; cp -a {folder} copy; cd copy; {fetch}; {}", self.command()));
        assert!(self.snapshot() == before, "law: a repeat changes nothing");
    }

    fn address(&self) -> std::net::IpAddr {
        self.in_force().master(&self.live()[0].parse().unwrap()).unwrap().address
    }

    /// Follows the remedies for an outdated folder.
    pub fn refresh(&self, folder: &str) {
        self.must(folder, &format!("quorate fetch --from {}", self.address()));
        let pinned = self.in_force().ca.unwrap().short();
        let from = format!("$(ls -d ../*/pki/replaced-{pinned} || echo ../{}/pki)", self.ca_folder);
        if folder != self.ca_folder {
            self.must(folder, &format!("cp $(echo {from} | cut -d' ' -f1)/ca.* pki"));
        }
    }

    /// Edits and applies. If that is refused, it updates a folder that can have the pinned CA, and tries there.
    pub fn change(&mut self, folder: &'static str, edit: &str) {
        if self.run(folder, edit).0 != 0 || !self.apply(folder) {
            self.must(folder, &format!("quorate fetch --from {}", self.address()));
            let folder = FOLDERS
                .into_iter()
                .find(|it| *it != self.ca_folder)
                .filter(|_| folder == self.ca_folder)
                .unwrap_or(folder);
            self.refresh(folder);
            self.must(folder, edit);
            assert!(self.apply(folder), "law: the remedies work");
        }
    }

    pub fn upgrade_packages(&mut self, folder: &'static str, revision: usize) {
        self.build_packages(revision);
        self.masters.workers.lock().unwrap().package_upgrades += 1;
        self.has_packages = true;
        self.change(folder, "true");
        self.has_packages = false;
    }

    /// Returns the name and the entry of a new machine.
    fn machine(&mut self) -> (String, String) {
        self.machines += 1;
        let name = format!("m{}", self.machines);
        self.masters.add_blank(&name);
        let entry = format!(
            "    - {{ name: {name}, address: 10.20.0.{}, identity: {{ hostname: {name} }} }}",
            10 + self.machines
        );
        (name, entry)
    }

    pub fn replace(&mut self, folder: &'static str, old: &str) {
        let (new, entry) = self.machine();
        self.change(folder, &format!("sed -i 's/.*name: {old},.*/{entry}/' manifest.yaml"));
        assert!(self.live().contains(&new));
    }

    pub fn grow(&mut self, folder: &'static str) {
        let [(new, one), (_, other)] = [self.machine(), self.machine()];
        self.change(
            folder,
            &format!("grep -q {new}, manifest.yaml || sed -i 's/^  masters:.*/&\\n{one}\\n{other}/' manifest.yaml"),
        );
    }

    pub fn switch_off(&mut self, name: &str) {
        self.site.write(&format!("{name}/off"), "");
        self.dead = Some(name.into());
    }

    /// Follows docs/lost-quorum.md: a majority without the `survivor` goes off, the cluster is recovered, and they return.
    pub fn lose_quorum(&mut self, folder: &'static str, survivor: &str) {
        self.refresh(folder);
        let (files, (code, _)) = (self.files(folder), self.run(folder, "quorate recover"));
        assert!(code == 3 && self.files(folder) == files, "law: a cluster with a quorum is not recovered");

        let (live, old) = (self.live(), self.masters.etcd.lock().unwrap().id);
        self.lost = live.iter().filter(|name| *name != survivor).take(live.len() / 2 + 1).cloned().collect();
        self.lost.iter().for_each(|name| self.site.write(&format!("{name}/off"), ""));
        // After an interruption, a colleague may have finished the recovery.
        self.change(folder, "quorate recover || [ $? = 3 ]");
        let (manifest, sealed) = (self.in_force(), EtcdPhase::Formed { cluster_id: old + 1 });
        assert_eq!((manifest.etcd, manifest.follows), (sealed, Some(old)), "law: one recovery is made and sealed");

        // The page has their Nodes deleted, so kubelet registers them without the label.
        for name in std::mem::take(&mut self.lost) {
            self.must(&name, "rm off; echo bare >node");
        }
        self.change(folder, "true");
    }

    /// Brings a master that is back up to date.
    pub fn welcome(&mut self, folder: &'static str, name: &str) {
        self.refresh(folder);
        if self.ordered.get(&self.masters.installed(name).unwrap().node.key) == Some(&true) {
            assert!(!self.apply(folder), "law: a stolen machine gets no key unasked");
            self.replace_keys(folder, Some(name));
        } else {
            self.change(folder, "true");
        }
    }

    /// Replaces the keys of a master that is `stolen`, or else of all.
    pub fn replace_keys(&mut self, folder: &'static str, stolen: Option<&str>) {
        self.refresh(folder);
        let flags = stolen.map_or("--renew".into(), |name| format!("--anew {name}"));
        if self.run(folder, &format!("quorate pki issue {flags}")).0 != 0 {
            return assert!(!self.in_force().trust.is_empty(), "only the new CA's folder cannot issue");
        }
        for name in
            self.in_force().voters.iter().map(|it| it.name.as_str()).filter(|name| stolen.is_none_or(|it| it == *name))
        {
            *self.ordered.entry(self.masters.installed(name).unwrap().node.key).or_default() |= stolen.is_some();
        }
        self.change(folder, "true");
    }

    /// Takes the next round of the CA's replacement, unless the folder is refused.
    pub fn replace_ca(&mut self, folder: &'static str) {
        let (code, said) = self.run(folder, &format!("quorate fetch --from {}; quorate pki replace", self.address()));
        if code != 0 {
            return assert!(code == 3 && folder != self.ca_folder, "law: the new CA's folder can go on");
        }
        if said.contains("step 1") {
            self.old_cas.push(self.in_force().ca);
            self.ca_folder = folder;
        }
        if !self.apply(folder) {
            self.must(folder, "quorate fetch");
            assert!(self.apply(folder), "law: the remedies work");
        }
        let dropped = self.old_cas.len() - usize::from(!said.contains("step 3"));
        for name in self.live() {
            assert!(
                self.old_cas[..dropped].iter().all(|ca| !self.masters.trusts(&name, *ca)),
                "law: an old CA is dropped"
            );
        }
    }

    pub fn rotate_secrets_key(&self, folder: &str, number: usize) {
        let key = format!("{{ name: key{number}x, secret: {}= }}", "A".repeat(43));
        let file = format!(
            "{{ apiVersion: apiserver.config.k8s.io/v1, kind: EncryptionConfiguration,
                resources: [{{ resources: [secrets], providers: [{{ secretbox: {{ keys: [{key}] }} }}] }}] }}"
        );
        self.site.write("encryption.yaml", file);
        let (code, _) = self.run(folder, "quorate kubernetes configure --file ../encryption.yaml");
        assert_eq!(code == 0, self.dead.is_none(), "law: a rotation takes all masters, from any folder");
        for name in self.live() {
            let has_key = self.run(&name, &format!("grep -q key{number}x configured")).0 == 0;
            assert_eq!(has_key, code == 0, "law: every master has the key of Secrets: {name}");
        }
    }
}

fn steps(said: &str) -> Vec<&str> {
    said.lines().skip_while(|line| *line != "steps:").skip(1).map_while(|line| line.strip_prefix("  - ")).collect()
}
