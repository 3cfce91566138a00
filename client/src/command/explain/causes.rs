//! Finds the elections in the histories of the nodes, and the cause of each.
//!
//! The old leader is the best witness: what ended its term, and what it saw just before? Only if it
//! cannot say, the others are believed. Terms join the histories, because clocks can be wrong.

use std::collections::BTreeMap;

use protocol::client::decisions::{Decision, What};
use protocol::compat::Resignation;
use serde::Serialize;

/// What a node has seen this long before it lost the leadership can be the cause.
const RECENT_MS: u64 = 5_000;

/// The name of a node, and its decisions, the oldest first.
pub(super) type History<'a> = (&'a str, &'a [Decision]);
/// The name of a node, and one of its decisions.
pub(super) type Evidence<'a> = (&'a str, &'a Decision);

/// The leader of a term, when it was elected, and how long it had known no leader.
type Term<'a> = (&'a str, u64, Option<u64>);

#[derive(Debug)]
pub(super) struct Election<'a> {
    pub(super) at_ms: u64,
    pub(super) term: u64,
    pub(super) leader: &'a str,
    /// The leader before.
    pub(super) before: &'a str,
    pub(super) without_leader_ms: Option<u64>,
    pub(super) cause: Cause,
    pub(super) evidence: Vec<Evidence<'a>>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Cause {
    Killed,
    Stopped,
    Error,
    Paused,
    Disk,
    Machine,
    Operator,
    Removed,
    HandedOver,
    MajorityLost,
    Network,
    Silent,
}

impl Cause {
    pub(super) fn text(self, old_leader: &str) -> String {
        let what = match self {
            Self::Killed => {
                "ended at once: it was killed, lost its power, or had an error. Its own log says which"
            }
            Self::Stopped => "was stopped in order",
            Self::Error => "ended with an error",
            Self::Paused => "did not run for a while: it was paused, or its machine is overloaded",
            Self::Disk => "resigned, because its disk was stalled",
            Self::Machine => "handed over, because its state machine failed",
            Self::Operator => "was replaced, because an operator asked for it",
            Self::Removed => "was removed from the voters",
            Self::HandedOver => "handed over; its own log says why",
            Self::MajorityLost => {
                "lost its majority, because other nodes were stopped, down, paused or stalled"
            }
            Self::Network => "was cut off by the network: it ran, but did not reach a majority",
            Self::Silent => {
                "fell silent, and does not say why: it is paused, switched off or cut off"
            }
        };
        format!("the leader {old_leader} {what}")
    }
}

/// Returns the changes of the leader, the oldest first. `nodes` also counts those without a history.
pub(super) fn elections<'a>(histories: &[History<'a>], nodes: usize) -> Vec<Election<'a>> {
    let mut terms = BTreeMap::<u64, Term<'a>>::new();
    for (node, decision) in evidence(histories) {
        if let What::NewLeader { leader, without_leader_ms } = &decision.what {
            let known = terms.entry(decision.term).or_insert((leader, decision.at_ms, None));
            if node == leader {
                (known.1, known.2) = (decision.at_ms, *without_leader_ms);
            }
        }
    }
    let explain = |pair: &[(u64, Term<'a>)]| {
        let ((old_term, (before, ..)), (term, (leader, at_ms, without_leader_ms))) =
            (pair[0], pair[1]);
        let during = |(node, all): &History<'a>| (*node, of_term(all, old_term, term));
        let stops = |(node, all): &History<'a>| Some((*node, stop_before(all, old_term)?));
        let stopping: Vec<_> = histories.iter().filter_map(stops).collect();
        let histories: Vec<_> = histories.iter().map(during).collect();
        let (cause, mut evidence) = cause(&histories, &stopping, before, nodes);
        evidence.sort_by_key(|(_, decision)| decision.at_ms);
        Election { at_ms, term, leader, before, without_leader_ms, cause, evidence }
    };
    Vec::from_iter(terms).windows(2).map(explain).collect()
}

fn evidence<'a>(histories: &[History<'a>]) -> impl Iterator<Item = Evidence<'a>> {
    histories.iter().flat_map(|(node, all)| all.iter().map(move |decision| (*node, decision)))
}

/// Returns the decisions from the start of a term until the node knows a leader of `next`, or later.
fn of_term(all: &[Decision], term: u64, next: u64) -> &[Decision] {
    let from = all.iter().position(|it| it.term >= term).unwrap_or(all.len());
    let is_end = |it: &Decision| it.term >= next && matches!(it.what, What::NewLeader { .. });
    let all = &all[from..];
    &all[..all.iter().position(is_end).map_or(all.len(), |end| end + 1)]
}

/// Returns the stop that a node had begun when this term began. When a whole cluster stops, its nodes
/// elect each other for a moment.
fn stop_before(all: &[Decision], term: u64) -> Option<&Decision> {
    let before = &all[..all.iter().position(|it| it.term >= term).unwrap_or(all.len())];
    let last = before.iter().rfind(|it| matches!(it.what, What::Started | What::Stopping));
    last.filter(|it| it.what == What::Stopping)
}

