//! A request about keys with its reply: in etcd's JSON, and as an operation of a history.

use serde_json::{Value, json};

use super::client::Response;
use super::messages::{Answer, Pair, base64, range_end};
use crate::history::{self, Call, Operation, Outcome};

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Request {
    /// `lease` is 0 for none.
    Put {
        value: String,
        lease: i64,
    },
    /// Puts the value if the key is still as the client has seen it. Otherwise reads the key.
    Swap {
        value: String,
        seen: Option<Pair>,
        by: Compare,
    },
    Delete,
    Get,
    /// Reads all keys with a prefix.
    List,
    /// Reads some keys with a prefix, beginning at `from`. The revision 0 is the newest.
    Page {
        from: String,
        revision: u64,
    },
}

pub(super) const PAGE_KEYS: usize = 3;

/// What a transaction compares. Values are unique, so both have the same result.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Compare {
    Value,
    ModRevision,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Reply {
    /// From the header.
    pub(super) revision: u64,
    pub(super) has_written: bool,
    /// What the request has found, if it has not written.
    pub(super) pairs: Vec<Pair>,
    /// The keys from the first of a page to the end of its prefix.
    pub(super) count: usize,
    pub(super) has_more: bool,
}

#[derive(Debug, Clone)]
pub(super) struct Exchange {
    pub(super) client: u64,
    /// A prefix for [`Request::List`] and [`Request::Page`].
    pub(super) key: String,
    pub(super) request: Request,
    pub(super) sent_ns: u64,
    pub(super) ended_ns: u64,
    pub(super) response: Response<Reply>,
}

impl Request {
    /// Returns the path and the body.
    pub(super) fn encode(&self, name: &str) -> (&'static str, Value) {
        let key = base64(name);
        match self {
            Self::Put { value, lease } => (
                "/v3/kv/put",
                json!({"key": key, "value": base64(value), "lease": lease.to_string()}),
            ),
            Self::Swap { value, seen, by } => {
                let compare = match (by, seen) {
                    (Compare::Value, Some(seen)) => {
                        json!({"key": key, "target": "VALUE", "value": base64(&seen.value)})
                    }
                    // No value equals that of a missing key.
                    (Compare::Value, None) => {
                        json!({"key": key, "target": "CREATE", "create_revision": "0"})
                    }
                    (Compare::ModRevision, _) => {
                        let revision = seen.as_ref().map_or(0, |seen| seen.mod_revision);
                        json!({"key": key, "target": "MOD", "mod_revision": revision.to_string()})
                    }
                };
                let put = json!({"request_put": {"key": key, "value": base64(value)}});
                let get = json!({"request_range": {"key": key}});
                ("/v3/kv/txn", json!({"compare": [compare], "success": [put], "failure": [get]}))
            }
            Self::Delete => ("/v3/kv/deleterange", json!({"key": key})),
            Self::Get => ("/v3/kv/range", json!({"key": key})),
            Self::List => ("/v3/kv/range", json!({"key": key, "range_end": range_end(name)})),
            Self::Page { from, revision } => {
                let (key, end) = (base64(from), range_end(name));
                let page =
                    json!({"key": key, "range_end": end, "limit": PAGE_KEYS, "revision": revision});
                ("/v3/kv/range", page)
            }
        }
    }

    pub(super) fn decode(&self, answer: Answer) -> Reply {
        let has_written = match self {
            Self::Put { .. } => true,
            Self::Swap { .. } => answer.succeeded,
            Self::Delete => answer.deleted > 0,
            Self::Get | Self::List | Self::Page { .. } => false,
        };
        let nested = answer.responses.into_iter().flat_map(|response| response.response_range.kvs);
        let pairs = answer.kvs.into_iter().chain(nested).collect();
        let (count, has_more) = (answer.count, answer.more);
        Reply { revision: answer.header.revision, has_written, pairs, count, has_more }
    }
}

impl Exchange {
    pub(super) fn reply(&self) -> Option<&Reply> {
        if let Response::Answered(reply) = &self.response { Some(reply) } else { None }
    }

    /// Returns `None` for what the model of one key lacks: prefixes and leases.
    pub(super) fn operation(&self) -> Option<Operation> {
        let call = match &self.request {
            Request::Put { value, lease: 0 } => Call::Put(value.clone()),
            Request::Put { .. } | Request::List | Request::Page { .. } => return None,
            Request::Swap { value, seen, .. } => Call::CompareAndSet {
                expected: seen.as_ref().map(|seen| seen.value.clone()),
                new: value.clone(),
            },
            Request::Delete => Call::Delete,
            Request::Get => Call::Get,
        };
        let at = self.ended_ns;
        let outcome = match &self.response {
            Response::Answered(reply) => Outcome::Ok { at, answer: self.answer(reply) },
            Response::NoLease | Response::Compacted | Response::NotSent => Outcome::Refused { at },
            Response::Failed => Outcome::Unknown,
        };
        let (client, key) = (self.client, self.key.clone());
        Some(Operation { client, key, call, invoked: self.sent_ns, outcome })
    }

    fn answer(&self, reply: &Reply) -> history::Answer {
        let found = reply.pairs.first().map(|pair| pair.value.clone());
        match self.request {
            Request::Put { .. } => history::Answer::Applied,
            Request::Swap { .. } if reply.has_written => history::Answer::Swapped,
            Request::Swap { .. } => history::Answer::NotSwapped(found),
            Request::Delete => history::Answer::Removed(reply.has_written),
            Request::Get | Request::List | Request::Page { .. } => history::Answer::Value(found),
        }
    }
}
