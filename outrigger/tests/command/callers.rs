//! Tokens with names: their revocation, and their callers in the log and in programs.

use std::fs;
use std::time::{Duration, Instant};

use protocol::client::{self, operator::Operator};
use protocol::token::Token;
use raft_client::{Credentials, KeyFile};
use serde_json::Value;

use super::access::MAKE_CERTIFICATES;
use super::etcdctl::CERTIFICATES;
use super::levels::wait_for_level;
use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, is_installed, shell};
use crate::harness::plain_http::{Http, ask};
use crate::harness::ports::{ETCD, HTTP, RAFT};
use crate::harness::wait::{PATIENCE, wait_until};

fn started(flags: &[&str]) -> Cluster {
    let cluster = Cluster::started(flags);
    wait_for_level(&cluster, 1);
    cluster
}

fn token(cluster: &Cluster, words: &str) -> String {
    cluster
        .control(&[&["token"][..], &words.split(' ').collect::<Vec<_>>()].concat())
        .trim()
        .to_owned()
}

fn bearer(token: &str) -> String {
    format!("Authorization: Bearer {token}")
}

#[test]
fn slow_revocation_ends_open_connections_on_all_nodes_and_a_node_without_leader_serves_no_name() {
    let cluster = started(&[]);
    let [leaked, other] = [(); 2].map(|()| token(&cluster, "write --name ann --prefix a/"));
    let get = |http: &mut Http, token| {
        http.ask("GET /v1/kv/a/k?max_stale_ms=600000", &[&bearer(token)], "").unwrap().status
    };
    wait_until("the put works", || {
        ask(&cluster, 2, "PUT /v1/kv/a/k", &[&bearer(&leaked)], "1").status == 204
    });
    let mut open = [1, 2, 3].map(|node| [(); 2].map(|()| Http::connect(&cluster, node).unwrap()));
    for [reads, watches] in &mut open {
        wait_until("the read works", || get(reads, &leaked) == 200);
        assert_eq!(
            watches.ask("GET /v1/watch?prefix=a/", &[&bearer(&leaked)], "").unwrap().status,
            200
        );
    }
    // The command would tell each node at once.
    let request = serde_json::json!({"call": "change-access", "change": {"revoke-token": [leaked.parse::<Token>().unwrap().id(), 0]}});
    let keys = KeyFile::new(cluster.key_file(1)).read().unwrap().unwrap();
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let (credentials, limit) = (Credentials::from_keys(&keys), PATIENCE);
        let node =
            Operator::connect(&cluster.endpoint(1), Some(&credentials), 0, limit).await.unwrap();
        node.call::<u64>(&serde_json::from_value(request).unwrap(), limit).await.unwrap();
    });
    let revoked = Instant::now();
    let mut last_served = Duration::ZERO;
    wait_until("all nodes refuse", || {
        let asked = revoked.elapsed();
        let is_served = open.iter_mut().any(|[reads, _]| get(reads, &leaked) == 200);
        last_served = if is_served { asked } else { last_served };
        !is_served
    });
    println!("the last read that was served began {last_served:?} after the revocation");
    assert!(last_served < Duration::from_secs(2));
    for [reads, watches] in &mut open {
        assert_eq!([get(reads, &leaked), get(reads, &other)], [401, 200]);
        while watches.chunk().is_ok_and(|chunk| !chunk.is_empty()) {}
    }

    let (nameless, [reads, _]) = (token(&cluster, "read"), &mut open[2]);
    let joining = Credentials::from_token(&token(&cluster, "join --name new").parse().unwrap());
    let gets_key = async || {
        let node =
            client::connect(&cluster.endpoint(3), Some(&joining), 0, PATIENCE).await.unwrap();
        let answer = node.client.join(tarpc::context::current());
        matches!(tokio::time::timeout(Duration::from_secs(2), answer).await, Ok(Ok(Ok(_))))
    };
    wait_until("a join token gets the key", || runtime.block_on(gets_key()));
    cluster.control(&["kill", "1"]);
    cluster.control(&["kill", "2"]);
    wait_until("the node that is alone refuses", || get(reads, &other) == 503);
    assert_eq!(get(reads, &nameless), 200);
    assert!(!runtime.block_on(gets_key()), "it may have been revoked");
    cluster.control(&["start", "1"]);
    wait_until("it serves again", || get(reads, &other) == 200);
    cluster.control(&["snapshot", "node3"]);
    cluster.control(&["kill", "3"]);
    cluster.control(&["start", "3"]);
    wait_until("it has restarted", || {
        Http::connect(&cluster, 3).is_ok_and(|mut it| get(&mut it, &other) == 200)
    });
    assert_eq!(ask(&cluster, 3, "GET /v1/kv/a/k", &[&bearer(&leaked)], "").status, 401);
}

