//! A small correct run passes, and each error that is planted in it is found.

use std::time::Duration;

use super::*;
use crate::history::{self, Limit, Verdict};
use crate::nemesis::etcd::PREFIX;
use crate::nemesis::etcd::client::Response;
use crate::nemesis::etcd::compactor::Compaction;
use crate::nemesis::etcd::exchange::{Compare, Exchange, Reply, Request};
use crate::nemesis::etcd::holders::Lease;
use crate::nemesis::etcd::messages::{Event, EventKind, Pair};
use crate::nemesis::etcd::watcher::Change;

const SECOND_NS: u64 = 1_000_000_000;
const EXPIRES: i64 = 7;
const REVOKED: i64 = 8;

/// The time is in seconds, and equal to the revision. Each request takes half a second.
#[derive(Default)]
struct Run {
    done: Done,
    changes: Vec<Change>,
    /// What the second watcher saw, if it differs.
    second: Option<Vec<Change>>,
    state: std::collections::BTreeMap<String, Pair>,
}

fn key(name: &str) -> String {
    format!("{PREFIX}{name}")
}

impl Run {
    fn correct() -> Self {
        let mut run = Self::default();
        run.put(10, "a", 0);
        run.read(11, &key("a"), Request::Get);
        let seen = run.state.get(&key("a")).cloned();
        let swap = |value: &str| Request::Swap {
            value: value.to_owned(),
            seen: seen.clone(),
            by: Compare::ModRevision,
        };
        run.put(20, "a", 0);
        run.exchange(20).request = swap("20");
        run.read(21, &key("a"), swap("21"));
        run.put(30, "a", 0);
        run.exchange(30).response = Response::Failed;
        run.delete(40, &["a"]);
        run.record(40, &key("a"), Request::Delete, None);
        run.read(41, &key("a"), Request::Delete);
        run.put(50, "b", EXPIRES);
        run.put(51, "c", EXPIRES);
        run.put(52, "d", REVOKED);
        run.read(53, PREFIX, Request::List);
        run.delete(60, &["d"]);
        run.delete(70, &["b", "c"]);
        run.read(71, PREFIX, Request::Page { from: key("c"), revision: 53 });
        let pairs = [51, 52].map(|revision| run.change(revision).events[0].kv.clone());
        (run.reply(71).pairs, run.reply(71).count) = (pairs.into(), 2);
        let (sent_ns, acknowledged_ns) = (72 * SECOND_NS, Some(73 * SECOND_NS));
        run.done.compactions.push(Compaction { revision: 60, sent_ns, acknowledged_ns });
        run.read(74, PREFIX, Request::Page { from: key("c"), revision: 53 });
        run.exchange(74).response = Response::Compacted;
        run.put(80, "e", 0);
        run.read(81, PREFIX, Request::List);
        let ttl = Duration::from_secs(15);
        let lease = |id| Lease { id, ttl, renewed_ns: 55 * SECOND_NS, ..Lease::default() };
        run.done.leases = vec![
            Lease { keep_alives: 1, ..lease(EXPIRES) },
            Lease { revoked_ns: Some(59 * SECOND_NS), revoke_revision: Some(60), ..lease(REVOKED) },
        ];
        run
    }

    fn put(&mut self, revision: u64, name: &str, lease: i64) {
        let (key, value) = (key(name), revision.to_string());
        let prev_kv = self.state.get(&key).cloned();
        let (create_revision, version) =
            prev_kv.as_ref().map_or((revision, 1), |old| (old.create_revision, old.version + 1));
        self.record(revision, &key, Request::Put { value: value.clone(), lease }, None);
        let kv = Pair { key, value, create_revision, mod_revision: revision, version, lease };
        self.state.insert(kv.key.clone(), kv.clone());
        self.publish(revision, vec![Event { kind: EventKind::Put, kv, prev_kv }]);
    }

    fn delete(&mut self, revision: u64, names: &[&str]) {
        let events = names.iter().map(|name| Event {
            kind: EventKind::Delete,
            kv: Pair { key: key(name), mod_revision: revision, ..Pair::default() },
            prev_kv: self.state.remove(&key(name)),
        });
        let events = events.collect();
        self.publish(revision, events);
    }

    fn publish(&mut self, revision: u64, events: Vec<Event>) {
        self.changes.push(Change { revision, events, seen_ns: revision * SECOND_NS });
    }

