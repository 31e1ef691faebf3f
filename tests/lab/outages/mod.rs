//! The parts of the outage benchmark.

mod causes;
pub mod client_go;
pub mod load;
pub mod pods;
pub mod report;
