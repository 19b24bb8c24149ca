//! Reduces Kubernetes objects to the views that the planner reads.
//!
//! Invariants: a field that an object lacks is absent from its view, never guessed.

use std::{borrow::Borrow, collections::BTreeMap};

use jiff::Timestamp;
use k8s_openapi::{
    api::{
        apps::v1::StatefulSet,
        core::v1::{
            ContainerState, ContainerStatus, PersistentVolumeClaim, Pod, PodSpec, PodStatus,
        },
    },
    apimachinery::pkg::api::resource::Quantity,
};
use kube::{Resource, ResourceExt};

use super::{
    ClaimView, ContainerExit, DroppedMemberDataRetention, PodView, RestartMarks, StatefulSetView,
    VolumeReachability, WalCommitProgress, is_start_problem, parse_member_id,
};
use crate::{
    agent::protocol::{EXIT_RECOVERY_ON_HOLD, EXIT_WAL_BEHIND_DATABASE},
    api::MAX_CLUSTER_SIZE,
    cluster::identity::{CLUSTER_UID_LABEL, ClusterIdentity, RESTART_ANNOTATION},
    k8s::quantity,
    resources::{
        member_annotation::{
            DROPPED_BY_QUORUM_RECOVERY_ANNOTATION, HELD_BACK_MEMBER_ANNOTATION,
            PVC_MEMBER_IDENTITY_ANNOTATION, read_origin,
        },
        placement::REVISION_LABEL,
        pod::{
            CONFIG_REFRESH_ANNOTATION, ETCD_CONTAINER, IN_CLIENT_SERVICE_LABEL, QUOTA_ANNOTATION,
            TEMPLATE_HASH_ANNOTATION, TRIGGER_KUBELET_RETRY_ANNOTATION,
        },
        rendering,
        seed_pod::{INITIAL_MEMBER_LIMIT_ANNOTATION, SPEC_AT_PVC_CREATION_ANNOTATION},
        stateful_set::{
            BACKED_UP_DATA_DIR_ANNOTATION, DATA_RETENTION_ANNOTATION, FOR_NEW_MEMBER_ANNOTATION,
            ORIGINAL_STORAGE_REQUEST_ANNOTATION, REPLACED_BYTES_ANNOTATION,
            REPLACED_CLUSTER_ID_ANNOTATION, RESTORED_BACKUP_NAME_ANNOTATION,
            RETAIN_PVC_ANNOTATION_VALUE, UNUSED_DATA_DIRS_ANNOTATION,
        },
        tls,
        wal_commit::{COMMIT_WAL_CONTAINER, COMMITS_WAL_ANNOTATION},
    },
};

/// Returns the member pods by ordinal, ignoring pods left by a deleted cluster with the same name.
pub(super) fn pod_views<P: Borrow<Pod>>(
    identity: &ClusterIdentity,
    get_pod: impl Fn(&str) -> Option<P>,
) -> BTreeMap<u32, PodView> {
    let is_ours = |it: &Pod| it.labels().get(CLUSTER_UID_LABEL) == Some(&identity.uid);
    let found = (0..=MAX_CLUSTER_SIZE).filter_map(|ordinal| {
        let it = get_pod(&identity.member_name(ordinal)).filter(|it| is_ours(it.borrow()))?;
        Some((ordinal, pod_view(it.borrow())))
    });
    found.collect()
}

/// Normalizes the names, so that an edited annotation cannot name any other directory.
fn parse_data_dirs(list: &str) -> Vec<String> {
    list.split(' ').filter_map(super::parse_member_id).map(|id| format!("{id:016x}")).collect()
}

