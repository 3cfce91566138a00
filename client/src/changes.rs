//! Watches keys of the key-value store.

use std::sync::atomic::{AtomicU64, Ordering};

use protocol::client::Query;
use protocol::etcd::{self, Call, History, HistoryRequest, KeyRange, read_history};
use protocol::kv::command::Command;
use tarpc::client::RpcError;
use tarpc::context::Context;
use tokio::time::{Instant, timeout_at};

use crate::client::{Client, answer_of};
use crate::error::{Error, Refusal};
use crate::kv::encode;
use crate::link::NodeClient;
use crate::retry_rules::FailedRequest;

/// The changes of some keys. Each comes once and in order, also while nodes and leaders change.
#[derive(Clone, Debug)]
pub struct KeyWatch {
    client: Client,
    request: HistoryRequest,
    /// The last read has seen all entries up to here. 0: the store has more.
    read_index: u64,
}

impl KeyWatch {
    /// Waits for the next changes. It returns all changes of an entry together. Nothing is lost if
    /// the future is dropped, or fails.
    ///
    /// # Errors
    /// [`Refusal::Compacted`]: the store has forgotten the next change. Read the keys again, and begin
    /// a new watch. Otherwise see [`Client::query`].
    pub async fn next(&mut self) -> Result<Vec<etcd::messages::Event>, Error> {
        loop {
            let (client, after_index) = (&self.client, self.read_index);
            let read_index = &AtomicU64::new(0);
            let ask = |part: HistoryRequest| async move {
                let after_index = if part.from_page == 0 { after_index } else { 0 };
                let (index, answer) = client.read_store(part, after_index).await?;
                read_index.store(index, Ordering::Relaxed);
                Ok::<_, Error>(answer)
            };
            match read_history(self.request.clone(), ask).await? {
                History::Compacted { first } => {
                    return Err(Refusal::Compacted { first: first.cast_unsigned() }.into());
                }
                History::Changes { events, next, has_more } => {
                    self.request.from_revision = next;
                    self.read_index = if has_more { 0 } else { read_index.load(Ordering::Relaxed) };
                    if !events.is_empty() {
                        return Ok(events);
                    }
                }
            }
        }
    }
}

impl Client {
    /// Begins to watch keys, from a log index on, or from now on. The first watch of a cluster makes
    /// the store keep its recent changes.
    ///
    /// # Errors
    /// See [`query`](Client::query).
    pub async fn watch_keys(&self, keys: KeyRange, from: Option<u64>) -> Result<KeyWatch, Error> {
        let mut request = HistoryRequest::new(keys, 0);
        let present = match self.read_store(request.clone(), 0).await {
            Err(error) if refusal_of(&error) == Some(etcd::Refusal::NoHistory) => {
                self.submit_kv(&Command::Etcd(Box::default()), |_| Ok(())).await?;
                self.read_store(request.clone(), 0).await
            }
            read => read,
        };
        let next = present?.1.revision + 1;
        request.from_revision =
            from.map_or(next, |from| from.max(1).try_into().unwrap_or(i64::MAX));
        Ok(KeyWatch { client: self.clone(), request, read_index: 0 })
    }

    /// Submits a request of etcd's API. Returns `None` if its answer is no longer kept.
    pub(crate) async fn write_store<C: Call>(&self, call: C) -> Result<Option<C::Answer>, Error> {
        let command = Command::Etcd(Box::new(call.into()));
        Ok(self.submit_kv(&command, |answer| C::decode_answer(answer.clone())).await?.result)
    }

    /// Sends a query of etcd's API. Before that, the node waits up to a second for an entry after
    /// `after_index`, unless that is 0. Also returns the read index.
    #[doc(hidden)]
    pub async fn read_store<C: Call>(
        &self,
        call: C,
        after_index: u64,
    ) -> Result<(u64, C::Answer), Error> {
        let query = encode(&Command::Etcd(Box::new(call.into())))?;
        let options = &self.retrier.options;
        let request = Query { query, after_index, forward: options.forward, for_kv: true };
        let ask = |client: NodeClient, mut context: Context| {
            let request = request.clone();
            async move {
                if after_index > 0 {
                    // The node answers before the client asks another one.
                    let soon = Instant::now() + options.hedging_delay;
                    context.deadline = context.deadline.min(soon.into_std());
                }
                let asking = timeout_at(context.deadline.into(), client.query(context, request));
                asking.await.unwrap_or(Err(RpcError::DeadlineExceeded))
            }
        };
        let answer = self.retrier.retry(self.deadline(), ask).await;
        let answer = answer.map_err(FailedRequest::into_read_error)?;
        let result = answer_of(answer.outcome)?.unwrap_or_default();
        Ok((answer.read_index, C::decode_answer(result)?))
    }
}

fn refusal_of(error: &Error) -> Option<etcd::Refusal> {
    let Error::Refused(Refusal::Machine(text)) = error else { return None };
    etcd::Refusal::of(text)
}
