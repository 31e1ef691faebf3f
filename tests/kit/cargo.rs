//! Runs cargo from within a test, and finds what it built.
//!
//! cargo gives a test the variables of its package. ring's build script watches some of them, so a build that inherited
//! them would compile ring and all that depends on it again, and so would the next build from a shell.

use std::path::PathBuf;
use std::process::Command;

/// Returns `target/PROFILE` of the running test, example or bench. Cargo does not promise how deep it puts them.
pub fn profile_directory() -> std::io::Result<PathBuf> {
    let this = std::env::current_exe()?;
    let found = this.ancestors().find(|folder| folder.join(".cargo-lock").exists()).map(PathBuf::from);
    found.ok_or_else(|| std::io::Error::other(format!("'{}' is not in cargo's target directory", this.display())))
}

/// Returns a command for the cargo that runs this test.
pub fn command() -> Command {
    let mut cargo = Command::new(std::env::var_os("CARGO").unwrap_or_else(|| "cargo".into()));
    forget_package(&mut cargo);
    cargo
}

/// Removes the package's variables from a command that may run cargo.
pub fn forget_package(command: &mut Command) -> &mut Command {
    for (name, _) in std::env::vars_os() {
        if name.to_str().is_some_and(|name| name.starts_with("CARGO_PKG_") || name.starts_with("CARGO_MANIFEST_")) {
            command.env_remove(name);
        }
    }
    command
}
