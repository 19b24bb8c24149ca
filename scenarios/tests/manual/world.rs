//! A simulated cluster with the operator, and the user's access to it.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use futures::TryStreamExt as _;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client,
    api::{DynamicObject, GroupVersionKind, Patch, PatchParams, PostParams},
    core::ApiResource,
    discovery::{self, Scope},
};
use object_store::ObjectStore;
use operator::tls::{CertKeyPair, TlsClient, split_pem_bundle};
use parking_lot::Mutex;
use serde_json::{Value, json};
use simulator::{
    determinism::Simulation,
    kubernetes::control_plane::VolumeTopology,
    s3::S3,
    world::{CallCounter, Operator, SimWorld, WorldOptions, operator_options},
};
use tokio::time::{Instant, sleep};

use crate::Outcome;

/// In virtual time.
const WAIT_TIMEOUT: Duration = Duration::from_secs(600);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
const S3_PORT: u16 = 9000;

pub(crate) struct World {
    pub sim: SimWorld,
    user: Client,
    buckets: BTreeSet<String>,
    topology: VolumeTopology,
    /// The volumes that backup pods have mounted.
    agent_volumes: Arc<Mutex<Vec<Arc<dyn ObjectStore>>>>,
    _operator: Operator,
}

/// An object that the user has written.
pub(crate) struct Applied {
    api: Api<DynamicObject>,
    pub kind: String,
    pub name: String,
}

impl World {
    /// Starts a cluster of three nodes or, if `has_zones`, of six nodes in three zones.
    pub(crate) async fn start(simulation: &Simulation, has_zones: bool) -> Self {
        let mut options = WorldOptions::new(simulation.seed);
        if has_zones {
            (options.nodes, options.places.volumes) = (6, VolumeTopology::Zone);
        }
        let topology = options.places.volumes;
        let sim = SimWorld::start(simulation, options, Vec::new()).await.expect("a world");
        let agent_volumes = Arc::new(Mutex::new(Vec::new()));
        let mounted = Arc::clone(&agent_volumes);
        sim.set_wrapper_for_agent_volumes(Arc::new(move |_, volume| {
            mounted.lock().push(Arc::clone(&volume));
            volume
        }));
        sim.world.install_crds().expect("the CRDs");
        let operator = sim.world.start_operator(operator_options()).expect("an operator");
        let host = sim.world.net().add_host("user").expect("a host");
        let user = sim.world.kube_client(host, "kubectl", &CallCounter::default());
        Self { sim, user, buckets: BTreeSet::new(), topology, agent_volumes, _operator: operator }
    }

    /// Waits until a backup volume has the change log up to `revision`. The status does not show that.
    pub(crate) async fn wait_until_archived(&self, revision: i64) -> Outcome {
        // The files are named FIRST-LAST-UNTIL.jsonl.zst.
        let last_revision = |name: &str| name.split('-').nth(1)?.parse::<i64>().ok();
        let started = Instant::now();
        while started.elapsed() < WAIT_TIMEOUT {
            let volumes = self.agent_volumes.lock().clone();
            for volume in volumes {
                let files: Vec<_> = volume.list(None).try_collect().await.unwrap_or_default();
                let names = files.iter().filter_map(|it| it.location.filename());
                if names
                    .filter(|it| it.contains(".jsonl"))
                    .any(|it| last_revision(it) >= Some(revision))
                {
                    return Ok(());
                }
            }
            sleep(POLL_INTERVAL).await;
        }
        Err(format!("revision {revision} was not archived"))
    }

    /// Acts like `kubectl apply --server-side`, or like `kubectl create` if the name is generated.
    pub(crate) async fn apply(&self, object: &Value) -> Outcome<Applied> {
        let api = self.api_for(object).await?;
        let written = if let Some(name) = object["metadata"]["name"].as_str() {
            let params = PatchParams::apply("kubectl").force().validation_strict();
            api.patch(name, &params, &Patch::Apply(object)).await
        } else {
            let object = serde_json::from_value(object.clone()).map_err(|it| it.to_string())?;
            api.create(&PostParams::default(), &object).await
        };
        Applied::new(api, object, written)
    }

