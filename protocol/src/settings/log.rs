//! The log of a daemon: its format, and a filter that can change at runtime.

use std::io::IsTerminal;
use std::sync::{Mutex, OnceLock, PoisonError};

use clap::ValueEnum;
use serde::Serialize;
use tracing::{Level, Metadata, Subscriber};
use tracing_subscriber::filter::{ParseError, filter_fn};
use tracing_subscriber::layer::SubscriberExt;
use tracing_subscriber::util::SubscriberInitExt;
use tracing_subscriber::{EnvFilter, Layer, Registry, fmt, reload};

use super::recent_lines::RecentLines;
use super::{Common, log_file};
use crate::compat::Worded;

/// Default log filter. The storage engine logs warnings only. Its `tree` would warn at each start on a machine with
/// many cores that our cache is small, which is intended. Lines of tarpc are hidden: they name
/// neither the call nor the peer, and our code logs each error.
pub(crate) const DEFAULT_FILTER: &str =
    "info,fjall=warn,lsm_tree=warn,lsm_tree::tree=error,tarpc=off";
/// Longest filter, in bytes.
pub(crate) const MAX_FILTER_BYTES: usize = 1024;

const LEVELS: [&str; 6] = ["off", "error", "warn", "info", "debug", "trace"];

/// Set once: a process has one log.
static INSTALLED: OnceLock<Installed> = OnceLock::new();

struct Installed {
    handle: reload::Handle<EnvFilter, Registry>,
    /// The text as given. `EnvFilter` would print its parts in another order.
    text: Mutex<String>,
}

