//! Tests a small controller against a simulated Kubernetes cluster.

use std::{sync::Arc, time::Duration};

use futures::StreamExt;
use k8s_openapi::api::apps::v1::Deployment;
use kube::{
    Api, Client, CustomResource, CustomResourceExt, Resource, ResourceExt,
    api::{Patch, PatchParams},
    runtime::{Controller, controller::Action},
};
use serde_json::json;
use simulator_kubernetes::{Behavior, Cluster, Requests, RestartCheck, Verb};

// The controller: it runs a Deployment for each Website, and reports whether that is available.

#[derive(
    CustomResource, Clone, Debug, serde::Serialize, serde::Deserialize, schemars::JsonSchema,
)]
#[kube(group = "example.com", version = "v1", kind = "Website", namespaced, status = "Status")]
struct WebsiteSpec {
    image: String,
}

#[derive(Clone, Debug, PartialEq, serde::Serialize, serde::Deserialize, schemars::JsonSchema)]
struct Status {
    ready: bool,
}

async fn run_controller(client: Client) {
    let retry = |_, _: &kube::Error, _| Action::requeue(Duration::from_secs(5));
    Controller::new(Api::<Website>::default_namespaced(client.clone()), Default::default())
        .owns(Api::<Deployment>::default_namespaced(client.clone()), Default::default())
        .run(reconcile, retry, Arc::new(client))
        .for_each(async |_| ())
        .await;
}

async fn reconcile(site: Arc<Website>, client: Arc<Client>) -> kube::Result<Action> {
    let (name, params) = (site.name_any(), PatchParams::apply("websites"));
    let desired = Patch::Apply(json!({
        "apiVersion": "apps/v1", "kind": "Deployment",
        "metadata": {"name": name, "ownerReferences": [site.controller_owner_ref(&())]},
        "spec": {
            "selector": {"matchLabels": {"site": name}},
            "template": {
                "metadata": {"labels": {"site": name}},
                "spec": {"containers": [{"name": "web", "image": site.spec.image}]},
            },
        },
    }));
    let deployments = Api::<Deployment>::default_namespaced((*client).clone());
    let deployment = deployments.patch(&name, &params, &desired).await?;
    let ready = deployment.status.is_some_and(|it| it.available_replicas > Some(0));
    let sites = Api::<Website>::default_namespaced((*client).clone());
    sites.patch_status(&name, &params, &Patch::Merge(json!({"status": Status { ready }}))).await?;
    Ok(Action::await_change())
}

// The tests.

const MANIFEST: &str = "
apiVersion: v1
kind: ServiceAccount
metadata: {name: websites}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata: {name: websites}
rules:
  - {apiGroups: [example.com], resources: [websites], verbs: [list, watch]}
  - {apiGroups: [example.com], resources: [websites/status], verbs: [patch]}
  - {apiGroups: [apps], resources: [deployments], verbs: [list, watch, create, patch]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata: {name: websites}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: Role, name: websites}
subjects: [{kind: ServiceAccount, namespace: default, name: websites}]
---
apiVersion: example.com/v1
kind: Website
metadata: {name: blog}
spec: {image: nginx}
";

async fn install(cluster: &Cluster) {
    cluster.apply_object(&Website::crd()).expect("a valid CRD");
    cluster.apply(MANIFEST).expect("a valid manifest");
}

#[tokio::test(start_paused = true)]
async fn the_status_follows_the_pods_despite_a_lost_reply() {
    let cluster = Cluster::start();
    install(&cluster).await;
    let lost = cluster.lose_reply(Requests::new(Verb::Patch, "deployments"));
    tokio::spawn(run_controller(cluster.service_account_client("default", "websites")));

    let sites = Api::<Website>::default_namespaced(cluster.client());
    let is_ready = |ready| move |site: &Website| site.status == Some(Status { ready });
    cluster.wait_for(&sites, "blog", is_ready(true)).await.unwrap();
    cluster.set_image_behavior("nginx", Behavior::Exit(1));
    cluster.wait_for(&sites, "blog", is_ready(false)).await.unwrap();

    assert_eq!(lost.fired(), 1);
    assert_eq!(cluster.denied_requests(), Vec::<String>::new());
}

#[test]
fn the_controller_can_crash_after_any_write() {
    let upgrade = async |cluster: &Cluster| {
        cluster.apply(&MANIFEST.replace("nginx", "caddy")).unwrap();
    };
    let check = RestartCheck::new(install, run_controller).service_account("default", "websites");
    check.then(upgrade).run().unwrap();
}
