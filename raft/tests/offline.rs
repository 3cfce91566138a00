//! Tests of the offline tools: `raft log dump`, `raft log verify` and `raft snapshot inspect`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use raft::command::{Command, Kind};
use raft::consensus::{
    Entry, HardState, Index, LogId, Membership, NodeId, NodeInfo, Payload, Persist, SnapshotMeta,
    Term,
};
use raft::session::Sessions;
use raft::snapshots::storage::Store;
use raft::wal::{Options, RealDisk, Wal};
use serde_json::Value;

const CLUSTER: u128 = 0x00c0_ffee;
const BLOCK_BYTES: usize = 512;

/// Runs `raft` with an empty environment. Returns its output. Checks the exit code.
#[track_caller]
fn raft(code: i32, arguments: &[&str]) -> String {
    raft_in(&[], code, arguments)
}

#[track_caller]
fn raft_in(environment: &[(&str, &str)], code: i32, arguments: &[&str]) -> String {
    let mut command = std::process::Command::new(env!("CARGO_BIN_EXE_raft"));
    command.env_clear().envs(environment.iter().copied()).args(arguments);
    let ended = command.output().unwrap();
    let output = String::from_utf8([ended.stdout, ended.stderr].concat()).unwrap();
    assert_eq!(ended.status.code(), Some(code), "{arguments:?}: {output}");
    output
}

