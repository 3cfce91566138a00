//! What a trial reads from the tables of its node.

use std::path::Path;

use rusqlite::Result;

use super::editions::{Claim, KNOWN, is_lacking};
use super::{Declaration, migrations};
use crate::tables::sql::disk::open_of_node;

/// Why a version is none to go back to.
#[derive(Debug, thiserror::Error)]
pub(crate) enum Unfit {
    #[error("its migration {0} has not run. Only `outrigger upgrade` brings a new one")]
    Ahead(String),
    #[error(
        "it has the package of a release before 0.2.0, and names no edition, so the tables would refuse each of its commands. \
         Give its App edition={KNOWN} (in TypeScript, edition: {KNOWN}), and bring it as a new version"
    )]
    OlderRules,
    #[error("the tables of the node cannot be read: {0}")]
    Unreadable(#[from] rusqlite::Error),
}

/// Returns the migrations that the node's tables have had, and this version lacks.
pub(crate) fn lacking(file: &Path, declaration: &Declaration) -> Result<Vec<String>, Unfit> {
    if declaration.claim() == Claim::OlderRules {
        return Err(Unfit::OlderRules);
    }

    let db = open_of_node(file)?;
    let mut select =
        db.prepare("SELECT 'the migration ' || name FROM outrigger_migrations ORDER BY number")?;
    let done: Vec<String> = select.query_map([], |row| row.get(0))?.collect::<Result<_>>()?;
    if let Some(new) = declaration.migrations.get(done.len()) {
        return Err(Unfit::Ahead(new.name.clone()));
    }
    Ok(done.into_iter().skip(declaration.migrations.len()).collect())
}

/// Whether the node's tables have had all migrations of this version, and the edition. Its start then reads no row.
pub(crate) fn fits(file: &Path, declaration: &Declaration) -> bool {
    open_of_node(file).is_ok_and(|db| {
        migrations::check_done(&db, declaration).is_ok_and(|it| it >= declaration.migrations.len())
            && (declaration.claim() == Claim::WithoutPackage || is_lacking(&db) == Ok(false))
    })
}
