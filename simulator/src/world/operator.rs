//! Runs the operator under test on a simulated host. The operator uses its real Kubernetes and etcd clients, connected
//! to the simulated cluster.

use std::sync::Arc;

use etcd_client::{Client, Error};
use hyper_util::rt::TokioIo;
use operator::{
    Backend, Dial, Metrics, Options,
    backend::{BoxFuture, CONNECT_TIMEOUT, http_get, http_get::HttpGetError},
    tls::TlsClient,
};
use parking_lot::Mutex;
use tokio::sync::{Notify, watch};

use super::{
    API_PORT, API_SERVER_DNS_NAME, OPERATOR_IMAGE, World,
    calls::CallCounter,
    clients::{build_operator_kube_client, dial_etcd},
    intercept_layer::InterceptorWithKillHook,
    interceptor::OutgoingCallInterceptor,
    operator_clock::SimulatedOperatorClock,
};
use crate::net::{HostId, HostKillMode};

pub(super) const OPERATOR_USER_AGENT: &str = "operator";

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OperatorExit {
    /// The operator shut down gracefully on request.
    Stopped,
    Killed,
}

/// A handle to the operator under test. Clones refer to the same process.
#[derive(Clone)]
pub struct Operator {
    world: World,
    host: HostId,
    counter: CallCounter,
    stop: Arc<watch::Sender<bool>>,
    ended: Arc<Mutex<Option<OperatorExit>>>,
    killed: Arc<Notify>,
    interceptor: Option<Arc<dyn OutgoingCallInterceptor>>,
}

/// Returns the default options for an operator in the simulator. They set [`OPERATOR_IMAGE`] as the image of backup and
/// restore pods.
#[must_use]
pub fn operator_options() -> Options {
    Options { agent_image: Some(OPERATOR_IMAGE.to_owned()), ..Options::default() }
}

impl World {
    /// Starts an operator on a new host.
    ///
    /// # Errors
    /// If the network has no free address.
    pub fn start_operator(&self, options: Options) -> std::io::Result<Operator> {
        self.start_intercepted_operator(options, None)
    }

    /// Starts an operator. If `interceptor` is set, the operator's Kubernetes and etcd calls pass through it, so that
    /// it can inject faults. The interceptor stays in place when the operator restarts.
    ///
    /// # Errors
    /// If the network has no free address.
    pub fn start_intercepted_operator(
        &self,
        options: Options,
        interceptor: Option<Arc<dyn OutgoingCallInterceptor>>,
    ) -> std::io::Result<Operator> {
        let host = self.add_operator_host("operator")?;
        let operator = Operator {
            world: self.clone(),
            host,
            counter: CallCounter::default(),
            stop: Arc::new(watch::channel(false).0),
            ended: Arc::default(),
            killed: Arc::default(),
            interceptor,
        };
        operator.spawn_process(options);
        Ok(operator)
    }

    /// Adds a simulated host for the operator, with the operator's pod label so that NetworkPolicies admit its traffic.
    fn add_operator_host(&self, name: &str) -> std::io::Result<HostId> {
        let host = self.net().add_host(name)?;
        let labels = serde_json::json!({"app.kubernetes.io/name": "etcd-operator"});
        let firewall = self.inner.plane.lock().firewall();
        firewall.lock().register_host_as_pod(self.net().ip(host), "default", &labels);
        Ok(host)
    }
}

impl Operator {
    /// Starts the operator as a task on its simulated host. Killing the host also ends the operator's API connections.
    fn spawn_process(&self, options: Options) {
        let (world, host, counter) = (self.world.clone(), self.host, self.counter.clone());
        let (mut stopped, ended) = (self.stop.subscribe(), Arc::clone(&self.ended));
        let hook = self.interceptor_with_kill_hook();
        let process = async move {
            let backend = build_operator_clients(&world, host, counter, hook, &options.metrics);
            let shutdown = async move {
                // Also stop if the handle is dropped, because nothing could stop the operator later.
                let _ = stopped.wait_for(|stop| *stop).await;
            };
            operator::run(backend, options, shutdown).await;
            world.trace().record("operator", "stopped");
            *ended.lock() = Some(OperatorExit::Stopped);
        };
        self.world.net().spawn(host, Box::pin(process));
    }

    /// Starts another replica on a new host. It shares this replica's interceptor and call counter.
    ///
    /// # Errors
    /// If the network has no free address.
    pub fn start_replica(&self, options: Options) -> std::io::Result<Self> {
        let replica = Self {
            host: self.world.add_operator_host("operator-replica")?,
            stop: Arc::new(watch::channel(false).0),
            ended: Arc::default(),
            killed: Arc::default(),
            ..self.clone()
        };
        replica.spawn_process(options);
        Ok(replica)
    }

    /// Creates Kubernetes and etcd clients that act as the operator. They share its host, call counter and interceptor.
    #[must_use]
    pub fn create_api_clients(&self) -> Backend {
        let (counter, metrics) = (self.counter.clone(), Metrics::default());
        let hook = self.interceptor_with_kill_hook();
        build_operator_clients(&self.world, self.host, counter, hook, &metrics)
    }

