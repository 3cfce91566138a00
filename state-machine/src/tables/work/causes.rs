//! The id of an effect is a hash of its *cause*, its name and its arguments.
//!
//! A cluster that is restored to an earlier moment fires the same timers again, but at other entries. An id from the entry would
//! let the receiver charge twice, and one from the place in a list would give another customer's charge the old id. So each
//! timer, effect and workflow keeps a hash, from which those of the work that it plans follow. Such a chain begins at the
//! entry of a command, or at the time of a schedule, and at the cluster that has first had the tables.

use std::borrow::Cow;
use std::collections::BTreeMap;

use protocol::hex::to_hex;
use ring::digest::{Context, SHA256};
use rusqlite::Result;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::tables::sql::Sql;

/// Returns 32 digits. Arguments are among the parts, so nobody must be able to find two with the same hash.
pub(super) fn hash(parts: &[&str]) -> String {
    let mut context = Context::new(&SHA256);
    for part in parts {
        context.update(&(part.len() as u64).to_le_bytes());
        context.update(part.as_bytes());
    }
    to_hex(&context.finish().as_ref()[..16])
}

/// Returns the part of some arguments from which an id follows.
///
/// A library can add a last member with what it has filled in. That can be a random default, which must not change the id after a restore.
pub(super) fn as_asked(args: &str) -> Cow<'_, str> {
    #[derive(Deserialize)]
    struct Filled<'a> {
        #[serde(borrow, rename = "outrigger.exact")]
        notes: &'a RawValue,
    }
    const NOTES_KEY: &str = r#""outrigger.exact":"#;
    let before = || {
        let Filled { notes } =
            args.contains(NOTES_KEY).then(|| serde_json::from_str(args).ok())??;
        args.strip_suffix('}')?.strip_suffix(notes.get())?.strip_suffix(NOTES_KEY)
    };
    before().map_or(args.into(), |it| format!("{}}}", it.trim_end_matches(',')).into())
}

/// Returns the beginning of a chain.
pub(super) fn first(sql: &Sql, event: &str) -> Result<String> {
    let origin: String =
        sql.own("SELECT origin FROM outrigger_facts")?.query_one([], |row| row.get(0))?;
    Ok(hash(&[&origin, event]))
}

/// Gives the work that one run plans its causes.
#[derive(Default)]
pub(super) struct Planned(BTreeMap<String, u64>);

impl Planned {
    /// Only work with the same name and arguments is counted, so a run that now has one item less keeps the other ids.
    pub(super) fn next(&mut self, cause: &str, name: &str, args: &str) -> String {
        let first = hash(&[cause, name, &as_asked(args)]);
        match *self.0.entry(first.clone()).and_modify(|count| *count += 1).or_default() {
            0 => first,
            count => hash(&[&first, &count.to_string()]),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A restore by a later release must give the same ids. Never change them.
    #[test]
    fn ids_stay_and_differ_for_a_repetition() {
        let mut planned = Planned::default();
        let ids = [(); 2].map(|()| planned.next("cause", "charge", "{}"));
        assert_eq!(ids, ["69a0cd810d9554bb7e585540cebf3951", "97d90f995b8e1f02958de00d52a92e32"]);
        assert_ne!(hash(&["ab", "c"]), hash(&["a", "bc"]));
    }

    #[test]
    fn only_the_last_member_of_a_library_is_left_out_of_an_id() {
        let nested = r#"{"a":{"outrigger.exact":1}}"#;
        let all =
            [r#"{"outrigger.exact":{"ref":1}}"#, r#"{"a":",","outrigger.exact":[2]}"#, nested];
        assert_eq!(all.map(as_asked), ["{}", r#"{"a":","}"#, nested]);
    }
}
