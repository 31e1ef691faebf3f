//! Backups as they lie in the store: encrypted in the format of age(1), part by part, to all recipients.
//!
//! Each master has a key of its own beside the place of its node key, and every backup that it takes is encrypted to it
//! as well: so it can read back and restore what it wrote. It opens no backup of another master.

use age::secrecy::{ExposeSecret, SecretString};
use age::{Decryptor, Encryptor, Identity, Recipient, ssh, x25519};
use quorate_base::durable::DurableError;
use quorate_base::hashing::Hasher;
use quorate_base::ident::Digest;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{durable, warning};
use quorate_system::systemd::credentials::CredentialError;
use quorate_system::systemd::secrets;
use std::fs::{self, File};
use std::io::{self, BufReader, ErrorKind, Read, Write};
use std::path::{Path, PathBuf};
use zeroize::Zeroizing;

/// The name under which this master's own key is sealed: that of its file.
const NAME: &str = "backup.key";

/// The reasons why a backup cannot be encrypted or decrypted.
#[derive(Debug, thiserror::Error)]
pub enum SealError {
    /// This master's own key for backups.
    #[error("this master's key for backups '{}' cannot be used: {why}; move it away, and the next backup makes a new one", path.display())]
    OwnKey {
        /// Its path.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// It cannot be made.
    #[error("this master's key for backups cannot be kept")]
    Keep(#[from] DurableError),
    /// A recipient of the manifest.
    #[error("'{recipient}' cannot be encrypted to: {why}")]
    Recipient {
        /// As written.
        recipient: String,
        /// The cause.
        why: String,
    },
    /// A key file that was named.
    #[error("'{}' is no private key that opens a backup: {why}", path.display())]
    Key {
        /// The file.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// The file is none of ours, damaged, or for others.
    #[error("'{}' cannot be decrypted: {why}", path.display())]
    Closed {
        /// The file.
        path: PathBuf,
        /// The cause.
        why: String,
    },
    /// The file cannot be read, or what is decrypted cannot be written.
    #[error("decrypting '{}' broke off", path.display())]
    BrokeOff {
        /// The file.
        path: PathBuf,
        /// The cause.
        #[source]
        source: io::Error,
    },
}

/// Returns this master's own key, made when there is none.
///
/// # Errors
/// It is there and cannot be used, or cannot be kept.
#[expect(deprecated, reason = "backups are encrypted to X25519 and SSH keys, which every release reads")]
pub fn own_key(paths: &Paths) -> Result<x25519::Identity, SealError> {
    let path = paths.backup_key();
    let unusable = |why: String| SealError::OwnKey { path: path.clone(), why };
    match fs::read(&path).map(|content| secrets::opened(paths, NAME, content.into())) {
        Ok(Ok(key)) => String::from_utf8_lossy(&key).trim().parse().map_err(|why: &str| unusable(why.to_owned())),
        // The key only serves to test new backups, so a lost one is replaced.
        Ok(Err(error @ (CredentialError::Elsewhere(_) | CredentialError::FirmwareChanged))) => {
            let digest = Digest::of(&fs::read(&path).map_err(durable::failed("read", &path))?);
            let archived = path.with_extension(format!("key.lost-{}", digest.short()));
            fs::rename(&path, &archived).map_err(durable::failed("archive", &path))?;
            warning!(BackupKeyReplaced, "'{NAME}' is replaced, and kept as '{}': {error}", archived.display());
            own_key(paths)
        }
        Ok(Err(error @ CredentialError::Locked)) => Err(unusable(error.to_string())),
        Ok(Err(error)) => Err(unusable(format!(
            "{0}; if that lasts, run 'mv {1} {1}.lost': the next backup makes a new key, and the recipients' keys \
             still open the earlier backups",
            chain(&error),
            path.display()
        ))),
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let key = x25519::Identity::generate();
            let text = key.to_string();
            let text = Zeroizing::new(format!("{}\n", text.expose_secret()));
            durable::replace(&path, &secrets::sealed(paths, NAME, &text), 0o600, None)?;
            Ok(key)
        }
        Err(error) => Err(unusable(error.to_string())),
    }
}

/// Encrypts what is written to it into `to`, for `recipients` and `own`.
///
/// # Errors
/// A recipient cannot be used, or the head cannot be written.
#[expect(deprecated, reason = "backups are encrypted to X25519 and SSH keys, which every release reads")]
pub fn writer<W: Write>(
    recipients: &[String],
    own: &x25519::Identity,
    to: W,
) -> Result<Result<age::stream::StreamWriter<W>, io::Error>, SealError> {
    let mut all: Vec<Box<dyn Recipient>> = vec![Box::new(own.to_public())];
    for text in recipients {
        let unusable = |why: String| SealError::Recipient { recipient: text.clone(), why };
        if text.starts_with("age1") {
            let recipient = text.parse::<x25519::Recipient>();
            all.push(Box::new(recipient.map_err(|why| unusable(why.to_owned()))?));
        } else {
            let recipient = text.parse::<ssh::Recipient>();
            all.push(Box::new(recipient.map_err(|why| unusable(format!("{why:?}")))?));
        }
    }
    let encryptor = Encryptor::with_recipients(all.iter().map(AsRef::as_ref));
    let encryptor = encryptor.map_err(|why| SealError::Recipient { recipient: "all".into(), why: why.to_string() })?;
    Ok(encryptor.wrap_output(to))
}

/// The private keys of one file, any of which may open a backup.
pub struct Key(Vec<Box<dyn Identity>>);

impl std::fmt::Debug for Key {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Key")
    }
}

impl From<x25519::Identity> for Key {
    fn from(key: x25519::Identity) -> Self {
        Self(vec![Box::new(key)])
    }
}

impl Key {
    /// Decrypts a small file in memory.
    pub(super) fn decrypt(&self, sealed: &[u8]) -> io::Result<Zeroizing<Vec<u8>>> {
        let reader = Decryptor::new(sealed).and_then(|file| file.decrypt(self.0.iter().map(AsRef::as_ref)));
        let mut plain = Zeroizing::new(Vec::with_capacity(sealed.len()));
        reader.map_err(io::Error::other)?.read_to_end(&mut plain)?;
        Ok(plain)
    }

