//! Forwards a local loopback port to each running member until the plugin exits.

use k8s_openapi::api::core::v1::Pod;
use kube::ResourceExt;
use operator::{EtcdCluster, cluster::identity::CLIENT_PORT};
use tokio::{io::copy_bidirectional, net::TcpListener};

use crate::{
    PluginError, Session, fail_with_message, lifecycle, map_io_error, port_forward::PortForwarder,
};

/// Starts forwarding a local port to each running member, or only to `member`, and returns the ports.
pub(super) async fn forward_local_ports_to_members(
    session: &Session,
    cluster: &EtcdCluster,
    member: Option<&str>,
) -> Result<Vec<u16>, PluginError> {
    let name = cluster.name_any();
    let pods = session.namespaced_api::<Pod>();
    let mut found = session.member_pods(cluster).await?;
    if let Some(member) = member {
        let names: Vec<String> = found.iter().map(ResourceExt::name_any).collect();
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        let selected = lifecycle::find_member(&name, member, &names)?;
        found.retain(|pod| pod.name_any() == selected);
    }
    let is_running =
        |pod: &&Pod| pod.status.as_ref().and_then(|it| it.phase.as_deref()) == Some("Running");
    let mut ports = Vec::new();
    for pod in found.iter().filter(is_running) {
        let listener =
            TcpListener::bind(("127.0.0.1", 0)).await.map_err(map_io_error("open a port"))?;
        ports.push(listener.local_addr().map_err(map_io_error("open a port"))?.port());
        let forwarder = PortForwarder::new(pods.clone());
        tokio::spawn(forward_connections(listener, forwarder, pod.name_any()));
    }
    if ports.is_empty() {
        let status = session.format_plugin_command("status", &name);
        let why = format!("no member of EtcdCluster {name} is running; run {status} to see why");
        return fail_with_message(why);
    }
    Ok(ports)
}

async fn forward_connections(listener: TcpListener, to: PortForwarder, pod: String) {
    while let Ok((mut local, _)) = listener.accept().await {
        let (to, pod) = (to.clone(), pod.clone());
        tokio::spawn(async move {
            match to.connect_to_pod(&pod, CLIENT_PORT).await {
                // Copy until the connection closes. Errors only end this connection.
                Ok(mut remote) => drop(copy_bidirectional(&mut local, &mut remote).await),
                Err(failure) => crate::print_to_stderr(&failure.to_string()),
            }
        });
    }
}
