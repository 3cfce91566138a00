//! What runs outside of a node: in the tests of a program, and in the command `outrigger`.

pub(super) mod export;
pub(super) mod logged;
mod migrated;
pub(crate) mod simulation;
mod test_connection;
