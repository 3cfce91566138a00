//! A query is one read transaction, on a connection of its own.

use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use prost::Message;
use protocol::internal::SCRATCH_VARIABLE;
use protocol::machine::MAX_RESULT_BYTES;
use protocol::machine::failure::one_line;
use protocol::tables::live::Reading;
use protocol::tables::{FLOATS_QUERY, Invocation, OPENAPI_QUERY, Refusal, SIZE_QUERY, SQL_QUERY};
use serde::Deserialize;
use serde_json::json;
use serde_json::value::RawValue;
use xxhash_rust::xxh3::Xxh3;

use super::wal::SHORT_QUERY;
use super::{Database, cursors};
use crate::machine::CommandResult;
use crate::machine::tables::{QueryOutcome, TablesQuery, Unavailable};
use crate::os::mutex::locked;
use crate::tables::schema::migrations::floats::Inexact;
use crate::tables::schema::{Declaration, openapi, schedules};
use crate::tables::sql::{Failure, Mode, Sql, Words, is_damage};
use crate::tables::work::numbers::micros;
use crate::tables::work::{Answers, Broken, End, Kind, QUERY_LIMIT, Ran, Rules, Run, too_slow};

const BEFORE_MIGRATIONS: &str = "at this moment, a new version has begun, but its migrations have not run. \
    Name an earlier or a later moment, or ask with sql";

/// The query for the warnings about a program, and those that it has declared. Its answer has a line for each.
pub const WARNINGS_QUERY: &str = "outrigger.warnings";

pub(crate) struct Reader {
    sql: Option<Sql>,
    database: Arc<Database>,
    cluster: u128,
    /// Time for a query of the program.
    pub(crate) limit: Duration,
}

#[derive(Deserialize)]
struct Statement<'a> {
    sql: String,
    #[serde(borrow, default)]
    values: Vec<&'a RawValue>,
    /// A name of the client's choice. With it, the answer is a [page](cursors::page).
    cursor: Option<String>,
    page: Option<u64>,
    /// `raft` [adds it](protocol::tables::sql_of_reader) for a client below the role `admin`.
    #[serde(default)]
    of_reader: bool,
}

/// Returns the answer to a query that has raised an exception, or has taken too long.
pub(crate) fn query_failed(detail: impl Into<String>) -> CommandResult {
    Refusal::new("QueryFailed", detail).into_result()
}

impl Reader {
    pub(crate) fn new(database: Arc<Database>, cluster: u128) -> Self {
        Self { sql: None, database, cluster, limit: QUERY_LIMIT }
    }

    /// Closes its connection, which would keep the space of a file that was replaced.
    pub(crate) fn disconnect(&mut self) {
        self.sql = None;
    }

    /// Answers a query. After a start of the program, it waits for its migrations until `patience`.
    pub(crate) fn answer(
        &mut self,
        (rules, declaration): (&dyn Rules, &Declaration),
        &TablesQuery { ref bytes, time_ms, is_watched }: &TablesQuery,
        patience: Instant,
    ) -> Result<QueryOutcome, Broken> {
        let query = match Invocation::parse(bytes) {
            Ok(query) if query.name == OPENAPI_QUERY => {
                let document = openapi::describe(declaration).to_string();
                return Ok(Ok(CommandResult::Done(document.into())));
            }
            Ok(query) if query.name == WARNINGS_QUERY => {
                let mut own = crate::tables::schema::migrations::warnings(declaration);
                own.extend(schedules::flaws(&declaration.schedules).map(|(_, why)| why.clone()));
                own.extend(crate::tables::sql::advice::told());
                let all = [&declaration.warnings, &declaration.flaws, &own];
                let lines = all.into_iter().flatten().map(|it| one_line(it) + "\n");
                return Ok(Ok(CommandResult::Done(lines.collect::<String>().into())));
            }
            Ok(query)
                if [SQL_QUERY, SIZE_QUERY, FLOATS_QUERY].contains(&query.name)
                    || declaration.queries.contains_key(query.name) =>
            {
                query
            }
            Ok(query) => return Ok(Ok(declaration.unknown("query", query.name).into_result())),
            Err(refusal) => return Ok(Ok(refusal.into_result())),
        };
        let database = Arc::clone(&self.database);
        let Self { cluster, limit: usual_limit, .. } = *self;
        let mut limit = usual_limit;
        let is_sql = query.name == SQL_QUERY;
        let ran = self.read(declaration, patience, is_sql, |sql, index, lacks_room| {
            if lacks_room {
                limit = SHORT_QUERY;
            }
            let Invocation { name, args, .. } = &query;
            if is_sql {
                return statement(&database, sql, args, time_ms, limit);
            } else if *name == SIZE_QUERY {
                return Ok(Ran::Ended(End::Value(used_bytes(sql)?.to_string().into())));
            } else if *name == FLOATS_QUERY {
                let warning = Inexact::warning(sql)?;
                return Ok(Ran::Ended(End::Value(json!(warning).to_string().into())));
            }
            let run = Run::new(Kind::Query, name, args, (index, time_ms));
            let mut answers = Answers::new(sql, &run, cluster, limit);
            answers.words = is_watched.then(Words::default);
            let ran = match answers.run(rules, 0)? {
                Ran::Slow if lacks_room => Ran::Ended(End::Failed(Broken::HoldsWal.to_string())),
                Ran::Broken(Broken::Hangs) if lacks_room => Ran::Broken(Broken::HoldsWal),
                ran @ (Ran::Ended(_) | Ran::Slow | Ran::Broken(_)) => ran,
            };
            answers.count(&database.numbers, &ran);
            match answers.words {
                Some(words) => with_reading(sql, (&run, answers.stopwatch.elapsed()), words, ran),
                None => Ok(ran),
            }
        });
        let ran = match ran {
            Ok(Some(ran)) => ran,
            Ok(None) => {
                return Ok(Err(Unavailable("the migrations have not ended yet".to_owned())));
            }
            Err(error) => {
                if is_damage(&error) {
                    self.database.damage.get_or_init(|| error.to_string());
                }
                return Ok(Err(Unavailable(format!("this node cannot read its tables: {error}"))));
            }
        };
        Ok(Ok(match ran {
            Ran::Ended(End::Value(value)) => CommandResult::Done(value),
            Ran::Ended(End::Refused(refusal)) => refusal.into_result(),
            Ran::Ended(End::Raised(error) | End::Failed(error)) => query_failed(error),
            Ran::Slow if limit < usual_limit => query_failed(Broken::HoldsWal.to_string()),
            Ran::Slow => query_failed(too_slow(limit)),
            Ran::Broken(broken) => return Err(broken),
        }))
    }

