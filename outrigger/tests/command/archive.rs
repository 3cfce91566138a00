//! `save --archive`, and what reads an archive. `scripts/scenarios/archive.py` adds load and faults.

use std::fs;
use std::io::{BufRead, BufReader, Write};
use std::net::TcpListener;
use std::path::Path;

use rustix::process::Signal;

use super::levels::wait_for_level;
use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, is_installed, outrigger, run, run_as, shell};
use crate::harness::plain_http::ask;
use crate::harness::process::Process;
use crate::harness::wait::wait_until;

/// Returns when its first backup has passed its restore test.
fn archiver(cluster: &Cluster, words: &[&str]) -> Process {
    let log = cluster.path("archiver.log");
    drop(fs::remove_file(&log));
    let mut save = outrigger();
    save.current_dir(cluster.root()).args(["save", "--archive", "--data", "data"]).args(words);
    let output = fs::File::options().create(true).append(true).open(&log).unwrap();
    let archiver = Process::spawn(save.stdout(output), Path::new(&log));
    told(cluster, "Saved and tried");
    archiver
}

fn told(cluster: &Cluster, text: &str) {
    wait_until(text, || fs::read_to_string(cluster.path("archiver.log")).unwrap().contains(text));
}

/// Returns its entry once the archive has it. The next one gets another file.
fn put(cluster: &Cluster, key: &str, value: &str) -> u64 {
    let reply = ask(cluster, 1, &format!("PUT /v1/kv/{key}"), &[], value);
    let index = &reply.headers["outrigger-index"];
    wait_until("it is archived", || {
        run(&["log", index, "--archive", &cluster.path("archive")])
            .1
            .contains(&format!("{key} {value}"))
    });
    index.parse().unwrap()
}

#[test]
fn slow_deleted_prefix_is_found_and_brought_back_and_a_restore_keeps_the_revocation() {
    let cluster = Cluster::started(&["--nodes", "1", "--etcd"]);
    wait_for_level(&cluster, 1);
    let _archiver = archiver(&cluster, &["archive", "--name", "main"]);
    let token = cluster.control(&["token", "write", "--name", "ann"]).trim().to_owned();
    let ann = format!("Authorization: Bearer {token}");
    for number in 0..300 {
        ask(&cluster, 1, &format!("PUT /v1/kv/a/{number}"), &[], "old");
    }
    // Not right before the deletion, which could have the same millisecond.
    let time = protocol::client::log::utc(protocol::wall_clock_ms());
    cluster.client(&["put", "--ttl", "1h", "a/lock", "x"]);
    let before = put(&cluster, "b", "old");
    let port = cluster.port(1, crate::harness::ports::ETCD);
    let delete = r#"{"key": "YS8=", "range_end": "YTA="}"#;
    crate::harness::plain_http::Http::at(port)
        .unwrap()
        .ask("POST /v3/kv/deleterange", &[&ann], delete)
        .unwrap();
    cluster.control(&["revoke", "ann"]);
    put(&cluster, "a/1", "new");
    let back = format!("outrigger bring-back archive {before} a/ --data data");
    expect_outputs(
        cluster.root(),
        &[
            (
                "outrigger log --archive archive --key a/7 --since 1h --caller ann",
                "etcd del a/ up to a0",
            ),
            (&format!("outrigger as-of archive {time} get a/1"), "old"),
            ("outrigger as-of archive 0s get a/1", "The archive has no later entry.\nnew"),
            ("outrigger unpack archive end --until 1ms", "warning: the archive ends "),
            ("outrigger as-of archive 0s put a b", "cannot be changed"),
            ("outrigger as-of archive 1h get a", "It restores from "),
            ("outrigger as-of archive 99999 get a", "does not reach entry 99999"),
            ("outrigger as-of data 1h get a", "has no backup of an archive"),
            (
                &back,
                "Keys brought back: 299\nKept, because the value has changed (--overwrite replaces it): 1\n  a/1\nLeft out",
            ),
            (
                &format!("{back} --overwrite; outrigger --data data get a/1"),
                "Already as they were: 299\nLeft out, because of a lease or a time to live: 1\n  a/lock\noutrigger: not all keys have come back. \
                 The lines above say which are left out, and why\nold",
            ),
            (&format!("{back} >/dev/null; echo exit $?"), "are left out, and why\nexit 1"),
            ("outrigger bring-back archive 0s a/ --overwrite --data data", "name its entry"),
            ("outrigger bring-back archive 0s c/ --data data", "no key with this prefix"),
            (
                "outrigger save --archive archive --data data",
                "another `outrigger save --archive` uses it",
            ),
        ],
    );
    cluster.until_told(&["status"], "main: restores from ");
    assert!(
        ask(&cluster, 1, "GET /metrics", &[], "")
            .body
            .contains("outrigger_archive_gaps{schedule=\"main\"} 0")
    );

    // With the old key, the old tokens would work again.
    let restored = Cluster::new();
    fs::create_dir_all(restored.data()).unwrap();
    fs::copy(cluster.key_file(1), format!("{}/cluster.key", restored.data())).unwrap();
    restored.start(&[
        "--nodes",
        "1",
        "--load",
        &cluster.path("archive"),
        "--until",
        &before.to_string(),
    ]);
    assert_eq!(ask(&restored, 1, "GET /v1/kv/a/299", &[], "").body, "old");
    assert!(ask(&restored, 1, "GET /v1/kv/a/299", &[&ann], "").body.contains("revoked"));
    assert!(!fs::exists(format!("{}/from-archive", restored.data())).unwrap());
    shell(cluster.root(), "cp -r archive copy");
    restored.refuses(&["save", "--archive", &cluster.path("copy")], "archive of another cluster");
}

