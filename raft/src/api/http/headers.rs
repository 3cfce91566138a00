//! Outrigger's HTTP headers.

use axum::http::{HeaderMap, HeaderName};
use protocol::client::SESSION_WINDOW;

use super::problem::Problem;

/// Request: the session, 16 hexadecimal digits.
pub(super) const SESSION: HeaderName = HeaderName::from_static("outrigger-session");
/// Request: the sequence number of the command in its session, from 1.
pub(super) const SEQUENCE: HeaderName = HeaderName::from_static("outrigger-sequence");
/// Request: the client has the answers to all lower sequence numbers.
pub(super) const ACKED_BELOW: HeaderName = HeaderName::from_static("outrigger-acked-below");
/// Request: whether this node may forward the request; `yes` or `no`.
pub(super) const FORWARD: HeaderName = HeaderName::from_static("outrigger-forward");
/// Response: log index of the command, or the index up to which a read saw the log.
pub(super) const INDEX: HeaderName = HeaderName::from_static("outrigger-index");
/// Response to a read with `max_stale_ms`: how old the answer can be, in milliseconds.
pub(super) const STALE_MS: HeaderName = HeaderName::from_static("outrigger-stale-ms");
/// Response: `not-kept` if the result of a repeated command is no longer known.
pub(super) const RESULT: HeaderName = HeaderName::from_static("outrigger-result");
/// Response: URL of the leader.
pub(super) const LEADER: HeaderName = HeaderName::from_static("outrigger-leader");

/// The place of a command in its session. All zero without a session.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct SessionHeaders {
    pub(super) session: u64,
    pub(super) sequence: u64,
    pub(super) acked_below: u64,
}

/// Reads the session and the sequence number of a command.
pub(super) fn command_id(headers: &HeaderMap) -> Result<SessionHeaders, Problem> {
    let session = single_value(headers, &SESSION)?.map(named_session).transpose()?;
    let sequence =
        single_value(headers, &SEQUENCE)?.map(|text| number(&SEQUENCE, text)).transpose()?;
    let acked_below = single_value(headers, &ACKED_BELOW)?.map(|text| number(&ACKED_BELOW, text));
    let acked_below = acked_below.transpose()?;
    match (session, sequence, acked_below) {
        (None, None, None) => Ok(SessionHeaders::default()),
        (Some(session), Some(sequence), acked_below) => {
            if acked_below.is_some_and(|acked_below| acked_below > sequence) {
                return Err(invalid(
                    &ACKED_BELOW,
                    "must not be above the sequence number of this command",
                ));
            }
            let oldest_kept = sequence.saturating_sub(SESSION_WINDOW - 1).max(1);
            Ok(SessionHeaders {
                session,
                sequence,
                acked_below: acked_below.unwrap_or(oldest_kept),
            })
        }
        (None, _, _) => Err(invalid(&SESSION, "missing; get a session with POST /v1/sessions")),
        (Some(_), None, _) => {
            Err(invalid(&SEQUENCE, "missing; number the commands of a session from 1"))
        }
    }
}

/// Returns whether this node may forward the request to the leader.
pub(super) fn forward(headers: &HeaderMap) -> Result<bool, Problem> {
    match single_value(headers, &FORWARD)? {
        None | Some("yes") => Ok(true),
        Some("no") => Ok(false),
        Some(_) => Err(invalid(&FORWARD, "must be yes or no")),
    }
}

/// Parses a session number: 16 hexadecimal digits, not zero.
pub(super) fn session_number(text: &str) -> Option<u64> {
    let is_hex = text.len() == 16 && text.bytes().all(|byte| byte.is_ascii_hexdigit());
    let number = if is_hex { u64::from_str_radix(text, 16).ok() } else { None };
    number.filter(|number| *number != 0)
}

fn named_session(text: &str) -> Result<u64, Problem> {
    session_number(text).ok_or_else(|| {
        invalid(&SESSION, "must be a session from POST /v1/sessions, 16 hexadecimal digits")
    })
}

