//! Executes the plan's auxiliary tasks: backups, drills, the log archiver and configuration refreshes.
//!
//! Invariants: no task runs if the EtcdCluster has changed since it was observed. A failed task blocks nothing else;
//! failures to create a backup or the log archiver are reported in the status.

use k8s_openapi::api::core::v1::Pod;
use kube::api::{ObjectMeta, Patch, PatchParams};
use tracing::warn;

use super::{Executor, WriteFailed, create_missing, delete_lost, delete_only};
use crate::{
    api::{ClusterReference, DrillStatus, EtcdBackup, EtcdBackupSpec, EtcdCluster},
    backup::SCHEDULED,
    causes::{chain, refusal_of},
    observe::{BEFORE_RESTORE, BEFORE_UPGRADE, Observed, before_restore},
    plan::{BackupReason, Task},
    resources::{FIELD_MANAGER, pod::refresh, stateful_set::NOT_PRUNED},
};

impl Executor<'_> {
    /// Runs the tasks in order and records their results in `observed` for the status update.
    ///
    /// # Errors
    /// If the EtcdCluster cannot be read from the API server.
    pub async fn do_tasks(
        &self,
        tasks: &[Task],
        observed: &mut Observed,
    ) -> Result<(), WriteFailed> {
        if tasks.is_empty() || !self.is_latest().await? {
            return Ok(());
        }
        for task in tasks {
            if let Err(error) = self.do_task(task, observed).await {
                let (cluster, why) = (&self.desired.identity.name, chain(&error));
                warn!(cluster, %task, why, "task failed and will be retried");
                match task {
                    Task::BackUp { .. } => {
                        self.note_failure("create an EtcdBackup", &error, observed)
                    }
                    Task::Follow { pod } => {
                        self.note_failure(&format!("create pod {pod}"), &error, observed);
                    }
                    _ => {}
                }
            }
        }
        Ok(())
    }

    /// Records a failed task for the status. A rejection is also recorded separately, because not every cluster has a
    /// backup condition.
    fn note_failure(&self, what: &str, error: &kube::Error, observed: &mut Observed) {
        if let Some(backups) = &mut observed.backups {
            let failing = (self.backend.clock.now(), chain(error));
            backups.latest.get_or_insert_default().failing = Some(failing);
        }
        if let Some(answer) = refusal_of(error) {
            observed.refused_write = Some((what.to_owned(), answer.message.clone()));
        }
    }

    async fn do_task(&self, task: &Task, observed: &mut Observed) -> kube::Result<()> {
        match task {
            Task::BackUp { name, why } => {
                self.back_up(name, why).await?;
                if let (BackupReason::Schedule(time), Some(it)) = (why, &mut observed.backups) {
                    it.scheduled = Some(*time);
                }
            }
            Task::Follow { .. } => self.follow(observed).await?,
            Task::DiscardRestoredData { claim } => {
                self.discard_restored_data(claim, observed).await?
            }
            Task::StopRestore { pod, uid } | Task::EndFollower { pod, uid, is_lost: false } => {
                delete_only::<Pod>(&self.objects(), pod, Some(uid.clone())).await?;
            }
            Task::EndFollower { pod, uid, .. } => {
                delete_lost::<Pod>(&self.objects(), pod, uid.clone()).await?;
            }
            Task::BeginDrill { backup, status, .. } => {
                let status = self.begin_drill(backup, status, observed).await?;
                record_drill(observed, status);
            }
            Task::RecordDrill(status) => record_drill(observed, status.clone()),
            Task::EndDrill { cluster, uid } => {
                delete_only::<EtcdCluster>(&self.objects(), cluster, Some(uid.clone())).await?;
            }
            Task::RefreshConfig { pod, uid } => self.refresh_config(pod, uid).await?,
            Task::CompareWithBackup(backup) => {
                observed.compared = self.compare_drill(observed, backup).await;
            }
        }
        Ok(())
    }

    /// Annotates a pod so that the kubelet refreshes its configuration. Rate-limited, because the cache may lag or a
    /// webhook may reject every pod update.
    async fn refresh_config(&self, pod: &str, uid: &str) -> kube::Result<()> {
        let (object, change) = (format!("annotation of {pod}"), refresh(uid));
        if self.memory.is_applied(self.cluster, &object, &change, None) {
            return Ok(());
        }
        self.memory.applied(self.cluster, object, &change, None);
        let params = PatchParams::apply(FIELD_MANAGER);
        self.objects::<Pod>().patch(pod, &params, &Patch::Merge(change)).await.map(drop)
    }

    /// Creates an EtcdBackup, annotated with the reason for it. Unless the reason names a store, it uses the cluster's.
    async fn back_up(&self, name: &str, why: &BackupReason) -> kube::Result<()> {
        let cluster = &self.desired.identity.name;
        let (annotation, value, store) = match why {
            BackupReason::Schedule(time) | BackupReason::Log(time) => {
                (SCHEDULED, time.to_string(), None)
            }
            BackupReason::Upgrade => (BEFORE_UPGRADE, self.cluster.spec.version.clone(), None),
            BackupReason::Restore(source) => {
                (BEFORE_RESTORE, before_restore(source), Some(source.store.clone()))
            }
        };
        let cluster_ref = ClusterReference { name: cluster.clone() };
        let spec = EtcdBackupSpec { cluster_ref, store, refused: Vec::new() };
        let mut backup = EtcdBackup::new(name, spec);
        let all = |pairs: &[(&str, &str)]| {
            let pairs = pairs.iter();
            Some(pairs.map(|(k, v)| ((*k).to_owned(), (*v).to_owned())).collect())
        };
        backup.metadata = ObjectMeta {
            labels: all(&[("app.kubernetes.io/instance", cluster)]),
            annotations: all(&[(annotation, &value), NOT_PRUNED]),
            ..backup.metadata
        };
        create_missing(&self.objects(), &backup).await.map(drop)
    }
}

