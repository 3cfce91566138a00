//! A page is refused as compacted if a compaction of a later revision was acknowledged before it was
//! sent. It may be refused if one was sent before its answer.

use anyhow::ensure;

use crate::nemesis::etcd::Done;
use crate::nemesis::etcd::client::Response;
use crate::nemesis::etcd::exchange::Request;

/// Returns the number of refused pages.
pub(super) fn check(done: &Done) -> anyhow::Result<u64> {
    let mut refused = 0;
    for exchange in &done.exchanges {
        let is_refused = exchange.response == Response::Compacted;
        let Request::Page { revision: revision @ 1.., .. } = exchange.request else {
            ensure!(!is_refused, "nobody has compacted {exchange:?}");
            continue;
        };
        let mut later = done.compactions.iter().filter(|it| it.revision > revision);
        if is_refused {
            let may_be = later.any(|it| it.sent_ns <= exchange.ended_ns);
            ensure!(may_be, "nobody has compacted {exchange:?}");
            refused += 1;
        } else if exchange.reply().is_some() {
            let earlier =
                later.find(|it| it.acknowledged_ns.is_some_and(|at| at < exchange.sent_ns));
            ensure!(earlier.is_none(), "{exchange:?} was answered after {earlier:?}");
        }
    }
    Ok(refused)
}