    /// Calls `read` in a transaction, with the last entry that it sees, and whether the disk is too short for a long read.
    /// `None` if the migrations have not ended by `patience`.
    fn read(
        &mut self,
        declaration: &Declaration,
        patience: Instant,
        is_sql: bool,
        read: impl FnOnce(&Sql, u64, bool) -> rusqlite::Result<Ran>,
    ) -> rusqlite::Result<Option<Ran>> {
        let Database { schemas, new_schema, .. } = &*self.database;
        let mut sql = self.database.connect(self.sql.take())?;
        if self.database.reverses_rows.load(Ordering::Relaxed) {
            sql.reverse_rows()?;
        }
        let reading = self.database.begin_read(&sql)?;
        let ran = loop {
            let before = *locked(schemas);
            sql.execute_own("BEGIN")?;
            let seen =
                "SELECT entry, (SELECT count(*) FROM outrigger_migrations) FROM outrigger_position";
            let (index, migrations) =
                sql.own(seen)?.query_one([], |row| <(i64, u32)>::try_from(row))?;
            let is_migrated = migrations as usize >= declaration.migrations.len();
            // A node that shows the past gets no further entry, so it would wait in vain.
            let never_migrates = !is_migrated && std::env::var_os(SCRATCH_VARIABLE).is_some();
            if is_migrated || never_migrates && is_sql {
                break Some(read(&sql, index.cast_unsigned(), reading.lacks_room)?);
            } else if never_migrates {
                break Some(Ran::Ended(End::Failed(BEFORE_MIGRATIONS.to_owned())));
            } else if Instant::now() >= patience {
                break None;
            }
            sql.roll_back()?;
            let left = patience.saturating_duration_since(Instant::now());
            drop(new_schema.wait_timeout_while(locked(schemas), left, |now| *now == before));
            sql = self.database.connect(Some(sql))?;
        };
        sql.roll_back()?;
        self.sql = Some(sql);
        Ok(ran)
    }
}

/// Adds to the answer of a watched query what that answer depends on.
fn with_reading(
    sql: &Sql,
    (run, took): (&Run<'_>, Duration),
    words: Words,
    ran: Ran,
) -> rusqlite::Result<Ran> {
    let (is_refused, result) = match ran {
        Ran::Ended(End::Value(value)) => (false, value),
        Ran::Ended(End::Refused(refusal)) => (true, json!(refusal).to_string().into()),
        failed @ (Ran::Ended(_) | Ran::Slow | Ran::Broken(_)) => return Ok(failed),
    };
    let is_timeless = run.remarks.get().is_some_and(|it| it.is_timeless);
    let (tables, is_of_node) = words.tables(sql)?;
    let has_read_time = !is_timeless || is_of_node || sql.guard().has_read_time.get();
    let reading = Reading {
        index: run.index,
        tables,
        has_read_time,
        is_refused,
        result,
        took_us: micros(took),
    };
    Ok(Ran::Ended(End::Value(reading.encode_to_vec().into())))
}

pub(crate) fn used_bytes(sql: &Sql) -> rusqlite::Result<i64> {
    let read = |name| sql.db.pragma_query_value(None, name, |row| row.get::<_, i64>(0));
    Ok((read("page_count")? - read("freelist_count")?) * read("page_size")?)
}

/// Runs the statement of an operator.
fn statement(
    database: &Arc<Database>,
    sql: &Sql,
    args: &RawValue,
    time_ms: u64,
    limit: Duration,
) -> rusqlite::Result<Ran> {
    let refused = |kind, detail| Ok(Ran::Ended(End::Refused(Refusal::new(kind, detail))));
    let Statement { sql: text, values, cursor, page, of_reader } =
        match serde_json::from_str(args.get()) {
            Ok(statement) => statement,
            Err(error) => return refused("InvalidArguments", error.to_string()),
        };
    let mode = if of_reader { Mode::Reader } else { Mode::Operator };
    if let Some(id) = cursor {
        return Ok(Ran::Ended(cursors::page(database, mode, &id, page, text, time_ms)));
    }
    {
        let mut guard = sql.guard();
        (guard.deadline, guard.time_ms) = (Some(Instant::now() + limit), time_ms);
    }
    match sql.statement(mode, &text, &values, &mut Xxh3::new()) {
        Ok(members) if members.len() + 2 > MAX_RESULT_BYTES => refused(
            "SqlError",
            format!("the rows have more than {} MiB; add a LIMIT", MAX_RESULT_BYTES >> 20),
        ),
        Ok(members) => Ok(Ran::Ended(End::Value([b"{", &members[..], b"}"].concat().into()))),
        Err(Failure::Rejected { kind, detail, .. }) => refused(kind, detail),
        Err(Failure::TimeIsOver) => Ok(Ran::Slow),
        Err(Failure::Machine(error)) => Err(error),
    }
}
