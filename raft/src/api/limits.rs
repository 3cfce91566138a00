//! Whether a command or query is within the limits of a client.
//!
//! A lease has no key, and the store knows no owners. So the id of a limited client's lease ends with a
//! checksum of its name, and the client can use only such leases.

use bytes::Bytes;
use protocol::etcd::inquiry::Inquiry;
use protocol::etcd::messages::{RequestOp, TxnRequest};
use protocol::etcd::{KeyRange, Operation, Request};
use protocol::kv::command::Command;
use protocol::kv::purpose::text;
use protocol::tables::{OPENAPI_QUERY, split_name};
use protocol::token::Limits;

/// A refusal quotes this much of a key or a name.
const QUOTED_BYTES: usize = 200;

/// What is left to do for a request that is within the limits.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Rest {
    Nothing,
    /// A new lease with this time to live needs an id of the client.
    NameLease(i64),
    /// It reaches all keys of this lease, and others can have added theirs.
    CheckLease(i64),
}

/// A client with limits. Each error says what is beyond them.
#[derive(Clone, Copy)]
pub(crate) struct Limited<'a> {
    pub(super) name: &'a str,
    pub(super) limits: &'a Limits,
}

impl Limited<'_> {
    pub(super) fn check_call(self, request: &[u8]) -> Result<(), String> {
        let request = String::from_utf8_lossy(request);
        let (name, calls) = (split_name(&request).0, &self.limits.calls);
        let is_allowed =
            calls.iter().any(|it| it == name) || name == OPENAPI_QUERY && !calls.is_empty();
        is_allowed.then_some(()).ok_or_else(|| format!("the call {}", quoted(name.as_bytes())))
    }

    pub(super) fn check_store(self, request: &Bytes) -> Result<Rest, String> {
        let of = |request: Request| Command::Etcd(request.into());
        let command = match Inquiry::of(request) {
            Some(Inquiry::Open(open)) => of(open.txn.into()),
            Some(Inquiry::Follow(follow)) => of(follow.request.into()),
            // Only who has opened a scan knows its id.
            Some(Inquiry::Next(_)) => return Ok(Rest::Nothing),
            Some(_) | None => Command::decode(request).map_err(|error| error.to_string())?,
        };
        let mut beyond = None;
        command.all_ranges(&mut |range| {
            beyond = Some(range).filter(|range| !self.covers(range));
            beyond.is_none()
        });
        if let Some(KeyRange { start, end }) = beyond {
            let what = if end.is_empty() { "the key" } else { "the range of keys from" };
            return Err(format!("{what} {}", quoted(&start)));
        }
        let Command::Etcd(request) = command else { return Ok(Rest::Nothing) };
        let (lease, rest) = match &*request {
            Request::Put(put) => (put.lease, Rest::Nothing),
            Request::Txn(txn) => (self.foreign_lease(txn).unwrap_or(0), Rest::Nothing),
            Request::Grant(_) if self.limits.prefixes.is_empty() => {
                return Err("a lease".to_owned());
            }
            Request::Grant(grant) if grant.id == 0 => (0, Rest::NameLease(grant.ttl)),
            Request::Grant(grant) if self.owns(grant.id) => (0, Rest::Nothing),
            Request::Grant(_) => return Err("a lease with an id of its own choice".to_owned()),
            Request::KeepAlive(lease) => (lease.id, Rest::Nothing),
            Request::Revoke(lease) => (lease.id, Rest::CheckLease(lease.id)),
            Request::TimeToLive(lease) if lease.keys => (lease.id, Rest::CheckLease(lease.id)),
            Request::Compact(_) => return Err("a compaction of all keys".to_owned()),
            Request::Leases(_) => return Err("the list of all leases".to_owned()),
            Request::TimeToLive(_)
            | Request::Range(_)
            | Request::DeleteRange(_)
            | Request::History(_) => (0, Rest::Nothing),
        };
        self.owns(lease)
            .then_some(rest)
            .ok_or_else(|| format!("the lease {lease:x} of another client"))
    }

    /// No key is empty, so that one is open to all: it is asked for the revision.
    pub(super) fn covers(self, KeyRange { start, end }: &KeyRange) -> bool {
        let covers = |prefix: &String| {
            // No byte of a text is 255, so the first key after a prefix differs in its last byte.
            let Some((last, head)) = prefix.as_bytes().split_last() else { return false };
            start.starts_with(prefix.as_bytes())
                && (end.is_empty()
                    || end[..] != [0]
                        && end[..].split_at(end.len().min(head.len())) <= (head, &[*last + 1][..]))
        };
        start.is_empty() && end.is_empty() || self.limits.prefixes.iter().any(covers)
    }

    /// Returns the id for a new lease.
    pub(super) fn lease_id(self, unique: u32) -> i64 {
        i64::from((unique >> 1).max(1)) << 32 | i64::from(self.name_checksum())
    }

    /// 0 is no lease.
    fn owns(self, lease: i64) -> bool {
        lease == 0 || lease & i64::from(u32::MAX) == i64::from(self.name_checksum())
    }

    fn name_checksum(self) -> u32 {
        crc32c::crc32c(self.name.as_bytes())
    }

    fn foreign_lease(self, txn: &TxnRequest) -> Option<i64> {
        let mut all = txn.success.iter().chain(&txn.failure).filter_map(RequestOp::operation);
        all.find_map(|operation| match operation {
            Operation::Put(put) => Some(put.lease).filter(|lease| !self.owns(*lease)),
            Operation::Txn(nested) => self.foreign_lease(nested),
            Operation::Range(_) | Operation::DeleteRange(_) => None,
        })
    }
}

