//! What a program with tables declares, and how the tables follow it.
//!
//! | module | content |
//! |---|---|
//! | `declaration` | what a program says about itself; the files of its migrations |
//! | `migrations` | brings the schema to that of the program |
//! | `of_node` | what a trial reads from the tables of its node |
//! | `editions` | the rules that every program has, and tables that have run without them |
//! | `old_times` | the times that such tables can have, and the migration that converts them |
//! | `schedules` | when a schedule runs next |
//! | `schedule_runs` | the times for which it has run |
//! | `openapi` | describes the HTTP routes |

mod declaration;
pub(super) mod editions;
pub(super) mod migrations;
pub(crate) mod of_node;
pub(super) mod old_times;
pub(super) mod openapi;
pub(super) mod schedule_runs;
pub(super) mod schedules;

pub(crate) use self::declaration::{Declaration, Stray};

/// Which migrations are checked before they run.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum CheckedMigrations {
    /// For tests, and for a cluster that is known to be new.
    #[default]
    All,
    /// For a trial: all but so many, which its cluster has run. The trial may have to repeat those.
    After(usize),
    /// For a node. Only the level of an entry tells whether an earlier release has applied it.
    ByLevel,
}
