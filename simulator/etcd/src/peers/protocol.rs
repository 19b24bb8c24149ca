//! The simulator's protocol between members, used in place of etcd's peer HTTP endpoints. Each connection starts with
//! one request and one reply.
//!
//! Data is sent in frames: a four-byte length, then a body. An empty frame is a keepalive.

use std::io;

use etcd_client::proto::PbMember;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

use crate::failure::Failure;

/// Maximum size of a frame body. Larger frames are rejected as malformed.
const MAX_FRAME_BYTES: u32 = 1 << 30;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PeerOperation {
    /// Asks the peer to stream its Raft messages on this connection.
    Stream,
    /// Asks the peer to receive the sender's Raft messages on this connection.
    Pipeline,
    Members,
    Version,
    /// Asks the leader to promote the learner with this ID.
    Promote(u64),
    /// Asks the leader to renew the lease with this ID.
    RenewLease(i64),
    /// Requests the remaining TTL of the lease with this ID.
    LeaseTtl(i64),
    /// Asks the peer to receive a database snapshot and acknowledge each chunk.
    Snapshot,
    /// Requests the peer's KV hash at the given revision. Succeeds only if the peer last compacted at that revision.
    Hash(i64),
    /// Requests the peer's KV hash at the given revision, together with the revision at which the peer last compacted.
    HashAtRevision(i64),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum PeerResponse {
    /// The connection was accepted and stays open for streaming.
    Streaming,
    Members(Vec<PbMember>),
    Version,
    Seconds(i64),
    LeaseTtl(Option<(i64, i64)>),
    Hash(Option<u32>),
    HashAtRevision(Option<(i64, u32)>),
    /// The peer tried the requested operation, which failed with this error.
    Refused(Failure),
    /// The peer rejected the request because the sender has a different cluster ID.
    OtherCluster,
    /// The peer rejected the request because the sender was removed from the cluster.
    Removed,
    /// The peer rejected the request because it does not know the sender as a member.
    Unknown,
    /// The peer rejected a request that was meant for another member, or that asked for an unknown operation.
    Misdirected,
}

/// The first message on every peer connection. It identifies the sender and the requested [`PeerOperation`].
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct PeerRequest {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(sint64, tag = "2")]
    argument: i64,
    /// The sender's cluster ID, or 0 if it has not joined a cluster yet.
    #[prost(uint64, tag = "3")]
    pub(crate) cluster: u64,
    #[prost(uint64, tag = "4")]
    pub(crate) from: u64,
    #[prost(uint64, tag = "5")]
    pub(crate) to: u64,
    /// The sender's peer URLs, in case the recipient does not know the sender yet.
    #[prost(string, repeated, tag = "6")]
    pub(crate) urls: Vec<String>,
}

#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct EncodedPeerResponse {
    #[prost(uint32, tag = "1")]
    kind: u32,
    #[prost(sint64, repeated, tag = "2")]
    numbers: Vec<i64>,
    #[prost(message, repeated, tag = "3")]
    members: Vec<PbMember>,
    #[prost(uint64, tag = "4")]
    pub(crate) cluster: u64,
    #[prost(string, tag = "5")]
    pub(crate) version: String,
    #[prost(string, tag = "6")]
    pub(crate) cluster_version: String,
}

impl PeerRequest {
    pub(crate) fn new(request: PeerOperation, cluster: u64, from: u64, to: u64) -> Self {
        let (kind, argument) = match request {
            PeerOperation::Stream => (1, 0),
            PeerOperation::Members => (2, 0),
            PeerOperation::Version => (3, 0),
            PeerOperation::Promote(id) => (4, id.cast_signed()),
            PeerOperation::RenewLease(id) => (5, id),
            PeerOperation::LeaseTtl(id) => (6, id),
            PeerOperation::Snapshot => (7, 0),
            PeerOperation::Hash(revision) => (8, revision),
            PeerOperation::Pipeline => (9, 0),
            PeerOperation::HashAtRevision(revision) => (10, revision),
        };
        Self { kind, argument, cluster, from, to, urls: Vec::new() }
    }

    pub(crate) fn decode_operation(&self) -> Option<PeerOperation> {
        Some(match self.kind {
            1 => PeerOperation::Stream,
            2 => PeerOperation::Members,
            3 => PeerOperation::Version,
            4 => PeerOperation::Promote(self.argument.cast_unsigned()),
            5 => PeerOperation::RenewLease(self.argument),
            6 => PeerOperation::LeaseTtl(self.argument),
            7 => PeerOperation::Snapshot,
            8 => PeerOperation::Hash(self.argument),
            9 => PeerOperation::Pipeline,
            10 => PeerOperation::HashAtRevision(self.argument),
            _ => return None,
        })
    }
}

