//! A simulated world with clusters in several namespaces.
//!
//! Objects are read and written directly in the API server's state. That is cheaper than HTTP, takes no simulated time,
//! and also works for objects that are nested too deeply for `serde_json` to parse.

use std::{sync::Arc, time::Duration};

use operator::{Metrics, Options, resources::stateful_set::POD_TEMPLATE_RENDERER_VERSION};
use serde_json::{Value, json};
use simulator::{
    determinism::simulate,
    kubernetes::api::{DeleteOptions, Resource},
    runtime::SimRuntime,
    world::{Operator, SimWorld, World, WorldOptions},
};
use tokio::time::{Instant, sleep};

/// An `apiVersion` and a `kind`.
pub(crate) type Kind = (&'static str, &'static str);
/// The namespace and name of an object. The namespace of a cluster-scoped object is empty.
pub(crate) type Key<'a> = (&'a str, &'a str);

pub(crate) const BACKUP: Kind = ("etcd.etcd.io/v1alpha1", "EtcdBackup");
pub(crate) const CLUSTER: Kind = ("etcd.etcd.io/v1alpha1", "EtcdCluster");
pub(crate) const NAMESPACE: Kind = ("v1", "Namespace");
pub(crate) const NETWORK_POLICY: Kind = ("networking.k8s.io/v1", "NetworkPolicy");
pub(crate) const POD: Kind = ("v1", "Pod");
pub(crate) const SERVICE: Kind = ("v1", "Service");
pub(crate) const STATEFUL_SET: Kind = ("apps/v1", "StatefulSet");
const CLAIM: Kind = ("v1", "PersistentVolumeClaim");
const NODE: Kind = ("v1", "Node");

const FIELD_MANAGER: &str = "kubectl";
const TEMPLATE_HASH_ANNOTATION: &str = "etcd.etcd.io/template-hash";
const OUTDATED_HASH: &str = "outdated";
const POLL_INTERVAL: Duration = Duration::from_millis(50);
const WAIT_TIMEOUT: Duration = Duration::from_secs(180);

pub(crate) struct Fleet {
    pub world: World,
    pub pods: SimRuntime,
}

/// Runs `test` in a new world that has the CRDs, and no operator yet.
pub(crate) fn simulate_fleet(test: impl AsyncFnOnce(&Fleet) + Send) {
    let run = simulate(1, async move |simulation| {
        let filter = tracing_subscriber::EnvFilter::from_default_env();
        let _ = tracing_subscriber::fmt().without_time().with_env_filter(filter).try_init();
        let sim = SimWorld::start(&simulation, WorldOptions::new(simulation.seed), Vec::new());
        let sim = sim.await.expect("the world starts");
        sim.world.install_crds().expect("the CRDs are valid");
        let fleet = Fleet { world: sim.world.clone(), pods: sim.pods.clone() };
        test(&fleet).await;
    });
    run.expect("the simulation is deterministic");
}

impl Fleet {
    /// Starts an operator, which runs until the returned handle is dropped.
    pub(crate) fn start_operator(&self, options: Options) -> Operator {
        self.world.start_operator(options).expect("a free address")
    }

    fn resource(&self, (version, kind): Kind) -> Arc<Resource> {
        let found = self.world.with_api_server_state(|api| api.resource_of_kind(version, kind));
        found.expect("the API server has this kind")
    }

    /// Returns the object, or `null` if it does not exist.
    pub(crate) fn get(&self, kind: Kind, (namespace, name): Key) -> Arc<Value> {
        let resource = self.resource(kind);
        let found = self.world.with_api_server_state(|api| api.get(&resource, namespace, name));
        found.unwrap_or_default()
    }

    pub(crate) fn list(&self, kind: Kind, namespace: Option<&str>) -> Vec<Arc<Value>> {
        let resource = self.resource(kind);
        self.world.with_api_server_state(|api| api.list(&resource, namespace))
    }

