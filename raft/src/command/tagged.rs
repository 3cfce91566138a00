//! The entries of kind 12, which name themselves. [`Kind`](super::Kind) is released and cannot grow,
//! so each further entry is a variant here. No level has one yet.
//!
//! The log, its tools and the session table need no change for a variant. To the state machine and
//! to released clients, it is an entry without a command or a time. A node that does not know it
//! stops there, as at any entry that it cannot read.

use std::fmt;

use bytes::Bytes;
use protocol::level::Level;
use serde::{Deserialize, Serialize};

use super::HEADER_BYTES;

const KIND: u8 = 12;

/// The body is JSON: `{"name": {fields}}`. A field that is added later needs a default.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum Tagged {
    #[cfg(test)]
    Example { number: u64 },
}

impl Tagged {
    /// The first level that has this entry.
    pub(crate) fn level(&self) -> Level {
        match *self {
            #[cfg(test)]
            Self::Example { .. } => protocol::level::KNOWN,
        }
    }

    /// Encodes the payload. Of the header, only the kind is used.
    pub(crate) fn encode(&self) -> Bytes {
        [&[KIND][..], &[0; HEADER_BYTES - 1], self.to_string().as_bytes()].concat().into()
    }

    /// Returns `None` for another kind, or a name that this release does not know.
    pub(crate) fn decode(payload: &[u8]) -> Option<Self> {
        let body = payload.get(HEADER_BYTES..).filter(|_| payload[0] == KIND)?;
        serde_json::from_slice(body).ok()
    }
}

impl fmt::Display for Tagged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        serde_json::json!(self).fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::command::Command;

    fn payload(body: &str) -> Bytes {
        [&[12][..], &[0; 32], body.as_bytes()].concat().into()
    }

    #[test]
    fn tagged_entry_has_a_name_and_may_get_more_fields() {
        let entry = Tagged::Example { number: u64::MAX };
        let encoded = entry.encode();
        assert_eq!(encoded, payload(r#"{"example":{"number":18446744073709551615}}"#));
        assert_eq!((Command::time_ms_of(&encoded), Command::decode(&encoded)), (0, None));
        assert_eq!(Tagged::decode(&encoded), Some(entry));
        let later = payload(r#"{"example":{"number":7,"more":true}}"#);
        assert_eq!(Tagged::decode(&later), Some(Tagged::Example { number: 7 }));
    }
}
