//! The table of what `quorate install` places in a tree.
//!
//! All files land below `/usr`, so that a verity-protected image covers them and an empty or volatile `/etc` loses
//! nothing. The drop directory in `/etc` is placed for images whose `/etc` is read-only. The links in
//! `/etc/systemd/system` are what `systemctl preset` would make of the preset; they are placed because the tree's
//! systemctl is never run, and derived from the units, so that there is one place that says what is enabled.
//!
//! The texts are those of `units/`, compiled in: the program and its units cannot come from different versions.

use super::{Content, Entry, Payload};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

/// The units as they land in `/usr/lib/systemd/system`.
const UNITS: [(&str, &str); 28] = [
    ("quorate-firstboot.service", include_str!("../../../units/quorate-firstboot.service")),
    ("quorate-fallback.service", include_str!("../../../units/quorate-fallback.service")),
    ("quorate-reconcile.service", include_str!("../../../units/quorate-reconcile.service")),
    ("quorate-reconcile.timer", include_str!("../../../units/quorate-reconcile.timer")),
    ("quorate-reconcile.path", include_str!("../../../units/quorate-reconcile.path")),
    ("quorate-vrrpd.service", include_str!("../../../units/quorate-vrrpd.service")),
    ("quorate-handover.service", include_str!("../../../units/quorate-handover.service")),
    ("quorate-fleetlock.socket", include_str!("../../../units/quorate-fleetlock.socket")),
    ("quorate-fleetlock@.service", include_str!("../../../units/quorate-fleetlock@.service")),
    ("quorate-varlink.socket", include_str!("../../../units/quorate-varlink.socket")),
    ("quorate-varlink@.service", include_str!("../../../units/quorate-varlink@.service")),
    ("quorate-seal.socket", include_str!("../../../units/quorate-seal.socket")),
    ("quorate-seal@.service", include_str!("../../../units/quorate-seal@.service")),
    ("quorate-shutdown-watch.service", include_str!("../../../units/quorate-shutdown-watch.service")),
    ("quorate-data-watch.path", include_str!("../../../units/quorate-data-watch.path")),
    ("quorate-data-watch.service", include_str!("../../../units/quorate-data-watch.service")),
    ("quorate-volume.service", include_str!("../../../units/quorate-volume.service")),
    ("quorate-host.service", include_str!("../../../units/quorate-host.service")),
    ("quorate-fetch.service", include_str!("../../../units/quorate-fetch.service")),
    ("quorate-fetch.timer", include_str!("../../../units/quorate-fetch.timer")),
    ("quorate-backup.service", include_str!("../../../units/quorate-backup.service")),
    ("quorate-backup.timer", include_str!("../../../units/quorate-backup.timer")),
    ("quorate-kubernetes.service", include_str!("../../../units/quorate-kubernetes.service")),
    ("quorate-kubernetes.timer", include_str!("../../../units/quorate-kubernetes.timer")),
    ("quorate-image.service", include_str!("../../../units/quorate-image.service")),
    ("quorate-image-fetch.service", include_str!("../../../units/quorate-image-fetch.service")),
    ("quorate-etcd-memory.service", include_str!("../../../units/quorate-etcd-memory.service")),
    ("quorate-etcd.service", include_str!("../../../units/quorate-etcd.service")),
];

/// Further texts, below `/usr/lib`.
const TEXTS: [(&str, &str); 20] = [
    ("systemd/system-preset/50-quorate.preset", PRESET),
    ("tmpfiles.d/quorate.conf", include_str!("../../../units/tmpfiles.conf")),
    ("sysusers.d/quorate.conf", include_str!("../../../units/sysusers.conf")),
    ("systemd/networkd.conf.d/50-quorate.conf", include_str!("../../../units/networkd.conf")),
    ("udev/rules.d/90-quorate.rules", include_str!("../../../units/90-quorate.rules")),
    ("systemd/system/etcd.service.d/50-quorate.conf", include_str!("../../../units/etcd.service.conf")),
    ("systemd/system/quorate-seal@.service.d/10-sandbox.conf", LOCAL_SANDBOX),
    ("systemd/system/quorate-shutdown-watch.service.d/10-sandbox.conf", LOCAL_SANDBOX),
    ("systemd/system/quorate.slice", include_str!("../../../units/quorate.slice")),
    ("systemd/system/containerd.service.d/50-quorate.conf", include_str!("../../../units/containerd.service.conf")),
    ("systemd/system/kubelet.service.d/50-quorate.conf", include_str!("../../../units/kubelet.service.conf")),
    ("systemd/system/quorate-data-watch.service.d/10-sandbox.conf", LOCAL_SANDBOX),
    ("systemd/system/quorate-etcd-memory.service.d/10-sandbox.conf", LOCAL_SANDBOX),
    ("systemd/system/quorate-firstboot.service.d/10-sandbox.conf", RECONCILE_SANDBOX),
    ("systemd/system/quorate-reconcile.service.d/10-sandbox.conf", RECONCILE_SANDBOX),
    ("systemd/system/quorate-kubernetes.service.d/10-sandbox.conf", RECONCILE_SANDBOX),
    ("systemd/system/quorate-handover.service.d/10-sandbox.conf", RECONCILE_SANDBOX),
    ("systemd/system/quorate-fleetlock@.service.d/10-sandbox.conf", RECONCILE_SANDBOX),
    ("systemd/system/quorate-varlink@.service.d/10-sandbox.conf", RECONCILE_SANDBOX),
    ("systemd/system/quorate-varlink@.service.d/20-bounds.conf", include_str!("../../../units/varlink-bounds.conf")),
];

