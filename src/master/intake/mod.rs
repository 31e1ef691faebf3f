//! Finds manifests, verifies them, and stores the one that comes into force.
//!
//! The stored manifest is verified again before it is parsed. The highest acceptable generation wins, whatever its source.
//! A refused candidate gets a reason, and leaves the last good manifest in force.
//!
//! `rotate` decides which signers are trusted, `mark` what was accepted before, and `choice` the winner. [`intake`] reads
//! the sources and, in [`Mode::Store`], stores the result.
//!
//! It may use no other folder.

mod choice;
mod fallback;
mod mark;
mod rehearsal;
pub(crate) mod remembered;
mod rotate;
pub mod source;
pub mod store;
pub mod trust_files;

pub use quorate_model::manifest::refusal::Class;
pub use rehearsal::{Verdict, rehearse};
pub use remembered::{earlier, former_masters, generations_before, named_before};

use choice::{Criteria, Offered, choose};
use quorate_base::durable::DurableError;
use quorate_base::ident::{Digest, Generation};
use quorate_base::journal::chain;
use quorate_base::paths::Paths;
use quorate_model::manifest::Manifest;
use quorate_model::manifest::parse::{Parsed, parse, parse_in_force};
use quorate_model::trust;
use quorate_model::trust::clock::Clock;
use quorate_model::trust::keyring::Keyring;
use quorate_model::trust::rollback::Least;
use quorate_model::trust::rotation::Root;
use quorate_model::trust::{Purpose, Verified};
use quorate_model::yaml::finding::{Findings, Weight};
use serde::Serialize;
use source::pair::PairError;
use source::{Candidate, Origin, Where};
use store::{Mark, Record, StoreError, Stored};
use trust_files::{ImageError, Roots};

/// The mode of an intake: with or without keeping an accepted manifest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// Accept: store it and put it in force.
    Store,
    /// Say what would be accepted; change nothing.
    DryRun,
}

/// The result of the intake.
#[derive(Debug)]
pub struct Intake {
    /// The manifest that this host keeps to; none before the first was accepted.
    pub in_force: Option<InForce>,
    /// The change that this is to what was in force.
    pub change: Change,
    /// Everything that was found and is not in force, with its reason; the order is that of precedence.
    pub refused: Vec<Refused>,
    /// Notes for an administrator, such as lines of the signer list that are not used.
    pub notes: Vec<String>,
}

/// The manifest that this host keeps to.
#[derive(Debug, Clone)]
pub struct InForce {
    /// The manifest.
    pub manifest: Verified<Manifest>,
    /// The place where it was found when it was accepted.
    pub origin: String,
    /// The signers whose signatures made it count.
    pub signers: Vec<String>,
    /// Risks that it takes, in one line each.
    pub warnings: Vec<String>,
}

/// The change that an intake made.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
#[serde(rename_all = "camelCase")]
pub enum Change {
    /// Nothing.
    Nothing,
    /// A manifest was put in force; in [`Mode::DryRun`]: would be.
    Accepted {
        /// The generation in force before.
        from: Option<Generation>,
        /// The generation in force now.
        to: Generation,
    },
}

/// Something that was found and is not in force, with its origin as a value: what is attached is judged otherwise.
/// Plans show it as `reconcile::story::Refusal`, the status document as `status::RefusedDrop`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct Refused {
    /// The place where it was found.
    pub origin: Origin,
    /// Of which kind the reason is.
    pub class: Class,
    /// The faults and their remedies, in one line per finding, without source text.
    pub why: String,
}

