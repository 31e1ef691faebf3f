//! A disk of its own for the data of etcd: one that can be full while the rest of the machine is not.

use super::master::Master;
use super::must;
use std::fs;
use std::process::Command;

/// etcd's logs are 64 MB each.
const BYTES: u64 = 512 << 20;

impl Master {
    fn data(&self) -> std::path::PathBuf {
        self.var().join("lib/quorate-etcd")
    }

    /// Puts the data of etcd on a disk of its own; the master is off.
    pub fn give_disk(&self) -> anyhow::Result<()> {
        let place = self.data();
        let (disk, aside) = (place.with_extension("ext4"), place.with_extension("aside"));
        fs::create_dir_all(&place)?;
        fs::File::create(&disk)?.set_len(BYTES)?;
        must(Command::new("mkfs.ext4").args(["-q", "-F", "-m", "0"]).arg(&disk))?;
        fs::rename(&place, &aside)?;
        fs::create_dir(&place)?;
        must(Command::new("mount").args(["-o", "loop"]).arg(&disk).arg(&place))?;
        // The mount keeps it.
        fs::remove_file(&disk)?;
        must(Command::new("cp").args(["-a", "-T"]).arg(&aside).arg(&place))?;
        fs::remove_dir_all(&aside)?;
        self.forget_location()
    }

    /// After a move on purpose, the master would otherwise report a missing partition (fault 26).
    fn forget_location(&self) -> anyhow::Result<()> {
        match fs::remove_file(self.var().join("lib/quorate/etcd/storage.json")) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }

    /// Puts the data back beside everything else; the master is off.
    pub fn take_disk_back(&self) -> anyhow::Result<()> {
        let place = self.data();
        let aside = place.with_extension("aside");
        must(Command::new("cp").args(["-a"]).arg(&place).arg(&aside))?;
        must(Command::new("umount").arg(&place))?;
        fs::remove_dir(&place)?;
        fs::rename(&aside, &place)?;
        self.forget_location()
    }

    /// Unplugs that disk with all that is on it, where there is one.
    pub(super) fn lose_disk(&self) -> anyhow::Result<()> {
        if must(Command::new("findmnt").args(["--noheadings", "--mountpoint"]).arg(self.data())).is_ok() {
            must(Command::new("umount").arg(self.data()))?;
        }
        Ok(())
    }

    /// Leaves no room on it. This runs outside the master, which unmounts the disk when it shuts down.
    pub fn fill_disk(&self) -> anyhow::Result<()> {
        // Most of it in one moment; the last blocks as anything else would take them.
        let fill = "mountpoint . || exit; fallocate --length \"$(df --block-size=1 --output=avail . | tail -1)\" filler; \
                    ! cat /dev/zero >>filler";
        must(Command::new("sh").args(["-c", fill]).current_dir(self.data())).map(drop)
    }

    /// Gives the room back, whether or not it runs.
    pub fn free_disk(&self) -> anyhow::Result<()> {
        match fs::remove_file(self.data().join("filler")) {
            Err(error) if error.kind() != std::io::ErrorKind::NotFound => Err(error.into()),
            _ => Ok(()),
        }
    }
}
