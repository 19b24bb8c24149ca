//! Starts and ends faults, and tracks the active ones.
//!
//! Invariant: a fault is added to the active ones before it takes effect, and removed only after it has been undone.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use simulator::determinism::Seed;
use tokio::time::{Instant, sleep_until};

use super::{Fault, FaultLocation, World, operator::SUSPEND_OPERATOR};
use crate::{
    targeting::FaultVictim,
    world::{ActiveFault, FaultState, SharedEffects, WorldOperationError, WorldResult},
};

/// How long the operator may need to catch up after a fault ends. This allows up to 8 s to reconnect its watches, plus
/// time for one poll of etcd. The poll is slow if some members do not respond.
const OPERATOR_RECOVERY_PERIOD: Duration = Duration::from_secs(15);

pub struct FaultInjector {
    world: Arc<dyn World>,
    namespace: String,
    /// The active faults that still have to be undone, oldest first.
    active_faults: Mutex<Vec<(Fault, Arc<ActiveFault>)>>,
    /// The time until which the operator's caches may still be stale after a recent operator or API server fault.
    stale_until: Mutex<Duration>,
    /// The number of faults started so far, by kind.
    counts: Mutex<BTreeMap<String, u64>>,
    effects: SharedEffects,
    /// When each API server fault is due to end, by its line. Used only where such a fault can block the caller.
    api_fault_ends: Mutex<BTreeMap<String, Instant>>,
}

impl FaultInjector {
    #[must_use]
    pub fn new(world: Arc<dyn World>, namespace: &str) -> Arc<Self> {
        let namespace = namespace.to_owned();
        let (active_faults, stale_until, counts, effects, api_fault_ends) = Default::default();
        Arc::new(Self {
            world,
            namespace,
            active_faults,
            stale_until,
            counts,
            effects,
            api_fault_ends,
        })
    }

    fn describe_for_trace(&self, fault: &Fault) -> String {
        fault.fill_placeholders(self.world.fault_syntax_in_trace(fault.definition.syntax))
    }

    fn next_fault_seed(&self, fault: &Fault) -> Seed {
        let mut counts = self.counts.lock();
        let count = counts.entry(fault.kind_name()).or_default();
        *count += 1;
        fault.derive_seed(self.world.seed(), *count)
    }

    /// Injects `fault` for `cluster`. `victim` is the targeted member, if the fault has one. Returns the fault's
    /// state immediately afterwards.
    ///
    /// # Errors
    /// [`WorldOperationError::CannotDo`] if this world does not support the fault.
    pub async fn start_fault(
        self: &Arc<Self>,
        cluster: &str,
        fault: Fault,
        victim: Option<&FaultVictim>,
    ) -> WorldResult<FaultState> {
        let suffix = victim.map(|victim| format!(" ({victim})")).unwrap_or_default();
        self.record_in_trace(self.describe_for_trace(&fault) + &suffix);
        let (scope, lasts) = ((self.namespace.as_str(), cluster), fault.lasts);
        let mut active = ActiveFault::new(&self.world, scope, victim, lasts.duration(), fault.call);
        (active.delay, active.percent) = (fault.delay.duration(), fault.percent);
        active.seed = self.next_fault_seed(&fault);
        active.effects = self.effects.clone();
        let active = Arc::new(active);
        self.active_faults.lock().push((fault, Arc::clone(&active)));
        let result = (fault.definition.inject)(&active).await;
        let is_unsupported = matches!(result, Err(WorldOperationError::CannotDo { .. }));
        if is_unsupported || !active.has_undo_steps() {
            self.active_faults.lock().retain(|(_, it)| !Arc::ptr_eq(it, &active));
        } else if fault.definition.place == FaultLocation::ApiServer
            && !self.world.request_retry_timeout().is_zero()
        {
            // End the fault from a separate task: the caller may be blocked on the API server when it is due to end.
            self.postpone_end(&fault, active.lasts);
            tokio::spawn(Arc::clone(self).end_when_due(fault));
        }
        result.map(|()| active.state()).map_err(|failed| self.add_error_context(failed, &fault))
    }

    /// Keeps an active `fault` from ending by itself within `lasts` from now. Only API server faults ever do.
    pub fn postpone_end(&self, fault: &Fault, lasts: Duration) {
        if fault.definition.place == FaultLocation::ApiServer {
            self.api_fault_ends.lock().insert(fault.to_string(), Instant::now() + lasts);
        }
    }

