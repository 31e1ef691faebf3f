//! Reads keepalived's configuration files and the files that they include.

use super::syntax::{self, MOST_BYTES};
use super::{Draft, keepalived};
use std::ffi::OsStr;
use std::path::{Path, PathBuf};

const MOST_MATCHES: usize = 256;

/// Returns the draft of these files, one for each master. `host` is the name that `@NAME` lines are compared with.
///
/// # Errors
/// Names the file, the line and the fault.
pub fn keepalived(files: &[PathBuf], host: Option<&str>) -> Result<Draft, String> {
    let parsed = files.iter().map(|file| syntax::parse(file, &text(file)?, host, &included));
    keepalived::draft(&parsed.collect::<Result<Vec<_>, _>>()?)
}

fn text(file: &Path) -> Result<String, String> {
    let bytes = quorate_base::limited::read(file, MOST_BYTES as u64);
    let bytes = bytes.map_err(|error| format!("cannot read '{}': {error}", file.display()))?;
    let text = quorate_base::text::lossy(&bytes);
    if text.contains('\0') {
        return Err(format!("'{}' is not text; save it as UTF-8", file.display()));
    }
    Ok(text)
}

fn included(from: &Path, pattern: &str) -> Result<Vec<(PathBuf, String)>, String> {
    if pattern.split('/').filter(|part| part.contains(['*', '?', '['])).count() > 2 {
        return Err("this pattern has wildcards on more than two levels; narrow it".into());
    }
    let pattern = Path::new(&glob::Pattern::escape(&from.to_string_lossy())).with_file_name("").join(pattern);
    // glob(3), which keepalived uses, has no recursion and skips hidden files.
    let found = glob::glob(&pattern.to_string_lossy().replace("**", "*")).map_err(|error| error.to_string())?;
    let has_dot = |name: &OsStr| name.as_encoded_bytes().starts_with(b".");
    let is_hidden = |file: &Path| file.iter().rev().zip(pattern.iter().rev()).any(|it| has_dot(it.0) && !has_dot(it.1));
    let (mut files, mut bytes) = (Vec::new(), 0);
    for (count, file) in (1..).zip(found) {
        let file = file.map_err(|error| error.to_string())?;
        if file.is_file() && !is_hidden(&file) {
            let text = text(&file)?;
            bytes += text.len();
            files.push((file, text));
        }
        if count > MOST_MATCHES || bytes > MOST_BYTES {
            return Err(format!("more than {MOST_MATCHES} files or 1 MiB match; narrow the pattern"));
        }
    }
    Ok(files)
}
