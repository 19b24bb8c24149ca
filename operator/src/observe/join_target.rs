//! The observed state of the existing etcd cluster that `spec.bootstrap.join` names.

use std::collections::BTreeMap;

use crate::etcd::{Member, MemberStatusResponse};

/// The existing etcd cluster that `spec.bootstrap.join` names.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalClusterToJoin {
    /// Client URLs from `spec.bootstrap.join.endpoints`.
    pub endpoints: Vec<String>,
    /// The cluster found at the endpoints, or why none was found.
    pub found: Result<JoinTargetCluster, String>,
}

/// The observed state of a running etcd cluster that is to be joined.
#[derive(Clone, Debug, Default, PartialEq)]
pub struct JoinTargetCluster {
    pub id: u64,
    pub members: Vec<Member>,
    /// Status or error of each member, by member ID.
    pub says: BTreeMap<u64, Result<MemberOfClusterToJoin, String>>,
    pub authenticates: bool,
    pub access: JoinTargetAuthAndTlsFindings,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MemberOfClusterToJoin {
    pub report: MemberStatusResponse,
    /// The member's backend quota in bytes. Some etcd releases do not report it.
    pub quota: Option<i64>,
    /// Whether the operator can read `/metrics` at the member's client URL.
    pub serves_metrics: bool,
}

/// The results of checking the authentication and peer TLS of the etcd cluster that is to be joined.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct JoinTargetAuthAndTlsFindings {
    /// Whether authentication is enabled and the operator's credentials have the `root` role.
    pub is_root: bool,
    /// Whether the target cluster issues JWTs instead of simple tokens. `None` if the operator has no password.
    pub issues_jwt: Option<bool>,
    /// The etcd users in the target cluster that an operator created for EtcdUser objects.
    pub managed_users: Vec<String>,
    /// Whether the join Secret has `peer-ca.key`.
    pub has_peer_ca_key: bool,
    /// The members that a new member could not connect to over TLS, by ID.
    pub peer_problems: BTreeMap<u64, PeerTlsProblem>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerTlsProblem {
    /// The member's certificate fails verification, for the given reason.
    Untrusted(String),
    /// The member rejects the new members' certificate.
    Rejected,
    /// The connection failed for the given reason, before either side could verify the other's certificate.
    Unreachable(String),
}
