//! Exchanges greetings with a peer: before a connection is used, and then regularly.

use std::time::Duration;

use protocol::backoff::Backoff;
use tokio::sync::mpsc;
use tokio::time::sleep;
use tokio_util::sync::CancellationToken;

use super::peer_contract::{Greeting, PeerServiceClient};
use crate::chores::next_round;
use crate::consensus::NodeId;
use crate::deadline;
use crate::pipeline::ask;
use crate::pipeline::digest_entries::{EntriesEvent, Greeted, Heard, Turn};

/// Time between two greetings.
const INTERVAL: Duration = Duration::from_millis(250);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(10);

/// The greetings of one connection. Its methods return `None` if the connection cannot be used.
#[derive(Clone, Debug)]
pub(crate) struct Greeter {
    inbox: mpsc::Sender<EntriesEvent>,
    peer: NodeId,
    /// Cancel it when the connection ends, and end the connection when it is cancelled.
    pub(crate) connection: CancellationToken,
}

impl Greeter {
    pub(crate) fn new(inbox: mpsc::Sender<EntriesEvent>, peer: NodeId) -> Self {
        Self { inbox, peer, connection: CancellationToken::new() }
    }

    /// Greets until both nodes accept each other.
    pub(crate) async fn until_trusted(&self, client: &PeerServiceClient) -> Option<()> {
        // The first greeting only tells both nodes what the other knows about them.
        self.exchange(client).await?;
        let mut backoff = Backoff::new(Duration::from_millis(10), INTERVAL);
        while !self.exchange(client).await? {
            sleep(backoff.next()).await;
        }
        Some(())
    }

    /// Greets once more, after a pause.
    pub(crate) async fn again(&self, client: &PeerServiceClient) -> Option<()> {
        next_round(INTERVAL).await;
        self.exchange(client).await?.then_some(())
    }

    /// Returns whether both nodes accept each other.
    async fn exchange(&self, client: &PeerServiceClient) -> Option<bool> {
        let ours = self.ask_stage(None).await?;
        let theirs = client.greet(deadline(ANSWER_TIMEOUT), ours.greeting).await.ok()?;
        Some(self.hear(theirs, Turn::Answer(ours.steady_ms)).await?.is_trusted)
    }

    /// Passes a greeting to the first stage.
    pub(crate) async fn hear(&self, greeting: Greeting, turn: Turn) -> Option<Greeted> {
        let connection = self.connection.clone();
        self.ask_stage(Some(Box::new(Heard { greeting, turn, connection }))).await
    }

    async fn ask_stage(&self, heard: Option<Box<Heard>>) -> Option<Greeted> {
        ask(&self.inbox, |reply| EntriesEvent::Greet { peer: self.peer, heard, reply }).await
    }
}
