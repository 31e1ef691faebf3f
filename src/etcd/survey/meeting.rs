//! Meeting the other masters' etcd with a certificate: whether it accepts that one, and of which CA its own is.

use crate::Desired;
use crate::client::probe;
use crate::service::material::TlsCredentials;
use futures_util::future::join_all;
use quorate_base::ident::NodeName;
use quorate_base::sanitize;
use quorate_model::pki::bundle::Bundle;
use quorate_model::pki::{Met, bundle};
use std::collections::BTreeMap;

/// Asks all at once, each with the deadlines of [`probe`].
pub async fn meet(desired: &Desired, shown: &Bundle) -> BTreeMap<NodeName, Met> {
    let bytes = |text: &str| text.as_bytes().to_vec();
    let authorities: String = shown.authorities().collect();
    let tls = TlsCredentials::new(bytes(shown.key()), bytes(shown.certificate()), authorities.into_bytes()).client();
    let met = desired.peers().map(|(name, address)| {
        let tls = tls.as_ref().map_err(ToString::to_string).cloned();
        async move {
            let met = match tls {
                Ok(tls) => probe::certificate(&tls, name, *address).await.map_err(|error| error.to_string()),
                Err(why) => Err(why),
            };
            let issuer = met.and_then(|certificate| {
                let issuer = bundle::issuer_of(&certificate, shown.authorities());
                issuer.ok_or_else(|| "its certificate is from an unknown CA".to_owned())
            });
            let met = match issuer {
                Ok(shows) => Met::Accepts { shows },
                Err(why) => Met::Not { why: sanitize::line(&why) },
            };
            (name.clone(), met)
        }
    });
    join_all(met).await.into_iter().collect()
}
