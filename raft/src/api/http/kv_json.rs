//! `GET` and `POST /v1/kv`: the key-value store in JSON. Bytes that are not UTF-8 text are in
//! hexadecimal, in members whose names end in `_hex`.

use axum::extract::Request;
use axum::http::request::Parts;
use axum::response::Response;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use protocol::kv::command::Command;
use protocol::kv::json::operation;
use protocol::kv::list::{DEFAULT_LIST_PAIRS, MAX_LIST_PAIRS, Range, decode_list};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Value, json};

use super::api::{Answered, Api, check_range, parameters};
use super::kv::{encode, transact, wrong_machine};
use super::problem::Problem;
use super::{body, conditions, kv_edit};

/// JavaScript rounds larger numbers.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Listing {
    timeout_ms: Option<u32>,
    after_index: Option<u64>,
    max_stale_ms: Option<u64>,
    limit: Option<u32>,
    #[serde(default)]
    keys_only: bool,
    #[serde(rename = "prefix")]
    _prefix: Option<IgnoredAny>,
    #[serde(rename = "after")]
    _after: Option<IgnoredAny>,
}

pub(super) async fn list(api: Api, head: Parts) -> Result<Response, Problem> {
    let Listing { timeout_ms, after_index, max_stale_ms, limit, keys_only, .. } =
        parameters(&head)?;
    let limit = limit.unwrap_or(DEFAULT_LIST_PAIRS);
    check_range("limit", Some(limit.into()), MAX_LIST_PAIRS.into())?;
    let text = head.uri.query().unwrap_or_default();
    let (prefix, after) = (bytes_of(text, "prefix"), bytes_of(text, "after"));
    let range = Range { prefix, after, limit, keys_only };
    let options = api.options_within(&head, timeout_ms)?.of_read(after_index, max_stale_ms)?;
    let Answered { index, result, stale } =
        api.query(options, encode(&Command::List(range))?).await?;
    let list = decode_list(&result).map_err(|_malformed| wrong_machine().at(index))?;
    let mut document = list.to_json();
    document["read_index"] = json!(index);
    Ok(stale.add_to(body::json(index, &document)))
}

/// Returns a parameter as bytes. Parsing it as text would change bytes that are not UTF-8.
pub(super) fn bytes_of(query: &str, name: &str) -> Bytes {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let found = pairs.find(|(key, _)| percent_decode_str(key).eq(name.bytes()));
    let spaced = found.map_or("", |(_, value)| value).replace('+', " ");
    percent_decode_str(&spaced).collect::<Vec<u8>>().into()
}

pub(super) async fn apply(api: Api, request: Request) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let options = api.options(&head)?;
    conditions::refuse(&head.headers)?;
    let body = options.body(body, body::MAX_JSON_BYTES).await?;
    let document: Value = body::parse_json(&body)
        .map_err(|error| Problem::bad_request(format!("the body is not valid JSON: {error}")))?;
    drop(body);
    if let Some(members) = document.as_object().filter(|_| document["op"] == "edit") {
        return Box::pin(kv_edit::edit(&api, options, members.clone())).await;
    }
    let (documents, is_one) = if let Value::Array(documents) = document {
        (documents, false)
    } else {
        (vec![document], true)
    };
    let operations = documents.into_iter().enumerate().map(|(position, document)| {
        operation(document)
            .map_err(|reason| Problem::bad_request(format!("operation {position}: {reason}")))
    });
    let operations = operations.collect::<Result<Vec<_>, _>>()?;
    let (index, answers) = transact(&api, options, operations.clone()).await?;
    let results = operations.iter().zip(&answers).map(|(operation, answer)| {
        result(operation, answer, index).ok_or_else(|| wrong_machine().at(index).already_applied())
    });
    let mut results = results.collect::<Result<Vec<_>, _>>()?;
    let document = if is_one { results.pop().unwrap_or_default() } else { results.into() };
    Ok(body::json(index, &document))
}

/// Returns the result of an operation as JSON. `None` if the answer does not fit the operation.
fn result(operation: &Command, answer: &Bytes, index: u64) -> Option<Value> {
    let mut result = operation.verb().reply.add_to(json!({ "index": index }), Some(answer)).ok()?;
    if result["value"].as_i64().is_some_and(|value| value.unsigned_abs() > MAX_SAFE_INTEGER) {
        result["value_text"] = result["value"].to_string().into();
    }
    Some(result)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn query_parameters_can_contain_any_bytes() {
        let query = "limit=5&after=a%FF+b%2B&prefix=a%26&keys_only=true";
        assert_eq!(bytes_of(query, "after"), &b"a\xff b+"[..]);
        assert_eq!(bytes_of(query, "prefix"), "a&");
        assert_eq!(bytes_of("%70refix=a", "prefix"), "a");
        assert_eq!(bytes_of("", "prefix"), "");
    }
}