/// The reason why the intake as a whole failed. Nothing that was dropped can cause this.
#[derive(Debug, thiserror::Error)]
pub enum IntakeError {
    /// The image does not say whom to trust.
    #[error("cannot load the trusted keys")]
    Image(#[from] ImageError),
    /// The store of what this host accepted earlier cannot be read or added to.
    #[error("cannot access the accepted manifests")]
    Store(#[from] StoreError),
    /// An accepted trust file cannot be kept.
    #[error("the trust file cannot be stored")]
    Trust(#[from] DurableError),
}

/// A candidate that is signed and valid, by itself.
#[derive(Debug, Clone)]
struct Offer {
    origin: Origin,
    stored: Stored,
    in_force: InForce,
}

impl Offer {
    fn offered(&self) -> Offered<'_> {
        Offered { manifest: self.in_force.manifest.get(), attached: self.origin.is_attached() }
    }
}

/// Finds, verifies, judges and, in [`Mode::Store`], keeps.
///
/// # Errors
/// When the trust files of the image or this host's own store cannot be read or written. What was dropped never causes
/// one: it is refused.
pub fn intake(paths: &Paths, clock: Clock, mode: Mode) -> Result<Intake, IntakeError> {
    intake_from(Where::Host, paths, clock, mode)
}

/// Returns the manifest in force. A drop counts only once a run of reconcile has accepted it.
///
/// # Errors
/// As [`intake`].
pub fn in_force(paths: &Paths) -> Result<Option<InForce>, IntakeError> {
    Ok(intake_from(Where::Nowhere, paths, trust_files::clock(paths), Mode::DryRun)?.in_force)
}

/// Returns the manifest in force or, before this host has accepted any, the drop that it would accept.
///
/// # Errors
/// As [`intake`].
pub fn in_force_or_first(paths: &Paths) -> Result<Option<InForce>, IntakeError> {
    match in_force(paths)? {
        None => Ok(intake(paths, trust_files::clock(paths), Mode::DryRun)?.in_force),
        stored => Ok(stored),
    }
}

/// Does what [`intake`] does for the files in one place.
///
/// # Errors
/// As [`intake`].
pub fn intake_from(place: Where<'_>, paths: &Paths, clock: Clock, mode: Mode) -> Result<Intake, IntakeError> {
    let on_trial = fallback::on_trial(paths)?;
    let (roots, mut refused) = rotate::rotate(trust_files::roots(paths)?, paths, clock, mode, on_trial.as_deref())?;
    let keyring = &roots.current.keyring;
    let mut notes: Vec<String> =
        keyring.spoiled().iter().map(|line| format!("{}: {line}", paths.allowed_signers().display())).collect();

    let kept = kept(paths, &roots, &mut refused)?;
    let accepted = kept.as_ref().map(|kept| kept.in_force.manifest.get());
    let known = accepted.and_then(|manifest| clock.not_before(manifest.issued_at));
    if let (Some(manifest), None) = (accepted, known) {
        notes.push(format!(
            "generation {} says that it was issued at {}, and this host's clock says {}: that date is ignored; \
             correct 'metadata.issuedAt' in the next generation",
            manifest.generation,
            manifest.issued_at,
            clock.now.strftime("%FT%TZ")
        ));
    }
    let clock = known.unwrap_or(clock);
    if !clock.trusted {
        notes.push(format!(
            "this host's clock is not synchronised (it says {}); expiry is judged by it until systemd-timesyncd \
             or chrony has synchronised it",
            clock.now.strftime("%FT%TZ")
        ));
    }
    let image = trust_files::image_version(paths)?;
    notes.extend(accepted.and_then(|manifest| choice::image_lags(image.as_ref(), manifest)));
    let mut offers = offers(source::look(paths, place), keyring, &clock, accepted, &mut refused);
    let offered: Vec<Offered<'_>> = offers.iter().map(Offer::offered).collect();
    let awaited = |one: &Refused| one.class == Class::Awaited && !one.origin.is_attached();
    let here = criteria(paths, &roots, kept.as_ref(), image.as_ref(), &clock)?;
    let here = Criteria { provisioning_awaited: refused.iter().any(awaited), ..here };
    let mut choice = choose(&here, &offered);
    let held = on_trial.map(|why| (Class::Awaited, why)).or_else(|| rotate::unread(&roots.current));
    if let Some((class, why)) = &held {
        choice.refused.extend(choice.accepted.take().map(|at| (at, *class, why.clone())));
    }
    refused.extend(choice.refused.iter().map(|(at, class, why)| Refused {
        origin: offers[*at].origin.clone(),
        class: *class,
        why: why.clone(),
    }));
    refused.sort_by(|one, other| one.origin.cmp(&other.origin));

    let keep = |offer: Offer| -> Result<InForce, IntakeError> {
        if mode == Mode::Store {
            let record = Record { origin: offer.origin.to_string(), accepted_at: clock.now };
            let highest = offer.in_force.manifest.get().mark();
            let mark = Mark { highest, trust_version: roots.current.version };
            store::accept(paths, &mark, &Stored { record: Some(record), ..offer.stored })?;
        }
        Ok(offer.in_force)
    };
    if let Some(at) = choice.accepted {
        let to = offered[at].manifest.generation;
        let change = Change::Accepted { from: accepted.map(|before| before.generation), to };
        let stood_in = accepted.is_some_and(|before| before.stands_in_for.is_some());
        let in_force = Some(keep(offers.swap_remove(at))?);
        refused.retain(|one| !(stood_in && matches!(one.origin, Origin::Accepted(_))));
        return Ok(Intake { in_force, change, refused, notes });
    }
    let Some(kept) = kept else { return Ok(Intake { in_force: None, change: Change::Nothing, refused, notes }) };
    if mode == Mode::Store
        && let Some(unfinished) = &kept.unfinished
    {
        let highest = kept.in_force.manifest.get().mark();
        store::accept(paths, &Mark { highest, trust_version: kept.trust_version }, unfinished)?;
    }
    let mut in_force = kept.in_force;
    if kept.trust_version < roots.current.version && held.is_none() && in_force.manifest.get().stands_in_for.is_none() {
        // The same manifest, signed again by a key that is trusted now, takes the place of the old signature.
        match offers.iter().position(|offer| offer.in_force.manifest.get().digest == in_force.manifest.get().digest) {
            Some(at) => in_force = keep(offers.swap_remove(at))?,
            None => notes.push(format!(
                "the manifest in force was signed under version {} of the trust file, {} is in force; sign it again",
                kept.trust_version, roots.current.version
            )),
        }
    }
    Ok(Intake { in_force: Some(in_force), change: Change::Nothing, refused, notes })
}

fn criteria<'a>(
    paths: &Paths,
    roots: &Roots,
    kept: Option<&'a Kept>,
    image: Option<&'a quorate_base::version::ImageVersion>,
    clock: &'a Clock,
) -> Result<Criteria<'a>, IntakeError> {
    let has_marker = paths.markers().join(quorate_model::manifest::succession::MARKER).try_exists().unwrap_or(true);
    Ok(Criteria {
        in_force: kept.map(|kept| kept.in_force.manifest.get()),
        highest: mark::highest(paths, roots, kept)?,
        least: Least { image: trust_files::least_generation(paths)?, restart: roots.current.restart },
        threshold: roots.current.keyring.threshold(),
        image,
        clock,
        provisioning_awaited: false,
        kept_cluster: kept
            .and_then(|kept| quorate_etcd::marker::refuted::kept_cluster(paths, &kept.in_force.manifest.get().etcd)),
        has_marker,
        is_worker: !has_marker && paths.worker().exists(),
    })
}

