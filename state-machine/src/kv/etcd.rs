//! Executes the requests of etcd's API.

use std::cmp::Ordering;

use bytes::Bytes;
use prost::Message;
use protocol::etcd::messages::{
    Compare, CompareResult, CompareTarget, DeleteRangeRequest, DeleteRangeResponse, Done, KeyValue,
    PutRequest, PutResponse, RequestOp, ResponseHeader, ResponseOp, TxnRequest, TxnResponse,
};
use protocol::etcd::{KeyRange, Operation, Refusal, Request};
use protocol::machine::{CommandResult, MAX_RESULT_BYTES};

use super::batch::{Batch, Stop};
use super::own;
use crate::machine::MachineError;

impl Batch<'_> {
    /// Executes a request completely, or not at all.
    pub(super) fn execute_etcd(
        &mut self,
        request: &Request,
    ) -> Result<CommandResult, MachineError> {
        match self.answer(request) {
            Ok(answer) => Ok(CommandResult::Done(answer)),
            Err(Stop::Broken(error)) => Err(error),
            Err(Stop::Refused(refusal)) => {
                self.revert();
                Ok(CommandResult::Refused(refusal.text().into()))
            }
        }
    }

    fn answer(&mut self, request: &Request) -> Result<Bytes, Stop> {
        request.check()?;
        match request {
            _ if !self.has_history => Err(Refusal::NoHistory.into()),
            Request::Range(range) => encode(&self.range_part(range)?),
            Request::Put(put) => encode(&self.put(put)?),
            Request::DeleteRange(delete) => encode(&self.delete_range(delete)?),
            Request::Txn(txn) => {
                let mut outcomes = Vec::new();
                self.decide(txn, &mut outcomes)?;
                let answer = self.txn(txn, &mut outcomes.into_iter())?;
                encode(&TxnResponse { header: self.header(), ..answer })
            }
            Request::Compact(compaction) => {
                self.compact(compaction.revision)?;
                encode(&Done { header: self.header() })
            }
            Request::Grant(grant) => encode(&self.grant(grant)?),
            Request::Revoke(revoke) => {
                self.revoke(revoke.id)?;
                encode(&Done { header: self.header() })
            }
            Request::KeepAlive(lease) => encode(&self.keep_alive(lease.id)?),
            Request::TimeToLive(lease) => encode(&self.time_to_live(lease)?),
            Request::Leases(_) => encode(&self.leases()?),
            // One change can be larger than the limit of the others.
            Request::History(history) => {
                Ok(self.read_history(history, false)?.encode_to_vec().into())
            }
        }
    }

    pub(super) fn header(&self) -> Option<ResponseHeader> {
        ResponseHeader::at(self.revision())
    }

    fn put(&mut self, put: &PutRequest) -> Result<PutResponse, Stop> {
        if put.key.starts_with(own::PREFIX) {
            return Err(Refusal::KeyReserved.into());
        }
        let before = self.get(&put.key)?;
        let present = || before.as_ref().ok_or(Refusal::KeyNotFound);
        let value = if put.ignore_value { &present()?.value } else { &put.value }.clone();
        let lease = if put.ignore_lease { present()?.lease } else { put.lease };
        self.require_lease(lease, present().map_or(0, |record| record.lease))?;
        self.count_read(present().map_or(0, |record| record.value.len()))?;
        let prev_kv = before.as_ref().filter(|_| put.prev_kv).cloned();
        let prev_kv = prev_kv.map(|record| record.into_pair(put.key.clone()));
        self.change(put.key.clone(), before, Some((value, lease)))?;
        Ok(PutResponse { header: self.header(), prev_kv })
    }

    fn delete_range(&mut self, delete: &DeleteRangeRequest) -> Result<DeleteRangeResponse, Stop> {
        let (mut found, mut answer) = (Vec::new(), DeleteRangeResponse::default());
        for pair in self.records_in(KeyRange::new(&delete.key, &delete.range_end))? {
            let (key, record) = pair?;
            self.count_read(key.len() + record.value.len())?;
            found.push((key, record));
        }
        for (key, record) in found {
            answer.deleted += 1;
            answer.prev_kvs.extend(delete.prev_kv.then(|| record.clone().into_pair(key.clone())));
            self.change(key, Some(record), None)?;
        }
        Ok(DeleteRangeResponse { header: self.header(), ..answer })
    }

    /// All comparisons see the state before the transaction, also the nested ones.
    pub(super) fn decide(&self, txn: &TxnRequest, outcomes: &mut Vec<bool>) -> Result<(), Stop> {
        let mut succeeds = true;
        for compare in &txn.compare {
            succeeds = succeeds && self.holds(compare)?;
        }
        outcomes.push(succeeds);
        let mut nested = chosen(txn, succeeds).iter().filter_map(|op| op.request_txn.as_ref());
        nested.try_for_each(|nested| self.decide(nested, outcomes))
    }

    /// A comparison must hold for each key of its range. A missing key has zeros, and no value.
    fn holds(&self, compare: &Compare) -> Result<bool, Stop> {
        let mut is_missing = true;
        for pair in self.records_in(KeyRange::new(&compare.key, &compare.range_end))? {
            let (key, record) = pair?;
            self.count_read(key.len() + record.value.len())?;
            is_missing = false;
            if !holds_for(compare, &record.into_pair(key)) {
                return Ok(false);
            }
        }
        Ok(!is_missing
            || compare.target() != CompareTarget::Value && holds_for(compare, &KeyValue::default()))
    }

    fn txn(
        &mut self,
        txn: &TxnRequest,
        outcomes: &mut impl Iterator<Item = bool>,
    ) -> Result<TxnResponse, Stop> {
        let succeeded = outcomes.next().expect("`decide` has gone the same way");
        let mut responses = Vec::new();
        for operation in chosen(txn, succeeded).iter().filter_map(RequestOp::operation) {
            let mut response = ResponseOp::default();
            match operation {
                Operation::Range(range) => response.response_range = Some(self.range(range)?),
                Operation::Put(put) => response.response_put = Some(self.put(put)?),
                Operation::DeleteRange(delete) => {
                    response.response_delete_range = Some(self.delete_range(delete)?);
                }
                Operation::Txn(nested) => response.response_txn = Some(self.txn(nested, outcomes)?),
            }
            responses.push(response);
        }
        Ok(TxnResponse { header: ResponseHeader::at(0), succeeded, responses })
    }
}

pub(super) fn chosen(txn: &TxnRequest, succeeds: bool) -> &[RequestOp] {
    if succeeds { &txn.success } else { &txn.failure }
}

fn holds_for(compare: &Compare, kv: &KeyValue) -> bool {
    let order = match compare.target() {
        CompareTarget::Version => kv.version.cmp(&compare.version),
        CompareTarget::Create => kv.create_revision.cmp(&compare.create_revision),
        CompareTarget::Mod => kv.mod_revision.cmp(&compare.mod_revision),
        CompareTarget::Value => kv.value.cmp(&compare.value),
        CompareTarget::Lease => kv.lease.cmp(&compare.lease),
    };
    match compare.result() {
        CompareResult::Equal => order == Ordering::Equal,
        CompareResult::Greater => order == Ordering::Greater,
        CompareResult::Less => order == Ordering::Less,
        CompareResult::NotEqual => order != Ordering::Equal,
    }
}

fn encode(answer: &impl Message) -> Result<Bytes, Stop> {
    if answer.encoded_len() > MAX_RESULT_BYTES {
        return Err(Refusal::AnswerTooLarge.into());
    }
    Ok(answer.encode_to_vec().into())
}
