//! Finds, creates and deletes the pods of a backup's attempts.

use std::sync::Arc;

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, runtime::reflector::ObjectRef};
use serde_json::{Value, json};
use tracing::info;

use super::{
    BackupContext, BackupError, arguments, cluster_namespace_and_name,
    outdated_pod::BackupPodSettings, wrap_kube_error,
};
use crate::{
    api::{EtcdBackup, EtcdBackupStatus, EtcdCluster, EtcdClusterStatus, Store},
    backup::BackupAttempt,
    cluster::identity::{ClusterIdentity, dns_domain_from_status},
    execute::{create_agent_pod_if_absent, delete_by_uid},
    observe::{
        AgentPod, AgentState, DrillCluster, PRE_RESTORE_BACKUP_ANNOTATION, agent_pod_view,
        is_owned_by,
    },
    resources::backup::{
        agent_keys::mount_decryption_keys,
        agent_pod::{
            BackupPodInputs, backup_pod, backup_pod_name, backup_pod_resources,
            legacy_backup_pod_name, resources_with_room_for_snapshot, with_pull_policy,
        },
        image_check::add_etcdutl_check_container,
    },
    resources::{
        backup::agent_template::common_metadata_for_other_pods, user_metadata::add_user_metadata,
    },
    validate::{SpecForBackups, validate},
};

/// Annotation on a backup pod: the store that it writes to, as JSON. Pods of earlier releases lack it.
const STORE_ANNOTATION: &str = "etcd.etcd.io/backup-store";

impl BackupContext {
    /// Returns since when the pod of the last attempt of an unfinished `backup` has been terminating or gone. `cached` is
    /// that pod in the cache.
    pub(super) async fn find_when_pod_was_lost(
        &self,
        backup: &EtcdBackup,
        cached: Option<&AgentPod>,
        now: Timestamp,
    ) -> Result<Option<Timestamp>, BackupError> {
        let status = backup.status.as_ref().filter(|it| it.attempts > 0 && !it.phase.is_final());
        let Some(attempt) = status.map(|it| it.attempts) else { return Ok(None) };
        let is_lost = match cached {
            Some(pod) => pod.terminating,
            // The cache may not show a new pod yet.
            None => !self.pod_exists_in_api(backup, attempt).await?,
        };
        Ok(is_lost.then(|| self.lost_pods.record_loss(backup, attempt, now)))
    }

    /// Asks the API server whether the backup pod for attempt number `attempt` exists and is not terminating.
    async fn pod_exists_in_api(
        &self,
        backup: &EtcdBackup,
        attempt: u32,
    ) -> Result<bool, BackupError> {
        let pods: Api<Pod> = self.namespaced_api(&backup.namespace().unwrap_or_default());
        let name = backup_pod_name(&backup.name_any(), attempt);
        let pod = pods.get_opt(&name).await.map_err(wrap_kube_error("read the backup pod"))?;
        let uid = backup.uid().unwrap_or_default();
        let own = pod.filter(|pod| is_owned_by(pod, &uid));
        Ok(own.is_some_and(|pod| pod.metadata.deletion_timestamp.is_none()))
    }

    pub(super) fn cached_pod_for_attempt(
        &self,
        backup: &EtcdBackup,
        number: u32,
    ) -> Option<Arc<Pod>> {
        let (uid, namespace) = (backup.uid()?, backup.namespace().unwrap_or_default());
        current_and_legacy_pod_names(backup, number).into_iter().find_map(|name| {
            let pod = self.pods.store.get(&ObjectRef::new(&name).within(&namespace))?;
            is_owned_by(&*pod, &uid).then_some(pod)
        })
    }

