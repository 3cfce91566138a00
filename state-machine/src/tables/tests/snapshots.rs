//! Snapshots of the tables, and the copies that trials make of them.

use super::*;

#[test]
fn tables_of_a_trial_take_a_snapshot_as_it_is() {
    let (mut node, mut trial) = (Node::new(), Node::new());
    // A copy of several steps.
    node.run(json!(["INSERT INTO t VALUES (1, zeroblob(3e6)), (3, zeroblob(3e6 + 1))"]));
    trial.run(json!(["INSERT INTO t VALUES (2, 2)"]));
    trial.tables.storage.is_scratch = true;
    trial.restore(&bytes(node.tables.storage.snapshot())).unwrap();
    assert_eq!((trial.checksum(), trial.tables.applied().index), (node.checksum(), 99));
    assert!(trial.run(json!(["INSERT INTO child VALUES (2)"])).contains("FOREIGN KEY"));
}

#[test]
fn two_trials_share_one_copy_and_see_only_their_own_changes() {
    use std::os::unix::fs::MetadataExt;

    let mut node = Node::new();
    node.run(json!(["INSERT INTO t VALUES (1, zeroblob(3e6)), (2, 'kept')"]));
    let snapshot = bytes(node.tables.storage.snapshot());
    let [mut first, mut second] = [(); 2].map(|()| Node::new());
    let directories = [&first, &second].map(|it| {
        let trial = tempfile::tempdir().unwrap();
        std::fs::create_dir(trial.path().join("machine")).unwrap();
        let tables = it.tables.database().path.with_file_name("");
        std::os::unix::fs::symlink(tables, trial.path().join("machine/tables")).unwrap();
        trial
    });
    let share = || share_base(directories[1].path(), directories[0].path());
    (first.tables.storage.is_scratch, second.tables.storage.is_scratch) = (true, true);
    share().unwrap_err();
    first.restore(&snapshot).unwrap();
    first.run(json!(["DELETE FROM t"]));
    reads::wal::shrink(&first.tables.sql);
    second.restore(share().unwrap()).unwrap();
    drop(first);
    assert_eq!(second.checksum(), node.checksum());
    for copy in [&mut node, &mut second] {
        copy.run(json!(["UPDATE t SET v = 'changed' WHERE v = 'kept'"]));
        reads::wal::shrink(&copy.tables.sql);
    }
    assert_eq!(second.checksum(), node.checksum());
    let file = second.tables.database().path.metadata().unwrap();
    assert!(512 * file.blocks() < file.len() / 10, "{file:?}");
}

#[test]
fn snapshot_has_the_state_of_its_beginning_and_survives_a_restart() {
    let (mut first, mut second) = (Node::new(), Node::new());
    first.run(json!(["INSERT INTO t (v) VALUES (1)", timer(5, &["INSERT INTO t (v) VALUES (3)"])]));
    let (checksum, snapshot) = (first.checksum(), first.tables.storage.snapshot());
    first.run(json!(["INSERT INTO t (v) VALUES (2)"]));
    let snapshot = bytes(snapshot);
    assert_ne!(first.checksum(), checksum);
    for bad in [&b""[..], b"{}F", b"garbage, and more of it than a header hasT"] {
        assert!(matches!(second.restore(bad), Err(RestoreFailure::BadSnapshot(_))));
    }
    second.restore(&snapshot).unwrap();
    assert_eq!((second.checksum(), second.tables.durable_index()), (checksum, 99));
    let Node { tables, directory, .. } = second;
    drop(tables);
    let mut second = Node::open(directory);
    second.time_ms += 5;
    assert_eq!(
        second.run(json!(["SELECT v, entry_index() FROM t ORDER BY id"])),
        "[[1,100],[3,100]]"
    );
}

#[test]
fn damaged_tables_give_no_snapshot_and_are_reported() {
    let mut node = Node::new();
    node.run(json!(["INSERT INTO t (v) VALUES (1)"]));
    let page = "SELECT rootpage FROM sqlite_schema WHERE name = 't'";
    let page: u32 = node.tables.sql.db.query_one(page, [], |row| row.get(0)).unwrap();
    let Node { tables, directory, .. } = node;
    drop(tables);
    let file = File::options().write(true).open(directory.path().join(FILE)).unwrap();
    std::os::unix::fs::FileExt::write_all_at(&file, &[0xff; 8], u64::from(page - 1) * 4096)
        .unwrap();
    let mut node = Node::open(directory);
    node.tables.storage.snapshot().read(&mut [0]).unwrap_err();
    assert!(matches!(node.tables.storage.check(), Err(MachineError::Damaged { .. })));
    let fault = node.batch(&[call(json!(["DELETE FROM t"]))]);
    assert!(matches!(fault, Err(Fault::Machine(MachineError::Damaged { .. }))), "{fault:?}");
}

#[test]
fn trial_needs_room_for_its_copies() {
    let node = tempfile::tempdir().unwrap();
    assert_eq!(check_room(node.path(), 1 << 40), Ok(()));
    drop(Tables::open(&node.path().join("machine/tables"), 0, Duration::ZERO).unwrap());
    assert_eq!(check_room(node.path(), 4), Ok(()));
    assert!(check_room(node.path(), 1 << 40).unwrap_err().contains("MiB free"));
}
