//! Versions of a program: the node runs the one that the log names, whatever its files are now.
//!
//! | module | content |
//! |---|---|
//! | `own_files` | which files belong to the program, and their checksum |
//! | `package` | the package that defines the program, wherever it is installed |
//! | `store` | a copy of each version, and the command that runs it |
//! | `manifest` | which files a copy has, and where they lie in it |
//! | `workplace` | the directory from which a copy runs |
//! | `choice` | the version that the next start of the program gets |
//! | `error` | why a version cannot be kept, or run |

pub(crate) mod choice;
mod error;
mod manifest;
mod own_files;
mod package;
mod store;
mod workplace;

pub(crate) use error::VersionError;
pub(crate) use package::Package;
pub use store::needed_command;
pub(crate) use store::{DIRECTORY, Introduction, VersionStore};
pub(crate) use workplace::Workplace;
