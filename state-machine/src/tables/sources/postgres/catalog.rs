//! What the statements of a dump say about its rows: the types of columns, the tables of partitions, and the sequences.

use std::collections::BTreeMap;

use super::script::{Kind, Token, skip, take_name};
use super::values::{Base, Type};

#[derive(Clone)]
pub(super) struct Column {
    pub(super) name: String,
    pub(super) of_type: Type,
    /// A dump lacks its values.
    pub(super) is_generated: bool,
    /// The sequence that numbers it.
    pub(super) sequence: Option<String>,
}

pub(super) struct Table {
    /// Without its schema.
    pub(super) name: String,
    pub(super) columns: Vec<Column>,
    /// The table of which it is a partition, or from which it inherits.
    pub(super) parent: Option<String>,
    /// Whether the dump does not tell the order of its columns, because a parent may have got a column later.
    pub(super) inherits: bool,
}

/// All keys are names with their schemas.
#[derive(Default)]
pub(super) struct Catalog {
    pub(super) tables: BTreeMap<String, Table>,
    /// The last number that each sequence has given out.
    pub(super) sequences: BTreeMap<String, i64>,
    /// The `INCREMENT BY` of each sequence for which that is not 1.
    pub(super) steps: BTreeMap<String, String>,
    /// The name of each trigger, with its table.
    pub(super) triggers: Vec<(String, String)>,
    types: BTreeMap<String, Type>,
}

/// A statement that an import cannot follow.
#[derive(Debug, thiserror::Error)]
pub(super) enum Unusable {
    #[error(
        "the dump has large objects, which no table holds. Copy them into a column of the type bytea, and dump with --no-blobs"
    )]
    LargeObjects,
    #[error(
        "the dump has backslashes as escapes. Dump with PGOPTIONS='-c standard_conforming_strings=on'"
    )]
    Escapes,
    #[error(
        "pg_dump does not write this statement, and the import would not run it. Import the output of one pg_dump without changes"
    )]
    Foreign,
}

/// Returns the items of the list in brackets with which the tokens begin, and removes that list.
fn take_list<'a>(tokens: &mut &'a [Token]) -> Vec<&'a [Token]> {
    let (all, mut items, mut start, mut depth) = (*tokens, Vec::new(), 1, 0);
    for (at, token) in all.iter().enumerate() {
        depth += token.nesting();
        if depth <= 0 || depth == 1 && token.is(&[","]) {
            items.extend(all.get(start..at));
            start = at + 1;
        }
        if depth <= 0 {
            *tokens = &all[if at == 0 { 0 } else { at + 1 }..];
            break;
        }
    }
    items
}

/// Returns the sequence that a default or an identity names. Within a text, its name has kept its quotes.
fn sequence_in(tokens: &[Token]) -> Option<String> {
    let name = (0..tokens.len()).find_map(|at| {
        let rest = &mut &tokens[at..];
        (skip(rest, "DEFAULT") && is_call(rest, "nextval") || skip(rest, "SEQUENCE NAME"))
            .then(|| take_name(rest))?
    });
    name.map(|it| it.0.replace('"', ""))
}

/// Removes the name of this function and its opening bracket.
fn is_call(tokens: &mut &[Token], function: &str) -> bool {
    let mut rest = *tokens;
    let is_call = take_name(&mut rest).is_some_and(|it| it.1 == function) && skip(&mut rest, "(");
    if is_call {
        *tokens = rest;
    }
    is_call
}

impl Catalog {
    pub(super) fn learn(&mut self, mut statement: &[Token]) -> Result<(), Unusable> {
        let rest = &mut statement;
        if skip(rest, "CREATE TABLE") || skip(rest, "CREATE UNLOGGED TABLE") {
            return self.add_table(rest).ok_or(Unusable::Foreign);
        } else if skip(rest, "ALTER TABLE") {
            self.alter_table(rest);
        } else if skip(rest, "CREATE SEQUENCE") || skip(rest, "CREATE UNLOGGED SEQUENCE") {
            if let Some((name, _)) = take_name(rest) {
                self.note_step(name, rest);
            }
        } else if skip(rest, "CREATE TRIGGER") || skip(rest, "CREATE CONSTRAINT TRIGGER") {
            self.note_trigger(rest);
        } else if skip(rest, "CREATE DOMAIN") || skip(rest, "CREATE TYPE") {
            if let Some((name, _)) = take_name(rest).filter(|_| skip(rest, "AS")) {
                self.types.insert(name, self.type_of(rest));
            }
        } else if skip(rest, "SELECT") {
            if is_call(rest, "setval") {
                return self.set_sequence(rest).ok_or(Unusable::Foreign);
            } else if is_call(rest, "lo_create") || is_call(rest, "lo_open") {
                return Err(Unusable::LargeObjects);
            }
        } else if skip(rest, "SET standard_conforming_strings = off") {
            return Err(Unusable::Escapes);
        } else if rest.first().is_some_and(|it| {
            it.is(&["UPDATE", "DELETE", "TRUNCATE", "MERGE", "WITH", "DO", "\\", ";"])
        }) {
            return Err(Unusable::Foreign);
        }
        Ok(())
    }

