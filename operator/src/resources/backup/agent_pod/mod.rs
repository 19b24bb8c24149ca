//! Renders backup pods, the restore pod that writes a backup to the first member's volume, and marker pods.
//!
//! Invariants: a pod runs once, and a retry creates a new pod. Credentials go directly from the user's Secret into the
//! pod's environment; the operator never reads them. No Service routes clients to these pods.

mod backup;
mod base_spec;
mod marker;
mod preparation;
mod restore;

pub(crate) use super::agent_template::{AGENT_CONTAINER, resources_with_room_for_snapshot};
pub(crate) use super::agent_template::{
    backup_pod_resources, is_istio_label, never_passing_readiness_gates, pod_with_given_requests,
};
pub(crate) use backup::{
    BACKUP_LABEL, BackupPodInputs, backup_pod, backup_pod_name, legacy_backup_pod_name,
};
pub(crate) use backup::{BACKUP_SOURCE_CLUSTER_LABEL, source_cluster_of_backup_pod};
pub(crate) use base_spec::{ACTIVE_DEADLINE_SECONDS, FAILED_NODE_TAINTS};
pub(crate) use base_spec::{DATA_DIR_COPY_CONTAINER, with_pull_policy};
pub(super) use base_spec::{
    agent_container, agent_labels, base_agent_pod_spec, literal_env_vars,
    probe_for_admission_policies, to_strings,
};
pub(crate) use marker::{MARKER_POD_SUFFIXES, marker_pods};
pub(crate) use preparation::{
    PREPARATION_VALIDITY_PERIOD, PREPARED_FOR_ANNOTATION, REHEARSAL_ANNOTATION,
    preparation_fingerprint, restore_pod_beside_member,
};
pub(crate) use restore::{
    ETCDUTL_PATH, PEER_URL_ANNOTATION, was_bootstrap_source_edited, was_bootstrap_version_edited,
};
pub(crate) use restore::{RESTORE_CONTAINER, restore_pod, restore_pod_name};
#[cfg(test)]
pub(crate) use restore::{RESTORE_SOURCE_ANNOTATION, RESTORE_VERSION_ANNOTATION};
