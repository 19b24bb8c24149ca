//! Defines [`Operation`]: a client's etcd request and its result. Operations are the input of the linearizability
//! checker. An [exported history](super::export) has one operation per line.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{RecordedPut, RecordedRead};

/// A request that a client sent, with its result.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Operation {
    /// The key that the request accesses. For a lease grant or revoke, this is the one key that uses the lease.
    pub key: String,
    #[serde(rename = "call_ns", with = "nanoseconds")]
    pub began: Duration,
    /// When the client received the response or gave up.
    #[serde(rename = "return_ns", with = "nanoseconds")]
    pub ended: Duration,
    #[serde(flatten)]
    pub request: Request,
    #[serde(flatten)]
    pub response: OperationOutcome,
}

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(tag = "op", rename_all = "snake_case")]
pub enum Request {
    /// A linearizable read.
    Get,
    /// A put that does not return the previous value.
    Put { value: String },
    /// A put that returns the previous value.
    Swap { value: String, lease: Option<i64> },
    /// A transaction that writes only if the key has the expected value. `None` expects that the key does not exist.
    CompareAndSwap { expected: Option<String>, value: String },
    /// A delete that returns the previous value.
    Delete,
    /// Grants a lease. Its ID is unique within the history, and it does not expire during the history.
    Grant { lease: i64 },
    /// Revokes a lease. etcd then deletes the operation's key, if that key is still attached to the lease.
    Revoke { lease: i64 },
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "snake_case")]
pub enum OperationOutcome {
    Ok {
        /// The revision in the response header.
        revision: i64,
        /// The key's value before the request ran. Always `None` for `Put`, `Grant` and `Revoke` requests.
        found: Option<String>,
    },
    CompareFailed {
        /// The revision in the response header.
        revision: i64,
        found: Option<String>,
    },
    LeaseNotFound,
    /// A timeout or any other error: the request may take effect at any later time, or never.
    Unknown,
}

impl Request {
    pub(crate) fn written_value(&self) -> Option<&str> {
        match self {
            Self::Put { value } | Self::Swap { value, .. } | Self::CompareAndSwap { value, .. } => {
                Some(value)
            }
            Self::Get | Self::Delete | Self::Grant { .. } | Self::Revoke { .. } => None,
        }
    }
}

impl OperationOutcome {
    pub(crate) fn revision(&self) -> Option<i64> {
        match self {
            Self::Ok { revision, .. } | Self::CompareFailed { revision, .. } => Some(*revision),
            Self::LeaseNotFound | Self::Unknown => None,
        }
    }

    pub(crate) fn returned_value(&self) -> Option<&str> {
        match self {
            Self::Ok { found, .. } | Self::CompareFailed { found, .. } => found.as_deref(),
            Self::LeaseNotFound | Self::Unknown => None,
        }
    }
}

impl Operation {
    pub(super) fn has_advanced_store_revision(&self) -> bool {
        let OperationOutcome::Ok { found, .. } = &self.response else { return false };
        self.request.written_value().is_some()
            || (self.request == Request::Delete && found.is_some())
    }

    pub(super) fn describe(&self) -> String {
        use Request::*;
        let key = &self.key;
        match &self.request {
            Get => format!("a read of {key}"),
            Put { value } | Swap { value, .. } => format!("the write of `{value}` to {key}"),
            CompareAndSwap { value, .. } => format!("the compare-and-swap of {key} to `{value}`"),
            Delete => format!("a delete of {key}"),
            Grant { lease } => format!("the grant of lease {lease:x}"),
            Revoke { lease } => format!("a revoke of lease {lease:x}"),
        }
    }
}

impl From<&RecordedPut> for Operation {
    fn from(put: &RecordedPut) -> Self {
        let acknowledged =
            put.acknowledged.map(|revision| OperationOutcome::Ok { revision, found: None });
        let request = Request::Put { value: put.value.clone() };
        let response = acknowledged.unwrap_or(OperationOutcome::Unknown);
        Self { key: put.key.clone(), began: put.began, ended: put.ended, request, response }
    }
}

impl From<&RecordedRead> for Operation {
    fn from(read: &RecordedRead) -> Self {
        let found = read.found.as_ref().map(|(value, _)| value.clone());
        let (request, response) =
            (Request::Get, OperationOutcome::Ok { revision: read.revision, found });
        Self { key: read.key.clone(), began: read.began, ended: read.ended, request, response }
    }
}

mod nanoseconds {
    use std::time::Duration;

    use serde::{Deserialize, Deserializer, Serializer, ser::Error};

    pub(super) fn serialize<S: Serializer>(time: &Duration, to: S) -> Result<S::Ok, S::Error> {
        to.serialize_u64(u64::try_from(time.as_nanos()).map_err(S::Error::custom)?)
    }

    pub(super) fn deserialize<'de, D: Deserializer<'de>>(from: D) -> Result<Duration, D::Error> {
        u64::deserialize(from).map(Duration::from_nanos)
    }
}
