//! Tests of `state-machine exec`, which uses another program as the state machine. Here it is a
//! shell script or `examples/counter.rs`.

use std::os::unix::net::UnixStream;
use std::thread;

use protocol::machine::{AccessError, ApplyError, AttachError, CommandResult};
use tarpc::context;
use tempfile::TempDir;

use crate::support::{Daemon, PATIENCE, Raft, attach_request, blob, done};

#[path = "../../examples/counter.rs"]
#[allow(dead_code, unreachable_pub, reason = "it is a program of its own")]
mod counter;

/// Answers each `apply` with one result. But the first `apply` creates the file `$0` and ends the
/// program with an error.
const FAILS_ONCE: &str = r#"
while read -r line; do
  id=${line#*:}; id=${id%%,*}
  case $line in
    *'"op":"apply"'*)
      [ -e "$0" ] || { : >"$0"; echo 'ValueError: first' >&2; exit 3; }
      echo "{\"id\":$id,\"results\":[\"ok\"]}" ;;
    *) echo "{\"id\":$id}" ;;
  esac
done"#;

/// Attaches as soon as the program runs. Returns the errors until then.
async fn attach(daemon: &Daemon, boot: u64) -> (Raft, Vec<AttachError>) {
    let raft = Raft::connect(&daemon.unix(), boot).await;
    let mut errors = Vec::new();
    let attaching = async {
        while let Err(error) =
            raft.client.attach(context::current(), attach_request(boot)).await.unwrap()
        {
            errors.push(error);
        }
    };
    tokio::time::timeout(PATIENCE, attaching).await.unwrap();
    (raft, errors)
}

#[tokio::test]
async fn program_that_ends_is_started_again_and_gets_the_command_again() {
    let data_dir = TempDir::new().unwrap();
    let marker = data_dir.path().join("marker");
    let program = ["exec", "--", "sh", "-c", FAILS_ONCE, marker.to_str().unwrap()];
    let daemon = Daemon::start(&data_dir, &program).await;
    let (raft, errors) = attach(&daemon, 1).await;
    assert_eq!(errors, []);
    let lost = raft.try_apply(1, blob(&["a"])).await.unwrap();
    assert_eq!(lost, Err(ApplyError::Access(AccessError::Stopping)));

    assert!(!raft.client.ping(context::current()).await.unwrap());

    let (raft, errors) = attach(&daemon, 1).await;
    let reason = errors.first().unwrap().to_string();
    assert!(
        reason.starts_with("the program ended (exit status: 3): ValueError: first"),
        "{reason}"
    );
    assert_eq!(raft.apply(1, &["a"]).await.results, [done("ok")]);
    assert_eq!(raft.apply(2, &["b"]).await.results, [CommandResult::Done("ok".into())]);
    assert!(daemon.terminate().await.success());
}

#[tokio::test]
async fn program_that_cannot_start_does_not_end_the_process() {
    let data_dir = TempDir::new().unwrap();
    let daemon = Daemon::start(&data_dir, &["exec", "--", "/no/such/program"]).await;
    let raft = Raft::connect(&daemon.unix(), 1).await;
    for _ in 0..2 {
        let refused = raft.client.attach(context::current(), attach_request(1)).await.unwrap();
        let reason = refused.unwrap_err().to_string();
        assert!(reason.starts_with("cannot start \"/no/such/program\""), "{reason}");
    }
    assert!(daemon.terminate().await.success());
}

#[tokio::test]
async fn program_with_its_own_supervisor_connects_to_the_socket() {
    let data_dir = TempDir::new().unwrap();
    let daemon = Daemon::start(&data_dir, &["exec", "--frames"]).await;
    let socket = UnixStream::connect(data_dir.path().join("machine/program.sock")).unwrap();
    let program = thread::spawn(|| counter::run(socket));
    let (raft, errors) = attach(&daemon, 1).await;
    assert_eq!(errors, []);
    assert_eq!(raft.apply(1, &["2", "3"]).await.results, [done("2"), done("5")]);
    assert!(daemon.terminate().await.success());
    program.join().unwrap().unwrap();
}
