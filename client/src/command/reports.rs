//! Asks a node for one of its [reports](Topic).

use std::time::Duration;

use protocol::client::health::{Topic, connect_monitor};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use crate::{Endpoint, Options};

/// A node waits up to a second for the others.
const LIMIT: Duration = Duration::from_secs(3);

/// The error says why there is no answer.
pub(super) async fn ask<T: DeserializeOwned>(
    options: &Options,
    endpoint: &Endpoint,
    topic: Topic,
) -> Result<T, String> {
    let asking = async {
        let node = connect_monitor(endpoint, options.credentials.as_ref(), LIMIT).await;
        let node = node.map_err(|error| error.to_string())?;
        if ![0, node.theirs.cluster].contains(&options.cluster) {
            return Err("it belongs to another cluster".to_owned());
        }
        let json = node.client.report(tarpc::context::current(), topic).await;
        let json = json.map_err(|error| format!("it stops, or has an older release ({error})"))?;
        serde_json::from_slice(&json).map_err(|error| error.to_string())
    };
    timeout(LIMIT, asking).await.unwrap_or_else(|_elapsed| Err("no answer in time".to_owned()))
}
