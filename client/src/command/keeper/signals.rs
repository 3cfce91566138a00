//! The signals that would end this process. The command gets them, and the lock is held until it ends.

use std::future::poll_fn;
use std::io;
use std::task::Poll;

use rustix::process::Signal;
use tokio::signal::unix::{self, SignalKind};

use super::system;

const PASSED_ON: [Signal; 6] =
    [Signal::INT, Signal::TERM, Signal::HUP, Signal::QUIT, Signal::USR1, Signal::USR2];

pub(crate) struct Signals(Vec<(Signal, unix::Signal)>);

impl Signals {
    /// An ignored signal stays so, because only then the command inherits that.
    pub(crate) fn listen() -> io::Result<Self> {
        let heard = PASSED_ON.into_iter().filter(|signal| !system::is_ignored(*signal));
        let listen = |it: Signal| Ok((it, unix::signal(SignalKind::from_raw(it.as_raw()))?));
        heard.map(listen).collect::<io::Result<_>>().map(Self)
    }

    pub(crate) async fn next(&mut self) -> Signal {
        poll_fn(|context| {
            let mut all = self.0.iter_mut();
            let came = all.find_map(|(it, from)| from.poll_recv(context).is_ready().then_some(*it));
            came.map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }
}

/// Returns the exit code that a shell gives for a signal.
pub(crate) fn exit_code_of(signal: i32) -> u8 {
    (128 + signal).try_into().unwrap_or(1)
}
