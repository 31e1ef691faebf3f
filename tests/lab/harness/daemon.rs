//! The servers of a site, such as DNS.

use std::process::{Child, Command, Stdio};

/// A server of the site, which ends when it is dropped.
pub struct Daemon(Child);

impl Daemon {
    pub fn start(command: &mut Command) -> anyhow::Result<Self> {
        Ok(Self(command.stdin(Stdio::null()).stdout(Stdio::null()).spawn()?))
    }

    pub fn dnsmasq(options: &str) -> anyhow::Result<Self> {
        let alone =
            "--keep-in-foreground --pid-file= --conf-file=/dev/null --no-resolv --no-hosts --leasefile-ro --no-ping";
        Self::start(Command::new("dnsmasq").args(alone.split(' ')).args(options.split(' ')))
    }
}

impl Drop for Daemon {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
