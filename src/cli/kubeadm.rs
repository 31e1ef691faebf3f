//! `quorate kubeadm MANIFEST`: what kubeadm has to know about the VIP, the masters and etcd, as a
//! `ClusterConfiguration`.

use anyhow::Result;
use quorate_base::exit::Exit;
use quorate_base::say;
use quorate_model::kubernetes::generated::configuration;
use quorate_model::manifest::parse::CLUSTER_RANGES;
use quorate_workstation::files::input;
use std::path::PathBuf;

/// Arguments of `quorate kubeadm`.
#[derive(Debug, clap::Args)]
pub struct KubeadmArgs {
    /// The manifest that names the masters and the VIP
    #[arg(value_name = "MANIFEST", default_value = "manifest.yaml")]
    manifest: PathBuf,
    /// Port of the API servers [default: 'spec.api.port', or 6443]
    #[arg(long, value_name = "PORT")]
    port: Option<u16>,
}

/// Prints the configuration.
///
/// # Errors
/// When the manifest cannot be read.
pub fn run(args: &KubeadmArgs) -> Result<Exit> {
    match input::manifest(&args.manifest)?.1 {
        Ok(parsed) => {
            input::print(&parsed.remarks().only(|finding| finding.rule == CLUSTER_RANGES));
            say!("{}", configuration(&parsed.manifest, args.port));
        }
        Err(findings) => return Ok(input::refuse(&findings, false)),
    }
    Ok(Exit::Fine)
}
