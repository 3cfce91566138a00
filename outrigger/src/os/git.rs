//! Asks git about the files of a project. A project need not have git, so no answer is no error.
//! But git also refuses to answer, as in a clone of another user: a caller that checks something asks for the [`refusal`].

use std::ffi::OsStr;
use std::fs;
use std::path::Path;
use std::process::{Command, Output, Stdio};

use anyhow::{Result, anyhow};
use protocol::machine::failure::one_line;
use protocol::tables::lineage::Commit;

use crate::os::files::real_path;
use crate::os::output::eprint_line;

const RULES: &str = ".gitignore";

fn call(directory: &Path, words: &[&OsStr]) -> Option<Output> {
    let mut git = Command::new("git");
    git.current_dir(directory).arg("--no-optional-locks").args(words).stdin(Stdio::null());
    git.output().ok()
}

/// Returns the exit code, and the output.
fn run(directory: &Path, words: &[&OsStr]) -> Option<(i32, String)> {
    let done = call(directory, words)?;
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

pub(crate) fn is_in_clone(directory: &Path) -> bool {
    real_path(directory).is_ok_and(|real| real.ancestors().any(|it| it.join(".git").exists()))
}

/// Returns why git says nothing about a directory that is in a clone.
pub(crate) fn refusal(directory: &Path) -> Option<String> {
    // Outside of a clone, git ends with the same exit code.
    is_in_clone(directory).then_some(())?;
    let done = call(directory, &["status", "--porcelain", "--", "."].map(OsStr::new))?;
    let said = String::from_utf8_lossy(&done.stderr);
    let reason = one_line(&said.split_whitespace().collect::<Vec<_>>().join(" "));
    (!done.status.success()).then(|| format!("git refuses to read the clone ({reason})"))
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

/// Writes a rule for this file into the `.gitignore` beside it.
pub(crate) fn ignore(file: &Path) -> Result<()> {
    let name = file.file_name().unwrap_or_default().to_string_lossy();
    let escape = |it: char| "\\*?[ ".contains(it).then_some('\\').into_iter().chain([it]);
    add_rule(&file.with_file_name(RULES), &name.chars().flat_map(escape).collect::<String>())
}

fn add_rule(rules: &Path, pattern: &str) -> Result<()> {
    let rule = format!("/{pattern}\n");
    let mut text = fs::read(rules).unwrap_or_default();
    if !text.is_empty() && !text.ends_with(b"\n") {
        text.push(b'\n');
    }
    if text.split_inclusive(|byte| *byte == b'\n').next_back() == Some(rule.as_bytes()) {
        return Ok(());
    }
    text.extend(rule.bytes());
    fs::write(rules, text).map_err(|error| anyhow!("cannot write {}: {error}", rules.display()))
}

/// Keeps a new file or directory with data or keys out of the next commit, if it is in a project.
pub(crate) fn keep_out(path: &Path) {
    if let Some(real) = real_path(path).ok().filter(|real| could_be_added(real)) {
        warn_of(ignore(&real));
    }
}

/// The same for all files that a directory will get under this pattern.
pub(crate) fn keep_all_out(directory: &Path, pattern: &str) {
    if let Some(real) = real_path(directory).ok().filter(|real| could_be_added(&real.join(pattern)))
    {
        warn_of(add_rule(&real.join(RULES), pattern));
    }
}

fn could_be_added(file: &Path) -> bool {
    let Some(directory) = file.parent() else { return false };
    if is_in_clone(directory) {
        return is_ignored(file) != Some(true) && !is_tracked(file);
    }
    // A project of `init` may get git later.
    directory.ancestors().any(|it| it.join(RULES).exists() && it.join("outrigger.toml").exists())
}

/// A backup must not fail because the rules of a project cannot be written.
fn warn_of(outcome: Result<()>) {
    if let Err(error) = outcome {
        eprint_line(&format!("warning: {error}. So take care not to commit the new files"));
    }
}
