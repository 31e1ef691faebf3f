//! The version of quorate itself.

/// The version of this release.
pub const VERSION: &str = env!("CARGO_PKG_VERSION");

/// The oldest release that this one works beside: in a rolling upgrade, and in its rollback.
pub const PREVIOUS: &str = "0.7.0";

/// Returns the release in the output of `quorate --version`, if it is older than [`PREVIOUS`].
pub fn too_old(printed: &str) -> Option<&str> {
    let version = printed.trim().strip_prefix("quorate ")?.split_whitespace().next()?;
    uapi_version::strverscmp(version, PREVIOUS).is_lt().then_some(version)
}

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
    fn only_a_release_before_the_previous_one_is_too_old() {
        for (printed, expected) in [
            ("quorate 0.1.0\n", Some("0.1.0")),
            ("\nquorate 0.6.0 (76ba25e4)\n", Some("0.6.0")),
            ("quorate 0.7.0 (76d82cac)\n", None),
            ("quorate 0.10.0\n", None),
            ("", None),
        ] {
            assert_eq!(too_old(printed), expected, "{printed}");
        }
    }

    #[test]
    fn a_known_commit_follows_the_version() {
        assert_eq!([None, Some("")].map(with_commit), [VERSION; 2]);
        assert_eq!(with_commit(Some("0123abc")), format!("{VERSION} (0123abc)"));
    }
}
