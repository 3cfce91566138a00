//! The checksum of a saved state, by which the copies are compared.
//!
//! Equal states need not be saved as equal bytes: a hash map has another order in each process. So
//! the members of a JSON object count in any order. The state is read as a stream, and never held
//! in memory. Nodes of two releases compare these numbers, so the calculation must never change.

use std::fmt;
use std::io::{self, BufReader, Read};

use protocol::compat::Worded;
use serde::Deserialize;
use serde::de::{DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use serde_json::Value;
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed as hash};

const BUFFER_BYTES: usize = 64 << 10;
/// A helper file can write a text that begins like this before the state.
const HEADER: &[u8] = b"\"outrigger-";
/// Names the JSON value before it: the timers and effects that are saved after a state.
pub(crate) const TRAILER_NAME: &str = "outrigger-agenda-1";

/// What two saved states must have in common to be equal.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Equality {
    /// All bytes.
    Bytes,
    /// Their JSON, with the members of objects in any order.
    Json,
    /// The same, also with the items of arrays in any order: an array may be a set.
    UnorderedJson,
}

/// The state of a [`Machine`](crate::machine::Machine), saved to be compared.
pub struct Comparable {
    /// Another thread reads it, as it reads a snapshot.
    pub saved: Box<dyn Read + Send>,
    /// How it is compared.
    pub equality: Equality,
}

impl Comparable {
    /// Reads the whole state. The error says why it has no checksum.
    #[doc(hidden)]
    pub fn checksum(self) -> Worded<u64> {
        let sum = match self.equality {
            Equality::Bytes => of_bytes(self.saved),
            Equality::Json => of_json(self.saved, Json { is_ordered: true }),
            Equality::UnorderedJson => of_json(self.saved, Json { is_ordered: false }),
        };
        sum.map_err(|error| error.to_string())
    }
}

fn of_bytes(mut saved: impl Read) -> io::Result<u64> {
    let (mut sum, mut buffer) = (Xxh3::new(), vec![0; BUFFER_BYTES]);
    while let bytes @ 1.. = saved.read(&mut buffer)? {
        sum.update(&buffer[..bytes]);
    }
    Ok(sum.digest())
}

fn of_json(mut saved: impl Read, value: Json) -> io::Result<u64> {
    let mut start = Vec::new();
    saved.by_ref().take(HEADER.len() as u64).read_to_end(&mut start)?;
    let saved = BufReader::with_capacity(BUFFER_BYTES, start.as_slice().chain(saved));
    let mut json = serde_json::Deserializer::from_reader(saved);
    let mut read = || {
        let mut sum = value.deserialize(&mut json)?;
        if start == HEADER && json.end().is_err() {
            // In its tables, the place of an item has a meaning.
            sum = Json { is_ordered: true }.deserialize(&mut json)?;
        }
        if json.end().is_err() {
            // Timers and effects can follow the state.
            sum = mix(sum, value.deserialize(&mut json)?);
            let (name, _bytes) = <(String, u64)>::deserialize(&mut json)?;
            if name != TRAILER_NAME {
                return Err(serde::de::Error::custom("more than one value"));
            }
        }
        json.end().map(|()| sum)
    };
    read().map_err(|error| match error.io_error_kind() {
        Some(_) => error.into(),
        None => io::Error::other(format!(
            "the saved state is not JSON ({error}). If equal states are saved as equal bytes, the \
             program can say so in `hello`: \"compare\": \"bytes\""
        )),
    })
}

/// Reads a JSON value, and returns its checksum. The first argument of `mix` names its type.
#[derive(Clone, Copy)]
struct Json {
    is_ordered: bool,
}

fn mix(first: u64, second: u64) -> u64 {
    hash(&second.to_le_bytes(), first)
}

impl<'de> DeserializeSeed<'de> for Json {
    type Value = u64;

