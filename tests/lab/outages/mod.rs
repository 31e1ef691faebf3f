//! The parts of the outage benchmark.

pub mod load;
pub mod report;
