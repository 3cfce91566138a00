//! Finds out whether the process of a busy state machine still answers.

use std::time::Duration;

use bytes::Bytes;
use protocol::machine::{AccessError, Query, QueryError, StateMachineServiceClient};
use tarpc::client::RpcError;

use crate::deadline;

const PING_INTERVAL: Duration = Duration::from_millis(250);
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// Pings the process after a pause. Returns whether its state machine runs.
///
/// The ping is a query with boot 0, which no raft process uses. So the process refuses it at once,
/// even if the state machine is busy.
pub(super) async fn next_ping(client: &StateMachineServiceClient) -> Result<bool, RpcError> {
    tokio::time::sleep(PING_INTERVAL).await;
    let query = Query { boot: 0, min_applied_index: 0, query: Bytes::new() };
    let answer = client.query(deadline(PING_TIMEOUT), query).await?;
    Ok(answer != Err(QueryError::Access(AccessError::Stopping)))
}

/// Waits for a call whose time depends on the size of the state, while the process answers pings.
pub(crate) async fn while_alive<T>(
    client: &StateMachineServiceClient,
    call: impl Future<Output = Result<T, RpcError>>,
) -> Result<T, RpcError> {
    let pings = async {
        loop {
            next_ping(client).await?;
        }
    };
    tokio::select! {
        biased;
        answer = call => answer,
        silent = pings => silent,
    }
}
