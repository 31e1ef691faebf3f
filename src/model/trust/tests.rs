use super::*;
use crate::trust::policy::Policy;
use crate::trust::testing::{at, key, line, sign};
use jiff::Timestamp;
use sha2::{Digest as _, Sha256};
use ssh_key::private::Ed25519Keypair;
use ssh_key::public::{KeyData, SkEd25519};
use ssh_key::{Algorithm, HashAlg, LineEnding, Signature, SigningKey, SshSig};

const BYTES: &[u8] = b"what is signed";

fn outcome(signature: &str, allowed: &str, threshold: usize, clock: Clock) -> Result<Vec<String>, String> {
    let keyring = Keyring::parse(allowed, Policy { threshold, user_verification: false, ..Policy::default() });
    let result = verify(BYTES.to_vec(), signature, &keyring, Purpose::NewInput(&clock));
    result.map(|signed| signed.signers).map_err(|error| {
        let source = std::error::Error::source(&error).map(|source| format!(": {source}")).unwrap_or_default();
        format!("{error}{source}")
    })
}

const NOW: &str = "2026-11-22T20:00:00Z";

#[test]
fn a_listed_key_makes_the_seal() {
    let (ours, signature) = (key(1), sign(&key(1), MANIFEST_NAMESPACE, BYTES));
    for options in ["", "namespaces=\"quorate-manifest\"", "namespaces=\"git,quorate-*\"", "valid-after=\"20260101Z\""]
    {
        assert_eq!(outcome(&signature, &line(&ours, "ops@site", options), 1, at(NOW)), Ok(vec!["ops@site".into()]));
    }
}

#[test]
fn every_reason_not_to_trust_has_its_own_words() {
    let (ours, theirs) = (key(1), key(2));
    let good = sign(&ours, MANIFEST_NAMESPACE, BYTES);
    let allowed = line(&ours, "ops", "");
    let cut = &good[..good.len() / 2];
    let damaged = good.replacen("U1NIU0lH", "U1NIU0lI", 1);
    let ours_print = ours.fingerprint(HashAlg::Sha256);
    let table: Vec<(String, String, String)> = vec![
        (String::new(), allowed.clone(), "the signature cannot be read: it is empty; sign with 'quorate sign' or 'ssh-keygen -Y sign -n quorate-manifest'".into()),
        (cut.into(), allowed.clone(), "the signature cannot be read: signature 1 has no end: the file was cut off; deliver it again, or sign again".into()),
        (damaged, allowed.clone(), "the signature cannot be read: signature 1 is damaged (format encoding error); deliver it again, or sign again".into()),
        (format!("{good}garbage\n"), allowed.clone(), "the signature cannot be read: line 7 is not part of a signature; a signature file has only blocks from '-----BEGIN SSH SIGNATURE-----' to '-----END SSH SIGNATURE-----'".into()),
        (
            sign(&theirs, MANIFEST_NAMESPACE, BYTES),
            allowed.clone(),
            format!("no trusted signature: key {} is not an allowed signer; sign with a listed key, or have a signer run 'quorate signers add' (for blank hosts, list it in allowed_signers)", theirs.fingerprint(HashAlg::Sha256)),
        ),
        (
            sign(&ours, "git", BYTES),
            allowed.clone(),
            format!("no trusted signature: the signature of key {ours_print} is for 'git' and not for 'quorate-manifest'; sign with 'ssh-keygen -Y sign -n quorate-manifest'"),
        ),
        (
            sign(&ours, MANIFEST_NAMESPACE, b"other bytes"),
            allowed.clone(),
            format!("no trusted signature: the signature of 'ops' (key {ours_print}) does not match this file; the manifest was changed after it was signed: sign it again"),
        ),
        (
            good.clone(),
            line(&ours, "ops", "namespaces=\"git\""),
            format!("no trusted signature: key {ours_print} of 'ops' may not sign for 'quorate-manifest'; add the namespace to its line in the image"),
        ),
        (
            good.clone(),
            line(&ours, "ops", "namespaces=\"*,!quorate-manifest\""),
            format!("no trusted signature: key {ours_print} of 'ops' may not sign for 'quorate-manifest'; add the namespace to its line in the image"),
        ),
        (
            good.clone(),
            line(&ours, "ops", "valid-before=\"20261122200000Z\""),
            format!("no trusted signature: key {ours_print} of 'ops' expired at 2026-11-22T20:00:00Z; sign with a key that is valid"),
        ),
        (
            good.clone(),
            line(&ours, "ops", "valid-after=\"20261123Z\""),
            format!("no trusted signature: key {ours_print} of 'ops' is valid only from 2026-11-23T00:00:00Z, it is 2026-11-22T20:00:00Z; wait, or set the clock"),
        ),
        (good.clone(), String::new(), "no key is trusted: the list of allowed signers has no usable line; write lines like \
          'ops@site ssh-ed25519 AAAA…', a name and a public key".into()),
        (
            good.clone(),
            line(&ours, "ops", "namespace=\"quorate-manifest\""),
            "no key is trusted: the list of allowed signers has no usable line (line 1 is not used: 'namespace' is not an option)".into(),
        ),
    ];
    for (signature, allowed, expected) in table {
        assert_eq!(outcome(&signature, &allowed, 1, at(NOW)), Err(expected));
    }
}

