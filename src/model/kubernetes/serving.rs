//! Decides which kubelets get a serving certificate from Kubernetes' CA, for `spec.api.kubeletCertificates`.

use super::items;
use crate::manifest::worker::Worker;
use crate::manifest::{Manifest, api};
use crate::pki::bundle::addresses;
use base64ct::{Base64, Encoding as _};
use quorate_base::sanitize;
use serde_json::Value;
use x509_parser::certification_request::X509CertificationRequest;
use x509_parser::extensions::{GeneralName, ParsedExtension};
use x509_parser::prelude::FromDer as _;

/// The signer of these certificates.
pub const SIGNER: &str = "kubernetes.io/kubelet-serving";
const USAGES: [&str; 3] = ["digital signature", "key encipherment", "server auth"];

/// Returns the name of each undecided request in `list`, and the reason against it, if there is one.
pub fn judge<'a>(list: &'a Value, manifest: &'a Manifest) -> impl Iterator<Item = (&'a str, Result<(), String>)> {
    let is_open = |it: &&Value| it["spec"]["signerName"] == SIGNER && items(&it["status"]["conditions"]).count() == 0;
    let verdict = |it: &'a Value| {
        Some((it["metadata"]["name"].as_str()?, check(&it["spec"], manifest).map_err(|why| sanitize::line(&why))))
    };
    items(&list["items"]).filter(is_open).filter_map(verdict)
}

fn check(request: &Value, manifest: &Manifest) -> Result<(), String> {
    let user = request["username"].as_str().unwrap_or_default();
    let node = user.strip_prefix("system:node:").filter(|_| items(&request["groups"]).any(|it| it == "system:nodes"));
    let node = node.ok_or_else(|| format!("'{user}' is no kubelet"))?;
    let allowed = names_of(node, manifest).ok_or_else(|| format!("the manifest does not list {node}"))?;
    let is_for_serving = items(&request["usages"]).all(|usage| USAGES.iter().any(|it| usage == it));
    let names = request["request"].as_str().and_then(|text| requested(text, user)).filter(|_| is_for_serving);
    let names = names.ok_or_else(|| format!("{node} asks for more than a kubelet's serving certificate"))?;
    let foreign = names.iter().find(|name| !allowed.contains(name));
    foreign.map_or(Ok(()), |name| Err(format!("{node} asks for {name}, which the manifest does not give it")))
}

/// Returns the names and addresses of the host whose Node is `node`.
fn names_of(node: &str, manifest: &Manifest) -> Option<Vec<String>> {
    let hostname = |entry: &crate::manifest::Master| entry.identity.hostname.as_ref().map(|it| it.to_ascii_lowercase());
    let masters = manifest.servers().map(|it| {
        api::own_names(manifest, std::slice::from_ref(it.entry())).into_iter().chain(hostname(&it)).collect::<Vec<_>>()
    });
    // Clients trust this CA, so a worker with one of the API's names could pose as the API.
    let reserved = api::names(manifest, manifest.servers());
    let is_free = |name: &String| !reserved.contains(name) && name.split('.').next() != Some("kubernetes");
    let of_worker = |worker: &Worker| {
        let further = worker.network.iter().flat_map(|it| &it.addresses).map(|it| it.addr().to_string());
        let own = [worker.name.to_string(), worker.address.to_string()].into_iter().chain(further);
        let given = worker.hostname.as_ref().map(|it| it.to_ascii_lowercase());
        own.chain(given).chain(hostname(worker)).filter(is_free).collect()
    };
    masters.chain(manifest.workers.iter().map(of_worker)).find(|names| names.iter().any(|name| name == node))
}

