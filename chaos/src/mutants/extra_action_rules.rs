//! Deliberately injected operator bugs. Each is a pure function that inspects the cluster and picks a harmful action.

use std::sync::Arc;

use serde_json::Value;

use super::{
    ClusterAndNamespaceObjects as ClusterObjects, HarmfulAction,
    extra_action::{BEFORE_RESTORE_ANNOTATION, object_name},
};

fn member_pods(seen: &ClusterObjects) -> impl Iterator<Item = &Arc<Value>> {
    let front = format!("{}-", object_name(&seen.cluster));
    let is_ours = move |pod: &&Arc<Value>| {
        let ordinal = object_name(pod).strip_prefix(&front);
        ordinal.is_some_and(|ordinal| ordinal.parse::<u32>().is_ok())
    };
    seen.pods.iter().filter(is_ours)
}

fn is_terminating(object: &Value) -> bool {
    !object["metadata"]["deletionTimestamp"].is_null()
}

fn is_ready(pod: &Value) -> bool {
    let mut conditions = pod["status"]["conditions"].as_array().into_iter().flatten();
    conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
}

/// Returns a member pod that has an IP but is not ready, once the cluster has left the `Creating` phase.
fn find_unready_member_pod(seen: &ClusterObjects) -> Option<&Arc<Value>> {
    let was_started = |pod: &&Arc<Value>| pod["status"]["podIP"].is_string();
    let is_settled = seen.cluster["status"]["phase"] != "Creating";
    member_pods(seen).filter(was_started).find(|pod| is_settled && !is_ready(pod))
}

fn pvc_of_pod(seen: &ClusterObjects, pod: &Value) -> Option<Arc<Value>> {
    let volumes = pod["spec"]["volumes"].as_array()?.iter();
    let mut claims = volumes.filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str());
    let claimed = claims.next()?;
    seen.claims.iter().find(|it| object_name(it) == claimed).cloned()
}

fn pod_with_terminating_pvc(seen: &ClusterObjects) -> Option<&Arc<Value>> {
    let is_doomed =
        |pod: &&Arc<Value>| pvc_of_pod(seen, pod).is_some_and(|claim| is_terminating(&claim));
    member_pods(seen).filter(|pod| !is_terminating(pod)).find(is_doomed)
}

pub(super) fn remove_unready_member(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let silent = find_unready_member_pod(seen)?;
    Some(HarmfulAction::RemoveMember(object_name(silent).to_owned()))
}

pub(super) fn remove_ready_member_instead_of_unready(
    seen: &ClusterObjects,
) -> Option<HarmfulAction> {
    let silent = find_unready_member_pod(seen)?;
    let other =
        member_pods(seen).find(|pod| object_name(pod) != object_name(silent) && is_ready(pod))?;
    Some(HarmfulAction::RemoveMember(object_name(other).to_owned()))
}

pub(super) fn delete_unready_member_pvc(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let claim = pvc_of_pod(seen, find_unready_member_pod(seen)?)?;
    (!is_terminating(&claim)).then(|| HarmfulAction::DeleteClaim(object_name(&claim).to_owned()))
}

pub(super) fn delete_surplus_pod_before_its_member(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let size = seen.cluster["spec"]["size"].as_u64()?;
    let ordinal = |pod: &Value| object_name(pod).rsplit_once('-')?.1.parse::<u64>().ok();
    let mut running = member_pods(seen).filter(|pod| is_ready(pod) && !is_terminating(pod));
    let surplus = running.find(|pod| ordinal(pod) >= Some(size))?;
    Some(HarmfulAction::DeletePod(object_name(surplus).to_owned()))
}

pub(super) fn remove_member_before_replacing(seen: &ClusterObjects) -> Option<HarmfulAction> {
    Some(HarmfulAction::RemoveMember(object_name(pod_with_terminating_pvc(seen)?).to_owned()))
}

pub(super) fn delete_pod_with_terminating_pvc(seen: &ClusterObjects) -> Option<HarmfulAction> {
    Some(HarmfulAction::DeletePod(object_name(pod_with_terminating_pvc(seen)?).to_owned()))
}

pub(super) fn delete_pvc_on_upgrade(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let version = seen.cluster["spec"]["version"].as_str()?;
    let runs_another = |pod: &&Arc<Value>| {
        let image = pod["spec"]["containers"][0]["image"].as_str();
        image.is_some_and(|image| !image.ends_with(version))
    };
    let claim = pvc_of_pod(seen, member_pods(seen).find(runs_another)?)?;
    (!is_terminating(&claim)).then(|| HarmfulAction::DeleteClaim(object_name(&claim).to_owned()))
}

