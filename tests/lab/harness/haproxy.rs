//! HAProxy on a master, in front of all API servers.

use super::master::Master;
use super::{carried, checkout};
use anyhow::Context as _;

pub const UNIT: &str = "haproxy.service";
pub const PORT: u16 = 8443;
pub const PROGRAM: &str = "/usr/sbin/haproxy";

/// Returns the settings in the manual, whose addresses are the lab's.
pub fn of_manual() -> anyhow::Result<String> {
    block("haproxy")
}

/// Returns the manual's health probe of HAProxy, as a line of the manifest.
pub fn probe() -> anyhow::Result<String> {
    Ok(block("yaml")?.lines().find(|line| line.contains("http:")).context("the manual has no such probe")?.into())
}

fn block(language: &str) -> anyhow::Result<String> {
    let page = std::fs::read_to_string(checkout().join("docs/haproxy.md"))?;
    let block = page.split("```").find_map(|block| block.strip_prefix(language));
    Ok(block.with_context(|| format!("the manual has no block of {language}"))?.trim_end().to_owned() + "\n")
}

/// Starts it on `master`.
pub fn start(master: &Master, config: &str) -> anyhow::Result<()> {
    master.put_file("/run/haproxy.cfg", config.as_bytes())?;
    let command = format!("{} -db -f /run/haproxy.cfg", carried::command("haproxy"));
    let mut words = vec!["--collect", "--unit", UNIT];
    words.extend(command.split(' '));
    master.must("systemd-run", &words).map(drop)
}
