//! Requests that are answered before their body is read, for example with 413.
//!
//! To close a socket with unread bytes resets the connection. A client that still sends would get
//! an error in place of the answer (RFC 9112 §9.6).

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};

use hyper::body::{Body, Bytes, Frame, Incoming, SizeHint};
use protocol::wire::Io;
use tokio::io::{AsyncWriteExt, copy, sink};

/// Whether a part of the last request of a connection is unread.
#[derive(Clone, Debug, Default)]
pub(super) struct Unread(Arc<AtomicBool>);

impl Unread {
    pub(super) fn track(&self, body: Incoming) -> Tracked {
        self.0.store(!body.is_end_stream(), Ordering::Relaxed);
        Tracked { body, unread: self.clone() }
    }

    pub(super) fn is_left(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// A body that notes when it has been read to its end.
pub(super) struct Tracked {
    body: Incoming,
    unread: Unread,
}

impl Body for Tracked {
    type Data = Bytes;
    type Error = hyper::Error;

    fn poll_frame(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<hyper::Result<Frame<Bytes>>>> {
        let frame = ready!(Pin::new(&mut self.body).poll_frame(context));
        if frame.is_none() {
            self.unread.0.store(false, Ordering::Relaxed);
        }
        Poll::Ready(frame)
    }

    fn size_hint(&self) -> SizeHint {
        self.body.size_hint()
    }
}

/// Ends the answer, and discards what the client sends until it closes the connection.
pub(super) async fn discard(io: &mut Io) {
    // After an error, the client is gone.
    drop(io.shutdown().await);
    drop(copy(io, &mut sink()).await);
}