    /// Creates an object, and its namespace if that is missing.
    pub(crate) fn create(&self, kind: Kind, (namespace, name): Key, mut object: Value) {
        (object["apiVersion"], object["kind"]) = (json!(kind.0), json!(kind.1));
        object["metadata"]["name"] = json!(name);
        if !namespace.is_empty() {
            object["metadata"]["namespace"] = json!(namespace);
            if self.get(NAMESPACE, ("", namespace)).is_null() {
                self.create(NAMESPACE, ("", namespace), json!({}));
            }
        }
        let (resource, now) = (self.resource(kind), self.world.clock().now());
        let created = self
            .world
            .with_api_server_state(|api| api.create(now, FIELD_MANAGER, &resource, object));
        created.expect("the API server accepts the object");
    }

    /// Applies a JSON merge patch.
    pub(crate) fn patch(&self, kind: Kind, key: Key, patch: Value) {
        let mut object = Value::clone(&self.get(kind, key));
        json_patch::merge(&mut object, &patch);
        let (resource, now) = (self.resource(kind), self.world.clock().now());
        let updated = self
            .world
            .with_api_server_state(|api| api.update(now, FIELD_MANAGER, &resource, "", object));
        updated.expect("the API server accepts the change");
    }

    pub(crate) fn delete(&self, kind: Kind, (namespace, name): Key) {
        let (resource, now) = (self.resource(kind), self.world.clock().now());
        let deleted = self.world.with_api_server_state(|api| {
            api.delete(now, FIELD_MANAGER, &resource, namespace, name, &DeleteOptions::default())
        });
        deleted.expect("the object exists");
    }

    pub(crate) fn create_cluster(&self, cluster: Key, spec: Value) {
        self.create(CLUSTER, cluster, json!({"spec": spec}));
    }

