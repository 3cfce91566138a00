//! Sends the query of a command, linearizably or with --max-stale-ms.

use std::time::Duration;

use bytes::Bytes;
use serde_json::{Value, json};

use super::common::Common;
use super::error::CliError;
use crate::{Answer, Client};

/// Sends a query. Also returns how new the answer is, as a JSON object.
pub(super) async fn read(
    client: &Client,
    common: &Common,
    for_kv: bool,
    query: Bytes,
) -> Result<(Answer<Bytes>, Value), CliError> {
    let Some(max_stale) = common.max_stale_ms.map(Duration::from_millis) else {
        let answer = client.query_of(for_kv, query).await?;
        let json = json!({ "read_index": answer.read_index });
        return Ok((answer, json));
    };
    let read = client.read_recent(for_kv, query, max_stale, |answer| Ok(answer.clone())).await?;
    let json = json!({ "read_index": read.answer.read_index, "stale_ms": read.stale.as_millis() });
    Ok((read.answer, json))
}
