//! Builds the environment variables, such as `$POD` and `$NODE`, for the shell commands that inject faults.

use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket};

use k8s_openapi::api::core::v1::{PersistentVolume, PersistentVolumeClaim, Pod};
use kube::{Api, ResourceExt};

use super::host_commands::CommandEnv;

/// Returns the `POD`, `NODE`, `POD_IP` and `CONTAINER_ID` variables for a pod.
pub(crate) fn pod_command_env(pod: &Pod) -> CommandEnv {
    let status = pod.status.clone().unwrap_or_default();
    let containers = status.container_statuses.unwrap_or_default();
    let container = containers.into_iter().find_map(|it| it.container_id);
    let values = [
        ("POD", pod.metadata.name.clone()),
        ("NODE", pod.spec.as_ref().and_then(|spec| spec.node_name.clone())),
        ("POD_IP", status.pod_ip),
        // Strip the scheme from `containerd://0123...`: the runtime expects the bare ID.
        ("CONTAINER_ID", container.map(|id| id.rsplit('/').next().unwrap_or_default().to_owned())),
    ];
    values.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
}

/// Returns the `VOLUME` and `VOLUME_PATH` variables for each PersistentVolume that a pod mounts.
pub(super) async fn volume_command_envs(
    kube: &kube::Client,
    pod: &Pod,
) -> kube::Result<Vec<CommandEnv>> {
    let claims: Api<PersistentVolumeClaim> =
        Api::namespaced(kube.clone(), &pod.namespace().unwrap_or_default());
    let mounted = pod.spec.iter().flat_map(|spec| spec.volumes.iter().flatten());
    let names: Vec<&str> =
        mounted.filter_map(|it| Some(&*it.persistent_volume_claim.as_ref()?.claim_name)).collect();
    let mut envs = Vec::new();
    for claim in names {
        let Some(name) = claims.get_opt(claim).await?.and_then(|it| it.spec?.volume_name) else {
            continue;
        };
        let Some(volume) = Api::<PersistentVolume>::all(kube.clone()).get_opt(&name).await? else {
            continue;
        };
        let spec = volume.spec.unwrap_or_default();
        let path = spec.host_path.map(|it| it.path).or(spec.local.map(|it| it.path));
        envs.push(vec![("VOLUME", name), ("VOLUME_PATH", path.unwrap_or_default())]);
    }
    Ok(envs)
}

/// Returns the source address that this machine uses to reach `pod_ip`. No packet is sent.
pub(crate) fn local_source_address(pod_ip: IpAddr) -> Option<IpAddr> {
    let any: IpAddr =
        if pod_ip.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind(SocketAddr::new(any, 0)).ok()?;
    socket.connect(SocketAddr::new(pod_ip, 2379)).ok()?;
    socket.local_addr().ok().map(|address| address.ip())
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_container_is_named_without_its_runtime() {
        let pod: Pod = serde_json::from_value(json!({
            "metadata": {"name": "demo-0"},
            "spec": {"containers": [], "nodeName": "node-2"},
            "status": {"podIP": "10.0.0.7", "containerStatuses": [{
                "name": "etcd", "image": "i", "imageID": "i", "ready": true, "restartCount": 0,
                "containerID": "containerd://0123ab",
            }]},
        }))
        .expect("a pod");
        let expected = [
            ("POD", "demo-0"),
            ("NODE", "node-2"),
            ("POD_IP", "10.0.0.7"),
            ("CONTAINER_ID", "0123ab"),
        ];
        assert_eq!(pod_command_env(&pod), expected.map(|(name, value)| (name, value.to_owned())));
    }

    #[test]
    fn finds_source_address_for_loopback() {
        let own = local_source_address("127.0.0.1".parse().expect("an address"));
        assert_eq!(own, "127.0.0.1".parse().ok());
    }
}
