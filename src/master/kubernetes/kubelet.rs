//! kubelet's files on this master, and whether it and its container runtime answer.

use super::files;
use crate::pki::handshake;
use nix::errno::Errno;
use nix::sys::socket::{AddressFamily, SockFlag, SockType, UnixAddr, connect, socket};
use quorate_base::paths::Paths;
use quorate_model::kubernetes::Result;
use serde_json::Value;
use std::net::{Ipv4Addr, SocketAddr};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};

pub(super) const PORT: u16 = quorate_model::protocol::KUBELET_PORT;
const CONTAINERD: &str = "/run/containerd/containerd.sock";

/// kubelet's settings.
pub(super) struct Kubelet {
    pub(super) config: Value,
    pub(super) flags: String,
}

pub(super) fn flags_file(paths: &Paths) -> PathBuf {
    paths.kubelet().join("kubeadm-flags.env")
}

impl Kubelet {
    pub(super) fn read(paths: &Paths) -> Result<Self> {
        let config = files::read_yaml(&paths.kubelet().join("config.yaml"))?.unwrap_or_default();
        Ok(Self { config, flags: files::read(&flags_file(paths))?.unwrap_or_default() })
    }

    /// Returns whether kubelet answers; none if that is unknown.
    pub(super) fn answers(&self) -> Option<bool> {
        let address = self.setting("--address=", "address").and_then(|it| it.parse().ok());
        let port = self.config["port"].as_u64().and_then(|port| port.try_into().ok()).unwrap_or(PORT);
        handshake::answers(SocketAddr::new(address.unwrap_or(Ipv4Addr::LOCALHOST.into()), port))
    }

    /// Returns whether the runtime listens; none if that is unknown. It does not wait for a runtime that hangs.
    pub(super) fn has_runtime(&self, paths: &Paths) -> Option<bool> {
        let endpoint = self.setting("--container-runtime-endpoint=", "containerRuntimeEndpoint").unwrap_or(CONTAINERD);
        let address = UnixAddr::new(&paths.at(Path::new(endpoint.trim_start_matches("unix://")))).ok()?;
        let flags = SockFlag::SOCK_NONBLOCK | SockFlag::SOCK_CLOEXEC;
        let client = socket(AddressFamily::Unix, SockType::Stream, flags, None).ok()?;
        match connect(client.as_raw_fd(), &address) {
            Ok(()) => Some(true),
            Err(Errno::ENOENT | Errno::ECONNREFUSED) => Some(false),
            Err(_) => None,
        }
    }

    fn setting(&self, flag: &str, key: &str) -> Option<&str> {
        let given = self.flags.rsplit([' ', '"']).find_map(|word| word.strip_prefix(flag));
        given.or(self.config[key].as_str()).filter(|value| !value.is_empty())
    }
}