#[test]
fn a_threshold_counts_keys_and_not_signatures() {
    let (one, two) = (key(1), key(2));
    let allowed = line(&one, "alice", "") + &line(&two, "bob", "") + &line(&one, "alice-again", "");
    let by_one = sign(&one, MANIFEST_NAMESPACE, BYTES);
    let by_two = sign(&two, MANIFEST_NAMESPACE, BYTES);
    let other_hash = one.sign(MANIFEST_NAMESPACE, HashAlg::Sha256, BYTES).unwrap().to_pem(LineEnding::LF).unwrap();
    assert_eq!(
        outcome(&by_one, &allowed, 2, at(NOW)),
        Err("2 trusted keys have to sign, 1 did (alice); add a signature with 'quorate sign --append --key KEY'".into())
    );
    assert_eq!(
        outcome(&format!("{by_one}{other_hash}\n"), &allowed, 2, at(NOW)),
        Err("2 trusted keys have to sign, 1 did (alice); 'alice' signed twice, which counts once; another key has to \
             sign; add a signature with 'quorate sign --append --key KEY'"
            .into())
    );
    let both = outcome(&format!("{by_one}\n{by_two}"), &allowed, 2, at(NOW));
    assert_eq!(both, Ok(vec!["alice".into(), "bob".into()]));
    // What does not count does no harm beside what does.
    let stranger = sign(&key(3), MANIFEST_NAMESPACE, BYTES);
    assert!(outcome(&format!("{stranger}{by_one}{by_two}"), &allowed, 2, at(NOW)).is_ok());
}

#[test]
fn dates_stop_new_input_and_never_what_is_in_force() {
    let ours = key(1);
    let keyring = Keyring::parse(&line(&ours, "ops", "valid-before=\"20200101Z\""), Policy::default());
    let signature = sign(&ours, MANIFEST_NAMESPACE, BYTES);
    assert!(verify(BYTES.to_vec(), &signature, &keyring, Purpose::NewInput(&at(NOW))).is_err());
    assert!(verify(BYTES.to_vec(), &signature, &keyring, Purpose::InForce).is_ok());
}

#[test]
fn a_clock_that_nobody_vouches_for_proves_expiry_and_not_youth() {
    let ours = key(1);
    let signature = sign(&ours, MANIFEST_NAMESPACE, BYTES);
    let untrusted = |text: &str| Clock { now: text.parse::<Timestamp>().unwrap(), trusted: false };
    let young = line(&ours, "ops", "valid-after=\"20261123Z\"");
    assert!(outcome(&signature, &young, 1, untrusted("1970-01-01T00:00:17Z")).is_ok());
    let old = line(&ours, "ops", "valid-before=\"20200101Z\"");
    assert!(outcome(&signature, &old, 1, untrusted(NOW)).is_err());
}

