//! Conditional requests. The `ETag` of a key is the log index of its last change.

use axum::http::header::{
    ETAG, IF_MATCH, IF_MODIFIED_SINCE, IF_NONE_MATCH, IF_RANGE, IF_UNMODIFIED_SINCE,
};
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use axum::response::Response;
use bytes::Bytes;
use protocol::kv::command::Command;

use super::headers::{positive, single_value};
use super::problem::Problem;

/// Returns the condition of a write to this key. Unsupported conditions are refused, because
/// ignoring them could lose an update.
pub(super) fn of_write(headers: &HeaderMap, key: &Bytes) -> Result<Option<Command>, Problem> {
    if [IF_MODIFIED_SINCE, IF_UNMODIFIED_SINCE, IF_RANGE]
        .iter()
        .any(|name| headers.contains_key(name))
    {
        return Err(unsupported());
    }
    let index = match (single_value(headers, &IF_MATCH)?, single_value(headers, &IF_NONE_MATCH)?) {
        (None, None) => return Ok(None),
        (Some("*"), None) => None,
        (None, Some("*")) => Some(0),
        (Some(tag), None) => Some(index(tag).ok_or_else(unsupported)?),
        (_, Some(_)) => return Err(unsupported()),
    };
    Ok(Some(Command::Check { key: key.clone(), index }))
}

/// Refuses all conditions, for routes that support none.
pub(super) fn refuse(headers: &HeaderMap) -> Result<(), Problem> {
    match of_write(headers, &Bytes::new()) {
        Ok(None) => Ok(()),
        Ok(Some(_)) | Err(_) => Err(Problem::bad_request(
            "this route does not support conditional headers; PUT and DELETE /v1/kv/KEY do",
        )),
    }
}

/// Returns whether `If-Match` allows a read of this version. Weak tags never match.
pub(super) fn is_wanted(headers: &HeaderMap, index: u64) -> bool {
    !headers.contains_key(IF_MATCH)
        || tags(headers, IF_MATCH).any(|tag| tag == "*" || self::index(tag) == Some(index))
}

/// Returns whether the client of a read already has this version.
pub(super) fn is_known(headers: &HeaderMap, index: u64) -> bool {
    let known = |tag: &str| tag == "*" || self::index(tag.trim_start_matches("W/")) == Some(index);
    tags(headers, IF_NONE_MATCH).any(known)
}

fn tags(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lists = headers.get_all(name).into_iter().filter_map(|list| list.to_str().ok());
    lists.flat_map(|list| list.split(',')).map(str::trim)
}

pub(super) fn with_etag(mut response: Response, index: u64) -> Response {
    // Digits and quotes are always valid in a header.
    if let Ok(etag) = HeaderValue::try_from(format!("\"{index}\"")) {
        response.headers_mut().insert(ETAG, etag);
    }
    response
}

fn index(tag: &str) -> Option<u64> {
    positive(tag.strip_prefix('"')?.strip_suffix('"')?)
}

fn unsupported() -> Problem {
    let detail = "a write supports one of these conditions: If-Match with one ETag from GET, \
                  If-Match: *, If-None-Match: *";
    Problem::bad_request(detail)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::http::headers::tests::of as headers;

    #[test]
    fn unsupported_write_conditions_are_refused() {
        let key = Bytes::from_static(b"k");
        let check = |index| Some(Command::Check { key: key.clone(), index });
        for (fields, expected) in [
            (&[][..], None),
            (&[(IF_MATCH, "\"12\"")], check(Some(12))),
            (&[(IF_MATCH, "*")], check(None)),
            (&[(IF_NONE_MATCH, "*")], check(Some(0))),
        ] {
            assert_eq!(of_write(&headers(fields), &key).unwrap(), expected, "{fields:?}");
            assert_eq!(refuse(&headers(fields)).is_ok(), expected.is_none(), "{fields:?}");
        }
        for fields in [
            &[(IF_MATCH, "12")][..],
            &[(IF_MATCH, "W/\"12\"")],
            &[(IF_MATCH, "\"12\", \"13\"")],
            &[(IF_MATCH, "\"12\""), (IF_MATCH, "\"13\"")],
            &[(IF_MATCH, "\"0\"")],
            &[(IF_MATCH, "\"+1\"")],
            &[(IF_MATCH, "\"abc\"")],
            &[(IF_MATCH, "")],
            &[(IF_NONE_MATCH, "\"12\"")],
            &[(IF_MATCH, "*"), (IF_NONE_MATCH, "*")],
            &[(IF_MATCH, "*"), (IF_UNMODIFIED_SINCE, "Thu, 01 Jan 1970 00:00:00 GMT")],
            &[(IF_MODIFIED_SINCE, "Thu, 01 Jan 1970 00:00:00 GMT")],
        ] {
            assert!(of_write(&headers(fields), &key).is_err(), "{fields:?}");
            assert!(refuse(&headers(fields)).is_err(), "{fields:?}");
        }
    }

    #[test]
    fn if_none_match_recognizes_known_versions() {
        for (tags, known) in [
            ("\"12\"", true),
            ("W/\"12\"", true),
            ("\"11\", \"12\"", true),
            ("*", true),
            ("\"11\"", false),
            ("12", false),
        ] {
            assert_eq!(is_known(&headers(&[(IF_NONE_MATCH, tags)]), 12), known, "{tags}");
        }
        assert!(!is_known(&HeaderMap::new(), 12));
    }
}
