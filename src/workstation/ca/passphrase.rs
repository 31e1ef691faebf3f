//! The passphrase of a CA's key, asked for at the terminal and nowhere else: an argument would stand in the history of
//! the shell, a variable in the environment of every child.

use crate::ca::directory::{CaDirectory, CaKind};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::sanitize;
use zeroize::Zeroizing;

/// Returns the directory with what opens its keys, where they are locked.
pub fn opened(ca_directory: CaDirectory) -> Result<CaDirectory> {
    if !ca_directory.is_locked()? {
        return Ok(ca_directory);
    }
    let key = sanitize::path(&ca_directory.key(CaKind::Cluster));
    let passphrase = ask(&format!("passphrase of {key}: "))?;
    Ok(ca_directory.with_passphrase(passphrase))
}

/// Returns a new passphrase, typed twice.
pub(super) fn chosen() -> Result<Zeroizing<String>> {
    let first = ask("passphrase for the key of the new CA: ")?;
    if first.is_empty() {
        crate::bail_as!(Usage, "an empty passphrase protects nothing; leave out '--passphrase' to have none");
    }
    if ask("the same again: ")? != first {
        return Err(anyhow!("the passphrases differ; no CA was created")).context(Exit::Usage);
    }
    Ok(first)
}

fn ask(prompt: &str) -> Result<Zeroizing<String>> {
    let typed = rpassword::prompt_password(prompt);
    typed.map(Zeroizing::new).context("cannot read a passphrase: there is no terminal").context(Exit::Usage)
}
