//! Signals that stop everything: from a service manager, Ctrl-C, or a terminal that was closed.

use std::fs;
use std::future::poll_fn;
use std::io;
use std::task::Poll;

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Number of SIGHUP.
const HANGUP: u32 = 1;

/// Receives the stop signals. After [`StopSignals::listen`], they no longer end the process.
#[derive(Debug)]
pub(crate) struct StopSignals(Vec<Signal>);

impl StopSignals {
    /// Starts to listen. Needs a runtime. Under `nohup`, SIGHUP stays ignored.
    pub(crate) fn listen() -> io::Result<Self> {
        let hangup = (!is_ignored(HANGUP)).then(SignalKind::hangup);
        let kinds = hangup.into_iter().chain([SignalKind::terminate(), SignalKind::interrupt()]);
        kinds.map(signal).collect::<io::Result<_>>().map(Self)
    }

    pub(crate) async fn recv(&mut self) {
        poll_fn(|context| {
            let has_come = self.0.iter_mut().any(|signal| signal.poll_recv(context).is_ready());
            if has_come { Poll::Ready(()) } else { Poll::Pending }
        })
        .await;
    }
}

/// Whether this process was started with a signal ignored.
fn is_ignored(number: u32) -> bool {
    let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    let ignored = ignored.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    ignored.is_some_and(|mask| mask >> (number - 1) & 1 == 1)
}
