//! The number of this release, and the commit that the program was built from.
//!
//! Only the program `outrigger` knows the commit, and tells it at its start. If the libraries knew it,
//! each commit would compile them again. Both are for people: no decision depends on them.

use std::sync::OnceLock;

/// Such as `0.1.1`.
pub const NUMBER: &str = env!("CARGO_PKG_VERSION");

/// The number, `+` and the commit.
static WITH_COMMIT: OnceLock<String> = OnceLock::new();

/// Sets the commit, unless it is empty or was set before.
pub fn set_commit(commit: &str) {
    if !commit.is_empty() {
        WITH_COMMIT.get_or_init(|| format!("{NUMBER}+{commit}"));
    }
}

/// Returns the commit, if the program knows it.
pub fn commit() -> Option<&'static str> {
    Some(version().split_once('+')?.1)
}

/// Returns one word, such as `0.1.1+1a2b3c4d`. Without a commit, it is the number alone.
pub fn version() -> &'static str {
    WITH_COMMIT.get().map_or(NUMBER, String::as_str)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changelog_begins_with_this_release() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../CHANGELOG.md");
        let changelog = std::fs::read_to_string(path).unwrap();
        let newest = changelog.lines().find_map(|line| line.strip_prefix("## "));
        assert_eq!(newest, Some(NUMBER), "give this release a section in CHANGELOG.md");
    }
}
