//! Lists the pods on a node. They belong to any tenant and can be very large, so only what the scheduler needs is parsed.

use std::collections::BTreeMap;

use k8s_openapi::{
    api::core::v1::{Container, Pod, PodSpec, ResourceRequirements},
    apimachinery::pkg::apis::meta::v1::{ObjectMeta, Time},
};
use kube::{Client, Resource, api::ListParams, core::Request};
use serde::Deserialize;

#[derive(Deserialize)]
struct List {
    items: Vec<Item>,
}

#[derive(Deserialize)]
struct Item {
    metadata: Metadata,
    spec: Spec,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    name: Option<String>,
    namespace: Option<String>,
    labels: Option<BTreeMap<String, String>>,
    deletion_timestamp: Option<Time>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Spec {
    priority: Option<i32>,
    containers: Vec<Requests>,
    #[serde(default)]
    init_containers: Vec<Requests>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Requests {
    resources: Option<ResourceRequirements>,
    restart_policy: Option<String>,
}

/// Returns the pods that take up room on `node`.
pub(super) async fn list_scheduled_pods(kube: &Client, node: &str) -> kube::Result<Vec<Pod>> {
    let fields = format!("spec.nodeName={node},status.phase!=Succeeded,status.phase!=Failed");
    // The API server's cache has an index by node. Its etcd would have to scan all pods.
    let params = ListParams::default().fields(&fields).match_any();
    let request = Request::new(Pod::url_path(&(), None)).list(&params);
    let list: List = kube.request(request.map_err(kube::Error::BuildRequest)?).await?;
    Ok(list.items.into_iter().map(to_pod).collect())
}

fn to_pod(Item { metadata, spec }: Item) -> Pod {
    let Metadata { name, namespace, labels, deletion_timestamp } = metadata;
    let containers = |all: Vec<Requests>| {
        let container = |Requests { resources, restart_policy }| Container {
            resources,
            restart_policy,
            ..Container::default()
        };
        all.into_iter().map(container).collect()
    };
    let spec = PodSpec {
        priority: spec.priority,
        containers: containers(spec.containers),
        init_containers: Some(containers(spec.init_containers)),
        ..PodSpec::default()
    };
    let metadata =
        ObjectMeta { name, namespace, labels, deletion_timestamp, ..ObjectMeta::default() };
    Pod { metadata, spec: Some(spec), status: None }
}
