//! Observes the seed pods, which create the data directories of a new cluster.

use std::{borrow::Borrow, collections::BTreeMap};

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::core::v1::{ContainerStateTerminated, Pod};
use kube::ResourceExt;
use tokio::time::timeout;

use super::{PodView, parse_member_id, status_request::MIN_UNHEALTHY_MEMBER_STATUS_TIMEOUT, views};
use crate::{
    api::MAX_CLUSTER_SIZE,
    backend::{
        Dial,
        http_get::{parse_labelled_metric, parse_metric},
    },
    cluster::identity::{ClusterIdentity, METRICS_PORT},
    etcd::exit_cause::ExitCause,
    resources::{
        pod::ETCD_CONTAINER,
        seed_pod::{SEED_CLUSTER_AND_PVC_ID_ANNOTATION, SEED_MEMBER_ID_ANNOTATION, seed_pod_name},
    },
};

const WAL_SYNCS_METRIC: &str = "etcd_disk_wal_fsync_duration_seconds_count";

/// Maximum length, in characters, of a container's last log line when it is quoted in a status condition.
const MAX_QUOTED_LOG_CHARS: usize = 300;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct DataDirSeedPodView {
    pub pod: PodView,
    /// ID of the member whose data directory the pod creates.
    pub member: Option<u64>,
    /// Whether the data directory exists, according to the readiness probe or to etcd's metrics.
    pub has_data: bool,
    /// The annotation that records which etcd cluster ID and PVC UID the pod was created for. If either changes, the
    /// pod is replaced.
    pub inputs: Option<String>,
    /// Why the seed pod failed. Seed pods are never restarted.
    pub failure: Option<String>,
    /// When the pod's last container exited.
    pub ended: Option<Timestamp>,
    /// End of the grace period, if the pod is being deleted gracefully.
    pub gone_by: Option<Timestamp>,
    /// Whether the pod is being deleted gracefully, and its status shows that the kubelet has begun to stop it.
    pub is_stopping: bool,
}

pub(super) fn seed_pod_views<P: Borrow<Pod>>(
    identity: &ClusterIdentity,
    get_pod: impl Fn(&str) -> Option<P>,
) -> BTreeMap<u32, DataDirSeedPodView> {
    let found = (0..MAX_CLUSTER_SIZE).filter_map(|ordinal| {
        let pod = get_pod(&seed_pod_name(identity, ordinal))?;
        views::is_owned_by_cluster(pod.borrow(), identity)
            .then(|| (ordinal, seed_pod_view(pod.borrow())))
    });
    found.collect()
}

fn seed_pod_view(pod: &Pod) -> DataDirSeedPodView {
    let inputs = pod.annotations().get(SEED_CLUSTER_AND_PVC_ID_ANNOTATION).cloned();
    let stripped = || {
        format!(
            "the pod lacks the annotation {SEED_CLUSTER_AND_PVC_ID_ANNOTATION}, which the operator \
             needs. An admission policy probably removed it. Exempt the pods named *-seed from \
             that policy"
        )
    };
    let deleted = pod.metadata.deletion_timestamp.as_ref().map(|it| it.0);
    let view = views::pod_view(pod);
    let failure = seed_pod_failure_message(pod).or_else(|| inputs.is_none().then(stripped));
    let exits = terminated_containers(pod);
    let gone_by = deleted.filter(|_| pod.metadata.deletion_grace_period_seconds != Some(0));
    DataDirSeedPodView {
        member: pod.annotations().get(SEED_MEMBER_ID_ANNOTATION).and_then(|id| parse_member_id(id)),
        has_data: view.ready,
        pod: view,
        // etcd exits with an error when its pod is deleted.
        failure: failure.filter(|_| deleted.is_none()),
        ended: exits.filter_map(|(_, exit)| Some(exit.finished_at.as_ref()?.0)).max(),
        gone_by,
        is_stopping: gone_by.is_some() && has_kubelet_seen_deletion(pod),
        inputs,
    }
}

/// A deletion raises the pod's generation, which the kubelet reports before it stops the containers. A kubelet before
/// 1.34 reports only the final phase.
fn has_kubelet_seen_deletion(pod: &Pod) -> bool {
    let generation = pod.metadata.generation.filter(|it| *it > 1);
    pod.status.as_ref().is_some_and(|status| {
        generation.is_some() && status.observed_generation == generation
            || matches!(status.phase.as_deref(), Some("Failed" | "Succeeded"))
    })
}