/// Found with the chart: a new cluster on the volume of an old archive had none, and no alert said so.
#[test]
fn archive_that_cannot_begin_is_a_warning_of_the_nodes() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let backup = "00000000_0000000000000005-0000000000000005_2026-05-04T143000.000Z.backup.lz4";
    shell(cluster.root(), &format!("mkdir old; touch file old/{backup}"));
    let save = "outrigger save --data data --archive";
    expect_outputs(
        cluster.root(),
        &[
            (&format!("{save} file; outrigger status --data data | grep -c archive"), "\n0"),
            (&format!("{save} old; echo $?"), "needs a new directory\n2"),
            ("outrigger status --data data", "is the archive of another cluster"),
            (&format!("{save} file --name main"), "outrigger save --forget 'main'"),
            (
                "outrigger status --data data",
                "main: the archive fails: --archive needs a directory",
            ),
        ],
    );
    let metrics = ask(&cluster, 1, "GET /metrics", &[], "").body;
    assert!(metrics.contains("outrigger_archive_last_timestamp_seconds{schedule=\"main\"} 0"));
}

#[test]
fn slow_missing_cut_and_foreign_files_are_named() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let archiver = archiver(&cluster, &["archive"]);
    let [first, second, _] = ["1", "2", "3"].map(|value| put(&cluster, "k", value));
    drop(archiver);
    let with = |harm: &str, when: &str| {
        let file = format!("f=$(echo copy/*-{second:016}_*)");
        format!(
            "rm -rf copy; cp -r archive copy; {file}; {harm}; outrigger as-of copy {when} get k"
        )
    };
    let load = |flags| format!("outrigger new-cluster new --load {flags}");
    expect_outputs(
        cluster.root(),
        &[
            (&with("touch copy/.DS_Store copy/x.lz4", "0s"), "\n3"),
            (&with("rm $f", "0s"), &format!("lacks the entries from {} on", first + 1)),
            (&load("copy"), "name an earlier moment (--until)"),
            (
                "outrigger log --archive copy",
                &format!("lacks the entries {} to {second}", first + 1),
            ),
            (&format!("outrigger as-of copy {first} get k"), "\n1"),
            (&with("truncate -s -20 $f", "0s"), "entries.lz4: it is cut off"),
            (&with(": > $f", "0s"), "it is cut off"),
            (&with("printf x | dd of=$f bs=1 seek=60 conv=notrunc", "0s"), "it is damaged"),
            (&with("cp copy/*.backup.lz4 $f", "0s"), "it has the content of"),
            (&with("cp $f copy/00000000_${f#*_}", "0s"), "files of two clusters"),
            (&with("truncate -s -9 copy/*.backup.lz4", "0s"), "backup.lz4: it is cut off"),
            (&load("archive --until soon"), "--until: write the index"),
            (&load("data --until 5"), "--until needs an archive"),
        ],
    );
}

