//! The administrator's desk: the key that signs, the trust that is baked, and the manifest, made with the real
//! commands that the administrator would type.

use super::master::{DropPlace, Master};
use super::{Lab, must};
use anyhow::Context as _;
use quorate_model::manifest::parse::parse;
use quorate_model::pki::profile;
use quorate_model::pki::profile::{Profile, Purpose};
use quorate_workstation::ca::directory::{CaDirectory, CaKind};
use std::fs;
use std::net::Ipv4Addr;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

/// The target of the probe that `quorate init` writes, and the one that replaces it in a lab without API servers.
pub const API_PROBE: &str = "https: \"https://127.0.0.1:6443/livez\"";
pub const ETCD_PROBE: &str = "tcp: \"127.0.0.1:2379\"";

/// A directory of the administrator, and the program.
#[derive(Debug)]
pub struct Desk {
    directory: PathBuf,
    quorate: PathBuf,
}

/// The key that signs.
#[derive(Debug, Clone, Copy)]
pub enum Signer {
    /// The one that the image trusts.
    Admin,
    /// A key that the image does not know.
    Stranger,
}

impl Desk {
    /// Returns the file of the CA that clients of the API servers trust.
    pub fn api_server_ca_file(&self) -> PathBuf {
        CaDirectory::at(&self.directory.join("pki")).certificate(CaKind::ApiServers)
    }

    /// Returns what is in it, PEM.
    pub fn api_server_ca(&self) -> anyhow::Result<Vec<u8>> {
        let place = self.api_server_ca_file();
        std::fs::read(&place).with_context(|| format!("cannot read '{}'", place.display()))
    }

    /// Makes the desk with a fresh OpenSSH key and the `allowed_signers` that names it.
    pub fn set_up(directory: &Path, quorate: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(directory)?;
        let desk = Self { directory: directory.to_owned(), quorate: quorate.to_owned() };
        for key in ["admin", "stranger"] {
            let mut make = Command::new("ssh-keygen");
            make.args(["-q", "-t", "ed25519", "-N", "", "-C", &format!("{key}@lab"), "-f"]).arg(directory.join(key));
            must(&mut make)?;
        }
        let public = fs::read_to_string(desk.directory.join("admin.pub"))?;
        fs::write(desk.trust(), format!("admin@lab namespaces=\"quorate-manifest,quorate-trust\" {public}"))?;
        Ok(desk)
    }

    /// Returns everything from the starter manifest to the signed one, for a new cluster; each command with what it
    /// printed.
    pub fn prepare(&self) -> anyhow::Result<Vec<(String, String)>> {
        self.prepare_edited(str::to_owned)
    }

    /// Returns the same, with a further edit of the starter.
    pub fn prepare_edited(&self, edit: impl Fn(&str) -> String) -> anyhow::Result<Vec<(String, String)>> {
        let former = self.directory.join("pki");
        if former.exists() {
            fs::remove_dir_all(former)?;
        }
        // No CA is pinned in a manifest that is signed.
        let _none = fs::remove_file(self.directory.join("manifest.yaml.sig"));
        let mut told = vec![self.write_manifest(edit)?];
        for command in ["check manifest.yaml", "pki init", "pki issue manifest.yaml", "sign manifest.yaml --key admin"]
        {
            let arguments: Vec<_> = command.split(' ').collect();
            told.push((format!("quorate {command}"), self.quorate(&arguments)?));
        }
        Ok(told)
    }

    /// Writes the starter manifest with an edit. Returns the command, and the manifest's `spec`.
    pub fn write_manifest(&self, edit: impl Fn(&str) -> String) -> anyhow::Result<(String, String)> {
        let masters = super::masters().to_string();
        let starter = self.quorate(&["init", "--masters", &masters, "--name", "lab"])?;
        let manifest = edit(&starter.replace(API_PROBE, ETCD_PROBE));
        fs::write(self.manifest(), &manifest)?;
        Ok((format!("quorate init --masters {masters} >manifest.yaml   # then edited"), spec_of(&manifest)))
    }

