//! Finds the etcd clusters whose data in-place restores have discarded.
//!
//! The marker in the store is missing if the store rejected it. So every EtcdBackup
//! that the operator creates afterwards records the restore too. It outlives the cluster, and need not complete.

use std::collections::{BTreeMap, BTreeSet};

use kube::ResourceExt;

use crate::{
    agent::protocol::LATEST_RESTORE_TARGET,
    api::{EtcdBackup, EtcdClusterStatus, RestorePhase},
    observe::parse_member_id,
};

/// Annotation on an EtcdBackup: the request of the cluster's last in-place restore, which begins with `CLUSTER_ID/TARGET`.
const LAST_RESTORE_ANNOTATION: &str = "etcd.etcd.io/last-restore";

/// Returns the annotation for a new EtcdBackup, if `status` has a completed in-place restore.
pub(crate) fn last_restore_annotation(status: &EtcdClusterStatus) -> Option<(&str, &str)> {
    let restore = status.restore.as_ref().filter(|it| it.phase == RestorePhase::Completed)?;
    Some((LAST_RESTORE_ANNOTATION, restore.request.as_deref()?))
}

/// Returns the IDs of the etcd clusters that `backups` record as discarded.
pub(super) fn discarded_cluster_ids(backups: &[EtcdBackup]) -> Vec<String> {
    let (mut pending, mut predecessors) = (Vec::new(), BTreeMap::<u64, Vec<u64>>::new());
    for backup in backups {
        // Anyone who may create an EtcdBackup can write the annotation.
        let request = backup.annotations().get(LAST_RESTORE_ANNOTATION);
        let mut parts = request.into_iter().flat_map(|it| it.split('/')).map(str::trim);
        let (Some(old), Some(target)) = (parts.next().and_then(parse_member_id), parts.next())
        else {
            continue;
        };
        let new = backup.status.as_ref().and_then(|it| parse_member_id(it.cluster_id.as_ref()?));
        if !target.eq_ignore_ascii_case(LATEST_RESTORE_TARGET) {
            pending.push(old);
        } else if let Some(new) = new {
            predecessors.entry(new).or_default().push(old);
        }
    }
    // A restore of the latest state discards nothing, until its result is discarded in turn.
    let mut discarded = BTreeSet::new();
    while let Some(id) = pending.pop() {
        discarded.insert(id);
        pending.extend(predecessors.remove(&id).unwrap_or_default());
    }
    discarded.iter().map(|id| format!("{id:x}")).collect()
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;
    use crate::observe::backups::backup_record::tests::backup;

    fn discarded_by(restores: &[(&str, &str)]) -> Vec<String> {
        let after = |(request, new): &(&str, &str)| {
            let mut made = backup("b", "2026-12-20T06:00:00Z", json!({"clusterID": new}));
            made.annotations_mut().insert(LAST_RESTORE_ANNOTATION.into(), (*request).into());
            made
        };
        discarded_cluster_ids(&restores.iter().map(after).collect::<Vec<_>>())
    }

    #[test]
    fn a_restore_of_the_latest_state_discards_nothing_by_itself() {
        assert_eq!(discarded_by(&[("a/nightly", "b"), ("b/@latest/anyway", "c")]), ["a"]);
        assert_eq!(discarded_by(&[("a/@latest", "b"), ("b/@7", "c")]), ["a", "b"]);
        assert_eq!(discarded_by(&[("--flag/nightly", "b")]), [""; 0]);
    }
}
