//! Connects from this machine to pods, by pod IP or Service name, either directly or through `kubectl port-forward`.
//!
//! Connections to a Service rotate through its ready endpoints and skip unreachable ones. While the API server is down,
//! the last known endpoints are used.

use std::{
    fmt::Debug,
    io,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    sync::atomic::{AtomicUsize, Ordering},
    time::Duration,
};

use chaos::inspect::format_error_chain;
use etcd_client::{Channel, Client, Error};
use futures::StreamExt;
use k8s_openapi::api::{
    core::v1::{Node, Pod},
    discovery::v1::EndpointSlice,
};
use kube::{
    Api, Resource, ResourceExt,
    runtime::{WatchStreamExt, reflector, reflector::Store, watcher},
};
use operator::{
    backend::{Dial, TcpDial, member_endpoint},
    cluster::identity::METRICS_PORT,
    tls::TlsClient,
};
use serde::de::DeserializeOwned;
use tokio::{net::TcpStream, sync::OnceCell, time::timeout};
use tonic::transport;

use super::{PodConnectionMode, connection::KubeConnection, port_forward::PortForwarder};

const SERVICE_NAME_LABEL: &str = "kubernetes.io/service-name";

const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

#[derive(Clone, Copy, Debug)]
pub(crate) struct ConnectionTimeouts {
    /// Timeout for opening a connection. It is needed because a pod on a lost node never responds.
    pub(crate) connect: Duration,
    /// The interval between HTTP/2 keep-alive pings. etcd closes a connection whose pings are less than 5 s apart.
    pub(crate) keep_alive: Duration,
    pub(crate) keep_alive_reply: Duration,
}

