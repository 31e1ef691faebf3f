//! Finds running programs in /proc, and reads their settings. That works alike for units, static pods and containers.

use quorate_base::sanitize;
use quorate_etcd::local::storage::unescaped;
use std::collections::BTreeMap;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::{fmt, fs};

/// A running process.
#[derive(Debug, Clone, Copy)]
pub struct Process(u32);

/// Returns the processes of the host's network that quorate did not start.
pub fn all() -> impl Iterator<Item = Process> {
    let own = fs::read_link("/proc/thread-self/ns/net").ok();
    let pids = fs::read_dir("/proc").into_iter().flatten().flatten();
    pids.filter_map(|entry| entry.file_name().to_str()?.parse().ok().map(Process)).filter(move |process| {
        fs::read_link(process.path("ns/net")).ok().is_none_or(|network| Some(network) == own)
            && process.is_running()
            && !process.unit().is_some_and(|unit| unit.starts_with("quorate-"))
    })
}

/// Returns those of them that have this name.
pub fn named(name: &str) -> impl Iterator<Item = Process> {
    all().filter(move |process| process.text("comm").trim_end() == name)
}

/// Returns whether the process list can be read, so that a process missing from it does not run.
pub fn is_readable() -> bool {
    fs::read_dir("/proc").is_ok_and(|mut entries| entries.all(|entry| entry.is_ok()))
        && fs::read("/proc/1/comm").is_ok()
}

impl Process {
    fn path(self, name: &str) -> PathBuf {
        format!("/proc/{}/{name}", self.0).into()
    }

    /// Returns no text for a process that has ended.
    fn text(self, name: &str) -> String {
        String::from_utf8_lossy(&fs::read(self.path(name)).unwrap_or_default()).into_owned()
    }

    /// Returns whether it has not ended.
    pub fn is_running(self) -> bool {
        !self.text("cmdline").is_empty()
    }

    /// Sends it SIGTERM.
    ///
    /// # Errors
    /// It has ended, or belongs to another user.
    pub fn terminate(self) -> nix::Result<()> {
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(self.0.cast_signed()), nix::sys::signal::SIGTERM)
    }

    /// Sends it SIGKILL.
    ///
    /// # Errors
    /// As [`Self::terminate`].
    pub fn kill(self) -> nix::Result<()> {
        nix::sys::signal::kill(nix::unistd::Pid::from_raw(self.0.cast_signed()), nix::sys::signal::SIGKILL)
    }

    /// Returns its systemd service.
    pub fn unit(self) -> Option<String> {
        let groups = self.text("cgroup");
        groups
            .lines()
            .filter_map(|line| line.rsplit('/').next())
            .rfind(|name| name.ends_with(".service"))
            .map(str::to_owned)
    }

    /// Returns whether it has the socket with this inode open.
    pub fn has_socket(self, inode: &str) -> bool {
        let socket = PathBuf::from(format!("socket:[{inode}]"));
        let mut open = fs::read_dir(self.path("fd")).into_iter().flatten().flatten();
        open.any(|entry| fs::read_link(entry.path()).is_ok_and(|target| target == socket))
    }

    /// Returns the value of one of its environment variables.
    pub fn variable(self, name: &str) -> Option<String> {
        self.text("environ").split('\0').find_map(|pair| Some(pair.strip_prefix(name)?.strip_prefix('=')?.to_owned()))
    }

    /// Returns its command line.
    pub fn words(self) -> Vec<String> {
        self.text("cmdline").split_terminator('\0').map(str::to_owned).collect()
    }

    /// Returns whether systemd itself is its parent, and not a container runtime.
    pub fn is_child_of_init(self) -> bool {
        self.text("status").lines().any(|line| line == "PPid:\t1")
    }

    /// Returns its flags without their dashes, and etcd's environment variables as the flags that they stand for.
    pub fn flags(self) -> BTreeMap<String, String> {
        let (environment, line) = (self.text("environ"), self.text("cmdline"));
        let variables = environment.split('\0').filter_map(|pair| pair.strip_prefix("ETCD_")?.split_once('='));
        let mut flags: BTreeMap<_, _> =
            variables.map(|(name, value)| (name.to_lowercase().replace('_', "-"), value.to_owned())).collect();
        let mut words = line.split_terminator('\0').peekable();
        while let Some(flag) = words.find(|word| word.starts_with('-')) {
            let separate = || (flag, words.next_if(|word| !word.starts_with('-')).unwrap_or("true"));
            let (name, value) = flag.split_once('=').unwrap_or_else(separate);
            let name = name.trim_start_matches('-').replace('_', "-");
            // The API server adds up repeated lists.
            let before = flags.get(&name).filter(|_| name.starts_with("etcd-servers"));
            let value = before.map_or_else(|| value.to_owned(), |before| format!("{before},{value}"));
            flags.insert(name, value);
        }
        flags.retain(|_, value| !value.is_empty());
        flags
    }

    /// Returns the host's path of a file that the process sees at `path`, which may be inside a container's volume.
    pub fn on_host(self, path: &str) -> Option<PathBuf> {
        let path = fs::read_link(self.path("cwd")).ok()?.join(path);
        let id = |path: &Path| fs::metadata(path).ok().map(|found| (found.dev(), found.ino()));
        let wanted = id(&self.path("root").join(path.strip_prefix("/").ok()?))?;
        let rebase =
            |path: &Path, from: &Path, to: &Path| Some(to.iter().chain(path.strip_prefix(from).ok()?).collect());
        let (inside, host) = (self.mounts(), Process(std::process::id()).mounts());
        let in_file_system: Vec<PathBuf> =
            inside.iter().filter_map(|(root, point)| rebase(&path, point, root)).collect();
        let moved = in_file_system
            .iter()
            .flat_map(|path| host.iter().filter_map(move |(root, point)| rebase(path, root, point)));
        [path.clone()].into_iter().chain(moved).find(|path| id(path) == Some(wanted))?.canonicalize().ok()
    }

    /// Returns a path to a file in its root directory, which works only while it runs.
    pub fn inside(self, path: &str) -> PathBuf {
        self.path("root").join(path.trim_start_matches('/'))
    }

    /// Returns each mount's directory within its file system, and its mount point.
    fn mounts(self) -> Vec<(PathBuf, PathBuf)> {
        let mount = |line: &str| {
            let mut fields = line.split(' ').skip(3).map(unescaped);
            Some((fields.next()?, fields.next()?))
        };
        self.text("mountinfo").lines().filter_map(mount).collect()
    }
}

impl fmt::Display for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let unit = self.unit().map(|unit| format!(" of {unit}")).unwrap_or_default();
        f.write_str(&sanitize::line(&format!("'{}' (process {}{unit})", self.text("comm").trim_end(), self.0)))
    }
}