    /// Reads every OpenSSH key and every key of age-keygen(1) in a file. `ask` returns the passphrase of a key that has
    /// one.
    ///
    /// # Errors
    /// It cannot be read, or is none that can be used, or the passphrase is not its own.
    pub fn read(path: &Path, mut ask: impl FnMut() -> io::Result<String>) -> Result<Self, SealError> {
        let unusable = |why: String| SealError::Key { path: path.to_owned(), why };
        let bytes = quorate_base::limited::read(path, MOST_KEY_BYTES).map_err(|error| unusable(error.to_string()))?;
        let text = Zeroizing::new(quorate_base::text::lossy(&Zeroizing::new(bytes)));
        let mut keys: Vec<Box<dyn Identity>> = Vec::new();
        let mut why = "it holds none in UTF-8; give the private key, not the '.pub' beside it".to_owned();
        for line in text.split(['\n', '\r']).map(str::trim).filter(|line| line.starts_with("AGE-SECRET-KEY-1")) {
            keys.push(Box::new(line.parse::<x25519::Identity>().map_err(|why| unusable(why.to_owned()))?));
        }
        for block in pem::parse_many(text.as_str()).map_err(|error| unusable(error.to_string()))? {
            let width = if block.tag().starts_with("OPENSSH") { 70 } else { 64 };
            let form = pem::EncodeConfig::new().set_line_ending(pem::LineEnding::LF).set_line_wrap(width);
            match ssh::Identity::from_buffer(Zeroizing::new(pem::encode_config(&block, form)).as_bytes(), None) {
                Ok(identity @ ssh::Identity::Unencrypted(_)) => keys.push(Box::new(identity)),
                Ok(ssh::Identity::Encrypted(key)) => {
                    let no_answer =
                        |error| unusable(format!("it has a passphrase, and there is no terminal to ask at: {error}"));
                    let key = key.decrypt(SecretString::from(ask().map_err(no_answer)?));
                    let key = key.map_err(|_| unusable("that is not its passphrase".into()))?;
                    keys.push(Box::new(ssh::Identity::Unencrypted(key)));
                }
                Ok(ssh::Identity::Unsupported(_)) | Err(_) => {
                    why = "only whole ssh-ed25519 keys and those of age-keygen can decrypt".into();
                }
            }
        }
        if keys.is_empty() { Err(unusable(why)) } else { Ok(Self(keys)) }
    }
}

/// Decrypts the file `path` into `to`, part by part; damage in a part is found before the part is written.
///
/// # Errors
/// `key` does not open it, it is damaged or cut off, or it cannot be read or written.
pub fn open(path: &Path, key: &Key, to: &mut impl Write) -> Result<u64, SealError> {
    let closed = |why: String| SealError::Closed { path: path.to_owned(), why };
    let broke_off = |source| SealError::BrokeOff { path: path.to_owned(), source };
    let file = File::open(path).map_err(broke_off)?;
    let reader = Decryptor::new(BufReader::new(file)).and_then(|it| it.decrypt(key.0.iter().map(AsRef::as_ref)));
    // age reports damage as an I/O error too, but without an error number.
    let mut reader = reader.map_err(|error| match error {
        age::DecryptError::Io(source) if source.raw_os_error().is_some() => broke_off(source),
        error => closed(error.to_string()),
    })?;
    let mut part = vec![0; PART_BYTES];
    let mut total = 0;
    loop {
        let read = match reader.read(&mut part) {
            Ok(0) => return Ok(total),
            Ok(read) => read,
            Err(error) if error.kind() == ErrorKind::Interrupted => continue,
            Err(error) if error.raw_os_error().is_some() => return Err(broke_off(error)),
            Err(error) => return Err(closed(format!("{error}: it is damaged or cut off"))),
        };
        to.write_all(part.get(..read).unwrap_or_default()).map_err(broke_off)?;
        total += read as u64;
    }
}

/// Passes bytes on and counts and hashes them.
#[derive(Debug)]
pub struct Hashing<W> {
    to: W,
    hash: Hasher,
}

impl<W: Write> Hashing<W> {
    /// Before the first byte.
    pub fn new(to: W) -> Self {
        Self { to, hash: Hasher::default() }
    }

