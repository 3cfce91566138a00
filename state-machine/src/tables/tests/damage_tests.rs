//! Damage is found, and never served. Older tables get their checksums.

use std::fs;
use std::os::unix::fs::FileExt;

use checked_pages::PAGE_BYTES;
use xxhash_rust::xxh3::xxh3_64;

use super::*;

const WAL: &str = "tables.sqlite-wal";
const WAL_HEADER_BYTES: usize = 32;
const FRAME_BYTES: usize = PAGE_BYTES + 24;
const KINDS: [&str; 3] = ["flipped", "swapped", "zeroed"];
/// Reads the table, its index, and the pages of long values.
const READ_ALL: &str = "SELECT (SELECT group_concat(id || v) FROM t NOT INDEXED), \
                        (SELECT group_concat(id || v) FROM (SELECT id, v FROM t ORDER BY v))";

/// In memory, if the system allows: real syncs would only cost time.
fn quick_directory() -> TempDir {
    tempfile::tempdir_in("/dev/shm").or_else(|_| tempfile::tempdir()).unwrap()
}

fn insert(bytes: u64) -> String {
    format!("INSERT INTO t (v) VALUES (hex(randomblob({})))", bytes / 2)
}

fn wait_until(what: &str, condition: impl Fn() -> bool) {
    let began = Instant::now();
    while !condition() {
        assert!(began.elapsed() < Duration::from_mins(1), "{what}");
        std::thread::yield_now();
    }
}

impl Node {
    pub(super) fn in_memory() -> Self {
        Self::open(quick_directory())
    }

    /// Tables with gaps in rowids that no column holds.
    fn with_gaps() -> Self {
        let mut node = Self::open(quick_directory());
        let more = "CREATE TABLE plain (a, b AS (a + 1) STORED, c AS (a * 2));
            CREATE TABLE counted (id INTEGER PRIMARY KEY AUTOINCREMENT, a CHECK (a > 0));
            CREATE TABLE keyed (a PRIMARY KEY, b) WITHOUT ROWID; CREATE INDEX some ON keyed (b + 1) WHERE b;
            CREATE VIEW seen AS SELECT * FROM plain;
            CREATE TRIGGER follow AFTER INSERT ON plain BEGIN
                INSERT INTO counted (a) VALUES (new.a); INSERT INTO keyed VALUES (new.a, 1); END;
            INSERT INTO plain VALUES (1), (2), (3), (4); DELETE FROM plain WHERE a IN (1, 3);
            DELETE FROM counted WHERE a = 4";
        node.tables.serve(declaration(&[SCHEMA, more])).unwrap();
        node.run(json!([insert(9000), "INSERT INTO t (v) VALUES ('indexed')"]));
        node
    }

    fn restore_at(&mut self, snapshot: &[u8], index: u64) {
        self.tables.storage.begin_restore().unwrap();
        self.tables.storage.write_restore(snapshot).unwrap();
        self.tables.finish_restore(LogId { term: 3, index }).unwrap();
    }

    /// Returns the directory of an earlier release that has these rows, and was killed with a change in its WAL.
    fn in_first_format(&self) -> TempDir {
        let directory = quick_directory();
        let file = directory.path().join(FILE);
        let source = self.killed();
        let uri = format!("file:{}?reserve=0", file.display());
        let source = Connection::open(source.path().join(FILE)).unwrap();
        source.execute("VACUUM INTO ?", [uri]).unwrap();

        let db = Connection::open(&file).unwrap();
        let mut schema =
            source.prepare("SELECT 1 FROM sqlite_schema WHERE name = 'sqlite_sequence'").unwrap();
        if schema.exists([]).unwrap() {
            // `VACUUM` leaves that table out if no other one needs it.
            let counted =
                "CREATE TABLE once (id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE once";
            db.execute_batch(counted).unwrap();
        }
        db.execute_batch("PRAGMA journal_mode = WAL; PRAGMA user_version = 1").unwrap();
        assert!(!has_checksums(&directory));
        copy_of(&directory)
    }

    fn path(&self, name: &str) -> PathBuf {
        self.directory.path().join(name)
    }

    fn checkpoint(&self) {
        self.tables.sql.db.query_one("PRAGMA wal_checkpoint(PASSIVE)", [], |_| Ok(())).unwrap();
    }

