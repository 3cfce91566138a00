//! Libraries fit only the version of the interpreter that has installed them, and an upgrade of the host can replace that.

use std::collections::BTreeMap;
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::sync::{Mutex, PoisonError};
use std::time::SystemTime;

use super::{PATH, command};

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

/// Returns the text of [`COMPLETE`](super::libraries::COMPLETE): an interpreter, and the version of it that libraries depend on.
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

/// Takes the text of [`COMPLETE`](super::libraries::COMPLETE).
pub(super) fn fits(text: &str) -> bool {
    text.split_once(' ').is_some_and(|(interpreter, _)| made_with(interpreter) == text)
}