fn number(name: &HeaderName, text: &str) -> Result<u64, Problem> {
    positive(text)
        .ok_or_else(|| invalid(name, "must be a decimal number from 1 to 18446744073709551615"))
}

/// Parses a decimal number from 1, without a sign.
pub(super) fn positive(text: &str) -> Option<u64> {
    let is_decimal = text.bytes().all(|byte| byte.is_ascii_digit());
    text.parse().ok().filter(|number| is_decimal && *number != 0)
}

/// Returns the value of a header, if it is present. Refuses repeated headers.
pub(super) fn single_value<'h>(
    headers: &'h HeaderMap,
    name: &HeaderName,
) -> Result<Option<&'h str>, Problem> {
    let mut values = headers.get_all(name).iter();
    let Some(value) = values.next() else { return Ok(None) };
    if values.next().is_some() {
        return Err(invalid(name, "must not be given more than once"));
    }
    value.to_str().map(Some).map_err(|_not_text| invalid(name, "must be plain text"))
}

fn invalid(name: &HeaderName, reason: &str) -> Problem {
    Problem::bad_request(format!("header {name}: {reason}"))
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(crate) fn of(fields: &[(HeaderName, &str)]) -> HeaderMap {
        let mut headers = HeaderMap::new();
        for (name, value) in fields {
            headers.append(name, value.parse().unwrap());
        }
        headers
    }

    const ID: &str = "000000000000002a";

    #[test]
    fn session_and_sequence_headers_are_parsed() {
        let named = |sequence, acked_below| SessionHeaders { session: 0x2a, sequence, acked_below };
        for (fields, expected) in [
            (&[][..], SessionHeaders::default()),
            (&[(SESSION, ID), (SEQUENCE, "7")], named(7, 1)),
            (&[(SESSION, ID), (SEQUENCE, "1024")], named(1024, 1)),
            (&[(SESSION, ID), (SEQUENCE, "1025")], named(1025, 2)),
            (&[(SESSION, ID), (SEQUENCE, "7"), (ACKED_BELOW, "7")], named(7, 7)),
        ] {
            assert_eq!(command_id(&of(fields)).unwrap(), expected, "{fields:?}");
        }
    }

    #[test]
    fn invalid_session_headers_are_refused_by_name() {
        for (fields, named) in [
            (&[(SEQUENCE, "1")][..], "outrigger-session: missing"),
            (&[(ACKED_BELOW, "1")], "outrigger-session: missing"),
            (&[(SESSION, ID)], "outrigger-sequence: missing"),
            (&[(SESSION, "2a"), (SEQUENCE, "1")], "outrigger-session"),
            (&[(SESSION, "+00000000000002a"), (SEQUENCE, "1")], "outrigger-session"),
            (&[(SESSION, "0000000000000000"), (SEQUENCE, "1")], "outrigger-session"),
            (&[(SESSION, ID), (SESSION, ID), (SEQUENCE, "1")], "more than once"),
            (&[(SESSION, ID), (SEQUENCE, "0")], "outrigger-sequence"),
            (&[(SESSION, ID), (SEQUENCE, "+1")], "outrigger-sequence"),
            (&[(SESSION, ID), (SEQUENCE, "18446744073709551616")], "outrigger-sequence"),
            (&[(SESSION, ID), (SEQUENCE, "1"), (ACKED_BELOW, "2")], "outrigger-acked-below"),
        ] {
            let problem = command_id(&of(fields)).unwrap_err();
            assert!(problem.detail().contains(named), "{fields:?}: {}", problem.detail());
        }
        let obscure = HeaderMap::from_iter([(SESSION, vec![0xff].try_into().unwrap())]);
        assert!(command_id(&obscure).unwrap_err().detail().contains("must be plain text"));
    }

    #[test]
    fn forwarding_is_allowed_by_default() {
        assert!(forward(&of(&[])).unwrap());
        assert!(forward(&of(&[(FORWARD, "yes")])).unwrap());
        assert!(!forward(&of(&[(FORWARD, "no")])).unwrap());
        assert!(forward(&of(&[(FORWARD, "false")])).is_err());
    }
}
