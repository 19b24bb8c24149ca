//! An operator that is already deployed in the cluster.
//!
//! Invariant: any container restart during the run, including an OOM kill, is reported as a crash, unless the
//! pod's node was powered off.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc, time::Duration};

use chaos::{
    inspect::kubernetes_error,
    world::{WorldResult, WorldSetupError, unsupported_error},
};
use futures::StreamExt;
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{ContainerStatus, Pod},
};
use kube::{
    Api, Client,
    api::{DeleteParams, ListParams, Patch, PatchParams},
    runtime::{WatchStreamExt, reflector, reflector::Store, watcher},
};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::Instant;

use super::deployment::{OperatorDeployment, namespaced_name};
use crate::worlds::kube::kube_setup_error;

/// The longest time that a restarted replica waits for the Lease of its predecessor.
const LEASE_TAKEOVER_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct DeployedOperator {
    /// `None` if the operator runs outside the cluster, or not at all.
    deployment: Option<OperatorDeployment>,
    selected_pods: Store<Pod>,
    kube: Client,
    initial_pods: Vec<String>,
    /// The replica count to restore, while the Deployment is scaled to 0.
    original_replicas: Mutex<Option<i32>>,
    /// Container restart counts at the start of the run, plus reboots, by pod UID. Pods created later count from 0.
    restarts: Mutex<BTreeMap<String, i32>>,
    /// The restart counts of pods when a fault powered off their node, by pod UID. Their status stays the same for a while.
    powered_off: Mutex<BTreeMap<String, i32>>,
    last_seen_powered_off: Mutex<Option<Instant>>,
}

impl DeployedOperator {
    pub(super) async fn watch(
        kube: &Client,
        deployment: Option<OperatorDeployment>,
    ) -> Result<Self, WorldSetupError> {
        let ((store, writer), mut pods) = (reflector::store(), Vec::new());
        if let Some(deployment) = &deployment {
            let api = Api::<Pod>::namespaced(kube.clone(), &deployment.namespace);
            let selector = &deployment.pod_selector;
            let found = api.list(&ListParams::default().labels(selector)).await;
            pods = found.map_err(|it| kube_setup_error("list the operator's pods", &it))?.items;
            pods.retain(|pod| deployment.owns(pod));
            let watched =
                watcher(api, watcher::Config::default().labels(selector)).default_backoff();
            tokio::spawn(reflector(writer, watched).for_each(|_| async {}));
        }
        Ok(Self {
            kube: kube.clone(),
            deployment,
            original_replicas: Mutex::default(),
            selected_pods: store,
            initial_pods: pods.iter().map(namespaced_name).collect(),
            restarts: Mutex::new(pods.iter().map(|it| (uid(it), restart_count(it))).collect()),
            powered_off: Mutex::default(),
            last_seen_powered_off: Mutex::default(),
        })
    }

    fn pods(&self) -> Vec<Arc<Pod>> {
        let mut pods = self.selected_pods.state();
        pods.retain(|pod| self.deployment.as_ref().is_some_and(|it| it.owns(pod)));
        pods
    }

    fn deployment_for_fault(&self) -> WorldResult<&OperatorDeployment> {
        self.deployment.as_ref().ok_or_else(|| {
            unsupported_error(
                ". No Deployment of the operator was found. Name it with --deployment \
                 NAMESPACE/NAME, or pass --operator in-process",
            )
        })
    }

    pub(super) fn describe(&self) -> String {
        if self.initial_pods.is_empty() {
            return "the deployed operator, but found no operator pod, so the test may miss its \
                    crashes. Check that the operator is running, or name it with --deployment"
                .to_owned();
        }
        format!("the deployed operator ({})", self.initial_pods.join(", "))
    }

    /// Deletes the operator's pods with no grace period. Their Deployment recreates them.
    pub(super) async fn kill(&self) -> WorldResult {
        let api =
            Api::<Pod>::namespaced(self.kube.clone(), &self.deployment_for_fault()?.namespace);
        let immediately = DeleteParams::default().grace_period(0);
        for pod in self.pods() {
            let name = pod.metadata.name.as_deref().unwrap_or_default();
            let deleted = api.delete(name, &immediately).await;
            deleted.map_err(|error| kubernetes_error("delete the operator's pod", error))?;
        }
        Ok(())
    }

    /// Scales the operator's Deployment to 0, or back to its previous size if `scale_up` is true.
    pub(super) async fn scale_to_zero_or_back(&self, scale_up: bool) -> WorldResult {
        let OperatorDeployment { namespace, name, .. } = self.deployment_for_fault()?;
        let api = Api::<Deployment>::namespaced(self.kube.clone(), namespace);
        let failed = |error| kubernetes_error(&format!("scale Deployment {name}"), error);
        let current = api.get(name).await.map_err(failed)?.spec.and_then(|it| it.replicas);
        let replicas =
            next_replicas(&mut self.original_replicas.lock(), current.unwrap_or(1), scale_up);
        let patch = Patch::Merge(json!({"spec": {"replicas": replicas}}));
        api.patch(name, &PatchParams::default(), &patch).await.map(drop).map_err(failed)
    }

    pub(super) fn pod_ips(&self) -> Vec<IpAddr> {
        let pods = self.pods();
        let address = |pod: &Pod| pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok();
        pods.iter().filter_map(|pod| address(pod)).collect()
    }

