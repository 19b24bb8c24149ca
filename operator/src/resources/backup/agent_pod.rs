//! Renders backup pods, and the restore pod that writes a backup to a new member's volume.
//!
//! Invariants: a pod runs once, and a retry creates a new pod. Credentials go directly from the user's Secret into the
//! pod's environment; the operator never reads them. No Service routes clients to these pods.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::{
    api::core::v1::{Pod, ResourceRequirements, Toleration},
    apimachinery::pkg::api::resource::Quantity,
};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::{
    agent_keys::mount_decryption_keys,
    agent_template::{self as template, INSTANCE_LABEL},
    workload_identity::with_workload_identity,
};
use crate::{
    agent::protocol::{
        COPIED_DATA_DIR_NAME, LATEST_BACKUP, SNAPSHOT_FILE, STAGING_DIR, STORE_MOUNT,
    },
    api::{
        EtcdBackup, PodTemplate, STORE_CA_BUNDLE_SECRET_ENTRY, STORE_CA_FILE_ENV_VAR, Store,
        restore_target::RESTORE_TARGET_PREFIX,
    },
    cluster::{
        desired::{Desired, RestoreSource},
        identity::{ClusterIdentity, DATA_MOUNT, data_dir},
    },
    resources::{
        VELERO_EXCLUDE_LABEL, metadata_with_velero_exclude_label,
        pod::{
            add_linux_node_selector, insert_optional_fields, push_to_array,
            restricted_security_context, scheduling_fields, security_context,
        },
        tls,
    },
    tls::hex,
};

/// The name of the container that runs `etcdutl snapshot restore` to create a data directory.
pub const RESTORE_CONTAINER: &str = "restore";
/// The name of the init container that copies an existing data directory.
pub const DATA_DIR_COPY_CONTAINER: &str = "copy";
/// The loopback client port of the restore pod's etcd sidecar, which runs only when restoring from a data directory.
const ETCD_SIDECAR_PORT: u16 = 12379;
pub(crate) const ETCDUTL_PATH: &str = "/usr/local/bin/etcdutl";
/// The pod label with the name of the EtcdBackup that the pod belongs to.
pub const BACKUP_LABEL: &str = "etcd.etcd.io/backup";
/// The label on a backup pod that names the EtcdCluster being backed up. The usual `app.kubernetes.io/instance` label
/// cannot always be used, because the members' anti-affinity rules could then match the backup pod.
pub(crate) const BACKUP_SOURCE_CLUSTER_LABEL: &str = "etcd.etcd.io/backup-of";

/// The annotation on a restore pod that records the restored member's peer URL, which determines its member ID.
pub(crate) const PEER_URL_ANNOTATION: &str = "etcd.etcd.io/peer-url";

/// The annotation on a new cluster's restore pod that identifies the data to restore, as `GENERATION/HASH`.
pub(crate) const RESTORE_SOURCE_ANNOTATION: &str = "etcd.etcd.io/restore-source";

/// Whether the user has chosen other data for a new cluster since its restore `pod` was created. A difference without a
/// new generation is no edit: an older CRD has pruned a field.
pub(crate) fn was_bootstrap_source_edited(
    pod: &Pod,
    desired: &Desired,
    source: &RestoreSource,
) -> bool {
    let recorded = pod
        .metadata
        .annotations
        .as_ref()
        .and_then(|it| it.get(RESTORE_SOURCE_ANNOTATION)?.split_once('/'));
    recorded.zip(bootstrap_source_hash(source)).is_some_and(|((generation, old), new)| {
        old != new && generation.parse().ok() < desired.generation
    })
}

/// Hashes what selects the data to restore. It omits credentials and keys, which do not affect the data.
/// Returns `None` for an in-place restore, whose result the planner compares with the request.
fn bootstrap_source_hash(source: &RestoreSource) -> Option<String> {
    let RestoreSource { store, cluster, backup, .. } = source;
    let server = [
        store.s3.as_ref().and_then(|it| it.endpoint.as_ref()),
        store.azure.as_ref().and_then(|it| it.endpoint.as_ref().or(it.account.as_ref())),
    ];
    // A copied EtcdBackup may get its status during the restore, which changes `cluster` but not the data.
    let location = (!source.by_name).then(|| (server, store.url(store.prefix()), cluster));
    let data = json!([location, backup, source.to.map(|it| it.to_string())]).to_string();
    source.replaces.is_none().then(|| hex::encode(&Sha256::digest(data)[..8]))
}

