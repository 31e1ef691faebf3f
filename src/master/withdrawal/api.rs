//! A client of this master's API server. It keeps one connection, because a kubectl for each pod takes too long.

use anyhow::{Context as _, Result};
use quorate_base::paths::Paths;
use quorate_model::kubernetes::kubeconfig;
use quorate_system::https::trust;
use reqwest::{StatusCode, header};
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::net::SocketAddr;
use std::time::Duration;
use zeroize::Zeroizing;

/// A name in every API server's certificate, which may lack a new address.
const NAME: &str = "kubernetes.default.svc";
const READ_LIMIT: Duration = Duration::from_secs(10);
/// The verdict is checked before each write, and must still be fresh when that takes effect.
const WRITE_LIMIT: Duration = Duration::from_secs(2);

pub(super) struct Api {
    client: reqwest::Client,
    url: String,
}

impl Api {
    /// Returns a client with the credentials of kubeadm's admin.conf.
    pub(super) fn new(paths: &Paths, server: SocketAddr) -> Result<Self> {
        let file = paths.kubernetes().join("admin.conf");
        let text = std::fs::read_to_string(&file).with_context(|| format!("cannot read '{}'", file.display()))?;
        let text = Zeroizing::new(text);
        let part = |read: fn(&str) -> Option<String>| read(&text).context("admin.conf lacks a certificate or its key");
        let trust = trust::certificates(part(kubeconfig::authority)?.as_bytes(), quorate_base::clock::now());
        let chain =
            CertificateDer::pem_slice_iter(part(kubeconfig::certificate)?.as_bytes()).collect::<Result<_, _>>()?;
        let key = PrivateKeyDer::from_pem_slice(Zeroizing::new(part(kubeconfig::key)?).as_bytes())?;
        let tls = trust.context("admin.conf has no usable CA")?.with_client_auth_cert(chain, key)?;
        let client = reqwest::Client::builder().tls_backend_preconfigured(tls).resolve(NAME, server).no_proxy();
        let client = client.redirect(reqwest::redirect::Policy::none()).user_agent("quorate").build()?;
        Ok(Self { client, url: format!("https://{NAME}:{}", server.port()) })
    }

    /// Returns none if there is no such object.
    pub(super) async fn get<T: DeserializeOwned>(&self, path: &str) -> Result<Option<T>> {
        let answer = self.client.get(format!("{}{path}", self.url)).timeout(READ_LIMIT).send().await?;
        if answer.status() == StatusCode::NOT_FOUND {
            return Ok(None);
        }
        Ok(Some(serde_json::from_slice(&answer.error_for_status()?.bytes().await?)?))
    }

    /// Sends a patch of this `kind`. Returns false if the object has changed or is gone.
    pub(super) async fn patch(&self, path: &str, kind: &str, patch: &Value) -> Result<bool> {
        let url = format!("{}{path}?timeout={}s", self.url, WRITE_LIMIT.as_secs());
        let request = self.client.patch(url).header(header::CONTENT_TYPE, format!("application/{kind}+json"));
        let answer = request.body(patch.to_string()).timeout(WRITE_LIMIT).send().await?;
        if matches!(answer.status(), StatusCode::NOT_FOUND | StatusCode::CONFLICT | StatusCode::UNPROCESSABLE_ENTITY) {
            return Ok(false);
        }
        // Only a whole answer frees the connection for the next request.
        answer.error_for_status()?.bytes().await?;
        Ok(true)
    }
}
