//! Finds the services that this master runs and a new image lacks.
//!
//! The check comes before the installation, because the next boot starts an installed image whatever the rollout has
//! decided. It comes again before the reboot, for an image that was installed by hand.

use super::DeliveryError;
use quorate_base::paths::Paths;
use quorate_system::systemd::bus::Bus;

/// The key of os-release that lists an image's services, without their suffix.
pub const KEY: &str = "BAREOS_SERVICES";
/// Services that come and go with the versions of systemd and quorate. The list leaves them out.
const UNLISTED: [&str; 2] = ["systemd-", "quorate-"];
/// An image without these is never blessed on a master with Kubernetes, so stopping them is no remedy.
const KUBERNETES: [&str; 2] = ["kubelet", "containerd"];
/// The service that opens an encrypted /var.
const UNLOCK: &str = "bareos-var";

/// Checks an image with these `listed` services. An image without a list is checked only at its boot.
///
/// # Errors
/// It cannot open /var, it lacks a running service, or systemd does not answer.
pub async fn check(paths: &Paths, listed: Option<String>) -> Result<(), DeliveryError> {
    if paths.encrypted_var().exists() && !listed.iter().flat_map(|it| it.split_whitespace()).any(|it| it == UNLOCK) {
        return Err(DeliveryError::CannotUnlock);
    }
    let Some(listed) = listed else { return Ok(()) };
    let running = async { Bus::connect().await?.running_services_of_image().await };
    let services = lacking(&running.await.map_err(Box::new)?, &listed);
    if services.is_empty() { Ok(()) } else { Err(DeliveryError::Lacks { services }) }
}

fn lacking(running: &[String], listed: &str) -> Vec<String> {
    let is_lacking = |name: &&str| {
        !UNLISTED.iter().any(|prefix| name.starts_with(prefix)) && !listed.split_whitespace().any(|it| it == *name)
    };
    let names = running.iter().map(|unit| unit.trim_end_matches(".service"));
    let mut lacking: Vec<_> = names.filter(is_lacking).map(str::to_owned).collect();
    lacking.sort_unstable();
    lacking
}

pub(super) fn remedy(lacking: &[String]) -> String {
    if lacking.iter().any(|name| KUBERNETES.contains(&name.as_str())) {
        return "build a higher version with KUBERNETES=RELEASE, and apply that".into();
    }
    // The mask keeps a socket from starting the service again.
    format!(
        "build a higher version with their packages in PACKAGES, and apply that; to drop these services instead, run \
         'systemctl mask --runtime --now {}' on each master",
        lacking.join(" ")
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_encrypted_master_refuses_an_image_that_cannot_unlock_it() {
        let root = tempfile::tempdir().unwrap();
        let paths = Paths::below(root.path());
        assert!(check(&paths, None).await.is_ok());
        std::fs::create_dir_all(paths.encrypted_var()).unwrap();
        for listed in [None, Some("ssh".into())] {
            assert!(matches!(check(&paths, listed).await, Err(DeliveryError::CannotUnlock)));
        }
    }

    #[test]
    fn the_image_leaves_out_the_same_services() {
        let script = include_str!("../../../image/mkosi.finalize");
        let excluded: Vec<_> = script.split("! -name '").skip(1).filter_map(|rest| rest.split("*'").next()).collect();
        assert_eq!(excluded, UNLISTED);
        assert!(script.contains(&format!("echo \"{KEY}=")));
    }

    #[test]
    fn only_running_services_count_and_no_remedy_stops_kubelet() {
        let running = ["ssh", "kubelet", "iscsid", "systemd-udevd", "quorate-etcd"].map(|it| format!("{it}.service"));
        assert!(lacking(&running, "iscsid kubelet rpcbind ssh").is_empty());
        let both = lacking(&running, "iscsid-old ssh");
        assert_eq!(both, ["iscsid", "kubelet"]);
        assert!(!remedy(&both).contains("systemctl") && remedy(&both[..1]).contains("--now iscsid'"));
    }
}
