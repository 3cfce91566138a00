//! Sends an [order](protocol::internal::orders) to the tables, and fetches its answer. Each can be longer than a frame.

use std::time::Duration;

use bytes::Bytes;
use prost::Message as _;
use protocol::compat::{Capabilities, MachineRequest};
use protocol::internal::orders::{Answer, Order, Piece};
use protocol::machine::calls::Call;
use protocol::machine::{AccessError, CommandResult, QueryError, StateMachineServiceClient};
use protocol::wire::MAX_DEADLINE;
use tokio::sync::{mpsc, watch};

use super::ping::while_alive;
use super::{CallResult, Down, KnownMachine};
use crate::consensus::Index;
use crate::deadline;
use crate::pipeline::digest_commits::{LinkEvent, MachineEvent};

/// Pause after a failed wait for an attempt. Meanwhile, the reviews at the ticks find its end.
const AWAIT_PAUSE: Duration = Duration::from_millis(100);

/// Reports when attempts at the effects of tables end. The other calls notice a broken connection.
pub(super) async fn report_attempts(
    client: StateMachineServiceClient,
    can: Capabilities,
    events: mpsc::Sender<LinkEvent>,
) -> Result<!, Down> {
    if !can.has_tables {
        return std::future::pending().await;
    }
    let mut count = 0;
    loop {
        let request = MachineRequest::Call(Call::AwaitAttempt(count)).into_query();
        match client.query(deadline(MAX_DEADLINE), request).await {
            Ok(Ok(CommandResult::Done(new))) if let Ok(new) = new[..].try_into() => {
                count = u64::from_be_bytes(new);
                events.send(LinkEvent::AttemptEnded).await.map_err(|_closed| Down::Closed)?;
            }
            Ok(_) | Err(_) => tokio::time::sleep(AWAIT_PAUSE).await,
        }
    }
}

/// Sends all pieces but the last one, so that no later call passes the order. Returns the call that sends the last one.
pub(super) async fn begin(
    client: StateMachineServiceClient,
    boot: u64,
    order: Order,
    known: watch::Sender<KnownMachine>,
) -> Result<impl Future<Output = CallResult>, Down> {
    let last = if let Order::Repeat(it) = &order { Index(it.last_index) } else { Index(0) };
    let whole = order.into_bytes();
    let mut piece = Piece::of(&whole, 0, boot);
    while piece.has_more {
        let next = Piece::of(&whole, piece.end(), boot);
        exchange(&client, std::mem::replace(&mut piece, next)).await?;
    }
    Ok(async move {
        let answer = fetch(&client, piece).await?;
        if let Some(Answer::Repeated(repeated)) = &answer {
            known.send_if_modified(|known| {
                known.wants_snapshot = repeated.wants_snapshot;
                known.agenda = repeated.differs_at.is_none().then(|| (last, repeated.agenda()));
                // Its readers look by themselves, as after a batch.
                false
            });
        }
        Ok(answer.map_or_else(|| MachineEvent::Alive.into(), LinkEvent::Answer))
    })
}

/// Lets the next `attach` succeed without the program.
pub(super) async fn keep_tables(client: &StateMachineServiceClient, boot: u64) -> Result<(), Down> {
    let sent = exchange(client, Piece::of(&Order::KeepTables(true).into_bytes(), 0, boot));
    let answer = while_alive(client, async { Ok(sent.await) }).await;
    answer.map_err(|error| Down::Broken(format!("cannot attach: {error}")))?.map(drop)
}

/// Sends the last piece of an order, and returns its whole answer.
async fn fetch(client: &StateMachineServiceClient, last: Piece) -> Result<Option<Answer>, Down> {
    let boot = last.boot;
    let mut piece = exchange(client, last).await?;
    let mut whole = piece.bytes.clone();
    if piece.has_more {
        let mut joined = whole.to_vec();
        while piece.has_more {
            piece =
                exchange(client, Piece { boot, offset: piece.end(), ..Piece::default() }).await?;
            joined.extend_from_slice(&piece.bytes);
        }
        whole = Bytes::from(joined);
    }
    (!whole.is_empty()).then(|| Answer::from_bytes(whole).ok_or_else(invalid)).transpose()
}

/// The tables know whether a program hangs, and the pings whether their process does.
async fn exchange(client: &StateMachineServiceClient, piece: Piece) -> Result<Piece, Down> {
    let request = MachineRequest::Call(Call::Order(piece)).into_query();
    let why = match client.query(deadline(MAX_DEADLINE), request).await {
        Ok(Ok(CommandResult::Done(piece))) => {
            return Piece::decode(piece).map_err(|_malformed| invalid());
        }
        Ok(Ok(CommandResult::Skipped)) => return Err(invalid()),
        Ok(Ok(CommandResult::Refused(why))) => String::from_utf8_lossy(&why).into_owned(),
        Ok(Err(QueryError::Access(AccessError::Stopping))) => return Err(Down::Ended),
        Ok(Err(error)) => error.to_string(),
        Err(error) => error.to_string(),
    };
    Err(Down::Broken(format!("did not carry out an order for its tables: {why}")))
}

fn invalid() -> Down {
    Down::Broken("gave an invalid answer to an order for its tables".to_owned())
}
