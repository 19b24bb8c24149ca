//! Gives the checks in [`crate::checks::facts`] the objects and the backup store.

use chaos::{Observation, Violation};

use super::ScenarioRun;

impl ScenarioRun<'_> {
    pub(super) fn check_facts(&mut self, observed: &Observation) -> Vec<Violation> {
        let user = self.user;
        let Some(objects) = user.read_objects_for_fact_checks(&self.scenario.cluster.name) else {
            return Vec::new();
        };
        // The archiver looks for lost files only once an hour.
        let is_store_intact = !self.has_damaged_store;
        let read_store = || is_store_intact.then(|| user.read_backup_store());
        self.facts.check(observed, &objects, !self.faults.has_no_active_faults(), &read_store)
    }
}
