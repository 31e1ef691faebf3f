//! The parts that an image needs to run on a server, beyond what quorate's units need. A missing one fails no build.

/// Each service: its usual places, and the note if it is in none.
const SERVICES: [(&[&str], &str); 7] = [
    (&["usr/sbin/sshd", "usr/bin/sshd"], "no sshd: 'quorate apply' needs it"),
    (&["usr/lib/systemd/systemd-networkd"], "no systemd-networkd: spec.host.network needs it"),
    (&["usr/lib/systemd/systemd-hostnamed"], "no systemd-hostnamed: spec.host needs it"),
    (&["usr/lib/systemd/systemd-resolved"], "no systemd-resolved: spec.host.dns needs it"),
    (&["usr/lib/systemd/systemd-timesyncd"], "no systemd-timesyncd: spec.host.ntp needs it"),
    (&["etc/ssl/certs/ca-certificates.crt"], "no CA certificates: backups to a public bucket need them"),
    (&["usr/sbin/mount.nfs", "usr/bin/mount.nfs"], "no NFS client: backups to an NFS directory need it"),
];

/// The same for a tree with a kernel.
const FIRMWARE: [(&[&str], &str); 3] = [
    (&["usr/lib/firmware/bnx2x"], "no firmware for Broadcom NetXtreme II network cards"),
    (&["usr/lib/firmware/intel/ice"], "no firmware for Intel E810 network cards"),
    (&["usr/lib/firmware/amd-ucode", "usr/lib/firmware/intel-ucode"], "no microcode for x86 processors"),
];

const DISK_DRIVERS: [&str; 8] =
    ["megaraid_sas", "mpt3sas", "smartpqi", "hpsa", "vmd", "vmw_pvscsi", "hv_storvsc", "uas"];

/// Returns a note for each missing part. `modules` lists the kernel's modules, and is empty in a tree without one.
pub fn notes(exists: impl Fn(&str) -> bool, modules: &str) -> Vec<String> {
    let has_kernel = !modules.is_empty();
    let parts = SERVICES.iter().chain(FIRMWARE.iter().filter(|_| has_kernel));
    let missing = parts.filter(|(places, _)| !places.iter().any(|place| exists(place)));
    let mut notes: Vec<String> = missing.map(|(_, note)| format!("the tree has {note}")).collect();
    let drivers = DISK_DRIVERS.iter().filter(|driver| has_kernel && !modules.contains(&format!("/{driver}.ko")));
    notes.extend(
        drivers.map(|driver| format!("the kernel has no {driver}: it cannot boot from such a disk controller")),
    );
    notes
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn firmware_and_drivers_are_noted_only_beside_a_kernel() {
        assert_eq!(notes(|path| !path.contains("firmware") && !path.contains("sshd"), "").len(), 1);
        let modules = DISK_DRIVERS.map(|driver| format!("kernel/{driver}.ko\n")).concat().replace("hpsa", "other");
        let noted = notes(|path| !path.contains("ucode"), &modules);
        assert!(matches!(&noted[..], [one, two] if one.contains("microcode") && two.contains("hpsa")), "{noted:?}");
    }
}
