//! Programs of this machine on a master's disk, with the libraries that they are linked with.

use super::master::Master;
use super::must;
use anyhow::Context as _;
use std::fs;
use std::path::Path;
use std::process::Command;

/// Their directory on a master, which outlives its boots.
pub const PLACE: &str = "/var/carried";

/// Copies `program` and its libraries to `master`.
pub fn carry(master: &Master, program: &str) -> anyhow::Result<()> {
    let place = master.var().join("carried");
    fs::create_dir_all(&place)?;
    let linked = must(Command::new("ldd").arg(program)).with_context(|| format!("install '{program}' first"))?;
    let linked = String::from_utf8_lossy(&linked.stdout);
    for file in linked.split_whitespace().filter(|word| word.starts_with('/')).chain([program]) {
        let name = Path::new(file).file_name().context("a file has a name")?;
        fs::copy(file, place.join(name)).with_context(|| format!("cannot copy '{file}'"))?;
    }
    Ok(())
}

/// Returns the command that runs a carried program.
pub fn command(program: &str) -> String {
    format!("{PLACE}/ld-linux-x86-64.so.2 --library-path {PLACE} {PLACE}/{program}")
}
