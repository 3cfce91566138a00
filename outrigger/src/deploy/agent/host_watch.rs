//! What a node warns of on its host: a web server that does not work, and a replaced [interpreter](super::interpreter).
//! The running program does not notice that, so otherwise only a restart would find out.

use std::path::Path;
use std::time::Duration;
use std::{fs, io};

use protocol::client::operator::Request;

use super::interpreter::fits;
use super::libraries::COMPLETE;
use super::{node, trees, web};
use crate::deploy::setup::{LIBRARIES, STAMP_VARIABLE};
use crate::os::waiting::pause;

const INTERVAL: Duration = Duration::from_secs(2);

fn of_interpreter() -> Option<String> {
    let (_, libraries) = trees::current()?;
    let text = fs::read_to_string(Path::new(LIBRARIES).join(libraries).join(COMPLETE)).ok()?;
    let (interpreter, _) = text.split_once(' ').filter(|_| !fits(&text))?;
    Some(format!(
        "this host has got another {interpreter} since the libraries were installed, so the program may not start again. \
         Run `outrigger deploy`, which installs them anew"
    ))
}

/// Begins the check, if this process is a node that `deploy` has set up.
pub(crate) fn watch_host() -> io::Result<()> {
    if std::env::var_os(STAMP_VARIABLE).is_none() {
        return Ok(());
    }
    let watch = || {
        let mut has_warned = false;
        loop {
            pause(INTERVAL);
            // A warning is repeated, because `raft` forgets it when it restarts.
            let warnings = [of_interpreter(), web::warning()].into_iter().flatten();
            let warning = warnings.reduce(|first, second| format!("{first}. Also, {second}"));
            if warning.is_some() || has_warned {
                let is_warning = warning.is_some();
                has_warned =
                    node::call::<()>(&Request::NoteHost { warning }).is_err() || is_warning;
            }
        }
    };
    std::thread::Builder::new().name("host".to_owned()).spawn(watch).map(drop)
}