fn quoted(bytes: &[u8]) -> String {
    format!("\"{}\"", text(&bytes[..bytes.len().min(QUOTED_BYTES)]))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use protocol::etcd::messages::{Compare, LeaseGrantRequest, LeaseRevokeRequest, PutRequest};

    use super::*;

    fn limits(prefixes: &[&str], calls: &[&str]) -> Limits {
        let mut limits = Limits::default();
        limits.prefixes.extend(prefixes.iter().map(|it| (*it).to_owned()));
        limits.calls.extend(calls.iter().map(|it| (*it).to_owned()));
        limits
    }

    proptest! {
        #[test]
        fn covered_range_has_no_key_without_the_prefix(
            prefix in "[\\x00ab]{1,2}", start in "[\\x00ab]{0,3}", end in "[\\x00abc]{0,3}", key in "[\\x00abc]{1,3}",
        ) {
            let limits = limits(&[&prefix], &[]);
            let (client, range) = (Limited { name: "", limits: &limits }, KeyRange::new(&start.into(), &end.into()));
            prop_assert!(client.covers(&KeyRange::of_prefix(prefix.clone().into())));
            prop_assert!(!client.covers(&range) || !range.contains(key.as_bytes()) || key.starts_with(&prefix));
        }
    }

    #[test]
    fn nested_operations_compares_and_leases_are_checked() {
        let limits = limits(&["a/"], &[]);
        let (ann, bob) =
            (Limited { name: "ann", limits: &limits }, Limited { name: "bob", limits: &limits });
        let check =
            |request: Request| ann.check_store(&Command::Etcd(request.into()).encode().unwrap());
        let nested = |key: &'static str, lease| {
            let put = PutRequest { key: key.into(), lease, ..PutRequest::default() };
            let inner = TxnRequest { failure: vec![put.into()], ..TxnRequest::default() };
            let inner = RequestOp { request_txn: Some(inner.into()), ..RequestOp::default() };
            Request::Txn(TxnRequest { success: vec![inner], ..TxnRequest::default() })
        };
        let (own, foreign) = (ann.lease_id(8), bob.lease_id(8));
        assert_eq!(check(nested("a/1", own)), Ok(Rest::Nothing));
        assert_eq!(check(nested("b/1", 0)).unwrap_err(), "the key \"b/1\"");
        assert!(check(nested("a/1", foreign)).unwrap_err().contains("of another client"));
        let compare =
            vec![Compare { key: "a/".into(), range_end: "b".into(), ..Compare::default() }];
        assert!(check(TxnRequest { compare, ..TxnRequest::default() }.into()).is_err());
        assert_eq!(check(LeaseGrantRequest { ttl: 5, id: 0 }.into()), Ok(Rest::NameLease(5)));
        assert!(check(LeaseGrantRequest { ttl: 5, id: foreign }.into()).is_err());
        assert_eq!(check(LeaseRevokeRequest { id: own }.into()), Ok(Rest::CheckLease(own)));
        assert!(check(LeaseRevokeRequest { id: foreign }.into()).is_err());
    }

    #[test]
    fn call_is_the_whole_first_word() {
        let limits = limits(&[], &["get"]);
        let client = Limited { name: "", limits: &limits };
        for request in ["get", " get a", "\u{feff}get{}", OPENAPI_QUERY] {
            assert_eq!(client.check_call(request.as_bytes()), Ok(()), "{request}");
        }
        for request in [&b"gets"[..], b"GET", b"", b"{} get", b"get\xff", b"outrigger.sql {}"] {
            assert!(client.check_call(request).is_err(), "{request:?}");
        }
    }
}
