//! Compares what two versions do at the same entry: their rows, timers, effects, workflows and messages.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use protocol::tables::recorded_changes::{Fields, KEY_ID, Kind, RecordedChange, RecordedChanges};
use serde_json::{Value, json};

use super::differences::one_line;

const MAX_SHOWN: usize = 10;
/// Besides those that differ, an example shows so many fields.
const FIELDS_OF_CONTEXT: usize = 4;
/// Stands for a value that two runs of the old version do not share.
const RANDOM: &str = "(another value)";

/// A table, a function, or the type of a message.
type Subject = (Kind, String);

/// The entries at which the versions do other things.
#[derive(Default)]
pub(super) struct OtherChanges {
    groups: BTreeMap<Subject, Group>,
    /// The effects that get another key or none, each with an entry.
    rekeyed: BTreeMap<String, u64>,
    /// A sentence for each schedule that is new, or has another rule.
    schedules: Vec<String>,
    removed_schedules: Vec<String>,
    /// The entries of which a version could not tell what they do.
    pub(super) unknown: usize,
}

#[derive(Default)]
struct Group {
    count: usize,
    /// The newest entry, and its text.
    example: (u64, String),
}

/// Sorted, so that the order of the statements does not count.
type Items = Vec<String>;

fn by_subject(recorded_changes: &RecordedChanges) -> BTreeMap<Subject, Vec<&Fields>> {
    let mut all = BTreeMap::<_, Vec<_>>::new();
    for change in &recorded_changes.all {
        all.entry((change.kind, change.name.clone())).or_default().push(&change.fields);
    }
    all
}

fn names_in<'a>(all: &[&'a Fields]) -> BTreeSet<&'a String> {
    all.iter().flat_map(|fields| fields.keys()).collect()
}

/// The fields that are compared. One that is partly random has the values that are not.
type Compared<'a> = BTreeMap<&'a String, Option<BTreeSet<String>>>;

fn items(all: &[&Fields], compared: &Compared<'_>) -> Items {
    let field = |(name, value): (&String, &Value)| {
        let is_random =
            compared.get(name)?.as_ref().is_some_and(|steady| !steady.contains(&value.to_string()));
        Some((name.clone(), if is_random { RANDOM.into() } else { value.clone() }))
    };
    let text =
        |fields: &&Fields| Value::Object(fields.iter().filter_map(field).collect()).to_string();
    let mut items: Items = all.iter().map(text).collect();
    items.sort_unstable();
    items
}

/// Returns how far a field can be compared, by two runs of the old version.
fn steady_part<'a>(name: &'a String, runs: [&[&Fields]; 2]) -> Compared<'a> {
    let [old, again] = runs.map(|all| -> BTreeSet<_> {
        all.iter().filter_map(|fields| fields.get(name)).map(Value::to_string).collect()
    });
    let ways = [None, Some(&old & &again)].map(|steady| Compared::from([(name, steady)]));
    ways.into_iter().find(|way| items(runs[0], way) == items(runs[1], way)).unwrap_or_default()
}

/// Returns those of `own` that `other` lacks.
fn only_in<'a>(own: &'a Items, other: &Items) -> Vec<&'a String> {
    let mut other = other.iter().peekable();
    let is_missing = |item: &&String| {
        while other.next_if(|it| it < item).is_some() {}
        other.next_if(|it| it == item).is_none()
    };
    own.iter().filter(is_missing).collect()
}

/// Returns the lines `old:` and `new:`, unless the new version differs only where two runs of the old one do.
fn difference(kind: Kind, [old, again, new]: [&[&Fields]; 3]) -> Option<String> {
    if old.len() != again.len() {
        return None;
    }

    let mut names = &names_in(old) | &names_in(new);
    if kind == Kind::Row && !old.is_empty() && !new.is_empty() {
        // A migration has added or dropped the other columns.
        let common = &names_in(old) & &names_in(new);
        names.retain(|name| common.contains(name) || name.starts_with('('));
    }
    let compared = names.into_iter().flat_map(|name| steady_part(name, [old, again])).collect();

    let [old_items, again_items, new_items] = [old, again, new].map(|all| items(all, &compared));
    if new_items == old_items || old_items != again_items {
        return None;
    }
    let [lost, gained] = [only_in(&old_items, &new_items), only_in(&new_items, &old_items)];
    Some(format!(
        "    old: {}\n    new: {}\n",
        in_words(&lost, gained.first().copied(), old.len()),
        in_words(&gained, lost.first().copied(), new.len())
    ))
}

