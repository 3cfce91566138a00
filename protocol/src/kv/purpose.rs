//! What a command is for: in words for people, for a store that has no room, and for limits of keys.

use std::fmt;

use bytes::Bytes;

use super::command::Command;
use crate::etcd::messages::{RequestOp, TxnRequest};
use crate::etcd::{KeyRange, Operation, Request};

impl Command {
    /// Returns whether it can add a key or a lease, or make a value longer.
    pub fn needs_room(&self) -> bool {
        match self {
            Self::Put { .. } | Self::Incr { .. } | Self::Cas { .. } | Self::Append { .. } => true,
            Self::Get { .. }
            | Self::Gets { .. }
            | Self::List(_)
            | Self::Del { .. }
            | Self::Check { .. }
            | Self::Expire { .. } => false,
            Self::Transaction(operations) => operations.iter().any(Self::needs_room),
            Self::Etcd(request) => {
                matches!(**request, Request::Put(_) | Request::Grant(_))
                    || matches!(&**request, Request::Txn(txn) if can_put(txn))
            }
        }
    }

    /// Returns whether all keys and ranges that it names pass the test. Leases name none.
    pub fn all_ranges(&self, passes: &mut dyn FnMut(KeyRange) -> bool) -> bool {
        match self {
            Self::Put { key, .. }
            | Self::Get { key }
            | Self::Del { key }
            | Self::Incr { key, .. }
            | Self::Cas { key, .. }
            | Self::Append { key, .. }
            | Self::Gets { key }
            | Self::Check { key, .. }
            | Self::Expire { key, .. } => passes(KeyRange::of_key(key.clone())),
            Self::List(range) => passes(KeyRange::of_prefix(range.prefix.clone())),
            Self::Transaction(operations) => operations.iter().all(|it| it.all_ranges(passes)),
            Self::Etcd(request) => match &**request {
                Request::Range(it) => all_ranges(Operation::Range(it), passes),
                Request::Put(it) => all_ranges(Operation::Put(it), passes),
                Request::DeleteRange(it) => all_ranges(Operation::DeleteRange(it), passes),
                Request::Txn(it) => all_ranges(Operation::Txn(it), passes),
                Request::History(it) => passes(KeyRange::new(&it.key, &it.range_end)),
                Request::Compact(_)
                | Request::Grant(_)
                | Request::Revoke(_)
                | Request::KeepAlive(_)
                | Request::TimeToLive(_)
                | Request::Leases(_) => true,
            },
        }
    }
}

fn all_ranges(operation: Operation<'_>, passes: &mut dyn FnMut(KeyRange) -> bool) -> bool {
    match operation {
        Operation::Put(it) => passes(KeyRange::of_key(it.key.clone())),
        Operation::Range(it) => passes(KeyRange::new(&it.key, &it.range_end)),
        Operation::DeleteRange(it) => passes(KeyRange::new(&it.key, &it.range_end)),
        Operation::Txn(txn) => {
            txn.compare.iter().all(|it| passes(KeyRange::new(&it.key, &it.range_end)))
                && operations(txn).all(|it| all_ranges(it, passes))
        }
    }
}

fn can_put(txn: &TxnRequest) -> bool {
    operations(txn).any(|operation| match operation {
        Operation::Put(_) => true,
        Operation::Txn(nested) => can_put(nested),
        Operation::Range(_) | Operation::DeleteRange(_) => false,
    })
}

fn operations(txn: &TxnRequest) -> impl Iterator<Item = Operation<'_>> {
    txn.success.iter().chain(&txn.failure).filter_map(RequestOp::operation)
}

