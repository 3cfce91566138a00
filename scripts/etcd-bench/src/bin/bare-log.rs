//! A replicated log without Raft: the speed that this machine allows. `scripts/bench/bench.sh` runs it.
//!
//! The leader makes one batch of all requests that have arrived. It sends the batch to two
//! followers, and writes its own log at the same time. When two of the three have synced the batch,
//! a state-machine process applies it. Then the leader answers. There are no terms, no elections
//! and no recovery.
//!
//! Numbers are little-endian. Answers come in order.
//!
//! | | bytes | answer |
//! |---|---|---|
//! | request | `u32` length of the rest, `u64` id, payload | the id |
//! | batch | `u32` length of the rest, `u64` number, requests | the highest number that is done |

use std::collections::{HashMap, VecDeque};
use std::fs::File;
use std::io::{self, BufReader, Read, Write};
use std::os::unix::fs::FileExt;
use std::os::unix::net::UnixListener;
use std::path::{Path, PathBuf};
use std::time::Duration;

use bytes::{Buf, BufMut, Bytes, BytesMut};
use clap::Parser;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::sync::mpsc::{Receiver, Sender, channel};

/// Size of the log. At its end, writes continue at its beginning.
const LOG_BYTES: usize = 64 << 20;
const MAX_FRAME_BYTES: usize = LOG_BYTES / 4;
/// Length and id, or length and number.
const HEAD_BYTES: usize = 12;
/// Free space in a buffer before each read.
const READ_BYTES: usize = 64 << 10;
/// Capacity of each queue: more than a load has clients.
const MAX_QUEUED: usize = 16_384;
const CONNECT_INTERVAL: Duration = Duration::from_millis(10);
const MAX_CONNECTS: u32 = 3_000;

/// One process of a replicated log without Raft. The others end when the leader ends
#[derive(Parser)]
enum Role {
    /// Answers clients. Overwrites the file LOG
    Leader { address: String, log: PathBuf, socket: PathBuf, follower: String, other: String },
    /// Syncs the batches of the leader. Overwrites the file LOG
    Follower { address: String, log: PathBuf },
    /// Applies the batches of the leader
    StateMachine { socket: PathBuf },
}

enum Event {
    /// Whole requests of one connection, and their answer.
    Requests(Bytes, Answer),
    /// A node has synced the batches up to this number. The leader is node 0.
    Synced(usize, u64),
    Applied(u64),
}

struct Answer {
    connection: Sender<Bytes>,
    ids: Bytes,
}

fn main() -> io::Result<()> {
    let runtime = || tokio::runtime::Builder::new_current_thread().enable_all().build();
    match Role::parse() {
        Role::Leader { address, log, socket, follower, other } => {
            runtime()?.block_on(lead(&address, &log, &socket, [&follower, &other]))
        }
        Role::Follower { address, log } => runtime()?.block_on(follow(&address, &log)),
        Role::StateMachine { socket } => apply(&socket),
    }
}

async fn lead(address: &str, log: &Path, socket: &Path, followers: [&str; 2]) -> io::Result<()> {
    let (events, inbox) = channel(MAX_QUEUED);
    let mut nodes = Vec::new();
    for (node, follower) in (1..).zip(followers) {
        let (reader, writer) = split(connect(|| TcpStream::connect(follower)).await?)?;
        tokio::spawn(read_numbers(reader, events.clone(), move |n| Event::Synced(node, n)));
        nodes.push(writer);
    }
    nodes.push(start_log(log, events.clone(), |number| Event::Synced(0, number))?);
    let (reader, writer) = connect(|| UnixStream::connect(socket)).await?.into_split();
    tokio::spawn(read_numbers(reader, events.clone(), Event::Applied));
    tokio::spawn(replicate(inbox, nodes, start_writer(writer)));
    let listener = TcpListener::bind(address).await?;
    loop {
        tokio::spawn(serve(listener.accept().await?.0, events.clone()));
    }
}

