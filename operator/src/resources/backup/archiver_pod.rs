//! Renders the log archiver pod, which streams every write to the backup store.
//!
//! Invariants: the pod always restarts and keeps no local state. It reads the store's credentials directly from the
//! user's Secret. No Service routes clients to it.

use std::collections::BTreeMap;

use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    agent_keys::encryption_recipient_args,
    agent_pod::{
        BACKUP_SOURCE_CLUSTER_LABEL, agent_container, agent_labels, base_agent_pod_spec,
        literal_env_vars, probe_for_admission_policies, to_strings,
    },
    agent_template as template,
    workload_identity::with_workload_identity,
};
pub(crate) use crate::agent::protocol::ARCHIVER_HTTP_PORT;
use crate::{
    api::{BackupOptions, Continuous},
    cluster::{desired::Desired, identity::ClusterIdentity},
    resources::{owner_reference, pod::push_to_array, tls},
    tls::hex,
};

/// The annotation with the hash of the rendered pod, used to detect an outdated archiver.
pub(crate) const ARCHIVER_POD_HASH_ANNOTATION: &str = "etcd.etcd.io/made-from";
/// The annotation that lets the cluster autoscaler evict the pod. The operator recreates it within seconds.
const SAFE_TO_EVICT_ANNOTATION: &str = "cluster-autoscaler.kubernetes.io/safe-to-evict";
/// The CPU and memory requests of the log archiver container. Its resource limits are copied from the etcd members.
const ARCHIVER_RESOURCE_REQUESTS: [(&str, &str); 2] = [("cpu", "10m"), ("memory", "32Mi")];

pub(crate) struct ArchiverPodInputs<'a> {
    /// The operator's image, which contains the log archiver.
    pub image: &'a str,
    /// Extra environment variables for the log archiver's container, not including the backup store's credentials.
    pub variables: &'a BTreeMap<String, String>,
    /// The cluster's `spec.backup`.
    pub options: &'a BackupOptions,
    /// Whether every member serves TLS.
    pub over_tls: bool,
    /// The number of quorum recoveries that the cluster has had.
    pub recoveries: u32,
}

#[must_use]
pub(crate) fn archiver_pod_name(identity: &ClusterIdentity) -> String {
    format!("{}-follow", identity.name)
}

/// Returns the name prefix of the full backups that the log archiver requests.
pub(crate) fn name_prefix_for_archiver_backups(cluster: &str) -> String {
    format!("{cluster}-log-")
}

/// Renders the log archiver pod. Returns `None` if continuous backup is disabled.
#[must_use]
pub(crate) fn archiver_pod(desired: &Desired, inputs: &ArchiverPodInputs<'_>) -> Option<Value> {
    let (identity, store) = (&desired.identity, &inputs.options.store);
    let arguments = archiver_arguments(identity, inputs, inputs.options.continuous.as_ref()?);
    let limits = desired.resources.limits.clone().unwrap_or_default();
    let resources =
        json!({"requests": BTreeMap::from(ARCHIVER_RESOURCE_REQUESTS), "limits": limits});
    let mut container = agent_container(inputs.image, &arguments, store, resources);
    let tls = inputs.over_tls.then(|| tls::agent_tls_env_vars(&identity.tls_secret_name()));
    for variable in tls.into_iter().flatten().chain(literal_env_vars(inputs.variables)) {
        push_to_array(&mut container["env"], variable);
    }
    container["ports"] = json!([{"name": "http", "containerPort": ARCHIVER_HTTP_PORT}]);
    container["readinessProbe"] =
        json!({"httpGet": {"path": "/readyz", "port": ARCHIVER_HTTP_PORT}, "periodSeconds": 5});
    container["livenessProbe"] = probe_for_admission_policies();
    let mut spec = base_agent_pod_spec(&desired.pod_template, store);
    spec["restartPolicy"] = json!("Always");
    spec["activeDeadlineSeconds"] = Value::Null;
    // An `emptyDir` volume would block `kubectl drain` by default, and the cluster autoscaler too.
    remove_staging_volume_from_list(&mut container["volumeMounts"]);
    remove_staging_volume_from_list(&mut spec["volumes"]);
    spec["containers"] = json!([container]);
    let labels = choose_labels_and_drop_unneeded_gate(desired, &mut spec);
    let annotations = template::inherited_annotations(&desired.pod_template);
    let annotations = annotations.map(|(key, value)| (key.as_str(), value.as_str()));
    let annotations: BTreeMap<_, _> =
        annotations.chain([(SAFE_TO_EVICT_ANNOTATION, "true")]).collect();
    let mut pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": archiver_pod_name(identity),
            "namespace": identity.namespace,
            "labels": labels,
            "annotations": annotations,
            "ownerReferences": [owner_reference(desired)],
        },
        "spec": spec,
    });
    if let Some(affinity) = template::preferred_node_affinity(&desired.pod_template) {
        pod["spec"]["affinity"] = affinity;
    }
    let common = template::common_metadata_for_other_pods(
        &desired.pod_template,
        &desired.common_metadata,
        identity,
    );
    crate::resources::user_metadata::add_user_metadata(&mut pod["metadata"], &common);
    let mut pod = with_workload_identity(pod, store);
    let hash = hex::encode(&Sha256::digest(pod.to_string())[..8]);
    pod["metadata"]["annotations"][ARCHIVER_POD_HASH_ANNOTATION] = json!(hash);
    Some(pod)
}

