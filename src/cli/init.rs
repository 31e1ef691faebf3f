//! `quorate init --masters 3`: a commented starter manifest on stdout, valid as it is.
//!
//! Without `--hosts` or `--master`, its addresses and host names are examples. The cluster id is drawn anew each time,
//! because two clusters with one id would accept each other's manifests.

mod advice;
pub(super) mod keys;
mod site;

use anyhow::{Context, Result, anyhow};
use quorate_base::exit::Exit;
use quorate_base::ident::{Digest, Generation, NodeName};
use quorate_base::say;
use quorate_model::manifest::parse::parse;
use quorate_model::pki::bundle::fingerprint;
use quorate_model::quorum::policy::{Acknowledgements, Ruling};
use quorate_model::quorum::{Environment, policy};
use quorate_workstation::ca::directory::{CaDirectory, CaKind};
use quorate_workstation::files::input;
use std::fmt::Write as _;
use std::path::PathBuf;

/// The probe of a new cluster's API servers. A frozen one loses the VIP within a second.
const API_PROBE: &str = r#"{ https: "https://127.0.0.1:6443/livez", interval: 300ms, fall: 3, rise: 3 }"#;
/// etcd's timing for a new cluster. The masters share one segment, and etcd's default allows for a continent.
const HEARTBEAT: &str =
    "heartbeat: 25ms            # a dead leader is replaced after ten of these; raise it for slow disks";

/// Arguments of `quorate init`.
#[derive(Debug, clap::Args)]
pub struct InitArgs {
    /// Number of masters: 3 or 5, or with --test also 1 or 2
    #[arg(long, value_name = "N", default_value_t = 3)]
    masters: usize,
    /// Make this one of the masters an arbiter: a small machine that only votes
    #[arg(long, value_name = "NAME")]
    arbiter: Option<NodeName>,
    /// Name of the cluster
    #[arg(long, default_value = "prod-east")]
    name: String,
    /// Write 'environment: test', which allows 1 or 2 masters
    #[arg(long)]
    test: bool,
    /// Directory of the cluster CA; if it exists, the manifest pins that CA
    #[arg(long, value_name = "DIR", default_value = "pki")]
    dir: PathBuf,
    /// The masters will run kubeadm's API servers: give them etcd certificates, and let the VIP follow their health
    #[arg(long)]
    kubernetes: bool,
    #[command(flatten)]
    site: site::Site,
    #[command(flatten, next_help_heading = "With --hosts")]
    login: super::cluster::LoginArgs,
}

/// Prints the starter manifest.
///
/// # Errors
/// When the policy refuses the number of masters, or the name is not one.
pub fn run(args: &InitArgs) -> Result<Exit> {
    let name: quorate_base::ident::ClusterName = args.name.parse().context(Exit::Usage)?;
    let environment = if args.test { Environment::Test } else { Environment::Production };
    let named = args.site.master.len() + args.site.hosts.len();
    let masters = if named == 0 { args.masters } else { named };
    if let Ruling::Refused { why, instead } =
        policy::judge(masters, environment, Generation(1), &Acknowledgements::default())
    {
        let in_a_test = policy::judge(masters, Environment::Test, Generation(1), &Acknowledgements::default());
        let instead = match in_a_test {
            Ruling::Refused { .. } => instead,
            _ if masters == 2 => "add a third master, which may be a small machine that '--arbiter NAME' marks; or start a trial with '--test'".to_owned(),
            _ => "start with 3 masters, or for a trial with '--test'".to_owned(),
        };
        return Err(anyhow!("{why}: {instead}")).context(Exit::Refused);
    }
    let ca = pinned(CaDirectory::at(&args.dir))?;
    let spec = args.site.spec(args.kubernetes, &args.login.login())?;
    let api = (args.kubernetes && spec.is_none()).then(|| site::api(None));
    let mut text = starter(name.as_str(), masters, spec, environment, ca, &random_uuid()?, &now());
    if !args.site.hosts.is_empty() {
        text = text.replacen("id_ed25519\n", "id_ed25519 --packages packages\n", 1);
    }
    text.extend(
        api.map(|api| format!("  {api}\n  networks: {{ pods: [10.244.0.0/16] }}   # as in your CNI plugin's file\n")),
    );
    if let Some(name) = &args.arbiter {
        let unknown =
            || format!("--arbiter {name} names no master; give the name of a --master, or without those m{masters}");
        text = with_arbiter(&text, name).with_context(unknown).context(Exit::Usage)?;
        quorate_base::warnln!(
            "note: if {name}'s disk is smaller than 40 GiB, set 'spec.etcd.quota' to a quarter of it, at most 8GiB"
        );
    }
    match parse("", text.as_bytes()) {
        Ok(parsed) => advice::print(&parsed.advice),
        Err(findings) => {
            advice::print(&findings);
            return Ok(input::exit_of(&findings));
        }
    }
    say!("{text}");
    Ok(Exit::Fine)
}

