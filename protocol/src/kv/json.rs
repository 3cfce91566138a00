//! Commands and answers in JSON. Keys and values have two forms: for example, `value` contains UTF-8
//! text, and `value_hex` contains other bytes in hexadecimal.

use bytes::Bytes;
use serde_json::{Map, Value, json};

use super::answer::{MalformedAnswer, decode_value};
use super::list::{KeyValue, List};
use super::table::{Command, Reply, Slot, VERBS};
use crate::hex::{from_hex, to_hex};
use crate::worded::Worded;

/// Adds `bytes` as the field `name`, or `name_hex` if they are not UTF-8. None becomes `null`.
pub fn with_bytes(mut object: Value, name: &str, bytes: Option<&[u8]>) -> Value {
    match bytes.map(|bytes| str::from_utf8(bytes).map_err(|_not_text| bytes)) {
        None => object[name] = Value::Null,
        Some(Ok(text)) => object[name] = json!(text),
        Some(Err(bytes)) => {
            object[format!("{name}_hex")] = json!(to_hex(bytes));
        }
    }
    object
}

/// Removes the field `name` or `name_hex` and returns its bytes. Returns None if neither exists.
///
/// # Errors
/// Names the invalid field.
pub fn take_bytes(object: &mut Map<String, Value>, name: &str) -> Worded<Option<Bytes>> {
    let name_hex = format!("{name}_hex");
    match (object.remove(name), object.remove(&name_hex)) {
        (None, None) => Ok(None),
        (Some(Value::String(text)), None) => Ok(Some(text.into())),
        (None, Some(Value::String(hex))) => {
            let bytes = from_hex(&hex)
                .ok_or(format!("{name_hex}: write two hexadecimal digits for each byte"))?;
            Ok(Some(bytes))
        }
        _ => Err(format!("{name}: give one string, {name} or {name_hex}")),
    }
}

/// Parses one operation of a transaction.
///
/// # Errors
/// Names the invalid member.
pub fn operation(document: Value) -> Worded<Command> {
    let Value::Object(mut members) = document else {
        return Err("must be an object, such as {\"op\": \"incr\", \"key\": \"n\"}".to_owned());
    };
    let op = members.remove("op").unwrap_or_default();
    let mut key = required(&mut members, "key")?;
    let verb = VERBS.iter().find(|verb| verb.json.is_some_and(|name| op == name));
    let command = verb.ok_or_else(unknown_op)?.command(|slot| {
        match slot {
            Slot::Key(slot) => *slot = std::mem::take(&mut key),
            Slot::Expected(_) if members.get("expected") == Some(&Value::Null) => {
                members.remove("expected");
            }
            Slot::Expected(expected) => *expected = Some(required(&mut members, "expected")?),
            Slot::Value(value) => *value = required(&mut members, "value")?,
            Slot::By(by) => {
                let given = members.remove("by").unwrap_or(json!(1));
                let given = given.as_i64().or_else(|| given.as_str()?.parse().ok());
                *by = given.ok_or("by: must be a 64-bit integer")?;
            }
            Slot::Index(index) => {
                *index = members.remove("index").ok_or("index is missing")?.as_u64();
                index.ok_or("index: must be an integer; 0 if the key must not exist")?;
            }
            Slot::Ttl(ttl_ms) => {
                let given = members.remove("ttl_ms").ok_or("ttl_ms is missing")?.as_u64();
                *ttl_ms = given.ok_or("ttl_ms: must be an integer, 1 or more")?;
            }
            Slot::Range(_) | Slot::Operations(_) | Slot::Request(_) => return Err(unknown_op()),
        }
        Ok(())
    })?;
    match members.keys().next() {
        Some(name) => Err(format!("{name}: unknown member for this operation")),
        None => Ok(command),
    }
}

fn required(members: &mut Map<String, Value>, name: &str) -> Worded<Bytes> {
    take_bytes(members, name)?.ok_or_else(|| format!("{name} is missing"))
}

