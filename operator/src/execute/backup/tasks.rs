//! Executes the plan's auxiliary tasks: backups, drills, the log archiver and configuration refreshes.
//!
//! Invariants: no task runs if the EtcdCluster has changed since it was observed. A failed task blocks nothing else;
//! failures to create a backup or the log archiver are reported in the status.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Pod;
use kube::api::{ObjectMeta, Patch, PatchParams};
use tracing::{info, warn};

use crate::{
    api::{ClusterReference, DrillStatus, EtcdBackup, EtcdBackupSpec, EtcdCluster},
    backup::SCHEDULED_BACKUP_ANNOTATION,
    error::{error_chain_to_string, status_if_permanently_rejected},
    execute::{Executor, WriteFailed, create_if_missing, delete_by_uid, force_delete},
    observe::{
        Observed, PRE_MEMBER_REMOVAL_BACKUP_ANNOTATION, PRE_RESTORE_BACKUP_ANNOTATION,
        PRE_UPGRADE_BACKUP_ANNOTATION, annotation_value_for_pre_restore_backup,
        last_restore_annotation,
    },
    plan::{BackupReason, Task},
    resources::{
        FIELD_MANAGER, pod::patch_to_refresh_config, stateful_set::ARGOCD_NO_PRUNE_ANNOTATION,
    },
};

const AFTER_RESTORE_ANNOTATION: &str = "etcd.etcd.io/after-restore";

/// The label that says why the operator created an EtcdBackup. `kubectl get` shows it in the column `TRIGGER`.
const BACKUP_TRIGGER_LABEL: &str = "etcd.etcd.io/trigger";

/// The result of a task, such as starting a backup or a restore test, to be recorded in the cluster's status.
pub(crate) enum BackupTaskResult {
    /// An EtcdBackup was created for this scheduled time.
    Scheduled(Timestamp),
    /// The new value of `status.backup.drill`.
    Drill(DrillStatus),
    /// The result of comparing a drill (restore test) cluster's data with its backup. `None` after a transient error.
    Compared(Option<DrillStatus>),
    /// Creating an EtcdBackup or the log archiver's pod failed. Holds the time and the error message.
    Failed(Timestamp, String),
    /// The API server rejected a request. Holds a description of the request and the server's message. Unlike `Failed`,
    /// this appears in the status even if the cluster has no backups configured.
    Rejected(String, String),
}

impl BackupTaskResult {
    fn record_in_observed_state(self, observed: &mut Observed) {
        match (self, &mut observed.backups) {
            (Self::Scheduled(time), Some(backups)) => backups.scheduled = Some(time),
            (Self::Drill(status), Some(backups)) => backups.drill = status,
            (Self::Failed(time, why), Some(backups)) => {
                backups.latest.get_or_insert_default().failing = Some((time, why));
            }
            (Self::Scheduled(_) | Self::Drill(_) | Self::Failed(..), None) => {}
            (Self::Compared(status), _) => observed.compared = status,
            (Self::Rejected(what, why), _) => observed.refused_write = Some((what, why)),
        }
    }
}

/// Returns `observed` with the tasks' `results` recorded in it. The status is computed from the returned state.
pub(crate) fn with_task_results(
    mut observed: Observed,
    results: Vec<BackupTaskResult>,
) -> Observed {
    for result in results {
        result.record_in_observed_state(&mut observed);
    }
    observed
}

