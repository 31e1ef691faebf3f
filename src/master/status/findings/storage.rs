//! Storage on which etcd cannot run although it has room.

use super::{Finding, Verdict};
use crate::status::{Health, Status, Volume};
use quorate_base::code::Code;
use quorate_base::sanitize;

pub(super) fn fault(status: &Status, volume: &Volume) -> Option<Finding> {
    let path = sanitize::path(&volume.path);
    let is_healthy =
        status.masters.iter().any(|it| Some(&it.name) == status.host.as_ref() && it.health == Health::Healthy);
    let (code, what, why, remedy) = if volume.read_only {
        (
            Code::DiskReadOnly,
            format!("the file system at '{}' is read-only", volume.mount.as_ref().unwrap_or(&path)),
            "the kernel does this after a disk error; etcd and quorate cannot write here",
            "'dmesg' shows the error; run 'quorate reboot' to check the file system, and replace the disk if it recurs"
                .into(),
        )
    } else if volume.linked && !is_healthy {
        (
            Code::DataLinked,
            format!("etcd's data directory '{path}' is a symbolic link"),
            "some versions of systemd do not start a unit whose state directory is a link",
            format!(
                "replace it by a bind mount: 'data=$(realpath {path}) && rm {path} && mkdir {path} && echo \"$data {path} \
                 none bind\" >>/etc/fstab && mount {path}'"
            ),
        )
    } else {
        return None;
    };
    Some(Finding { code, verdict: Verdict::Failed, part: None, what, why: why.into(), remedy })
}
