//! Writes the answers of one turn of a connection with one system call.
//!
//! Our library for HTTP/2 flushes after each answer of more than 1 KiB. For small ranges, that was a
//! third of the work of `raft`.

use std::future::poll_fn;
use std::io::{self, IoSlice};
use std::pin::{Pin, pin};
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};

use tokio::io::{AsyncWrite, BufWriter};
use tokio::task::coop::unconstrained;

/// Three frames of 16 KiB fit, with their heads. rustls takes no more at once.
const BUFFER_BYTES: usize = 50 << 10;

/// A writer that ignores flushes. Only [`Corked::drive`] sends what it has gathered.
#[derive(Debug)]
pub(super) struct Corked<W>(Arc<Mutex<BufWriter<W>>>);

impl<W: AsyncWrite + Unpin> Corked<W> {
    /// Returns two handles: one for the connection, and one to drive it.
    pub(super) fn pair(writer: W) -> (Self, Self) {
        let shared = Arc::new(Mutex::new(BufWriter::with_capacity(BUFFER_BYTES, writer)));
        (Self(Arc::clone(&shared)), Self(shared))
    }

    /// Runs the future that writes, and flushes whenever it waits, and at its end.
    pub(super) async fn drive<T>(&self, writing: impl Future<Output = T>) -> io::Result<T> {
        let mut writing = pin!(writing);
        // Many calls at once use up the turn of the task. Their answers must leave nevertheless.
        let flush =
            || unconstrained(poll_fn(|context| self.with(|writer| writer.poll_flush(context))));
        let end = poll_fn(|context| match writing.as_mut().poll(context) {
            Poll::Ready(end) => Poll::Ready(Ok(end)),
            Poll::Pending => match pin!(flush()).poll(context) {
                Poll::Ready(Err(error)) => Poll::Ready(Err(error)),
                Poll::Ready(Ok(())) | Poll::Pending => Poll::Pending,
            },
        });
        let end = end.await?;
        flush().await.map(|()| end)
    }

    fn with<T>(&self, call: impl FnOnce(Pin<&mut BufWriter<W>>) -> T) -> T {
        call(Pin::new(&mut *self.0.lock().unwrap_or_else(PoisonError::into_inner)))
    }
}

impl<W: AsyncWrite + Unpin> AsyncWrite for Corked<W> {
    fn poll_write(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        self.with(|writer| writer.poll_write(context, bytes))
    }

    fn poll_write_vectored(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        self.with(|writer| writer.poll_write_vectored(context, slices))
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.with(|writer| writer.poll_shutdown(context))
    }
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt, duplex};
    use tokio::sync::oneshot;

    use super::*;

    #[tokio::test]
    async fn everything_arrives_when_the_writer_waits_or_ends() {
        // The pipe is smaller than each write, so each flush must be continued.
        let (near, mut far) = duplex(3);
        let ((mut writer, cork), (seen, is_seen)) = (Corked::pair(near), oneshot::channel());
        let writing = cork.drive(async {
            writer.write_all(b"question").await.unwrap();
            is_seen.await.unwrap();
            writer.write_all(&vec![7; BUFFER_BYTES]).await.unwrap();
            writer.write_all(b"last").await.unwrap();
        });
        let reading = async {
            let mut bytes = vec![0; BUFFER_BYTES + 4];
            far.read_exact(&mut bytes[..8]).await.unwrap();
            assert!(bytes.starts_with(b"question"));
            seen.send(()).unwrap();
            far.read_exact(&mut bytes).await.unwrap();
            assert!(bytes.ends_with(b"\x07last"));
        };
        tokio::join!(writing, reading).0.unwrap();
    }
}
