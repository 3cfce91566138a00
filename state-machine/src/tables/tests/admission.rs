//! Tables that have run without the edition wait for a version that names it.

use protocol::machine::entries::EntryKind;
use protocol::tables::edits::Edit;

use super::*;
use crate::tables::schema::editions::{self, Claim};
use crate::tables::schema::{migrations, of_node};

const OLD_TIME: &str = "INSERT INTO t (v) VALUES ('2026-01-01 12:00:00.000000Z')";

fn claiming(claim: Claim) -> Arc<Declaration> {
    let tables = json!({
        "migrations": [{"name": "m1", "sql": SCHEMA}],
        "commands": {"run": {}},
        "edition": matches!(claim, Claim::Named | Claim::Assumed).then_some(2027),
        "assumes_edition": claim == Claim::Assumed,
    });
    let mut declaration = Declaration::read(None, &tables).unwrap();
    if claim != Claim::WithoutPackage {
        declaration.note_package();
    }

    assert_eq!(declaration.claim(), claim);
    Arc::new(declaration)
}

/// Returns tables of release 0.1.12 with an old time and a waiting effect, which this release has opened.
fn opened_with(claim: Claim) -> Node {
    let mut node = Node::at_old_level(level::SOUND_TABLES);
    node.run(json!([OLD_TIME, {"effect": "mail", "args": {}}]));

    node.tables.note_level(level::KNOWN);
    node.tables.serve(claiming(claim)).unwrap();
    node
}

fn convert_times(node: &mut Node) {
    let script = "UPDATE t SET v = substr(v, 1, 19)".to_owned();
    let mut entry = Entry::with_command(Edit::Sql { script, is_dry: false }.encode());
    entry.header.kind = EntryKind::Skip;
    entry.header.time_ms = node.time_ms;
    node.apply(&Script, &[entry]).unwrap();
}

/// `raft` learns only with the next entry that rebuilt tables are not admitted. Found by review.
#[test]
fn no_effect_begins_before_the_tables_are_admitted() {
    let mut node = opened_with(Claim::Named);
    let begin = |node: &Node| node.tables.options_of_effect(Position(1, 0), 1, NOON_MS).map(drop);

    node.event(&Event::default()).unwrap();
    assert!(begin(&node).unwrap_err().to_string().contains("UPDATE \"t\" SET \"v\""));

    convert_times(&mut node);
    node.event(&Event::default()).unwrap();
    begin(&node).unwrap();
}

/// Each step of a purge or an import was followed by a read of all rows. Found by review.
#[test]
fn write_repeats_the_search_for_old_times_only_if_that_can_admit_the_tables() {
    for (claim, wake_at_ms) in [(Claim::Assumed, None), (Claim::Named, Some(0))] {
        let mut node = opened_with(claim);
        node.event(&Event::default()).unwrap();
        assert_eq!(node.tables.agenda().wake_at_ms, None);

        convert_times(&mut node);
        assert_eq!(node.tables.agenda().wake_at_ms, wake_at_ms, "{claim:?}");
    }
}

/// Otherwise each leader of large tables would count as broken in its turn. Found by review.
#[test]
fn search_for_old_times_gets_the_time_of_a_migration() {
    let mut node = opened_with(Claim::Assumed);
    let index = node.tables.applied().index + 1;
    let repetition = Repetition {
        first_index: index,
        last_index: index,
        last_term: 1,
        level: level::KNOWN,
        writes: Vec::new(),
    };

    let repeated = node.tables.repeat(&repetition).unwrap();
    assert!(repeated.patience_s > migrations::LIMIT.as_secs());
}

/// A cluster of 0.1.22 has such an entry if its program was broken while the level rose. Found by review.
#[test]
fn first_entry_that_each_copy_runs_notes_only_an_edition_that_the_program_names() {
    for (claim, is_noted) in [(Claim::Assumed, false), (Claim::Named, true)] {
        let mut node = Node::new();
        node.tables.serve(claiming(claim)).unwrap();

        node.tables.apply(&Script, &node.entries(&[call(json!([]))])).unwrap();
        assert_eq!(editions::is_noted(&node.tables.sql.db), Ok(is_noted), "{claim:?}");
    }
}

/// With `--force`, such a rollback passed, and the tables then refused each command. Found by review.
#[test]
fn version_with_the_older_rules_is_none_to_go_back_to() {
    let mut node = Node::new();
    node.run(json!([]));

    let refusal = of_node::lacking(&node.tables.database().path, &claiming(Claim::OlderRules));
    assert!(refusal.unwrap_err().to_string().contains("edition=2027"));
}
