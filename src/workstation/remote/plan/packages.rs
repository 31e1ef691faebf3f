//! The packages in a folder that `make packages` wrote, and the choice among them for one host.

use crate::remote::facts::{Facts, Format};
use quorate_base::ident::Digest;
use quorate_base::version::ImageVersion;
use quorate_model::kubernetes::version::Version;

/// The content of a package.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Kind {
    Program,
    Master,
    Etcd,
    Kubernetes,
}

impl Kind {
    /// Returns the kind of the package with this name.
    pub fn of(name: &str) -> Option<Self> {
        let exact = [Self::Program, Self::Master, Self::Kubernetes].into_iter().find(|kind| kind.name() == name);
        exact.or(name.starts_with("quorate-etcd-").then_some(Self::Etcd))
    }

    fn name(self) -> &'static str {
        match self {
            Self::Program => "quorate",
            Self::Master => "quorate-master",
            Self::Etcd => "quorate-etcd",
            Self::Kubernetes => "quorate-kubernetes",
        }
    }
}

/// One package file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Package {
    pub file: String,
    pub digest: Digest,
    pub name: String,
    pub kind: Kind,
    /// As the package manager prints it.
    pub version: String,
    pub format: Format,
    /// As `uname -m` prints it.
    pub machine: &'static str,
}

impl Package {
    /// Reads one line of SHA256SUMS. None if it names another kind of file.
    pub fn listed(line: &str) -> Option<Self> {
        let (digest, file) = line.split_once(' ')?;
        let file = file.trim().trim_start_matches('*');
        file.chars().all(|it| it.is_ascii_alphanumeric() || "._+~-".contains(it)).then_some(())?;
        let (format, name, version, machine) = if let Some(stem) = file.strip_suffix(".deb") {
            let [name, version, machine] = stem.split('_').collect::<Vec<_>>()[..] else { return None };
            (Format::Deb, name, version, machine)
        } else {
            let (stem, machine) = file.strip_suffix(".rpm")?.rsplit_once('.')?;
            let name = stem.rsplitn(3, '-').nth(2)?;
            (Format::Rpm, name, &stem[name.len() + 1..], machine)
        };
        let machine = match machine {
            "amd64" | "x86_64" => "x86_64",
            "arm64" | "aarch64" => "aarch64",
            _ => return None,
        };
        let (file, digest, kind) = (file.into(), digest.parse().ok()?, Kind::of(name)?);
        Some(Self { file, digest, name: name.into(), kind, version: version.into(), format, machine })
    }

    /// Returns the version of the etcd or Kubernetes in it.
    pub fn upstream(&self) -> &str {
        self.version.split('-').next().unwrap_or_default()
    }

    /// Returns whether the host has exactly this package.
    pub fn is_on(&self, host: &Facts) -> bool {
        host.packages.get(&self.name).is_some_and(|it| it.is_complete && it.version == self.version)
    }

    /// Returns the host's version of this package, if that is a later one.
    pub fn newer_on<'a>(&self, host: &'a Facts) -> Option<&'a str> {
        let own = host.packages.get(&self.name)?.version.as_str();
        (ImageVersion::parse(own) > ImageVersion::parse(&self.version)).then_some(own)
    }
}

/// Returns the kubelet in our package on the host.
pub fn kubelet_on(host: &Facts) -> Option<Version> {
    Version::within(&host.packages.get(Kind::Kubernetes.name())?.version)
}

/// Returns the folder's package of this kind for the host.
///
/// # Errors
/// It has several, or lacks quorate itself.
pub fn choose<'a>(folder: &'a [Package], kind: Kind, host: &Facts) -> Result<Option<&'a Package>, String> {
    let fits = |it: &&Package| it.kind == kind && Some(it.format) == host.format && it.machine == host.machine;
    let (name, machine) = (kind.name(), &host.machine);
    match folder.iter().filter(fits).collect::<Vec<_>>()[..] {
        [one] => Ok(Some(one)),
        [] if matches!(kind, Kind::Etcd | Kind::Kubernetes) => Ok(None),
        [] => {
            let architecture = if machine == "aarch64" { "arm64" } else { "x86-64" };
            let format = if host.format == Some(Format::Rpm) { "rpm" } else { "deb" };
            Err(format!(
                "the folder has no {name} .{format} for {machine}; run 'make packages ARCHITECTURES={architecture}'"
            ))
        }
        [one, other, ..] => Err(format!("the folder has both {} and {}; move one of them away", one.file, other.file)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_line_names_a_package_only_if_it_is_ours_and_in_the_folder() {
        for (file, expected) in [
            ("quorate_0.7.0+1_amd64.deb", Some(("quorate", "0.7.0+1", "x86_64"))),
            ("quorate-etcd-3.6_3.6.16-0.7.0_arm64.deb", Some(("quorate-etcd-3.6", "3.6.16-0.7.0", "aarch64"))),
            ("quorate-etcd-3.6-3.6.16-0.7.0.x86_64.rpm", Some(("quorate-etcd-3.6", "3.6.16-0.7.0", "x86_64"))),
            ("quorate-0.7.0-1.aarch64.rpm", Some(("quorate", "0.7.0-1", "aarch64"))),
            ("quorate_0.7.0_x86-64.raw", None),
            ("vim_9_amd64.deb", None),
            ("../quorate_0.7.0_amd64.deb", None),
            ("quorate_$(id)_amd64.deb", None),
        ] {
            let found = Package::listed(&format!("{}  {file}", Digest::of(b"")));
            assert_eq!(
                found.as_ref().map(|it| (it.name.as_str(), it.version.as_str(), it.machine)),
                expected,
                "{file}"
            );
        }
    }
}