async fn replicate(
    mut inbox: Receiver<Event>,
    nodes: Vec<Sender<Bytes>>,
    machine: Sender<Bytes>,
) -> io::Result<()> {
    let (mut events, mut last, mut synced) = (Vec::new(), 0, [0; 3]);
    let (mut uncommitted, mut unanswered) = (VecDeque::new(), VecDeque::new());
    while inbox.recv_many(&mut events, MAX_QUEUED).await > 0 {
        let mut requests = Vec::new();
        for event in events.drain(..) {
            match event {
                Event::Requests(frames, answer) => {
                    requests.push(frames);
                    unanswered.push_back((last + 1, answer));
                }
                Event::Synced(node, number) => synced[node] = number,
                Event::Applied(number) => {
                    while let Some((_, answer)) = unanswered.pop_front_if(|it| it.0 <= number) {
                        // The client may have gone.
                        drop(answer.connection.send(answer.ids).await);
                    }
                }
            }
        }
        if !requests.is_empty() {
            last += 1;
            let batch = batch(last, &requests)?;
            for node in &nodes {
                send(node, batch.clone()).await?;
            }
            uncommitted.push_back((last, batch));
        }
        let mut sorted = synced;
        sorted.sort_unstable();
        while let Some((_, batch)) = uncommitted.pop_front_if(|it| it.0 <= sorted[1]) {
            send(&machine, batch).await?;
        }
    }
    Ok(())
}

fn batch(number: u64, requests: &[Bytes]) -> io::Result<Bytes> {
    let length = HEAD_BYTES + requests.iter().map(Bytes::len).sum::<usize>();
    let mut batch = BytesMut::with_capacity(length);
    batch.put_u32_le(u32::try_from(length - 4).map_err(io::Error::other)?);
    batch.put_u64_le(number);
    for frames in requests {
        batch.extend_from_slice(frames);
    }
    Ok(batch.freeze())
}

async fn serve(stream: TcpStream, events: Sender<Event>) -> io::Result<()> {
    let ((mut reader, connection), mut input) = (split(stream)?, BytesMut::new());
    while let Some(requests) = read_frames(&mut reader, &mut input).await? {
        let ids = frames(&requests).flat_map(|(id, _)| id.to_le_bytes()).collect();
        let answer = Answer { connection: connection.clone(), ids };
        send(&events, Event::Requests(requests, answer)).await?;
    }
    Ok(())
}

async fn follow(address: &str, log: &Path) -> io::Result<()> {
    let (mut reader, leader) = split(TcpListener::bind(address).await?.accept().await?.0)?;
    let log = start_log(log, leader, |number| Bytes::copy_from_slice(&number.to_le_bytes()))?;
    let mut input = BytesMut::new();
    while let Some(batches) = read_frames(&mut reader, &mut input).await? {
        send(&log, batches).await?;
    }
    Ok(())
}

fn apply(socket: &Path) -> io::Result<()> {
    let mut leader = BufReader::new(UnixListener::bind(socket)?.accept()?.0);
    let (mut head, mut requests, mut state) = ([0; HEAD_BYTES], Vec::new(), HashMap::new());
    while leader.read_exact(&mut head).is_ok() {
        requests.resize(((&head[..]).get_u32_le() as usize).saturating_sub(8), 0);
        leader.read_exact(&mut requests)?;
        // The least that a store does for a put: one change in a map.
        state.extend(frames(&requests).map(|(id, length)| (id % 10_000, length)));
        leader.get_mut().write_all(&head[4..])?;
    }
    Ok(())
}

