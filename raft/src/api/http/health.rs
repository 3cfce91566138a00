//! Health checks: `/livez` and `/readyz`.

use axum::extract::{Request, State};
use axum::http::StatusCode;
use axum::http::header::{CACHE_CONTROL, CONTENT_TYPE, X_CONTENT_TYPE_OPTIONS};
use axum::response::{IntoResponse, Response};

use super::api::Api;
use super::problem::Problem;
use super::status::{core_status, readiness};

/// Checks only that the event loop runs. A supervisor restarts a node that fails this check, and a
/// restart fixes no other problem.
pub(super) async fn livez(State(api): State<Api>) -> Result<Response, Problem> {
    core_status(&api).await?;
    Ok(text(StatusCode::OK, "ok\n".to_owned()))
}

pub(super) async fn readyz(State(api): State<Api>, request: Request) -> Result<Response, Problem> {
    let words: Vec<_> = request.uri().query().into_iter().flat_map(|it| it.split('&')).collect();
    if words.iter().any(|word| !["verbose", "exclude=room"].contains(word)) {
        let detail = "invalid query string: only ?verbose and ?exclude=room are supported";
        return Err(Problem::bad_request(detail));
    }
    let (readiness, is_verbose) = (readiness(&api).await?, words.contains(&"verbose"));
    let is_ready = readiness.health.failure.is_none()
        || words.contains(&"exclude=room") && readiness.is_ready_but_for_room();
    Ok(if is_ready && !is_verbose {
        text(StatusCode::OK, "ok\n".to_owned())
    } else if is_ready {
        text(StatusCode::OK, readiness.report() + "readyz check passed\n")
    } else {
        text(StatusCode::SERVICE_UNAVAILABLE, readiness.report() + "readyz check failed\n")
    })
}

fn text(status: StatusCode, text: String) -> Response {
    let headers = [
        (CONTENT_TYPE, "text/plain; charset=utf-8"),
        (X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (CACHE_CONTROL, "no-store"),
    ];
    (status, headers, text).into_response()
}
