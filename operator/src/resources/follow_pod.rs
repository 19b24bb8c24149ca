//! Renders the log archiver pod, which streams every write to the backup store.
//!
//! Invariants: the pod always restarts and keeps no local state. It reads the store's credentials directly from the
//! user's Secret. No Service routes clients to it.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    agent_identity::identified,
    agent_keys::recipients,
    agent_pod::{CLUSTER_LABEL, container, labels, plain, push, spec, words},
    agent_template as template, owner, tls,
};
use crate::{
    api::{BackupOptions, Continuous},
    desired::Desired,
    hex,
    identity::Identity,
};

/// The annotation with the hash of the rendered pod, used to detect an outdated archiver.
pub(crate) const MADE_FROM: &str = "etcd.etcd.io/made-from";
/// The annotation that lets the cluster autoscaler evict the pod. The operator recreates it within seconds.
const SAFE_TO_EVICT: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
/// The port of the log archiver's HTTP status endpoint.
pub(crate) const PORT: u16 = 8080;
/// The log archiver's resource requests. Its limits are those of a member.
const LITTLE: [(&str, &str); 2] = [("cpu", "10m"), ("memory", "32Mi")];

/// The inputs for rendering the log archiver pod.
pub struct FollowSource<'a> {
    /// The operator's image, which contains the log archiver.
    pub image: &'a str,
    /// Environment variables besides the credentials.
    pub variables: &'a BTreeMap<String, String>,
    /// The cluster's `spec.backup`.
    pub options: &'a BackupOptions,
    /// Whether every member serves TLS.
    pub over_tls: bool,
    /// The number of quorum recoveries that the cluster has had.
    pub recoveries: u32,
}

/// Returns the name of the cluster's log archiver pod.
#[must_use]
pub fn follow_pod_name(identity: &Identity) -> String {
    format!("{}-follow", identity.name)
}

/// Returns the name prefix of the full backups that the log archiver requests.
pub(crate) fn log_backup_prefix(cluster: &str) -> String {
    format!("{cluster}-log-")
}

/// Renders the log archiver pod. Returns `None` if continuous backup is disabled.
#[must_use]
pub fn follow_pod(desired: &Desired, from: &FollowSource<'_>) -> Option<Value> {
    let (identity, store) = (&desired.identity, &from.options.store);
    let arguments = arguments(identity, from, from.options.continuous.as_ref()?);
    let limits = desired.resources.limits.clone().unwrap_or_default();
    let resources = json!({"requests": BTreeMap::from(LITTLE), "limits": limits});
    let mut container = container(from.image, &arguments, store, resources);
    let tls = from.over_tls.then(|| tls::environment(&identity.tls_secret()));
    for variable in tls.into_iter().flatten().chain(plain(from.variables)) {
        push(&mut container["env"], variable);
    }
    container["ports"] = json!([{"name": "http", "containerPort": PORT}]);
    container["readinessProbe"] =
        json!({"httpGet": {"path": "/readyz", "port": PORT}, "periodSeconds": 5});
    let mut spec = spec(&desired.pod_template, store);
    spec["restartPolicy"] = json!("Always");
    spec["activeDeadlineSeconds"] = Value::Null;
    // An `emptyDir` volume would block `kubectl drain` by default, and the cluster autoscaler too.
    without_staging(&mut container["volumeMounts"]);
    without_staging(&mut spec["volumes"]);
    spec["containers"] = json!([container]);
    let labels = choose_labels(desired, &mut spec);
    let annotations = template::annotations(&desired.pod_template);
    let annotations = annotations.map(|(key, value)| (key.as_str(), value.as_str()));
    let annotations: BTreeMap<_, _> = annotations.chain([(SAFE_TO_EVICT, "true")]).collect();
    let mut pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": follow_pod_name(identity),
            "namespace": identity.namespace,
            "labels": labels,
            "annotations": annotations,
            "ownerReferences": [owner(desired)],
        },
        "spec": spec,
    });
    if let Some(affinity) = template::affinity_beside(&desired.pod_template) {
        pod["spec"]["affinity"] = affinity;
    }
    let mut pod = identified(pod, store);
    let hash = hex::encoded(&Sha256::digest(pod.to_string())[..8]);
    pod["metadata"]["annotations"][MADE_FROM] = json!(hash);
    Some(pod)
}

/// Returns the pod's labels, and removes the readiness gate from `spec` if no Service can select them. A running pod
/// that is never ready fires the `KubePodNotReady` alert.
fn choose_labels(desired: &Desired, spec: &mut Value) -> BTreeMap<String, String> {
    let (pod, own) = (&desired.pod_template, own_labels(&desired.identity));
    let member = desired.identity.labels();
    let apart = template::labels_apart(pod, own.clone(), &member);
    if let Some(fields) = spec.as_object_mut().filter(|_| apart.is_some()) {
        fields.remove("readinessGates");
    }
    apart.unwrap_or_else(|| template::labels_beside(pod, own, &member))
}