impl Executor<'_> {
    pub(crate) async fn execute_auxiliary_tasks(
        &self,
        tasks: &[Task],
        observed: &Observed,
    ) -> Result<Vec<BackupTaskResult>, WriteFailed> {
        let mut results = Vec::new();
        if tasks.is_empty() || !self.is_spec_current().await? {
            return Ok(results);
        }
        for task in tasks {
            match self.run_task(task, observed).await {
                Ok(result) => results.extend(result),
                Err(error) => {
                    let why = error_chain_to_string(&error);
                    let (cluster, name) = (&self.desired.identity.name, task.to_string());
                    warn!(cluster, task = name, error = why, "task failed and will be retried");
                    let what = match task {
                        Task::BackUp { .. } => "create an EtcdBackup".to_owned(),
                        Task::Follow { pod } | Task::PrepareRestore { pod } => {
                            format!("create pod {pod}")
                        }
                        _ => continue,
                    };
                    if !matches!(task, Task::PrepareRestore { .. }) {
                        results.push(BackupTaskResult::Failed(self.backend.clock.now(), why));
                    }
                    if let Some(answer) = status_if_permanently_rejected(&error) {
                        results.push(BackupTaskResult::Rejected(what, answer.message.clone()));
                    }
                }
            }
        }
        Ok(results)
    }

    async fn run_task(
        &self,
        task: &Task,
        observed: &Observed,
    ) -> kube::Result<Option<BackupTaskResult>> {
        match task {
            Task::BackUp { name, why } => {
                self.create_backup(name, why, observed).await?;
                if let BackupReason::Schedule(time) = why {
                    return Ok(Some(BackupTaskResult::Scheduled(*time)));
                }
            }
            Task::Follow { .. } => self.create_archiver_pod(observed).await?,
            Task::PrepareRestore { .. } => self.create_restore_pod_beside_member(observed).await?,
            Task::DiscardRestoredData { claim } => {
                self.discard_restored_data(claim, observed).await?
            }
            Task::StopRestore { pod, uid } | Task::EndFollower { pod, uid, is_lost: false } => {
                delete_by_uid::<Pod>(&self.namespaced_api(), pod, Some(uid.clone())).await?;
            }
            Task::EndFollower { pod, uid, .. } | Task::ForceDeletePod { pod, uid, .. } => {
                info!(cluster = self.desired.identity.name, %task, "running a task");
                force_delete::<Pod>(&self.namespaced_api(), pod, uid.clone()).await?;
            }
            Task::BeginDrill { backup, status, .. } => {
                let status = self.start_drill(backup, status, observed).await?;
                return Ok(Some(BackupTaskResult::Drill(status)));
            }
            Task::RecordDrill(status) => return Ok(Some(BackupTaskResult::Drill(status.clone()))),
            Task::EndDrill { cluster, uid } => {
                let clusters = self.namespaced_api::<EtcdCluster>();
                delete_by_uid(&clusters, cluster, Some(uid.clone())).await?;
            }
            Task::RefreshConfig { pod, uid } => self.trigger_pod_config_refresh(pod, uid).await?,
            Task::CompareWithBackup(backup) => {
                let status = self.verify_drill_data(observed, backup).await;
                return Ok(Some(BackupTaskResult::Compared(status)));
            }
        }
        Ok(None)
    }

    /// Annotates a pod, which makes the kubelet refresh the pod's mounted configuration. Repeated calls are
    /// rate-limited, so that a stale cache or a webhook that rejects the patch cannot cause a hot loop.
    async fn trigger_pod_config_refresh(&self, pod: &str, uid: &str) -> kube::Result<()> {
        let (object, change) = (format!("annotation of {pod}"), patch_to_refresh_config(uid));
        if self.memory.is_already_applied(self.cluster, &object, &change, None) {
            return Ok(());
        }
        self.memory.record_applied_object(self.cluster, object, &change, None);
        let params = PatchParams::apply(FIELD_MANAGER);
        self.namespaced_api::<Pod>().patch(pod, &params, &Patch::Merge(change)).await.map(drop)
    }

    /// Creates an EtcdBackup, with an annotation that records why it was taken. The backup normally goes to the
    /// cluster's backup store. A backup taken just before a restore goes to the store that is being restored from.
    async fn create_backup(
        &self,
        name: &str,
        reason: &BackupReason,
        observed: &Observed,
    ) -> kube::Result<()> {
        let cluster = &self.desired.identity.name;
        let (annotation, value, store) = match reason {
            BackupReason::Schedule(time) | BackupReason::Log(time) => {
                (SCHEDULED_BACKUP_ANNOTATION, time.to_string(), None)
            }
            BackupReason::Upgrade => {
                (PRE_UPGRADE_BACKUP_ANNOTATION, self.cluster.spec.version.clone(), None)
            }
            BackupReason::Removal => {
                (PRE_MEMBER_REMOVAL_BACKUP_ANNOTATION, "true".to_owned(), None)
            }
            BackupReason::Restored => (AFTER_RESTORE_ANNOTATION, "true".to_owned(), None),
            BackupReason::Restore(source) => {
                let value = annotation_value_for_pre_restore_backup(source);
                (PRE_RESTORE_BACKUP_ANNOTATION, value, Some(source.store.clone()))
            }
        };
        let cluster_ref = ClusterReference { name: cluster.clone() };
        let spec = EtcdBackupSpec { cluster_ref, store, refused: Vec::new() };
        let mut backup = EtcdBackup::new(name, spec);
        let all = |pairs: &[(&str, &str)]| {
            Some(pairs.iter().map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect())
        };
        let mut annotations = vec![(annotation, value.as_str()), ARGOCD_NO_PRUNE_ANNOTATION];
        annotations.extend(last_restore_annotation(&observed.status));
        backup.metadata = ObjectMeta {
            labels: all(&[
                ("app.kubernetes.io/instance", cluster),
                (BACKUP_TRIGGER_LABEL, reason.label()),
            ]),
            annotations: all(&annotations),
            ..backup.metadata
        };
        self.desired.common_metadata.add_to(&mut backup.metadata);
        create_if_missing(&self.namespaced_api(), &backup).await.map(drop)
    }
}

