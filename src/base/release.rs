//! The version of quorate itself.

/// The version of this release.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// Returns what `--version` prints after the program's name.
///
/// Each program's `main` reads the commit from `QUORATE_COMMIT` at build time, so a new commit rebuilds no library.
pub fn with_commit(commit: Option<&str>) -> &'static str {
    commit.filter(|it| !it.is_empty()).map_or(VERSION, |commit| format!("{VERSION} ({commit})").leak())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_known_commit_follows_the_version() {
        assert_eq!([None, Some("")].map(with_commit), [VERSION; 2]);
        assert_eq!(with_commit(Some("0123abc")), format!("{VERSION} (0123abc)"));
    }
}
