//! Begins a project, and runs its nodes.
//!
//! | module | content |
//! |---|---|
//! | [`init`] | `outrigger init`, and the files of a new project |
//! | [`dev`], [`dev_arguments`], [`cluster`] | `outrigger dev`; its arguments; the directory and the supervisor of its cluster |
//! | [`node`] | `outrigger node`: one node of a cluster on several machines, and `new-cluster` |
//! | [`provision`] | `new-key` and `copy-self` |

pub(crate) mod cluster;
pub(crate) mod dev;
pub(crate) mod dev_arguments;
pub(crate) mod init;
pub(crate) mod node;
pub(crate) mod provision;
