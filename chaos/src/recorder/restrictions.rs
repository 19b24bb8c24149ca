//! Detects calls that the operator makes although the user has paused the cluster or forbidden maintenance on it.
//!
//! A pause or ban is in force as soon as the API server stores it, even if the operator has not yet seen it.

use operator::{
    api::{FENCED_ANNOTATION, PAUSED_ANNOTATION},
    cluster::identity::{MAINTENANCE_ANNOTATION, RESTART_ANNOTATION},
    resources::pod::IN_CLIENT_SERVICE_LABEL,
};
use serde_json::Value;
use simulator::{
    kubernetes::api::{
        ApiServer,
        resource::{PERSISTENT_VOLUME_CLAIMS, PODS, SECRETS, STATEFUL_SETS},
    },
    world::{CallDestination, OutgoingCall},
};

use super::{
    call_target::CallTarget,
    data_copies::{is_terminating, list_clusters, object_name},
    unowned::CONFLICT_PRONE_RESOURCES,
};
use crate::{
    destructive_call::{ClusterChangeRestriction, DestructiveCallEffect},
    world::NAMESPACE,
};
use crate::{inspect::pods::parse_pod_ordinal, observation::is_named_in_fence};

const ROLLOUT_RESTART_ANNOTATION: &str = "kubectl.kubernetes.io/restartedAt";

const MUTATING_ETCD_CALLS: [&str; 7] = [
    "MemberAdd",
    "MemberPromote",
    "MemberRemove",
    "MemberUpdate",
    "MoveLeader",
    "Defragment",
    "Downgrade",
];

pub(super) fn find_violated_restriction(
    api: &ApiServer,
    call: &OutgoingCall,
) -> Option<DestructiveCallEffect> {
    let clusters = list_clusters(api, NAMESPACE);
    let target = CallTarget::from_call(call)
        .filter(|it| call.to == CallDestination::Kubernetes && it.namespace == NAMESPACE);
    let cluster = match (call.to, target) {
        (CallDestination::Etcd, _) if MUTATING_ETCD_CALLS.contains(&call.name.as_str()) => {
            // An etcd call does not identify its cluster, so check it only if there is just one.
            clusters.first().filter(|_| clusters.len() == 1)?
        }
        (CallDestination::Kubernetes, Some(it))
            if CONFLICT_PRONE_RESOURCES.contains(&it.plural) =>
        {
            clusters.iter().find(|cluster| belongs_to_cluster(it, object_name(cluster)))?
        }
        _ => return None,
    };
    let annotations = &cluster["metadata"]["annotations"];
    if annotations.get(PAUSED_ANNOTATION).is_some() {
        let is_allowed = is_pvc_retention_patch(api, cluster, call)
            || is_undrain_patch(api, call)
            || frees_node_for_voter(api, cluster, call);
        return (!is_allowed)
            .then_some(DestructiveCallEffect::Disturbs(ClusterChangeRestriction::Paused));
    }
    // Without windows, only an approval allows maintenance.
    let maintenance = &cluster["spec"]["maintenance"];
    let waits = maintenance.is_object()
        && maintenance["windows"].as_array().is_none_or(Vec::is_empty)
        && annotations.get(MAINTENANCE_ANNOTATION).is_none();
    let is_restart = ["DELETE pods", "POST pods/eviction"].contains(&call.name.as_str());
    let is_against =
        waits && is_restart && is_routine_maintenance_restart(api, cluster, target?.name);
    is_against.then_some(DestructiveCallEffect::Disturbs(ClusterChangeRestriction::NotNow))
}

/// Whether `call` appears to apply `retentionPolicy: Retain` by removing a PVC's owner reference.
///
/// This is allowed even while the cluster is paused. Any patch to an owned PVC counts; the patch's content is not read.
/// An unset or unrecognized policy counts as `Retain`, as it does for the operator.
fn is_pvc_retention_patch(api: &ApiServer, cluster: &Value, call: &OutgoingCall) -> bool {
    let target =
        CallTarget::from_call(call).filter(|_| call.name == "PATCH persistentvolumeclaims");
    let claim = target.and_then(|it| api.get(&PERSISTENT_VOLUME_CLAIMS, NAMESPACE, it.name));
    cluster["spec"]["storage"]["retentionPolicy"] != "Delete"
        && claim.is_some_and(|claim| claim["metadata"]["ownerReferences"][0].is_object())
}

/// Whether `call` appears to put a drained pod back into the client Service, which a pause requires. Any patch to a
/// drained pod counts; the patch's content is not read.
fn is_undrain_patch(api: &ApiServer, call: &OutgoingCall) -> bool {
    let target = CallTarget::from_call(call).filter(|_| call.name == "PATCH pods");
    let pod = target.and_then(|it| api.get(&PODS, NAMESPACE, it.name));
    pod.is_some_and(|pod| pod["metadata"]["labels"][IN_CLIENT_SERVICE_LABEL] == "false")
}

/// Whether `call` deletes a scheduled pod that is no voter, while the pod of a voter has no node.
fn frees_node_for_voter(api: &ApiServer, cluster: &Value, call: &OutgoingCall) -> bool {
    let target = CallTarget::from_call(call).filter(|_| call.name == "DELETE pods");
    let members = cluster["status"]["members"].as_array().into_iter().flatten();
    let mut voters =
        members.filter(|it| it["learner"] != true).filter_map(|it| it["name"].as_str());
    let has_node =
        |name| api.get(&PODS, NAMESPACE, name).map(|it| it["spec"]["nodeName"].is_string());
    target.is_some_and(|it| {
        has_node(it.name) == Some(true) && voters.clone().all(|voter| voter != it.name)
    }) && voters.any(|it| has_node(it) == Some(false))
}