/// The directories of tmpfiles.d in order of precedence, also on a read-only `/etc`.
const DIRECTORIES: [(&str, u32); 2] = [("etc/quorate", 0o755), ("etc/quorate/drop", 0o700)];

/// Turns on, on a host that has quorate from a package, what the preset enables in an image.
const TARGET: (&str, &str) = ("quorate.target", include_str!("../../../units/quorate.target"));

/// Takes the place of the preset there: a first boot enables whatever no preset names (systemd.preset(5)).
const PACKAGED_PRESET: &str = "# 'systemctl enable quorate.target' turns quorate on.\ndisable quorate*\n";

const PACKAGED_TMPFILES: &str =
    concat!(include_str!("../../../units/tmpfiles.conf"), include_str!("../../../units/tmpfiles-packaged.conf"));

/// The place of a packaged host's own trust. No package could bring it: it is what the site decides.
const OWN_TRUST: &str = "/etc/quorate/trust";

const PRESET: &str = include_str!("../../../units/50-quorate.preset");
const RECONCILE_SANDBOX: &str = include_str!("../../../units/reconcile-sandbox.conf");
const LOCAL_SANDBOX: &str = include_str!("../../../units/local-sandbox.conf");
const NETWORKD_KEEP: &str = include_str!("../../../units/networkd-keep.conf");

const PROGRAM: &str = "/usr/bin/quorate";
const DAEMON: &str = "/usr/lib/quorate/quorate-vrrpd";

const PROGRAM_MODE: u32 = 0o755;
const TEXT_MODE: u32 = 0o644;

/// Returns the whole table. `networks` are the names of the tree's own `.network` files: each of them would otherwise
/// make systemd-networkd take the VIP off its link. NetworkManager needs no such file (docs/image.md).
pub fn table<'a>(payload: &'a Payload, networks: &[String]) -> Vec<Entry<'a>> {
    let file = |path: PathBuf, bytes: &'a [u8], mode| Entry { path, content: Content::File { bytes, mode } };
    let lib = Path::new("usr/lib");
    let mut table = vec![
        file(PROGRAM.trim_start_matches('/').into(), &payload.quorate, PROGRAM_MODE),
        file(DAEMON.trim_start_matches('/').into(), &payload.vrrpd, PROGRAM_MODE),
        file("usr/lib/quorate/trust/allowed_signers".into(), &payload.trust, TEXT_MODE),
    ];
    table.extend(
        UNITS.iter().map(|(name, text)| file(lib.join("systemd/system").join(name), text.as_bytes(), TEXT_MODE)),
    );
    table.extend(TEXTS.iter().map(|(path, text)| file(lib.join(path), text.as_bytes(), TEXT_MODE)));
    table.extend(networks.iter().map(|name| {
        let path = lib.join("systemd/network").join(format!("{name}.d/50-quorate.conf"));
        file(path, NETWORKD_KEEP.as_bytes(), TEXT_MODE)
    }));
    table.extend(
        DIRECTORIES.iter().map(|(path, mode)| Entry { path: path.into(), content: Content::Directory { mode: *mode } }),
    );
    table.extend(enabled().map(|(path, target)| Entry { path, content: Content::Link { target } }));
    table
}

