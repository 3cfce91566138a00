//! The operation `edit` of `POST /v1/kv`: sets the value of a key, and keeps its time to live or lease.
//!
//! Only a request of etcd's API can do that. It would make a store begin its history, so a key without
//! a lease gets a plain `put`.

use axum::response::Response;
use bytes::Bytes;
use protocol::etcd::messages::{Compare, CompareTarget, PutRequest, RangeRequest, TxnRequest};
use protocol::etcd::{Call, KeyRange, Request};
use protocol::kv::command::Command;
use protocol::kv::json::take_bytes;
use serde_json::{Map, Value, json};

use super::api::{Answered, Api, Applied, RequestOptions};
use super::body;
use super::kv::{encode, transact, wrong_machine};
use super::problem::{Kind, Problem};

pub(super) async fn edit(
    api: &Api,
    options: RequestOptions,
    members: Map<String, Value>,
) -> Result<Response, Problem> {
    let (key, seen, value) = parse(members)?;
    let expires = has_lease(api, options, key.clone()).await?;
    let index = if expires {
        put_with_lease(api, options, key, seen, value).await?
    } else {
        let check = Command::Check { key: key.clone(), index: Some(seen) };
        transact(api, options, vec![check, Command::Put { key, value }]).await?.0
    };
    Ok(body::json(index, &json!({ "index": index, "expires": expires })))
}

fn parse(mut members: Map<String, Value>) -> Result<(Bytes, u64, Bytes), Problem> {
    let missing = |name| Problem::bad_request(format!("{name} is missing"));
    let mut bytes = |name| take_bytes(&mut members, name).map_err(Problem::bad_request);
    let key = bytes("key")?.ok_or_else(|| missing("key"))?;
    let value = bytes("value")?.ok_or_else(|| missing("value"))?;
    let index = members.remove("index").ok_or_else(|| missing("index"))?.as_u64();
    let no_integer = "index: must be an integer; 0 if the key must not exist";
    let index = index.ok_or_else(|| Problem::bad_request(no_integer))?;
    match members.keys().find(|name| *name != "op") {
        Some(name) => {
            Err(Problem::bad_request(format!("{name}: unknown member for this operation")))
        }
        None => Ok((key, index, value)),
    }
}

async fn has_lease(api: &Api, options: RequestOptions, key: Bytes) -> Result<bool, Problem> {
    let range = Request::from(RangeRequest { keys_only: true, ..KeyRange::of_key(key).into() });
    match api.query(options, encode(&Command::Etcd(range.into()))?).await {
        Ok(Answered { index, result, .. }) => {
            let part = RangeRequest::decode_answer(result).or(Err(wrong_machine().at(index)))?;
            Ok(part.found.kvs.iter().any(|pair| pair.lease != 0))
        }
        // A store without a history has no leases. Any other refusal holds for the write, too.
        Err(problem) if problem.is(Kind::RefusedByMachine) => Ok(false),
        Err(problem) => Err(problem),
    }
}

async fn put_with_lease(
    api: &Api,
    options: RequestOptions,
    key: Bytes,
    seen: u64,
    value: Bytes,
) -> Result<u64, Problem> {
    let is_unchanged = Compare {
        target: CompareTarget::Mod.into(),
        key: key.clone(),
        mod_revision: seen.cast_signed(),
        ..Compare::default()
    };
    let put = PutRequest { key, value, ignore_lease: true, ..PutRequest::default() };
    let txn =
        TxnRequest { compare: vec![is_unchanged], success: vec![put.into()], failure: vec![] };
    let command = encode(&Command::Etcd(Request::from(txn).into()))?;
    let Applied { index, result } =
        api.submit(options, command).await.map_err(Problem::may_still_fail)?;
    let problem = match result.map(TxnRequest::decode_answer) {
        Some(Ok(answer)) if answer.succeeded => return Ok(index),
        Some(Ok(_)) => Problem::new(Kind::PreconditionFailed, "the key has another index"),
        Some(Err(_malformed)) => wrong_machine().already_applied(),
        None => Problem::new(Kind::ResultNotKept, "it is no longer known whether the key was set"),
    };
    Err(problem.at(index))
}
