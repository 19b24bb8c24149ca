//! Lists the member pods of a cluster and extracts the fields that checks need.
//!
//! By default, pods are matched by name (`CLUSTER-ORDINAL`), because a third-party operator may not label them. An
//! [`Adapter`], the test configuration for such an operator, can specify a selector instead.

use k8s_openapi::api::core::v1::{ContainerStatus, PersistentVolumeClaim, Pod};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use kube::{Api, Client, api::ListParams};

use super::{copied_settings, kubernetes_error};
use crate::{adapter::Adapter, observation::ObservedPod, world::WorldOperationError};

/// A member pod and its IP address, which is `None` if the pod has none or has terminated.
pub type PodWithAddress = (ObservedPod, Option<String>);

pub async fn list_member_pods(
    kube: Client,
    namespace: &str,
    cluster: &str,
    adapter: Option<&Adapter>,
) -> Result<Vec<PodWithAddress>, WorldOperationError> {
    let api: Api<Pod> = Api::namespaced(kube, namespace);
    let found = api.list(&ListParams::default()).await;
    let found = found.map_err(|error| kubernetes_error("list the pods", error))?;
    let claims: Api<PersistentVolumeClaim> = Api::namespaced(api.into_client(), namespace);
    let claims = claims.list(&ListParams::default()).await;
    let claims = claims.map_err(|error| kubernetes_error("list the PVCs", error))?;
    Ok(select_member_pods(cluster, &found.items, &claims.items, adapter))
}

/// Selects the pods of `cluster` from `all_pods`, sorted by ordinal and then by creation time.
pub fn select_member_pods(
    cluster: &str,
    all_pods: &[Pod],
    claims: &[PersistentVolumeClaim],
    adapter: Option<&Adapter>,
) -> Vec<PodWithAddress> {
    let members = all_pods.iter().filter(|pod| match adapter {
        Some(it) => it.pods.selects_pod(&serde_json::to_value(pod).unwrap_or_default(), cluster),
        None => {
            let name = pod.metadata.name.as_deref().unwrap_or_default();
            parse_pod_ordinal(name, cluster).is_some()
        }
    });
    let mut pods: Vec<PodWithAddress> = members.map(|pod| summarize_pod(pod, claims)).collect();
    pods.sort_by_key(|(pod, _)| (parse_pod_ordinal(&pod.name, cluster), pod.created));
    pods
}

pub(crate) fn parse_pod_ordinal(name: &str, cluster: &str) -> Option<u32> {
    name.strip_prefix(cluster)?.strip_prefix('-')?.parse().ok()
}

fn summarize_pod(pod: &Pod, claims: &[PersistentVolumeClaim]) -> PodWithAddress {
    let status = pod.status.clone().unwrap_or_default();
    let containers = status.container_statuses.unwrap_or_default();
    let conditions = status.conditions.unwrap_or_default();
    let running =
        containers.iter().filter_map(|it| it.state.as_ref()).any(|it| it.running.is_some());
    let restarts: i32 = containers.iter().map(|container| container.restart_count).sum();
    let has_started = running || restarts > 0;
    let mounted = first_mounted_pvc(pod, claims);
    let claim = mounted.flatten();
    let etcd = containers.iter().find(|it| it.name == "etcd").or(containers.first());
    let view = ObservedPod {
        name: pod.metadata.name.clone().unwrap_or_default(),
        uid: pod.metadata.uid.clone().unwrap_or_default(),
        created: pod.metadata.creation_timestamp.as_ref().map(|at| at.0),
        node: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default(),
        memory_limit: memory_limit(pod),
        storage_class: claim.and_then(|it| it.spec.as_ref()?.storage_class_name.clone()),
        copied_settings: pod.spec.as_ref().map(copied_settings::of_pod_spec).unwrap_or_default(),
        volume_size: claim.and_then(volume_size),
        volume_capacity: claim.and_then(capacity).map(|it| it.0.clone()),
        volume_going: mounted.is_some_and(|claim| is_mounted_pvc_deleted(claim, has_started)),
        running,
        ready: conditions.iter().any(|it| it.type_ == "Ready" && it.status == "True"),
        deleting: pod.metadata.deletion_timestamp.is_some(),
        restarts: u32::try_from(restarts).unwrap_or(0),
        panic: etcd.and_then(describe_last_panic),
        member: None,
    };
    // The kubelet reports a started container up to a second late, so keep the address unless the pod has terminated.
    let ended = matches!(status.phase.as_deref(), Some("Succeeded" | "Failed"));
    (view, status.pod_ip.filter(|_| !ended))
}

