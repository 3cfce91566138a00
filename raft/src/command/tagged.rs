//! The entries of kind 12, which name themselves. Each further kind of entry is a variant here, and no
//! [`Kind`](super::Kind).
//!
//! To the state machine and to clients, it is an entry without a command. A node
//! that does not know it stops there, as at any entry that it cannot read.

use std::fmt;

use bytes::{BufMut, Bytes, BytesMut};
use protocol::client::access::Change;
use protocol::level::{FLOOR, Level};
use protocol::machine::decisions;
use protocol::machine::versions::Version;
use protocol::tables::lineage;
use serde::{Deserialize, Serialize};

use super::{ResultMark, parts, put_head};
use crate::consensus::NodeId;

const KIND: u8 = 12;

/// The body is JSON: `{"name": {fields}}`. A field that is added later needs a default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Tagged {
    Results(ResultMark),
    /// Equal copies of this version give different results, so its results prove nothing.
    Unproven {
        version: Option<Version>,
    },
    /// The marks so far are void. With a node, its copy replaces all others: each has replayed from
    /// another snapshot.
    Void {
        #[serde(default, skip_serializing_if = "Option::is_none")]
        by: Option<NodeId>,
    },
    Access(Change),
    /// What the caller of this entry has asked for, in words. It changes nothing.
    Operation(String),
    /// What has become of the SQL that an operator has written in an earlier entry. It changes nothing.
    SqlResult {
        entry: u64,
        /// Its beginning.
        statement: String,
        /// The number of changed rows, or why it was refused.
        result: Result<u64, String>,
    },
    /// Only the leader runs the later commands and events, and each gets a [result](super::ResultPart).
    /// The leader has applied all earlier entries.
    ResultsBegin {},
    Lineage(lineage::Change),
}

impl Tagged {
    pub(crate) fn begins_results(payload: &[u8]) -> bool {
        matches!(Self::decode(payload), Some(Self::ResultsBegin {}))
    }

    /// The lowest level at which this entry is written.
    pub(crate) fn level(&self) -> Level {
        match self {
            Self::Lineage(lineage::Change::Decision(_)) => decisions::LEVEL,
            Self::Results(_)
            | Self::Unproven { .. }
            | Self::Void { .. }
            | Self::Access(_)
            | Self::Operation(_)
            | Self::SqlResult { .. }
            | Self::ResultsBegin {}
            | Self::Lineage(_) => FLOOR,
        }
    }

    /// Encodes the payload without a time and a caller.
    pub(crate) fn encode(&self) -> Bytes {
        self.encode_with(0, None)
    }

    pub(crate) fn encode_with(&self, time_ms: u64, caller: Option<&str>) -> Bytes {
        let mut payload = BytesMut::new();
        put_head(&mut payload, KIND, [time_ms, 0, 0, 0], caller);
        serde_json::to_writer((&mut payload).writer(), self)
            .expect("strings and numbers can be encoded");
        payload.freeze()
    }

    /// Returns `None` for another kind, or a name that this release does not know.
    pub(crate) fn decode(payload: &[u8]) -> Option<Self> {
        let (_, _, body) = parts(payload).filter(|(kind, ..)| *kind == KIND)?;
        serde_json::from_slice(body).ok()
    }
}

/// For operators.
impl fmt::Display for Tagged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Results(mark) => {
                let (last, count) = (mark.last, mark.entries().count());
                write!(f, "checksums of results up to entry {last}: {count}")?;
                mark.changed.as_ref().map_or(Ok(()), |_| f.write_str("; other surroundings"))
            }
            Self::Unproven { .. } => f.write_str("the results of this version are not checked"),
            Self::Void { .. } => f.write_str("the checksums of earlier results are void"),
            Self::ResultsBegin {} => f.write_str("from here on, only the leader runs a command"),
            Self::Access(change) => change.fmt(f),
            Self::Lineage(change) => change.fmt(f),
            Self::Operation(what) => write!(f, "asks for: {what}"),
            Self::SqlResult { entry, statement, result: Ok(rows) } => {
                write!(f, "entry {entry} was applied (changed rows: {rows}): {statement}")
            }
            Self::SqlResult { entry, statement, result: Err(reason) } => {
                write!(f, "entry {entry} was refused ({reason}): {statement}")
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use protocol::machine::surroundings::Surroundings;

    use super::*;
    use crate::command::Command;
    use crate::consensus::Index;

    fn payload(body: &str) -> Bytes {
        [&[12][..], &[0; 32], body.as_bytes()].concat().into()
    }

    /// Logs contain these bytes. Never change them.
    #[test]
    fn tagged_entry_has_a_name_and_may_get_more_fields() {
        let changed = Some((Some(Version(3)), Surroundings::new([("tax".into(), "1".into())])));
        let (last, seen, checksums) = (Index(7), Index(9), vec![0xab, 0]);
        let mark =
            ResultMark { last, seen, checksums, surroundings: 5, is_foreign: false, changed };
        assert_eq!(
            [5, 6, 7, 8].map(|at| mark.checksum_at(Index(at))),
            [None, Some(0xab), None, None]
        );
        let foreign = ResultMark { is_foreign: true, changed: None, ..mark.clone() };
        let flagged = r#"{"results":{"last":7,"seen":9,"checksums":"000000ab00000000","surroundings":5,"is_foreign":true}}"#;
        let marked = r#"{"results":{"last":7,"seen":9,"checksums":"000000ab00000000","surroundings":5,"changed":[3,{"tax":"1"}]}}"#;
        for (entry, body) in [
            (Tagged::Results(mark), marked),
            (Tagged::Results(foreign), flagged),
            (Tagged::Unproven { version: Some(Version(3)) }, r#"{"unproven":{"version":3}}"#),
            (Tagged::Void { by: Some(NodeId(2)) }, r#"{"void":{"by":2}}"#),
            (
                Tagged::Access(Change::GrantMonitor("m".into())),
                r#"{"access":{"grant-monitor":"m"}}"#,
            ),
            (
                Tagged::SqlResult { entry: 4, statement: "x".into(), result: Err("no".into()) },
                r#"{"sql-result":{"entry":4,"statement":"x","result":{"Err":"no"}}}"#,
            ),
        ] {
            let encoded = entry.encode();
            assert_eq!(encoded, payload(body));
            assert_eq!((Command::time_ms_of(&encoded), Command::decode(&encoded)), (0, None));
            assert_eq!(Tagged::decode(&encoded), Some(entry));
        }
        assert_eq!(
            Tagged::decode(&payload(r#"{"void":{"more":true}}"#)),
            Some(Tagged::Void { by: None })
        );
        assert_eq!(Tagged::decode(&payload(&marked.replace("000000ab", "ab"))), None);
    }
}
