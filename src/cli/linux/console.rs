//! The lines that `quorate status --watch --console` shows above the status: what identifies this host.

use quorate_base::paths::Paths;
use quorate_base::sanitize;
use quorate_master::intake;
use quorate_master::reconcile::observe;
use quorate_master::vip::link;
use quorate_master::vip::link::Observed;
use quorate_model::manifest::host::ssh_key::SshKey;
use quorate_model::manifest::identity::Fact;
use quorate_model::yaml::read::Scalar;
use std::fs;

/// Returns the header, with an empty line at its end.
pub(super) async fn header(paths: &Paths) -> String {
    let facts = observe::facts(paths).await;
    let known = |name: &str, fact: Fact<String>| match fact {
        Fact::Known(value) if !value.is_empty() => format!("{name}{value}  "),
        _ => String::new(),
    };
    let identity = known("", facts.hostname) + &known("UUID ", facts.uuid) + &known("serial ", facts.serial);
    let mut rows = vec![("server", identity)];
    match link::kernel::observe().await {
        Observed::Links(links) => {
            // Pods and their network add links by the hundred.
            let own = |link: &link::Link| !link.permanent_macs.is_empty() || link.name.starts_with("quorate-");
            for mut link in links.into_iter().filter(own) {
                link.alt_names.clear();
                link.addresses.retain(|net| !net.to_string().starts_with("fe80:"));
                link.mac = link.permanent_macs.first().copied();
                rows.push(("link", link.to_string()));
            }
        }
        Observed::Unknown { why } => rows.push(("link", why)),
    }
    let key = fs::read_to_string(paths.ssh_host_key()).ok().and_then(|text| SshKey::from_text(&text).ok());
    rows.extend(key.map(|key| ("ssh key", key.fingerprint)));
    rows.extend(
        quorate_master::pki::request(paths).map(|(_, request, _)| ("enrol", request.fingerprint().to_string())),
    );
    rows.extend(fs::read_to_string(paths.ignored_seed_files()).ok().map(|note| ("seed", note)));
    if matches!(intake::store::high_water(paths), Ok(None)) {
        rows.push(("seed", "attach the volume that 'quorate seed' wrote for this server".into()));
    }
    let lines = rows.iter().map(|(name, value)| format!("{name:<8} {}\n", sanitize::sentence(value.trim())));
    lines.collect::<String>() + "\n"
}