    fn read(&mut self, second: u64, key: &str, request: Request) {
        let pairs = self.state.values().filter(|pair| pair.key.starts_with(key)).cloned().collect();
        self.record(second, key, request, Some(pairs));
    }

    fn record(&mut self, second: u64, key: &str, request: Request, found: Option<Vec<Pair>>) {
        let has_written = found.is_none();
        let pairs = found.unwrap_or_default();
        let reply = Reply { revision: second, has_written, pairs, count: 0, has_more: false };
        self.done.exchanges.push(Exchange {
            client: 0,
            key: key.to_owned(),
            request,
            sent_ns: second * SECOND_NS,
            ended_ns: second * SECOND_NS + SECOND_NS / 2,
            response: Response::Answered(reply),
        });
    }

    fn exchange(&mut self, second: u64) -> &mut Exchange {
        self.done.exchanges.iter_mut().find(|one| one.sent_ns == second * SECOND_NS).unwrap()
    }

    fn reply(&mut self, second: u64) -> &mut Reply {
        let Response::Answered(reply) = &mut self.exchange(second).response else { panic!() };
        reply
    }

    fn change(&mut self, revision: u64) -> &mut Change {
        self.changes.iter_mut().find(|change| change.revision == revision).unwrap()
    }

    fn without(&self, revision: u64) -> Vec<Change> {
        self.changes.iter().filter(|change| change.revision != revision).cloned().collect()
    }

    /// Makes the read at second 21 return what the read at second 11 did.
    fn read_stale(&mut self) {
        self.exchange(21).request = Request::Get;
        *self.reply(21) = self.reply(11).clone();
    }

    fn check(&self) -> anyhow::Result<Counts> {
        let watched =
            [&self.changes, self.second.as_ref().unwrap_or(&self.changes)].map(|changes| Watched {
                changes: changes.clone(),
                streams: 1,
                compacted: 0,
                progress: 1,
            });
        check(&self.done, &watched)
    }

    fn verdict(&self) -> Verdict {
        let history = self.done.exchanges.iter().filter_map(Exchange::operation).collect();
        history::check(&history, Limit::default())
    }
}

/// The name of an error, a part of its message, and how to plant it.
type Planted = (&'static str, &'static str, fn(&mut Run));

fn assert_found(errors: &[Planted]) {
    for (name, expected, plant) in errors {
        let mut run = Run::correct();
        plant(&mut run);
        let message = format!("{:#}", run.check().expect_err(name));
        assert!(message.contains(expected), "{name}: {message}");
    }
}

#[test]
fn correct_run_passes() {
    let run = Run::correct();
    let counts = run.check().unwrap();
    assert_eq!(counts["etcd: events that each watcher saw"], 11);
    assert_eq!(counts["etcd: acknowledged writes at their revision"], 7);
    assert_eq!(counts["etcd: writes of unknown outcome that were applied"], 1);
    assert_eq!(counts["etcd: reads equal to the state at their revision"], 6);
    assert_eq!(run.verdict(), Verdict::Linearizable);
}

#[test]
fn errors_in_a_stream_are_found() {
    assert_found(&[
        ("repeat", "does not rise", |run| run.changes.insert(1, run.changes[0].clone())),
        ("step back", "does not rise", |run| run.changes.swap(4, 5)),
        ("gap", "does not follow", |run| run.changes = run.without(30)),
        ("gap at one watcher", "watcher 1", |run| run.second = Some(run.without(30))),
        ("gap without trace", "watchers differ", |run| run.second = Some(run.without(70))),
        ("short stream", "watchers differ", |run| run.second = Some(run.without(80))),
        ("version", "does not follow", |run| run.change(20).events[0].kv.version = 1),
        ("creation", "does not follow", |run| run.change(80).events[0].kv.create_revision = 1),
        ("no prev_kv", "does not follow", |run| run.change(40).events[0].prev_kv = None),
        ("delete of nothing", "does not follow", |run| run.delete(90, &["a"])),
    ]);
}