    /// Lets the administrator's key log in to `masters`, and returns the SSH configuration for that.
    pub fn admit(&self, masters: &[Master]) -> anyhow::Result<&'static str> {
        let settings =
            "BatchMode yes\nIdentityFile admin\nStrictHostKeyChecking accept-new\nUserKnownHostsFile known_hosts\n";
        self.put("ssh_config", format!("{settings}KexAlgorithms curve25519-sha256\n").as_bytes())?;
        for master in masters {
            master.must("sh", &["-c", "mkdir -p /root/.ssh && systemctl start ssh quorate-firstboot"])?;
            master.put_file("/root/.ssh/authorized_keys", self.public_key()?.as_bytes())?;
        }
        Ok("ssh_config")
    }

    /// Makes the next manifest from the one on the desk by replacing text: compared, checked and signed as an
    /// administrator does.
    pub fn revise(&self, edits: &[(&str, &str)]) -> anyhow::Result<()> {
        let place = self.directory.join("manifest.yaml");
        let old = fs::read_to_string(&place)?;
        let mut new = old.clone();
        for (from, to) in edits {
            anyhow::ensure!(new.contains(from), "the manifest has no '{from}'");
            new = new.replace(from, to);
        }
        fs::write(self.directory.join("old.yaml"), old)?;
        fs::write(&place, new)?;
        fs::remove_file(self.directory.join("manifest.yaml.sig"))?;
        for command in
            ["diff old.yaml manifest.yaml", "check manifest.yaml --against old.yaml", "sign manifest.yaml --key admin"]
        {
            self.quorate(&command.split(' ').collect::<Vec<_>>())?;
        }
        Ok(())
    }

    /// Returns the desk of an earlier run, or a new one: an image keeps the trust it was built with.
    pub fn kept(directory: &Path, quorate: &Path) -> anyhow::Result<Self> {
        let desk = Self { directory: directory.to_owned(), quorate: quorate.to_owned() };
        if desk.trust().exists() { Ok(desk) } else { Self::set_up(directory, quorate) }
    }

    /// Returns a new desk with the keys of this one: worlds that run at the same time sign manifests of their own.
    pub fn copied(&self, directory: &Path) -> anyhow::Result<Self> {
        fs::create_dir_all(directory)?;
        for file in ["admin", "admin.pub", "stranger", "stranger.pub", "allowed_signers"] {
            fs::copy(self.directory.join(file), directory.join(file))?;
        }
        Ok(Self { directory: directory.to_owned(), quorate: self.quorate.clone() })
    }

    /// Returns whether [`Desk::prepare`] has run.
    pub fn has_manifest(&self) -> bool {
        self.directory.join("manifest.yaml.sig").exists()
    }

    /// Signs bytes with the desk's own key or a stranger's, as `ssh-keygen -Y sign` does, which asks no questions
    /// about what it signs.
    pub fn sign_unasked(&self, manifest: &[u8], signer: Signer) -> anyhow::Result<Vec<u8>> {
        let key = match signer {
            Signer::Admin => "admin",
            Signer::Stranger => "stranger",
        };
        let (place, signature) = (self.directory.join("unasked"), self.directory.join("unasked.sig"));
        fs::write(&place, manifest)?;
        if signature.exists() {
            fs::remove_file(&signature)?;
        }
        let mut sign = Command::new("ssh-keygen");
        sign.args(["-q", "-Y", "sign", "-n", "quorate-manifest", "-f"]).arg(self.directory.join(key)).arg(&place);
        must(&mut sign)?;
        Ok(fs::read(signature)?)
    }

    /// Returns a new bundle for one master that is valid for so much longer: nothing that 'pki issue' would make.
    pub fn bundle_valid_for(&self, master: &Master, left: Duration) -> anyhow::Result<Vec<u8>> {
        bundle_valid_for(&self.directory, master, left)
    }

    /// Returns a bundle for one master as 'pki issue' would have made it so long ago, with what its API server shows.
    pub fn bundle_of_before(&self, master: &Master, age: Duration) -> anyhow::Result<Vec<u8>> {
        let text = fs::read(self.directory.join("manifest.yaml"))?;
        let manifest = parse("manifest.yaml", &text).map_err(|findings| anyhow::anyhow!("{findings}"))?.manifest;
        let master = manifest.master(&master.name.parse()?).context("the manifest has no such master")?;
        let then = jiff::Timestamp::now().checked_sub(age)?;
        let pki = CaDirectory::at(&self.directory.join("pki"));
        let (cluster, serving) = (pki.authority(CaKind::Cluster)?, pki.authority(CaKind::ApiServers)?);
        let bundle = cluster
            .issue(&profile::node(&manifest, master, then))?
            .with_client(&cluster.issue(&profile::etcd_client(then))?)
            .with_server(&serving.issue(&profile::api_server(
                &manifest,
                master.server().context("an arbiter")?,
                &[],
                then,
            ))?);
        Ok(bundle.to_pem().as_bytes().to_vec())
    }

    /// Returns a certificate of the cluster CA for a server at `address`, and its key; PEM.
    pub fn server_certificate(&self, address: Ipv4Addr) -> anyhow::Result<[String; 2]> {
        let now = jiff::Timestamp::now();
        let profile = Profile {
            common_name: address.to_string(),
            addresses: vec![address.into()],
            purpose: Purpose::Server,
            ..profile::etcd_client(now)
        };
        let issued = CaDirectory::at(&self.directory.join("pki")).authority(CaKind::Cluster)?.issue(&profile)?;
        Ok([issued.certificate().to_owned(), issued.key().to_owned()])
    }

    /// Returns the drop for one master.
    pub fn drop_for(&self, master: &Master) -> anyhow::Result<Vec<(&'static str, Vec<u8>)>> {
        self.files_for(&master.name)
    }

    /// Returns the same, for the master of that name.
    pub fn files_for(&self, master: &str) -> anyhow::Result<Vec<(&'static str, Vec<u8>)>> {
        let read = |path: PathBuf| fs::read(self.directory.join(path));
        Ok(vec![
            ("node.pem", read(PathBuf::from("pki/nodes").join(master).join("node.pem"))?),
            ("manifest.yaml.sig", read("manifest.yaml.sig".into())?),
            ("manifest.yaml", read("manifest.yaml".into())?),
        ])
    }

    /// Runs the program at the desk.
    pub fn quorate(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = must(Command::new(&self.quorate).args(arguments).current_dir(&self.directory))?;
        // Reports go to stdout, findings to stderr; at the desk one reads both.
        Ok([output.stdout, output.stderr].map(|text| String::from_utf8_lossy(&text).into_owned()).concat())
    }

    /// Returns the administrator's public key.
    pub fn public_key(&self) -> anyhow::Result<String> {
        Ok(fs::read_to_string(self.directory.join("admin.pub"))?.trim().to_owned())
    }

    /// Puts a file on the desk, in place of an earlier one.
    pub fn put(&self, name: &str, bytes: &[u8]) -> anyhow::Result<()> {
        Ok(fs::write(self.directory.join(name), bytes)?)
    }

    /// Takes a file off the desk.
    pub fn file(&self, name: &str) -> anyhow::Result<Vec<u8>> {
        let place = self.directory.join(name);
        let bytes = fs::read(&place)?;
        fs::remove_file(place)?;
        Ok(bytes)
    }

    /// Returns where the manifest lies.
    pub fn manifest(&self) -> PathBuf {
        self.directory.join("manifest.yaml")
    }

    /// Returns the `allowed_signers` file.
    pub fn trust(&self) -> PathBuf {
        self.directory.join("allowed_signers")
    }
}

