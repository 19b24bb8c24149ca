//! Computes the owner references of a StatefulSet's PVCs from its retention policy.
//!
//! Invariants: references to unrelated owners are preserved. A PVC whose owning StatefulSet or pod was deleted is left
//! for the garbage collector, even if a new StatefulSet or pod has the same name.

use serde_json::Value;

use crate::controllers::object::{Meta, Owner, controller_reference};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PvcRetentionPolicy {
    pub(super) delete_with_set: bool,
    pub(super) delete_when_scaled: bool,
}

impl PvcRetentionPolicy {
    pub(super) fn from_set(set: &Value) -> Self {
        let policy = &set["spec"]["persistentVolumeClaimRetentionPolicy"];
        Self {
            delete_with_set: policy["whenDeleted"] == "Delete",
            delete_when_scaled: policy["whenScaled"] == "Delete",
        }
    }
}

/// Whether the PVC is owned by a deleted pod that was also named `pod_name`. Such a PVC will be garbage collected.
pub(super) fn is_owned_by_deleted_pod(claim: &Value, pod_name: &str, pod_uid: &str) -> bool {
    has_stale_owner(claim, POD_KIND, pod_name, pod_uid)
}

/// Returns the owner references that a PVC needs under the StatefulSet's retention policy, or `None` if the PVC needs
/// no update.
///
/// - `pod_name` and `pod_uid` identify the PVC's pod. `pod_uid` is empty if the pod does not exist yet.
/// - `in_ordinal_range` is false if a scale-down is removing the pod.
pub(super) fn pvc_owner_references_if_changed(
    claim: &Value,
    set: &Value,
    pod_name: &str,
    pod_uid: &str,
    in_ordinal_range: bool,
) -> Option<Vec<Value>> {
    let retention = PvcRetentionPolicy::from_set(set);
    if has_stale_owner(claim, STATEFUL_SET_KIND, set.name(), set.uid())
        || is_owned_by_deleted_pod(claim, pod_name, pod_uid)
    {
        return None;
    }
    let owners = claim.owners();
    let owned_by = |uid: &str| !uid.is_empty() && owners.iter().any(|owner| owner.uid == uid);
    let (by_set, by_pod) = (owned_by(set.uid()), owned_by(pod_uid));
    let is_other = |owner: &Owner| !refers_to_set_or_pod(owner, set, pod_name);
    let may_delete = retention.delete_with_set || retention.delete_when_scaled;
    let has_other_controller = may_delete && owners.iter().any(|it| it.controller && is_other(it));
    let want_pod = !has_other_controller && retention.delete_when_scaled && !in_ordinal_range;
    let want_set = !has_other_controller && retention.delete_with_set && !want_pod;
    let own_uids = [set.uid(), pod_uid];
    let weak = owners.iter().any(|it| own_uids.contains(&it.uid.as_str()) && !it.controller);
    if (by_set, by_pod) == (want_set, want_pod) && (has_other_controller || !weak) {
        return None;
    }
    let current = claim.items("/metadata/ownerReferences").iter().zip(&owners);
    let kept = current.filter(|(_, owner)| is_other(owner));
    let mut references: Vec<Value> = kept.map(|(reference, _)| reference.clone()).collect();
    if want_set {
        references.push(controller_reference(STATEFUL_SET_KIND.0, STATEFUL_SET_KIND.1, set));
    }
    if want_pod {
        let pod = serde_json::json!({"metadata": {"name": pod_name, "uid": pod_uid}});
        references.push(controller_reference(POD_KIND.0, POD_KIND.1, &pod));
    }
    Some(references)
}

const STATEFUL_SET_KIND: (&str, &str) = ("apps/v1", "StatefulSet");
const POD_KIND: (&str, &str) = ("v1", "Pod");