#[test]
fn lost_and_invented_writes_are_found() {
    assert_found(&[
        ("lost", "no watcher saw", |run| run.changes = run.without(80)),
        ("later revision", "another revision", |run| run.reply(80).revision = 81),
        ("shared revision", "one revision", |run| run.reply(80).revision = 10),
        ("other value", "is not the write", |run| run.change(80).events[0].kv.value.clear()),
        ("other lease", "is not the write", |run| run.change(80).events[0].kv.lease = 9),
        ("never sent", "nobody sent", |run| run.exchange(30).response = Response::NotSent),
        ("refused", "nobody sent", |run| run.exchange(50).response = Response::NoLease),
        ("failed swap", "nobody sent", |run| run.reply(20).has_written = false),
        ("invented delete", "nobody sent", |run| run.delete(90, &["e"])),
        ("sent too late", "nobody sent", |run| run.exchange(30).sent_ns += SECOND_NS),
        ("applied twice", "nobody sent", |run| {
            run.put(90, "a", 0);
            run.done.exchanges.pop();
            run.change(90).events[0].kv.value = "30".to_owned();
        }),
        ("false compare", "is not the write", |run| {
            let value = "20".to_owned();
            run.exchange(20).request = Request::Swap { value, seen: None, by: Compare::Value };
        }),
    ]);
}

#[test]
fn wrong_reads_are_found() {
    assert_found(&[
        ("other revision", "is not the state", |run| run.reply(11).revision = 20),
        ("missing key", "is not the state", |run| drop(run.reply(53).pairs.pop())),
        ("order", "is not the state", |run| run.reply(53).pairs.reverse()),
        ("final state", "is not the state", |run| run.reply(81).pairs.clear()),
        ("delete that missed", "is not the state", |run| run.reply(41).revision = 39),
        ("stale", "is stale", Run::read_stale),
        ("stale write", "is stale", |run| {
            run.reply(81).revision = 80;
            run.exchange(80).sent_ns = 82 * SECOND_NS;
        }),
        ("true compare", "a true compare failed", |run| {
            let (value, seen) = ("21".to_owned(), run.reply(21).pairs.first().cloned());
            run.exchange(21).request = Request::Swap { value, seen, by: Compare::Value };
        }),
    ]);
}

#[test]
fn stale_read_is_not_linearizable() {
    let mut run = Run::correct();
    run.read_stale();
    assert!(matches!(run.verdict(), Verdict::Violated(_)));
}

#[test]
fn wrong_ends_of_leases_are_found() {
    assert_found(&[
        ("early", "ended early", |run| run.done.leases[0].renewed_ns += SECOND_NS / 100),
        ("alive after its end", "ended early", |run| run.done.leases[0].renewed_ns *= 2),
        ("missed", "ended early", |run| run.done.leases[0].missed_ns = Some(69 * SECOND_NS)),
        ("early at one watcher", "ended early", |run| {
            let correct = run.changes.clone();
            run.change(70).seen_ns -= SECOND_NS;
            run.second = Some(std::mem::replace(&mut run.changes, correct));
        }),
        ("before the revoke", "ended early", |run| run.change(60).seen_ns = 58 * SECOND_NS),
        ("revision", "is not the revoke", |run| run.done.leases[1].revoke_revision = Some(61)),
        ("left", "outlived", |run| run.put(90, "f", EXPIRES)),
        ("in parts", "two revisions", |run| {
            run.put(90, "f", EXPIRES);
            run.delete(91, &["f"]);
        }),
        ("with a detached key", "nobody sent", |run| {
            run.put(90, "f", 9);
            run.delete(91, &["f", "e"]);
        }),
        ("no leases", "not enough", |run| run.done.leases.clear()),
    ]);
}

#[test]
fn several_leases_may_end_in_one_revision() {
    let mut run = Run::correct();
    run.put(90, "f", 9);
    run.put(91, "g", 10);
    run.delete(92, &["f", "g"]);
    run.check().unwrap();
}

#[test]
fn wrong_pages_are_found() {
    assert_found(&[
        ("newest state", "is not the state", |run| run.reply(71).pairs.clear()),
        ("count", "miscounts", |run| run.reply(71).count = 3),
        ("more", "miscounts", |run| run.reply(71).has_more = true),
        ("too early", "nobody has compacted", |run| {
            run.exchange(71).response = Response::Compacted;
        }),
        ("its own revision", "nobody has compacted", |run| run.done.compactions[0].revision = 53),
        ("newest", "nobody has compacted", |run| run.exchange(53).response = Response::Compacted),
        ("forgotten", "answered after", |run| run.done.compactions[0].acknowledged_ns = Some(0)),
    ]);
}
