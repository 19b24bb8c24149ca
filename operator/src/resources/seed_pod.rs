//! Renders seed pods. A seed pod creates the data directory for one member of a new cluster, before the StatefulSet
//! exists.
//!
//! The seed pod runs etcd once with `initial-cluster-state: new`, cut off from clients and peers. The member itself
//! always starts with `existing`. So a member that later loses its data cannot bootstrap a second cluster.
//!
//! A seed pod is scheduled like a member, because the member's volume is provisioned where the seed pod runs.
//!
//! `etcdutl` cannot replace etcd here. Some images lack it. It also exits when done, and anti-affinity ignores finished
//! pods, so the volumes could end up on one node.

use serde_json::{Value, json};

use super::{
    annotation_patch, backup::agent_template::never_passing_readiness_gates, member_config,
    metadata_with_velero_exclude_label, pod,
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

/// The annotation on the first PVC that makes a cluster bootstrap with fewer members than `spec.size`.
///
/// Its value is `MEMBER_COUNT/HASH`, where `HASH` is [`cluster_size_with_template_hash`]. Editing the size or the pod template
/// changes the hash, which cancels the limit.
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

pub(crate) fn patch_to_limit_initial_size(
    desired: &Desired,
    uid: &str,
    resource_version: &str,
    members: u32,
) -> Value {
    let limit = format!("{members}/{}", cluster_size_with_template_hash(desired));
    annotation_patch(uid, resource_version, json!({INITIAL_MEMBER_LIMIT_ANNOTATION: limit}))
}

/// The initial membership of a new cluster, shared by all seed pods of one bootstrap attempt.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitialCluster {
    pub members: u32,
    /// etcd's `initial-cluster-token`, from which it derives all IDs.
    token: String,
}

impl InitialCluster {
    /// Computes the member count and `initial-cluster-token` for an attempt to bootstrap the cluster.
    ///
    /// `initial_specs` holds each PVC's [`SPEC_AT_PVC_CREATION_ANNOTATION`], which identifies the spec that the PVC was created
    /// for. `limit` is a PVC's [`INITIAL_MEMBER_LIMIT_ANNOTATION`], which can lower the member count. A spec edit or a
    /// lower member count changes the token, so that data from an earlier attempt is not reused.
    pub(crate) fn new<'a>(
        desired: &Desired,
        mut initial_specs: impl Iterator<Item = Option<&'a str>>,
        limit: Option<&str>,
    ) -> Self {
        let (uid, spec) = (&desired.identity.uid, cluster_size_with_template_hash(desired));
        let limit = limit.and_then(|it| it.split_once('/')).filter(|(_, of)| *of == spec);
        let limit = limit.and_then(|(members, _)| members.parse().ok());
        let members = limit.filter(|it| (1..desired.size).contains(it)).unwrap_or(desired.size);
        let is_first = members == desired.size && initial_specs.all(|it| it == Some(&spec));
        // A spec edit or a limit changes the token, and with it the member IDs and data directory names. So the
        // directories of an earlier attempt are not reused. They may be incomplete, or have another member list or etcd
        // version.
        let token = if is_first { uid.clone() } else { format!("{uid}-{members}-{spec}") };
        Self { members, token }
    }

    /// Returns the initial membership of a new EtcdCluster that is restored from a backup.
    pub(crate) fn for_restore_from_backup(identity: &ClusterIdentity, backup: &str) -> Self {
        Self { members: 1, token: identity.cluster_token_for_restore(backup, None) }
    }

    pub(crate) fn member_id(&self, identity: &ClusterIdentity, ordinal: u32) -> u64 {
        identity.member_id(ordinal, &self.token)
    }

    pub(crate) fn cluster_id(&self, identity: &ClusterIdentity) -> u64 {
        compute_etcd_cluster_id((0..self.members).map(|it| self.member_id(identity, it)).collect())
    }

    /// Returns `CLUSTER_ID/PVC_UID`, the expected value of [`SEED_CLUSTER_AND_PVC_ID_ANNOTATION`] on the pod that initializes a
    /// member's volume (the seed pod). A seed pod with a different value is outdated.
    pub(crate) fn cluster_id_and_pvc_uid_annotation(
        &self,
        desired: &Desired,
        claim_uid: &str,
    ) -> String {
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
    let mut template = pod::member_pod_template(desired);
    let mut metadata =
        metadata_with_velero_exclude_label(desired, &seed_pod_name(identity, ordinal));
    for field in ["labels", "annotations"] {
        for (key, value) in template["metadata"][field].as_object().into_iter().flatten() {
            metadata[field][key] = value.clone();
        }
    }
    metadata["annotations"][SEED_CLUSTER_AND_PVC_ID_ANNOTATION] =
        json!(cluster.cluster_id_and_pvc_uid_annotation(desired, claim_uid));
    metadata["annotations"][SEED_MEMBER_ID_ANNOTATION] =
        json!(format!("{:x}", cluster.member_id(identity, ordinal)));
    // The user's init containers may read these, as well as the host name.
    metadata["labels"]["apps.kubernetes.io/pod-index"] = json!(ordinal.to_string());
    metadata["labels"]["statefulset.kubernetes.io/pod-name"] = json!(identity.member_name(ordinal));
    let mut spec = template["spec"].take();
    spec["restartPolicy"] = json!("Never");
    spec["hostname"] = json!(identity.member_name(ordinal));
    spec["subdomain"] = json!(identity.peer_service_name());
    // The pod has the members' labels, so Services would select it.
    spec["readinessGates"] = never_passing_readiness_gates();
    add_volumes(&mut spec, identity, ordinal);
    let arguments = seed_etcd_arguments(identity, cluster, ordinal);
    isolate_etcd_container_of_seed_pod(&mut spec["containers"][0], arguments);
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})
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
        for field in ["startupProbe", "livenessProbe", "lifecycle", "envFrom"] {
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
        // The longest timeout that etcd accepts, so that the seed of a single member does not elect itself.
        "--election-timeout=50000".to_owned(),
        "--heartbeat-interval=5000".to_owned(),
        "--initial-election-tick-advance=false".to_owned(),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;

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
