//! The savepoints of a program. The node keeps their names, and SQLite knows them all by one name. So no
//! program can end a savepoint of the node, and the node learns which writes a rollback has undone.

use super::guard::{self, OWN};
use super::tokens::{Kind, code};
use super::writes::{Journal, Place};
use super::{Failure, Sql, rejected};

/// Most that are open at a time.
const MAX_OPEN: usize = 1000;

/// The open ones, each with what the journal had at its beginning.
#[derive(Default)]
pub(super) struct Savepoints(Vec<(String, Place)>);

#[derive(Debug, thiserror::Error)]
#[error("the savepoint {0} was never released. End it with RELEASE, also after ROLLBACK TO")]
pub(crate) struct Unreleased(String);

#[derive(Clone, Copy, PartialEq, Eq)]
enum Step {
    Begin,
    Release,
    RollBack,
}

/// Returns what a statement does to which savepoint, if it is about one.
fn parse(text: &str) -> Option<(Step, &str)> {
    let mut code = code(text).peekable();
    let mut skip = |word: &str| code.next_if(|it| it.is(&[word])).is_some();
    let step = if skip("SAVEPOINT") {
        Step::Begin
    } else if skip("RELEASE") {
        skip("SAVEPOINT");
        Step::Release
    } else if skip("ROLLBACK") {
        skip("TRANSACTION");
        skip("TO").then(|| skip("SAVEPOINT")).map(|_| Step::RollBack)?
    } else {
        return None;
    };
    let name = code.next().filter(|it| it.kind != Kind::Sign)?;
    code.all(|it| it.is(&[";"])).then_some((step, name.unquoted()))
}

impl Sql {
    /// Runs a statement if it is about a savepoint. Returns whether it is.
    pub(crate) fn savepoint(&self, text: &str) -> Result<bool, Failure> {
        let Some((step, name)) = parse(text) else { return Ok(false) };
        let (Savepoints(open), mut journal) =
            (&mut *self.savepoints.borrow_mut(), self.journal.borrow_mut());
        let order = |text| self.execute_own(text).map_err(Failure::Machine);
        if guard::is_reserved(name) {
            return Err(rejected(OWN));
        } else if step == Step::Begin {
            if open.len() == MAX_OPEN {
                return Err(rejected(format!(
                    "at most {MAX_OPEN} savepoints can be open. RELEASE each one"
                )));
            }
            order("SAVEPOINT program")?;
            open.push((name.to_owned(), journal.as_ref().map_or_default(Journal::place)));
            return Ok(true);
        }
        let Some(place) = open.iter().rposition(|it| it.0.eq_ignore_ascii_case(name)) else {
            return Err(rejected(format!("no such savepoint: {name}")));
        };
        let before = open[place].1;
        for _ in open.drain(place + usize::from(step == Step::RollBack)..) {
            order("RELEASE program")?;
        }
        if step == Step::RollBack {
            order("ROLLBACK TO program")?;
            if let Some(journal) = journal.as_mut() {
                journal.go_back(before);
            }
        }
        Ok(true)
    }

    pub(crate) fn open_savepoints(&self) -> usize {
        self.savepoints.borrow().0.len()
    }

    /// Call it at the end of a run or a migration. After an error, the caller must undo that.
    pub(crate) fn forget_savepoints(&self) -> Result<(), Unreleased> {
        self.savepoints.take().0.pop().map_or(Ok(()), |(name, _)| Err(Unreleased(name)))
    }
}