    /// Acts like `kubectl patch etcdcluster demo --type merge`.
    pub(crate) async fn patch_demo(&self, patch: &Value) -> Outcome<Applied> {
        let cluster = json!({"apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdCluster"});
        let api = self.api_for(&cluster).await?;
        let params = PatchParams::default().validation_strict();
        let written = api.patch("demo", &params, &Patch::Merge(patch)).await;
        Applied::new(api, &cluster, written)
    }

    async fn api_for(&self, object: &Value) -> Outcome<Api<DynamicObject>> {
        let api_version = object["apiVersion"].as_str().ok_or("an object has no apiVersion")?;
        let (group, version) = api_version.split_once('/').unwrap_or(("", api_version));
        let kind = GroupVersionKind::gvk(group, version, object["kind"].as_str().unwrap_or(""));
        let found = discovery::pinned_kind(&self.user, &kind).await;
        let (resource, capabilities): (ApiResource, _) =
            found.map_err(|error| format!("unknown kind {api_version} {}: {error}", kind.kind))?;
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or("default");
        Ok(match capabilities.scope {
            Scope::Cluster => Api::all_with(self.user.clone(), &resource),
            Scope::Namespaced => Api::namespaced_with(self.user.clone(), namespace, &resource),
        })
    }

    /// Creates what a reader is expected to have for `object`: its namespace, StorageClass and S3 buckets.
    pub(crate) async fn provide_for(&mut self, object: &mut Value) -> Outcome {
        let namespace = object["metadata"]["namespace"].as_str().unwrap_or("default").to_owned();
        self.apply(
            &json!({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": namespace}}),
        )
        .await?;
        if let Some(name) = object["spec"]["storage"]["storageClassName"].as_str() {
            let class = json!({
                "apiVersion": "storage.k8s.io/v1", "kind": "StorageClass", "metadata": {"name": name},
                "provisioner": self.topology.provisioner(), "volumeBindingMode": "WaitForFirstConsumer",
            });
            self.apply(&class).await?;
        }
        for path in ["/spec/store/s3", "/spec/backup/store/s3", "/spec/bootstrap/restore/store/s3"]
        {
            if let Some(store) = object.pointer_mut(path).filter(|it| it.is_object()) {
                self.provide_bucket(&namespace, store).await?;
            }
        }
        Ok(())
    }

    /// Starts a simulated S3 server for `store`, and points `store` at it.
    async fn provide_bucket(&mut self, namespace: &str, store: &mut Value) -> Outcome {
        let bucket = store["bucket"].as_str().ok_or("the S3 store has no bucket")?.to_owned();
        let (world, name) = (&self.sim.world, format!("{bucket}.s3.test"));
        if self.buckets.insert(bucket.clone()) {
            let s3 = S3::new(&bucket, *world.clock());
            world.serve_s3(s3, &name, &name, S3_PORT).await.expect("a host");
        }
        store["endpoint"] = json!(format!("http://{name}:{S3_PORT}"));
        if let Some(name) = store["credentialsSecretRef"]["name"].as_str() {
            let secret = json!({
                "apiVersion": "v1", "kind": "Secret", "metadata": {"name": name, "namespace": namespace},
                "stringData": {"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "key"},
            });
            self.apply(&secret).await?;
        }
        Ok(())
    }

    /// Takes a backup of a cluster to its configured store.
    pub(crate) async fn back_up(&self, cluster: &Value, name: &str) -> Outcome {
        let backup = json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup",
            "metadata": {"name": name, "namespace": cluster["metadata"]["namespace"]},
            "spec": {"clusterRef": {"name": cluster["metadata"]["name"]}},
        });
        self.apply(&backup).await?.wait_until_completed().await
    }

    /// Connects to the first member of a cluster, with the cluster's client certificate if it has one.
    pub(crate) async fn connect(&self, cluster: &Value) -> Outcome<etcd_client::Client> {
        let metadata = |key: &str| cluster["metadata"][key].as_str().unwrap_or_default();
        let (name, namespace) = (metadata("name"), metadata("namespace"));
        let secrets: Api<Secret> = Api::namespaced(self.user.clone(), namespace);
        let secret = secrets.get_opt(&format!("{name}-client-tls")).await.expect("a response");
        let tls = secret.and_then(|it| it.data).map(|data| {
            let text = |key: &str| String::from_utf8_lossy(&data[key].0).into_owned();
            let own = CertKeyPair { certificate: text("tls.crt"), key: text("tls.key") };
            let server = format!("{name}-client.{namespace}.svc");
            TlsClient::new(&split_pem_bundle(&text("ca.crt")), Some(&own), &server)
                .expect("a client")
        });
        let host =
            self.sim.pods.pod_host_id(namespace, &format!("{name}-0")).ok_or("no member runs")?;
        let (member, counter) =
            (format!("{name}-0.{name}.{namespace}.svc.cluster.local"), CallCounter::default());
        let dial = self.sim.world.dial_etcd_with_tls(host, &member, 2379, &counter, tls.as_ref());
        dial.await.map_err(|error| format!("failed to connect to {member}: {error}"))
    }
}

impl Applied {
    fn new(
        api: Api<DynamicObject>,
        object: &Value,
        written: kube::Result<DynamicObject>,
    ) -> Outcome<Self> {
        let kind = object["kind"].as_str().unwrap_or_default().to_owned();
        let written =
            written.map_err(|error| format!("the API server rejects the {kind}: {error}"))?;
        Ok(Self { api, kind, name: written.metadata.name.unwrap_or_default() })
    }

