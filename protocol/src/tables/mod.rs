//! The commands, queries and refusals of a *program with tables*, whose data the node keeps.
//!
//! A command or query is a name, its arguments as a JSON object, and options as another one. Both
//! objects can be left out:
//!
//! ```text
//! place {"item": "tea"} {"key": "7f3a"}
//! ```
//!
//! The log contains these texts, so what is accepted must never change without a level.
//!
//! | module | content |
//! |---|---|
//! | [`execution`] | the leader runs an entry, and every copy repeats its writes |
//! | [`rejection`] | the kinds of results that have changed nothing |
//! | [`edits`], [`brakes`], [`lineage`] | the entries of operators: changes of rows, pauses and rollbacks, and the fence |
//! | [`queues`], [`later_effects`] | effects that wait, and those that a restore has lost |
//! | [`live`], [`functions`] | what watchers and monitors learn |
//! | [`recorded_changes`], [`inspection`], [`replay_check`] | what a dry run finds out about a new version |

pub mod brakes;
pub mod edits;
pub mod execution;
pub mod functions;
pub mod inspection;
pub mod later_effects;
pub mod lineage;
pub mod live;
pub mod queues;
pub mod recorded_changes;
pub mod rejection;
pub mod replay_check;

use bytes::Bytes;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

use crate::machine::CommandResult;
use crate::machine::failure::one_line;

/// The query that reads with SQL. Its arguments are `sql` and `values`.
pub const SQL_QUERY: &str = "outrigger.sql";
/// The query that describes the routes of the program.
pub const OPENAPI_QUERY: &str = "outrigger.openapi";
/// The query for the bytes that tables and indexes use. Free pages of the file do not count.
pub const SIZE_QUERY: &str = "outrigger.size";
/// The query for a sentence about the parts of the schema that compute an amount with floats. It is `null` if there are none.
pub const FLOATS_QUERY: &str = "outrigger.floats";
/// The kind of refusal for a name that the program does not have.
pub const UNKNOWN_NAME: &str = "UnknownName";
/// Stands for arguments or a result, for a client below the role `admin`.
pub const HIDDEN: &str = "(only an admin may read this)";
/// Longest idempotency key, in bytes.
pub const MAX_KEY_BYTES: usize = 255;
const MAX_NAME_BYTES: usize = 100;

/// A command or a query.
#[derive(Debug)]
#[non_exhaustive]
pub struct Invocation<'a> {
    /// As the program has declared it.
    pub name: &'a str,
    /// A JSON object, on one line.
    pub args: Box<RawValue>,
    /// The idempotency key of a command.
    pub key: Option<String>,
}

#[derive(Default, Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    key: Option<String>,
}

/// Why a command or query has changed nothing. Encoded as JSON.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Refusal {
    /// Its kind, for programs: the name of an exception, such as `SoldOut`.
    pub error: String,
    /// For people.
    pub detail: String,
    /// The text of a JSON object with the attributes that the program has declared for its clients.
    /// It is a text because clients of 0.1.22 take only texts here.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub attributes: Option<String>,
}

/// Whether a program may give this name to a command, a query or an effect.
pub fn is_name(name: &str) -> bool {
    (1..=MAX_NAME_BYTES).contains(&name.len())
        && name.bytes().all(|it| it == b'_' || it.is_ascii_alphanumeric())
}

/// Returns the first word of a command or query, and the rest.
pub fn split_name(text: &str) -> (&str, &str) {
    let text = text.trim_start_matches('\u{feff}').trim_ascii();
    let end = text.find(|it: char| it == '{' || it.is_ascii_whitespace());
    text.split_at(end.unwrap_or(text.len()))
}

/// Returns a command or a timer as a client below the role `admin` sees it: with its name, and without its arguments.
pub fn without_arguments(text: &str) -> String {
    match split_name(text) {
        (name, _) if is_name(name) => format!("{name} {HIDDEN}"),
        _ => HIDDEN.to_owned(),
    }
}

