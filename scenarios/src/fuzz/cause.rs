//! Derives a [`FailureCause`] from a failed run. Fuzzing compares causes to group duplicates and recognize known bugs.

use std::{collections::BTreeMap, fmt, time::Duration};

use chaos::Violation;
use serde::{Deserialize, Serialize};

use crate::{
    checks::oracles::{
        durability::NO_AVOIDABLE_WRITE_LOSS_INVARIANT, spec::VALID_SPEC_ACCEPTED_INVARIANT,
    },
    report::{
        Verdict,
        log_capture::{LoggedPlannerDecision, NO_ERROR_LOGGED_INVARIANT},
        run::{ClusterSnapshot, DiagramMarkerKind, RunEvent, RunOutcome},
    },
};

/// The operator's planner counts as stuck once it has spent this long on the same action or wait.
const PLANNER_PROGRESS_TIMEOUT: Duration = Duration::from_secs(30);

/// Invariants that unrelated bugs can violate. Two violations count as the same bug only if their messages match too.
const INVARIANTS_GROUPED_BY_MESSAGE: &[&str] =
    &[NO_ERROR_LOGGED_INVARIANT, VALID_SPEC_ACCEPTED_INVARIANT, NO_AVOIDABLE_WRITE_LOSS_INVARIANT];

/// How many words of a failure's message are compared to group similar failures. Later words are only details, such as
/// lists of objects.
const MAX_MESSAGE_WORDS_COMPARED: usize = 24;

/// The key for grouping failed runs. Two failures with equal causes count as one bug.
#[derive(Clone, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct FailureCause {
    pub verdict: String,
    /// What went wrong: the violated invariant, what the planner is stuck on, or the normalized error message.
    pub what: String,
    /// The operator's planner rule (a unit of its decision logic) that is blamed for the failure, if known.
    pub rule: Option<String>,
    /// What the operator did to violate an invariant. This is the name of the planner action if known, and otherwise
    /// the type of request, such as `DELETE pods`.
    pub call: Option<String>,
}

impl FailureCause {
    /// Derives the cause of a failed run. This is the only place that decides whether two failures are the same bug.
    pub(super) fn from_outcome(outcome: &RunOutcome, context: &OperatorActivityLog) -> Self {
        let verdict = outcome.verdict.to_string();
        if let Some(violation) = outcome.violations.first() {
            let mut what = format!("the invariant `{}` was violated", violation.invariant);
            if INVARIANTS_GROUPED_BY_MESSAGE.contains(&violation.invariant) {
                what = format!("{what}: {}", normalize_message(&violation.evidence));
            }
            let offending = context.call_causing_violation(violation);
            let rule = offending.and_then(|call| call.rule.clone());
            return Self { verdict, what, rule, call: offending.map(|call| call.kind.clone()) };
        }
        // A stuck planner fails whichever expectation comes next, so its symptoms would count as several bugs.
        let stuck =
            context.activity_planner_is_stuck_on().filter(|_| outcome.verdict == Verdict::Liveness);
        if let Some((step, rule)) = stuck {
            let what = format!("the operator is stuck at `{step}`");
            return Self { verdict, what, rule, call: None };
        }
        Self::from_message(outcome.verdict, outcome.reason.as_deref().unwrap_or_default())
    }

    /// Builds a cause from a failure message alone, for runs without recorded events.
    pub(crate) fn from_message(verdict: Verdict, message: &str) -> Self {
        Self { verdict: verdict.to_string(), what: normalize_message(message), ..Self::default() }
    }
}

impl fmt::Display for FailureCause {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.what)?;
        self.call
            .iter()
            .try_for_each(|call| write!(f, ". The operator call at fault was {call}"))?;
        self.rule
            .iter()
            .try_for_each(|rule| write!(f, ", chosen by the rule `{rule}` in its decision logic"))
    }
}

/// Removes the seed-specific parts of a message: the leading quoted scenario line, numbers, IDs and member names.
fn normalize_message(message: &str) -> String {
    let after_quote = message.strip_prefix('`').and_then(|rest| rest.split_once('`'));
    let words = after_quote.map_or(message, |(_, rest)| rest).split_whitespace();
    let has_digit = |word: &str| word.contains(|letter: char| letter.is_ascii_digit());
    let mut words: Vec<&str> = words.map(|word| if has_digit(word) { "#" } else { word }).collect();
    words.dedup();
    words.truncate(MAX_MESSAGE_WORDS_COMPARED);
    words.join(" ")
}

