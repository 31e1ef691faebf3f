//! `spec.migration`: the software from which `quorate migrate` takes the cluster over.

use super::document;
use crate::yaml::read::Scalar;
use quorate_base::ident::Password;
use serde::{Deserialize, Serialize};
use std::fmt;
use std::path::PathBuf;

/// The heading under which a master reports that it waits for `quorate migrate`.
pub const UNFINISHED: &str = "the migration is not finished";

/// The software that runs the cluster so far.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Migration {
    /// `etcd`.
    pub etcd: Service,
    /// `vip`.
    pub vip: Option<Service>,
    /// `sharedVip`.
    pub shared_vip: bool,
    /// `apiServer`.
    pub api_server: Option<Service>,
    /// `kubeadm`.
    pub kubeadm: bool,
}

impl Migration {
    pub(super) fn of(written: document::migration::Migration) -> Option<Self> {
        Some(Self {
            etcd: written.etcd?.value,
            vip: written.vip.map(|written| written.value),
            shared_vip: written.shared_vip.is_some_and(|written| written.value),
            api_server: written.api_server.map(|written| written.value),
            kubeadm: written.kubeadm.is_some_and(|written| written.value),
        })
    }
}

/// The way in which a program is started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum Service {
    /// By systemd.
    Unit(String),
    /// By kubelet, from this file.
    Pod(PathBuf),
}

impl Scalar for Service {
    const WHAT: &'static str = "a systemd service or a static pod";
    const EXAMPLE: &'static str = "keepalived.service";

    fn from_text(text: &str) -> Result<Self, String> {
        let is_name = |name: &str| {
            name.starts_with(|first: char| first.is_ascii_alphanumeric())
                && name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_.@".contains(letter))
        };
        match text.strip_prefix('/') {
            Some(path) if path.split('/').all(is_name) => Ok(Self::Pod(text.into())),
            None if is_name(text) && text.ends_with(".service") && !text.starts_with("quorate-") => {
                Ok(Self::Unit(text.into()))
            }
            _ => Err("it is a name that ends in '.service', or an absolute path".into()),
        }
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Unit(name) => f.write_str(name),
            Self::Pod(path) => path.display().fmt(f),
        }
    }
}

/// Accepts any text, because an error would quote it.
impl Scalar for Password {
    const WHAT: &'static str = "a password";
    const EXAMPLE: &'static str = "k8s-vip";

    fn from_text(text: &str) -> Result<Self, String> {
        Ok(Self(text.to_owned()))
    }
}