/// Returns the log archiver pod's labels, and removes the readiness gate from `spec` if the pod does not need it.
///
/// The pod must never receive etcd client traffic. If possible, it gets labels that the members' Services do not
/// select. Otherwise the readiness gate keeps it permanently unready. That is the second choice, because an unready pod
/// triggers the `KubePodNotReady` alert.
fn choose_labels_and_drop_unneeded_gate(
    desired: &Desired,
    spec: &mut Value,
) -> BTreeMap<String, String> {
    let (pod, own) = (&desired.pod_template, archiver_labels(&desired.identity));
    let member = desired.identity.labels();
    let apart = template::labels_not_selected_by_member_services(pod, own.clone(), &member);
    if let Some(fields) = spec.as_object_mut().filter(|_| apart.is_some()) {
        fields.remove("readinessGates");
    }
    apart.unwrap_or_else(|| template::agent_labels_distinct_from_members(pod, own, &member))
}

fn archiver_labels(identity: &ClusterIdentity) -> BTreeMap<String, String> {
    agent_labels("etcd-follow", &identity.name, [(BACKUP_SOURCE_CLUSTER_LABEL, &identity.name)])
}

/// Returns a copy of the log archiver `pod` with the user's pod labels added, or `None` if no label is missing. An
/// admission policy may require these labels. The copy also gets a readiness gate that never passes, so that a Service
/// that selects these labels sends it no traffic.
pub(crate) fn with_missing_user_labels_added(pod: &Value, desired: &Desired) -> Option<Value> {
    let (own, member) = (archiver_labels(&desired.identity), desired.identity.labels());
    let labels = template::agent_labels_distinct_from_members(&desired.pod_template, own, &member);
    labels.keys().find(|key| pod["metadata"]["labels"][key].is_null())?;
    let mut pod = pod.clone();
    for (key, value) in labels {
        if pod["metadata"]["labels"][&key].is_null() {
            pod["metadata"]["labels"][key] = json!(value);
        }
    }
    pod["spec"]["readinessGates"] = template::never_passing_readiness_gates();
    Some(pod)
}

fn remove_staging_volume_from_list(list: &mut Value) {
    if let Value::Array(items) = list {
        items.retain(|it| it["name"] != "staging");
    }
}

pub(crate) fn read_pod_hash_annotation(pod: &Value) -> Option<String> {
    pod["metadata"]["annotations"][ARCHIVER_POD_HASH_ANNOTATION].as_str().map(str::to_owned)
}

