//! Looks at what keeps strangers out of this host, for status.

use crate::status::protection::{Protection, is_verity, secure_boot};
use std::fs;
use std::io::ErrorKind;
use std::os::unix::fs::MetadataExt;
use std::path::Path;

/// The variable by which firmware says whether it starts only what is signed (EFI_GLOBAL_VARIABLE).
const SECURE_BOOT: &str = "SecureBoot-8be4df61-93ca-11d2-aa0d-00e098032b8c";

/// Returns what shows on this host. The firewall is the daemon's to tell.
pub fn protection() -> Protection {
    look(Path::new("/sys"), fs::metadata("/usr").ok().map(|usr| usr.dev()))
}

/// Returns how the firmware and the programs are protected.
fn look(sys: &Path, device: Option<u64>) -> Protection {
    let variables = sys.join("firmware/efi/efivars");
    let secure_boot = match fs::read(variables.join(SECURE_BOOT)) {
        Ok(variable) => secure_boot(&variable),
        // Firmware that knows no Secure Boot has no such variable; without any there is no such firmware, or it cannot
        // be seen.
        Err(error) if error.kind() == ErrorKind::NotFound => {
            let any = fs::read_dir(&variables).is_ok_and(|mut variables| variables.next().is_some());
            any.then_some(false)
        }
        Err(_) => None,
    };
    let verity = device.and_then(|device| {
        let device = format!("{}:{}", nix::sys::stat::major(device), nix::sys::stat::minor(device));
        let block = sys.join("dev/block").join(device);
        match fs::read_to_string(block.join("dm/uuid")) {
            Ok(uuid) => Some(is_verity(&uuid)),
            // An overlay, or a file system of several devices, is no block device.
            Err(error) if error.kind() == ErrorKind::NotFound => block.exists().then_some(false),
            Err(_) => None,
        }
    });
    Protection { secure_boot, verity, firewall: None }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_shows_is_told() {
        let sys = tempfile::tempdir().unwrap();
        let device = Some(nix::sys::stat::makedev(253, 0));
        assert_eq!(look(sys.path(), device), Protection::default(), "a container");
        let variables = sys.path().join("firmware/efi/efivars");
        fs::create_dir_all(&variables).unwrap();
        assert_eq!(look(sys.path(), None), Protection::default(), "nothing is mounted there");
        fs::write(variables.join("BootOrder-8be4df61-93ca-11d2-aa0d-00e098032b8c"), [7, 0, 0, 0, 1]).unwrap();
        assert_eq!(look(sys.path(), None).secure_boot, Some(false), "a firmware without Secure Boot");
        fs::write(variables.join(SECURE_BOOT), [6, 0, 0, 0, 1]).unwrap();
        let block = sys.path().join("dev/block/253:0");
        fs::create_dir_all(&block).unwrap();
        let seen = look(sys.path(), device);
        assert_eq!((seen.secure_boot, seen.verity), (Some(true), Some(false)), "a plain disk");
        fs::create_dir(block.join("dm")).unwrap();
        for (uuid, expected) in [("CRYPT-VERITY-0f1e-root\n", true), ("LVM-0f1e\n", false)] {
            fs::write(block.join("dm/uuid"), uuid).unwrap();
            assert_eq!(look(sys.path(), device).verity, Some(expected), "{uuid}");
        }
    }
}