/// The Go runtime exits with code 2 after a panic. So does etcd for a bad flag, but it prints no stack trace then.
fn describe_last_panic(container: &ContainerStatus) -> Option<String> {
    let mut states = container.state.iter().chain(&container.last_state);
    let exit = states.find_map(|it| it.terminated.as_ref()).filter(|it| it.exit_code == 2)?;
    let mut lines = exit.message.as_deref()?.lines();
    // The kubelet keeps only the end of the log, which can lack the panic's message.
    let frame = lines.clone().find(|it| it.starts_with('\t') && it.contains(".go:"))?;
    let cause = lines.find(|it| it.starts_with("panic: ") || it.starts_with("fatal error: "));
    let at = exit.finished_at.as_ref().map(|it| it.0).unwrap_or_default();
    Some(format!("at {at}: {}", cause.unwrap_or(frame).trim()))
}

/// Whether the PVC that a pod mounts was deleted. `claim` is the PVC that currently exists under that name, if any. If
/// the pod has started and `claim` is unbound, `claim` must be a replacement, because a pod cannot start on an unbound
/// PVC.
fn is_mounted_pvc_deleted(claim: Option<&PersistentVolumeClaim>, has_pod_started: bool) -> bool {
    claim.is_none_or(|claim| {
        let is_bound = claim.spec.as_ref().is_some_and(|it| it.volume_name.is_some());
        claim.metadata.deletion_timestamp.is_some() || has_pod_started && !is_bound
    })
}

fn memory_limit(pod: &Pod) -> Option<String> {
    let containers = &pod.spec.as_ref()?.containers;
    // A service mesh may have injected its container first.
    let container = containers.iter().find(|it| it.name == "etcd").or(containers.first())?;
    let limits = container.resources.as_ref()?.limits.as_ref()?;
    Some(limits.get("memory")?.0.clone())
}

/// Looks up the first PVC that the pod mounts. Returns `None` if it mounts none, and `Some(None)` if the PVC does not
/// exist.
fn first_mounted_pvc<'a>(
    pod: &Pod,
    claims: &'a [PersistentVolumeClaim],
) -> Option<Option<&'a PersistentVolumeClaim>> {
    let volumes = pod.spec.as_ref()?.volumes.as_ref()?;
    let claimed = volumes.iter().find_map(|it| it.persistent_volume_claim.as_ref())?;
    let name = Some(&claimed.claim_name);
    Some(claims.iter().find(|it| it.metadata.name.as_ref() == name))
}

fn capacity(claim: &PersistentVolumeClaim) -> Option<&Quantity> {
    claim.status.as_ref()?.capacity.as_ref()?.get("storage")
}

/// Returns the capacity, but at most the request: a PVC can be bound to a larger volume that was made by hand.
fn volume_size(claim: &PersistentVolumeClaim) -> Option<String> {
    let requests = claim.spec.as_ref().and_then(|it| it.resources.as_ref()?.requests.as_ref());
    let sizes = requests.and_then(|it| it.get("storage")).into_iter().chain([capacity(claim)?]);
    sizes.min_by_key(|it| operator::k8s::quantity::to_thousandths(it)).map(|it| it.0.clone())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unbound_pvc_of_a_started_pod_replaces_a_deleted_one() {
        let mut claim = PersistentVolumeClaim::default();
        assert!(is_mounted_pvc_deleted(Some(&claim), true));
        assert!(!is_mounted_pvc_deleted(Some(&claim), false));
        claim.spec.get_or_insert_default().volume_name = Some("pv".to_owned());
        assert!(!is_mounted_pvc_deleted(Some(&claim), true));
    }

    #[test]
    fn only_an_exit_with_a_stack_trace_is_a_panic() {
        let panic = |code: i32, message: &str| {
            let exit = serde_json::json!({
                "exitCode": code, "message": message, "finishedAt": "2026-01-01T00:00:00Z",
            });
            let mut container = ContainerStatus::default();
            container.last_state.get_or_insert_default().terminated =
                serde_json::from_value(exit).ok();
            describe_last_panic(&container)
        };
        let trace = "panic: boom\n\ngoroutine 1 [running]:\nmain.main()\n\tmain.go:31 +0x28\n";
        assert_eq!(panic(2, trace).as_deref(), Some("at 2026-01-01T00:00:00Z: panic: boom"));
        assert!(panic(2, &trace[13..]).is_some_and(|it| it.ends_with("main.go:31 +0x28")));
        assert_eq!(panic(2, "flag provided but not defined: -a"), None);
        assert_eq!(panic(137, trace), None);
    }

    #[test]
    fn pods_are_matched_by_name() {
        assert_eq!(parse_pod_ordinal("demo-12", "demo"), Some(12));
        for other in ["demo", "demo-x", "demo-1-2", "other-1", "demo1"] {
            assert_eq!(parse_pod_ordinal(other, "demo"), None, "{other}");
        }
    }
}
