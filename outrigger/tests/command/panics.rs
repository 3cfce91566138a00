//! A state machine in Rust that panics. It runs in this process, in place of that of a node.

use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use state_machine::daemon::run_machine;
use state_machine::daemon::settings::ProcessConfig;
use state_machine::server::worker::SyncPolicy;
use state_machine::state::{Context, InMemory, Outcome, State};

use crate::harness::cluster::Cluster;

#[derive(PartialEq, serde::Serialize, serde::Deserialize)]
struct Fragile(Vec<u8>);

static DROP_SAW_PANIC: AtomicBool = AtomicBool::new(false);

impl Drop for Fragile {
    fn drop(&mut self) {
        DROP_SAW_PANIC.fetch_or(std::thread::panicking(), Ordering::SeqCst);
    }
}

impl State for Fragile {
    const NAME: &str = "register";

    fn apply(&mut self, command: &[u8], _: &mut Context) -> Outcome {
        assert!(command != b"bad", "no\nseat");
        Ok(std::mem::replace(&mut self.0, command.to_vec()).into())
    }

    fn query(&self, _: &[u8]) -> Outcome {
        Ok(self.0.clone().into())
    }

    fn save(&self) -> Outcome {
        panic!("no paper")
    }
}

fn use_cluster(cluster: &Cluster) {
    let ask = |words: &[&str]| cluster.run(words).1;
    cluster.client(&["submit", "good"]);
    ask(&["submit", "bad"]);
    let status = cluster.until_told(&["status"], "was skipped on all nodes");
    assert!(
        status.contains("the state machine panicked at a command: no seat (at entry"),
        "{status}"
    );
    assert!(DROP_SAW_PANIC.load(Ordering::SeqCst));
    assert_eq!(cluster.client(&["submit", "last"]), "good\n");
    let error = ask(&["snapshot"]);
    assert!(error.contains("the state machine panicked: no paper"), "{error}");
}

#[tokio::test]
async fn panic_is_named_with_its_entry_which_is_skipped() {
    let cluster = Cluster::started(&["--nodes", "1", "--state-machine-flags=--machine=register"]);
    cluster.control(&["stop", "1", "state-machine"]);
    let config = ProcessConfig {
        data_dir: format!("{}/node1", cluster.data()).into(),
        listen: None,
        sync: SyncPolicy { interval: Duration::from_secs(1), entries: 1 },
        ready_file: None,
    };
    let supervise = async {
        loop {
            let open = |_: &std::path::Path| Ok(InMemory::new(Fragile(Vec::new())));
            drop(run_machine(config.clone(), open, std::future::pending()).await);
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        () = supervise => {}
        used = tokio::task::spawn_blocking(move || use_cluster(&cluster)) => used.unwrap(),
    }
}
