//! Command lines: those that a user can copy from a hint, and that of a program.

use std::path::Path;

/// Name by which this program was called, for hints that can be copied.
pub(crate) fn invoked_as() -> String {
    std::env::args().next().unwrap_or_else(|| "outrigger".to_owned())
}

/// Returns a path as one word of a shell, which no command takes for an option.
pub(crate) fn for_shell(path: &Path) -> String {
    let text = path.to_string_lossy();
    let text = format!("{}{text}", if text.starts_with('-') { "./" } else { "" });
    if text.chars().all(|letter| letter.is_ascii_alphanumeric() || "/._-".contains(letter)) {
        text
    } else {
        format!("'{}'", text.replace('\'', r"'\''"))
    }
}

/// Makes the names of files in a command absolute. A program name without a `/` is not changed: it
/// is searched for in `PATH`.
pub(crate) fn with_paths(command: &[String]) -> Vec<String> {
    let absolute = |(index, word): (usize, &String)| {
        let is_file = (index > 0 || word.contains('/')) && Path::new(word).is_file();
        let path = is_file.then(|| std::path::absolute(word).ok()).flatten();
        path.and_then(|path| path.to_str().map(str::to_owned)).unwrap_or_else(|| word.clone())
    };
    command.iter().enumerate().map(absolute).collect()
}
