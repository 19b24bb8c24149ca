//! Runs this project's operator inside this process. The operator gets its own Tokio runtime, so that killing it stops
//! all its tasks immediately.
//!
//! The operator uses real clients, with one change: it connects to pods through [`PodDialer`], because pod IPs may be
//! unreachable from this machine. If a fault kills the operator during a request, it restarts after a short delay.

use std::sync::{Arc, Weak};

use chaos::world::{ApiAndEtcdCallCounts, WorldSetupError};
use etcd_client::{Client, Error};
use operator::{
    Backend, Dial, Options,
    backend::{BoxFuture, CONNECT_TIMEOUT, KEEP_ALIVE_INTERVAL, SystemClock},
    tls::TlsClient,
};
use parking_lot::Mutex;
use simulator::world::{CallCounter, CallCounterAndInterceptor, OutgoingCallInterceptor};
use tokio::{
    runtime::{Handle, Runtime},
    time::sleep,
};

use super::RESTART_DELAY;
use crate::worlds::{
    kube::{
        connection::KubeConnection,
        pod_dialer::{ConnectionTimeouts, PodDialer},
    },
    world_setup_error,
};

/// The same connection timeouts that the operator uses in production.
const OPERATOR_TIMEOUTS: ConnectionTimeouts = ConnectionTimeouts {
    connect: CONNECT_TIMEOUT,
    keep_alive: KEEP_ALIVE_INTERVAL,
    keep_alive_reply: KEEP_ALIVE_INTERVAL,
};

pub(crate) struct InProcessOperator(Arc<InProcessOperatorState>);

struct InProcessOperatorState {
    config: kube::Config,
    namespace: String,
    dialer: Arc<PodDialer>,
    interceptor: Arc<dyn OutgoingCallInterceptor>,
    counter: CallCounter,
    /// The scenario runner's Tokio runtime, which runs the task that restarts the operator. The operator's own runtime
    /// cannot run that task, because killing the operator shuts its runtime down.
    runner: Handle,
    running: Mutex<Option<Runtime>>,
    /// The reason for the operator's exit, if it stopped unexpectedly.
    ended: Mutex<Option<String>>,
}

impl Drop for InProcessOperatorState {
    fn drop(&mut self) {
        self.kill();
    }
}

impl InProcessOperator {
    pub(super) fn start(
        connection: &KubeConnection,
        namespace: &str,
        dialer: &Arc<PodDialer>,
        interceptor: Arc<dyn OutgoingCallInterceptor>,
    ) -> Result<Self, WorldSetupError> {
        let operator = Self(Arc::new(InProcessOperatorState {
            config: connection.config.clone(),
            namespace: namespace.to_owned(),
            dialer: Arc::clone(dialer),
            interceptor,
            counter: CallCounter::default(),
            runner: Handle::current(),
            running: Mutex::default(),
            ended: Mutex::default(),
        }));
        let started = operator.launch();
        started.map_err(|why| world_setup_error("start the operator", why))?;
        Ok(operator)
    }

    /// Stops the operator like `kill -9`: no work in progress is finished.
    pub(super) fn kill(&self) {
        self.0.kill();
    }

    pub(super) fn launch(&self) -> std::io::Result<()> {
        InProcessOperatorState::launch(&self.0)
    }

    pub(super) fn call_counts(&self) -> ApiAndEtcdCallCounts {
        let counted = self.0.counter.counts();
        ApiAndEtcdCallCounts { kubernetes: counted.kubernetes, etcd: counted.etcd }
    }

    pub(super) fn is_stopped(&self) -> bool {
        self.0.running.lock().is_none()
    }

    pub(super) fn crash_reason(&self) -> Option<String> {
        let ended = self.0.ended.lock().clone();
        ended.map(|why| format!("the operator exited: {why}"))
    }
}

impl InProcessOperatorState {
    fn kill(&self) {
        if let Some(runtime) = self.running.lock().take() {
            runtime.shutdown_background();
        }
    }

    fn launch(operator: &Arc<Self>) -> std::io::Result<()> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("operator")
            // Matches the main thread of the operator binary; a reconcile in a debug build needs 2 MiB.
            .thread_stack_size(8 << 20)
            .enable_all()
            .build()?;
        *operator.ended.lock() = None;
        let running = runtime.spawn(Arc::clone(operator).run_operator());
        let weak = Arc::downgrade(operator);
        runtime.spawn(async move {
            let end = match running.await {
                Ok(Ok(())) => {
                    "its main task ended without an error, but should run until the test stops it"
                        .to_owned()
                }
                Ok(Err(why)) => why,
                Err(panic) => panic.to_string(),
            };
            if let Some(operator) = weak.upgrade() {
                *operator.ended.lock() = Some(end);
            }
        });
        *operator.running.lock() = Some(runtime);
        Ok(())
    }

    async fn run_operator(self: Arc<Self>) -> Result<(), String> {
        let kube = kube::Client::try_from(self.config.clone());
        let kube = kube.map_err(|error| error.to_string())?;
        let operator = Arc::downgrade(&self);
        let die = move || kill_and_schedule_restart(&operator);
        let tap =
            CallCounterAndInterceptor::new(self.counter.clone(), self.interceptor.clone(), die);
        let backend = Backend {
            kube: tap.wrap_kube_client(&kube),
            etcd: Arc::new(InterceptingDialer { dialer: Arc::clone(&self.dialer), tap }),
            clock: Arc::new(SystemClock),
        };
        let options = Options { namespace: Some(self.namespace.clone()), ..Options::default() };
        // Holding this reference inside the operator's own runtime would keep that runtime from being dropped.
        drop(self);
        operator::run(backend, options, std::future::pending()).await;
        Ok(())
    }
}

/// Kills the operator when a fault triggers on one of its API calls, and restarts it after [`RESTART_DELAY`].
fn kill_and_schedule_restart(operator: &Weak<InProcessOperatorState>) {
    let Some(alive) = operator.upgrade() else { return };
    alive.kill();
    let operator = Weak::clone(operator);
    alive.runner.spawn(async move {
        sleep(RESTART_DELAY).await;
        let Some(operator) = operator.upgrade() else { return };
        if let Err(why) = InProcessOperatorState::launch(&operator) {
            *operator.ended.lock() = Some(why.to_string());
        }
    });
}

/// Opens the operator's connections to etcd members, using [`PodDialer`]. Each request on these connections passes
/// through the interceptor, which can observe it or inject a fault.
struct InterceptingDialer {
    dialer: Arc<PodDialer>,
    tap: CallCounterAndInterceptor,
}

impl Dial for InterceptingDialer {
    fn dial(&self, host: &str, port: u16) -> BoxFuture<'_, Result<Client, Error>> {
        let host = host.to_owned();
        Box::pin(async move {
            let channel = self.dialer.open_channel(&host, port, OPERATOR_TIMEOUTS, None).await?;
            self.tap.wrap_etcd_channel(channel).await
        })
    }

    fn dial_tls(
        &self,
        host: &str,
        port: u16,
        tls: &TlsClient,
    ) -> BoxFuture<'_, Result<Client, Error>> {
        let (host, tls) = (host.to_owned(), tls.clone());
        Box::pin(async move {
            let channel =
                self.dialer.open_channel(&host, port, OPERATOR_TIMEOUTS, Some(&tls)).await?;
            self.tap.wrap_etcd_channel(channel).await
        })
    }
}