impl Lab {
    /// Drops the same manifest on every master that is on, and to each its own bundle.
    pub fn drop_everywhere(&self) -> anyhow::Result<()> {
        self.masters.iter().filter(|master| master.is_on()).try_for_each(|master| {
            let files = self.desk.drop_for(master)?;
            let files: Vec<_> = files.iter().map(|(name, bytes)| (*name, &bytes[..])).collect();
            master.put_drop(DropPlace::Run, &files)
        })
    }
}

/// Returns the part of a manifest that a reader looks at first.
fn spec_of(manifest: &str) -> String {
    manifest.lines().skip_while(|line| !line.starts_with("spec:")).collect::<Vec<_>>().join("\n")
}

/// Returns a master's bundle from the CA of the site in `folder`, which expires after `left`.
pub fn bundle_valid_for(folder: &Path, master: &Master, left: Duration) -> anyhow::Result<Vec<u8>> {
    let text = fs::read(folder.join("manifest.yaml"))?;
    let manifest = parse("manifest.yaml", &text).map_err(|findings| anyhow::anyhow!("{findings}"))?.manifest;
    let master = manifest.master(&master.name.parse()?).context("the manifest has no such master")?;
    let now = jiff::Timestamp::now();
    let profile = Profile { not_after: now.checked_add(left)?, ..profile::node(&manifest, master, now) };
    let pki = CaDirectory::at(&folder.join("pki"));
    let before = pki.issued(&master.name)?.transpose()?;
    Ok(pki.authority(CaKind::Cluster)?.reissue(&profile, before.as_ref())?.to_pem().as_bytes().to_vec())
}
