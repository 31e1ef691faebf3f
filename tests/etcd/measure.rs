//! A disk that etcd cannot live with, and one that it can: a real file system whose device the kernel slows down.

use crate::genesis::{assert_one_cluster, converge, hosts};
use crate::host::{Ended, PATIENCE};
use crate::world::{NEWEST, Partition, private_mounts, with_etcd};
use quorate_etcd::measure;
use quorate_etcd::measure::take;
use std::fs;
use std::os::linux::fs::MetadataExt;
use std::path::{Path, PathBuf};

/// Writes to the disk in a second that the kernel lets this thread make: each takes more than a tenth of one.
const WRITES: u32 = 8;

/// A control group of block devices for this thread, and what it starts from now on.
struct Slow {
    group: PathBuf,
}

impl Slow {
    /// Slows down the device below `place`; or says why this machine cannot.
    fn below(place: &Path) -> Result<Self, String> {
        let root = Path::new("/sys/fs/cgroup/blkio");
        let device = fs::metadata(place).map_err(|error| error.to_string())?.st_dev();
        let (major, minor) = (nix::sys::stat::major(device), nix::sys::stat::minor(device));
        let slow = Self { group: root.join(format!("quorate-test-{}", std::process::id())) };
        fs::create_dir(&slow.group).map_err(|error| format!("no control group of block devices: {error}"))?;
        slow.write("blkio.throttle.write_iops_device", &format!("{major}:{minor} {WRITES}"))?;
        slow.write("tasks", &nix::unistd::gettid().to_string())?;
        Ok(slow)
    }

    fn write(&self, file: &str, text: &str) -> Result<(), String> {
        fs::write(self.group.join(file), text).map_err(|error| format!("{file}: {error}"))
    }
}

impl Drop for Slow {
    fn drop(&mut self) {
        // Every thread of it has to be out before it can go.
        let tasks = fs::read_to_string(self.group.join("tasks")).unwrap_or_default();
        for task in tasks.lines() {
            let _gone = fs::write(self.group.with_file_name("tasks"), task);
        }
        let _left = fs::remove_dir(&self.group);
    }
}

#[test]
fn a_disk_that_etcd_cannot_live_with_is_refused_with_its_figure_and_a_good_one_is_not() {
    with_etcd(NEWEST, |world| async move {
        private_mounts();
        let mut hosts = hosts(&world, &[1, 2, 3]);
        let data = hosts[2].paths.etcd_data();
        let _partition = match Partition::over(&data, 400) {
            Ok(partition) => partition,
            Err(why) => return println!("SKIPPED: {why}"),
        };
        let slow = match Slow::below(&data) {
            Ok(slow) => slow,
            Err(why) => return println!("SKIPPED: {why}"),
        };
        let ended = hosts[2].reconcile(PATIENCE).await;
        let Ended::Blocked(plan) = ended else { panic!("{ended:?}") };
        let (why, remedy) = (&plan.blocked[0].why, &plan.blocked[0].unblock);
        println!("{why}");
        assert!(why.contains("the disk under etcd's data takes") && why.contains("above 25 ms"), "{plan:?}");
        assert!(remedy.contains("faster disk"), "{remedy}");
        let noted = take::noted(&hosts[2].paths).unwrap();
        assert!(noted.sync.unwrap().p99_us > 25_000 && noted.free_mib.unwrap() > 100, "{noted:?}");
        assert_eq!(noted.round_trip_us.len(), 2, "nothing listens there, and that is an answer: {noted:?}");
        // In status as well.
        let summary = hosts[2].summary().await;
        assert!(summary.advice.iter().any(|advice| advice.what.contains("the disk under etcd's data took")));
        drop(slow);
        // The next run measures anew.
        fs::remove_file(hosts[2].paths.markers().join("measured.json")).unwrap();
        converge(&mut hosts).await;
        assert_one_cluster(&mut hosts).await;
        for host in &hosts {
            let noted = take::noted(&host.paths).unwrap();
            assert_eq!(measure::judge(&noted, &host.desired.settings), Ok(()), "{noted:?}");
        }
    });
}
