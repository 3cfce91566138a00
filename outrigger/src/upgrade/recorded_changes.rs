//! Compares what two versions do at the same entry: their rows, timers, effects, workflows and messages.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use protocol::tables::recorded_changes::{Fields, KEY_ID, Kind, RecordedChange, RecordedChanges};
use serde_json::{Value, json};

use super::differences::one_line;

const MAX_SHOWN: usize = 20;
/// Besides those that differ, an example shows so many fields.
const FIELDS_OF_CONTEXT: usize = 4;
/// Stands for a value that the runs of the old version do not share.
const RANDOM: &str = "(another value)";

/// A table, a function, or the type of a message.
pub(super) type Target = (Kind, String);

/// What has made a change. Each origin has its own example, so that a change that is meant hides no other one.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Origin {
    /// The name is empty for a timer, an outcome or a workflow.
    Entry { command: String },
    /// A timer, a schedule or an outcome that has not run yet.
    Waiting { kind: String },
}

/// The entries at which the versions do other things.
#[derive(Default)]
pub(super) struct OtherChanges {
    groups: BTreeMap<(Origin, Target), Group>,
    /// The effects that get another key or none, each with a place where that happens.
    rekeyed: BTreeMap<String, String>,
    /// A sentence for each schedule that is new, is removed, or has another rule.
    schedules: Vec<String>,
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

fn by_target(recorded_changes: &RecordedChanges) -> BTreeMap<Target, Vec<&Fields>> {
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

/// Returns how far a field can be compared, by the runs of the old version.
fn steady_part<'a>(name: &'a String, runs: &[&[&Fields]]) -> Compared<'a> {
    let values = runs.iter().map(|all| -> BTreeSet<_> {
        all.iter().filter_map(|fields| fields.get(name)).map(Value::to_string).collect()
    });
    let shared = values.reduce(|shared, values| &shared & &values);

    let ways = [None, shared].map(|steady| Compared::from([(name, steady)]));
    ways.into_iter().find(|way| are_alike(runs, way)).unwrap_or_default()
}

fn are_alike(runs: &[&[&Fields]], compared: &Compared<'_>) -> bool {
    let first = items(runs[0], compared);
    runs[1..].iter().all(|run| items(run, compared) == first)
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

/// Returns the lines `old:` and `new:` for each target at which the new version differs from all runs of the old one.
pub(super) fn differences(
    old: &[&RecordedChanges],
    new: &RecordedChanges,
) -> BTreeMap<Target, String> {
    // The usual case must be quick, and the report names a removed schedule anyway.
    if old.contains(&new) || has_removed_schedule(old[0], new) {
        return BTreeMap::new();
    }

    let old: Vec<_> = old.iter().copied().map(by_target).collect();
    let new = by_target(new);
    let targets: BTreeSet<_> = old[0].keys().chain(new.keys()).collect();
    let lines = |target: &Target| {
        let runs: Vec<_> =
            old.iter().map(|run| run.get(target).map_or(&[][..], Vec::as_slice)).collect();
        let new = new.get(target).map_or(&[][..], Vec::as_slice);
        Some((target.clone(), difference(target.0, &runs, new)?))
    };
    targets.into_iter().filter_map(lines).collect()
}

/// Whether the old version has run a schedule that the new one lacks.
fn has_removed_schedule(old: &RecordedChanges, new: &RecordedChanges) -> bool {
    old.fired.iter().any(|name| !new.schedules.contains_key(name))
}

/// Returns the lines `old:` and `new:`, unless the new version differs only where the runs of the old one do.
fn difference(kind: Kind, runs: &[&[&Fields]], new: &[&Fields]) -> Option<String> {
    let old = runs[0];
    if runs.iter().any(|again| again.len() != old.len()) {
        return None;
    }

    let mut names = &names_in(old) | &names_in(new);
    if kind == Kind::Row && !old.is_empty() && !new.is_empty() {
        // A migration has added or dropped the other columns.
        let common = &names_in(old) & &names_in(new);
        names.retain(|name| common.contains(name) || name.starts_with('('));
    }
    let compared = names.into_iter().flat_map(|name| steady_part(name, runs)).collect();

    let [old_items, new_items] = [old, new].map(|all| items(all, &compared));
    if new_items == old_items || !are_alike(runs, &compared) {
        return None;
    }

    let [lost, gained] = [only_in(&old_items, &new_items), only_in(&new_items, &old_items)];
    let side = |own: &[&String], other: &[&String], count: usize| {
        let counted = format!("{count} {}{}", noun(kind), if count == 1 { "" } else { "s" });
        let Some(first) = own.first() else {
            return if count == 0 { "none".to_owned() } else { counted };
        };
        let example = in_words(first, other.first().copied());
        match own.len() {
            1 if count == 1 || old.len() == new.len() => example,
            1 => format!("{counted}, and only this version has {example}"),
            all if all == count => format!("{counted}, such as {example}"),
            some => {
                format!("{counted}, and only this version has {some} of them, such as {example}")
            }
        }
    };
    Some(format!(
        "    old: {}\n    new: {}\n",
        side(&lost, &gained, old.len()),
        side(&gained, &lost, new.len())
    ))
}

fn noun(kind: Kind) -> &'static str {
    match kind {
        Kind::Effect => "effect",
        Kind::Row => "row",
        Kind::Timer => "timer",
        Kind::Workflow => "workflow",
        Kind::Message => "message",
    }
}