    fn deserialize<D: Deserializer<'de>>(self, json: D) -> Result<u64, D::Error> {
        json.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Json {
    type Value = u64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E>(self) -> Result<u64, E> {
        Ok(mix(1, 0))
    }

    fn visit_bool<E>(self, value: bool) -> Result<u64, E> {
        Ok(mix(2, value.into()))
    }

    fn visit_u64<E>(self, value: u64) -> Result<u64, E> {
        Ok(mix(3, value))
    }

    fn visit_i64<E>(self, value: i64) -> Result<u64, E> {
        Ok(mix(4, value.cast_unsigned()))
    }

    fn visit_f64<E>(self, value: f64) -> Result<u64, E> {
        Ok(mix(5, value.to_bits()))
    }

    fn visit_str<E>(self, value: &str) -> Result<u64, E> {
        Ok(mix(6, hash(value.as_bytes(), 0)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<u64, A::Error> {
        let mut sum = 0;
        while let Some(item) = items.next_element_seed(self)? {
            sum = if self.is_ordered { mix(sum, item) } else { item.wrapping_add(sum) };
        }
        Ok(mix(7, sum))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<u64, A::Error> {
        let mut sum = 0;
        while let Some((key, value)) = members.next_entry_seed(self, self)? {
            sum = mix(key, value).wrapping_add(sum);
        }
        Ok(mix(8, sum))
    }
}

impl Equality {
    /// Reads `compare` of `hello`. By default, a durable program is not compared: all of its copies
    /// would stop at the same time, for as long as a backup takes.
    pub(crate) fn from_hello(compare: &Value, is_durable: bool) -> Option<Self> {
        match compare.as_str() {
            Some("bytes") => Some(Self::Bytes),
            Some("json") => Some(Self::Json),
            Some("unordered") => Some(Self::UnorderedJson),
            Some("never") => None,
            _ => (!is_durable).then_some(Self::UnorderedJson),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Equality::{Bytes, Json, UnorderedJson};
    use super::*;

    fn sum(saved: &'static str, equality: Equality) -> Result<u64, String> {
        Comparable { saved: Box::new(saved.as_bytes()), equality }.checksum()
    }

    #[test]
    fn states_are_equal_as_far_as_the_program_says() {
        for (first, second, equal_as) in [
            (r#"{"a":1,"b":[2]}"#, r#"{ "b": [2], "\u0061": 1 }"#, &[Json, UnorderedJson][..]),
            ("[1,[2,3]]", "[[3,2],1]", &[UnorderedJson]),
            (r#"{"a":1,"b":2}"#, r#"{"a":2,"b":1}"#, &[]),
            ("[[1,2],[3,4]]", "[[1,3],[2,4]]", &[]),
            ("[1,1]", "[]", &[]),
            ("[]", "{}", &[]),
            ("1", "\"1\"", &[]),
            ("0.1", "0.10000000000000002", &[]),
            ("\"outrigger-x\"\n[1,2]", "\"outrigger-x\"\n[2,1]", &[]),
            ("\"outrigger-x\"", "\"outrigger-x\"", &[Bytes, Json, UnorderedJson]),
        ] {
            for equality in [Bytes, Json, UnorderedJson] {
                let is_equal = sum(first, equality).unwrap() == sum(second, equality).unwrap();
                assert_eq!(is_equal, equal_as.contains(&equality), "{first} {second} {equality:?}");
            }
        }
    }

    #[test]
    fn timers_and_effects_after_the_state_count() {
        let with = |state, timer| {
            let saved = format!("{state}\n{{\"timers\":[{timer}]}}\n[\"{TRAILER_NAME}\",  9]\n");
            sum(saved.leak(), Json).unwrap()
        };
        for state in ["1", "\"outrigger-x\"\n[1,2]"] {
            assert_eq!(with(state, 5), with(state, 5));
            assert_ne!(with(state, 5), with(state, 6));
            assert_ne!(with(state, 5), with("2", 5));
        }
    }

    #[test]
    fn other_formats_have_no_checksum_as_json() {
        let deep = "[".repeat(100_000).leak();
        for saved in ["", "SQLite format 3", "{\"a\":1}\n{\"b\":2}", "[1,", "1 2 [\"x\",3]", deep] {
            assert!(sum(saved, Json).unwrap_err().contains("is not JSON"), "{saved:.20}");
        }
    }

    #[test]
    fn checksums_are_those_of_earlier_releases() {
        let saved = r#"{"a":[null,true,1,-1,0.5,"x"]}"#;
        assert_eq!(
            [Bytes, Json, UnorderedJson].map(|it| sum(saved, it).unwrap()),
            [12_173_713_846_727_197_781, 15_292_204_637_139_539_726, 1_374_114_976_981_434_497]
        );
    }
}
