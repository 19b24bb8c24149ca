//! An injected fault: its target, whether it is in effect, and the steps that undo it.
//!
//! Invariants: undo steps are registered before the fault starts, so that an interrupted run can still clean up.

use std::{future::Future, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simulator::{determinism::Seed, net::BoxFuture, world::World as Kubernetes};

use super::{
    OperatorInterceptor, PodAccess, SharedEffect, SharedEffects, SimPods, World, WorldResult,
    disks::DiskFault, pod_volumes::pod_volume_names, unsupported_error,
};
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
    /// The on/off effects of all faults of the run.
    pub effects: SharedEffects,
    ends: Mutex<Vec<FaultStep>>,
    upkeep: Mutex<Option<FaultStep>>,
    state: Mutex<Box<dyn Fn() -> FaultState + Send>>,
}

/// Whether an injected fault does what its scenario line says.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum FaultState {
    InEffect,
    /// The fault found nothing to act on, such as a process to kill.
    NoEffect,
    /// The fault has not taken effect yet. For example, it waits for a call of the operator.
    Waiting,
    /// The target of the fault is gone, such as a paused process that was killed.
    EndedEarly,
}

/// A step that undoes or maintains a fault. It may run more than once.
type FaultStep = Arc<dyn Fn() -> BoxFuture<WorldResult> + Send + Sync>;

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
            effects: SharedEffects::default(),
            ends: Mutex::default(),
            upkeep: Mutex::default(),
            state: Mutex::new(Box::new(|| FaultState::InEffect)),
        }
    }

    /// Returns a fault like this one that hits `victim`, and has its own state and undo steps.
    pub(crate) fn part(&self, victim: &FaultVictim) -> Self {
        let scope = (self.namespace.as_str(), self.cluster.as_str());
        let part = Self::new(&self.world, scope, Some(victim), self.lasts, self.call);
        Self { effects: self.effects.clone(), ..part }
    }

    /// Holds `effect` while this fault lasts. `undo` runs only if no other fault holds it when this one ends.
    pub fn hold(&self, effect: SharedEffect, undo: impl Fn() + Send + Sync + 'static) {
        self.hold_with_async_undo(effect, move || {
            undo();
            std::future::ready(Ok(()))
        });
    }

    pub fn hold_with_async_undo<F>(
        &self,
        effect: SharedEffect,
        undo: impl Fn() -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = WorldResult> + Send + 'static,
    {
        let (effects, holder) = (self.effects.clone(), self.effects.hold(effect.clone()));
        self.add_async_undo(move || {
            let undoing = effects.release(&effect, holder).then(&undo);
            async move {
                match undoing {
                    Some(undoing) => undoing.await,
                    None => Ok(()),
                }
            }
        });
    }

    pub fn set_state(&self, state: FaultState) {
        self.derive_state(move || state);
    }

    pub fn derive_state(&self, state: impl Fn() -> FaultState + Send + 'static) {
        *self.state.lock() = Box::new(state);
    }

    /// Makes the fault count as [`FaultState::Waiting`] while `has_begun` returns false.
    pub fn waits_until(&self, has_begun: impl Fn() -> bool + Send + 'static) {
        self.derive_state(
            move || if has_begun() { FaultState::InEffect } else { FaultState::Waiting },
        );
    }

    /// Makes the fault count as [`FaultState::EndedEarly`] once `is_over` returns true.
    pub fn ends_early_if(&self, is_over: impl Fn() -> bool + Send + 'static) {
        self.derive_state(
            move || if is_over() { FaultState::EndedEarly } else { FaultState::InEffect },
        );
    }

    pub(crate) fn state(&self) -> FaultState {
        self.state.lock()()
    }

    /// Sets a step that runs at each observation while the fault lasts, to extend the fault to new pods.
    pub fn set_upkeep<F>(&self, upkeep: impl Fn() -> F + Send + Sync + 'static)
    where
        F: Future<Output = WorldResult> + Send + 'static,
    {
        *self.upkeep.lock() = Some(Arc::new(move || Box::pin(upkeep())));
    }

    pub(crate) async fn run_upkeep(&self) -> WorldResult {
        let Some(upkeep) = self.upkeep.lock().clone() else { return Ok(()) };
        upkeep().await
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

    /// Applies `effect` to the present and future volumes of the targeted member, until the fault ends.
    pub(crate) fn impair_disks(&self, effect: DiskFault) -> WorldResult {
        let (pods, pod) = (self.pods()?, &self.victim.pod);
        let id = pods.disks.lock().add(pod, effect);
        let (for_undo, disks) = (Arc::clone(&pods.disks), Arc::clone(&pods.disks));
        self.add_undo(move || for_undo.lock().remove(id));
        self.waits_until(move || disks.lock().covers_a_disk(id));
        for volume in pod_volume_names(&pods.access.world, pod) {
            if let Some(disk) = pods.runtime.persistent_volume_disk(&volume) {
                pods.disks.lock().cover(pod, &volume, &disk);
            }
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