fn archiver_arguments(
    identity: &ClusterIdentity,
    inputs: &ArchiverPodInputs<'_>,
    continuous: &Continuous,
) -> Vec<String> {
    let [host, ..] = identity.client_dns_names();
    let store = json!(inputs.options.store).to_string();
    let cluster = identity.namespace_name_and_uid();
    let (recoveries, address) =
        (inputs.recoveries.to_string(), format!("[::]:{ARCHIVER_HTTP_PORT}"));
    let mut arguments = to_strings(["agent", "follow", "--member", &host, "--store", &store]);
    arguments.extend(to_strings(["--cluster", &cluster, "--recoveries", &recoveries]));
    arguments.extend(to_strings(["--http-address", &address]));
    let times = [
        ("--interval", continuous.interval_seconds()),
        ("--log-hours", continuous.retention_hours()),
    ];
    let times = times.into_iter().filter_map(|(flag, time)| Some((flag, time?)));
    arguments.extend(times.flat_map(|(flag, time)| [flag.to_owned(), time.to_string()]));
    arguments.extend(encryption_recipient_args(inputs.options.encryption.as_ref()));
    arguments
}

#[cfg(test)]
mod tests {
    use clap::Parser;
    use k8s_openapi::api::core::v1::Pod;

    use super::*;
    use crate::{
        agent::AgentCommand,
        api::{EtcdCluster, restore_target::RestoreTarget},
        cluster::desired::RestoreSource,
        resources::backup::agent_pod::restore_pod,
        validate::validate,
    };

    /// The subset of the operator's command line that agent pods use.
    #[derive(Parser)]
    struct CommandLine {
        #[command(subcommand)]
        agent: AgentCommand,
    }

    fn cluster_with_continuous_backup(continuous: Value) -> (Desired, BackupOptions) {
        let store = json!({"s3": {"bucket": "b", "credentialsSecretRef": {"name": "keys"}}});
        let cluster: EtcdCluster = serde_json::from_value(json!({
            "metadata": {"name": "demo", "namespace": "shop", "uid": "u1"},
            "spec": {"backup": {"store": store, "schedule": "0 * * * *", "continuous": continuous}},
        }))
        .expect("a cluster");
        let options = cluster.spec.backup.clone().expect("options");
        (validate(&cluster, "cluster.local").expect("a valid one"), options)
    }

