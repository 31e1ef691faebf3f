//! The clock of this boot.

/// Returns seconds since this boot, suspended ones included. No step of the wall clock makes a learner look stuck.
pub(crate) fn boot_s() -> u64 {
    let now = nix::time::clock_gettime(nix::time::ClockId::CLOCK_BOOTTIME);
    now.map_or(0, |now| now.tv_sec().try_into().unwrap_or(0))
}
