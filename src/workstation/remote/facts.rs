//! The facts of a host that may lack quorate, as `probe.sh` prints them.

use base64ct::{Base64, Encoding as _};
use quorate_base::ident::Mac;
use quorate_base::sanitize;
use quorate_model::kubernetes::version::Version;
use quorate_model::manifest::identity::{self, Fact, HostFacts};
use quorate_model::manifest::scalar::Cidr;
use quorate_model::reboot_lock::Maintenance;
use quorate_model::yaml::read::Scalar as _;
use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

/// The files in a trust folder, by name.
pub type TrustFiles = BTreeMap<String, Vec<u8>>;

/// The format of a host's packages.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Format {
    Deb,
    Rpm,
}

/// One of our packages on a host.
#[derive(Debug, Clone)]
pub struct Installed {
    pub version: String,
    /// False after an interrupted installation.
    pub is_complete: bool,
}

/// An address of a host.
#[derive(Debug, Clone)]
pub struct Address {
    pub subnet: Cidr,
    pub link: String,
    /// The address of that link.
    pub mac: Option<Mac>,
    /// The link is a network card, and no bond, bridge or VLAN.
    pub is_physical: bool,
    /// It comes from DHCP or a router advertisement.
    pub is_dynamic: bool,
}

/// The state of one host.
#[derive(Debug, Clone, Default)]
pub struct Facts {
    pub identity: HostFacts,
    /// As `uname -m` prints it.
    pub machine: String,
    /// None without systemd, or without apt and dnf.
    pub format: Option<Format>,
    /// The seconds by which its clock is at least ahead of the workstation's; negative if it is behind.
    pub clock_offset_s: i64,
    pub addresses: Vec<Address>,
    pub listens: BTreeSet<u16>,
    pub forwards_ipv6: bool,
    pub has_swap: bool,
    /// The name of its active firewall.
    pub firewall: Option<String>,
    pub packages: BTreeMap<String, Installed>,
    /// The paths of quorate, Kubernetes' programs and container runtimes, by name.
    pub programs: BTreeMap<String, String>,
    pub trust: TrustFiles,
    /// The places that hold data of etcd or keys of Kubernetes.
    pub data: Vec<String>,
    /// The first of them whose database a process has open.
    pub in_use: Option<String>,
    /// It has a manifest in force, of any cluster.
    pub has_manifest: bool,
    /// The reason of its maintenance, if it is in one.
    pub maintenance: Option<String>,
    /// The versions of its static pods; none for an image without one.
    pub control_plane: Vec<Option<Version>>,
    /// An upgrade of its control plane has begun and not ended.
    pub has_unfinished_upgrade: bool,
    /// The version of its running etcd, or else of the installed one.
    pub etcd: Option<String>,
    /// The units that still run a program which a package has replaced.
    pub stale: BTreeSet<String>,
}

