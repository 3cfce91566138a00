//! Commands and answers of the key-value store. Begin with [`table`].

mod answer;
pub mod command;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod json;
mod line;
pub mod list;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod purpose;
#[cfg_attr(not(clippy), doc(hidden))]
pub mod table;
