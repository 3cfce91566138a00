//! Load through etcd's API: calls to the leader over shared HTTP/2 connections.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use clap::Args;
use raft_client::bench::{BenchError, Data, Kind, Target};

use crate::grpc::Connection;
use crate::proto::{
    Compare, PUT, PutRequest, PutResponse, RANGE, RangeRequest, RangeResponse, RequestOp, STATUS,
    StatusRequest, StatusResponse, TXN, TxnRequest, TxnResponse,
};
use crate::watchers::Ledger;

/// Number of keys that differ only in their last digit.
const KEYS_PER_PREFIX: usize = 10;
/// Interval between two searches for a leader.
const SEARCH_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of searches.
const MAX_SEARCHES: u32 = 600;

/// What the load does in place of plain puts and gets.
#[derive(Args, Clone, Copy)]
#[command(next_help_heading = "With --system etcd")]
pub struct Variant {
    /// Each write is a transaction: one compare of the key's revision, which holds, and one put
    #[arg(long)]
    pub txn: bool,
    /// Each read is a range over a prefix of 10 keys
    #[arg(long)]
    pub range: bool,
    /// Each key has a watcher, on connections that the clients do not use. Fails unless each
    /// acknowledged write arrives there once, and in order
    #[arg(long)]
    pub watch: bool,
}

/// The current leader.
#[derive(Clone, Debug)]
pub struct Leader {
    pub endpoint: String,
    pub term: u64,
}

/// Finds the leader.
pub async fn leader(endpoints: &[String], timeout: Duration) -> Result<Leader, BenchError> {
    for _ in 0..MAX_SEARCHES {
        for endpoint in endpoints {
            if let Some(term) = term_if_leader(endpoint, timeout).await {
                return Ok(Leader { endpoint: endpoint.clone(), term });
            }
        }
        tokio::time::sleep(SEARCH_INTERVAL).await;
    }
    Err(BenchError::new(Kind::NotLeader, &"there is no leader"))
}

async fn term_if_leader(endpoint: &str, timeout: Duration) -> Option<u64> {
    let connection = Connection::open(endpoint, timeout).await.ok()?;
    let status: StatusResponse = connection.call(STATUS, &StatusRequest {}).await.ok()?;
    let leads = status.header.is_some_and(|header| header.member_id == status.leader);
    leads.then_some(status.raft_term)
}

/// One of the concurrent clients.
pub struct Etcd {
    /// Shared with other clients.
    pub connection: Connection,
    pub data: Arc<Data>,
    pub variant: Variant,
    /// Is told each acknowledged write, if there are watchers.
    pub ledger: Option<Arc<Ledger>>,
}

impl Etcd {
    async fn compare_and_put(&self, put: PutRequest) -> Result<TxnResponse, BenchError> {
        // The server must read the key, but clients that share a key do not make each other fail.
        let compare = vec![Compare {
            result: Compare::LESS,
            target: Compare::MOD,
            key: put.key.clone(),
            mod_revision: Some(i64::MAX),
        }];
        let request = TxnRequest { compare, success: vec![RequestOp { request_put: Some(put) }] };
        let answer: TxnResponse = self.connection.call(TXN, &request).await?;
        if answer.succeeded {
            return Ok(answer);
        }
        Err(BenchError::new(Kind::WrongAnswer, &"a compare that always holds has failed"))
    }

    /// Returns the request, and the number of keys that it must find.
    fn read(&self, index: usize) -> (RangeRequest, usize) {
        let key = &self.data.keys[index];
        if !self.variant.range {
            return (RangeRequest { key: key.clone(), range_end: Bytes::new() }, 1);
        }
        let prefix = key.slice(..key.len() - 1);
        let mut end = prefix.to_vec();
        end[prefix.len() - 1] += 1;
        let first = index - index % KEYS_PER_PREFIX;
        let count = KEYS_PER_PREFIX.min(self.data.keys.len() - first);
        (RangeRequest { key: prefix, range_end: end.into() }, count)
    }
}

impl Target for Etcd {
    async fn put(&mut self, key: usize) -> Result<(), BenchError> {
        let (keys, values) = (&self.data.keys, &self.data.values);
        let put = PutRequest { key: keys[key].clone(), value: values[key].clone() };
        let header = if self.variant.txn {
            self.compare_and_put(put).await?.header
        } else {
            self.connection.call::<PutResponse>(PUT, &put).await?.header
        };
        if let Some(ledger) = &self.ledger {
            ledger.written(key, header.unwrap_or_default().revision);
        }
        Ok(())
    }

    async fn get(&mut self, key: usize) -> Result<(), BenchError> {
        let (request, count) = self.read(key);
        let found: RangeResponse = self.connection.call(RANGE, &request).await?;
        if found.kvs.len() >= count {
            return Ok(());
        }
        Err(BenchError::new(Kind::WrongAnswer, &"a written key is missing"))
    }
}
