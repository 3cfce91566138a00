//! Gives SQL the time, the caller and the random numbers of the entry.

use std::sync::{Arc, Mutex};

use rusqlite::functions::{Context, FunctionFlags};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, Error, Result, params_from_iter};
use xxhash_rust::xxh3::xxh3_64;

use super::guard::Guard;
use super::values::MAX_VALUE_BYTES;
use crate::mutex::locked;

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

/// None is declared as deterministic, so no index can use them. A row with the text "now" would
/// otherwise get another key each time.
pub(super) fn replace(db: &Connection, guard: &Arc<Mutex<Guard>>) -> Result<()> {
    let flags = FunctionFlags::SQLITE_UTF8 | FunctionFlags::SQLITE_INNOCUOUS;
    let originals = Arc::new(Mutex::new(Connection::open_in_memory()?));
    for (name, original, times) in OF_TIME {
        let (guard, originals) = (Arc::clone(guard), Arc::clone(&originals));
        db.create_scalar_function(name, -1, flags, move |call| {
            of_time(&locked(&originals), original, times, locked(&guard).time_ms, call)
        })?;
    }
    let [first, second, third, fourth] = [(); 4].map(|()| Arc::clone(guard));
    db.create_scalar_function("entry_index", 0, flags, move |_| {
        Ok(locked(&first).index.cast_signed())
    })?;
    db.create_scalar_function("entry_caller", 0, flags, move |_| {
        Ok(locked(&fourth).caller.clone())
    })?;
    // As in SQLite, abs() must not overflow.
    db.create_scalar_function("random", 0, flags, move |_| {
        Ok(random(&mut locked(&second)).cast_signed().max(-i64::MAX))
    })?;
    db.create_scalar_function("randomblob", 1, flags, move |call| {
        let bytes = usize::try_from(call.get::<i64>(0)?).unwrap_or(1).max(1);
        if bytes > MAX_VALUE_BYTES {
            return Err(Error::UserFunctionError("string or blob too big".into()));
        }
        let mut guard = locked(&third);
        let all = std::iter::repeat_with(|| random(&mut guard).to_le_bytes());
        Ok(all.flatten().take(bytes).collect::<Vec<_>>())
    })
}

/// Copies of all releases must get the same numbers.
fn random(guard: &mut Guard) -> u64 {
    guard.seed = guard.seed.wrapping_add(1);
    xxh3_64(&guard.seed.to_le_bytes())
}

/// Calls a function of SQLite, with the time of the entry in place of the clock.
fn of_time(
    db: &Connection,
    name: &str,
    times: &[usize],
    time_ms: u64,
    call: &Context<'_>,
) -> Result<Value> {
    let given = (0..call.len()).map(|place| call.get_raw(place));
    let missing = (call.len() == times[0]).then_some(ValueRef::Text(b"now"));
    let (mut values, mut is_fine) = (Vec::new(), false);
    for (place, value) in given.chain(missing).enumerate() {
        // SQLite also reads a blob as text, and only up to a zero.
        let word = value.as_bytes().ok().and_then(|it| it.split(|byte| *byte == 0).next());
        let is = |all: &[&str]| {
            all.iter().any(|it| word.is_some_and(|word| word.eq_ignore_ascii_case(it.as_bytes())))
        };
        if times.contains(&place) && is(&["now", "subsec", "subsecond"]) {
            is_fine |= !is(&["now"]) && times.len() == 1;
            let now = "SELECT strftime('%Y-%m-%d %H:%M:%f', ? / 1000.0, 'unixepoch')";
            values.push(
                db.prepare_cached(now)?.query_one([time_ms.cast_signed()], |row| row.get(0))?,
            );
        } else if place > times[0] && is(&["localtime", "utc"]) {
            let reason = "'localtime' and 'utc' depend on the machine, so they are not allowed. All times are UTC";
            return Err(Error::UserFunctionError(reason.into()));
        } else {
            values.push(call.get(place)?);
        }
    }
    values.extend(is_fine.then(|| Value::Text("subsec".to_owned())));
    let select = format!("SELECT {name}({})", vec!["?"; values.len()].join(", "));
    db.prepare_cached(&select)?.query_one(params_from_iter(values), |row| row.get(0))
}