/// Starts a thread that writes all waiting batches, syncs once, and reports the last number.
fn start_log<T: Send + 'static>(
    path: &Path,
    reports: Sender<T>,
    report: fn(u64) -> T,
) -> io::Result<Sender<Bytes>> {
    // The file never grows, so a sync writes no metadata.
    let (mut file, zeros) = (File::create(path)?, vec![0; 1 << 20]);
    (0..LOG_BYTES / zeros.len()).try_for_each(|_| file.write_all(&zeros))?;
    file.sync_all()?;
    let (sender, mut queue) = channel::<Bytes>(MAX_QUEUED);
    let mut write = move || -> io::Result<()> {
        let (mut waiting, mut output, mut end) = (Vec::new(), Vec::new(), 0);
        while queue.blocking_recv_many(&mut waiting, MAX_QUEUED) > 0 {
            join(&mut waiting, &mut output);
            let offset = if end + output.len() > LOG_BYTES { 0 } else { end };
            file.write_all_at(&output, offset as u64)?;
            file.sync_data()?;
            end = offset + output.len();
            let last = frames(&output).last().map_or(0, |(number, _)| number);
            reports.blocking_send(report(last)).map_err(|_| io::ErrorKind::BrokenPipe)?;
        }
        Ok(())
    };
    std::thread::spawn(move || write().inspect_err(|error| eprintln!("bare-log: {error}")));
    Ok(sender)
}

/// Starts a task that sends all waiting bytes in one write.
fn start_writer(mut writer: impl AsyncWrite + Send + Unpin + 'static) -> Sender<Bytes> {
    let (sender, mut queue) = channel(MAX_QUEUED);
    tokio::spawn(async move {
        let (mut waiting, mut output) = (Vec::new(), Vec::new());
        while queue.recv_many(&mut waiting, MAX_QUEUED).await > 0 {
            join(&mut waiting, &mut output);
            writer.write_all(&output).await?;
        }
        io::Result::Ok(())
    });
    sender
}

fn join(parts: &mut Vec<Bytes>, output: &mut Vec<u8>) {
    output.clear();
    parts.drain(..).for_each(|part| output.extend_from_slice(&part));
}

/// Returns the id or number, and the size, of each whole request or batch.
fn frames(mut bytes: &[u8]) -> impl Iterator<Item = (u64, usize)> {
    std::iter::from_fn(move || {
        let mut head = bytes.get(..HEAD_BYTES)?;
        let size = HEAD_BYTES.max(4 + head.get_u32_le() as usize);
        bytes = bytes.get(size..)?;
        Some((head.get_u64_le(), size))
    })
}

/// Returns all whole requests or batches that have arrived, or `None` at the end.
async fn read_frames(
    reader: &mut (impl AsyncRead + Unpin),
    input: &mut BytesMut,
) -> io::Result<Option<Bytes>> {
    while input.len() <= MAX_FRAME_BYTES {
        input.reserve(READ_BYTES);
        if reader.read_buf(input).await? == 0 {
            return Ok(None);
        }
        let whole = frames(input).map(|(_, size)| size).sum();
        if whole > 0 {
            // A copy, so that the next read can use the same buffer.
            return Ok(Some(Bytes::copy_from_slice(&input.split_to(whole))));
        }
    }
    Err(io::Error::other("a request or batch is too large"))
}

async fn read_numbers(
    reader: impl AsyncRead + Unpin,
    events: Sender<Event>,
    event: impl Fn(u64) -> Event,
) -> io::Result<()> {
    let mut reader = tokio::io::BufReader::new(reader);
    loop {
        send(&events, event(reader.read_u64_le().await?)).await?;
    }
}

fn split(stream: TcpStream) -> io::Result<(impl AsyncRead + Unpin, Sender<Bytes>)> {
    stream.set_nodelay(true)?;
    let (reader, writer) = stream.into_split();
    Ok((reader, start_writer(writer)))
}

async fn send<T>(queue: &Sender<T>, item: T) -> io::Result<()> {
    queue.send(item).await.map_err(|_| io::ErrorKind::BrokenPipe.into())
}

/// Waits until the other process listens.
async fn connect<T, F: Future<Output = io::Result<T>>>(attempt: impl Fn() -> F) -> io::Result<T> {
    for _ in 1..MAX_CONNECTS {
        if let Ok(stream) = attempt().await {
            return Ok(stream);
        }
        tokio::time::sleep(CONNECT_INTERVAL).await;
    }
    attempt().await
}
