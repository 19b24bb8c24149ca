//! Captures the operator's reconcile decisions (plans) from its log, and finds the plan behind an API call.

use std::{cell::RefCell, collections::VecDeque, fmt};

use chaos::world::NEIGHBOUR_NAME_PREFIX;
use tracing::{
    Event, Metadata,
    field::{Field, Visit},
};

thread_local! {
    static PLAN_BUFFER: RefCell<LoggedPlanBuffer> =
        const { RefCell::new(LoggedPlanBuffer { previous: None, pending: VecDeque::new() }) };
}

/// The maximum number of buffered plans. It bounds the memory of a thread that never calls [`take_logged_plans`].
const MAX_BUFFERED_PLANS: usize = 4096;

/// The API calls that each operator action makes, named as in [`ApiAndEtcdCallCounts`](chaos::world::ApiAndEtcdCallCounts).
const API_CALLS_BY_OPERATOR_ACTION: [(&str, &[&str]); 19] = [
    ("AddLearner", &["MemberAdd"]),
    ("Promote", &["MemberPromote"]),
    ("MoveLeader", &["MoveLeader"]),
    ("RemoveMember", &["MemberRemove"]),
    ("PassLeadership", &["MoveLeader"]),
    ("RemoveOther", &["MemberRemove"]),
    ("UpdatePeerUrl", &["MemberUpdate"]),
    ("RestartPod", &["DELETE pods", "POST pods/eviction"]),
    ("UpdateImage", &["PATCH pods"]),
    ("WakeKubelet", &["PATCH pods"]),
    ("GrowVolume", &["PATCH persistentvolumeclaims"]),
    ("KeepVolume", &["PATCH persistentvolumes", "PATCH persistentvolumeclaims"]),
    ("DisarmAlarm", &["Alarm"]),
    ("Defragment", &["Defragment"]),
    ("DisarmSpaceAlarm", &["Alarm"]),
    ("EnableDowngrade", &["Downgrade"]),
    ("CancelDowngrade", &["Downgrade"]),
    ("DeleteClaim", &["DELETE persistentvolumeclaims"]),
    ("RecreateStatefulSet", &["DELETE statefulsets"]),
];

struct LoggedPlanBuffer {
    previous: Option<LoggedPlannerDecision>,
    pending: VecDeque<LoggedPlannerDecision>,
}

/// A logged decision of the operator's planner: the rule that applied, and the action taken or the reason to wait.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoggedPlannerDecision {
    pub cluster: String,
    pub rule: Option<String>,
    pub action: Option<String>,
    pub waiting: Option<String>,
}

/// The reconcile decisions (plans) that the operator logged between two consecutive polls of the cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LoggedReconcilePlans {
    /// The last plan that was logged before those in `new`. The operator may still have been executing it.
    pub previous: Option<LoggedPlannerDecision>,
    /// The reconcile decisions that the operator has logged since the cluster was last polled, oldest first.
    pub new: Vec<LoggedPlannerDecision>,
}

impl LoggedReconcilePlans {
    /// Returns the operator's reconcile decisions that may have caused the API call `call`, oldest first. Searches the
    /// decisions logged since the cluster was last polled. If none matches, tries the last decision before those.
    #[must_use]
    pub(crate) fn plans_that_may_have_caused_call(
        &self,
        call: &str,
    ) -> Vec<&LoggedPlannerDecision> {
        let new: Vec<_> = self.new.iter().filter(|plan| plan.makes_call(call)).collect();
        if !new.is_empty() {
            return new;
        }
        self.previous.iter().filter(|plan| plan.makes_call(call)).collect()
    }

    /// Returns the newly logged plans. If there are none, returns the previous plan, which is then still in effect.
    #[must_use]
    pub(crate) fn new_plans_or_previous(&self) -> &[LoggedPlannerDecision] {
        if self.new.is_empty() { self.previous.as_slice() } else { &self.new }
    }
}

impl LoggedPlannerDecision {
    fn makes_call(&self, call: &str) -> bool {
        let mut entries = API_CALLS_BY_OPERATOR_ACTION.iter();
        entries
            .any(|(action, calls)| self.action.as_deref() == Some(action) && calls.contains(&call))
    }
}

/// Takes the plans that the operator has logged on this thread since the last call.
#[must_use]
pub(crate) fn take_logged_plans() -> LoggedReconcilePlans {
    PLAN_BUFFER.with_borrow_mut(|logged| {
        let new: Vec<LoggedPlannerDecision> = logged.pending.drain(..).collect();
        let previous = match new.last() {
            Some(last) => logged.previous.replace(last.clone()),
            None => logged.previous.clone(),
        };
        LoggedReconcilePlans { previous, new }
    })
}