impl EncodedPeerResponse {
    pub(crate) fn new(response: PeerResponse) -> Self {
        let mut reply = Self::default();
        reply.kind = match response {
            PeerResponse::Streaming => 1,
            PeerResponse::Members(members) => {
                reply.members = members;
                2
            }
            PeerResponse::Version => 3,
            PeerResponse::Seconds(seconds) => {
                reply.numbers = vec![seconds];
                4
            }
            PeerResponse::LeaseTtl(left) => {
                reply.numbers = left.map_or(Vec::new(), |(left, granted)| vec![left, granted]);
                5
            }
            PeerResponse::Hash(hash) => {
                reply.numbers = hash.map(i64::from).into_iter().collect();
                6
            }
            PeerResponse::HashAtRevision(found) => {
                reply.numbers =
                    found.map_or(Vec::new(), |(compacted, hash)| vec![compacted, hash.into()]);
                7
            }
            PeerResponse::Refused(Failure::LearnerNotReady) => 10,
            PeerResponse::Refused(Failure::MemberNotFound) => 11,
            PeerResponse::Refused(Failure::NotALearner) => 12,
            PeerResponse::Refused(Failure::LeaseNotFound) => 13,
            // The requester retries on any other error, so the reason is not encoded.
            PeerResponse::Refused(_) => 14,
            PeerResponse::OtherCluster => 20,
            PeerResponse::Removed => 21,
            PeerResponse::Unknown => 22,
            PeerResponse::Misdirected => 23,
        };
        reply
    }

    pub(crate) fn decode_response(&self) -> Option<PeerResponse> {
        let first = self.numbers.first().copied();
        Some(match self.kind {
            1 => PeerResponse::Streaming,
            2 => PeerResponse::Members(self.members.clone()),
            3 => PeerResponse::Version,
            4 => PeerResponse::Seconds(first?),
            5 => PeerResponse::LeaseTtl(first.zip(self.numbers.get(1).copied())),
            6 => PeerResponse::Hash(first.and_then(|hash| u32::try_from(hash).ok())),
            7 => {
                let hash = self.numbers.get(1).and_then(|hash| u32::try_from(*hash).ok());
                PeerResponse::HashAtRevision(first.zip(hash))
            }
            10 => PeerResponse::Refused(Failure::LearnerNotReady),
            11 => PeerResponse::Refused(Failure::MemberNotFound),
            12 => PeerResponse::Refused(Failure::NotALearner),
            13 => PeerResponse::Refused(Failure::LeaseNotFound),
            14 => PeerResponse::Refused(Failure::Unhealthy),
            20 => PeerResponse::OtherCluster,
            21 => PeerResponse::Removed,
            22 => PeerResponse::Unknown,
            23 => PeerResponse::Misdirected,
            _ => return None,
        })
    }
}

pub(crate) fn append_frame(buffer: &mut Vec<u8>, body: &[u8]) {
    let length = u32::try_from(body.len()).expect("a frame body should be smaller than 4 GiB");
    buffer.extend_from_slice(&length.to_be_bytes());
    buffer.extend_from_slice(body);
}

pub(crate) async fn write_frame(
    stream: &mut (impl AsyncWrite + Unpin),
    body: &[u8],
) -> io::Result<()> {
    let mut frame = Vec::with_capacity(body.len() + 4);
    append_frame(&mut frame, body);
    stream.write_all(&frame).await?;
    stream.flush().await
}

pub(crate) async fn read_frame(stream: &mut (impl AsyncRead + Unpin)) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    stream.read_exact(&mut length).await?;
    let length = u32::from_be_bytes(length);
    if length > MAX_FRAME_BYTES {
        return Err(malformed_data_error("a frame that exceeds the size limit of 1 GiB"));
    }
    let mut body = vec![0; usize::try_from(length).unwrap_or(usize::MAX)];
    stream.read_exact(&mut body).await?;
    Ok(body)
}

pub(crate) async fn read_message<M: prost::Message + Default>(
    stream: &mut (impl AsyncRead + Unpin),
) -> io::Result<M> {
    let body = read_frame(stream).await?;
    M::decode(body.as_slice())
        .map_err(|_| malformed_data_error("a frame that is not a valid peer message"))
}

pub(crate) async fn write_message(
    stream: &mut (impl AsyncWrite + Unpin),
    message: &impl prost::Message,
) -> io::Result<()> {
    write_frame(stream, &message.encode_to_vec()).await
}

fn malformed_data_error(description: &str) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, format!("peer sent {description}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_and_responses_round_trip() {
        use PeerOperation::{Hash, Members, Promote, RenewLease, Stream};
        for request in [Stream, Promote(u64::MAX), RenewLease(-5), Members, Hash(7)] {
            assert_eq!(PeerRequest::new(request, 1, 2, 3).decode_operation(), Some(request));
        }
        for response in [
            PeerResponse::Streaming,
            PeerResponse::Removed,
            PeerResponse::LeaseTtl(None),
            PeerResponse::LeaseTtl(Some((3, 10))),
            PeerResponse::Hash(Some(u32::MAX)),
            PeerResponse::Refused(Failure::LearnerNotReady),
        ] {
            let encoded = EncodedPeerResponse::new(response.clone());
            assert_eq!(encoded.decode_response(), Some(response));
        }
    }
}
