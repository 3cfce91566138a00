//! Gives SQL the time, the caller and the random numbers of the entry, and the pure functions that our SQLite lacks.

mod decimal;
mod exact;
mod extremes;
mod letters;
mod math;
mod regexp;

use std::borrow::Cow;
use std::cell::{Cell, OnceCell};
use std::sync::{Arc, Mutex};

use rusqlite::functions::{Context, FunctionFlags};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Error, ErrorCode, Result, params_from_iter};
use xxhash_rust::xxh3::xxh3_64;

pub(crate) use self::decimal::as_amount;
pub(super) use self::decimal::{compare as compare_amounts, is_number};
use super::guard::{Guard, Mode};
use super::old_levels::Semantics;
use super::values::MAX_VALUE_BYTES;
use crate::os::mutex::locked;

/// The statements for calls with fewer arguments are written only once.
const USUAL_ARGUMENTS: usize = 8;
/// The name in SQL, the function of SQLite behind it, and which of its arguments are times.
const OF_TIME: [(&str, &str, &[usize]); 10] = [
    ("date", "date", &[0]),
    ("time", "time", &[0]),
    ("datetime", "datetime", &[0]),
    ("julianday", "julianday", &[0]),
    ("unixepoch", "unixepoch", &[0]),
    ("strftime", "strftime", &[1]),
    ("timediff", "timediff", &[0, 1]),
    ("current_date", "date", &[0]),
    ("current_time", "time", &[0]),
    ("current_timestamp", "datetime", &[0]),
];

/// Those of [`OF_TIME`] that can get a time as an argument. An index may use them.
pub(super) const OF_DATES: [&str; 7] =
    ["date", "time", "datetime", "julianday", "unixepoch", "strftime", "timediff"];
/// Before a name of [`OF_DATES`], it names a function that refuses the clock.
pub(super) const FIXED: &str = "outrigger_";
const PURE: FunctionFlags = FunctionFlags::SQLITE_UTF8
    .union(FunctionFlags::SQLITE_INNOCUOUS)
    .union(FunctionFlags::SQLITE_DETERMINISTIC);

const OR_TEXT: &str = "decimal_or_text";
/// The aggregates of [`Group::Exact`], each with whether it gives the mean.
const TOTALS: [(&str, bool); 2] = [("outrigger_sum", false), ("outrigger_avg", true)];
/// Begins the error of a function that blames a value, and not the statement. The library passes on only the text of an error.
const INVALID: &str = "invalid value: ";

