//! A fault at work.
//!
//! Owns: whom it hits in which world, and what ends it.
//! Always holds: what ends it is noted before it begins, so that a run that is interrupted can mend what it has broken.

use std::{future::Future, sync::Arc, time::Duration};

use chaos::fault::{Call, Victim};
use parking_lot::Mutex;
use simulator::{determinism::Seed, net::BoxFuture, world::World as Kubernetes};

use super::{Done, OperatorWire, SimPods, World, WorldFailed, lacks};

/// A fault at work.
pub struct Strike {
    pub world: Arc<dyn World>,
    pub namespace: String,
    /// The cluster that it is aimed at.
    pub cluster: String,
    /// Whom it hits; nobody, if it hits no member.
    pub victim: Victim,
    pub lasts: Duration,
    /// By how much it makes something late, where its sentence says so.
    pub delay: Duration,
    /// The operator's call that it waits for.
    pub call: (u32, Call),
    /// The source of its random choices.
    pub seed: Seed,
    ends: Mutex<Vec<End>>,
}

/// Something that has to be done when a fault ends. It may be tried again.
type End = Arc<dyn Fn() -> BoxFuture<Done> + Send + Sync>;

impl Strike {
    pub(crate) fn new(
        world: &Arc<dyn World>,
        (namespace, cluster): (&str, &str),
        victim: Option<&Victim>,
        lasts: Duration,
        call: (u32, Call),
    ) -> Self {
        Self {
            world: Arc::clone(world),
            namespace: namespace.to_owned(),
            cluster: cluster.to_owned(),
            victim: victim.cloned().unwrap_or_default(),
            lasts,
            delay: Duration::ZERO,
            call,
            seed: world.seed(),
            ends: Mutex::default(),
        }
    }

    /// Notes what ends it.
    pub fn ends_by(&self, end: impl Fn() + Send + Sync + 'static) {
        self.ends_with(move || {
            end();
            std::future::ready(Ok(()))
        });
    }

    /// Notes what ends it, where that takes time or may fail.
    pub fn ends_with<F>(&self, end: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = Done> + Send + 'static,
    {
        self.ends.lock().push(Arc::new(move || Box::pin(end())));
    }

    /// Whether it has an end.
    pub(crate) fn has_an_end(&self) -> bool {
        !self.ends.lock().is_empty()
    }

    /// Ends it.
    pub(crate) async fn end(&self) -> Done {
        let ends = self.ends.lock().clone();
        for end in ends {
            end().await?;
        }
        Ok(())
    }

    /// Kubernetes itself, where it is simulated.
    pub fn kubernetes(&self) -> Result<&Kubernetes, WorldFailed> {
        self.world.kubernetes().ok_or_else(|| lacks(""))
    }

    /// The pods, where they are simulated.
    pub fn pods(&self) -> Result<&SimPods, WorldFailed> {
        self.world.pods().ok_or_else(|| lacks(""))
    }

    /// The wire that the operator's calls go over.
    pub fn wire(&self) -> Result<&Arc<OperatorWire>, WorldFailed> {
        self.world.wire()
    }
}