    /// Returns the files that a killed process leaves.
    fn killed(&self) -> TempDir {
        copy_of(&self.directory)
    }

    fn is_damaged(&self) -> bool {
        matches!(self.tables.storage.check(), Err(MachineError::Damaged { .. }))
    }
}

fn copy_of(directory: &TempDir) -> TempDir {
    let copy = quick_directory();
    for file in fs::read_dir(directory.path()).unwrap().map(Result::unwrap) {
        fs::copy(file.path(), copy.path().join(file.file_name())).unwrap();
    }
    copy
}

/// The header of the file says how many bytes of each page are reserved.
fn has_checksums(directory: &TempDir) -> bool {
    fs::read(directory.path().join(FILE)).unwrap()[20] > 0
}

/// Returns the snapshot that an earlier release has made of these tables.
fn snapshot_of(directory: &TempDir) -> Vec<u8> {
    let file = directory.path().join(FILE);
    Connection::open(&file).unwrap().execute_batch("PRAGMA journal_mode = DELETE").unwrap();
    [&fs::read(file).unwrap(), SNAPSHOT_OF_TABLES].concat()
}

fn reopen(directory: TempDir) -> Result<Node, MachineError> {
    let mut tables = Tables::open(directory.path(), 7 << 96, Duration::from_mins(1))?;
    tables.serve(declaration(&[SCHEMA]))?;
    Ok(Node { tables, time_ms: NOON_MS, directory })
}

/// Changes a file in place, as a disk does.
fn edit(path: &Path, change: impl FnOnce(&mut [u8])) {
    let mut bytes = fs::read(path).unwrap();
    change(&mut bytes);
    File::options().write(true).open(path).unwrap().write_all_at(&bytes, 0).unwrap();
}

fn flip_in(text: &'static str) -> impl FnOnce(&mut [u8]) {
    move |bytes| {
        let at = bytes.windows(text.len()).rposition(|it| it == text.as_bytes()).unwrap();
        bytes[at + text.len() - 1] ^= 1;
    }
}

/// Flips a bit, swaps two pages, or zeroes one. A page has `size` bytes.
fn harm(bytes: &mut [u8], size: usize, kind: usize, seed: usize) {
    let draw = |number: usize, end: usize| {
        usize::try_from(xxh3_64(&((4 * seed + number) as u64).to_le_bytes()) % end as u64).unwrap()
    };
    let (first, pages) = (bytes.len() % size, bytes.len() / size);
    let one = draw(0, pages);
    let [one, other] = [one, (one + 1 + draw(1, pages - 1)) % pages].map(|it| first + it * size);
    match kind {
        // The headers are small, but decide much.
        0 if draw(2, 8) == 0 => bytes[draw(1, 100)] ^= 1 << draw(3, 8),
        0 => bytes[draw(1, bytes.len())] ^= 1 << draw(3, 8),
        1 => (0..size).for_each(|at| bytes.swap(one + at, other + at)),
        _ => bytes[one..one + size].fill(0),
    }
}

/// Tables with free pages and long values. Their file has the first half of their WAL.
struct Victim {
    node: Node,
    snapshot: Vec<u8>,
    /// What [`READ_ALL`] answers after each entry.
    truth: BTreeMap<u64, String>,
}

impl Victim {
    fn new() -> Self {
        let (mut node, mut truth) = (Node::in_memory(), BTreeMap::new());
        for step in 0..60 {
            let change = format!("UPDATE t SET v = v || 'x' WHERE id = {}", step / 2);
            let delete = format!("DELETE FROM t WHERE id = {} AND id % 5 = 0", step - 3);
            node.run(json!([insert(if step % 9 == 0 { 6000 } else { 300 }), change, delete]));
            truth.insert(node.tables.applied().index, node.query(&call(json!([READ_ALL]))));
            if step == 47 {
                // The next commit starts the WAL again.
                node.checkpoint();
            } else if step == 53 {
                let reader = node.tables.storage.comparable();
                node.run(json!([insert(300)]));
                truth.insert(node.tables.applied().index, node.query(&call(json!([READ_ALL]))));
                node.checkpoint();
                drop(reader);
            }
        }
        // Only the frames since that start.
        let frames = usize::try_from(node.wal_pages()).unwrap();
        let wal = File::options().write(true).open(node.path(WAL)).unwrap();
        wal.set_len((WAL_HEADER_BYTES + frames * FRAME_BYTES) as u64).unwrap();
        Self { snapshot: bytes(node.tables.storage.snapshot()), node, truth }
    }

