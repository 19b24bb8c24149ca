//! Invariant: the status never reports more ready members than there are running pods.
//!
//! After a pod stops, the operator must lower the ready count within [`READY_COUNT_GRACE_PERIOD`], even if other
//! members do not answer. The check is suspended while a fault keeps the operator from working.
//!
//! Source: an operator written in Go copied its ready count from the StatefulSet, and so counted nonexistent members.

use std::time::Duration;

use chaos::{Observation, observation::ObservedPod};

use super::{GracePeriodTimer, Invariant};

pub(crate) const READY_COUNT_GRACE_PERIOD: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct ReadyCountIsAccurate {
    claim: GracePeriodTimer,
}

impl ReadyCountIsAccurate {
    /// Returns the longest time for which the status counted too many ready members, even if that was no violation.
    #[must_use]
    pub(crate) fn longest_ready_overcount_duration(&self) -> Duration {
        self.claim.longest
    }
}

impl Invariant for ReadyCountIsAccurate {
    fn name(&self) -> &'static str {
        "READY is never above the pods that run"
    }

    fn source(&self) -> &'static str {
        "a bug in the Go operator that this project replaces"
    }

    fn has_deadline(&self) -> bool {
        true
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        // A hung kubelet does not report a running container, but the member in it still answers.
        let runs = |pod: &&ObservedPod| pod.running || pod.member.is_some();
        let running = observed.pods.iter().filter(runs).count() as u32;
        let ready = observed.resource.as_ref().map(|resource| resource.ready);
        let Some(ready) = ready.filter(|it| *it > running && !observed.is_status_unreliable) else {
            self.claim.reset();
            return None;
        };
        let lasted = self.claim.report_if_overdue(READY_COUNT_GRACE_PERIOD, observed.at)?;
        Some(format!(
            "the status overstated the number of ready members (reported: {ready}, running pods: \
             {running}) {lasted}"
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{observation_at, voter};

    fn reported_ready(at: u64, ready: u32) -> Observation {
        let mut observed = observation_at(at, 10, &[voter(1)], &[1]);
        observed.resource.as_mut().unwrap().ready = ready;
        observed
    }

    #[test]
    fn a_lasting_overcount_is_a_violation() {
        let mut rule = ReadyCountIsAccurate::default();
        assert_eq!(rule.judge(&reported_ready(1, 3)), None);
        assert_eq!(rule.judge(&reported_ready(4, 3)), None);
        let evidence = rule.judge(&reported_ready(5, 3)).expect("a violation");
        let expected = "the status overstated the number of ready members (reported: 3, running \
                        pods: 1) for 4.0 s. The limit is 3 s";
        assert_eq!(evidence, expected);
    }

    #[test]
    fn an_overcount_is_a_missed_deadline_and_a_panic_is_not() {
        let rules = [ReadyCountIsAccurate::default().name(), crate::checks::invariants::PANIC_RULE];
        assert_eq!(rules.map(crate::checks::invariants::has_deadline), [true, false]);
    }

    #[test]
    fn an_operator_that_cannot_work_is_not_blamed() {
        let mut rule = ReadyCountIsAccurate::default();
        for at in [1, 4, 9] {
            let mut observed = reported_ready(at, 3);
            observed.is_status_unreliable = true;
            assert_eq!(rule.judge(&observed), None);
        }
        assert_eq!(rule.judge(&reported_ready(10, 3)), None);
        assert!(rule.judge(&reported_ready(14, 3)).is_some());
    }

    #[test]
    fn an_unresponsive_member_does_not_excuse_an_overcount() {
        let mut rule = ReadyCountIsAccurate::default();
        let silent = |at: u64| {
            let mut observed = reported_ready(at, 3);
            observed.pods[0].member = None;
            observed
        };
        assert_eq!(rule.judge(&silent(1)), None);
        assert!(rule.judge(&silent(5)).is_some());
    }

    #[test]
    fn a_status_that_catches_up_in_time_is_fine() {
        let mut rule = ReadyCountIsAccurate::default();
        for observed in [reported_ready(1, 3), reported_ready(3, 1), reported_ready(5, 3)] {
            assert_eq!(rule.judge(&observed), None);
        }
    }

    #[test]
    fn a_member_that_answers_runs_whatever_its_kubelet_says() {
        let mut rule = ReadyCountIsAccurate::default();
        let unheard = |at| {
            let mut observed = reported_ready(at, 1);
            observed.pods[0].running = false;
            observed
        };
        assert_eq!(rule.judge(&unheard(0)), None);
        assert_eq!(rule.judge(&unheard(10)), None);
        let silent = |at| {
            let mut observed = unheard(at);
            observed.pods[0].member = None;
            observed
        };
        assert_eq!(rule.judge(&silent(20)), None);
        assert!(rule.judge(&silent(30)).is_some());
    }
}
