//! Derives the layer of each file from its path and name.
//!
//! `a::b` matches one file, `a::*` a file and all below it, and `*::plan` every file or folder of that name. The most
//! specific pattern wins. A file that no pattern matches is a decision if a decision imports it, and a driver otherwise.

use super::house::{House, Target};
use super::judge::Floor;
use std::collections::BTreeMap;

/// Returns how specifically `pattern` matches `module`, if it does.
pub fn fit(pattern: &str, module: &str) -> Option<usize> {
    let module = format!("{module}::");
    if let Some(name) = pattern.strip_prefix('*') {
        // A command may have any name.
        return module.find(&format!("{name}::")).filter(|_| !module.starts_with("cli::")).map(|at| at + name.len());
    }
    match pattern.strip_suffix('*') {
        Some(folder) => module.starts_with(folder).then_some(folder.len()),
        None => (module == format!("{pattern}::")).then_some(usize::MAX),
    }
}

/// Returns whether `target` is an error type, which any layer may carry as the source of its own.
pub fn is_error(target: &Target) -> bool {
    target.path.split("::").any(|word| word.ends_with("Error"))
}

/// Returns the layer of every file.
pub fn derive(house: &House, table: &[(Floor, &str)]) -> BTreeMap<String, Floor> {
    let patterns = || table.iter().flat_map(|(layer, text)| text.split(' ').map(|pattern| (pattern, *layer)));
    let named = |module: &str| patterns().filter_map(|(pattern, layer)| Some((fit(pattern, module)?, layer))).max();
    let mut layers: BTreeMap<_, _> = house.files.keys().filter_map(|it| Some((it.clone(), named(it)?.1))).collect();
    let mut pure: Vec<_> = layers.keys().filter(|module| layers[*module] == Floor::Decisions).cloned().collect();
    while let Some(module) = pure.pop() {
        let targets = house.files[&module].source.paths.iter().flat_map(|path| house.meanings(&module, path));
        for imported in targets.filter(|target| !is_error(target)).filter_map(|target| target.module) {
            layers.entry(imported.clone()).or_insert_with(|| {
                pure.push(imported);
                Floor::Decisions
            });
        }
    }
    house.files.keys().map(|it| (it.clone(), layers.get(it).copied().unwrap_or(Floor::Drivers))).collect()
}
