//! Libraries fit only the version of the interpreter that has installed them, and an upgrade of the host can replace that.
//!
//! The running program does not notice. So the node warns, before a restart finds out.

use std::collections::BTreeMap;
use std::fs;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, SystemTime};

use protocol::client::operator::Request;

use super::libraries::COMPLETE;
use super::{PATH, command, node, trees};
use crate::base::waiting::pause;
use crate::deploy::setup::{LIBRARIES, STAMP_VARIABLE};

const INTERVAL: Duration = Duration::from_secs(10);

/// The file behind the name of an interpreter, and when that was written.
type Installed = Option<(PathBuf, SystemTime)>;

fn find(interpreter: &str) -> Installed {
    let file = PATH
        .split(':')
        .find_map(|folder| Path::new(folder).join(interpreter).canonicalize().ok())?;
    let written = file.metadata().ok()?.modified().ok()?;
    Some((file, written))
}

fn version_of(interpreter: &str) -> io::Result<String> {
    let ask = if interpreter == "node" {
        ["-p", "process.versions.modules"]
    } else {
        ["-Sc", "import sys; print(sys.version_info[:2])"]
    };
    // A node has the variables of the program, such as `NODE_OPTIONS`, which need not work here.
    let mut asking = command(interpreter, &ask);
    asking.env_clear().env("PATH", PATH).stdout(Stdio::piped()).stderr(Stdio::null());
    let mut child = asking.spawn()?;
    let mut version = String::new();
    child.stdout.take().map(|mut output| output.read_to_string(&mut version)).transpose()?;
    // In a node, the supervisor may have reaped it.
    drop(child.wait());
    Ok(version.trim().to_owned())
}

/// Returns the text of [`COMPLETE`]: an interpreter, and the version of it that libraries depend on.
pub(super) fn made_with(interpreter: &str) -> String {
    static KNOWN: Mutex<BTreeMap<Installed, String>> = Mutex::new(BTreeMap::new());
    let mut known = KNOWN.lock().unwrap_or_else(PoisonError::into_inner);

    let installed = find(interpreter);
    let version =
        known.remove(&installed).unwrap_or_else(|| version_of(interpreter).unwrap_or_default());
    let text = format!("{interpreter} {version}");
    known.extend((!version.is_empty()).then_some((installed, version)));
    text
}

/// Takes the text of [`COMPLETE`].
pub(super) fn fits(text: &str) -> bool {
    text.split_once(' ').is_some_and(|(interpreter, _)| made_with(interpreter) == text)
}

fn warning() -> Option<String> {
    let (_, libraries) = trees::current()?;
    let text = fs::read_to_string(Path::new(LIBRARIES).join(libraries).join(COMPLETE)).ok()?;
    let (interpreter, _) = text.split_once(' ').filter(|_| !fits(&text))?;
    Some(format!(
        "this host has got another {interpreter} since the libraries were installed, so the program may not start again. \
         Run `outrigger deploy`, which installs them anew"
    ))
}

/// Begins the check, if this process is a node that `deploy` has set up.
pub(crate) fn watch_interpreter() -> io::Result<()> {
    if std::env::var_os(STAMP_VARIABLE).is_none() {
        return Ok(());
    }
    let watch = || {
        let mut has_warned = false;
        loop {
            pause(INTERVAL);
            // A warning is repeated, because `raft` forgets it when it restarts.
            let warning = warning();
            if warning.is_some() || has_warned {
                let is_warning = warning.is_some();
                has_warned =
                    node::call::<()>(&Request::NoteHost { warning }).is_err() || is_warning;
            }
        }
    };
    std::thread::Builder::new().name("interpreter".to_owned()).spawn(watch).map(drop)
}
