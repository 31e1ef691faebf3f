//! Finds and reads the operator's kubeconfig files.

use super::masters::read;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::{durable, sanitize, sayln};
use quorate_model::kubernetes::kubeconfig;
use std::path::{Path, PathBuf};
use std::{env, fs};

/// A kubeconfig that may not exist yet.
#[expect(missing_debug_implementations, reason = "it holds private keys")]
pub struct Existing {
    pub path: PathBuf,
    pub shown: String,
    pub text: String,
}

impl Existing {
    pub fn read(file: PathBuf) -> Result<Self> {
        let (shown, path) = (sanitize::path(&file), resolved(&file));
        let bytes = if path.try_exists().unwrap_or(true) { read(&path)? } else { Vec::new() };
        let text = quorate_base::text::exact(&bytes)
            .map(String::from)
            .with_context(|| format!("save '{shown}' as UTF-8"))
            .context(Exit::Usage)?;
        Ok(Self { path, shown, text })
    }
}

/// Follows a symbolic link, so that it stays one.
pub fn resolved(file: &Path) -> PathBuf {
    fs::canonicalize(file).unwrap_or_else(|_| file.to_owned())
}

/// Returns whether `output` is standard output, a pipe or a device. Nothing is read from those.
pub fn is_stream(output: &Path) -> bool {
    output == "-" || fs::metadata(output).is_ok_and(|found| !found.is_file() && !found.is_dir())
}

/// Returns the files that kubectl reads together with `output`.
pub fn listed(output: Option<&Path>) -> Result<Vec<PathBuf>> {
    let variable = env::var_os("KUBECONFIG").unwrap_or_default();
    let all: Vec<_> =
        env::split_paths(&variable).filter(|path| !path.as_os_str().is_empty() && !is_stream(path)).collect();
    match output {
        Some(output) if all.iter().all(|file| resolved(file) != resolved(output)) => Ok(vec![output.to_owned()]),
        None if all.is_empty() => {
            let home =
                env::home_dir().context("there is no home directory; add '--output FILE'").context(Exit::Usage)?;
            Ok(vec![home.join(".kube").join("config")])
        }
        _ => Ok(all),
    }
}

/// Gives the cluster with this `name` and `ca` a `new` name, so that another cluster can have the old one.
pub fn rename(name: &str, ca: &str, new: &str) -> Result<()> {
    for file in listed(None)? {
        let Existing { path, shown, text } = Existing::read(file)?;
        if let Some(renamed) = kubeconfig::renamed(&text, name, ca, new) {
            durable::replace(&path, renamed.as_bytes(), 0o600, None)?;
            sayln!("the context '{name}' in '{shown}' is now '{new}'");
        }
    }
    Ok(())
}