/// Sets `has_data` for each running seed pod (a pod that creates a data directory), based on etcd's metrics.
///
/// The metrics show the data up to a second earlier than the readiness probe does. If they cannot be read, `has_data`
/// is left unchanged.
pub(super) async fn mark_seed_pods_that_have_data(
    seeds: &mut BTreeMap<u32, DataDirSeedPodView>,
    dial: &dyn Dial,
) {
    let running = seeds.values_mut().filter(|seed| seed.pod.is_running_and_not_deleted());
    join_all(running.map(async |seed| {
        let Some((ip, member)) = seed.pod.ip.as_deref().zip(seed.member) else { return };
        let page = dial.page(ip, METRICS_PORT, "/metrics");
        if let Ok(Ok(metrics)) = timeout(MIN_UNHEALTHY_MEMBER_STATUS_TIMEOUT, page).await {
            seed.has_data = has_saved_initial_membership(&metrics, member);
        }
    }))
    .await;
}

/// Whether `metrics` show that the etcd member with the ID `member` has saved its initial member list. The ID is
/// checked because, with `hostNetwork`, the metrics may come from another etcd on the same node.
fn has_saved_initial_membership(metrics: &str, member: u64) -> bool {
    // etcd syncs twice to create the write-ahead log, and a third time for the membership. 3.6 applies entries before
    // that.
    parse_labelled_metric(metrics, "etcd_server_id", &format!("server_id=\"{member:x}\"")).is_some()
        && parse_metric(metrics, WAL_SYNCS_METRIC).is_some_and(|syncs| syncs >= 3)
}

fn terminated_containers(pod: &Pod) -> impl Iterator<Item = (&String, &ContainerStateTerminated)> {
    let statuses = pod.status.iter();
    let all =
        statuses.flat_map(|it| it.init_container_statuses.iter().chain(&it.container_statuses));
    all.flatten().filter_map(|it| Some((&it.name, it.state.as_ref()?.terminated.as_ref()?)))
}

fn seed_pod_failure_message(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let has_failed = status.phase.as_deref() == Some("Failed");
    let etcd = terminated_containers(pod).find(|(name, _)| *name == ETCD_CONTAINER);
    let other = || terminated_containers(pod).find(|(_, exit)| has_failed && exit.exit_code != 0);
    let Some((name, exit)) = etcd.or_else(other) else {
        let message = status.message.as_deref().unwrap_or("the pod has failed");
        return has_failed.then(|| message.to_owned());
    };
    let log = exit.message.as_deref().unwrap_or_default();
    let last_line = log.lines().last().or(exit.reason.as_deref()).unwrap_or_default();
    let cause = match ExitCause::from_message(log) {
        Some(cause) => cause.describe_for_setup_pod(),
        None => last_line.chars().take(MAX_QUOTED_LOG_CHARS).collect(),
    };
    Some(format!("container {name} exited with code {}: {cause}", exit.exit_code))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn metrics_count_only_from_the_seed_itself_once_it_has_saved_the_membership() {
        let metrics = |id, syncs| {
            format!("etcd_server_id{{server_id=\"{id}\"}} 1\n{WAL_SYNCS_METRIC} {syncs}\n")
        };
        assert!(has_saved_initial_membership(&metrics("a1", 3), 0xa1));
        assert!(!has_saved_initial_membership(&metrics("a1", 2), 0xa1));
        assert!(!has_saved_initial_membership(&metrics("b2", 3), 0xa1));
    }

    #[test]
    fn a_deleted_seed_is_stopping_only_once_the_kubelet_says_so() {
        let is_stopping = |status| {
            let metadata = json!({"deletionTimestamp": "2026-12-20T06:00:00Z", "generation": 2});
            let pod = json!({"metadata": metadata, "status": status});
            seed_pod_view(&serde_json::from_value(pod).expect("a pod")).is_stopping
        };
        assert!(!is_stopping(json!({"phase": "Running"})));
        assert!(!is_stopping(json!({"phase": "Running", "observedGeneration": 1})));
        assert!(is_stopping(json!({"phase": "Running", "observedGeneration": 2})));
        assert!(is_stopping(json!({"phase": "Failed"})));
    }

    #[test]
    fn a_seed_that_exits_because_it_is_deleted_has_not_failed() {
        let exited = json!({
            "name": ETCD_CONTAINER, "image": "etcd", "imageID": "", "ready": false, "restartCount": 0,
            "state": {"terminated": {"exitCode": 2}},
        });
        let failure = |metadata| {
            let pod = json!({"metadata": metadata, "status": {"containerStatuses": [exited]}});
            seed_pod_view(&serde_json::from_value(pod).expect("a pod")).failure
        };
        assert!(failure(json!({})).is_some_and(|it| it.contains("code 2")));
        assert_eq!(failure(json!({"deletionTimestamp": "2026-12-20T06:00:00Z"})), None);
    }
}
