//! The laws of the house, held against the files that are there.

use super::house::{House, Target};
use super::layers;
use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

/// The floors, lowest first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Floor {
    /// Names things.
    Words,
    /// Values and time in, values out.
    Decisions,
    /// I/O, nothing to decide.
    Drivers,
    /// Drive decisions against the world.
    Shells,
    /// Parse arguments, print, exit.
    Faces,
}

/// The table that a tree is judged by.
#[derive(Debug, Clone, Copy)]
pub struct Laws<'a> {
    /// The patterns of each layer ([`layers`]).
    pub floors: &'a [(Floor, &'a str)],
    /// Drivers that belong to no subject.
    pub services: &'a [&'a str],
    /// The subjects that each subject may import from.
    pub neighbours: &'a [(&'a str, &'a [&'a str])],
    /// The acts that a file may do although its floor may not: the file, what, and why.
    pub allowed: &'a [(&'a str, &'a str, &'a str)],
    /// Subjects whose parts import each other in one direction only.
    pub without_circles: &'a [&'a str],
}

/// The names that words and decisions must not use: each reads a clock, touches the world, or waits for it.
const WORLD: &[&str] = &[
    "std::env::",
    "std::fs",
    "std::io::stderr",
    "std::io::stdin",
    "std::io::stdout",
    "std::net",
    "std::os::unix::fs",
    "std::os::unix::net",
    "std::os::unix::process",
    "std::process",
    "std::thread",
    "std::time::Instant::now",
    "std::time::SystemTime::now",
    "tonic",
    "getrandom",
    "hyper",
    "hyper_util",
    "jiff::Timestamp::now",
    "jiff::Zoned::now",
    "jiff::tz::TimeZone::system",
    "libc",
    "netlink_sys",
    "nix",
    "object_store",
    "rcgen::KeyPair::generate",
    "reqwest",
    "rtnetlink",
    "sd_notify",
    "systemd_zbus",
    "terminal_size",
    "time::OffsetDateTime::now_utc",
    "tokio",
    "tokio_rustls",
    "tracing",
    "tracing_journald",
    "tracing_subscriber",
    "zbus",
];

/// Of the above, what is a value.
const VALUES: &[&str] = &[
    "std::net::AddrParseError",
    "std::net::IpAddr",
    "std::net::Ipv4Addr",
    "std::net::Ipv6Addr",
    "std::net::SocketAddr",
    "std::net::SocketAddrV4",
    "std::net::SocketAddrV6",
];

/// Methods, macros and waits that do the same.
const ACTS: &[&str] = &[
    ".canonicalize()",
    ".elapsed()",
    ".exists()",
    ".is_dir()",
    ".is_file()",
    ".is_symlink()",
    ".metadata()",
    ".read_dir()",
    ".read_link()",
    ".symlink_metadata()",
    ".try_exists()",
    "await",
    "dbg!",
    "eprint!",
    "eprintln!",
    "print!",
    "println!",
];

/// Judges a tree, and remembers which entries of the table it needed.
#[derive(Debug)]
pub struct Judge<'a> {
    house: &'a House,
    laws: Laws<'a>,
    layers: BTreeMap<String, Floor>,
    used: RefCell<BTreeSet<(&'a str, &'a str)>>,
}

impl<'a> Judge<'a> {
    /// Returns every fault of the tree, and of the table.
    pub fn faults(house: &'a House, laws: Laws<'a>) -> Vec<String> {
        let judge = Self { house, laws, layers: layers::derive(house, laws.floors), used: RefCell::default() };
        let mut faults = house.faults.clone();
        for module in house.files.keys() {
            judge.file(module, &mut faults);
        }
        for subject in laws.without_circles {
            super::circles::find(house, subject, &mut faults);
        }
        judge.table(&mut faults);
        faults.sort();
        faults.dedup();
        faults
    }

