//! Every route and call, against every kind of credential.

use std::collections::BTreeSet;
use std::io::{BufRead, BufReader};
use std::process::{Command, Stdio};
use std::time::Duration;

use base64::prelude::{BASE64_STANDARD, Engine};
use protocol::client::effects::EffectsRequest;
use protocol::client::health::{Topic, connect_monitor};
use protocol::client::operation::{Operate, Operation};
use protocol::client::operator::Operator;
use protocol::client::{self, ChangeSession, OpenSession, Query, SessionChange, Submit, Watch};
use protocol::keys::ClusterKeys;
use protocol::token::{Role, Token};
use protocol::wire::Credentials;
use serde_json::Value;
use tarpc::context::current;

use self::Reach::{
    Admin, Health, Join, Nothing, Open, ReadAll, ReadKey, WriteAll, WriteAny, WriteKey,
};
use super::etcdctl::CERTIFICATES;
use crate::harness::cluster::Cluster;
use crate::harness::command::{is_installed, shell};
use crate::harness::ports::{ETCD, HTTP};
use crate::harness::wait::PATIENCE;

/// The value of `a/secret`. No client that may not read this key must get it, by any route.
const SECRET: &str = "c2VjcmV0c2VjcmV0";

/// What a request reaches. The key is always below `a/`.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Reach {
    /// Needs no credential.
    Open,
    /// Needs a valid one of any role.
    Health,
    /// Needs one that may read something, and shows no data of others.
    Nothing,
    ReadKey,
    ReadAll,
    /// Changes no data.
    WriteAny,
    WriteKey,
    WriteAll,
    Admin,
    Join,
}

/// Each kind of credential, and what it may reach besides [`Open`]. For a token: its arguments.
#[rustfmt::skip]
const CREDENTIALS: &[(&str, &[Reach])] = &[
    ("none", &[]),
    ("token monitor", &[Health]),
    ("token monitor --name a", &[Health]),
    ("token monitor --name revoked", &[]),
    ("token read", &[Health, Nothing, ReadKey, ReadAll]),
    ("token write", &[Health, Nothing, ReadKey, ReadAll, WriteAny, WriteKey, WriteAll]),
    ("token admin --name root", &[Health, Nothing, ReadKey, ReadAll, WriteAny, WriteKey, WriteAll, Admin]),
    ("token join", &[Health, Nothing, ReadKey, ReadAll, WriteAny, WriteKey, WriteAll, Admin, Join]),
    ("token read --name reader --prefix a/", &[Health, Nothing, ReadKey]),
    ("token write --name a --prefix x/ --prefix a/", &[Health, Nothing, ReadKey, WriteAny, WriteKey]),
    ("token write --name b --prefix b/", &[Health, Nothing, WriteAny]),
    ("token join --name revoked", &[]),
    ("expired token", &[]),
    ("foreign token", &[]),
    ("certificate a", &[Health, Nothing, ReadKey, WriteAny, WriteKey]),
    ("certificate all", &[Health, Nothing, ReadKey, ReadAll]),
    ("certificate monitor", &[Health]),
    ("certificate without-rights", &[]),
    ("certificate revoked", &[]),
    ("certificate expired", &[]),
    ("certificate foreign", &[]),
];

