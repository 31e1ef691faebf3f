//! Storage on which etcd cannot run although it has room.

use super::{Finding, Verdict};
use crate::status::{FaultKind, Health, Status, StorageFault};
use quorate_base::code::Code;

pub(super) fn fault(status: &Status, StorageFault { kind, path }: &StorageFault) -> Option<Finding> {
    let is_healthy =
        status.masters.iter().any(|it| Some(&it.name) == status.host.as_ref() && it.health == Health::Healthy);
    let (code, what, why, remedy) = if *kind == FaultKind::ReadOnly {
        (
            Code::DiskReadOnly,
            format!("the file system at '{path}' is read-only"),
            "the kernel does this after a disk error; etcd and quorate cannot write here",
            "'dmesg' shows the error; run 'quorate reboot' to check the file system, and replace the disk if it recurs"
                .into(),
        )
    } else if *kind == FaultKind::Link && !is_healthy {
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
