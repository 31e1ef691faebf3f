//! The TPM of a virtual machine: what a master's private key is sealed for.

use crate::harness::{must, wait};
use crate::world::Image;
use anyhow::{Context as _, ensure};
use quorate_system::systemd::credentials;
use quorate_system::systemd::credentials::Binding;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::Duration;
use std::{fs, thread};

/// For a process that opens a socket.
const STARTS_WITHIN: Duration = Duration::from_secs(30);

/// For a boot without KVM to come to its first run of reconcile.
const TOLD_WITHIN: Duration = Duration::from_secs(600);
/// For a run to end, without KVM.
const COUNTED_WITHIN: Duration = Duration::from_secs(120);
/// Between two questions to a machine without KVM.
const LEISURE: Duration = Duration::from_secs(5);

/// A running TPM. Its state lies in a directory and outlives it.
#[derive(Debug)]
pub struct Tpm {
    process: Child,
    socket: PathBuf,
}

impl Tpm {
    /// Starts `program` with the state in `directory`, a new TPM where there is none.
    pub fn start(mut program: Command, directory: &Path) -> anyhow::Result<Self> {
        if !directory.exists() {
            fs::create_dir_all(directory)?;
            // As on servers. The firmware hashes the kernel image once for each bank.
            must(Command::new("swtpm_setup").args(["--tpm2", "--pcr-banks", "sha256", "--tpmstate"]).arg(directory))?;
        }
        let socket = directory.join("control");
        let _former = fs::remove_file(&socket);
        let process = program
            .args(["socket", "--tpm2", "--tpmstate", &format!("dir={}", directory.display())])
            .args(["--ctrl", &format!("type=unixio,path={}", socket.display())])
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            // It says on each reset of the machine that the machine is gone.
            .stderr(Stdio::null())
            .spawn()?;
        let tpm = Self { process, socket };
        let mut waited = Duration::ZERO;
        while !tpm.socket.exists() {
            ensure!(waited < STARTS_WITHIN, "swtpm opens no socket");
            thread::sleep(Duration::from_millis(50));
            waited += Duration::from_millis(50);
        }
        Ok(tpm)
    }

    /// Returns what connects a machine to it.
    pub fn arguments(&self, device: &str) -> [String; 6] {
        let socket = format!("socket,id=tpm,path={}", self.socket.display());
        let device = format!("{device},tpmdev=tpm0");
        ["-chardev", &socket, "-tpmdev", "emulator,id=tpm0,chardev=tpm", "-device", &device].map(str::to_owned)
    }
}

impl Drop for Tpm {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

/// Lowers the TPM's limit of failed authorisations to one, so that every power cut locks it from now on.
pub fn lock_at_each_power_cut(image: &mut Image) -> anyhow::Result<()> {
    // TPM2_DictionaryAttackParameters: 1 try, which comes back after a day.
    const COMMAND: &str = "8002000000270000013a4000000a00000009400000090000000000000000010001518000015180";
    let send = format!("echo {} | basenc --base16 --decode >&3", COMMAND.to_uppercase());
    let answer = image
        .machine
        .must(&format!("({send}; dd bs=4096 count=1 status=none <&3 | basenc --base16) 3<>/dev/tpmrm0"))?;
    ensure!(answer.contains("80020000001300000000"), "the TPM keeps its limit: {answer}");
    Ok(())
}

/// Waits until a unit of this boot has ended the lockout. No command of quorate runs meanwhile: it would do so itself.
pub fn await_end_of_lockout(image: &mut Image) -> anyhow::Result<()> {
    let logged = || {
        thread::sleep(LEISURE);
        image.machine.must("journalctl --boot --unit='quorate-*' | grep -c 'ended the TPM'")
    };
    wait::until("the end of the TPM's lockout", TOLD_WITHIN, |_, _| {}, logged).map(drop)
}

/// Fails unless the master's key is sealed with its TPM.
pub fn key_is_sealed(image: &mut Image) -> anyhow::Result<()> {
    let key = image.machine.must("tr -d '\\n' </var/lib/quorate/pki/node.key")?;
    let binding = credentials::binding(key.trim().as_bytes());
    ensure!(binding == Some(Binding::Tpm), "the key is not sealed with the TPM: {binding:?}");
    Ok(())
}

pub fn the_key_lies_sealed_on_the_disk_and_another_machine_does_not_open_it(image: &mut Image) -> anyhow::Result<()> {
    image.converge()?;
    image.machine.must("systemd-creds has-tpm2 --quiet")?;
    let counted = steps_of_tpm(image)?;
    let second = |text: String| text.lines().nth(1).map(str::to_owned).context("it has no second line");
    let key = second(image.machine.must("cat /run/quorate/etcd/node.key")?)?;
    let certificate = second(image.machine.must("cat /var/lib/quorate/pki/node.crt")?)?;
    image.machine.must("sync")?;
    image.machine.cut_power()?;
    let found = |line: &str| Command::new("grep").args(["-c", "--text", "-F", line]).arg(image.machine.disk()).output();
    let count = |line: &str| anyhow::Ok(String::from_utf8(found(line)?.stdout)?.trim().parse::<usize>()?);
    ensure!(count(&certificate)? > 0, "the certificate is not found either: the look is worth nothing");
    ensure!(count(&key)? == 0, "the private key lies in clear on the disk");

    // The disk in another machine: one with another TPM.
    let (own, aside) = (image.machine.tpm(), image.machine.tpm().with_extension("aside"));
    fs::rename(&own, &aside)?;
    image.machine.boot()?;
    let told = || {
        thread::sleep(LEISURE);
        let (status, _) = image.machine.ask("quorate status")?;
        ensure!(status.contains("sealed on another machine"), "status does not say why etcd does not run:\n{status}");
        Ok(())
    };
    wait::until("the reason why etcd does not run", TOLD_WITHIN, |_, _| {}, told)?;
    image.machine.cut_power()?;
    fs::remove_dir_all(&own)?;
    fs::rename(&aside, &own)?;
    image.converge()?;
    let now = steps_of_tpm(image)?;
    ensure!(now > counted, "its own TPM did not count the boot: {counted}, {now}");
    Ok(())
}

/// Returns the count of the machine's TPM that the last run noted on the disk.
fn steps_of_tpm(image: &mut Image) -> anyhow::Result<u64> {
    // At the end of the run that has converged.
    let quiet = |_: Duration, _: &str| {};
    let counted = wait::until("a count of the TPM", COUNTED_WITHIN, quiet, || {
        let noted = image.machine.must("cat /var/lib/quorate/etcd/reached.json")?;
        let noted: serde_json::Value = serde_json::from_str(&noted)?;
        noted["tpm"]["count"].as_u64().with_context(|| format!("none is noted: {noted}"))
    });
    counted.map(|(count, _)| count).or_else(|error| {
        let (told, _) =
            image.machine.ask("ls -l /dev/tpm*; journalctl --boot --no-pager | grep -i -e tpm -e 'earlier copy'")?;
        Err(error.context(told))
    })
}
