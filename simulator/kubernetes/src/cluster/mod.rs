//! A cluster that runs inside a test's own tokio runtime, for testing any `kube` controller.
//!
//! Invariants: clusters share no mutable state. Locks are taken in the order API server, control plane, containers.

mod containers;
mod error;
mod faults;
#[cfg(feature = "kube")]
mod kube_client;
mod loopback;
mod manifests;
mod program;
mod request;
mod restart;
pub mod search;
mod service;
mod template;
mod wait;
mod webhooks;

use std::{sync::Arc, time::Duration};

use jiff::{SignedDuration, Timestamp};
use parking_lot::Mutex;
use simulator_net::{clock::Clock, trace::Trace};
use tokio::{
    sync::{Notify, watch},
    task::JoinSet,
};

pub use self::{
    containers::Behavior,
    error::ClusterError,
    faults::{Fault, Requests},
    loopback::LoopbackServer,
    manifests::parse_manifest,
    program::ResolvedContainer,
    request::{ApiRequest, Verb},
    restart::{RestartCheck, RestartError, RestartFailure},
    service::ApiService,
    template::ClusterTemplate,
};
use self::{
    containers::StubContainerRuntime,
    service::{ApiCaller, FaultInjectingApiServer},
};
use crate::{
    api::ApiServer,
    control_plane::{
        ControlPlane, ControlPlaneOptions, ControlPlaneTaskSignals, container_log_callback,
        run_control_plane,
    },
};

/// How old a new cluster is when the test begins. The control plane needs this head start to create the Nodes and the
/// default ServiceAccounts.
const INITIAL_CLUSTER_AGE: SignedDuration = SignedDuration::from_secs(1);
const DEFAULT_WAIT_TIMEOUT: Duration = Duration::from_secs(60);
/// How many lines of recent activity a failed wait shows.
const ACTIVITY_LINES_IN_FAILURE_MESSAGE: usize = 12;

/// An in-memory Kubernetes cluster: an API server, the built-in controllers, a scheduler and three nodes.
///
/// It follows tokio's clock, so with `start_paused = true` waiting takes no real time. Dropping it stops its tasks,
/// ends its watches and makes all further requests fail.
///
/// ```
/// use k8s_openapi::api::core::v1::Pod;
/// use simulator_kubernetes::Cluster;
///
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), simulator_kubernetes::ClusterError> {
/// let cluster = Cluster::start();
/// cluster.apply("{apiVersion: v1, kind: Pod, metadata: {name: a}, spec: {containers: [{name: a, image: nginx}]}}")?;
/// let pods = kube::Api::<Pod>::default_namespaced(cluster.client());
/// cluster.wait_for(&pods, "a", |pod| pod.status.as_ref().is_some_and(|it| it.pod_ip.is_some())).await?;
/// # Ok(())
/// # }
/// ```
pub struct Cluster {
    server: Arc<FaultInjectingApiServer>,
    containers: Arc<Mutex<StubContainerRuntime>>,
    wait_timeout: Duration,
    /// The cluster's background tasks, such as the control plane. Dropping the cluster aborts them.
    _tasks: JoinSet<()>,
}

impl Cluster {
    /// Starts a cluster in the current tokio runtime. Its clock starts at the current time.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    pub fn start() -> Self {
        Self::start_with_seed(0)
    }

    /// Like [`Cluster::start`], with another seed for UIDs, generated names and the delays of the control plane.
    ///
    /// # Panics
    /// Outside a tokio runtime.
    #[must_use]
    #[expect(clippy::disallowed_methods, reason = "controllers compare with the system time")]
    pub fn start_with_seed(seed: u64) -> Self {
        let now = Timestamp::now();
        Self::start_around(ApiServer::new_at_time(seed, now - INITIAL_CLUSTER_AGE), seed, now)
    }

    fn start_around(mut api: ApiServer, seed: u64, now: Timestamp) -> Self {
        let clock = Clock::starting_at(now);
        let wake = Arc::new(Notify::new());
        let mut containers = StubContainerRuntime::new(clock, Arc::clone(&wake));
        let plane = bootstrap(&mut api, seed, now, &mut containers);
        let (plane, containers) = (Arc::new(Mutex::new(plane)), Arc::new(Mutex::new(containers)));
        api.set_log_source(container_log_callback(Arc::clone(&plane), containers.clone()));
        api.allow_webhook_connections();
        api.options_mut().warns_about_unmodelled_fields = true;
        let api = Arc::new(Mutex::new(api));
        let trace = Trace::new(clock, ACTIVITY_LINES_IN_FAILURE_MESSAGE);
        let server = Arc::new(FaultInjectingApiServer::new(Arc::clone(&api), clock, trace.clone()));

        let mut tasks = JoinSet::new();
        let signals = ControlPlaneTaskSignals { wake, standstill: watch::channel(false).1 };
        let runtime = containers.clone();
        tasks.spawn(run_control_plane(Arc::clone(&api), plane, runtime, signals, clock, trace));
        tasks.spawn(async move { ApiServer::run_background_work(&api, clock).await });
        Self { server, containers, wait_timeout: DEFAULT_WAIT_TIMEOUT, _tasks: tasks }
    }

    /// Returns the API server as a tower service, for the test's own requests. It has full permissions, and injected
    /// faults do not affect it.
    #[must_use]
    pub fn service(&self) -> ApiService {
        self.server.service(ApiCaller::Test)
    }

    /// Returns the service for the controller under test. It has full permissions, and injected faults affect it.
    #[must_use]
    pub fn controller_service(&self) -> ApiService {
        self.server.service(ApiCaller::for_controller(None))
    }

    /// Like [`Cluster::controller_service`], but with only the permissions that RBAC grants to a ServiceAccount.
    /// Requests fail with 401 while the account does not exist.
    #[must_use]
    pub fn service_account_service(&self, namespace: &str, name: &str) -> ApiService {
        self.server
            .service(ApiCaller::for_controller(Some((namespace.to_owned(), name.to_owned()))))
    }

    /// Returns one error message for each distinct request that RBAC denied. Each message names the account, verb and
    /// resource. The list also reports requests from ServiceAccounts that did not exist.
    #[must_use]
    pub fn denied_requests(&self) -> Vec<String> {
        let mut denied: Vec<String> = self.server.failed_logins.lock().iter().cloned().collect();
        denied.extend(self.server.api.lock().rbac_denials().iter().cloned());
        denied
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.server.stop();
    }
}

/// Creates the control plane, and simulates its startup. The startup is backdated by
/// [`INITIAL_CLUSTER_AGE`], so that it ends at `now`.
fn bootstrap(
    api: &mut ApiServer,
    seed: u64,
    now: Timestamp,
    containers: &mut StubContainerRuntime,
) -> ControlPlane {
    let created = now - INITIAL_CLUSTER_AGE;
    let mut plane = ControlPlane::new(ControlPlaneOptions { seed, ..Default::default() });
    let mut due = Some(created);
    while let Some(at) = due.filter(|at| *at <= now) {
        due = plane.step(api, containers, at);
    }
    plane.take_trace_entries();
    plane
}
