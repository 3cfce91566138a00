//! The etcd port, with gRPC as etcdctl uses it.

use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, is_installed};
use crate::harness::ports::ETCD;
use crate::harness::wait::wait_until;

pub(super) const CERTIFICATES: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../raft/src/api/http/test-data");

/// Runs lines of bash, in which `e` is etcdctl with these flags.
fn expect(cluster: &Cluster, flags: &str, cases: &[(&str, &str)]) {
    for (line, expected) in cases {
        let line = format!("e() {{ timeout 60 etcdctl {flags} \"$@\"; }}\n{line}");
        expect_outputs(cluster.root(), &[(&line, expected)]);
    }
}

#[test]
fn commands_of_etcdctl_work_and_its_snapshot_is_loaded() {
    let (cluster, loaded) = (Cluster::new(), Cluster::new());
    if !is_installed("etcdctl") {
        return;
    }
    cluster.start(&["--etcd"]);
    // With a scheme, the header `:authority` of maintenance calls is invalid.
    let endpoint = |cluster: &Cluster, node| {
        format!("--endpoints=http://127.0.0.1:{}", cluster.port(node, ETCD))
    };
    let first_change = "e watch a --rev 1 -- sh -c 'kill $PPID'";
    expect(
        &cluster,
        &endpoint(&cluster, 2),
        &[
            ("e put a 1; e put b 2; e get a --prefix", "OK\nOK\na\n1"),
            (r#"printf 'value("a") = "1"\n\nput c 3\ndel b\n\n\n' | e txn"#, "SUCCESS\n\nOK\n\n1"),
            (first_change, "PUT\na\n1"),
            (
                "set -- $(e lease grant 600); e put l 1 --lease $2; e lease keep-alive --once $2",
                "TTL(600)",
            ),
            ("e lease timetolive --keys $(e lease list | tail -n 1)", "attached keys([l])"),
            ("e lock job echo held", "held"),
            ("e member list | grep -c 'started, node'", "3"),
            ("e endpoint status", "3.5.24"),
            ("e endpoint health", "is healthy"),
            ("e endpoint hashkv && e alarm list && e defrag", "Finished defragmenting"),
            ("e compaction 1000000", "future revision"),
            ("e user list", "Unimplemented"),
            ("e snapshot save backup", "Snapshot saved"),
        ],
    );
    loaded.start(&["--etcd", "--nodes", "1", "--load", &cluster.path("backup")]);
    let cases = [
        ("e get --prefix '' --print-value-only", "1\n3\n1"),
        (
            "e lease list | tail -n +2 | while read -r id; do e lease timetolive --keys $id; done",
            "keys([l])",
        ),
        ("e get a --rev 20", "has been compacted"),
    ];
    expect(&loaded, &endpoint(&loaded, 1), &cases);
}

#[test]
fn client_needs_a_token_with_the_right_role_as_its_password() {
    let cluster = Cluster::new();
    if !is_installed("etcdctl") {
        return;
    }
    let flags = format!(
        "--raft-flags=--client-auth all --http-certificate {CERTIFICATES}/certificate.pem \
         --http-certificate-key {CERTIFICATES}/key.pem"
    );
    cluster.start(&["--etcd", "--nodes", "1", &flags]);
    let port = cluster.port(1, ETCD);
    expect(
        &cluster,
        &format!("--endpoints=127.0.0.1:{port}"),
        &[
            ("e get a", "user name is empty"),
            ("e --user any:$(outrigger --data data token write) put a 0", "OK"),
        ],
    );
    let flags = format!(
        "--endpoints=https://127.0.0.1:{port} --insecure-skip-tls-verify --insecure-transport=false"
    );
    let with = |role, words| format!("e --user any:$(outrigger --data data token {role}) {words}");
    expect(
        &cluster,
        &flags,
        &[
            ("e get a", "user name is empty"),
            ("e --user any:wrong get a", "authentication failed"),
            (&with("write", "put a 1"), "OK"),
            (&with("read", "get a"), "a\n1"),
            (&with("read", "del a"), "permission denied"),
            (&with("read", r"txn <<<$'\ndel a\n\n'"), "permission denied"),
            (&with("write", "snapshot save backup"), "permission denied"),
            ("e member list", &format!("https://127.0.0.1:{port}")),
        ],
    );
}

#[test]
fn lock_of_etcdctl_and_ours_exclude_each_other() {
    let cluster = Cluster::new();
    if !is_installed("etcdctl") {
        return;
    }
    cluster.start(&["--etcd", "--nodes", "1"]);
    let flags = format!("--endpoints=127.0.0.1:{}", cluster.port(1, ETCD));
    let inside = "e lock job -- outrigger --data data lock job --wait 0s -- echo both";
    expect(&cluster, &flags, &[(inside, "another client holds the lock")]);
    wait_until("both have left the queue", || !cluster.client(&["list", "job/"]).contains("job/"));
}

#[test]
fn keys_are_copied_with_their_leases_and_those_only_in_the_target_are_named() {
    let (source, target) = (Cluster::new(), Cluster::new());
    if !is_installed("etcdctl") {
        return;
    }
    let [from, to] = [&source, &target].map(|cluster| {
        cluster.start(&["--etcd", "--nodes", "1"]);
        format!("http://127.0.0.1:{}", cluster.port(1, ETCD))
    });
    source.client(&["put", "a", "1"]);
    source.client(&["put", "--ttl", "1h", "b", "2"]);
    target.client(&["put", "old", "3"]);
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/../scripts/etcd_copy.py");
    let copy = format!("python3 {script} {from} {to}");
    expect(
        &target,
        &format!("--endpoints={to}"),
        &[
            (&copy, "Nothing was written"),
            (
                &format!("{copy} --overwrite"),
                "only in the target, and stay there:\n  'old'\nCopied",
            ),
            ("e get --prefix '' --print-value-only", "1\n2\n3"),
            ("e lease timetolive --keys $(e lease list | tail -n 1)", "TTL(3600s)"),
        ],
    );
}
