//! The routes of single keys: `/v1/kv/KEY`.

use axum::extract::Request;
use axum::http::request::Parts;
use axum::http::{StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use percent_encoding::percent_decode_str;
use protocol::kv::command::{
    Command, CommandError, MAX_TTL_MS, MAX_VALUE_BYTES, TransactionResult, decode_failed_check,
    decode_transaction, decode_value, decode_versioned,
};

use super::api::{Answered, Api, Applied, RequestOptions, TtlLimits, check_range, parameters};
use super::problem::{Kind, Problem, refused_by_machine};
use super::{body, conditions};

/// Start of the path of every key.
pub(super) const PREFIX: &str = "/v1/kv/";

pub(super) async fn put(api: Api, request: Request) -> Result<Response, Problem> {
    let (head, body) = request.into_parts();
    let TtlLimits { timeout_ms, ttl_ms } = parameters(&head)?;
    let (options, key) = (api.options_within(&head, timeout_ms)?, key(&head.uri)?);
    check_range("ttl_ms", ttl_ms, MAX_TTL_MS)?;
    let condition = conditions::of_write(&head.headers, &key)?;
    let value = options.body(body, MAX_VALUE_BYTES).await?;
    let expire = ttl_ms.map(|ttl_ms| Command::Expire { key: key.clone(), ttl_ms });
    let operations = [condition, Some(Command::Put { key, value }), expire];
    let Applied { index, result } = write(&api, options, operations).await?;
    if result.as_ref().is_some_and(|result| !result.is_empty()) {
        return Err(wrong_machine().at(index).already_applied());
    }
    Ok(conditions::with_etag(body::no_content(index, result.is_some()), index))
}

pub(super) async fn delete(api: Api, request: Request) -> Result<Response, Problem> {
    let (head, _) = request.into_parts();
    let (options, key) = (api.options(&head)?, key(&head.uri)?);
    let condition = conditions::of_write(&head.headers, &key)?;
    let Applied { index, result } =
        write(&api, options, [condition, Some(Command::Del { key }), None]).await?;
    match result.as_deref() {
        Some(b"1") => Ok(body::no_content(index, true)),
        None => Ok(body::no_content(index, false)),
        Some(b"0") => {
            let detail = "the key did not exist";
            Err(Problem::new(Kind::NoSuchKey, detail).at(index).already_applied())
        }
        Some(_) => Err(wrong_machine().at(index).already_applied()),
    }
}

pub(super) async fn get(api: Api, request: Request) -> Result<Response, Problem> {
    let (head, _) = request.into_parts();
    let (options, key) = (api.read_options(&head)?, key(&head.uri)?);
    let query = encode(&Command::Gets { key })?;
    let Answered { index, result, stale } = api.query(options, query).await?;
    Ok(stale.add_to(value(&head, index, &result)))
}

fn value(head: &Parts, index: u64, result: &Bytes) -> Result<Response, Problem> {
    match decode_versioned(result) {
        Ok(Some(found)) if !conditions::is_wanted(&head.headers, found.index) => {
            let detail = format!("the key was last changed at index {}", found.index);
            Err(Problem::new(Kind::PreconditionFailed, detail).at(index))
        }
        Ok(Some(found)) => {
            let response = if conditions::is_known(&head.headers, found.index) {
                (StatusCode::NOT_MODIFIED, body::raw(index, Bytes::new())).into_response()
            } else {
                body::raw(index, found.value)
            };
            Ok(conditions::with_etag(response, found.index))
        }
        Ok(None) => Err(Problem::new(Kind::NoSuchKey, "the key does not exist").at(index)),
        Err(_malformed) => Err(wrong_machine().at(index)),
    }
}

/// Submits a write. With a condition before it or a time to live after it, they are one transaction.
async fn write(
    api: &Api,
    options: RequestOptions,
    operations: [Option<Command>; 3],
) -> Result<Applied, Problem> {
    if let [None, Some(command), None] = &operations {
        return api.submit(options, encode(command)?).await;
    }
    let (index, mut answers) =
        transact(api, options, operations.into_iter().flatten().collect()).await?;
    Ok(Applied { index, result: answers.pop() })
}

/// Applies all operations or none. Returns the log index and the answers.
pub(super) async fn transact(
    api: &Api,
    options: RequestOptions,
    operations: Vec<Command>,
) -> Result<(u64, Vec<Bytes>), Problem> {
    let cannot_fail = operations
        .iter()
        .all(|operation| matches!(operation, Command::Put { .. } | Command::Del { .. }));
    let command = encode(&Command::Transaction(operations))?;
    let submitted = api.submit(options, command).await;
    let Applied { index, result } = submitted
        .map_err(|problem| if cannot_fail { problem } else { problem.may_still_fail() })?;
    let Some(result) = result else {
        let detail = "it is no longer known whether this command changed anything. \
                      Read the key; repeating the command does not help";
        return Err(Problem::new(Kind::ResultNotKept, detail).at(index));
    };
    match decode_transaction(&result) {
        Ok(TransactionResult::Done(answers)) => Ok((index, answers)),
        Ok(TransactionResult::Failed { operation, answer }) => {
            Err(condition_failed(&answer).with("operation", operation).at(index))
        }
        Ok(TransactionResult::Refused { operation, reason }) => {
            Err(refused_by_machine(index, &reason).with("operation", operation))
        }
        Err(_malformed) => Err(wrong_machine().at(index).already_applied()),
    }
}

/// Returns the problem for a failed `CHECK` or `CAS`, from its answer.
fn condition_failed(answer: &Bytes) -> Problem {
    let failed = |detail: &str| Problem::new(Kind::PreconditionFailed, detail);
    match (decode_failed_check(answer), decode_value(answer)) {
        (Ok(0), _) => failed("the key does not exist"),
        (Ok(index), _) => failed(&format!("the key was last changed at index {index}")),
        (_, Ok(present)) => {
            failed("the key has another value").with_bytes("present", present.as_deref())
        }
        (Err(_), Err(_)) => wrong_machine().already_applied(),
    }
}

/// Answers requests to `/v1/kv/`, which have no key.
pub(super) async fn no_key() -> Problem {
    Problem::bad_request(format!("the key is missing: {PREFIX}KEY"))
}

fn key(uri: &Uri) -> Result<Bytes, Problem> {
    let written = uri.path().strip_prefix(PREFIX).unwrap_or_default();
    let is_whole = |rest: &str| {
        rest.as_bytes().get(..2).is_some_and(|digits| digits.iter().all(u8::is_ascii_hexdigit))
    };
    if !written.split('%').skip(1).all(is_whole) {
        let detail = "the key has a % without two hexadecimal digits; write % itself as %25";
        return Err(Problem::bad_request(detail));
    }
    Ok(percent_decode_str(written).collect::<Vec<u8>>().into())
}

pub(super) fn encode(command: &Command) -> Result<Bytes, Problem> {
    command.encode().map_err(|error| {
        let is_too_large = matches!(error, CommandError::ValueTooLarge { .. });
        let kind = if is_too_large { Kind::TooLarge } else { Kind::BadRequest };
        Problem::new(kind, error.to_string())
    })
}

pub(super) fn wrong_machine() -> Problem {
    Problem::new(
        Kind::ForeignMachine,
        "the cluster seems to run another state machine; use POST /v1/submit and /v1/query",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_percent_decoded_once() {
        for (path, expected) in [
            ("/v1/kv/k", &b"k"[..]),
            ("/v1/kv/a/b//c/", b"a/b//c/"),
            ("/v1/kv//k", b"/k"),
            ("/v1/kv/a%2Fb%20c+d", b"a/b c+d"),
            ("/v1/kv/%FF%00", b"\xff\x00"),
            ("/v1/kv/%2541", b"%41"),
            ("/v1/kv/k?timeout_ms=5", b"k"),
        ] {
            assert_eq!(key(&path.parse().unwrap()).unwrap(), expected, "{path}");
        }
        for path in ["/v1/kv/%", "/v1/kv/%4", "/v1/kv/%zz", "/v1/kv/a%%41"] {
            let problem = key(&path.parse().unwrap()).unwrap_err();
            assert!(problem.detail().contains("%25"), "{path}");
        }
    }
}