fn unknown_op() -> String {
    let (conditions, others): (Vec<_>, _) = VERBS.iter().partition(|verb| verb.is_condition());
    let mut names: Vec<_> = others.iter().chain(&conditions).filter_map(|verb| verb.json).collect();
    let last = names.pop().unwrap_or_default();
    format!("op: must be {} or {last}", names.join(", "))
}

impl Reply {
    /// Adds an answer of the form `Removed`, `Number` or `Value` to an object. None becomes `null`.
    ///
    /// # Errors
    /// The answer has another form.
    pub fn add_to(
        self,
        mut object: Value,
        answer: Option<&Bytes>,
    ) -> Result<Value, MalformedAnswer> {
        let parse = |answer: &Bytes| serde_json::from_slice::<i64>(answer).or(Err(MalformedAnswer));
        let number = || answer.map(parse).transpose();
        if let Reply::Number(name) = self {
            object[name] = json!(number()?);
        } else if self == Reply::Removed {
            object["removed"] = json!(number()?.map(|count| count == 1));
        } else if self == Reply::Value {
            object = with_bytes(object, "value", answer.map_or(Ok(None), decode_value)?.as_deref());
        }
        Ok(object)
    }
}

impl List {
    /// Converts to JSON. If there are more pairs, `after` is the last key.
    pub fn to_json(&self) -> Value {
        let pair = |KeyValue { key, value, index }: &KeyValue| {
            let object = with_bytes(json!({ "index": index }), "key", Some(key));
            match value {
                Some(value) => with_bytes(object, "value", Some(value)),
                None => object,
            }
        };
        let pairs: Value = self.pairs.iter().map(pair).collect();
        let object = json!({ "pairs": pairs, "more": self.more });
        match self.pairs.last() {
            Some(last) if self.more => with_bytes(object, "after", Some(&last.key)),
            _ => object,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn operations_with_unknown_members_are_refused() {
        for (document, command) in [
            (json!({ "op": "put", "key": "k", "value": "v" }), "PUT k v"),
            (json!({ "op": "put", "key_hex": "6b", "value_hex": "76" }), "PUT k v"),
            (json!({ "op": "delete", "key": "k" }), "DEL k"),
            (json!({ "op": "incr", "key": "k" }), "INCR k 1"),
            (json!({ "op": "incr", "key": "k", "by": -5 }), "INCR k -5"),
            (json!({ "op": "append", "key": "k", "value": "v" }), "APPEND k v"),
            (json!({ "op": "cas", "key": "k", "expected": "u", "value": "v" }), "CAS k u v"),
            (
                json!({ "op": "cas", "key": "k", "expected": null, "value": "v" }),
                "CAS k --absent v",
            ),
            (json!({ "op": "check", "key": "k", "index": 7 }), "\x01\x09\x01\0k\x07\0\0\0\0\0\0\0"),
        ] {
            assert_eq!(operation(document).unwrap().encode().unwrap(), command);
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
    fn bytes_become_json_text_or_hex() {
        for (bytes, expected) in [
            (&b"a b"[..], json!({ "key": "a b" })),
            (b"", json!({ "key": "" })),
            (b"\x00\xff\x5a", json!({ "key_hex": "00ff5a" })),
        ] {
            let mut object = with_bytes(json!({}), "key", Some(bytes));
            assert_eq!(object, expected);
            let members = object.as_object_mut().unwrap();
            assert_eq!(take_bytes(members, "key").unwrap().as_deref(), Some(bytes));
            assert!(members.is_empty());
        }
        assert_eq!(with_bytes(json!({}), "key", None), json!({ "key": null }));
    }

    #[test]
    fn invalid_json_bytes_are_rejected() {
        for bad in [
            json!({ "key": 5 }),
            json!({ "key": null }),
            json!({ "key": "a", "key_hex": "61" }),
            json!({ "key_hex": "6" }),
            json!({ "key_hex": "+1" }),
            json!({ "key_hex": "ää" }),
        ] {
            let mut object = bad.as_object().unwrap().clone();
            assert!(take_bytes(&mut object, "key").is_err(), "{bad}");
        }
    }
}
