//! RPC server. It passes commands to the event loop.

use std::sync::Arc;
use std::time::{Duration, Instant};

use protocol::member::{self as contract, MemberService, Tags, TagsError, View, WATCH_HOLD_MS};
use protocol::wire::Listener;
use tarpc::context::Context;
use tokio::sync::{Semaphore, mpsc, oneshot, watch};
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::{debug, warn};

/// Maximum number of commands in the queue of the event loop. Further callers wait.
pub(crate) const MAX_COMMANDS: usize = 64;
/// Maximum number of open connections. Further connections are closed at once. TCP and the Unix
/// socket have separate limits, so that clients on the network cannot block `raft` on this node.
pub(crate) const MAX_CONNECTIONS: usize = 64;
/// A waiting `watch` is answered this long before the caller's deadline, so that the answer arrives
/// in time.
const ANSWER_AHEAD: Duration = Duration::from_millis(100);

/// A command for the event loop, with a channel for the answer.
#[derive(Debug)]
pub(crate) enum Command {
    /// Cancel a leave, and contact the seeds.
    Join(oneshot::Sender<()>),
    Leave(oneshot::Sender<()>),
    /// Replace the tags. They are already checked.
    SetTags(Tags, oneshot::Sender<()>),
}

#[derive(Clone, Debug)]
pub(crate) struct MemberServer {
    commands: mpsc::Sender<Command>,
    /// The event loop publishes the view after every change.
    view: watch::Receiver<Arc<View>>,
}

impl MemberServer {
    pub(crate) fn new(commands: mpsc::Sender<Command>, view: watch::Receiver<Arc<View>>) -> Self {
        Self { commands, view }
    }

    /// Waits until the event loop has executed the command.
    async fn execute(&self, command: impl FnOnce(oneshot::Sender<()>) -> Command) {
        let (reply, done) = oneshot::channel();
        if self.commands.send(command(reply)).await.is_err() || done.await.is_err() {
            // The event loop has stopped. The connection closes soon, which tells the caller.
            std::future::pending::<()>().await;
        }
    }
}

impl MemberService for MemberServer {
    async fn watch(mut self, context: Context, since: u64) -> View {
        let left = context.deadline.saturating_duration_since(Instant::now());
        let hold = Duration::from_millis(WATCH_HOLD_MS).min(left.saturating_sub(ANSWER_AHEAD));
        let changed = self.view.wait_for(|view| view.version != since);
        // On a timeout or a stopped event loop, return the last view.
        let _outcome = timeout(hold, changed).await.map(|found| found.is_ok());
        let view = Arc::clone(&self.view.borrow());
        Arc::unwrap_or_clone(view)
    }

    async fn join(self, _: Context) {
        self.execute(Command::Join).await;
    }

    async fn leave(self, _: Context) {
        self.execute(Command::Leave).await;
    }

    async fn set_tags(self, _: Context, tags: Tags) -> Result<(), TagsError> {
        tags.check()?;
        self.execute(|reply| Command::SetTags(tags, reply)).await;
        Ok(())
    }
}

/// Accepts connections on each listener until the returned set is dropped.
pub(crate) fn serve(listeners: [Option<Listener>; 2], server: &MemberServer) -> JoinSet<()> {
    let mut services = JoinSet::new();
    for listener in listeners.into_iter().flatten() {
        services.spawn(accept(listener, server.clone()));
    }
    services
}

async fn accept(listener: Listener, server: MemberServer) {
    let free = Arc::new(Semaphore::new(MAX_CONNECTIONS));
    let mut connections = JoinSet::new();
    loop {
        let io = listener.next_connection().await;
        while connections.try_join_next().is_some() {}
        let Ok(place) = Arc::clone(&free).try_acquire_owned() else {
            warn!(MAX_CONNECTIONS, "connection closed: too many connections");
            continue;
        };
        let server = server.clone();
        connections.spawn(async move {
            if let Err(error) = contract::serve(io, server).await {
                debug!(%error, "connection ended");
            }
            drop(place);
        });
    }
}