/// Whether this is the `planned` log event, judging by its fields.
pub(super) fn is_plan_log_event(metadata: &Metadata<'_>) -> bool {
    ["rule", "action", "waiting"].iter().all(|name| metadata.fields().field(name).is_some())
}

pub(super) fn buffer_logged_reconcile_plan(event: &Event<'_>) {
    let mut planned = LoggedPlannerDecision::default();
    event.record(&mut planned);
    // A neighbour's plans explain nothing about the scenario's cluster, and must not count as coverage.
    if planned.cluster.starts_with(NEIGHBOUR_NAME_PREFIX) {
        return;
    }
    PLAN_BUFFER.with_borrow_mut(|logged| {
        if logged.pending.len() == MAX_BUFFERED_PLANS {
            logged.pending.pop_front();
        }
        logged.pending.push_back(planned);
    });
}

impl Visit for LoggedPlannerDecision {
    fn record_str(&mut self, field: &Field, value: &str) {
        match field.name() {
            "cluster" => value.clone_into(&mut self.cluster),
            "rule" => self.rule = Some(value.to_owned()),
            "action" => self.action = Some(value.to_owned()),
            "waiting" => self.waiting = Some(value.to_owned()),
            _ => {}
        }
    }

    /// Ignores `Debug` fields (the log message and the full plan), because the plan is expensive to format.
    fn record_debug(&mut self, _: &Field, _: &dyn fmt::Debug) {}
}

#[cfg(test)]
impl LoggedPlannerDecision {
    pub(crate) fn with_action(rule: &str, action: &str) -> Self {
        let (rule, action) = (Some(rule.to_owned()), Some(action.to_owned()));
        Self { cluster: "demo".to_owned(), rule, action, waiting: None }
    }

    pub(crate) fn with_waiting_reason(rule: &str, reason: &str) -> Self {
        Self { action: None, waiting: Some(reason.to_owned()), ..Self::with_action(rule, "") }
    }
}

#[cfg(test)]
mod tests {
    use operator::plan::Action;
    use tracing_subscriber::layer::SubscriberExt;

    use super::*;
    use crate::report::log_capture::{captured_errors, error_and_plan_capture_layer};

    #[test]
    fn every_action_of_the_operator_has_its_calls() {
        assert_eq!(API_CALLS_BY_OPERATOR_ACTION.map(|(action, _)| action), Action::NAMES);
    }

    #[test]
    fn a_logged_plan_is_taken_once_and_is_not_an_error() {
        let subscriber = tracing_subscriber::registry().with(error_and_plan_capture_layer());
        tracing::subscriber::with_default(subscriber, || {
            let (rule, action, waiting) = (Some("add members"), Some("AddLearner"), None::<&str>);
            tracing::debug!(target: "operator::x", cluster = "demo", rule, action, waiting, "planned");
            tracing::debug!(target: "operator::x", cluster = "demo", action, "not now");
            let cluster = NEIGHBOUR_NAME_PREFIX;
            tracing::debug!(target: "operator::x", cluster, rule, action, waiting, "planned");
        });
        let plan = LoggedPlannerDecision::with_action("add members", "AddLearner");
        let first = LoggedReconcilePlans { previous: None, new: vec![plan.clone()] };
        assert_eq!(take_logged_plans(), first);
        let second = LoggedReconcilePlans { previous: Some(plan), new: Vec::new() };
        assert_eq!(take_logged_plans(), second);
        assert_eq!(captured_errors(), [""; 0]);
    }

    #[test]
    fn a_call_is_attributed_to_the_plan_whose_action_makes_it() {
        let add = LoggedPlannerDecision::with_action("a", "AddLearner");
        let promote = LoggedPlannerDecision::with_action("b", "Promote");
        let wait = LoggedPlannerDecision::with_waiting_reason("c", "LearnerStarting");
        let new = vec![promote.clone(), wait];
        let plans = LoggedReconcilePlans { previous: Some(add.clone()), new };
        assert_eq!(plans.plans_that_may_have_caused_call("MemberPromote"), [&promote]);
        assert_eq!(plans.plans_that_may_have_caused_call("MemberAdd"), [&add]);
        assert!(plans.plans_that_may_have_caused_call("MemberRemove").is_empty());
    }
}
