//! The checks that receive every observation of a run, and the violations that they have found.

use std::time::Duration;

use bytes::Bytes;
use chaos::{Observation, Violation, faults::Fault, targeting::FaultDamageKind};

use super::{
    disruptions::Disruptions, facts::FactChecks, invariants::InvariantMonitor,
    own_invariants::OwnInvariants, retained_volumes::RetainedVolumes,
    split_brain::SplitBrainDetector,
};
use crate::{client::KubernetesObjects, scenario::ScenarioInvariant};

pub(crate) struct SafetyChecks {
    pub(crate) monitor: InvariantMonitor,
    pub(crate) own_invariants: OwnInvariants,
    pub(crate) retained_volumes: RetainedVolumes,
    pub(crate) disruptions: Disruptions,
    facts: FactChecks,
    split_brain: SplitBrainDetector,
    /// Whether a fault has deleted or hidden a file in the backup store.
    has_damaged_store: bool,
}

impl SafetyChecks {
    pub(crate) fn new(own_invariants: &[ScenarioInvariant]) -> Self {
        Self {
            monitor: InvariantMonitor::default(),
            own_invariants: OwnInvariants::new(own_invariants),
            retained_volumes: RetainedVolumes::default(),
            disruptions: Disruptions::default(),
            facts: FactChecks::default(),
            split_brain: SplitBrainDetector::default(),
            has_damaged_store: false,
        }
    }

    /// Adds what only the run knows to a new observation. Returns a message for each new split brain.
    pub(crate) fn complete_observation(
        &mut self,
        observed: &mut Observation,
        previous: Option<&Observation>,
    ) -> Vec<String> {
        self.disruptions.add_to(observed);
        self.retained_volumes.record_observation(observed);
        let split_brains = self.split_brain.hide_split_brain_member_lists(observed);
        if let Some(previous) = previous {
            observed.track_removed_voters(previous);
        }
        split_brains
    }

    pub(crate) fn check_facts(
        &mut self,
        observed: &Observation,
        objects: &KubernetesObjects,
        has_fault: bool,
        read_store: impl Fn() -> Vec<(String, Bytes)>,
    ) -> Vec<Violation> {
        // The archiver looks for lost files only once an hour.
        let is_store_intact = !self.has_damaged_store;
        self.facts.check(observed, objects, has_fault, &|| is_store_intact.then(&read_store))
    }

    /// Records the damage that `fault` is about to cause.
    pub(crate) fn record_fault(&mut self, fault: &Fault, now: Duration) {
        let definition = fault.definition();
        self.has_damaged_store |= definition.damage == Some(FaultDamageKind::StoreObject);
        if definition.destroys_data {
            self.disruptions.data_destroyed_at = Some(now);
        }
        if let Some(damage) = definition.damage {
            self.monitor.disable_invariants_broken_by(damage);
        }
    }
}