pub(super) fn pod_view(pod: &Pod) -> PodView {
    let status = pod.status.as_ref();
    let statuses = status.and_then(|status| status.container_statuses.as_ref());
    let container = statuses.and_then(|all| all.iter().find(|it| it.name == ETCD_CONTAINER));
    let state = container.and_then(|container| container.state.as_ref());
    let waiting = state.and_then(describe_why_container_waits);
    let unscheduled = status.and_then(unschedulable_message);
    let mut conditions = status.and_then(|it| it.conditions.as_ref()).into_iter().flatten();
    let is_graceful = pod.metadata.deletion_grace_period_seconds != Some(0);
    let scheduled = conditions.clone().find(|it| it.type_ == "PodScheduled" && it.status == "True");
    let is_pending = status.and_then(|it| it.phase.as_deref()) == Some("Pending");
    let unreported = scheduled.filter(|_| statuses.is_none() && is_pending);
    PodView {
        uid: pod.uid().unwrap_or_default(),
        revision: pod.resource_version().unwrap_or_default(),
        ip: status.and_then(|status| status.pod_ip.clone()).filter(|ip| !ip.is_empty()),
        created: pod.metadata.creation_timestamp.as_ref().map(|created| created.0),
        terminating: pod.metadata.deletion_timestamp.is_some(),
        gone_by: pod.metadata.deletion_timestamp.as_ref().filter(|_| is_graceful).map(|it| it.0),
        stateful_set_revision: pod.labels().get(REVISION_LABEL).cloned(),
        scheduled: scheduled.and_then(|it| Some(it.last_transition_time.as_ref()?.0)),
        awaits_kubelet_since: unreported.and_then(|it| Some(it.last_transition_time.as_ref()?.0)),
        running: state.is_some_and(|state| state.running.is_some()),
        not_running_reason: unscheduled.or(waiting),
        ready: container.is_some_and(|container| container.ready),
        unready_since: readiness_lost_at(status, container),
        started: state.and_then(|it| Some(it.running.as_ref()?.started_at.as_ref()?.0)),
        joined: container.is_some_and(|container| container.started == Some(true)),
        resynced: pod.annotations().contains_key(TRIGGER_KUBELET_RETRY_ANNOTATION),
        refreshed: pod.annotations().contains_key(CONFIG_REFRESH_ANNOTATION),
        node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()),
        restarts: container.map_or(0, |it| u32::try_from(it.restart_count).unwrap_or(0)),
        last_exit: container.and_then(last_exit),
        template: pod.annotations().get(TEMPLATE_HASH_ANNOTATION).cloned(),
        quota: pod.annotations().get(QUOTA_ANNOTATION).and_then(|it| it.parse().ok()),
        image: etcd_image(pod.spec.as_ref()),
        rendering: rendering::rendering_version_from_annotations(pod.metadata.annotations.as_ref()),
        tls: pod.annotations().get(tls::TLS_MODE_ANNOTATION).map(|it| tls::parse_tls_mode(it)),
        peers: tls::parse_peer_listener_mode(pod.annotations().get(tls::PEER_LISTENERS_ANNOTATION)),
        accepted: pod.annotations().get(tls::CA_BUNDLE_NAME_ANNOTATION).cloned(),
        misconfigured: false,
        is_served: conditions.any(|it| it.type_ == "Ready" && it.status == "True"),
        serving_label: pod.labels().get(IN_CLIENT_SERVICE_LABEL).map(|it| it == "true"),
        restart_asked: pod.annotations().contains_key(RESTART_ANNOTATION),
        restart_marks: RestartMarks::of_pod(pod),
        wal_commit_image: pod.annotations().get(COMMITS_WAL_ANNOTATION).cloned(),
        wal_commit: wal_commit_progress(status),
    }
}

fn wal_commit_progress(status: Option<&PodStatus>) -> WalCommitProgress {
    let mut containers = status.iter().flat_map(|it| it.init_container_statuses.iter().flatten());
    let container = containers.find(|it| it.name == COMMIT_WAL_CONTAINER);
    let state = container.and_then(|it| it.state.as_ref());
    let waiting = state.and_then(describe_why_container_waits);
    match container.and_then(last_exit) {
        Some(exit) if exit.code == 0 => WalCommitProgress::Succeeded,
        Some(exit) if exit.code == i32::from(EXIT_RECOVERY_ON_HOLD) => {
            WalCommitProgress::FoundOnHold
        }
        Some(exit) if exit.code == i32::from(EXIT_WAL_BEHIND_DATABASE) => {
            WalCommitProgress::BehindDatabase
        }
        Some(exit) => {
            WalCommitProgress::Failed(format!("{}: {}", exit.reason, exit.message.trim()))
        }
        None => waiting
            .filter(|it| is_start_problem(it))
            .map_or(WalCommitProgress::Pending, WalCommitProgress::Failed),
    }
}

fn etcd_image(spec: Option<&PodSpec>) -> Option<String> {
    let mut containers = spec?.containers.iter();
    containers.find(|it| it.name == ETCD_CONTAINER)?.image.clone()
}

pub(super) fn describe_why_container_waits(state: &ContainerState) -> Option<String> {
    let waiting = state.waiting.as_ref()?;
    let reason = waiting.reason.clone()?;
    Some(match &waiting.message {
        Some(message) => format!("{reason}: {message}"),
        None => reason,
    })
}