/// Returns what of the table a system extension can carry: of its tree only /usr counts. tmpfiles.d makes the
/// directories in /etc where it is laid over.
pub fn in_extension(mut entry: Entry<'_>) -> Option<Entry<'_>> {
    if let Ok(unit) = entry.path.strip_prefix("etc/systemd/system") {
        entry.path = Path::new("usr/lib/systemd/system").join(unit);
    }
    entry.path.starts_with("usr").then_some(entry)
}

/// Returns what a package carries: the files in /usr, with the trust left to the host and nothing enabled but by
/// `quorate.target`.
pub fn in_package<'a>(table: impl Iterator<Item = Entry<'a>>) -> impl Iterator<Item = Entry<'a>> {
    let units = Path::new("usr/lib/systemd/system");
    let (name, text) = TARGET;
    let target = Entry { path: units.join(name), content: Content::File { bytes: text.as_bytes(), mode: TEXT_MODE } };
    let packaged = table.filter_map(move |mut entry| {
        if let Ok(link) = entry.path.strip_prefix("etc/systemd/system") {
            // What a boot of an image needs to be blessed is no matter of a package.
            let wanted = link.parent()?.extension()? == "wants";
            entry.path = units.join(format!("{name}.wants")).join(link.file_name()?);
            return wanted.then_some(entry);
        }
        if entry.path.starts_with("usr/lib/quorate/trust") {
            entry.path = "usr/lib/quorate/trust".into();
            entry.content = Content::Link { target: OWN_TRUST.into() };
        }
        if entry.path.starts_with("usr/lib/systemd/system-preset") {
            entry.content = Content::File { bytes: PACKAGED_PRESET.as_bytes(), mode: TEXT_MODE };
        }
        if entry.path.starts_with("usr/lib/tmpfiles.d") {
            entry.content = Content::File { bytes: PACKAGED_TMPFILES.as_bytes(), mode: TEXT_MODE };
        }
        entry.path.starts_with("usr").then_some(entry)
    });
    packaged.chain([target])
}

/// Returns the programs that units start and the table does not place, each with the units.
pub fn programs() -> BTreeMap<&'static str, Vec<&'static str>> {
    let mut programs: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, text) in UNITS {
        let commands = text.lines().filter(|line| line.starts_with("Exec")).filter_map(|line| line.split_once('='));
        for (_, command) in commands {
            let program =
                command.split_whitespace().next().unwrap_or_default().trim_start_matches(['-', '!', '+', ':']);
            let units = programs.entry(program).or_default();
            if !units.contains(&name) {
                units.push(name);
            }
        }
    }
    // A program without a path is one of systemd's own.
    programs.retain(|program, _| program.starts_with('/') && *program != PROGRAM && *program != DAEMON);
    programs
}

/// Returns whether a program of another architecture was built from these very units.
pub fn carried_by(program: &[u8]) -> bool {
    let mut missing: Vec<&str> = UNITS.iter().map(|unit| unit.1).collect();
    // With one of these each of them begins.
    for (at, _) in program.iter().enumerate().filter(|(_, byte)| matches!(byte, b'[' | b'#')) {
        let rest = program.get(at..).unwrap_or_default();
        missing.retain(|text| !rest.starts_with(text.as_bytes()));
    }
    missing.is_empty()
}

/// Returns the links that enable what the preset enables, as the `[Install]` sections ask for.
fn enabled() -> impl Iterator<Item = (PathBuf, PathBuf)> {
    let enabled = |name: &&(&str, &str)| PRESET.lines().any(|line| line.strip_prefix("enable ") == Some(name.0));
    UNITS.iter().filter(enabled).flat_map(|(name, text)| {
        let wanted = text.lines().filter_map(|line| line.strip_prefix("WantedBy=")).map(|target| (target, "wants"));
        let required =
            text.lines().filter_map(|line| line.strip_prefix("RequiredBy=")).map(|target| (target, "requires"));
        wanted.chain(required).map(move |(target, kind)| {
            let link = Path::new("etc/systemd/system").join(format!("{target}.{kind}")).join(name);
            (link, Path::new("/usr/lib/systemd/system").join(name))
        })
    })
}

#[cfg(test)]
mod users;

#[cfg(test)]
mod tests {
    use super::*;
    use quorate_base::paths::Paths;
    use std::collections::BTreeSet;

    fn payload() -> Payload {
        Payload { quorate: b"q".to_vec(), vrrpd: b"v".to_vec(), trust: b"t".to_vec() }
    }

