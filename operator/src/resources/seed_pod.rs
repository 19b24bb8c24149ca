//! Renders seed pods. A seed pod creates the data directory for one member of a new cluster, before the StatefulSet
//! exists.
//!
//! The seed pod runs etcd once with `initial-cluster-state: new`, cut off from clients and peers. The member itself
//! always starts with `existing`. So a member that later loses its data cannot bootstrap a second cluster.
//!
//! A seed pod is scheduled like a member, because the member's volume is provisioned where the seed pod runs. It stays
//! until its member is scheduled, and attracts that member to its node.
//!
//! `etcdutl` cannot replace etcd here. Some images lack it. It also exits when done, and anti-affinity ignores finished
//! pods, so the volumes could end up on one node.

use std::collections::BTreeSet;

use serde_json::{Value, json};

use super::{
    VELERO_EXCLUDE_LABEL, annotation_patch,
    backup::agent_template::common_metadata_for_other_pods,
    backup::agent_template::never_passing_readiness_gates,
    member_config, metadata_with_velero_exclude_label,
    pod::{self, HOSTNAME_LABEL, MEMBER_OF_LABEL, POD_INDEX_LABEL},
};
use crate::{
    api::mounts::CONFIG_VOLUME,
    cluster::{
        desired::Desired,
        identity::{ClusterIdentity, METRICS_PORT, compute_etcd_cluster_id, data_dir},
    },
};

/// The PVC annotation that records `spec.size` and the pod template hash at the time the PVC was created.
pub(crate) const SPEC_AT_PVC_CREATION_ANNOTATION: &str = "etcd.etcd.io/first-seed";

/// The PVC annotation that makes a cluster bootstrap with fewer members than `spec.size` ([`InitialMemberLimit`]).
///
/// Its value is `MEMBER_COUNT/HASH[/NODE...]`, where `HASH` is [`cluster_size_with_template_hash`]. Editing the size or
/// the pod template changes the hash, which cancels the limit.
pub(crate) const INITIAL_MEMBER_LIMIT_ANNOTATION: &str = "etcd.etcd.io/seed-limit";

/// The annotation on a seed pod (which initializes a member's volume) that records the etcd cluster ID and PVC UID.
pub(crate) const SEED_CLUSTER_AND_PVC_ID_ANNOTATION: &str = "etcd.etcd.io/seed-inputs";

pub(crate) const SEED_MEMBER_ID_ANNOTATION: &str = "etcd.etcd.io/seed-member";

/// A listen URL that is unreachable from outside the pod: loopback, on a port that the kernel chooses.
const LOOPBACK_ONLY_LISTEN_URL: &str = "http://127.0.0.1:0";

/// Environment variables that keep etcd from reaching its peers. They route its outgoing connections through an HTTP
/// proxy address on which nothing listens.
pub(super) const UNREACHABLE_PROXY_ENV: [(&str, &str); 4] = [
    ("HTTP_PROXY", "http://127.0.0.1:1"),
    ("HTTPS_PROXY", "http://127.0.0.1:1"),
    ("NO_PROXY", ""),
    ("no_proxy", ""),
];

/// Returns the name of the pod that initializes a member's data directory. The `-seed` suffix avoids a clash with the
/// member pods of other clusters, whose names end in a number.
pub(crate) fn seed_pod_name(identity: &ClusterIdentity, ordinal: u32) -> String {
    format!("{}-seed", identity.member_name(ordinal))
}

pub(crate) fn cluster_size_with_template_hash(desired: &Desired) -> String {
    format!("{}-{}", desired.size, desired.template_hash)
}

/// The decision to bootstrap with fewer members. The PVCs that belong to the smaller cluster carry it as an annotation.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct InitialMemberLimit {
    pub(crate) members: u32,
    /// The nodes on which seed pods were scheduled but none finished.
    pub(crate) slow_nodes: BTreeSet<String>,
}

impl InitialMemberLimit {
    /// Parses an [`INITIAL_MEMBER_LIMIT_ANNOTATION`]. Returns `None` if it is invalid, or was set for another spec.
    pub(crate) fn parse(desired: &Desired, annotation: &str) -> Option<Self> {
        let mut parts = annotation.split('/');
        let members = parts.next()?.parse().ok().filter(|it| (1..desired.size).contains(it))?;
        (parts.next()? == cluster_size_with_template_hash(desired))
            .then(|| Self { members, slow_nodes: parts.map(str::to_owned).collect() })
    }

    pub(crate) fn to_annotation(&self, desired: &Desired) -> String {
        let head = [self.members.to_string(), cluster_size_with_template_hash(desired)];
        head.into_iter().chain(self.slow_nodes.iter().cloned()).collect::<Vec<_>>().join("/")
    }
}

