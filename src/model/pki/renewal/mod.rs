//! Renewal of a master's certificates by a service of the site (`spec.pki.renewal`), by EST (RFC 7030): the decision
//! when a master asks it, and for what. Pure; the master's `est` asks.
//!
//! The service sees the certificates that it renews and that whoever asks has their keys, so no person is needed. Its
//! answer is judged like any dropped file. While it does not answer, people see the request.

pub mod answer;
pub mod request;
#[cfg(any(test, feature = "testing"))]
pub mod testing;

use super::bundle::{Bundle, Fault};
use super::certificates::Certificates;
use super::keys::{Keys, Role};
use super::{Desired, Installed, Observed};
use crate::manifest::Renewal as Service;
use jiff::{SignedDuration, Timestamp};
use serde::{Deserialize, Serialize};

/// After a service did not renew, a master waits for so long before it asks again: some ten times in a night.
const PAUSE: SignedDuration = SignedDuration::from_hours(1);
/// The least pause, whatever the service asks for: without one, a run would ask in every round.
const LEAST_PAUSE_S: u32 = 30;

/// The step that asks the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Renewal {
    /// The service.
    pub service: Service,
    /// The keys and certificates in force.
    pub bundle: Bundle,
}

/// An attempt that did not renew.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Tried {
    /// The time.
    pub at: Timestamp,
    /// The reason.
    pub why: String,
    /// The pause that the service asked for with `Retry-After`, in seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retry_after_s: Option<u32>,
}

/// One question to the service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Question {
    /// The address for such questions.
    pub url: String,
    /// The request for a certificate, PKCS #10 in DER form.
    pub request: Vec<u8>,
    /// The certificate that is shown to the service, and its key; PEM.
    pub shown: [String; 2],
}

/// Returns the step that has the service renew the certificates in force; nothing where there is no service, where it
/// was asked lately, or where they are not all there and good: then a person has to look.
pub(super) fn due(desired: &Desired, observed: &Observed) -> Option<Renewal> {
    let service = desired.renewal.clone()?;
    let Installed::Present(bundle) = &observed.installed else { return None };
    let is_whole =
        bundle.faults(&desired.expected(), observed.at).is_empty() && Keys::of(bundle).count() >= desired.keys;
    let rests = observed.enrolment.tried.as_ref().is_some_and(|tried| {
        let pause =
            tried.retry_after_s.map_or(PAUSE, |asked| SignedDuration::from_secs(asked.max(LEAST_PAUSE_S).into()));
        (tried.at..tried.at + pause).contains(&observed.at)
    });
    (is_whole && !rests).then(|| Renewal { service, bundle: bundle.clone() })
}

impl Renewal {
    /// Returns the questions to the service, in the order of [`Role`].
    ///
    /// A certificate is renewed by whoever shows it (RFC 7030 §3.3.2, `simplereenroll`). That of an API server is no
    /// client's and cannot be shown, so the master asks for it as itself (`simpleenroll`).
    ///
    /// # Errors
    /// A certificate or key cannot be read.
    pub fn questions(&self) -> Result<Vec<Question>, Fault> {
        let Self { service, bundle } = self;
        let node = (bundle.certificate(), bundle.key());
        let again = |(certificate, key): (&str, &str)| {
            let url = format!("{}/simplereenroll", service.url);
            Ok(Question { url, request: request::like(certificate, key)?, shown: [certificate.into(), key.into()] })
        };
        let mut questions = vec![again(node)?];
        if let Some((key, certificate)) = bundle.client() {
            questions.push(again((certificate, key))?);
        }
        if let (Some(served), Some(url)) = (bundle.server(), &service.serving_url) {
            questions.push(Question {
                url: format!("{url}/simpleenroll"),
                request: request::like(served.certificate, served.key)?,
                shown: [node.0.into(), node.1.into()],
            });
        }
        Ok(questions)
    }

    /// Returns the answers, DER certificates in the order of the questions, as a file that can be dropped: with the
    /// certificates that no service renews, and with the CAs that count here.
    ///
    /// # Errors
    /// They are not what was asked for.
    pub fn renewed(&self, answers: &[Vec<u8>], desired: &Desired, now: Timestamp) -> Result<String, Fault> {
        let Self { bundle, .. } = self;
        let mut all = Certificates::default();
        for der in answers {
            all.add(pem::encode(&pem::Pem::new("CERTIFICATE", der.clone())))?;
        }
        if let Some(served) = bundle.server() {
            if answers.len() < Role::MOST {
                all.add(served.certificate.to_owned())?;
            }
            all.add(served.ca.to_owned())?;
        }
        bundle.authorities().try_for_each(|ca| all.add(ca.to_owned()))?;
        let next = all.for_keys(&Keys::of(bundle))?;
        let faults = next.faults(&desired.expected(), now);
        if let Some(fault) = faults.into_iter().chain(next.client_fault()).chain(next.server_fault()).next() {
            return Err(fault);
        }
        // Else it would be asked again at once, and for ever.
        if next.validity()?.is_due(now) {
            return Err(Fault::Short(next.validity()?.not_after));
        }
        Ok(all.to_pem())
    }
}

#[cfg(test)]
mod tests;
