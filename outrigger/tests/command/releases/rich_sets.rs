//! The rich sets: leases, a history, large values, revocations, timers, effects and workflows of each level
//! still work. `scripts/checks/rich-set.py` has written them, and has noted what the release answered.
//!
//! Nothing here depends on the date. Leases, tokens and the waiting timers last for a century or more.

use std::fs;
use std::path::{Path, PathBuf};

use protocol::level::{KNOWN, Level};
use serde_json::{Value, json};
use tempfile::TempDir;

use super::{NEWEST, RELEASES, archives, unpack, untar, until_keys_are};
use crate::command::etcd::{base64, call, connect, events, number, post};
use crate::command::levels::wait_for_level;
use crate::harness::cluster::Cluster;
use crate::harness::command::is_installed;
use crate::harness::plain_http::ask;
use crate::harness::wait::wait_until;

const CALLERS: Level = 6;
const WORKFLOWS_LEVEL: Level = 12;
/// The first level with tables.
const TABLES: Level = 4;
/// The first level with editions, pauses, rollbacks and keys of effects.
const BRAKES: Level = 13;
/// A set has each kind of data twice: in its snapshot, and in the log after that snapshot.
pub(super) const PARTS: [&str; 2] = ["snapshot", "log"];
const LEASE_TTL_S: u64 = 9_000_000_000;
const CENTURY_S: u64 = 100 * 365 * 86_400;
/// The code with which etcd refuses a compacted revision.
const OUT_OF_RANGE: u64 = 11;

/// The archive `level-LEVEL-COMMIT.tar.gz`.
pub(super) struct RichSet {
    pub(super) level: Level,
    commit: String,
}

/// Where the state machine gets its state from.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Source {
    /// The files that the old state machine has written.
    OwnFiles,
    /// The old snapshot and the old log, because those files are lost.
    SnapshotAndLog,
}

impl RichSet {
    pub(super) fn all() -> impl Iterator<Item = Self> {
        archives(".tar.gz").into_iter().map(|name| {
            let (level, commit) = name.strip_prefix("level-").unwrap().split_once('-').unwrap();
            Self { level: level.parse().unwrap(), commit: commit.to_owned() }
        })
    }

    pub(super) fn newest() -> Self {
        Self::all().find(|set| set.commit == NEWEST).expect("the newest release has a rich set")
    }

    fn earlier() -> impl Iterator<Item = Self> {
        Self::all().filter(|set| set.commit != NEWEST)
    }

    /// Returns the directory with the files of the set, and the owner of that directory.
    pub(super) fn files(&self) -> (PathBuf, TempDir) {
        let name = format!("level-{}-{}", self.level, self.commit);
        let unpacked = tempfile::tempdir().unwrap();
        untar(&Path::new(RELEASES).join(format!("{name}.tar.gz")), unpacked.path());
        (unpacked.path().join(name), unpacked)
    }
}

/// Starts the node of a fixture, and waits for the present level. `state` is the directory that is lost.
fn open(fixture: &Path, source: Source, state: &str, flags: &[&str]) -> Cluster {
    let cluster = unpack(fixture);
    eprintln!("from {source:?}");
    if source == Source::SnapshotAndLog {
        fs::remove_dir_all(Path::new(&cluster.directory(1)).join(state)).unwrap();
    }
    cluster.start(flags);
    wait_for_level(&cluster, 1);
    cluster
}

/// A node rebuilds what it takes for damaged, and would then pass all other checks.
fn check_nothing_was_damaged(cluster: &Cluster) {
    assert!(!Path::new(&cluster.directory(1)).join("machine/damaged").exists());
}

fn check_store(set: &RichSet, source: Source) {
    let (files, _owner) = set.files();
    let recorded = fs::read(files.join("store.json")).unwrap();
    let recorded: Value = serde_json::from_slice(&recorded).unwrap();
    let cluster = open(&files.join("store"), source, "machine", &["--etcd"]);
    check_pairs(&cluster, &recorded);
    check_history(&cluster, &recorded);
    if set.level >= CALLERS {
        check_access(&cluster, &recorded);
    }
    check_leases(&cluster, &recorded);
    check_nothing_was_damaged(&cluster);
}

