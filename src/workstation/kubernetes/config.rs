//! The user's file for kubeadm, and the files that its flags name.

use super::masters::{Masters, read};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::{sanitize, warnln};
use quorate_model::kubernetes::change::Files;
use quorate_model::kubernetes::input::{Input, Remark, Weight};
use quorate_model::kubernetes::settings::Settings;
use quorate_model::kubernetes::{Step, change, generated};
use std::path::{Path, PathBuf};

/// Reads the files that `--file` names, and finds their places in the first of `settings` that names them.
pub(super) fn files(words: &[String], settings: &[&Settings]) -> Result<Files> {
    let mut files = Files::default();
    for word in words {
        let (local, path) = match word.split_once("=/") {
            Some((local, path)) => (Path::new(local), Some(PathBuf::from(format!("/{path}")))),
            None => {
                (Path::new(word), settings.iter().find_map(|it| change::named_path(it, Path::new(word).file_name()?)))
            }
        };
        let (content, shown) = (text(local)?, sanitize::path(local));
        let unnamed =
            || format!("no flag names a file called like '{shown}'; write '--file {shown}=/etc/kubernetes/…'");
        let path = path.with_context(unnamed).context(Exit::Usage)?;
        change::check_path(&path)?;
        if files.0.insert(path, content).is_some() {
            return Err(anyhow!("'{shown}' goes to the same path as another file; remove one")).context(Exit::Usage);
        }
    }
    Ok(files)
}

fn text(file: &Path) -> Result<String> {
    quorate_base::text::exact(&read(file)?)
        .map(String::from)
        .with_context(|| format!("save '{}' as UTF-8", sanitize::path(file)))
        .context(Exit::Usage)
}

/// The last program to check a file.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Checker {
    /// The installed kubeadm may not know the fields of an upgrade's.
    Quorate,
    Kubeadm,
}

/// Gives `masters` the settings of `file`, and prints every remark on it.
pub fn load(masters: &mut Masters, file: Option<&Path>, checker: Checker) -> Result<()> {
    let Some(file) = file else { return Ok(()) };
    let (shown, generated) = (sanitize::path(file), generated::settings(&masters.manifest)?);
    let mut input = Input::read(&text(file)?, &masters.manifest, &generated).with_context(|| format!("'{shown}'"))?;
    masters.settings = input.settings.clone();
    let unchecked = if checker == Checker::Kubeadm { validate(masters, &mut input) } else { Ok(()) };
    input.remarks.sort();
    for Remark { line, weight, text } in &input.remarks {
        let line = line.map(|line| format!(":{line}")).unwrap_or_default();
        warnln!("{shown}{line}: {}: {text}", if *weight == Weight::Note { "note" } else { "error" });
    }
    let exit = match input.weight() {
        Weight::Note => return unchecked,
        Weight::Invalid => Exit::Failed,
        Weight::Refused => Exit::Refused,
    };
    if let Err(error) = unchecked {
        warnln!("{shown}: {error:#}");
    }
    Err(anyhow!("'{shown}' has the errors above; nothing was changed")).context(exit)
}

/// Asks the first master's kubeadm until it finds no further unknown field, since it stops at the first bad document.
fn validate(masters: &mut Masters, input: &mut Input) -> Result<()> {
    let first = masters.manifest.servers().next().context("the manifest has no masters")?.name.clone();
    loop {
        masters.settings = input.settings.clone();
        match masters.ask(&first, Step::Validate) {
            Err(error) if input.drop_unknown(&format!("{error:#}")) => {}
            ended => return ended,
        }
    }
}