const CLIENT_TIMEOUTS: ConnectionTimeouts = ConnectionTimeouts {
    connect: CONNECT_TIMEOUT,
    keep_alive: simulator::world::CLIENT_KEEPALIVE_INTERVAL,
    keep_alive_reply: simulator::world::CLIENT_KEEPALIVE_TIMEOUT,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum PodAccessMode {
    Direct,
    Forward,
}

pub(crate) struct PodDialer {
    pods: Store<Pod>,
    slices: Store<EndpointSlice>,
    nodes: Store<Node>,
    forwarder: PortForwarder,
    mode: OnceCell<PodAccessMode>,
    turn: AtomicUsize,
}

impl PodDialer {
    /// Creates the dialer. It watches pods, EndpointSlices and nodes in the background to learn their addresses.
    pub(crate) fn start(
        connection: &KubeConnection,
        namespace: &str,
        choice: PodConnectionMode,
    ) -> Self {
        let mode = match choice {
            PodConnectionMode::Auto => OnceCell::new(),
            PodConnectionMode::Direct => OnceCell::new_with(Some(PodAccessMode::Direct)),
            PodConnectionMode::Forward => OnceCell::new_with(Some(PodAccessMode::Forward)),
        };
        Self {
            pods: spawn_reflector(Api::namespaced(connection.kube.clone(), namespace)),
            slices: spawn_reflector(Api::namespaced(connection.kube.clone(), namespace)),
            nodes: spawn_reflector(Api::all(connection.kube.clone())),
            forwarder: PortForwarder::new(connection.kubectl_arguments(), namespace),
            mode,
            turn: AtomicUsize::new(0),
        }
    }

    /// Returns how pods are reached, or `None` until the first connection has detected it.
    pub(crate) fn access_mode(&self) -> Option<PodAccessMode> {
        self.mode.get().copied()
    }

    /// Returns the UID and IP of each pod that has an IP, sorted by pod name.
    pub(crate) fn pod_uids_and_ips(&self) -> Vec<(String, IpAddr)> {
        let pods = self.pods_with_ips().into_iter();
        pods.filter_map(|(pod, ip)| Some((pod.metadata.uid.clone()?, ip))).collect()
    }

    /// Returns each pod that has an address, sorted by name.
    pub(super) fn pods_with_ips(&self) -> Vec<(Arc<Pod>, IpAddr)> {
        let mut pods = self.pods.state();
        pods.sort_by(|one, other| one.metadata.name.cmp(&other.metadata.name));
        let address = |pod: &Pod| pod.status.as_ref()?.pod_ip.as_ref()?.parse().ok();
        pods.into_iter().filter_map(|pod| address(&pod).map(|ip| (pod, ip))).collect()
    }

    pub(crate) fn node_names(&self) -> Vec<String> {
        let nodes = self.nodes.state();
        let mut names: Vec<String> =
            nodes.iter().filter_map(|node| node.metadata.name.clone()).collect();
        names.sort();
        names
    }

    pub(crate) fn control_plane_node(&self) -> Option<String> {
        const CONTROL_PLANE_LABEL: &str = "node-role.kubernetes.io/control-plane";
        let nodes = self.nodes.state();
        let with_role = nodes.iter().filter(|it| it.labels().contains_key(CONTROL_PLANE_LABEL));
        with_role.filter_map(|it| it.metadata.name.clone()).min()
    }

    /// Connects to etcd at `host:port`, where `host` is a pod IP or a Service name.
    pub(crate) async fn dial(
        &self,
        host: &str,
        port: u16,
        tls: Option<&TlsClient>,
    ) -> Result<Client, Error> {
        let channel = self.open_channel(host, port, CLIENT_TIMEOUTS, tls).await?;
        Client::from_channel(Channel::Tonic(channel), None).await
    }

    /// Opens a gRPC channel to `host:port`. For a Service, tries each ready endpoint in turn.
    pub(crate) async fn open_channel(
        &self,
        host: &str,
        port: u16,
        timeouts: ConnectionTimeouts,
        tls: Option<&TlsClient>,
    ) -> Result<transport::Channel, Error> {
        let targets = match host.trim_matches(['[', ']']).parse::<IpAddr>() {
            Ok(ip) => vec![SocketAddr::new(ip, port)],
            Err(_) => self.service_endpoints(host.split('.').next().unwrap_or(host)),
        };
        let mut last = format!("the Service {host} has no ready endpoint");
        for target in targets {
            match self.connect(target, timeouts, tls).await {
                Ok(channel) => return Ok(channel),
                Err(error) => last = format!("{target}: {error}"),
            }
        }
        Err(Error::EndpointError(last))
    }

    async fn connect(
        &self,
        pod: SocketAddr,
        timeouts: ConnectionTimeouts,
        tls: Option<&TlsClient>,
    ) -> Result<transport::Channel, String> {
        let at = match self.mode.get_or_init(|| detect_access_mode(pod)).await {
            PodAccessMode::Direct => pod,
            PodAccessMode::Forward => self.forwarded_address(pod).await?,
        };
        let opening = member_endpoint(&at.ip().to_string(), at.port(), tls.is_some())
            .map_err(|error| format_error_chain(&error))?
            .connect_timeout(timeouts.connect)
            .http2_keep_alive_interval(timeouts.keep_alive)
            .keep_alive_timeout(timeouts.keep_alive_reply);
        let opened = match tls {
            None => opening.connect().await,
            Some(tls) => opening.connect_with_connector(tls.connector(at)).await,
        };
        opened.map_err(|error| format_error_chain(&error))
    }

    async fn forwarded_address(&self, pod_address: SocketAddr) -> Result<SocketAddr, String> {
        let address = pod_address.ip().to_string();
        let has_address = |pod: &Pod| {
            let status = pod.status.as_ref();
            let live = status.is_some_and(|it| it.phase.as_deref() == Some("Running"));
            live && status.and_then(|it| it.pod_ip.as_ref()) == Some(&address)
        };
        let pod = self.pods.find(has_address);
        let pod = pod.ok_or_else(|| {
            format!(
                "cannot start kubectl port-forward, because no running pod has the IP {address}"
            )
        })?;
        let name = pod.metadata.name.as_deref().unwrap_or_default();
        let uid = pod.metadata.uid.as_deref().unwrap_or_default();
        self.forwarder.local_address(name, uid, pod_address.port()).await
    }

    /// Returns the ready endpoints of `service`. Each call starts the list at the next endpoint (round robin).
    fn service_endpoints(&self, service: &str) -> Vec<SocketAddr> {
        let slices = self.slices.state();
        let own = slices
            .iter()
            .filter(|it| it.labels().get(SERVICE_NAME_LABEL).is_some_and(|name| name == service));
        let mut all: Vec<SocketAddr> = own.flat_map(|slice| ready_addresses(slice)).collect();
        all.sort_unstable();
        all.dedup();
        if !all.is_empty() {
            let turn = self.turn.fetch_add(1, Ordering::Relaxed) % all.len();
            all.rotate_left(turn);
        }
        all
    }
}

/// Returns the addresses of the slice's ready endpoints, with its first port.
fn ready_addresses(slice: &EndpointSlice) -> Vec<SocketAddr> {
    let port = slice.ports.iter().flatten().find_map(|port| port.port);
    let Some(port) = port.and_then(|port| u16::try_from(port).ok()) else { return Vec::new() };
    let endpoints = slice.endpoints.iter().filter(|endpoint| {
        let conditions = endpoint.conditions.as_ref();
        conditions.and_then(|it| it.ready).unwrap_or(true)
    });
    let addresses = endpoints.flat_map(|endpoint| &endpoint.addresses);
    addresses.filter_map(|address| Some(SocketAddr::new(address.parse().ok()?, port))).collect()
}

/// Detects whether pods are reachable directly or need port forwarding, by connecting to `pod`.
///
/// The pod counts as reachable if etcd replies or the connection is refused. A TCP handshake alone is not enough,
/// because some gateways accept every connection.
async fn detect_access_mode(pod: SocketAddr) -> PodAccessMode {
    match timeout(CONNECT_TIMEOUT, TcpStream::connect(pod)).await {
        Ok(Ok(_)) if is_etcd_responding(pod).await || serves_metrics(pod).await => {
            PodAccessMode::Direct
        }
        Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => PodAccessMode::Direct,
        Ok(Ok(_) | Err(_)) | Err(_) => PodAccessMode::Forward,
    }
}

/// Whether `pod` serves `/metrics`. The metrics port is plain HTTP, so this works even if clients need TLS.
async fn serves_metrics(pod: SocketAddr) -> bool {
    let page = TcpDial.page(&pod.ip().to_string(), METRICS_PORT, "/metrics");
    page.await.is_ok()
}

async fn is_etcd_responding(pod: SocketAddr) -> bool {
    let Ok(endpoint) = transport::Endpoint::from_shared(format!("http://{pod}")) else {
        return false;
    };
    let request = async {
        let channel = endpoint.connect().await.ok()?;
        let client = Client::from_channel(Channel::Tonic(channel), None).await;
        client.ok()?.status().await.ok()
    };
    timeout(CONNECT_TIMEOUT, request).await.is_ok_and(|status| status.is_some())
}

fn spawn_reflector<K>(api: Api<K>) -> Store<K>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned + Send + Sync + 'static,
{
    let (store, writer) = reflector::store();
    let stream = watcher(api, watcher::Config::default()).default_backoff();
    tokio::spawn(reflector(writer, stream).for_each(|_| async {}));
    store
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[tokio::test]
    async fn a_gateway_that_accepts_every_connection_is_not_the_pod() {
        let gateway = tokio::net::TcpListener::bind("127.0.0.1:0").await;
        let gateway = gateway.expect("a port");
        let address = gateway.local_addr().expect("an address");
        tokio::spawn(async move {
            while let Ok((mut stream, _)) = gateway.accept().await {
                let response = b"HTTP/1.1 404 Not Found\r\ncontent-length: 0\r\n\r\n";
                let _ = tokio::io::AsyncWriteExt::write_all(&mut stream, response).await;
            }
        });
        assert_eq!(detect_access_mode(address).await, PodAccessMode::Forward);
    }

    #[test]
    fn only_ready_endpoints_count() {
        let slice: EndpointSlice = serde_json::from_value(json!({
            "addressType": "IPv4",
            "endpoints": [
                {"addresses": ["10.0.0.1"], "conditions": {"ready": true}},
                {"addresses": ["10.0.0.2"], "conditions": {"ready": false}},
                {"addresses": ["10.0.0.3"]},
            ],
            "ports": [{"name": "client", "port": 2379}],
        }))
        .expect("a slice");
        let expected: Vec<SocketAddr> =
            ["10.0.0.1:2379", "10.0.0.3:2379"].map(|it| it.parse().expect("an address")).into();
        assert_eq!(ready_addresses(&slice), expected);
    }
}
