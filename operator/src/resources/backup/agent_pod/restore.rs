//! Renders the pod that restores a backup to the first member's volume.

use std::collections::BTreeMap;

use jiff::Timestamp;
use k8s_openapi::{api::core::v1::Pod, apimachinery::pkg::api::resource::Quantity};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use super::base_spec::{
    DATA_DIR_COPY_CONTAINER, agent_container, agent_labels, base_agent_pod_spec, literal_env_vars,
    to_strings, with_probes,
};
use crate::{
    agent::protocol::{
        COPIED_DATA_DIR_NAME, LATEST_BACKUP, LATEST_RESTORE_TARGET, SNAPSHOT_FILE, STAGING_DIR,
    },
    api::restore_target::RESTORE_TARGET_PREFIX,
    cluster::{
        desired::{Desired, RestoreSource},
        identity::{ClusterIdentity, DATA_MOUNT, data_dir},
    },
    database::FALLBACK_REVISION_BUMP,
    resources::{
        backup::{
            agent_keys::mount_decryption_keys,
            agent_template::{self as template, AGENT_CONTAINER, resources_with_room_for_snapshot},
            workload_identity::with_workload_identity,
        },
        metadata_with_velero_exclude_label,
        pod::{insert_optional_fields, push_to_array, restricted_security_context},
        wal_commit::COMMIT_WAL_CONTAINER,
    },
    tls::hex,
};

/// The name of the container that runs `etcdutl snapshot restore` to create a data directory.
pub(crate) const RESTORE_CONTAINER: &str = "restore";
/// The loopback client port of the restore pod's etcd sidecar, which runs only when restoring from a data directory.
const ETCD_SIDECAR_PORT: u16 = 12379;
pub(crate) const ETCDUTL_PATH: &str = "/usr/local/bin/etcdutl";

/// The annotation on a restore pod that records the restored member's peer URL, which determines its member ID.
pub(crate) const PEER_URL_ANNOTATION: &str = "etcd.etcd.io/peer-url";

/// The annotation on a new cluster's restore pod that identifies the data to restore, as `GENERATION/HASH`.
pub(crate) const RESTORE_SOURCE_ANNOTATION: &str = "etcd.etcd.io/restore-source";

/// The annotation on a new cluster's restore pod that records its etcd version, which the image's tag may not show.
pub(crate) const RESTORE_VERSION_ANNOTATION: &str = "etcd.etcd.io/restore-version";

/// The annotation on a restore pod that discards a cluster's data: the revision at which the restored cluster starts.
pub(super) const DISCARDS_BELOW_ANNOTATION: &str = "etcd.etcd.io/discards-below";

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

/// Whether `pod` restores a new cluster's data for another etcd version than the desired one.
pub(crate) fn was_bootstrap_version_edited(pod: &Pod, desired: &Desired) -> bool {
    let version =
        pod.metadata.annotations.as_ref().and_then(|it| it.get(RESTORE_VERSION_ANNOTATION));
    version.is_some_and(|it| *it != desired.version.to_string())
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

#[must_use]
pub(crate) fn restore_pod_name(identity: &ClusterIdentity) -> String {
    format!("{}-restore", identity.name)
}

/// Renders the pod that creates the first member's data directory from a backup. The backup agent container downloads
/// the snapshot. A second container then restores it, using `etcdutl` from the etcd image.
#[must_use]
pub(crate) fn restore_pod(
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
    let (mut metadata, user) = (restore_pod_metadata(desired, source, now), &desired.pod_template);
    let labels = template::merged_labels(user, agent_labels("etcd-restore", &identity.name, []));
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
            let commit = container_to_commit_copied_wal(&copy);
            json!([copy, commit, etcd_sidecar_container(desired, source.size), fetch])
        }
        false => json!([fetch]),
    };
    spec["containers"] = json!([with_probes(restore)]);
    let mut pod = json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec});
    mount_decryption_keys(&mut pod, source.keys.as_ref());
    with_workload_identity(pod, &source.store)
}

fn restore_pod_metadata(desired: &Desired, source: &RestoreSource, now: Timestamp) -> Value {
    let (identity, user) = (&desired.identity, &desired.pod_template);
    let mut metadata = metadata_with_velero_exclude_label(desired, &restore_pod_name(identity));
    for (key, value) in template::inherited_annotations(user) {
        metadata["annotations"][key] = json!(value);
    }
    metadata["annotations"][PEER_URL_ANNOTATION] = json!(identity.peer_url(0));
    if let Some(hash) = bootstrap_source_hash(source) {
        let generation = desired.generation.unwrap_or_default();
        metadata["annotations"][RESTORE_SOURCE_ANNOTATION] = json!(format!("{generation}/{hash}"));
        metadata["annotations"][RESTORE_VERSION_ANNOTATION] = json!(desired.version.to_string());
    }
    if source.replaces.is_some() && source.backup != LATEST_RESTORE_TARGET {
        let revision = first_revision_after_restore(source.old_cluster_revision, now);
        metadata["annotations"][DISCARDS_BELOW_ANNOTATION] = json!(revision.to_string());
    }
    // Otherwise `kubectl logs` defaults to the restore container, which is still waiting for the agent.
    metadata["annotations"]["kubectl.kubernetes.io/default-container"] = json!(AGENT_CONTAINER);
    metadata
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

/// Renders the container that keeps the sidecar's `--force-new-cluster` from discarding the last writes of the copy.
fn container_to_commit_copied_wal(copy: &Value) -> Value {
    let mut commit = copy.clone();
    commit["name"] = json!(COMMIT_WAL_CONTAINER);
    let dir = format!("--data-dir={STAGING_DIR}/{COPIED_DATA_DIR_NAME}");
    commit["args"] = json!(["agent", "commit-wal", dir]);
    commit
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
    let backed_up = source.backed_up.iter().chain(&source.abandoned);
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
    arguments.extend(source.replaces.iter().flat_map(|id| to_strings(["--replaces", id])));
    arguments.extend(source.discarded.iter().flat_map(|id| to_strings(["--discarded", id])));
    // Drills keep the exact revision, because they compare it.
    if !source.exact {
        let begin_at = first_revision_after_restore(source.old_cluster_revision, now).to_string();
        arguments.extend(to_strings(["--begin-at", &begin_at]));
    }
    arguments
}

/// Returns a revision above any that clients may have seen, even after earlier restores. The search for the latest
/// backup relies on that too.
///
/// It is derived from the clock, because no etcd sustains 10,000 writes per second. The value has 14 digits because Lua's
/// JSON rounds longer ones, and a watch from a rounded revision misses events.
pub(super) fn first_revision_after_restore(
    old_cluster_revision: Option<i64>,
    now: Timestamp,
) -> i64 {
    let from_clock = now.as_microsecond() / 100;
    // The clock is behind now, or was ahead during an earlier restore.
    let ahead_of_clock = old_cluster_revision.filter(|it| *it >= from_clock);
    ahead_of_clock.map_or(from_clock, |it| it.saturating_add(FALLBACK_REVISION_BUMP))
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_restore_raises_the_revision_although_the_clock_was_set_back() {
        let now = Timestamp::constant(1_800_000_000, 0);
        let first = first_revision_after_restore(Some(500), now);
        assert_eq!(first, 18_000_000_000_000);
        let earlier = Timestamp::constant(1_700_000_000, 0);
        assert!(first_revision_after_restore(Some(first + 500), earlier) > first + 1_000_000);
    }
}