#[cfg(test)]
mod tests {
    use std::{
        collections::BTreeMap,
        convert::Infallible,
        sync::{Arc, Mutex},
    };

    use http::{Method, Request, Response, StatusCode};
    use kube::{Client, client::Body, runtime::reflector};
    use serde_json::json;
    use tokio::sync::OnceCell;

    use super::*;
    use crate::{
        backend::{Backend, SystemClock, TcpDial},
        k8s::lease_guard::LeaderLeaseGuard,
        memory::ReconcileMemory,
        observe::{ConnectionPool, ObservedBackupState},
        validate::validate,
    };

    /// Runs `tasks` against an API server that forbids everything. Returns the request methods and the recorded backup
    /// failure.
    async fn run_against_forbidding_server(
        tasks: &[Task],
        is_latest: bool,
    ) -> (Vec<Method>, Option<String>) {
        let methods = Arc::new(Mutex::new(Vec::new()));
        let recorded = Arc::clone(&methods);
        let server = tower::service_fn(move |request: Request<Body>| {
            recorded.lock().expect("one thread").push(request.method().clone());
            let answer = json!({"status": "Failure", "code": 403, "message": "not here"});
            let mut response = Response::new(Body::from(answer.to_string().into_bytes()));
            *response.status_mut() = StatusCode::FORBIDDEN;
            std::future::ready(Ok::<_, Infallible>(response))
        });
        let cluster = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster", "spec": {},
            "metadata": {"name": "demo", "namespace": "n", "uid": "u"},
        });
        let cluster: EtcdCluster = serde_json::from_value(cluster).expect("a cluster");
        let kube = Client::new(server, "n");
        let executor = Executor {
            backend: &Backend { kube, etcd: Arc::new(TcpDial), clock: Arc::new(SystemClock) },
            connections: &ConnectionPool::default(),
            memory: &ReconcileMemory::new(reflector::store().0),
            cluster: &cluster,
            desired: &validate(&cluster, "cluster.local").expect("a valid one"),
            latest: &OnceCell::new_with(Some(is_latest)),
            lease: &LeaderLeaseGuard::disabled(),
            operator_namespace: None,
            agent_image: None,
            agent_pull_policy: None,
            agent_variables: &BTreeMap::new(),
            taken_out: OnceCell::new(),
        };
        let backups = Some(ObservedBackupState::default());
        let mut observed = Observed { backups, ..Observed::default() };
        let results = executor.execute_auxiliary_tasks(tasks, &observed).await;
        for result in results.expect("it was asked before") {
            result.record_in_observed_state(&mut observed);
        }
        let failing = observed.backups.and_then(|it| it.latest?.failing);
        (methods.lock().expect("one thread").clone(), failing.map(|(_, why)| why))
    }

    fn backup_task(name: &str) -> Task {
        Task::BackUp { name: name.to_owned(), why: BackupReason::Upgrade }
    }

    #[tokio::test]
    async fn no_task_runs_for_a_stale_cluster() {
        let stop = Task::StopRestore { pod: "p".to_owned(), uid: "u".to_owned() };
        let outcome = run_against_forbidding_server(&[backup_task("b"), stop], false).await;
        assert_eq!(outcome, (Vec::new(), None));
    }

    #[tokio::test]
    async fn rejected_backup_is_reported_and_does_not_block_others() {
        let (methods, why) =
            run_against_forbidding_server(&[backup_task("one"), backup_task("other")], true).await;
        assert_eq!(methods, [Method::POST, Method::POST]);
        assert!(why.is_some_and(|why| why.contains("not here")));
    }
}
