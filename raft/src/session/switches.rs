//! Which version of the program applies each entry.

use protocol::machine::versions::Version;

use crate::consensus::Index;

/// A version, and the first entry that it applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Switch {
    pub(crate) from: Index,
    pub(crate) version: Version,
}

/// The switches in the order of their entries. Empty without a program.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Switches(pub(super) Vec<Switch>);

impl Switches {
    /// A switch that reaches back replaces those that would have come after it.
    pub(super) fn add(&mut self, switch: Switch) {
        self.0.retain(|earlier| earlier.from < switch.from);
        self.0.push(switch);
    }

    pub(crate) fn version_at(&self, index: Index) -> Option<Version> {
        Some(self.0[self.begun_at(index).checked_sub(1)?].version)
    }

    /// The switch that ends the version of this entry.
    pub(crate) fn after(&self, index: Index) -> Option<Switch> {
        self.0.get(self.begun_at(index)).copied()
    }

    pub(crate) fn newest(&self) -> Option<Switch> {
        self.0.last().copied()
    }

    /// Forgets the versions that apply no entry after `base`.
    pub(super) fn compacted(&mut self, base: Index) {
        self.0.drain(..self.begun_at(base.next()).saturating_sub(1));
    }

    fn begun_at(&self, index: Index) -> usize {
        self.0.partition_point(|switch| switch.from <= index)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_entry_has_the_version_of_the_last_switch_before_it() {
        let mut switches = Switches::default();
        assert_eq!(switches.version_at(Index(1)), None);
        for (from, version) in [(1, 10), (5, 20), (9, 30), (7, 40)] {
            switches.add(Switch { from: Index(from), version: Version(version) });
        }
        let at = |switches: &Switches| {
            [4, 5, 6, 7, 9].map(|index| switches.version_at(Index(index)).map_or(0, |at| at.0))
        };
        assert_eq!(at(&switches), [10, 20, 20, 40, 40]);
        assert_eq!(switches.after(Index(5)).map(|next| next.from), Some(Index(7)));
        switches.compacted(Index(4));
        assert_eq!(at(&switches), [0, 20, 20, 40, 40]);
    }
}
