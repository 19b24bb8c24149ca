//! Manages external etcd members, which the simulated user runs in a StatefulSet without an operator. Can bootstrap
//! such members, add them to a cluster, and remove them.
//!
//! If the EtcdCluster does not answer, the test clients connect to the external members instead.
//! [`ScenarioState`](crate::scenario::state::ScenarioState) checks that a scenario uses these actions in a valid order.

use std::time::Duration;

use chaos::{
    inspect::{ClientEndpoint, PodWithAddress, ignore_not_found_or_conflict, pods},
    world::{WorldOperationError, WorldResult},
};
use etcd_client::{Client as Etcd, Error, MemberAddOptions};
use kube::api::{DeleteParams, Patch, PatchParams};
use operator::cluster::identity::REMOVE_MEMBERS_ANNOTATION;
use serde_json::json;
use simulator::etcd::Version as EtcdVersion;
use tokio::time::{Instant, sleep};

use super::{
    Cluster, KubeErrorContext, User, UserResult,
    endpoint::CLIENT_PORT,
    external_names::{CLIENT_SECRET_NAME, EXTERNAL_ETCD_NAME},
    manual_edits::{SERVICES, STATEFUL_SETS},
};

/// The first etcd release with the `--max-learners` flag.
const FIRST_VERSION_WITH_MAX_LEARNERS: EtcdVersion = EtcdVersion { major: 3, minor: 6, patch: 0 };

const EXTERNAL_VOTERS_IN_STATUS_TIMEOUT: Duration = Duration::from_secs(300);

impl User {
    /// Bootstraps an external etcd cluster and waits until it serves requests.
    pub(crate) async fn start_external_cluster(&self, cluster: &Cluster, size: u32) -> WorldResult {
        let members = (0..size).map(|ordinal| {
            format!("{EXTERNAL_ETCD_NAME}-{ordinal}={}", self.external_peer_url(ordinal))
        });
        let initial = members.collect::<Vec<_>>().join(",");
        self.apply_external_members(cluster, size, &initial, "new").await?;
        self.retry_etcd_request(async |client| {
            client.get("scenarios/elsewhere", None).await.map(drop)
        })
        .await
    }

    pub(crate) async fn join_external_cluster(&self, cluster: &Cluster) -> WorldResult {
        let scheme = self.external_security.lock().url_scheme();
        let endpoint = format!("{scheme}://{}:{CLIENT_PORT}", self.external_etcd_service_host());
        self.create_cluster(cluster, Some(json!({"join": {"endpoints": [endpoint]}}))).await
    }

    /// Sets the annotation that lets the operator remove the etcd members that it does not manage. First orphans their
    /// pods, so that their StatefulSet cannot recreate them.
    pub(crate) async fn approve_external_member_removal(&self, cluster: &str) -> WorldResult {
        self.orphan_pods_of_external_members().await?;
        self.grant_approval_requested_in_status(cluster).await
    }

    /// Before the user approves the removal of the external members, orphans their pods, so that their StatefulSet cannot
    /// recreate them.
    pub(crate) async fn prepare_external_members_for_approval(
        &self,
        annotation: &str,
    ) -> WorldResult {
        match annotation == REMOVE_MEMBERS_ANNOTATION && self.endpoint.has_external_endpoint() {
            true => self.orphan_pods_of_external_members().await,
            false => Ok(()),
        }
    }

    pub(crate) async fn delete_external_members(&self) -> WorldResult {
        self.orphan_pods_of_external_members().await?;
        for (pod, _) in self.read_external_pods().await? {
            self.delete_object("pod", &pod.name).await?;
        }
        Ok(())
    }

    async fn orphan_pods_of_external_members(&self) -> WorldResult {
        let sets = self.api_for(STATEFUL_SETS);
        let deleted = sets.delete(EXTERNAL_ETCD_NAME, &DeleteParams::orphan()).await;
        ignore_not_found_or_conflict(deleted.map(drop))
            .context("delete the external members' StatefulSet")
    }

