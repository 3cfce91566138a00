//! Routes for any state machine: commands and queries as bytes, and sessions.

use axum::Json;
use axum::extract::{Path, Request};
use axum::http::request::Parts;
use axum::http::{Method, StatusCode};
use axum::response::{IntoResponse, Response};
use protocol::client::{MAX_COMMAND_BYTES, SessionChange};
use serde_json::json;

use super::api::{Answered, Api, Applied};
use super::headers::{SESSION, session_number};
use super::problem::{Problem, result_not_kept};
use super::{body, conditions};

pub(super) async fn submit(api: Api, request: Request) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let options = api.options(&head)?;
    conditions::refuse(&head.headers)?;
    let command = options.body(body, MAX_COMMAND_BYTES).await?;
    let Applied { index, result } = api.submit(options, command).await?;
    let result = result.ok_or_else(|| result_not_kept(index))?;
    Ok(body::raw(index, result))
}

pub(super) async fn query(api: Api, request: Request) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let options = api.read_options(&head)?;
    let query = body::read(body, MAX_COMMAND_BYTES).await?;
    let Answered { index, result, stale } = api.query(options, query).await?;
    Ok(stale.add_to(body::raw(index, result)))
}

pub(super) async fn open_session(api: Api, head: Parts) -> Result<Response, Problem> {
    let opened = api.open_session(&head).await?;
    let session = format!("{:016x}", opened.session);
    let document = json!({ "session": session, "ttl_ms": opened.ttl_ms });
    Ok((StatusCode::CREATED, [(SESSION, session)], Json(document)).into_response())
}

/// `DELETE` closes a session, and `PUT` renews it.
pub(super) async fn change_session(
    api: Api,
    Path(session): Path<String>,
    head: Parts,
) -> Result<StatusCode, Problem> {
    let session = session_number(&session).ok_or_else(|| {
        Problem::bad_request("the path must end with a session, 16 hexadecimal digits")
    })?;
    let change =
        if head.method == Method::DELETE { SessionChange::Close } else { SessionChange::Renew };
    api.change_session(&head, session, change).await?;
    Ok(StatusCode::NO_CONTENT)
}