pub(crate) fn patch_to_limit_initial_size(uid: &str, resource_version: &str, limit: &str) -> Value {
    annotation_patch(uid, resource_version, json!({INITIAL_MEMBER_LIMIT_ANNOTATION: limit}))
}

/// The initial membership of a new cluster, shared by all seed pods of one bootstrap attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialCluster {
    pub members: u32,
    /// etcd's `initial-cluster-token`, from which it derives all IDs.
    token: String,
    pub(crate) limit: Option<InitialMemberLimit>,
    /// Nodes whose kubelet did not start a seed pod.
    failed_nodes: Vec<String>,
}

impl InitialCluster {
    /// Computes the member count and `initial-cluster-token` for an attempt to bootstrap the cluster.
    ///
    /// `initial_specs` holds each PVC's [`SPEC_AT_PVC_CREATION_ANNOTATION`], which identifies the spec that the PVC was created
    /// for. A spec edit or a `limit` changes the token, so that data from an earlier attempt is not reused.
    pub(crate) fn new<'a>(
        desired: &Desired,
        mut initial_specs: impl Iterator<Item = Option<&'a str>>,
        limit: Option<InitialMemberLimit>,
    ) -> Self {
        let (uid, spec) = (&desired.identity.uid, cluster_size_with_template_hash(desired));
        let members = limit.as_ref().map_or(desired.size, |it| it.members);
        let is_first = members == desired.size && initial_specs.all(|it| it == Some(&spec));
        // A spec edit or a limit changes the token, and with it the member IDs and data directory names. So the
        // directories of an earlier attempt are not reused. They may be incomplete, or have another member list or etcd
        // version.
        let token = if is_first { uid.clone() } else { format!("{uid}-{members}-{spec}") };
        Self { members, token, limit, failed_nodes: Vec::new() }
    }

    pub(crate) fn avoiding(self, failed_nodes: Vec<String>) -> Self {
        Self { failed_nodes, ..self }
    }

    /// Returns the initial membership of a new EtcdCluster that is restored from a backup.
    pub(crate) fn for_restore_from_backup(identity: &ClusterIdentity, backup: &str) -> Self {
        let token = identity.cluster_token_for_restore(backup, None);
        Self { members: 1, token, limit: None, failed_nodes: Vec::new() }
    }

    pub(crate) fn member_id(&self, identity: &ClusterIdentity, ordinal: u32) -> u64 {
        identity.member_id(ordinal, &self.token)
    }

    pub(crate) fn cluster_id(&self, identity: &ClusterIdentity) -> u64 {
        compute_etcd_cluster_id((0..self.members).map(|it| self.member_id(identity, it)).collect())
    }

    /// Returns `CLUSTER_ID/PVC_UID`, the expected value of the `seed-inputs` annotation on the pod that initializes a
    /// member's volume (the seed pod). A seed pod with a different value is outdated.
    #[must_use]
    pub fn cluster_id_and_pvc_uid_annotation(&self, desired: &Desired, claim_uid: &str) -> String {
        format!("{:x}/{claim_uid}", self.cluster_id(&desired.identity))
    }
}

pub(crate) fn render_seed_pod(
    desired: &Desired,
    cluster: &InitialCluster,
    ordinal: u32,
    claim_uid: &str,
) -> Value {
    let identity = &desired.identity;
    let mut template = pod::template_for_members_and_seeds(desired);
    let mut metadata = seed_pod_metadata(desired, ordinal, &template);
    metadata["annotations"][SEED_CLUSTER_AND_PVC_ID_ANNOTATION] =
        json!(cluster.cluster_id_and_pvc_uid_annotation(desired, claim_uid));
    metadata["annotations"][SEED_MEMBER_ID_ANNOTATION] =
        json!(format!("{:x}", cluster.member_id(identity, ordinal)));
    let mut spec = template["spec"].take();
    spec["restartPolicy"] = json!("Never");
    spec["hostname"] = json!(identity.member_name(ordinal));
    spec["subdomain"] = json!(identity.peer_service_name());
    // The pod has the members' labels, so Services would select it.
    spec["readinessGates"] = never_passing_readiness_gates();
    attract_member(&mut spec["affinity"], identity, ordinal);
    avoid_slow_nodes(&mut spec["affinity"], cluster);
    add_volumes(&mut spec, identity, ordinal);
    let arguments = seed_etcd_arguments(identity, cluster, ordinal);
    isolate_etcd_container_of_seed_pod(&mut spec["containers"][0], arguments);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
}