    /// Adds external members to the cluster one at a time, each as a learner that is then promoted.
    pub(crate) async fn add_external_members(&self, cluster: &Cluster, size: u32) -> WorldResult {
        self.issue_certificates_with_cluster_cas(&cluster.name).await?;
        for ordinal in 0..size {
            let url = self.external_peer_url(ordinal);
            let initial =
                self.retry_etcd_request(async |client| ensure_learner(client, &url).await).await?;
            self.apply_external_members(cluster, ordinal + 1, &initial, "existing").await?;
            self.retry_etcd_request(async |client| promote_learner(client, &url).await).await?;
        }
        self.await_external_voters(&cluster.name, size).await
    }

    /// Waits until `status.members` lists `count` manually added members as voters.
    ///
    /// The docs tell users to wait for this too. An operator that has not yet seen the new voters might stop its own
    /// members, which could leave the new voters without quorum.
    async fn await_external_voters(&self, cluster: &str, count: u32) -> WorldResult {
        let started = Instant::now();
        while started.elapsed() < EXTERNAL_VOTERS_IN_STATUS_TIMEOUT {
            let object = self.read_cluster_json(cluster).await?.unwrap_or_default();
            let members = object["status"]["members"].as_array().into_iter().flatten();
            let voters = members.filter(|it| it["learner"] != true);
            let names: Vec<&str> = voters.filter_map(|it| it["name"].as_str()).collect();
            let is_voter = |n: u32| names.contains(&format!("{EXTERNAL_ETCD_NAME}-{n}").as_str());
            if (0..count).all(is_voter) {
                return Ok(());
            }
            sleep(Duration::from_secs(1)).await;
        }
        Err(WorldOperationError::Kubernetes {
            doing: "confirm that the operator has noticed the external etcd members".to_owned(),
            why: format!(
                "the scenario added them to etcd as voters, but \
                 {EXTERNAL_VOTERS_IN_STATUS_TIMEOUT:?} later the EtcdCluster's status.members still \
                 does not list all of them as voters"
            ),
        })
    }

    pub(super) async fn read_external_pods(&self) -> UserResult<Vec<PodWithAddress>> {
        if !self.endpoint.has_external_endpoint() {
            return Ok(Vec::new());
        }
        if let Some(stored) = self.read_simulated_objects(EXTERNAL_ETCD_NAME) {
            let mut cache = self.external_cache.lock();
            return Ok(cache.parse_or_reuse_cluster(stored, EXTERNAL_ETCD_NAME, None)?.1);
        }
        pods::list_member_pods(self.world.kube(), &self.namespace, EXTERNAL_ETCD_NAME, None).await
    }

    pub(super) fn external_etcd_service_host(&self) -> String {
        format!("{EXTERNAL_ETCD_NAME}.{}.svc.cluster.local", self.namespace)
    }

    fn external_peer_url(&self, ordinal: u32) -> String {
        let scheme = self.external_security.lock().url_scheme();
        let service = self.external_etcd_service_host();
        format!("{scheme}://{EXTERNAL_ETCD_NAME}-{ordinal}.{service}:2380")
    }

    fn external_etcd_command(
        &self,
        cluster: &Cluster,
        initial_cluster: &str,
        initial_cluster_state: &str,
    ) -> Vec<String> {
        let host = format!("$(POD).{}", self.external_etcd_service_host());
        let scheme = self.external_security.lock().url_scheme();
        let mut command = vec![
            "/usr/local/bin/etcd".to_owned(),
            "--name=$(POD)".to_owned(),
            "--data-dir=/var/lib/etcd/data".to_owned(),
            format!("--listen-client-urls={scheme}://0.0.0.0:2379"),
            format!("--listen-peer-urls={scheme}://0.0.0.0:2380"),
            format!("--advertise-client-urls={scheme}://{host}:2379"),
            format!("--initial-advertise-peer-urls={scheme}://{host}:2380"),
            format!("--initial-cluster={initial_cluster}"),
            format!("--initial-cluster-state={initial_cluster_state}"),
            // The test clients log in on each reconnect. At the default cost, that overloads real members.
            "--bcrypt-cost=4".to_owned(),
        ];
        if initial_cluster_state == "existing" && cluster.version >= FIRST_VERSION_WITH_MAX_LEARNERS
        {
            // Match the members being joined. Otherwise this member would skip any member that was once added as a
            // second learner.
            command.push("--max-learners=2".to_owned());
        }
        command
    }