pub(super) fn unschedulable_message(status: &PodStatus) -> Option<String> {
    let scheduled = status.conditions.iter().flatten().find(|it| it.type_ == "PodScheduled")?;
    (scheduled.status == "False").then(|| {
        let reason = scheduled.reason.clone().unwrap_or_default();
        format!("{reason}: {}", scheduled.message.clone().unwrap_or_default())
    })
}

/// Returns when the running etcd container changed from ready to unready. Returns `None` if the container is ready,
/// even if the node controller or a sidecar has made the pod unready.
fn readiness_lost_at(
    status: Option<&PodStatus>,
    container: Option<&ContainerStatus>,
) -> Option<Timestamp> {
    let state = container.filter(|it| !it.ready)?.state.as_ref();
    let conditions = status.and_then(|status| status.conditions.as_ref());
    let ready = conditions.and_then(|all| all.iter().find(|it| it.type_ == "Ready"));
    let unready = ready.filter(|ready| ready.status == "False");
    let since = unready.and_then(|ready| ready.last_transition_time.as_ref());
    let started = state.and_then(|state| state.running.as_ref()?.started_at.as_ref());
    // Ignore a pod that was already unready when the container started. The kubelet sets both timestamps, so clock skew
    // does not affect the comparison.
    since.zip(started).filter(|(since, started)| since.0 > started.0).map(|(since, _)| since.0)
}

/// Returns the container's last exit: from `state` until it is restarted, then from `lastState`.
fn last_exit(container: &ContainerStatus) -> Option<ContainerExit> {
    let ended = |state: Option<&ContainerState>| state.and_then(|state| state.terminated.clone());
    let exit = ended(container.state.as_ref()).or_else(|| ended(container.last_state.as_ref()))?;
    let (began, ended) = (exit.started_at, exit.finished_at.map(|time| time.0));
    let ran = began.zip(ended).map(|(began, ended)| ended.duration_since(began.0));
    Some(ContainerExit {
        code: exit.exit_code,
        reason: exit.reason.unwrap_or_default(),
        message: exit.message.unwrap_or_default(),
        finished: ended,
        ran,
    })
}

pub(super) fn claim_view(claim: &PersistentVolumeClaim, identity: &ClusterIdentity) -> ClaimView {
    use VolumeReachability::{Gone, Unknown};
    let phase = claim.status.as_ref().and_then(|it| it.phase.as_deref());
    let annotations = claim.annotations();
    ClaimView {
        uid: claim.uid().unwrap_or_default(),
        revision: claim.resource_version().unwrap_or_default(),
        created: claim.creation_timestamp().map(|created| created.0),
        terminating: claim.metadata.deletion_timestamp.is_some(),
        bound: phase == Some("Bound"),
        requested: requested_storage_size(claim).cloned(),
        capacity: pvc_capacity(claim).cloned(),
        volume: claim.spec.as_ref().and_then(|it| it.volume_name.clone()),
        class: claim.spec.as_ref().and_then(|it| it.storage_class_name.clone()),
        selected_node: annotations.get("volume.kubernetes.io/selected-node").cloned(),
        // `Lost` means that the PVC's volume no longer exists.
        home: if phase == Some("Lost") { Gone } else { Unknown },
        owned: is_owned_by_cluster(claim, identity),
        is_for_new_member: annotations.contains_key(FOR_NEW_MEMBER_ANNOTATION),
        unused_data_dirs: annotations
            .get(UNUSED_DATA_DIRS_ANNOTATION)
            .map(|it| parse_data_dirs(it))
            .unwrap_or_default(),
        restored: annotations.get(RESTORED_BACKUP_NAME_ANNOTATION).cloned(),
        replaces: annotations.get(REPLACED_CLUSTER_ID_ANNOTATION).cloned(),
        replaced_bytes: annotations.get(REPLACED_BYTES_ANNOTATION).and_then(|it| it.parse().ok()),
        backed_up: annotations.get(BACKED_UP_DATA_DIR_ANNOTATION).cloned(),
        data_of: annotations.get(PVC_MEMBER_IDENTITY_ANNOTATION).and_then(|it| it.parse().ok()),
        origin_namespace: read_origin(claim).map(|(namespace, _)| namespace.to_owned()),
        is_dropped: annotations.contains_key(DROPPED_BY_QUORUM_RECOVERY_ANNOTATION),
        held_back_member: annotations
            .get(HELD_BACK_MEMBER_ANNOTATION)
            .and_then(|it| parse_member_id(it)),
        first_seed: annotations.get(SPEC_AT_PVC_CREATION_ANNOTATION).cloned(),
        seed_limit: annotations.get(INITIAL_MEMBER_LIMIT_ANNOTATION).cloned(),
        created_for: annotations.get(ORIGINAL_STORAGE_REQUEST_ANNOTATION).cloned(),
        kept: annotations.get(DATA_RETENTION_ANNOTATION).map(|how| match how.as_str() {
            RETAIN_PVC_ANNOTATION_VALUE => DroppedMemberDataRetention::Claim,
            _ => DroppedMemberDataRetention::Volume,
        }),
    }
}