#[test]
fn slow_archive_behind_a_pipe_outlasts_a_full_target_and_a_compaction() {
    let flags = "--raft-flags=--keep-trailing-mib 0 --keep-snapshots 1 --log-cache-mib 8";
    let cluster = Cluster::started(&["--nodes", "1", flags]);
    wait_for_level(&cluster, 1);
    fs::create_dir(cluster.path("archive")).unwrap();
    let pipe = ["--pipe", "test ! -e full && cat > part$$ && mv part$$ archive/$BACKUP_NAME"];
    let first = archiver(&cluster, &pipe);
    fs::write(cluster.path("full"), "").unwrap();
    cluster.client(&["put", "k", "0"]);
    cluster.until_told(&["status"], "the archive fails: cannot save to the command");
    fs::remove_file(cluster.path("full")).unwrap();
    told(&cluster, "grows again");
    let index = put(&cluster, "k", "1");
    cluster.until_told(&["status"], &format!("(entry {index})"));

    // Another process continues where the nodes say that the first one has ended.
    drop(first);
    cluster.client(&["put", "k", "2"]);
    let second = archiver(&cluster, &pipe);
    let index = put(&cluster, "k", "3");
    assert!(!cluster.until_told(&["status"], &format!("(entry {index})")).contains("gaps"));
    expect_outputs(
        cluster.root(),
        &[("outrigger log --archive archive --key k | grep -c PUT", "4")],
    );

    second.signal(Signal::STOP);
    cluster.client(&["put", "k", "lost"]);
    cluster.control(&["snapshot"]);
    second.signal(Signal::CONT);
    told(&cluster, "The archive has a gap");
    cluster.until_told(&["status"], "gaps before it: 1");
    expect_outputs(
        cluster.root(),
        &[
            (&format!("outrigger as-of archive {index} get k"), "\n3"),
            (&format!("outrigger as-of archive {} get k", index + 1), ", and from "),
            ("outrigger as-of archive 0s get k", "\nlost"),
        ],
    );
}

#[test]
fn slow_old_files_are_deleted_and_the_trial_finds_a_damaged_one() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let pruning = archiver(&cluster, &["archive", "--every", "1s", "--keep-for", "1s"]);
    let old = put(&cluster, "k", "1");
    put(&cluster, "k", "2");
    let as_of = |when: &str| run(&["as-of", &cluster.path("archive"), when, "get", "k"]).1;
    wait_until("the old moment is gone", || as_of(&old.to_string()).contains("does not reach"));
    drop(pruning);
    assert!(as_of("0s").starts_with("2\n"));

    let mut save = outrigger();
    save.current_dir(cluster.root()).args(["save", "--archive", "archive", "--data", "data"]);
    let idle = Process::spawn(&mut save, Path::new(&cluster.path("idle.log")));
    let index = put(&cluster, "k", "3");
    put(&cluster, "k", "4");
    drop(idle);
    shell(cluster.root(), &format!("truncate -s -20 archive/*-{index:016}_*.entries.lz4"));
    let _trying =
        Process::spawn(save.args(["--every", "1s"]), Path::new(&cluster.path("archiver.log")));
    told(&cluster, "fails its restore test: cannot use archive/");
}

