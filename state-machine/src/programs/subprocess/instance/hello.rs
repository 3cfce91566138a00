//! Starts a process of the program, and reads what it says about itself in its answer to `hello`.

use std::cell::{Cell, RefCell};
use std::path::Path;
use std::sync::Arc;

use protocol::machine::surroundings::Surroundings;
use tracing::{info, warn};

use super::{Instance, LOG_TARGET};
use crate::machine::{Attachment, LogId};
use crate::programs::subprocess::frame::MAX_BODY_BYTES;
use crate::programs::subprocess::limits::{DEFAULT_LINE_BYTES, MIN_LINE_BYTES, START_FACTOR};
use crate::programs::subprocess::message::{Answer, Encoding, MAX_LINE_BYTES, PROTOCOL, Request};
use crate::programs::subprocess::running::Running;
use crate::programs::subprocess::{Launcher, ProgramError};
use crate::programs::versions::choice::{Choice, Plan};
use crate::programs::versions::{Introduction, Package};
use crate::tables::{Declaration, EDITION};

impl<L: Launcher> Instance<L> {
    /// Returns the new process when it has answered `hello`.
    pub(super) fn start_process(
        &mut self,
        owner: &Attachment,
    ) -> Result<Running<L::Running>, ProgramError> {
        let failed = |error| ProgramError::Version(format!("{error}"));
        let plan = self.versions.as_ref().map(Choice::plan).transpose().map_err(failed)?;
        let plan = plan.map(|(command, plan)| {
            self.launcher.set_command(command);
            plan
        });
        let conversation = RefCell::new(self.launcher.launch()?);
        let encoding = self.launcher.encoding();
        let mut running = Running {
            conversation,
            last_id: Cell::new(0),
            started: self.launcher.now(),
            version: None,
            surroundings: Surroundings::default(),
            hello: Answer::default(),
            tables: None,
            owner: *owner,
            encoding,
            max_line_bytes: match encoding {
                Encoding::Lines => DEFAULT_LINE_BYTES,
                Encoding::Frames => MAX_BODY_BYTES,
            },
            gauge: None,
            recycle_reason: None,
            _workplace: plan.as_ref().and_then(Plan::workplace),
        };
        let own_directory = self.directory.join("program");
        let hello = Request::Hello {
            protocol: PROTOCOL,
            cluster: format!("{:032x}", owner.cluster),
            node: format!("{:016x}", owner.node),
            dir: &own_directory.to_string_lossy(),
            edition: EDITION,
        };
        // The limit is short at first, because the usual cause of silence is a missing flush.
        let limit = self.answer_limit * if self.is_hello_slow { START_FACTOR } else { 1 };
        let answer = running.ask("hello", &hello, limit).inspect_err(|error| {
            if matches!(error, ProgramError::Silent { .. }) {
                self.is_hello_slow = true;
            }
        })?;
        let version = answer.protocol.unwrap_or(PROTOCOL[0]);
        if !(PROTOCOL[0]..=PROTOCOL[1]).contains(&version) {
            return Err(ProgramError::Protocol(version));
        }
        if let Some(bytes) = answer.max_line_bytes {
            if !(MIN_LINE_BYTES..=MAX_LINE_BYTES).contains(&bytes) {
                let reason = format!(
                    "max_line_bytes = {bytes}: must be {MIN_LINE_BYTES} to {MAX_LINE_BYTES}"
                );
                return Err(ProgramError::Mismatch { op: "hello", reason });
            }
            running.max_line_bytes = bytes;
        }
        let parts = answer.surroundings.as_object().into_iter().flatten();
        let parts = parts.filter_map(|(name, it)| Some((name.clone(), it.as_str()?.to_owned())));
        running.surroundings = Surroundings::new(parts);
        // A program that owns its state may use the name for something else.
        if answer.asks_for_tables() {
            let workplace = plan.as_ref().and_then(Plan::workplace);
            let kept_migrations = workplace.as_ref().and_then(|place| place.migrations.as_deref());
            let declaration = declaration_of(&answer, &running.surroundings, kept_migrations)?;
            running.tables = Some(Arc::new(declaration));
            running.max_line_bytes = MAX_LINE_BYTES;
        }
        if let Some((choice, plan)) = self.versions.as_ref().zip(plan) {
            let modules = answer.modules.as_array().into_iter().flatten();
            let modules = modules.filter_map(|module| Some(module.as_str()?.into())).collect();
            let package = Package::from_hello(&answer.package);
            let migrations = running.tables.as_ref().and_then(|it| it.directory.clone());
            let flaw = running.tables.as_ref().and_then(|it| it.flaws.first().cloned());
            let introduction =
                Introduction { name: answer.name.clone(), modules, package, migrations, flaw };
            running.version = choice.started(plan, &introduction).map_err(failed)?;
        }
        if !answer.can("events") && !answer.wake_at_ms.is_null() {
            warn!(
                target: LOG_TARGET,
                "the program gets no wake-ups: its answer to hello needs \"can\": [\"events\"]"
            );
        }
        if answer.applied.is_some() {
            // The program may have applied entries without making them durable.
            running.ask("sync", &Request::Sync, self.answer_limit)?;
        }
        let applied = LogId::from(answer.applied.unwrap_or_default());
        if applied.index > i64::MAX.unsigned_abs() {
            let reason = format!("applied.index = {} is not an index", applied.index);
            return Err(ProgramError::Mismatch { op: "hello", reason });
        }
        let version = answer.version.as_ref().map(|version| &version.0);
        let applied_index = applied.index;
        info!(target: LOG_TARGET, name = answer.name, version, applied_index, "program ready");
        Ok(Running { hello: answer, ..running })
    }
}

/// `kept_migrations` is the directory of the migrations, if the program runs from the copy of a version.
fn declaration_of(
    hello: &Answer,
    surroundings: &Surroundings,
    kept_migrations: Option<&Path>,
) -> Result<Declaration, ProgramError> {
    let mut tables = hello.tables.clone();
    // A program may search upwards for its project, as for a `package.json`. If the copy's own project has moved, the
    // search ends in the project around the data directory, whose migrations are those of another version.
    if let Some((named, kept)) = tables.get_mut("directory").zip(kept_migrations) {
        *named = kept.to_string_lossy().into();
    }

    let read = Declaration::read(hello.name.as_deref(), &tables);
    let mut declaration = read.map_err(|error| ProgramError::Reported(error.to_string()))?;

    // No package says that it is one, and a bundle has none of its files. But each sends these members, even if empty.
    let has_members = ["schemas", "schedules"].iter().all(|name| hello.tables.get(name).is_some());
    if surroundings.may_have_package() && has_members {
        declaration.note_package();
    }
    Ok(declaration)
}
