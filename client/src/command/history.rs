//! The command `history`: how many past changes the key-value store keeps.

use protocol::client::operator::Request;
use protocol::client::overview::size_text;
use protocol::etcd::inquiry::{DEFAULT_HISTORY_BYTES, Retention};
use serde_json::json;

use super::error::CliError;
use super::output::Report;
use super::own_tables;
use crate::Client;

pub(super) async fn run(client: &Client, limit_mib: Option<u64>) -> Result<Report, CliError> {
    let request = Request::History { limit_mib };
    let Retention { limit_bytes, bytes, first_revision, revision, .. } =
        own_tables::write(client, &request, client.options().timeout).await?;
    let limit_bytes = limit_bytes.unwrap_or(DEFAULT_HISTORY_BYTES);
    // The newest page does not count yet.
    let size = if bytes == 0 { "only its newest changes".to_owned() } else { size_text(bytes) };
    let limit = size_text(limit_bytes);
    let text = match (limit_mib, first_revision) {
        (Some(_), _) => format!("Success! The history keeps up to {limit}"),
        (None, 0) => format!("The history has not begun. It will keep up to {limit}"),
        (None, _) => format!(
            "The history has {size}, from revision {first_revision} to {revision}. Its limit is {limit}"
        ),
    };
    let json = json!({
        "bytes": bytes, "limit_bytes": limit_bytes, "first_revision": first_revision, "revision": revision,
    });
    Ok(Report::new(text, json))
}
