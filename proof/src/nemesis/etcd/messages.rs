//! Answers in etcd's JSON. Numbers are strings, bytes are base64, and default values are omitted.

use std::fmt::Display;
use std::str::FromStr;

use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde::de::{Error as _, IgnoredAny};
use serde::{Deserialize, Deserializer};

/// The fields of all answers that a run reads.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
#[allow(clippy::struct_excessive_bools, reason = "etcd's fields")]
pub(super) struct Answer {
    pub(super) header: Header,
    pub(super) kvs: Vec<Pair>,
    #[serde(deserialize_with = "number")]
    pub(super) count: usize,
    pub(super) more: bool,
    #[serde(deserialize_with = "number")]
    pub(super) deleted: u64,
    pub(super) succeeded: bool,
    pub(super) responses: Vec<TxnResponse>,
    #[serde(rename = "ID", deserialize_with = "number")]
    pub(super) lease: i64,
    #[serde(rename = "TTL", deserialize_with = "number")]
    pub(super) ttl_s: u64,
    pub(super) leases: Vec<IgnoredAny>,
    pub(super) events: Vec<Event>,
    pub(super) created: bool,
    pub(super) canceled: bool,
    #[serde(deserialize_with = "number")]
    pub(super) compact_revision: u64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Header {
    #[serde(deserialize_with = "number")]
    pub(super) revision: u64,
}

#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct TxnResponse {
    pub(super) response_range: Answer,
}

/// A key with its value.
#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Pair {
    #[serde(deserialize_with = "text")]
    pub(super) key: String,
    #[serde(deserialize_with = "text")]
    pub(super) value: String,
    #[serde(deserialize_with = "number")]
    pub(super) create_revision: u64,
    #[serde(deserialize_with = "number")]
    pub(super) mod_revision: u64,
    #[serde(deserialize_with = "number")]
    pub(super) version: u64,
    /// 0 if the key has no lease.
    #[serde(deserialize_with = "number")]
    pub(super) lease: i64,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Deserialize)]
#[serde(default)]
pub(super) struct Event {
    #[serde(rename = "type")]
    pub(super) kind: EventKind,
    pub(super) kv: Pair,
    pub(super) prev_kv: Option<Pair>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "UPPERCASE")]
pub(super) enum EventKind {
    #[default]
    Put,
    Delete,
}

pub(super) fn base64(text: &str) -> String {
    BASE64_STANDARD.encode(text)
}

/// Returns the `range_end` of a prefix that ends with a slash.
pub(super) fn range_end(prefix: &str) -> String {
    base64(&format!("{}0", prefix.strip_suffix('/').expect("a prefix ends with a slash")))
}

fn number<'de, D: Deserializer<'de>, N: FromStr<Err: Display>>(from: D) -> Result<N, D::Error> {
    String::deserialize(from)?.parse().map_err(D::Error::custom)
}

fn text<'de, D: Deserializer<'de>>(from: D) -> Result<String, D::Error> {
    let bytes = BASE64_STANDARD.decode(String::deserialize(from)?).map_err(D::Error::custom)?;
    String::from_utf8(bytes).map_err(D::Error::custom)
}
