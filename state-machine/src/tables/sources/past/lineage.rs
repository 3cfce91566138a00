//! What the later migrations have made of each table of the past: its name, its key, and its cascades.
//!
//! Each table gets a trigger that does nothing. The trigger follows its table to a new name, and is dropped with a table that is rebuilt.

use rusqlite::{Connection, OptionalExtension, Result};

use crate::tables::import::shape::{self, Link, ROWID, Shape};
use crate::tables::sql::quoted;

const TRIGGER_PREFIX: &str = "bring-back ";

/// A table as it was before the migrations.
pub(super) struct Former {
    pub(super) shape: Shape,
    links: Vec<Link>,
    highest_id: Option<i64>,
    /// Its name after the migrations.
    pub(super) now: Option<String>,
    /// Whether the same key still names the same row.
    pub(super) keeps_key: bool,
    /// Whether its rows were copied into a new table, which may have numbered them anew.
    pub(super) is_rebuilt: bool,
}

/// It is empty if no migration runs.
#[derive(Default)]
pub(super) struct Lineage(Vec<Former>);

/// Whether the key of a table is its rowid, which SQLite gives out.
pub(super) fn is_numbered(shape: &Shape) -> bool {
    shape.reuses_ids() || shape.counts_ids() || shape.key == [ROWID] && !shape.is_search
}

impl Lineage {
    /// Call it before the migrations.
    pub(super) fn begin(past: &Connection) -> Result<Self> {
        let mut all = Vec::new();
        for name in shape::names(past)? {
            let (Some(shape), table) = (Shape::of(past, &name)?, quoted(&name)) else { continue };
            if !shape.is_search {
                let trigger = quoted(&format!("{TRIGGER_PREFIX}{name}"));
                past.execute_batch(&format!(
                    "CREATE TRIGGER {trigger} AFTER DELETE ON {table} WHEN 0 BEGIN SELECT 1; END"
                ))?;
            }
            let highest = format!("SELECT max({ROWID}) FROM {table}");
            let highest_id = if is_numbered(&shape) {
                past.query_one(&highest, [], |row| row.get(0))?
            } else {
                None
            };
            let links = shape.links(past)?;
            all.push(Former {
                shape,
                links,
                highest_id,
                now: None,
                keeps_key: false,
                is_rebuilt: false,
            });
        }
        Ok(Self(all))
    }

    /// Call it after the migrations.
    pub(super) fn trace(&mut self, past: &Connection) -> Result<()> {
        let table_of_trigger =
            "SELECT tbl_name FROM sqlite_schema WHERE type = 'trigger' AND name = ? || ?";
        let has_trigger = "SELECT 1 FROM sqlite_schema WHERE type = 'trigger' AND name GLOB ? || '*' AND tbl_name = ? COLLATE NOCASE";
        for it in &mut self.0 {
            let name = it.shape.name.as_str();
            let rebuilt = if past.prepare(has_trigger)?.exists([TRIGGER_PREFIX, name])? {
                None
            } else {
                Shape::of(past, name)?
            };
            if let Some(new) = rebuilt {
                it.keeps_key = new.key == it.shape.key && (new.is_search || new.key != [ROWID]);
                (it.now, it.is_rebuilt) = (Some(new.name), true);
            } else {
                it.now = past
                    .query_one(table_of_trigger, [TRIGGER_PREFIX, name], |row| row.get(0))
                    .optional()?;
                it.keeps_key = true;
            }
        }
        Ok(())
    }

    /// Finds a table by the name that it had.
    pub(super) fn that_was(&self, name: &str) -> Option<&Former> {
        self.0.iter().find(|it| it.shape.name.eq_ignore_ascii_case(name))
    }

    /// Finds a table by the name that it has now.
    pub(super) fn that_is(&self, name: &str) -> Option<&Former> {
        self.0.iter().find(|it| it.now.as_ref().is_some_and(|it| it.eq_ignore_ascii_case(name)))
    }

    /// Whether any table had a column of this name.
    pub(super) fn had_column(&self, name: &str) -> bool {
        self.0.iter().any(|it| shape::position(&it.shape.column_names(), name).is_some())
    }

    /// Whether a later migration has made this table.
    pub(super) fn is_new(&self, name: &str) -> bool {
        !self.0.is_empty() && self.that_is(name).is_none()
    }

    /// Returns the id above which the migrations have given out the ids of a table, if there were migrations.
    pub(super) fn last_old_id(&self, name: &str) -> Option<i64> {
        let highest = self.that_is(name).filter(|it| it.keeps_key).and_then(|it| it.highest_id);
        (!self.0.is_empty()).then_some(highest.unwrap_or(i64::MIN))
    }

    /// Returns the foreign keys that a table had, with the present names of their parents.
    pub(super) fn former_links(&self, name: &str) -> Vec<Link> {
        let renamed = |link: &Link| {
            Some(Link { parent: self.that_was(&link.parent)?.now.clone()?, ..link.clone() })
        };
        self.that_is(name).into_iter().flat_map(|it| &it.links).filter_map(renamed).collect()
    }
}