pub(super) fn view_of_pvc_left_by_other_cluster(
    claim: &PersistentVolumeClaim,
    identity: &ClusterIdentity,
) -> ClaimView {
    // Any owner counts, because Kubernetes will delete the PVC together with that owner.
    ClaimView { owned: !claim.owner_references().is_empty(), ..claim_view(claim, identity) }
}

pub(crate) fn pvc_capacity(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    claim.status.as_ref()?.capacity.as_ref()?.get("storage")
}

pub(crate) fn requested_storage_size(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    let resources = claim.spec.as_ref()?.resources.as_ref()?;
    resources.requests.as_ref()?.get("storage")
}

/// Returns the size below which a PVC cannot shrink: the smaller of its capacity and its request. The capacity is
/// larger if a pre-provisioned disk exceeds the request. The request is larger after a failed expansion, which the user
/// may revert.
pub(crate) fn minimum_pvc_size(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    Some(quantity::min_quantity(pvc_capacity(claim)?, requested_storage_size(claim)?))
}

pub(super) fn is_owned_by_cluster(object: &impl Resource, identity: &ClusterIdentity) -> bool {
    is_owned_by(object, &identity.uid)
}

pub(crate) fn is_owned_by(object: &impl Resource, uid: &str) -> bool {
    object.owner_references().iter().any(|it| it.uid == uid)
}

pub(super) fn stateful_set_view(set: &StatefulSet, identity: &ClusterIdentity) -> StatefulSetView {
    let spec = set.spec.as_ref();
    let replicas = spec.and_then(|spec| spec.replicas).unwrap_or(1);
    let annotations = spec.and_then(|spec| spec.template.metadata.as_ref()?.annotations.as_ref());
    let labels = spec.and_then(|spec| spec.template.metadata.as_ref()?.labels.as_ref());
    let claim = spec.and_then(|spec| spec.volume_claim_templates.as_ref()?.first());
    let seen = set.status.as_ref().and_then(|status| status.observed_generation);
    StatefulSetView {
        uid: set.uid().unwrap_or_default(),
        revision: set.resource_version().unwrap_or_default(),
        // Any user who may edit the StatefulSet can set this, and the operator does work for each ordinal.
        replicas: u32::try_from(replicas).unwrap_or(0).min(MAX_CLUSTER_SIZE + 1),
        terminating: set.metadata.deletion_timestamp.is_some(),
        template: annotations.and_then(|all| all.get(TEMPLATE_HASH_ANNOTATION).cloned()),
        image: etcd_image(spec.and_then(|spec| spec.template.spec.as_ref())),
        up_to_date: seen >= set.metadata.generation,
        owned: is_owned_by_cluster(set, identity),
        rendering: rendering::pod_template_renderer_version(set),
        has_serving_label: labels.is_some_and(|all| all.contains_key(IN_CLIENT_SERVICE_LABEL)),
        restart_marks: RestartMarks::of_stateful_set(set),
        claim_template: claim.map(|claim| claim_view(claim, identity)),
        wal_commit_image: annotations.and_then(|all| all.get(COMMITS_WAL_ANNOTATION).cloned()),
        asks_for_restarts: annotations.is_some_and(|all| all.contains_key(RESTART_ANNOTATION)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replicas_beyond_the_last_possible_member_are_ignored() {
        let observed_replicas = |replicas: i32| {
            let mut set = StatefulSet::default();
            set.spec.get_or_insert_default().replicas = Some(replicas);
            stateful_set_view(&set, &ClusterIdentity::example()).replicas
        };
        assert_eq!([3, i32::MAX].map(observed_replicas), [3, MAX_CLUSTER_SIZE + 1]);
    }
}
