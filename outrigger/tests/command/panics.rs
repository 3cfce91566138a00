//! A state machine in Rust that panics. It runs in this process, in place of that of a node.

use std::io::Read;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use state_machine::daemon::run_machine;
use state_machine::machine::{
    Bytes, CommandResult, Entry, LogId, Machine, MachineError, RestoreFailure,
};
use state_machine::register::Register;
use state_machine::settings::ProcessConfig;
use state_machine::worker::SyncPolicy;

use crate::harness::{Cluster, run};
use crate::programs::wait_for_status;

#[derive(Default)]
struct Fragile(Register);

static DROP_SAW_PANIC: AtomicBool = AtomicBool::new(false);

impl Drop for Fragile {
    fn drop(&mut self) {
        DROP_SAW_PANIC.fetch_or(std::thread::panicking(), Ordering::SeqCst);
    }
}

impl Machine for Fragile {
    fn apply(&mut self, entries: &[Entry]) -> Result<Vec<CommandResult>, MachineError> {
        assert!(entries.iter().all(|entry| entry.command != "bad"), "no\nseat");
        self.0.apply(entries)
    }

    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn applied(&self) -> LogId {
        self.0.applied()
    }

    fn durable_index(&self) -> u64 {
        0
    }

    fn query(&self, query: &Bytes) -> Result<CommandResult, MachineError> {
        self.0.query(query)
    }

    fn sync(&mut self) -> Result<(), MachineError> {
        Ok(())
    }

    fn snapshot(&self) -> Result<Box<dyn Read + Send>, MachineError> {
        panic!("no paper")
    }

    fn begin_restore(&mut self) -> Result<(), RestoreFailure> {
        Ok(())
    }

    fn write_restore(&mut self, _: &[u8]) -> Result<(), RestoreFailure> {
        Ok(())
    }

    fn finish_restore(&mut self, _: LogId) -> Result<(), RestoreFailure> {
        Ok(())
    }

    fn abandon_restore(&mut self) {}
}

fn use_cluster(cluster: &Cluster) {
    let ask = |words: &[&str]| run(&[&["--data", &cluster.data()], words].concat()).1;
    cluster.client(&["submit", "good"]);
    ask(&["submit", "bad"]);
    let status = wait_for_status(cluster, "outrigger quarantine ");
    let entry = status.split_once("outrigger quarantine ").unwrap().1.split('`').next().unwrap();
    let reason = format!("the state machine panicked: no seat (at entry {entry})");
    assert!(status.contains(&reason), "{status}");
    assert!(DROP_SAW_PANIC.load(Ordering::SeqCst));
    let error = ask(&["submit", "next"]);
    assert!(error.contains(&reason), "{error}");
    ask(&["quarantine", entry]);
    wait_for_status(cluster, " attached");
    assert_eq!(cluster.client(&["submit", "last"]), "next\n");
    let error = ask(&["snapshot"]);
    assert!(error.contains("the state machine panicked: no paper"), "{error}");
}

#[tokio::test]
async fn panic_is_named_with_its_entry_which_can_be_skipped() {
    let cluster = Cluster::new();
    cluster.start(&["--nodes", "1", "--state-machine-flags=--machine=register"]);
    cluster.control(&["stop", "1", "state-machine"]);
    let config = ProcessConfig {
        data_dir: format!("{}/node1", cluster.data()).into(),
        listen: None,
        sync: SyncPolicy { interval: Duration::from_secs(1), entries: 1 },
        ready_file: None,
    };
    let supervise = async {
        loop {
            drop(
                run_machine(config.clone(), |_| Ok(Fragile::default()), std::future::pending())
                    .await,
            );
            tokio::task::yield_now().await;
        }
    };
    tokio::select! {
        () = supervise => {}
        used = tokio::task::spawn_blocking(move || use_cluster(&cluster)) => used.unwrap(),
    }
}