fn cause<'a>(
    histories: &[History<'a>],
    stopping: &[Evidence<'a>],
    leader: &'a str,
    nodes: usize,
) -> (Cause, Vec<Evidence<'a>>) {
    if stopping.iter().any(|(node, _)| *node == leader) {
        return (Cause::Stopped, stopping.to_vec());
    }
    let others: Vec<_> = histories.iter().filter(|(node, _)| *node != leader).copied().collect();
    let is_loss =
        |it: &&Decision| matches!(it.what, What::LeaderLost { .. } | What::HandsOver { .. });
    let last_loss = |(node, all): &History<'a>| Some((*node, all.iter().rfind(is_loss)?));
    let mut found: Vec<_> = others.iter().filter_map(last_loss).collect();
    let has_handed_over =
        evidence(histories).any(|(_, it)| matches!(it.what, What::HandsOver { .. }));
    let operation = histories.iter().find_map(|(node, all)| {
        let is_recent =
            |it: &&Decision| all.last().is_some_and(|end| end.at_ms <= it.at_ms + RECENT_MS);
        let mut operations = all.iter().filter(|it| matches!(it.what, What::Operation { .. }));
        Some((*node, operations.rfind(is_recent)?))
    });

    let own = histories.iter().find(|(node, _)| *node == leader).map_or(&[][..], |(_, all)| all);
    let Some((before, end)) = end_of_leadership(own, leader) else {
        let has_closed =
            |(_, it): &Evidence<'_>| matches!(it.what, What::LeaderLost { has_closed: true, .. });
        let cause = match (has_handed_over, operation) {
            _ if found.iter().any(has_closed) => Cause::Killed,
            (true, Some(_)) => Cause::Operator,
            (true, None) => Cause::HandedOver,
            (false, _) => Cause::Silent,
        };
        found.extend(operation.filter(|_| cause == Cause::Operator));
        return (cause, found);
    };
    found.push((leader, end));
    let recent = |is_sign: fn(&What) -> bool| {
        let mut signs = before.iter().filter(|it| is_sign(&it.what));
        signs.rfind(|it| end.at_ms <= it.at_ms + RECENT_MS).map(|sign| (leader, sign))
    };
    let of_machine =
        |it: &&Decision| matches!(it.what, What::MachineFails { .. } | What::MachineWorks);
    let broken = before.iter().rfind(of_machine).filter(|it| it.what != What::MachineWorks);
    let broken =
        broken.map(|it| (leader, it)).or(recent(|it| matches!(it, What::MachineFails { .. })));
    let paused = recent(|it| matches!(it, What::Paused { .. }));
    let stalled = recent(|it| *it == What::DiskStalled);
    let mut down = disrupted(&others, end.at_ms);
    down.extend(stopping.iter().filter(|(_, it)| end.at_ms <= it.at_ms + RECENT_MS));
    down.sort_by_key(|(node, _)| *node);
    down.dedup_by_key(|(node, _)| *node);

    let reason = if let What::Resigned { reason } = &end.what {
        Resignation::of(reason)
    } else {
        Resignation::Other
    };
    let (cause, signs) = match &end.what {
        What::Started => (Cause::Killed, down),
        What::Stopping => (Cause::Stopped, Vec::from_iter(operation)),
        What::Failed { .. } => (Cause::Error, Vec::new()),
        _ if reason == Resignation::Disk => (Cause::Disk, Vec::from_iter(stalled)),
        _ if has_handed_over && operation.is_some() => (Cause::Operator, Vec::from_iter(operation)),
        _ if reason == Resignation::Removed => (Cause::Removed, Vec::from_iter(operation)),
        _ if has_handed_over && broken.is_some() => (Cause::Machine, Vec::from_iter(broken)),
        _ if has_handed_over => (Cause::HandedOver, Vec::new()),
        _ if paused.is_some() => (Cause::Paused, Vec::from_iter(paused)),
        _ if stalled.is_some() => (Cause::Disk, Vec::from_iter(stalled)),
        _ if 2 * (down.len() + nodes - histories.len()) >= nodes => (Cause::MajorityLost, down),
        _ if operation.is_some() && reason != Resignation::NoQuorum => {
            (Cause::Operator, Vec::from_iter(operation))
        }
        What::Resigned { .. }
        | What::Paused { .. }
        | What::DiskStalled
        | What::MachineFails { .. }
        | What::MachineWorks
        | What::Operation { .. }
        | What::HandsOver { .. }
        | What::LeaderLost { .. }
        | What::NewLeader { .. }
        | What::NotReady { .. }
        | What::Ready
        | What::OfALaterRelease => (Cause::Network, down),
    };
    found.extend(signs);
    (cause, found)
}

/// Returns the decisions of a leader while it led, and the one that ended that. `None` for a node
/// with the same name, but a new disk.
fn end_of_leadership<'a>(
    own: &'a [Decision],
    name: &str,
) -> Option<(&'a [Decision], &'a Decision)> {
    // A long history has lost its beginning.
    let has_won =
        |it: &Decision| matches!(&it.what, What::NewLeader { leader, .. } if leader == name);
    let is_new = own.first()?.what == What::Started;
    let led = own.iter().position(|it| it.term == own[0].term && has_won(it));
    let own = &own[led.or((!is_new).then_some(0))?..];
    let is_end = |it: &Decision| {
        matches!(
            it.what,
            What::Started | What::Stopping | What::Failed { .. } | What::Resigned { .. }
        )
    };
    own.iter().position(is_end).map(|end| (&own[..end], &own[end]))
}

