//! The verbs of a lab that stays (`make lab`), and the door through which another terminal reaches it. The demo's story
//! uses the same verbs.

use super::Lab;
use super::isolation::Cgroup;
use super::master::Master;
use super::network::Cable;
use anyhow::{Context as _, bail};
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::os::unix::net::{UnixListener, UnixStream};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;

/// The commands of the lab.
pub const VERBS: &str = "\
lab status              what each master says
lab ssh m1 [COMMAND]    a shell, or one command, on a master
lab desk [COMMAND]      the same on the workstation of 'make cluster', with quorate and kubectl
lab cut m2              cut its cable
lab off m2              cut its power
lab freeze m2           stop every process of it without ending any
lab heal                power, cables and processes back to normal
lab stop                end the lab; nothing is left behind";

/// Does one verb; what there is to say about it.
pub fn act(lab: &mut Lab, words: &[&str]) -> anyhow::Result<String> {
    match words {
        ["status"] => status(lab),
        ["cut", name] => {
            named(lab, name)?.set_cable(Cable::Cut)?;
            Ok(format!("the cable of {name} is cut"))
        }
        ["off", name] => {
            named(lab, name)?.cut_power()?;
            Ok(format!("{name} is off: every process of it was killed in one moment"))
        }
        ["freeze", name] => {
            named(lab, name)?.freeze()?;
            Ok(format!("every process of {name} is frozen"))
        }
        ["heal"] => {
            for master in lab.masters.iter_mut().chain(&mut lab.workers) {
                if master.has_gone_down()? {
                    continue;
                }
                // Without control groups of version 2 none can be frozen.
                let _ = master.thaw();
                master.set_cable(Cable::Plugged)?;
            }
            lab.boot_all()?;
            lab.restart_api_servers()?;
            Ok("every master is on, thawed and connected".into())
        }
        _ => bail!("no such verb: 'lab {}'; there are:\n{VERBS}", words.join(" ")),
    }
}

fn named<'a>(lab: &'a mut Lab, name: &str) -> anyhow::Result<&'a mut Master> {
    lab.masters
        .iter_mut()
        .chain(&mut lab.workers)
        .find(|master| master.name == name)
        .with_context(|| format!("no master '{name}'"))
}

/// Returns what `quorate status` says on the first master that has an answer, and which ones are off.
fn status(lab: &Lab) -> anyhow::Result<String> {
    let off: Vec<_> = lab.masters.iter().filter(|master| !master.is_on()).map(|master| &master.name[..]).collect();
    let mut text = if off.is_empty() { String::new() } else { format!("off: {}\n", off.join(", ")) };
    let master = lab.masters.iter().find(|master| master.is_on()).context("every master is off: 'lab heal'")?;
    let output = master.ask("quorate", &["status"])?;
    text += &format!("$ quorate status   # on {}\n{}", master.name, String::from_utf8_lossy(&output.stdout));
    Ok(text)
}

/// The door by which another terminal reaches a lab.
#[derive(Debug)]
pub struct Door(UnixListener);

/// The carrier by which a manifest came, and its demands on a server.
#[derive(Debug, PartialEq, Eq)]
pub enum Served {
    /// The lab goes on.
    On,
    /// It ends.
    Stop,
}

impl Door {
    /// Opens it at `place`, where none that is answered may be.
    pub fn open(place: &Path) -> anyhow::Result<Self> {
        let _ = fs::remove_file(place);
        Ok(Self(UnixListener::bind(place).with_context(|| format!("cannot listen at '{}'", place.display()))?))
    }

    /// Waits for one, and does what it asks for.
    pub fn serve(&self, lab: &mut Lab) -> anyhow::Result<Served> {
        let (mut stream, _) = self.0.accept()?;
        let mut line = String::new();
        BufReader::new(&stream).read_line(&mut line)?;
        let words: Vec<&str> = line.split_whitespace().collect();
        let (served, answer) = match &words[..] {
            ["stop"] => (Served::Stop, Ok("the lab ends".into())),
            ["where", name] => (Served::On, named(lab, name).and_then(|master| place_of(master))),
            words => (Served::On, act(lab, words)),
        };
        // Whoever asked may be gone by now; what was asked for is done all the same.
        let _ = match answer {
            Ok(text) => write!(stream, "0\n{text}\n"),
            Err(error) => write!(stream, "1\n{error:#}\n"),
        };
        Ok(served)
    }
}