#[track_caller]
fn json_lines(code: i32, arguments: &[&str]) -> Vec<Value> {
    let output = raft(code, &[arguments, &["--output", "json"]].concat());
    output.lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn text(path: &Path) -> &str {
    path.to_str().unwrap()
}

/// A node's data directory with a log.
struct Node {
    root: tempfile::TempDir,
    wal: Wal,
    entries: u64,
}

fn membership() -> Membership {
    let info = NodeInfo { name: "n1".to_owned(), ..NodeInfo::default() };
    let nodes = [(NodeId(7), info), (NodeId(8), NodeInfo::default())].into();
    Membership {
        voters: [NodeId(7)].into(),
        learners: [NodeId(8)].into(),
        nodes,
        ..Membership::default()
    }
}

fn put(body: &str) -> Payload {
    let command = Command {
        kind: if body.is_empty() { Kind::OpenSession } else { Kind::Apply },
        time_ms: 1_700_000_000_123,
        session: 2,
        sequence: 9,
        acked_below: 4,
        body: body.to_owned().into(),
    };
    Payload::Command(command.encode())
}

impl Node {
    fn new() -> Self {
        let root = tempfile::tempdir().unwrap();
        let options = Options { segment_bytes: 16 << 10, background: false, ..Options::default() };
        let dir = root.path().join("raft/wal");
        let (wal, _) = Wal::open(Arc::new(RealDisk), &dir, options).unwrap();
        Self { root, wal, entries: 0 }
    }

    /// A log with every kind of record.
    fn with_everything() -> Self {
        let mut node = Self::new();
        let hard_state = Some(HardState { term: Term(1), vote: Some(NodeId(7)) });
        node.append(
            Persist { hard_state, ..Persist::default() },
            &[
                Payload::Membership(Box::new(membership())),
                Payload::Noop,
                put(""),
                put("PUT k first"),
                put("PUT k gone"),
            ],
        );
        node.entries = 4;
        let hard_state = Some(HardState { term: Term(2), vote: None });
        let truncate_from = Some(Index(5));
        let batch = Persist { hard_state, truncate_from, ..Persist::default() };
        node.append(batch, &[put("PUT k second\nline")]);
        node.append(Persist { commit_index: Index(5), ..Persist::default() }, &[]);
        node
    }

    fn append(&mut self, mut batch: Persist, payloads: &[Payload]) {
        let term = self.wal.hard_state().term.max(batch.hard_state.map_or(Term(1), |s| s.term));
        let entries = payloads.iter().map(|payload| {
            self.entries += 1;
            Entry { id: LogId::new(term, Index(self.entries)), payload: payload.clone() }
        });
        batch.append = entries.collect();
        self.wal.append(&[batch]).unwrap();
    }

    /// Appends entries until the log has this many segments.
    fn fill(&mut self, segments: usize) {
        while self.wal.segments() < segments {
            self.append(Persist::default(), &[put(&format!("PUT k {}", "v".repeat(1500)))]);
        }
    }

    fn data_dir(&self) -> PathBuf {
        self.root.path().to_owned()
    }

    fn wal_dir(&self) -> PathBuf {
        self.root.path().join("raft/wal")
    }

    fn segments(&self) -> Vec<PathBuf> {
        let files = contents(&self.wal_dir()).into_keys();
        files.filter(|path| path.extension().is_some_and(|e| e == "wal")).collect()
    }
}

fn contents(dir: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let files = fs::read_dir(dir).unwrap().map(|file| file.unwrap().path());
    files.map(|path| (path.clone(), fs::read(path).unwrap())).collect()
}

#[test]
fn dump_shows_all_records_in_write_order() {
    let node = Node::with_everything();
    let output = raft(0, &["log", "dump", text(&node.data_dir())]);
    let at =
        |part: &str| output.find(part).unwrap_or_else(|| panic!("{part:?} is missing:\n{output}"));
    let places: Vec<usize> = [
        "00000001.wal",
        "hard state  term 1, vote for 0000000000000007",
        "1@1  membership  voters 0000000000000007 (n1); learners 0000000000000008",
        "2@1  no-op",
        "3@1  command     open-session, session 2, sequence 9, acknowledged below 4, time 1700000000123 ms, 0 bytes:",
        "4@1  command     apply, session 2, sequence 9",
        "11 bytes: PUT k first",
        "5@1  command",
        "hard state  term 2, vote for nobody",
        "truncation  entries from 5 on are dropped",
        "5@2  command     apply",
        "17 bytes: PUT k second\\nline",
        "commit      up to 5",
    ]
    .map(at)
    .into();
    assert!(places.is_sorted(), "{output}");
}

#[test]
fn json_dump_has_one_object_per_line() {
    let node = Node::with_everything();
    let lines = json_lines(0, &["log", "dump", text(&node.wal_dir())]);
    let types: Vec<_> = lines.iter().map(|line| line["type"].as_str().unwrap()).collect();
    let expected = "note segment hard-state entry entry entry entry entry hard-state truncation \
                    entry commit-hint";
    assert_eq!(types.join(" "), expected);
    assert_eq!(lines[3]["membership"]["voters"][0]["name"], "n1");
    assert_eq!(lines[6]["session"], 2);
    assert_eq!(lines[6]["time_ms"], 1_700_000_000_123_u64);
    assert_eq!(lines[6]["body"], "PUT k first");
    assert_eq!((&lines[10]["index"], &lines[10]["term"]), (&5.into(), &2.into()));
}

#[test]
fn dump_of_range_shows_related_records_only() {
    let node = Node::with_everything();
    let shown = |range: &[&str]| {
        let lines = json_lines(0, &[&["log", "dump", text(&node.data_dir())], range].concat());
        let line = |line: &Value| match line["type"].as_str().unwrap() {
            "entry" => Some(line["index"].to_string()),
            "note" => None,
            other => Some(other.to_owned()),
        };
        lines.iter().filter_map(line).collect::<Vec<_>>().join(" ")
    };
    assert_eq!(shown(&["--from", "4"]), "4 5 truncation 5");
    assert_eq!(shown(&["--from", "2", "--to", "3"]), "2 3");
    assert_eq!(shown(&["--to=1"]), "1");
    assert_eq!(shown(&["--from", "6"]), "truncation");
}

#[test]
fn verify_accepts_valid_log_without_writing() {
    let mut node = Node::with_everything();
    node.fill(3);
    let Node { root, wal, entries } = node;
    drop(wal);
    let dir = root.path().join("raft/wal");
    let before = contents(&dir);
    for given in [root.path().to_owned(), root.path().join("raft"), dir.clone()] {
        let output = raft(0, &["log", "verify", text(&given)]);
        assert_contains!(output, format!("intact: entries 1 to {entries}@2"));
        assert!(!output.contains("in use"), "{output}");
        raft(0, &["log", "dump", text(&given)]);
    }
    assert_eq!(contents(&dir), before);
}

#[test]
fn verify_names_process_that_uses_the_log() {
    let mut node = Node::with_everything();
    let output = raft(0, &["log", "verify", text(&node.data_dir())]);
    assert_contains!(output, format!("process {} has this log in use", std::process::id()));
    node.append(Persist::default(), &[Payload::Noop]);
}

#[test]
fn verify_never_reports_running_log_as_damaged() {
    let mut node = Node::with_everything();
    let dir = node.data_dir();
    let stop = Arc::new(AtomicBool::new(false));
    let writer = std::thread::spawn({
        let stop = Arc::clone(&stop);
        move || {
            while !stop.load(Ordering::Relaxed) {
                let batch = Persist { commit_index: Index(node.entries), ..Persist::default() };
                node.append(batch, &vec![put(&"x".repeat(900)); 20]);
                if node.wal.segments() > 4 {
                    let last = LogId::new(node.wal.last().term, Index(node.entries - 60));
                    let meta =
                        SnapshotMeta { last, membership: membership(), membership_index: Index(1) };
                    node.wal.compact(&meta).unwrap();
                }
            }
        }
    });
    for _ in 0..30 {
        assert_contains!(raft(0, &["log", "verify", text(&dir)]), "intact: entries");
        raft(0, &["log", "dump", text(&dir)]);
    }
    stop.store(true, Ordering::Relaxed);
    writer.join().unwrap();
}

#[test]
fn dump_reports_damage_and_shows_the_rest() {
    let mut node = Node::with_everything();
    node.fill(4);
    let (segments, last, dir) = (node.segments(), node.entries, node.data_dir());
    let Node { root: _root, wal, .. } = node;
    drop(wal);
    let mut bytes = fs::read(&segments[1]).unwrap();
    let place = bytes.len() / BLOCK_BYTES / 2 * BLOCK_BYTES;
    bytes[place + 100] ^= 1;
    fs::write(&segments[1], bytes).unwrap();
    let named = format!("{} at byte ", segments[1].display());

    let output = raft(11, &["log", "verify", text(&dir)]);
    assert_contains!(output, "not intact", named);
    assert_contains!(output, "affected: entries above", "empty data directory");

    let lines = json_lines(11, &["log", "dump", text(&dir)]);
    let damage = lines.last().unwrap();
    assert_eq!((&damage["type"], &damage["file"]), (&"damage".into(), &text(&segments[1]).into()));
    assert_eq!(damage["offset"], place);
    let indexes: Vec<u64> = lines.iter().filter_map(|line| line["index"].as_u64()).collect();
    assert_eq!((indexes.first(), indexes.last()), (Some(&1), Some(&last)));
    assert!(indexes.windows(2).any(|pair| pair[1] > pair[0] + 1), "damaged entries are not shown");
}

#[test]
fn read_errors_are_not_reported_as_damage() {
    let root = tempfile::tempdir().unwrap();
    let missing = root.path().join("missing");
    for path in [root.path(), &missing] {
        for tool in ["dump", "verify"] {
            assert_contains!(raft(4, &["log", tool, text(path)]), text(path));
        }
    }
    assert_contains!(raft(4, &["snapshot", "inspect", text(&missing)]), text(&missing));
}

#[test]
fn help_lists_tools_and_tools_reject_settings() {
    let help = raft(0, &["--help"]);
    assert_contains!(help, "log ", "snapshot ", "--data-dir", "Exit codes");
    for wrong in [
        &["log"][..],
        &["log", "dump"],
        &["log", "burn", "x"],
        &["log", "dump", "x", "--from", "one"],
        &["log", "verify", "x", "--data-dir", "y"],
        &["--data-dir", "x", "log", "verify", "x"],
        &["snapshot", "inspect"],
        &["lgo"],
    ] {
        raft(2, wrong);
    }
    for help in [&["log", "--help"][..], &["log", "dump", "--help"], &["help", "snapshot"]] {
        raft(0, help);
    }
    // The tools ignore settings that `raft` itself would refuse.
    let node = Node::with_everything();
    let environment = [("OUTRIGGER_CONFIG", "/nowhere"), ("OUTRIGGER_PORT_BASE", "many")];
    raft_in(&environment, 0, &["log", "verify", text(&node.data_dir())]);
    let output = raft_in(&[("OUTRIGGER_PORT_BASE", "many")], 2, &["--print-config"]);
    assert_contains!(output, "port_base");
}

/// A directory with one snapshot, and its file.
fn snapshot(sessions: &[u8], machine: &[u8]) -> (tempfile::TempDir, PathBuf) {
    let root = tempfile::tempdir().unwrap();
    let (store, _) = Store::open(Arc::new(RealDisk), root.path(), Some(CLUSTER), 2).unwrap();
    let last = LogId::new(Term(3), Index(0x2a));
    let meta = SnapshotMeta { last, membership: membership(), membership_index: Index(5) };
    let mut taking = store.take(&meta, CLUSTER, sessions).unwrap();
    taking.push(machine).unwrap();
    taking.finish().unwrap();
    let file = root.path().join("000000000000002a-0000000000000003.snapshot");
    (root, file)
}

/// Header of a state machine's stream.
fn machine_stream() -> Vec<u8> {
    let mut stream = b"OUTRSNAP\x01\x00".to_vec();
    stream.extend(3_u64.to_le_bytes());
    stream.extend(42_u64.to_le_bytes());
    stream.extend(b"\x02kv and what it holds");
    stream
}

#[test]
fn inspect_describes_and_verifies_snapshot() {
    let (root, file) = snapshot(b"session table", &machine_stream());
    let before = contents(root.path());
    assert_contains!(
        raft(0, &["snapshot", "inspect", text(&file)]),
        "cluster     00000000000000000000000000c0ffee",
        "index 42, term 3",
        "of index 5: voters 0000000000000007 (n1); learners 0000000000000008",
        "sessions    13 bytes",
        "machine     \"kv\" up to 42@3, 47 bytes",
        "4 complete frames",
        "intact"
    );
    let lines = json_lines(0, &["snapshot", "inspect", text(&file)]);
    assert_eq!(lines.len(), 2);
    assert_eq!(lines[0]["machine"]["name"], "kv");
    assert_eq!(lines[0]["sessions_bytes"], 13);
    assert_eq!(lines[1]["whole"], true);
    assert_eq!(contents(root.path()), before);
}

#[test]
fn inspect_counts_sessions() {
    let mut sessions = Sessions::default();
    for index in [7, 40] {
        let (kind, body) = (Kind::OpenSession, Command::ttl_body(60_000));
        let opening =
            Command { kind, time_ms: 5_000, session: 0, sequence: 0, acked_below: 0, body };
        sessions.fold(Index(index), &opening);
    }
    sessions.advance(Index(45));
    let session_table = sessions.session_table().encode();
    let (_root, file) = snapshot(&session_table, &machine_stream());
    let output = raft(0, &["snapshot", "inspect", text(&file)]);
    let shown = format!(
        "sessions    2, of entries up to 45, log time 5000 ms since 1970, {} bytes",
        session_table.len()
    );
    assert_contains!(output, shown);
    let lines = json_lines(0, &["snapshot", "inspect", text(&file)]);
    let values = ["sessions", "sessions_up_to", "log_time_ms"].map(|name| lines[0][name].as_u64());
    assert_eq!(values, [Some(2), Some(45), Some(5_000)]);
}

#[test]
fn inspect_accepts_custom_state_machine_format() {
    let (_root, file) = snapshot(b"session table", b"anything");
    assert_contains!(raft(0, &["snapshot", "inspect", text(&file)]), "machine     8 bytes");
}

#[test]
fn inspect_reports_offset_of_damage() {
    let (root, file) = snapshot(b"session table", &machine_stream());
    let whole = fs::read(&file).unwrap();
    let head_bytes = 9 + u32::from_le_bytes(whole[..4].try_into().unwrap()) as usize;
    let wrong = |change: &dyn Fn(&mut Vec<u8>)| {
        let mut bytes = whole.clone();
        change(&mut bytes);
        fs::write(&file, bytes).unwrap();
        raft(11, &["snapshot", "inspect", text(&file)])
    };
    let output = wrong(&|bytes| bytes[head_bytes + 12] ^= 1);
    assert_contains!(output, format!("{} is damaged at byte {head_bytes}:", file.display()));
    assert!(output.contains("cluster     "), "intact parts are shown: {output}");
    let output = wrong(&|bytes| bytes.truncate(whole.len() - 1));
    assert_contains!(output, format!("at byte {}", whole.len() - 29));
    assert_contains!(wrong(&|bytes| bytes[10] ^= 1), "at byte 0");

    fs::write(&file, &whole).unwrap();
    let renamed = root.path().join("000000000000002b-0000000000000003.snapshot");
    fs::rename(&file, &renamed).unwrap();
    // raft would not use a renamed file.
    raft(11, &["snapshot", "inspect", text(&renamed)]);
}
