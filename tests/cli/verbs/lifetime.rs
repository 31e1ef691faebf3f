//! The lifetime of the masters' certificates, and their revocation by `quorate next`.

use super::site::Site;
use serde_json::json;

impl Site {
    fn x509(&self, field: &str, file: &str) -> String {
        self.run(&format!("openssl x509 -noout -{field} -in pki/{file} | cut -d= -f2")).trim().into()
    }

    fn both(&self, field: &str, master: &str) -> [String; 2] {
        ["node.pem", "apiserver-etcd-client.crt"].map(|file| self.x509(field, &format!("nodes/{master}/{file}")))
    }

    /// Gives these masters the manifest and their bundles, in an etcd of so many voters.
    fn deliver(&self, masters: &[&str], voters: usize) {
        let (digest, members) = (self.run("sha256sum manifest.yaml"), vec![json!({ "member": "voter" }); 3]);
        for name in masters {
            self.run(&format!("mkdir -p {name}; cp manifest.yaml pki/nodes/{name}/node.pem {name}"));
            let status =
                json!({ "manifest": { "digest": digest[..64] }, "masters": members, "etcd": { "voters": voters } });
            self.write(&format!("{name}/status.json"), status);
        }
    }

    /// Checks that the next generation revokes exactly these.
    fn revokes(&self, serials: &[String]) {
        let said = self.run("cp manifest.yaml next.yaml; quorate next next.yaml");
        assert_eq!(said.matches("it revokes").count(), serials.len(), "{said}");
        assert!(serials.iter().all(|serial| self.run("cat next.yaml").contains(serial)), "{said}");
    }
}

#[test]
fn certificates_end_with_the_ca_and_keep_their_keys_unless_they_are_shortened_or_moved() {
    let site = Site::new();
    site.run("quorate pki issue");
    assert_eq!(site.both("enddate", "m1"), [(); 2].map(|()| site.x509("enddate", "ca.crt")));
    for (edit, flags, keeps) in [
        ("s/10.20.0.100/10.20.0.101/", "", true),
        ("s/10.20.0.11/10.20.0.21/", "", false),
        ("s/hostname: m1/hostname: other/", "", false),
        ("", "--anew m1", false),
        ("", "--days 365", false),
    ] {
        let before = site.both("serial", "m1");
        assert!(
            site.run(&format!("sed -i '{edit}' manifest.yaml; quorate pki issue {flags}")).contains("issued  m1"),
            "{edit}"
        );
        assert_eq!(site.both("serial", "m1").map(|serial| before.contains(&serial)), [keeps; 2], "{edit}{flags}");
        assert!(!site.run("quorate pki issue").contains("issued"));
    }
    site.run("! openssl x509 -checkend $((365 * 86400)) -in pki/nodes/m1/node.pem");
}

#[test]
fn the_yearly_certificates_of_release_4_are_extended_with_their_keys() {
    let (site, checkout) = (Site::new(), env!("CARGO_MANIFEST_DIR"));
    site.run(&format!("rm -r pki; tar -xf '{checkout}/tests/releases/5205c58d/state.tar.gz'"));
    let before = site.both("serial", "m1");
    site.run("quorate pki issue host/var/lib/quorate/manifests/current/manifest.yaml");
    assert_eq!(site.both("enddate", "m1"), [(); 2].map(|()| site.x509("enddate", "ca.crt")));
    assert_eq!(site.both("serial", "m1"), before);
}

#[test]
fn a_replaced_key_is_revoked_once_its_master_has_the_new_one() {
    let site = Site::new();
    // Earlier releases kept no record.
    site.run("quorate pki issue; rm -r pki/issued");
    site.deliver(&["m1", "m2", "m3"], 3);
    let old = site.both("serial", "m2");
    site.run("quorate pki issue --renew");
    site.revokes(&[]);
    site.deliver(&["m2"], 3);
    site.revokes(&old);
    site.run("rm -r m3");
    site.revokes(&old);
    site.run("rm -r m1");
    site.revokes(&[]);
}

#[test]
fn a_removed_master_is_revoked_once_it_has_no_vote() {
    let site = Site::new();
    site.run("quorate pki issue");
    site.deliver(&["m1", "m2", "m3"], 3);
    let old = site.both("serial", "m3");
    site.run("sed -i 's/m3/m4/g; s/10.20.0.13/10.20.0.14/' manifest.yaml; quorate pki issue; rm -r pki/nodes/m3");
    site.revokes(&[]);
    site.deliver(&["m1", "m2", "m4"], 4);
    site.revokes(&[]);
    site.deliver(&["m1", "m2", "m4"], 3);
    site.revokes(&old);
    site.run("mv next.yaml manifest.yaml");
    site.revokes(&[]);
}

#[test]
fn a_client_certificate_that_was_copied_by_hand_is_named_and_not_revoked() {
    let site = Site::new();
    site.run("sed -i '/^  api:/d' manifest.yaml; quorate pki issue");
    let [node, client] = site.both("serial", "m2");
    site.run("quorate pki issue --anew m2");
    site.deliver(&["m1", "m2", "m3"], 3);
    site.revokes(&[node]);
    assert!(site.run("quorate next").contains(&format!("add \"{client}\"")));
}
