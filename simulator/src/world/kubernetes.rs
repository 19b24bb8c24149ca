//! The `World` methods that administer the simulated Kubernetes cluster or inject faults into it. They start API
//! servers, install CRDs, and power off or remove nodes.

use std::{
    io,
    net::SocketAddr,
    sync::{Arc, LazyLock},
};

use jiff::Timestamp;
use parking_lot::Mutex;
use serde_json::Value;

use super::{API_PORT, ServiceRouter, SimulatedNameResolver, World};
use crate::{
    clock::Clock,
    determinism::run_with_fixed_entropy,
    kubernetes::{
        api::{self, ApiError, ApiServer, LogRequest, resource::PODS},
        control_plane::{ControlPlane, container_log_callback},
        controllers::cert_manager::{self, PemKeyPair},
        dns::ClusterDns,
        kubelet::NodePowerState,
        object::Meta,
        proxy::{Proxy, Route},
        runtime::ContainerRuntime,
    },
    net::{ConnectionFilter, HostId, Listener},
};

/// Issues a server certificate signed by `ca`, using the operator's own TLS code. The simulated cert-manager calls this
/// function.
pub(super) fn sign_certificate(
    ca: PemKeyPair,
    subject_alt_names: &[String],
    now: Timestamp,
) -> Result<PemKeyPair, String> {
    let PemKeyPair { certificate, key } = ca;
    let signed = ::operator::tls::CertKeyPair { certificate, key }
        .issue_server_certificate(subject_alt_names, now);
    let signed = signed.map_err(|error| error.to_string())?;
    Ok(PemKeyPair { certificate: signed.certificate, key: signed.key })
}

pub(super) fn cluster_resolver(plane: &ControlPlane, clock: Clock) -> SimulatedNameResolver {
    let dns = ClusterDns::new(plane.dns_zone(), clock);
    SimulatedNameResolver::new(Arc::new(dns), Arc::new(KubeProxy { proxy: plane.proxy(), clock }))
}

pub(super) fn network_policy_filter(plane: &ControlPlane) -> ConnectionFilter {
    let firewall = plane.firewall();
    Arc::new(move |from, to| firewall.lock().allows_connection(from, to))
}

struct KubeProxy {
    proxy: Arc<Mutex<Proxy>>,
    clock: Clock,
}

impl ServiceRouter for KubeProxy {
    fn route(&self, to: SocketAddr) -> io::Result<SocketAddr> {
        match self.proxy.lock().route(to.ip(), to.port(), self.clock.now()) {
            Route::Direct => Ok(to),
            Route::To(endpoint) => Ok(endpoint),
            Route::Refused => {
                let text = format!("dial tcp {to}: connect: connection refused");
                Err(io::Error::new(io::ErrorKind::ConnectionRefused, text))
            }
        }
    }
}

impl World {
    #[must_use]
    pub fn api_server_host(&self) -> HostId {
        self.inner.api_host
    }

    /// Starts the API server, or restarts it after its host was killed. Stored objects survive, but clients must
    /// reconnect.
    ///
    /// # Errors
    /// If the API server is already running.
    pub async fn start_api_server(&self) -> io::Result<()> {
        let listener = self.net().bind(self.inner.api_host, API_PORT).await?;
        self.serve_api_on_listener(listener);
        Ok(())
    }

    pub(crate) fn serve_api_on_listener(&self, listener: Box<dyn Listener>) {
        self.spawn_api_server_on_host(self.inner.api_host, listener, Arc::clone(&self.inner.api));
    }

    pub(crate) fn api_server_state(&self) -> Arc<Mutex<ApiServer>> {
        Arc::clone(&self.inner.api)
    }

    pub(super) fn spawn_api_server_on_host(
        &self,
        host: HostId,
        listener: Box<dyn Listener>,
        api: Arc<Mutex<ApiServer>>,
    ) {
        let serving = api::serve(api, listener, *self.clock(), self.trace().clone());
        self.net().spawn(host, Box::pin(serving));
    }

    /// Starts a second API server that serves a frozen snapshot of the current objects. Returns its host and its
    /// `HOST:PORT`.
    ///
    /// # Errors
    /// If the network has no free address.
    pub async fn start_stale_api_server(&self) -> io::Result<(HostId, String)> {
        let host = self.net().add_host("kube-apiserver-stale")?;
        let stale = self.with_api_server_state(|api| api.snapshot());
        let listener = self.net().bind(host, API_PORT).await?;
        self.spawn_api_server_on_host(host, listener, Arc::new(Mutex::new(stale)));
        let server = SocketAddr::new(self.net().ip(host), API_PORT).to_string();
        Ok((host, server))
    }

    /// Returns a copy of the API server that also has the current log of each container.
    #[must_use]
    pub fn snapshot_with_logs(&self) -> ApiServer {
        let mut snapshot = self.with_api_server_state(|api| api.snapshot());
        let read_log =
            container_log_callback(Arc::clone(&self.inner.plane), Arc::clone(&self.inner.runtime));
        let pods = snapshot.list(&PODS, None);
        let requests = pods.iter().flat_map(|it| log_requests(it));
        let logs: Vec<_> = requests.map(|it| (read_log(&it), it)).collect();
        snapshot.set_log_source(Box::new(move |request| {
            let found = logs.iter().find(|(_, it)| it == request);
            found.map_or_else(|| Ok(Vec::new()), |(log, _)| log.clone())
        }));
        snapshot
    }

