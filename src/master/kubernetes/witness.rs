//! Gets a token and Secrets from a working API server before a change, and tries them on this master's afterwards.

use super::{Local, SYSTEM, logs, programs};
use crate::api_client::Api;
use quorate_base::out::NOT_DONE;
use quorate_model::kubernetes::proof::{Answers, Fitness, judge};
use quorate_model::kubernetes::{Error, Result};
use quorate_model::manifest::Master;
use serde_json::json;
use std::cell::RefCell;
use zeroize::Zeroizing;

/// The further pause after a ready server has failed a round, which gives it ten seconds to fill its caches.
const FAILED_ROUND_PAUSE: std::time::Duration = std::time::Duration::from_millis(2500);
const SECRET: &str = "quorate-proof";
/// Stored Secrets may need older keys than a new one.
const STORED: &str = "/api/v1/secrets?limit=20";
/// The namespaces whose service account `default` gives the token. It has no role, and admission webhooks often exempt
/// only the second.
const TOKEN_NAMESPACES: [&str; 2] = ["kube-public", "kube-system"];

/// The things that worked before a change.
pub(super) struct Witness {
    /// A service account token, if the server has issued one.
    token: Option<Zeroizing<String>>,
    /// The API paths of Secrets.
    secrets: Vec<String>,
}

impl Local<'_> {
    /// Takes a witness from the first server that is ready, this master's last. Returns none if the API is down.
    pub(super) fn witness(&self) -> Result<Option<Witness>> {
        let peers = self.site.manifest.servers().filter(|master| master.name != self.site.me.name);
        let ready = peers.chain([self.site.me]).find(|master| self.serves(master).is_ok());
        ready.map(|master| self.witness_at(&master)).transpose()
    }

    fn witness_at(&self, master: &Master) -> Result<Witness> {
        let (api, own) = (Api::at(self.paths, &self.site.server(master))?, format!("{SYSTEM}/secrets/{SECRET}"));
        let data = json!({ "written": format!("by {} at {}", master.name, quorate_base::clock::now()) });
        let secret =
            json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": SECRET }, "stringData": data });
        // An admission webhook may refuse it. The stored Secrets then have to do.
        let _written = api.apply(&own, &secret);
        let mut secrets = vec![own, STORED.into()];
        secrets.retain(|path| api.check(path).is_ok());
        Ok(Witness { token: self.token(master), secrets })
    }

    /// Returns a new token. A refusal says nothing about the server, since an admission webhook can block the request.
    fn token(&self, master: &Master) -> Option<Zeroizing<String>> {
        let api = Api::at(self.paths, &self.site.server(master)).ok()?;
        TOKEN_NAMESPACES.into_iter().find_map(|namespace| {
            let path = format!("/api/v1/namespaces/{namespace}/serviceaccounts/default/token");
            Some(api.create(&path, &json!({ "spec": {} })).ok()?["status"]["token"].as_str()?.to_owned().into())
        })
    }

    /// Returns whether an existing account gets no token. A new cluster has no account yet.
    fn refuses_tokens(&self) -> bool {
        let path = "/api/v1/namespaces/default/serviceaccounts/default";
        self.own_api().and_then(|api| api.find(path)).is_ok_and(|account| !account.is_null())
            && self.token(&self.site.me).is_none()
    }

    /// Waits until this master's server is fit for clients, and calls `withdraw` if it is ready and unfit. Without a
    /// `witness`, as after a restore, it has to read the stored Secrets and accept any token that it issues.
    pub(super) fn prove(&self, witness: Option<&Witness>, withdraw: impl FnOnce() -> Result) -> Result {
        let rounds = RefCell::new(Vec::new());
        let check = || {
            if rounds.borrow().last().is_some_and(|it: &Answers| it.ready.is_ok()) {
                std::thread::sleep(FAILED_ROUND_PAUSE);
            }
            rounds.borrow_mut().push(self.try_out(witness));
            match judge(&rounds.borrow()) {
                Fitness::Fit => Ok(()),
                Fitness::NotYet(why) | Fitness::Unfit(why) => Err(Error::Failed(why)),
            }
        };
        let unfit = || if let Fitness::Unfit(why) = judge(&rounds.borrow()) { Some(Error::Failed(why)) } else { None };
        let proven = programs::wait_unless(check, unfit).map_err(|error| logs::explain(self.paths, error));
        if proven.is_ok() && rounds.borrow().last().is_some_and(|it| it.token.is_none()) && self.refuses_tokens() {
            // The workstation reads this line. An exit code would make it repeat the step.
            quorate_base::warnln!(
                "{NOT_DONE}check that the API server accepts pods' tokens; 'kubectl create token default' shows why none is issued"
            );
        }
        if let Some(cause) = unfit() {
            withdraw().map_err(|error| Error::Failed(format!("{cause}; then, while stopping it: {error}")))?;
        }
        proven
    }

    /// Waits until this master's server is fit for clients, and leaves it running either way.
    ///
    /// # Errors
    /// It is not.
    pub fn verify_serving(&self) -> Result {
        self.prove(self.witness()?.as_ref(), || Ok(()))
    }

    fn try_out(&self, witness: Option<&Witness>) -> Answers {
        let read = |path: &str| self.own_api()?.check(path);
        let ready = self.serves(&self.site.me);
        let token = witness
            .and_then(|it| it.token.clone())
            .or_else(|| ready.as_ref().ok().and_then(|()| self.token(&self.site.me)));
        let secrets = witness.map_or_else(|| read(STORED), |it| it.secrets.iter().try_for_each(|path| read(path)));
        Answers { ready, token: token.map(|token| self.log_in(&token)), secrets }
    }

    fn log_in(&self, token: &str) -> Result {
        Api::with_token(self.paths, &self.site.server(&self.site.me), token)?.check("/api")
    }
}
