//! `POST /request` and `GET /log`, for clients of the program `httpraft`.

use std::num::NonZeroU64;

use axum::extract::Request;
use axum::http::request::Parts;
use axum::response::Response;
use serde::Deserialize;
use serde_json::json;

use super::api::{Api, Applied, parameters};
use super::problem::{Problem, result_not_kept};
use super::{body, conditions, log};

#[derive(Deserialize)]
struct Submission {
    entry: String,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Position {
    index: NonZeroU64,
}

/// Submits a command. Clients of `httpraft` read the result from `success`.
pub(super) async fn submit(api: Api, request: Request) -> Result<Response, Problem> {
    let submitted = submit_entry(&api, request).await;
    let index = submitted.map_err(|problem| problem.with("success", false))?;
    let leader = *api.shared().leader.borrow();
    let leader = leader.and_then(|leader| api.http_address(leader.0));
    let document = json!({ "success": true, "leader": leader.unwrap_or_default(), "index": index });
    Ok(body::json(index, &document))
}

/// Returns the log index of the command.
async fn submit_entry(api: &Api, request: Request) -> Result<u64, Problem> {
    let (head, body) = request.into_parts();
    let options = api.options(&head)?;
    conditions::refuse(&head.headers)?;
    let body = options.body(body, body::MAX_JSON_BYTES).await?;
    let Submission { entry } = body::parse_json(&body).map_err(|error| {
        Problem::bad_request(format!("the body must be JSON, {{\"entry\": \"TEXT\"}}: {error}"))
    })?;
    let Applied { index, result } = api.submit(options, entry.into()).await?;
    result.and(Some(index)).ok_or_else(|| result_not_kept(index))
}

/// Returns one entry of the log.
pub(super) async fn entry(api: Api, head: Parts) -> Result<Response, Problem> {
    let Position { index } = parameters(&head)?;
    let (lines, _) = log::read(&api, Some(index)).await?;
    let line = lines.first().ok_or_else(|| log::no_such_entry(&api))?;
    Ok(body::json(line.entry.index, &line.to_json()))
}