impl Facts {
    /// Reads the probe's `output`, which was made between these two seconds of the workstation's clock.
    pub fn read(output: &str, [began, ended]: [i64; 2]) -> Self {
        let lines: Vec<_> = output.lines().map(|line| line.split_once(' ').unwrap_or((line, ""))).collect();
        let all = |key: &'static str| lines.iter().filter(move |line| line.0 == key).map(|line| line.1.trim());
        let words = |key| all(key).map(|text| text.split_whitespace().collect::<Vec<_>>());
        let first = |key| all(key).next();
        let fact = |key| first(key).map_or(Fact::Absent, |text| Fact::Known(text.to_owned()));
        let clock = first("clock").and_then(|text| text.parse().ok()).unwrap_or_default();
        let mac = |link: &[&str], key| after(link, key)?.parse::<Mac>().ok();
        // The words of the line of `ip link` for `name`, which that writes as `eth0:` or `eth0@if5:`.
        let link =
            |name: &str| words("link").find(|it| it.get(1).and_then(|it| it.split([':', '@']).next()) == Some(name));
        let address = |words: Vec<&str>| {
            let name = *words.get(1)?;
            Some(Address {
                subnet: Cidr::from_text(words.get(3)?).ok()?,
                link: sanitize::line(name),
                mac: mac(&link(name).unwrap_or_default(), "link/ether"),
                is_physical: all("physical").any(|it| it == name),
                is_dynamic: words.contains(&"dynamic"),
            })
        };
        let package = |words: Vec<&str>| match words[..] {
            [name, state, version] if state != "not-installed" && state != "config-files" => Some((
                name.to_owned(),
                Installed { version: sanitize::line(version), is_complete: state == "installed" },
            )),
            _ => None,
        };
        let pair =
            |text: &str| text.split_once(' ').map_or((text.into(), String::new()), |it| (it.0.into(), it.1.into()));
        let reason = |note| serde_json::from_str(note).map_or_else(|_| String::new(), |it: Maintenance| it.reason);
        Self {
            identity: HostFacts {
                machine_id: first("machine-id").and_then(|id| id.parse().ok()).map_or(Fact::Absent, Fact::Known),
                macs: Fact::Known(
                    words("link").flat_map(|it| [mac(&it, "link/ether"), mac(&it, "permaddr")]).flatten().collect(),
                ),
                hostname: identity::hostname(fact("hostname"), || fact("kernel-hostname")),
                serial: fact("serial"),
                uuid: fact("uuid"),
            },
            machine: sanitize::line(first("machine").unwrap_or_default()),
            format: first("systemd").and(first("format")).map(|it| if it == "deb" { Format::Deb } else { Format::Rpm }),
            clock_offset_s: clock - i64::clamp(clock, began, ended.max(began)),
            addresses: words("address").filter_map(address).collect(),
            listens: words("listens").filter_map(|it| it.get(3)?.rsplit(':').next()?.parse().ok()).collect(),
            forwards_ipv6: first("forwards-ipv6") == Some("1"),
            has_swap: first("swap").is_some(),
            firewall: first("firewall").map(sanitize::line),
            packages: words("package").filter_map(package).collect(),
            programs: all("program").map(|text| pair(&sanitize::line(text))).collect(),
            trust: all("trust")
                .map(pair)
                .map(|(name, text)| (name, Base64::decode_vec(&text).unwrap_or_default()))
                .collect(),
            data: all("data").map(sanitize::line).collect(),
            in_use: all("in-use").map(sanitize::line).next(),
            has_manifest: first("manifest").is_some(),
            maintenance: first("maintenance").map(reason),
            control_plane: all("control-plane")
                .map(|image| Version::within(image.trim_end_matches(['"', '\''])))
                .collect(),
            has_unfinished_upgrade: first("unfinished-upgrade").is_some(),
            etcd: first("etcd").map(sanitize::line),
            stale: all("stale").map(sanitize::line).collect(),
        }
    }

    /// Returns the entry of its address `own`.
    pub fn address(&self, own: IpAddr) -> Option<&Address> {
        self.addresses.iter().find(|it| it.subnet.address == own)
    }

    /// Returns whether it got quorate in another way than by our packages, as with the image.
    pub fn is_unmanaged(&self) -> bool {
        self.programs.contains_key("quorate") && !self.packages.contains_key("quorate")
    }
}

fn after<'a>(words: &[&'a str], key: &str) -> Option<&'a str> {
    words.iter().copied().skip_while(|word| *word != key).nth(1)
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    /// Returns host `number` of the example manifest as Debian installs it, with further lines of the probe first.
    pub fn stock(number: u8, further: &str) -> Facts {
        let output = format!(
            "{further}
clock 1000
machine x86_64
kernel-hostname node{number}
hostname node{number}.example.org
machine-id 0b7e5ac0ffee40d1a1b2c3d4e5f6070{number}
link 1: lo: <LOOPBACK,UP> mtu 65536\\    link/loopback 00:00:00:00:00:00 brd 00:00:00:00:00:00
link 2: eno1@if7: <BROADCAST,UP> mtu 1500\\    link/ether 52:54:00:00:00:0{number} brd ff:ff:ff:ff:ff:ff
address 2: eno1    inet 10.20.0.1{number}/24 brd 10.20.0.255 scope global eno1\\       valid_lft forever
listens LISTEN 0      128    [::]:22 [::]:*
systemd
format deb"
        );
        Facts::read(&output, [999, 1001])
    }

    #[test]
    fn the_probes_lines_become_facts() {
        let facts =
            stock(1, "physical eno1\npackage quorate unpacked 0.6.0\npackage quorate-etcd not-installed \nclock 1061");
        let own = facts.address([10, 20, 0, 11].into()).unwrap();
        assert_eq!((own.mac, own.is_physical, own.is_dynamic), ("52:54:00:00:00:01".parse().ok(), true, false));
        assert_eq!((facts.clock_offset_s, facts.listens), (60, [22].into()));
        assert_eq!(
            facts.packages.iter().map(|it| (it.0.as_str(), it.1.is_complete)).collect::<Vec<_>>(),
            [("quorate", false)]
        );
        assert_eq!((stock(1, "").clock_offset_s, stock(1, "clock 900").clock_offset_s), (0, -99));
    }

    #[test]
    fn an_unreadable_note_or_image_is_not_taken_for_none() {
        let facts =
            stock(1, "maintenance {\ncontrol-plane image: mirror/kube-apiserver@sha256:00\ntrust allowed_signers");
        assert_eq!((facts.maintenance, facts.control_plane), (Some(String::new()), vec![None]));
        assert!(facts.trust.contains_key("allowed_signers"));
    }
}
