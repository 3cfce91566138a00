//! Load on the HTTP port of Outrigger's leader: one connection for each client, without sessions.
//!
//! The client is written by hand, because it shares the cores with the nodes.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use raft_client::bench::{BenchError, Data, Kind, Target};
use serde_json::Value;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;

/// Interval between two searches for a leader.
const SEARCH_INTERVAL: Duration = Duration::from_millis(50);
/// Maximum number of searches.
const MAX_SEARCHES: u32 = 600;
const MAX_HEADERS: usize = 16;
/// Free space in the buffer before each read.
const READ_BYTES: usize = 4096;

/// Returns the address of the leader.
pub async fn leader(
    endpoints: &[String],
    data: &Arc<Data>,
    timeout: Duration,
) -> Result<String, BenchError> {
    for _ in 0..MAX_SEARCHES {
        for endpoint in endpoints {
            let mut client = Http::new(endpoint, Arc::clone(data), timeout);
            let status = client.call("GET /v1/status", b"", b"").await.unwrap_or_default();
            if serde_json::from_slice::<Value>(status).is_ok_and(|it| it["role"] == "leader") {
                return Ok(endpoint.clone());
            }
        }
        tokio::time::sleep(SEARCH_INTERVAL).await;
    }
    Err(BenchError::new(Kind::NotLeader, &"there is no leader"))
}

/// One of the concurrent clients.
pub struct Http {
    address: String,
    data: Arc<Data>,
    timeout: Duration,
    /// `None` before the first request, and after a failure.
    stream: Option<TcpStream>,
    /// The request, and then its answer.
    buffer: Vec<u8>,
}

impl Http {
    /// Creates a client. Its first request connects.
    pub fn new(address: &str, data: Arc<Data>, timeout: Duration) -> Self {
        Self { address: address.to_owned(), data, timeout, stream: None, buffer: Vec::new() }
    }

    /// Returns the body of a successful answer. `route` begins with the method.
    async fn call(&mut self, route: &str, key: &[u8], body: &[u8]) -> Result<&[u8], BenchError> {
        let (host, length) = (&self.address, body.len());
        let head = format!(" HTTP/1.1\r\nhost: {host}\r\ncontent-length: {length}\r\n\r\n");
        self.buffer.clear();
        for part in [route.as_bytes(), key, head.as_bytes(), body] {
            self.buffer.extend_from_slice(part);
        }
        let (status, head_bytes) = tokio::time::timeout(self.timeout, self.exchange())
            .await
            .map_err(|error| BenchError::new(Kind::Timeout, &error))?
            .map_err(|error| BenchError::new(Kind::Connection, &error))?;
        let body = &self.buffer[head_bytes..];
        let kind = match status {
            200..300 => return Ok(body),
            404 => Kind::WrongAnswer,
            400..500 => Kind::Refused,
            503 => Kind::Busy,
            _ => Kind::Unknown,
        };
        self.stream = None;
        Err(BenchError::new(kind, &format!("{status} {}", String::from_utf8_lossy(body))))
    }

    /// Sends the buffer, and reads the answer into it. Returns the status and the size of the head.
    async fn exchange(&mut self) -> io::Result<(u16, usize)> {
        let mut stream = if let Some(stream) = self.stream.take() {
            stream
        } else {
            let stream = TcpStream::connect(&self.address).await?;
            stream.set_nodelay(true)?;
            stream
        };
        stream.write_all(&self.buffer).await?;
        self.buffer.clear();
        loop {
            self.buffer.reserve(READ_BYTES);
            if stream.read_buf(&mut self.buffer).await? == 0 {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            if let Some(answer) = parse(&self.buffer)? {
                self.stream = Some(stream);
                return Ok(answer);
            }
        }
    }
}

impl Target for Http {
    async fn put(&mut self, key: usize) -> Result<(), BenchError> {
        let data = Arc::clone(&self.data);
        self.call("PUT /v1/kv/", &data.keys[key], &data.values[key]).await.map(drop)
    }

    async fn get(&mut self, key: usize) -> Result<(), BenchError> {
        let data = Arc::clone(&self.data);
        if self.call("GET /v1/kv/", &data.keys[key], b"").await? == data.values[key] {
            return Ok(());
        }
        Err(BenchError::new(Kind::WrongAnswer, &"a key has another value than was written"))
    }
}

/// Returns the status and the size of the head, or `None` if the answer is not complete.
fn parse(bytes: &[u8]) -> io::Result<Option<(u16, usize)>> {
    let mut headers = [httparse::EMPTY_HEADER; MAX_HEADERS];
    let mut answer = httparse::Response::new(&mut headers);
    let httparse::Status::Complete(head_bytes) = answer.parse(bytes).map_err(io::Error::other)?
    else {
        return Ok(None);
    };
    let header = answer.headers.iter().find(|it| it.name.eq_ignore_ascii_case("content-length"));
    let body_bytes = match header {
        Some(it) => String::from_utf8_lossy(it.value).parse().map_err(io::Error::other)?,
        None if answer.code == Some(204) => 0,
        None => return Err(io::Error::other("the answer has no Content-Length")),
    };
    Ok(answer.code.filter(|_| bytes.len() - head_bytes >= body_bytes).map(|it| (it, head_bytes)))
}
