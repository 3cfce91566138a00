//! Gives a file to a command that may hang.

use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::time::Duration;

use rustix::io::ioctl_fionread;
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe::Sender;
use tokio::process::Command;
use tokio::time::{Instant, timeout};

use super::child::Child;
use super::{End, KILL_TIMEOUT, Purpose};

/// Time between SIGTERM and SIGKILL, in which a command can take back a part of an upload.
const GRACE: Duration = Duration::from_secs(5);
/// The size of a pipe.
const PIECE_BYTES: usize = 64 << 10;

/// Runs a command with the file as its standard input, and leaves none of its descendants behind.
///
/// # Errors
/// The command fails, or leaves a part unread. [`io::ErrorKind::TimedOut`]: it has neither read nor
/// ended for the time of `patience`.
pub async fn upload(
    mut file: File,
    words: &[OsString],
    set_up: impl FnOnce(&mut Command),
    patience: Duration,
) -> io::Result<()> {
    // This process keeps a reading end, by which it sees what is left in the pipe.
    let (unread, input) = io::pipe()?;
    let theirs = unread.try_clone()?;
    let mut input = Sender::from_owned_fd(input.into())?;
    let mut child = Child::prepare(words, |command| set_up(command.stdin(theirs))).await?;
    child.start(Purpose::Upload, Instant::now() + patience, GRACE).await;
    // The keeper may be paused, too.
    let (mut piece, limit) = (vec![0; PIECE_BYTES], patience + 2 * GRACE);
    let (end, is_sent) = loop {
        let sent = match file.read(&mut piece) {
            Ok(0) => {
                drop(input);
                break (timeout(limit, child.finish(Instant::now() + patience)).await, true);
            }
            Ok(length) => tokio::select! {
                end = timeout(limit, child.wait()) => break (end, false),
                sent = input.write_all(&piece[..length]) => sent,
            },
            Err(error) => Err(error),
        };
        if let Err(error) = sent {
            drop(timeout(KILL_TIMEOUT, child.kill()).await);
            return Err(error);
        }
        child.allow(Instant::now() + patience);
    };
    match end {
        Ok(Some(_)) => drop(timeout(KILL_TIMEOUT, child.close()).await),
        _ => drop(timeout(KILL_TIMEOUT, child.kill()).await),
    }
    match end.unwrap_or(Some(End::Late)) {
        Some(End::Exited(0)) if is_sent && ioctl_fionread(&unread)? == 0 => Ok(()),
        Some(End::Exited(0)) => Err(io::Error::other("it has not read the whole backup")),
        Some(End::Exited(code)) => {
            Err(io::Error::other(format!("it ended with exit status: {code}")))
        }
        Some(End::Late) => Err(io::ErrorKind::TimedOut.into()),
        Some(End::NotStarted(reason)) => Err(io::Error::other(reason)),
        None => Err(io::Error::other("the process that guards it was killed")),
    }
}
