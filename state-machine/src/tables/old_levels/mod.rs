//! What stored data from before level 14 needs. New entries are written only at that level or above.
//!
//! | levels | the log has | each copy | the node's own tables |
//! |---|---|---|---|
//! | up to 8, and until results begin | only the commands | runs them with the program, by the rules of their level | have the *first schema* |
//! | 9 to 13 | the writes, with the node's own statements as text | repeats those | grow at the levels 12 and 13 |
//!
//! So a program only ever runs on the first schema or on that of level 14 or 15. What only reads must work on each schema, because
//! tables can stand at any entry of an old log.
//!
//! | module | content |
//! |---|---|
//! | `own_tables` | the steps from the first schema to the present one |
//! | `pages` | gives a file of the first format its checksums |
//!
//! The rules of old entries are named in [`Semantics`](super::sql::Semantics). They are in the room `sql`, because all rooms ask for them.
//! How each copy runs such entries is in the room `entries`.

pub(super) mod own_tables;
pub(super) mod pages;
