//! Streams the rows of `outrigger sql`, however many they are, from one read transaction.
//!
//! A *cursor* is a thread with a connection of its own. It writes lines of JSON: the `columns` of each statement, its rows, and
//! perhaps an `error`. The client fetches that text in numbered pages, and may ask for the last page again. Its first
//! byte says whether more pages follow.
//!
//! While a cursor reads, the WAL cannot start again. So a cursor ends if its client is silent, or if the disk gets short.

use std::collections::VecDeque;
use std::sync::mpsc::{Receiver, RecvTimeoutError, SyncSender, sync_channel};
use std::sync::{Arc, Mutex};
use std::thread::Builder;
use std::time::{Duration, Instant};

use bytes::Bytes;
use protocol::internal::{LAST_PAGE, MORE_PAGES};
use protocol::tables::Refusal;
use serde_json::json;

use super::Database;
use super::wal::SHORT_QUERY;
use crate::os::mutex::locked;
use crate::tables::sql::amounts::{Rewritten, column_name};
use crate::tables::sql::{
    Failure, Mode, Secret, Sql, advice, denial_of_joins, is_damage, rejected, values,
};
use crate::tables::work::edits::{place_of, statements_of};
use crate::tables::work::{End, QUERY_LIMIT, too_slow};

const PAGE_BYTES: usize = 512 << 10;
/// A further cursor ends the one that was not used for the longest time.
const MAX_CURSORS: usize = 16;
const IDLE_LIMIT: Duration = Duration::from_mins(2);
const ENDED: &str = "the node has ended this read: its client has paused for 2 minutes, the disk is too short for what the \
                     commands write meanwhile, or another node leads now. Read again, into a file";

/// The one that was used last is at the end.
#[derive(Debug, Default)]
pub(super) struct Cursors(Mutex<VecDeque<(String, Arc<Mutex<Cursor>>)>>);

#[derive(Debug)]
struct Cursor {
    /// Asks its thread for the next page.
    page_requests: SyncSender<SyncSender<Bytes>>,
    /// The number of pages so far, and the last one.
    count: u64,
    last: Bytes,
}

struct Writer {
    database: Arc<Database>,
    mode: Mode,
    page_requests: Receiver<SyncSender<Bytes>>,
    began: Instant,
    text: Vec<u8>,
}

/// Returns a page of the rows of this script. Page 0 begins the read, and `None` ends it early.
pub(super) fn page(
    database: &Arc<Database>,
    mode: Mode,
    id: &str,
    number: Option<u64>,
    script: String,
    time_ms: u64,
) -> End {
    // A reader must not go on with the read of an admin.
    let id = &[mode.comment(), id].concat();
    let (ended, mut all) =
        (|| End::Refused(Refusal::new("SqlError", ENDED)), locked(&database.cursors.0));
    let known = all.iter().position(|it| it.0 == *id).and_then(|at| all.remove(at));
    let cursor = match (known, number) {
        (_, None) => return End::Value(Bytes::from_static(&[LAST_PAGE])),
        (Some((_, cursor)), _) => cursor,
        (None, Some(0)) => {
            let (page_requests, heard) = sync_channel(1);
            let writer = Writer {
                database: Arc::clone(database),
                mode,
                page_requests: heard,
                began: Instant::now(),
                text: Vec::new(),
            };
            if let Err(error) =
                Builder::new().name("cursor".to_owned()).spawn(move || writer.run(&script, time_ms))
            {
                return End::Failed(error.to_string());
            }
            Arc::new(Mutex::new(Cursor { page_requests, count: 0, last: Bytes::new() }))
        }
        (None, Some(_)) => return ended(),
    };
    if all.len() == MAX_CURSORS {
        all.pop_front();
    }
    all.push_back((id.clone(), Arc::clone(&cursor)));
    drop(all);
    let mut cursor = locked(&cursor);
    if number == Some(cursor.count) {
        let (reply, page) = sync_channel(1);
        let Some(page) = cursor.page_requests.send(reply).ok().and_then(|()| page.recv().ok())
        else {
            return ended();
        };
        (cursor.count, cursor.last) = (cursor.count + 1, page);
    }
    if cursor.count == 1 && cursor.last[0] == LAST_PAGE {
        // A repetition can simply read again.
        locked(&database.cursors.0).retain(|it| it.0 != *id);
    }
    if number == cursor.count.checked_sub(1) { End::Value(cursor.last.clone()) } else { ended() }
}

