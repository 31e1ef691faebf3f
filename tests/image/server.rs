//! The hardware of a virtual machine that resembles a server: SATA disk, two Intel ports, a screen, a serial line.

use std::path::{Path, PathBuf};

/// Its board, and the media that its owner has attached.
#[derive(Debug, Clone, Default)]
pub struct Server {
    /// A read-only USB disk, which boots first.
    pub medium: Option<PathBuf>,
    /// A CD.
    pub seed: Option<PathBuf>,
    /// Another SMBIOS UUID than the machine's own.
    pub uuid: Option<&'static str>,
    pub without_tpm: bool,
    /// True for an NVMe disk in place of the SATA disk.
    pub nvme: bool,
    /// True for logical sectors of 4,096 bytes.
    pub is_4kn: bool,
    /// QEMU's arguments for further devices.
    pub devices: Vec<String>,
}

impl Server {
    /// Returns QEMU's arguments. The second port has no cable.
    pub fn arguments(&self, disk: &Path, console: &Path, keyboard: &Path) -> Vec<String> {
        let sectors = if self.is_4kn { ",logical_block_size=4096,physical_block_size=4096" } else { "" };
        let mut pairs = vec![
            ("-m", "3072".to_owned()),
            // An idle master takes four fifths of one emulated processor, and a login then makes etcd miss its deadlines.
            ("-smp", "2".into()),
            ("-vga", "std".into()),
            // Like a controller with a protected cache. Flushes to the host's shared disk fail quorate's latency check.
            ("-drive", format!("if=none,id=disk,cache=unsafe,file={}", disk.display())),
            (
                "-device",
                format!(
                    "{},drive=disk,bootindex=2{sectors}",
                    if self.nvme { "nvme,serial=boot" } else { "ide-hd,bus=ide.0" }
                ),
            ),
            ("-device", "e1000e,netdev=lan,mac=52:54:00:00:00:01,romfile=".into()),
            ("-device", "e1000e,id=spare,mac=52:54:00:00:01:01,romfile=".into()),
            (
                "-chardev",
                format!("socket,id=line,path={},server=on,wait=off,logfile={}", keyboard.display(), console.display()),
            ),
            ("-serial", "chardev:line".into()),
        ];
        for (id, file, device) in
            [("medium", &self.medium, "usb-storage,bootindex=1"), ("seed", &self.seed, "ide-cd,bus=ide.1")]
        {
            if let Some(file) = file {
                pairs.push(("-drive", format!("if=none,id={id},format=raw,readonly=on,file={}", file.display())));
                pairs.push(("-device", format!("{device},drive={id}")));
            }
        }
        pairs.into_iter().flat_map(|(flag, value)| [flag.to_owned(), value]).chain(self.devices.clone()).collect()
    }
}
