//! Finds import cycles between the top modules of each package, and imports that a folder's header does not allow. Cargo
//! checks the imports between packages. Test code may import anything.

#![allow(clippy::unwrap_used)]

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;

/// The text of each file, by its module path, such as `recovery/plan`.
type Sources = BTreeMap<String, String>;

fn read(package: &Path, folder: &Path, sources: &mut Sources) {
    for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
        let name = path.strip_prefix(package).unwrap().to_str().unwrap();
        if ["lib.rs", "simulation"].contains(&name) || path.file_stem().unwrap() == "tests" {
            continue;
        }
        if path.is_dir() {
            read(package, &path, sources);
        } else if let Some(module) = name.strip_suffix(".rs") {
            sources.insert(module.trim_end_matches("/mod").into(), fs::read_to_string(&path).unwrap());
        }
    }
}

/// Returns the absolute form of each `crate::` and `super::` path in a file, and of each of their prefixes.
fn paths(module: &str, text: &str) -> BTreeSet<String> {
    let lines = text.lines().take_while(|line| !line.ends_with("mod tests {"));
    let code = lines.filter(|line| !line.trim_start().starts_with("//")).collect::<Vec<_>>().join(" ");
    let mut found = BTreeSet::new();
    for (start, _) in code.match_indices("crate::").chain(code.match_indices("super::")) {
        if code[..start].ends_with("::") {
            continue;
        }
        let (mut path, mut groups) = (module.split('/').collect::<Vec<_>>(), Vec::new());
        let is_sign = |letter: char| !letter.is_alphanumeric() && letter != '_';
        for token in code[start..].split_inclusive(is_sign) {
            match token.trim_end_matches(is_sign) {
                "" | "self" => {}
                "crate" => path.clear(),
                "super" => drop(path.pop()),
                name => path.push(name),
            }
            found.insert(path.join("/"));
            match token.chars().last() {
                Some(':') => continue,
                Some('{') => groups.push(path.clone()),
                Some('}') => drop(groups.pop()),
                Some(',') => path = groups.last().cloned().unwrap_or_default(),
                _ => {}
            }
            if groups.is_empty() {
                break;
            }
        }
    }
    found
}

/// Returns the imports between the top modules that lie on or between cycles.
fn cycles(sources: &Sources) -> Vec<String> {
    let child = |path: &str| Some(path.split('/').next()?.to_owned());
    let mut edges = BTreeMap::new();
    for (module, text) in sources {
        let pairs = paths(module, text).into_iter().filter_map(|path| child(module).zip(child(&path)));
        edges.extend(pairs.filter(|(from, to)| from != to).map(|pair| (pair, module)));
    }
    for _ in 0..edges.len() {
        let (importers, imported): (BTreeSet<_>, BTreeSet<_>) = edges.keys().cloned().unzip();
        edges.retain(|(from, to), _| imported.contains(from) && importers.contains(to));
    }
    edges.iter().map(|((_, to), module)| format!("{module} imports {to}")).collect()
}

fn packages() -> [(&'static str, Sources); 5] {
    ["etcd", "master", "model", "system", "workstation"].map(|package| {
        let (folder, mut sources) = (Path::new("src").join(package), Sources::new());
        read(&folder, &folder, &mut sources);
        assert!(sources.len() > 1, "{package} has no modules");
        (package, sources)
    })
}

#[test]
fn imports_form_no_cycle() {
    for (package, mut sources) in packages() {
        // It wraps the errors of the modules that use it.
        sources.retain(|module, _| (package, module.as_str()) != ("etcd", "error"));
        assert_eq!(cycles(&sources), [""; 0], "{package}");
    }
}

#[test]
fn a_top_folder_imports_only_the_folders_that_its_header_names() {
    for (package, sources) in packages() {
        let folders: BTreeSet<_> = sources.keys().filter_map(|module| Some(module.split_once('/')?.0)).collect();
        for (module, text) in &sources {
            let Some(own) = module.split('/').next().filter(|top| folders.contains(top)) else { continue };
            let allowed = sources[own].split("//! It may use ").nth(1).and_then(|rest| rest.split('.').next());
            let allowed = allowed.unwrap_or_else(|| panic!("the header of {package}/{own} lacks 'It may use'"));
            for used in paths(module, text).iter().filter(|it| *it != own && folders.contains(it.as_str())) {
                assert!(allowed.contains(&format!("`{used}`")), "{package}/{module} imports {used}");
            }
        }
    }
}

#[test]
fn a_cycle_is_found_however_the_import_is_written() {
    for (import, count) in [
        ("use crate::a::A;", 3),
        ("use crate::{d::{D, E},\n a as other};", 3),
        ("fn f() { super::super::a::f() }", 3),
        ("use super::a;", 0),
        ("/// See [`crate::a`].\nmod tests {\nuse crate::a;", 0),
    ] {
        let files = [("a", "use crate::b;"), ("b", "use super::c;"), ("c/inner", import), ("e", "use crate::a;")];
        let sources = files.map(|(module, text)| (module.to_owned(), text.to_owned())).into();
        assert_eq!(cycles(&sources).len(), count, "{import}");
    }
}
