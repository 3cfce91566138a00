//! Groups the answers that differ, so that one new field does not hide a new rule.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::mem::discriminant;

use anyhow::Result;
use protocol::machine::CommandResult;
use serde_json::Value;

/// Most kinds of differences, and most fields, that are kept apart.
const MAX_GROUPS: usize = 1000;
/// The same for what is shown.
const MAX_SHOWN_GROUPS: usize = 5;
/// Longest command or answer that is shown in full.
const MAX_SHOWN_CHARS: usize = 200;
/// Fields in which commands in JSON usually say what they are.
const VERB_FIELDS: [&str; 6] = ["op", "type", "kind", "action", "command", "cmd"];

/// The answer of a version, or why it has failed.
pub(super) type Answer = Result<CommandResult>;

/// The answers of two versions to the same commands.
#[derive(Debug, Default)]
pub(super) struct Differences {
    pub(super) compared: usize,
    pub(super) different: usize,
    /// Answers that differ in more than in which fields they have.
    changed: usize,
    groups: BTreeMap<Kind, Group>,
    /// How many answers have gained or lost a field.
    fields: BTreeMap<Field, usize>,
}

/// What the differences of a group have in common.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
struct Kind {
    command: String,
    /// By the old and by the new version.
    is_refused: [bool; 2],
    /// The values that differ, if both answers are JSON.
    paths: BTreeSet<String>,
}

#[derive(Debug, Default)]
struct Group {
    count: usize,
    /// The newest entry, and its text.
    example: (u64, String),
}

#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Field {
    Lost(String),
    New(String),
}

impl Differences {
    /// Takes one or more answers of the old version. Where they differ, the new version may answer anything.
    pub(super) fn add(
        &mut self,
        index: u64,
        command: &[u8],
        old: &[CommandResult],
        new: CommandResult,
    ) {
        self.compared += 1;
        let Some(quiet) = without_noise(old, &new) else { return };
        let old = old[0].clone();
        self.different += 1;
        let Changes { fields, paths } = Changes::between(&old, &quiet);
        let mut are_fields_all = paths.is_empty() && !fields.is_empty();
        for field in fields {
            if self.fields.len() < MAX_GROUPS || self.fields.contains_key(&field) {
                *self.fields.entry(field).or_default() += 1;
            } else {
                are_fields_all = false;
            }
        }
        if are_fields_all {
            return;
        }
        self.changed += 1;
        let is_refused = [&old, &new].map(|it| matches!(it, CommandResult::Refused(_)));
        let kind = Kind { command: kind_of(command), is_refused, paths };
        if self.groups.len() < MAX_GROUPS || self.groups.contains_key(&kind) {
            let group = self.groups.entry(kind).or_default();
            group.count += 1;
            if index > group.example.0 {
                let (command, both) = (one_line(command), side_by_side(&Ok(old), &Ok(new)));
                group.example = (index, format!("  entry {index}: {command}\n{both}"));
            }
        }
    }

    /// Returns the paths of the fields that answers have lost.
    pub(super) fn lost_fields(&self) -> impl Iterator<Item = &str> {
        self.fields
            .keys()
            .filter_map(|it| if let Field::Lost(path) = it { Some(&**path) } else { None })
    }

    /// New refusals come first, and then what is rare.
    fn write_groups(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut groups: Vec<_> = self.groups.iter().collect();
        groups.sort_by_key(|(Kind { is_refused: [old, new], .. }, group)| {
            (old == new, group.count, Reverse(group.example.0))
        });
        let mut rest = self.changed;
        for (_, Group { count, example }) in groups.into_iter().take(MAX_SHOWN_GROUPS) {
            f.write_str(&example.1)?;
            if *count > 1 {
                writeln!(f, "    … and {} more of this kind", count - 1)?;
            }
            rest -= count;
        }
        if rest > 0 {
            writeln!(f, "  … and {rest} more of other kinds")?;
        }
        Ok(())
    }