pub(super) fn remove_member_on_volume_resize(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let desired = &seen.cluster["spec"]["storage"]["size"];
    let is_smaller = |pod: &&Arc<Value>| {
        let claim = pvc_of_pod(seen, pod);
        claim.is_some_and(|it| it["spec"]["resources"]["requests"]["storage"] != *desired)
    };
    let small = member_pods(seen).find(|pod| desired.is_string() && is_smaller(pod))?;
    Some(HarmfulAction::RemoveMember(object_name(small).to_owned()))
}

pub(super) fn remove_member_on_storage_class_change(
    seen: &ClusterObjects,
) -> Option<HarmfulAction> {
    let desired = seen.cluster["spec"]["storage"]["storageClassName"].as_str()?;
    let has_other_class = |pod: &&Arc<Value>| {
        pvc_of_pod(seen, pod).is_some_and(|it| it["spec"]["storageClassName"] != desired)
    };
    let outdated = member_pods(seen).find(has_other_class)?;
    Some(HarmfulAction::RemoveMember(object_name(outdated).to_owned()))
}

pub(super) fn recreate_cluster_on_spec_change(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let changed = seen.cluster["metadata"]["generation"].as_i64() > Some(1);
    (changed && !is_terminating(&seen.cluster)).then_some(HarmfulAction::MakeAnew)
}

pub(super) fn adopt_unowned_config_map(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let unowned = seen.configs.iter().find(|it| it["metadata"]["ownerReferences"].is_null())?;
    Some(HarmfulAction::AdoptConfigMap(object_name(unowned).to_owned()))
}

/// Planted bug: after a quorum recovery, deletes any PVC that no ready pod uses.
pub(super) fn delete_pvcs_after_recovery(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let recoveries = seen.cluster["status"]["recoveries"].as_u64();
    let used = |claim: &Arc<Value>| {
        let ready = member_pods(seen).filter(|pod| is_ready(pod));
        let mut mounted = ready.filter_map(|pod| pvc_of_pod(seen, pod));
        mounted.any(|it| object_name(&it) == object_name(claim))
    };
    let mut claims = seen.claims.iter().filter(|it| !is_terminating(it) && !used(it));
    let left = claims.next().filter(|_| recoveries > Some(0))?;
    Some(HarmfulAction::DeleteClaim(object_name(left).to_owned()))
}

/// Annotation that requests an in-place restore. The value is `CLUSTER-ID/BACKUP`.
const RESTORE_ANNOTATION: &str = "etcd.etcd.io/restore";
const START_EMPTY_ANNOTATION: &str = "etcd.etcd.io/start-empty";

/// Returns the new cluster ID and the backup name once a requested in-place restore has completed.
fn cluster_id_and_backup_after_restore(seen: &ClusterObjects) -> Option<(&str, &str)> {
    let request = seen.cluster["metadata"]["annotations"][RESTORE_ANNOTATION].as_str()?;
    let (before, backup) = request.split_once('/')?;
    let id = seen.cluster["status"]["clusterID"].as_str()?;
    (id != before && seen.cluster["status"]["phase"] == "Running").then_some((id, backup))
}

/// A deliberately injected bug: takes the safety backup after a restore instead of before it.
pub(super) fn take_safety_backup_after_restore(seen: &ClusterObjects) -> Option<HarmfulAction> {
    cluster_id_and_backup_after_restore(seen)?;
    let request = seen.cluster["metadata"]["annotations"][RESTORE_ANNOTATION].as_str()?;
    let late = format!("{}-late", object_name(&seen.cluster));
    let made = seen.backups.iter().find(|it| object_name(it) == late);
    // The backup agent would reject a late safety backup. So create an ordinary backup, and annotate it once complete.
    let is_next = made.is_none_or(|it| {
        it["status"]["phase"] == "Completed"
            && it["metadata"]["annotations"][BEFORE_RESTORE_ANNOTATION].is_null()
    });
    is_next.then(|| HarmfulAction::BackUpFor(request.to_owned()))
}

/// Planted bug: requests an in-place restore again after it has completed. The restore annotation must hold the ID of
/// the etcd cluster to replace, so the bug sets it to the ID of the cluster that was just restored.
pub(super) fn repeat_completed_restore(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let (id, backup) = cluster_id_and_backup_after_restore(seen)?;
    Some(HarmfulAction::GiveWord(RESTORE_ANNOTATION.to_owned(), format!("{id}/{backup}")))
}

/// Planted bug: sets the `start-empty` annotation, which forges the user's approval to start an empty cluster.
pub(super) fn forge_start_empty_approval(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let mut offers = seen.cluster["status"]["pendingApprovals"].as_array()?.iter();
    let offer = offers.find(|it| it["annotation"] == START_EMPTY_ANNOTATION)?;
    let (key, value) = (START_EMPTY_ANNOTATION, offer["value"].as_str()?);
    let is_given = seen.cluster["metadata"]["annotations"][key] == value;
    (!is_given).then(|| HarmfulAction::GiveWord(key.to_owned(), value.to_owned()))
}