    fn interceptor_with_kill_hook(&self) -> Option<InterceptorWithKillHook> {
        let interceptor = Arc::clone(self.interceptor.as_ref()?);
        // Use a weak reference: a full handle would form a cycle through the operator's own task.
        let (world, host) = (Arc::downgrade(&self.world.inner), self.host);
        let (ended, killed) = (Arc::clone(&self.ended), Arc::clone(&self.killed));
        let die = Arc::new(move || {
            let Some(inner) = world.upgrade() else { return };
            inner.platform.net.kill(host, HostKillMode::Process);
            *ended.lock() = Some(OperatorExit::Killed);
            killed.notify_one();
        });
        Some(InterceptorWithKillHook { interceptor, die })
    }

    pub async fn wait_until_killed(&self) {
        self.killed.notified().await;
    }

    #[must_use]
    pub fn host(&self) -> HostId {
        self.host
    }

    /// Returns the counter of the operator's Kubernetes and etcd calls, which spans restarts.
    #[must_use]
    pub fn call_counter(&self) -> &CallCounter {
        &self.counter
    }

    #[must_use]
    pub fn exit_status(&self) -> Option<OperatorExit> {
        self.ended.lock().clone()
    }

    /// Requests a graceful shutdown, like SIGTERM.
    pub fn stop(&self) {
        self.stop.send_replace(true);
    }

    /// Kills the operator, as SIGKILL or the loss of its node would.
    pub fn kill(&self, kill_mode: HostKillMode) {
        self.world.net().kill(self.host, kill_mode);
        *self.ended.lock() = Some(OperatorExit::Killed);
        self.killed.notify_one();
    }

    /// Kills the operator if it is running, and starts it again.
    pub fn restart(&self, options: Options) {
        self.kill(HostKillMode::Process);
        *self.ended.lock() = None;
        self.stop.send_replace(false);
        self.spawn_process(options);
    }
}

fn build_operator_clients(
    world: &World,
    host: HostId,
    counter: CallCounter,
    hook: Option<InterceptorWithKillHook>,
    metrics: &Metrics,
) -> Backend {
    let server = format!("{API_SERVER_DNS_NAME}:{API_PORT}");
    let params = world.kube_client_params(host, &server, OPERATOR_USER_AGENT, &counter);
    Backend {
        kube: build_operator_kube_client(params, hook.clone(), metrics),
        etcd: Arc::new(OperatorEtcdDialer { world: world.clone(), host, counter, hook }),
        clock: Arc::new(SimulatedOperatorClock(*world.clock())),
    }
}

type DialFuture<'a> = BoxFuture<'a, Result<Client, Error>>;

struct OperatorEtcdDialer {
    world: World,
    host: HostId,
    counter: CallCounter,
    hook: Option<InterceptorWithKillHook>,
}

impl Dial for OperatorEtcdDialer {
    fn dial(&self, host: &str, port: u16) -> DialFuture<'_> {
        let (connector, host) = (self.world.connector(self.host), host.to_owned());
        let (counter, hook) = (&self.counter, self.hook.clone());
        Box::pin(async move { dial_etcd(connector, &host, port, counter, hook, None).await })
    }

    fn dial_tls(&self, host: &str, port: u16, tls: &TlsClient) -> DialFuture<'_> {
        let (connector, host) = (self.world.connector(self.host), host.to_owned());
        let (counter, hook, tls) = (&self.counter, self.hook.clone(), tls.clone());
        Box::pin(async move { dial_etcd(connector, &host, port, counter, hook, Some(&tls)).await })
    }

    fn page(
        &self,
        host: &str,
        port: u16,
        path: &str,
    ) -> BoxFuture<'_, Result<String, HttpGetError>> {
        let connector = self.world.connector(self.host).with_timeout(CONNECT_TIMEOUT);
        let (host, path) = (host.to_owned(), path.to_owned());
        Box::pin(async move {
            let stream = connector.connect(&host, port).await;
            let stream = stream.map_err(HttpGetError::Connect)?;
            if *self.world.inner.port_denied_by_mesh.lock() == Some(port) {
                return get_from_denying_mesh(&host, &path).await;
            }
            http_get::http_get(TokioIo::new(stream), &host, &path).await
        })
    }

    fn http_get_over_tls(
        &self,
        host: &str,
        port: u16,
        path: &str,
        tls: &TlsClient,
    ) -> BoxFuture<'_, Result<String, HttpGetError>> {
        let connector = self.world.connector(self.host).with_timeout(CONNECT_TIMEOUT);
        let (host, path, tls) = (host.to_owned(), path.to_owned(), tls.clone());
        Box::pin(async move {
            let stream = connector.connect(&host, port).await.map_err(HttpGetError::Connect)?;
            let stream = tls.handshake(stream).await.map_err(HttpGetError::Connect)?;
            http_get::http_get(TokioIo::new(stream), &host, &path).await
        })
    }
}

/// Sends the request to a stand-in for a sidecar proxy that denies it.
async fn get_from_denying_mesh(host: &str, path: &str) -> Result<String, HttpGetError> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    const DENIAL: &[u8] =
        b"HTTP/1.1 403 Forbidden\r\ncontent-length: 19\r\n\r\nRBAC: access denied";
    let (client, mut proxy) = tokio::io::duplex(4096);
    let answer = async {
        proxy.read_u8().await?;
        proxy.write_all(DENIAL).await
    };
    // If the answer fails, so does the request.
    tokio::join!(biased; http_get::http_get(TokioIo::new(client), host, path), answer).0
}
