//! An archive: a directory with backups, the committed entries between them, and the versions of the
//! program. It restores each moment of a *span*: a backup, and the entries that follow without a gap.
//!
//! ```text
//!   backup 900 ─ entries 880…1400 ─ entries 1401…2100 ─ backup 2000      (gap)      backup 9000 ─ …
//!   └────────────────────────── a span: 900 to 2100 ──────────────┘
//! ```
//!
//! A file is written once, and its name says all that a plan needs. So an archive has no index that
//! could be wrong, any tool can copy it, and files may overlap.
//!
//! | module | content |
//! |---|---|
//! | `name`, `file`, `shelf` | the name and the content of a file, and where it is read from |
//! | `backup_stream` | reads a backup as a snapshot, without a copy on the disk |
//! | `catalogue` | the spans, and the files that are too old |
//! | `late` | the entries that concern earlier moments |
//! | `collecting` | gets entries and versions from a node |
//! | `reading`, `restore` | finds a moment, and writes the directory of a node that has stopped there |
//! | `runs`, `cut`, `results` | pair a command with its result, which stands later in the log: after a snapshot, for a restore, and for `log --results` |

mod backup_stream;
mod catalogue;
mod collecting;
mod cut;
mod error;
mod file;
mod late;
mod name;
mod reading;
mod restore;
pub(crate) mod results;
pub(crate) mod runs;
mod shelf;

pub use self::catalogue::Catalogue;
pub use self::collecting::{Collected, Link};
pub use self::error::ArchiveError;
pub use self::file::{NewFile, Origin};
pub use self::name::Name;
pub use self::reading::Archive;
pub use self::restore::Restored;
pub(crate) use self::restore::remove_restored;
pub use self::results::{WithResults, outcomes_after};
pub use self::runs::Runs;
pub use self::shelf::Shelf;

/// Where the directory of a node has the copies of the program.
pub(crate) const VERSIONS: &str = "machine/versions";