    fn write_fields(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut fields: Vec<_> = self.fields.iter().collect();
        fields.sort_by_key(|(field, count)| (matches!(field, Field::New(_)), Reverse(**count)));
        for (field, count) in fields.iter().take(MAX_SHOWN_GROUPS) {
            let have = if **count == 1 { "answer has" } else { "answers have" };
            let (what, path) = match field {
                Field::Lost(path) => ("lost the field", path),
                Field::New(path) => ("the new field", path),
            };
            writeln!(f, "  {count} {have} {what} `{}`", one_line(path.as_bytes()))?;
        }
        if fields.len() > MAX_SHOWN_GROUPS {
            writeln!(f, "  … and more fields")?;
        }
        Ok(())
    }
}

impl fmt::Display for Differences {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (different, compared) = (self.different, commands(self.compared));
        let but = match different - self.changed {
            0 => String::new(),
            all if all == different => ", but only by new or lost fields".to_owned(),
            some => format!(", {some} of them only by new or lost fields"),
        };
        match different {
            0 if self.compared == 0 => writeln!(f, "No command was compared.")?,
            0 => writeln!(f, "Compared {compared}: no answer differs.")?,
            1 => writeln!(f, "Compared {compared}: 1 answer differs{but}.")?,
            _ => writeln!(f, "Compared {compared}: {different} answers differ{but}.")?,
        }
        self.write_groups(f)?;
        self.write_fields(f)
    }
}

/// Returns `new`, with the values of the first `old` answer where another one has others. `None` if that is the first answer.
pub(super) fn without_noise(old: &[CommandResult], new: &CommandResult) -> Option<CommandResult> {
    if old.contains(new) {
        return None;
    }
    old.iter().try_fold(new.clone(), |new, again| without_noise_of(&old[0], again, &new))
}

fn without_noise_of(
    old: &CommandResult,
    again: &CommandResult,
    new: &CommandResult,
) -> Option<CommandResult> {
    fn quieten(old: &Value, again: &Value, new: &mut Value) {
        match (old, again, new) {
            _ if old == again => {}
            (Value::Object(old), Value::Object(again), Value::Object(new))
                if old.keys().eq(again.keys()) =>
            {
                for (key, new) in new.iter_mut().filter(|(key, _)| old.contains_key(*key)) {
                    quieten(&old[key], &again[key], new);
                }
            }
            (Value::Array(old), Value::Array(again), Value::Array(new))
                if old.len() == again.len() =>
            {
                old.iter()
                    .zip(again)
                    .zip(new)
                    .for_each(|((old, again), new)| quieten(old, again, new));
            }
            (_, _, new) => new.clone_from(old),
        }
    }
    match (old, again, new) {
        _ if old == new || again == new => None,
        _ if old == again => Some(new.clone()),
        (CommandResult::Done(old), CommandResult::Done(again), CommandResult::Done(new)) => {
            let [old, again, mut new] =
                [old, again, new].map(|it| serde_json::from_slice(it).unwrap_or(Value::Null));
            quieten(&old, &again, &mut new);
            (old != new).then(|| CommandResult::Done(new.to_string().into()))
        }
        _ if [old, again].map(discriminant).contains(&discriminant(new)) => None,
        _ => Some(new.clone()),
    }
}

/// How two answers in JSON differ. A path looks like `order.items[].price`.
#[derive(Default)]
struct Changes {
    fields: BTreeSet<Field>,
    /// Of the values that both have.
    paths: BTreeSet<String>,
}

impl Changes {
    fn between(old: &CommandResult, new: &CommandResult) -> Self {
        let mut changes = Self::default();
        if let (CommandResult::Done(old), CommandResult::Done(new)) = (old, new)
            && let (Ok(old), Ok(new)) = (serde_json::from_slice(old), serde_json::from_slice(new))
        {
            changes.walk("", &old, &new);
        }
        changes
    }