/// Shows the first of these items, beginning with the fields in which the `other` one differs.
fn in_words(own: &[&String], other: Option<&String>, count: usize) -> String {
    let Some(first) = own.first() else {
        return if count == 0 {
            "none".to_owned()
        } else {
            format!("{count}, which the other version has, too")
        };
    };
    let read = |item: &str| serde_json::from_str::<Fields>(item).unwrap_or_default();
    let other = other.map_or_default(|item| read(item));

    let (differing, equal): (Vec<_>, Vec<_>) =
        read(first).into_iter().partition(|(name, value)| other.get(name) != Some(value));
    let shown = differing.into_iter().chain(equal.into_iter().take(FIELDS_OF_CONTEXT));
    let fields: Vec<_> = shown
        .map(|(name, value)| format!("{}={value}", name.trim_start_matches("args.")))
        .collect();
    let more = if own.len() > 1 { format!(" (and {} more)", own.len() - 1) } else { String::new() };
    one_line(fields.join(" ").as_bytes()) + &more
}

/// Returns the effects that have lost the id of their key, while the same request goes out with another id.
fn rekeyed<'a>([old, again, new]: [&'a RecordedChanges; 3]) -> Vec<&'a String> {
    let planned = |recorded_changes: &'a RecordedChanges| -> Vec<&'a RecordedChange> {
        let is_removed =
            |change: &RecordedChange| change.fields.keys().any(|name| name.starts_with('('));
        recorded_changes
            .all
            .iter()
            .filter(|change| change.kind == Kind::Effect && !is_removed(change))
            .collect()
    };
    let id = |change: &'a RecordedChange| change.fields.get(KEY_ID).and_then(Value::as_str);
    let arguments = |change: &RecordedChange| {
        let all: Vec<_> =
            change.fields.iter().filter(|(name, _)| name.starts_with("args")).collect();
        json!(all).to_string()
    };
    let [old, again, new] = [old, again, new].map(planned);
    let [old_ids, again_ids, new_ids] =
        [&old, &again, &new].map(|all| all.iter().copied().filter_map(id).collect::<BTreeSet<_>>());

    let gained: Vec<_> = new
        .iter()
        .copied()
        .filter(|change| id(change).is_none_or(|id| !old_ids.contains(id)))
        .collect();
    let gained_arguments: BTreeSet<_> = gained.iter().copied().map(arguments).collect();
    let without_key: BTreeSet<_> = gained
        .iter()
        .copied()
        .filter(|change| id(change).is_none())
        .map(|change| &change.name)
        .collect();
    let is_only_one = |name: &String| {
        [&old, &new, &gained]
            .iter()
            .all(|all| all.iter().filter(|change| change.name == *name).take(2).count() == 1)
    };

    let is_rekeyed = |change: &&'a RecordedChange| {
        let Some(id) = id(change) else { return false };
        // A key that is made of a random id has no id to lose.
        let is_lost = again_ids.contains(id) && !new_ids.contains(id);
        without_key.contains(&change.name)
            || is_lost
                && (gained_arguments.contains(&arguments(change)) || is_only_one(&change.name))
    };
    old.iter().copied().filter(is_rekeyed).map(|change| &change.name).collect()
}