/// Why a text is no filter.
#[derive(Debug, thiserror::Error)]
pub(super) enum BadFilter {
    #[error("has {0} bytes, more than the limit of {MAX_FILTER_BYTES}")]
    TooLong(usize),
    #[error("is empty; write a level: {}", LEVELS.join(", "))]
    Empty,
    #[error("{0:?} is not a level ({levels}); for a module, write {0}=trace", levels = LEVELS.join(", "))]
    NoLevel(String),
    #[error(transparent)]
    Syntax(#[from] ParseError),
}

/// Format of a log line.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum, Serialize)]
#[serde(rename_all = "kebab-case")]
pub enum LogFormat {
    /// Plain text.
    #[default]
    Text,
    /// One JSON object per line.
    Json,
}

/// Starts logging to standard error. Call it once.
pub fn install(common: &Common) {
    let text = with_level(&common.log);
    let (subscriber, handle) = subscriber(&text, common.log_format);
    subscriber.init();
    INSTALLED.get_or_init(|| Installed { handle, text: Mutex::new(text) });
}

fn subscriber(
    filter: &str,
    format: LogFormat,
) -> (impl Subscriber + Send + Sync + use<>, reload::Handle<EnvFilter, Registry>) {
    // The filter was checked before. If it is invalid anyway, only errors are logged.
    let (filter, handle) =
        reload::Layer::new(parse(filter).unwrap_or_else(|_| EnvFilter::new("error")));
    let lines = fmt::layer().with_writer(log_file::writer());
    let lines = match format {
        LogFormat::Text => lines.with_ansi(std::io::stderr().is_terminal()).boxed(),
        LogFormat::Json => lines.json().flatten_event(true).boxed(),
    };
    // With a filter for only one layer, each hidden line would ask all filters, each time.
    let filtered = Registry::default().with(filter).with(filter_fn(has_no_client_data));
    (filtered.with(lines).with(RecentLines), handle)
}

/// Returns false for lines that can contain keys from the key-value store. The storage engine
/// writes such lines at the levels `debug` and `trace`.
fn has_no_client_data(line: &Metadata<'_>) -> bool {
    let crate_name = line.target().split("::").next().unwrap_or_default();
    *line.level() <= Level::INFO || !["fjall", "lsm_tree"].contains(&crate_name)
}

/// Returns the current filter.
///
/// # Errors
/// The log of this process was not set up, for example in a test.
pub fn filter() -> Worded<String> {
    let installed = INSTALLED.get().ok_or("this process has no log")?;
    Ok(installed.text.lock().unwrap_or_else(PoisonError::into_inner).clone())
}

/// Changes the filter and returns it.
///
/// # Errors
/// The filter is invalid. Nothing is changed.
pub fn set_filter(text: &str) -> Worded<String> {
    let wanted = parse(text).map_err(|error| error.to_string())?;
    let installed = INSTALLED.get().ok_or("this process has no log")?;
    let mut known = installed.text.lock().unwrap_or_else(PoisonError::into_inner);
    installed.handle.reload(wanted).map_err(|error| error.to_string())?;
    *known = with_level(text);
    Ok(known.clone())
}

/// Checks a filter, for clap.
///
/// # Errors
/// The filter is invalid.
pub(super) fn checked(text: &str) -> Result<String, BadFilter> {
    parse(text).map(|_filter| text.to_owned())
}

fn parse(text: &str) -> Result<EnvFilter, BadFilter> {
    if text.len() > MAX_FILTER_BYTES {
        return Err(BadFilter::TooLong(text.len()));
    }
    if text.trim().is_empty() {
        return Err(BadFilter::Empty);
    }
    // `EnvFilter` treats an unknown level as a module name. Then "inof" would log nothing.
    let mut levels = text.split(',').map(str::trim).filter(|word| !word.contains(['=', '[']));
    if let Some(word) = levels.find(|word| !LEVELS.contains(&&*word.to_ascii_lowercase())) {
        return Err(BadFilter::NoLevel(word.to_owned()));
    }
    // tarpc logs each call. Only `trace`, or a later part with its name, switches it on.
    let is_everything = text.split(',').any(|part| part.trim().eq_ignore_ascii_case("trace"));
    let quiet = if is_everything { "" } else { "tarpc=off," };
    Ok(EnvFilter::try_new(format!("{quiet}{}", with_level(text)))?)
}

/// Adds the default to a filter that only names modules. It would switch all other modules off.
fn with_level(text: &str) -> String {
    let mut parts: Vec<_> = text.split(',').map(str::trim).collect();
    if parts.iter().all(|part| part.contains(['=', '['])) {
        parts.insert(0, DEFAULT_FILTER);
    }
    parts.join(",")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn default_filter_hides_tarpc_logs() {
        const TARPC: &str = "tarpc::client::in_flight_requests";
        let filtered = Registry::default().with(EnvFilter::new(DEFAULT_FILTER));
        tracing::subscriber::with_default(filtered, || {
            assert!(!tracing::enabled!(target: TARPC, Level::ERROR));
            assert!(tracing::enabled!(target: "raft::peer::peers", Level::INFO));
        });
    }

    /// Found in a profile: the hidden lines of HTTP/2 took a fifth of the leader's time.
    #[test]
    fn hidden_lines_cost_no_call_of_the_filter() {
        let (subscriber, handle) = subscriber(DEFAULT_FILTER, LogFormat::Text);
        assert_eq!(subscriber.max_level_hint(), Some(Level::INFO.into()));
        handle.reload(parse("h2=trace").unwrap()).unwrap();
        assert_eq!(subscriber.max_level_hint(), Some(Level::TRACE.into()));
    }

    #[test]
    fn invalid_log_filters_are_rejected() {
        for text in ["info", "WARN", "off", DEFAULT_FILTER, "raft::wal=debug, info", "[span]=info"]
        {
            checked(text).unwrap();
        }
        for (text, reason) in [
            ("", "is empty"),
            ("inof", "\"inof\" is not a level"),
            ("info,raft", "write raft=trace"),
            ("info,", "is not a level"),
            ("raft=loud", "expected one of"),
            (&"x=info,".repeat(200), "more than the limit"),
        ] {
            let error = checked(text).unwrap_err().to_string();
            assert!(error.contains(reason), "{text}: {error}");
        }
    }

    #[test]
    fn filter_changes_only_what_it_names() {
        for (text, expected) in [
            (
                "raft::wal=debug",
                "lsm_tree::tree=error,raft::wal=debug,lsm_tree=warn,tarpc=off,fjall=warn,info",
            ),
            ("off, raft::wal=debug", "raft::wal=debug,tarpc=off,off"),
            ("trace", "trace"),
            ("debug", "tarpc=off,debug"),
            ("warn,tarpc=info", "tarpc=info,warn"),
        ] {
            assert_eq!(parse(text).unwrap().to_string(), expected);
        }
    }
}