#[test]
fn a_line_that_is_not_understood_is_not_used() {
    let ours = key(1);
    let public = ours.public_key().to_openssh().unwrap();
    let blob = public.split_whitespace().nth(1).unwrap();
    let table = [
        (format!("ops cert-authority {public}"), "a certificate authority does not sign manifests, only keys do"),
        (format!("ops namespaces=git {public}"), "the value of 'namespaces' must be in double quotes"),
        (format!("ops namespaces=\"git {public}"), "a quote is not closed"),
        (format!("ops namespaces=\"a\",namespaces=\"b\" {public}"), "'namespaces' is written twice"),
        (format!("ops namespaces=\"a\", {public}"), "'' is not an option"),
        (
            format!("ops valid-after=\"20260101\" {public}"),
            "'20260101' has no time zone, so it would mean another time on every host; end it in 'Z'",
        ),
        // What is no time at all does not lack a time zone.
        (
            format!("ops valid-before=\"forever\" {public}"),
            "'forever' is not a time; write it like 20261122Z or 202611222000Z",
        ),
        (
            format!("ops valid-before=\"2040-01-01\" {public}"),
            "'2040-01-01' is not a time; write it like 20261122Z or 202611222000Z",
        ),
        (
            format!("ops valid-after=\"20261301Z\" {public}"),
            "'20261301Z' is not a time; write it like 20261122Z or 202611222000Z",
        ),
        (
            format!("ops valid-after=\"20260102Z\",valid-before=\"20260101Z\" {public}"),
            "its 'valid-before' is not after its 'valid-after'",
        ),
        (public.clone(), "it begins with the key; a name goes before it: 'ops@site ssh-ed25519 …'"),
        ("ops ssh-ed25519".into(), "it has no key"),
        (format!("ops sk-ssh-ed25519@openssh.com {blob}"), "its key cannot be read (unknown algorithm)"),
        ("ops ssh-ed25519 AAAA".into(), "its key cannot be read (length invalid)"),
        (format!("\u{fffd}o\0p\0s\0 {public}"), "it is not UTF-8; save the list as UTF-8"),
        (format!("o\rps {public}"), "its principals have characters that cannot be seen"),
        (
            format!("ops namespaces=\"git, quorate-manifest\" {public}"),
            "'git, quorate-manifest' has a blank, which would belong to the name beside it; write \"git,quorate-manifest\"",
        ),
        (
            format!("ops valid-after=\"19700101Z\" {public}"),
            "'19700101Z' is not a time; write it like 20261122Z or 202611222000Z",
        ),
    ];
    for (text, why) in table {
        let keyring = Keyring::parse(&text, Policy::default());
        assert_eq!(keyring.spoiled(), [format!("line 1 is not used: {why}")], "{text}");
        assert!(keyring.is_empty());
    }
    let good =
        Keyring::parse(&format!("# comment\n\n\t\"two words\" NAMESPACES=\"a,b\" {public} c\r\n"), Policy::default());
    assert!(good.spoiled().is_empty() && !good.is_empty(), "{:?}", good.spoiled());
    // An empty list of namespaces allows none.
    let signature = sign(&ours, MANIFEST_NAMESPACE, BYTES);
    assert!(outcome(&signature, &line(&ours, "ops", "namespaces=\"\""), 1, at(NOW)).is_err());
}

/// ssh-keygen takes the first field of a line for the names it is about; a restriction there names no key.
#[test]
fn a_line_without_a_name_trusts_nobody() {
    let ours = key(1);
    let public = ours.public_key().to_openssh().unwrap();
    let starts = [
        "valid-before=\"20200101Z\"",
        "namespaces=\"git\"",
        "NAMESPACES=\"git\"",
        "cert-authority",
        "Cert-Authority",
        "expiry-time=\"20200101\"",
        "from=\"10.0.0.0/8\",restrict",
        "restrict",
        "no-touch-required",
        "verify-required",
        "command=\"true\"",
        "!ops@site",
        "!*",
        "ops@site,!ops@site",
        "\"!ops@site\"",
        "*,!*",
        "\"\"",
        "\" \"",
        ",",
        "ops,,home",
        "ops\"a\"",
        "\"ops\"a",
        "ops=",
    ];
    let signature = sign(&ours, MANIFEST_NAMESPACE, BYTES);
    for start in starts {
        for line in [format!("{start} {public}"), format!("{start} namespaces=\"quorate-manifest\" {public}")] {
            let keyring = Keyring::parse(&line, Policy::default());
            assert!(keyring.is_empty() && keyring.spoiled().len() == 1, "{line}: {:?}", keyring.signers());
            assert!(outcome(&signature, &line, 1, at(NOW)).is_err());
        }
    }
    for name in ["ops@site", "ops@site,ops@home", "*", "ops@*", "\"two words\"", "ops?"] {
        assert!(outcome(&signature, &line(&ours, name, ""), 1, at(NOW)).is_ok(), "{name}");
    }
}

