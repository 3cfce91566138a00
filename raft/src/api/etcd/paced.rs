//! Stops reading a connection while many of its commands wait. That slows their sender down.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use futures_util::FutureExt;
use futures_util::future::BoxFuture;
use tokio::io::{AsyncRead, ReadBuf};

use crate::intake::Lane;

pub(super) struct Paced<R> {
    reader: R,
    lane: Arc<Lane>,
    pause: Option<BoxFuture<'static, ()>>,
}

impl<R> Paced<R> {
    pub(super) fn new(reader: R, lane: Arc<Lane>) -> Self {
        Self { reader, lane, pause: None }
    }
}

impl<R: AsyncRead + Unpin> AsyncRead for Paced<R> {
    fn poll_read(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let Self { reader, lane, pause } = self.get_mut();
        if lane.is_jammed() {
            let pause = pause.get_or_insert_with(|| {
                let lane = Arc::clone(lane);
                async move { lane.until_clear().await }.boxed()
            });
            ready!(pause.poll_unpin(context));
        }
        *pause = None;
        Pin::new(reader).poll_read(context, buffer)
    }
}