    pub(super) fn record_node_power_off(&self, node: &str) {
        let is_on_node =
            |pod: &Pod| pod.spec.as_ref().is_some_and(|it| it.node_name.as_deref() == Some(node));
        let pods = self.pods();
        let on_node = pods.iter().filter(|pod| is_on_node(pod));
        self.powered_off.lock().extend(on_node.map(|pod| (uid(pod), restart_count(pod))));
    }

    /// Whether node faults have left no replica running, or did so too recently for one to hold the Lease.
    pub(super) fn is_powered_off(&self) -> bool {
        let (pods, mut powered_off) = (self.pods(), self.powered_off.lock());
        let is_ready = |pod: &Pod| container_statuses(pod).any(|it| it.ready);
        powered_off.retain(|id, before| {
            let mut same = pods.iter().filter(|pod| uid(pod) == *id);
            same.any(|pod| !is_ready(pod) || restart_count(pod) == *before)
        });
        let is_running = |pod: &Pod| is_ready(pod) && !powered_off.contains_key(&uid(pod));
        let mut last_seen = self.last_seen_powered_off.lock();
        if !powered_off.is_empty() && !pods.iter().any(|pod| is_running(pod)) {
            *last_seen = Some(Instant::now());
        }
        last_seen.is_some_and(|at| at.elapsed() < LEASE_TAKEOVER_TIMEOUT)
    }

    pub(super) fn crash_reason(&self) -> Option<String> {
        let mut known = self.restarts.lock();
        self.pods().iter().find_map(|pod| {
            let accepted = known.entry(uid(pod)).or_default();
            if restart_count(pod) == *accepted + 1 && was_stopped_with_its_node(pod) {
                *accepted += 1;
            }
            (restart_count(pod) > *accepted).then(|| {
                let (name, why) = (namespaced_name(&**pod), describe_last_termination(pod));
                format!("the operator's pod {name} was restarted{why}")
            })
        })
    }
}

/// Returns the replica count that stops or restarts the operator's Deployment.
///
/// - Scaling down returns 0, and saves `current` in `saved_replicas`.
/// - Scaling up returns the saved count.
fn next_replicas(saved_replicas: &mut Option<i32>, current: i32, scale_up: bool) -> i32 {
    if scale_up {
        return saved_replicas.take().unwrap_or(current);
    }
    // If faults overlap, the Deployment is already at 0, which is not the count to restore.
    saved_replicas.get_or_insert(current);
    0
}

fn uid(pod: &Pod) -> String {
    pod.metadata.uid.clone().unwrap_or_default()
}

fn restart_count(pod: &Pod) -> i32 {
    container_statuses(pod).map(|container| container.restart_count).sum()
}

fn container_statuses(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    pod.status.iter().flat_map(|it| &it.container_statuses).flatten()
}

/// After a reboot, containerd reports the containers that were running as terminated with the reason `Unknown`.
fn was_stopped_with_its_node(pod: &Pod) -> bool {
    let mut exits =
        container_statuses(pod).filter_map(|it| it.last_state.as_ref()?.terminated.as_ref());
    exits.any(|it| it.reason.as_deref() == Some("Unknown"))
}

fn describe_last_termination(pod: &Pod) -> String {
    let ended = container_statuses(pod).find_map(|it| it.last_state.as_ref()?.terminated.as_ref());
    ended.map_or(String::new(), |ended| {
        let reason = ended.reason.as_deref().unwrap_or("reason unknown");
        format!(". Its container exited with code {} ({reason})", ended.exit_code)
    })
}

#[cfg(test)]
mod tests {

    use super::*;

    #[test]
    fn only_a_reboot_explains_a_restart() {
        let is_explained = |reason: &str| {
            let status = json!({"containerStatuses": [{
                "name": "operator", "image": "i", "imageID": "i", "ready": true, "restartCount": 1,
                "lastState": {"terminated": {"exitCode": 255, "reason": reason}},
            }]});
            was_stopped_with_its_node(
                &serde_json::from_value(json!({"status": status})).expect("a pod"),
            )
        };
        assert_eq!(["Unknown", "Error", "OOMKilled"].map(is_explained), [true, false, false]);
    }

    #[test]
    fn scaling_down_twice_keeps_the_count_to_restore() {
        let mut original = None;
        let mut scale = |current, up| next_replicas(&mut original, current, up);
        assert_eq!([scale(2, false), scale(0, false)], [0, 0]);
        assert_eq!([scale(0, true), scale(2, true)], [2, 2]);
    }

    #[test]
    fn a_restart_is_counted_with_its_reason() {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": "op-1", "namespace": "sys", "uid": "u"},
            "status": {"containerStatuses": [{
                "name": "operator", "image": "i", "imageID": "i", "ready": true, "restartCount": 2,
                "lastState": {"terminated": {"exitCode": 137, "reason": "OOMKilled"}},
            }]},
        }))
        .expect("a pod");
        assert_eq!((namespaced_name(&pod), restart_count(&pod)), ("sys/op-1".to_owned(), 2));
        let expected = ". Its container exited with code 137 (OOMKilled)";
        assert_eq!(describe_last_termination(&pod), expected);
    }
}