fn seed_pod_metadata(desired: &Desired, ordinal: u32, template: &Value) -> Value {
    let identity = &desired.identity;
    let mut metadata =
        metadata_with_velero_exclude_label(desired, &seed_pod_name(identity, ordinal));
    for field in ["labels", "annotations"] {
        for (key, value) in template["metadata"][field].as_object().into_iter().flatten() {
            metadata[field][key] = value.clone();
        }
    }

    // The user's init containers may read these, as well as the host name.
    metadata["labels"][POD_INDEX_LABEL] = json!(ordinal.to_string());
    metadata["labels"]["statefulset.kubernetes.io/pod-name"] = json!(identity.member_name(ordinal));
    metadata
}

/// Returns the patch that removes the members' labels from a seed pod, so that their anti-affinity, spread constraints
/// and Services ignore it. The pod keeps the label that the operator's watch selects, and those that a policy may require.
pub(crate) fn patch_to_remove_member_labels(desired: &Desired, ordinal: u32, uid: &str) -> Value {
    let metadata =
        seed_pod_metadata(desired, ordinal, &pod::template_for_members_and_seeds(desired));
    let common = common_metadata_for_other_pods(
        &desired.pod_template,
        &desired.common_metadata,
        &desired.identity,
    );
    let is_kept = |key: &str| {
        ["app.kubernetes.io/managed-by", VELERO_EXCLUDE_LABEL].contains(&key)
            || common.labels.contains_key(key)
    };
    let keys = metadata["labels"].as_object().into_iter().flat_map(|it| it.keys());
    let removed: Value = keys.filter(|it| !is_kept(it)).map(|it| (it, Value::Null)).collect();
    json!({"metadata": {"uid": uid, "labels": removed}})
}

/// Makes a seed pod's `affinity` attract its member, and repel none of the cluster's members.
///
/// The scheduler also applies the terms of running pods to a new pod. So the seed pod's copy of the anti-affinity would
/// cancel the attraction or, if it is required, forbid the node.
fn attract_member(affinity: &mut Value, identity: &ClusterIdentity, ordinal: u32) {
    let no_member = json!({"key": MEMBER_OF_LABEL, "operator": "NotIn", "values": [identity.uid]});
    let lists =
        affinity["podAntiAffinity"].as_object_mut().into_iter().flat_map(|it| it.values_mut());
    for term in lists.filter_map(Value::as_array_mut).flatten() {
        let is_preferred = term["podAffinityTerm"].is_object();
        let path = if is_preferred { "/podAffinityTerm/labelSelector" } else { "/labelSelector" };
        if let Some(selector) = term.pointer_mut(path).filter(|it| it.is_object()) {
            pod::push_to_optional_array(&mut selector["matchExpressions"], no_member.clone());
        }
    }
    let labels = json!({MEMBER_OF_LABEL: identity.uid, POD_INDEX_LABEL: ordinal.to_string()});
    let member = json!({"topologyKey": HOSTNAME_LABEL, "labelSelector": {"matchLabels": labels}});
    pod::add_preference(&mut affinity["podAffinity"], "podAffinityTerm", member);
}

/// Steers a seed pod away from the nodes that held up an earlier attempt. This is only a preference, because such a
/// node may have recovered, and may be the only one that fits.
fn avoid_slow_nodes(affinity: &mut Value, cluster: &InitialCluster) {
    // A requirement on a field takes only one value.
    let avoid = |node| json!({"key": "metadata.name", "operator": "NotIn", "values": [node]});
    let slow_nodes = cluster.limit.iter().flat_map(|it| &it.slow_nodes);
    let fields: Vec<_> = slow_nodes.chain(&cluster.failed_nodes).map(avoid).collect();
    if !fields.is_empty() {
        let term = json!({"matchFields": fields});
        pod::add_preference(&mut affinity["nodeAffinity"], "preference", term);
    }
}

/// Adds the member's PVC to the pod `spec`. The members' ConfigMap, which does not exist yet, stays as an optional
/// volume that the etcd container does not mount.
///
/// The kubelet watches every ConfigMap that a pod refers to, but waits only for those that are mounted. Starting the
/// watch takes up to two seconds if the node authorizer has not seen the pod yet. So the seed pod starts the watch
/// without waiting for it, and a member that reaches the node before the seed pod has terminated usually reuses it.
fn add_volumes(spec: &mut Value, identity: &ClusterIdentity, ordinal: u32) {
    if let Some(mounts) = spec["containers"][0]["volumeMounts"].as_array_mut() {
        mounts.retain(|it| it["name"] != CONFIG_VOLUME);
    }
    let Some(volumes) = spec["volumes"].as_array_mut() else { return };
    for volume in volumes.iter_mut().filter(|it| it["name"] == CONFIG_VOLUME) {
        volume["configMap"]["optional"] = json!(true);
    }
    let claim = json!({"claimName": identity.pvc_name(ordinal)});
    volumes.push(json!({"name": identity.data_volume_name(), "persistentVolumeClaim": claim}));
}

