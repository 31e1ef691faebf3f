//! Fixtures for tests, also those of other packages.

#![allow(clippy::unwrap_used)]

use crate::reboot_lock::{BootId, Purpose, RebootLock};
use jiff::Timestamp;
use quorate_base::ident::NodeName;

pub fn name(number: usize) -> NodeName {
    format!("m{number}").parse().unwrap()
}

pub fn boot(number: u64) -> BootId {
    BootId::read(&format!("{number:032x}")).unwrap()
}

pub fn at(second: i64) -> Timestamp {
    Timestamp::from_second(1_800_000_000 + second).unwrap()
}

pub fn turn(holder: usize, boot_number: u64) -> RebootLock {
    let reason = "new kernel".to_owned();
    RebootLock {
        holder: name(holder),
        boot: boot(boot_number),
        purpose: Purpose::Reboot,
        owner: None,
        reason,
        since: at(0),
        image: None,
        had_fault: false,
    }
}
