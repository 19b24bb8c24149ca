//! Detects TLS, gRPC or HTTP/1 from the first bytes of a connection, without consuming them.

use std::{
    io,
    pin::Pin,
    task::{Context, Poll},
};

use simulator_net::Stream;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, ReadBuf};

/// The start of the HTTP/2 connection preface. No HTTP/1 method starts this way.
const HTTP2_PREFACE: [u8; 3] = *b"PRI";

/// The first byte of a TLS handshake record (RFC 8446, 5.1).
const TLS_HANDSHAKE_BYTE: u8 = 0x16;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocol {
    Grpc,
    Http,
    Tls,
}

/// Returns the first bytes of `stream`, and a stream that still yields them.
pub(super) async fn peek_first_bytes(mut stream: Stream) -> io::Result<([u8; 3], Stream)> {
    let mut head = [0; HTTP2_PREFACE.len()];
    stream.read_exact(&mut head).await?;
    Ok((head, Stream::new(PeekedStream { head: head.to_vec(), stream })))
}

pub(super) async fn detect_protocol(stream: Stream) -> io::Result<(Protocol, Stream)> {
    let (head, stream) = peek_first_bytes(stream).await?;
    let protocol = match head {
        HTTP2_PREFACE => Protocol::Grpc,
        [TLS_HANDSHAKE_BYTE, ..] => Protocol::Tls,
        _ => Protocol::Http,
    };
    Ok((protocol, stream))
}

struct PeekedStream {
    /// Peeked bytes that have not yet been returned to the reader.
    head: Vec<u8>,
    stream: Stream,
}

impl AsyncRead for PeekedStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        if self.head.is_empty() {
            return Pin::new(&mut self.stream).poll_read(cx, buffer);
        }
        let length = self.head.len().min(buffer.remaining());
        buffer.put_slice(&self.head[..length]);
        self.head.drain(..length);
        Poll::Ready(Ok(()))
    }
}

impl AsyncWrite for PeekedStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(cx, bytes)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(cx)
    }
}
