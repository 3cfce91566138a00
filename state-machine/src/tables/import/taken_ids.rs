//! Without AUTOINCREMENT, SQLite gives the ids of deleted rows to new ones. A [merge](super::merging) then either lets the old
//! rows stay away, with the parents that would lack them, or gives them new ids.

use super::merging::{Fate, Staged, cells};
use crate::tables::sql::{Failure, Mode, Sql, rejected};
use protocol::tables::edits::Merge;

/// Half an order is worse than none, because nobody would notice it. A later merge with new ids then finds the whole order missing.
pub(super) fn hold_back_parents(sql: &Sql, all: &[Staged]) -> Result<(), Failure> {
    let [missing, differing, incomplete] =
        [Fate::Missing, Fate::Differing, Fate::Incomplete].map(|it| it as u8);
    loop {
        let mut found = 0;
        for child in all.iter().filter(|it| !it.part.relinks) {
            let fates = if child.has_reused_ids() {
                format!("{differing}, {incomplete}")
            } else {
                incomplete.to_string()
            };
            for (parent, from, to) in child
                .parents(all, |it| it.on_delete == "CASCADE")
                .filter(|it| it.0.stage != child.stage)
            {
                let update = format!(
                    "UPDATE {} SET fate = {incomplete} WHERE fate = {missing} AND ({}) IN (SELECT {} FROM {} WHERE fate IN ({fates}))",
                    parent.stage,
                    cells(to),
                    cells(from),
                    child.stage
                );
                found += sql.guarded(Mode::Node, |db| db.execute(&update, []))?;
            }
        }
        if found == 0 {
            return Ok(());
        }
    }
}

/// Gives each row that differs an id above all present and past ones, and lets its children refer to that. The column `old` keeps its id.
pub(super) fn renumber(sql: &Sql, all: &[Staged], merge: Merge) -> Result<(), Failure> {
    // A child that has got another parent is no longer equal to a present row, so it can need a new id in the next round.
    while all
        .iter()
        .filter(|it| it.has_reused_ids())
        .map(|it| renumber_part(sql, it, all, merge))
        .sum::<Result<usize, _>>()?
        > 0
    {}
    Ok(())
}

fn renumber_part(
    sql: &Sql,
    staged: &Staged,
    all: &[Staged],
    merge: Merge,
) -> Result<usize, Failure> {
    let (Staged { stage, table, .. }, id) = (staged, cells(staged.key.iter().copied()));
    let highest = format!(
        "SELECT max(max({id}), coalesce((SELECT max(_rowid_) FROM {table}), 0)) FROM {stage}"
    );
    let highest: Option<i64> =
        sql.guarded(Mode::Node, |db| db.query_one(&highest, [], |row| row.get(0)))?;
    let update = format!(
        "UPDATE {stage} SET old = {id}, {id} = ?1 + it.number, fate = {} FROM (SELECT rowid AS row, row_number() OVER (ORDER BY {id}) AS number \
         FROM {stage} WHERE fate = {} AND old IS NULL) AS it WHERE {stage}.rowid = it.row",
        Fate::Missing as u8,
        Fate::Differing as u8
    );
    let count = sql.guarded(Mode::Node, |db| db.execute(&update, [highest]))?;
    for child in all.iter().filter(|_| count > 0) {
        let is_to_id = |(parent, _, to): &(&Staged, _, Vec<usize>)| {
            parent.stage == *stage && *to == staged.key
        };
        for (_, from, _) in child.parents(all, |_| true).filter(is_to_id) {
            let passes_on = |it: &Staged| {
                it.parents(all, |_| true)
                    .any(|(parent, _, to)| parent.stage == child.stage && to.contains(&from[0]))
            };
            if let Some(grandchild) = all.iter().find(|it| passes_on(it)) {
                return Err(rejected(format!(
                    "{} cannot get new ids, because they are also a part of the key by which {} refers to {}",
                    staged.part.table, grandchild.part.table, child.part.table
                )));
            }
            // A row of the same table that is as it was belongs to the present row, and an orphan stays one.
            let (children, from) = (&child.stage, cells(from));
            let kept = if child.stage == *stage { Fate::Equal } else { Fate::Orphan } as u8;
            let update = format!(
                "UPDATE {children} SET {from} = it.new, fate = NULL FROM (SELECT old AS was, {id} AS new FROM {stage} WHERE {id} > ?1) AS it \
                 WHERE {children}.{from} = it.was AND coalesce(fate NOT IN ({kept}, {}), true)",
                Fate::Orphan as u8
            );
            sql.guarded(Mode::Node, |db| db.execute(&update, [highest]))?;
        }
        child.classify(sql, merge)?;
    }
    Ok(count)
}