/// Returns the names and addresses in a request of `user`; none if it has another subject or other kinds of names.
fn requested(encoded: &str, user: &str) -> Option<Vec<String>> {
    let blocks = pem::parse_many(Base64::decode_vec(encoded).ok()?).ok()?;
    let [block] = blocks.as_slice() else { return None };
    let (_, request) = X509CertificationRequest::from_der(block.contents()).ok()?;
    let info = &request.certification_request_info;
    let mut subject = info.subject.iter_attributes().map(|it| it.as_str().ok()).collect::<Option<Vec<_>>>()?;
    subject.sort_unstable();
    let extensions: Vec<_> = request.requested_extensions()?.collect();
    let ([ParsedExtension::SubjectAlternativeName(all)], 1) = (extensions.as_slice(), info.attributes().len()) else {
        return None;
    };
    let hosts = all.general_names.iter().filter_map(|name| match name {
        GeneralName::DNSName(name) => Some(name.to_ascii_lowercase()),
        _ => None,
    });
    let names: Vec<_> = hosts.chain(addresses(all).iter().map(ToString::to_string)).collect();
    let is_own = subject == [user, "system:nodes"] && info.subject.iter_common_name().all(|it| it.as_str() == Ok(user));
    (is_own && !names.is_empty() && names.len() == all.general_names.len()).then_some(names)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kubernetes::workers::testing::manifest;
    use rcgen::{CertificateParams, DnType, KeyPair};
    use serde_json::json;

    fn request(user: &str, subject: &str, names: &[&str]) -> Value {
        let mut params = CertificateParams::new(names.iter().map(ToString::to_string).collect::<Vec<_>>()).unwrap();
        params.distinguished_name.push(DnType::CommonName, format!("system:node:{subject}"));
        params.distinguished_name.push(DnType::OrganizationName, "system:nodes");
        let text = params.serialize_request(&KeyPair::generate().unwrap()).unwrap().pem().unwrap();
        json!({ "metadata": { "name": "csr" }, "spec": {
            "signerName": SIGNER, "username": format!("system:node:{user}"), "groups": ["system:nodes"],
            "usages": ["digital signature", "server auth"], "request": Base64::encode_string(text.as_bytes()),
        } })
    }

    fn verdict(request: &Value) -> Option<String> {
        let (list, manifest) = (json!({ "items": [request] }), manifest(&[("name: w2", "name: kubernetes")]));
        judge(&list, &manifest).next().map(|(_, verdict)| verdict.err().unwrap_or("approved".into()))
    }

    #[test]
    fn a_kubelet_gets_only_its_own_names_and_addresses() {
        for (user, subject, names, expected) in [
            ("w1", "w1", &["w1", "10.20.0.21"][..], "approved"),
            ("m2", "m2", &["m2", "10.20.0.12"], "approved"),
            ("w1", "w1", &["w1", "10.20.0.100"], "asks for 10.20.0.100"),
            ("m2", "m2", &["m2", "10.20.0.100"], "asks for 10.20.0.100"),
            ("w1", "w1", &["w1", "10.20.0.22"], "asks for 10.20.0.22"),
            ("w1", "w1", &["m1"], "asks for m1"),
            ("w1", "m1", &["w1"], "more than"),
            ("w1", "w1", &[], "more than"),
            ("w9", "w9", &["w9"], "does not list w9"),
            ("kubernetes", "kubernetes", &["kubernetes"], "does not list"),
        ] {
            let found = verdict(&request(user, subject, names)).unwrap();
            assert!(found.contains(expected), "{user} {names:?}: {found}");
        }
    }

    #[test]
    fn other_users_usages_and_signers_and_decided_requests_get_nothing() {
        for (change, expected) in [
            (json!({ "spec": { "username": "system:bootstrap:abcdef" } }), Some("no kubelet")),
            (json!({ "spec": { "groups": null } }), Some("no kubelet")),
            (json!({ "spec": { "usages": ["client auth"] } }), Some("more than")),
            (json!({ "spec": { "request": "AAAA" } }), Some("more than")),
            (json!({ "spec": { "signerName": "kubernetes.io/kube-apiserver-client" } }), None),
            (json!({ "status": { "conditions": [{ "type": "Denied" }] } }), None),
        ] {
            let mut request = request("w1", "w1", &["w1"]);
            crate::kubernetes::settings::merge(&mut request, &change);
            let found = verdict(&request);
            assert!(found.as_ref().map(|it| it.contains(expected.unwrap())) == expected.map(|_| true), "{found:?}");
        }
    }
}
