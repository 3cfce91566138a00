//! Stops reading a connection while many of its commands wait. That slows their sender down.
//!
//! But while its backlog is full, they wait for the client to take answers. HTTP/2 must read that it has.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, ReadBuf};
use tokio::time::timeout;

use crate::intake::Lane;
use crate::pipeline::backlog::Backlog;

/// Time between two looks at a backlog.
const BACKLOG_PAUSE: Duration = Duration::from_millis(20);

pub(super) struct Paced<R> {
    reader: R,
    lane: Arc<Lane>,
    backlog: Backlog,
    pause: Option<BoxFuture<'static, ()>>,
}

impl<R> Paced<R> {
    pub(super) fn new(reader: R, lane: Arc<Lane>, backlog: Backlog) -> Self {
        Self { reader, lane, backlog, pause: None }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for Paced<R> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { reader, lane, backlog, pause } = self.get_mut();
        while lane.is_jammed() && !backlog.is_full() {
            let waiting = pause.get_or_insert_with(|| {
                let lane = Arc::clone(lane);
                async move { _ = timeout(BACKLOG_PAUSE, lane.until_clear()).await }.boxed()
            });
            ready!(waiting.poll_unpin(context));
            *pause = None;
        }
        Pin::new(reader).poll_read(context, buffer)
    }
}

#[cfg(test)]
mod tests {
    use futures_util::future::{join_all, poll_immediate};
    use tokio::io::AsyncReadExt;

    use super::*;

    #[tokio::test]
    async fn jammed_connection_is_read_only_for_its_answers() {
        let (lane, backlog) = (Lane::new(&Arc::default()), Backlog::new(Arc::default()));
        let mut waiting = join_all((0..8).map(|_| lane.enter(1 << 20, std::future::pending())));
        assert!(poll_immediate(&mut waiting).await.is_none());
        let mut paced = Paced::new(&[7][..], Arc::clone(&lane), backlog.clone());
        let mut reading = paced.read_u8().boxed();
        assert!(poll_immediate(&mut reading).await.is_none());
        let _unread = backlog.hold(vec![0; 64 << 20].into());
        assert_eq!(reading.await.unwrap(), 7);
    }
}
