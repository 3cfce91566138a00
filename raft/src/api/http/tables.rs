//! A route for each command and query of a [program with tables](protocol::tables).

use std::collections::BTreeMap;

use axum::extract::{Path, Request};
use axum::http::header::CONTENT_TYPE;
use axum::http::request::Parts;
use axum::http::{HeaderMap, HeaderValue};
use axum::response::Response;
use bytes::Bytes;
use protocol::client::MAX_COMMAND_BYTES;
use protocol::tables::{self, Invocation, MAX_KEY_BYTES, OPENAPI_QUERY};
use serde_json::value::RawValue;

use super::api::{Answered, Api, Applied, RequestOptions, parameters};
use super::problem::{Kind, Problem, result_not_kept};
use super::{body, conditions, live};

const KEY: &str = "idempotency-key";

/// `POST /v1/call/NAME`.
pub(super) async fn call(
    api: Api,
    Path(name): Path<String>,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let (options, key) = (api.options(&head)?, key(&head.headers)?);
    conditions::refuse(&head.headers)?;
    check(&api, &name)?;
    let options = if key.is_some() { options.with_key() } else { options };
    let args = arguments(&options.body(body, MAX_COMMAND_BYTES).await?)?;
    let submitted = api.submit(options, Invocation::encode(&name, &args, key)).await;
    let Applied { index, result } = submitted.map_err(Problem::with_refusal)?;
    let result = result.ok_or_else(|| result_not_kept(index))?;
    Ok(json(index, result))
}

/// `POST /v1/query/NAME`.
pub(super) async fn query(
    api: Api,
    Path(name): Path<String>,
    request: Request,
) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let options = api.read_options(&head)?;
    check(&api, &name)?;
    let args = arguments(&body::read(body, MAX_COMMAND_BYTES).await?)?;
    ask_or_watch(&api, (options, &head), &name, &args).await
}

/// `GET /v1/query/NAME`. All parameters are arguments, as text.
pub(super) async fn get(
    api: Api,
    Path(name): Path<String>,
    head: Parts,
) -> Result<Response, Problem> {
    check(&api, &name)?;
    let args: BTreeMap<String, String> = parameters(&head)?;
    let args = serde_json::value::to_raw_value(&args).expect("strings can be encoded");
    ask_or_watch(&api, (api.options_within(&head, None)?, &head), &name, &args).await
}

async fn ask_or_watch(
    api: &Api,
    (options, head): (RequestOptions, &Parts),
    name: &str,
    args: &RawValue,
) -> Result<Response, Problem> {
    let query = Invocation::encode(name, args, None);
    if live::is_wanted(&head.headers) {
        Box::pin(live::stream(api, options.of_watcher()?, name, &query)).await
    } else {
        ask(api, options, query).await
    }
}

pub(super) async fn openapi(api: Api, head: Parts) -> Result<Response, Problem> {
    check_machine(&api)?;
    ask(&api, api.options(&head)?, Bytes::from_static(OPENAPI_QUERY.as_bytes())).await
}

async fn ask(api: &Api, options: RequestOptions, query: Bytes) -> Result<Response, Problem> {
    let answered = api.query(options, query).await;
    let Answered { index, result, stale } = answered.map_err(Problem::with_refusal)?;
    Ok(stale.add_to(json(index, result)))
}

/// Another state machine would give the text a meaning of its own.
pub(super) fn check_machine(api: &Api) -> Result<(), Problem> {
    let machine = api.shared().machine.borrow();
    if machine.name.is_none() {
        Err(Problem::new(Kind::NotResponding, "the program of this node has not started yet"))
    } else if machine.can.has_tables {
        Ok(())
    } else {
        let detail = "this route is for programs with tables; use /v1/submit and /v1/query";
        Err(Problem::new(Kind::NoSuchRoute, detail))
    }
}

fn check(api: &Api, name: &str) -> Result<(), Problem> {
    check_machine(api)?;
    if tables::is_name(name) {
        Ok(())
    } else {
        Err(Problem::new(Kind::NoSuchRoute, "a name has only letters, digits and _"))
    }
}

fn arguments(body: &[u8]) -> Result<Box<RawValue>, Problem> {
    let text =
        str::from_utf8(body).map_err(|_invalid| Problem::bad_request("the body is not UTF-8"))?;
    let text = Some(text.trim_start_matches('\u{feff}').trim()).filter(|it| !it.is_empty());
    tables::arguments(text.unwrap_or("{}")).map_err(|error| {
        Problem::bad_request(format!("the body must be a JSON object with the arguments: {error}"))
    })
}

/// The draft of the header puts the key in quotes. Most clients do not.
fn key(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    let mut all = headers.get_all(KEY).iter();
    let Some(first) = all.next() else { return Ok(None) };
    let text = first.to_str().unwrap_or_default();
    let key = text.strip_prefix('"').and_then(|it| it.strip_suffix('"')).unwrap_or(text);
    if all.next().is_some() || !(1..=MAX_KEY_BYTES).contains(&key.len()) {
        let rule = format!("give it once, with 1 to {MAX_KEY_BYTES} characters of ASCII");
        return Err(Problem::bad_request(format!("header {KEY}: {rule}")));
    }
    Ok(Some(key))
}

fn json(index: u64, document: Bytes) -> Response {
    let mut response = body::raw(index, document);
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    response
}
