//! `GET` and `POST /v1/kv`: the key-value store in JSON. Bytes that are not UTF-8 text are in
//! hexadecimal, in members whose names end in `_hex`.

use axum::extract::{Request, State};
use axum::response::Response;
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use protocol::kv::command::Command;
use protocol::kv::json::take_bytes;
use protocol::kv::list::{DEFAULT_LIST_PAIRS, MAX_LIST_PAIRS, Range, decode_list};
use serde::Deserialize;
use serde::de::IgnoredAny;
use serde_json::{Map, Value, json};

use super::api::{Answered, Api, parameters};
use super::kv::{encode, transact, wrong_machine};
use super::problem::Problem;
use super::{body, conditions};

/// JavaScript rounds larger numbers.
const MAX_SAFE_INTEGER: u64 = (1 << 53) - 1;

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Listing {
    timeout_ms: Option<u32>,
    after_index: Option<u64>,
    limit: Option<u32>,
    #[serde(default)]
    keys_only: bool,
    #[serde(rename = "prefix")]
    _prefix: Option<IgnoredAny>,
    #[serde(rename = "after")]
    _after: Option<IgnoredAny>,
}

pub(super) async fn list(State(api): State<Api>, request: Request) -> Result<Response, Problem> {
    let (head, _) = request.into_parts();
    let Listing { timeout_ms, after_index, limit, keys_only, .. } = parameters(&head)?;
    let limit = limit.unwrap_or(DEFAULT_LIST_PAIRS);
    if !(1..=MAX_LIST_PAIRS).contains(&limit) {
        return Err(Problem::bad_request(format!(
            "limit = {limit}: must be 1 to {MAX_LIST_PAIRS}"
        )));
    }
    let text = head.uri.query().unwrap_or_default();
    let (prefix, after) = (bytes_of(text, "prefix"), bytes_of(text, "after"));
    let range = Range { prefix, after, limit, keys_only };
    let options = api.options_within(&head, timeout_ms)?.after(after_index);
    let Answered { index, result } = api.query(options, encode(&Command::List(range))?).await?;
    let list = decode_list(&result).map_err(|_malformed| wrong_machine().at(index))?;
    let mut document = list.to_json();
    document["read_index"] = json!(index);
    Ok(body::json(index, &document))
}

/// Returns a parameter as bytes. Parsing it as text would change bytes that are not UTF-8.
fn bytes_of(query: &str, name: &str) -> Bytes {
    let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
    let found = pairs.find(|(key, _)| percent_decode_str(key).eq(name.bytes()));
    let spaced = found.map_or("", |(_, value)| value).replace('+', " ");
    percent_decode_str(&spaced).collect::<Vec<u8>>().into()
}

pub(super) async fn apply(State(api): State<Api>, request: Request) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let options = api.options(&head)?;
    conditions::refuse(&head.headers)?;
    let body = options.body(body, body::MAX_JSON_BYTES).await?;
    let document = body::parse_json(&body)
        .map_err(|error| Problem::bad_request(format!("the body is not valid JSON: {error}")))?;
    drop(body);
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

/// Parses one operation.
fn operation(document: Value) -> Result<Command, String> {
    let Value::Object(mut members) = document else {
        return Err("must be an object, such as {\"op\": \"incr\", \"key\": \"n\"}".to_owned());
    };
    let op = members.remove("op").unwrap_or_default();
    let key = required(&mut members, "key")?;
    let command = match op.as_str().unwrap_or_default() {
        "put" => Command::Put { key, value: required(&mut members, "value")? },
        "delete" => Command::Del { key },
        "append" => Command::Append { key, value: required(&mut members, "value")? },
        "incr" => {
            let by = members
                .remove("by")
                .map_or(Some(1), |by| by.as_i64().or_else(|| by.as_str()?.parse().ok()));
            Command::Incr { key, by: by.ok_or("by: must be a 64-bit integer")? }
        }
        "cas" => {
            let is_absent = members.get("expected").is_some_and(Value::is_null);
            let expected = if is_absent {
                members.remove("expected");
                None
            } else {
                Some(required(&mut members, "expected")?)
            };
            Command::Cas { key, expected, value: required(&mut members, "value")? }
        }
        "check" => {
            let index = members.remove("index").ok_or("index is missing")?;
            let index =
                index.as_u64().ok_or("index: must be an integer; 0 if the key must not exist")?;
            Command::Check { key, index: Some(index) }
        }
        _ => return Err("op: must be put, delete, incr, append, cas or check".to_owned()),
    };
    match members.keys().next() {
        Some(name) => Err(format!("{name}: unknown member for this operation")),
        None => Ok(command),
    }
}

