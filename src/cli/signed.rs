//! Reads the files that `seed` and `apply` deliver, and refuses those that no master would accept.

use super::{Exit, cluster, report};
use crate::foreign;
use crate::manifest::{Manifest, Master, signature_file};
use crate::pki::bundle::{Bundle, Expected};
use crate::pki::ca_directory::CaDirectory;
use crate::trust::envelope::Envelope;
use anyhow::{Context, Result, anyhow};
use std::path::Path;

/// A valid manifest with a signature over its bytes.
#[derive(Debug)]
pub(super) struct Signed {
    pub(super) manifest: Manifest,
    pub(super) text: String,
    pub(super) signature: String,
}

impl Signed {
    /// Reads `file` and the signature beside it. Only a master knows whether the signer is trusted.
    pub(super) fn read(file: &Path) -> Result<Self> {
        let (text, manifest) = cluster::manifest(file)?;
        let beside = signature_file(file);
        let signature = if beside.exists() { report::read(&beside)? } else { Vec::new() };
        let signature = String::from_utf8_lossy(&signature).into_owned();
        if !Envelope::read_all(&signature).is_ok_and(|all| all.iter().any(|one| one.covers(text.as_bytes()))) {
            let file = foreign::path(file);
            let unsigned = anyhow!("'{file}' is not signed as it is now; run 'quorate sign {file} --key KEY'");
            return Err(unsigned).context(Exit::NotTrusted);
        }
        Ok(Self { manifest, text, signature })
    }

    /// Returns the node bundle of `master`, if the CA directory has one.
    pub(super) fn bundle(&self, directory: &Path, master: &Master) -> Result<Option<String>> {
        let path = CaDirectory::at(directory).bundle(&master.name);
        if !path.try_exists().with_context(|| format!("cannot open '{}'", foreign::path(&path)))? {
            return Ok(None);
        }
        let bytes = report::read(&path)?;
        let (ca, revoked) = (self.manifest.ca, &self.manifest.settings.revoked);
        let expected = Expected { name: master.name.as_str(), address: master.address, ca, revoked };
        #[expect(clippy::disallowed_methods, reason = "a face: the bundle has to be valid now")]
        let now = jiff::Timestamp::now();
        // The file of an enrolled master holds no key, and is no bundle in this sense.
        if let Some(fault) =
            Bundle::read(&bytes).ok().and_then(|bundle| bundle.faults(&expected, now).into_iter().next())
        {
            let unfit =
                anyhow!("'{}' does not fit {}: {fault}; run 'quorate pki issue'", foreign::path(&path), master.name);
            return Err(unfit).context(Exit::Refused);
        }
        Ok(Some(String::from_utf8(bytes)?))
    }
}