/// Returns the name of the cluster that `pod` backs up, from the label `etcd.etcd.io/backup-of`. Falls back to
/// `app.kubernetes.io/instance`, because pods created by earlier operator releases have only that label.
pub(crate) fn source_cluster_of_backup_pod(pod: &Pod) -> Option<&String> {
    let labels = pod.metadata.labels.as_ref()?;
    labels.get(BACKUP_SOURCE_CLUSTER_LABEL).or_else(|| labels.get(INSTANCE_LABEL))
}

/// The `activeDeadlineSeconds` of agent pods. It is long because uploading gigabytes over a slow link can take hours.
const ACTIVE_DEADLINE_SECONDS: u32 = 6 * 3600;

/// The taints of a failed node. By default, a pod stays on such a node for five minutes. Backup agent pods are evicted
/// sooner, because a replacement pod can simply start the work over.
const FAILED_NODE_TAINTS: [&str; 2] =
    ["node.kubernetes.io/not-ready", "node.kubernetes.io/unreachable"];
const FAILED_NODE_TOLERATION_SECONDS: i64 = 30;

const STORE_CA_MOUNT_PATH: &str = "/store";

pub use super::agent_template::{AGENT_CONTAINER, resources_with_room_for_snapshot};
pub(crate) use super::agent_template::{is_istio_label, pod_without_default_resource_requests};

pub struct BackupPodInputs<'a> {
    /// The operator's image, which contains the backup agent.
    pub image: &'a str,
    /// Extra environment variables for the agent container, not including the backup store's credentials.
    pub variables: &'a BTreeMap<String, String>,
    pub cluster: &'a ClusterIdentity,
    /// The ordinal of the member to take the snapshot from.
    pub member: u32,
    pub store: &'a Store,
    /// The cluster's `spec.podTemplate`.
    pub template: &'a PodTemplate,
    /// The members' resource requests and limits.
    pub resources: &'a ResourceRequirements,
    /// The name of the Secret with the client certificate, if the members serve TLS.
    pub tls: Option<String>,
    /// Extra command-line arguments for the agent.
    pub more: Vec<String>,
}

/// Returns the pod name for a backup attempt: `BACKUP-ATTEMPT-backup`. Without the suffix, the name could equal that of
/// a member pod (`CLUSTER-ORDINAL`) if a cluster has the same name as the backup.
#[must_use]
pub fn backup_pod_name(backup: &str, attempt: u32) -> String {
    format!("{backup}-{attempt}-backup")
}

/// Returns the pod name that earlier builds used for a backup attempt.
#[must_use]
pub fn legacy_backup_pod_name(backup: &str, attempt: u32) -> String {
    format!("{backup}-{attempt}")
}

#[must_use]
pub fn backup_pod(backup: &EtcdBackup, attempt: u32, inputs: &BackupPodInputs<'_>) -> Value {
    let name = backup.metadata.name.as_deref().unwrap_or_default();
    let cluster = inputs.cluster;
    let time = backup.requested_at().map(|it| it.to_string()).unwrap_or_default();
    let (member, store) = (cluster.member_dns_name(inputs.member), json!(inputs.store).to_string());
    let mut arguments = to_strings(["agent", "backup", "--member", &member, "--store", &store]);
    arguments.extend(to_strings(["--cluster", &cluster.namespace_name_and_uid()]));
    arguments.extend(to_strings(["--name", name, "--time", &time]));
    arguments.extend(inputs.more.iter().cloned());
    let resources = template::agent_resources(inputs.resources);
    let mut container = agent_container(inputs.image, &arguments, inputs.store, resources);
    let tls = inputs.tls.as_deref().map(tls::agent_tls_env_vars).into_iter().flatten();
    for variable in tls.chain(literal_env_vars(inputs.variables)) {
        push_to_array(&mut container["env"], variable);
    }
    let own_labels = [(BACKUP_LABEL, name), (BACKUP_SOURCE_CLUSTER_LABEL, cluster.name.as_str())];
    let labels = agent_labels("etcd-backup", &cluster.name, own_labels);
    let labels =
        template::agent_labels_distinct_from_members(inputs.template, labels, &cluster.labels());
    let mut pod = json!({
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {
            "name": backup_pod_name(name, attempt),
            "namespace": cluster.namespace,
            "labels": labels,
            "annotations": template::inherited_annotations(inputs.template).collect::<BTreeMap<_, _>>(),
            "ownerReferences": [{
                "apiVersion": "etcd.etcd.io/v1alpha1",
                "kind": "EtcdBackup",
                "name": name,
                "uid": backup.metadata.uid,
                "controller": true,
                "blockOwnerDeletion": true,
            }],
        },
        "spec": base_agent_pod_spec(inputs.template, inputs.store),
    });
    pod["spec"]["containers"] = json!([container]);
    let affinity = template::preferred_node_affinity(inputs.template);
    insert_optional_fields(&mut pod["spec"], [("affinity", affinity)]);
    with_workload_identity(pod, inputs.store)
}