/// Returns this [`SQL_QUERY`] with the mark by which the node's own tables hide their arguments and results.
/// `None` for any other query, and for one that the tables refuse anyway.
pub fn sql_of_reader(query: &[u8]) -> Option<Bytes> {
    let text = str::from_utf8(query).ok()?;
    (split_name(text).0 == SQL_QUERY).then_some(())?;
    let Invocation { args, .. } = Invocation::parse(query).ok()?;

    // The mark comes first. If the client has sent a member of that name, too, the tables refuse the duplicate.
    let members = args.get().strip_prefix('{')?;
    let comma = if members.trim_ascii_start().starts_with('}') { "" } else { "," };
    Some(format!(r#"{SQL_QUERY} {{"of_reader":true{comma}{members}"#).into())
}

/// Returns arguments as one line, if every reader of JSON can take them.
///
/// # Errors
/// They are no object, are nested too deeply, or have half of a surrogate pair.
pub fn arguments(json: &str) -> serde_json::Result<Box<RawValue>> {
    serde_json::from_str::<Map<String, Value>>(json)?;
    // In JSON, they can only be white space.
    RawValue::from_string(json.replace(['\n', '\r'], ""))
}

impl<'a> Invocation<'a> {
    /// Returns the text of a command or query. `args` must be one JSON object.
    pub fn encode(name: &str, args: &RawValue, key: Option<&str>) -> Bytes {
        let options = key.map(|key| format!(" {}", serde_json::json!({ "key": key })));
        format!("{name} {args}{}", options.unwrap_or_default()).into()
    }

    /// Reads it.
    ///
    /// # Errors
    /// What the client is told.
    pub fn parse(bytes: &'a [u8]) -> Result<Self, Refusal> {
        let invalid = |what: &dyn std::fmt::Display| {
            let example = r#"Write a name and a JSON object, such as: place {"item": "tea"}"#;
            Refusal::new("InvalidArguments", format!("{}. {example}", one_line(&what.to_string())))
        };
        let text = str::from_utf8(bytes).map_err(|_invalid| invalid(&"not UTF-8 text"))?;
        let (name, rest) = split_name(text);
        // The text of an error of the library could change, and with it a result.
        let values = serde_json::Deserializer::from_str(rest).into_iter::<&RawValue>();
        let values: Result<Vec<_>, _> = values.take(3).collect();
        let (args, options) = match values.as_deref() {
            Ok([]) => ("{}", None),
            Ok([args]) => (args.get(), None),
            Ok([args, options]) => (args.get(), Some(options.get())),
            Ok(_) | Err(_) => return Err(invalid(&"the arguments are not JSON")),
        };
        let Ok(args) = arguments(args) else {
            return Err(invalid(
                &"the arguments are no object of valid text and fewer than 128 levels",
            ));
        };
        let Ok(Options { key }) = options.map_or(Ok(Options::default()), serde_json::from_str)
        else {
            return Err(invalid(&r#"after the arguments, only {"key": "TEXT"} may follow"#));
        };
        if key.as_ref().is_some_and(|key| !(1..=MAX_KEY_BYTES).contains(&key.len())) {
            let detail = format!("an idempotency key has 1 to {MAX_KEY_BYTES} bytes");
            return Err(Refusal::new("InvalidArguments", detail));
        }
        Ok(Self { name, args, key })
    }
}

impl Refusal {
    /// Joins the parts.
    pub fn new(error: impl Into<String>, detail: impl Into<String>) -> Self {
        Self { error: error.into(), detail: detail.into(), attributes: None }
    }

    /// Returns `None` for any other reason, such as that of a quarantine.
    pub fn parse(reason: &[u8]) -> Option<Self> {
        serde_json::from_slice(reason).ok()
    }

    /// Returns what the client gets.
    pub fn into_result(self) -> CommandResult {
        CommandResult::Refused(serde_json::to_vec(&self).expect("strings can be encoded").into())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &str) -> Option<(&str, String, Option<String>)> {
        let Invocation { name, args, key } = Invocation::parse(text.as_bytes()).ok()?;
        Some((name, args.to_string(), key))
    }

    #[test]
    fn text_is_read_as_people_write_it() {
        assert_eq!(read("\u{feff} a\r\n"), Some(("a", "{}".into(), None)));
        assert_eq!(read("a{\"b\":\r\n1}"), Some(("a", "{\"b\":1}".into(), None)));
        let text = Invocation::encode("a", &arguments("{}").unwrap(), Some("\"\n"));
        assert_eq!(read(str::from_utf8(&text).unwrap()).unwrap().2.unwrap(), "\"\n");
    }

    /// Found by a review of an update: from 1.0.157 on, `serde_json` would take such stored arguments for damage.
    #[test]
    fn no_key_is_reserved() {
        let args = r#"{"x":{"$serde_json::private::RawValue":"1"}}"#;
        assert_eq!(read(&format!("a {args}")), Some(("a", args.into(), None)));
    }

    #[test]
    fn what_a_program_might_not_read_is_refused() {
        let deep = format!("a {{\"b\":{}{}}}", "[".repeat(200), "]".repeat(200));
        let texts = ["a b", "a []", "a {} {} {}", r#"a {} {"k":1}"#, r#"a {} {"key":""}"#];
        for text in texts.into_iter().chain([&deep, r#"a {"b":"\ud800"}"#, r#"a {"b":NaN}"#]) {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
