//! The newest lines of the log of this process, for the page.

use std::collections::VecDeque;
use std::fmt::{Debug, Write};
use std::sync::{Mutex, PoisonError};

use tracing::field::{Field, Visit};
use tracing::{Event, Level, Subscriber};
use tracing_subscriber::Layer;
use tracing_subscriber::layer::Context;

use crate::client::overview::{LogLine, MAX_ROWS};
use crate::wall_clock_ms;

const MAX_LINE_BYTES: usize = 500;

static LINES: Mutex<VecDeque<LogLine>> = Mutex::new(VecDeque::new());

/// Returns the newest lines of level `INFO` and above, the newest first, without a node.
pub fn recent_lines() -> Vec<LogLine> {
    LINES.lock().unwrap_or_else(PoisonError::into_inner).iter().cloned().collect()
}

pub(super) struct RecentLines;

impl<S: Subscriber> Layer<S> for RecentLines {
    fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
        let level = *event.metadata().level();
        if level > Level::INFO {
            return;
        }
        let mut text = Text(String::new());
        event.record(&mut text);
        let text = text.0[..text.0.floor_char_boundary(MAX_LINE_BYTES)].trim().to_owned();
        let (at_ms, node, level) = (wall_clock_ms(), String::new(), level.to_string());
        let mut lines = LINES.lock().unwrap_or_else(PoisonError::into_inner);
        lines.truncate(MAX_ROWS - 1);
        lines.push_front(LogLine { at_ms, node, level, text });
    }
}

struct Text(String);

impl Visit for Text {
    fn record_debug(&mut self, field: &Field, value: &dyn Debug) {
        // Writing to a string cannot fail.
        let _ = match field.name() {
            "message" => write!(self.0, " {value:?}"),
            name => write!(self.0, " {name}={value:?}"),
        };
    }
}
