//! Delivers a trust file, which the masters verify themselves.

use crate::exit;
use crate::files::input;
use crate::remote::cluster::Cluster;
use crate::remote::ssh::Connection;
use crate::signed::{covers, signature_of};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::{sanitize, sayln};
use quorate_model::trust::rotation;
use std::path::Path;
use std::time::Duration;

const DROPPED: &str = "trust.yaml";

/// A valid trust file with its signatures.
#[derive(Debug, Clone)]
pub struct TrustFile {
    version: u64,
    text: String,
    signature: String,
}

impl TrustFile {
    pub fn read(path: &Path) -> Result<Self> {
        let (bytes, file) = (input::read(path)?, sanitize::path(path));
        let version =
            rotation::parse(&file, &bytes).with_context(|| format!("'{file}'")).context(Exit::Invalid)?.version;
        let (text, signature) = (String::from_utf8(bytes)?, signature_of(path)?);
        if !covers(&signature, &text) {
            let unsigned =
                anyhow!("'{file}' is not signed as it is now; run 'quorate sign {file} --trust-file --key KEY'");
            return Err(unsigned).context(Exit::NotTrusted);
        }
        Ok(Self { version, text, signature })
    }

    /// Returns the masters that answer and have not accepted it.
    pub(super) fn lacking<'a>(&self, cluster: &'a Cluster) -> Result<Vec<&'a Connection>> {
        let mut lacking = Vec::new();
        for host in cluster.hosts.iter().filter(|host| host.answer.is_ok()) {
            if !self.is_on(&host.connection)? {
                lacking.push(&host.connection);
            }
        }
        Ok(lacking)
    }

    /// Delivers it to one master after the other, so that a bad file stops at the first.
    pub(super) fn deliver(
        &self,
        cluster: &Cluster,
        wait: Duration,
        mut accepted: impl FnMut() -> Result<()>,
    ) -> Result<()> {
        for master in self.lacking(cluster)? {
            let (name, version) = (&master.name, self.version);
            let delivered = master.drop_signed(DROPPED, &self.text, &self.signature)?;
            exit::retry(wait, || {
                // A run that began before the delivery may have seen half of it.
                let _or_by_its_timer = master.reconcile();
                let status = master.status()?.summary;
                if self.is_on(master)? {
                    return Ok(());
                }
                let Some(why) = status.refusal(DROPPED, delivered) else {
                    return Err(anyhow!("{name} has not read the trust file yet")).context(Exit::Waiting);
                };
                master.withdraw(DROPPED)?;
                Err(anyhow!("{name} refuses the trust file: {why}")).context(Exit::NotTrusted)
            })?;
            sayln!("{name}  accepted version {version} of the trust file");
            accepted()?;
        }
        Ok(())
    }

    fn is_on(&self, master: &Connection) -> Result<bool> {
        Ok(master.trust_file(self.version)?.is_some_and(|stored| stored == self.text))
    }
}
