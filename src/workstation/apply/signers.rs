//! Adds or removes an administrator in one change: it signs the next trust file, edits the manifest's lists
//! of keys, and applies both.

use super::trust::{self, TrustFile};
use super::{Change, Mode};
use crate::files::draft::Draft;
use crate::files::input;
use crate::remote::cluster::Cluster;
use crate::remote::plan::Obstacle;
use crate::remote::plan::trust::named;
use crate::sign::{Signer, signature_path};
use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::shell::word;
use quorate_base::{durable, not_done, sanitize, warnln};
use quorate_model::manifest::host::joined;
use quorate_model::manifest::next::keys::{with_key, without_key};
use quorate_model::manifest::parse::parse;
use quorate_model::trust::chain::{TrustChain, successor_text};
use quorate_model::trust::keyring;
use quorate_model::trust::rotation::{self, Root, RotationError};
use quorate_model::trust::{MANIFEST_NAMESPACE, Purpose, TRUST_NAMESPACE};
use std::path::Path;

/// One change of the signers.
#[derive(Debug)]
pub enum Edit {
    /// A public key, as its type and Base64 text, and a name for it.
    Add { key: String, name: String },
    /// A signer's name, fingerprint or public key.
    Remove(String),
}

impl Change {
    /// Returns the cluster's trust files.
    pub fn trust_chain(&self) -> Result<(Cluster, TrustChain)> {
        let cluster = Cluster::observe(&self.login, &Draft::read(&self.file)?.manifest, &self.skip)?;
        let chain = trust::of_cluster(&cluster).cloned();
        let silent = Obstacle::first_down(&cluster).err().map(|down| format!(": {down}")).unwrap_or_default();
        Ok((cluster, chain.with_context(|| format!("no master of this cluster tells its signers{silent}"))?))
    }

    /// Makes the change with `key`. It can be repeated.
    pub fn edit_signers(&self, edit: &Edit, key: &Path) -> Result<()> {
        let (cluster, chain) = self.trust_chain()?;
        Obstacle::first_down(&cluster)?;
        let (roots, draft) = (chain.roots(), Draft::read(&self.file)?);
        let current = roots.last().context("the masters' signer list cannot be read")?;
        let signers = current.keyring.signers();
        let mut lines: Vec<_> = signers.iter().map(|it| it.line.clone()).collect();
        let keys = match edit {
            Edit::Add { key, name } => {
                if signers.iter().all(|it| it.public_key() != *key) {
                    lines.push(format!("{name} namespaces=\"{MANIFEST_NAMESPACE},{TRUST_NAMESPACE}\" {key}"));
                }
                let logs_in = self.may_list_key(&draft, key, name, &cluster);
                if !logs_in {
                    not_done!(
                        "let {name} log in; the manifest has no 'spec.host.sshKeys', so add the key to the hosts' authorized_keys"
                    );
                }
                KeyEdit::Add { key: key.clone(), name: name.clone(), logs_in }
            }
            Edit::Remove(who) => {
                let key = find(who, &roots)?.public_key();
                lines = signers.iter().filter(|it| it.public_key() != key).map(|it| it.line.clone()).collect();
                KeyEdit::Remove(key)
            }
        };
        for name in &self.skip {
            warnln!("warning: {name} keeps its signers and SSH keys; once it is back, run 'quorate apply --key KEY'");
        }
        let mut signer = Signer::new(Some(key));
        let trust = if lines.iter().ne(signers.iter().map(|it| &it.line)) {
            Some(sign_next(draft, &keys, current, &lines, &mut signer)?)
        } else {
            chain.file(current.version).map(|(text, signature)| TrustFile::of(current.clone(), text, signature))
        };
        Self { trust, keys: Some(keys), ..self.clone() }.run(Mode::Sign, &mut signer)
    }

    /// Returns whether the key can go into `spec.host.sshKeys`. A new list must neither turn root's logins on for a site
    /// that uses sudo, nor bring a `spec.host` that renames a master.
    fn may_list_key(&self, draft: &Draft, key: &str, name: &str, cluster: &Cluster) -> bool {
        let is_root = self.login.user == "root";
        if let Some(host) = &draft.manifest.host {
            return is_root || !host.ssh_keys.is_empty();
        }
        let edited = with_key(&draft.text, key, name, true).and_then(|it| parse("", it.as_bytes()).ok()?.manifest.host);
        let Some(host) = edited.filter(|_| is_root) else { return false };
        let found = cluster.hostnames();
        let mut names = cluster.hosts.iter().map(|it| &it.master.name);
        names.all(|it| found.get(it).is_some_and(|has| host.names.get(it) == Some(has)))
    }
}

