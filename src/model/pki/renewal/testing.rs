//! Fixtures for tests, also those of other packages.

#![allow(clippy::unwrap_used)]

use super::*;
use crate::manifest::Manifest;
use crate::pki::issue::Authority;
use crate::pki::profile;
use crate::pki::profile::Profile;

pub fn now() -> Timestamp {
    "2026-11-22T20:00:00Z".parse().unwrap()
}

pub fn days(days: i64) -> SignedDuration {
    SignedDuration::from_hours(24 * days)
}

/// A cluster whose certificates a service renews, and its CAs.
#[expect(missing_debug_implementations, reason = "it holds private keys")]
pub struct Site {
    pub manifest: Manifest,
    pub authority: Authority,
    pub serving: Authority,
}

impl Site {
    pub fn new(serving_url: Option<&str>) -> Self {
        let text = include_bytes!("../../../../spec/examples/three-masters.yaml");
        let mut manifest = crate::manifest::parse::parse("manifest.yaml", text).unwrap().manifest;
        manifest.api = Some(crate::manifest::Api {
            port: 6443,
            user: "root".into(),
            serving: Some(Vec::new()),
            ..Default::default()
        });
        manifest.renewal = Some(Service {
            url: "https://est/.well-known/est".into(),
            serving_url: serving_url.map(str::to_owned),
            ca: None,
        });
        let authority = Authority::create(&profile::authority(now())).unwrap();
        Self { manifest, authority, serving: Authority::create(&profile::serving_authority(now())).unwrap() }
    }

    pub fn desired(&self) -> Desired {
        Desired::new(&self.manifest, &self.manifest.voters[0])
    }

    pub fn profiles(&self, at: Timestamp) -> [Profile; 3] {
        let master = &self.manifest.voters[0];
        let node = profile::node(&self.manifest, master, at);
        let client = Profile { not_after: node.not_after, ..profile::etcd_client(at) };
        [node, client, profile::api_server(&self.manifest, master.server().unwrap(), &[], at)]
    }

    pub fn issued(&self, at: Timestamp) -> Bundle {
        let [node, client, server] = self.profiles(at);
        let bundle = self.authority.issue(&node).unwrap().with_client(&self.authority.issue(&client).unwrap());
        bundle.with_server(&self.serving.issue(&server).unwrap())
    }

    pub fn seen(&self, installed: Bundle) -> Observed {
        Observed { installed: Installed::Present(installed), ..Observed::without_keys(now()) }
    }
}

/// Runs a script in `place` and returns its output.
#[expect(clippy::disallowed_methods, reason = "openssl is the peer of these tests")]
pub fn shell(place: &std::path::Path, script: &str) -> String {
    let output = std::process::Command::new("sh").args(["-ec", script]).current_dir(place).output().unwrap();
    assert!(output.status.success(), "{script}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}
