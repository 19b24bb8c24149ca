//! Models Kubernetes: the StatefulSet controller, the kubelet, PVC deletion, stale caches and spec edits.
//!
//! Invariants: a deleted PVC remains while a pod uses it. A PVC is created together with its pod, and never for a pod
//! that already exists.

use crate::world::{
    Claim, MAX_MEMBERS, Pod, StaleCache, StatefulSetState, Template, Volume, World,
};

impl World {
    /// Returns the state after the StatefulSet controller creates pod `slot` and its PVC, if that pod is missing.
    pub(crate) fn create_pod(&self, slot: usize) -> Option<Self> {
        let set = self.kube.set?;
        if slot >= usize::from(set.replicas) || self.kube.slots[slot].pod != Pod::None {
            return None;
        }
        let mut world = *self;
        let seen = &mut world.kube.slots[slot];
        seen.pod = Pod::Pending;
        seen.template = set.template;
        let new_claim = seen.claim == Claim::None;
        if new_claim {
            seen.claim = Claim::Bound;
        }
        if let Some(cache) = &mut world.cache {
            cache.same_pod[slot] = false;
            cache.same_claim[slot] &= !new_claim;
        }
        Some(world)
    }

    /// Returns the state after a StatefulSet scale-down deletes pod `slot`, if that pod is beyond the replica count.
    pub(crate) fn delete_excess_pod(&self, slot: usize) -> Option<Self> {
        let set = self.kube.set?;
        let beyond = slot >= usize::from(set.replicas);
        if beyond { self.delete_pod(slot) } else { None }
    }

    /// Returns the state after pod `slot` is deleted, or `None` if the pod is missing or already terminating.
    pub(crate) fn delete_pod(&self, slot: usize) -> Option<Self> {
        let is_active = !matches!(self.kube.slots[slot].pod, Pod::None | Pod::Ending);
        self.successor_if_enabled(is_active, |world| {
            world.kube.slots[slot].pod = Pod::Ending;
            world.update_bootstrap_and_leader_state();
        })
    }

    /// Returns the state after the kubelet removes pod `slot`, or `None` if the pod is not terminating.
    pub(crate) fn finish_pod_deletion(&self, slot: usize) -> Option<Self> {
        self.successor_if_enabled(self.kube.slots[slot].pod == Pod::Ending, |world| {
            let seen = &mut world.kube.slots[slot];
            seen.pod = Pod::None;
            seen.template = Template::Good;
            if let Some(cache) = &mut world.cache {
                cache.same_pod[slot] = cache.kube.slots[slot].pod == Pod::None;
            }
        })
    }

    /// Returns the state after PVC `slot` and its data are removed, if that PVC is terminating and no pod uses it.
    pub(crate) fn finish_claim_deletion(&self, slot: usize) -> Option<Self> {
        let seen = self.kube.slots[slot];
        let held = !matches!(seen.pod, Pod::None | Pod::Pending);
        self.successor_if_enabled(seen.claim == Claim::Going && !held, |world| {
            let seen = &mut world.kube.slots[slot];
            seen.claim = Claim::None;
            if seen.record.volume == Volume::Same {
                seen.record.volume = Volume::Other;
            }
            world.members[slot].lose_data();
            if let Some(cache) = &mut world.cache {
                cache.same_claim[slot] = cache.kube.slots[slot].claim == Claim::None;
            }
        })
    }

    /// Returns the state after the PVC of member `slot` is deleted, or `None` if it is missing or already terminating.
    pub(crate) fn delete_claim(&self, slot: usize) -> Option<Self> {
        let is_bound = self.kube.slots[slot].claim == Claim::Bound;
        self.successor_if_enabled(is_bound, |world| world.kube.slots[slot].claim = Claim::Going)
    }

    /// Returns the state after member `slot` crashes without losing data, or `None` if it is not running.
    pub(crate) fn crash_container(&self, slot: usize) -> Option<Self> {
        self.successor_if_enabled(self.is_pod_running(slot), |world| {
            world.mark_container_crashed(slot);
            world.update_bootstrap_and_leader_state();
        })
    }

    /// Returns the state after the operator's caches stop updating, or `None` if they have already stopped.
    pub(crate) fn with_operator_caches_frozen(&self) -> Option<Self> {
        let same = [true; MAX_MEMBERS];
        let cache = StaleCache { kube: self.kube, same_pod: same, same_claim: same, edited: false };
        self.cache.is_none().then_some(Self { cache: Some(cache), ..*self })
    }

    /// Returns the state after the operator's stale caches catch up, or `None` if they are already current.
    pub(crate) fn state_after_cache_refresh(&self) -> Option<Self> {
        self.cache.is_some().then_some(Self { cache: None, ..*self })
    }

    /// Returns the state after the user sets `spec.size` to `size`, or `None` if that changes nothing.
    pub(crate) fn edit_desired_size(&self, size: u8) -> Option<Self> {
        self.successor_if_enabled(self.kube.size != size, |world| world.kube.size = size)
    }

    /// Returns the state after the user makes a valid edit to the pod template. All existing pods become outdated.
    pub(crate) fn with_edited_pod_template(&self) -> Self {
        let mut world = *self;
        let earlier = |template: &mut Template| {
            if *template == Template::Good {
                *template = Template::Old;
            }
        };
        for seen in &mut world.kube.slots {
            if seen.pod != Pod::None {
                earlier(&mut seen.template);
            }
        }
        if let Some(set) = &mut world.kube.set {
            earlier(&mut set.template);
        }
        if let Some(cache) = &mut world.cache {
            cache.edited = true;
        }
        world.kube.bad = false;
        world
    }

    /// Models a spec edit that breaks the pod template so that no member starts, or repairs it if `is_broken` is false.
    pub(crate) fn with_pod_template_broken(&self, is_broken: bool) -> Option<Self> {
        self.successor_if_enabled(self.kube.bad != is_broken, |world| world.kube.bad = is_broken)
    }

    /// Models the operator writing the StatefulSet. If the user edited the pod template after the operator's cache went
    /// stale, the operator writes the old template.
    pub(crate) fn write_stateful_set(&mut self, set: StatefulSetState) {
        let outdated = self.cache.is_some_and(|cache| cache.edited);
        let template = match set.template {
            Template::Good if outdated => Template::Old,
            template => template,
        };
        self.kube.set = Some(StatefulSetState { template, ..set });
    }
}
