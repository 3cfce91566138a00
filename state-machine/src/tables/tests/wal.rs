//! Other threads make the WAL durable and keep it short, so that no command waits for them.

use std::sync::mpsc;

use super::*;
use crate::os::mutex::locked;

/// Bytes that this thread has written.
fn written_bytes() -> u64 {
    let counters = std::fs::read_to_string("/proc/thread-self/io").unwrap();
    counters.lines().find_map(|line| line.strip_prefix("wchar: ")).unwrap().parse().unwrap()
}

/// Found with 2 GB: the first command after a comparison copied all pages that had changed during it.
#[test]
fn no_command_waits_for_the_pages_that_a_long_read_has_held_back() {
    let mut node = Node::new();
    node.tables.tend().unwrap();
    node.run(json!(["INSERT INTO t VALUES (1, 0)"]));
    let reading = node.tables.storage.comparable();
    for _ in 0..32 {
        node.run(json!(["INSERT INTO t (v) VALUES (randomblob(500000))"]));
    }
    reading.checksum().unwrap();
    assert!(node.wal_pages() > 7000);
    let (began, mut commands) = (Instant::now(), 0);
    while node.wal_pages() > 7000 {
        let before = written_bytes();
        node.run(json!(["UPDATE t SET v = v + 1 WHERE id = 1"]));
        commands += 1;
        assert!(written_bytes() - before < 2 << 20, "command {commands}");
        assert!(began.elapsed() < Duration::from_mins(1), "the WAL does not start again");
    }
    let Node { tables, directory, .. } = node;
    drop(tables);
    assert!(!directory.path().join("tables.sqlite-wal").exists(), "a connection is left");
    let kept = Node::open(directory).query(&call(json!(["SELECT count(*), min(v) FROM t"])));
    assert_eq!(kept, format!("[[33,{commands}]]"));
}

/// Found with 2 GB: beside a snapshot, commands waited for the sync of the log, and then for this one.
#[test]
fn another_thread_makes_the_commands_durable() {
    let mut node = Node::new();
    node.run(json!([]));
    let snapshot = bytes(node.tables.storage.snapshot());
    for _ in 0..100 {
        node.run(json!(["INSERT INTO t (v) VALUES (random())"]));
        let before = written_bytes();
        node.tables.begin_sync().unwrap();
        assert_eq!(written_bytes(), before, "this thread has made a commit that waits");
    }
    let began = Instant::now();
    while node.tables.durable_index() < 101 {
        assert!(began.elapsed() < Duration::from_mins(1), "the last command is not synced");
        std::thread::yield_now();
    }
    node.restore(&snapshot).unwrap();
    node.run(json!([]));
    assert_eq!((node.tables.durable_index(), node.tables.applied().index), (99, 100));
}

/// Found by review: an idle node did not report it, and a later sync counted.
#[test]
fn failed_sync_is_reported_and_no_later_one_counts() {
    let mut node = Node::new();
    node.run(json!([]));
    let wal = Arc::clone(&node.tables.storage.syncer.wal);
    let sound = std::mem::replace(&mut *locked(&wal.file), File::open("/dev/null").unwrap());
    drop(node.tables.begin_sync());
    let began = Instant::now();
    while node.tables.storage.check().is_ok() {
        assert!(began.elapsed() < Duration::from_mins(1), "the failure is not reported");
        std::thread::yield_now();
    }
    *locked(&wal.file) = sound;
    assert!(matches!(node.tables.sync(), Err(MachineError::Storage { .. })));
    assert_eq!(node.tables.durable_index(), 0);
}

/// A query that says when it has begun, and ends when it is told to.
struct Held(mpsc::Sender<()>, mpsc::Receiver<()>);

impl Rules for Held {
    fn run(&self, _: &Run<'_>, _: Instant, _: &mut Reply<'_>) -> Result<End, Broken> {
        self.0.send(()).unwrap();
        _ = self.1.recv();
        Ok(End::Value("null".into()))
    }
}

/// Starts a query. Returns what tells of its beginning, and what ends it when it is dropped.
fn hold_query(node: &Node) -> (mpsc::Receiver<()>, mpsc::Sender<()>) {
    let ((begins, has_begun), (end, ends)) = (mpsc::channel(), mpsc::channel());
    let mut reader = Reader::new(Arc::clone(node.tables.database()), 0);
    let declaration = Arc::clone(&node.tables.declaration);
    std::thread::spawn(move || {
        let (program, query) =
            ((&Held(begins, ends) as &dyn Rules, &*declaration), TablesQuery::new("run {}", 0));
        let _outcome = reader.answer(program, &query, Instant::now()).unwrap();
    });
    (has_begun, end)
}

