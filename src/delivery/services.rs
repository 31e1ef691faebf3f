//! Finds the services that this master runs and an installed image lacks, before the master reboots into it.

use super::os_release;
use crate::journal::chain;
use crate::paths::Paths;
use crate::systemd::bus::Bus;
use crate::turn::roll::Next;
use crate::version::ImageVersion;

/// The key of os-release that lists an image's services, without their suffix.
const KEY: &str = "BAREOS_SERVICES";
/// Services that come and go with the versions of systemd and quorate. The list leaves them out.
const UNLISTED: [&str; 2] = ["systemd-", "quorate-"];

/// Returns why the rollout cannot reboot into `version`, if so. An image without the list is only checked at its boot.
pub async fn obstacle(paths: &Paths, bus: &Bus, version: &ImageVersion) -> Option<Next> {
    let waits = |why| Some(Next::Waits { why, until: "the next run".into() });
    match os_release::value(paths, version, KEY).transpose()? {
        Ok(listed) => match bus.running_services_of_image().await {
            Ok(running) => compare(&running, &listed),
            Err(error) => waits(chain(&error)),
        },
        Err(error) => waits(chain(&error)),
    }
}

fn compare(running: &[String], listed: &str) -> Option<Next> {
    let is_lacking = |name: &&str| {
        !UNLISTED.iter().any(|prefix| name.starts_with(prefix)) && !listed.split_whitespace().any(|it| it == *name)
    };
    let mut lacking: Vec<_> = running.iter().map(|unit| unit.trim_end_matches(".service")).filter(is_lacking).collect();
    lacking.sort_unstable();
    (!lacking.is_empty()).then(|| Next::Stopped {
        why: format!("the image lacks services that this master runs: {}", lacking.join(", ")),
        instead: format!(
            "build a higher version with the earlier KUBERNETES and PACKAGES; if they are no longer needed, run \
             'systemctl stop {}' on each master",
            lacking.join(" ")
        ),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_running_service_that_the_image_lacks_stops_the_rollout() {
        let running = ["ssh", "kubelet", "iscsid", "systemd-udevd", "quorate-etcd"].map(|it| format!("{it}.service"));
        assert_eq!(compare(&running, "iscsid kubelet rpcbind ssh"), None);
        let Some(Next::Stopped { why, .. }) = compare(&running, "iscsid-old ssh") else { panic!("it goes on") };
        assert!(why.ends_with(": iscsid, kubelet"), "{why}");
    }
}
