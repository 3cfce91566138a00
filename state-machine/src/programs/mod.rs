//! A user's program as a [`Machine`](crate::machine::Machine).
//!
//! | module | content |
//! |---|---|
//! | [`subprocess`] | a program in another language as a child process: its start, its pipe, its effect workers |
//! | `with_tables` | a program and its [tables](crate::tables) |
//! | `own_state` | a program that owns its state, and the code of [`state`](crate::state); it gets only repairs |
//! | `any` | chooses between these two when the program has answered `hello` |
//! | `versions` | the copies of a program's versions |

pub(crate) mod any;
pub(crate) mod own_state;
pub mod subprocess;
pub(crate) mod versions;
pub(crate) mod with_tables;
