//! Load on the program `bare-log`: pipelined requests over shared connections.

use std::collections::VecDeque;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::{Buf, BufMut, BytesMut};
use raft_client::bench::{BenchError, Data, Kind, Target};
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::sync::{mpsc, oneshot};
use tokio::time::{sleep, timeout};

/// Pause between two attempts to connect.
const CONNECT_INTERVAL: Duration = Duration::from_millis(50);
/// More than a load has clients.
const MAX_QUEUED: usize = 16_384;
/// Size of an answer: the id of its request.
const ID_BYTES: usize = 8;

/// The index of a key, and who waits for the answer.
type Put = (usize, oneshot::Sender<()>);

/// One of the concurrent clients. Its clones share its connection.
#[derive(Clone)]
pub struct BareLog(mpsc::Sender<Put>);

impl BareLog {
    /// Opens a connection. Waits until the leader listens.
    pub async fn connect(
        address: &str,
        data: Arc<Data>,
        limit: Duration,
    ) -> Result<Self, BenchError> {
        let connecting = async {
            loop {
                match TcpStream::connect(address).await {
                    Ok(stream) => return stream,
                    Err(_) => sleep(CONNECT_INTERVAL).await,
                }
            }
        };
        let absent = |_| BenchError::new(Kind::Connection, &format!("nobody listens on {address}"));
        let stream = timeout(limit, connecting).await.map_err(absent)?;
        let (sender, puts) = mpsc::channel(MAX_QUEUED);
        tokio::spawn(async move {
            if let Err(error) = exchange(stream, puts, &data, limit).await {
                eprintln!("etcd-bench: a connection to the bare log broke: {error}");
            }
        });
        Ok(Self(sender))
    }
}

impl Target for BareLog {
    async fn put(&mut self, key: usize) -> Result<(), BenchError> {
        let broken = || BenchError::new(Kind::Connection, &"the connection broke");
        let (done, answer) = oneshot::channel();
        self.0.send((key, done)).await.map_err(|_| broken())?;
        answer.await.map_err(|_| broken())
    }

    async fn get(&mut self, _key: usize) -> Result<(), BenchError> {
        Err(BenchError::new(Kind::Refused, &"the bare log has no reads"))
    }
}

/// Sends all waiting puts in one write, and hands out the answers.
async fn exchange(
    mut stream: TcpStream,
    mut queue: mpsc::Receiver<Put>,
    data: &Data,
    limit: Duration,
) -> io::Result<()> {
    stream.set_nodelay(true)?;
    let (mut puts, mut waiting, mut last_id) = (Vec::new(), VecDeque::new(), 0);
    let (mut input, mut output) = (BytesMut::new(), BytesMut::new());
    loop {
        input.reserve(MAX_QUEUED);
        tokio::select! {
            count = queue.recv_many(&mut puts, MAX_QUEUED) => {
                if count == 0 {
                    return Ok(());
                }
                for (key, done) in puts.drain(..) {
                    last_id += 1;
                    encode(last_id, &data.keys[key], &data.values[key], &mut output)?;
                    waiting.push_back((last_id, done));
                }
                timeout(limit, stream.write_all_buf(&mut output)).await??;
            }
            count = timeout(limit, stream.read_buf(&mut input)), if !waiting.is_empty() => {
                if count?? == 0 {
                    return Err(io::ErrorKind::UnexpectedEof.into());
                }
                while let Ok(id) = input.try_get_u64_le() {
                    let first = waiting.pop_front_if(|(expected, _)| *expected == id);
                    let (_, done) = first.ok_or_else(|| io::Error::other("answer out of order"))?;
                    // The load may have ended.
                    let _ = done.send(());
                }
            }
        }
    }
}

fn encode(id: u64, key: &[u8], value: &[u8], output: &mut BytesMut) -> io::Result<()> {
    output.put_u32_le(u32::try_from(ID_BYTES + key.len() + value.len()).map_err(io::Error::other)?);
    output.put_u64_le(id);
    output.extend_from_slice(key);
    output.extend_from_slice(value);
    Ok(())
}
