//! Collects the logs of member pods, backup and restore pods, and the operator for the report.

use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api, ResourceExt,
    api::{ListParams, LogParams},
};
use operator::cluster::identity::CLUSTER_UID_LABEL;

use super::format_read_error;
use crate::Session;

/// Maximum number of lines per log. A healthy member writes a few hundred a day.
const MAX_LOG_LINES: i64 = 2000;
/// The maximum bytes fetched from each container's log: enough for `MAX_LOG_LINES` lines of about 2 KiB.
const MAX_LOG_BYTES: i64 = 4 << 20;

pub(super) async fn collect_cluster_and_operator_logs(
    session: &Session,
    uid: &str,
    name: &str,
) -> Vec<(String, String)> {
    let mut parts = Vec::new();
    let pods = session.namespaced_api::<Pod>();
    let own = pods.list(&ListParams::default().labels(&format!("{CLUSTER_UID_LABEL}={uid}"))).await;
    match own {
        Err(failure) => parts.push(("logs".to_owned(), format_read_error(&failure))),
        Ok(own) => {
            for pod in &own.items {
                parts.extend(collect_pod_logs(&pods, pod).await);
            }
        }
    }
    let everywhere: Api<Pod> = Api::all(session.backend.kube.clone());
    let operators = ListParams::default().labels("app.kubernetes.io/name=etcd-operator");
    match everywhere.list(&operators).await {
        Err(failure) => parts.push(("log of the operator".to_owned(), format_read_error(&failure))),
        Ok(operators) => {
            for pod in &operators.items {
                let namespace = pod.namespace().unwrap_or_default();
                let pods: Api<Pod> = Api::namespaced(session.backend.kube.clone(), &namespace);
                let log = fetch_log(&pods, &pod.name_any(), None, false).await;
                let relevant = log
                    .lines()
                    .filter(|line| is_log_line_relevant_to_cluster(line, &session.namespace, name));
                let relevant: String = relevant.map(|line| format!("{line}\n")).collect();
                parts.push((format!("log of the operator, pod {}", pod.name_any()), relevant));
            }
        }
    }
    parts
}

/// Collects the logs of all containers of a pod, including the previous log of a restarted container.
async fn collect_pod_logs(pods: &Api<Pod>, pod: &Pod) -> Vec<(String, String)> {
    let name = pod.name_any();
    let containers =
        pod.spec.iter().flat_map(|it| it.init_containers.iter().flatten().chain(&it.containers));
    let statuses = pod.status.iter().flat_map(|it| {
        it.init_container_statuses.iter().flatten().chain(it.container_statuses.iter().flatten())
    });
    let restarted: Vec<&str> =
        statuses.filter(|it| it.restart_count > 0).map(|it| it.name.as_str()).collect();
    let mut parts = Vec::new();
    for container in containers.map(|it| it.name.clone()) {
        let title = format!("log of pod {name}, container {container}");
        if restarted.contains(&container.as_str()) {
            let before = fetch_log(pods, &name, Some(&container), true).await;
            parts.push((format!("{title}, before its last restart"), before));
        }
        parts.push((title, fetch_log(pods, &name, Some(&container), false).await));
    }
    parts
}

async fn fetch_log(pods: &Api<Pod>, pod: &str, container: Option<&str>, previous: bool) -> String {
    let params = LogParams {
        container: container.map(str::to_owned),
        previous,
        tail_lines: Some(MAX_LOG_LINES),
        limit_bytes: Some(MAX_LOG_BYTES),
        ..LogParams::default()
    };
    let log = pods.logs(pod, &params).await;
    log.unwrap_or_else(|failure| format_read_error(&failure))
}

/// Whether an operator log line (text or JSON) names this cluster or has no `cluster` field at all.
fn is_log_line_relevant_to_cluster(line: &str, namespace: &str, name: &str) -> bool {
    let has_field = |field: &str, value: &str| {
        line.contains(&format!("{field}=\"{value}\""))
            || line.contains(&format!("\"{field}\":\"{value}\""))
    };
    let names_any = line.contains("cluster=\"") || line.contains("\"cluster\":\"");
    !names_any || has_field("cluster", name) && has_field("namespace", namespace)
}

#[cfg(test)]
mod tests {
    use super::is_log_line_relevant_to_cluster;

    #[test]
    fn lines_about_other_clusters_are_excluded() {
        let ours = |line| is_log_line_relevant_to_cluster(line, "shop", "demo");
        assert!(ours("INFO leading"));
        assert!(ours("INFO changed the cluster namespace=\"shop\" cluster=\"demo\""));
        assert!(ours(r#"{"level":"INFO","namespace":"shop","cluster":"demo"}"#));
        assert!(!ours("INFO changed the cluster namespace=\"bank\" cluster=\"demo\""));
        assert!(!ours(r#"{"level":"INFO","namespace":"shop","cluster":"demo-2"}"#));
    }
}
