//! Commands as people type them in a shell: pipes, odd keys, options anywhere, names of nodes.

use std::fs;

use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, shell};
use crate::harness::wait::wait_until;

#[test]
fn commands_take_any_bytes_and_options_anywhere() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    let cases = [
        ("outrigger put k use --help --data data", r#"Set "k" to: "use --help""#),
        ("outrigger get --data=data k", "use --help"),
        ("outrigger --data data put k curl --data x", r#"to: "curl --data x""#),
        ("outrigger put k --data data v", r#"to: "v""#),
        ("outrigger query --data /no/such/dir GET k", "/no/such/dir"),
        ("outrigger query --data /no/such/dir GET k 2>/dev/null; echo $?", "4"),
        ("OUTRIGGER_ENDPOINTS_FILE=data/endpoints outrigger put k v --data typo", "has no cluster"),
        ("outrigger --endpoints-file data/endpoints put k a --data data", r#"to: "a --data data""#),
        (
            "OUTRIGGER_ENDPOINTS_FILE=data/endpoints outrigger put k a --data data b",
            r#"to: "a --data data b""#,
        ),
        (
            "OUTRIGGER_ENDPOINTS=http://$(sed 's/4$/3/' data/endpoints)/ outrigger put k v",
            "Success",
        ),
        ("outrigger --data data put k v --output json", "Usage: outrigger "),
        ("printf 'PUT k piped' | outrigger submit - --data data", "Success"),
        ("printf 'GET k' | outrigger query - --data data", "piped"),
        ("outrigger --data data submit -", "To send a dash, write -- before it"),
        ("outrigger --data data submit -- -; outrigger --data data log", "  -\n"),
        (
            "outrigger --data data submit - </dev/zero; echo $?",
            "1048576 bytes; nothing was sent\n1",
        ),
        (r"outrigger --data data CAS --absent $'x\xff' $'\xfe'", "Success"),
        ("outrigger --data data put --key-hex 7800 zero", "Success"),
        ("outrigger --data data list x", "$'x\\x00' = zero\n$'x\\xff' = $'\\xfe'"),
        ("outrigger --data data list --after k --limit 1", "--after=7800 --key-hex"),
        (r"outrigger --data data del $'x\xff'", r"Removed $'x\xff'"),
        (
            "OUTRIGGER_OUTPUT='json ' outrigger --data data get --key-hex 78ff",
            r#""key_hex":"78ff""#,
        ),
        ("OUTRIGGER_TIMEOUT_MS= outrigger --data data get k", "piped"),
        ("OUTRIGGER_ENDPOINT=a outrigger --data data get k", "mean OUTRIGGER_ENDPOINTS?\npiped"),
        ("outrigger --data data snapshot NODE1", "Success! node1 ("),
        ("outrigger --data data transfer node1", "node node1 ("),
        ("outrigger --data data transfer ndoe1", "Did you mean node1?"),
        ("outrigger --data data stop ndoe1", "Did you mean node1?"),
        ("outrigger leave --help | tr -s ' \n' ' '", "--data DIR"),
        ("outrigger kill 1 --data data", "outrigger start 1 --data data"),
    ];
    expect_outputs(cluster.root(), &cases);
}

#[test]
fn state_is_saved_through_a_pipe_and_text_mode_is_named() {
    let (cluster, copy) = (Cluster::new(), Cluster::new());
    let root = cluster.root();
    cluster.start(&["--nodes", "1"]);
    cluster.client(&["put", "k", "one\ntwo\n"]);
    let cases = [
        ("outrigger save - --data data | cat >piped", "Saved the state"),
        ("outrigger save /dev/stdout --data data >f; outrigger raft snapshot inspect f", "intact"),
        ("outrigger raft snapshot inspect - <f", "to a file first"),
        ("echo | outrigger raft snapshot inspect /dev/stdin", "to a file first"),
        ("outrigger new-cluster unused --load - <f", "to a file first"),
        ("gzip <f >f.gz; outrigger raft snapshot inspect f.gz", "compressed. Unpack it"),
        (r"printf '%16s\xed\xda\x0c\xed%99s' >db; outrigger raft snapshot inspect db", "of etcd"),
        ("outrigger save f --data data", "cannot save to f: it exists"),
        ("outrigger save no/f --data data", "cannot save to no/f: its directory does not exist"),
        ("outrigger save g --endpoints a:6004", "set OUTRIGGER_TOKEN"),
        ("outrigger --endpoints a:6004 save g", "write the command first"),
        ("outrigger stop 1 --data data; outrigger save g --data data", "no node answers"),
    ];
    expect_outputs(root, &cases);
    copy.start(&["--nodes", "1", "--load", root.join("piped").to_str().unwrap()]);
    assert_eq!(copy.client(&["get", "k"]), "one\ntwo\n\n");

    let saved = fs::read(root.join("piped")).unwrap();
    let mut flipped = saved.clone();
    flipped[100] ^= 1;
    for (bytes, is_text) in [
        (saved.split(|byte| *byte == b'\n').collect::<Vec<_>>().join(&b"\r\n"[..]), true),
        (saved.iter().flat_map(|byte| [*byte, 0]).collect(), true),
        (String::from_utf8_lossy(&saved).into_owned().into_bytes(), true),
        ([&saved[..], b"\n"].concat(), true),
        (saved[..saved.len() - 40].to_vec(), false),
        (flipped, false),
    ] {
        fs::write(root.join("f"), bytes).unwrap();
        let text = shell(
            root,
            "timeout 60 outrigger raft --data-dir new --port-base 0 --bootstrap --load f",
        );
        assert!(text.contains("is damaged"), "{text}");
        assert_eq!(text.contains("copied in text mode"), is_text, "{text}");
    }
}

#[test]
fn leave_names_the_second_node_that_stops_voting() {
    let cluster = Cluster::started(&["--nodes", "5"]);
    let members = || cluster.control(&["members"]);
    wait_until("five voters", || members().matches("voter").count() == 5);
    let text = cluster.control(&["leave", "node1"]);
    assert!(text.starts_with("Success! node1 ("), "{text}");
    let (_, rest) = text.split_once(" has left\n").expect(&text);
    let (name, _) = rest.split_once(" stops voting").expect(&text);
    wait_until("it is a learner", || {
        members().lines().any(|line| line.starts_with(name) && line.contains("learner"))
    });
}
