//! What the other folders need of the operating system.
//!
//! | module | content |
//! |---|---|
//! | `files` | creates, replaces and syncs files, so that they survive a crash |
//! | [`executable`] | the file that a command names |
//! | `mutex` | locks that a panic does not poison |
//! | `crash_point` | the places at which a test ends the process |

pub(crate) mod crash_point;
pub mod executable;
pub(crate) mod files;
pub(crate) mod mutex;
