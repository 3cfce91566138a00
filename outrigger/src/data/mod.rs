//! The commands that change the tables of a program without it: `import`, `bring-back` and `purge`.
//!
//! | module | content |
//! |---|---|
//! | `editor` | sends [edits](protocol::internal::edits) to whichever node leads |
//! | `import`, `bring_back`, `purge` | the commands |

mod bring_back;
mod editor;
mod import;
mod purge;

pub(crate) use self::bring_back::{RowChoice, bring_back};
pub(crate) use self::import::{ImportRows, import};
pub(crate) use self::purge::{Purge, purge};