    /// The parser has limited the depth.
    fn walk(&mut self, path: &str, old: &Value, new: &Value) {
        let below =
            |key: &str| if path.is_empty() { key.to_owned() } else { format!("{path}.{key}") };
        // A key with a digit is usually an id.
        let is_id = |key: &str| key.contains(|c: char| c.is_ascii_digit());
        match (old, new) {
            (Value::Object(old), Value::Object(new)) => {
                for (key, old) in old {
                    match new.get(key) {
                        Some(new) if old == new => {}
                        Some(new) => {
                            self.walk(&below(if is_id(key) { "*" } else { key }), old, new);
                        }
                        None => _ = self.fields.insert(Field::Lost(below(key))),
                    }
                }
                let added = new.keys().filter(|key| !old.contains_key(*key));
                self.fields.extend(added.map(|key| Field::New(below(key))));
            }
            (Value::Array(old), Value::Array(new)) if old.len() == new.len() => {
                let path = format!("{path}[]");
                old.iter().zip(new).for_each(|(old, new)| self.walk(&path, old, new));
            }
            _ if old == new => {}
            _ => _ = self.paths.insert(path.to_owned()),
        }
    }
}

/// Guesses what a command does: its first word without a digit, or the verb in its JSON.
pub(super) fn kind_of(command: &[u8]) -> String {
    let text = String::from_utf8_lossy(&command[..command.len().min(MAX_SHOWN_CHARS)]);
    let words = text.split(|c: char| !c.is_alphanumeric() && !"_-.".contains(c));
    let mut words = words.filter(|word| !word.is_empty() && !word.contains(char::is_numeric));
    let verb = words.clone().skip_while(|word| !VERB_FIELDS.contains(word)).nth(1);
    verb.filter(|_| text.starts_with('{')).or_else(|| words.next()).unwrap_or_default().to_owned()
}

/// A failure equals nothing.
pub(super) fn are_equal(old: &Answer, new: &Answer) -> bool {
    matches!((old, new), (Ok(old), Ok(new)) if old == new)
}

pub(super) fn commands(count: usize) -> String {
    if count == 1 { "1 command".to_owned() } else { format!("{count} commands") }
}

/// Long answers are shown from shortly before their first difference.
pub(super) fn side_by_side(old: &Answer, new: &Answer) -> String {
    let (mut old_text, mut new_text) = (text_of(old), text_of(new));
    if let (Ok(CommandResult::Done(old)), Ok(CommandResult::Done(new))) = (old, new)
        && let common = old.iter().zip(new).take_while(|(old, new)| old == new).count()
        && common > MAX_SHOWN_CHARS / 2
    {
        let is_inside_char = |at: &usize| old[*at] & 0xc0 == 0x80;
        let from = (0..common - MAX_SHOWN_CHARS / 4).rfind(|at| !is_inside_char(at)).unwrap_or(0);
        [old_text, new_text] = [old, new].map(|bytes| format!("…{}", one_line(&bytes[from..])));
    }
    format!("    old: {old_text}\n    new: {new_text}\n")
}

fn text_of(answer: &Answer) -> String {
    match answer {
        Ok(CommandResult::Done(bytes)) if bytes.is_empty() => "(empty)".to_owned(),
        Ok(CommandResult::Done(bytes)) => one_line(bytes),
        Ok(CommandResult::Refused(bytes)) => format!("(refused) {}", one_line(bytes)),
        Ok(CommandResult::Skipped) => "(no answer)".to_owned(),
        Err(reason) => {
            let reason = reason.to_string();
            let lines: Vec<_> = reason.lines().map(|line| one_line(line.as_bytes())).collect();
            format!("(fails) {}", lines.join("\n      "))
        }
    }
}