    /// Returns whether the damage was reported. Otherwise all that the tables give out must be true.
    fn is_found(&self, opened: Result<Node, MachineError>) -> bool {
        let mut node = match opened {
            Ok(node) => node,
            Err(MachineError::Damaged { .. }) => return true,
            Err(other) => panic!("{other}"),
        };
        let (truth, read) = (&self.truth[&node.tables.applied().index], call(json!([READ_ALL])));
        let answer = node.query(&read);
        assert!(
            answer == *truth || answer.contains("cannot read") && node.is_damaged(),
            "{answer:.99}"
        );
        let (mut snapshot, mut other) = (Vec::new(), Node::in_memory());
        if node.tables.storage.snapshot().read_to_end(&mut snapshot).is_ok() {
            other.restore(&snapshot).unwrap();
            assert!(other.query(&read) == *truth, "a snapshot has spread it");
        }
        match node.batch(&[read]) {
            Ok(answers) => assert!(answers[0] == *truth, "a command has got a wrong value"),
            Err(Fault::Machine(MachineError::Damaged { .. })) => return true,
            Err(other) => panic!("{other:?}"),
        }
        node.is_damaged()
    }

    /// Returns the name of the case, and whether the damage was reported.
    fn suffer(&self, seed: usize) -> (String, bool) {
        let (kind, place) = (seed % KINDS.len(), seed / KINDS.len() % 5);
        let (file, size) = if place % 2 == 0 { (FILE, PAGE_BYTES) } else { (WAL, FRAME_BYTES) };
        let (left, harm) = (self.node.killed(), |it: &mut [u8]| harm(it, size, kind, seed));
        let (state, is_found) = match place {
            0 | 1 => {
                edit(&left.path().join(file), harm);
                ("stopped", self.is_found(reopen(left)))
            }
            2 | 3 => {
                let node = reopen(left).unwrap();
                edit(&node.path(file), harm);
                ("running", self.is_found(Ok(node)))
            }
            _ => {
                let (mut snapshot, mut node) = (self.snapshot.clone(), reopen(left).unwrap());
                harm(snapshot.split_last_mut().unwrap().1);
                let refused = node.restore(&snapshot);
                assert!(matches!(refused, Err(RestoreFailure::BadSnapshot(_))), "{refused:?}");
                assert!(!self.is_found(Ok(node)), "a sound copy is given up");
                ("snapshot", true)
            }
        };
        (format!("{state} {file}, {}", KINDS[kind]), is_found)
    }
}

#[test]
fn slow_thousand_kinds_of_damage_give_no_wrong_value() {
    let (victim, mut found) = (Victim::new(), BTreeMap::<String, [u32; 2]>::new());
    assert!(!victim.is_found(reopen(victim.node.killed())));
    let first = std::env::var("FIRST_SEED").map_or(0, |text| text.parse().unwrap());
    for seed in first..first + 1000 {
        eprint!("{seed} ");
        let (case, is_found) = victim.suffer(seed);
        found.entry(case).or_default()[usize::from(is_found)] += 1;
    }
    eprintln!("\n[harmless, reported]: {found:#?}");
    assert!(found.values().all(|[_, reported]| *reported > 0));
}

/// Found from outside: 1,000,000 + 1 was 2,048,577, and that copy then replaced the two sound ones.
#[test]
fn flipped_bit_fails_a_query_a_command_and_a_snapshot() {
    let mut node = Node::in_memory();
    node.run(json!(["INSERT INTO t (v) VALUES ('balance 1000')"]));
    let Node { tables, directory, .. } = node;
    drop(tables);
    edit(&directory.path().join(FILE), flip_in("balance 1000"));
    let mut node = reopen(directory).unwrap();
    assert!(node.query(&call(json!([READ_ALL]))).contains("cannot read its tables"));
    assert!(node.tables.storage.check().unwrap_err().to_string().contains("has a wrong checksum"));
    node.tables.storage.snapshot().read(&mut [0]).unwrap_err();
    let fault = node.batch(&[call(json!([READ_ALL]))]);
    assert!(matches!(fault, Err(Fault::Machine(MachineError::Damaged { .. }))), "{fault:?}");
}

