//! Entries that concern a restore to an earlier moment than their own.

use protocol::client::access::Change;
use protocol::machine::versions::Version;

use crate::command::{Command, Kind, Tagged};
use crate::consensus::{Entry, Payload};

pub(super) enum Late {
    /// A quarantine of this entry.
    Skip(u64),
    /// A version from this entry on. Only a correction begins before its own entry.
    Switch(Version, u64),
    /// The results of this version cannot be checked.
    Unproven(Option<Version>),
    /// The checksums so far were those of a leader that was outvoted.
    Void,
    /// The nodes have replayed from their own snapshots, with other results. Only a backup has those.
    Recompute,
    /// A revoked token must not come back.
    Access(Change),
}

impl Late {
    pub(super) fn of(entry: &Entry) -> Option<Self> {
        let Payload::Command(payload) = &entry.payload else { return None };
        match Kind::of(payload) {
            Some(Kind::Quarantine) => Some(Self::Skip(Command::decode(payload)?.quarantined().0)),
            Some(Kind::Switch) => {
                let (version, from) = Command::decode(payload)?.switch();
                let from = from.unwrap_or(entry.id.index.next()).0;
                Some(if from == 1 { Self::Recompute } else { Self::Switch(version, from) })
            }
            Some(_) => None,
            None => match Tagged::decode(payload)? {
                Tagged::Unproven { version } => Some(Self::Unproven(version)),
                Tagged::Void { by: None } => Some(Self::Void),
                Tagged::Void { by: Some(_) } => Some(Self::Recompute),
                Tagged::Access(change) => Some(Self::Access(change)),
                Tagged::Results(_)
                | Tagged::Operation(_)
                | Tagged::Lineage(_)
                | Tagged::SqlResult { .. }
                | Tagged::ResultsBegin {} => None,
            },
        }
    }

    /// Returns the first entry whose effect it changes.
    pub(super) fn reaches(&self) -> Option<u64> {
        match self {
            Self::Skip(from) | Self::Switch(_, from) => Some(*from),
            Self::Unproven(_) | Self::Void | Self::Recompute | Self::Access(_) => None,
        }
    }
}
