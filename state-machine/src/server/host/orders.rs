//! The [orders](protocol::internal::orders) for tables whose commands run once.
//!
//! `raft` sends one repetition at a time, so none waits for its predecessor as a batch does.

use std::any::Any;

use protocol::internal::orders::{Answer, Batch, Order, Ran, Unfit};
use protocol::level::{FLOOR, Level};
use protocol::machine::AccessError;
use protocol::machine::entries::{BlobError, EntryBlob};
use protocol::machine::versions::Version;

use super::Host;
use crate::machine::any::AnyMachine;
use crate::machine::runs_once::RunsOnce;
use crate::machine::{Machine, MachineError};

/// Why an order was not carried out. Nothing has changed.
#[derive(Debug, thiserror::Error)]
pub enum OrderError {
    /// Another `raft` is attached, or the state machine stops.
    #[error(transparent)]
    Access(#[from] AccessError),
    /// The entries cannot be read.
    #[error(transparent)]
    Blob(#[from] BlobError),
    /// The order, or one of its pieces, cannot be read.
    #[error("the order is invalid")]
    Invalid,
    /// The state machine is of another kind.
    #[error("this state machine has no tables")]
    NoTables,
    /// Entries of this level can only be repeated.
    #[error("no command runs at level {0}: this release needs level {FLOOR}")]
    OldLevel(Level),
    /// The repetition does not begin at the next entry, which this contains.
    #[error("the next entry of the tables is {0}")]
    NotNext(u64),
}

/// Carries out an order of this boot of `raft`. `tables_of` returns the tables of the state machine.
///
/// # Errors
/// The state machine is broken.
pub fn obey<M: Machine, T>(
    host: &mut Host<M, T>,
    (boot, order): (u64, &Order),
    tables_of: fn(&mut M) -> Option<&mut dyn RunsOnce>,
) -> Result<Result<Option<Answer>, OrderError>, MachineError> {
    if let Err(refused) = host.check_boot(boot) {
        return Ok(Err(refused.into()));
    }
    let (machine, next) = (&mut host.machine, |it: &M| it.applied().index + 1);
    let answer = match order {
        // A deposed leader has repeated the result of another one meanwhile.
        Order::Run(batch) if batch.first_index != next(machine) => {
            Some(Some(Answer::Ran(Ran::default())))
        }
        Order::Run(batch @ Batch { first_index, entries, .. }) => {
            let blob = EntryBlob::from_bytes(entries.clone());
            let entries = match blob.decode() {
                Ok(entries) => entries,
                Err(invalid) => return Ok(Err(invalid.into())),
            };
            if blob.level() < FLOOR {
                return Ok(Err(OrderError::OldLevel(blob.level())));
            }
            machine.follow_level(blob.level());
            let callers = blob.callers().map(|(at, name)| (first_index + at as u64, name));
            machine.follow_callers(&callers.collect());
            let ran = tables_of(machine).map(|it| it.run(&entries, batch));
            ran.transpose()?.map(|it| Some(Answer::Ran(it)))
        }
        Order::Repeat(it) if it.first_index != next(machine) => {
            return Ok(Err(OrderError::NotNext(next(machine))));
        }
        Order::Repeat(repetition) => {
            let range = repetition.first_index..=repetition.last_index;
            let is_valid = !range.is_empty()
                && i64::try_from(repetition.last_index).is_ok()
                && repetition.writes.iter().all(|it| range.contains(&it.index));
            let (true, Ok(level)) = (is_valid, repetition.level.try_into()) else {
                return Ok(Err(OrderError::Invalid));
            };
            machine.follow_level(level);
            let repeated = tables_of(machine).map(|it| it.repeat(repetition));
            repeated.transpose()?.map(|it| Some(Answer::Repeated(it)))
        }
        Order::GoBack(Unfit { version, reason }) => tables_of(machine).map(|it| {
            it.go_back(Version(*version), reason);
            None
        }),
        Order::Level(level) => {
            let Ok(level) = (*level).try_into() else { return Ok(Err(OrderError::Invalid)) };
            machine.follow_level(level);
            Some(None)
        }
        Order::Purge(false) => tables_of(machine).map(|it| {
            let why = "its state machine has restarted, or was restored, during the purge";
            (!it.is_purged()).then(|| Answer::NotPurged(why.to_owned()))
        }),
        Order::Purge(true) => {
            let purged = tables_of(machine).map(RunsOnce::purge).transpose()?;
            purged.map(|it| it.err().map(|why| Answer::NotPurged(why.to_string())))
        }
        Order::InterruptEffects(_) => tables_of(machine).map(|it| {
            it.interrupt_effects();
            None
        }),
        Order::KeepTables(_) => return Ok(Err(OrderError::Invalid)),
    };
    Ok(answer.ok_or(OrderError::NoTables))
}

/// Carries out [`Order::KeepTables`], which comes before `attach`.
pub(crate) fn keep_tables<M: Machine, T>(host: &mut Host<M, T>) {
    if let Some(machine) = (&mut host.machine as &mut dyn Any).downcast_mut::<AnyMachine>() {
        machine.keep_tables();
    }
}
