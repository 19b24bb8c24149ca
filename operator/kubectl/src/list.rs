//! Lists clusters in a table, unhealthy ones first, and flags any status that disagrees with pod readiness.

use std::collections::BTreeMap;

use k8s_openapi::api::core::v1::Pod;
use kube::{Api, ResourceExt, api::ListParams};
use operator::{EtcdCluster, api::DEGRADED, cluster::identity::CLUSTER_UID_LABEL};
use serde_json::json;

use crate::{
    MEMBER_LABEL_SELECTOR, PluginResult, Session, fail_with_message, map_kube_error,
    status::problem_conditions, table::format_table,
};

/// Returns a table of the clusters in the session's namespace, or in all namespaces.
///
/// # Errors
/// Fails if the EtcdClusters cannot be listed.
pub async fn list_as_table(session: &Session, all_namespaces: bool) -> PluginResult<String> {
    let found = list_clusters(session, all_namespaces).await?;
    if found.is_empty() {
        let place = format!(" in namespace {}", session.namespace);
        let place = if all_namespaces { "" } else { &place };
        return Ok(format!("there is no EtcdCluster{place}\n"));
    }
    let ready = ready_pods_by_cluster_uid(session, all_namespaces).await;
    let mut rows: Vec<_> =
        found.iter().map(|it| is_healthy_and_table_row(it, ready.as_ref())).collect();
    rows.sort();
    let rows: Vec<_> = rows.into_iter().map(|(_, cells)| cells).collect();
    Ok(format_table(["NAMESPACE", "NAME", "PHASE", "READY", "VERSION", "HEALTH", "MESSAGE"], &rows))
}

/// Lists clusters as JSON: `items` has the namespace, name and status of each.
///
/// # Errors
/// See [`list_as_table`].
pub async fn list_as_json(session: &Session, all_namespaces: bool) -> PluginResult<String> {
    let found = list_clusters(session, all_namespaces).await?;
    let items: Vec<_> = found
        .iter()
        .map(|it| json!({"namespace": it.namespace(), "name": it.name_any(), "status": it.status}))
        .collect();
    Ok(format!("{:#}\n", json!({"items": items})))
}

async fn list_clusters(session: &Session, all_namespaces: bool) -> PluginResult<Vec<EtcdCluster>> {
    let client = session.backend.kube.clone();
    let clusters =
        if all_namespaces { Api::<EtcdCluster>::all(client) } else { session.namespaced_api() };
    match clusters.list(&ListParams::default()).await {
        Err(kube::Error::Api(error)) if error.code == 404 => {
            let why = "the EtcdCluster CRD was not found: the operator is not installed in this \
                 Kubernetes cluster";
            fail_with_message(why)
        }
        found => Ok(found.map_err(map_kube_error("list EtcdClusters"))?.items),
    }
}

/// Counts ready member pods by cluster UID. Returns `None` if the pods cannot be listed.
async fn ready_pods_by_cluster_uid(
    session: &Session,
    all_namespaces: bool,
) -> Option<BTreeMap<String, u32>> {
    let client = session.backend.kube.clone();
    let pods = if all_namespaces { Api::<Pod>::all(client) } else { session.namespaced_api() };
    let members = ListParams::default().labels(MEMBER_LABEL_SELECTOR);
    let mut ready: BTreeMap<String, u32> = BTreeMap::new();
    for pod in pods.list(&members).await.ok()? {
        let conditions = pod.status.iter().flat_map(|it| it.conditions.iter().flatten());
        let is_ready = conditions.into_iter().any(|it| it.type_ == "Ready" && it.status == "True");
        if let Some(uid) = pod.labels().get(CLUSTER_UID_LABEL).filter(|_| is_ready) {
            *ready.entry(uid.clone()).or_default() += 1;
        }
    }
    Some(ready)
}

/// Returns `(is_healthy, cells)` for the cluster's table row. The flag lets the caller sort unhealthy clusters first.
fn is_healthy_and_table_row(
    cluster: &EtcdCluster,
    ready_pods_by_uid: Option<&BTreeMap<String, u32>>,
) -> (bool, [String; 7]) {
    let status = cluster.status.clone().unwrap_or_default();
    let worst = problem_conditions(&status).into_iter().next();
    let mut is_healthy = worst.is_none();
    let health = status.conditions.iter().find(|it| it.type_ == DEGRADED);
    let (mut reason, mut message) = match worst.or(health) {
        Some(it) => (it.reason.clone(), it.message.lines().next().unwrap_or_default().to_owned()),
        None => ("Unknown".into(), "the operator has not reconciled this cluster yet".into()),
    };
    let seen = ready_pods_by_uid
        .map(|ready| ready.get(&cluster.uid().unwrap_or_default()).copied().unwrap_or(0));
    if let Some(seen) = seen.filter(|seen| *seen < status.ready_replicas && is_healthy) {
        (is_healthy, reason) = (false, "StatusOutdated".to_owned());
        message = format!(
            "the status seems outdated (healthy members reported: {}, pods actually ready: \
             {seen}). Check that the operator is running",
            status.ready_replicas
        );
    }
    let paused = if cluster.is_paused() { ", paused" } else { "" };
    let cells = [
        cluster.namespace().unwrap_or_default(),
        cluster.name_any(),
        format!("{}{paused}", status.phase),
        format!("{}/{}", status.ready_replicas, cluster.desired_or_current_size()),
        status.version.clone().unwrap_or_default(),
        reason,
        message,
    ];
    (is_healthy, cells)
}
