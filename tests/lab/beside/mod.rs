//! quorate beside keepalived on the same masters: faults, what clients notice, and the table of it.

pub mod fault;
pub mod keepalived;
pub mod keeper;
pub mod report;
pub mod round;
