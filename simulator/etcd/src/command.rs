//! The encoding of Raft entries and snapshots. It reuses etcd's protobuf request messages.
//!
//! Invariants: every entry carries the ID of the request that caused it. The member that proposed the entry uses this
//! ID to find the waiting client.

use etcd_client::proto::{
    PbAlarmRequest, PbCompactionRequest, PbDeleteRequest, PbKeyValue, PbLeaseGrantRequest,
    PbLeaseRevokeRequest, PbMember, PbPutRequest, PbTxnRequest,
};

use super::auth::{AuthChange, AuthInfo, AuthStore};

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReplicatedCommand {
    /// The ID of the originating request, unique across members.
    #[prost(uint64, tag = "1")]
    pub(super) request: u64,
    #[prost(oneof = "Op", tags = "2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14")]
    pub(super) op: Option<Op>,
    /// The authenticated caller, or `None` for etcd's internal requests.
    #[prost(message, optional, tag = "15")]
    pub(super) caller: Option<AuthInfo>,
}

#[derive(Clone, PartialEq, prost::Oneof)]
pub(super) enum Op {
    #[prost(message, tag = "2")]
    Put(PbPutRequest),
    #[prost(message, tag = "3")]
    Delete(PbDeleteRequest),
    #[prost(message, tag = "4")]
    Txn(PbTxnRequest),
    #[prost(message, tag = "5")]
    Compact(PbCompactionRequest),
    #[prost(message, tag = "6")]
    LeaseGrant(PbLeaseGrantRequest),
    #[prost(message, tag = "7")]
    LeaseRevoke(PbLeaseRevokeRequest),
    #[prost(message, tag = "8")]
    Alarm(PbAlarmRequest),
    /// Publishes a member's name and client URLs.
    #[prost(message, tag = "9")]
    Publish(PbMember),
    #[prost(message, tag = "10")]
    UpdateMember(PbMember),
    /// Sets the cluster version, as decided by the leader.
    #[prost(string, tag = "11")]
    ClusterVersion(String),
    /// Simulator only: pads the database with synthetic data up to this many bytes. 0 removes the synthetic data.
    #[prost(int64, tag = "12")]
    Grow(i64),
    /// Enables a cluster downgrade to this etcd version. An empty string cancels the downgrade.
    #[prost(string, tag = "13")]
    Downgrade(String),
    #[prost(message, tag = "14")]
    Auth(AuthChange),
}

impl Op {
    /// Returns a short description for the trace, or `None` for routine internal operations.
    pub(super) fn describe_for_trace(&self) -> Option<String> {
        let key = |key: &[u8]| String::from_utf8_lossy(key).into_owned();
        Some(match self {
            Self::Put(put) => format!("put {}", key(&put.key)),
            Self::Delete(delete) => format!("delete {}", key(&delete.key)),
            Self::Txn(_) => "txn".to_owned(),
            Self::Compact(compact) => format!("compact to {}", compact.revision),
            Self::LeaseGrant(grant) => format!("grant lease {:x} for {} s", grant.id, grant.ttl),
            Self::LeaseRevoke(revoke) => format!("revoke lease {:x}", revoke.id),
            Self::Alarm(alarm) if alarm.action == 0 => return None,
            Self::Alarm(alarm) => {
                let verb = if alarm.action == 1 { "activate" } else { "deactivate" };
                format!("{verb} alarm {}", alarm.alarm)
            }
            Self::UpdateMember(member) => {
                let urls = member.peer_ur_ls.join(",");
                format!("set the peer URLs of member {:x} to {urls}", member.id)
            }
            Self::Downgrade(to) if to.is_empty() => "cancel the downgrade".to_owned(),
            Self::Downgrade(to) => format!("enable the cluster downgrade to etcd {to}"),
            Self::Auth(change) => return change.describe_for_event_log(),
            Self::Grow(0) => "empty the database".to_owned(),
            Self::Grow(bytes) => format!("grow the database to {} MiB", bytes >> 20),
            Self::Publish(_) | Self::ClusterVersion(_) => return None,
        })
    }
}

#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ConfChangeContext {
    #[prost(uint64, tag = "1")]
    pub(super) request: u64,
    /// The member to add, or `None` for a removal or promotion.
    #[prost(message, optional, tag = "2")]
    pub(super) member: Option<PbMember>,
}

/// The complete applied state, sent as a Raft snapshot to members that lag too far behind.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ReplicatedStateDump {
    #[prost(message, repeated, tag = "1")]
    pub(super) members: Vec<PbMember>,
    #[prost(uint64, repeated, tag = "2")]
    pub(super) removed: Vec<u64>,
    #[prost(string, tag = "3")]
    pub(super) cluster_version: String,
    #[prost(int64, tag = "4")]
    pub(super) revision: i64,
    #[prost(int64, tag = "5")]
    pub(super) compacted: i64,
    #[prost(message, repeated, tag = "6")]
    pub(super) versions: Vec<KeyRevisionInSnapshot>,
    #[prost(message, repeated, tag = "7")]
    pub(super) leases: Vec<LeaseDump>,
    /// The IDs of members with a NOSPACE alarm.
    #[prost(uint64, repeated, tag = "8")]
    pub(super) no_space: Vec<u64>,
    #[prost(uint64, repeated, tag = "9")]
    pub(super) corrupt: Vec<u64>,
    #[prost(uint64, tag = "10")]
    pub(super) cluster: u64,
    #[prost(int64, tag = "11")]
    pub(super) synthetic: i64,
    #[prost(bool, tag = "12")]
    pub(super) is_damaged: bool,
    #[prost(string, tag = "13")]
    pub(super) downgrade: String,
    #[prost(message, optional, tag = "14")]
    pub(super) auth: Option<AuthStore>,
}

/// One revision of one key (a write or a deletion), as encoded in a Raft snapshot.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct KeyRevisionInSnapshot {
    #[prost(int64, tag = "1")]
    pub(super) position: i64,
    #[prost(bool, tag = "2")]
    pub(super) deleted: bool,
    #[prost(message, optional, tag = "3")]
    pub(super) kv: Option<PbKeyValue>,
}

#[derive(Clone, Copy, PartialEq, prost::Message)]
pub(super) struct LeaseDump {
    #[prost(int64, tag = "1")]
    pub(super) id: i64,
    #[prost(int64, tag = "2")]
    pub(super) ttl: i64,
}