impl OtherChanges {
    /// Takes two runs of the old version. Where they differ, the new version may do anything.
    pub(super) fn add(
        &mut self,
        index: u64,
        what: &[u8],
        all @ [old, _, new]: [&RecordedChanges; 3],
    ) {
        if old.fired.iter().any(|name| !new.schedules.contains_key(name)) {
            return;
        }

        self.rekeyed.extend(rekeyed(all).into_iter().map(|name| (name.clone(), index)));
        let all = all.map(by_subject);
        for subject @ (kind, _) in all[0].keys().chain(all[2].keys()).collect::<BTreeSet<_>>() {
            let runs = all.each_ref().map(|run| run.get(subject).map_or(&[][..], Vec::as_slice));
            let Some(lines) = difference(*kind, runs) else { continue };

            let group = self.groups.entry(subject.clone()).or_default();
            group.count += 1;
            if index > group.example.0 {
                group.example = (index, format!("entry {index}: {}\n{lines}", one_line(what)));
            }
        }
    }

    pub(super) fn note_schedules(&mut self, old: &RecordedChanges, new: &RecordedChanges) {
        for (name, rule) in &new.schedules {
            match old.schedules.get(name) {
                Some(was) if was == rule => {}
                Some(was) => self.schedules.push(format!(
                    "The schedule {name} has the rule {rule:?} in place of {was:?}."
                )),
                None => self
                    .schedules
                    .push(format!("The schedule {name} is new, with the rule {rule:?}.")),
            }
        }
        let removed = old.schedules.keys().filter(|name| !new.schedules.contains_key(*name));
        self.removed_schedules = removed.cloned().collect();
    }

    /// A schedule that is removed is none: nobody deletes a function by mistake.
    pub(super) fn has_difference(&self) -> bool {
        !self.groups.is_empty() || !self.schedules.is_empty() || self.unknown > 0
    }

    /// Returns the effects whose receivers would take a repetition for a new request.
    pub(super) fn rekeyed(&self) -> Option<String> {
        let all: Vec<_> =
            self.rekeyed.iter().map(|(name, index)| format!("{name} (entry {index})")).collect();
        (!all.is_empty()).then(|| all.join(", "))
    }
}

impl fmt::Display for OtherChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ((kind, name), Group { count, example }) in self.groups.iter().take(MAX_SHOWN) {
            let (of_many, of_one, what) = match kind {
                Kind::Effect => ("plan", "plans", "other effects"),
                Kind::Row => ("write", "writes", "other rows to"),
                Kind::Timer => ("set", "sets", "other timers"),
                Kind::Workflow => ("start or end", "starts or ends", "other workflows"),
                Kind::Message => ("send", "sends", "other messages"),
            };
            let entries = if *count == 1 {
                format!("1 entry {of_one}")
            } else {
                format!("{count} entries {of_many}")
            };
            write!(f, "{entries} {what} {}, such as {}", one_line(name.as_bytes()), example.1)?;
        }

        let rest: Vec<_> = self.groups.keys().skip(MAX_SHOWN).map(|(_, name)| &**name).collect();
        if !rest.is_empty() {
            writeln!(f, "These differ, too: {}", one_line(rest.join(", ").as_bytes()))?;
        }
        if self.unknown > 0 {
            writeln!(
                f,
                "The dry run is incomplete: of {} entries, only the answers could be compared.",
                self.unknown
            )?;
        }
        self.schedules.iter().try_for_each(|line| writeln!(f, "{line}"))?;
        self.removed_schedules.iter().try_for_each(|name| {
            writeln!(f, "The schedule {name} is removed. That drops a run of it that is paused, or has failed.")
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn random_value_of_one_row_hides_no_change_of_another() {
        let rows =
            |cents: [u64; 2]| cents.map(|cents| Fields::from([("cents".to_owned(), json!(cents))]));
        let differs = |new| {
            let runs = [rows([900, 1]), rows([900, 2]), rows(new)];
            let [old, again, new] = runs.each_ref().map(<[_; 2]>::each_ref);
            difference(Kind::Row, [&old, &again, &new]).is_some()
        };
        assert_eq!([[3, 900], [90_000, 3]].map(differs), [false, true]);
    }
}
