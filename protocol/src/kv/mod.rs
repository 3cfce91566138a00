//! Commands and answers of the key-value store. Begin with [`table`].

mod answer;
pub mod command;
pub mod json;
mod line;
pub mod list;
pub mod purpose;
pub mod table;
