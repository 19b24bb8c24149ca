//! Starts and ends faults, and tracks the active ones.
//!
//! Invariant: a fault is tracked from before it starts until it has been undone.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use chaos::fault::Victim;
use parking_lot::Mutex;
use simulator::determinism::Seed;

use super::{Fault, Place, World};
use crate::world::{Done, Strike, WorldFailed};

/// How long the operator's view may stay stale after a fault ends. Its watches retry within 8 s, and its next
/// observation may wait for unresponsive members.
const SEES_AGAIN: Duration = Duration::from_secs(15);

/// Injects faults into a world and undoes them.
pub struct Injector {
    world: Arc<dyn World>,
    namespace: String,
    /// The active faults that still have to be undone, oldest first.
    open: Mutex<Vec<(Fault, Arc<Strike>)>>,
    /// The time until which the operator's view may still be stale from a fault that has ended.
    blind_until: Mutex<Duration>,
    /// The number of faults started so far, by kind.
    begun: Mutex<BTreeMap<String, u64>>,
}

impl Injector {
    #[must_use]
    pub fn new(world: Arc<dyn World>, namespace: &str) -> Arc<Self> {
        let namespace = namespace.to_owned();
        let (open, blind_until, begun) = Default::default();
        Arc::new(Self { world, namespace, open, blind_until, begun })
    }

    /// Returns the seed for the random choices of the next fault of this kind.
    fn next_seed(&self, fault: &Fault) -> Seed {
        let mut begun = self.begun.lock();
        let count = begun.entry(fault.kind()).or_default();
        *count += 1;
        fault.seed(self.world.seed(), *count)
    }

    /// Injects `fault` for `cluster`. `victim` is the targeted member, if the fault has one.
    ///
    /// # Errors
    /// [`WorldFailed::CannotDo`] if this world does not support the fault.
    pub async fn begin(
        self: &Arc<Self>,
        cluster: &str,
        fault: Fault,
        victim: Option<&Victim>,
    ) -> Done {
        let aim = victim.map(|victim| format!(" ({victim})")).unwrap_or_default();
        self.record(format!("{fault}{aim}"));
        let (aim, lasts) = ((self.namespace.as_str(), cluster), fault.lasts);
        let mut strike = Strike::new(&self.world, aim, victim, lasts.duration(), fault.call);
        strike.delay = fault.delay.duration();
        strike.seed = self.next_seed(&fault);
        let strike = Arc::new(strike);
        self.open.lock().push((fault, Arc::clone(&strike)));
        let begun = (fault.row.begin)(&strike).await;
        let is_refused = matches!(begun, Err(WorldFailed::CannotDo { .. }));
        if is_refused || !strike.has_an_end() {
            self.open.lock().retain(|(_, it)| !Arc::ptr_eq(it, &strike));
        } else if fault.row.place == Place::ApiServer && !self.world.patience().is_zero() {
            // End the fault from a separate task: the caller may be blocked on the API server when it is due to end.
            let injector = Arc::clone(self);
            tokio::spawn(async move {
                tokio::time::sleep(strike.lasts).await;
                // If this fails, the cleanup at the end of the run fails too and reports it.
                let _ = injector.end(&fault, None).await;
            });
        }
        begun.map_err(|failed| self.name(failed, &fault))
    }

    /// Ends a fault that has a duration or that waits for an operator call.
    ///
    /// # Errors
    /// Fails if the fault cannot be undone.
    pub async fn end(&self, fault: &Fault, victim: Option<&Victim>) -> Done {
        let whom = victim.cloned().unwrap_or_default();
        let is_it = |(it, strike): &mut (Fault, Arc<Strike>)| it == fault && strike.victim == whom;
        let ended: Vec<_> = self.open.lock().extract_if(.., is_it).collect();
        for (fault, strike) in ended {
            self.record(format!("over: {fault}"));
            if fault.hinders_the_operator() {
                *self.blind_until.lock() = self.world.clock().elapsed() + SEES_AGAIN;
            }
            if let Err(why) = strike.end().await {
                self.open.lock().push((fault, strike));
                return Err(why);
            }
        }
        Ok(())
    }

    /// Undoes all active faults, newest first, and returns a message for each one that could not be undone.
    pub async fn mend_everything(&self) -> Vec<String> {
        let open = std::mem::take(&mut *self.open.lock());
        let mut failed = Vec::new();
        for (fault, strike) in open.into_iter().rev() {
            if let Err(why) = strike.end().await {
                failed.push(format!("failed to undo `{fault}`: {why}"));
            }
        }
        failed
    }

    /// Whether the operator is currently down, impaired by a fault, or may still have a stale view from one.
    #[must_use]
    pub fn hinder_the_operator(&self) -> bool {
        let is_hindered = self.open.lock().iter().any(|(fault, _)| fault.hinders_the_operator());
        is_hindered
            || self.world.lacks_its_operator()
            || self.world.clock().elapsed() < *self.blind_until.lock()
    }

    fn record(&self, what: String) {
        if let Some(kubernetes) = self.world.kubernetes() {
            kubernetes.trace().record("fault", what);
        }
    }

    /// Adds the world's name and the fault's sentence to a `CannotDo` error.
    fn name(&self, failed: WorldFailed, fault: &Fault) -> WorldFailed {
        match failed {
            WorldFailed::CannotDo { what: hint, .. } => {
                WorldFailed::CannotDo { world: self.world.name(), what: format!("{fault}{hint}") }
            }
            failed => failed,
        }
    }
}