#[test]
fn a_certificate_is_not_taken_for_its_key() {
    let (ours, authority) = (key(1), key(2));
    let mut draft = ssh_key::certificate::Builder::new([0; 16], ours.public_key().key_data().clone(), 0, 1).unwrap();
    draft.all_principals_valid().unwrap();
    let certificate = draft.sign(&authority).unwrap();
    let relabelled = certificate.to_openssh().unwrap().replace("-cert-v01@openssh.com ", " ");
    assert_eq!(public_key::lenient(&relabelled), Err(ssh_key::Error::AlgorithmUnknown));

    let signature = ours.sign(MANIFEST_NAMESPACE, HashAlg::Sha512, BYTES).unwrap().signature().clone();
    let signature = SshSig::new(certificate.into(), MANIFEST_NAMESPACE, HashAlg::Sha512, signature).unwrap();
    let said = outcome(&signature.to_pem(LineEnding::LF).unwrap(), &line(&ours, "ops", ""), 1, at(NOW)).unwrap_err();
    assert!(said.contains("ssh-ed25519-cert-v01@openssh.com"), "{said}");
}

#[test]
fn a_signer_with_too_large_a_length_field_still_signs() {
    let (listed, signature) = (line(&key(1), "ops", ""), sign(&key(1), MANIFEST_NAMESPACE, BYTES));
    let with = |length: &str| outcome(&signature, &listed.replace("NTE5AAAAI", length), 1, at(NOW));
    assert_eq!(with("NTE5AAABI"), Ok(vec!["ops".into()]));
    assert!(with("NTE5AAAAH").is_err());
}

/// Go, Python and Terraform do not wrap as ssh-keygen does, which reads them all.
#[test]
fn the_armour_of_a_signature_may_have_lines_of_any_width() {
    let ours = key(1);
    let allowed = line(&ours, "ops", "");
    let signature = sign(&ours, MANIFEST_NAMESPACE, BYTES);
    let base64: String = signature.lines().filter(|line| !line.starts_with('-')).collect();
    for width in [1, 64, 70, 76, 100_000] {
        let lines: Vec<&str> = base64.as_bytes().chunks(width).map(|line| std::str::from_utf8(line).unwrap()).collect();
        for end in ["\n", "\r\n", " \n", "\n\n"] {
            let body = lines.join(end);
            let text = format!("-----BEGIN SSH SIGNATURE-----\n{body}\n-----END SSH SIGNATURE-----\n");
            assert_eq!(outcome(&text, &allowed, 1, at(NOW)), Ok(vec!["ops".into()]), "{width} {end:?}");
        }
    }
}

#[test]
fn a_signature_file_begins_with_its_mark() {
    let ours = key(1);
    let allowed = line(&ours, "ops", "");
    let signature = sign(&ours, MANIFEST_NAMESPACE, BYTES);
    let refused = |text: &str| outcome(text, &allowed, 1, at(NOW)).unwrap_err();
    for text in [signature.replace('\n', "\r\n"), format!("\u{feff}\n{signature}"), signature.replace('\n', " \n  ")] {
        assert!(outcome(&text, &format!("\u{feff}{allowed}"), 1, at(NOW)).is_ok(), "{text:?}");
    }
    assert!(refused(&format!("signed:\n{signature}")).contains("line 1 is not part of a signature"));
    assert!(refused(" \n\n").contains("it is empty"));
}

/// ssh-keygen found this: the last byte of a signature is a zero in one of some cases, and was not missed.
#[test]
fn a_signature_that_is_cut_by_a_byte_is_damaged() {
    let ours = key(1);
    let allowed = line(&ours, "ops", "");
    for number in 0..200_u32 {
        let signature = sign(&ours, MANIFEST_NAMESPACE, &number.to_be_bytes());
        let blob = pem::parse(&signature).unwrap().contents().to_vec();
        for blob in [blob[..blob.len() - 1].to_vec(), [blob.clone(), vec![0]].concat()] {
            let text = pem::encode_config(
                &pem::Pem::new("SSH SIGNATURE", blob),
                pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF),
            );
            assert!(outcome(&text, &allowed, 1, at(NOW)).unwrap_err().contains("is damaged"), "{number}");
        }
    }
}

