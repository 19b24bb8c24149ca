//! Finds PVCs retained from a deleted EtcdCluster with the same name.
//!
//! Invariants: even an unbound PVC is assumed to hold data if it names a volume or a data source. Tools that restore a
//! namespace create such PVCs from snapshots, and the PVCs stay unbound until a pod uses them.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::{ResourceExt, runtime::reflector::Lookup};

use super::{ClaimView, indexes::PvcIndex};
use crate::{
    cluster::identity::{CLUSTER_UID_LABEL, ClusterIdentity},
    resources::{
        member_annotation::{PVC_MEMBER_IDENTITY_ANNOTATION, PvcMemberAnnotation, read_origin},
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

/// Returns when a cluster began to use `claim`. The creation time of a recreated PVC does not tell that.
pub(super) fn adoption_or_creation_time(claim: &PersistentVolumeClaim) -> Option<Timestamp> {
    let taken = claim.annotations().get(ADOPTED_AT_ANNOTATION).and_then(|it| it.parse().ok());
    let data = claim.annotations().get(PVC_MEMBER_IDENTITY_ANNOTATION);
    let data = data.and_then(|it| it.parse::<PvcMemberAnnotation>().ok());
    let is_original = data.is_none_or(|it| Some(it.claim) == claim.metadata.uid);
    let created = claim.creation_timestamp().filter(|_| is_original).map(|created| created.0);
    taken.or(created).or_else(|| Some(read_origin(claim)?.1))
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

/// Returns the PVCs that make up the last membership according to their annotations, by ascending ordinal.
pub(crate) fn claims_of_last_members(
    claims: &BTreeMap<u32, ClaimView>,
) -> Vec<(u32, &ClaimView, &PvcMemberAnnotation)> {
    let claims = claims.iter().filter(|(_, claim)| !claim.terminating);
    let noted = claims.filter_map(|(ordinal, it)| Some((*ordinal, it, it.data_of.as_ref()?)));
    // Members that a quorum recovery dropped could form a second quorum. They start only if no other data is left.
    let (dropped, current): (Vec<_>, Vec<_>) = noted.partition(|(_, claim, _)| claim.is_dropped);
    let mut noted = if current.is_empty() { dropped } else { current };
    // Ignore PVCs with the data of a different etcd cluster.
    let cluster = noted.first().map(|(.., data)| data.cluster.clone());
    noted.retain(|(.., data)| Some(&data.cluster) == cluster.as_ref());
    noted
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
    fn a_recreated_claim_keeps_the_age_of_its_original() {
        let year = |uid: &str, origin: &str| {
            let claim = json!({"metadata": {
                "uid": uid, "creationTimestamp": "2030-01-01T00:00:00Z",
                "annotations": {PVC_MEMBER_IDENTITY_ANNOTATION: "c/1/u/3.6.17", "etcd.etcd.io/origin": origin},
            }});
            let time = adoption_or_creation_time(&serde_json::from_value(claim).expect("a claim"));
            time.map(|it| it.strftime("%Y").to_string())
        };
        assert_eq!(year("u", "").as_deref(), Some("2030"));
        assert_eq!(year("new", "n/2020-01-01T00:00:00Z").as_deref(), Some("2020"));
        assert_eq!(year("new", ""), None);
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