#[test]
fn log_names_the_callers_of_commands_and_operations_and_filters_them() {
    let cluster = started(&["--nodes", "1"]);
    let with = |words| {
        format!(
            "outrigger --endpoints {} --token {}",
            cluster.address(1, RAFT),
            token(&cluster, words)
        )
    };
    let (ann, bob, root) =
        (with("write --name ann --prefix a/"), with("write"), with("admin --name root"));
    let o = "outrigger --data data";
    expect_outputs(
        cluster.root(),
        &[
            (
                &format!("{ann} put a/1 x; {bob} put b/1 y; {ann} del a/1; {root} snapshot"),
                "holds a snapshot",
            ),
            (
                &format!("{ann} put b/1 z"),
                r#"the key "b/1". It may use only keys that begin with "a/""#,
            ),
            (&format!("{ann} log"), "not allowed"),
            (
                &format!("OUTRIGGER_TOKEN={} {o} get b/1", ann.rsplit(' ').next().unwrap()),
                "not allowed",
            ),
            (
                &format!("{o} log --caller ann | sed 's/.*by ann#[0-9a-f]*  //'"),
                "PUT a/1 x\nDEL a/1",
            ),
            (&format!("{o} log --key b/ --since 1h | grep -c 'by #'"), "1"),
            (&format!("{o} log --caller ann --until 1h | wc -l"), "0"),
            (&format!("{o} log --caller root"), "asks for: "),
            (&format!("{o} log --since yesterday"), "a time ago such as 10m"),
            (&format!("{o} token read --name '<b>x'"), "cannot be a name"),
            (&format!("{o} token read --name $'a\\nb'"), r#""a\nb" cannot be a name"#),
            (&format!("{o} token read --prefix a/"), "needs a name"),
            (&format!("{o} token admin --name x --prefix a/"), "can have no limits"),
            (&format!("{root} revoke ann; {ann} get a/1"), "revoked"),
            (&format!("{o} log --caller root | tail -n 1"), "with the name ann are revoked"),
        ],
    );
    expect_outputs(
        cluster.root(),
        &[(&format!("{} put a/2 x", with("write --name ann")), "Success")],
    );
    let page: Value =
        serde_json::from_str(&ask(&cluster, 1, "GET /v1/log?caller=ann&key=a/2", &[], "").body)
            .unwrap();
    assert_eq!(
        (page["entries"].as_array().unwrap().len(), &page["entries"][0]["command"]),
        (1, &"PUT a/2 x".into())
    );
}

#[test]
fn programs_get_the_name_of_their_caller_also_in_a_replay() {
    if !is_installed("python3") {
        return;
    }
    let memory = "import outrigger\nclass M(outrigger.Machine):\n    state = []\n    def apply(self, command, entry):\n        \
                  self.state.append(entry.caller)\n    def query(self, query):\n        return self.state\noutrigger.run(M())\n";
    let tables = include_str!("../../../examples/python/tables_without_library.py")
        .replace("VALUES (?, 0)\", name)", "VALUES (coalesce(entry_caller(), ?), 0)\", name)");
    for (program, read, expected) in [
        (memory, ["query", ""], r#"["ann",null]"#),
        (&tables, ["sql", "SELECT group_concat(name) FROM counts"], "ann,nobody"),
    ] {
        let cluster = Cluster::new();
        fs::write(
            cluster.path("outrigger.py"),
            include_str!("../../../examples/python/outrigger.py"),
        )
        .unwrap();
        fs::write(cluster.path("program.py"), program).unwrap();
        cluster.start(&["--", "python3", &cluster.path("program.py")]);
        wait_for_level(&cluster, 1);
        cluster.make_leader(1);
        let (ann, add) =
            (bearer(&token(&cluster, "write --name ann --call add")), r#"add {"name": "nobody"}"#);
        wait_until("a follower forwards it", || {
            ask(&cluster, 2, "POST /v1/submit", &[&ann], add).status / 100 == 2
        });
        cluster.client(&["submit", add]);
        let mut beyond = vec![
            ("POST /v1/submit", "adder"),
            ("POST /v1/query", r#"outrigger.sql {"sql": "SELECT 1"}"#),
            ("POST /v1/query", ""),
        ];
        beyond.extend(
            (read[0] == "sql")
                .then_some([("POST /v1/call/other", "{}"), ("GET /v1/query/count?name=a", "")])
                .into_iter()
                .flatten(),
        );
        for (line, body) in beyond {
            assert_eq!(ask(&cluster, 2, line, &[&ann], body).status, 403, "{line} {body}");
        }
        cluster.control(&["kill", "1", "state-machine"]);
        cluster.until_told(&["compare"], "All 3 copies are equal");
        assert!(
            cluster.client(&read).replace(' ', "").contains(expected),
            "{}",
            cluster.client(&read)
        );
    }
}

#[test]
fn grace_lets_tokens_for_data_outlast_the_key_for_a_time() {
    let cluster = started(&["--nodes", "1"]);
    let [write, admin] = ["write --name ann", "admin"].map(|words| token(&cluster, words));
    let status = |token| ask(&cluster, 1, "PUT /v1/kv/k", &[&bearer(token)], "").status;
    cluster.control(&["rotate-key", "--grace", "1h"]);
    assert_eq!([status(&write), status(&admin)], [204, 401]);
    cluster.client(&["--token", &write, "get", "k"]);
    cluster.control(&["rotate-key"]);
    assert_eq!(status(&write), 401);
}

/// Found with Kubernetes after a restore: its writes failed at the nodes that were still joining.
#[test]
fn node_that_has_yet_to_join_tells_no_client_that_it_lacks_a_name() {
    if !is_installed("curl") {
        return;
    }
    let cluster = Cluster::new();
    let https = format!(
        "--http-certificate {CERTIFICATES}/certificate.pem --http-certificate-key {CERTIFICATES}/key.pem"
    );
    cluster.start(&["--etcd", &format!("--raft-flags=--client-auth all {https}")]);
    for node in ["1", "2", "3"] {
        cluster.control(&["stop", node]);
    }
    fs::remove_dir_all(format!("{}/node3", cluster.data())).unwrap();
    cluster.run(&["start", "3"]);
    let curl = format!("curl -sk --noproxy '*' https://127.0.0.1:{}", cluster.port(3, ETCD));
    wait_until("it is alive", || shell(cluster.root(), &format!("{curl}/livez")).contains("ok"));
    expect_outputs(cluster.root(), &[(&format!("{curl}/v3/kv/range -d '{{}}'"), "no leader")]);
    if is_installed("openssl") {
        let address = cluster.address(3, ETCD);
        let as_grpc = format!("timeout 1 openssl s_client -alpn h2 -connect {address}; echo $?");
        assert!(shell(cluster.root(), &as_grpc).contains("124"), "the handshake must wait");
    }
}

#[test]
fn slow_etcdctl_works_within_a_prefix_with_a_certificate_and_a_renewed_one_is_loaded() {
    if !["etcdctl", "openssl", "curl"].into_iter().all(is_installed) {
        return;
    }
    let cluster = Cluster::new();
    assert!(shell(cluster.root(), MAKE_CERTIFICATES).ends_with("made"));
    for file in ["certificate.pem", "key.pem"] {
        fs::copy(format!("{CERTIFICATES}/{file}"), cluster.path(file)).unwrap();
    }
    let https = format!(
        "--http-certificate {} --http-certificate-key {}",
        cluster.path("certificate.pem"),
        cluster.path("key.pem")
    );
    cluster.start(&["--etcd", "--nodes", "1", &format!("--raft-flags=--client-auth all {https}")]);
    cluster.until_told(&["access", "trust", &cluster.path("ca.pem")], "Success");
    cluster.control(&["access", "grant", "a", "write", "--prefix", "a/"]);
    let e = format!(
        "timeout 60 etcdctl --endpoints=https://127.0.0.1:{} --insecure-skip-tls-verify --cert a.pem --key a.key",
        cluster.port(1, ETCD)
    );
    expect_outputs(
        cluster.root(),
        &[
            (&format!("{e} put a/k 1; {e} get --prefix a/"), "OK\na/k\n1"),
            (&format!("{e} get --prefix ''"), "permission denied"),
            (
                &format!(
                    "set -- $({e} lease grant 600); {e} put a/l 1 --lease $2; {e} lease keep-alive --once $2; {e} lease revoke $2"
                ),
                "revoked",
            ),
            (&format!("{e} lock a/job echo held"), "held"),
            (&format!("{e} lock job echo held"), "permission denied"),
            (&format!("{e} watch a/k --rev 1 -- sh -c 'kill $PPID'"), "PUT\na/k\n1"),
            ("outrigger --data data log --caller a", "by a  "),
            ("outrigger --data data access trust a.pem", "without CA:TRUE"),
            ("outrigger --data data access trust a.key", "cannot read a.key"),
        ],
    );
    let subject = format!(
        "curl -skv --noproxy '*' https://127.0.0.1:{}/livez | grep subject:",
        cluster.port(1, HTTP)
    );
    shell(cluster.root(), "cp all.pem certificate.pem; cp all.key key.pem");
    wait_until("the new certificate is served", || {
        shell(cluster.root(), &subject.replace(" | ", " 2>&1 | ")).contains("CN=all")
    });
}

/// Found from outside: a reader got the results, and a monitor was told that there was no election.
#[test]
fn overview_has_answers_only_for_an_admin_and_says_what_it_hides() {
    let Some(cluster) = is_installed("python3").then(Cluster::new) else { return };
    let program = include_str!("../../../examples/python/tables_without_library.py");
    fs::create_dir(cluster.path("app")).unwrap();
    fs::write(cluster.path("app/counts.py"), program).unwrap();
    cluster.start(&["--", "python3", &cluster.path("app/counts.py")]);
    cluster.client(&["submit", r#"add {"name": "tea"}"#]);
    let as_role = |role: &str, words: &[&str]| {
        let token = token(&cluster, &format!("{role} --name {role}"));
        let endpoints = [1, 2, 3].map(|node| cluster.address(node, RAFT)).join(",");
        let words = format!("{} --endpoints {endpoints} --token {token}", words.join(" "));
        crate::harness::command::succeed(&words.split(' ').collect::<Vec<_>>())
    };
    for (role, shown) in [
        ("admin", r#""tea"} → 1"#),
        ("write", "add (only an admin may read this) → (only an admin may read"),
        ("read", "add (only an admin may read this) → (only an admin may read"),
        ("monitor", "may not read the commands"),
    ] {
        wait_until(shown, || as_role(role, &["top"]).contains(shown));
    }
    let [admin, reader] = ["admin", "read"].map(|role| bearer(&token(&cluster, role)));
    for (headers, sees) in [(&[&*admin][..], true), (&[], true), (&[&*reader], false)] {
        let overview = ask(&cluster, 1, "GET /v1/overview", headers, "").body;
        assert_eq!(overview.contains(r#""answer":"1""#), sees, "{overview}");
    }
    cluster.control(&["transfer"]);
    wait_until("a monitor is told of the election", || {
        as_role("monitor", &["explain"]).contains("a client asks for: Transfer")
    });
    let status: Value =
        serde_json::from_str(&as_role("monitor", &["--output", "json", "status", "--all"]))
            .unwrap();
    assert!(status.to_string().contains(r#""waiting":0"#), "{status}");
}
