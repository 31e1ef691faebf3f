//! For which machine a program is built, by the first bytes of it (System V ABI, "ELF Header"). Nothing is run.

use std::fmt;

/// The machine that a program is built for.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Machine {
    bits: u8,
    little_endian: bool,
    /// `e_machine`.
    number: u16,
}

impl Machine {
    /// Reads the header; nothing when it is no ELF program.
    pub fn of(program: &[u8]) -> Option<Self> {
        let header: &[u8; 20] = program.first_chunk()?;
        let [b'\x7f', b'E', b'L', b'F', class, data, ..] = *header else { return None };
        let little_endian = match data {
            1 => true,
            2 => false,
            _ => return None,
        };
        let number = |at: usize| {
            let bytes = [header[at], header[at + 1]];
            if little_endian { u16::from_le_bytes(bytes) } else { u16::from_be_bytes(bytes) }
        };
        // e_type: a program, or one that may be loaded anywhere. Object files and cores are no programs.
        let is_program = matches!(number(16), 2 | 3);
        let bits = match class {
            1 => 32,
            2 => 64,
            _ => return None,
        };
        is_program.then(|| Self { bits, little_endian, number: number(18) })
    }
}

/// Returns the path of the program that loads this one (`PT_INTERP`), where it is one of 64 bits that needs any.
pub fn loader(program: &[u8]) -> Option<&str> {
    const INTERPRETER: u64 = 3;
    let machine = Machine::of(program).filter(|machine| machine.bits == 64)?;
    let number = |at: usize, length: usize| -> Option<u64> {
        let bytes = program.get(at..at.checked_add(length)?)?.iter().map(|byte| u64::from(*byte));
        let add = |sum, byte| sum << 8 | byte;
        Some(if machine.little_endian { bytes.rev().fold(0, add) } else { bytes.fold(0, add) })
    };
    let place = |at: usize| usize::try_from(number(at, 8)?).ok();
    // e_phoff, e_phentsize and e_phnum; p_type, p_offset and p_filesz.
    let (table, size, count) = (place(32)?, number(54, 2)?, number(56, 2)?);
    let entries = (0..count).filter_map(|at| table.checked_add(usize::try_from(at * size).ok()?));
    let entry = entries.into_iter().find(|at| number(*at, 4) == Some(INTERPRETER))?;
    let start = place(entry.checked_add(8)?)?;
    let text = program.get(start..start.checked_add(place(entry.checked_add(32)?)?)?)?;
    std::str::from_utf8(text).ok().map(|text| text.trim_end_matches('\0'))
}

/// The names that systemd has for them (`ConditionArchitecture=`), and that `ARCHITECTURE=` of os-release(5) takes.
impl fmt::Display for Machine {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let known = match (self.number, self.bits, self.little_endian) {
            (3, 32, true) => "x86",
            // The 32-bit ABI of the same processor.
            (62, 32, true) => "x32",
            (62, 64, true) => "x86-64",
            (40, 32, true) => "arm",
            (183, 64, true) => "arm64",
            (21, 64, true) => "ppc64-le",
            (21, 64, false) => "ppc64",
            (22, 64, false) => "s390x",
            (243, 32, true) => "riscv32",
            (243, 64, true) => "riscv64",
            (258, 64, true) => "loongarch64",
            (number, bits, _) => return write!(f, "ELF machine {number} with {bits} bits"),
        };
        f.write_str(known)
    }
}

#[cfg(test)]
pub(crate) mod tests {
    use super::*;
    use std::path::Path;

    /// Returns the header of a program.
    pub(crate) fn header(class: u8, data: u8, kind: u16, machine: u16) -> Vec<u8> {
        let number = |number: u16| if data == 1 { number.to_le_bytes() } else { number.to_be_bytes() };
        let mut bytes = vec![0x7f, b'E', b'L', b'F', class, data, 1, 0, 0, 0, 0, 0, 0, 0, 0, 0];
        bytes.extend(number(kind));
        bytes.extend(number(machine));
        bytes.resize(64, 0);
        bytes
    }

    #[test]
    fn the_header_tells_the_machine() {
        for (class, data, machine, name) in [
            (2, 1, 62, "x86-64"),
            (1, 1, 62, "x32"),
            (2, 1, 183, "arm64"),
            (2, 2, 21, "ppc64"),
            (2, 1, 21, "ppc64-le"),
            (2, 2, 22, "s390x"),
            (2, 1, 243, "riscv64"),
            (2, 1, 999, "ELF machine 999 with 64 bits"),
        ] {
            assert_eq!(Machine::of(&header(class, data, 3, machine)).unwrap().to_string(), name);
        }
        let this = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        assert_eq!(Machine::of(&this).unwrap().to_string(), std::env::consts::ARCH.replace("x86_64", "x86-64"));
    }

    #[test]
    fn a_program_names_its_loader() {
        let this = std::fs::read(std::env::current_exe().unwrap()).unwrap();
        let linked = loader(&this).unwrap();
        assert!(Path::new(linked).is_absolute() && Path::new(linked).exists(), "{linked}");
        assert_eq!(loader(&header(2, 1, 3, 62)), None, "a static one has none");
        // Wherever the file ends, and wherever its table points.
        assert!((0..this.len().min(1024)).all(|end| loader(&this[..end]).is_none_or(|found| found == linked)));
        let mut wild = this[..1024].to_vec();
        wild[32..64].fill(0xff);
        assert_eq!(loader(&wild), None);
    }

    #[test]
    fn what_is_no_program_tells_none() {
        let (object, core) = (header(2, 1, 1, 62), header(2, 1, 4, 62));
        for bytes in [&b""[..], b"\x7fELF", b"#!/bin/sh\nexec etcd --and --more\n", &object, &core, &[0; 64]] {
            assert_eq!(Machine::of(bytes), None);
        }
    }
}
