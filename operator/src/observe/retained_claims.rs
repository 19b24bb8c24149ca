//! Finds PVCs retained from a deleted EtcdCluster with the same name.
//!
//! Invariants: even an unbound PVC is assumed to hold data if it names a volume or a data source. Tools that restore a
//! namespace create such PVCs from snapshots, and the PVCs stay unbound until a pod uses them.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{ResourceExt, runtime::reflector::Lookup};

use super::indexes::PvcIndex;
use crate::{
    cluster::identity::{CLUSTER_UID_LABEL, ClusterIdentity},
    resources::{
        member_annotation::PVC_MEMBER_IDENTITY_ANNOTATION,
        stateful_set::{ADOPTED_AT_ANNOTATION, RESTORE_IN_PROGRESS_ANNOTATION},
    },
};

/// Returns the PVCs of all current and deleted clusters with the name in `identity`, each with its name prefix
/// (`data-UID`).
pub(super) fn pvcs_of_clusters_with_same_name<'a>(
    claims: &'a PvcIndex,
    identity: &'a ClusterIdentity,
) -> impl Iterator<Item = (String, PersistentVolumeClaim)> + 'a {
    let same_name = claims.objects_by_index_key(&identity.namespace, &identity.name);
    same_name.into_iter().filter_map(|claim| {
        let name = Lookup::name(claim.as_ref())?.into_owned();
        // `data-UID-NAME-ORDINAL`
        let (uid, member) = name.strip_prefix("data-")?.split_once('-')?;
        identity.ordinal_of_name(member)?;
        Some((format!("data-{uid}"), claim.unpack()))
    })
}

/// Looks up the name prefix (`data-UID`) of the PVCs of the EtcdCluster with this `uid`. The UID in the prefix can
/// differ from `uid`: a PVC that was adopted from a deleted cluster keeps its name.
pub(super) fn pvc_name_prefix_for_cluster_uid(
    claims: &PvcIndex,
    identity: &ClusterIdentity,
    uid: &str,
) -> Option<String> {
    let mut found = pvcs_of_clusters_with_same_name(claims, identity);
    let is_theirs = |claim: &PersistentVolumeClaim| {
        claim.labels().get(CLUSTER_UID_LABEL).is_some_and(|it| it == uid)
            && claim.metadata.deletion_timestamp.is_none()
    };
    found.find(|(_, claim)| is_theirs(claim)).map(|(volumes, _)| volumes)
}

pub(super) fn belongs_to_other_cluster(
    claim: &PersistentVolumeClaim,
    identity: &ClusterIdentity,
) -> bool {
    claim.labels().get(CLUSTER_UID_LABEL).is_some_and(|uid| *uid != identity.uid)
}

pub(super) fn adoption_or_creation_time(claim: &PersistentVolumeClaim) -> Option<Timestamp> {
    let taken = claim.annotations().get(ADOPTED_AT_ANNOTATION).and_then(|it| it.parse().ok());
    taken.or_else(|| claim.creation_timestamp().map(|created| created.0))
}

/// Whether another cluster left this PVC behind with data on it. The PVC must have no owner, must not be terminating,
/// and must not be the target of an unfinished restore.
pub(super) fn is_left_by_deleted_cluster(
    claim: &PersistentVolumeClaim,
    identity: &ClusterIdentity,
) -> bool {
    let noted = claim.annotations();
    let never_began = noted.contains_key(RESTORE_IN_PROGRESS_ANNOTATION)
        && !noted.contains_key(PVC_MEMBER_IDENTITY_ANNOTATION);
    may_have_data(claim)
        && !never_began
        && claim.metadata.deletion_timestamp.is_none()
        && claim.owner_references().is_empty()
        && belongs_to_other_cluster(claim, identity)
}

fn may_have_data(claim: &PersistentVolumeClaim) -> bool {
    let phase = claim.status.as_ref().and_then(|it| it.phase.as_deref());
    let is_to_have = claim.spec.as_ref().is_some_and(|spec| {
        let names_a_volume = spec.volume_name.as_ref().is_some_and(|it| !it.is_empty());
        names_a_volume || spec.data_source.is_some() || spec.data_source_ref.is_some()
    });
    phase == Some("Bound") || is_to_have
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    fn counts_as_retained(spec: Value, phase: &str) -> bool {
        let (namespace, uid) = ("default".to_owned(), "now".to_owned());
        let identity = ClusterIdentity { namespace, uid, ..ClusterIdentity::example() };
        let claim = json!({
            "metadata": {"name": "data-before-demo-0", "labels": {CLUSTER_UID_LABEL: "before"}},
            "spec": spec,
            "status": {"phase": phase},
        });
        is_left_by_deleted_cluster(&serde_json::from_value(claim).expect("a claim"), &identity)
    }

    #[test]
    fn pending_claim_with_a_data_source_counts_as_retained() {
        let snapshot =
            json!({"apiGroup": "snapshot.storage.k8s.io", "kind": "VolumeSnapshot", "name": "s"});
        assert!(counts_as_retained(json!({}), "Bound"));
        assert!(counts_as_retained(json!({"dataSource": snapshot}), "Pending"));
        assert!(counts_as_retained(json!({"dataSourceRef": snapshot}), "Pending"));
        assert!(counts_as_retained(json!({"volumeName": "pv-1"}), "Pending"));
        assert!(!counts_as_retained(json!({}), "Pending"), "it has never had a volume");
    }
}
