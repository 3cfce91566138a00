//! Reads a file of a bucket, and goes on where an answer breaks off.

use std::io::{self, Read};
use std::sync::Arc;
use std::time::{Duration, Instant};

use bytes::{Buf, Bytes};
use futures_util::stream::{BoxStream, StreamExt, TryStreamExt};
use object_store::path::Path;
use object_store::{GetOptions, GetRange, GetResult, ObjectStore, ObjectStoreExt};
use tokio::task::JoinHandle;

use crate::clients::{Clients, PATIENCE, runtime};
use crate::error::Error;
use crate::keys::Secrets;
use crate::sealing::unseal;

const FIRST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// A file that was asked for. Its bytes wait in the network until they are read.
pub struct Download {
    answer: JoinHandle<object_store::Result<GetResult>>,
    clients: Arc<Clients>,
    path: Path,
    secrets: Secrets,
}

/// The failures since the last progress.
#[derive(Default)]
struct Setbacks {
    first: Option<Instant>,
}

impl Setbacks {
    /// Returns when the next try is due, or the error if there is none.
    fn wait_after(&mut self, error: Error) -> Result<(), Error> {
        let lost = self.first.get_or_insert_with(Instant::now).elapsed();
        if lost > PATIENCE || !matches!(error, Error::Overloaded(_) | Error::NoAnswer(_)) {
            return Err(error);
        }
        let pause = lost.clamp(FIRST_PAUSE, LONGEST_PAUSE);
        runtime()?.block_on(async { tokio::time::sleep(pause).await });
        Ok(())
    }
}

impl Download {
    pub(crate) fn begin(
        clients: Arc<Clients>,
        path: Path,
        secrets: Secrets,
    ) -> Result<Self, Error> {
        let reader = clients.reader.clone();
        let wanted = path.clone();
        let answer = runtime()?.spawn(async move { reader.get(&wanted).await });
        Ok(Self { answer, clients, path, secrets })
    }

    /// Returns its content.
    ///
    /// # Errors
    /// See [`Error`].
    pub fn open(self) -> Result<Box<dyn Read + Send>, Error> {
        let Self { answer, clients, path, secrets } = self;
        let first = runtime()?.block_on(answer).map_err(io::Error::from)?;

        let mut tried = first.map_err(|error| Error::of(&error, &clients.access));
        let mut setbacks = Setbacks::default();
        let answer = loop {
            match tried {
                Ok(answer) => break answer,
                Err(error) => setbacks.wait_after(error)?,
            }
            tried = clients.finish(clients.reader.get(&path));
        };

        let name = path.filename().unwrap_or_default().to_owned();
        let body = Body {
            tag: answer.meta.e_tag.clone(),
            length: answer.meta.size,
            received: 0,
            pieces: Some(answer.into_stream().fuse().boxed()),
            piece: Bytes::new(),
            clients,
            path,
        };
        unseal(body, (&name, false), || secrets.keys())
    }
}

struct Body {
    clients: Arc<Clients>,
    path: Path,
    /// So the rest comes from the same file.
    tag: Option<String>,
    length: u64,
    received: u64,
    /// `None` after the answer has broken off.
    pieces: Option<BoxStream<'static, object_store::Result<Bytes>>>,
    piece: Bytes,
}

impl Body {
    /// Returns `None` at the end.
    fn next_piece(&mut self) -> Result<Option<Bytes>, Error> {
        let mut pieces = match self.pieces.take() {
            Some(pieces) => pieces,
            None if self.received >= self.length => return Ok(None),
            None => {
                let range = Some(GetRange::Offset(self.received));
                let rest =
                    GetOptions { range, if_match: self.tag.clone(), ..GetOptions::default() };
                let answer = self.clients.finish(self.clients.reader.get_opts(&self.path, rest))?;
                answer.into_stream().fuse().boxed()
            }
        };
        let piece = self.clients.finish(pieces.try_next())?;
        self.received += piece.as_ref().map_or(0, |piece| piece.len() as u64);
        self.pieces = Some(pieces);
        Ok(piece)
    }
}

impl Read for Body {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut setbacks = Setbacks::default();
        while self.piece.is_empty() {
            match self.next_piece() {
                Ok(Some(piece)) => self.piece = piece,
                Ok(None) => return Ok(0),
                Err(error) => setbacks.wait_after(error)?,
            }
        }
        (&mut self.piece).reader().read(buffer)
    }
}