impl Writer {
    fn run(mut self, script: &str, time_ms: u64) {
        let _copying = Arc::clone(&self.database.copying);
        let read = self.database.connect(None).map_err(Failure::Machine).and_then(|sql| {
            sql.guard().time_ms = time_ms;
            sql.guard().secret = Some(Secret::default());
            sql.execute_own("BEGIN").map_err(Failure::Machine)?;
            let all = statements_of(script).map_err(rejected)?;
            all.iter().try_for_each(|statement| match self.write_rows(&sql, statement) {
                Err(Failure::Rejected { mut detail, .. }) => {
                    advice::add(&mut detail, statement);
                    Err(rejected(place_of(script, statement, all.len()) + &detail))
                }
                outcome => outcome,
            })
        });
        if let Err(failure) = read {
            let error = match failure {
                Failure::Rejected { detail, .. } => detail,
                Failure::TimeIsOver => too_slow(QUERY_LIMIT),
                Failure::Machine(error) => {
                    if is_damage(&error) {
                        self.database.damage.get_or_init(|| error.to_string());
                    }
                    format!("this node cannot read its tables: {error}")
                }
            };
            self.add_line(&json!({ "error": error }));
        }
        _ = self.send_full_pages().and_then(|()| self.send(LAST_PAGE));
    }

    fn add_line(&mut self, line: &serde_json::Value) {
        self.text.extend_from_slice(format!("{line}\n").as_bytes());
    }

    fn write_rows(&mut self, sql: &Sql, text: &str) -> Result<(), Failure> {
        let set_time = || sql.guard().deadline = Some(Instant::now() + QUERY_LIMIT);
        set_time();
        denial_of_joins(self.mode, text).map_or(Ok(()), |why| Err(rejected(why)))?;
        advice::wrong_cast(text, &[]).map_or(Ok(()), |why| Err(rejected(why)))?;
        let rewritten = sql.with_amounts(self.mode, text, false, Vec::new)?;
        let text = Rewritten::text(rewritten.as_deref(), text);
        let mut statement = sql.guarded(self.mode, |_| sql.db.prepare(text))?;
        if !statement.readonly() && statement.is_explain() == 0 {
            return Err(rejected("this statement writes. An admin can allow that with --write"));
        } else if statement.parameter_count() > 0 {
            return Err(rejected("the number of values is not that of the ?"));
        }
        let columns = statement.column_count();
        self.add_line(
            &json!({ "columns": statement.column_names().map(column_name).collect::<Vec<_>>() }),
        );
        let mut rows = statement.raw_query();
        loop {
            set_time();
            let has_more = sql.guarded(self.mode, |_| {
                sql.guard().begin(false);
                while self.text.len() <= PAGE_BYTES {
                    let (Some(row), before) = (rows.next()?, self.text.len()) else {
                        return Ok(Ok(false));
                    };
                    for column in 0..columns {
                        self.text.push(if column == 0 { b'[' } else { b',' });
                        if let Err(error) = values::write_json(&mut self.text, row.get_ref(column)?)
                        {
                            self.text.truncate(before);
                            return Ok(Err(rejected(format!("column {}: {error}", column + 1))));
                        }
                    }
                    self.text.extend_from_slice(b"]\n");
                }
                Ok(Ok(true))
            })??;
            if !has_more {
                return Ok(());
            }
            self.send_full_pages().ok_or_else(|| rejected(ENDED))?;
        }
    }

    /// Returns `None` if the cursor has ended.
    fn send_full_pages(&mut self) -> Option<()> {
        while self.text.len() > PAGE_BYTES {
            self.send(MORE_PAGES)?;
        }
        Some(())
    }

    fn send(&mut self, first: u8) -> Option<()> {
        let bytes = self.text.len().min(PAGE_BYTES);
        let page: Vec<u8> = [first].into_iter().chain(self.text.drain(..bytes)).collect();
        let since = Instant::now();
        while since.elapsed() < IDLE_LIMIT && !self.is_wal_too_long() {
            match self.page_requests.recv_timeout(Duration::from_secs(1)) {
                Ok(client) => return client.send(page.into()).ok(),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        // Later calls must fail, too: a page is lost.
        self.page_requests = sync_channel(0).1;
        None
    }

    fn is_wal_too_long(&self) -> bool {
        self.began.elapsed() > SHORT_QUERY && self.database.lacks_room_for_wal()
    }
}
