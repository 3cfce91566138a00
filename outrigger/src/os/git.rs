//! Asks git about the files of a project. A project need not have git, so no answer is no error.

use std::ffi::OsStr;
use std::path::Path;
use std::process::{Command, Stdio};

use protocol::tables::lineage::Commit;

/// Returns the exit code, and the output.
fn run(directory: &Path, words: &[&OsStr]) -> Option<(i32, String)> {
    let mut git = Command::new("git");
    git.current_dir(directory).arg("--no-optional-locks").args(words).stdin(Stdio::null());
    let done = git.output().ok()?;
    Some((done.status.code()?, String::from_utf8_lossy(&done.stdout).trim().to_owned()))
}

fn output(directory: &Path, words: &[&str]) -> Option<String> {
    let words: Vec<_> = words.iter().map(OsStr::new).collect();
    run(directory, &words).filter(|(code, _)| *code == 0).map(|(_, text)| text)
}

/// For a command that says yes with 0, and no with 1.
fn answer(directory: &Path, words: &[&OsStr]) -> Option<bool> {
    run(directory, words).map(|(code, _)| code).filter(|code| *code <= 1).map(|code| code == 0)
}

/// Returns the commit of the files in this directory, unless git tracks none of them.
pub(crate) fn commit_in(directory: &Path) -> Option<Commit> {
    output(directory, &["ls-files", "--", "."]).filter(|files| !files.is_empty())?;
    let head = output(directory, &["log", "-1", "--no-show-signature", "--format=%H %an"])?;
    let (id, author) = head.split_once(' ').unwrap_or((&head, "nobody"));
    let changes = output(directory, &["status", "--porcelain", "--", "."])?;
    Some(Commit { id: id.to_owned(), author: author.to_owned(), has_changes: !changes.is_empty() })
}

/// Returns `None` if this clone lacks one of the commits.
pub(crate) fn is_ancestor(directory: &Path, earlier: &Commit, later: &Commit) -> Option<bool> {
    let ids = [&earlier.id, &later.id];
    // They can come from the log of the cluster.
    ids.iter().all(|id| id.bytes().all(|digit| digit.is_ascii_hexdigit())).then_some(())?;
    answer(directory, &["merge-base", "--is-ancestor", ids[0], ids[1]].map(OsStr::new))
}

pub(crate) fn is_shallow(directory: &Path) -> bool {
    output(directory, &["rev-parse", "--is-shallow-repository"]).is_some_and(|said| said == "true")
}

fn ask_about(file: &Path, words: &[&str]) -> Option<bool> {
    // With `./`, git takes no name for a pattern of its own.
    let name = Path::new(".").join(file.file_name()?);
    let words: Vec<_> = words.iter().map(OsStr::new).chain([name.as_os_str()]).collect();
    answer(file.parent()?, &words)
}

pub(crate) fn is_tracked(file: &Path) -> bool {
    ask_about(file, &["--literal-pathspecs", "ls-files", "--error-unmatch", "--"]) == Some(true)
}

/// Returns `None` outside of a repository.
pub(crate) fn is_ignored(file: &Path) -> Option<bool> {
    ask_about(file, &["check-ignore", "--quiet", "--no-index", "--"])
}