fn class_of(findings: &Findings) -> Class {
    if findings.heaviest() == Some(Weight::Unsafe) { Class::Unsafe } else { Class::Invalid }
}

/// The manifest accepted earlier.
struct Kept {
    in_force: InForce,
    /// The newest version of the trust whose keys signed it.
    trust_version: u64,
    /// It is what the mark names, and `current` does not point to it yet: the run that accepted it was killed.
    unfinished: Option<Stored>,
}

impl Kept {
    /// Orders stored manifests: a later trust may have restarted the generations.
    fn rank(&self) -> (u64, Generation) {
        (self.trust_version, self.in_force.manifest.get().generation)
    }
}

/// Opens what was accepted earlier, with the keys that were trusted then: taking a key away stops new input, and does
/// not take down what it signed.
fn kept(paths: &Paths, roots: &Roots, refused: &mut Vec<Refused>) -> Result<Option<Kept>, IntakeError> {
    let current = store::current(paths)?;
    let mark = store::high_water(paths)?;
    let marked = match &mark {
        // Usually the same: nothing to open twice.
        Some(mark) if current.as_ref().is_none_or(|stored| Digest::of(&stored.bytes) != mark.highest.digest) => {
            store::marked(paths, mark)?
        }
        _ => None,
    };
    let mut fault = None;
    let current = current.and_then(|stored| match opened(paths, roots, &stored) {
        Ok(kept) => Some(kept),
        Err(refused) => {
            fault = Some(refused);
            None
        }
    });
    let marked = marked.and_then(|stored| {
        let kept = opened(paths, roots, &stored).ok()?;
        Some(Kept { unfinished: Some(stored), ..kept })
    });
    // A mark that lags behind is what an older program left when it was killed; one that is ahead was set before the
    // switch.
    let kept = match (current, marked) {
        (Some(current), Some(marked)) if marked.rank() > current.rank() => Some(marked),
        (Some(current), _) => Some(current),
        (None, marked) => marked,
    };
    if let Some(mark) = &mark
        && kept.as_ref().is_none_or(|kept| kept.rank() < (mark.trust_version, mark.highest.generation))
        && let Some(Err(mut unread)) = store::marked(paths, mark)?.map(|stored| opened(paths, roots, &stored))
        && let Some(stand_in) = fallback::stand_in(paths, roots, mark, &mut unread)?
    {
        refused.push(unread);
        return Ok(Some(stand_in));
    }
    if kept.is_none() {
        refused.extend(fault);
    }
    Ok(kept)
}

