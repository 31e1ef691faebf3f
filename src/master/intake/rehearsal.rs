//! Judges a manifest before it is signed, for a dry run. It stores nothing and returns nothing verified.

use super::choice::{Offered, choose};
use super::{Class, IntakeError, class_of, criteria, fallback, kept, rotate};
use crate::intake::trust_files;
use quorate_base::paths::Paths;
use quorate_model::manifest::Manifest;
use quorate_model::manifest::parse::parse;
use quorate_model::trust::clock::Clock;

/// The manifest that this host would accept, or the reason against it.
pub type Verdict = Result<Manifest, (Class, String)>;

/// Judges `text` as if the keys with the fingerprints `signers` had signed it; with none, as if trusted keys had.
pub fn rehearse(text: &str, signers: &[String], paths: &Paths, clock: Clock) -> Result<Verdict, IntakeError> {
    let roots = trust_files::roots(paths)?;
    let kept = kept(paths, &roots, &mut Vec::new())?;
    let clock = kept.as_ref().and_then(|it| clock.not_before(it.in_force.manifest.get().issued_at)).unwrap_or(clock);
    if let Some(why) = roots.current.keyring.objection(signers, &clock).filter(|_| !signers.is_empty()) {
        return Ok(Err((Class::NotTrusted, why)));
    }
    let manifest = match parse("manifest.yaml", text.as_bytes()) {
        Ok(parsed) => parsed.manifest,
        Err(findings) => return Ok(Err((class_of(&findings), findings.to_string()))),
    };
    let image = trust_files::image_version(paths)?;
    let here = criteria(paths, &roots, kept.as_ref(), image.as_ref(), &clock)?;
    let refused = choose(&here, &[Offered { manifest: &manifest, attached: false }]).refused.pop();
    let held = fallback::on_trial(paths)?.map(|why| (Class::Awaited, why)).or_else(|| rotate::unread(&roots.current));
    Ok(refused.map(|(_, class, why)| (class, why)).or(held).map_or(Ok(manifest), Err))
}
