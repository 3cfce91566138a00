//! The two ways to stop a bad version: a *pause* of a function, and a *rollback* to an earlier version.
//!
//! Both count from the commit of their entry, and not from its run, which may wait behind the very commands that they are to
//! stop. So they belong to the session table of `raft`. Snapshots contain [`Brakes`] as JSON, so a new field needs a default.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::client::backups::age_text;
use crate::machine::versions::Version;

/// Most functions that are paused at a time.
pub const MAX_PAUSED: usize = 1000;
/// A node keeps so many copies of versions.
const MAX_VERSIONS: usize = 16;

/// What the log has decided about pauses and rollbacks.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Brakes {
    /// The paused functions, by name.
    pub functions: BTreeMap<String, Pause>,
    /// Whether all effects are paused.
    pub effects: Option<Pause>,
    /// The last entry that has ended a pause.
    pub resumed_at: u64,
    /// The versions that have run before the present one, the oldest first.
    pub earlier: Vec<Version>,
    /// The versions that were rolled back. Only an operator's `upgrade --force` brings one back.
    pub barred: Vec<Version>,
    /// Whether the present version has come by a rollback.
    pub is_rolled_back: bool,
}

/// Who has paused something, and when.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pause {
    /// The operator.
    pub user: String,
    /// By the cluster's time.
    pub since_ms: u64,
}

/// The answer to a rollback.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Rollback {
    /// The version that the cluster runs now.
    pub version: Version,
    /// The version that is barred. `None` if nothing was changed.
    pub barred: Option<Version>,
    /// What the tables keep of later versions, such as their migrations.
    pub staying: Vec<String>,
}

/// Returns what a pause stops: this function, or else all effects.
pub fn subject(function: Option<&str>) -> String {
    function.map_or_else(|| "all effects".to_owned(), |name| format!("the function {name}"))
}

impl Brakes {
    /// Returns the pause of this function, or else that of all effects.
    pub fn pause_of(&self, function: Option<&str>) -> Option<&Pause> {
        function.map_or(self.effects.as_ref(), |name| self.functions.get(name))
    }

    /// Returns each pause, with its function.
    pub fn pauses(&self) -> impl Iterator<Item = (Option<&str>, &Pause)> {
        let functions = self.functions.iter().map(|(name, it)| (Some(&**name), it));
        self.effects.iter().map(|it| (None, it)).chain(functions)
    }

    /// Whether no effect of this name may start.
    pub fn stops_effect(&self, name: &str) -> bool {
        self.effects.is_some() || self.functions.contains_key(name)
    }

    /// A repetition changes nothing.
    pub fn pause(&mut self, function: Option<String>, pause: Pause) {
        match function {
            Some(_) if self.functions.len() >= MAX_PAUSED => {}
            Some(name) => _ = self.functions.entry(name).or_insert(pause),
            None => _ = self.effects.get_or_insert(pause),
        }
    }

    /// The entry with this index ends a pause.
    pub fn resume(&mut self, function: Option<&str>, index: u64) {
        let ended = match function {
            Some(name) => self.functions.remove(name),
            None => self.effects.take(),
        };
        self.resumed_at = ended.map_or(self.resumed_at, |_| index);
    }

    /// An upgrade replaces a version. One that `has_run` no entry, because its migrations have failed, is none to go back to.
    pub fn upgrade(&mut self, (old, new): (Version, Version), has_run: bool) {
        // The nodes have gone back by themselves, so a `rollback` must not go further.
        let has_come_back = !has_run && self.earlier.last() == Some(&new);
        self.earlier.retain(|it| *it != new);
        self.earlier.extend((has_run && old != new).then_some(old));
        self.settle(new, has_come_back);
    }

    /// A rollback replaces a version. The versions after its target are no longer earlier ones.
    pub fn roll_back(&mut self, bad: Version, target: Version) {
        if let Some(at) = self.earlier.iter().position(|it| *it == target) {
            self.earlier.truncate(at);
        }
        self.barred.push(bad);
        self.settle(target, true);
    }

    fn settle(&mut self, present: Version, is_rolled_back: bool) {
        self.barred.retain(|it| *it != present);
        self.is_rolled_back = is_rolled_back;
        for all in [&mut self.earlier, &mut self.barred] {
            all.drain(..all.len().saturating_sub(MAX_VERSIONS));
        }
    }

    /// Returns a sentence for each pause.
    pub fn warnings(&self, now_ms: u64) -> impl Iterator<Item = String> {
        self.pauses().map(move |(function, Pause { user, since_ms })| {
            let (what, age) = (subject(function), age_text(now_ms.saturating_sub(*since_ms)));
            let word = function.unwrap_or("--effects");
            format!("{user} has paused {what}, {age} ago. To go on: outrigger resume {word}")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_version_that_has_run_and_was_not_rolled_back_is_one_to_go_back_to() {
        let ([a, b, c, d], mut brakes) = ([1, 2, 3, 4].map(Version), Brakes::default());
        brakes.upgrade((a, b), true);
        brakes.upgrade((b, c), true);
        brakes.upgrade((c, b), false);
        assert_eq!((&brakes.earlier[..], brakes.is_rolled_back), (&[a][..], true));
        brakes.upgrade((b, d), true);
        brakes.roll_back(d, b);
        assert_eq!((&brakes.earlier[..], &brakes.barred[..]), (&[a][..], &[d][..]));
        brakes.upgrade((b, c), true);
        assert_eq!((brakes.is_rolled_back, &brakes.barred[..]), (false, &[d][..]));
        brakes.upgrade((c, d), true);
        assert_eq!((brakes.earlier, brakes.barred), (vec![a, b, c], vec![]));
    }

    /// Snapshots contain these bytes. Never change them.
    #[test]
    fn brakes_keep_their_json() {
        let json = r#"{"functions":{"pay":{"user":"u","since_ms":1}},"effects":{"user":"v","since_ms":2},"resumed_at":3,"earlier":[4],"barred":[5],"is_rolled_back":true}"#;
        let brakes: Brakes = serde_json::from_str(json).unwrap();
        assert_eq!(serde_json::to_string(&brakes).unwrap(), json);
        assert_eq!(brakes.pauses().count(), 2);
    }
}