/// The route as `routes.rs` has it, a request, and its body.
#[rustfmt::skip]
const HTTP_ROUTES: &[(&str, &str, &str, Reach)] = &[
    ("/", "GET /", "", Open),
    ("/page.css", "GET /page.css", "", Open),
    ("/page.js", "GET /page.js", "", Open),
    ("/keys.js", "GET /keys.js", "", Open),
    ("/entries.js", "GET /entries.js", "", Open),
    ("/program.js", "GET /program.js", "", Open),
    ("/functions.js", "GET /functions.js", "", Open),
    ("/workflows.js", "GET /workflows.js", "", Open),
    ("/livez", "GET /livez", "", Open),
    ("/readyz", "GET /readyz?verbose", "", Open),
    ("/metrics", "GET /metrics", "", Health),
    ("/v1/status", "GET /v1/status", "", Health),
    ("/v1/members", "GET /v1/members", "", Health),
    ("/v1/overview", "GET /v1/overview", "", Health),
    ("/v1/functions", "GET /v1/functions", "", Health),
    ("/v1/timers", "GET /v1/timers", "", ReadAll),
    ("/v1/submit", "POST /v1/submit", "APPEND a/k 1", WriteKey),
    ("/v1/submit", "POST /v1/submit", "CAS a/secret wrong new", WriteKey),
    ("/v1/query", "POST /v1/query", "GET a/secret", ReadKey),
    ("/v1/query", "POST /v1/query", "LIST", ReadAll),
    // The store has none of these four. `callers.rs` tests them with a program.
    ("/v1/call/{name}", "POST /v1/call/add", "{}", WriteAny),
    ("/v1/query/{name}", "GET /v1/query/count", "", Nothing),
    ("/v1/query/{name}", "POST /v1/query/count", "{}", Nothing),
    ("/v1/openapi.json", "GET /v1/openapi.json", "", Nothing),
    ("/v1/sessions", "POST /v1/sessions", "", WriteAny),
    ("/v1/sessions/{session}", "PUT /v1/sessions/00000000000000aa", "", WriteAny),
    ("/v1/sessions/{session}", "DELETE /v1/sessions/00000000000000aa", "", WriteAny),
    ("/v1/kv", "GET /v1/kv?prefix=a/", "", ReadKey),
    ("/v1/kv", "GET /v1/kv?prefix=a", "", ReadAll),
    ("/v1/kv", "GET /v1/kv", "", ReadAll),
    ("/v1/kv", "POST /v1/kv", r#"[{"op": "put", "key": "a/k", "value": "1"}]"#, WriteKey),
    ("/v1/kv", "POST /v1/kv", r#"[{"op": "delete", "key": "a/k"}, {"op": "delete", "key": "c"}]"#, WriteAll),
    ("/v1/kv", "POST /v1/kv", r#"{"op": "edit", "key": "a/k", "value": "1", "index": 1}"#, WriteKey),
    ("/v1/kv/", "GET /v1/kv/", "", Nothing),
    ("/v1/kv/{*key}", "GET /v1/kv/a/secret", "", ReadKey),
    ("/v1/kv/{*key}", "GET /v1/kv/a/secret?max_stale_ms=60000", "", ReadKey),
    ("/v1/kv/{*key}", "PUT /v1/kv/a/k", "1", WriteKey),
    ("/v1/kv/{*key}", "DELETE /v1/kv/a/k", "", WriteKey),
    ("/v1/log", "GET /v1/log", "", ReadAll),
    ("/v1/watch", "GET /v1/watch?from=1", "", ReadAll),
    ("/v1/watch", "GET /v1/watch?prefix=a/", "", ReadKey),
    ("/request", "POST /request", r#"{"entry": "PUT a/k 1"}"#, WriteKey),
    ("/log", "GET /log?index=1", "", ReadAll),
];

/// The first path in JSON, or the one in gRPC; and the request. `YS8=` is `a/`, and `YTA=` ends it.
#[rustfmt::skip]
const ETCD_ROUTES: &[(&str, &str, Reach)] = &[
    ("kv/put", r#"{"key": "YS9r"}"#, WriteKey),
    ("kv/put", r#"{"key": "YS9r", "lease": 7}"#, WriteAll),
    ("kv/range", r#"{"key": "YS8=", "range_end": "YTA="}"#, ReadKey),
    ("kv/range", r#"{"key": "YS8=", "range_end": "YTAA"}"#, ReadAll),
    ("kv/range", r#"{"key": "YS8=", "range_end": "AA=="}"#, ReadAll),
    ("kv/txn", r#"{"success": [{"request_range": {"key": "YS8=", "range_end": "YTA="}}]}"#, ReadKey),
    ("kv/txn", r#"{"success": [{"request_put": {"key": "YS9r"}}]}"#, WriteKey),
    ("kv/txn", r#"{"compare": [{"key": "Yw=="}], "success": [{"request_range": {"key": "YS9r"}}]}"#, ReadAll),
    ("kv/txn", r#"{"failure": [{"request_txn": {"success": [{"request_put": {"key": "Yw=="}}]}}]}"#, WriteAll),
    ("kv/deleterange", r#"{"key": "YS9r"}"#, WriteKey),
    ("kv/deleterange", r#"{"key": "YS96", "range_end": "Yg=="}"#, WriteAll),
    ("kv/compaction", r#"{"revision": 1}"#, WriteAll),
    ("watch", r#"{"create_request": {"key": "YS8=", "range_end": "YTA="}}"#, ReadKey),
    ("watch", r#"{"create_request": {"key": "AA==", "range_end": "AA=="}}"#, ReadAll),
    ("lease/grant", r#"{"TTL": 60}"#, WriteAny),
    ("lease/grant", r#"{"TTL": 60, "ID": 8}"#, WriteAll),
    ("lease/revoke", r#"{"ID": 7}"#, WriteAll),
    ("lease/keepalive", r#"{"ID": 7}"#, WriteAll),
    ("lease/timetolive", r#"{"ID": 7, "keys": true}"#, ReadAll),
    ("lease/leases", "{}", ReadAll),
    ("cluster/member/list", "{}", Open),
    ("maintenance/status", "{}", Health),
    ("maintenance/alarm", "{}", Health),
    ("maintenance/defragment", "{}", WriteAny),
    // It has the handler of the next one.
    ("/etcdserverpb.Maintenance/Hash", "", ReadAll),
    ("maintenance/hash", "{}", ReadAll),
    ("maintenance/snapshot", "{}", Admin),
    ("maintenance/transfer-leadership", r#"{"targetID": 1}"#, Admin),
    ("/grpc.health.v1.Health/Check", "", Open),
    ("/grpc.health.v1.Health/Watch", "", Open),
    ("auth/authenticate", r#"{"password": "wrong"}"#, Open),
    ("lock/lock", r#"{"name": "YS9sb2Nr", "lease": 7}"#, WriteAll),
    ("lock/unlock", r#"{"key": "YS9r"}"#, WriteKey),
    ("election/campaign", r#"{"name": "YS9lbA==", "lease": 7}"#, WriteAll),
    ("election/proclaim", r#"{"leader": {"name": "YS9lbA==", "key": "YS9lbC8x", "rev": 1}}"#, WriteKey),
    ("election/leader", r#"{"name": "YS9lbA=="}"#, ReadKey),
    ("election/observe", r#"{"name": "YS9lbA=="}"#, ReadKey),
    ("election/resign", r#"{"leader": {"name": "YS9lbA==", "key": "YS9lbC8x", "rev": 1}}"#, WriteKey),
];

/// The calls of the raft port, which takes no certificates. The arguments of the last service are JSON.
#[rustfmt::skip]
const CALLS: &[(&str, Reach)] = &[
    ("open_session", WriteAny), ("submit", WriteKey), ("query", ReadKey), ("status", Health),
    ("members", Health), ("operate", Admin), ("log_filter", Admin), ("change_session", WriteAny),
    ("watch", ReadAll), ("join", Join), ("set_keys", Join), ("introduce", Join),
    ("health", Health), ("node_status", Health), ("level", Health), ("program", Health),
    ("compare", WriteAll), ("effects_status", Health), ("effects", ReadAll), ("report", Health),
    ("read_snapshot", Admin),
    (r#""describe", "from": 1"#, ReadAll),
    (r#""timers", "selection": {}, "after": 0"#, ReadAll),
    (r#""remove", "node": 1"#, Admin),
    (r#""note-backup", "schedule": "s", "note": {"outcome": {"Ok": ""}, "every_s": null}"#, Admin),
    (r#""forget-backups", "schedule": "s""#, Admin),
    (r#""stale-snapshot""#, Admin),
    (r#""plea", "node": 1, "plea": "foreign""#, Admin),
    (r#""recompute", "unchecked": false"#, Admin),
    (r#""retry-work", "ids": []"#, Admin),
    (r#""drop-work", "ids": []"#, Admin),
    (r#""write-sql", "statement": """#, Admin),
    (r#""edit", "edit": """#, Admin),
    (r#""purge-state", "entry": 0"#, Admin),
    (r#""purge-log", "entry": 0, "waits_for_archives": false"#, Admin),
    (r#""functions""#, Admin),
    (r#""rollout""#, Health),
    (r#""calls""#, ReadAll),
    (r#""history""#, ReadAll),
    (r#""history", "limit_mib": 64"#, Admin),
    (r#""access""#, Admin),
    (r#""change-access", "change": {"revoke-name": ["nobody", 0]}"#, Admin),
    (r#""force-upgrade", "version": 1, "user": "u", "objection": "o""#, Admin),
    (r#""decide", "decision": {"version": 1, "replaces": 2, "outcome": "passed"}"#, Admin),
    (r#""entries", "from": 1"#, Admin),
    (r#""entries-to-archive", "from": 1"#, Admin),
    (r#""version-files", "version": 1"#, Admin),
    (r#""read-version", "version": 1, "path": "../../../raft/identity", "offset": 0"#, Admin),
    (r#""note-archive", "schedule": "s", "note": null"#, Admin),
    (r#""brakes""#, ReadAll),
    (r#""pause", "function": null, "user": "u""#, Admin),
    (r#""resume", "function": null, "user": "u""#, Admin),
    (r#""rollback", "to": null, "is_forced": false, "user": "u""#, Admin),
    (r#""try-version", "version": 1"#, Admin),
    (r#""release-effect", "id": "1-1""#, Admin),
    (r#""later-effects", "offset": 0"#, Admin),
    (r#""note-user", "user": "u", "what": "w""#, Admin),
    (r#""lineage""#, ReadAll),
    (r#""note-successor", "note": null"#, Admin),
    (r#""note-reversal""#, Admin),
    (r#""overrule", "note": "n", "user": "u""#, Admin),
    (r#""note-commit", "version": 1, "commit": {"id": "a", "author": "u", "has_changes": false}"#, Admin),
    (r#""note-host", "warning": null"#, Admin),
];

/// Returns the text between each `before` and the next `after`.
fn between<'a>(text: &'a str, before: &str, after: char) -> impl Iterator<Item = &'a str> {
    text.split(before)
        .skip(1)
        .filter_map(move |rest| rest.trim_start().trim_start_matches('"').split(after).next())
        .collect::<Vec<_>>()
        .into_iter()
}

fn block<'a>(text: &'a str, head: &str) -> &'a str {
    text.split_once(head).unwrap().1.split_once("\n}").unwrap().0
}

#[test]
fn every_route_and_call_has_a_row() {
    let routes = include_str!("../../../raft/src/api/http/routes.rs");
    let files =
        include_str!("../../../raft/src/api/http/page.rs").split_once("const FILES").unwrap().1;
    let files = between(files.split_once("\n];").unwrap().0, "\n    (", '"');
    let routes: BTreeSet<_> = between(routes, "        .route(", '"').chain(files).collect();
    assert_eq!(routes, HTTP_ROUTES.iter().map(|row| row.0).collect());

    let routes = include_str!("../../../raft/src/api/etcd/routes.rs").split("\n    (\"").skip(1);
    let routes = routes.map(|line| line.split_once('\n').map_or(line, |it| it.0));
    let routes =
        routes.map(|line| between(line, "&[\"", '"').next().or(line.split('"').next()).unwrap());
    assert_eq!(routes.collect::<BTreeSet<_>>(), ETCD_ROUTES.iter().map(|row| row.0).collect());

    let (health, client) = (
        include_str!("../../../protocol/src/client/health.rs"),
        include_str!("../../../protocol/src/client/mod.rs"),
    );
    let services = [block(client, "trait ClientService"), block(health, "trait MonitorService")];
    let calls = services.into_iter().flat_map(|service| between(service, "async fn ", '('));
    let requests =
        block(include_str!("../../../protocol/src/client/operator.rs"), "pub enum Request {");
    let requests =
        requests.lines().filter_map(|line| line.strip_prefix("    ")?.split([' ', ',']).next());
    let requests =
        requests.filter(|word| word.starts_with(char::is_uppercase)).map(str::to_lowercase);
    let name = |row: &(&str, _)| row.0.split(',').next().unwrap().replace(['"', '-'], "");
    assert_eq!(
        calls.map(str::to_owned).chain(requests).collect::<BTreeSet<_>>(),
        CALLS.iter().map(name).collect()
    );
}

/// Makes an authority, and the files `NAME.pem` and `NAME.key` for each certificate.
pub(super) const MAKE_CERTIFICATES: &str = r#"set -e
key="-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
for ca in ca other; do openssl req -x509 $key -subj /CN=$ca -keyout $ca.key -out $ca.pem; done
sign() {
  openssl req -new $key -subj "/CN=$2" -keyout $1.key |
    openssl x509 -req -CA $3.pem -CAkey $3.key -days $4 -extfile <(echo extendedKeyUsage=clientAuth) -out $1.pem
}
for name in a all monitor without-rights revoked; do sign $name $name ca 9; done
sign expired a ca -1
sign foreign a other 9
echo made"#;

fn token_of(cluster: &Cluster, credential: &str) -> Option<String> {
    let made = |keys, time| Token::new(&keys, Role::Join, time, &[]).to_string();
    let keys = raft_client::KeyFile::new(cluster.key_file(1)).read().unwrap().unwrap();
    match credential {
        "expired token" => Some(made(keys, Duration::ZERO)),
        "foreign token" => Some(made(ClusterKeys::random(), PATIENCE)),
        words if words.starts_with("token") => {
            Some(cluster.control(&words.split(' ').collect::<Vec<_>>()).trim().to_owned())
        }
        _ => None,
    }
}

/// Returns whether the request was denied, and the answer.
fn curl(flags: &[String], port: u16, line: &str, body: &str) -> (bool, String) {
    let (method, path) = line.split_once(' ').unwrap();
    let mut curl = Command::new("curl");
    curl.args(["-skiN", "--noproxy", "*", "-m", "60", "-X", method]).args(flags);
    curl.args((method != "GET").then_some(["--data-binary", body]).into_iter().flatten());
    curl.arg(format!("https://127.0.0.1:{port}{path}"));
    let mut curl = curl.stdout(Stdio::piped()).spawn().unwrap();
    // A stream does not end. Ours is refused in its head, and etcd's in its first message.
    let last_line = match path {
        "/v3/watch" | "/v3/election/observe" => Some("{"),
        _ => path.starts_with("/v1/watch").then_some("\r"),
    };
    let mut answer = String::new();
    for line in BufReader::new(curl.stdout.take().unwrap()).split(b'\n') {
        let line = String::from_utf8_lossy(&line.unwrap()).into_owned();
        answer.extend([&line, "\n"]);
        if last_line.is_some_and(|start| line.starts_with(start)) {
            break;
        }
    }
    curl.kill().unwrap();
    curl.wait().unwrap();
    let status = answer.split(' ').nth(1).unwrap_or_default();
    let of_etcd = ["permission denied", "user name is empty", "invalid auth token"];
    (["401", "403"].contains(&status) || of_etcd.iter().any(|it| answer.contains(it)), answer)
}

/// Returns the answer, or why there is no connection.
async fn call(
    cluster: &Cluster,
    credentials: Option<&Credentials>,
    name: &str,
) -> Result<String, String> {
    let at = cluster.endpoint(1);
    if name.starts_with('"') {
        let request = serde_json::from_str(&format!(r#"{{"call": {name}}}"#)).unwrap();
        let node =
            Operator::connect(&at, credentials, 0, PATIENCE).await.map_err(|it| it.to_string())?;
        return Ok(format!("{:?}", node.call::<Value>(&request, PATIENCE).await));
    }
    let node = client::connect(&at, credentials, 0, PATIENCE).await.map_err(|it| it.to_string());
    let monitor = connect_monitor(&at, credentials, PATIENCE).await.map_err(|it| it.to_string());
    let (node, monitor, now) = (node.map(|it| it.client), monitor.map(|it| it.client), current());
    let (forward, for_kv, command) = (true, true, "PUT a/k 1".into());
    let submit = Submit { session: 0, sequence: 0, acked_below: 0, command, forward, for_kv };
    let query = Query { query: "GET a/secret".into(), after_index: 0, forward, for_kv };
    let (change, operation) = (SessionChange::Renew, Operation::Transfer { node: 1 });
    Ok(match name {
        "open_session" => {
            format!("{:?}", node?.open_session(now, OpenSession { forward, ttl_ms: 0 }).await)
        }
        "submit" => format!("{:?}", node?.submit(now, submit).await),
        "query" => format!("{:?}", node?.query(now, query).await),
        "status" => format!("{:?}", node?.status(now).await),
        "members" => format!("{:?}", node?.members(now).await),
        "operate" => format!("{:?}", node?.operate(now, Operate { operation, forward }).await),
        "log_filter" => format!("{:?}", node?.log_filter(now, Some("info".into())).await),
        "change_session" => format!(
            "{:?}",
            node?.change_session(now, ChangeSession { session: 1, change, forward }).await
        ),
        "watch" => format!("{:?}", node?.watch(now, Watch { from: 1 }).await),
        "join" => format!("{:?}", node?.join(now).await),
        "set_keys" => format!("{:?}", node?.set_keys(now, "no key".into()).await),
        "introduce" => format!("{:?}", node?.introduce(now, String::new()).await),
        "health" => format!("{:?}", monitor?.health(now).await),
        "node_status" => format!("{:?}", monitor?.node_status(now).await),
        "level" => format!("{:?}", monitor?.level(now).await),
        "program" => format!("{:?}", monitor?.program(now).await),
        "compare" => format!("{:?}", monitor?.compare(now).await),
        "effects_status" => format!("{:?}", monitor?.effects_status(now).await),
        "effects" => format!("{:?}", monitor?.effects(now, EffectsRequest::List).await),
        "report" => format!("{:?}", monitor?.report(now, Topic::Node).await),
        "read_snapshot" => format!("{:?}", monitor?.read_snapshot(now, 1, 0).await),
        other => panic!("no request for {other}"),
    })
}

/// Returns each row that does not hold for this credential.
fn faults(
    cluster: &Cluster,
    (credential, may): (&str, &[Reach]),
    token: Option<&String>,
) -> Vec<String> {
    let certificate = credential.strip_prefix("certificate ").map(|name| cluster.path(name));
    let flags = match (token, &certificate) {
        (Some(token), _) => vec!["-H".to_owned(), format!("Authorization: Bearer {token}")],
        (_, Some(file)) => {
            vec!["--cert".into(), format!("{file}.pem"), "--key".into(), format!("{file}.key")]
        }
        (None, None) => Vec::new(),
    };
    let mut found = Vec::new();
    for (_, line, body, reach) in HTTP_ROUTES {
        found.push((
            format!("{line} {body}"),
            *reach,
            curl(&flags, cluster.port(1, HTTP), line, body),
        ));
    }
    for (path, body, reach) in ETCD_ROUTES.iter().filter(|row| !row.0.starts_with('/')) {
        let answer = curl(&flags, cluster.port(1, ETCD), &format!("POST /v3/{path}"), body);
        found.push((format!("{path} {body}"), *reach, answer));
    }
    let credentials = token.map(|token| Credentials::from_token(&token.parse().unwrap()));
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    for (name, reach) in CALLS.iter().filter(|_| certificate.is_none()) {
        let answer = runtime.block_on(call(cluster, credentials.as_ref(), name));
        let is_denial = |it: &String| it.contains("not allowed") || it.contains("Denied");
        // A report lists the refused commands of others.
        let is_denied = answer.as_ref().map_or(true, |it| !it.starts_with("Ok(b") && is_denial(it));
        found.push((
            (*name).to_owned(),
            *reach,
            (is_denied, answer.unwrap_or_else(|reason| reason)),
        ));
    }
    if ["certificate expired", "certificate foreign"].contains(&credential) {
        // They fail in the handshake.
        found.retain(|(.., (_, answer))| !answer.is_empty());
        return found.into_iter().map(|it| format!("{credential}: {it:?}")).collect();
    }
    let secrets = [SECRET.to_owned(), BASE64_STANDARD.encode(SECRET)];
    let wrong = found.into_iter().filter(|(_, reach, (is_denied, answer))| {
        *is_denied == (*reach == Open || may.contains(reach))
            || !may.contains(&ReadKey) && secrets.iter().any(|secret| answer.contains(secret))
    });
    wrong
        .map(|(request, reach, (_, answer))| {
            format!("{credential}: {request} ({reach:?}): {answer:.300?}")
        })
        .collect()
}

#[test]
fn slow_every_credential_reaches_what_it_may_and_nothing_else() {
    if !is_installed("curl") || !is_installed("openssl") {
        return;
    }
    let https = format!(
        "--http-certificate {CERTIFICATES}/certificate.pem --http-certificate-key {CERTIFICATES}/key.pem"
    );
    let cluster = Cluster::started(&[
        "--etcd",
        "--nodes",
        "1",
        &format!("--raft-flags=--client-auth all {https}"),
    ]);
    let made = shell(cluster.root(), MAKE_CERTIFICATES);
    assert!(made.ends_with("made"), "{made}");
    cluster.until_told(&["access", "trust", &cluster.path("ca.pem")], "Success");
    let tokens: Vec<_> =
        CREDENTIALS.iter().map(|(credential, _)| token_of(&cluster, credential)).collect();
    for words in ["grant a write --prefix a/", "grant all read", "grant revoked admin"] {
        cluster.control(&[&["access"][..], &words.split(' ').collect::<Vec<_>>()].concat());
    }
    // A later grant replaces an earlier one.
    cluster.control(&["access", "grant", "monitor", "admin"]);
    cluster.until_told(&["access", "grant", "monitor", "monitor"], "Success");
    cluster.control(&["revoke", "revoked"]);
    cluster.control(&["put", "a/secret", SECRET]);
    // The leader, so that an observer gets a first message.
    cluster.control(&["put", "a/el/0", "leads"]);
    let faults: Vec<_> = std::thread::scope(|scope| {
        let each = CREDENTIALS
            .iter()
            .zip(&tokens)
            .map(|(it, token)| scope.spawn(|| faults(&cluster, *it, token.as_ref())));
        each.collect::<Vec<_>>().into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