fn record_drill(observed: &mut Observed, status: DrillStatus) {
    if let Some(backups) = &mut observed.backups {
        backups.drill = status;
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
        lease_guard::LeaseGuard,
        memory::Memory,
        observe::{Backups, Connections},
        validate::validate,
    };

    /// Runs `tasks` against an API server that forbids everything. Returns the request methods and the recorded backup
    /// failure.
    async fn told(tasks: &[Task], is_latest: bool) -> (Vec<Method>, Option<String>) {
        let heard = Arc::new(Mutex::new(Vec::new()));
        let hears = Arc::clone(&heard);
        let server = tower::service_fn(move |request: Request<Body>| {
            hears.lock().expect("one thread").push(request.method().clone());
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
            connections: &Connections::default(),
            memory: &Memory::new(reflector::store().0),
            cluster: &cluster,
            desired: &validate(&cluster, "cluster.local").expect("a valid one"),
            latest: &OnceCell::new_with(Some(is_latest)),
            lease: &LeaseGuard::unlimited(),
            agent_image: None,
            agent_pull_policy: None,
            agent_variables: &BTreeMap::new(),
            taken_out: OnceCell::new(),
        };
        let backups = Some(Backups::default());
        let mut observed = Observed { backups, ..Observed::default() };
        executor.do_tasks(tasks, &mut observed).await.expect("it was asked before");
        let failing = observed.backups.and_then(|it| it.latest?.failing);
        (heard.lock().expect("one thread").clone(), failing.map(|(_, why)| why))
    }

    fn back_up(name: &str) -> Task {
        Task::BackUp { name: name.to_owned(), why: BackupReason::Upgrade }
    }

    #[tokio::test]
    async fn nothing_is_made_for_a_cluster_that_has_changed() {
        let stop = Task::StopRestore { pod: "p".to_owned(), uid: "u".to_owned() };
        assert_eq!(told(&[back_up("b"), stop], false).await, (Vec::new(), None));
    }

    #[tokio::test]
    async fn what_kubernetes_has_against_a_backup_is_told_and_holds_up_no_other() {
        let (heard, why) = told(&[back_up("one"), back_up("other")], true).await;
        assert_eq!(heard, [Method::POST, Method::POST]);
        assert!(why.is_some_and(|why| why.contains("not here")));
    }
}
