//! The ground that several test programs stand on. It is compiled once, and whatever no test uses any longer shows as
//! unused in no program.

#![allow(clippy::unwrap_used, reason = "a bench that cannot be built has nothing to say but where it broke")]
#![allow(clippy::disallowed_methods, reason = "a bench is made of other programs: cargo, ip, keepalived, FRR")]
#![allow(clippy::new_without_default, reason = "a new namespace is an act")]

pub mod cargo;
pub mod chance;
pub mod daemon;
pub mod deeds;
pub mod etcd;
pub mod history;
pub mod s3;
pub mod server;
pub mod wire;
