//! `quorate enrol`: the request for certificates that this host shows, for `quorate pki sign`.

use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::paths::Paths;
use quorate_base::{sanitize, sayln, warnln};
use quorate_master::pki::request;
use quorate_workstation::files::input;
use serde_json::json;
use std::path::PathBuf;

/// Arguments of `quorate enrol`.
#[derive(Debug, clap::Args)]
pub struct EnrolArgs {
    /// Report as JSON
    #[arg(long)]
    json: bool,
    /// Use the files below this directory in place of '/'
    #[arg(long, value_name = "DIR", default_value = "/", hide = true)]
    root: PathBuf,
}

/// Prints the request to standard output, and its fingerprint beside it: `ssh m1 quorate enrol >m1.csr` keeps the one
/// and shows the other.
///
/// # Errors
/// When this host asks for nothing.
pub fn run(args: &EnrolArgs) -> Result<Exit> {
    let paths = Paths::below(&args.root);
    let Some((file, request, text)) = request(&paths) else {
        return Err(anyhow!(
            "this host has no certificate request: it has a certificate, or no manifest yet; see 'quorate status'"
        ))
        .context(Exit::Refused);
    };
    let fingerprint = request.fingerprint().to_string();
    if args.json {
        let told = json!({ "master": request.name, "fingerprint": fingerprint, "file": file, "request": text });
        input::print_json(&told);
        return Ok(Exit::Fine);
    }
    sayln!("{}", text.trim_end());
    warnln!(
        "{} asks for a certificate; the fingerprint of its key is {fingerprint}",
        sanitize::sentence(&request.name)
    );
    warnln!(
        "on the workstation: quorate pki sign {}.csr --fingerprint {fingerprint}",
        sanitize::sentence(&request.name)
    );
    Ok(Exit::Fine)
}
