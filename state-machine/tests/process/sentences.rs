//! The process says the texts in `proof/tests/messages/sentences.txt`.

use std::fs;
use std::os::unix::process::CommandExt;
use std::process::Command;
use std::time::Duration;

use protocol::machine::AttachError;
use protocol::machine::versions::{self, Report, Version};
use tarpc::context;
use tempfile::TempDir;

use crate::recorded::sentence;
use crate::support::{Daemon, PATIENCE, Raft, attach_request, blob, command, refusal};

/// Has timers, and ends at each command.
const ENDS: &str = r#"
while read -r line; do
  id=${line#*:}; id=${id%%,*}
  case $line in
    *'"op":"apply"'*) echo ValueError >&2; exit 3 ;;
    *) echo "{\"id\":$id,\"can\":[\"events\"]}" ;;
  esac
done"#;

/// Repeats a step until it has a result.
async fn eventually<T>(step: impl AsyncFn() -> Option<T>) -> T {
    let mut looks = tokio::time::interval(Duration::from_millis(5));
    let began = looks.tick().await;
    loop {
        if let Some(result) = step().await {
            return result;
        }
        assert!(looks.tick().await < began + PATIENCE, "not in time");
    }
}

#[tokio::test]
async fn store_introduces_itself_as_recorded() {
    let data_dir = TempDir::new().unwrap();
    let (_daemon, _, info) = Daemon::attached(&data_dir, &[]).await;
    assert_eq!(info.name, sentence("type/store"));
}

#[test]
fn start_in_place_of_a_program_is_refused_as_recorded() {
    let data_dir = TempDir::new().unwrap();
    let mut program = command(data_dir.path(), &[]);
    program.arg0("bank").env("STARTED_AS_OUTRIGGER_PROGRAM", "1");
    assert_eq!(refusal(program).1.trim_end(), sentence("failure/not-a-program"));
}

#[tokio::test]
async fn failures_of_a_program_are_logged_as_recorded() {
    let data_dir = TempDir::new().unwrap();
    let log = data_dir.path().join("log");
    let plain = command(data_dir.path(), &["exec", "--", "sh", "-c", ENDS]);
    let mut logged = Command::new("sh");
    logged.args(["-c", r#"exec "$@" 2>"$0""#]).arg(&log);
    logged.arg(plain.get_program()).args(plain.get_args());
    let daemon = Daemon::start_command(logged, &data_dir).await;
    let raft = Raft::connect(&daemon.unix(), 1).await;
    let reason = eventually(async || {
        match raft.client.attach(context::current(), attach_request(1)).await.unwrap() {
            Ok(_) => drop(raft.try_apply(1, blob(&["a"])).await),
            Err(AttachError::NotRunning(failure)) => {
                return failure.poison.map(|_| failure.to_string());
            }
            Err(other) => panic!("{other}"),
        }
        None
    });
    assert_eq!(reason.await, sentence("failure/ended-at-entry"));
    assert!(daemon.terminate().await.success());

    let log = fs::read_to_string(log).unwrap();
    let lines = log.lines().filter_map(|line| line.split_once(' '));
    let lines: Vec<_> = lines.filter_map(|it| it.1.trim_start().split_once(' ')).collect();
    for name in ["log/output", "log/failed", "log/breaks"] {
        assert!(lines.iter().any(|(_level, line)| *line == sentence(name)), "{name}:\n{log}");
    }
}

/// Names the needed version, and waits until the files of the program are read.
async fn follow(daemon: &Daemon, needed: Option<Version>) -> Report {
    let socket = versions::socket_beside(&daemon.ready.unix);
    eventually(async || {
        // This socket opens after the ready file is written.
        let service = versions::connect(&socket, PATIENCE).await.ok()?;
        let report = service.client.follow(context::current(), needed).await.unwrap();
        (report.offer.is_some() || report.problem.is_some()).then_some(report)
    })
    .await
}

#[tokio::test]
async fn program_with_versions_introduces_itself_and_refuses_another_one_as_recorded() {
    let (data_dir, files) = (TempDir::new().unwrap(), TempDir::new().unwrap());
    let start = async |name| {
        let file = files.path().join(name);
        fs::write(&file, format!("# {name}{ENDS}")).unwrap();
        Daemon::start(&data_dir, &["exec", "--", "sh", file.to_str().unwrap()]).await
    };
    let old = start("old.sh").await;
    let (_, info) = Raft::attach(&old.unix(), 1).await;
    assert_eq!(info.name, sentence("type/program"));
    assert!(info.can.has_agenda && info.can.program.is_some(), "{info:?}");
    follow(&old, info.can.program).await;
    assert!(old.terminate().await.success());

    let problem = follow(&start("new.sh").await, None).await.problem;
    assert_eq!(problem.as_deref(), Some(sentence("offer/other-program")));
}
