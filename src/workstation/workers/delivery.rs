//! Gives a worker the masters' trust files and manifest.

use super::{Workers, locked};
use crate::bail_as;
use crate::exit::retry;
use crate::remote::ssh::Connection;
use crate::remote::workers::AcceptedTrust;
use crate::signed::{Signed, covers};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::NodeName;
use quorate_model::kubernetes::version::Version;
use quorate_model::kubernetes::workers::{HostSettings, State, Task};
use quorate_model::manifest::worker::Worker;
use quorate_model::protocol::Delivery;
use quorate_model::trust::chain::TrustChain;
use std::sync::{Arc, Mutex};
use std::time::Duration;

/// A network's trial takes up to five minutes.
const ACCEPTED_WITHIN: Duration = Duration::from_secs(6 * 60);

/// A value that is read from a master at its first use.
type Lazy<T> = Mutex<Option<Arc<T>>>;

/// The files that all workers get.
#[derive(Debug, Default)]
pub(super) struct Cache {
    signed: Lazy<Signed>,
    trust: Lazy<Vec<AcceptedTrust>>,
    pub signers: Lazy<crate::remote::facts::TrustFiles>,
    pub kubeadm: Lazy<(Version, Vec<u8>)>,
}

impl Workers<'_> {
    /// Returns `value`, which the first master that has it fills.
    pub(super) fn cached<T>(
        &self,
        value: &Lazy<T>,
        read: impl Fn(Connection) -> Result<Option<T>>,
    ) -> Result<Option<Arc<T>>> {
        let mut value = locked(value);
        if value.is_none() {
            *value = self.on_master(|server| read(self.masters.to(server)?))?.map(Arc::new);
        }
        Ok(value.clone())
    }

    pub(super) fn signed(&self) -> Result<Arc<Signed>> {
        let signed = self.cached(&self.cache.signed, |master| {
            let Some(found) = master.in_force()?.filter(|it| it.manifest.digest == self.manifest().digest) else {
                return Ok(None);
            };
            let signature = master.signature()?;
            Ok(covers(&signature, &found.text).then_some(Signed {
                manifest: found.manifest,
                text: found.text,
                signature,
            }))
        })?;
        signed.context("the masters have another manifest by now").context(Exit::Waiting)
    }

    fn trust_files(&self) -> Result<Arc<Vec<AcceptedTrust>>> {
        Ok(self.cached(&self.cache.trust, |master| Ok(Some(master.accepted_trust()?)))?.unwrap_or_default())
    }

    /// Writes the seed that all workers share.
    pub(super) fn seed(&self) -> Result<()> {
        let mut trust = TrustChain::default();
        self.trust_files()?.iter().for_each(|file| trust.add(file.version, &file.text, &file.signature));
        crate::seed::write_for_workers(&*self.signed()?, &trust, "seeds".as_ref(), false)
    }

    /// Returns the version of the masters' newest trust file.
    pub(super) fn trust_version(&self) -> Result<u64> {
        Ok(self.trust_files()?.last().map_or(0, |file| file.version))
    }

    /// Delivers the manifest, if the host would accept it as `name`; without one, as a host that it no longer lists.
    pub(super) fn send(&self, host: &Connection, name: Option<&NodeName>) -> Result<()> {
        let signed = self.signed()?;
        let (manifest, signature) = (signed.text.clone(), signed.signature.clone());
        let delivery = Delivery { master: name.cloned(), manifest, signature, bundle: None, signers: None };
        host.check(&delivery)?;
        host.deliver(&delivery)?;
        let _or_by_its_timer = host.reconcile();
        Ok(())
    }

    /// Delivers what `worker` lacks, and waits until it has applied that.
    pub(super) fn deliver(&self, worker: &Worker, state: &State) -> Result<State> {
        let (host, name) = (self.to(worker), &worker.name);
        let until = |what: &str, is_done: &dyn Fn(&State) -> bool| {
            retry(self.masters.wait.min(ACCEPTED_WITHIN), || match self.task(worker, Task::Survey) {
                Ok(state) if is_done(&state) => Ok(state),
                Ok(_) => Err(anyhow!("{name}  has not applied {what} yet").context(Exit::Waiting)),
                // A network on trial may interrupt the login.
                Err(error) => Err(error.context(Exit::Waiting)),
            })
        };
        for file in self.trust_files()?.iter().filter(|file| file.version > state.trust) {
            let delivered = host.drop_signed("trust.yaml", &file.text, &file.signature)?;
            let _or_by_its_timer = host.reconcile();
            if let Some(why) = host.status()?.summary.refusal("trust.yaml", delivered) {
                host.withdraw("trust.yaml")?;
                bail_as!(Refused, "it refuses version {} of the trust file: {why}", file.version);
            }
            until("the trust file", &|state| state.trust >= file.version)?;
        }
        self.send(&host, Some(name))?;
        let is_current = |state: &State| state.manifest.as_ref().is_some_and(|it| it.1 == self.manifest().digest);
        until("the manifest", &|state| is_current(state) && state.settings != HostSettings::Pending)
    }
}