    pub(crate) async fn get(&self) -> Value {
        json!(self.api.get(&self.name).await.expect("the object"))
    }

    pub(crate) async fn wait_until(&self, what: &str, holds: impl Fn(&Value) -> bool) -> Outcome {
        let started = Instant::now();
        loop {
            let object = self.get().await;
            if holds(&object) {
                return Ok(());
            }
            if started.elapsed() > WAIT_TIMEOUT {
                let Self { kind, name, .. } = self;
                return Err(format!("{kind} {name} is not {what}; status: {:#}", object["status"]));
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Waits for a condition in a status that reflects the latest spec.
    pub(crate) async fn wait_for_condition(
        &self,
        name: &str,
        status: &str,
        reason: Option<&str>,
    ) -> Outcome {
        let matches = |it: &Value| {
            it["type"] == name
                && it["status"] == status
                && reason.is_none_or(|reason| it["reason"] == reason)
        };
        let what = format!("{name}={status} {}", reason.unwrap_or_default());
        self.wait_until(what.trim_end(), |object| {
            let observed = &object["status"]["observedGeneration"];
            let is_current = observed.is_null() || *observed == object["metadata"]["generation"];
            is_current
                && object["status"]["conditions"]
                    .as_array()
                    .is_some_and(|all| all.iter().any(matches))
        })
        .await
    }

    pub(crate) async fn wait_until_ready(&self) -> Outcome {
        self.wait_for_condition("Ready", "True", None).await
    }

    pub(crate) async fn wait_until_completed(&self) -> Outcome {
        self.wait_until("Completed", |it| it["status"]["phase"] == "Completed").await
    }
}

/// Parses the documents of a YAML stream.
pub(crate) fn parse_objects(yaml: &str) -> Outcome<Vec<Value>> {
    let parse = |it| serde_saphyr::from_str(it).map_err(|error| format!("invalid YAML: {error}"));
    yaml.split("\n---\n").map(parse).collect()
}