/// Compares two lists. The message is cut short, because an item can have megabytes.
fn check_same(found: &[Value], recorded: &Value) {
    let recorded = recorded.as_array().unwrap();
    for (found, recorded) in found.iter().zip(recorded) {
        assert!(
            found == recorded,
            "{:.500} is not {:.500}",
            found.to_string(),
            recorded.to_string()
        );
    }
    assert_eq!(found.len(), recorded.len());
}

/// Each key has its whole value, its revisions, its version and its lease.
fn check_pairs(cluster: &Cluster, recorded: &Value) {
    let all = call(cluster, 1, "kv/range", &json!({"key": "AA==", "range_end": "AA=="}));
    check_same(all["kvs"].as_array().unwrap(), &recorded["pairs"]);
    for part in PARTS {
        let large = ask(cluster, 1, &format!("GET /v1/kv/{part}/large"), &[], "").body;
        assert_eq!(large.len(), recorded[part]["large_bytes"], "{part}");
    }
}

fn check_history(cluster: &Cluster, recorded: &Value) {
    for part in PARTS {
        let key = base64(&format!("{part}/changed"));
        let past = json!({"key": key, "revision": recorded[part]["first_revision"]});
        assert_eq!(call(cluster, 1, "kv/range", &past)["kvs"][0]["value"], base64("first"));
    }
    let compacted = json!({"key": base64("compacted"), "revision": recorded["compacted_revision"]});
    assert_eq!(post(&mut connect(cluster, 1), "kv/range", &[], &compacted).1["code"], OUT_OF_RANGE);

    let (mut watch, first) = (connect(cluster, 1), &recorded["snapshot"]["first_revision"]);
    let all = json!({"key": "AA==", "range_end": "AA==", "start_revision": first, "prev_kv": true});
    post(&mut watch, "watch", &[], &json!({"create_request": all}));
    let changes = &recorded["changes"];
    check_same(&events(&mut watch, changes.as_array().unwrap().len()), changes);

    if let Some(limit) = recorded.get("history_limit_bytes") {
        assert_eq!(&report(cluster, "history")["limit_bytes"], limit);
    }
}

fn report(cluster: &Cluster, command: &str) -> Value {
    serde_json::from_str(&cluster.control(&["--output=json", command])).unwrap()
}

fn check_access(cluster: &Cluster, recorded: &Value) {
    for part in PARTS {
        let read = |token: &Value| {
            let bearer = format!("Authorization: Bearer {}", token.as_str().unwrap());
            ask(cluster, 1, &format!("GET /v1/kv/{part}/changed"), &[&bearer], "").status
        };
        // A node serves no token with a name until it has asked the leader for the revocations.
        wait_until("the valid token works", || read(&recorded[part]["valid_token"]) == 200);
        let revoked = recorded[part]["revoked_tokens"].as_array().unwrap();
        assert_eq!(revoked.iter().map(read).collect::<Vec<_>>(), [401, 401], "{part}");
    }
    let access = report(cluster, "access");
    for (field, value) in recorded["access"].as_object().unwrap() {
        assert_eq!(&access[field], value, "{field}");
    }
}

/// A lease has its time and its keys, and takes only these keys with it. A time to live is a lease, too.
fn check_leases(cluster: &Cluster, recorded: &Value) {
    for part in PARTS {
        let keys = ["a", "b"].map(|key| base64(&format!("{part}/leased/{key}")));
        let lease = json!({"ID": recorded[part]["lease"], "keys": true});
        let found = call(cluster, 1, "lease/timetolive", &lease);
        assert_eq!((&found["keys"], number(&found["grantedTTL"])), (&json!(keys), LEASE_TTL_S));
        assert!((CENTURY_S..=LEASE_TTL_S).contains(&number(&found["TTL"])), "{found}");

        let all_keys = || {
            let all = json!({"key": "AA==", "range_end": "AA==", "keys_only": true});
            call(cluster, 1, "kv/range", &all)["kvs"].as_array().unwrap().clone()
        };
        let mut others = all_keys();
        others.retain(|pair| keys.iter().all(|key| pair["key"] != *key));
        call(cluster, 1, "lease/revoke", &lease);
        assert_eq!(all_keys(), others);

        let expiring = json!({"key": base64(&format!("{part}/expiring"))});
        let lease = json!({"ID": call(cluster, 1, "kv/range", &expiring)["kvs"][0]["lease"]});
        assert!(number(&call(cluster, 1, "lease/timetolive", &lease)["TTL"]) > CENTURY_S);
    }
}

