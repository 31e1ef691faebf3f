//! Pinning a CA in a manifest as it was written: one line more, every other byte as it was.

use anyhow::Result;
use quorate_base::durable;
use quorate_base::ident::Digest;
use quorate_model::manifest::parse::parse;
use quorate_model::manifest::{Manifest, signature_file};
use std::path::Path;

/// The result of pinning.
#[derive(Debug, PartialEq, Eq)]
pub enum Pinning {
    /// The file pins the CA now.
    Done,
    /// The file is as it was, for this reason.
    No(&'static str),
}

/// Pins `ca` in `file` when that is a manifest that pins none. A file that would not be a manifest with that one
/// change is left alone.
pub fn into_file(file: &Path, ca: &Digest) -> Result<Pinning> {
    let text = match quorate_base::limited::read(file, quorate_model::manifest::parse::MOST_BYTES as u64) {
        Ok(text) => text,
        Err(_) if !file.exists() => return Ok(Pinning::No("it is not there")),
        Err(_) => return Ok(Pinning::No("it cannot be read")),
    };
    if signature_file(file).exists() {
        return Ok(Pinning::No("it is signed already"));
    }
    match in_any_style(&text, ca) {
        Ok(text) => {
            durable::replace(file, text.as_bytes(), mode(file)?, None)?;
            Ok(Pinning::Done)
        }
        Err(why) => Ok(Pinning::No(why)),
    }
}

/// Returns the text with the pin in it, also for JSON or a manifest that has a `pki` of its own.
pub(super) fn in_any_style(text: &[u8], ca: &Digest) -> Result<String, &'static str> {
    let inserted = || {
        let before = parse("", text).ok().map(|parsed| parsed.manifest).filter(|before| before.ca.is_none())?;
        quorate_model::manifest::next::with_authorities(std::str::from_utf8(text).ok()?, *ca, &before.trust)
    };
    pinned(text, ca).or_else(|why| inserted().ok_or(why))
}

/// Returns who may read the file now.
#[cfg(unix)]
fn mode(file: &Path) -> std::io::Result<u32> {
    use std::os::unix::fs::PermissionsExt;
    Ok(std::fs::metadata(file)?.permissions().mode() & 0o777)
}

#[cfg(not(unix))]
fn mode(_: &Path) -> std::io::Result<u32> {
    Ok(0o644)
}

/// Returns the text with the pin in it, before everything else that 'spec' holds.
fn pinned(text: &[u8], ca: &Digest) -> Result<String, &'static str> {
    let before = parse("manifest.yaml", text).map_err(|_| "it is not valid, see 'quorate check'")?.manifest;
    if before.ca.is_some() {
        return Err("it pins a CA already");
    }
    let text = std::str::from_utf8(text).map_err(|_| "it is not text")?;
    let lines: Vec<&str> = text.split_inclusive('\n').collect();
    if lines.iter().any(|line| line.trim_start().starts_with("pki:")) {
        return Err("it has a 'pki' of its own");
    }
    let spec = lines.iter().position(|line| line.split('#').next().unwrap_or_default().trim_end() == "spec:");
    let spec = spec.ok_or("its 'spec' is not written line by line")?;
    let first = lines[spec + 1..].iter().find(|line| !line.trim().is_empty() && !line.trim().starts_with('#'));
    let indent: String = first.into_iter().flat_map(|line| line.chars().take_while(|char| *char == ' ')).collect();
    let pin = format!("{indent}pki: {{ ca: \"sha256:{ca}\" }}   # bundles of another CA are refused\n");
    let with = lines[..=spec].concat() + &pin + &lines[spec + 1..].concat();
    let after = parse("manifest.yaml", with.as_bytes()).map(|parsed| parsed.manifest);
    // Nothing is left to belief: the result is read, and differs by the pin alone.
    let pinned = after.as_ref().is_ok_and(|after| after.ca == Some(*ca));
    let unchanged = after.is_ok_and(|after| Manifest { ca: None, digest: before.digest, ..after } == before);
    if pinned && unchanged { Ok(with) } else { Err("its 'spec' is not written line by line") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pin_is_one_line_and_everything_else_stays() {
        let text = include_str!("../../../spec/examples/three-masters.yaml");
        let text: String = text.split_inclusive('\n').filter(|line| !line.contains("pki:")).collect();
        let ca = Digest::of(b"ca");
        let with = pinned(text.as_bytes(), &ca).unwrap();
        let added: Vec<&str> = with.lines().filter(|line| !text.lines().any(|old| old == *line)).collect();
        assert_eq!(added, [format!("  pki: {{ ca: \"sha256:{ca}\" }}   # bundles of another CA are refused")]);
        assert_eq!(with.lines().count(), text.lines().count() + 1);
        assert_eq!(pinned(with.as_bytes(), &ca), Err("it pins a CA already"));
    }

    #[test]
    fn a_file_that_cannot_be_changed_by_one_line_is_left_alone() {
        let text = include_str!("../../../spec/examples/three-masters.yaml");
        let windows = text.replace('\n', "\r\n");
        for (text, why) in [
            ("nothing".to_owned(), "it is not valid, see 'quorate check'"),
            (format!("{text}  pki: {{}}\n"), "it has a 'pki' of its own"),
            (text.replace("\nspec:", "\n'spec':"), "its 'spec' is not written line by line"),
        ] {
            assert_eq!(pinned(text.as_bytes(), &Digest::of(b"")), Err(why));
        }
        // Whatever the line ends are, the result is a manifest or the file stays.
        assert!(pinned(windows.as_bytes(), &Digest::of(b"")).map_or(true, |text| parse("x", text.as_bytes()).is_ok()));
        let root = tempfile::tempdir().unwrap();
        assert_eq!(into_file(&root.path().join("none"), &Digest::of(b"")).unwrap(), Pinning::No("it is not there"));
    }
}
