//! Summarises a cluster's unhealthy conditions and warning events for failure reports and the timeline.

use std::time::Duration;

use chaos::observation::Condition;

use super::ScenarioRun;

/// Timeout for listing Kubernetes events for a failure report. It is needed because the API server may be down when a
/// run fails.
const LIST_EVENTS_TIMEOUT: Duration = Duration::from_secs(5);

const MAX_REPORTED_EVENTS: usize = 3;

pub(super) fn format_unhealthy_conditions(conditions: &[Condition]) -> Vec<String> {
    format_conditions(conditions.iter().filter(|it| !it.is_healthy()))
}

/// Formats the unhealthy conditions whose status or reason changed since `before`.
pub(super) fn changed_conditions(before: &[Condition], now: &[Condition]) -> Vec<String> {
    let is_known = |new: &&Condition| {
        let mut same_kind = before.iter().filter(|it| it.kind == new.kind);
        same_kind.any(|it| it.reason == new.reason && it.holds == new.holds)
    };
    format_conditions(now.iter().filter(|it| !it.is_healthy() && !is_known(it)))
}

/// Formats conditions as lines. Conditions with the same reason and message share a line, such as `Ready=False,
/// Degraded=True: InvalidSpec: message`.
fn format_conditions<'a>(conditions: impl Iterator<Item = &'a Condition>) -> Vec<String> {
    let mut summary: Vec<(&Condition, String)> = Vec::new();
    for condition in conditions {
        let holds = match condition.holds {
            Some(true) => "True",
            Some(false) => "False",
            None => "Unknown",
        };
        let kind = format!("{}={holds}", condition.kind);
        let same = |(it, _): &&mut (&Condition, String)| {
            (&it.reason, &it.message) == (&condition.reason, &condition.message)
        };
        match summary.iter_mut().find(same) {
            Some((_, kinds)) => *kinds = format!("{kinds}, {kind}"),
            None => summary.push((condition, kind)),
        }
    }
    let lines = summary.into_iter().map(|(condition, kinds)| {
        let why = [&kinds, &condition.reason, &condition.message];
        why.into_iter().filter(|it| !it.is_empty()).cloned().collect::<Vec<_>>().join(": ")
    });
    lines.collect()
}

impl ScenarioRun<'_> {
    /// Returns the unhealthy conditions and recent warning events, for a failure report. If an invariant was violated,
    /// returns the summary that was saved at the first violation.
    pub(super) async fn status_summary(&self) -> Vec<String> {
        if let Some(summary) = &self.status_at_violation {
            return summary.clone();
        }
        let resource = self.last.as_ref().and_then(|observed| observed.resource.as_ref());
        let conditions = format_unhealthy_conditions(resource.map_or(&[], |it| &it.conditions));
        let conditions = conditions.into_iter().map(|it| format!("status: {it}"));
        let mut summary: Vec<String> = conditions.collect();
        let warnings = self.warning_events().await;
        let is_new =
            |(_, message): &&(String, String)| !summary.iter().any(|it| it.contains(message));
        let new: Vec<_> = warnings.iter().rev().filter(is_new).take(MAX_REPORTED_EVENTS).collect();
        let new = new.into_iter().rev().map(|(about, why)| format!("warning: {about}: {why}"));
        summary.extend(new);
        summary.extend(self.operator_log_excerpt());
        summary.extend(self.adapter_warnings());
        summary
    }

    pub(super) async fn warning_events(&self) -> Vec<(String, String)> {
        tokio::select! {
            biased;
            warnings = self.user.list_distinct_warning_events() => warnings.unwrap_or_default(),
            () = self.user.sleep_for(LIST_EVENTS_TIMEOUT) => Vec::new(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn condition(kind: &str, holds: bool, reason: &str) -> Condition {
        let message = format!("because of {reason}");
        Condition { kind: kind.into(), holds: Some(holds), reason: reason.into(), message }
    }

    #[test]
    fn merges_equal_conditions_and_omits_healthy_ones() {
        let summary = format_unhealthy_conditions(&[
            condition("Available", true, "QuorumHealthy"),
            condition("Ready", false, "InvalidSpec"),
            condition("Progressing", false, "UpToDate"),
            condition("Degraded", true, "InvalidSpec"),
        ]);
        assert_eq!(summary, ["Ready=False, Degraded=True: InvalidSpec: because of InvalidSpec"]);
    }

    #[test]
    fn new_reason_counts_as_change() {
        let before =
            [condition("Ready", false, "Resizing"), condition("Degraded", true, "NoSpace")];
        let now =
            [condition("Ready", false, "InvalidSpec"), condition("Degraded", true, "NoSpace")];
        let changed = changed_conditions(&before, &now);
        assert_eq!(changed, ["Ready=False: InvalidSpec: because of InvalidSpec"]);
        assert!(changed_conditions(&now, &now).is_empty());
    }
}
