//! `quorate check FILE…`: everything that can be said of a manifest without a host, in one pass.

use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::{out, sanitize, say, sayln};
use quorate_model::manifest::parse::Parsed;
use quorate_model::manifest::succession;
use quorate_model::yaml::finding::{Finding, Findings, Weight, sarif};
use quorate_workstation::bail_as;
use quorate_workstation::files::input;
use serde_json::json;
use std::path::{Path, PathBuf};

/// Arguments of `quorate check`.
#[derive(Debug, clap::Args)]
pub struct CheckArgs {
    /// The manifests, or '-' for standard input
    #[arg(value_name = "FILE", default_value = "manifest.yaml")]
    files: Vec<PathBuf>,
    /// The current manifest; also check that a host with it would accept the new one
    #[arg(long, value_name = "OLD")]
    against: Option<PathBuf>,
    /// Output format
    #[arg(long, value_enum, default_value_t = Format::Text, conflicts_with = "json")]
    format: Format,
    /// The same as '--format json'
    #[arg(long)]
    json: bool,
}

/// The forms of findings.
#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Format {
    /// For people, with the source lines underlined
    Text,
    /// One document for each file, for programs
    Json,
    /// Annotations of GitHub Actions
    Github,
    /// SARIF 2.1.0, for code scanning and editors: one log for all files
    Sarif,
}

/// The result for one file.
enum Verdict {
    Accepted(Box<Parsed>),
    /// The file itself, or the one in force, has mistakes.
    Wrong(Findings),
    /// The file is in order, and a host that has the other one in force refuses it.
    MayNotFollow {
        what: String,
        why: String,
        text: String,
    },
}

/// Checks manifests and prints all findings.
///
/// # Errors
/// When a file cannot be read.
pub fn run(args: &CheckArgs) -> Result<Exit> {
    let format = if args.json { Format::Json } else { args.format };
    if args.against.is_some() && args.files.len() > 1 {
        bail_as!(Usage, "--against compares one manifest with another; name one FILE");
    }
    let mut exit = Exit::Fine;
    let mut documents = Vec::new();
    for file in &args.files {
        let verdict = judge(file, args.against.as_deref())?;
        let ended = match format {
            Format::Text => tell(file, &verdict)?,
            Format::Json => document(&verdict),
            Format::Github | Format::Sarif => {
                let (ended, findings) = findings(file, verdict);
                documents.push(findings);
                ended
            }
        };
        // As within one file: mistakes have to be repaired before a refusal can be judged.
        if exit == Exit::Fine || ended == Exit::Invalid {
            exit = ended;
        }
    }
    match format {
        Format::Github => documents.iter().for_each(|findings| say!("{}", findings.to_github())),
        Format::Sarif => out::json(&sarif::log(&documents)),
        Format::Text | Format::Json => {}
    }
    Ok(exit)
}

fn judge(file: &Path, against: Option<&Path>) -> Result<Verdict> {
    let (bytes, parsed) = input::manifest(file)?;
    let mut parsed = match parsed {
        Ok(parsed) => parsed,
        Err(findings) => return Ok(Verdict::Wrong(findings)),
    };
    if let Some(old) = against {
        let before = match input::in_force(old)? {
            Ok(before) => before.manifest,
            Err(findings) => return Ok(Verdict::Wrong(findings)),
        };
        let text = String::from_utf8_lossy(&bytes).into_owned();
        if let Err(why) = succession::follows(&before, &parsed.manifest) {
            let what = format!("'{}' may not follow '{}'", file.display(), old.display());
            return Ok(Verdict::MayNotFollow { what, why, text });
        }
        if let Err(why) = succession::judge_bootstrapped(&before, &parsed.manifest) {
            let warning = Findings::new(&sanitize::path(file), &text, vec![refused_after_bootstrap(why)]);
            parsed.warnings = parsed.warnings.with(&warning);
        }
    }
    Ok(Verdict::Accepted(Box::new(parsed)))
}

/// Returns only a warning, because the workstation cannot know whether the masters have bootstrapped.
fn refused_after_bootstrap(why: String) -> Finding {
    Finding {
        weight: Weight::Warning,
        rule: "succession",
        field: "spec.masters".into(),
        place: 0..0,
        what: "masters that have begun the bootstrap refuse this change".into(),
        why,
        instead: "sign it and run 'quorate apply --dry-run', which asks each master and delivers nothing".into(),
        related: Vec::new(),
    }
}

/// Tells people.
fn tell(file: &Path, verdict: &Verdict) -> Result<Exit> {
    let parsed = match verdict {
        Verdict::Accepted(parsed) => parsed,
        Verdict::Wrong(findings) => return Ok(input::refuse(findings, false)),
        Verdict::MayNotFollow { what, why, .. } => bail_as!(Refused, "{what}: {why}"),
    };
    input::print(&parsed.remarks());
    let manifest = &parsed.manifest;
    let masters = manifest.voters.len();
    sayln!(
        "{}: cluster '{}', generation {}, {masters} master{}, {} may be lost, digest {}",
        sanitize::path(file),
        manifest.name,
        manifest.generation,
        if masters == 1 { "" } else { "s" },
        quorate_model::quorum::tolerance(masters),
        manifest.digest.short(),
    );
    Ok(Exit::Fine)
}

/// Prints the document for programs.
fn document(verdict: &Verdict) -> Exit {
    match verdict {
        Verdict::Accepted(parsed) => {
            let manifest = &parsed.manifest;
            input::print_json(&json!({
                "verdict": Exit::Fine.to_string(),
                "findings": parsed.remarks().to_json(),
                "cluster": manifest.name,
                "clusterId": manifest.cluster_id,
                "generation": manifest.generation,
                "digest": manifest.digest,
                "masters": manifest.voters.len(),
                "mayBeLost": quorate_model::quorum::tolerance(manifest.voters.len()),
            }));
            Exit::Fine
        }
        Verdict::Wrong(findings) => input::refuse(findings, true),
        Verdict::MayNotFollow { why, .. } => {
            input::print_json(&json!({ "verdict": Exit::Refused.to_string(), "why": why }));
            Exit::Refused
        }
    }
}

/// Returns everything as findings: CI knows nothing else.
fn findings(file: &Path, verdict: Verdict) -> (Exit, Findings) {
    match verdict {
        Verdict::Accepted(parsed) => (Exit::Fine, parsed.remarks()),
        Verdict::Wrong(findings) => (input::exit_of(&findings), findings),
        Verdict::MayNotFollow { what, why, text } => {
            let finding = Finding {
                weight: Weight::Unsafe,
                rule: "succession",
                field: String::new(),
                place: 0..0,
                what,
                why,
                instead: "'quorate diff OLD NEW' shows the changes".into(),
                related: Vec::new(),
            };
            (Exit::Refused, Findings::new(&sanitize::path(file), &text, vec![finding]))
        }
    }
}