fn opened(paths: &Paths, roots: &Roots, stored: &Stored) -> Result<Kept, Refused> {
    let origin = Origin::Accepted(paths.manifests().join("current").join(source::DROPPED_MANIFEST));
    let found = stored.record.as_ref().map_or_else(|| origin.to_string(), |record| record.origin.clone());
    let open = |root: &Root| {
        open(&origin, found.clone(), stored, &root.keyring, Purpose::InForce).map(|in_force| Kept {
            in_force,
            trust_version: root.version,
            unfinished: None,
        })
    };
    let is_trusted = |opened: &Result<Kept, (Class, String)>| !matches!(opened, Err((Class::NotTrusted, _)));
    let mut opened = open(&roots.current);
    if !is_trusted(&opened) {
        opened = roots.earlier.iter().rev().map(open).find(is_trusted).unwrap_or(opened);
    }
    opened.map_err(|(class, why)| Refused { origin, class, why })
}

/// Returns everything that was found, is signed and is valid by itself, in the order of precedence.
fn offers(
    (candidates, broken): (Vec<Candidate>, Vec<source::Broken>),
    keyring: &Keyring,
    clock: &Clock,
    accepted: Option<&Manifest>,
    refused: &mut Vec<Refused>,
) -> Vec<Offer> {
    refused.extend(broken.into_iter().map(|broken| Refused {
        origin: broken.origin,
        class: match broken.error {
            PairError::Awaited(_) | PairError::BeingWritten(_) => Class::Awaited,
            _ => Class::NotTrusted,
        },
        why: chain(&broken.error),
    }));
    let mut offers = Vec::new();
    for Candidate { origin, bytes, signature } in candidates {
        let in_force = accepted.is_some_and(|manifest| manifest.digest == Digest::of(&bytes));
        let stored = Stored { bytes, signature, record: None };
        match open(&origin, origin.to_string(), &stored, keyring, Purpose::NewInput(clock)) {
            Ok(in_force) => offers.push(Offer { origin, stored, in_force }),
            // A copy of what is in force, whose key has expired or was taken away since: nothing to repair.
            Err(_) if in_force => {}
            Err((class, why)) => refused.push(Refused { origin, class, why }),
        }
    }
    offers
}

/// Verifies and then parses; nothing is parsed before.
fn open(
    origin: &Origin,
    found: String,
    stored: &Stored,
    keyring: &Keyring,
    purpose: Purpose<'_>,
) -> Result<InForce, (Class, String)> {
    let file = origin.to_string();
    let signed = trust::verify(stored.bytes.clone(), &stored.signature, keyring, purpose)
        .map_err(|error| (Class::NotTrusted, chain(&error)))?;
    let mut warnings = Vec::new();
    let manifest = signed
        .bytes
        .try_map(|bytes| {
            let Parsed { manifest, warnings: found, .. } = match purpose {
                Purpose::InForce => parse_in_force(&file, &bytes)?,
                Purpose::NewInput(_) => parse(&file, &bytes)?,
            };
            warnings = found.to_string().lines().map(str::to_owned).collect();
            Ok(manifest)
        })
        .map_err(|findings: Findings| (class_of(&findings), findings.to_string()))?;
    Ok(InForce { manifest, origin: found, signers: signed.signers, warnings })
}

#[cfg(test)]
mod tests;
