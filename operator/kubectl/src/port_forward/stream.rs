//! A port-forward stream that returns the kubelet's error instead of a plain end of stream.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll, ready},
};

use futures::future::{BoxFuture, FutureExt};
use tokio::io::{AsyncRead, AsyncWrite, DuplexStream, ReadBuf};

pub struct ForwardedStream {
    bytes: DuplexStream,
    /// A future for the kubelet's error message, if it sends one. `None` after the stream has ended.
    error: Option<BoxFuture<'static, Option<String>>>,
}

impl ForwardedStream {
    pub(super) fn new(
        bytes: DuplexStream,
        error: impl Future<Output = Option<String>> + Send + 'static,
    ) -> Self {
        Self { bytes, error: Some(error.boxed()) }
    }
}

impl AsyncRead for ForwardedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        ready!(Pin::new(&mut self.bytes).poll_read(context, buffer))?;
        if buffer.filled().len() > before || buffer.remaining() == 0 {
            return Poll::Ready(Ok(()));
        }
        let error = self.error.take().and_then(|it| it.now_or_never()).flatten();
        Poll::Ready(error.map_or(Ok(()), |message| Err(io::Error::other(message))))
    }
}

impl AsyncWrite for ForwardedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.bytes).poll_write(context, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.bytes).poll_shutdown(context)
    }
}
