//! Checks the first states of searches that are too large to complete in a test. These states cover the bootstrap.

use jiff::Timestamp;
use model::{OperatorRuleViolation, Planner, SearchBounds, SearchReport, search};
use operator::{
    observe::Observed,
    plan::{Action, Plan, plan},
    validate::Desired,
};

fn search_first_states(planner: Planner<'_>, largest: u8, faults: u8) -> SearchReport {
    let version = "3.5.21".parse().expect("a version");
    let bounds = SearchBounds { largest, edits: 0, faults, version, states: 3_000 };
    search(&bounds, planner, &mut |_| {})
}

#[test]
fn bootstrap_survives_two_faults() {
    let report = search_first_states(&plan, 3, 2);
    assert!(report.violation.is_none(), "{report:#?}");
}

#[test]
fn bootstrap_of_five_members_survives_a_fault() {
    let report = search_first_states(&plan, 5, 1);
    assert!(report.violation.is_none(), "{report:#?}");
}

#[test]
fn fair_scheduling_does_not_hide_a_planner_that_never_adds_a_member() {
    let faulty = |desired: &Desired, observed: &Observed, now: Timestamp| {
        let plan = plan(desired, observed, now);
        Plan { action: plan.action.filter(|it| !matches!(it, Action::AddLearner { .. })), ..plan }
    };
    let violation = search_first_states(&faulty, 5, 1).violation.expect("a violation");
    assert!(matches!(violation.broken, OperatorRuleViolation::Stuck(_)), "{violation:#?}");
}
