//! An operator fills a table by an import, and empties it, again and again. The operator sends each edit until the log has its
//! result, so steps come twice, late, and through leaders that are deposed.

use std::collections::BTreeSet;

use bytes::Bytes;
use protocol::machine::CommandResult;
use protocol::tables::edits::{Edit, Part, Plan, Step};
use raft::command::{Command, Kind};
use raft::consensus::Index;

use super::super::World;

pub(super) const IMPORTED: &str = "imports that have become visible";
pub(super) const REPEATED: &str = "steps of imports that have come again";
const SLICES: u8 = 3;
const ROWS_OF_SLICE: u8 = 5;

#[derive(Default)]
pub(super) struct Imports {
    /// The present import, and its next step. The one after the last empties the table.
    next: (i64, u8),
    /// The last entry whose result was looked at.
    seen: Index,
    /// The imports that have ended, and whether the table has rows.
    ended: BTreeSet<i64>,
    is_full: bool,
}

fn edit_of((id, number): (i64, u8)) -> Edit {
    let step = match number {
        0 => {
            let part =
                Part { table: "imported".into(), columns: vec!["id".into()], ..Part::default() };
            Step::Begin(Plan { parts: vec![part], merge: None })
        }
        1..=SLICES => {
            // Its line, the kind of an integer, and twice its id.
            let row = |row| [row, 1, 2 * (number * ROWS_OF_SLICE + row)];
            Step::Rows { part: 0, rows: (0..ROWS_OF_SLICE).flat_map(row).collect::<Bytes>() }
        }
        _ if number == SLICES + 1 => Step::Finish,
        _ => return Edit::Sql { script: "DELETE FROM imported".into(), is_dry: false },
    };
    Edit::Import { id, number: number.into(), step }
}

impl World {
    pub(super) fn exercise_imports(&mut self) {
        let (committed, imports) = (&self.invariants.committed, &mut self.features.imports);
        let Some(resolved) = committed.results.resolved else { return };
        while imports.seen < resolved {
            imports.seen = imports.seen.next();
            let payload = committed.get(imports.seen).and_then(|it| it.written.payload.as_ref());
            let edit = payload.and_then(Command::decode).and_then(|it| Edit::decode(&it.event()?));
            let (Some(edit), Some(result)) = (edit, committed.results.of(imports.seen.0)) else {
                continue;
            };
            let is_done = matches!(result, CommandResult::Done(_));
            match (&edit, result) {
                (Edit::Import { id, step: Step::Finish, .. }, _)
                    if is_done && imports.ended.insert(*id) =>
                {
                    assert!(
                        !std::mem::replace(&mut imports.is_full, true),
                        "an import has filled a table that has rows"
                    );
                    self.coverage.count(IMPORTED);
                }
                (Edit::Sql { .. }, CommandResult::Done(json)) => {
                    let rows =
                        u8::from(std::mem::take(&mut imports.is_full)) * SLICES * ROWS_OF_SLICE;
                    let result: serde_json::Value =
                        serde_json::from_slice(json).expect("a result is JSON");
                    assert_eq!(
                        result["changes"], rows,
                        "an import is visible in part, at entry {}",
                        imports.seen
                    );
                }
                _ => {}
            }
            let (id, number) = imports.next;
            if edit != edit_of(imports.next) {
                self.coverage.count(REPEATED);
            } else if is_done && number <= SLICES + 1 {
                imports.next = (id, number + 1);
            } else {
                // A migration drops an import, too.
                imports.next = (id + 1, 0);
            }
        }
        let edit = edit_of(imports.next).encode();
        if let Some(slot) = self.leader().filter(|_| !self.nemesis.stopped) {
            self.submit_and_forget(slot, Kind::Event, edit);
        }
    }
}
