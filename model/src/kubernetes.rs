//! Models Kubernetes: the StatefulSet controller, the kubelet, PVC deletion, stale caches and spec edits.
//!
//! Invariants: a deleted PVC remains while a pod uses it. A PVC is created together with its pod, and never for a pod
//! that already exists.

use crate::world::{
    Claim, MAX_MEMBERS, Pod, StaleCache, StatefulSetState, Template, Volume, World,
};

impl World {
    /// Step: the StatefulSet controller creates a missing pod and its PVC.
    pub fn create_pod(&self, slot: usize) -> Option<Self> {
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

    /// Step: the StatefulSet controller deletes a pod whose ordinal is beyond the replica count.
    pub fn delete_excess_pod(&self, slot: usize) -> Option<Self> {
        let set = self.kube.set?;
        let beyond = slot >= usize::from(set.replicas);
        if beyond { self.delete_pod(slot) } else { None }
    }

    /// Fault: a pod is deleted.
    pub fn delete_pod(&self, slot: usize) -> Option<Self> {
        let is_active = !matches!(self.kube.slots[slot].pod, Pod::None | Pod::Ending);
        self.successor_if_enabled(is_active, |world| {
            world.kube.slots[slot].pod = Pod::Ending;
            world.update_bootstrap_and_leader_state();
        })
    }

    /// Step: the kubelet finishes terminating a deleted pod.
    pub fn finish_pod_deletion(&self, slot: usize) -> Option<Self> {
        self.successor_if_enabled(self.kube.slots[slot].pod == Pod::Ending, |world| {
            let seen = &mut world.kube.slots[slot];
            seen.pod = Pod::None;
            seen.template = Template::Good;
            if let Some(cache) = &mut world.cache {
                cache.same_pod[slot] = cache.kube.slots[slot].pod == Pod::None;
            }
        })
    }

    /// Step: a deleted PVC that no pod uses is removed, with its data.
    pub fn finish_claim_deletion(&self, slot: usize) -> Option<Self> {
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

    /// Fault: a PVC is deleted.
    pub fn delete_claim(&self, slot: usize) -> Option<Self> {
        let is_bound = self.kube.slots[slot].claim == Claim::Bound;
        self.successor_if_enabled(is_bound, |world| world.kube.slots[slot].claim = Claim::Going)
    }

    /// Fault: a container exits for a reason unrelated to its data.
    pub fn crash_container(&self, slot: usize) -> Option<Self> {
        self.successor_if_enabled(self.is_running(slot), |world| {
            world.mark_container_crashed(slot);
            world.update_bootstrap_and_leader_state();
        })
    }

    /// Fault: the operator's caches stop updating and keep the current Kubernetes state.
    pub fn freeze_cache(&self) -> Option<Self> {
        let same = [true; MAX_MEMBERS];
        let cache = StaleCache { kube: self.kube, same_pod: same, same_claim: same, edited: false };
        self.cache.is_none().then_some(Self { cache: Some(cache), ..*self })
    }

    /// Step: the operator's caches catch up.
    pub fn refresh_cache(&self) -> Option<Self> {
        self.cache.is_some().then_some(Self { cache: None, ..*self })
    }

    /// Edit: the user changes `spec.size`.
    pub fn edit_desired_size(&self, size: u8) -> Option<Self> {
        self.successor_if_enabled(self.kube.size != size, |world| world.kube.size = size)
    }

    /// Edit: the user makes a valid change to the pod template, which outdates all existing pods.
    pub fn edit_template(&self) -> Self {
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
    pub fn set_template_broken(&self, is_broken: bool) -> Option<Self> {
        self.successor_if_enabled(self.kube.bad != is_broken, |world| world.kube.bad = is_broken)
    }

    /// Models the operator writing the StatefulSet. If the user edited the pod template after the operator's cache went
    /// stale, the operator writes the old template.
    pub fn write_stateful_set(&mut self, set: StatefulSetState) {
        let outdated = self.cache.is_some_and(|cache| cache.edited);
        let template = match set.template {
            Template::Good if outdated => Template::Old,
            template => template,
        };
        self.kube.set = Some(StatefulSetState { template, ..set });
    }
}