    /// Returns what was written to, the digest of all that was written, and how much it was.
    pub fn end(self) -> (W, Digest, u64) {
        (self.to, self.hash.digest(), self.hash.bytes())
    }
}

impl<W: Write> Write for Hashing<W> {
    fn write(&mut self, part: &[u8]) -> io::Result<usize> {
        let written = self.to.write(part)?;
        self.hash.update(part.get(..written).unwrap_or_default());
        Ok(written)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.to.flush()
    }
}

/// Returns the digest and the size of a file.
///
/// # Errors
/// It cannot be read.
pub fn digest_of(path: &Path) -> io::Result<(Digest, u64)> {
    let hash = Hasher::of(File::open(path)?)?;
    Ok((hash.digest(), hash.bytes()))
}

const MOST_KEY_BYTES: u64 = 256 << 10;
const PART_BYTES: usize = 64 << 10;

#[cfg(test)]
#[expect(deprecated, reason = "backups are encrypted to X25519 keys")]
mod tests {
    use super::*;
    use ssh_key::private::Ed25519Keypair;
    use ssh_key::{LineEnding, PrivateKey};

    #[test]
    fn a_key_of_another_tpm_is_archived_and_replaced_and_one_that_may_open_later_stays() {
        for (error, lost) in [("KeyBelongsToOtherTPM", true), ("UnexpectedPCRState", true), ("Busy", false)] {
            let root = tempfile::tempdir().unwrap();
            let paths = Paths::below(root.path());
            fs::create_dir_all(paths.state()).unwrap();
            fs::create_dir_all(paths.credentials().parent().unwrap()).unwrap();
            let old = "QUFB".repeat(60).into_bytes();
            fs::write(paths.backup_key(), &old).unwrap();
            let systemd = std::os::unix::net::UnixListener::bind(paths.credentials()).unwrap();
            std::thread::spawn(move || {
                let (mut client, _) = systemd.accept().unwrap();
                io::BufRead::skip_until(&mut BufReader::new(&client), 0).unwrap();
                write!(client, "{{\"error\":\"io.systemd.Credentials.{error}\"}}\0").unwrap();
            });
            assert_eq!(own_key(&paths).is_ok(), lost, "{error}");
            let mut files = fs::read_dir(paths.state()).unwrap();
            assert!(files.any(|file| fs::read(file.unwrap().path()).unwrap() == old));
        }
    }

