//! Declares a message once, for protobuf and for JSON.
//!
//! The JSON is that of etcd's gateway: 64-bit integers are strings, bytes are base64, enums are
//! names, and fields with their default value are omitted.

use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_STANDARD_NO_PAD};
use bytes::Bytes;
use serde_json::{Map, Value};

use crate::worded::Worded;

/// A message, or one of its fields, as JSON. `names` are those of an enum, by number.
pub trait Json: Default + PartialEq {
    /// Converts to JSON.
    fn to_json(&self, names: &[&str]) -> Value;

    /// Converts from JSON. Unknown fields are ignored.
    ///
    /// # Errors
    /// Names the field, and what it must be.
    fn from_json(value: Value, names: &[&str]) -> Worded<Self>;
}

/// A field is: its number, its name, `as` another name in JSON, its type, its type for prost, and
/// `in` which enum its numbers are.
macro_rules! messages {
    ($($(#[$doc:meta])* $name:ident {$(
        $(#[$field_doc:meta])*
        $tag:tt $field:ident $(as $json:literal)?: $type:ty [$($kind:tt)*] $(in $enum:ident)?,
    )*})*) => {$(
        $(#[$doc])*
        #[derive(Clone, PartialEq, Eq, prost::Message)]
        pub struct $name {$(
            $(#[$field_doc])*
            #[prost($($kind)*, tag = $tag)]
            pub $field: $type,
        )*}

        #[allow(unused_mut, unused_variables, reason = "some messages have no fields")]
        impl $crate::etcd::Json for $name {
            fn to_json(&self, _: &[&str]) -> serde_json::Value {
                let mut members = serde_json::Map::new();
                $(
                    let (name, names) = ([$($json,)? stringify!($field)], [$($enum::NAMES,)? &[]]);
                    $crate::etcd::schema::add(&mut members, name[0], &self.$field, names[0]);
                )*
                members.into()
            }

            fn from_json(value: serde_json::Value, _: &[&str]) -> $crate::worded::Worded<Self> {
                let serde_json::Value::Object(mut members) = value else {
                    return Err("must be an object".to_owned());
                };
                Ok(Self {$(
                    $field: $crate::etcd::schema::take(
                        &mut members,
                        [$($json,)? stringify!($field)][0],
                        [$($enum::NAMES,)? &[]][0],
                    )?,
                )*})
            }
        }
    )*};
}

/// The numbers begin at 0, and have no gaps.
macro_rules! enums {
    ($($name:ident { $($variant:ident = $number:tt $json:literal),* })*) => {$(
        #[derive(Clone, Copy, Debug, PartialEq, Eq, prost::Enumeration)]
        #[repr(i32)]
        pub enum $name { $($variant = $number),* }

        impl $name {
            const NAMES: &[&str] = &[$($json),*];
        }
    )*};
}

pub(super) use {enums, messages};

pub(super) fn add<T: Json>(
    members: &mut Map<String, Value>,
    name: &str,
    field: &T,
    names: &[&str],
) {
    if *field != T::default() {
        members.insert(name.to_owned(), field.to_json(names));
    }
}

/// Clients write `range_end` or `rangeEnd`.
pub(super) fn take<T: Json>(
    members: &mut Map<String, Value>,
    name: &str,
    names: &[&str],
) -> Worded<T> {
    fn letters(name: &str) -> impl Iterator<Item = u8> {
        name.bytes().filter(|byte| *byte != b'_').map(|byte| byte.to_ascii_lowercase())
    }
    let found = members.iter_mut().find(|(written, _)| letters(written).eq(letters(name)));
    match found.map(|(_, value)| value.take()) {
        None | Some(Value::Null) => Ok(T::default()),
        Some(value) => T::from_json(value, names).map_err(|reason| format!("{name}: {reason}")),
    }
}

/// Each type with its form in JSON. Both forms are read.
macro_rules! integers {
    ($($type:ty => $to_json:expr),*) => {$(
        impl Json for $type {
            fn to_json(&self, _: &[&str]) -> Value {
                $to_json(self).into()
            }

            fn from_json(value: Value, _: &[&str]) -> Worded<Self> {
                let parsed = value.as_str().map_or_else(|| value.to_string().parse(), str::parse);
                parsed.map_err(|_other| format!("must be an integer from {} to {}", Self::MIN, Self::MAX))
            }
        }
    )*};
}

integers!(i64 => i64::to_string, u64 => u64::to_string, u32 => u32::clone);

/// An enum.
impl Json for i32 {
    fn to_json(&self, names: &[&str]) -> Value {
        let name = usize::try_from(*self).ok().and_then(|number| names.get(number));
        name.map_or_else(|| (*self).into(), |name| (*name).into())
    }

    fn from_json(value: Value, names: &[&str]) -> Worded<Self> {
        let found = (0..).zip(names).find(|(number, name)| value == **name || value == *number);
        found
            .map(|(number, _)| number)
            .ok_or_else(|| format!("must be one of {}", names.join(", ")))
    }
}

impl Json for bool {
    fn to_json(&self, _: &[&str]) -> Value {
        (*self).into()
    }

    fn from_json(value: Value, _: &[&str]) -> Worded<Self> {
        value.as_bool().ok_or_else(|| "must be true or false".to_owned())
    }
}

impl Json for String {
    fn to_json(&self, _: &[&str]) -> Value {
        self.as_str().into()
    }

    fn from_json(value: Value, _: &[&str]) -> Worded<Self> {
        if let Value::String(text) = value { Ok(text) } else { Err("must be a string".to_owned()) }
    }
}

impl Json for Bytes {
    fn to_json(&self, _: &[&str]) -> Value {
        BASE64_STANDARD.encode(self).into()
    }

    fn from_json(value: Value, names: &[&str]) -> Worded<Self> {
        // The command `base64` breaks its lines.
        let text = String::from_json(value, names)?.replace(['\r', '\n'], "");
        let decoded = BASE64_STANDARD.decode(&text).or_else(|_padding| {
            BASE64_STANDARD_NO_PAD
                .decode(text.trim_end_matches('=').replace('-', "+").replace('_', "/"))
        });
        decoded.map(Self::from).map_err(|_other| "must be base64".to_owned())
    }
}

impl<T: Json> Json for Option<T> {
    fn to_json(&self, names: &[&str]) -> Value {
        self.as_ref().map_or(Value::Null, |it| it.to_json(names))
    }

    fn from_json(value: Value, names: &[&str]) -> Worded<Self> {
        T::from_json(value, names).map(Some)
    }
}

impl<T: Json> Json for Box<T> {
    fn to_json(&self, names: &[&str]) -> Value {
        T::to_json(self, names)
    }

    fn from_json(value: Value, names: &[&str]) -> Worded<Self> {
        T::from_json(value, names).map(Box::new)
    }
}

impl<T: Json> Json for Vec<T> {
    fn to_json(&self, names: &[&str]) -> Value {
        self.iter().map(|item| item.to_json(names)).collect()
    }

    fn from_json(value: Value, names: &[&str]) -> Worded<Self> {
        let Value::Array(items) = value else { return Err("must be a list".to_owned()) };
        items.into_iter().map(|item| T::from_json(item, names)).collect()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::etcd::messages::{LeaseGrantRequest, RangeRequest, TxnRequest};

    fn rewritten<T: Json>(value: Value) -> Result<Value, String> {
        T::from_json(value, &[]).map(|message| message.to_json(&[]))
    }

    #[test]
    fn json_is_read_as_clients_write_it_and_written_as_etcd_does() {
        let range = json!({"key": "YQ", "rangeEnd": "_-8=", "limit": 3, "revision": "0", "sort_order": 2,
            "keys_only": null, "new_field": [1]});
        let expected =
            json!({"key": "YQ==", "range_end": "/+8=", "limit": "3", "sort_order": "DESCEND"});
        assert_eq!(rewritten::<RangeRequest>(range), Ok(expected));
        assert_eq!(rewritten::<LeaseGrantRequest>(json!({"TTL": 30})), Ok(json!({"TTL": "30"})));
        let txn = json!({"compare": [{"target": "MOD"}], "success": [{"request_txn": {}}]});
        assert_eq!(rewritten::<TxnRequest>(txn.clone()), Ok(txn));
    }

    #[test]
    fn invalid_json_names_its_field() {
        for (txn, reason) in [
            (json!([]), "must be an object"),
            (json!({"compare": {}}), "compare: must be a list"),
            (json!({"compare": [{"target": "AGE"}]}), "compare: target: must be one of VERSION"),
            (json!({"compare": [{"version": 1.5}]}), "compare: version: must be an integer"),
            (
                json!({"failure": [{"request_put": {"key": "a b"}}]}),
                "failure: request_put: key: must be base64",
            ),
        ] {
            let error = rewritten::<TxnRequest>(txn).unwrap_err();
            assert!(error.starts_with(reason), "{error}");
        }
    }
}