    /// Pauses or resumes the controllers and kubelets. Running containers are not affected.
    pub fn set_control_plane_frozen(&self, frozen: bool) {
        self.inner.frozen.send_replace(frozen);
        let what = if frozen { "frozen" } else { "thawed" };
        self.trace().record("control-plane", what);
    }

    /// Runs `action` directly on the API server's state, bypassing the network.
    pub fn with_api_server_state<T>(&self, action: impl FnOnce(&mut ApiServer) -> T) -> T {
        action(&mut self.inner.api.lock())
    }

    /// Installs the operator's CRDs.
    ///
    /// # Errors
    /// If they are already installed.
    pub fn install_crds(&self) -> Result<(), ApiError> {
        /// The operator's CRDs, generated once per process because generating them is slow.
        static OPERATOR_CRDS: LazyLock<Vec<Value>> =
            LazyLock::new(|| run_with_fixed_entropy(load_operator_crds));
        let now = self.clock().now();
        let mut crds = OPERATOR_CRDS.iter().cloned();
        self.with_api_server_state(|api| crds.try_for_each(|crd| api.install_crd(now, crd)))
    }

    /// Installs cert-manager's CRDs, unless they already exist.
    ///
    /// # Errors
    /// If the API server rejects the CRDs.
    pub fn install_cert_manager(&self) -> Result<(), ApiError> {
        let now = self.clock().now();
        self.with_api_server_state(|api| {
            if api.resource_of_kind("cert-manager.io/v1", "Certificate").is_some() {
                return Ok(());
            }
            let mut crds = cert_manager::cert_manager_crds().into_iter();
            crds.try_for_each(|crd| api.install_crd(now, crd))
        })
    }

    /// Powers a node on or off, or injects a kubelet fault such as [`NodePowerState::KubeletDown`]. A kubelet fault
    /// leaves the node's containers running.
    pub fn set_node_power(&self, node: &str, power: NodePowerState) {
        self.with_control_plane(|plane, api, runtime, now| {
            plane.set_node_power_state(api, runtime, now, node, power);
        });
    }

    /// Permanently removes a node, including its Node object and local disks.
    pub fn remove_node(&self, node: &str) {
        self.with_control_plane(|plane, api, runtime, now| {
            plane.remove_node(api, runtime, now, node)
        });
    }

    /// Makes a service mesh answer the operator's HTTP requests to `port` of any pod with 403. The kubelets' probes
    /// still pass. `None` ends that.
    pub fn deny_operator_requests_to_port(&self, port: Option<u16>) {
        *self.inner.port_denied_by_mesh.lock() = port;
    }

    /// See [`ControlPlane::add_node`].
    pub fn add_node(&self, node: &serde_json::Value) {
        self.with_control_plane(|plane, api, _, now| plane.add_node(api, now, node));
    }

    /// Adds a new node in the same zone as the node `removed_node`.
    pub fn replace_node(&self, removed_node: &str) {
        self.with_control_plane(|plane, api, _, now| plane.replace_node(api, now, removed_node));
    }

    fn with_control_plane(
        &self,
        action: impl FnOnce(&mut ControlPlane, &mut ApiServer, &mut dyn ContainerRuntime, Timestamp),
    ) {
        // Lock in the same order as the control plane's driver task, to avoid a deadlock.
        let mut api = self.inner.api.lock();
        let mut plane = self.inner.plane.lock();
        let mut runtime = self.inner.runtime.lock();
        action(&mut plane, &mut api, &mut *runtime, self.clock().now());
        // Wake the driver: the change may have made work due before its next timer.
        self.inner.wake.notify_one();
    }
}

/// Returns the requests for the current and the previous log of each container of `pod`.
fn log_requests(pod: &Value) -> impl Iterator<Item = LogRequest> {
    let containers = pod.items("/spec/initContainers").iter().chain(pod.items("/spec/containers"));
    containers.flat_map(move |container| {
        [false, true].map(|previous| LogRequest {
            namespace: pod.namespace().to_owned(),
            pod: pod.name().to_owned(),
            container: container.text("/name").to_owned(),
            previous,
        })
    })
}

/// Returns the operator's CRDs. Also warms up the CEL parser, to keep simulations deterministic.
///
/// The parser builds global tables on first use. Without the warm-up, only the first simulation in a process would do
/// that work, so two simulations with the same seed could differ.
fn load_operator_crds() -> Vec<Value> {
    let crds = ::operator::api::crds().map(|crd| serde_json::to_value(crd).unwrap_or(Value::Null));
    // Installing the CRDs in a throwaway API server runs the CEL parser.
    let mut server = ApiServer::new_at_time(0, Timestamp::UNIX_EPOCH);
    let now = Timestamp::UNIX_EPOCH;
    for crd in &crds {
        // The real installation reports any error.
        let _ = server.install_crd(now, crd.clone());
    }
    crds.into()
}