    /// The tokens begin with a type, and can go on with constraints.
    fn type_of(&self, tokens: &[Token]) -> Type {
        let ends = ["DEFAULT", "NOT", "NULL", "COLLATE", "GENERATED", "CONSTRAINT", "CHECK"];
        let mut tokens = tokens.split(|it| it.is(&ends)).next().unwrap_or_default();
        // A composite type begins with a bracket, and can have arrays among its fields.
        let is_array = tokens.iter().any(|it| it.is(&["["]))
            && tokens.first().is_some_and(|it| !it.is(&["("]));
        let has_zone = tokens.iter().any(|it| it.is(&["WITH"]));
        let is_varying = tokens.iter().any(|it| it.is(&["VARYING"]));
        let (full, name) = take_name(&mut tokens).unwrap_or_default();
        let base = match &*full {
            "boolean" => Base::Boolean,
            "smallint" | "integer" | "bigint" | "oid" => Base::Integer,
            "numeric" => Base::Numeric,
            "real" | "double" => Base::Float,
            "date" => Base::Date,
            "timestamp" => Base::Timestamp,
            "time" if !has_zone => Base::Time,
            "interval" => Base::Interval,
            "bytea" => Base::Bytes,
            "json" | "jsonb" => Base::Json,
            "character" | "bpchar" if !is_varying => Base::Padded,
            "text" | "character" | "name" | "uuid" | "ENUM" => Base::Text,
            _ if name == "citext" => Base::Text,
            _ => Base::Other,
        };
        match self.types.get(&full) {
            // An array of arrays has its items in quotes, and boxes have semicolons between them.
            Some(Type { is_array: true, .. }) if is_array => {
                Type { name, base: Base::Other, is_array: false }
            }
            Some(known) => Type { name, base: known.base, is_array: is_array || known.is_array },
            None => Type { is_array: is_array && name != "box", name, base },
        }
    }

    fn add_table(&mut self, rest: &mut &[Token]) -> Option<()> {
        let (full, name) = take_name(rest)?;
        let mut parents = Vec::new();
        if skip(rest, "PARTITION OF") {
            parents.push(take_name(rest)?.0);
        }
        let items = take_list(rest);
        let inherits = skip(rest, "INHERITS");
        if inherits {
            parents.extend(take_list(rest).iter_mut().filter_map(take_name).map(|it| it.0));
        }
        let inherited = parents.iter().filter_map(|it| self.tables.get(it));
        let inherited = inherited.flat_map(|it| it.columns.iter().cloned());
        let constraints = ["CONSTRAINT", "PRIMARY", "UNIQUE", "CHECK", "FOREIGN", "NOT"];
        let own =
            items.iter().filter_map(|it| it.split_first()).filter(|it| !it.0.is(&constraints));
        let own = own.map(|(name, rest)| Column {
            name: name.text.clone(),
            of_type: self.type_of(rest),
            is_generated: (0..rest.len()).any(|at| skip(&mut &rest[at..], "GENERATED ALWAYS AS (")),
            sequence: sequence_in(rest),
        });
        let mut columns: Vec<Column> = Vec::new();
        for column in inherited.chain(own) {
            if columns.iter().all(|it| it.name != column.name) {
                columns.push(column);
            }
        }
        let table = Table { name, columns, parent: parents.into_iter().next(), inherits };
        self.tables.insert(full, table).is_none().then_some(())
    }

    fn alter_table(&mut self, rest: &mut &[Token]) -> Option<()> {
        skip(rest, "ONLY");
        let table = take_name(rest)?.0;
        if skip(rest, "ATTACH PARTITION") {
            self.tables.get_mut(&take_name(rest)?.0)?.parent = Some(table);
        } else if skip(rest, "ALTER COLUMN") {
            let (name, sequence) = (&rest.first()?.text, sequence_in(rest)?);
            self.note_step(sequence.clone(), rest);
            let columns = &mut self.tables.get_mut(&table)?.columns;
            columns.iter_mut().find(|it| it.name == *name)?.sequence = Some(sequence);
        }
        Some(())
    }

    fn note_step(&mut self, sequence: String, options: &[Token]) {
        let mut after = options.iter().skip_while(|token| !token.is(&["INCREMENT"]));
        if let Some(step) = after.nth(2).filter(|step| step.text != "1") {
            self.steps.insert(sequence, step.text.clone());
        }
    }

    fn note_trigger(&mut self, tokens: &[Token]) -> Option<()> {
        let (name, rest) = tokens.split_first()?;
        let at = rest.iter().position(|token| token.is(&["ON"]))?;
        let (table, _) = take_name(&mut &rest[at + 1..])?;
        self.triggers.push((name.text.clone(), table));
        Some(())
    }

    fn set_sequence(&mut self, arguments: &[Token]) -> Option<()> {
        let [Token { kind: Kind::Text, text: name }, _, value, _, is_called, _] = arguments else {
            return None;
        };
        let last = value.text.parse::<i64>().ok()?.saturating_sub(is_called.is(&["false"]).into());
        self.sequences.insert(name.replace('"', ""), last);
        Some(())
    }

    /// Returns a table, and then its parent, and so on.
    pub(super) fn ancestry(&self, table: &str) -> impl Iterator<Item = (&String, &Table)> {
        let parent = |it: &(_, &Table)| self.tables.get_key_value(it.1.parent.as_ref()?);
        std::iter::successors(self.tables.get_key_value(table), parent).take(self.tables.len())
    }
}
