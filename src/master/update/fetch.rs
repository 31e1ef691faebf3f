//! One attempt to have a version here: every file of it, each as the manifest vouches for it.

use super::source::{Source, SourceError};
use super::staging::{Staging, StagingError};
use super::sums::{self, Listed};
use super::{DeliveryError, here};
use crate::intake;
use quorate_base::clock::now;
use quorate_base::durable::DurableError;
use quorate_base::ident::Digest;
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_base::{durable, sanitize};
use quorate_model::manifest::image::Image;
use quorate_model::reboot_lock::rollout::delivery::{Delivery, DownloadRequest, Stage, Trouble};
use quorate_system::https::FetchError;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Readable for status, which any user may ask.
const MODE: u32 = 0o644;
/// Between two tries while a server is away.
const PAUSE: Duration = Duration::from_secs(5);
/// Between two accounts of a file that grows.
const TOLD_EVERY: Duration = Duration::from_secs(2);
/// The list beside the files.
pub(super) const LIST: &str = "SHA256SUMS";

/// Returns the account of the last errand here.
pub fn account(paths: &Paths) -> Option<Delivery> {
    sanitize::json(&std::fs::read(paths.delivery()).ok()?).ok()
}

/// The writer of that account.
pub(super) struct Accountant<'a> {
    paths: &'a Paths,
    kept: Delivery,
}

impl<'a> Accountant<'a> {
    /// Goes on from what is known of the last attempt.
    pub(super) fn new(paths: &'a Paths, errand: DownloadRequest) -> Self {
        let trouble = account(paths).filter(|last| last.errand == errand).and_then(|last| last.trouble);
        Self { paths, kept: Delivery { errand, at: now(), stage: Stage::Failed, trouble } }
    }

    /// Writes how far it is.
    pub(super) fn tell(&mut self, stage: Stage) -> Result<(), DurableError> {
        (self.kept.at, self.kept.stage) = (now(), stage);
        // A tree of strings and numbers: there is nothing in it that JSON could not say.
        let text = serde_json::to_vec(&self.kept).unwrap_or_default();
        durable::replace(&self.paths.delivery(), &text, MODE, None)
    }

    /// Writes how it ended.
    pub(super) fn end(mut self, stage: Stage, error: Option<&DeliveryError>) -> Result<Delivery, DurableError> {
        self.kept.trouble = error.map(|error| Trouble { what: sanitize::line(&chain(error)), remedy: error.remedy() });
        self.tell(stage)?;
        Ok(self.kept)
    }
}

/// Brings every file of the version that `image` asks for, and goes on trying for `patience` while a server is away.
/// None when the manifest names no source, or this host has no use for the version.
///
/// # Errors
/// The account cannot be written. Whatever else went wrong is in it.
pub async fn fetch(
    paths: &Paths,
    image: &Image,
    patience: Duration,
    tell: &mut dyn FnMut(&str),
) -> Result<Option<Delivery>, DurableError> {
    let Some(errand) = super::errand(image).filter(|_| here::lacks(paths, &image.version)) else { return Ok(None) };
    let mut accountant = Accountant::new(paths, errand);
    let until = Instant::now() + patience;
    loop {
        match attempt(paths, image, &mut accountant).await {
            Ok(()) => return accountant.end(Stage::Fetched, None).map(Some),
            Err(error) if error.passes() && Instant::now() + pause(&error) < until => {
                tell(&format!("{}; trying again", chain(&error)));
                sleep(pause(&error)).await;
            }
            Err(error) => return accountant.end(Stage::Failed, Some(&error)).map(Some),
        }
    }
}

fn pause(error: &DeliveryError) -> Duration {
    match error {
        DeliveryError::Source(SourceError::Fetch(FetchError::Failing { retry_after: Some(asked), .. })) => {
            PAUSE.max(*asked)
        }
        _ => PAUSE,
    }
}

async fn attempt(paths: &Paths, image: &Image, accountant: &mut Accountant<'_>) -> Result<(), DeliveryError> {
    let Some(offered) = &image.source else { return Ok(()) };
    let source = Source::open(&offered.place, paths, intake::trust_files::clock(paths).now)?;
    let id = intake::trust_files::image_id(paths).ok().flatten().ok_or(DeliveryError::Nameless)?;
    let staging = Staging::open(&paths.deliveries(), &offered.sha256).map_err(StagingError::from)?;
    let files = list(&source, &staging, &id, image, offered.sha256).await?;
    for listed in &files {
        if staging.path(&listed.name).exists() {
            continue;
        }
        let fetched = file(&source, &staging, listed, accountant).await;
        if let Err(DeliveryError::Staging(StagingError::Room { .. })) = &fetched {
            // What is here already takes room that etcd may need.
            staging.clear().map_err(StagingError::from)?;
        }
        fetched?;
    }
    Ok(())
}

/// Returns the files of the version, by the list that the manifest vouches for.
async fn list(
    source: &Source,
    staging: &Staging,
    id: &str,
    image: &Image,
    expected: Digest,
) -> Result<Vec<Listed>, DeliveryError> {
    let name = sums::name(id, &image.version);
    let kept = std::fs::read(staging.path(LIST)).ok().filter(|text| Digest::of(text) == expected);
    let text = match kept {
        Some(text) => text,
        None => {
            let text = source.list(&name).await?;
            let found = Digest::of(&text);
            if found != expected {
                return Err(DeliveryError::OtherList { place: source.place(&name), found, expected });
            }
            durable::replace(&staging.path(LIST), &text, 0o600, None).map_err(StagingError::from)?;
            text
        }
    };
    sums::read(&text, id, &image.version).map_err(|why| DeliveryError::Unusable { place: source.place(&name), why })
}

/// Brings one file. What an earlier attempt left of it may be of another one: then all of it comes once more.
async fn file(
    source: &Source,
    staging: &Staging,
    listed: &Listed,
    accountant: &mut Accountant<'_>,
) -> Result<(), DeliveryError> {
    loop {
        let mut part = staging.part(&listed.name).map_err(StagingError::from)?;
        let resumed = part.bytes() > 0;
        let mut told: Option<Instant> = None;
        let mut tell = |have_bytes, of_bytes| {
            if told.is_none_or(|told| told.elapsed() >= TOLD_EVERY) {
                told = Some(Instant::now());
                // The next piece brings the next account.
                let _ignored = accountant.tell(Stage::Fetches { file: listed.name.clone(), have_bytes, of_bytes });
            }
        };
        source.complete(&listed.name, &mut part, &mut tell).await?;
        match staging.keep(part, listed).map_err(StagingError::from)? {
            Ok(()) => return Ok(()),
            Err(_) if resumed => {}
            Err(found) => {
                let (place, expected) = (source.place(&listed.name), listed.digest);
                return Err(DeliveryError::OtherFile { place, found, expected });
            }
        }
    }
}
