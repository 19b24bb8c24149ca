//! An injected fault: its target and the steps that undo it.
//!
//! Invariants: undo steps are registered before the fault starts, so that an interrupted run can still clean up.

use std::{future::Future, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simulator::{determinism::Seed, net::BoxFuture, world::World as Kubernetes};

use super::{OperatorInterceptor, PodAccess, SimPods, World, WorldResult, unsupported_error};
use crate::targeting::{FaultVictim, OperatorCall};

/// A fault that is being injected, with its target and the steps that undo it.
pub struct ActiveFault {
    pub world: Arc<dyn World>,
    pub namespace: String,
    pub cluster: String,
    /// The targeted member. Empty if the fault targets no member.
    pub victim: FaultVictim,
    pub lasts: Duration,
    /// The latency to add, from the `<delay>` argument in the scenario file. Faults without that argument ignore it.
    pub delay: Duration,
    /// The `<percent>` argument in the scenario file. Faults without that argument ignore it.
    pub(crate) percent: u32,
    /// The operator call at which the fault fires. For example, `(2, Write)` is the operator's second write from now.
    pub call: (u32, OperatorCall),
    pub seed: Seed,
    ends: Mutex<Vec<UndoStep>>,
}

/// A step that undoes a fault. It may be retried.
type UndoStep = Arc<dyn Fn() -> BoxFuture<WorldResult> + Send + Sync>;

impl ActiveFault {
    pub(crate) fn new(
        world: &Arc<dyn World>,
        (namespace, cluster): (&str, &str),
        victim: Option<&FaultVictim>,
        lasts: Duration,
        call: (u32, OperatorCall),
    ) -> Self {
        Self {
            world: Arc::clone(world),
            namespace: namespace.to_owned(),
            cluster: cluster.to_owned(),
            victim: victim.cloned().unwrap_or_default(),
            lasts,
            delay: Duration::ZERO,
            percent: 0,
            call,
            seed: world.seed(),
            ends: Mutex::default(),
        }
    }

    pub fn add_undo(&self, undo: impl Fn() + Send + Sync + 'static) {
        self.add_async_undo(move || {
            undo();
            std::future::ready(Ok(()))
        });
    }

    pub fn add_async_undo<F>(&self, undo: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = WorldResult> + Send + 'static,
    {
        self.ends.lock().push(Arc::new(move || Box::pin(undo())));
    }

    pub(crate) fn has_undo_steps(&self) -> bool {
        !self.ends.lock().is_empty()
    }

    pub(crate) async fn undo(&self) -> WorldResult {
        let ends = self.ends.lock().clone();
        for end in ends {
            end().await?;
        }
        Ok(())
    }

    pub fn kubernetes(&self) -> WorldResult<&Kubernetes> {
        self.world.kubernetes().ok_or_else(|| unsupported_error(""))
    }

    pub(crate) fn pods(&self) -> WorldResult<&SimPods> {
        self.world.pods().ok_or_else(|| unsupported_error(""))
    }

    pub(crate) fn pod_access(&self) -> WorldResult<&PodAccess> {
        self.world.pod_access().ok_or_else(|| unsupported_error(""))
    }

    pub(crate) fn interceptor(&self) -> WorldResult<&Arc<OperatorInterceptor>> {
        self.world.operator_interceptor()
    }
}