/// The manifest's part of an [`Edit`]. The file changes only once the masters accept it.
#[derive(Debug, Clone)]
pub enum KeyEdit {
    Add { key: String, name: String, logs_in: bool },
    Remove(String),
}

impl KeyEdit {
    pub(super) fn make(&self, draft: &mut Draft) -> Result<()> {
        let edited = match self {
            Self::Add { key, name, logs_in } => with_key(&draft.text, key, name, *logs_in),
            Self::Remove(key) => without_key(&draft.text, key),
        };
        let by_hand =
            "cannot edit 'spec.host.sshKeys' and 'spec.backup.recipients'; do that yourself, and repeat this command";
        draft.set(edited.context(by_hand).context(Exit::Refused)?)
    }
}

/// Returns the signer that `who` means. One that the last version removed counts, so that the command can be repeated.
fn find<'a>(who: &str, roots: &'a [Root]) -> Result<&'a keyring::Signer> {
    let is_meant = |it: &&keyring::Signer| it.name == who || it.fingerprint() == who || it.public_key() == who;
    for root in roots.iter().rev().take(2) {
        let found: Vec<_> = root.keyring.signers().iter().filter(is_meant).collect();
        match found.first() {
            Some(first) if found.iter().all(|it| it.fingerprint() == first.fingerprint()) => return Ok(first),
            Some(_) => {
                let keys = joined(found.into_iter().map(named), ", ");
                crate::bail_as!(Usage, "several keys have that name; give one's fingerprint: {keys}");
            }
            None => {}
        }
    }
    let all = joined(roots.last().iter().flat_map(|it| it.keyring.signers()).map(named), ", ");
    Err(anyhow!("there is no such signer; give a name or fingerprint of these: {all}")).context(Exit::Usage)
}

/// Returns the signed trust file after `current`. If others have to sign too, it saves that and the manifest for them,
/// and ends as waiting.
fn sign_next(
    mut draft: Draft,
    keys: &KeyEdit,
    current: &Root,
    lines: &[String],
    signer: &mut Signer<'_>,
) -> Result<TrustFile> {
    let threshold = current.keyring.threshold();
    if lines.len() < threshold {
        let why = anyhow!("{threshold} keys have to sign, and {} would be left; add another signer first", lines.len());
        return Err(why).context(Exit::Refused);
    }
    let text = successor_text(current, threshold, lines);
    let signature = signer.envelope(TRUST_NAMESPACE, text.as_bytes())?.to_text()?;
    match rotation::succeed(current, text.as_bytes(), &signature, Purpose::NewInput(&trust::clock())) {
        Ok(root) => return Ok(TrustFile::of(root, &text, &signature)),
        Err(_) if threshold > 1 => {}
        Err(RotationError::New(_)) => {
            crate::bail_as!(NotTrusted, "a key cannot remove itself; run this with the key of a signer who stays");
        }
        Err(error) => return Err(error).context("the masters would refuse the change").context(Exit::NotTrusted),
    }
    let path = draft.path.with_file_name("trust.yaml");
    let (file, earlier) = (word(&sanitize::path(&path)), path.exists().then(|| input::read(&path)).transpose()?);
    if earlier.as_deref() != Some(text.as_bytes()) {
        if earlier.is_some_and(|it| !rotation::parse("", &it).is_ok_and(|it| it.version <= current.version)) {
            crate::bail_as!(Refused, "{file} holds another change that is not in force; move it away");
        }
        durable::replace(&signature_path(&path), signature.as_bytes(), 0o644, None)?;
        durable::replace(&path, text.as_bytes(), 0o644, None)?;
    }
    keys.make(&mut draft).and_then(|()| draft.save())?;
    Err(anyhow!(
        "{threshold} keys have to sign {file}. Have the others run 'quorate sign {file} --trust-file --append --key KEY', \
         sign the next manifest together, and run 'quorate apply --trust {file}'"
    ))
    .context(Exit::Waiting)
}
