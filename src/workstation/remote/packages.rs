//! The requests that install, upgrade and remove quorate's packages. They need only a shell on the host.

use super::Result;
use super::facts::{Facts, Format, TrustFiles};
use super::plan::packages::Package;
use super::ssh::{Connection, LONG, Limit, SLOW};
use quorate_base::clock::now;
use quorate_model::reboot_lock::LockState;
use serde::Deserialize;
use std::fs::File;
use std::net::IpAddr;

/// The program of an uploaded package that is not installed yet.
pub const STAGED_PROGRAM: &str = "/var/cache/quorate-packages/root/usr/bin/quorate";
/// The reason of an upgrade's maintenance. A repeated upgrade recognises its own by this text.
pub const UPGRADE_REASON: &str = "package upgrade; if it was interrupted, repeat 'quorate apply --packages'";

const FOLDER: &str = "/var/cache/quorate-packages";
/// `ln` fails if the file exists.
const ADD_TRUST: &str = include_str!("scripts/add-trust.sh");
/// Its arguments are the command that takes the lock. That runs again, to confirm that the other members are still healthy.
const RESTART: &str = include_str!("scripts/finish-upgrade.sh");
/// bash tries a connection, which makes the kernel ask the link for the address. A cached answer may be from a cluster
/// that was just removed.
const IS_TAKEN: &str = include_str!("scripts/is-address-taken.sh");

impl Connection {
    /// Returns the host's facts.
    pub fn facts(&self) -> Result<Facts> {
        let began = now().as_second();
        let output = self.output(&["sh", "-c", include_str!("scripts/probe.sh")], &[])?;
        Ok(Facts::read(&String::from_utf8_lossy(&output), [began, now().as_second()]))
    }

    /// Returns whether another host on the link has `address`.
    pub fn sees_neighbour(&self, address: IpAddr) -> Result<bool> {
        self.answer(&["sh", "-c", IS_TAKEN, &address.to_string()], &[])
    }

    /// Uploads `package` unless the host has it, and verifies its checksum there.
    pub fn upload_package(&self, package: &Package, content: File) -> Result {
        let (file, bytes) = (format!("{FOLDER}/{}", package.file), content.metadata().map_or(0, |it| it.len()));
        if self.has_file(&file, package.digest)? {
            Ok(())
        } else {
            self.upload(&file, package.digest, "644", bytes, content)
        }
    }

    /// Downloads what the uploaded `packages` need from the distribution, and unpacks [`STAGED_PROGRAM`].
    pub fn download_dependencies(&self, packages: &[Package], replaces_etcd: bool) -> Result {
        self.package_manager("download", packages, replaces_etcd)
    }

    /// Installs the uploaded `packages`.
    pub fn install(&self, packages: &[Package], replaces_etcd: bool) -> Result {
        self.package_manager("install", packages, replaces_etcd)
    }

    /// Takes the kubeadm for an upgrade of the control plane out of the uploaded `package`.
    pub fn unpack_kubeadm(&self, package: &Package) -> Result {
        self.package_manager("kubeadm", std::slice::from_ref(package), false)
    }

    fn package_manager(&self, step: &str, packages: &[Package], replaces_etcd: bool) -> Result {
        let Some(first) = packages.first() else { return Ok(()) };
        let format = if first.format == Format::Deb { "deb" } else { "rpm" };
        let others = if replaces_etcd { "replace" } else { "keep" };
        let files: Vec<_> = packages.iter().map(|it| format!("./{}", it.file)).collect();
        let words = ["sh", "-c", include_str!("scripts/packages.sh"), "sh", step, format, others];
        let words: Vec<_> = words.into_iter().chain(files.iter().map(String::as_str)).collect();
        self.output_within(Limit::of(LONG), &words, &[]).map(drop)
    }

    /// Adds the trust files. It replaces none, and writes the signer list last.
    pub fn add_trust(&self, files: &TrustFiles) -> Result {
        files
            .iter()
            .rev()
            .try_for_each(|(name, content)| self.output(&["sh", "-ec", ADD_TRUST, name], content).map(drop))
    }

    /// Fails unless the container runtime runs and the host forwards packets.
    pub fn check_runtime(&self) -> Result {
        self.output_within(Limit::of(SLOW), &["sh", "-c", include_str!("scripts/check-runtime.sh")], &[]).map(drop)
    }

    /// Starts quorate, now and at each boot.
    pub fn turn_on(&self) -> Result {
        self.output_within(Limit::of(SLOW), &["systemctl", "--quiet", "enable", "--now", "quorate.target"], &[])
            .map(drop)
    }

    /// Lets `firewall` accept everything from `sources`, and the API's clients.
    pub fn open_firewall(&self, firewall: &str, api_port: Option<u16>, sources: &[String]) -> Result {
        let port = api_port.map_or("none".into(), |port| port.to_string());
        let words = ["sh", "-c", include_str!("scripts/open-firewall.sh"), "sh", firewall, &port];
        let words: Vec<_> = words.into_iter().chain(sources.iter().map(String::as_str)).collect();
        self.output_within(Limit::of(SLOW), &words, &[]).map(drop)
    }

    /// Takes the reboot lock for an upgrade, and moves the VIP and the clients away.
    pub fn begin_upgrade(&self) -> Result {
        self.output_within(Limit::of(SLOW), &BEGIN_UPGRADE, &[]).map(drop)
    }

