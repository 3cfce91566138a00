//! What all commands need from the operating system.
//!
//! | module | content |
//! |---|---|
//! | [`error`], [`output`] | the errors that decide an exit code; printing |
//! | [`shell`], [`variables`] | command lines in hints; misspelt environment variables |
//! | [`files`], [`logs`] | the kind of a file, and its durable replacement; log files that grow |
//! | [`git`] | what git knows about a project |
//! | [`sweeper`] | removes temporary files, also after a kill |
//! | [`ports`], [`signals`] | ports in use; signals |
//! | [`waiting`] | pauses, and the runtime of a command |

pub(crate) mod error;
pub(crate) mod files;
pub(crate) mod git;
pub(crate) mod logs;
pub(crate) mod output;
pub(crate) mod ports;
pub(crate) mod shell;
pub(crate) mod signals;
pub(crate) mod sweeper;
pub(crate) mod variables;
pub(crate) mod waiting;