/// The archive has a token with a name, a skipped command, an upgrade and a revocation. Never change it.
#[test]
fn slow_archive_of_format_1_restores_without_the_files_of_its_program() {
    if !is_installed("python3") {
        return;
    }
    let unpack =
        concat!("tar -xf ", env!("CARGO_MANIFEST_DIR"), "/tests/command/archive-format-1.tar");
    let log = "outrigger log --archive archive";
    // Each has the marks of the commands before it, because the Python of this machine can be another one.
    let at = |entry: u64| format!("outrigger as-of archive {entry} query");
    expect_outputs(
        tempfile::tempdir().unwrap().path(),
        &[
            (&format!("{unpack}; {log} --caller ann"), "first"),
            (log, "the name bob get the role read for keys that begin with"),
            ("outrigger dev --detach --data new --load archive", "add -- python3 notes.py"),
            (&at(15), r#"["first by ann"]"#),
            (&at(17), r#"["first by ann"]"#),
            (&at(25), r#""SECOND by None"]"#),
        ],
    );
}

#[test]
fn slow_recompute_ends_a_span_and_changes_no_earlier_moment() {
    if !is_installed("python3") {
        return;
    }
    let cluster = Cluster::new();
    let program = include_str!("../../../examples/python/counter.py");
    fs::write(cluster.path("outrigger.py"), include_str!("../../../examples/python/outrigger.py"))
        .unwrap();
    fs::write(cluster.path("counter.py"), program).unwrap();
    cluster.start(&["--nodes", "1", "--", "python3", &cluster.path("counter.py")]);
    let _archiver = archiver(&cluster, &["archive"]);
    let before = &ask(&cluster, 1, "POST /v1/submit", &[], "5").headers["outrigger-index"];
    fs::write(cluster.path("counter.py"), program.replace("+= int", "+= 2 * int")).unwrap();
    cluster.control(&["upgrade", "--recompute"]);
    let now = cluster.client(&["submit", "1"]);
    let as_of = |when| run(&["as-of", &cluster.path("archive"), when, "query"]).1;
    cluster.until_told(&["status"], "gaps before it: 1");
    wait_until("the newest state is archived", || as_of("0s").starts_with(&now));
    assert!(as_of(before).starts_with("5\n"), "{}", as_of(before));
    assert!(!fs::read_to_string(cluster.path("archiver.log")).unwrap().contains("fails"));
}

/// Otherwise a crash between the two would leave a gap, although the nodes have the entries.
#[test]
fn backup_is_stored_after_the_entries_before_it() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let _archiver = archiver(&cluster, &["archive", "--every", "1s"]);
    wait_until("there are three backups", || {
        ask(&cluster, 1, "PUT /v1/kv/k", &[], "");
        let files = raft::archive::Catalogue::of(Path::new(&cluster.path("archive"))).unwrap();
        assert_eq!(files.spans().len(), 1, "{files:?}");
        shell(cluster.root(), "ls archive/*.backup.lz4").lines().count() >= 3
    });
}

#[test]
fn dev_asks_a_bucket_for_its_load() {
    let cluster = Cluster::new();
    let server = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = server.local_addr().unwrap();
    std::thread::spawn(move || {
        for connection in server.incoming().flatten() {
            BufReader::new(&connection).lines().map_while(Result::ok).find(String::is_empty);
            let refusal =
                b"HTTP/1.1 403 Forbidden\r\nContent-Length: 0\r\nConnection: close\r\n\r\n";
            (&connection).write_all(refusal).unwrap();
        }
    });

    let credentials = format!(
        "aws_access_key_id = a\naws_secret_access_key = b\nregion = c\nendpoint_url = http://{address}"
    );
    fs::write(cluster.path("credentials"), credentials).unwrap();
    let mut dev = outrigger();
    dev.env("OUTRIGGER_ARCHIVE_CREDENTIALS", cluster.path("credentials"));

    let (data, port_base) = (cluster.data(), cluster.port_base());
    let words = ["dev", "--data", &data, "--port-base", &port_base, "--load", "s3://backups/shop"];
    let (has_started, said) = run_as(dev, &words);
    assert!(!has_started && said.contains("cannot list s3://backups/shop"), "{said}");
}

#[test]
fn export_is_not_taken_for_a_backup() {
    let cluster = Cluster::new();
    let export = cluster.path("shop.sqlite");
    rusqlite::Connection::open(&export).unwrap().execute_batch("CREATE TABLE t (x)").unwrap();

    cluster.fails_to_start(&["--load", &export], "and then run `outrigger import`");
    assert!(!Path::new(&cluster.data()).exists());
}
