//! Requests backups and restores, and checks their contents.
//!
//! Invariants: a marker key is acknowledged before each backup is requested, so a backup without it has lost an
//! acknowledged write.

use std::time::Duration;

use etcd_client::Client as Etcd;
use kube::{
    Api, Client,
    api::{ApiResource, DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams},
};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep, timeout};

use super::{Cluster, User, failed};
use crate::world::WorldFailed;

/// The name of the PVC that stores backups. No other object uses this name.
pub(crate) const STORE: &str = "backups";

/// The key that is written before each backup is requested.
const KEY: &str = "scenarios/backed-up";

/// How long an etcd request is retried, since the cluster may briefly have no leader.
const WRITTEN_WITHIN: Duration = Duration::from_secs(60);
const TRY_WITHIN: Duration = Duration::from_secs(3);

/// A backup that the user requested.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    name: String,
    /// The value of the marker key when the backup was requested.
    content: String,
}

/// A cluster for which an in-place restore was requested.
#[derive(Clone, Debug)]
pub(super) struct MakesRoom {
    name: String,
    /// The cluster ID before the restore.
    id: String,
}

pub(super) fn api(kube: Client, namespace: &str, group: &str, kind: &str) -> Api<DynamicObject> {
    let version = if group.is_empty() { "v1" } else { "v1alpha1" };
    let kind = GroupVersionKind::gvk(group, version, kind);
    Api::namespaced_with(kube, namespace, &ApiResource::from_gvk(&kind))
}

pub(super) async fn create(
    api: &Api<DynamicObject>,
    object: Value,
    doing: &str,
) -> Result<(), WorldFailed> {
    let object: DynamicObject =
        serde_json::from_value(object).map_err(|error| failed(doing, error))?;
    match api.create(&PostParams::default(), &object).await {
        Ok(_) => Ok(()),
        Err(kube::Error::Api(answer)) if answer.reason == "AlreadyExists" => Ok(()),
        Err(error) => Err(failed(doing, error)),
    }
}

