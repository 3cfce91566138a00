//! Answers the [inquiries](protocol::etcd::inquiry) of a node.

use std::sync::atomic::Ordering;

use prost::Message;
use protocol::etcd::inquiry::{Follow, Inquiry};
use protocol::etcd::{Refusal, Request};

use super::Kv;
use super::batch::{Batch, Stop};
use super::engine::Engine;
use super::execute::refused;
use crate::machine::{CommandResult, MachineError};
use crate::os::mutex::locked;

impl<E: Engine> Kv<E> {
    pub(super) fn inquire(&self, inquiry: Inquiry) -> Result<CommandResult, MachineError> {
        let batch = Batch::open(&self.engine)?;
        let answer = self.answer(&batch, inquiry);
        self.misses.fetch_add(batch.has_missed.get().into(), Ordering::Relaxed);
        match answer {
            Ok(answer) => Ok(CommandResult::Done(answer.into())),
            Err(Stop::Refused(refusal)) => Ok(refused(refusal.text())),
            Err(Stop::Broken(error)) => Err(error),
        }
    }

    fn answer(&self, batch: &Batch<'_>, inquiry: Inquiry) -> Result<Vec<u8>, Stop> {
        let mut scans = locked(&self.scans);
        Ok(match inquiry {
            Inquiry::Retention(()) => {
                batch.report(self.misses.load(Ordering::Relaxed)).encode_to_vec()
            }
            Inquiry::Next(next) => scans.next(next)?.encode_to_vec(),
            Inquiry::Close(id) => {
                scans.close(id);
                Vec::new()
            }
            _ if !batch.has_history => return Err(Refusal::NoHistory.into()),
            Inquiry::Open(open) => scans.open(&self.engine, batch, open)?.encode_to_vec(),
            Inquiry::Follow(Follow { request, is_for_client, .. }) => {
                Request::History(request.clone()).check()?;
                let part = batch.read_history(&request, true)?;
                batch.has_missed.set(batch.has_missed.get() && is_for_client);
                part.encode_to_vec()
            }
            _ => return Err(Refusal::UnknownOption.into()),
        })
    }
}
