//! Forwards a local loopback port to each running member until the plugin exits.

use std::time::Duration;

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use operator::{EtcdCluster, cluster::identity::CLIENT_PORT};
use tokio::{
    io::copy_bidirectional,
    net::TcpListener,
    time::{Instant, sleep},
};

use crate::{
    PluginResult, Session, fail_with_message, lifecycle, map_io_error, port_forward::PortForwarder,
};

/// How long to wait for a healthy member's pod to leave the Pending phase. The kubelet can report the phase late.
const POD_PENDING_TIMEOUT: Duration = Duration::from_secs(10);
const POD_STATUS_POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Starts forwarding a local port to each running member, or only to `member`, and returns the ports.
pub(super) async fn forward_local_ports_to_members(
    session: &Session,
    cluster: &EtcdCluster,
    member: Option<&str>,
) -> PluginResult<Vec<u16>> {
    let name = cluster.name_any();
    let pods = session.namespaced_api::<Pod>();
    let mut found = wait_for_member_pods(session, cluster).await?;
    if let Some(member) = member {
        let names: Vec<String> = found.iter().map(ResourceExt::name_any).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let selected = lifecycle::find_member(&name, member, &names)?;
        found.retain(|pod| pod.name_any() == selected);
    }
    let mut ports = Vec::new();
    for pod in found.iter().filter(|pod| phase(pod) == Some("Running")) {
        let listener =
            TcpListener::bind(("127.0.0.1", 0)).await.map_err(map_io_error("open a port"))?;
        ports.push(listener.local_addr().map_err(map_io_error("open a port"))?.port());
        let forwarder = PortForwarder::new(pods.clone());
        tokio::spawn(forward_connections(listener, forwarder, pod.name_any()));
    }
    if ports.is_empty() {
        let status = session.format_plugin_command("status", &name);
        let problem = match member {
            Some(member) => format!("member {member} of EtcdCluster {name} is not running"),
            None => format!("no member of EtcdCluster {name} is running"),
        };
        return fail_with_message(format!("{problem}; run {status} to see why"));
    }
    Ok(ports)
}

/// Lists the member pods, after waiting up to [`POD_PENDING_TIMEOUT`] until no healthy member's pod is Pending.
///
/// The operator gets a member's health directly from etcd. It can therefore report the member as healthy before the
/// kubelet reports the pod as Running.
async fn wait_for_member_pods(session: &Session, cluster: &EtcdCluster) -> PluginResult<Vec<Pod>> {
    let deadline = Instant::now() + POD_PENDING_TIMEOUT;
    loop {
        let pods = session.member_pods(cluster).await?;
        let is_lagging = pods.iter().any(|pod| is_pending_but_healthy(cluster, pod));
        if !is_lagging || Instant::now() >= deadline {
            return Ok(pods);
        }
        sleep(POD_STATUS_POLL_INTERVAL).await;
    }
}

fn is_pending_but_healthy(cluster: &EtcdCluster, pod: &Pod) -> bool {
    let mut members = cluster.status.iter().flat_map(|it| &it.members);
    phase(pod) == Some("Pending") && members.any(|it| it.healthy && it.name == pod.name_any())
}

fn phase(pod: &Pod) -> Option<&str> {
    pod.status.as_ref()?.phase.as_deref()
}

async fn forward_connections(listener: TcpListener, forwarder: PortForwarder, pod: String) {
    while let Ok((mut local, _)) = listener.accept().await {
        let (forwarder, pod) = (forwarder.clone(), pod.clone());
        tokio::spawn(async move {
            match forwarder.connect_to_pod(&pod, CLIENT_PORT).await {
                // Copy until the connection closes. Errors only end this connection.
                Ok(mut remote) => drop(copy_bidirectional(&mut local, &mut remote).await),
                Err(failure) => crate::print_to_stderr(&failure.to_string()),
            }
        });
    }
}

#[cfg(test)]
mod tests {
    use serde_json::{from_value, json};

    use super::*;

    #[test]
    fn only_the_pending_pod_of_a_healthy_member_is_awaited() {
        let is_awaited = |healthy: bool, phase: &str| {
            let member = json!({"name": "demo-0", "id": "1", "role": "Leader", "healthy": healthy});
            let cluster = json!({"metadata": {}, "spec": {}, "status": {"members": [member]}});
            let pod = json!({"metadata": {"name": "demo-0"}, "status": {"phase": phase}});
            is_pending_but_healthy(&from_value(cluster).unwrap(), &from_value(pod).unwrap())
        };
        assert!(is_awaited(true, "Pending"));
        assert!(!is_awaited(true, "Running") && !is_awaited(false, "Pending"));
    }
}