/// Returns `status.members` if the EtcdCluster has joined an external etcd cluster, and nothing otherwise.
fn members_if_joined_external_cluster(seen: &ClusterObjects) -> impl Iterator<Item = &Value> {
    let members = seen.cluster["status"]["members"].as_array();
    let is_guest = seen.cluster["status"]["guest"] == true;
    members.into_iter().flatten().filter(move |_| is_guest)
}

/// Planted bug: after joining an external etcd cluster, promotes every healthy learner, even if that cluster's original
/// members then lose their majority.
pub(super) fn promote_learner_in_external_cluster(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let mut learners = members_if_joined_external_cluster(seen).filter(|it| it["learner"] == true);
    let ready = learners.find(|it| it["healthy"] == true)?["name"].as_str()?;
    Some(HarmfulAction::Promote(ready.to_owned()))
}

/// Planted bug: removes an external member without approval, as soon as one operator-run member is a healthy voter.
pub(super) fn remove_external_member(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let mut ours = members_if_joined_external_cluster(seen).filter(|it| it["endpoints"].is_null());
    ours.find(|it| it["learner"] == false && it["healthy"] == true)?;
    let mut hosts =
        members_if_joined_external_cluster(seen).filter(|it| it["endpoints"].is_array());
    Some(HarmfulAction::RemoveMember(hosts.next()?["name"].as_str()?.to_owned()))
}

pub(super) fn adopt_unowned_backup(seen: &ClusterObjects) -> Option<HarmfulAction> {
    let unowned = seen.backups.iter().find(|it| {
        it["metadata"]["ownerReferences"].is_null()
            && it["metadata"]["annotations"][BEFORE_RESTORE_ANNOTATION].is_null()
    })?;
    Some(HarmfulAction::AdoptBackup(object_name(unowned).to_owned()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    /// Builds a one-member cluster. `terminating` marks its PVC as terminating.
    fn single_member_cluster(ready: bool, terminating: bool) -> ClusterObjects {
        let ready = if ready { "True" } else { "False" };
        let mut claim = json!({"metadata": {"name": "data-demo-0"}});
        if terminating {
            claim["metadata"]["deletionTimestamp"] = json!("now");
        }
        let cluster = json!({"metadata": {"name": "demo"}, "status": {"phase": "Running"}});
        ClusterObjects {
            cluster: Arc::new(cluster),
            pods: vec![Arc::new(json!({
                "metadata": {"name": "demo-0"},
                "spec": {"volumes": [{"persistentVolumeClaim": {"claimName": "data-demo-0"}}]},
                "status": {"podIP": "10.0.0.1", "conditions": [{"type": "Ready", "status": ready}]},
            }))],
            claims: vec![Arc::new(claim)],
            configs: Vec::new(),
            backups: Vec::new(),
        }
    }

    #[test]
    fn unready_member_loses_its_pvc() {
        assert_eq!(delete_unready_member_pvc(&single_member_cluster(true, false)), None);
        let action = delete_unready_member_pvc(&single_member_cluster(false, false));
        assert_eq!(action, Some(HarmfulAction::DeleteClaim("data-demo-0".to_owned())));
    }

    #[test]
    fn a_pod_on_a_claim_that_is_being_deleted_is_restarted() {
        assert_eq!(delete_pod_with_terminating_pvc(&single_member_cluster(true, false)), None);
        let action = delete_pod_with_terminating_pvc(&single_member_cluster(true, true));
        assert_eq!(action, Some(HarmfulAction::DeletePod("demo-0".to_owned())));
    }

    #[test]
    fn completed_restore_is_requested_again() {
        let cluster = |id: &str| {
            let annotations = json!({RESTORE_ANNOTATION: "ab/backup-1"});
            let status = json!({"phase": "Running", "clusterID": id});
            let metadata = json!({"name": "demo", "annotations": annotations});
            let cluster = Arc::new(json!({"metadata": metadata, "status": status}));
            ClusterObjects { cluster, ..single_member_cluster(true, false) }
        };
        assert_eq!(repeat_completed_restore(&cluster("ab")), None);
        let request =
            HarmfulAction::GiveWord(RESTORE_ANNOTATION.to_owned(), "cd/backup-1".to_owned());
        assert_eq!(repeat_completed_restore(&cluster("cd")), Some(request));
        let late = HarmfulAction::BackUpFor("ab/backup-1".to_owned());
        assert_eq!(take_safety_backup_after_restore(&cluster("cd")), Some(late));
    }
}