/// Each bit of a signature counts, those of its inner lengths too.
#[test]
fn a_signature_with_any_bit_changed_is_refused() {
    let ours = key(1);
    let allowed = line(&ours, "ops", "");
    let good = pem::parse(sign(&ours, MANIFEST_NAMESPACE, BYTES)).unwrap().contents().to_vec();
    for bit in 0..good.len() * 8 {
        let mut blob = good.clone();
        blob[bit / 8] ^= 1 << (bit % 8);
        let text = pem::encode_config(
            &pem::Pem::new("SSH SIGNATURE", blob),
            pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF),
        );
        assert!(outcome(&text, &allowed, 1, at(NOW)).is_err(), "bit {bit}");
    }
}

/// Names in an unsigned signature are text of a stranger.
#[test]
fn no_message_about_a_signature_repeats_control_characters() {
    let signature = sign(&key(1), MANIFEST_NAMESPACE, BYTES);
    let mut blob = pem::parse(&signature).unwrap().contents().to_vec();
    let at = blob.windows(11).position(|bytes| bytes == b"ssh-ed25519").unwrap();
    blob[at..at + 4].copy_from_slice(b"\x1b[2J");
    let hostile = pem::encode_config(
        &pem::Pem::new("SSH SIGNATURE", blob),
        pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF),
    );
    let labelled = signature.replace("SSH SIGNATURE", "SSH \u{1b}]0;x\u{7}SIGNATURE");
    for text in [hostile, labelled] {
        let said = outcome(&text, &line(&key(1), "ops", ""), 1, crate::trust::testing::at(NOW)).unwrap_err();
        assert!(!said.contains(char::is_control), "{said:?}");
    }
}

/// Returns a signature as a FIDO2 token makes it (OpenSSH PROTOCOL.u2f): what is signed is hashed together with the
/// application, the flags and a counter, which then follow the signature.
fn token_signature(seed: u8, flags: u8) -> (KeyData, String) {
    let application = "ssh:";
    let pair = Ed25519Keypair::from_seed(&[seed; 32]);
    let key = KeyData::SkEd25519(SkEd25519::new(pair.public, application.to_owned()));
    let data = SshSig::signed_data(MANIFEST_NAMESPACE, HashAlg::Sha512, BYTES).unwrap();
    let mut trailer = vec![flags];
    trailer.extend(7_u32.to_be_bytes());
    let message = [Sha256::digest(application).to_vec(), trailer.clone(), Sha256::digest(&data).to_vec()].concat();
    fn raw(key: &impl SigningKey, message: &[u8]) -> Signature {
        key.try_sign(message).unwrap()
    }
    let plain = raw(&crate::trust::testing::key(seed), &message);
    let signature = Signature::new(Algorithm::SkEd25519, [plain.as_bytes().to_vec(), trailer].concat()).unwrap();
    let envelope = SshSig::new(key.clone(), MANIFEST_NAMESPACE, HashAlg::Sha512, signature).unwrap();
    (key, envelope.to_pem(LineEnding::LF).unwrap())
}

#[test]
fn a_security_key_counts_only_when_it_was_touched() {
    let judged = |flags: u8, user_verification: bool| {
        let (key, signature) = token_signature(4, flags);
        let public = ssh_key::PublicKey::from(key).to_openssh().unwrap();
        let keyring =
            Keyring::parse(&format!("ops {public}\n"), Policy { threshold: 1, user_verification, ..Policy::default() });
        assert!(keyring.spoiled().is_empty(), "{:?}", keyring.spoiled());
        let clock = at(NOW);
        verify(BYTES.to_vec(), &signature, &keyring, Purpose::NewInput(&clock))
            .map(|signed| signed.signers.concat())
            .map_err(|error| error.to_string())
    };
    assert_eq!(judged(0x01, false), Ok("ops".into()));
    assert_eq!(judged(0x05, true), Ok("ops".into()));
    assert_eq!(
        judged(0x00, false),
        Err(
            "no trusted signature: the security key of 'ops' was not touched when it signed; touch it, or make the key \
             without 'no-touch-required'"
                .into()
        )
    );
    assert_eq!(judged(0x04, false), judged(0x00, false), "a PIN is no touch");
    assert_eq!(
        judged(0x01, true),
        Err("no trusted signature: the security key of 'ops' did not check a PIN or finger; make the key with \
             'verify-required'"
            .into())
    );
}
