//! Gives a file to a command that may hang.

use std::cell::Cell;
use std::ffi::OsString;
use std::fs::File;
use std::io::{self, Read};
use std::pin::pin;
use std::time::Duration;

use rustix::io::ioctl_fionread;
use tokio::io::AsyncWriteExt;
use tokio::net::unix::pipe::Sender;
use tokio::process::Command;
use tokio::time::{Instant, interval, timeout};

use super::child::Child;
use super::{End, KILL_TIMEOUT, Purpose};

/// Time between SIGTERM and SIGKILL, in which a command can take back a part of an upload.
const GRACE: Duration = Duration::from_secs(5);
/// Time between two looks at how much the command has read.
const LOOK_INTERVAL: Duration = Duration::from_millis(200);
/// The size of a pipe.
const PIECE_BYTES: usize = 64 << 10;

/// Runs a command with the file as its standard input, and leaves none of its descendants behind.
///
/// # Errors
/// The command fails, or leaves a part unread. [`io::ErrorKind::TimedOut`]: it has neither read nor
/// ended for the time of `patience`.
pub async fn upload(
    file: File,
    words: &[OsString],
    set_up: impl FnOnce(&mut Command),
    patience: Duration,
) -> io::Result<()> {
    // This process keeps a reading end, by which it sees what is left in the pipe.
    let (unread, input) = io::pipe()?;
    let theirs = unread.try_clone()?;
    let input = Sender::from_owned_fd(input.into())?;
    let mut child = Child::prepare(words, |command| set_up(command.stdin(theirs))).await?;
    child.start(Purpose::Upload, Instant::now() + patience, GRACE).await;
    let written = Cell::new(0);
    let mut feed = pin!(feed(file, input, &written));
    let (mut is_sent, mut progress, mut looks) =
        (false, (0, Instant::now()), interval(LOOK_INTERVAL));
    let end = loop {
        tokio::select! {
            end = child.wait() => break Ok(end),
            sent = &mut feed, if !is_sent => match sent {
                Ok(()) => {
                    is_sent = true;
                    drop(timeout(GRACE, child.end_input()).await);
                }
                Err(error) => break Err(error),
            },
            _ = looks.tick() => {
                let read = written.get() - ioctl_fionread(&unread)?;
                if read > progress.0 {
                    progress = (read, Instant::now());
                    child.allow(progress.1 + patience);
                } else if progress.1.elapsed() > patience + 2 * GRACE {
                    // The keeper is paused.
                    break Err(io::ErrorKind::TimedOut.into());
                }
            }
        }
    };
    match end {
        Ok(Some(_)) => drop(timeout(KILL_TIMEOUT, child.close()).await),
        _ => drop(timeout(KILL_TIMEOUT, child.kill()).await),
    }
    match end? {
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

async fn feed(mut file: File, mut input: Sender, written: &Cell<u64>) -> io::Result<()> {
    let mut piece = vec![0; PIECE_BYTES];
    while let length @ 1.. = file.read(&mut piece)? {
        let mut rest = &piece[..length];
        while !rest.is_empty() {
            let taken = input.write(rest).await?;
            written.set(written.get() + taken as u64);
            rest = &rest[taken..];
        }
    }
    Ok(())
}