/// Shows an item, beginning with the fields in which the `other` one differs.
fn in_words(item: &str, other: Option<&String>) -> String {
    let read = |item: &str| serde_json::from_str::<Fields>(item).unwrap_or_default();
    let other = other.map_or_default(|item| read(item));

    let (differing, equal): (Vec<_>, Vec<_>) =
        read(item).into_iter().partition(|(name, value)| other.get(name) != Some(value));
    let shown = differing.into_iter().chain(equal.into_iter().take(FIELDS_OF_CONTEXT));
    let fields: Vec<_> = shown
        .map(|(name, value)| format!("{}={value}", name.trim_start_matches("args.")))
        .collect();
    if fields.is_empty() {
        "(only random values)".to_owned()
    } else {
        one_line(fields.join(" ").as_bytes())
    }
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
    /// Takes one or more runs of the old version. Where they differ, the new version may do anything.
    pub(super) fn add(
        &mut self,
        origin: &Origin,
        index: u64,
        what: &str,
        old: &[&RecordedChanges],
        new: &RecordedChanges,
    ) {
        if has_removed_schedule(old[0], new) {
            return;
        }

        let mut names = rekeyed([old[0], old[0], new]);
        for again in &old[1..] {
            let still = rekeyed([old[0], again, new]);
            names.retain(|name| still.contains(name));
        }
        let place = match origin {
            Origin::Entry { .. } => format!("entry {index}"),
            Origin::Waiting { .. } => what.to_owned(),
        };
        self.rekeyed.extend(names.into_iter().map(|name| (name.clone(), place.clone())));

        for (target, lines) in differences(old, new) {
            let group = self.groups.entry((origin.clone(), target)).or_default();
            group.count += 1;
            if index > group.example.0 {
                group.example = (index, format!("{what}\n{lines}"));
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
        self.schedules.extend(removed.map(|name| {
            format!("The schedule {name} is removed. That drops a run of it that is paused, or has failed.")
        }));
    }

    pub(super) fn has_difference(&self) -> bool {
        !self.groups.is_empty() || !self.schedules.is_empty() || self.unknown > 0
    }

    /// Returns the effects whose receivers would take a repetition for a new request.
    pub(super) fn rekeyed(&self) -> Option<String> {
        let all: Vec<_> =
            self.rekeyed.iter().map(|(name, place)| format!("{name} ({place})")).collect();
        (!all.is_empty()).then(|| all.join(", "))
    }
}

impl fmt::Display for OtherChanges {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for ((origin, (kind, name)), Group { count, example }) in self.groups.iter().take(MAX_SHOWN)
        {
            let (of_many, of_one, what) = match kind {
                Kind::Effect => ("plan", "plans", "other effects"),
                Kind::Row => ("write", "writes", "other rows to"),
                Kind::Timer => ("set", "sets", "other timers"),
                Kind::Workflow => ("start or end", "starts or ends", "other workflows"),
                Kind::Message => ("send", "sends", "other messages"),
            };
            let (name, example) = (one_line(name.as_bytes()), &example.1);
            match (origin, count) {
                (Origin::Waiting { .. }, _) => {
                    write!(f, "Waiting work would {of_many} {what} {name}: {example}")?;
                }
                (Origin::Entry { .. }, 1) => {
                    write!(f, "1 entry {of_one} {what} {name}: {example}")?;
                }
                (Origin::Entry { .. }, _) => {
                    write!(f, "{count} entries {of_many} {what} {name}, such as {example}")?;
                }
            }
        }

        let rest = self.groups.keys().skip(MAX_SHOWN).map(|(_, (_, name))| &**name);
        let rest = rest.collect::<BTreeSet<_>>().into_iter().collect::<Vec<_>>();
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
        self.schedules.iter().try_for_each(|line| writeln!(f, "{line}"))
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
            difference(Kind::Row, &[&old, &again], &new).is_some()
        };
        assert_eq!([[3, 900], [90_000, 3]].map(differs), [false, true]);
    }

    #[test]
    fn rows_that_both_versions_write_are_only_counted() {
        let rows = [1, 2, 3].map(|id| Fields::from([("id".to_owned(), json!(id))]));
        let rows = rows.each_ref();
        for (old, new, expected) in [
            (&rows[..0], &rows[..1], ["none", "id=1"]),
            (&rows[..1], &rows[1..2], ["id=1", "id=2"]),
            (&rows[..2], &rows[..0], ["2 rows, such as id=1", "none"]),
            (&rows[..3], &rows[..2], ["3 rows, and only this version has id=3", "2 rows"]),
            (
                &rows[..1],
                &rows[..3],
                ["1 row", "3 rows, and only this version has 2 of them, such as id=2"],
            ),
        ] {
            let lines = format!("    old: {}\n    new: {}\n", expected[0], expected[1]);
            assert_eq!(difference(Kind::Row, &[old], new), Some(lines));
        }
    }
}
