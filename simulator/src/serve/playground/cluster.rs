//! Runs the playground's cluster on a thread of its own, because a simulated network needs its own thread and runtime.

use std::{io, net::SocketAddr, thread, time::Duration};

use serde_json::json;
use tokio::sync::oneshot;

use super::endpoint::PlaygroundApiProxy;
use crate::{
    determinism::Simulation,
    kubernetes::api::resource::SECRETS,
    net::{RealListener, run_in_real_time},
    s3::S3,
    serve::ServeError,
    world::{Operator, SimWorld, World, WorldOptions, operator_options},
};

pub(super) const S3_HOST: &str = "s3.playground";
pub(super) const S3_PORT: u16 = 9000;
pub(super) const BACKUP_BUCKET_NAME: &str = "backups";
/// The Secret with the bucket's access keys, in the namespace `default`.
pub(super) const S3_CREDENTIALS_SECRET_NAME: &str = "playground-s3";

const SIMULATION_SEED: u64 = 1;
/// The stack size of the thread that runs the simulated cluster. The default is too small, because futures are large in
/// debug builds.
const CLUSTER_THREAD_STACK_BYTES: usize = 8 << 20;
/// How often to check whether the operator is ready. Polling is needed because the operator sends no notification.
const READINESS_POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A handle to the cluster's thread. Dropping it stops the cluster.
pub(super) struct ClusterThread {
    ready: oneshot::Receiver<SocketAddr>,
    stop: oneshot::Sender<()>,
    /// Receives the thread's result. The channel closes without a result if the thread panics.
    ended: oneshot::Receiver<Result<(), ServeError>>,
}

impl ClusterThread {
    pub(super) fn spawn(listen: SocketAddr) -> Result<Self, ServeError> {
        let (report_ready, ready) = oneshot::channel();
        let (stop, stopped) = oneshot::channel();
        let (report_end, ended) = oneshot::channel();
        let run = move || {
            let result = run_in_real_time(SIMULATION_SEED, async |simulation| {
                tokio::select! {
                    _ = stopped => Ok(()),
                    result = run_cluster(&simulation, listen, report_ready) => result,
                }
            });
            let _ = report_end.send(result.unwrap_or_else(|error| Err(ServeError::World(error))));
        };
        let builder = thread::Builder::new()
            .name("playground".to_owned())
            .stack_size(CLUSTER_THREAD_STACK_BYTES);
        builder.spawn(run).map_err(ServeError::World)?;
        Ok(Self { ready, stop, ended })
    }

    /// Waits until the operator is ready, and returns the address of the API endpoint.
    pub(super) async fn wait_until_ready(&mut self) -> Result<SocketAddr, ServeError> {
        match (&mut self.ready).await {
            Ok(address) => Ok(address),
            Err(_) => Err(self.wait_for_failure().await),
        }
    }

    pub(super) async fn wait_for_failure(&mut self) -> ServeError {
        (&mut self.ended).await.ok().and_then(Result::err).unwrap_or(ServeError::Broken)
    }

    /// Stops the cluster, and waits until its tasks and sockets are gone.
    pub(super) async fn stop(self) -> Result<(), ServeError> {
        drop(self.stop);
        self.ended.await.unwrap_or(Err(ServeError::Broken))
    }
}

/// Starts the cluster and serves its API. Returns only on failure.
async fn run_cluster(
    simulation: &Simulation,
    listen: SocketAddr,
    ready: oneshot::Sender<SocketAddr>,
) -> Result<(), ServeError> {
    let listen_failed = |source| ServeError::Listen { address: listen, source };
    let listener = RealListener::bind(listen).await.map_err(listen_failed)?;
    let address = listener.address().map_err(listen_failed)?;
    let sim = SimWorld::start(simulation, WorldOptions::new(simulation.seed), Vec::new()).await;
    let sim = sim.map_err(ServeError::World)?;
    let serve = async {
        start_s3(&sim.world).await.map_err(ServeError::World)?;
        // The operator stops when its handle is dropped.
        let _operator = start_operator(&sim.world).await.map_err(ServeError::World)?;
        let _ = ready.send(address);
        Err(listen_failed(PlaygroundApiProxy::new(sim.clone()).serve(listener).await))
    };
    tokio::select! {
        result = serve => result,
        () = sim.world.wait_for_control_plane_crash() => Err(ServeError::Broken),
    }
}

async fn start_s3(world: &World) -> io::Result<()> {
    let clock = *world.clock();
    world.serve_s3(S3::new(BACKUP_BUCKET_NAME, clock), "s3", S3_HOST, S3_PORT).await?;
    // The server accepts any keys, but the agent requires some.
    let secret = json!({
        "metadata": {"namespace": "default", "name": S3_CREDENTIALS_SECRET_NAME},
        "stringData": {"AWS_ACCESS_KEY_ID": "playground", "AWS_SECRET_ACCESS_KEY": "playground"},
    });
    let created =
        world.with_api_server_state(|api| api.create(clock.now(), "playground", &SECRETS, secret));
    created.map(drop).map_err(io::Error::other)
}

/// Installs the CRDs, starts the operator, and waits until it is ready.
async fn start_operator(world: &World) -> io::Result<Operator> {
    world.install_crds().map_err(io::Error::other)?;
    let options = operator_options();
    let metrics = options.metrics.clone();
    let operator = world.start_operator(options)?;
    while !metrics.operator_state().is_ready() {
        tokio::time::sleep(READINESS_POLL_INTERVAL).await;
    }
    Ok(operator)
}
