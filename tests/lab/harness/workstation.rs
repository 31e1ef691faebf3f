//! An administrator's workstation: a folder, an SSH key, and a shell that runs the commands of the manual.

use super::device::Loop;
use super::master::{Fittings, Master};
use super::{checkout, must, succeeded, wait};
use anyhow::{Context as _, ensure};
use nix::unistd::{User, geteuid};
use quorate_testkit::cargo::forget_package;
use std::fmt::Display;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

/// The command that signs the manifest.
pub const SIGN: &str = "quorate sign manifest.yaml --key ~/.ssh/id_ed25519";

/// The flags in Getting started that a cluster without Kubernetes leaves out.
pub const KUBERNETES: &str = "--kubernetes --pods 10.244.0.0/16";

/// The workstation.
#[derive(Debug)]
pub struct Workstation {
    /// The folder in which commands run.
    pub folder: PathBuf,
    home: PathBuf,
    programs: PathBuf,
    seeds: Vec<Loop>,
}

/// Returns the code blocks below a heading of a page in `docs/`.
pub fn blocks(page: &str, heading: &str) -> anyhow::Result<Vec<String>> {
    let text = fs::read_to_string(checkout().join("docs").join(page))?;
    let section = text.split("\n## ").find(|section| section.starts_with(heading));
    let section = section.with_context(|| format!("{page} has no heading '{heading}'"))?;
    Ok(section
        .split("```")
        .skip(1)
        .step_by(2)
        .map(|block| block.trim_start_matches("yaml").trim().to_owned())
        .collect())
}

impl Workstation {
    /// Makes a home directory with `key` as its SSH key.
    pub fn new(home: &Path, key: &Path, quorate: &Path) -> anyhow::Result<Self> {
        let folder = home.join("site");
        fs::create_dir_all(&folder)?;
        fs::create_dir_all(home.join(".ssh"))?;
        fs::copy(key, home.join(".ssh/id_ed25519"))?;
        fs::copy(key.with_extension("pub"), home.join(".ssh/id_ed25519.pub"))?;
        Ok(Self { folder, home: home.to_owned(), programs: quorate.with_file_name(""), seeds: Vec::new() })
    }

    /// Returns a new workstation inside the lab. ssh ignores `$HOME`, so its directory is mounted over that of the user,
    /// in the lab's own mount namespace.
    pub fn in_lab(work: &Path, key: &Path, quorate: &Path) -> anyhow::Result<Self> {
        ensure!(super::isolation::is_inside(), "a workstation mounts nothing outside the lab");
        let home = (1..100).map(|number| work.join(format!("home{number}"))).find(|home| !home.exists());
        let new = Self::new(&home.context("too many workstations")?, key, quorate)?;
        let own = User::from_uid(geteuid())?.context("no such user")?.dir.join(".ssh");
        fs::create_dir_all(&own)?;
        // Debian 12's default key exchange takes 0.3 s of processor time, which all hosts share here.
        fs::write(new.home.join(".ssh/config"), "BatchMode yes\nKexAlgorithms curve25519-sha256\n")?;
        must(Command::new("mount").arg("--bind").arg(new.home.join(".ssh")).arg(own))?;
        Ok(new)
    }

    /// Makes `quorate` this program from now on.
    pub fn use_program(&mut self, quorate: &Path) {
        self.programs = quorate.with_file_name("");
    }

    /// Runs shell commands up to the first that fails.
    pub fn ask(&self, script: &str) -> anyhow::Result<Output> {
        let script = script.replace("~/quorate", "\"$CLONE\"").replace("~/", "\"$DESK\"/");
        let path = format!("{}:{}", self.programs.display(), std::env::var("PATH")?);
        let mut shell = Command::new("bash");
        shell.args(["-ec", &script]).current_dir(&self.folder).stdin(Stdio::null()).env_remove("SSH_AUTH_SOCK");
        Ok(forget_package(&mut shell).env("PATH", path).env("CLONE", checkout()).env("DESK", &self.home).output()?)
    }

    /// Runs commands that have to succeed; returns their output.
    pub fn run(&self, script: &str) -> anyhow::Result<String> {
        Ok(String::from_utf8_lossy(&succeeded(script, self.ask(script)?)?.stdout).into_owned())
    }

    /// Runs commands that have to end with `code` and print `text`.
    pub fn expect(&self, script: &str, code: i32, text: &str) -> anyhow::Result<()> {
        let output = self.ask(script)?;
        let printed = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        let fits = output.status.code() == Some(code) && printed.contains(text);
        ensure!(fits, "'{script}': expected {code} and '{text}', got {}:\n{printed}", output.status);
        Ok(())
    }

    /// Repeats commands that change nothing until they succeed and print `text`.
    pub fn await_output(&self, script: &str, text: &str, seconds: u64) -> anyhow::Result<()> {
        let look = || self.expect(script, 0, text).inspect_err(|_| std::thread::sleep(Duration::from_secs(2)));
        wait::until(text, Duration::from_secs(seconds), |_, _| {}, look).map(drop)
    }

    /// Copies a master's certificate and key for etcd from that master into `file`.
    pub fn copy_bundle(&self, address: impl Display, file: &str) -> anyhow::Result<()> {
        self.run(&format!("ssh root@{address} cat /run/quorate/etcd/node.key /run/quorate/etcd/node.crt >{file}"))
            .map(drop)
    }

    /// Replaces text in the manifest.
    pub fn edit(&self, from: &str, to: &str) -> anyhow::Result<()> {
        let path = self.folder.join("manifest.yaml");
        let text = fs::read_to_string(&path)?;
        ensure!(text.contains(from), "the manifest has no '{from}':\n{text}");
        Ok(fs::write(path, text.replace(from, to))?)
    }

    /// Signs the next generation, with text replaced.
    pub fn revise(&self, edits: &[(&str, &str)]) -> anyhow::Result<()> {
        self.run("quorate next")?;
        edits.iter().try_for_each(|(from, to)| self.edit(from, to))?;
        self.run(SIGN).map(drop)
    }

    /// Answers ssh's question about a new host key with yes, once the host lets the key in. Returns the fingerprint.
    pub fn accept_host_key(&self, address: impl Display, seconds: u64) -> anyhow::Result<String> {
        let login = format!("ssh -oStrictHostKeyChecking=accept-new -oConnectTimeout=20 root@{address} echo logged in");
        self.await_output(&login, "logged in", seconds)?;
        let known = self.run(&format!("ssh-keygen -l -F {address}"))?;
        known.split_whitespace().find(|word| word.starts_with("SHA256:")).map(str::to_owned).context("no host key")
    }

    /// Gives a container a seed for its next boots, and no network configuration of the lab's.
    pub fn attach(&mut self, master: &mut Master, seed: &str) -> anyhow::Result<()> {
        let device = Loop::over(&self.folder.join(seed))?;
        master.fit(Fittings { volumes: vec![(device.0.clone(), "QUORATE")], bare: true, ..Fittings::default() });
        self.seeds.push(device);
        Ok(())
    }
}