    pub(super) async fn last_attempt_pod(
        &self,
        backup: &EtcdBackup,
        cluster: Option<&EtcdCluster>,
    ) -> Option<AgentPod> {
        let attempts = backup.status.as_ref().map_or(0, |status| status.attempts);
        let own = self.cached_pod_for_attempt(backup, attempts)?;
        let mut view = agent_pod_view(&own);
        view.mark_stuck_if_not_started_in_time(&own, self.backend.clock.now());
        if let Some(cluster) = cluster {
            BackupPodSettings { backup, cluster, agent_image: self.image.as_deref() }
                .mark_failed_if_pod_outdated(&mut view, &own);
        }
        self.mark_failed_if_node_failed(&mut view).await;
        Some(view)
    }

    /// Returns the pods of `backup` that can be deleted. Two pods are kept:
    /// - The pod of the last attempt that `status` records.
    /// - The pod of the attempt after that, if it succeeded before the operator could record the attempt. Only that
    ///   pod's result names the backups that it pruned.
    pub(super) fn deletable_pods_of_backup_attempts(
        &self,
        backup: &EtcdBackup,
        status: &EtcdBackupStatus,
    ) -> Vec<AgentPod> {
        let last = current_and_legacy_pod_names(backup, status.attempts);
        let next = current_and_legacy_pod_names(backup, status.attempts.saturating_add(1));
        let has_unread_result = |pod: &AgentPod| {
            !status.phase.is_final()
                && next.contains(&pod.name)
                && matches!(pod.state, AgentState::Succeeded { .. })
        };
        let uid = backup.uid().unwrap_or_default();
        let [namespace, cluster] = cluster_namespace_and_name(backup);
        let pods = self.pods.objects_by_index_key(&namespace, &cluster);
        let own = pods.iter().filter(|pod| is_owned_by(&***pod, &uid));
        let own = own.map(|pod| agent_pod_view(pod));
        own.filter(|pod| !last.contains(&pod.name) && !pod.terminating && !has_unread_result(pod))
            .collect()
    }

    /// Creates the backup pod for `attempt` unless it exists, and returns the backup store that the pod writes to.
    ///
    /// The pod already exists if the operator created it but then failed to record the attempt. In that case the store
    /// is read from the pod, because the user may have configured a different store since.
    pub(super) async fn ensure_backup_pod(
        &self,
        backup: &EtcdBackup,
        effective: &SpecForBackups<'_>,
        attempt: &BackupAttempt,
    ) -> Result<Store, BackupError> {
        let pod = self.build_backup_pod(backup, effective, attempt).await?;
        let namespace = backup.namespace().unwrap_or_default();
        let name = backup_pod_name(&backup.name_any(), attempt.number);
        let pods = self.namespaced_api(&namespace);
        let spec = &effective.cluster.spec;
        let given = spec.backup.as_ref().and_then(|it| it.resources.as_ref());
        let is_new = create_agent_pod_if_absent(&pods, pod, given.unwrap_or(&spec.resources)).await;
        if is_new.map_err(wrap_kube_error("create the backup pod"))? {
            info!(namespace, pod = name, member = attempt.member, "backing up");
            return Ok(attempt.store.clone());
        }
        let existing = pods.get_opt(&name).await.map_err(wrap_kube_error("read the backup pod"))?;
        let store = existing.as_ref().and_then(backup_store_from_pod_annotation);
        Ok(store.unwrap_or_else(|| attempt.store.clone()))
    }

