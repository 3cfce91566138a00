//! Commands of the built-in key-value state machine. Keys and values are bytes; the state machine
//! checks their limits.

use std::str::FromStr;
use std::time::Duration;

use bytes::Bytes;
use protocol::kv::command::{
    CasResult, Command, CommandError, MAX_TTL_MS, MalformedAnswer, TransactionResult,
    decode_cas_result, decode_transaction, decode_value,
};
use protocol::kv::list::{List, Range, decode_list};

use crate::client::{Answer, Client, Receipt};
use crate::error::{Error, Refusal};

impl Client {
    /// Sets a key to a value.
    ///
    /// # Errors
    /// See [`submit`](Client::submit). Refused if the key or the value is too large.
    pub async fn put(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<Receipt<()>, Error> {
        let command = Command::Put { key: key.into(), value: value.into() };
        self.submit_kv(&command, |_empty| Ok(())).await
    }

    /// Sets a key, and deletes it after `ttl`, unless it is set again before. It is never deleted
    /// early. [`incr`](Client::incr) and [`append`](Client::append) keep the time.
    ///
    /// # Errors
    /// See [`put`](Client::put). Refused if `ttl` is zero, or more than 285 years.
    pub async fn put_with_ttl(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        ttl: Duration,
    ) -> Result<Receipt<()>, Error> {
        let ttl_ms = u64::try_from(ttl.as_nanos().div_ceil(1_000_000)).ok();
        let ttl_ms =
            ttl_ms.filter(|ttl_ms| (1..=MAX_TTL_MS).contains(ttl_ms)).ok_or_else(|| {
                Refusal::Machine(format!("the time to live must be 1 to {MAX_TTL_MS} ms").into())
            })?;
        let command = Command::put_with_ttl(key.into(), value.into(), ttl_ms);
        let Receipt { command_id, index, result } =
            self.submit_kv(&command, decode_transaction).await?;
        if let Some(TransactionResult::Refused { reason, .. }) = result {
            return Err(Refusal::Machine(reason).into());
        }
        Ok(Receipt { command_id, index, result: result.map(drop) })
    }

    /// Removes a key. Returns whether the key existed.
    ///
    /// # Errors
    /// See [`submit`](Client::submit).
    pub async fn delete(&self, key: impl Into<Bytes>) -> Result<Receipt<bool>, Error> {
        let was_there = |answer: &Bytes| match &answer[..] {
            b"1" => Ok(true),
            b"0" => Ok(false),
            _ => Err(MalformedAnswer),
        };
        self.submit_kv(&Command::Del { key: key.into() }, was_there).await
    }

    /// Adds to the number at a key. Returns the new number. A missing key counts as 0.
    ///
    /// # Errors
    /// See [`submit`](Client::submit). Refused if the value is not a number, or on overflow.
    pub async fn incr(&self, key: impl Into<Bytes>, by: i64) -> Result<Receipt<i64>, Error> {
        self.submit_kv(&Command::Incr { key: key.into(), by }, number).await
    }

    /// Sets a key if its present value is `expected`; `None` means that the key must not exist.
    /// Otherwise returns the present value.
    ///
    /// # Errors
    /// See [`put`](Client::put). The size limit applies to both values together.
    pub async fn compare_and_set(
        &self,
        key: impl Into<Bytes>,
        expected: Option<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<Receipt<CasResult>, Error> {
        let command = Command::Cas { key: key.into(), expected, value: value.into() };
        self.submit_kv(&command, decode_cas_result).await
    }

    /// Appends to the value of a key. Returns the new length in bytes. A missing key counts as
    /// empty.
    ///
    /// # Errors
    /// See [`submit`](Client::submit). Refused if the value would become too large.
    pub async fn append(
        &self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<Receipt<u64>, Error> {
        let command = Command::Append { key: key.into(), value: value.into() };
        self.submit_kv(&command, number).await
    }

    /// Reads key-value pairs in key order, linearizably. An answer is limited in size: if
    /// [`List::more`] is set, continue after its last key. The next answer shows changes made
    /// since.
    ///
    /// # Errors
    /// See [`query`](Client::query).
    pub async fn list(&self, range: Range) -> Result<Answer<List>, Error> {
        self.query_kv(&Command::List(range), decode_list).await
    }

    /// Reads a key, linearizably. Returns `None` if the key does not exist.
    ///
    /// # Errors
    /// See [`query`](Client::query).
    pub async fn get(&self, key: impl Into<Bytes>) -> Result<Answer<Option<Bytes>>, Error> {
        self.query_kv(&Command::Get { key: key.into() }, decode_value).await
    }

    pub(crate) async fn query_kv<T>(
        &self,
        query: &Command,
        decode: impl FnOnce(&Bytes) -> Result<T, MalformedAnswer>,
    ) -> Result<Answer<T>, Error> {
        let Answer { read_index, result } = self.query_of(true, encode(query)?).await?;
        Ok(Answer { read_index, result: decode(&result)? })
    }

    pub(crate) async fn submit_kv<T>(
        &self,
        command: &Command,
        decode: impl FnOnce(&Bytes) -> Result<T, MalformedAnswer>,
    ) -> Result<Receipt<T>, Error> {
        let Receipt { command_id, index, result } = self.submit_to(true, encode(command)?).await?;
        let result = result.map(|answer| decode(&answer)).transpose()?;
        Ok(Receipt { command_id, index, result })
    }
}

fn number<T: FromStr>(answer: &Bytes) -> Result<T, MalformedAnswer> {
    let text = str::from_utf8(answer).map_err(|_not_text| MalformedAnswer)?;
    text.parse().map_err(|_no_number| MalformedAnswer)
}

/// Refuses keys and values over their limits, as the state machine would.
pub(crate) fn encode(command: &Command) -> Result<Bytes, Refusal> {
    command.encode().map_err(|error: CommandError| Refusal::Machine(error.to_string().into()))
}

impl From<MalformedAnswer> for Error {
    fn from(malformed: MalformedAnswer) -> Self {
        Self::UnexpectedAnswer { what: malformed.to_string() }
    }
}