    fn inputs(options: &BackupOptions) -> ArchiverPodInputs<'_> {
        static NO_VARIABLES: BTreeMap<String, String> = BTreeMap::new();
        let (image, variables) = ("operator", &NO_VARIABLES);
        ArchiverPodInputs { image, variables, options, over_tls: false, recoveries: 0 }
    }

    fn render_archiver_pod(continuous: Value, recoveries: u32) -> Option<Value> {
        let (desired, options) = cluster_with_continuous_backup(continuous);
        let source = ArchiverPodInputs { over_tls: true, recoveries, ..inputs(&options) };
        archiver_pod(&desired, &source)
    }

    fn parse_agent_command(pod: &Pod, initial: bool) -> AgentCommand {
        let spec = pod.spec.as_ref().expect("a spec");
        let inits = spec.init_containers.iter().flatten();
        let mut containers = inits.filter(|_| initial).chain(&spec.containers);
        let arguments = containers.next().and_then(|it| it.args.clone()).expect("arguments");
        // The first argument, `agent`, takes the place of the program name.
        CommandLine::try_parse_from(arguments).expect("a command line").agent
    }

    #[test]
    fn archiver_pod_reflects_the_spec() {
        assert_eq!(render_archiver_pod(Value::Null, 0), None);
        let rendered = render_archiver_pod(json!({"interval": "2s", "keep": "3d"}), 1)
            .expect("an archiver pod");
        let read: Pod = serde_json::from_value(rendered.clone()).expect("a pod");
        let AgentCommand::Follow(job) = parse_agent_command(&read, false) else {
            panic!("unexpected subcommand")
        };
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
        let again = |continuous, recoveries| {
            read_pod_hash_annotation(&render_archiver_pod(continuous, recoveries).expect("one"))
        };
        let hash = read_pod_hash_annotation(&rendered);
        assert_eq!(again(json!({"interval": "2s", "keep": "3d"}), 1), hash);
        assert_ne!(again(json!({"interval": "3s", "keep": "3d"}), 1), hash);
        assert_ne!(again(json!({"interval": "2s", "keep": "3d"}), 2), hash);
    }

    #[test]
    fn point_in_time_restore_searches_all_backups() {
        let (desired, options) = cluster_with_continuous_backup(json!({}));
        let source = RestoreSource {
            store: options.store,
            cluster: "shop/demo/u1".to_owned(),
            backup: "@812344".to_owned(),
            to: Some(RestoreTarget::Revision(812_344)),
            ..RestoreSource::default()
        };
        let now = "2026-12-20T06:00:00Z".parse().expect("a time");
        let pod = restore_pod(&desired, "operator", &BTreeMap::new(), &source, now);
        let pod = serde_json::from_value(pod).expect("a pod");
        let AgentCommand::Fetch(job) = parse_agent_command(&pod, true) else {
            panic!("unexpected subcommand")
        };
        assert_eq!((job.from.as_str(), job.by_name), ("latest", false));
        assert_eq!(job.to, Some(RestoreTarget::Revision(812_344)));
    }

    #[test]
    fn archiver_is_ready_only_without_member_labels() {
        let (mut desired, options) = cluster_with_continuous_backup(json!({}));
        let source = inputs(&options);
        let plain = archiver_pod(&desired, &source).expect("a pod");
        let fallback =
            with_missing_user_labels_added(&plain, &desired).expect("it lacks the instance label");
        assert_eq!(fallback["metadata"]["labels"]["app.kubernetes.io/instance"], "demo");
        assert_eq!(with_missing_user_labels_added(&fallback, &desired), None);

        let labels = [("example.com/role", "etcd"), ("sidecar.istio.io/inject", "false")];
        desired.pod_template.metadata.labels =
            labels.map(|(k, v)| (k.to_owned(), v.to_owned())).into();
        let pod = archiver_pod(&desired, &source).expect("a pod");
        assert_eq!(pod["spec"].get("readinessGates"), None);
        let labels = &pod["metadata"]["labels"];
        assert_eq!(labels["sidecar.istio.io/inject"], "false");
        assert_eq!(labels.get("example.com/role"), None);
        assert_eq!(labels.get("app.kubernetes.io/instance"), None);

        let fallback = with_missing_user_labels_added(&pod, &desired).expect("the user has labels");
        assert_eq!(fallback["metadata"]["labels"]["example.com/role"], "etcd");
        assert!(fallback["spec"]["readinessGates"][0].is_object());
        assert_eq!(read_pod_hash_annotation(&fallback), read_pod_hash_annotation(&pod));
    }

    #[test]
    fn archiver_keeps_label_required_by_anti_affinity() {
        let (mut desired, options) = cluster_with_continuous_backup(json!({}));
        let not_members =
            json!({"key": "app.kubernetes.io/instance", "operator": "NotIn", "values": ["demo"]});
        let term = json!({"topologyKey": "kubernetes.io/hostname", "labelSelector": {"matchExpressions": [not_members]}});
        let affinity =
            json!({"podAntiAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": [term]}});
        desired.pod_template.affinity = serde_json::from_value(affinity).expect("an affinity");
        let source = inputs(&options);
        let pod = archiver_pod(&desired, &source).expect("a pod");
        assert_eq!(pod["metadata"]["labels"]["app.kubernetes.io/instance"], "demo");
        assert!(pod["spec"]["readinessGates"][0].is_object());
    }

    #[test]
    fn agent_pods_have_probes_and_leave_a_failed_node_whatever_the_members_tolerate() {
        let (mut desired, options) = cluster_with_continuous_backup(json!({}));
        desired.pod_template.tolerations =
            serde_json::from_value(json!([{"operator": "Exists"}])).expect("tolerations");
        let (source, now) = (RestoreSource::default(), jiff::Timestamp::UNIX_EPOCH);
        let restore = restore_pod(&desired, "operator", &BTreeMap::new(), &source, now);
        assert!(restore["spec"]["initContainers"][0]["livenessProbe"].is_null());
        for pod in [archiver_pod(&desired, &inputs(&options)).expect("a pod"), restore] {
            let tolerations = pod["spec"]["tolerations"].as_array().expect("tolerations").iter();
            let limits: Vec<_> = tolerations.map(|it| it["tolerationSeconds"].as_i64()).collect();
            assert_eq!(limits, [Some(30), Some(30), None]);
            let container = &pod["spec"]["containers"][0];
            assert!(container["readinessProbe"].is_object());
            assert!(container["livenessProbe"]["tcpSocket"].is_object());
        }
    }
}