fn isolate_etcd_container_of_seed_pod(etcd: &mut Value, arguments: Vec<String>) {
    // Since 3.5.6, etcd needs neither its peers nor DNS to bootstrap.
    if let Some(variables) = etcd["env"].as_array_mut() {
        variables.retain(|it| UNREACHABLE_PROXY_ENV.iter().all(|(name, _)| it["name"] != *name));
        let proxy = UNREACHABLE_PROXY_ENV.map(|(name, it)| json!({"name": name, "value": it}));
        variables.extend(proxy);
    }
    // A lifecycle hook may wait for a member that serves. etcd ignores ETCD_* variables only when it reads a
    // configuration file.
    if let Some(fields) = etcd.as_object_mut() {
        for field in ["startupProbe", "lifecycle", "envFrom"] {
            fields.remove(field);
        }
    }
    // A PodMonitor finds the metrics port by name, and would raise alerts for a member without a leader.
    for port in etcd["ports"].as_array_mut().into_iter().flatten().filter_map(Value::as_object_mut)
    {
        port.remove("name");
    }
    etcd["args"] = json!(arguments);
    // A fallback for when the operator cannot read the seed's metrics. The delay avoids an early readiness change,
    // which would slow the pod's deletion.
    etcd["readinessProbe"] = json!({
        "httpGet": {"path": "/metrics", "port": METRICS_PORT, "scheme": "HTTP"},
        "initialDelaySeconds": 3,
        "periodSeconds": 1,
        "timeoutSeconds": 2,
    });
    // Only for admission policies that require the probe. The members' probe would kill etcd for not serving.
    etcd["livenessProbe"] =
        json!({"httpGet": etcd["readinessProbe"]["httpGet"], "initialDelaySeconds": 3600});
}

