//! What only Outrigger's own crates need. Any release can change it.

pub use crate::large_file::shrinking::empty_in_steps;

/// The calls that only Linux has.
pub mod system {
    pub use crate::system::*;
}

use serde::{Deserialize, Serialize};

use crate::client::overview::Overview;

/// An overview as one client gets it. Its JSON is that of the overview, with one more member.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct ShownOverview {
    /// What the client may see.
    #[serde(flatten)]
    pub all: Overview,
    /// Whether the commands, the log, the effects and the errors are left out, because the client may not read them.
    #[serde(default)]
    pub hides_data: bool,
}

/// All processes of a scratch node have this variable. Such a node only looks at a backup, and founds no cluster.
pub const SCRATCH_VARIABLE: &str = "STARTED_AS_OUTRIGGER_SCRATCH";

/// The first byte of each page of rows that a node streams for `outrigger sql`.
pub const MORE_PAGES: u8 = b'+';
/// Takes the place of [`MORE_PAGES`] in the last page.
pub const LAST_PAGE: u8 = b'.';

/// Whether a spreadsheet would compute this cell of CSV. Such a cell gets an apostrophe in front, and so does one that would lose its own.
pub fn needs_guard(cell: &str) -> bool {
    let text = cell.trim_start_matches('\'');
    let is_number = || text.bytes().skip(1).all(|it| it.is_ascii_digit() || it == b'.');
    text.starts_with(['=', '+', '@', '\t', '\r']) || text.starts_with('-') && !is_number()
}

/// Removes the apostrophe that [`needs_guard`] has asked for.
pub fn without_guard(cell: &str) -> &str {
    cell.strip_prefix('\'').filter(|it| needs_guard(it)).unwrap_or(cell)
}

/// Returns who runs this command, for the log. The cluster key has no name, and an operator on a node usually has only that key.
pub fn this_user() -> String {
    let names = ["SUDO_USER", "USER", "LOGNAME"].map(|name| std::env::var(name).ok());
    let name = names.into_iter().flatten().find(|name| !name.is_empty());
    let name = name.unwrap_or_else(|| format!("uid {}", rustix::process::getuid().as_raw()));
    format!("{name} on {}", rustix::system::uname().nodename().to_string_lossy())
}

/// Returns the beginning of a text for a person's table. It never ends within a number, because `900…` reads like 900.
pub fn shortened(text: &str, most_chars: usize) -> String {
    let Some((end, next)) = text.char_indices().nth(most_chars) else { return text.to_owned() };
    let is_of_number = |letter: char| letter.is_ascii_digit() || letter == '.';
    let start =
        if is_of_number(next) { text[..end].trim_end_matches(is_of_number) } else { &text[..end] };
    format!("{start}…")
}