/// Returns a sign for each node that did not work at this time, or soon after. It compares clocks.
fn disrupted<'a>(others: &[History<'a>], at_ms: u64) -> Vec<Evidence<'a>> {
    let is_sign = |it: &&Decision| {
        at_ms <= it.at_ms + RECENT_MS
            && matches!(
                it.what,
                What::Started
                    | What::Stopping
                    | What::Failed { .. }
                    | What::Paused { .. }
                    | What::DiskStalled
            )
    };
    others.iter().filter_map(|(node, all)| Some((*node, all.iter().find(is_sign)?))).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::recorded::sentence;

    /// Node a leads in term 1, and b in term 2. Between them are these events, a second apart.
    fn history(events: &str) -> Vec<Decision> {
        let text = || "a".to_owned();
        let leads =
            |leader: &str| What::NewLeader { leader: leader.into(), without_leader_ms: None };
        let what = |word| match word {
            "started" => What::Started,
            "stopping" => What::Stopping,
            "failed" => What::Failed { reason: text() },
            "paused" => What::Paused { ms: 900 },
            "stalled" => What::DiskStalled,
            "broken" => What::MachineFails { reason: text() },
            "works" => What::MachineWorks,
            "asked" => What::Operation { client: text(), operation: text() },
            "handover" => What::HandsOver { leader: text() },
            "lost" | "closed" => What::LeaderLost { leader: text(), has_closed: word == "closed" },
            "-" => What::Ready,
            reason => What::Resigned { reason: reason.to_owned() },
        };
        let between = events.split_whitespace().map(|word| (1, what(word)));
        let all = [(0, What::Started), (1, leads("a"))]
            .into_iter()
            .chain(between)
            .chain([(2, leads("b"))]);
        let decision =
            |((term, what), number)| Decision { number, at_ms: number * 1_000, term, what };
        all.zip(0..).map(decision).collect()
    }

    /// Found by trying `outrigger stop`: it blamed the network.
    #[test]
    fn leader_that_was_elected_while_it_stopped_is_not_cut_off() {
        let (mut own, other) = (history("quorum"), history("lost"));
        own[0].what = What::Stopping;
        let histories = [("a", &own[..]), ("b", &other[..]), ("c", &other[..])];
        assert_eq!(elections(&histories, 3)[0].cause, Cause::Stopped);
    }

    #[test]
    fn each_fault_has_its_cause() {
        for (of_leader, of_others, expected) in [
            (Some("started"), "closed", Cause::Killed),
            (None, "closed", Cause::Killed),
            (None, "lost", Cause::Silent),
            (Some("stopping term started"), "handover", Cause::Stopped),
            (Some("failed started"), "closed", Cause::Error),
            (Some("paused term"), "lost", Cause::Paused),
            (Some("paused - - - - - - quorum"), "lost", Cause::Network),
            (Some("stalled disk"), "lost", Cause::Disk),
            (Some("broken - - - - - - term"), "handover", Cause::Machine),
            (Some("broken works - - - - - - term"), "handover", Cause::HandedOver),
            (Some("term"), "asked handover", Cause::Operator),
            (Some("quorum"), "asked - - - - - - lost", Cause::Network),
            (Some("quorum"), "started", Cause::MajorityLost),
            (Some("voter"), "lost", Cause::Removed),
        ] {
            let (own, other) = (of_leader.map(history), history(of_others));
            let mut histories = vec![("b", &other[..]), ("c", &other[..])];
            histories.extend(own.as_deref().map(|own| ("a", own)));
            let [election] = &elections(&histories, 3)[..] else { panic!("one election") };
            let found = (election.before, election.leader, election.cause);
            assert_eq!(found, ("a", "b", expected), "{of_leader:?}, {of_others}");
        }
    }

    #[test]
    fn recorded_reasons_to_resign_have_their_causes() {
        for (name, of_others, expected) in [
            ("resigned/disk", "lost", Cause::Disk),
            ("resigned/voter", "lost", Cause::Removed),
            ("resigned/quorum", "asked lost", Cause::Network),
            ("resigned/term", "asked lost", Cause::Operator),
        ] {
            let (mut own, other) = (history("-"), history(of_others));
            own[2].what = What::Resigned { reason: sentence(name).to_owned() };
            let histories = [("a", &own[..]), ("b", &other[..]), ("c", &other[..])];
            assert_eq!(elections(&histories, 3)[0].cause, expected, "{name}");
        }
    }
}