impl User {
    /// Creates the PVC for backups unless it exists.
    pub(super) async fn make_store(&self) -> Result<(), WorldFailed> {
        let claim = json!({
            "apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": STORE},
            "spec": {
                "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "5Gi"}},
            },
        });
        let kube = self.world.kube();
        let claims = api(kube, &self.namespace, "", "PersistentVolumeClaim");
        create(&claims, claim, "create a volume for backups").await
    }

    /// Enables backups and drills (restore tests) on the same cron schedule.
    pub(crate) async fn schedule_backups(
        &self,
        cluster: &Cluster,
        schedule: String,
    ) -> Result<(), WorldFailed> {
        self.make_store().await?;
        let store = json!({"volume": {"claimName": STORE}});
        let options = json!({"store": store, "schedule": schedule, "drill": schedule});
        self.patch_cluster(&cluster.name, json!({"spec": {"backup": options}})).await
    }

    pub(super) async fn patch_cluster(&self, name: &str, patch: Value) -> Result<(), WorldFailed> {
        let (patch, params) = (Patch::Merge(patch), PatchParams::default());
        let patched = self.etcd_objects("EtcdCluster").patch(name, &params, &patch).await;
        patched.map(drop).map_err(|error| failed("patch the EtcdCluster", error))
    }

    /// Writes the marker key, then creates an EtcdBackup.
    pub(crate) async fn back_up(&self, cluster: &Cluster) -> Result<(), WorldFailed> {
        self.make_store().await?;
        let content = self.world.clock().elapsed().as_millis().to_string();
        let value = content.clone();
        self.with_etcd(async |client| client.put(KEY, value.clone(), None).await.map(drop)).await?;
        let name = format!("backup-{content}");
        let backup = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup", "metadata": {"name": name},
            "spec": {"clusterRef": {"name": cluster.name}, "store": {"volume": {"claimName": STORE}}},
        });
        let backups = self.etcd_objects("EtcdBackup");
        create(&backups, backup, "create the EtcdBackup").await?;
        *self.asked.lock() = Some(Asked { name, content });
        Ok(())
    }

    /// Overwrites the marker key, then requests an in-place restore of the latest backup.
    pub(crate) async fn go_back(&self, cluster: &Cluster) -> Result<(), WorldFailed> {
        let backup = self.asked.lock().clone().map(|asked| asked.name);
        self.with_etcd(async |client| client.put(KEY, "spoilt", None).await.map(drop)).await?;
        self.ask_to_go_back(&cluster.name, &backup.unwrap_or_default()).await
    }

    /// Sets the `restore` annotation. `to` is a backup name or `@REVISION`.
    pub(super) async fn ask_to_go_back(&self, name: &str, to: &str) -> Result<(), WorldFailed> {
        let id = self.cluster_id(name).await?;
        self.annotate(name, "etcd.etcd.io/restore", Some(format!("{id}/{to}"))).await?;
        *self.makes_room.lock() = Some(MakesRoom { name: name.to_owned(), id });
        Ok(())
    }

    /// Returns why the requested restore is not complete yet, or `None` if it is.
    pub(crate) async fn missing_from_restore(&self) -> Result<Option<String>, WorldFailed> {
        let Some(MakesRoom { name, id }) = self.makes_room.lock().clone() else {
            return Ok(None);
        };
        let now = self.cluster_id(&name).await?;
        Ok((now == id).then(|| format!("the cluster ID is still {id}")))
    }

    pub(super) async fn cluster_id(&self, name: &str) -> Result<String, WorldFailed> {
        let found = self.etcd_objects("EtcdCluster").get(name).await;
        let found = found.map_err(|error| failed("read the EtcdCluster", error))?;
        let id = found.data["status"]["clusterID"].as_str();
        Ok(id.unwrap_or_default().to_owned())
    }

    pub(super) fn etcd_objects(&self, kind: &str) -> Api<DynamicObject> {
        api(self.world.kube(), &self.namespace, "etcd.etcd.io", kind)
    }

    /// Returns the `spec.bootstrap` that restores the latest requested backup.
    pub(crate) fn bootstrap(&self) -> Option<Value> {
        let asked = self.asked.lock().clone()?;
        Some(json!({"restore": {"backupRef": {"name": asked.name}}}))
    }

    /// Returns the `spec.bootstrap` that restores the last write in the backup store.
    pub(crate) fn bootstrap_from_log(&self, cluster: &str) -> Value {
        let of = format!("{}/{cluster}", self.namespace);
        json!({"restore": {"cluster": of, "store": {"volume": {"claimName": STORE}}}})
    }

    /// Returns why the latest requested backup is not complete yet, or `None` if it is.
    pub(crate) async fn missing_from_backup(&self) -> Result<Option<String>, WorldFailed> {
        let Some(asked) = self.asked.lock().clone() else {
            return Ok(Some("no backup was requested".to_owned()));
        };
        let backups = self.etcd_objects("EtcdBackup");
        let found = backups.get(&asked.name).await;
        let found = found.map_err(|error| failed("read the EtcdBackup", error))?;
        let status = &found.data["status"];
        let text = |field: &str| status[field].as_str().unwrap_or("none").to_owned();
        let lacks = format!(
            "the EtcdBackup is in phase {} with the message: {}",
            text("phase"),
            text("message")
        );
        Ok((status["phase"] != "Completed").then_some(lacks))
    }

    /// Returns a message if the marker key differs from its value in the latest backup.
    pub(crate) async fn missing_from_cluster(&self) -> Result<Option<String>, WorldFailed> {
        let expected = self.asked.lock().clone().map(|asked| asked.content);
        let read = async |client: &mut Etcd| {
            let answer = client.get(KEY, None).await?;
            let value = answer.kvs().first().map(|it| it.value().to_vec());
            Ok(value.map(|value| String::from_utf8_lossy(&value).into_owned()))
        };
        let found = self.with_etcd(read).await?;
        Ok((found != expected).then(|| {
            let found = found.as_deref().unwrap_or("nothing").to_owned();
            let expected = expected.as_deref().unwrap_or("nothing");
            format!("{KEY} is {found}, but was {expected} when the backup was requested")
        }))
    }

    /// Runs `ask` on a new etcd client, retrying until it succeeds or `RETRY_TIMEOUT` passes.
    pub(super) async fn with_etcd<T>(
        &self,
        ask: impl AsyncFn(&mut Etcd) -> Result<T, etcd_client::Error>,
    ) -> Result<T, WorldFailed> {
        use chaos::traffic::Door as _;
        let began = Instant::now();
        loop {
            let once = async {
                let mut client = self.endpoint.open(0).await?;
                ask(&mut client).await.map_err(|error| error.to_string())
            };
            let why = match timeout(TRY_WITHIN, once).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(why)) => why,
                Err(_) => format!("no response within {TRY_WITHIN:?}"),
            };
            if began.elapsed() >= WRITTEN_WITHIN {
                return Err(WorldFailed::Etcd(why));
            }
            sleep(Duration::from_millis(250)).await;
            // The endpoint may have changed, for example to TLS.
            self.look_up_endpoint().await?;
        }
    }
}