#[test]
fn queries_leave_a_gap_for_a_long_wal_unless_a_copy_holds_it() {
    let mut node = Node::new();
    node.tables.tend().unwrap();
    node.run(json!(["INSERT INTO t VALUES (1, 0)"]));
    let (copying, mut query) = (node.tables.storage.comparable(), hold_query(&node));
    query.0.recv().unwrap();
    while node.wal_pages() <= reads::wal::LONG_WAL_PAGES {
        node.run(json!(["INSERT INTO t (v) VALUES (randomblob(500000))"]));
    }
    hold_query(&node).0.recv_timeout(Duration::from_mins(1)).expect("it runs beside the first");
    drop(copying);
    // From now on, each query ends when the next one has begun, or has waited for a command.
    let began = Instant::now();
    while node.wal_pages() > reads::wal::LONG_WAL_PAGES {
        let (next, mut earlier) = (hold_query(&node), Some(query));
        for commands in 0.. {
            node.run(json!(["UPDATE t SET v = v + 1 WHERE id = 1"]));
            if next.0.try_recv().is_ok() {
                break;
            }
            earlier.take_if(|_| commands > 0);
        }
        query = next;
        assert!(began.elapsed() < Duration::from_mins(1), "the WAL does not start again");
    }
}

/// Found after months: with 256 MiB of WAL, each query waited for the reports that ran.
#[test]
fn no_query_waits_for_a_report_however_long_the_wal_is() {
    let mut node = Node::new();
    node.tables.tend().unwrap();
    node.run(json!(["INSERT INTO t VALUES (1, 0)"]));
    let (has_begun, _report) = hold_query(&node);
    has_begun.recv().unwrap();

    while node.wal_pages() <= 2 * reads::wal::LONG_WAL_PAGES {
        node.run(json!(["INSERT INTO t (v) VALUES (randomblob(500000))"]));
        hold_query(&node)
            .0
            .recv_timeout(Duration::from_mins(1))
            .expect("it runs beside the report");
    }
}

#[test]
fn restore_leaves_no_second_copy_in_the_wal() {
    let (mut node, mut snapshot) = (Node::new(), Vec::new());
    for _ in 0..20 {
        node.run(json!(["INSERT INTO t (v) VALUES (randomblob(500000))"]));
    }
    node.tables.storage.snapshot().read_to_end(&mut snapshot).unwrap();
    let mut empty = Node::new();
    empty.tables.tend().unwrap();
    empty.restore(&snapshot).unwrap();
    assert!(empty.wal_pages() < 10);
}

/// Found with 1 GB: at the end of a load, the tables were written once more.
#[test]
fn restore_gives_the_same_tables_whatever_copy_was_kept_for_it() {
    let mut node = Node::new();
    for _ in 0..20 {
        node.run(json!(["INSERT INTO t (v) VALUES (randomblob(500000))"]));
    }
    let snapshot = bytes(node.tables.storage.snapshot());
    let rows = call(json!(["SELECT count(*), max(hex(substr(v, 250000, 8))) FROM t"]));

    let same = snapshot[..snapshot.len() - 1].to_vec();
    for (kept, is_written) in [(same, false), (vec![7; 2 * snapshot.len()], true), (vec![7], true)]
    {
        let mut empty = Node::new();
        std::fs::write(empty.directory.path().join("copy-for-jump"), kept).unwrap();
        let before = written_bytes();
        empty.restore(&snapshot).unwrap();

        assert_eq!(written_bytes() - before > 5_000_000, is_written);
        assert_eq!(empty.query(&rows), node.query(&rows));
        assert!(!empty.directory.path().join("copy-for-jump").exists());
    }
}

#[test]
fn new_snapshot_first_frees_the_copy_that_was_kept_for_an_older_one() {
    let node = Node::in_memory();
    let kept = node.directory.path().join("copy-for-jump");
    std::fs::write(&kept, [7]).unwrap();

    let _unread = node.tables.storage.snapshot();
    assert!(!kept.exists());
}