/// A function that depends only on its arguments.
struct Pure {
    name: &'static str,
    arguments: i32,
    #[allow(clippy::type_complexity, reason = "a name would say no more")]
    call: Box<dyn Fn(&Context<'_>) -> Result<Value> + Send>,
}

fn pure(
    name: &'static str,
    arguments: i32,
    call: impl Fn(&Context<'_>) -> Result<Value> + Send + 'static,
) -> Pure {
    Pure { name, arguments, call: Box::new(call) }
}

/// Pure functions and collations that have come together. An older entry must fail at them, as it did on a node that lacked them.
#[derive(Clone, Copy)]
enum Group {
    Ordinary,
    Rounding,
    Exact,
    Extremes,
}

impl Group {
    const ALL: [Self; 4] = [Self::Ordinary, Self::Rounding, Self::Exact, Self::Extremes];

    fn exists_in(self, semantics: Semantics) -> bool {
        match self {
            Self::Ordinary => semantics.is_ordinary,
            Self::Rounding => semantics.has_rounding_functions,
            Self::Exact => semantics.has_exact_amounts,
            Self::Extremes => semantics.has_extremes,
        }
    }

    fn scalars(self) -> Vec<Pure> {
        match self {
            Self::Ordinary => {
                math::all().chain(decimal::all()).chain([regexp::function()]).collect()
            }
            Self::Rounding => decimal::that_round().into_iter().chain(letters::all()).collect(),
            Self::Exact => exact::all(),
            Self::Extremes => extremes::all().into(),
        }
    }

    fn add(self, db: &Connection) -> Result<()> {
        for Pure { name, arguments, call } in self.scalars() {
            db.create_scalar_function(name, arguments, PURE, move |it| call(it))?;
        }
        match self {
            Self::Ordinary => {
                db.create_window_function("decimal_sum", 1, PURE, decimal::Sum)?;
                db.create_collation("decimal", decimal::compare)
            }
            Self::Rounding => db.create_collation(OR_TEXT, decimal::compare_or_text),
            Self::Exact => TOTALS.into_iter().try_for_each(|(name, is_mean)| {
                db.create_window_function(name, 1, PURE, exact::Total { is_mean })
            }),
            Self::Extremes => Ok(()),
        }
    }

    fn remove(self, db: &Connection) -> Result<()> {
        self.scalars().iter().try_for_each(|it| db.remove_function(it.name, it.arguments))?;
        match self {
            Self::Ordinary => {
                db.remove_function("decimal_sum", 1)?;
                db.remove_collation("decimal")
            }
            Self::Rounding => db.remove_collation(OR_TEXT),
            Self::Exact => TOTALS.into_iter().try_for_each(|(name, _)| db.remove_function(name, 1)),
            Self::Extremes => Ok(()),
        }
    }
}

/// Each connection needs them, because a schema can use them.
pub(crate) fn add_pure(db: &Connection) -> Result<()> {
    Group::ALL.into_iter().try_for_each(|group| group.add(db))
}

/// Returns the reason of an error that blames a value.
///
/// Outside of a trigger, SQL cannot raise an error. So the dialect of SQLAlchemy gives its reason to a function of JSON
/// as a path, which fails on nodes of all releases.
pub(super) fn invalid_value(error: &str) -> Option<String> {
    let path = error.strip_prefix("bad JSON path: '").and_then(|rest| rest.strip_suffix('\''));
    let text = path.map_or(error.to_owned(), |path| path.replace("''", "'"));
    text.strip_prefix(INVALID).map(str::to_owned)
}

fn error(text: impl Into<String>) -> Error {
    Error::UserFunctionError(text.into().into())
}

fn text_of(value: ValueRef<'_>) -> Option<Cow<'_, str>> {
    match value {
        ValueRef::Null => None,
        ValueRef::Integer(it) => Some(it.to_string().into()),
        ValueRef::Real(it) => Some(format!("{it:?}").into()),
        ValueRef::Text(it) | ValueRef::Blob(it) => Some(String::from_utf8_lossy(it)),
    }
}

/// Our functions of one connection.
pub(crate) struct Functions {
    guard: Arc<Mutex<Guard>>,
    originals: Arc<Mutex<Originals>>,
    declared: Cell<Option<Manner>>,
    /// Whether the connection has each of [`Group::ALL`].
    has_pure: [Cell<bool>; Group::ALL.len()],
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Manner {
    /// For the oldest entries: like `Changing`, but some arguments that SQLite takes are errors.
    Old,
    /// For changes of the schema. No function is declared as deterministic, so no index can use one. A row with
    /// the text "now" would otherwise get another key each time.
    Changing,
    /// The same with ordinary SQL. An index can use dates, because triggers of the node keep "now" out of it.
    Dated,
    /// SQLite computes a call with constant arguments once for a statement, and not for each row.
    Constant,
}

/// A connection that still has the functions of SQLite.
struct Originals {
    db: Connection,
    /// The last time of an entry, and its text.
    now: Option<(u64, Value)>,
}

impl Functions {
    pub(crate) fn replace(db: &Connection, guard: &Arc<Mutex<Guard>>) -> Result<Self> {
        let originals = Originals { db: Connection::open_in_memory()?, now: None };
        let originals = Arc::new(Mutex::new(originals));
        let functions = Self {
            guard: Arc::clone(guard),
            originals,
            declared: Cell::new(None),
            has_pure: Group::ALL.map(|_| Cell::new(true)),
        };
        add_pure(db)?;
        functions.declare(db, Manner::Constant).map(|()| functions)
    }

    /// Call it before the SQL of a program. After a change, SQLite prepares all statements again.
    pub(super) fn fit(&self, db: &Connection, mode: Mode, semantics: Semantics) -> Result<()> {
        if mode == Mode::Node {
            return Ok(());
        }
        for (group, has_them) in Group::ALL.into_iter().zip(&self.has_pure) {
            let is_due = group.exists_in(semantics);
            if has_them.get() != is_due {
                if is_due { group.add(db) } else { group.remove(db) }?;
                has_them.set(is_due);
            }
        }
        let manner = if !semantics.converts_arguments {
            Manner::Old
        } else if mode != Mode::Migration || locked(&self.guard).is_of_rows {
            Manner::Constant
        } else if semantics.is_ordinary {
            Manner::Dated
        } else {
            Manner::Changing
        };
        if self.declared.get() == Some(manner) { Ok(()) } else { self.declare(db, manner) }
    }

    fn declare(&self, db: &Connection, manner: Manner) -> Result<()> {
        self.declared.set(None);
        let changing = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_INNOCUOUS;
        let mut of_entry = changing;
        of_entry.set(FunctionFlags::SQLITE_DETERMINISTIC, manner == Manner::Constant);
        for (name, original, times) in OF_TIME {
            let add = |name: &str, flags, has_clock| {
                let (guard, originals) = (Arc::clone(&self.guard), Arc::clone(&self.originals));
                let selects = (0..USUAL_ARGUMENTS).map(|count| select(original, count)).collect();
                let function = OfTime { original, times, selects, manner, has_clock };
                db.create_scalar_function(name, -1, flags, move |call| {
                    function.call(&mut locked(&originals), &locked(&guard), call).map_err(passed_on)
                })
            };
            let is_dated = OF_DATES.contains(&name);
            add(name, if is_dated && manner == Manner::Dated { PURE } else { of_entry }, true)?;
            if is_dated {
                add(&[FIXED, name].concat(), changing, false)?;
            }
        }
        let [first, second, third, fourth] = [(); 4].map(|()| Arc::clone(&self.guard));
        db.create_scalar_function("entry_index", 0, of_entry, move |_| {
            Ok(locked(&first).index.cast_signed())
        })?;
        db.create_scalar_function("entry_caller", 0, of_entry, move |_| {
            Ok(locked(&fourth).caller.clone())
        })?;
        // As in SQLite, abs() must not overflow.
        db.create_scalar_function("random", 0, changing, move |_| {
            Ok(random(&mut locked(&second))?.cast_signed().max(-i64::MAX))
        })?;
        let originals = Arc::clone(&self.originals);
        db.create_scalar_function("randomblob", 1, changing, move |call| {
            let bytes = match call.get::<i64>(0) {
                Err(_) if manner != Manner::Old => {
                    locked(&originals).integer(call.get_raw(0)).map_err(passed_on)?
                }
                bytes => bytes?,
            };
            let bytes = usize::try_from(bytes).unwrap_or(1).max(1);
            if bytes > MAX_VALUE_BYTES {
                return Err(Error::UserFunctionError("string or blob too big".into()));
            }
            let mut guard = locked(&third);
            let mut blob = Vec::with_capacity(bytes.next_multiple_of(size_of::<u64>()));
            while blob.len() < bytes {
                blob.extend(random(&mut guard)?.to_le_bytes());
            }
            blob.truncate(bytes);
            Ok(blob)
        })?;
        self.declared.set(Some(manner));
        Ok(())
    }
}

/// Keeps the code of an error that the machine has caused. If an error has a text, the library makes it
/// an error of the statement, and so an answer. A database in memory can lack only memory.
pub(crate) fn passed_on(error: Error) -> Error {
    match error.sqlite_error() {
        Some(cause) if cause.code == ErrorCode::OutOfMemory => Error::SqliteFailure(*cause, None),
        _ => error,
    }
}

/// Copies of all releases must get the same numbers.
fn random(guard: &mut Guard) -> Result<u64> {
    if let Some(secret) = &mut guard.secret {
        let of_machine = rusqlite::ffi::Error::new(libsqlite3_sys::SQLITE_IOERR);
        return secret.draw().ok_or(Error::SqliteFailure(of_machine, None));
    }
    guard.seed = guard.seed.wrapping_add(1);
    Ok(xxh3_64(&guard.seed.to_le_bytes()))
}

impl Originals {
    /// Converts a value as the functions of SQLite do for an argument that is a count.
    fn integer(&self, value: ValueRef<'_>) -> Result<i64> {
        let cast = "SELECT ifnull(CAST(? AS INTEGER), 0)";
        self.db.prepare_cached(cast)?.query_one([value], |row| row.get(0))
    }

    fn now(&mut self, time_ms: u64) -> Result<Value> {
        if let Some((_, text)) = self.now.as_ref().filter(|(known_ms, _)| *known_ms == time_ms) {
            return Ok(text.clone());
        }
        let now = "SELECT strftime('%Y-%m-%d %H:%M:%f', ? / 1000.0, 'unixepoch')";
        let text: Value =
            self.db.prepare_cached(now)?.query_one([time_ms.cast_signed()], |row| row.get(0))?;
        self.now = Some((time_ms, text.clone()));
        Ok(text)
    }
}

/// A row of [`OF_TIME`].
struct OfTime {
    original: &'static str,
    times: &'static [usize],
    /// By the number of arguments.
    selects: Vec<String>,
    manner: Manner,
    has_clock: bool,
}

fn select(function: &str, arguments: usize) -> String {
    format!("SELECT {function}({})", vec!["?"; arguments].join(", "))
}

impl OfTime {
    /// Calls the function of SQLite, with the time of the entry in place of the clock.
    fn call(&self, originals: &mut Originals, guard: &Guard, call: &Context<'_>) -> Result<Value> {
        let (times, now) = (self.times, OnceCell::<Value>::new());
        let given = (0..call.len()).map(|place| call.get_raw(place));
        let missing = (call.len() == times[0]).then_some(ValueRef::Text(b"now"));
        let (mut values, mut is_fine) = (Vec::with_capacity(call.len() + 2), false);
        for (place, value) in given.chain(missing).enumerate() {
            // SQLite also reads a blob as text, and only up to a zero.
            let is = |all: &[&str]| {
                let (ValueRef::Text(text) | ValueRef::Blob(text)) = value else { return false };
                all.iter().filter_map(|it| Some((it, text.split_at_checked(it.len())?))).any(
                    |(it, (word, rest))| {
                        matches!(rest, [] | [0, ..]) && word.eq_ignore_ascii_case(it.as_bytes())
                    },
                )
            };
            if times.contains(&place) && is(&["now", "subsec", "subsecond"]) {
                if !self.has_clock {
                    return Err(error(format!(
                        "{}() would give the present time to an index or a generated column. Store a time in its column, not the text 'now'",
                        self.original
                    )));
                }
                is_fine |= !is(&["now"]) && times.len() == 1;
                guard.has_read_time.set(true);
                let text = originals.now(guard.time_ms)?;
                values.push(ValueRef::from(now.get_or_init(|| text)));
            } else if place > times[0] && is(&["localtime", "utc"]) && !guard.may_vary() {
                return Err(error(if guard.semantics.is_ordinary {
                    "'localtime' and 'utc' depend on the machine, so a statement that writes cannot use them. Store times in UTC, and convert them in the program"
                } else {
                    "'localtime' and 'utc' depend on the machine, so they are not allowed. All times are UTC"
                }));
            } else {
                if self.manner == Manner::Old {
                    // It fails for a text that is not UTF-8.
                    call.get::<Value>(place)?;
                }
                values.push(value);
            }
        }
        values.extend(is_fine.then_some(ValueRef::Text(b"subsec")));
        let mut statement = match self.selects.get(values.len()) {
            Some(text) => originals.db.prepare_cached(text),
            None => originals.db.prepare_cached(&select(self.original, values.len())),
        }?;
        statement.query_one(params_from_iter(values), |row| row.get(0))
    }
}
