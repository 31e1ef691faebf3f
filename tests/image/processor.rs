//! The kind of machine that a disk image is for, as QEMU has it.

use std::path::Path;

/// The processor that an image is built for, and runs on.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Processor {
    /// With Secure Boot and a watchdog.
    X86,
    /// On a machine of another kind it takes minutes longer.
    Arm64,
}

impl Processor {
    /// Returns its name, as 'image/build' has it.
    pub fn name(self) -> &'static str {
        match self {
            Self::X86 => "x86-64",
            Self::Arm64 => "arm64",
        }
    }

    /// Returns the program that emulates it.
    pub fn emulator(self) -> &'static str {
        match self {
            Self::X86 => "qemu-system-x86_64",
            Self::Arm64 => "qemu-system-aarch64",
        }
    }

    /// Returns the memory of a firmware that never ran and knows no keys, below the root of the tools.
    pub fn new_firmware(self) -> &'static Path {
        Path::new(match self {
            Self::X86 => "usr/share/OVMF/OVMF_VARS_4M.fd",
            Self::Arm64 => "usr/share/AAVMF/AAVMF_VARS.fd",
        })
    }

    /// Returns the machine around it, with its firmware and its watchdog.
    pub fn arguments(self) -> &'static [&'static str] {
        match self {
            // Secure Boot needs a processor mode in which only the firmware writes what the firmware remembers.
            Self::X86 => &[
                "-machine",
                "q35,smm=on",
                "-global",
                "driver=cfi.pflash01,property=secure,value=on",
                // A fifth level of pages costs an emulator a tenth of its time. An older model would lack a timer that
                // always runs, and its kernel stands still where it gets little of a processor.
                "-cpu",
                // Guests prefer these instructions, which are slow when emulated.
                "max,la57=off,erms=off,fsrm=off,avx2=off,smap=off",
                "-drive",
                "if=pflash,format=raw,readonly=on,file=/usr/share/OVMF/OVMF_CODE_4M.secboot.fd",
                "-device",
                "i6300esb",
                "-action",
                "watchdog=reset",
            ],
            // The newest processors sign their pointers, and an emulator takes most of its time for that.
            Self::Arm64 => &[
                "-machine",
                "virt",
                "-cpu",
                "cortex-a57",
                "-drive",
                "if=pflash,format=raw,readonly=on,file=/usr/share/AAVMF/AAVMF_CODE.fd",
            ],
        }
    }

    /// Returns the device by which it reaches a TPM. On arm64 QEMU has none that Debian's kernel knows, and systemd
    /// would wait for what the firmware promises.
    pub fn tpm(self) -> Option<&'static str> {
        match self {
            Self::X86 => Some("tpm-crb"),
            Self::Arm64 => None,
        }
    }

    /// Returns the name that its kernel has for the second serial line.
    pub fn second_line(self) -> &'static str {
        match self {
            Self::X86 => "ttyS1",
            Self::Arm64 => "ttyAMA1",
        }
    }
}
