//! Finds the etcd and etcdutl for a rehearsal on the workstation.

use anyhow::{Context, Result};
use quorate_base::paths::Paths;
use quorate_base::sanitize;
use quorate_master::backup::scratch::Tools;
use std::env;
use std::path::{Path, PathBuf, absolute};

/// Returns the programs that the user has named, or else those of a quorate-etcd package or in `PATH`.
pub(super) fn find(etcd: Option<&Path>, etcdutl: Option<&Path>) -> Result<Tools> {
    let path = env::var_os("PATH").unwrap_or_default();
    find_in(&Paths::default().packaged_etcd(), &env::split_paths(&path).collect::<Vec<_>>(), etcd, etcdutl)
}

/// Prefers two programs from one directory: Debian 12's `/usr/bin/etcd` is 3.4, and has no etcdutl. The paths are
/// absolute, because the programs run in another directory, and etcd without `PATH`.
fn find_in(package: &Path, path: &[PathBuf], etcd: Option<&Path>, etcdutl: Option<&Path>) -> Result<Tools> {
    let search = |first: &[&Path], program: &Path| {
        let mut places = first.iter().copied().chain(path.iter().map(PathBuf::as_path));
        let found = match program.components().count() {
            1 => places.find_map(|place| Some(place.join(program)).filter(|file| file.is_file())),
            _ => Some(program.to_owned()).filter(|file| file.is_file()),
        };
        found.and_then(|file| absolute(file).ok()).with_context(|| {
            format!(
                "cannot find '{}'; install a quorate-etcd package, or name the programs of etcd 3.5 or later with --etcd \
                 and --etcdutl",
                sanitize::path(program)
            )
        })
    };
    let beside = |other: Option<&Path>, name: &str| {
        search(&other.and_then(Path::parent).into_iter().chain([package]).collect::<Vec<_>>(), Path::new(name))
    };
    let etcd = etcd.map(|named| search(&[], named)).transpose()?;
    let etcdutl = etcdutl.map_or_else(|| beside(etcd.as_deref(), "etcdutl"), |named| search(&[], named))?;
    Ok(Tools { etcd: etcd.map_or_else(|| beside(Some(&etcdutl), "etcd"), Ok)?, etcdutl })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_rehearsal_takes_both_programs_from_one_place_and_names_the_package_if_it_finds_none() {
        let root = tempfile::tempdir().unwrap();
        let [debian, own, package, none] = ["debian", "own", "package", "none"].map(|name| root.path().join(name));
        let pair = |place: &Path| Tools { etcd: place.join("etcd"), etcdutl: place.join("etcdutl") };
        for file in
            [debian.join("etcd"), pair(&own).etcd, pair(&own).etcdutl, pair(&package).etcd, pair(&package).etcdutl]
        {
            fs::create_dir_all(file.parent().unwrap()).and_then(|()| fs::write(&file, "")).unwrap();
        }
        let path = [debian, own.clone()];
        assert_eq!(find_in(&package, &path[..1], None, None).unwrap(), pair(&package));
        assert_eq!(find_in(&none, &path, None, None).unwrap(), pair(&own));
        assert_eq!(find_in(&package, &[], Some(&pair(&own).etcd), None).unwrap(), pair(&own));
        assert_eq!(find_in(&package, &path, None, Some("etcdutl".as_ref())).unwrap(), pair(&own));
        let missing = find_in(&none, &path[..1], None, None).unwrap_err().to_string();
        assert!(missing.starts_with("cannot find 'etcdutl'; install a quorate-etcd package"), "{missing}");
    }
}
