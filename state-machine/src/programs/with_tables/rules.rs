//! A program as the [`Rules`] of tables: one run, with all that the program asks for during it.

use std::time::Instant;

use crate::programs::subprocess::{Answer, Instance, Launcher, ProgramError};
use crate::tables::{self, Broken, End, Remarks, Reply, Rules, Run, Said};

/// The kind of an error for which the program blames its machine, such as a missing module.
const TROUBLE: &str = "machine";

impl<L: Launcher> Rules for Instance<L> {
    fn run(&self, run: &Run<'_>, deadline: Instant, reply: &mut Reply<'_>) -> Result<End, Broken> {
        let running = self.running().map_err(|error| Broken::Other(error.to_string()))?;
        let (id, mut members) = (running.new_id(), tables::request(run));
        loop {
            let limit = deadline.checked_duration_since(Instant::now()).ok_or(Broken::Hangs)?;
            let answer = match running.exchange_members("run", id, &members, limit) {
                Ok(answer) => answer,
                Err(ProgramError::Silent { .. }) => return Err(Broken::Hangs),
                Err(error) => return Err(Broken::Other(error.to_string())),
            };
            let (traceback, is_timeless) = (answer.traceback(), answer.timeless == true);
            let is_by_author = answer.by_author.as_bool();
            let Answer {
                ask,
                value,
                refused,
                kind,
                data,
                attributes,
                error,
                is_too_long,
                warning,
                ..
            } = answer;
            let remarks = Remarks { traceback, is_timeless, refusal_data: data, is_by_author };
            if is_too_long {
                // It may have been a request, and then the program waits.
                return Err(Broken::TooLong);
            }
            if let Some(warning) = warning.as_str() {
                tables::warn_once(warning);
            }
            let [refused, kind, error] = [refused, kind, error].map(|text| text.map(|it| it.0));
            if let Some(error) = error.as_ref().filter(|_| kind.as_deref() == Some(TROUBLE))
                && run.may_name_trouble()
            {
                return Err(Broken::Other(format!(
                    "the program lacks something on this machine: {error}"
                )));
            }
            match (Said { ask, value, refused, kind, attributes, error, ..Said::default() })
                .answer(deadline, reply)
            {
                Ok(replied) => members = replied,
                Err(end) => {
                    drop(run.remarks.set(remarks));
                    return Ok(end);
                }
            }
        }
    }
}
