//! `quorate enrol`: the request for certificates that this host shows, for `quorate pki sign`.

use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::{sanitize, sayln, warnln};
use quorate_master::pki::request;
use quorate_workstation::bail_as;
use quorate_workstation::files::input;
use serde_json::json;

/// Arguments of `quorate enrol`.
#[derive(Debug, clap::Args)]
pub struct EnrolArgs {
    /// Report as JSON
    #[arg(long)]
    json: bool,
    #[command(flatten)]
    root: super::Root,
}

/// Prints the request to standard output, and its fingerprint beside it: `ssh m1 quorate enrol >m1.csr` keeps the one
/// and shows the other.
///
/// # Errors
/// When this host asks for nothing.
pub fn run(args: &EnrolArgs) -> Result<Exit> {
    let Some((file, request, text)) = request(&args.root.paths()) else {
        bail_as!(
            Refused,
            "this host has no certificate request: it has a certificate, or no manifest yet; see 'quorate status'"
        );
    };
    let fingerprint = request.fingerprint().to_string();
    if args.json {
        let told = json!({ "master": request.name, "fingerprint": fingerprint, "file": file, "request": text });
        input::print_json(&told);
        return Ok(Exit::Fine);
    }
    sayln!("{}", text.trim_end());
    let name = sanitize::sentence(&request.name);
    warnln!("{name} asks for a certificate; the fingerprint of its key is {fingerprint}");
    warnln!("on the workstation: quorate pki sign {name}.csr --fingerprint {fingerprint}");
    Ok(Exit::Fine)
}