/// Returns bytes of users as a short text that cannot control a terminal.
pub(super) fn one_line(bytes: &[u8]) -> String {
    let mut pieces = bytes.utf8_chunks().flat_map(|chunk| {
        let escape =
            |c: char| if c.is_control() { c.escape_default().to_string() } else { c.into() };
        let invalid = chunk.invalid().iter().map(|byte| format!("\\x{byte:02x}"));
        chunk.valid().chars().map(escape).chain(invalid)
    });
    let text: String = pieces.by_ref().take(MAX_SHOWN_CHARS).collect();
    if pieces.next().is_some() { format!("{text}… ({} bytes)", bytes.len()) } else { text }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_of_users_stay_one_short_line() {
        assert_eq!(one_line("\"Zürich\"\n\x1b[2J".as_bytes()), r#""Zürich"\n\u{1b}[2J"#);
        assert_eq!(one_line(b"a\xff"), r"a\xff");
        assert_eq!(one_line("é".repeat(201).as_bytes()), "é".repeat(200) + "… (402 bytes)");
    }

    #[test]
    fn difference_at_the_end_of_long_answers_is_shown() {
        let ending = |end| Ok(CommandResult::Done(("é".repeat(300) + end).into()));
        let start = "é".repeat(26);
        let expected = format!("    old: …{start}1\n    new: …{start}2\n");
        assert_eq!(side_by_side(&ending("1"), &ending("2")), expected);
    }

    #[test]
    fn new_field_hides_no_other_difference() {
        let done = |text: &'static str| CommandResult::Done(text.into());
        let (mut differences, old) = (Differences::default(), || done(r#"{"a":[{"sum":9}]}"#));
        differences.add(1, b"buy 1", &[old()], old());
        for index in 2..9 {
            differences.add(index, b"buy 2", &[old()], done(r#"{"a":[{"sum":9,"vat":1}]}"#));
        }
        for index in [10, 9] {
            differences.add(index, b"buy 3", &[old()], done(r#"{"a":[{"sum":8,"vat":1}]}"#));
        }
        differences.add(11, b"buy 4", &[old()], CommandResult::Refused("no".into()));
        differences.add(12, b"buy 5", &[old()], done("{}"));
        let expected = r#"Compared 12 commands: 11 answers differ, 8 of them only by new or lost fields.
  entry 11: buy 4
    old: {"a":[{"sum":9}]}
    new: (refused) no
  entry 10: buy 3
    old: {"a":[{"sum":9}]}
    new: {"a":[{"sum":8,"vat":1}]}
    … and 1 more of this kind
  1 answer has lost the field `a`
  9 answers have the new field `a[].vat`
"#;
        assert_eq!(differences.to_string(), expected);
    }

    #[test]
    fn what_the_old_version_answers_differently_each_time_is_no_difference() {
        let order = |id, sum| CommandResult::Done(format!(r#"{{"id":"{id}","sum":{sum}}}"#).into());
        let refused = |why: &'static str| CommandResult::Refused(why.into());
        for (old, new, different) in [
            ([order("a", 9), order("b", 9)], order("c", 9), 0),
            ([order("a", 9), order("b", 9)], order("c", 8), 1),
            ([order("a", 9), order("a", 9)], order("c", 9), 1),
            ([order("a", 9), order("b", 9)], refused("no"), 1),
            ([order("a", 9), refused("not at 1")], refused("not at 2"), 0),
        ] {
            let mut differences = Differences::default();
            differences.add(1, b"buy", &old, new);
            assert_eq!(differences.different, different, "{differences}");
        }
    }

    #[test]
    fn kind_of_a_command_leaves_out_its_arguments() {
        for (command, kind) in [
            ("expire seat7", "expire"),
            ("end_hold:7", "end_hold"),
            ("seat7 expire", "expire"),
            ("set type a", "set"),
            (r#"{"seat":7,"op":"expire","note":"cut"#, "expire"),
            (r#"{"Expire":{"seat":7}}"#, "Expire"),
            (r#"["expire",7]"#, "expire"),
            ("", ""),
        ] {
            assert_eq!(kind_of(command.as_bytes()), kind);
        }
    }
}
