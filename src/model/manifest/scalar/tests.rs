use super::*;
use crate::yaml::read::Read;
use quorate_base::ident::Mac;
use std::net::IpAddr;

/// Checks reader and schema: `same` are spellings of `clean`, and `refused` are none of any value.
fn spellings<T: Scalar + PartialEq + fmt::Debug>(clean: &str, same: &[&str], refused: &[&str]) {
    let schema = jsonschema::options().should_validate_formats(true).build(&<T as Read>::schema()).unwrap();
    let meant = T::from_text(clean).unwrap();
    for text in same {
        assert_eq!(T::from_text(text).as_ref(), Ok(&meant), "{text}");
        assert!(schema.is_valid(&json!(text)), "the schema refuses {text}");
    }
    for text in refused {
        assert!(T::from_text(text).map_or(true, |value| value.objection().is_some()), "{text}");
        assert!(!schema.is_valid(&json!(text)), "the schema accepts {text}");
    }
}

#[test]
fn durations_and_sizes_are_read_as_kubernetes_reads_them() {
    let (same, refused) = (["1h30m", "1.5h", "1h30m0s", "1h 30min", "090m", "5400 s"], ["90", "1h30", "1M", "-1h", ""]);
    spellings::<Milliseconds>("90min", &same, &refused);
    spellings::<Period>("90min", &same, &refused);
    spellings::<Keeping>("90min", &same, &refused);
    spellings::<Size>("1536MiB", &["1536Mi", "1.5Gi", "1.5 GiB", "1610612736"], &["2GB", "2m", "2gi", "Gi"]);
    spellings::<Size>("2000000000", &["2G", "2000M", "2e9", "2e+09"], &["2E"]);
}

#[test]
fn a_spelling_with_one_meaning_gives_the_clean_value() {
    spellings::<Day>("wed", &["Wed", "WEDNESDAY"], &["we"]);
    spellings::<Environment>("test", &["Test"], &["testing"]);
    spellings::<VrrpVersion>("v2", &["V2", "2"], &["1"]);
    spellings::<TimeOfDay>("01:30", &["1:30", "01:30:00"], &["1:3", ":30", "01:30:15"]);
    spellings::<ClusterId>(ClusterId::EXAMPLE, &[&ClusterId::EXAMPLE.to_uppercase()], &[]);
    spellings::<HexId>("cdf8", &["CDF8", "0xcdf8"], &["+cdf8"]);
    spellings::<Fingerprint>(&format!("sha256:{}", "ab".repeat(32)), &[&["AB"; 32].join(":")], &["sha256:ab"]);
    spellings::<Mac>("52:54:00:aa:00:02", &["52-54-00-AA-00-02", "5254.00aa.0002"], &["52.54.00"]);
    spellings::<IpAddr>("10.0.0.9", &["10.0.0.9/24", "10.0.0.9/32"], &["10.0.0.9/33", "10.0.0.011"]);
    assert!(IpAddr::from_text("10.0.0.0/24").unwrap_err().contains("whole network"));
    spellings::<NodeName>("m1.example.net", &["m1.example.net"], &["m1..net", "..", "m1."]);
    spellings::<HostName>("m1.example.net", &["m1.example.net."], &["."]);
    spellings::<Socket>("127.0.0.1:6443", &["localhost:6443"], &["api:6443"]);
    spellings::<Endpoint>("https://s3.example.net", &["https://S3.example.net/"], &["https://s3.example.net/b"]);
    spellings::<ObjectPrefix>("a/b", &["a/b/"], &["/"]);
    spellings::<StorePath>("/mnt/backup", &["/mnt/backup/"], &["/"]);
    spellings::<ServiceUrl>(ServiceUrl::EXAMPLE, &[&format!("{}/", ServiceUrl::EXAMPLE)], &[]);
}

#[test]
fn a_key_with_too_large_a_length_field_is_read_but_not_accepted_as_new() {
    fn check<T: Scalar>(good: &str, length: &str, mistyped: &str) {
        assert_eq!(T::from_text(good).unwrap().objection(), None, "{good}");
        let stored = T::from_text(&good.replace(length, mistyped)).unwrap();
        assert_eq!(stored.objection(), Some(crate::trust::public_key::MISTYPED), "{good}");
    }
    use crate::manifest::host::ssh_key::SshKey;
    check::<Recipient>(Recipient::EXAMPLE, "NTE5AAAAI", "NTE5AAABI");
    check::<SshKey>(SshKey::EXAMPLE, "NTE5AAAAI", "NTE5BAAAI");
    check::<SshKey>(&format!("restrict,command=\"a b\" {} ops", SshKey::EXAMPLE), "NTE5AAAAI", "NTE5AAAAJ");
    let token = "sk-ssh-ed25519@openssh.com AAAAGnNrLXNzaC1lZDI1NTE5QG9wZW5zc2guY29tAAAAIAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8gAAAABHNzaDo=";
    check::<SshKey>(token, "Y29tAAAAI", "Y29tAAABI");
}

#[test]
fn a_key_with_a_negative_or_padded_number_is_read_but_not_accepted_as_new() {
    use crate::manifest::host::ssh_key::SshKey;
    use base64ct::{Base64, Encoding as _};
    for (key_type, count) in [("ssh-rsa", 2), ("ssh-dss", 4)] {
        let objection = |last: &[u8]| {
            let fields = [key_type.as_bytes()].into_iter().chain(vec![&[1, 0, 1][..]; count - 1]).chain([last]);
            let sized = |field: &[u8]| [&u32::try_from(field.len()).unwrap().to_be_bytes(), field].concat();
            let bytes: Vec<_> = fields.flat_map(sized).collect();
            SshKey::from_text(&format!("{key_type} {}", Base64::encode_string(&bytes))).unwrap().objection()
        };
        assert_eq!(objection(&[0, 0x85, 1]), None, "{key_type}");
        for number in [&[0x85, 1][..], &[0, 0, 0x85, 1], &[0, 5], &[]] {
            assert_eq!(objection(number), Some(crate::trust::public_key::MISTYPED), "{key_type} {number:?}");
        }
    }
}

#[test]
fn an_entry_of_recipients_holds_one_key() {
    #[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
    let (ssh, age) = (Recipient::EXAMPLE, age::x25519::Identity::generate().to_public());
    let two = [format!("{ssh} {ssh}"), format!("{ssh}\n{ssh}"), format!("{ssh},{age}"), format!("{age} {ssh}")];
    spellings::<Recipient>(ssh, &[&format!("{ssh}\n")], &two.each_ref().map(String::as_str));
}