    /// Applies the external members' StatefulSet and Service. Existing pods keep their configuration.
    async fn apply_external_members(
        &self,
        cluster: &Cluster,
        replicas: u32,
        initial_cluster: &str,
        initial_cluster_state: &str,
    ) -> WorldResult {
        let image = format!("{}:v{}", self.etcd_image(), cluster.version);
        let command = self.external_etcd_command(cluster, initial_cluster, initial_cluster_state);
        let labels = json!({"app": EXTERNAL_ETCD_NAME});
        // The claim and the memory limit satisfy the LimitRange and the ResourceQuota that a scenario may have created.
        let claim = json!({"metadata": {"name": "data"}, "spec": {
            "accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "5Gi"}}}});
        let container = json!({
            "name": "etcd", "image": image,
            "command": command,
            "resources": {"requests": {"memory": "64Mi"}, "limits": {"memory": "4Gi"}},
            "env": [{"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],
            "volumeMounts": [{"name": "data", "mountPath": "/var/lib/etcd"}],
        });
        let security = self.external_security.lock().clone();
        let mut pod = json!({"containers": [container]});
        security.add_tls_to_pod_spec(&mut pod);
        // A service mesh sidecar has no memory limit, so that the ResourceQuota would reject the pod.
        let annotations = json!({"sidecar.istio.io/inject": "false"});
        let set = json!({
            "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": EXTERNAL_ETCD_NAME},
            "spec": {
                "serviceName": EXTERNAL_ETCD_NAME, "replicas": replicas, "podManagementPolicy": "Parallel",
                "updateStrategy": {"type": "OnDelete"}, "selector": {"matchLabels": labels},
                "template": {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod},
                "volumeClaimTemplates": [claim],
            },
        });
        let service = json!({
            "apiVersion": "v1", "kind": "Service", "metadata": {"name": EXTERNAL_ETCD_NAME},
            "spec": {
                "clusterIP": "None", "publishNotReadyAddresses": true, "selector": labels,
                "ports": [{"name": "client", "port": 2379}, {"name": "peer", "port": 2380}],
            },
        });
        for (kind, object) in [(SERVICES, service), (STATEFUL_SETS, set)] {
            let objects = self.api_for(kind);
            let params = PatchParams::apply("user").force();
            let applied = objects.patch(EXTERNAL_ETCD_NAME, &params, &Patch::Apply(&object)).await;
            applied.context("apply the external members' manifest")?;
        }
        let secret = security.has_tls.then(|| CLIENT_SECRET_NAME.to_owned());
        let endpoint =
            ClientEndpoint { host: self.external_etcd_service_host(), port: CLIENT_PORT, secret };
        self.endpoint.set_external_endpoint(endpoint);
        Ok(())
    }
}

/// Adds a learner with the peer URL `url` unless it exists, and returns its `--initial-cluster` value.
async fn ensure_learner(client: &mut Etcd, url: &str) -> Result<String, Error> {
    let mut members = client.member_list().await?.members().to_vec();
    if !members.iter().any(|it| it.peer_urls().iter().any(|it| it == url)) {
        let learner = MemberAddOptions::new().with_is_learner();
        let added = client.member_add([url], Some(learner)).await?;
        members = added.member_list().to_vec();
    }
    let listed = members.iter().map(|member| {
        let peer_url = member.peer_urls().first().cloned().unwrap_or_default();
        let host = peer_url.split("//").nth(1).and_then(|it| it.split('.').next());
        let name = host.filter(|_| peer_url == url).map(str::to_owned);
        format!("{}={peer_url}", name.unwrap_or_else(|| format!("{:x}", member.id())))
    });
    Ok(listed.collect::<Vec<_>>().join(","))
}

async fn promote_learner(client: &mut Etcd, url: &str) -> Result<(), Error> {
    let list = client.member_list().await?;
    let mut members = list.members().iter();
    let member = members.find(|it| it.peer_urls().iter().any(|it| it == url));
    match member.filter(|it| it.is_learner()) {
        Some(learner) => client.member_promote(learner.id()).await.map(drop),
        None => Ok(()),
    }
}
