//! Begins faults and ends them.
//!
//! Owns: what is wrong at the moment.
//! Always holds: what has an end is known before it begins, and stays known until it is mended.
//! Deliberately does not know: when faults come and go, and how any of them is done.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use chaos::fault::Victim;
use parking_lot::Mutex;
use simulator::determinism::Seed;

use super::{Fault, Place, World};
use crate::world::{Done, Strike, WorldFailed};

/// Time that an operator may need to see again what is true: its watches are tried again after at
/// most eight seconds; then comes a look, which may wait for silent members.
const SEES_AGAIN: Duration = Duration::from_secs(15);

/// Breaks a world, and mends it.
pub struct Injector {
    world: Arc<dyn World>,
    namespace: String,
    /// What is to be undone, oldest first.
    open: Mutex<Vec<(Fault, Arc<Strike>)>>,
    /// Until when the operator may still be blind from what has ended.
    blind_until: Mutex<Duration>,
    /// How many faults of each kind have begun.
    begun: Mutex<BTreeMap<String, u64>>,
}

impl Injector {
    #[must_use]
    pub fn new(world: Arc<dyn World>, namespace: &str) -> Arc<Self> {
        let namespace = namespace.to_owned();
        let (open, blind_until, begun) = Default::default();
        Arc::new(Self { world, namespace, open, blind_until, begun })
    }

    /// The seed for the choices of the next fault of this kind.
    fn next_seed(&self, fault: &Fault) -> Seed {
        let mut begun = self.begun.lock();
        let count = begun.entry(fault.kind()).or_default();
        *count += 1;
        fault.seed(self.world.seed(), *count)
    }

    /// Begins a fault around this cluster. `victim` is whom it hits, for those that hit a member.
    ///
    /// # Errors
    /// [`WorldFailed::CannotDo`] when this world cannot do that.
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
            // Who asked for it may be waiting for an answer of the API server when it is to end.
            let injector = Arc::clone(self);
            tokio::spawn(async move {
                tokio::time::sleep(strike.lasts).await;
                // When it fails, so does the attempt to mend everything at the end, which tells.
                let _ = injector.end(&fault, None).await;
            });
        }
        begun.map_err(|failed| self.name(failed, &fault))
    }

    /// Ends a fault that lasts, or that waits for a call.
    ///
    /// # Errors
    /// When the world cannot be mended.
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

    /// Undoes everything that is not undone yet, and tells what could not be.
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

    /// Whether the operator cannot work at the moment, or can only see what was.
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

    /// A refusal that names the fault.
    fn name(&self, failed: WorldFailed, fault: &Fault) -> WorldFailed {
        match failed {
            WorldFailed::CannotDo { what: hint, .. } => {
                WorldFailed::CannotDo { world: self.world.name(), what: format!("{fault}{hint}") }
            }
            failed => failed,
        }
    }
}