    /// Returns the master to service, before any package is installed.
    pub fn cancel_upgrade(&self) -> Result {
        self.output_within(Limit::of(SLOW), &["quorate", "maintenance", "end"], &[]).map(drop)
    }

    /// Restarts `units` and etcd, and returns the master to service. The next run of reconcile starts etcd.
    pub fn finish_upgrade(&self, units: &[&str]) -> Result {
        let units = units.join(" ");
        let words = [&["sh", "-ec", RESTART, &units][..], &BEGIN_UPGRADE].concat();
        self.output_within(Limit::of(SLOW), &words, &[]).map(drop)
    }

    /// Returns the reboot lock as etcd has it now, and what this master's own lock waits for.
    pub fn reboot_lock(&self) -> Result<(LockState, Option<String>)> {
        #[derive(Deserialize)]
        struct Account {
            held: LockState,
            awaits: Option<String>,
        }
        let reply = self.run(Limit::of(SLOW), &["quorate", "turn", "--json"], std::io::empty())?;
        match serde_json::from_slice(&reply.output) {
            Ok(Account { held, awaits }) => Ok((held, awaits)),
            Err(why) => self.succeeded(reply).and_then(|_| Err(self.unreadable(why))),
        }
    }

    /// Removes the packages, and moves the cluster's files to places with `suffix`, which it returns.
    pub fn remove_cluster(&self, is_master: bool, suffix: &str) -> Result<Vec<String>> {
        let words =
            ["sh", "-c", include_str!("scripts/destroy.sh"), "sh", if is_master { "master" } else { "blank" }, suffix];
        let output = self.output_within(Limit::of(LONG), &words, &[])?;
        let text = String::from_utf8_lossy(&output);
        Ok(text.lines().filter_map(|it| it.strip_prefix("archived ")).map(quorate_base::sanitize::line).collect())
    }

    /// Ends quorate's own work on a host whose cluster is about to be removed.
    pub fn stop_reconciling_patiently(&self) -> Result {
        self.stop_reconciling_within(None, 120)
    }
}

/// Someone may have begun a maintenance since the plan was made. The upgrade would end it, and so waits.
const BEGIN: &str = include_str!("scripts/begin-upgrade.sh");
const BEGIN_UPGRADE: [&str; 4] = ["sh", "-c", BEGIN, UPGRADE_REASON];

#[cfg(all(test, unix))]
#[expect(clippy::disallowed_methods, reason = "the scripts are tested in a shell")]
mod tests {
    use super::{BEGIN, UPGRADE_REASON};

    #[test]
    fn an_upgrade_waits_for_the_maintenance_of_someone_else() {
        for (reason, code) in [(None, 0), (Some(UPGRADE_REASON), 0), (Some("a new disk"), 75)] {
            let place = tempfile::tempdir().unwrap();
            if let Some(reason) = reason {
                let note = serde_json::json!({ "reason": reason }).to_string();
                std::fs::write(place.path().join("maintenance.json"), note).unwrap();
            }
            let script = BEGIN.replace("/var/lib/quorate/", "").replace("exec quorate", "true");
            let mut shell = std::process::Command::new("sh");
            let output = shell.args(["-c", &script, UPGRADE_REASON]).current_dir(&place).output().unwrap();
            assert_eq!(output.status.code(), Some(code), "{reason:?}");
        }
    }

    #[test]
    fn an_installation_keeps_its_own_files_for_a_repeated_command_and_removes_older_ones() {
        let place = tempfile::tempdir().unwrap();
        let files = ["old.deb", "new.deb"].map(|name| place.path().join(name));
        for file in &files {
            std::fs::write(file, "").unwrap();
        }
        let script =
            include_str!("scripts/packages.sh").replace("/var/cache/quorate-packages", ".").replace("apt-get", "true");
        let arguments = ["-c", &script, "sh", "install", "deb", "keep", "./new.deb"];
        let output = std::process::Command::new("sh").args(arguments).current_dir(&place).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(files.map(|file| file.exists()), [false, true]);
    }

    /// Runs the script with a `firewall-cmd` that has the link in `work`, a master in `internal`, and prints changes.
    #[test]
    fn firewalld_is_opened_in_the_zones_where_the_traffic_arrives() {
        let stub = r#"stub() { case $1 in
            --get-zone-of-source=10.20.0.11) echo internal ;;
            --get-zone-of-source=*) return 2 ;;
            --get-default-zone) echo public ;;
            --get-active-zones) printf 'drop\n  sources: 192.0.2.9\ninternal\n  sources: 10.20.0.11\nwork\n  interfaces: eth0\n' ;;
            --permanent) shift; echo "$*" ;;
        esac; }"#;
        let script = format!("{stub}\n{}", include_str!("scripts/open-firewall.sh").replace("firewall-cmd", "stub"));
        let arguments = ["-c", &script, "sh", "firewalld", "6443", "10.20.0.11", "10.20.0.12"];
        let output = std::process::Command::new("sh").args(arguments).output().unwrap();
        assert!(output.status.success(), "{output:?}");
        assert_eq!(
            String::from_utf8_lossy(&output.stdout).lines().collect::<Vec<_>>(),
            [
                "--zone=internal --add-rich-rule=rule family=ipv4 source address=10.20.0.11 accept",
                "--zone=trusted --add-source=10.20.0.12",
                "--zone=public --add-port=6443/tcp",
                "--zone=internal --add-port=6443/tcp",
                "--zone=work --add-port=6443/tcp",
            ]
        );
    }
}
