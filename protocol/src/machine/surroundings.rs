//! The *surroundings* of a program: what it runs on, besides the files of its version.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

/// Most parts that are kept.
const MAX_PARTS: usize = 1_000;
/// Longest name of a part, and longest description, in bytes. A log entry must have room for all.
const MAX_BYTES: usize = 100;
/// Most changes that a sentence names.
const MAX_NAMED: usize = 5;

/// The interpreter and the loaded packages. Each has a name, and a description that changes with
/// its files, such as `2.32.3 9f3a51c2`. Empty if the program reports none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Surroundings(BTreeMap<String, String>);

impl Surroundings {
    /// Takes names and descriptions, and cuts them to their limits.
    pub fn new(parts: impl IntoIterator<Item = (String, String)>) -> Self {
        let line = |mut it: String| {
            it.retain(|c| !c.is_control());
            it.truncate(it.floor_char_boundary(MAX_BYTES));
            it
        };
        Self(parts.into_iter().take(MAX_PARTS).map(|(name, it)| (line(name), line(it))).collect())
    }

    /// Returns the names and descriptions, sorted.
    pub fn parts(&self) -> impl Iterator<Item = (&str, &str)> {
        self.0.iter().map(|(name, description)| (&**name, &**description))
    }

    /// Whether they name an interpreter as Outrigger's packages for Python and TypeScript do.
    pub fn may_have_package(&self) -> bool {
        ["python", "node", "bun", "deno"].iter().any(|name| self.0.contains_key(*name))
    }

    /// Returns a checksum, which is 0 without parts. The log contains it.
    pub fn checksum(&self) -> u32 {
        let texts = self.parts().flat_map(|(name, description)| [name, "\n", description, "\n"]);
        texts.fold(0, |sum, text| crc32c::crc32c_append(sum, text.as_bytes()))
    }

    /// Says what has changed since `earlier`. `None` if nothing has.
    pub fn changes_since(&self, earlier: &Self) -> Option<String> {
        let changed = self.parts().filter_map(|(name, now)| {
            let before = earlier.0.get(name).filter(|before| *before != now)?;
            Some(format!("{name} was {before}, and is {now}"))
        });
        let only_in = |all: &Self, other: &Self, what: &str| {
            let names = all.0.keys().filter(|name| !other.0.contains_key(*name));
            names.map(|name| format!("{name} is {what}")).collect::<Vec<_>>()
        };
        let mut changes: Vec<_> = changed.collect();
        changes.extend(only_in(self, earlier, "new"));
        changes.extend(only_in(earlier, self, "gone"));
        if let Some(more @ 1..) = changes.len().checked_sub(MAX_NAMED) {
            changes.truncate(MAX_NAMED);
            changes.push(format!("{more} more"));
        }
        (!changes.is_empty()).then(|| changes.join("; "))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn of(parts: &[(&str, &str)]) -> Surroundings {
        Surroundings::new(parts.iter().map(|(name, it)| ((*name).to_owned(), (*it).to_owned())))
    }

    #[test]
    fn changes_are_named_and_change_the_checksum() {
        let (old, new) = (of(&[("tax", "1"), ("a", "1")]), of(&[("tax", "2\n"), ("b", "1")]));
        assert_eq!(new.changes_since(&old).unwrap(), "tax was 1, and is 2; b is new; a is gone");
        assert_eq!(old.changes_since(&old), None);
        assert_ne!(old.checksum(), new.checksum());
        assert_eq!(of(&[]).checksum(), 0);
        let many = Surroundings::new((0..9).map(|n| (n.to_string(), String::new())));
        assert!(many.changes_since(&of(&[])).unwrap().ends_with("4 is new; 4 more"));
    }
}
