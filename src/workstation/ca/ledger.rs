//! The CA directory's record of every certificate that opens etcd. Nothing is ever removed from it.

use crate::ca::directory::{CaDirectory, CaDirectoryError, CaKind, Result};
use quorate_base::durable;
use quorate_base::ident::NodeName;
use quorate_model::manifest::{Identity, Master};
use quorate_model::pki::history::Reason;
use quorate_model::pki::ledger::{Issued, Order};
use std::io;
use std::io::ErrorKind;
use std::path::{Path, PathBuf};

const ORDERS: &str = "orders.json";

impl CaDirectory {
    /// Returns the certificates that `apply` and `seed` would give `master` now.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn current(&self, master: &NodeName) -> Result<Vec<Issued>> {
        let [client, _] = self.etcd_client(master);
        self.certificates_in(&[self.bundle(master), client], master)
    }

    /// Returns all known certificates whose CA is known. Earlier releases left only the current ones.
    ///
    /// # Errors
    /// A file cannot be read.
    pub fn ledger(&self) -> Result<Vec<Issued>> {
        let mut all = Vec::new();
        for folder in [list(&self.place.join("issued"))?, list(&self.place.join("nodes"))?].concat() {
            let name = folder.file_name().and_then(|name| name.to_str()?.parse::<NodeName>().ok());
            let Some(master) = name.filter(|_| folder.is_dir()) else { continue };
            let mut files = list(&folder)?;
            files.retain(|file| file.extension().is_some_and(|kind| kind == "crt" || kind == "pem"));
            all.extend(self.certificates_in(&files, &master)?);
        }
        all.retain(|issued| issued.ca.is_some());
        Ok(all)
    }

    /// Records the certificates in `text`, and those that they are about to replace.
    pub fn record(&self, master: &NodeName, text: &str) -> Result {
        let folder = self.place.join("issued").join(master.as_str());
        durable::directory(&self.place.join("issued"), 0o700)?;
        durable::directory(&folder, 0o700)?;
        let [client, _] = self.etcd_client(master);
        let replaced = [self.read(&self.bundle(master))?, self.read(&client)?];
        let texts = replaced.iter().flatten().map(|text| text.as_str()).chain([text]);
        for block in texts.flat_map(|text| pem::parse_many(text).unwrap_or_default()) {
            let Some(issued) = Issued::read(block.contents(), master, &[]) else { continue };
            let file = folder.join(format!("{}-{}.crt", issued.serial, issued.not_after.as_second()));
            if !file.exists() {
                durable::replace(&file, pem::encode(&block).as_bytes(), 0o644, None)?;
            }
        }
        Ok(())
    }

    /// Returns the requests for new keys of `master`, the latest last.
    pub fn orders(&self, master: &NodeName) -> Result<Vec<Order>> {
        let path = self.bundle(master).with_file_name(ORDERS);
        let Some(text) = self.read(&path)? else { return Ok(Vec::new()) };
        serde_json::from_str(&text).map_err(|error| CaDirectoryError::Read { path, source: error.into() })
    }

    /// Records that the keys in the bundle of `master` are meant to replace its installed ones.
    pub fn keep_order(&self, master: &NodeName, reason: Reason) -> Result {
        let mut orders = self.orders(master)?;
        // The latest order covers all earlier keys.
        orders.retain(|order| order.reason > reason);
        orders.extend(self.current(master)?.into_iter().find(|it| it.is_node).map(|issued| Order { issued, reason }));
        let text = serde_json::json!(orders).to_string();
        Ok(durable::replace(&self.bundle(master).with_file_name(ORDERS), text.as_bytes(), 0o644, None)?)
    }

    /// Records that the keys in the bundle of `master` were made in passing, by a request for another master's.
    pub fn keep_as_by_product(&self, master: &NodeName) -> Result {
        self.mark_all(&self.current(master)?, "unused")
    }

    /// Returns whether `issued` has that record. If a master installs it after all, the cluster learns of it there.
    pub fn is_by_product(&self, issued: &Issued) -> bool {
        self.mark(issued, "unused").exists()
    }

    pub(super) fn mark_all(&self, issued: &[Issued], kind: &str) -> Result {
        issued.iter().try_for_each(|it| Ok(durable::replace(&self.mark(it, kind), &[], 0o644, None)?))
    }

    pub(super) fn mark(&self, issued: &Issued, kind: &str) -> PathBuf {
        self.place.join("issued").join(issued.master.as_str()).join(format!("{}.{kind}", issued.serial))
    }

    /// Returns whether the keys under this master's name were made for a machine with another identity.
    ///
    /// # Errors
    /// The record cannot be read.
    pub fn is_of_other_machine(&self, master: &Master) -> Result<bool> {
        let recorded = self.read(&self.identity_file(master))?;
        Ok(recorded.is_some_and(|recorded| !recorded.lines().eq(identity(master).lines())))
    }

    /// Records the machine that has this master's keys.
    ///
    /// # Errors
    /// The record cannot be written.
    pub fn keep_identity(&self, master: &Master) -> Result {
        Ok(durable::replace(&self.identity_file(master), identity(master).as_bytes(), 0o644, None)?)
    }

    fn identity_file(&self, master: &Master) -> PathBuf {
        self.bundle(&master.name).with_file_name("identity")
    }

    fn certificates_in(&self, files: &[PathBuf], master: &NodeName) -> Result<Vec<Issued>> {
        let texts = files.iter().map(|file| self.read(file)).collect::<Result<Vec<_>>>()?;
        let ca = self.authority_text(CaKind::Cluster)?.unwrap_or_default() + "\n" + &self.known;
        Ok(texts.iter().flatten().flat_map(|text| Issued::all_in(&format!("{ca}{}", text.as_str()), master)).collect())
    }
}

fn identity(master: &Master) -> String {
    let Identity { machine_id, mac, hostname, serial, uuid } = master.identity.clone();
    let values = [machine_id.map(|id| id.to_string()), mac.map(|mac| mac.to_string()), hostname, serial, uuid];
    values.into_iter().flatten().map(|value| value + "\n").collect()
}

fn list(folder: &Path) -> Result<Vec<PathBuf>> {
    let paths = |entries: std::fs::ReadDir| entries.map(|entry| Ok(entry?.path())).collect::<io::Result<_>>();
    match std::fs::read_dir(folder).and_then(paths) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(Vec::new()),
        listed => listed.map_err(|source| CaDirectoryError::Read { path: folder.to_owned(), source }),
    }
}