/// SQLite would end the WAL at its bad frame, and lay the earlier ones over a newer file.
#[test]
fn wal_that_is_shorter_than_its_checkpoint_is_damage() {
    let mut node = Node::in_memory();
    node.run(json!(["INSERT INTO t (v) VALUES ('first')"]));
    node.run(json!([insert(9000), "INSERT INTO t (v) VALUES ('second')"]));
    node.checkpoint();
    assert_eq!(reopen(node.killed()).unwrap().checksum(), node.checksum());
    let harms: [fn(&Path); 3] = [
        |wal| edit(wal, flip_in("second")),
        |wal| edit(wal, |bytes| bytes[17] ^= 1),
        |wal| fs::remove_file(wal).unwrap(),
    ];
    for harm in harms {
        let left = node.killed();
        harm(&left.path().join(WAL));
        assert!(matches!(reopen(left), Err(MachineError::Damaged { .. })));
    }
}

#[test]
fn damage_is_found_although_nobody_reads_the_tables() {
    let harms: [fn(&Node); 6] = [
        |node| edit(&node.path(FILE), flip_in("in the file")),
        |node| edit(&node.path(WAL), flip_in("in the WAL")),
        |node| File::options().write(true).open(node.path(FILE)).unwrap().set_len(81920).unwrap(),
        |node| fs::remove_file(node.path(FILE)).unwrap(),
        |node| fs::remove_file(node.path(WAL)).unwrap(),
        |node| fs::rename(node.killed().path().join(FILE), node.path(FILE)).unwrap(),
    ];
    for (number, harm) in harms.into_iter().enumerate() {
        let mut node = Node::in_memory();
        node.run(json!([insert(1_500_000), "INSERT INTO t (v) VALUES ('in the file')"]));
        node.checkpoint();
        node.run(json!([{"timer": "run", "after_ms": 9, "args": {"text": "in the WAL"}}]));
        node.tables.tend().unwrap();
        harm(&node);
        wait_until(&format!("harm {number} is not found"), || node.is_damaged());
    }
}

/// Large transactions write frames twice, and checkpoints beside a reader leave holes in the file.
#[test]
fn busy_tables_are_never_taken_for_damaged() {
    let mut node = Node::in_memory();
    node.tables.tend().unwrap();
    node.tables.sql.db.execute_batch("PRAGMA cache_size = 20").unwrap();
    let mut reader = None;
    for step in 0..90 {
        node.run(json!([
            insert(200_000),
            "UPDATE t SET v = v || 'x' WHERE id > (SELECT max(id) - 2 FROM t)"
        ]));
        node.run(json!([insert(150_000), "INSERT INTO t SELECT * FROM t"]));
        node.run(json!([insert(90_000), format!("DELETE FROM t WHERE id % 3 = {}", step % 3)]));
        if step % 7 == 0 {
            reader = reader.is_none().then(|| node.tables.storage.comparable());
            node.checkpoint();
        }
        if step % 30 == 29 {
            let mut copy = reopen(node.killed()).unwrap();
            copy.restore_at(&bytes(node.tables.storage.snapshot()), 999);
            assert_eq!(copy.checksum(), node.checksum());
        }
        node.tables.storage.check().unwrap();
    }
}

#[test]
fn tables_of_the_first_format_get_checksums_when_they_open_and_keep_their_rowids() {
    let old = Node::with_gaps();
    let directory = old.in_first_format();
    // An earlier try was interrupted.
    fs::write(directory.path().join("copy-converted"), "half of a file").unwrap();

    let mut node = reopen(directory).unwrap();
    assert!(has_checksums(&node.killed()));
    assert_eq!((node.checksum(), node.tables.applied()), (old.checksum(), old.tables.applied()));

    node.run(json!(["INSERT INTO plain VALUES (5)"]));
    assert_eq!(node.run(json!(["SELECT rowid, a FROM plain"])), "[[2,2],[4,4],[5,5]]");
    assert_eq!(node.run(json!(["SELECT max(id) FROM counted"])), "[[5]]");
    node.tables.storage.check().unwrap();

    let left = node.killed();
    let plain = Connection::open(left.path().join(FILE)).unwrap();
    let checked = plain.query_one("PRAGMA integrity_check", [], |row| row.get::<_, String>(0));
    assert_eq!(checked.unwrap(), "ok");
    assert_eq!(plain.query_one("SELECT count(*) FROM seen", [], |row| row.get(0)), Ok(3));
}