/// Whether the object `target` belongs to `cluster`, judging by its name alone. For example, the pod `demo-0` and the
/// Service `demo-client` belong to the cluster `demo`.
fn belongs_to_cluster(target: CallTarget<'_>, cluster: &str) -> bool {
    let is_number = |text: &str| !text.is_empty() && text.bytes().all(|it| it.is_ascii_digit());
    let rest = target.name.strip_prefix(cluster).unwrap_or(" ");
    let member = target.name.rsplit_once('-').filter(|(_, ordinal)| is_number(ordinal));
    let of_member =
        member.is_some_and(|(set, _)| set == cluster || set.ends_with(&format!("-{cluster}")));
    ["", "-client", "-config", "-tls"].contains(&rest) || of_member
}

/// Whether restarting `pod` is routine maintenance that can wait. All of these must hold:
///
/// - Every member is ready.
/// - The pod has its PVC. The pod of a removed member may still be Ready, but its PVC is deleted first.
/// - The user has neither fenced the pod nor asked for its restart.
/// - No repair, such as replacing a deleted TLS Secret, requires restarts.
fn is_routine_maintenance_restart(api: &ApiServer, cluster: &Value, pod: &str) -> bool {
    let pods = api.list(&PODS, Some(NAMESPACE));
    let own = |it: &Value| {
        parse_pod_ordinal(object_name(it), object_name(cluster)).is_some() && !is_terminating(it)
    };
    let members: Vec<_> = pods.iter().filter(|it| own(it)).collect();
    let is_ready = |it: &Value| {
        let mut conditions = it["status"]["conditions"].as_array().into_iter().flatten();
        conditions.any(|it| it["type"] == "Ready" && it["status"] == "True")
    };
    let fenced = cluster["metadata"]["annotations"][FENCED_ANNOTATION].as_str().unwrap_or_default();
    let is_fenced = is_named_in_fence(fenced, pod);
    let set = api.get(&STATEFUL_SETS, NAMESPACE, object_name(cluster));
    let rollout = set.as_ref().and_then(|it| {
        it["spec"]["template"]["metadata"]["annotations"].get(ROLLOUT_RESTART_ANNOTATION)
    });
    let is_asked = |it: &Value| {
        let annotations = &it["metadata"]["annotations"];
        is_fenced
            || annotations.get(RESTART_ANNOTATION).is_some()
            || rollout.is_some_and(|at| annotations[ROLLOUT_RESTART_ANNOTATION] != *at)
    };
    members.len() as u64 == cluster["spec"]["size"].as_u64().unwrap_or_default()
        && members.iter().any(|it| object_name(it) == pod && has_intact_pvcs(api, it))
        && members.iter().all(|it| is_ready(it) && !(object_name(it) == pod && is_asked(it)))
        && !needs_repair_that_restarts_pods(cluster)
        && !members.iter().any(|it| was_tls_secret_deleted(api, it))
}

fn has_intact_pvcs(api: &ApiServer, pod: &Value) -> bool {
    let volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    volumes.filter_map(|it| it["persistentVolumeClaim"]["claimName"].as_str()).all(|name| {
        api.get(&PERSISTENT_VOLUME_CLAIMS, NAMESPACE, name).is_some_and(|it| !is_terminating(&it))
    })
}

/// Whether the cluster needs a repair that restarts even healthy pods. Such repairs are raising the storage quota after
/// a NOSPACE alarm, and completing a quorum recovery.
fn needs_repair_that_restarts_pods(cluster: &Value) -> bool {
    let mut conditions = cluster["status"]["conditions"].as_array().into_iter().flatten();
    let status = &cluster["status"];
    let is_recovering = status["recoveries"].as_u64() > Some(0) && status["phase"] == "Scaling";
    // With a pending edit of the pods, a recovery has the phase `Upgrading`, and only the conditions show it.
    is_recovering || conditions.any(|it| it["reason"] == "NoSpace" || it["reason"] == "Recovering")
}

/// Whether the TLS Secret that `pod` mounts is missing, or was recreated after the pod was created. The pod then
/// rejects new clients, although it still reports ready.
fn was_tls_secret_deleted(api: &ApiServer, pod: &Value) -> bool {
    let mut volumes = pod["spec"]["volumes"].as_array().into_iter().flatten();
    let volume = volumes.find(|it| it["name"] == "tls");
    let created = |it: &Value| it["metadata"]["creationTimestamp"].as_str().map(str::to_owned);
    volume.and_then(|it| it["secret"]["secretName"].as_str()).is_some_and(|name| {
        api.get(&SECRETS, NAMESPACE, name).is_none_or(|secret| created(&secret) > created(pod))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn matches_cluster_objects_by_name() {
        let target = |name| CallTarget { namespace: "default", plural: "pods", name };
        let is = |name| belongs_to_cluster(target(name), "demo");
        for own in ["demo", "demo-client", "demo-config", "demo-2", "data-5f3e1c00-demo-2"] {
            assert!(is(own), "{own}");
        }
        for other in ["demo-b", "demo-b-0", "my-demo", "demo-20261224-0200", "demo-drill-0"] {
            assert!(!is(other), "{other}");
        }
    }
}