/// What the operator did during a run: planner decisions and destructive calls. Input to
/// [`FailureCause::from_outcome`].
#[derive(Debug, Default)]
pub(super) struct OperatorActivityLog {
    cluster: String,
    calls: Vec<AttributedCall>,
    /// The planner's current action or reason for waiting, with the rule that chose it. `None` if the planner is idle.
    step: Option<PlannerDecisionAndRule>,
    /// How long the operator's planner has spent on each action or reason for waiting. Cleared whenever the planner
    /// becomes idle, the user acts, or a fault starts or ends.
    spent: BTreeMap<PlannerDecisionAndRule, Duration>,
    now: Duration,
}

/// What the operator's planner is doing, as `(name of the action or wait, rule that chose it)`.
type PlannerDecisionAndRule = (String, Option<String>);

/// An operator request that can destroy data, such as a pod deletion or `MemberRemove`.
#[derive(Debug)]
struct AttributedCall {
    seen_at: Duration,
    /// The request as it appears in violation messages, such as `DELETE pods demo-1`.
    text: String,
    kind: String,
    rule: Option<String>,
}

impl OperatorActivityLog {
    pub(super) fn for_cluster(name: &str) -> Self {
        Self { cluster: name.to_owned(), ..Self::default() }
    }

    pub(super) fn record_run_event(&mut self, event: &RunEvent) {
        match event {
            RunEvent::Looked(snapshot) => self.record_cluster_snapshot(snapshot),
            RunEvent::Marked(mark) if mark.about != DiagramMarkerKind::Violation => {
                self.spent.clear()
            }
            _ => {}
        }
    }

    fn record_cluster_snapshot(&mut self, snapshot: &ClusterSnapshot) {
        if let Some(step) = &self.step {
            *self.spent.entry(step.clone()).or_default() += snapshot.at.saturating_sub(self.now);
        }
        self.now = snapshot.at;
        let calls = snapshot.destructive_calls.iter();
        self.calls.extend(calls.map(|call| attribute_request_to_planner_rule(call, snapshot)));
        for plan in snapshot.plans.new.iter().filter(|plan| plan.cluster == self.cluster) {
            let LoggedPlannerDecision { rule, action, waiting, .. } = plan.clone();
            self.step = action.or(waiting).map(|step| (step, rule));
            if self.step.is_none() {
                self.spent.clear();
            }
        }
    }

    fn call_causing_violation(&self, violation: &Violation) -> Option<&AttributedCall> {
        let mut calls = self.calls.iter();
        calls.rfind(|call| call.seen_at <= violation.at && violation.evidence.contains(&call.text))
    }

    /// Returns what the operator's planner is stuck on: the action or wait that took the most time. Returns `None` if
    /// that time is below [`PLANNER_PROGRESS_TIMEOUT`].
    fn activity_planner_is_stuck_on(&self) -> Option<PlannerDecisionAndRule> {
        // The most recent activity would not identify the bug: a retry loop ends at a different point with each seed.
        let (step, spent) = self.spent.iter().max_by_key(|(_, spent)| **spent)?;
        (*spent >= PLANNER_PROGRESS_TIMEOUT).then(|| step.clone())
    }
}