fn own_labels(identity: &Identity) -> BTreeMap<String, String> {
    labels("etcd-follow", &identity.name, [(CLUSTER_LABEL, &identity.name)])
}

/// Returns the pod with the labels of a backup pod added, for admission policies that require them. A Service may then
/// select it, so it never becomes ready. Returns `None` if it already has them.
pub(crate) fn with_user_labels(pod: &Value, desired: &Desired) -> Option<Value> {
    let (identity, own) = (&desired.identity, own_labels(&desired.identity));
    let labels = template::labels_beside(&desired.pod_template, own, &identity.labels());
    labels.keys().find(|key| pod["metadata"]["labels"][key].is_null())?;
    let mut pod = pod.clone();
    for (key, value) in labels {
        if pod["metadata"]["labels"][&key].is_null() {
            pod["metadata"]["labels"][key] = json!(value);
        }
    }
    pod["spec"]["readinessGates"] = template::never_ready();
    Some(pod)
}

fn without_staging(named: &mut Value) {
    if let Value::Array(items) = named {
        items.retain(|it| it["name"] != "staging");
    }
}

/// Returns the hash annotation of a rendered log archiver pod.
pub(crate) fn made_from(pod: &Value) -> Option<String> {
    pod["metadata"]["annotations"][MADE_FROM].as_str().map(str::to_owned)
}

