//! Serves a state machine that has files of its own. The key-value store stands for yours.
//!
//! ```sh
//! cargo build --release -p state-machine --example own_files
//! outrigger dev --executable target/release/examples/own_files
//! ```

use std::path::Path;
use std::process::ExitCode;

use state_machine::kv::{DiskEngine, Kv};
use state_machine::machine::{Machine, MachineError};

fn open(directory: &Path) -> Result<impl Machine + use<>, MachineError> {
    Ok(Kv::new(DiskEngine::open(directory)?))
}

fn main() -> ExitCode {
    state_machine::open_and_serve(open)
}
