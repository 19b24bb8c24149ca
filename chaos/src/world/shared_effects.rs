//! Counts the faults that hold each on/off effect, so that the effect lasts until the last of them ends.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;

/// An effect that several faults can have at the same time.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[non_exhaustive]
pub enum SharedEffect {
    /// The process in the pod with this UID is paused.
    MemberPaused(String),
    NodeCordoned(String),
    NodeOff(String),
    KubeletDown(String),
    OperatorStopped,
    OperatorPaused,
    ApiServerStopped,
    ApiServerFrozen,
    WritesRejectedByStorage,
    WritesRejectedByWebhook,
    WatchesStalled,
    DnsDown,
    RegistryDown,
    StoreDown,
    StoreSlow,
}

/// The effects that the faults of one run hold. Clones share the same state.
#[derive(Clone, Default)]
pub struct SharedEffects(Arc<Mutex<Holders>>);

#[derive(Default)]
struct Holders {
    last_id: u64,
    by_effect: BTreeMap<SharedEffect, BTreeSet<u64>>,
}

impl SharedEffects {
    #[must_use]
    pub fn is_held(&self, effect: &SharedEffect) -> bool {
        self.0.lock().by_effect.contains_key(effect)
    }

    /// Adds a holder of `effect`, and returns its ID.
    pub(super) fn hold(&self, effect: SharedEffect) -> u64 {
        let mut holders = self.0.lock();
        holders.last_id += 1;
        let id = holders.last_id;
        holders.by_effect.entry(effect).or_default().insert(id);
        id
    }

    /// Removes a holder, and returns whether none is left. A repeated call is harmless, because an undo may be retried.
    pub(super) fn release(&self, effect: &SharedEffect, holder: u64) -> bool {
        let mut holders = self.0.lock();
        let Some(ids) = holders.by_effect.get_mut(effect) else { return true };
        ids.remove(&holder);
        ids.is_empty() && holders.by_effect.remove(effect).is_some()
    }
}

#[cfg(test)]
mod tests {
    use super::{SharedEffect::DnsDown, *};

    #[test]
    fn an_effect_lasts_until_its_last_holder_releases_it() {
        let effects = SharedEffects::default();
        let (first, second) = (effects.hold(DnsDown), effects.hold(DnsDown));
        assert!(!effects.release(&DnsDown, first));
        assert!(!effects.release(&DnsDown, first), "a retry does not count twice");
        assert!(effects.release(&DnsDown, second));
        assert!(!effects.is_held(&DnsDown));
    }
}
