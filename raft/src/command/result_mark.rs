//! A *mark* tells the log what clients were told: a checksum of each result since the last mark.

use protocol::hex::{from_hex, to_hex};
use protocol::machine::CommandResult;
use protocol::machine::surroundings::Surroundings;
use protocol::machine::versions::Version;
use protocol::tables::Refusal;
use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::consensus::Index;

/// Most entries in one mark. Their checksums take 256 KiB.
pub(crate) const MAX_MARKED_ENTRIES: u64 = 32 * 1024;

/// It ends the wait for a mark of all entries up to `last`, also of those without a checksum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ResultMark {
    pub(crate) last: Index,
    /// The leader knew the log up to this entry. A later entry can make the checksums void.
    pub(crate) seen: Index,
    /// Of the entries up to `last`, in order. 0: the entry has no result, or the leader did not get it.
    #[serde(serialize_with = "to_digits", deserialize_with = "from_digits")]
    pub(crate) checksums: Vec<u32>,
    /// Checksum of the leader's surroundings.
    pub(crate) surroundings: u32,
    /// Whether the leader has computed one of these results in other surroundings than the log named
    /// at its entry. Then equal copies may have other results.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) is_foreign: bool,
    /// The leader's surroundings and the running version, if the log names others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) changed: Option<(Option<Version>, Surroundings)>,
}

impl ResultMark {
    /// Returns the checksum of a result, which is never 0. `None` if it is no result.
    pub(crate) fn checksum_of(result: &CommandResult) -> Option<u32> {
        let (kind, bytes) = match result {
            CommandResult::Done(bytes) => (1, bytes),
            CommandResult::Refused(bytes) => (2, bytes),
            CommandResult::Skipped => return None,
        };
        Some(crc32c::crc32c_append(kind, bytes).max(1))
    }

    /// Like [`Self::checksum_of`], together with the checksum of what the entry has written.
    pub(crate) fn checksum_with(
        result: Option<&CommandResult>,
        writes: Option<u32>,
    ) -> Option<u32> {
        let Some(writes) = writes else { return result.and_then(Self::checksum_of) };
        let own = match result {
            // Its text can come from SQLite or from this release. Only its kind must stay.
            Some(CommandResult::Refused(reason)) if let Some(it) = Refusal::parse(reason) => {
                Self::checksum_of(&CommandResult::Refused(it.error.into()))
            }
            other => other.and_then(Self::checksum_of),
        };
        // A result that is lost must not look like another one.
        let own = if result.is_some() { own? } else { 0 };
        Some(crc32c::crc32c_append(own, &writes.to_be_bytes()).max(1))
    }

    pub(crate) fn checksum_at(&self, entry: Index) -> Option<u32> {
        let from_end = usize::try_from(self.last.0.checked_sub(entry.0)?).ok()?;
        self.checksums.iter().rev().nth(from_end).copied().filter(|checksum| *checksum != 0)
    }

    /// Returns the mark for a log that ends with this entry. It says nothing of what came later.
    pub(crate) fn up_to(mut self, end: Index) -> Self {
        let later = usize::try_from(self.last.0.saturating_sub(end.0)).unwrap_or(usize::MAX);
        self.checksums.truncate(self.checksums.len().saturating_sub(later));
        Self { last: self.last.min(end), seen: self.seen.min(end), changed: None, ..self }
    }

    /// Returns the entries that have a checksum, the newest first.
    pub(crate) fn entries(&self) -> impl Iterator<Item = Index> {
        let all = (0..=self.last.0).rev().zip(self.checksums.iter().rev());
        all.filter(|(_, checksum)| **checksum != 0).map(|(entry, _)| Index(entry))
    }
}

fn to_digits<S: Serializer>(checksums: &[u32], to: S) -> Result<S::Ok, S::Error> {
    let bytes: Vec<u8> = checksums.iter().flat_map(|checksum| checksum.to_be_bytes()).collect();
    to.serialize_str(&to_hex(&bytes))
}

fn from_digits<'de, D: Deserializer<'de>>(from: D) -> Result<Vec<u32>, D::Error> {
    match from_hex(&String::deserialize(from)?).as_deref().map(<[u8]>::as_chunks) {
        Some((checksums, [])) => Ok(checksums.iter().copied().map(u32::from_be_bytes).collect()),
        Some(_) | None => Err(D::Error::custom("a checksum needs eight hexadecimal digits")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn mark_that_is_cut_keeps_each_checksum_at_its_entry() {
        let mark = ResultMark {
            last: Index(7),
            seen: Index(9),
            checksums: vec![50, 60, 70],
            surroundings: 1,
            is_foreign: false,
            changed: None,
        };
        let cut = mark.clone().up_to(Index(6));
        assert_eq!((cut.last, cut.seen), (Index(6), Index(6)));
        assert_eq!([5, 6, 7].map(|it| cut.checksum_at(Index(it))), [Some(50), Some(60), None]);
        assert_eq!(mark.up_to(Index(3)).entries().count(), 0);
    }

    /// The log contains them. Never change them.
    #[test]
    fn checksum_tells_a_refusal_from_a_result() {
        let (done, refused) =
            (CommandResult::Done("119".into()), CommandResult::Refused("119".into()));
        let checksums =
            [done, refused, CommandResult::Skipped].map(|it| ResultMark::checksum_of(&it));
        assert_eq!(checksums, [Some(3_930_013_037), Some(1_178_910), None]);
        let results = [None, Some(&CommandResult::Skipped)];
        let with_writes = results.map(|it| ResultMark::checksum_with(it, Some(0)));
        assert_eq!(with_writes, [Some(0x4867_4bc7), None]);
        let refusals = [("A", "text"), ("A", "other"), ("B", "text")].map(|(kind, text)| {
            ResultMark::checksum_with(Some(&Refusal::new(kind, text).into_result()), Some(0))
        });
        assert!(refusals[0] == refusals[1] && refusals[0] != refusals[2]);
    }
}
