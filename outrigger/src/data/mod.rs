//! The commands that move data in and out without the program, and those that ask about the past.
//!
//! | module | content |
//! |---|---|
//! | `import`, `export`, `purge` | the commands with these names |
//! | `past` | `as-of`, `log --archive`, `log --results`, and `bring-back` for keys |
//! | `bring_back` | `bring-back` for rows |
//! | `editor` | sends [edits](protocol::tables::edits) to whichever node leads |

mod bring_back;
mod editor;
pub(crate) mod export;
mod import;
pub(crate) mod past;
mod purge;

pub(crate) use self::bring_back::{RowChoice, bring_back};
pub(crate) use self::import::{ImportRows, import};
pub(crate) use self::purge::{Purge, purge};
