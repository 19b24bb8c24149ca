//! An operator that is already deployed in the cluster. Its pods are found by label.
//!
//! Invariant: any container restart during the run, including an OOM kill, is reported as a crash, unless the
//! pod's node was powered off.

use std::{collections::BTreeMap, net::IpAddr, time::Duration};

use chaos::{
    adapter::Adapter,
    inspect::{format_error_chain, kubernetes_error},
    world::{WorldResult, WorldSetupError},
};
use futures::StreamExt;
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{ContainerStatus, Pod},
};
use kube::{
    Api, Client,
    api::{DeleteParams, ListParams, Patch, PatchParams},
    core::Selector,
    runtime::{WatchStreamExt, reflector, reflector::Store, watcher},
};
use parking_lot::Mutex;
use serde_json::json;
use tokio::time::Instant;

use crate::worlds::kube::kube_setup_error;

/// The label selector for the operator's pods, as deployed by the scripts in `kind-config/`.
const OPERATOR_POD_LABEL: &str = "app.kubernetes.io/name=etcd-operator";

/// The longest time that a restarted replica waits for the Lease of its predecessor.
const LEASE_TAKEOVER_TIMEOUT: Duration = Duration::from_secs(20);

pub(crate) struct DeployedOperator {
    pods: Store<Pod>,
    kube: Client,
    label: String,
    initial_pods: Vec<String>,
    /// The original replica counts of Deployments that were scaled to 0, by `namespace/name`.
    original_replicas: Mutex<BTreeMap<String, i32>>,
    /// Container restart counts at the start of the run, plus reboots, by pod UID. Pods created later count from 0.
    restarts: Mutex<BTreeMap<String, i32>>,
    /// The restart counts of pods when a fault powered off their node, by pod UID. Their status stays the same for a while.
    powered_off: Mutex<BTreeMap<String, i32>>,
    last_seen_powered_off: Mutex<Option<Instant>>,
}

/// Returns a namespaced API client and a label selector for listing the operator's pods. Both are derived from the
/// Deployment that matches `label`.
///
/// Fails unless exactly one Deployment matches, so that a fault never deletes the pods of another operator.
async fn find_deployment_pod_selector(
    kube: &Client,
    label: &str,
) -> Result<(Api<Pod>, String), WorldSetupError> {
    let failed = |why: String| {
        WorldSetupError(format!(
            "failed to find the operator's Deployment with the label selector \
            `{label}`: {why}"
        ))
    };
    let found =
        Api::<Deployment>::all(kube.clone()).list(&ListParams::default().labels(label)).await;
    let found = found.map_err(|error| failed(format_error_chain(&error)))?.items;
    let [Deployment { metadata, spec: Some(spec), .. }] = &found[..] else {
        return Err(failed(format!(
            "{} Deployments match. Set `deployed` in the --adapter file to a selector that \
             matches exactly one",
            found.len()
        )));
    };
    let selector =
        Selector::try_from(spec.selector.clone()).map_err(|it| failed(format_error_chain(&it)))?;
    let namespace = metadata.namespace.as_deref().unwrap_or_default();
    Ok((Api::namespaced(kube.clone(), namespace), selector.to_string()))
}

impl DeployedOperator {
    pub(super) async fn find(
        kube: &Client,
        adapter: Option<&Adapter>,
    ) -> Result<Self, WorldSetupError> {
        let Some(label) = adapter.map_or(Some(OPERATOR_POD_LABEL), |it| it.deployed.as_deref())
        else {
            let why = "the --adapter file has no `deployed` field, which --world kube needs to \
                find the operator. Set the field to a label selector for the operator's Deployment";
            return Err(WorldSetupError(why.to_owned()));
        };
        let (api, selector) = match adapter {
            Some(_) => find_deployment_pod_selector(kube, label).await?,
            None => (Api::all(kube.clone()), label.to_owned()),
        };
        let found = api.list(&ListParams::default().labels(&selector)).await;
        let found = found.map_err(|error| kube_setup_error("list the operator's pods", &error))?;
        let (store, writer) = reflector::store();
        let watched = watcher(api, watcher::Config::default().labels(&selector)).default_backoff();
        tokio::spawn(reflector(writer, watched).for_each(|_| async {}));
        let restarts = found.items.iter().map(|it| (uid(it), restart_count(it))).collect();
        Ok(Self {
            kube: kube.clone(),
            label: label.to_owned(),
            original_replicas: Mutex::default(),
            pods: store,
            initial_pods: found.items.iter().map(namespaced_name).collect(),
            restarts: Mutex::new(restarts),
            powered_off: Mutex::default(),
            last_seen_powered_off: Mutex::default(),
        })
    }

