//! The command `watch`.

use std::ffi::OsString;
use std::io::{self, Write};

use clap::Args;
use protocol::etcd::changes_to_json;
use protocol::hex::to_hex;

use super::common::Common;
use super::error::CliError;
use super::input::key_of;
use super::output::{Format, Report};
use super::quoting;
use crate::{Client, Error, Event, EventType, KeyRange, Refusal};

#[derive(Args, Debug)]
pub(crate) struct Watch {
    /// The key, or with --prefix the beginning of the keys
    #[arg(required_unless_present = "prefix", default_value = "", hide_default_value = true)]
    key: OsString,
    /// Watch all keys that begin with KEY
    #[arg(long)]
    prefix: bool,
    /// Log index of the first change [default: only new changes]
    #[arg(long, value_name = "INDEX", value_parser = clap::value_parser!(u64).range(1..))]
    from: Option<u64>,
}

impl Watch {
    /// Continues while the cluster has no leader.
    pub(super) async fn run(self, client: &Client, common: &Common) -> Result<Report, CliError> {
        let key = key_of(self.key, common.key_hex).map_err(CliError::usage)?;
        if key.is_empty() && !self.prefix {
            return Err(CliError::usage("name a key, or watch all keys with --prefix"));
        }
        let keys = if self.prefix { KeyRange::of_prefix(key) } else { KeyRange::of_key(key) };
        let mut watch = client.watch_keys(keys, self.from).await?;
        loop {
            let events = match watch.next().await {
                Ok(events) => events,
                Err(Error::Refused(Refusal::Compacted { first })) => {
                    return Err(CliError::Forgotten { first });
                }
                Err(
                    error @ (Error::NoLeader { .. }
                    | Error::NoAnswer { .. }
                    | Error::Refused(Refusal::Busy { .. })),
                ) => {
                    // The watch works without its warnings.
                    drop(writeln!(io::stderr(), "warning: still trying: {error}"));
                    continue;
                }
                Err(error) => return Err(error.into()),
            };
            match io::stdout().lock().write_all(lines(&events, common).as_bytes()) {
                Ok(()) => {}
                // The reader has closed the pipe, such as `head`.
                Err(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                    return Ok(Report::silent(0));
                }
                Err(error) => return Err(CliError::Print(error)),
            }
        }
    }
}

fn lines(events: &[Event], common: &Common) -> String {
    if common.output == Format::Json {
        return changes_to_json(events).map(|(_, entry)| entry.to_string() + "\n").collect();
    }
    let line = |event: &Event| {
        let value =
            event.kv.as_ref().filter(|_| event.kind() == EventType::Put).map(|kv| &kv.value);
        let key = if common.key_hex {
            to_hex(event.key())
        } else {
            quoting::key(event.key(), value.is_some())
        };
        match value {
            Some(value) => format!("{} put {key} {}\n", event.revision(), quoting::value(value)),
            None => format!("{} delete {key}\n", event.revision()),
        }
    };
    events.iter().map(line).collect()
}