/// Finds the planner rule that made the operator send a request, such as `DELETE pods demo-1`.
///
/// Only rules that can send this type of request are considered. Which other rules were active varies by seed, and the
/// fuzzer groups failures by rule, so blaming one of those would split one bug into several groups.
fn attribute_request_to_planner_rule(
    request_text: &str,
    snapshot: &ClusterSnapshot,
) -> AttributedCall {
    // `DELETE pods demo-1` starts with an HTTP method and a resource, `MemberRemove 8e9f` with an RPC.
    let words: Vec<&str> = request_text.split(' ').collect();
    let is_http = words[0].chars().all(|letter| letter.is_ascii_uppercase());
    let request = words[..words.len().min(if is_http { 2 } else { 1 })].join(" ");
    let plan = snapshot.plans.plans_that_may_have_caused_call(&request).pop();
    AttributedCall {
        seen_at: snapshot.at,
        text: request_text.to_owned(),
        kind: plan.and_then(|plan| plan.action.clone()).unwrap_or(request),
        rule: plan.and_then(|plan| plan.rule.clone()),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::report::{log_capture::LoggedReconcilePlans, run::RunOutcomeWithTrace};

    /// Builds an `OperatorActivityLog` from `(second, plan, destructive call)` observations.
    fn context_from(
        observations: &[(u64, LoggedPlannerDecision, Option<&str>)],
    ) -> OperatorActivityLog {
        let mut context = OperatorActivityLog::for_cluster("demo");
        for (second, plan, call) in observations {
            context.record_run_event(&RunEvent::Looked(Box::new(ClusterSnapshot {
                at: Duration::from_secs(*second),
                plans: LoggedReconcilePlans { previous: None, new: vec![plan.clone()] },
                destructive_calls: call.iter().map(ToString::to_string).collect(),
                ..ClusterSnapshot::default()
            })));
        }
        context
    }

    fn outcome(verdict: Verdict, reason: &str) -> RunOutcome {
        let crash = RunOutcomeWithTrace::from_crash(reason.to_owned(), Duration::ZERO);
        RunOutcome { verdict, ..crash.outcome }
    }

    fn violation_cause(
        invariant: &'static str,
        evidence: &str,
        context: &OperatorActivityLog,
    ) -> FailureCause {
        let at = Duration::from_secs(9);
        let violations = vec![Violation { invariant, at, evidence: evidence.to_owned() }];
        let outcome = RunOutcome { violations, ..outcome(Verdict::Safety, evidence) };
        FailureCause::from_outcome(&outcome, context)
    }

    #[test]
    fn a_violation_is_split_by_the_rule_that_made_the_offending_call() {
        let cause = |plan, call| {
            let context = context_from(&[(9, plan, Some(call))]);
            violation_cause("copies", &format!("{call} left 2"), &context)
        };
        let restart = |rule| LoggedPlannerDecision::with_action(rule, "RestartPod");
        let first = cause(restart("a"), "DELETE pods demo-1");
        assert_eq!(
            first.to_string(),
            "the invariant `copies` was violated. The operator call at fault was RestartPod, \
             chosen by the rule `a` in its decision logic"
        );
        assert_eq!(first, cause(restart("a"), "POST pods/eviction demo-4"));
        assert_ne!(first, cause(restart("b"), "DELETE pods demo-1"));
        let unplanned = cause(restart("a"), "MemberRemove 8e9f");
        assert_eq!(
            unplanned.to_string(),
            "the invariant `copies` was violated. The operator call at fault was MemberRemove"
        );
    }

    #[test]
    fn a_call_that_the_evidence_does_not_name_is_not_part_of_the_cause() {
        let plan = LoggedPlannerDecision::with_action("a", "RestartPod");
        let context = context_from(&[(9, plan, Some("DELETE pods demo-1"))]);
        let cause = violation_cause("no lost write", "key 7 is gone", &context);
        assert_eq!(cause.to_string(), "the invariant `no lost write` was violated");
    }

    #[test]
    fn different_errors_in_the_log_of_the_operator_are_different_causes() {
        let cause = |evidence| {
            violation_cause(NO_ERROR_LOGGED_INVARIANT, evidence, &OperatorActivityLog::default())
        };
        assert_eq!(cause("demo-1 is removed twice"), cause("demo-2 is removed twice"));
        assert_ne!(cause("demo-1 is removed twice"), cause("demo-1 has no claim"));
    }

    #[test]
    fn the_longest_wait_of_a_planner_that_does_not_settle_is_the_cause() {
        let waits = |reason| LoggedPlannerDecision::with_waiting_reason("promote learners", reason);
        let cause = |message, last: &LoggedPlannerDecision, end| {
            let seen = [(0, waits("LearnerBehind"), None), (end, last.clone(), None)];
            FailureCause::from_outcome(&outcome(Verdict::Liveness, message), &context_from(&seen))
                .to_string()
        };
        let stuck = "the operator is stuck at `LearnerBehind`, chosen by the rule `promote \
             learners` in its decision logic";
        assert_eq!(cause("there are 2 pods", &waits("LearnerBehind"), 300), stuck);
        assert_eq!(cause("not ready", &waits("LearnerStarting"), 300), stuck);
        assert_eq!(cause("there are 2 pods", &waits("LearnerBehind"), 5), "there are # pods");
        let settled = LoggedPlannerDecision {
            cluster: "demo".to_owned(),
            ..LoggedPlannerDecision::default()
        };
        assert_eq!(cause("there are 2 pods", &settled, 300), "there are # pods");
    }

    #[test]
    fn a_symptom_does_not_depend_on_the_expectation_or_the_size_of_the_cluster() {
        assert_eq!(
            normalize_message("`expect 1 member for 5s` did not hold: demo-0 left"),
            normalize_message("`expect 3 members for 1m` did not hold: demo-1, demo-2 left"),
        );
    }
}
