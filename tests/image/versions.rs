//! The versions of the image that the tests boot: the first, its successor, and a third that is broken.

use crate::PROFILE;
use crate::harness::{Programs, checkout, must, tree};
use anyhow::Context as _;
use quorate_base::ident::Digest;
use quorate_testkit::cargo;
use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

/// Makes version 3 broken: it boots, and never proves itself.
const BROKEN: &str = "[Service]\nExecStart=\nExecStart=/usr/bin/false\n";

/// The programs and trees that were built.
#[derive(Debug)]
pub struct Built {
    /// The disk image of version 1; nothing writes to it.
    pub disk: PathBuf,
    /// The file system on it, by itself.
    pub root: PathBuf,
    /// The same image as a directory.
    pub tree: PathBuf,
    /// The program that installed itself into both.
    pub quorate: PathBuf,
    /// A volume labelled `updates`; below `/2` and `/3` is what an update to these versions consists of.
    pub updates: PathBuf,
}

impl Built {
    /// Finds it where it was built.
    pub fn find(programs: &Programs) -> anyhow::Result<Self> {
        let directory = directory(programs);
        Ok(Self {
            disk: directory.join("bareos_1.raw"),
            root: root(&directory)?,
            tree: directory.join("tree"),
            quorate: release(programs).join("quorate"),
            updates: directory.join("updates.ext4"),
        })
    }
}

/// Returns the root file system of version 1 in the output of a build.
pub fn root(directory: &Path) -> anyhow::Result<PathBuf> {
    let root = parts(directory, 1)?.into_iter().find(|part| part.to_string_lossy().contains(".root."));
    root.context("the root of version 1 was not split off")
}

/// The release whose disk is built with encryption.
pub const ENCRYPTED_RELEASE: &str = "76ba25e4";

/// Returns the disk image of a release, which is built once.
pub fn released_disk(commit: &str, version: u8, trust: &Path) -> anyhow::Result<PathBuf> {
    let variables: &[&str] = if commit == ENCRYPTED_RELEASE { &["ENCRYPT=yes", "ETCD=3.5"] } else { &[] };
    let mut script = Command::new(checkout().join("tests/image/released"));
    let built = must(script.arg(commit).arg(trust).arg(version.to_string()).args(variables))?;
    Ok(String::from_utf8(built.stdout)?.trim().into())
}

/// Builds the programs, and all versions when they are not yet of these programs and this definition.
pub fn build(programs: &Programs, trust: &Path) -> anyhow::Result<()> {
    let directory = directory(programs);
    let bare = released(programs)?;
    let stamp = stamp(&bare, trust)?;
    let stamped = directory.join("stamp");
    if fs::read_to_string(&stamped).is_ok_and(|found| found == stamp) {
        return Ok(());
    }
    println!("building three versions of the image, and the first as a directory");
    let broken = directory.join("broken/usr/lib/systemd/system/quorate-firstboot.service.d");
    fs::create_dir_all(&broken)?;
    fs::write(broken.join("90-broken.conf"), BROKEN)?;
    build_one(&bare, trust, &directory, 1, &["--format=directory", "--output=tree"])?;
    let updates = directory.join("updates");
    for version in 1..=3 {
        // As the tools see it.
        let broken: &[&str] = if version == 3 { &["--extra-tree=/mnt/output/broken"] } else { &[] };
        build_one(&bare, trust, &directory, version, broken)?;
        if version > 1 {
            let update = updates.join(version.to_string());
            fs::create_dir_all(&update)?;
            for part in parts(&directory, version)? {
                fs::rename(&part, update.join(part.file_name().unwrap_or_default()))?;
            }
            let list = format!("bareos_{version}.SHA256SUMS");
            fs::rename(directory.join(&list), update.join(list))?;
            fs::remove_file(directory.join(format!("bareos_{version}.raw")))?;
        }
    }
    let volume = directory.join("updates.ext4");
    let mut make = Command::new("mkfs.ext4");
    must(make.args(["-q", "-F", "-L", "updates", "-d"]).arg(&updates).arg(volume).arg("2G"))?;
    fs::remove_dir_all(updates)?;
    Ok(fs::write(stamped, stamp)?)
}

