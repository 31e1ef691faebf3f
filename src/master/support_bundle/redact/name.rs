//! The names that speak of a secret, with how surely they do.

/// The certainty with which a name speaks of a secret.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Level {
    /// `password`: whatever stands behind it is one.
    Surely,
    /// `privateKey`: one, unless it is a path or something public.
    Key,
    /// `key`, `auth`, `tokenFile`: one when it looks like one.
    Perhaps,
}

/// Returns the level of `name`, which stands behind the word `before`; none for a name that has nothing to do with
/// secrets.
pub fn level(name: &str, before: &str) -> Option<Level> {
    let parts = parts(name);
    let joined = parts.concat();
    let has = |list: &[&str]| parts.iter().any(|part| list.contains(&part.as_str()));
    let before = before.to_ascii_lowercase();
    let last = parts.last().map_or("", String::as_str);
    // kubeadm's --discovery-token-ca-cert-hash, systemd's names of credentials, and the shell's directories.
    let named = ["loadcredential", "importcredential", "conditioncredential"].contains(&joined.as_str());
    let public = matches!(last, "key" | "keys") && matches!(before.as_str(), "public" | "pub");
    if public || named || joined.contains("certhash") || matches!(name, "PWD" | "OLDPWD" | "sshKeys") {
        return None;
    }
    let sure = SURE.iter().any(|stem| joined.contains(stem)) || has(SURE_PARTS);
    let sure = sure || (name.eq_ignore_ascii_case("by") && before == "identified");
    let sure = sure
        || (last == "phrase" && ["pass", "seed"].contains(&before.as_str()))
        || (last == "code" && CODES.contains(&before.as_str()));
    if sure && !ABOUT.contains(&last) {
        return Some(Level::Surely);
    }
    let phrase = matches!(last, "key" | "keys") && KINDS_OF_KEY.contains(&before.as_str());
    if KEYS.iter().any(|stem| joined.contains(stem)) || phrase {
        return Some(if ABOUT.contains(&last) { Level::Perhaps } else { Level::Key });
    }
    let perhaps = has(PERHAPS) || (last.ends_with("key") && !joined.contains("public"));
    (sure || (perhaps && !has(PUBLIC))).then_some(Level::Perhaps)
}

/// Returns whether the value behind `name` is the whole rest of its line.
pub fn takes_the_line(name: &str) -> bool {
    let joined = parts(name).concat();
    ["authorization", "cookie", "wpapassphrase", "chpasswd"].iter().any(|stem| joined.contains(stem))
}

/// Returns whether `name` needs a sign before its value: in a sentence a word behind it is just a word.
pub fn needs_a_sign(name: &str) -> bool {
    let joined = parts(name).concat();
    ["credential", "cookie", "authorization", "pwd", "priv", "pin"].iter().any(|stem| joined.contains(stem))
}

/// Returns what a word on the way to hexadecimal digits says about them: that they are a key, that they are none, or
/// nothing.
pub fn says_key(word: &str) -> Option<bool> {
    let parts = parts(word);
    let has = |list: &[&str]| parts.iter().any(|part| list.contains(&part.as_str()));
    if has(PUBLIC) || word.contains('/') {
        return Some(false);
    }
    level(word, "").is_some().then_some(true)
}

/// Returns the parts of a name in small letters: `clientKey-data2` has `client`, `key` and `data`.
fn parts(name: &str) -> Vec<String> {
    let mut parts = vec![String::new()];
    let mut last = ' ';
    for letter in name.chars() {
        let hump = letter.is_ascii_uppercase() && last.is_ascii_lowercase();
        if !letter.is_ascii_alphabetic() || hump {
            parts.push(String::new());
        }
        if let Some(part) = parts.last_mut().filter(|_| letter.is_ascii_alphabetic()) {
            part.push(letter.to_ascii_lowercase());
        }
        last = letter;
    }
    parts.retain(|part| !part.is_empty());
    parts
}

/// Anywhere in a name.
#[rustfmt::skip]
const SURE: &[&str] = &[
    "password", "passwd", "passwort", "kennwort", "passphrase", "motdepasse", "contrasena", "senha", "wachtwoord",
    "passcode", "secret", "token", "credential", "authorization", "bearer", "cookie", "mnemonic", "pinvalue",
    "rocommunity", "rwcommunity", "macaroon", "sshpass", "apikey", "certificatekey", "recoverycode", "backupcode",
    "unlockcode", "seedphrase",
];
/// As one part of a name.
#[rustfmt::skip]
const SURE_PARTS: &[&str] = &[
    "pass", "passin", "passout", "psk", "pw", "pwd", "otp", "totp", "community", "priv", "privateexponent", "userpin",
    "userpw", "bindpw", "rootpw", "adminpw", "authtok",
];
/// Before "code".
const CODES: &[&str] = &["recovery", "backup", "verification", "unlock"];
/// Anywhere in a name, for keys that may be named by a path as well.
#[rustfmt::skip]
const KEYS: &[&str] = &[
    "privatekey", "accesskey", "authkey", "encryptionkey", "enckey", "cryptkey", "sharedkey", "masterkey", "signingkey",
    "recoverykey", "accountkey", "sessionkey", "hmackey", "aeskey", "wepkey", "wpakey", "keydata", "keymaterial",
    "unlockkey", "lukskey", "volumekey", "statickey", "symmetrickey", "rawkey", "keystring",
];
/// Before "key".
#[rustfmt::skip]
const KINDS_OF_KEY: &[&str] = &[
    "private", "access", "api", "auth", "encryption", "aes", "shared", "preshared", "pre-shared", "master", "session",
    "hmac", "recovery", "account", "wep", "wifi", "unlock", "luks", "symmetric", "static",
];
const PERHAPS: &[&str] = &["key", "keys", "auth", "pin", "seed", "salt", "sig", "signature"];
/// A name that ends so is about a secret, and its value is something else.
#[rustfmt::skip]
const ABOUT: &[&str] = &[
    "file", "path", "dir", "directory", "name", "type", "ttl", "flags", "policy", "expiry", "expires", "expiration",
    "length", "len", "size", "count", "mode", "url", "uri", "endpoint", "age", "timeout", "authentication", "required",
    "enabled", "disabled", "version", "algorithm", "method", "bucket", "review", "lifetime", "max", "min", "seconds",
    "created", "source", "provider", "manager", "management", "mgmt", "format", "usage", "slot", "exists", "changed",
    "updated", "agent", "console", "wall",
];
/// A name or word with one of these is about something that everybody may see.
#[rustfmt::skip]
const PUBLIC: &[&str] = &[
    "public", "pub", "sha", "digest", "digests", "hash", "fingerprint", "fingerprints", "checksum", "id", "ids", "uuid",
    "boot", "machine", "cluster", "member", "leader", "invocation", "generation", "serial", "commit", "revision",
    "version", "manifest", "manifests", "cert", "certificate", "file", "path", "type", "usage", "algorithm", "size",
    "image", "layer", "signer", "mac",
];
