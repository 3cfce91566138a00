//! Tests with real processes: `--print-config` shows where each value comes from, and the log
//! filter can change at runtime.

use std::fs;

use protocol::settings::Program;
use rustix::process::Signal;
use serde_json::Value;

use crate::harness::cluster::Cluster;
use crate::harness::process::{Process, alone, ends_with};
use crate::harness::settings::QUICK;
use crate::harness::typed::{ask, succeed};
use crate::harness::wait::{PATIENCE, eventually};

#[test]
fn print_config_shows_values_and_sources() {
    let root = tempfile::tempdir().unwrap();
    let file = root.path().join("settings.toml");
    fs::write(&file, "port_base = 25010\n").unwrap();
    for program in [Program::Member, Program::Raft] {
        let mut command = alone(program, &root.path().join("data"));
        command.env("OUTRIGGER_BIND", "::1").env("OUTRIGGER_READY_FILE", "");
        let config = format!("--config={}", file.display());
        command.env_remove("OUTRIGGER_PORT_BASE").args([&config, "--print-config"]);
        let text = ends_with(&mut command, 0, &[]);
        for (key, value, source) in [
            ("port_base", "25010", &*format!("file {:?}, line 1", file.display().to_string())),
            ("bind", "\"::1\"", "environment OUTRIGGER_BIND"),
            ("log", "\"info,tarpc=off\"", "environment RUST_LOG"),
            ("data_dir", "", "flag --data-dir"),
            ("log_format", "\"text\"", "default"),
        ] {
            let line = text.lines().find(|line| line.starts_with(&format!("{key} = ")));
            let line = line.unwrap_or_else(|| panic!("{program:?} {key}: {text}"));
            assert!(line.contains(value) && line.ends_with(&format!("# {source}")), "{line}");
        }
    }
    assert!(!root.path().join("data").exists());
}

#[tokio::test]
async fn sighup_reloads_log_filter_from_configuration() {
    for program in Program::ALL {
        let root = tempfile::tempdir().unwrap();
        let path = |name: &str| root.path().join(name);
        fs::write(path("toml"), "log = \"info\"\nlog_format = \"json\"\n").unwrap();
        let mut command = alone(program, &path("data"));
        command.env_remove("RUST_LOG").arg("--config").arg(path("toml"));
        command.arg("--ready-file").arg(path("ready"));
        let mut process = Process::spawn(&mut command, &path("log"));
        eventually("ready file", async || path("ready").exists().then_some(())).await;
        for (file, words) in [
            ("log = \"inof\"", &["log filter not changed", "is not a level", "line 1"][..]),
            ("log = \"info", &["log filter not changed", "TOML"]),
            ("log = \"info,tarpc=error\"", &["log filter set", "tarpc=error", "line 1"]),
            ("log = \"debug\"\ndata_dir = \"x\"", &["need a restart", "log_format"]),
        ] {
            fs::write(path("toml"), file).unwrap();
            let old_bytes = fs::read_to_string(path("log")).unwrap().len();
            process.signal(Signal::HUP);
            eventually(&format!("{program:?}: {words:?}"), async || {
                let output = fs::read_to_string(path("log")).unwrap();
                let news = &output[old_bytes..];
                words.iter().all(|word| news.contains(word)).then_some(())
            })
            .await;
        }
        assert!(process.runs());
        drop(process);
        for line in fs::read_to_string(path("log")).unwrap().lines() {
            let value: Value = serde_json::from_str(line).unwrap_or_else(|error| {
                panic!("{program:?} {error}: {line}");
            });
            assert!(value["level"].is_string(), "{line}");
        }
    }
}

#[tokio::test]
async fn client_shows_and_changes_log_filter() {
    let mut cluster = Cluster::form(1, QUICK).await;
    let through = cluster.endpoints();
    let now = || succeed(&through, &["log-filter"]);
    let first = now();
    assert_eq!(first, "node1 logs info,tarpc=off");
    let refused = ask(&through, &["--output=json", "log-filter", "inof"]);
    assert_eq!((refused.code, &refused.json()["error"]), (Some(1), &"refused".into()));
    assert!(refused.out.contains("is not a level"), "{}", refused.out);
    assert_eq!(now(), first);
    assert!(!cluster.node(1).log_text(Program::Raft).contains(" DEBUG "));
    let told = ask(&through, &["--output=json", "log-filter", "debug"]).json();
    assert_eq!(told, serde_json::json!({ "node": "node1", "filter": "debug" }));
    assert_eq!(now(), "node1 logs debug");
    assert!(cluster.node(1).log_text(Program::Raft).contains("log filter set by a client"));
    eventually("a line of the new level", async || {
        // The node notes a connection that ends before its hello.
        drop(through[0].connect(None, PATIENCE).await);
        cluster.node(1).log_text(Program::Raft).contains(" DEBUG ").then_some(())
    })
    .await;
    cluster.node(1).signal(Program::Raft, Signal::HUP);
    eventually("the filter of the settings", async || (now() == first).then_some(())).await;
}