    #[test]
    fn no_path_stands_twice_and_none_is_absolute() {
        let payload = payload();
        let table = table(&payload, &["10-lan.network".into()]);
        let paths: BTreeSet<_> = table.iter().map(|entry| entry.path.clone()).collect();
        assert_eq!(paths.len(), table.len());
        assert!(paths.iter().all(|path| path.is_relative()));
    }

    #[test]
    fn every_file_lands_below_usr() {
        for entry in table(&payload(), &["10-lan.network".into()]) {
            let file = matches!(entry.content, Content::File { .. });
            assert!(entry.path.starts_with(if file { "usr" } else { "etc" }), "{}", entry.path.display());
        }
    }

    #[test]
    fn the_directories_are_those_that_tmpfiles_makes_on_a_writable_etc() {
        let tmpfiles = include_str!("../../../units/tmpfiles.conf");
        for (path, mode) in DIRECTORIES {
            let wanted = ["d".to_owned(), format!("/{path}"), format!("{mode:04o}")];
            let stands =
                tmpfiles.lines().any(|line| line.split_whitespace().take(3).eq(wanted.iter().map(String::as_str)));
            assert!(stands, "{path}");
        }
    }

    #[test]
    fn a_daemon_writes_into_no_place_from_which_its_unit_takes_its_start() {
        let tmpfiles = include_str!("../../../units/tmpfiles.conf");
        let run = format!("/{}", Paths::below("").etcd_run().display());
        let lines: Vec<Vec<&str>> = tmpfiles.lines().map(|line| line.split_whitespace().collect()).collect();
        let [line] = lines.iter().filter(|words| words.get(1) == Some(&&*run)).collect::<Vec<_>>()[..] else {
            panic!("one line for {run}");
        };
        assert_eq!(line[2..], ["0750", "root", "etcd", "-"]);
    }

    #[test]
    fn what_reads_bytes_of_others_as_root_has_a_bound_of_memory() {
        for unit in [
            RECONCILE_SANDBOX,
            include_str!("../../../units/quorate-volume.service"),
            include_str!("../../../units/quorate-fetch.service"),
            include_str!("../../../units/quorate-backup.service"),
            include_str!("../../../units/quorate-image-fetch.service"),
        ] {
            assert!(unit.lines().any(|line| line.starts_with("MemoryMax=")), "{unit}");
        }
    }

    #[test]
    fn what_holds_private_keys_leaves_no_core_file() {
        for unit in [
            RECONCILE_SANDBOX,
            include_str!("../../../units/quorate-volume.service"),
            include_str!("../../../units/quorate-fetch.service"),
            include_str!("../../../units/quorate-etcd.service"),
            include_str!("../../../units/quorate-backup.service"),
        ] {
            assert!(unit.lines().any(|line| line == "LimitCORE=0"), "{unit}");
        }
    }

    /// `ProtectSystem=strict` alone leaves /run writable beside any of the lines about /proc and /sys.
    #[test]
    fn what_may_not_write_the_system_may_not_write_run_either() {
        let units = UNITS.iter().map(|(_, text)| *text).chain([RECONCILE_SANDBOX]);
        let strict: Vec<_> = units.filter(|unit| unit.lines().any(|line| line.starts_with("ProtectSystem="))).collect();
        assert_eq!(strict.len(), 10, "every unit that runs a program, those of reconcile by their drop-in");
        for unit in strict {
            assert!(unit.lines().any(|line| line == "ReadOnlyPaths=/run"), "{unit}");
        }
    }

    /// The boot is blessed, or its image left, by how this unit ends; 3, 5 and 6 are refusals.
    #[test]
    fn a_boot_is_blessed_by_what_speaks_for_the_image_and_a_refusal_is_no_success() {
        let unit = include_str!("../../../units/quorate-firstboot.service");
        let has = |line: &str| unit.lines().any(|found| found == line);
        assert!(has("ExecStart=/usr/bin/quorate reconcile --at-boot"));
        assert!(has("SuccessExitStatus=75") && has("OnFailure=quorate-fallback.service"));
        assert!(has("Before=boot-complete.target") && has("RequiredBy=boot-complete.target"));
        let regular = include_str!("../../../units/quorate-reconcile.service");
        assert!(regular.lines().any(|line| line == "ExecStart=/usr/bin/quorate reconcile"), "where a refusal shows");
    }

    #[test]
    fn trust_lands_where_the_host_reads_it() {
        let payload = payload();
        let place = Paths::below("").allowed_signers();
        assert!(table(&payload, &[]).iter().any(|entry| entry.path == place));
    }

