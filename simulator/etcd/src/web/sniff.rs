//! Detects TLS, gRPC or HTTP/1 from the first bytes of a connection, without consuming them.

use std::io::{self, Cursor};

use simulator_net::Stream;
use tokio::io::{AsyncReadExt, join, split};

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
    let (reader, writer) = split(stream);
    Ok((head, Stream::new(join(Cursor::new(head).chain(reader), writer))))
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
