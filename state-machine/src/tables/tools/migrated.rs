//! Keeps the tables of a test as its first entry has left them, so that the next test need not run the migrations again.
//!
//! The process of the tests names a directory, and removes it at its end. Nothing depends on it: after any error, the
//! migrations simply run.

use std::fs::{self, DirBuilder, File};
use std::io;
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_128;

use crate::tables::entries::Tables;
use crate::tables::schema::Declaration;
use crate::tables::storage::cut_kind;

const DIRECTORY_VARIABLE: &str = "STARTED_WITH_OUTRIGGER_MIGRATED_TABLES";
/// A quicker start is not worth a file.
pub(super) const SLOW_START: Duration = Duration::from_millis(50);
/// Tests that each begin at another time must not fill the disk.
const MAX_FILES: usize = 16;

/// The file for the tables after one start.
pub(super) struct Kept(PathBuf);

impl Kept {
    /// Its name follows from all that the first entry depends on. `hello` is the source of the declaration.
    pub(super) fn of(declaration: &Declaration, hello: &Value, time_ms: u64) -> Option<Self> {
        let Declaration { migrations, edition, lacks_models, .. } = declaration;
        let migrations: Vec<_> = migrations.iter().map(|it| [&it.name, &it.sql]).collect();
        let release = protocol::release::version();
        let start =
            json!([release, migrations, edition, lacks_models, hello["schedules"], time_ms]);

        let directory = PathBuf::from(std::env::var_os(DIRECTORY_VARIABLE)?);
        Some(Self(directory.join(format!("{:032x}", xxh3_128(start.to_string().as_bytes())))))
    }

    /// Returns whether there was a file to copy.
    pub(super) fn copy_to(&self, copy: &Path) -> bool {
        fs::copy(&self.0, copy).is_ok()
    }

    pub(super) fn save(&self, tables: &Tables) -> io::Result<()> {
        let directory = self.0.with_file_name("");
        DirBuilder::new().recursive(true).mode(0o700).create(&directory)?;
        let files = fs::read_dir(&directory)?.flatten();
        let mut files: Vec<_> = files
            .filter_map(|it| Some((it.metadata().ok()?.modified().ok()?, it.path())))
            .collect();
        files.sort();
        for (_, oldest) in files.iter().rev().skip(MAX_FILES - 1) {
            fs::remove_file(oldest)?;
        }

        // Another test may be reading it.
        let unfinished = self.0.with_extension(std::process::id().to_string());
        let mut file = File::options().read(true).write(true).create_new(true).open(&unfinished)?;
        io::copy(&mut tables.storage.snapshot(), &mut file)?;
        cut_kind(file)?;
        fs::rename(unfinished, &self.0)
    }
}
