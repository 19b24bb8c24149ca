//! This build's operator, in this process.
//!
//! Owns: a runtime for it alone, so that killing it ends everything that it does at once.
//! Always holds: it is the operator's own code with live clients; only the way to pods is the
//! run's, where pods have no address that can be reached from here. Killed at a call, it comes back
//! after a moment.

use std::sync::{Arc, Weak};

use etcd_client::{Client, Error};
use operator::{
    Backend, Dial, Options,
    backend::{BoxFuture, CONNECT_TIMEOUT, KEEP_ALIVE, SystemClock},
    tls::TlsClient,
};
use parking_lot::Mutex;
use simulator::world::{Counter, Tap, Wire};
use tokio::{
    runtime::{Handle, Runtime},
    time::sleep,
};

use super::COMING_BACK;
use crate::{
    kubernetes::{
        connection::Connection,
        reach::{Limits, Reach},
    },
    world::{Calls, CannotBegin},
};

/// As the live operator dials.
const LIMITS: Limits = Limits { connect: CONNECT_TIMEOUT, keep_alive: KEEP_ALIVE };

/// An operator in this process.
pub(crate) struct InProcess(Arc<Life>);

struct Life {
    config: kube::Config,
    namespace: String,
    reach: Arc<Reach>,
    wire: Arc<dyn Wire>,
    counter: Counter,
    /// The runtime of the world, which lives on when the operator's does not.
    world: Handle,
    running: Mutex<Option<Runtime>>,
    /// How it ended by itself.
    ended: Mutex<Option<String>>,
}

impl Drop for Life {
    fn drop(&mut self) {
        self.kill();
    }
}

impl InProcess {
    pub(super) fn start(
        connection: &Connection,
        namespace: &str,
        reach: &Arc<Reach>,
        wire: Arc<dyn Wire>,
    ) -> Result<Self, CannotBegin> {
        let operator = Self(Arc::new(Life {
            config: connection.config.clone(),
            namespace: namespace.to_owned(),
            reach: Arc::clone(reach),
            wire,
            counter: Counter::default(),
            world: Handle::current(),
            running: Mutex::default(),
            ended: Mutex::default(),
        }));
        let started = operator.boot();
        started.map_err(|why| CannotBegin(format!("failed to start the operator: {why}")))?;
        Ok(operator)
    }

    /// Ends it as `kill -9` does: nothing that it was doing is finished.
    pub(super) fn kill(&self) {
        self.0.kill();
    }

    /// Starts it, also again.
    pub(super) fn boot(&self) -> std::io::Result<()> {
        Life::boot(&self.0)
    }

    pub(super) fn calls(&self) -> Calls {
        let counted = self.0.counter.calls();
        Calls { kubernetes: counted.kubernetes, etcd: counted.etcd }
    }

    pub(super) fn is_dead(&self) -> bool {
        self.0.running.lock().is_none()
    }

    pub(super) fn crashed(&self) -> Option<String> {
        let ended = self.0.ended.lock().clone();
        ended.map(|why| format!("the operator ended: {why}"))
    }
}

impl Life {
    fn kill(&self) {
        if let Some(runtime) = self.running.lock().take() {
            runtime.shutdown_background();
        }
    }

    fn boot(life: &Arc<Self>) -> std::io::Result<()> {
        let runtime = tokio::runtime::Builder::new_multi_thread()
            .worker_threads(1)
            .thread_name("operator")
            // As on the main thread of its own program: a reconcile of a debug build takes 2 MiB.
            .thread_stack_size(8 << 20)
            .enable_all()
            .build()?;
        *life.ended.lock() = None;
        let running = runtime.spawn(Arc::clone(life).run());
        let life_of_it = Arc::downgrade(life);
        runtime.spawn(async move {
            let end = match running.await {
                Ok(Ok(())) => "it stopped without being asked to".to_owned(),
                Ok(Err(why)) => why,
                Err(panic) => panic.to_string(),
            };
            if let Some(life) = life_of_it.upgrade() {
                *life.ended.lock() = Some(end);
            }
        });
        *life.running.lock() = Some(runtime);
        Ok(())
    }

    async fn run(self: Arc<Self>) -> Result<(), String> {
        let kube = kube::Client::try_from(self.config.clone());
        let kube = kube.map_err(|error| error.to_string())?;
        let life = Arc::downgrade(&self);
        let die = move || die_and_come_back(&life);
        let tap = Tap::new(self.counter.clone(), self.wire.clone(), die);
        let backend = Backend {
            kube: tap.kube(&kube),
            etcd: Arc::new(Tapped { reach: Arc::clone(&self.reach), tap }),
            clock: Arc::new(SystemClock),
        };
        let options = Options { namespace: Some(self.namespace.clone()), ..Options::default() };
        // What is held from here on would keep the operator alive in its own runtime.
        drop(self);
        operator::run(backend, options, std::future::pending()).await;
        Ok(())
    }
}

/// The wire says that the operator dies at this call.
fn die_and_come_back(life: &Weak<Life>) {
    let Some(alive) = life.upgrade() else { return };
    alive.kill();
    let life = Weak::clone(life);
    alive.world.spawn(async move {
        sleep(COMING_BACK).await;
        let Some(life) = life.upgrade() else { return };
        if let Err(why) = Life::boot(&life) {
            *life.ended.lock() = Some(why.to_string());
        }
    });
}

/// Dials members by the run's way to pods, over the operator's wire.
struct Tapped {
    reach: Arc<Reach>,
    tap: Tap,
}

impl Dial for Tapped {
    fn dial(&self, host: &str, port: u16) -> BoxFuture<'_, Result<Client, Error>> {
        let host = host.to_owned();
        Box::pin(async move {
            let channel = self.reach.open(&host, port, LIMITS, None).await?;
            self.tap.etcd(channel).await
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
            let channel = self.reach.open(&host, port, LIMITS, Some(&tls)).await?;
            self.tap.etcd(channel).await
        })
    }
}