    async fn end_when_due(self: Arc<Self>, fault: Fault) {
        let end = || self.api_fault_ends.lock().get(&fault.to_string()).copied();
        while let Some(end) = end().filter(|end| *end > Instant::now()) {
            sleep_until(end).await;
        }
        // If this fails, the cleanup at the end of the run fails too and reports it.
        let _ = self.end_fault(&fault, None).await;
    }

    /// Whether an active `fault` on `victim` is in `state`.
    #[must_use]
    pub fn is_in_state(
        &self,
        fault: &Fault,
        victim: Option<&FaultVictim>,
        state: FaultState,
    ) -> bool {
        let expected = victim.cloned().unwrap_or_default();
        let all = self.active_faults.lock();
        all.iter()
            .any(|(it, active)| it == fault && active.victim == expected && active.state() == state)
    }

    /// Extends the active faults to new pods, where the world cannot do so at the moment that it creates them.
    ///
    /// # Errors
    /// Fails if a fault cannot be extended.
    pub async fn follow_members(&self) -> WorldResult {
        let all = self.active_faults.lock().clone();
        for (_, active) in all {
            active.run_upkeep().await?;
        }
        Ok(())
    }

    /// Ends `fault` on `victim` and undoes its effects. A scheduled operator kill that has not fired yet is cancelled.
    ///
    /// # Errors
    /// Fails if the fault cannot be undone. The fault then stays active.
    pub async fn end_fault(&self, fault: &Fault, victim: Option<&FaultVictim>) -> WorldResult {
        let expected = victim.cloned().unwrap_or_default();
        let is_it =
            |(it, active): &mut (Fault, Arc<ActiveFault>)| it == fault && active.victim == expected;
        let ended: Vec<_> = self.active_faults.lock().extract_if(.., is_it).collect();
        for (fault, active) in ended {
            self.record_in_trace(format!("over: {}", self.describe_for_trace(&fault)));
            if fault.impairs_operator() {
                *self.stale_until.lock() = self.world.clock().elapsed() + OPERATOR_RECOVERY_PERIOD;
            }
            // The command that resumes a process may fail if that process is gone.
            let is_gone = active.state() == FaultState::EndedEarly;
            if let Err(why) = active.undo().await
                && !is_gone
            {
                self.active_faults.lock().push((fault, active));
                return Err(why);
            }
        }
        Ok(())
    }

    /// Undoes all active faults, newest first, and returns a message for each one that could not be undone.
    pub async fn undo_all_faults(&self) -> Vec<String> {
        let active_faults = std::mem::take(&mut *self.active_faults.lock());
        let mut failed = Vec::new();
        for (fault, active) in active_faults.into_iter().rev() {
            if let Err(why) = active.undo().await {
                failed.push(format!("failed to undo `{fault}`: {why}"));
            }
        }
        failed
    }

    #[must_use]
    pub fn is_operator_suspended(&self) -> bool {
        let active = self.active_faults.lock();
        active.iter().any(|(it, _)| *it.definition() == SUSPEND_OPERATOR)
    }

    /// Whether the operator is down, is impaired by a fault, or may still have stale caches after a recent fault.
    #[must_use]
    pub fn is_operator_impaired(&self) -> bool {
        let is_impaired =
            self.active_faults.lock().iter().any(|(fault, _)| fault.impairs_operator());
        is_impaired
            || self.world.is_operator_down()
            || self.world.clock().elapsed() < *self.stale_until.lock()
    }

    fn record_in_trace(&self, message: String) {
        if let Some(kubernetes) = self.world.kubernetes() {
            kubernetes.trace().record("fault", message);
        }
    }

    fn add_error_context(&self, error: WorldOperationError, fault: &Fault) -> WorldOperationError {
        match error {
            WorldOperationError::CannotDo { what: hint, .. } => WorldOperationError::CannotDo {
                world: self.world.name(),
                // Quotes separate the fault from the advice that follows it.
                what: if hint.is_empty() {
                    fault.to_string()
                } else {
                    format!("inject the fault `{fault}`{hint}")
                },
            },
            error => error,
        }
    }
}
