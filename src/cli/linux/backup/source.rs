//! The places in which the workstation looks for backups: a directory, a bucket, or the masters and the site's folder.

use crate::cli::cluster::LoginArgs;
use anyhow::{Context, Result};
use quorate_base::exit::Exit;
use quorate_base::ident::ClusterId;
use quorate_base::paths::Paths;
use quorate_master::backup::store::bucket::Access;
use quorate_master::backup::store::{Store, Unreadable};
use quorate_master::backup::{Record, context};
use quorate_master::runtime;
use quorate_model::manifest::{self, Manifest};
use quorate_workstation::backups::{download, site_store};
use quorate_workstation::bail_as;
use quorate_workstation::files::input;
use quorate_workstation::remote::backups::{Listed, folder};
use quorate_workstation::remote::ssh::{Login, in_parallel};
use std::path::{Path, PathBuf};

/// Arguments of `quorate backup list`.
#[derive(Debug, clap::Args)]
pub struct StoreArgs {
    /// The manifest, for the backups on the masters or in its store; or a directory with backups
    #[arg(default_value = "manifest.yaml")]
    pub(super) store: PathBuf,
    /// The cluster id of the manifest, where a directory serves several
    #[arg(long, value_name = "ID")]
    pub(super) cluster: Option<String>,
    /// The key to an object store, as the AWS command line keeps it [default: ~/.aws/credentials]
    #[arg(long, value_name = "FILE")]
    pub(super) credentials: Option<PathBuf>,
    #[command(flatten)]
    pub(super) login: LoginArgs,
}

/// The backups that the workstation can reach.
#[derive(Default)]
pub(super) struct Source {
    /// All of them, the oldest first.
    pub records: Vec<Record>,
    pub unreadable: Vec<Unreadable>,
    /// The errors of the masters that could not be asked.
    pub silent: Vec<String>,
    store: Option<(Store, Vec<Record>)>,
    on_masters: Vec<Listed>,
}

impl Source {
    pub fn open(args: &StoreArgs) -> Result<Self> {
        if args.store.is_dir() {
            return Self::of(in_directory(&args.store, args.cluster.as_deref())?);
        }
        let Ok(manifest) = input::in_force(&args.store)?.map(|parsed| parsed.manifest) else {
            let path = args.store.display();
            bail_as!(Usage, "'{path}' is not a valid manifest; 'quorate check {path}' says why");
        };
        let (cluster, site) = (&manifest.cluster_id, site_store(&args.store));
        match &manifest.backup.to {
            manifest::Store::Bucket(bucket) => {
                let home = || std::env::home_dir().unwrap_or_default().join(".aws/credentials");
                let shared = || std::env::var_os("AWS_SHARED_CREDENTIALS_FILE").map(PathBuf::from);
                let key = args.credentials.clone().or_else(shared).unwrap_or_else(home);
                let access = Access::of_file(&Paths::below(Path::new("/")), bucket, &key).context(Exit::Usage)?;
                Self::of(Store::in_bucket(bucket, cluster, access).context(Exit::Failed)?)
            }
            manifest::Store::Directory(mounted) if mounted.join(folder(cluster)).is_dir() => {
                Self::of(Store::in_directory(mounted, cluster))
            }
            _ if site.join(folder(cluster)).is_dir() => {
                Ok(Self::of(Store::in_directory(&site, cluster))?.with_masters(&manifest, &args.login.login()))
            }
            _ => Ok(Self::default().with_masters(&manifest, &args.login.login())),
        }
    }

    fn of(store: Store) -> Result<Self> {
        let (records, unreadable) = runtime::start()?.block_on(store.records()).context(Exit::Failed)?;
        Ok(Self { store: Some((store, records.clone())), records, unreadable, ..Self::default() })
    }

    fn with_masters(mut self, manifest: &Manifest, login: &Login) -> Self {
        let servers: Vec<_> = manifest.servers().map(|server| login.to(server.entry())).collect();
        for listed in in_parallel(&servers, |server| server.backups(manifest)) {
            match listed {
                Ok(listed) => self.on_masters.extend(listed),
                Err(error) => self.silent.push(error.to_string()),
            }
        }
        self.records.extend(self.on_masters.iter().filter_map(|it| serde_json::from_slice(&it.text).ok()));
        self.records.sort_by_key(Record::stem);
        self.records.dedup_by_key(|record| record.stem());
        self
    }

    /// Returns where a backup lies, if there are several places.
    pub fn places(&self, record: &Record) -> Option<String> {
        let masters =
            self.on_masters.iter().filter(|it| it.record.object == record.object).map(|it| it.master.name.as_str());
        let all: Vec<_> = self.store_with(record).map(|_| "here").into_iter().chain(masters).collect();
        (!self.on_masters.is_empty() || !self.silent.is_empty()).then(|| all.join(", "))
    }

    fn store_with(&self, record: &Record) -> Option<&Store> {
        self.store.as_ref().filter(|(_, records)| records.contains(record)).map(|(store, _)| store)
    }

    fn on_master(&self, record: &Record) -> Result<&Listed> {
        self.on_masters.iter().find(|it| it.record.object == record.object).context("no master has that backup")
    }

    /// Copies the encrypted snapshot to the new file `to`.
    pub fn fetch(&self, record: &Record, to: &Path) -> Result<()> {
        match self.store_with(record) {
            Some(store) => Ok(runtime::start()?.block_on(store.fetch(record, to))?),
            None => download(self.on_master(record)?, "age", record.object, to),
        }
    }

    /// Copies the file with the manifest, the signers and the history, if the backup has one.
    pub fn fetch_context(&self, record: &Record, to: &Path) -> Result<()> {
        let Some(digest) = record.context else { return Ok(()) };
        let Some(store) = self.store_with(record) else {
            return download(self.on_master(record)?, context::EXTENSION, digest, to);
        };
        let sealed = runtime::start()?.block_on(store.context(record))?.map_err(anyhow::Error::msg)?;
        Ok(quorate_base::durable::replace(to, &sealed, 0o600, None)?)
    }
}

fn in_directory(directory: &Path, cluster: Option<&str>) -> Result<Store> {
    if let Some(text) = cluster {
        let cluster: ClusterId = text.to_ascii_lowercase().parse().context(Exit::Usage)?;
        return Ok(Store::in_directory(directory, &cluster));
    }
    match Store::clusters(directory).context(Exit::Failed)?.as_slice() {
        [only] => Ok(Store::in_directory(directory, only)),
        [] => bail_as!(Failed, "'{}' has no backups of quorate", directory.display()),
        several => {
            let all = several.iter().map(ToString::to_string).collect::<Vec<_>>().join(", ");
            bail_as!(Usage, "the store serves several clusters; name one by '--cluster': {all}")
        }
    }
}