fn required(members: &mut Map<String, Value>, name: &str) -> Result<Bytes, String> {
    take_bytes(members, name)?.ok_or_else(|| format!("{name} is missing"))
}

/// Returns the result of an operation as JSON. `None` if the answer does not fit the operation.
fn result(operation: &Command, answer: &Bytes, index: u64) -> Option<Value> {
    let number = || serde_json::from_slice::<i64>(answer).ok();
    Some(match operation {
        Command::Incr { .. } if number()?.unsigned_abs() > MAX_SAFE_INTEGER => {
            json!({ "index": index, "value": number()?, "value_text": number()?.to_string() })
        }
        Command::Incr { .. } => json!({ "index": index, "value": number()? }),
        Command::Append { .. } => json!({ "index": index, "bytes": number()? }),
        Command::Del { .. } => json!({ "index": index, "removed": number()? == 1 }),
        Command::Put { .. }
        | Command::Cas { .. }
        | Command::Check { .. }
        | Command::Get { .. }
        | Command::Gets { .. }
        | Command::List(_)
        | Command::Transaction(_) => json!({ "index": index }),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_with_unknown_members_are_refused() {
        let (key, value) = (Bytes::from_static(b"k"), Bytes::from_static(b"v"));
        for (document, expected) in [
            (
                json!({ "op": "put", "key": "k", "value": "v" }),
                Command::Put { key: key.clone(), value: value.clone() },
            ),
            (
                json!({ "op": "put", "key_hex": "6b", "value_hex": "76" }),
                Command::Put { key: key.clone(), value: value.clone() },
            ),
            (json!({ "op": "delete", "key": "k" }), Command::Del { key: key.clone() }),
            (json!({ "op": "incr", "key": "k" }), Command::Incr { key: key.clone(), by: 1 }),
            (
                json!({ "op": "incr", "key": "k", "by": -5 }),
                Command::Incr { key: key.clone(), by: -5 },
            ),
            (
                json!({ "op": "append", "key": "k", "value": "v" }),
                Command::Append { key: key.clone(), value: value.clone() },
            ),
            (
                json!({ "op": "cas", "key": "k", "expected": "v", "value": "v" }),
                Command::Cas {
                    key: key.clone(),
                    expected: Some(value.clone()),
                    value: value.clone(),
                },
            ),
            (
                json!({ "op": "cas", "key": "k", "expected": null, "value": "v" }),
                Command::Cas { key: key.clone(), expected: None, value },
            ),
            (
                json!({ "op": "check", "key": "k", "index": 7 }),
                Command::Check { key, index: Some(7) },
            ),
        ] {
            assert_eq!(operation(document), Ok(expected));
        }
        for (document, reason) in [
            (json!("INCR k"), "must be an object"),
            (json!({ "key": "k" }), "op: must be"),
            (json!({ "op": "frob", "key": "k" }), "op: must be"),
            (json!({ "op": "incr" }), "key is missing"),
            (json!({ "op": "incr", "key": "k", "by": 1.5 }), "by: must be"),
            (json!({ "op": "incr", "key": "k", "value": "v" }), "value: unknown member"),
            (json!({ "op": "put", "key": "k" }), "value is missing"),
            (json!({ "op": "put", "key": "k", "value": 5 }), "value: give one string"),
            (json!({ "op": "cas", "key": "k", "value": "v" }), "expected is missing"),
            (json!({ "op": "check", "key": "k" }), "index is missing"),
            (json!({ "op": "check", "key": "k", "index": -1 }), "index: must be"),
        ] {
            let refused = operation(document.clone()).unwrap_err();
            assert!(refused.starts_with(reason), "{document}: {refused}");
        }
    }

    #[test]
    fn query_parameters_can_contain_any_bytes() {
        let query = "limit=5&after=a%FF+b%2B&prefix=a%26&keys_only=true";
        assert_eq!(bytes_of(query, "after"), &b"a\xff b+"[..]);
        assert_eq!(bytes_of(query, "prefix"), "a&");
        assert_eq!(bytes_of("%70refix=a", "prefix"), "a");
        assert_eq!(bytes_of("", "prefix"), "");
    }
}
