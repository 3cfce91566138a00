//! Credentials that expire or cannot work, and what operators are told about them.

use std::fs;
use std::time::Duration;

use protocol::token::Token;
use raft_client::KeyFile;

use super::etcdctl::CERTIFICATES;
use super::levels::wait_for_level;
use crate::harness::cluster::Cluster;
use crate::harness::command::{expect_outputs, is_installed, shell};
use crate::harness::plain_http::ask;
use crate::harness::ports::{HTTP, RAFT};
use crate::harness::wait::wait_until;

/// Functions of bash. Each makes `NAME.pem` and `NAME.key`.
const MAKE: &str = r#"
ca=basicConstraints=critical,CA:TRUE
request() { openssl req -new -nodes -newkey ${key:-ec -pkeyopt ec_paramgen_curve:P-256} -subj /CN=${cn:-$1} -keyout $1.key -out $1.csr; }
at() { date -u -d "$1" +%Y%m%d%H%M%SZ; }
# NAME EXTENSIONS [FROM [UNTIL]]
root() {
  : > index
  printf '[ca]\ndefault_ca=c\n[c]\ndatabase=index\nserial=serial\nnew_certs_dir=.\ndefault_md=sha256\npolicy=p\n[p]\nCN=supplied\n' > ca.cnf
  request $1
  openssl ca -batch -notext -config ca.cnf -create_serial -selfsign -keyfile $1.key -in $1.csr -out $1.pem \
    -extfile <(printf '%s\n' $2) -startdate $(at "${3:--1 day}") -enddate $(at "${4:-100 days}")
} >/dev/null 2>&1
# NAME SIGNER EXTENSIONS [DAYS]
sign() {
  request $1
  openssl x509 -req -in $1.csr -CA $2.pem -CAkey $2.key -days ${4:-50} -extfile <(printf '%s\n' $3) -out $1.pem
  cat $2.pem >> $1.pem
} >/dev/null 2>&1
client() { cn=web sign $1 $2 extendedKeyUsage=clientAuth $3; }
"#;

/// Returns a node with HTTPS, and the start of a script in which `put NAME` writes with that certificate.
fn with_https() -> Option<(Cluster, String)> {
    (is_installed("curl") && is_installed("openssl")).then_some(())?;
    let https = format!(
        "--http-certificate {CERTIFICATES}/certificate.pem --http-certificate-key {CERTIFICATES}/key.pem"
    );
    let cluster =
        Cluster::started(&["--nodes", "1", &format!("--raft-flags=--client-auth all {https}")]);
    cluster.until_told(&["access", "grant", "web", "write"], "Success");
    let put = format!(
        "put() {{ curl -sk --noproxy '*' -m 60 -w '%{{http_code}}' --cert $1.pem --key $1.key -X PUT -d 1 https://127.0.0.1:{}/v1/kv/k; }}",
        cluster.port(1, HTTP)
    );
    Some((cluster, format!("{MAKE}{put}\no='outrigger --data data'\n")))
}

