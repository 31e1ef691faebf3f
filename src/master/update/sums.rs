//! The list of the files that a version consists of, as sha256sum(1) writes it. Pure.
//!
//! The manifest vouches for the list, and the list for each file and its name: the names carry the identifiers by which
//! a root and its hashes find each other at boot.

use quorate_base::ident::Digest;
use quorate_base::version::ImageVersion;

/// Many times what a list of a few files takes.
pub const MOST_BYTES: usize = 64 << 10;
/// A version has three files, or a few more where an image has further partitions.
const MOST_FILES: usize = 32;

/// One file of a version.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Listed {
    /// Its name.
    pub name: String,
    /// Its digest.
    pub digest: Digest,
}

/// Returns the name of the list.
pub fn name(id: &str, version: &ImageVersion) -> String {
    format!("{id}_{version}.SHA256SUMS")
}

/// Returns the files that the list names.
///
/// # Errors
/// Says which line is not as it should be.
pub fn read(text: &[u8], id: &str, version: &ImageVersion) -> Result<Vec<Listed>, String> {
    let text = std::str::from_utf8(text).map_err(|_| "it is not text".to_owned())?;
    let stem = format!("{id}_{version}.");
    let mut files: Vec<Listed> = Vec::new();
    for (number, line) in (1..).zip(text.lines()) {
        let file = line.split_once(' ').and_then(|(digest, rest)| {
            let name = rest.strip_prefix([' ', '*'])?;
            Some(Listed { name: name.to_owned(), digest: digest.parse().ok()? })
        });
        let file = file.ok_or_else(|| format!("line {number} is not 'DIGEST  NAME', as sha256sum writes it"))?;
        // Plain names alone: each becomes a path and a part of a URL.
        let plain = file.name.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"._~^+-".contains(&byte));
        if !plain || !file.name.starts_with(&stem) {
            return Err(format!("line {number} names no file of this version, which begins with '{stem}'"));
        }
        if files.iter().any(|other| other.name == file.name) {
            return Err(format!("line {number} names '{}' for the second time", file.name));
        }
        files.push(file);
    }
    match files.len() {
        0 => Err("it names no file".into()),
        1..=MOST_FILES => Ok(files),
        _ => Err(format!("it names more than {MOST_FILES} files")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_names_files_of_its_version_each_once_and_nothing_else() {
        let two = ImageVersion::parse("2").unwrap();
        let digest = Digest::of(b"x");
        let line = |name: &str| format!("{digest}  {name}\n");
        let read = |text: String| read(text.as_bytes(), "bareos", &two);
        let files = read(line("bareos_2.efi") + &format!("{digest} *bareos_2.root.4f68-1.raw")).unwrap();
        assert_eq!(
            files.iter().map(|file| &*file.name).collect::<Vec<_>>(),
            ["bareos_2.efi", "bareos_2.root.4f68-1.raw"]
        );
        assert_eq!(files[0].digest, digest);
        for (text, expected) in [
            (String::new(), "no file"),
            ("x".into(), "line 1 is not"),
            (line("bareos_2.efi") + "\n", "line 2 is not"),
            (line("bareos_3.efi"), "begins with 'bareos_2.'"),
            (line("bareos_2./../../etc/shadow"), "names no file"),
            (line("../bareos_2.efi"), "names no file"),
            (line("bareos_2.efi?x"), "names no file"),
            (line("bareos_2.efi").repeat(2), "for the second time"),
            ((0..33).map(|number| line(&format!("bareos_2.{number}"))).collect(), "more than 32"),
        ] {
            let why = read(text.clone()).unwrap_err();
            assert!(why.contains(expected), "{text}: {why}");
        }
    }
}