fn arguments(identity: &Identity, from: &FollowSource<'_>, how: &Continuous) -> Vec<String> {
    let service = identity.client_service();
    let host = format!("{service}.{}.svc.{}", identity.namespace, identity.domain);
    let mut arguments = words([
        "agent",
        "follow",
        "--member",
        &host,
        "--store",
        &json!(from.options.store).to_string(),
        "--cluster",
        &identity.full_name(),
        "--recoveries",
        &from.recoveries.to_string(),
        "--http-address",
        &format!("[::]:{PORT}"),
    ]);
    let times = [("--interval", how.seconds()), ("--log-hours", how.hours())];
    let times = times.into_iter().filter_map(|(flag, time)| Some((flag, time?)));
    arguments.extend(times.flat_map(|(flag, time)| [flag.to_owned(), time.to_string()]));
    arguments.extend(recipients(from.options));
    arguments
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use k8s_openapi::api::core::v1::Pod;

    use super::*;
    use crate::{
        agent::Agent, api::EtcdCluster, desired::RestoreSource, moment::Moment,
        resources::agent_pod::restore_pod, validate::validate,
    };

    /// The subset of the operator's command line that agent pods use.
    #[derive(Parser)]
    struct CommandLine {
        #[command(subcommand)]
        agent: Agent,
    }

    fn cluster(continuous: Value) -> (Desired, BackupOptions) {
        let store = json!({"s3": {"bucket": "b", "credentialsSecretRef": {"name": "keys"}}});
        let cluster: EtcdCluster = serde_json::from_value(json!({
            "metadata": {"name": "demo", "namespace": "shop", "uid": "u1"},
            "spec": {"backup": {"store": store, "schedule": "0 * * * *", "continuous": continuous}},
        }))
        .expect("a cluster");
        let options = cluster.spec.backup.clone().expect("options");
        (validate(&cluster, "cluster.local").expect("a valid one"), options)
    }

    fn pod(continuous: Value, recoveries: u32) -> Option<Value> {
        let (desired, options) = cluster(continuous);
        let (image, variables) = ("operator", &BTreeMap::new());
        let options = &options;
        let source = FollowSource { image, variables, options, over_tls: true, recoveries };
        follow_pod(&desired, &source)
    }

    fn job(pod: &Pod, initial: bool) -> Agent {
        let spec = pod.spec.as_ref().expect("a spec");
        let inits = spec.init_containers.iter().flatten();
        let mut containers = inits.filter(|_| initial).chain(&spec.containers);
        let words = containers.next().and_then(|it| it.args.clone()).expect("arguments");
        // The first argument, `agent`, takes the place of the program name.
        CommandLine::try_parse_from(words).expect("a command line").agent
    }

    #[test]
    fn a_follower_is_told_what_its_user_wants() {
        assert_eq!(pod(Value::Null, 0), None);
        let rendered = pod(json!({"interval": "2s", "keep": "3d"}), 1).expect("an archiver pod");
        let read: Pod = serde_json::from_value(rendered.clone()).expect("a pod");
        let Agent::Follow(job) = job(&read, false) else { panic!("unexpected subcommand") };
        assert_eq!(job.member, "demo-client.shop.svc.cluster.local");
        assert_eq!((job.interval, job.log_hours, job.recoveries), (2, Some(72), 1));
        assert_eq!(job.cluster.to_string(), "shop/demo/u1");
        let spec = read.spec.expect("a spec");
        assert_eq!(spec.restart_policy.as_deref(), Some("Always"));
        assert_eq!(spec.active_deadline_seconds, None);
        assert_eq!(read.metadata.owner_references.expect("an owner")[0].uid, "u1");
        let variables = spec.containers[0].env.iter().flatten().map(|it| it.name.as_str());
        let variables: Vec<&str> = variables.collect();
        assert!(["AWS_ACCESS_KEY_ID", "ETCD_CERT"].iter().all(|it| variables.contains(it)));
        // The hash changes only when the inputs do.
        let again = |continuous, recoveries| made_from(&pod(continuous, recoveries).expect("one"));
        assert_eq!(again(json!({"interval": "2s", "keep": "3d"}), 1), made_from(&rendered));
        assert_ne!(again(json!({"interval": "3s", "keep": "3d"}), 1), made_from(&rendered));
        assert_ne!(again(json!({"interval": "2s", "keep": "3d"}), 2), made_from(&rendered));
    }

    #[test]
    fn a_moment_in_place_of_a_cluster_is_looked_for_in_all_that_it_has_stored() {
        let (desired, options) = cluster(json!({}));
        let source = RestoreSource {
            store: options.store,
            cluster: "shop/demo/u1".to_owned(),
            backup: "@812344".to_owned(),
            to: Some(Moment::Revision(812_344)),
            ..RestoreSource::default()
        };
        let now = "2026-12-20T06:00:00Z".parse().expect("a time");
        let pod = restore_pod(&desired, "operator", &BTreeMap::new(), &source, now);
        let pod = serde_json::from_value(pod).expect("a pod");
        let Agent::Fetch(job) = job(&pod, true) else { panic!("unexpected subcommand") };
        assert_eq!((job.from.as_str(), job.by_name), ("latest", false));
        assert_eq!(job.to, Some(Moment::Revision(812_344)));
    }

    #[test]
    fn it_becomes_ready_unless_it_has_labels_by_which_members_are_selected() {
        let (mut desired, options) = cluster(json!({}));
        let (image, variables, options) = ("operator", &BTreeMap::new(), &options);
        let source = FollowSource { image, variables, options, over_tls: false, recoveries: 0 };
        let plain = follow_pod(&desired, &source).expect("a pod");
        let fallback = with_user_labels(&plain, &desired).expect("it lacks the instance label");
        assert_eq!(fallback["metadata"]["labels"]["app.kubernetes.io/instance"], "demo");
        assert_eq!(with_user_labels(&fallback, &desired), None);

        let labels = [("example.com/role", "etcd"), ("sidecar.istio.io/inject", "false")];
        desired.pod_template.metadata.labels =
            labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        let pod = follow_pod(&desired, &source).expect("a pod");
        assert_eq!(pod["spec"].get("readinessGates"), None);
        let labels = &pod["metadata"]["labels"];
        assert_eq!(labels["sidecar.istio.io/inject"], "false");
        assert_eq!(labels.get("example.com/role"), None);
        assert_eq!(labels.get("app.kubernetes.io/instance"), None);

        let fallback = with_user_labels(&pod, &desired).expect("the user has labels");
        assert_eq!(fallback["metadata"]["labels"]["example.com/role"], "etcd");
        assert!(fallback["spec"]["readinessGates"][0].is_object());
        assert_eq!(made_from(&fallback), made_from(&pod));
    }

    #[test]
    fn it_keeps_a_label_that_the_members_anti_affinity_requires_on_their_nodes() {
        let (mut desired, options) = cluster(json!({}));
        let others =
            json!({"key": "app.kubernetes.io/instance", "operator": "NotIn", "values": ["demo"]});
        let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchExpressions": [others]}});
        let affinity =
            json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
        desired.pod_template.affinity = serde_json::from_value(affinity).expect("an affinity");
        let (image, variables, options) = ("operator", &BTreeMap::new(), &options);
        let source = FollowSource { image, variables, options, over_tls: false, recoveries: 0 };
        let pod = follow_pod(&desired, &source).expect("a pod");
        assert_eq!(pod["metadata"]["labels"]["app.kubernetes.io/instance"], "demo");
        assert!(pod["spec"]["readinessGates"][0].is_object());
    }
}