/// Builds version 1 for arm64, with programs as a release has them, or those in the directory that PROGRAMS names. This
/// machine only emulates that processor, for what its packages run while they are installed.
pub fn build_arm64(programs: &Programs, trust: &Path) -> anyhow::Result<()> {
    let foreign = match std::env::var_os("PROGRAMS") {
        Some(place) => PathBuf::from(place),
        None => {
            let built = must(Command::new(tree::definition().with_file_name("dist").join("programs")).arg("arm64"))?;
            PathBuf::from(String::from_utf8(built.stdout)?.trim())
        }
    };
    let (directory, stamp) = (arm64(programs).with_file_name(""), stamp(&foreign, trust)?);
    let stamped = directory.join("stamp");
    if fs::read_to_string(&stamped).is_ok_and(|found| found == stamp) {
        return Ok(());
    }
    println!("building the image for arm64");
    let mut build = Command::new(tree::definition().join("build"));
    build.env("ARCHITECTURE", "arm64").env("INSTALLER", release(programs).join("quorate"));
    must(build.arg(foreign).arg(trust).arg(&directory))?;
    Ok(fs::write(stamped, stamp)?)
}

/// Returns the disk image for arm64.
pub fn arm64(programs: &Programs) -> PathBuf {
    directory(programs).join("arm64/bareos_1.raw")
}

/// Builds version 1 as if it were not there, from packages that are. Returns what came out otherwise than before.
pub fn build_again(programs: &Programs) -> anyhow::Result<Vec<String>> {
    let directory = directory(programs);
    let before = digests(&directory)?;
    build_one(&released(programs)?, &directory.join("desk/allowed_signers"), &directory, 1, &[])?;
    Ok(digests(&directory)?.difference(&before).map(|(name, _)| name.clone()).collect())
}

/// Returns everything that version 1 consists of, by name and content.
fn digests(directory: &Path) -> anyhow::Result<BTreeSet<(String, Digest)>> {
    let all = parts(directory, 1)?.into_iter().chain([directory.join("bareos_1.raw")]);
    let name = |part: &Path| part.file_name().unwrap_or_default().to_string_lossy().into_owned();
    all.map(|part| Ok((name(&part), Digest::of(&fs::read(&part)?)))).collect()
}

fn build_one(programs: &Path, trust: &Path, directory: &Path, version: u8, options: &[&str]) -> anyhow::Result<()> {
    parts(directory, version)?.iter().try_for_each(fs::remove_file)?;
    let mut build = Command::new(tree::definition().join("build"));
    build.arg(programs).arg(trust).arg(directory).arg(format!("--image-version={version}")).args(options);
    must(&mut build).map(drop)
}

/// Returns the programs as an image carries them. Those of a debug build would take a machine without KVM minutes to
/// run.
pub fn released(programs: &Programs) -> anyhow::Result<PathBuf> {
    let manifest = concat!(env!("CARGO_MANIFEST_DIR"), "/Cargo.toml");
    must(cargo::command().args(["build", "--quiet", "--profile", PROFILE, "--bins", "--manifest-path", manifest]))?;
    Ok(release(programs))
}

/// Returns where these programs are, once they were built.
pub fn release(programs: &Programs) -> PathBuf {
    programs.lab_directory().with_file_name(PROFILE)
}

/// Returns where the tests build it.
pub fn directory(programs: &Programs) -> PathBuf {
    programs.lab_directory().with_file_name("image-test")
}

/// Returns what an update to a version consists of: the kernel and the two partitions of a slot.
fn parts(directory: &Path, version: u8) -> anyhow::Result<Vec<PathBuf>> {
    let mut parts = Vec::new();
    for entry in fs::read_dir(directory)? {
        let path = entry?.path();
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let prefix = format!("bareos_{version}.");
        if [".root.", ".verity.", ".efi"].iter().any(|kind| name.starts_with(&prefix) && name.contains(kind)) {
            parts.push(path);
        }
    }
    Ok(parts)
}

/// Returns a digest over everything the image is made from, but for what its packages contain.
pub fn stamp(programs: &Path, trust: &Path) -> anyhow::Result<String> {
    let files = [programs.join("quorate"), programs.join("quorate-vrrpd"), trust.to_owned()];
    let digests = files.iter().map(|file| Ok(Digest::of(&fs::read(file)?).to_string()));
    let digests = digests.collect::<anyhow::Result<String>>()?;
    Ok(Digest::of(format!("{BROKEN}{}{digests}", tree::defined()?).as_bytes()).to_string())
}
