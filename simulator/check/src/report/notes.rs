//! The limits of a search, which the report lists whatever the verdict.

use std::collections::{BTreeMap, BTreeSet};

use serde::Serialize;
use simulator_kubernetes::search::{Difference, PlannedFault, kind_of};

use crate::{pod::FailedConnections, trial::TrialResult};

#[derive(Default, Serialize)]
pub(crate) struct Notes {
    failed_connections: BTreeSet<String>,
    /// The connections that failed in reference runs, and the ports that answered in any trial.
    #[serde(skip)]
    plain_connections: FailedConnections,
    pub(crate) not_watched: Vec<String>,
    denied_requests: BTreeSet<String>,
    #[serde(skip)]
    pub(super) lacks_permission: bool,
    pub(crate) not_modelled: BTreeSet<String>,
    unknown_resources: BTreeSet<String>,
    pub(crate) skipped_objects: Vec<String>,
    pub(crate) varying_fields: Vec<String>,
    pub(crate) missed_faults: Vec<String>,
    /// One fault for each class of difference and kind of object.
    minor_differences: BTreeMap<String, String>,
}

impl Notes {
    pub(crate) fn add_trial(&mut self, result: &TrialResult, is_reference: bool) {
        let (record, FailedConnections { before_steps, during_steps, own_ports }) =
            (&result.record, &result.failed_connections);
        self.failed_connections.extend(before_steps.union(during_steps).cloned());
        self.plain_connections.own_ports.extend(own_ports.clone());
        self.failed_connections.retain(|it| !self.plain_connections.own_ports.contains(it));
        if is_reference {
            self.plain_connections.before_steps.extend(before_steps.clone());
            self.plain_connections.during_steps.extend(during_steps.clone());
        }
        self.denied_requests.extend(record.denied.clone());
        self.not_modelled.extend(record.not_modelled.clone());
        self.unknown_resources.extend(record.unknown_resources.clone());
        self.lacks_permission |= record.lacks_permission;
    }

    /// Returns the failed connections, except for those that the controller tries only when it starts.
    pub(super) fn needed_connections(&self) -> impl Iterator<Item = &String> {
        let FailedConnections { before_steps, during_steps, .. } = &self.plain_connections;
        let all = self.failed_connections.iter();
        all.filter(|it| during_steps.contains(*it) || !before_steps.contains(*it))
    }

    pub(crate) fn add_minor_differences(
        &mut self,
        differences: &[Difference],
        fault: &PlannedFault,
    ) {
        for difference in differences {
            let kind = kind_of(&difference.object);
            if let Some(class) = difference.minor {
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
            ("Not watched, because of --ignore-connection", self.not_watched.clone()),
            ("Requests that RBAC denied", list(&self.denied_requests)),
            ("Not modelled by the simulator", list(&self.not_modelled)),
            (
                "Requests for resources that the cluster does not have",
                list(&self.unknown_resources),
            ),
            ("Not installed, because no CRD defines their kind", self.skipped_objects.clone()),
            ("Names and fields that vary without a fault", self.varying_fields.clone()),
            ("Faults that were not triggered", self.missed_faults.clone()),
            ("Differences that are usually harmless", minor.collect()),
        ];
        sections.retain(|(_, lines): &(_, Vec<String>)| !lines.is_empty());
        sections
    }
}