fn refers_to_set_or_pod(owner: &Owner, set: &Value, pod_name: &str) -> bool {
    owner_refers_to(owner, STATEFUL_SET_KIND, set.name())
        || owner_refers_to(owner, POD_KIND, pod_name)
}

fn owner_refers_to(owner: &Owner, version_and_kind: (&str, &str), name: &str) -> bool {
    owner.api_version == version_and_kind.0
        && owner.kind == version_and_kind.1
        && owner.name == name
}

fn has_stale_owner(claim: &Value, version_and_kind: (&str, &str), name: &str, uid: &str) -> bool {
    let owner =
        claim.owners().into_iter().find(|owner| owner_refers_to(owner, version_and_kind, name));
    owner.is_some_and(|owner| owner.uid != uid)
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn set(deleted: &str, scaled: &str) -> Value {
        json!({
            "metadata": {"name": "demo", "uid": "set-uid"},
            "spec": {"persistentVolumeClaimRetentionPolicy": {
                "whenDeleted": deleted, "whenScaled": scaled,
            }},
        })
    }

    fn claim(owners: Value) -> Value {
        json!({"metadata": {"name": "data-demo-1", "ownerReferences": owners}})
    }

    fn corrected_owner_uids(set: &Value, claim: &Value, in_range: bool) -> Option<Vec<String>> {
        let owners = pvc_owner_references_if_changed(claim, set, "demo-1", "pod-uid", in_range)?;
        Some(owners.iter().map(|owner| owner.text("/uid").to_owned()).collect())
    }

    #[test]
    fn retention_policy_determines_claim_owners() {
        let fresh = claim(json!([]));
        for (deleted, scaled, in_range, expected) in [
            ("Retain", "Retain", true, None),
            ("Retain", "Retain", false, None),
            ("Delete", "Retain", true, Some("set-uid")),
            ("Delete", "Retain", false, Some("set-uid")),
            ("Retain", "Delete", true, None),
            ("Retain", "Delete", false, Some("pod-uid")),
            ("Delete", "Delete", true, Some("set-uid")),
            ("Delete", "Delete", false, Some("pod-uid")),
        ] {
            let found = corrected_owner_uids(&set(deleted, scaled), &fresh, in_range);
            assert_eq!(found, expected.map(|uid| vec![uid.to_owned()]), "{deleted} {scaled}");
        }
    }

    #[test]
    fn claim_ownership_returns_to_set_after_scale_up() {
        let set = set("Delete", "Delete");
        let owners =
            pvc_owner_references_if_changed(&claim(json!([])), &set, "demo-1", "pod-uid", false);
        let scaled = claim(owners.unwrap().into());
        assert_eq!(corrected_owner_uids(&set, &scaled, false), None);
        assert_eq!(corrected_owner_uids(&set, &scaled, true), Some(vec!["set-uid".to_owned()]));
    }

    #[test]
    fn claims_of_earlier_incarnations_are_left_alone() {
        let earlier = json!([{
            "apiVersion": "v1", "kind": "Pod", "name": "demo-1", "uid": "old", "controller": true,
        }]);
        let claim = claim(earlier);
        assert!(is_owned_by_deleted_pod(&claim, "demo-1", ""));
        assert!(is_owned_by_deleted_pod(&claim, "demo-1", "pod-uid"));
        assert!(!is_owned_by_deleted_pod(&claim, "demo-1", "old"));
        assert_eq!(corrected_owner_uids(&set("Delete", "Delete"), &claim, true), None);
    }

    #[test]
    fn another_controller_keeps_the_claim() {
        let owners = json!([
            {"apiVersion": "x/v1", "kind": "Cluster", "name": "c", "uid": "c", "controller": true},
        ]);
        let claim = claim(owners);
        assert_eq!(corrected_owner_uids(&set("Delete", "Delete"), &claim, true), None);
        // A retained claim may have any controller.
        assert_eq!(corrected_owner_uids(&set("Retain", "Retain"), &claim, true), None);
    }
}