/// Adds the role to a master's line, in which the name may be quoted.
fn with_arbiter(text: &str, name: &NodeName) -> Option<String> {
    let start =
        [format!("- {{ name: {name},"), format!("- {{ name: \"{name}\",")].into_iter().find(|it| text.contains(it))?;
    Some(text.replacen(&start, &format!("{start} role: arbiter,"), 1))
}

/// Returns the fingerprint of the cluster CA, if there is one. Of a chain, that is the certificate of the CA's key.
fn pinned(directory: CaDirectory) -> Result<Option<Digest>> {
    if !directory.owners()?.is_empty() || directory.is_used()? {
        quorate_base::warnln!(
            "warning: this folder belongs to another cluster; give the new manifest a folder of its own"
        );
        return Ok(None);
    }
    if !directory.ca().exists() {
        return Ok(None);
    }
    let text = String::from_utf8_lossy(&input::read(&directory.ca())?).into_owned();
    if text.matches("BEGIN CERTIFICATE").count() <= 1 {
        return Ok(Some(fingerprint(&text)?));
    }
    let authority =
        quorate_workstation::ca::passphrase::opened(directory)?.authority(CaKind::Cluster).context(Exit::Usage)?;
    Ok(Some(fingerprint(authority.certificate())?))
}

/// Returns the text of a starter manifest.
fn starter(
    name: &str,
    masters: usize,
    site: Option<String>,
    environment: Environment,
    ca: Option<Digest>,
    cluster_id: &str,
    issued_at: &str,
) -> String {
    let environment = match environment {
        Environment::Production => "production",
        Environment::Test => "test",
    };
    let first = if site.is_some() { "Next" } else { "Replace the example addresses and names, then" };
    let mut text = format!(
        "\
# The manifest of one cluster. {first}:
#   quorate apply --key ~/.ssh/id_ed25519
# 'quorate schema' describes every field, for people and for editors.
apiVersion: quorate/v1
kind: ClusterManifest
metadata:
  name: {name}
  clusterId: {cluster_id}   # drawn for this cluster; never use it for another
  generation: 1             # 'quorate apply' raises it with every change
  issuedAt: {issued_at}
spec:
  environment: {environment}
"
    );
    let pin = ca
        .map(|ca| format!("  pki: {{ ca: \"sha256:{ca}\" }}   # bundles of another CA are refused\n"))
        .unwrap_or_default();
    let vrrp = "  vrrp:\n    advertiseInterval: 100ms   # the VIP moves within about three of these\n";
    if let Some(site) = site {
        return format!(
            "{text}{site}{pin}{vrrp}  etcd:   # 'quorate apply' writes the cluster's id here\n    phase: genesis\n    {HEARTBEAT}\n"
        );
    }
    text.push_str(
        "  vip:
    addresses: [10.20.0.100]   # unused, in the masters' subnet; IPv4, IPv6, or one of each
    interface: eth0            # kernel name, alternative name or MAC address
  masters:                     # order = preference for the VIP
",
    );
    for number in 1..=masters {
        let _ = writeln!(
            text,
            "    - {{ name: m{number}, address: 10.20.0.{}, identity: {{ hostname: m{number} }} }}",
            10 + number
        );
    }
    let peer_sync =
        "  # peerSync: true             # lets a master that was off fetch newer generations from its peers\n";
    text.extend([peer_sync, &pin, vrrp]);
    text + &format!(
        "  health:                      # a master whose own API server fails gives way to a healthy one
    - {API_PROBE}
  etcd:
    phase: genesis             # once the cluster has formed, 'quorate apply' writes its id here
    {HEARTBEAT}
"
    )
}

/// Returns a random UUID (RFC 9562 §5.4).
pub(super) fn random_uuid() -> Result<String> {
    let mut bytes = [0_u8; 16];
    getrandom::fill(&mut bytes).map_err(|error| anyhow!("cannot draw a random cluster id: {error}"))?;
    bytes[6] = bytes[6] & 0x0f | 0x40;
    bytes[8] = bytes[8] & 0x3f | 0x80;
    let hex = bytes.map(|byte| format!("{byte:02x}")).concat();
    Ok([&hex[..8], &hex[8..12], &hex[12..16], &hex[16..20], &hex[20..]].join("-"))
}

pub(super) fn now() -> String {
    format!("{:.0}", quorate_base::clock::now())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_starter_manifest_is_valid_as_it_is() {
        for (masters, environment) in
            [(3, Environment::Production), (5, Environment::Production), (1, Environment::Test), (2, Environment::Test)]
        {
            for ca in [None, Some(Digest::of(b"ca"))] {
                let text =
                    starter("trial", masters, None, environment, ca, &random_uuid().unwrap(), "2026-11-22T20:00:00Z");
                let parsed = parse("manifest.yaml", text.as_bytes()).unwrap_or_else(|findings| panic!("{findings}"));
                assert_eq!((parsed.manifest.voters.len(), parsed.manifest.ca), (masters, ca));
            }
        }
    }

    #[test]
    fn cluster_ids_are_drawn_anew() {
        assert_ne!(random_uuid().unwrap(), random_uuid().unwrap());
    }
}
