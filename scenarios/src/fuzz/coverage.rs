//! Counts how often test runs have exercised each rule, action and reason for waiting in the operator's planner.

use std::collections::BTreeMap;

use operator::plan::{Action, Waiting, rule_names};
use serde::{Deserialize, Serialize};

use crate::report::log_capture::LoggedPlannerDecision;

/// The planner's reasons for waiting (`Waiting` variants) that `--require-coverage` ignores. Each is paired with why no
/// generated scenario can trigger it.
const UNTESTABLE_WAIT_REASONS: &[(&str, &str)] = &[
    (
        "ExternalClusterRecreated",
        "occurs when external etcd members lose their data and form a new cluster. No scenario \
         wipes external members, so --require-coverage ignores this state",
    ),
    (
        "ForeignMember",
        "occurs when a member has a peer URL that the operator did not assign. No \
         scenario runs `etcdctl member update`, so --require-coverage ignores this state",
    ),
    (
        "LearnerBehind",
        "occurs when a learner lags by more than 1,000 Raft entries. The test \
         clients write too slowly to cause that, so --require-coverage ignores this state",
    ),
    (
        "LoginRequired",
        "occurs when etcd requires a login and the operator has no credentials. No \
         scenario enables authentication directly in etcd, so --require-coverage ignores this \
         state",
    ),
];

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlannerCoverage {
    rules: BTreeMap<String, u64>,
    actions: BTreeMap<String, u64>,
    waiting_reasons: BTreeMap<String, u64>,
}

#[derive(Debug, Serialize)]
pub(crate) struct CoverageOfPlannerCategory<'a> {
    #[serde(skip)]
    pub title: &'static str,
    pub total: usize,
    pub reached: &'a BTreeMap<String, u64>,
    /// The rules, actions or reasons for waiting that no run reached, other than those in `exempt`.
    pub never_reached: Vec<&'static str>,
    /// Items that no run reached but that `--require-coverage` excuses, each with the reason for the exception.
    pub exempt: BTreeMap<&'static str, &'static str>,
}

impl PlannerCoverage {
    pub(crate) fn record_plan(&mut self, plan: &LoggedPlannerDecision) {
        let fields = [
            (&mut self.rules, &plan.rule),
            (&mut self.actions, &plan.action),
            (&mut self.waiting_reasons, &plan.waiting),
        ];
        for (counts, name) in fields {
            if let Some(name) = name {
                *counts.entry(name.clone()).or_default() += 1;
            }
        }
    }

    pub(crate) fn add_counts_from(&mut self, other: &Self) {
        add_counts(&mut self.rules, &other.rules);
        add_counts(&mut self.actions, &other.actions);
        add_counts(&mut self.waiting_reasons, &other.waiting_reasons);
    }

    pub(crate) fn is_empty(&self) -> bool {
        *self == Self::default()
    }

    pub(crate) fn coverage_by_category(&self) -> [CoverageOfPlannerCategory<'_>; 3] {
        let (rules, waiting) = (Vec::from_iter(rule_names()), &self.waiting_reasons);
        [
            category_coverage("planner rules", &rules, &self.rules, &[]),
            category_coverage("actions", Action::NAMES, &self.actions, &[]),
            category_coverage("waiting reasons", Waiting::NAMES, waiting, UNTESTABLE_WAIT_REASONS),
        ]
    }

    pub(crate) fn is_everything_covered(&self) -> bool {
        self.coverage_by_category().iter().all(|section| section.never_reached.is_empty())
    }
}

fn category_coverage<'a>(
    title: &'static str,
    names: &[&'static str],
    reached: &'a BTreeMap<String, u64>,
    exemptions: &[(&'static str, &'static str)],
) -> CoverageOfPlannerCategory<'a> {
    let exempt = exemptions.iter().copied().filter(|(name, _)| !reached.contains_key(*name));
    let exempt: BTreeMap<_, _> = exempt.collect();
    let is_missing = |name: &&str| !reached.contains_key(*name) && !exempt.contains_key(*name);
    let never_reached = names.iter().copied().filter(is_missing).collect();
    CoverageOfPlannerCategory { title, total: names.len(), reached, never_reached, exempt }
}

pub(super) fn add_counts(sum: &mut BTreeMap<String, u64>, more: &BTreeMap<String, u64>) {
    for (name, count) in more {
        *sum.entry(name.clone()).or_default() += count;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_exemption_names_a_waiting_reason() {
        for (name, _) in UNTESTABLE_WAIT_REASONS {
            assert!(Waiting::NAMES.contains(name), "{name}");
        }
    }

    #[test]
    fn coverage_is_complete_once_the_sum_has_every_name_that_is_not_exempt() {
        let (mut most, mut rest) = (PlannerCoverage::default(), PlannerCoverage::default());
        for rule in rule_names() {
            let plans =
                Action::NAMES.iter().map(|action| LoggedPlannerDecision::with_action(rule, action));
            plans.for_each(|plan| most.record_plan(&plan));
        }
        let skipped = ["Stopping", "ForeignMember", "LoginRequired"];
        for reason in Waiting::NAMES.iter().filter(|reason| !skipped.contains(reason)) {
            most.record_plan(&LoggedPlannerDecision::with_waiting_reason("add members", reason));
        }
        let missing = most.coverage_by_category().map(|section| section.never_reached);
        assert_eq!(missing, [vec![], vec![], vec!["Stopping"]]);
        assert!(!most.is_everything_covered());
        rest.record_plan(&LoggedPlannerDecision::with_waiting_reason("add members", "Stopping"));
        most.add_counts_from(&rest);
        assert!(most.is_everything_covered());
        assert!(most.coverage_by_category()[2].exempt.contains_key("LoginRequired"));
    }
}
