//! The common part of verbs that read a manifest: reading the file, and printing findings.

use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::{colour, out, sanitize, warnln};
use quorate_model::manifest::Manifest;
use quorate_model::manifest::parse::{MOST_BYTES, Parsed, parse, parse_in_force};
use quorate_model::yaml::finding::{Finding, Findings, Look, Weight};
use serde_json::Value as Json;
use std::fs::File;
use std::io::Read;
use std::path::Path;

/// Reads a whole file, `-` for standard input, of at most the size of a manifest.
///
/// # Errors
/// When it cannot be read or is larger: that is a mistake on the command line.
pub fn read(path: &Path) -> Result<Vec<u8>> {
    read_at_most(path, MOST_BYTES as u64)
}

/// Reads a file of keys, certificates or signatures, however an editor has saved it.
pub fn text(path: &Path) -> Result<String> {
    read(path).map(|bytes| quorate_base::text::lossy(&bytes))
}

/// Reads a whole file of at most `most` bytes.
///
/// # Errors
/// As [`read`].
pub fn read_at_most(path: &Path, most: u64) -> Result<Vec<u8>> {
    let bytes = beginning(path, most)?;
    if bytes.len() as u64 > most {
        let why =
            anyhow!("'{}' is larger than the limit of {most} bytes; check that it is the right file", path.display());
        return Err(why).context(Exit::Usage);
    }
    Ok(bytes)
}

/// Reads up to `most` bytes and one more, for a caller that refuses a larger file in its own words.
pub fn beginning(path: &Path, most: u64) -> Result<Vec<u8>> {
    let reader: Box<dyn Read> = if path == Path::new("-") {
        Box::new(std::io::stdin())
    } else {
        let hint = if path == Path::new("manifest.yaml") && !path.exists() {
            "; begin with 'quorate init > manifest.yaml', or for an existing cluster, 'quorate fetch --from ADDRESS'"
        } else {
            ""
        };
        let named = || format!("cannot open '{}'{hint}", path.display());
        Box::new(File::open(path).with_context(named).context(Exit::Usage)?)
    };
    let mut bytes = Vec::new();
    reader
        .take(most + 1)
        .read_to_end(&mut bytes)
        .with_context(|| format!("cannot read '{}'", path.display()))
        .context(Exit::Usage)?;
    Ok(bytes)
}

/// Reads and checks the manifest in a file.
///
/// # Errors
/// When the file cannot be read. What is wrong with its content is the inner result.
pub fn manifest(path: &Path) -> Result<(Vec<u8>, Result<Parsed, Findings>)> {
    let bytes = beginning(path, MOST_BYTES as u64)?;
    let parsed = parse(&sanitize::path(path), &bytes);
    Ok((bytes, parsed))
}

/// Reads a manifest as a host does that has it in force.
///
/// # Errors
/// As [`manifest`].
pub fn in_force(path: &Path) -> Result<Result<Parsed, Findings>> {
    Ok(parse_in_force(&sanitize::path(path), &beginning(path, MOST_BYTES as u64)?))
}

/// Prints findings to stderr, as a compiler does.
pub fn print(findings: &Findings) {
    let coloured = colour::wanted(&std::io::stderr());
    out::warn(format_args!("{}", findings.render(if coloured { Look::Coloured } else { Look::Plain })));
}

/// Prints the findings that make a manifest unacceptable, and tells how the process ends.
pub fn refuse(findings: &Findings, json: bool) -> Exit {
    let exit = exit_of(findings);
    if json {
        print_json(&serde_json::json!({ "verdict": exit.to_string(), "findings": findings.to_json() }));
    } else {
        print(findings);
        let count = findings.list().iter().filter(|finding| finding.weight != Weight::Warning).count();
        warnln!("quorate: {exit}: {count} finding{}", if count == 1 { "" } else { "s" });
    }
    exit
}

/// Prints one JSON document.
pub fn print_json(json: &Json) {
    out::json(json);
}

/// Returns how findings end the process. Mistakes are named before refusals: they have to be repaired first.
pub fn exit_of(findings: &Findings) -> Exit {
    match findings.heaviest() {
        Some(Weight::Unsafe) => Exit::Refused,
        Some(Weight::Warning) => Exit::Fine,
        Some(Weight::Invalid) | None => Exit::Invalid,
    }
}

/// Reads a valid manifest and its text.
pub fn valid_manifest(file: &Path) -> Result<(String, Manifest)> {
    let (bytes, parsed) = manifest(file)?;
    let manifest = accepted(file, parsed)?;
    Ok((String::from_utf8(bytes)?, manifest))
}

/// Reads a manifest only to find its hosts. The file in force may break a newer rule, and must still reach them.
/// A mistake in the lists of hosts is refused all the same: a command could act on the wrong host, or on none.
pub fn host_list(file: &Path) -> Result<Manifest> {
    let (bytes, parsed) = manifest(file)?;
    let parsed = parsed.or_else(|findings| {
        // Errors become warnings in a stored manifest. A real warning is the same in both lists.
        let is_host_error = |it: &Finding| {
            ["spec.masters", "spec.workers"].iter().any(|list| it.field.starts_with(list))
                && !findings.list().contains(it)
        };
        let stored = parse_in_force(&sanitize::path(file), &bytes)?;
        if stored.warnings.list().iter().any(is_host_error) { Err(findings) } else { Ok(stored) }
    });
    accepted(file, parsed)
}

fn accepted(file: &Path, parsed: Result<Parsed, Findings>) -> Result<Manifest> {
    parsed.map(|parsed| parsed.manifest).or_else(|findings| {
        print(&findings);
        Err(anyhow!("correct '{}' as shown above", sanitize::path(file))).context(exit_of(&findings))
    })
}