    /// Creates clusters with the same spec, and waits until they all match it.
    pub(crate) async fn start_clusters(&self, clusters: &[Key<'_>], spec: Value) {
        for cluster in clusters {
            self.create_cluster(*cluster, spec.clone());
        }
        for cluster in clusters {
            self.until_settled(*cluster).await;
        }
    }

    /// Starts one-member clusters that are backed up on `schedule`, to one volume per namespace.
    pub(crate) async fn start_backed_up_clusters(&self, clusters: &[Key<'_>], schedule: &str) {
        let claim = json!({"spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}},
        }});
        for &(namespace, _) in clusters {
            if self.get(CLAIM, (namespace, "backups")).is_null() {
                self.create(CLAIM, (namespace, "backups"), claim.clone());
            }
        }
        let backup = json!({"schedule": schedule, "store": {"volume": {"claimName": "backups"}}});
        self.start_clusters(clusters, json!({"size": 1, "backup": backup})).await;
    }

    /// Creates clusters in `namespace` that join an endpoint which accepts connections and never answers.
    pub(crate) async fn create_hanging_clusters(&self, namespace: &str, count: usize) {
        let net = self.world.net();
        let host = net.add_host("silent").expect("a free address");
        let mut listener = net.bind(host, 2379).await.expect("a free port");
        let accept_forever = async move {
            let mut open = Vec::new();
            while let Ok(connection) = listener.accept().await {
                open.push(connection);
            }
        };
        net.spawn(host, Box::pin(accept_forever));
        let silent = format!("silent.{namespace}.svc.cluster.local");
        self.world.resolver().add_static_entry(&silent, net.ip(host));
        for number in 0..count {
            let name = format!("hanging-{number}");
            self.create_cluster((namespace, &name), joining_spec(&silent));
        }
    }

    pub(crate) fn edit_spec(&self, cluster: Key, spec: Value) {
        self.patch(CLUSTER, cluster, json!({"spec": spec}));
    }

    /// Sets an annotation of the cluster, or removes it if `value` is `None`.
    pub(crate) fn annotate(&self, cluster: Key, key: &str, value: Option<&str>) {
        self.patch(CLUSTER, cluster, json!({"metadata": {"annotations": {key: value}}}));
    }

    pub(crate) fn status(&self, cluster: Key) -> Value {
        self.get(CLUSTER, cluster)["status"].clone()
    }

    /// Returns the number of etcd members in the cluster's status, including external ones.
    pub(crate) fn member_count(&self, cluster: Key) -> usize {
        self.status(cluster)["members"].as_array().map_or(0, Vec::len)
    }

    /// Returns the message of a condition that has this reason.
    pub(crate) fn message(&self, cluster: Key, reason: &str) -> Option<String> {
        let status = self.status(cluster);
        let found = status["conditions"].as_array()?.iter().find(|it| it["reason"] == reason)?;
        found["message"].as_str().map(str::to_owned)
    }

    /// Makes the cluster's pods look as if the previous operator release had rendered them.
    pub(crate) fn outdate_pods(&self, cluster: Key) {
        let annotations = json!({
            TEMPLATE_HASH_ANNOTATION: OUTDATED_HASH,
            "etcd.etcd.io/rendering": (POD_TEMPLATE_RENDERER_VERSION - 1).to_string(),
        });
        for pod in self.member_pods(cluster) {
            let name = pod["metadata"]["name"].as_str().expect("a name");
            self.patch(POD, (cluster.0, name), json!({"metadata": {"annotations": annotations}}));
        }
    }

    /// Returns how many of the pods that [`Self::outdate_pods`] changed still exist.
    pub(crate) fn outdated_pod_count(&self, cluster: Key) -> usize {
        let pods = self.member_pods(cluster);
        let hashes = pods.iter().map(|it| &it["metadata"]["annotations"][TEMPLATE_HASH_ANNOTATION]);
        hashes.filter(|hash| hash.as_str() == Some(OUTDATED_HASH)).count()
    }

    pub(crate) fn has_outdated_pod(&self, cluster: Key) -> bool {
        self.outdated_pod_count(cluster) > 0
    }

    pub(crate) fn member_pods(&self, (namespace, name): Key) -> Vec<Arc<Value>> {
        let mut pods = self.list(POD, Some(namespace));
        pods.retain(|pod| pod["metadata"]["labels"]["app.kubernetes.io/instance"] == name);
        pods
    }

    /// Taints all nodes so that new pods stay pending, or removes the taint. Running pods are not affected.
    pub(crate) fn set_scheduling_blocked(&self, is_blocked: bool) {
        let taints = is_blocked.then(|| json!([{"key": "full", "effect": "NoSchedule"}]));
        for node in self.list(NODE, None) {
            let name = node["metadata"]["name"].as_str().expect("a name");
            self.patch(NODE, ("", name), json!({"spec": {"taints": taints}}));
        }
    }

    /// Waits until `holds` returns `true`, and returns how long that took.
    pub(crate) async fn until(&self, what: &str, holds: impl Fn() -> bool) -> Duration {
        let started = Instant::now();
        while !holds() {
            if started.elapsed() > WAIT_TIMEOUT {
                for cluster in self.list(CLUSTER, None).iter().take(10) {
                    println!("{}: {}", cluster["metadata"]["name"], cluster["status"]);
                }
                panic!("timed out waiting until {what}");
            }
            sleep(POLL_INTERVAL).await;
        }
        started.elapsed()
    }

    /// Waits for a condition with this reason, and returns its message.
    pub(crate) async fn until_reason(&self, cluster: Key<'_>, reason: &str) -> String {
        let what = format!("{cluster:?} reports {reason}");
        self.until(&what, || self.message(cluster, reason).is_some()).await;
        self.message(cluster, reason).expect("the condition was just seen")
    }

    /// Waits until the cluster matches its current spec, and all its members are ready.
    pub(crate) async fn until_settled(&self, cluster: Key<'_>) {
        let is_settled = || {
            let object = self.get(CLUSTER, cluster);
            object["status"]["observedGeneration"] == object["metadata"]["generation"]
                && object["status"]["readyReplicas"] == object["spec"]["size"]
                && self.message(cluster, "UpToDate").is_some()
        };
        self.until(&format!("{cluster:?} matches its spec"), is_settled).await;
    }
}

/// Returns the spec of a one-member cluster that joins the etcd cluster at `host`.
pub(crate) fn joining_spec(host: &str) -> Value {
    let join = json!({"endpoints": [format!("http://{host}:2379")]});
    json!({"size": 1, "tls": false, "bootstrap": {"join": join}})
}

/// Returns the value of an operator metric that has no labels.
pub(crate) fn metric_value(metrics: &Metrics, name: &str) -> f64 {
    let (text, prefix) =
        (metrics.encode_text().expect("metrics"), format!("etcd_operator_{name} "));
    let value = text.lines().find_map(|line| line.strip_prefix(&prefix)?.parse().ok());
    value.unwrap_or_else(|| panic!("no metric {name} in:\n{text}"))
}
