//! Reads `sentences.txt`. The tests of several crates include this file.

/// Returns the text that released programs say, and recognise.
pub(crate) fn sentence(name: &str) -> &'static str {
    let mut lines = include_str!("sentences.txt").lines();
    let text = lines.find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
    text.unwrap_or_else(|| panic!("sentences.txt has no line {name}"))
}
