//! Identifies a cluster's data across restores, quorum recoveries and recreations.

use jiff::Timestamp;
use serde_json::Value;

/// Identifies one continuous history of a cluster's data. A restore, quorum recovery or new cluster starts another.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct DataHistoryId {
    pub(crate) uid: String,
    pub(crate) cluster_id: String,
    pub(crate) recoveries: u64,
    /// The time of the restore or quorum recovery that produced the current data; `None` if there was neither.
    pub(crate) since: Option<Timestamp>,
}

/// Reads the identity of an EtcdCluster's data: its UID, etcd cluster ID and quorum recovery count. Returns `None`
/// while the status has no cluster ID.
pub(crate) fn read_cluster_data_lineage(
    cluster: &Value,
    previous: &DataHistoryId,
    now: Timestamp,
) -> Option<DataHistoryId> {
    let mut lineage = DataHistoryId {
        uid: cluster["metadata"]["uid"].as_str()?.to_owned(),
        cluster_id: cluster["status"]["clusterID"].as_str()?.to_owned(),
        recoveries: cluster["status"]["recoveries"].as_u64().unwrap_or(0),
        since: previous.since,
    };
    if lineage != *previous {
        // If the UID is unchanged, a restore or quorum recovery has just happened.
        lineage.since = (lineage.uid == previous.uid).then_some(now);
    }
    Some(lineage)
}
