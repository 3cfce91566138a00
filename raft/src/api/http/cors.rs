//! Lets the web pages of `--http-allow-origin` use the port (CORS, in the Fetch standard).

use axum::extract::{Request, State};
use axum::http::header::{
    ACCESS_CONTROL_ALLOW_CREDENTIALS, ACCESS_CONTROL_ALLOW_HEADERS, ACCESS_CONTROL_ALLOW_METHODS,
    ACCESS_CONTROL_ALLOW_ORIGIN, ACCESS_CONTROL_EXPOSE_HEADERS, ACCESS_CONTROL_MAX_AGE,
    ACCESS_CONTROL_REQUEST_HEADERS, ACCESS_CONTROL_REQUEST_METHOD, ORIGIN, VARY,
};
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};

use super::api::Api;
use super::problem::{Kind, Problem};

/// The response headers that a page may read.
const EXPOSED: &str = "etag, retry-after, outrigger-index, outrigger-leader, outrigger-result, outrigger-session, \
     outrigger-stale-ms";

/// Returns an origin as browsers send it. `None` for anything else, also for `*` and `null`: they
/// would let every web page write.
pub(crate) fn parse_origin(text: &str) -> Option<String> {
    let url: Uri = text.trim().to_ascii_lowercase().parse().ok()?;
    let (scheme, host) = (url.scheme_str()?, url.authority()?.as_str());
    let default_port = if scheme == "https" { ":443" } else { ":80" };
    let is_origin = url.path() == "/" && url.query().is_none() && !text.contains(['*', '@']);
    is_origin.then(|| format!("{scheme}://{}", host.trim_end_matches(default_port)))
}

pub(super) fn allowed_origin(api: &Api, headers: &HeaderMap) -> Option<HeaderValue> {
    let origin = headers.get(ORIGIN)?;
    api.shared().access.http_origins.iter().any(|allowed| allowed == origin).then(|| origin.clone())
}

pub(super) fn refusal(headers: &HeaderMap) -> Problem {
    let origin = headers.get(ORIGIN).and_then(|origin| origin.to_str().ok()).unwrap_or_default();
    let detail = format!(
        "the header Origin is {origin:?}, another host than in the header Host. If you trust this \
         web page, start raft with --http-allow-origin ORIGIN"
    );
    Problem::new(Kind::CrossOrigin, detail)
}

/// Runs before the access control: a preflight has no token, and a page must be able to read why it
/// is refused.
pub(super) async fn answer(State(api): State<Api>, request: Request, next: Next) -> Response {
    let asked = request.headers();
    let is_preflight =
        request.method() == Method::OPTIONS && asked.contains_key(ACCESS_CONTROL_REQUEST_METHOD);
    let Some(origin) = allowed_origin(&api, asked) else {
        return if is_preflight { refusal(asked).into_response() } else { next.run(request).await };
    };
    let response = if is_preflight { preflight(asked) } else { next.run(request).await };
    let fixed = [
        (ACCESS_CONTROL_ALLOW_CREDENTIALS, "true"),
        (ACCESS_CONTROL_EXPOSE_HEADERS, EXPOSED),
        (VARY, "origin"),
    ];
    ([(ACCESS_CONTROL_ALLOW_ORIGIN, origin)], fixed, response).into_response()
}

fn preflight(asked: &HeaderMap) -> Response {
    let names = asked.get(ACCESS_CONTROL_REQUEST_HEADERS);
    let names = names.map(|names| [(ACCESS_CONTROL_ALLOW_HEADERS, names.clone())]);
    let fixed = [
        (ACCESS_CONTROL_ALLOW_METHODS, "GET, HEAD, POST, PUT, DELETE"),
        (ACCESS_CONTROL_MAX_AGE, "600"),
    ];
    (StatusCode::NO_CONTENT, fixed, names, ()).into_response()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn origins_are_written_as_browsers_send_them() {
        for (text, origin) in [
            (" https://App.example:443/", "https://app.example"),
            ("http://localhost:8080", "http://localhost:8080"),
            ("http://[::1]:80", "http://[::1]"),
        ] {
            assert_eq!(parse_origin(text).as_deref(), Some(origin));
        }
        for text in ["", "*", "null", "app.example", "https://*.example", "https://a.example/b"] {
            assert_eq!(parse_origin(text), None, "{text}");
        }
    }
}