    async fn build_backup_pod(
        &self,
        backup: &EtcdBackup,
        effective: &SpecForBackups<'_>,
        attempt: &BackupAttempt,
    ) -> Result<Value, BackupError> {
        let cluster = &*effective.cluster;
        let identity = ClusterIdentity {
            name: cluster.name_any(),
            namespace: cluster.namespace().unwrap_or_default(),
            uid: cluster.uid().unwrap_or_default(),
            domain: dns_domain_from_status(cluster).unwrap_or(&self.domain).to_owned(),
            secure_peers: false,
            volumes: None,
        };
        let spare = self.args_to_keep_drill_backup(cluster, &identity).await?;
        let backups = self.namespaced_api(&identity.namespace);
        let preflight = arguments::args_for_restore_preflight_check(backup, &backups).await;
        let preflight = preflight
            .map_err(wrap_kube_error("read the EtcdBackup that a pending restore will use"))?;
        let others = arguments::args_for_comparison(cluster, &identity, &attempt.member);
        let size = cluster.status.as_ref().and_then(EtcdClusterStatus::largest_database_bytes);
        let source = BackupPodInputs {
            image: self.image.as_deref().unwrap_or_default(),
            variables: &self.variables,
            cluster: &identity,
            member: identity.ordinal_of_name(&attempt.member).unwrap_or_default(),
            store: &attempt.store,
            template: &cluster.spec.pod_template,
            resources: &resources_with_room_for_snapshot(
                &backup_pod_resources(&cluster.spec),
                size,
            ),
            tls: serves_tls(cluster).then(|| identity.tls_secret_name()),
            more: [
                arguments::optional_backup_args(backup, effective, attempt),
                others,
                spare,
                preflight,
            ]
            .concat(),
        };
        let mut pod = backup_pod(backup, attempt.number, &source);
        if let Some(common) = &cluster.spec.common_metadata {
            let common = common_metadata_for_other_pods(
                &cluster.spec.member_pod_template(),
                common,
                &identity,
            );
            add_user_metadata(&mut pod["metadata"], &common);
        }
        BackupPodSettings { backup, cluster, agent_image: self.image.as_deref() }
            .annotate_pod_with_settings(&mut pod);
        pod["metadata"]["annotations"][STORE_ANNOTATION] = json!(json!(attempt.store).to_string());
        if backup.annotations().contains_key(PRE_RESTORE_BACKUP_ANNOTATION) {
            let options = cluster.spec.backup.as_ref();
            mount_decryption_keys(&mut pod, options.and_then(|it| it.identity_secret_ref.as_ref()));
            if let Ok(desired) = validate(cluster, &identity.domain) {
                add_etcdutl_check_container(&mut pod, &desired.image);
            }
        }
        Ok(with_pull_policy(pod, self.pull_policy.as_deref()))
    }

    /// Returns the arguments that tell a backup pod not to delete the backup that a drill (restore test) is using.
    /// Reads the drill's EtcdCluster from the API server, because the cache may not show a new drill yet.
    async fn args_to_keep_drill_backup(
        &self,
        cluster: &EtcdCluster,
        identity: &ClusterIdentity,
    ) -> Result<Vec<String>, BackupError> {
        if cluster.spec.backup.as_ref().is_none_or(|it| it.drill.is_none()) {
            return Ok(Vec::new());
        }
        let clusters: Api<EtcdCluster> = self.namespaced_api(&identity.namespace);
        let drill = clusters.get_opt(&identity.drill_cluster_name()).await;
        let drill =
            drill.map_err(wrap_kube_error("read the EtcdCluster of the drill (restore test)"))?;
        let drill = drill.and_then(|it| DrillCluster::from_cluster(&it, identity));
        Ok(drill.map(|it| vec!["--spare".to_owned(), it.backup]).unwrap_or_default())
    }

    pub(super) async fn delete_pod(
        &self,
        namespace: &str,
        pod: &AgentPod,
    ) -> Result<(), BackupError> {
        let uid = Some(pod.uid.clone());
        let deleted = delete_by_uid::<Pod>(&self.namespaced_api(namespace), &pod.name, uid).await;
        deleted.map_err(wrap_kube_error("delete the backup pod"))
    }
}

fn current_and_legacy_pod_names(backup: &EtcdBackup, attempt: u32) -> [String; 2] {
    let name = backup.name_any();
    [backup_pod_name(&name, attempt), legacy_backup_pod_name(&name, attempt)]
}

fn backup_store_from_pod_annotation(pod: &Pod) -> Option<Store> {
    serde_json::from_str(pod.annotations().get(STORE_ANNOTATION)?).ok()
}

fn serves_tls(cluster: &EtcdCluster) -> bool {
    cluster.status.iter().flat_map(|it| &it.endpoints).any(|url| url.starts_with("https://"))
}