fn seed_etcd_arguments(
    identity: &ClusterIdentity,
    cluster: &InitialCluster,
    ordinal: u32,
) -> Vec<String> {
    let peers = member_config::format_initial_cluster(identity, 0..cluster.members);
    vec![
        format!("--name={}", identity.member_name(ordinal)),
        format!("--data-dir={}", data_dir(cluster.member_id(identity, ordinal))),
        format!("--initial-cluster={peers}"),
        "--initial-cluster-state=new".to_owned(),
        format!("--initial-cluster-token={}", cluster.token),
        format!("--initial-advertise-peer-urls={}", identity.peer_url(ordinal)),
        format!("--advertise-client-urls={}", identity.client_url(ordinal)),
        format!("--listen-client-urls={LOOPBACK_ONLY_LISTEN_URL}"),
        format!("--listen-peer-urls={LOOPBACK_ONLY_LISTEN_URL}"),
        format!("--listen-metrics-urls=http://0.0.0.0:{METRICS_PORT}"),
        // The longest timeout that etcd accepts, to postpone elections. A single member still elects itself within a
        // minute, because etcd always advances its ticks. That is harmless: no client can reach it.
        "--election-timeout=50000".to_owned(),
        "--heartbeat-interval=5000".to_owned(),
        "--initial-election-tick-advance=false".to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::validate::validate;

    const PREFERRED: &str = "preferredDuringSchedulingIgnoredDuringExecution";
    const REQUIRED: &str = "requiredDuringSchedulingIgnoredDuringExecution";

    fn with_affinity(affinity: &Value) -> Desired {
        let cluster = json!({
            "metadata": {"name": "demo", "namespace": "n", "uid": "u-1"},
            "spec": {"size": 3, "podTemplate": {"affinity": affinity, "metadata": {"labels": {"a": "b"}}}},
        });
        let cluster = serde_json::from_value(cluster).expect("a cluster");
        validate(&cluster, "cluster.local").expect("a valid spec")
    }

    /// Renders the seed pod and the member with ordinal 1.
    fn seed_and_member(affinity: &Value, limit: Option<InitialMemberLimit>) -> (Value, Value) {
        let desired = with_affinity(affinity);
        let first = InitialCluster::new(&desired, std::iter::empty(), limit);
        let mut member = pod::member_pod_template(&desired);
        member["metadata"]["labels"][POD_INDEX_LABEL] = json!("1");
        (render_seed_pod(&desired, &first, 1, "pvc"), member)
    }

    /// Evaluates a pod affinity term whose expressions are all `NotIn`.
    fn selects(term: &Value, pod: &Value) -> bool {
        let (selector, labels) = (&term["labelSelector"], &pod["metadata"]["labels"]);
        let mut equal = selector["matchLabels"].as_object().into_iter().flatten();
        let mut not_in = selector["matchExpressions"].as_array().into_iter().flatten();
        equal.all(|(key, value)| labels[key] == *value)
            && not_in.all(|it| labels[it["key"].as_str().expect("a key")] != it["values"][0])
    }

    #[test]
    fn a_seed_pod_attracts_its_member_and_neither_repels_the_other() {
        let labels = json!({"app.kubernetes.io/instance": "demo"});
        let term = json!({"topologyKey": "zone", "labelSelector": {"matchLabels": labels}});
        let own = json!({"weight": 1, "podAffinityTerm": term});
        let affinity = json!({
            "podAffinity": {PREFERRED: [own]},
            "podAntiAffinity": {REQUIRED: [term], PREFERRED: [own]},
        });
        let (seed, member) = seed_and_member(&affinity, None);
        let mut released = seed.clone();
        let patch = patch_to_remove_member_labels(&with_affinity(&affinity), 1, "uid");
        let labels = released["metadata"]["labels"].as_object_mut().expect("labels");
        labels.retain(|key, _| patch["metadata"]["labels"].get(key).is_none());
        assert_eq!(labels.len(), 2, "{labels:?}");
        let near = &seed["spec"]["affinity"]["podAffinity"][PREFERRED];
        assert_eq!(near[0], own);
        assert!(selects(&near[1]["podAffinityTerm"], &member));
        assert!(!selects(&near[1]["podAffinityTerm"], &seed));
        for (pod, other) in [(&seed, &member), (&member, &released)] {
            let apart = &pod["spec"]["affinity"]["podAntiAffinity"];
            for term in [&apart[REQUIRED][0], &apart[PREFERRED][0]["podAffinityTerm"]] {
                assert!(selects(term, pod) && !selects(term, other), "{term}");
            }
        }
    }

    #[test]
    fn a_released_seed_pod_keeps_the_common_labels_that_no_scheduling_rule_selects() {
        let term =
            json!({"topologyKey": "zone", "labelSelector": {"matchLabels": {"app": "shop"}}});
        let mut desired = with_affinity(&json!({"podAntiAffinity": {REQUIRED: [term]}}));
        let labels = [("app", "shop"), ("team", "a")].map(|(key, it)| (key.into(), it.into()));
        desired.common_metadata.labels = labels.into();
        desired.pod_template.metadata = desired.common_metadata.clone();
        let removed = &patch_to_remove_member_labels(&desired, 1, "uid")["metadata"]["labels"];
        assert!(removed.get("app").is_some() && removed.get("team").is_none(), "{removed}");
    }

    #[test]
    fn a_seed_pod_of_a_smaller_cluster_avoids_the_slow_nodes() {
        let limit = InitialMemberLimit { members: 2, slow_nodes: ["slow".to_owned()].into() };
        let (seed, _) = seed_and_member(&json!({}), Some(limit));
        let avoided = json!([{"key": "metadata.name", "operator": "NotIn", "values": ["slow"]}]);
        let preferred = &seed["spec"]["affinity"]["nodeAffinity"][PREFERRED];
        assert_eq!(preferred[0]["preference"]["matchFields"], avoided);
    }

    #[test]
    fn a_seed_pod_has_the_probes_that_policies_require() {
        let (seed, _) = seed_and_member(&json!({}), None);
        for probe in ["readinessProbe", "livenessProbe"] {
            assert_eq!(seed["spec"]["containers"][0][probe]["httpGet"]["path"], "/metrics");
        }
    }

    #[test]
    fn a_seed_pod_refers_to_the_members_config_map_without_mounting_it() {
        let identity = ClusterIdentity::example();
        let mut config = json!({"name": "config", "configMap": {"name": "members"}});
        let users = json!({"name": "own", "configMap": {"name": "own"}});
        let etcd = json!({"volumeMounts": [{"name": "config"}, {"name": "own"}]});
        let mut spec = json!({"containers": [etcd], "volumes": [config, users]});
        add_volumes(&mut spec, &identity, 0);
        config["configMap"]["optional"] = json!(true);
        assert_eq!(spec["volumes"][0], config);
        assert_eq!(spec["volumes"][1], users);
        assert_eq!(spec["containers"][0]["volumeMounts"], json!([{"name": "own"}]));
    }
}
