//! Each answer without a write shows the state at its revision. No answer has an older revision than
//! one that had arrived before its request. So the order of the revisions is a linearization of all
//! keys together.

use anyhow::ensure;

use super::sequence::Sequence;
use crate::nemesis::etcd::exchange::{Exchange, PAGE_KEYS, Reply, Request};

/// Returns the number of reads.
pub(super) fn check(exchanges: &[Exchange], sequence: &Sequence) -> anyhow::Result<u64> {
    let answered = exchanges.iter().filter_map(|exchange| Some((exchange, exchange.reply()?)));
    let mut reads = 0;
    for (exchange, reply) in answered.clone().filter(|(_, reply)| !reply.has_written) {
        let state = match &exchange.request {
            Request::List => sequence.list(&exchange.key, reply.revision),
            Request::Page { from, revision } => {
                let revision = if *revision == 0 { reply.revision } else { *revision };
                let mut rest = sequence.list(&exchange.key, revision);
                rest.retain(|pair| pair.key >= *from);
                let expected = (rest.len(), rest.len() > PAGE_KEYS);
                ensure!(
                    (reply.count, reply.has_more) == expected,
                    "{exchange:?} miscounts {rest:?}"
                );
                rest.truncate(PAGE_KEYS);
                rest
            }
            Request::Put { .. } | Request::Swap { .. } | Request::Delete | Request::Get => {
                sequence.get(&exchange.key, reply.revision).into_iter().collect()
            }
        };
        ensure!(reply.pairs.iter().eq(state.clone()), "{exchange:?} is not the state {state:?}");
        if let Request::Swap { seen, .. } = &exchange.request {
            ensure!(seen.as_ref() != reply.pairs.first(), "a true compare failed: {exchange:?}");
        }
        reads += 1;
    }
    check_order(answered.collect())?;
    Ok(reads)
}

fn check_order(mut answered: Vec<(&Exchange, &Reply)>) -> anyhow::Result<()> {
    // A write is before the reads of its revision.
    answered.sort_by_key(|(_, reply)| (reply.revision, !reply.has_written));
    let mut last_sent: Option<&Exchange> = None;
    let place = |reply: &Reply| (reply.revision, reply.has_written);
    for equals in answered.chunk_by(|(_, one), (_, next)| place(one) == place(next)) {
        let equals = equals.iter().map(|(exchange, _)| *exchange);
        if let Some(older) = last_sent {
            for newer in equals.clone() {
                ensure!(older.sent_ns <= newer.ended_ns, "{older:?} is stale after {newer:?}");
            }
        }
        last_sent = equals.chain(last_sent).max_by_key(|exchange| exchange.sent_ns);
    }
    Ok(())
}