/// The verb, the key and the value. This text cannot be parsed back.
impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Self::Etcd(request) = self {
            return f.write_str(&format!("etcd {}", etcd_text(request)));
        }
        if let Self::Transaction(operations) = self {
            return f
                .write_str(&operations.iter().map(Self::to_string).collect::<Vec<_>>().join("; "));
        }
        let verb = self.verb().usage.split(' ').next().unwrap_or_default();
        let last = if let Self::Incr { by, .. } = self {
            by.to_string()
        } else if let Self::Expire { ttl_ms, .. } = self {
            format!("{ttl_ms} ms")
        } else {
            text(self.value())
        };
        f.write_str(format!("{verb} {} {last}", text(self.key())).trim_end())
    }
}

fn etcd_text(request: &Request) -> String {
    match request {
        Request::Put(put) => operation_text(Operation::Put(put)),
        Request::Range(range) => operation_text(Operation::Range(range)),
        Request::DeleteRange(delete) => operation_text(Operation::DeleteRange(delete)),
        Request::Txn(txn) => operation_text(Operation::Txn(txn)),
        Request::Compact(compaction) => format!("compact {}", compaction.revision),
        Request::Grant(grant) => format!("lease grant {} s", grant.ttl),
        Request::Revoke(lease) => format!("lease revoke {:x}", lease.id),
        Request::KeepAlive(lease) => format!("lease keep-alive {:x}", lease.id),
        Request::TimeToLive(lease) => format!("lease timetolive {:x}", lease.id),
        Request::Leases(_) => "lease list".to_owned(),
        Request::History(_) => "history".to_owned(),
    }
}

fn operation_text(operation: Operation<'_>) -> String {
    let range = |key: &Bytes, end: &Bytes| match text(end) {
        end if end.is_empty() => text(key),
        end => format!("{} up to {end}", text(key)),
    };
    match operation {
        Operation::Put(put) => format!("put {} {}", text(&put.key), text(&put.value)),
        Operation::Range(get) => format!("get {}", range(&get.key, &get.range_end)),
        Operation::DeleteRange(delete) => format!("del {}", range(&delete.key, &delete.range_end)),
        Operation::Txn(txn) => {
            format!("txn [{}]", operations(txn).map(operation_text).collect::<Vec<_>>().join("; "))
        }
    }
}

/// Returns bytes as one line of text. Control characters, and bytes that are no UTF-8, are escaped.
pub fn text(bytes: &[u8]) -> String {
    let mut text = String::with_capacity(bytes.len());
    for chunk in bytes.utf8_chunks() {
        for letter in chunk.valid().chars() {
            if letter.is_control() {
                text.extend(letter.escape_default());
            } else {
                text.push(letter);
            }
        }
        text.extend(chunk.invalid().escape_ascii().map(char::from));
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::etcd::messages::{DeleteRangeRequest, LeaseKeepAliveRequest, PutRequest};

    #[test]
    fn commands_say_what_they_do_and_whether_they_need_room() {
        let etcd = |request: Request| Command::Etcd(request.into());
        let put = PutRequest { key: "a".into(), value: "ü\x1b".into(), ..PutRequest::default() };
        let delete = DeleteRangeRequest { key: "a".into(), range_end: "b".into(), prev_kv: false };
        let txn = |failure: RequestOp| TxnRequest { failure: vec![failure], ..<_>::default() };
        let nested =
            RequestOp { request_txn: Some(txn(put.into()).into()), ..RequestOp::default() };
        for (command, text, needs_room) in [
            (Command::Del { key: b"\xff"[..].into() }, r"DEL \xff", false),
            (Command::Incr { key: "a".into(), by: -2 }, "INCR a -2", true),
            (Command::put_with_ttl("a".into(), "1".into(), 5), "PUT a 1; EXPIRE a 5 ms", true),
            (etcd(txn(delete.into()).into()), "etcd txn [del a up to b]", false),
            (etcd(txn(nested).into()), r"etcd txn [txn [put a ü\u{1b}]]", true),
            (etcd(LeaseKeepAliveRequest { id: 26 }.into()), "etcd lease keep-alive 1a", false),
        ] {
            assert_eq!((&*command.to_string(), command.needs_room()), (text, needs_room));
        }
    }
}