/// `VACUUM` leaves out `sqlite_sequence` then, and the checksums of the rows differed.
#[test]
fn tables_that_once_had_autoincrement_are_converted() {
    let mut node = Node::open(quick_directory());
    let gone = "CREATE TABLE gone (id INTEGER PRIMARY KEY AUTOINCREMENT); DROP TABLE gone";
    node.tables.serve(declaration(&[SCHEMA, gone])).unwrap();
    node.run(json!([insert(9)]));
    let before = node.checksum();
    let node = reopen(node.in_first_format()).unwrap();
    assert_eq!(node.checksum(), before);
    assert!(!bytes(node.tables.storage.snapshot()).is_empty());
}

/// Its pages have valid checksums, but do not fit the WAL.
#[test]
fn query_does_not_follow_a_file_that_somebody_has_put_in_place() {
    let (mut node, other) = (Node::in_memory(), Node::in_memory());
    node.run(json!([insert(9)]));
    node.tables.database().open_file().unwrap();
    fs::rename(other.killed().path().join(FILE), node.path(FILE)).unwrap();
    assert!(node.values().contains("was deleted or replaced") && node.is_damaged());
}

/// It ended the process as a failed write, after which nothing restarts it.
#[test]
fn deleted_file_is_damage_also_for_a_list_of_timers() {
    let mut node = Node::in_memory();
    node.run(json!([insert(9)]));
    node.tables.database().open_file().unwrap();
    fs::remove_file(node.path(FILE)).unwrap();
    // While a run is open, the list needs a connection of its own.
    node.tables.sql.execute_own("BEGIN").unwrap();
    let listed = node.tables.timers(&Selection::default());
    assert!(matches!(listed, Err(MachineError::Damaged { .. })), "{listed:?}");
}

/// The rows are sound, so only a check of the indexes finds it.
#[test]
fn damaged_index_gets_no_checksum() {
    let directory = Node::with_gaps().in_first_format();
    edit(&directory.path().join(FILE), flip_in("indexed"));
    let snapshot = snapshot_of(&copy_of(&directory));

    let opened = Tables::open(directory.path(), 7 << 96, Duration::from_mins(1));
    assert!(matches!(opened, Err(MachineError::Damaged { .. })));
    assert!(!has_checksums(&directory));

    let mut node = Node::in_memory();
    node.run(json!(["INSERT INTO t (v) VALUES (1)"]));
    assert!(matches!(node.restore(&snapshot), Err(RestoreFailure::BadSnapshot(_))));
    assert_eq!(node.values(), "[[1]]");
}

#[test]
fn snapshot_of_the_first_format_gets_checksums_when_it_is_restored() {
    let old = Node::with_gaps();
    for is_scratch in [false, true] {
        let mut node = Node::in_memory();
        node.tables.storage.is_scratch = is_scratch;
        node.restore_at(&snapshot_of(&old.in_first_format()), 99);

        let left = node.killed();
        assert!(has_checksums(&left));
        let node = reopen(left).unwrap();
        assert_eq!((node.checksum(), node.tables.applied().index), (old.checksum(), 99));
    }
}

#[test]
fn interrupted_replacement_is_finished_without_the_old_wal() {
    let (old, mut new) = (Node::with_gaps(), Node::in_memory());
    new.run(json!([insert(9000)]));
    let file = bytes(new.tables.storage.snapshot());
    for gone in [&[][..], &[FILE], &[FILE, WAL]] {
        let left = old.killed();
        fs::write(left.path().join("next.sqlite"), file.split_last().unwrap().1).unwrap();
        for name in gone {
            fs::remove_file(left.path().join(name)).unwrap();
        }
        assert_eq!(reopen(left).unwrap().checksum(), new.checksum());
    }
}