fn check_tables(set: &RichSet, source: Source) {
    if set.level < TABLES || !is_installed("python3") {
        return;
    }
    let (files, _owner) = set.files();
    let program = files.join("orders.py");
    let flags = ["--", "python3", program.to_str().unwrap()];
    let cluster = open(&files.join("tables"), source, "machine/tables", &flags);
    if set.level >= BRAKES {
        check_pauses(&cluster);
        check_rollback(&cluster);
        check_keys_of_effects(&cluster, &files);
    }
    check_waiting_work(&cluster, set.level);
    for part in PARTS {
        let note = ask(&cluster, 1, &format!("GET /v1/query/note?item={part}"), &[], "").body;
        assert!(note == format!("\"{}\"", part.repeat(10_000)), "{note:.500}");
    }
    check_idempotency_keys(&cluster, set.level);
    if set.level >= WORKFLOWS_LEVEL {
        check_workflows(&cluster);
    }
    check_nothing_was_damaged(&cluster);
}

/// Each pause still refuses calls, and holds its timer. The timer runs after `resume`.
fn check_pauses(cluster: &Cluster) {
    for part in PARTS {
        let function = format!("late_{part}");
        let args = json!({"item": part}).to_string();
        let reply = ask(cluster, 1, &format!("POST /v1/call/{function}"), &[], &args);
        assert!(reply.status == 503 && reply.body.contains("paused"), "{reply:?}");
        assert!(!cluster.client(&["query", "events"]).contains(&function));

        cluster.control(&["resume", &function]);
    }
}

/// The cluster knows that its version has come by a rollback, and so does not go back further.
fn check_rollback(cluster: &Cluster) {
    let said = cluster.control(&["rollback"]);
    assert!(said.contains("Nothing was changed"), "{said}");
}

/// A key still gives its old id, and refuses another amount.
fn check_keys_of_effects(cluster: &Cluster, files: &Path) {
    let ids: Value =
        serde_json::from_slice(&fs::read(files.join("effects.json")).unwrap()).unwrap();
    for part in PARTS {
        let charge = |cents: u32| {
            let args = json!({"item": part, "cents": cents}).to_string();
            ask(cluster, 1, "POST /v1/call/charge", &[], &args)
        };
        let refusal = charge(90_000);
        assert!(refusal.body.contains("other arguments"), "{refusal:?}");
        assert_eq!(charge(900).body, ids[part].to_string());
    }
}

/// Each order has left a timer that is due, a timer for two centuries later, and an effect that
/// could not succeed during the recording. The event `repaired` is from the SQL of an operator.
fn check_waiting_work(cluster: &Cluster, level: Level) {
    let events =
        || -> Vec<String> { serde_json::from_str(&cluster.client(&["query", "events"])).unwrap() };
    let expected = ["log", "snapshot"].map(|part| {
        [&format!("mailed about {part}"), "remind", "repaired"].map(|it| format!("{part}: {it}"))
    });
    let mut expected = expected.concat();
    if level >= BRAKES {
        expected.extend(PARTS.map(|part| format!("{part}: late_{part}")));
        expected.sort();
    }
    wait_until("the timers and the effects have run", || events().len() >= expected.len());
    assert_eq!(events(), expected);

    let waiting = format!(
        "SELECT 'waiting: ' || count(*) FROM outrigger_work \
         WHERE name = 'forget' AND at_ms / 1000 > unixepoch() + {CENTURY_S}"
    );
    let waiting = cluster.client(&["sql", &waiting]);
    assert!(waiting.contains("waiting: 2"), "{waiting}");
    for part in PARTS {
        let cancel = json!({"item": part}).to_string();
        assert_eq!(ask(cluster, 1, "POST /v1/call/cancel", &[], &cancel).body, "true", "{part}");
    }
    cluster.until_told(&["timers"], "Waiting timers: none. Failed work: none");
}

