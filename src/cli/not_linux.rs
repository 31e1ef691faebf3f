//! Stands for `linux/` on other systems: it has no verbs, and refuses the options that need Linux.

use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;

#[derive(Debug, clap::Subcommand)]
pub enum Verb {}

impl Verb {
    pub(super) fn run<T>(&self) -> T {
        match *self {}
    }
}

pub mod kubernetes {
    pub use super::Verb;
}

pub mod backup {
    use crate::cli::cluster::LoginArgs;
    use std::path::{Path, PathBuf};

    pub fn unpack(_source: &Path, _identity: &Path, _manifest: &Path, _login: &LoginArgs) -> anyhow::Result<PathBuf> {
        super::refuse("decrypting a backup needs Linux")
    }
}

pub mod import {
    pub fn this_master(_vip: Option<std::net::IpAddr>) -> anyhow::Result<quorate_model::import::Draft> {
        super::refuse("run this on a master, or use 'quorate import keepalived FILE'")
    }
}

fn refuse<T>(why: &'static str) -> Result<T> {
    Err(anyhow!(why)).context(Exit::Usage)
}