#[test]
fn authority_vouches_only_for_what_its_certificate_allows() {
    let Some((cluster, head)) = with_https() else { return };
    let cases = [
        ("root x $ca '-9 days' '-1 day'; $o access trust x.pem", "x in x.pem has expired at 2"),
        ("root x basicConstraints=CA:FALSE; $o access trust x.pem", "without CA:TRUE"),
        (r#"root x "$ca keyUsage=digitalSignature"; $o access trust x.pem"#, "lacks keyCertSign"),
        (r#"root x "$ca extendedKeyUsage=serverAuth"; $o access trust x.pem"#, "lacks clientAuth"),
        (r#"root x "$ca 1.2.3=critical,DER:0500"; $o access trust x.pem"#, "critical extension"),
        (
            "key='ec -pkeyopt ec_paramgen_curve:P-521' root x $ca; $o access trust x.pem",
            "not supported",
        ),
        ("key=rsa:1024 root x $ca; $o access trust x.pem", "not supported"),
        (
            r#"key=rsa:2048 root good "$ca keyUsage=keyCertSign"; root flat $ca,pathlen:0; root next $ca '1 day'
               $o access trust good.pem flat.pem next.pem"#,
            "next in next.pem is not valid before",
        ),
        ("client c next; put c", "the authority next of this certificate is not valid before"),
        ("client c flat; put c", "204"),
        ("sign middle good $ca; client c middle; put c", "204"),
        ("sign middle flat $ca; client c middle; put c", "401"),
        (r#"sign middle good "$ca keyUsage=digitalSignature"; client c middle; put c"#, "401"),
        ("client c good -1; put c", "000"),
        ("$o access | grep -c '^good  *2'", "1"),
    ];
    for (line, expected) in cases {
        let output = shell(cluster.root(), &format!("{head}{line}"));
        assert!(output.contains(expected), "{line}\nexpected: {expected}\nfound: {output}");
    }
    cluster.until_told(&["status"], "the trusted authority next is not valid before");
    cluster.until_told(&["logs", "--lines=1000"], "the certificate of a client is refused");
}

#[test]
fn authority_that_expires_while_it_is_trusted_ends_the_rights_of_its_clients() {
    let Some((cluster, head)) = with_https() else { return };
    let run = |line: &str| shell(cluster.root(), &format!("{head}{line}"));
    wait_until("it is trusted in time", || {
        run("root old $ca '-1 day' '4 seconds'; $o access trust old.pem").contains("Success")
    });
    run("client c old");
    cluster.until_told(&["status"], "the trusted authority old has expired at");
    let refusal = run("put c");
    assert!(refusal.contains("the authority old of this certificate has expired"), "{refusal}");
    cluster.until_told(&["logs", "--lines=1000"], "the trusted authority old has expired at");
    // The same name and key with a later end.
    let renew = "openssl x509 -in old.pem -signkey old.key -days 9 -out new.pem";
    assert!(run(&format!("{renew}; $o access trust new.pem old.pem")).contains("Name a valid"));
    assert!(run("$o access trust new.pem; put c").ends_with("204"));
    cluster.until_told(&["status"], "the trusted authority old expires in");
}

#[test]
fn token_that_a_client_uses_at_its_end_is_in_status_metrics_and_log_until_it_is_revoked() {
    let cluster = Cluster::started(&["--nodes", "1"]);
    wait_for_level(&cluster, 1);
    let monitor = cluster.control(&["token", "monitor"]);
    let check = format!(
        "outrigger --endpoints {} --token {} status --check; echo code $?",
        cluster.address(1, RAFT),
        monitor.trim()
    );
    let get = |token: &str| {
        ask(&cluster, 1, "GET /metrics", &[&format!("Authorization: Bearer {}", token.trim())], "")
    };
    wait_until("the metrics know the monitor's token", || {
        get(&monitor).body.contains(
            r#"outrigger_credential_expiry_timestamp_seconds{kind="token",holder="monitor#"#,
        )
    });
    expect_outputs(cluster.root(), &[(&check, "code 0")]);

    let keys = KeyFile::new(cluster.key_file(1)).read().unwrap().unwrap();
    let old = Token::monitor(&keys, "old", Duration::ZERO).unwrap();
    assert_eq!(get(&old.to_string()).status, 401);
    let warning = format!("the token {} of a client has expired", old.caller());
    cluster.until_told(&["status"], &warning);
    expect_outputs(cluster.root(), &[(&check, &warning), (&check, "code 1")]);
    let due = format!(r#"outrigger_credential_due{{kind="token",holder="{}"}} 1"#, old.caller());
    assert!(get(&monitor).body.contains(&due));
    cluster.control(&["revoke", "old"]);
    wait_until("the warning ends", || !cluster.control(&["status"]).contains(&warning));
    assert_eq!(
        cluster.until_told(&["logs", "--lines=1000"], &warning).matches(&warning).count(),
        1
    );
}

#[test]
fn unknown_call_gets_a_warning_and_the_log_tells_refused_sql_from_applied_sql() {
    if !is_installed("python3") {
        return;
    }
    let cluster = Cluster::new();
    let program = include_str!("../../../examples/python/tables_without_library.py");
    fs::write(cluster.path("program.py"), program).unwrap();
    cluster.start(&["--nodes", "1", "--", "python3", &cluster.path("program.py")]);
    wait_for_level(&cluster, 1);
    cluster.client(&["submit", r#"add {"name": "tea"}"#]);
    let words = [
        "token",
        "write",
        "--name",
        "ann",
        "--call",
        "add",
        "--call",
        "outrigger.sql",
        "--call",
        "cuont",
    ];
    let told = cluster.until_told(&words, r#"with the name "cuont". Did you mean count?"#);
    assert_eq!(told.matches("warning").count(), 1, "{told}");
    cluster.until_told(&["access", "grant", "ann", "read", "--call", "x"], r#"with the name "x""#);
    cluster.refuses(&["token", "monitor", "--call", "add"], "can have no limits");

    cluster.control(&["sql", "--write", "UPDATE counts SET count = 5"]);
    cluster.refuses(&["sql", "--write", "DELETE FROM typo"], "no such table");
    let log = cluster.control(&["log"]);
    let index =
        |words| log.lines().find(|it| it.contains(words)).unwrap().split(' ').next().unwrap();
    let applied = format!("entry {} was applied (changed rows: 1): UPDATE", index("runs: UPDATE"));
    let refused = format!("entry {} was refused (no such table: typo", index("runs: DELETE"));
    assert!(log.contains(&applied) && log.contains(&refused), "{log}");
}
