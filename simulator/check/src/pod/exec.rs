//! Answers `pods/exec` as if the command had succeeded without output, over WebSocket or SPDY.

use std::{io, time::Duration};

use futures::{SinkExt, StreamExt};
use http::{HeaderMap, HeaderValue, Request, header};
use hyper::upgrade::{OnUpgrade, Upgraded};
use hyper_util::rt::TokioIo;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::timeout,
};
use tokio_tungstenite::{
    WebSocketStream,
    tungstenite::{Message, handshake::derive_accept_key, protocol::Role},
};

const STREAM_PROTOCOLS: [&str; 2] = ["v5.channel.k8s.io", "v4.channel.k8s.io"];
const SPDY_PROTOCOL_HEADER: &str = "x-stream-protocol-version";
/// The first byte selects the channel for the command's result.
const SUCCESS_MESSAGE: &[u8] = b"\x03{\"metadata\":{},\"status\":\"Success\"}";
/// A client stops sending input once it has the result, and older protocols cannot signal the end of the input.
const INPUT_TIMEOUT: Duration = Duration::from_millis(500);

const SPDY_CONTROL_FRAME: [u8; 2] = [0x80, 3];
const SPDY_SYN_STREAM: u8 = 1;
const SPDY_SYN_REPLY: u8 = 2;
const SPDY_PING: u8 = 6;
const SPDY_FIN: u8 = 1;
/// All header blocks of a connection form one zlib stream.
const ZLIB_HEADER: [u8; 2] = [0x78, 0x01];
/// An uncompressed deflate block with a count of zero headers, and a flush.
const NO_HEADERS: [u8; 14] = [0, 4, 0, 0xfb, 0xff, 0, 0, 0, 0, 0, 0, 0, 0xff, 0xff];

pub(super) struct ExecUpgrade {
    upgrade: OnUpgrade,
    headers: HeaderMap,
    has_input: bool,
}

impl ExecUpgrade {
    pub(super) fn requested_by<B>(request: &mut Request<B>) -> Option<Self> {
        let upgrade = request.extensions_mut().remove()?;
        let mut parameters = request.uri().query().unwrap_or_default().split('&');
        let has_input =
            parameters.any(|it| ["stdin=true", "stdin=1"].contains(&it.to_lowercase().as_str()));
        Some(Self { upgrade, headers: request.headers().clone(), has_input })
    }

    /// Starts to answer, and returns the headers of the `101` response.
    pub(super) fn accept(self) -> HeaderMap {
        let Self { upgrade, headers, has_input } = self;
        let mut reply = HeaderMap::new();
        reply.insert(header::CONNECTION, HeaderValue::from_static("Upgrade"));
        reply.extend(headers.get(header::UPGRADE).map(|it| (header::UPGRADE, it.clone())));
        let key = headers.get(header::SEC_WEBSOCKET_KEY).map(|it| derive_accept_key(it.as_bytes()));
        let is_websocket = key.is_some();
        reply.extend(key.and_then(|it| Some((header::SEC_WEBSOCKET_ACCEPT, it.try_into().ok()?))));
        let name = if is_websocket { "sec-websocket-protocol" } else { SPDY_PROTOCOL_HEADER };
        let offered = || headers.get_all(name).iter().filter_map(|it| it.to_str().ok());
        if let Some(protocol) =
            STREAM_PROTOCOLS.iter().find(|it| offered().any(|all| all.contains(*it)))
        {
            reply.insert(name, HeaderValue::from_static(protocol));
        }
        // The task ends when the client closes the connection.
        tokio::spawn(async move {
            let stream = TokioIo::new(upgrade.await.map_err(io::Error::other)?);
            if is_websocket {
                answer_websocket(stream, has_input).await
            } else {
                answer_spdy(stream).await
            }
        });
        reply
    }
}

async fn answer_websocket(stream: TokioIo<Upgraded>, has_input: bool) -> io::Result<()> {
    let mut socket = WebSocketStream::from_raw_socket(stream, Role::Server, None).await;
    while has_input && matches!(timeout(INPUT_TIMEOUT, socket.next()).await, Ok(Some(Ok(_)))) {}
    socket.send(Message::binary(SUCCESS_MESSAGE)).await.map_err(io::Error::other)?;
    let close = tokio_tungstenite::tungstenite::protocol::CloseFrame {
        code: 1000.into(),
        reason: "".into(),
    };
    socket.close(Some(close)).await.map_err(io::Error::other)?;
    while let Some(Ok(_)) = socket.next().await {}
    socket.get_mut().shutdown().await
}

/// Accepts each stream and ends it at once. An empty error stream means success.
async fn answer_spdy(mut stream: TokioIo<Upgraded>) -> io::Result<()> {
    let mut zlib_header = ZLIB_HEADER.as_slice();
    loop {
        let mut head = [0; 8];
        stream.read_exact(&mut head).await?;
        let mut body = vec![0; u32::from_be_bytes([0, head[5], head[6], head[7]]) as usize];
        stream.read_exact(&mut body).await?;
        match (head[..2] == SPDY_CONTROL_FRAME).then_some(head[3]) {
            Some(SPDY_SYN_STREAM) => {
                body.truncate(4);
                body.extend([std::mem::take(&mut zlib_header), &NO_HEADERS].concat());
                head[3..].copy_from_slice(&[SPDY_SYN_REPLY, SPDY_FIN, 0, 0, body.len() as u8]);
            }
            Some(SPDY_PING) => {}
            _ => continue,
        }
        stream.write_all(&[head.as_slice(), &body].concat()).await?;
        stream.flush().await?;
    }
}
