//! Finds in the name and the text of a migration what would not run as its author means it.

use crate::tables::schema::declaration::flyway;
use crate::tables::sql::tokens::{Kind, Token, calls, code, statements, tokens};

/// In a comment or a file's name, other tools begin the way back with one of these words.
const DOWN: [&str; 6] = ["down", "downs", "downgrade", "undo", "rollback", "revert"];
/// The names and options of these tools, and other words that stand beside it.
const BESIDE_DOWN: [&str; 13] = [
    "goose",
    "migrate",
    "migration",
    "mig",
    "rambler",
    "section",
    "script",
    "begin",
    "start",
    "notransaction",
    "transaction",
    "true",
    "false",
];
/// The comment of the tool tern.
const DROP_BELOW: [&str; 4] = ["create", "above", "drop", "below"];
/// The functions that read the clock.
const OF_CLOCK: [&str; 10] = [
    "date",
    "time",
    "datetime",
    "julianday",
    "unixepoch",
    "strftime",
    "timediff",
    "current_date",
    "current_time",
    "current_timestamp",
];

/// The numbers are those of lines.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum Flaw {
    #[error("its name says that it undoes a migration, but it runs like any other")]
    DownFile,
    #[error("its line {0} begins a down section, which runs right after the up section")]
    DownSection(usize),
    #[error("its line {0} has a NUL character, and nothing after that runs")]
    Nul(usize),
    #[error("the comment in its line {0} has no end, so nothing after it runs")]
    OpenComment(usize),
    #[error("the comment in its line {0} goes on after a carriage return, and hides what follows")]
    CarriageReturn(usize),
    #[error("the quoted text in its line {0} has the line end CR LF, which becomes LF")]
    LineEndInText(usize),
    #[error("its line {0} has ANALYZE, after which copies can choose different rows")]
    Analyze(usize),
    #[error(
        "its line {0} adds a CHECK that uses dates or random numbers. SQLite tests the old rows \
         with the clock and the chance of each machine"
    )]
    CheckOfMachine(usize),
    #[error("its line {0} has a placeholder, which only its tool can fill")]
    Placeholder(usize),
}

impl Flaw {
    pub(super) fn advice(&self) -> &'static str {
        match self {
            Self::DownFile => "Remove it: no migration runs backwards",
            Self::Placeholder(_) => "Write the value in its place",
            Self::DownSection(_) => {
                "Remove that section, or begin it with `-- migrate:down`, so that it is left out. \
                 If it is meant to run, reword its comment"
            }
            Self::Nul(_) => "Save the file as UTF-8, and write char(0) for a NUL in a text",
            Self::OpenComment(_) => "End it with */",
            Self::CarriageReturn(_) => "Save the file with the line end LF",
            Self::LineEndInText(_) => {
                "Save the file with the line end LF, and write char(13, 10) where you mean CR LF"
            }
            Self::Analyze(_) => "Remove it, and the rows for sqlite_stat1",
            Self::CheckOfMachine(_) => "Create a new table with this CHECK, and copy the rows",
        }
    }
}

/// Returns one flaw, if there are some. `sql` is the text as it was saved.
pub(super) fn find(name: &str, sql: &str) -> Option<Flaw> {
    let line = |at: usize| sql[..at].matches('\n').count() + 1;
    if is_down_file(name) {
        return Some(Flaw::DownFile);
    } else if let Some(at) = sql.find('\0') {
        return Some(Flaw::Nul(line(at)));
    }
    // Elsewhere, `${name}` within quotes is an ordinary text.
    let has_placeholders = flyway(name).is_some()
        && is_among(name.rsplit('.').next().unwrap_or_default(), &["sql"])
        || sql.contains("+goose ENVSUB ON");
    let (mut down, mut is_between, mut end) = (None, true, 0);
    // A `;` within a trigger ends no statement.
    let end_of = |it: &str| it.as_ptr().addr() - sql.as_ptr().addr() + it.len();
    let mut ends = statements(sql).map(end_of).peekable();
    for token @ Token { kind, text, at } in tokens(sql) {
        if kind == Kind::Comment {
            let begins_line = end == 0 || sql[end..at].contains('\n');
            if text.starts_with("/*") && !text[2..].ends_with("*/") {
                return Some(Flaw::OpenComment(line(at)));
            } else if text.starts_with("--") && text.trim_end().contains('\r') {
                return Some(Flaw::CarriageReturn(line(at)));
            } else if is_between && begins_line && begins_down(text) {
                down.get_or_insert(at);
            }
        } else if let Some(at) = down {
            // A section without statements does no harm.
            return Some(Flaw::DownSection(line(at)));
        } else if kind == Kind::Quoted && text.contains("\r\n") {
            return Some(Flaw::LineEndInText(line(at)));
        } else if sql[at..].starts_with("${") || has_placeholders && text.contains("${") {
            return Some(Flaw::Placeholder(line(at)));
        } else if is_between && token.is(&["ANALYZE"]) {
            return Some(Flaw::Analyze(line(at)));
        } else if is_between && token.is(&["ALTER"]) && adds_check_of_machine(&sql[at..]) {
            return Some(Flaw::CheckOfMachine(line(at)));
        } else {
            is_between = token.is(&[";"]) && (is_between || ends.next_if_eq(&(at + 1)).is_some());
        }
        // The end of a line is white space, also after a comment.
        end = at + text.trim_end().len();
    }
    None
}

/// Whether what this SQL does can depend on the time.
pub(super) fn reads_clock(sql: &str) -> bool {
    calls(sql, &OF_CLOCK)
}

fn words(text: &str) -> impl Iterator<Item = &str> {
    text.split(|it: char| !it.is_alphanumeric()).filter(|word| !word.is_empty())
}

fn is_among(word: &str, all: &[&str]) -> bool {
    all.iter().any(|it| word.eq_ignore_ascii_case(it))
}

/// Such as `2_tags.down.sql`, `2_down.sql`, or `U2__tags.sql` of Flyway; but not `2_scale_down.sql`.
fn is_down_file(name: &str) -> bool {
    let is_version = |it: char| it.is_ascii_digit() || it == '.' || it == '_';
    let undone = name.strip_prefix('U').and_then(|rest| rest.split_once("__"));
    let title = name.trim_start_matches(|it| is_version(it) || it == '-');
    undone.is_some_and(|(version, _)| !version.is_empty() && version.chars().all(is_version))
        || name.split('.').skip(1).any(|part| is_among(part, &DOWN))
        || is_among(title, &["down", "down.sql"])
}

fn begins_down(comment: &str) -> bool {
    let mut others = words(comment).filter(|word| !is_among(word, &BESIDE_DOWN)).peekable();
    others.peek().is_some() && others.all(|word| is_among(word, &DOWN))
        || words(comment).eq(DROP_BELOW)
}

/// Looks at the first statement. SQLite compiles the test of the old rows as a statement of its own
/// making, and there it prefers its own functions to those of the node.
fn adds_check_of_machine(sql: &str) -> bool {
    let statement = statements(sql).next().unwrap_or_default();
    let after_add = code(statement).skip_while(|token| !token.is(&["ADD"])).nth(1);
    after_add.is_some_and(|token| token.is(&["CONSTRAINT", "CHECK"]))
        && (reads_clock(statement) || calls(statement, &["random", "randomblob"]))
}
