//! Finds out whether the process of a busy state machine still answers.

use std::time::Duration;

use protocol::machine::StateMachineServiceClient;
use tarpc::client::RpcError;

use crate::chores::next_round;
use crate::deadline;

const PING_INTERVAL: Duration = Duration::from_millis(250);
const PING_TIMEOUT: Duration = Duration::from_secs(10);

/// Pings the process after a pause. Returns whether its state machine runs.
pub(super) async fn next_ping(client: &StateMachineServiceClient) -> Result<bool, RpcError> {
    next_round(PING_INTERVAL).await;
    client.ping(deadline(PING_TIMEOUT)).await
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