/// Each workflow has the result of one step in its journal, waits for a message, and has the message after that one.
fn check_workflows(cluster: &Cluster) {
    for part in PARTS {
        let result =
            || ask(cluster, 1, &format!("GET /v1/query/delivery?item={part}"), &[], "").body;
        assert_eq!(result(), "null", "{part}");
        let args = json!({"item": part}).to_string();
        assert_eq!(ask(cluster, 1, "POST /v1/call/arrive", &[], &args).status, 200, "{part}");
        wait_until("the workflow has ended", || result() != "null");
        let values = json!([format!("packed {part}"), "arrived", "signed"]);
        assert_eq!(serde_json::from_str::<Value>(&result()).unwrap(), values);
    }
}

fn check_idempotency_keys(cluster: &Cluster, level: Level) {
    let caller = if level >= CALLERS { "ann" } else { "" };
    until_keys_are(cluster, &format!("{caller}/key-log=2,/key-snapshot=1"));
    for _ in 0..2 {
        let (key, args) = ("Idempotency-Key: new", r#"{"item": "new", "remind_after_ms": 0}"#);
        assert_eq!(ask(cluster, 1, "POST /v1/call/order", &[key], args).body, "3");
    }
}

#[test]
fn previous_level_has_a_rich_set() {
    let levels: Vec<_> = RichSet::all().map(|set| set.level).collect();
    assert!(
        RichSet::newest().level >= KNOWN - 1,
        "record the last release before you add a level: scripts/checks/release-fixtures.sh COMMIT"
    );
    let is_newest = levels.iter().all(|level| *level <= RichSet::newest().level);
    assert!(is_newest, "set NEWEST in releases.rs to the release that was recorded last");
}

#[test]
fn newest_store_opens() {
    check_store(&RichSet::newest(), Source::OwnFiles);
}

#[test]
fn newest_tables_open() {
    check_tables(&RichSet::newest(), Source::OwnFiles);
}

#[test]
fn slow_store_of_each_earlier_level_opens() {
    RichSet::earlier().for_each(|set| check_store(&set, Source::OwnFiles));
}

#[test]
fn slow_tables_of_each_earlier_level_open() {
    RichSet::earlier().for_each(|set| check_tables(&set, Source::OwnFiles));
}

#[test]
fn slow_store_of_each_level_is_rebuilt_from_its_snapshot_and_log() {
    RichSet::all().for_each(|set| check_store(&set, Source::SnapshotAndLog));
}

#[test]
fn slow_tables_of_each_level_are_rebuilt_from_their_snapshot_and_log() {
    RichSet::all().for_each(|set| check_tables(&set, Source::SnapshotAndLog));
}

/// The dry run has run a command at its old level, and then told the operator to upgrade the nodes once more.
#[test]
fn new_version_can_use_a_level_that_has_risen_since_the_last_command() {
    if !is_installed("python3") {
        return;
    }
    let set = RichSet::all().find(|set| set.commit == "3e42bcf2").unwrap();
    let (files, _owner) = set.files();
    let (cluster, program) = (unpack(&files.join("tables")), files.join("orders.py"));
    // The dry run begins at the snapshot of the set, and its log has one order after that.
    cluster.start(&["--", "python3", program.to_str().unwrap()]);
    wait_for_level(&cluster, 1);

    let old_code = fs::read_to_string(&program).unwrap();
    let of_next_level = "SELECT count(outrigger_of_float(1.5)) FROM orders";
    let new_code = old_code.replace("SELECT count(*) FROM orders", of_next_level);
    assert_ne!(new_code, old_code);
    fs::write(&program, new_code).unwrap();
    let told = cluster.control(&["upgrade"]);
    assert!(told.contains("Compared") && !told.contains("on the present data, where"), "{told}");
}
