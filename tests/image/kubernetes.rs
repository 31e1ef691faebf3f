//! The Kubernetes image on a virtual server. It has what containers lack: cgroups, AppArmor, bonds and its own disk.

use crate::harness::whole::steps;
use crate::metal::{BOOT, M1, single};
use crate::server::Server;
use crate::site::Site;

const FLAGS: &str = "--master m1,10.20.0.11,52:54:00:00:00:01,52:54:00:00:01:01 --bond active-backup \
                     --kubernetes --pods 10.244.0.0/16 --dns 10.20.0.1";

pub fn a_pod_resolves_a_name_and_etcd_outlives_a_full_disk_and_a_power_cut(site: &mut Site) -> anyhow::Result<()> {
    let desk = single(site, FLAGS, "seeds/m1.iso")?;
    desk.accept_host_key(M1, BOOT)?;
    steps(&desk, "disk", &["check_host", "change_network", "load_images", "start", "resolve", "fill_disk"])?;
    site.start(Server::default())?;
    steps(&desk, "disk", &["check_boot", "lose_partition_entry", "import_fresh_image"])?;
    site.start(Server::default())?;
    steps(&desk, "disk", &["check_fresh_image"])
}