    fn person(place: &Path, name: &str, seed: u8) -> (String, PathBuf) {
        let key = PrivateKey::from(Ed25519Keypair::from_seed(&[seed; 32]));
        let path = place.join(name);
        fs::write(&path, key.to_openssh(LineEnding::LF).unwrap().as_bytes()).unwrap();
        (key.public_key().to_openssh().unwrap(), path)
    }

    fn sealed(recipients: &[String], own: &x25519::Identity, text: &[u8]) -> Vec<u8> {
        let mut to = Vec::new();
        let mut writer = writer(recipients, own, &mut to).unwrap().unwrap();
        writer.write_all(text).unwrap();
        writer.finish().unwrap();
        to
    }

    #[test]
    fn each_recipient_and_this_master_open_a_backup_and_no_other_key_does() {
        let place = tempfile::tempdir().unwrap();
        let paths = Paths::below(place.path());
        fs::create_dir_all(paths.node_pki()).unwrap();
        let own = own_key(&paths).unwrap();
        let (one, one_key) = person(place.path(), "one", 1);
        let (_, stranger) = person(place.path(), "stranger", 2);
        let file = x25519::Identity::generate();
        let text = b"all secrets of the cluster".repeat(9000);
        let path = place.path().join("backup.age");
        fs::write(&path, sealed(&[one, file.to_public().to_string()], &own, &text)).unwrap();
        let written = fs::read(&path).unwrap();
        assert!(!written.windows(20).any(|part| part == &text[..20]));

        let again = own_key(&paths).unwrap();
        for key in [Key::read(&one_key, silence).unwrap(), Key::from(file), Key::from(again)] {
            let mut to = Vec::new();
            assert_eq!(open(&path, &key, &mut to).unwrap(), text.len() as u64);
            assert!(to == text);
        }
        let error = open(&path, &Key::read(&stranger, silence).unwrap(), &mut Vec::new()).unwrap_err();
        assert!(matches!(error, SealError::Closed { .. }), "{error}");
    }

    #[test]
    fn every_key_of_a_file_is_tried() {
        let place = tempfile::tempdir().unwrap();
        let (mut text, mut recipients) = (String::from('\u{feff}'), Vec::new());
        for seed in [1, 2] {
            let (age, (public, file)) = (x25519::Identity::generate(), person(place.path(), "ssh", seed));
            text += &format!("{}\r\n{}", age.to_string().expose_secret(), fs::read_to_string(file).unwrap());
            recipients.extend([public, age.to_public().to_string()]);
        }
        let [keys, backup] = ["keys", "backup.age"].map(|name| place.path().join(name));
        fs::write(&keys, text).unwrap();
        for recipient in recipients {
            fs::write(&backup, sealed(&[recipient], &x25519::Identity::generate(), b"data")).unwrap();
            assert_eq!(open(&backup, &Key::read(&keys, silence).unwrap(), &mut Vec::new()).unwrap(), 4);
        }
    }

