//! What the search could not test or did not count, whatever its verdict.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use simulator_kubernetes::search::{Difference, PlannedFault};

use crate::findings::Alarm;

#[derive(Default, Serialize)]
pub(crate) struct Notes {
    pub(crate) failed_connections: BTreeSet<String>,
    pub(crate) denied_requests: BTreeSet<String>,
    #[serde(skip)]
    pub(crate) lacks_permission: bool,
    pub(crate) not_modelled: BTreeSet<String>,
    pub(crate) unknown_resources: BTreeSet<String>,
    pub(crate) skipped_objects: Vec<String>,
    pub(crate) varying_fields: Vec<String>,
    pub(crate) missed_faults: Vec<String>,
    pub(super) unrepeated_alarms: Vec<String>,
    /// One fault for each class of difference and kind of object.
    pub(super) minor_differences: BTreeMap<String, String>,
}

impl Notes {
    /// Adds what the trials have collected.
    pub(crate) fn merge(&mut self, trials: Self) {
        let Self { skipped_objects, missed_faults, unrepeated_alarms, .. } = std::mem::take(self);
        *self = Self { skipped_objects, missed_faults, unrepeated_alarms, ..trials };
    }

    pub(crate) fn add_unrepeated(&mut self, alarm: &Alarm) {
        let fault = alarm.fault.as_ref().map_or("without a fault".to_owned(), ToString::to_string);
        self.unrepeated_alarms.push(format!("{} ({fault})", alarm.summary));
    }

    pub(crate) fn add_minor_differences(
        &mut self,
        differences: &[Difference],
        fault: Option<&PlannedFault>,
    ) {
        for difference in differences {
            let kind = difference.object.split(' ').next().unwrap_or_default();
            if let Some((class, fault)) = difference.minor.zip(fault) {
                self.minor_differences
                    .entry(format!("{class}: {kind}"))
                    .or_insert_with(|| fault.to_string());
            }
        }
    }

    /// Returns each kind of note that has entries, with its heading.
    pub(super) fn sections(&self) -> Vec<(&'static str, Vec<String>)> {
        let list = |set: &BTreeSet<String>| set.iter().cloned().collect();
        let minor = self.minor_differences.iter().map(|(what, fault)| format!("{what} ({fault})"));
        let mut sections = vec![
            (
                "Connections that failed, so the code behind them is not tested",
                list(&self.failed_connections),
            ),
            ("Requests that RBAC denied", list(&self.denied_requests)),
            ("Not modelled by the simulator", list(&self.not_modelled)),
            (
                "Requests for resources that the cluster does not have",
                list(&self.unknown_resources),
            ),
            ("Not installed, because no CRD defines their kind", self.skipped_objects.clone()),
            ("Not compared, because they vary without a fault", self.varying_fields.clone()),
            ("Faults that found no occasion", self.missed_faults.clone()),
            ("Alarms that did not repeat", self.unrepeated_alarms.clone()),
            ("Differences that are usually harmless", minor.collect()),
        ];
        sections.retain(|(_, lines): &(_, Vec<String>)| !lines.is_empty());
        sections
    }
}