#[must_use]
pub fn restore_pod_name(identity: &ClusterIdentity) -> String {
    format!("{}-restore", identity.name)
}

/// Renders the pod that creates the first member's data directory from a backup. The backup agent container downloads
/// the snapshot. A second container then restores it, using `etcdutl` from the etcd image.
#[must_use]
pub fn restore_pod(
    desired: &Desired,
    image: &str,
    variables: &BTreeMap<String, String>,
    source: &RestoreSource,
    now: Timestamp,
) -> Value {
    let identity = &desired.identity;
    let (_, member) =
        identity.cluster_and_member_id_after_restore(&source.backup, source.replaces.as_ref());
    let dir = data_dir(member);
    let arguments = agent_fetch_arguments(desired, source, &dir, now);
    let data = json!({"name": "data", "mountPath": DATA_MOUNT});
    let resources = resources_with_room_for_snapshot(&desired.resources, source.size);
    let of_agent = template::agent_resources(&resources);
    let mut fetch = agent_container(image, &arguments, &source.store, of_agent);
    push_to_array(&mut fetch["volumeMounts"], data.clone());
    for variable in literal_env_vars(variables) {
        push_to_array(&mut fetch["env"], variable);
    }
    let restore = json!({
        "name": RESTORE_CONTAINER,
        "image": desired.image,
        "command": [ETCDUTL_PATH],
        "args": etcdutl_restore_arguments(identity, source, &dir),
        "resources": resources,
        "securityContext": restricted_security_context(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": [{"name": "staging", "mountPath": STAGING_DIR}, data],
    });
    let mut metadata = metadata_with_velero_exclude_label(desired, &restore_pod_name(identity));
    let user = &desired.pod_template;
    let labels = template::merged_labels(user, agent_labels("etcd-restore", &identity.name, []));
    for (key, value) in template::inherited_annotations(user) {
        metadata["annotations"][key] = json!(value);
    }
    metadata["annotations"][PEER_URL_ANNOTATION] = json!(identity.peer_url(0));
    if let Some(hash) = bootstrap_source_hash(source) {
        let generation = desired.generation.unwrap_or_default();
        metadata["annotations"][RESTORE_SOURCE_ANNOTATION] = json!(format!("{generation}/{hash}"));
    }
    // Otherwise `kubectl logs` defaults to the restore container, which is still waiting for the agent.
    metadata["annotations"]["kubectl.kubernetes.io/default-container"] = json!(AGENT_CONTAINER);
    let mut spec = base_agent_pod_spec(user, &source.store);
    let affinity = template::affinity_for_restore_pod(user, &labels, &identity.labels());
    let affinity = affinity.map(|it| json!(it));
    let spread = user.topology_spread_constraints.as_ref().map(|it| json!(it));
    let placement = [("affinity", affinity), ("topologySpreadConstraints", spread)];
    insert_optional_fields(&mut spec, placement);
    metadata["labels"] = json!(labels);
    let claim = json!({"claimName": identity.pvc_name(0)});
    push_to_array(&mut spec["volumes"], json!({"name": "data", "persistentVolumeClaim": claim}));
    spec["initContainers"] = match source.is_data_dir {
        true => {
            let copy =
                container_to_copy_data_dir(image, source, template::agent_resources(&resources));
            json!([copy, etcd_sidecar_container(desired, source.size), fetch])
        }
        false => json!([fetch]),
    };
    spec["containers"] = json!([restore]);
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    mount_decryption_keys(&mut pod, source.keys.as_ref());
    with_workload_identity(pod, &source.store)
}

/// Renders the container that copies an etcd data directory into the pod's scratch volume. etcd modifies any directory
/// that it opens, so the restore must work on a copy to leave the original intact.
fn container_to_copy_data_dir(image: &str, source: &RestoreSource, resources: Value) -> Value {
    let store = json!(source.store).to_string();
    let arguments = to_strings(["agent", "copy", "--store", &store, "--folder", &source.backup]);
    let mut copy = agent_container(image, &arguments, &source.store, resources);
    copy["name"] = json!(DATA_DIR_COPY_CONTAINER);
    copy
}

const ETCD_SIDECAR_RESOURCE_REQUESTS: [(&str, &str); 2] = [("cpu", "10m"), ("memory", "32Mi")];

/// Renders an etcd sidecar that replays the WAL of a copied data directory, so that the backup agent can read the data.
/// `size` is the snapshot size in bytes, if known, and determines the sidecar's ephemeral storage.
fn etcd_sidecar_container(desired: &Desired, size: Option<i64>) -> Value {
    let (clients, peers) = (ETCD_SIDECAR_PORT, ETCD_SIDECAR_PORT + 1);
    let [clients, peers] = [clients, peers].map(|port| format!("http://127.0.0.1:{port}"));
    let flags = [
        "--name=copy".to_owned(),
        format!("--data-dir={STAGING_DIR}/{COPIED_DATA_DIR_NAME}"),
        "--force-new-cluster".to_owned(),
        format!("--listen-client-urls={clients}"),
        format!("--advertise-client-urls={clients}"),
        format!("--listen-peer-urls={peers}"),
        format!("--initial-advertise-peer-urls={peers}"),
        format!("--initial-cluster=copy={peers}"),
        // Disable the quota, because a `NOSPACE` alarm would end up in the snapshot.
        "--quota-backend-bytes=-1".to_owned(),
    ];
    // The cluster that the data came from may still be running, and the sidecar must not reach it.
    let proxies = crate::resources::seed_pod::UNREACHABLE_PROXY_ENV
        .map(|(name, value)| json!({"name": name, "value": value}));
    let mut resources = resources_with_room_for_snapshot(&desired.resources, size);
    // It runs alongside the restore container, which already requests as much as a member.
    let requests = resources.requests.get_or_insert_default();
    requests.retain(|name, _| name == "ephemeral-storage");
    let own =
        ETCD_SIDECAR_RESOURCE_REQUESTS.map(|(name, it)| (name.to_owned(), Quantity(it.to_owned())));
    requests.extend(own);
    json!({
        "name": "etcd",
        "image": desired.image,
        "restartPolicy": "Always",
        "command": ["/usr/local/bin/etcd"],
        "args": flags,
        "env": proxies,
        "resources": template::agent_resources(&resources),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "securityContext": restricted_security_context(),
        "volumeMounts": [{"name": "staging", "mountPath": STAGING_DIR}],
    })
}

/// Sets `imagePullPolicy`, if given, on the containers that run the operator's image.
#[must_use]
pub fn with_pull_policy(mut pod: Value, policy: Option<&str>) -> Value {
    let Some(policy) = policy else { return pod };
    for field in ["initContainers", "containers"] {
        let containers = pod["spec"][field].as_array_mut().into_iter().flatten();
        let is_ours = |name: &Value| *name == AGENT_CONTAINER || *name == DATA_DIR_COPY_CONTAINER;
        for container in containers.filter(|it| is_ours(&it["name"])) {
            container["imagePullPolicy"] = json!(policy);
        }
    }
    pod
}

fn agent_fetch_arguments(
    desired: &Desired,
    source: &RestoreSource,
    dir: &str,
    now: Timestamp,
) -> Vec<String> {
    let folder = dir.strip_prefix(DATA_MOUNT).map(|it| it.trim_matches('/').to_owned());
    let (store, version) = (json!(source.store).to_string(), desired.version.to_string());
    let quota = desired.options.effective_quota_bytes().to_string();
    let mut arguments = to_strings(["agent", "fetch", "--store", &store, "--version", &version]);
    arguments.extend(to_strings(["--quota", &quota, "--data-dir", &folder.unwrap_or_default()]));
    arguments.extend(if source.is_data_dir {
        to_strings(["--file", &source.backup, "--served-at", &ETCD_SIDECAR_PORT.to_string()])
    } else if source.is_file {
        to_strings(["--file", &source.backup])
    } else if source.backup.starts_with(RESTORE_TARGET_PREFIX) {
        // A point-in-time target is not a backup name in the store, but it identifies the restored data on the volume.
        let (cluster, target) = (&source.cluster, &source.backup);
        to_strings(["--cluster", cluster, "--from", LATEST_BACKUP, "--named", target])
    } else {
        to_strings(["--cluster", &source.cluster, "--from", &source.backup])
    });
    let backed_up = source.backed_up.iter();
    arguments.extend(backed_up.flat_map(|dir| ["--backed-up".to_owned(), dir.clone()]));
    let flags = [
        ("--by-name", source.by_name),
        ("--certificates", desired.can_operator_log_in()),
        ("--through-log", source.through_log),
    ];
    let flags = flags.into_iter().filter(|(_, is_set)| *is_set);
    arguments.extend(flags.map(|(flag, _)| flag.to_owned()));
    if let Some(to) = source.to {
        arguments.extend(to_strings(["--to", &to.to_string()]));
    }
    // The restore replays the log on top of an earlier backup.
    if source.through_log {
        arguments.extend(to_strings(["--named", &source.backup]));
    }
    // Start above any revision that clients may have seen, even after earlier restores: no etcd sustains 10,000 writes
    // per second. The value has 14 digits because Lua's JSON rounds longer ones, and a watch from a rounded revision
    // misses events. Drills keep the exact revision, because they compare it.
    if !source.exact {
        let begin_at = (now.as_microsecond() / 100).to_string();
        arguments.extend(to_strings(["--begin-at", &begin_at]));
    }
    arguments
}

fn etcdutl_restore_arguments(
    identity: &ClusterIdentity,
    source: &RestoreSource,
    data_dir: &str,
) -> Vec<String> {
    let (name, url) = (identity.member_name(0), identity.peer_url(0));
    let snapshot = format!("{STAGING_DIR}/{SNAPSHOT_FILE}");
    let token = identity.cluster_token_for_restore(&source.backup, source.replaces.as_ref());
    let mut arguments = to_strings(["snapshot", "restore", &snapshot, "--data-dir", data_dir]);
    arguments.extend(to_strings(["--name", &name, "--initial-cluster", &format!("{name}={url}")]));
    arguments.extend(to_strings(["--initial-cluster-token", &token]));
    arguments.extend(to_strings(["--initial-advertise-peer-urls", &url]));
    arguments
}

pub(super) fn to_strings<const N: usize>(arguments: [&str; N]) -> Vec<String> {
    arguments.map(str::to_owned).into()
}

pub(super) fn agent_labels<const N: usize>(
    app_name: &str,
    cluster: &str,
    extra_labels: [(&str, &str); N],
) -> BTreeMap<String, String> {
    let common = [
        ("app.kubernetes.io/name", app_name),
        (INSTANCE_LABEL, cluster),
        ("app.kubernetes.io/managed-by", "etcd-operator"),
        // A pod restored by Velero would repeat its work.
        (VELERO_EXCLUDE_LABEL, "true"),
    ];
    let all = common.into_iter().chain(extra_labels);
    all.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}

pub(super) fn base_agent_pod_spec(member_template: &PodTemplate, store: &Store) -> Value {
    let mut spec = json!({
        "restartPolicy": "Never",
        "activeDeadlineSeconds": ACTIVE_DEADLINE_SECONDS,
        "automountServiceAccountToken": false,
        "enableServiceLinks": false,
        "securityContext": security_context(member_template),
        "readinessGates": template::never_passing_readiness_gates(),
        "volumes": [{"name": "staging", "emptyDir": {}}],
    });
    if let Some(volume) = &store.volume {
        let claim = json!({"claimName": volume.claim_name});
        let volume = json!({"name": "backups", "persistentVolumeClaim": claim});
        push_to_array(&mut spec["volumes"], volume);
    }
    if let Some((secret, _)) = store.credentials() {
        let file =
            json!([{"key": STORE_CA_BUNDLE_SECRET_ENTRY, "path": STORE_CA_BUNDLE_SECRET_ENTRY}]);
        let secret = json!({"secretName": secret, "optional": true, "items": file});
        push_to_array(&mut spec["volumes"], json!({"name": "store", "secret": secret}));
    }
    insert_optional_fields(&mut spec, scheduling_fields(member_template));
    add_linux_node_selector(&mut spec["nodeSelector"]);
    let mut tolerations = member_template.tolerations.clone();
    tolerations.extend(FAILED_NODE_TAINTS.map(|taint| Toleration {
        key: Some(taint.to_owned()),
        operator: Some("Exists".to_owned()),
        effect: Some("NoExecute".to_owned()),
        toleration_seconds: Some(FAILED_NODE_TOLERATION_SECONDS),
        ..Toleration::default()
    }));
    spec["tolerations"] = json!(tolerations);
    spec
}

pub(super) fn agent_container(
    image: &str,
    arguments: &[String],
    store: &Store,
    resources: Value,
) -> Value {
    let mut mounts = json!([{"name": "staging", "mountPath": STAGING_DIR}]);
    if store.volume.is_some() {
        push_to_array(&mut mounts, json!({"name": "backups", "mountPath": STORE_MOUNT}));
    }
    if store.credentials().is_some() {
        let mount = json!({"name": "store", "mountPath": STORE_CA_MOUNT_PATH, "readOnly": true});
        push_to_array(&mut mounts, mount);
    }
    json!({
        "name": AGENT_CONTAINER,
        "image": image,
        "command": ["/operator"],
        "args": arguments.iter().map(|it| escape_dollars(it)).collect::<Vec<_>>(),
        "env": credential_env_vars(store),
        "resources": resources,
        "securityContext": restricted_security_context(),
        "terminationMessagePolicy": "FallbackToLogsOnError",
        "volumeMounts": mounts,
    })
}

/// Escapes `$` as `$$`, so that Kubernetes does not expand `$(NAME)` as a variable.
fn escape_dollars(text: &str) -> String {
    text.replace('$', "$$")
}

pub(super) fn literal_env_vars(
    variables: &BTreeMap<String, String>,
) -> impl Iterator<Item = Value> {
    variables.iter().map(|(name, value)| json!({"name": name, "value": escape_dollars(value)}))
}

fn credential_env_vars(store: &Store) -> Vec<Value> {
    let (secret, keys) = store.credentials().unwrap_or_default();
    let variable = |it: &crate::api::SecretKeyMapping| {
        let source = json!({"name": secret, "key": it.key, "optional": it.optional});
        json!({"name": it.variable, "valueFrom": {"secretKeyRef": source}})
    };
    let ca_file = format!("{STORE_CA_MOUNT_PATH}/{STORE_CA_BUNDLE_SECRET_ENTRY}");
    let ca_file = json!({"name": STORE_CA_FILE_ENV_VAR, "value": ca_file});
    let ca_file = (!keys.is_empty()).then_some(ca_file);
    keys.iter().map(variable).chain(ca_file).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backup_pod_gets_proxies_from_operator_and_store_secret() {
        let backup: EtcdBackup = serde_json::from_value(json!({
            "metadata": {"name": "b", "uid": "u"}, "spec": {"clusterRef": {"name": "demo"}},
        }))
        .expect("a backup");
        let store = json!({"s3": {"bucket": "b", "credentialsSecretRef": {"name": "keys"}}});
        let proxy = "http://proxy/$(HOME)".to_owned();
        let inputs = BackupPodInputs {
            image: "operator",
            variables: &BTreeMap::from([("HTTPS_PROXY".to_owned(), proxy)]),
            cluster: &ClusterIdentity::example(),
            member: 0,
            store: &serde_json::from_value(store).expect("a store"),
            template: &PodTemplate::default(),
            resources: &ResourceRequirements::default(),
            tls: None,
            more: Vec::new(),
        };
        let pod = backup_pod(&backup, 1, &inputs);
        let variables = pod["spec"]["containers"][0]["env"].as_array().expect("variables");
        let value = |name: &str| variables.iter().find(|it| it["name"] == name).cloned();
        let escaped = json!({"name": "HTTPS_PROXY", "value": "http://proxy/$$(HOME)"});
        assert_eq!(value("HTTPS_PROXY"), Some(escaped));
        let own = json!({"name": "keys", "key": "HTTPS_PROXY", "optional": true});
        let own = json!({"name": "STORE_PROXY", "valueFrom": {"secretKeyRef": own}});
        assert_eq!(value("STORE_PROXY"), Some(own));
    }
}