    #[test]
    fn a_flipped_bit_and_a_cut_are_found() {
        let place = tempfile::tempdir().unwrap();
        let own = x25519::Identity::generate();
        let whole = sealed(&[], &own, &vec![7; 200_000]);
        let path = place.path().join("backup.age");
        let key = Key::from(own);
        for at in [10, 190, 300, 70_000, whole.len() - 1] {
            let mut damaged = whole.clone();
            damaged[at] ^= 1;
            fs::write(&path, damaged).unwrap();
            assert!(open(&path, &key, &mut Vec::new()).is_err(), "a bit of byte {at}");
        }
        for length in [0, 10, 190, 70_000, whole.len() - 1] {
            fs::write(&path, &whole[..length]).unwrap();
            assert!(open(&path, &key, &mut Vec::new()).is_err(), "cut to {length}");
        }
    }

    fn silence() -> io::Result<String> {
        Err(io::Error::other("gone"))
    }

    #[test]
    fn a_key_that_opens_nothing_is_refused_with_what_it_is() {
        let place = tempfile::tempdir().unwrap();
        let (public, _) = person(place.path(), "key", 3);
        fs::write(place.path().join("key.pub"), public).unwrap();
        let why = Key::read(&place.path().join("key.pub"), silence).unwrap_err().to_string();
        assert!(why.contains("not the '.pub'"), "{why}");
        let why = Key::read(&place.path().join("none"), silence).unwrap_err().to_string();
        assert!(why.contains("No such file"), "{why}");
    }

    #[test]
    fn a_key_with_a_passphrase_is_used_with_it_and_with_no_other() {
        let place = tempfile::tempdir().unwrap();
        let (public, path) = person(place.path(), "key", 3);
        let key = PrivateKey::from_openssh(fs::read(path).unwrap()).unwrap();
        let kdf = ssh_key::Kdf::Bcrypt { salt: vec![4; 16], rounds: 16 };
        let key = key.encrypt_with(ssh_key::Cipher::Aes256Ctr, kdf, 4, "secret").unwrap();
        let path = place.path().join("encrypted");
        fs::write(&path, key.to_openssh(LineEnding::LF).unwrap().as_bytes()).unwrap();
        let why = Key::read(&path, silence).unwrap_err().to_string();
        assert!(why.contains("it has a passphrase, and there is no terminal to ask at: gone"), "{why}");
        let why = Key::read(&path, || Ok("another".into())).unwrap_err().to_string();
        assert!(why.contains("not its passphrase"), "{why}");

        let backup = place.path().join("backup.age");
        fs::write(&backup, sealed(&[public], &x25519::Identity::generate(), b"all secrets")).unwrap();
        let mut to = Vec::new();
        open(&backup, &Key::read(&path, || Ok("secret".into())).unwrap(), &mut to).unwrap();
        assert_eq!(to, b"all secrets");
    }

    #[test]
    fn a_renewal_of_the_node_key_leaves_the_key_for_backups_alone() {
        let place = tempfile::tempdir().unwrap();
        let paths = Paths::below(place.path());
        fs::create_dir_all(paths.node_pki()).unwrap();
        let before = own_key(&paths).unwrap().to_public().to_string();
        // As pki puts a bundle in force: another directory in the place of the old one.
        let staged = durable::stage(&paths.node_pki()).unwrap();
        durable::exchange(&staged, &paths.node_pki()).unwrap();
        assert_eq!(own_key(&paths).unwrap().to_public().to_string(), before);
    }

    #[test]
    fn a_damaged_key_of_this_master_is_never_replaced() {
        let place = tempfile::tempdir().unwrap();
        let paths = Paths::below(place.path());
        fs::create_dir_all(paths.backup_key().parent().unwrap()).unwrap();
        fs::write(paths.backup_key(), "AGE-SECRET-KEY-1DAMAGED").unwrap();
        assert!(matches!(own_key(&paths), Err(SealError::OwnKey { .. })));
        assert_eq!(fs::read_to_string(paths.backup_key()).unwrap(), "AGE-SECRET-KEY-1DAMAGED");
    }
}