    #[test]
    fn everything_the_preset_names_is_a_unit_and_gets_its_links() {
        let links: Vec<_> = enabled().map(|(link, _)| link.display().to_string()).collect();
        assert_eq!(
            links,
            [
                "etc/systemd/system/multi-user.target.wants/quorate-firstboot.service",
                "etc/systemd/system/boot-complete.target.requires/quorate-firstboot.service",
                "etc/systemd/system/timers.target.wants/quorate-reconcile.timer",
                "etc/systemd/system/paths.target.wants/quorate-reconcile.path",
                "etc/systemd/system/sockets.target.wants/quorate-varlink.socket",
                "etc/systemd/system/multi-user.target.wants/quorate-volume.service",
                "etc/systemd/system/multi-user.target.wants/quorate-host.service",
                "etc/systemd/system/multi-user.target.wants/quorate-fetch.service",
                "etc/systemd/system/timers.target.wants/quorate-fetch.timer",
                "etc/systemd/system/timers.target.wants/quorate-backup.timer",
                "etc/systemd/system/timers.target.wants/quorate-kubernetes.timer",
            ]
        );
        for name in PRESET.lines().filter_map(|line| line.strip_prefix("enable ")) {
            assert!(links.iter().any(|link| link.ends_with(name)), "{name} is enabled but has no [Install]");
        }
    }

    #[test]
    fn an_extension_gets_what_lies_in_usr_and_enables_there() {
        let payload = payload();
        let table: Vec<_> = table(&payload, &[]).into_iter().filter_map(in_extension).collect();
        assert!(table.iter().all(|entry| entry.path.starts_with("usr")));
        let enabled = Path::new("usr/lib/systemd/system/timers.target.wants/quorate-reconcile.timer");
        assert!(table.iter().any(|entry| entry.path == enabled));
    }

    #[test]
    fn a_package_leaves_trust_and_the_beginning_to_the_host() {
        let payload = payload();
        let table: Vec<_> = in_package(table(&payload, &[]).into_iter()).collect();
        let paths: BTreeSet<_> = table.iter().map(|entry| entry.path.clone()).collect();
        assert_eq!(paths.len(), table.len(), "a path stands twice");
        assert!(paths.iter().all(|path| path.starts_with("usr")));
        let entry = |path: &str| table.iter().find(|entry| entry.path == Path::new(path)).map(|entry| &entry.content);
        let trust = Content::Link { target: Paths::below("/").at(Path::new(OWN_TRUST)) };
        assert_eq!(entry("usr/lib/quorate/trust"), Some(&trust));
        assert!(Paths::below("").allowed_signers().starts_with("usr/lib/quorate/trust"));
        assert!(Paths::below("").trust_policy().starts_with("usr/lib/quorate/trust"));
        assert!(TARGET.1.contains(&format!("AssertPathExists={OWN_TRUST}/allowed_signers\n")));
        // Everything that the preset enables hangs on the target, and on nothing else.
        let wants = "usr/lib/systemd/system/quorate.target.wants";
        for name in PRESET.lines().filter_map(|line| line.strip_prefix("enable ")) {
            assert!(paths.contains(&Path::new(wants).join(name)), "{name}");
        }
        let links = table.iter().filter(|entry| matches!(entry.content, Content::Link { .. }));
        assert!(links.skip(1).all(|entry| entry.path.starts_with(wants)));
    }

    #[test]
    fn the_programs_that_units_start_and_somebody_else_places_are_known() {
        let programs = programs();
        assert_eq!(programs["/usr/bin/etcd"], ["quorate-etcd.service"]);
        assert_eq!(programs["/bin/sh"], ["quorate-fallback.service"]);
        assert_eq!(programs.len(), 2, "{programs:?}");
    }

    #[test]
    fn a_program_of_the_same_units_is_told_from_one_of_others() {
        let carrying = || UNITS.map(|unit| format!("bytes{}bytes", unit.1)).concat().into_bytes();
        assert!(carried_by(&carrying()));
        let mut other = carrying();
        let at = other.len() - 200;
        other[at] ^= 1;
        assert!(!carried_by(&other) && !carried_by(b"\x7fELF"));
        let this = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        assert!(carried_by(&this), "the compiler keeps each text in one piece");
    }

    #[test]
    fn each_network_file_of_the_tree_keeps_the_vip() {
        let payload = payload();
        let table = table(&payload, &["10-lan.network".into()]);
        let place = Path::new("usr/lib/systemd/network/10-lan.network.d/50-quorate.conf");
        assert!(table.iter().any(|entry| entry.path == place));
    }
}
