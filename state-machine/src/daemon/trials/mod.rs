//! Offers the new versions of a program, and tries them beside the running one.
//!
//! | module | content |
//! |---|---|
//! | `service` | the calls of `raft` and `outrigger upgrade`; trials beside the running program |
//! | `executable` | a state machine in Rust as the program |

pub(crate) mod executable;
pub(crate) mod service;
