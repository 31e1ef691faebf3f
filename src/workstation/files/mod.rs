//! The files in the operator's folder: reading them, editing the manifest, and reporting what is wrong with it.
//!
//! It may use the folder `remote`.

pub mod decrypted;
pub mod draft;
pub mod effects;
pub mod git;
pub mod gitignore;
pub mod input;
pub mod packages;