fn place_of(master: &Master) -> anyhow::Result<String> {
    let places = master.cgroup()?.places();
    Ok(places.iter().map(|place| place.display().to_string()).collect::<Vec<_>>().join("\n"))
}

/// Asks the lab behind the door at `place`; its exit code and what it says.
pub fn ask(place: &Path, words: &[&str]) -> anyhow::Result<(u8, String)> {
    let stream = UnixStream::connect(place);
    let mut stream = stream.context("no lab runs here: 'make lab' starts one, in another terminal")?;
    writeln!(stream, "{}", words.join(" "))?;
    let mut text = String::new();
    stream.read_to_string(&mut text)?;
    let (code, said) = text.split_once('\n').context("the lab ended without an answer")?;
    Ok((code.parse()?, said.trim_end().to_owned()))
}

/// Returns what a terminal of the host types: the lab's answer on its own output. A shell takes the place of this
/// process.
pub fn typed(place: &Path, words: &[&str]) -> anyhow::Result<u8> {
    if let ["ssh", name, command @ ..] = words {
        let command = if command.is_empty() { &["bash", "-l"] } else { command };
        return Err(enter(place, name, command)?.exec().into());
    }
    if let ["desk", command @ ..] = words {
        return Err(desk(place)?.args(if command.is_empty() { &["bash"] } else { command }).exec().into());
    }
    let (code, said) = ask(place, words)?;
    if code == 0 {
        println!("{said}")
    } else {
        eprintln!("{said}")
    }
    Ok(code)
}

/// Returns a command that runs its arguments on the lab's workstation.
fn desk(place: &Path) -> anyhow::Result<Command> {
    let door =
        UnixStream::connect(place).context("no lab runs here: 'make cluster' starts one, in another terminal")?;
    let lab = nix::sys::socket::getsockopt(&door, nix::sys::socket::sockopt::PeerCredentials)?.pid();
    let home = place.with_file_name("run/home1");
    let (programs, node) = (super::Programs::as_they_are()?.directory, home.join("site/.kubernetes"));
    let path = format!("{}:{}:{}", programs.display(), node.display(), std::env::var("PATH")?);
    let mut enter = Command::new("nsenter");
    enter.args(["--target", &lab.to_string(), "--mount", "--net", "--pid", "env", "--chdir"]).arg(home.join("site"));
    enter
        .env("HOME", &home)
        .env("DESK", &home)
        .env("CLONE", super::checkout())
        .env("PATH", path)
        .env_remove("KUBECONFIG");
    Ok(enter)
}

/// Returns a command on a master, from outside the walls.
pub fn enter(place: &Path, name: &str, command: &[&str]) -> anyhow::Result<Command> {
    let (code, said) = ask(place, &["where", name])?;
    anyhow::ensure!(code == 0, "{said}");
    let leader = said.lines().find_map(|place| leader(Path::new(place))).context("it has no process 1")?;
    let mut enter = Command::new("nsenter");
    enter.args(["--target", &leader, "--all", "--"]).args(command);
    enter.env_clear().env("PATH", "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin").env("HOME", "/root");
    enter.env("TERM", std::env::var_os("TERM").unwrap_or_else(|| "dumb".into()));
    Ok(enter)
}

/// Returns the process in this control group or below that is process 1 of its own namespace, as this side of the walls
/// numbers it.
fn leader(group: &Path) -> Option<String> {
    let processes = fs::read_to_string(group.join("cgroup.procs")).unwrap_or_default();
    let found = processes.lines().find(|pid| {
        let status = fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
        let numbers = status.lines().find_map(|line| line.strip_prefix("NSpid:"));
        // A pod has a process 1 too.
        status.starts_with("Name:\tsystemd\n")
            && numbers.is_some_and(|numbers| numbers.split_whitespace().last() == Some("1"))
    });
    let below = fs::read_dir(group).into_iter().flatten().flatten().map(|entry| entry.path());
    found.map(str::to_owned).or_else(|| below.filter(|path| path.is_dir()).find_map(|path: PathBuf| leader(&path)))
}
