//! `/v1/status` and `/v1/members`: the state of this node, and the nodes that it knows.

use std::time::Duration;

use axum::Json;
use axum::extract::State;
use serde_json::{Value, json};

use super::api::Api;
use super::problem::{Kind, Problem};
use crate::api::operator::Readiness;
use crate::consensus::Status;

/// Longest wait for the tasks of this process.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

pub(super) async fn status(api: Api) -> Result<Json<Value>, Problem> {
    let mut status = with_timeout(api.operator().status()).await?.to_json();
    let Readiness { health, condition, .. } = readiness(&api).await?;
    status["health"] = json!(health);
    status["level"] = json!(condition.level);
    Ok(Json(status))
}

pub(super) async fn members(State(api): State<Api>) -> Result<Json<Value>, Problem> {
    Ok(Json(json!(with_timeout(api.operator().members()).await?)))
}

/// Returns the status of the core. It answers as long as the event loop runs.
pub(super) async fn core_status(api: &Api) -> Result<Status, Problem> {
    with_timeout(api.server.core_status()).await?.ok_or_else(stopping)
}

pub(super) async fn readiness(api: &Api) -> Result<Readiness, Problem> {
    with_timeout(api.operator().readiness()).await?.ok_or_else(stopping)
}

pub(super) fn stopping() -> Problem {
    Problem::new(Kind::NotResponding, "this node is stopping")
}

pub(super) async fn with_timeout<T>(answer: impl Future<Output = T>) -> Result<T, Problem> {
    tokio::time::timeout(ANSWER_TIMEOUT, answer).await.map_err(|_elapsed| {
        let limit_s = ANSWER_TIMEOUT.as_secs();
        let detail =
            format!("the event loop has not answered for {limit_s} s, or the node is stopping");
        Problem::new(Kind::NotResponding, detail)
    })
}