    fn file(&self, module: &str, faults: &mut Vec<String>) {
        let Some(file) = self.house.files.get(module) else { return };
        let floor = self.layers[module];
        if file.source.behind_tests {
            faults.push(format!("{}: code behind a test module; put that last, or into a file of its own", file.place));
        }
        for named in &file.source.paths {
            for target in self.house.meanings(module, named) {
                if let Some(why) = self.path(module, floor, &target) {
                    let word = named.path.last().map_or("", String::as_str);
                    faults.push(format!("{}: {floor:?} name {}: {why}", file.at(word), target.path));
                }
            }
        }
        if floor <= Floor::Decisions {
            for act in file.source.acts.iter().filter(|act| ACTS.contains(&act.as_str())) {
                if !self.is_allowed(module, act) {
                    let word = act.trim_matches(['.', '(', ')']);
                    faults.push(format!(
                        "{}: {floor:?} do '{act}': that is for drivers and what is above",
                        file.at(word)
                    ));
                }
            }
        }
    }

    fn path(&self, from: &str, floor: Floor, target: &Target) -> Option<String> {
        let Some(to) = &target.module else {
            let world = WORLD.iter().find(|path| is_within(&target.path, path))?;
            let value = VALUES.iter().any(|path| is_within(&target.path, path)) || target.path == "std::net";
            let free = floor > Floor::Decisions || value || self.is_allowed(from, world);
            return (!free)
                .then(|| "that touches the world, and this file is a decision or imported by one".to_owned());
        };
        if layers::is_error(target) {
            return None;
        }
        self.import(from, floor, to).filter(|_| !self.is_allowed(from, to))
    }

    /// Returns why `from` may not import from `to`.
    fn import(&self, from: &str, high: Floor, to: &str) -> Option<String> {
        // A root only declares modules and passes their names on.
        let low = *self.layers.get(to)?;
        if from == to || from == "lib" {
            return None;
        }
        if low > high {
            return Some(format!("that is on a higher floor ({low:?})"));
        }
        let free = low == Floor::Words || high == Floor::Faces || subject(from) == subject(to);
        if free || (self.laws.services.contains(&to) && high >= Floor::Drivers) {
            return None;
        }
        let list = self.laws.neighbours.iter().find(|(of, _)| *of == subject(from));
        let listed = list.and_then(|(of, list)| Some((*of, *list.iter().find(|name| **name == subject(to))?)));
        match listed {
            Some(pair) => {
                self.used.borrow_mut().insert(pair);
                None
            }
            None => Some(format!("'{}' is no listed neighbour of '{}'", subject(to), subject(from))),
        }
    }

    fn is_allowed(&self, module: &str, what: &str) -> bool {
        let entry = self.laws.allowed.iter().find(|(of, thing, _)| *of == module && *thing == what);
        if let Some((module, thing, _)) = entry {
            self.used.borrow_mut().insert((module, thing));
        }
        entry.is_some()
    }

    /// An entry that nothing needs is a door left open.
    fn table(&self, faults: &mut Vec<String>) {
        for pattern in self.laws.floors.iter().flat_map(|(_, patterns)| patterns.split(' ')) {
            if !self.house.files.keys().any(|module| layers::fit(pattern, module).is_some()) {
                faults.push(format!("tests/floors.rs lists '{pattern}', which is no file"));
            }
        }
        let used = self.used.borrow();
        let pairs = self.laws.neighbours.iter().flat_map(|(of, list)| list.iter().map(move |to| (*of, *to)));
        for (of, to) in pairs.filter(|pair| !used.contains(pair)) {
            faults.push(format!("tests/floors.rs lets '{of}' import from '{to}', and nothing does"));
        }
        for (module, what, _) in self.laws.allowed.iter().filter(|(of, what, _)| !used.contains(&(*of, *what))) {
            faults.push(format!("tests/floors.rs allows '{module}' to use '{what}', and it does not"));
        }
    }
}

/// Returns the folder that a module lies in, or its own name.
fn subject(module: &str) -> &str {
    module.split("::").next().unwrap_or(module)
}

/// `std::fs` and `std::fs::read` are within `std::fs`; within `std::env::` is only what lies below it.
fn is_within(path: &str, place: &str) -> bool {
    match place.strip_suffix("::") {
        Some(_) => path.starts_with(place),
        None => path.strip_prefix(place).is_some_and(|rest| rest.is_empty() || rest.starts_with("::")),
    }
}