    /// Returns the operator's pods at the start of the run, as `namespace/name`.
    pub(super) fn initial_pod_names(&self) -> &[String] {
        &self.initial_pods
    }

    pub(super) fn describe(&self) -> String {
        if self.initial_pods.is_empty() {
            return format!(
                "the deployed operator, but found no operator pod. The test cannot detect \
                 operator crashes until it finds one. Check that the operator is running and \
                 matches the label selector `{}`",
                self.label
            );
        }
        format!("the deployed operator ({})", self.initial_pods.join(", "))
    }

    /// Deletes the operator's pods with no grace period. Their Deployment recreates them.
    pub(super) async fn kill(&self) -> WorldResult {
        let immediately = DeleteParams::default().grace_period(0);
        for pod in self.pods.state() {
            let namespace = pod.metadata.namespace.as_deref().unwrap_or_default();
            let pods: Api<Pod> = Api::namespaced(self.kube.clone(), namespace);
            let name = pod.metadata.name.as_deref().unwrap_or_default();
            let deleted = pods.delete(name, &immediately).await;
            deleted.map_err(|error| kubernetes_error("delete the operator's pod", error))?;
        }
        Ok(())
    }

    /// Scales the operator's Deployments to 0, or back to their previous size if `scale_up` is true.
    pub(super) async fn scale_to_zero_or_back(&self, scale_up: bool) -> WorldResult {
        let all: Api<Deployment> = Api::all(self.kube.clone());
        let found = all.list(&ListParams::default().labels(&self.label)).await;
        let found =
            found.map_err(|error| kubernetes_error("list the operator's Deployments", error))?;
        for deployment in found.items {
            let name = deployment.metadata.name.unwrap_or_default();
            let namespace = deployment.metadata.namespace.unwrap_or_default();
            let current = deployment.spec.and_then(|spec| spec.replicas).unwrap_or(1);
            let key = format!("{namespace}/{name}");
            let replicas =
                next_replicas(&mut self.original_replicas.lock(), key, current, scale_up);
            let api: Api<Deployment> = Api::namespaced(self.kube.clone(), &namespace);
            let patch = Patch::Merge(json!({"spec": {"replicas": replicas}}));
            let patched = api.patch(&name, &PatchParams::default(), &patch).await;
            patched
                .map_err(|error| kubernetes_error(&format!("scale Deployment {name}"), error))?;
        }
        Ok(())
    }

    pub(super) fn pod_ips(&self) -> Vec<IpAddr> {
        let pods = self.pods.state();
        let address = |pod: &Pod| pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok();
        pods.iter().filter_map(|pod| address(pod)).collect()
    }

    pub(super) fn record_node_power_off(&self, node: &str) {
        let is_on_node =
            |pod: &Pod| pod.spec.as_ref().is_some_and(|it| it.node_name.as_deref() == Some(node));
        let pods = self.pods.state();
        let on_node = pods.iter().filter(|pod| is_on_node(pod));
        self.powered_off.lock().extend(on_node.map(|pod| (uid(pod), restart_count(pod))));
    }

    /// Whether node faults have left no replica running, or did so too recently for one to hold the Lease.
    pub(super) fn is_powered_off(&self) -> bool {
        let (pods, mut powered_off) = (self.pods.state(), self.powered_off.lock());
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
        self.pods.state().iter().find_map(|pod| {
            let accepted = known.entry(uid(pod)).or_default();
            if restart_count(pod) == *accepted + 1 && was_stopped_with_its_node(pod) {
                *accepted += 1;
            }
            (restart_count(pod) > *accepted).then(|| {
                let (name, why) = (namespaced_name(pod), describe_last_termination(pod));
                format!("the operator's pod {name} was restarted{why}")
            })
        })
    }
}

/// Returns the replica count that stops or restarts the operator's Deployment.
///
/// - Scaling down returns 0, and saves `current` in `saved_replicas`.
/// - Scaling up returns the saved count.
fn next_replicas(
    saved_replicas: &mut BTreeMap<String, i32>,
    deployment: String,
    current: i32,
    scale_up: bool,
) -> i32 {
    if scale_up {
        return saved_replicas.remove(&deployment).unwrap_or(current);
    }
    // If faults overlap, the Deployment is already at 0, which is not the count to restore.
    saved_replicas.entry(deployment).or_insert(current);
    0
}

fn namespaced_name(pod: &Pod) -> String {
    let metadata = &pod.metadata;
    let namespace = metadata.namespace.as_deref().unwrap_or_default();
    format!("{namespace}/{}", metadata.name.as_deref().unwrap_or_default())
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
        let mut original = BTreeMap::new();
        let mut scale =
            |current, up| next_replicas(&mut original, "sys/op".to_owned(), current, up);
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
