//! Counts how often each alarm has recurred, and groups the alarms by their cause.

use std::collections::BTreeMap;

use simulator_kubernetes::search::PlannedFault;

use crate::findings::{Alarm, Cause};

/// An alarm is a finding once its fault has caused it this often.
const OCCURRENCES_WITH_FAULT: usize = 3;
/// A failure in a run without a fault needs no comparison, so chance explains less.
const OCCURRENCES_WITHOUT_FAULT: usize = 2;

/// An alarm, and how reliably its fault causes it.
#[derive(Clone)]
pub(crate) struct Evidence {
    pub(crate) alarm: Alarm,
    pub(crate) occurrences: usize,
    pub(crate) trials: usize,
}

/// The alarms that have one cause, one for each fault. It is never empty.
pub(crate) struct AlarmGroup(Vec<Evidence>);

impl AlarmGroup {
    /// Groups the alarms of all trials. `count_trials` returns the number of trials that could have shown an alarm.
    pub(super) fn collect(
        alarms: impl Iterator<Item = Alarm>,
        count_trials: impl Fn(&Alarm) -> usize,
    ) -> Vec<Self> {
        let mut by_fault = BTreeMap::<Option<PlannedFault>, Vec<Evidence>>::new();
        // A race may show in several steps. The earliest has had the most trials.
        let mut alarms: Vec<Alarm> = alarms.collect();
        alarms.sort_by_key(|it| it.step);
        for alarm in alarms {
            let known = by_fault.entry(alarm.fault.clone()).or_default();
            if let Some(first) = known.iter_mut().find(|it| it.alarm.cause.overlaps(&alarm.cause)) {
                first.occurrences += 1;
            } else {
                let trials = count_trials(&alarm);
                known.push(Evidence { alarm, occurrences: 1, trials });
            }
        }
        let mut all: Vec<Evidence> = by_fault.into_values().flatten().collect();
        all.sort_by_key(|it| it.alarm.fault.as_ref().map(PlannedFault::first_step));
        let mut groups = BTreeMap::<Cause, Vec<Evidence>>::new();
        for evidence in all {
            groups.entry(evidence.alarm.cause.clone()).or_default().push(evidence);
        }
        groups.into_values().map(Self).collect()
    }

    pub(super) fn is_confirmed(&self) -> bool {
        self.strongest().is_confirmed()
    }

    /// Returns the evidence to show. An alarm that needs no fault comes first.
    pub(crate) fn strongest(&self) -> &Evidence {
        let most_frequent = || self.0.iter().rev().max_by_key(|it| it.occurrences);
        let strongest = self.0.iter().find(|it| it.is_confirmed()).or_else(most_frequent);
        strongest.expect("a group has an alarm")
    }

    /// Returns the alarm to repeat next: the one whose trials have shown it most reliably.
    pub(super) fn most_promising(&self) -> &Alarm {
        let rate = |it: &Evidence| it.occurrences as f64 / it.trials as f64;
        let best = self.0.iter().rev().max_by(|a, b| rate(a).total_cmp(&rate(b)));
        &best.expect("a group has an alarm").alarm
    }

    pub(crate) fn faults(&self) -> impl Iterator<Item = &PlannedFault> {
        self.0.iter().filter_map(|it| it.alarm.fault.as_ref())
    }
}

impl Evidence {
    fn is_confirmed(&self) -> bool {
        let has_fault = self.alarm.fault.is_some();
        self.occurrences
            >= if has_fault { OCCURRENCES_WITH_FAULT } else { OCCURRENCES_WITHOUT_FAULT }
    }
}
