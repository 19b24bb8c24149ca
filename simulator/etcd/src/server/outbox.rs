//! Writes the Raft messages in a peer's outbox to a connection, whichever side dialled it.

use std::{io, sync::Arc, time::Duration};

use simulator_net::Stream;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    sync::mpsc,
    time::timeout,
};

use super::Server;
use crate::peers::{OutgoingMessage, protocol::append_frame};

const KEEPALIVE_INTERVAL: Duration = Duration::from_millis(1667);

/// Streams queued Raft messages to a peer until the outbox or the connection closes.
pub(crate) async fn send_messages(
    server: &Arc<Server>,
    peer: u64,
    stream: Stream,
    mut outbox: mpsc::Receiver<OutgoingMessage>,
) -> io::Result<()> {
    let (mut reading, mut writing) = tokio::io::split(stream);
    let sending = async {
        let mut buffer = Vec::new();
        loop {
            buffer.clear();
            let mut snapshot = false;
            match timeout(KEEPALIVE_INTERVAL, outbox.recv()).await {
                Ok(Some(message)) => {
                    append_frame(&mut buffer, &message.body);
                    snapshot = message.is_snapshot;
                }
                Ok(None) => return writing.shutdown().await,
                Err(_) => append_frame(&mut buffer, &[]),
            }
            while let Ok(message) = outbox.try_recv() {
                append_frame(&mut buffer, &message.body);
                snapshot |= message.is_snapshot;
            }
            writing.write_all(&buffer).await?;
            writing.flush().await?;
            if snapshot {
                server.with_member_mut(|member, now| member.report_snapshot_sent(peer, now));
            }
        }
    };
    let closing = async {
        // The peer sends nothing on this connection, so the read only detects a close.
        let mut end = [0];
        reading.read(&mut end).await.map(|_| ())
    };
    tokio::select! {
        biased;
        result = sending => result,
        result = closing => result,
    }
}
