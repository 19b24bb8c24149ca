//! Observes the cluster once, and passes the observation to the checks, the timeline and the statistics.

use std::collections::BTreeMap;

use chaos::{Observation, Violation, faults::node_zones};
use serde_json::json;

use super::{RunFailure, ScenarioRun, StepResult, status_summary::status_summary, timeline};
use crate::{
    checks::{expectations::last_passed_drill_time, invariants::Invariant},
    report::{
        RUN_TIME_AFTER_VIOLATION, ScoreCardFailureCategory, TimelineEntrySource, Verdict,
        run::{ClusterSnapshot, DiagramMarkerKind, RunEvent},
    },
};

impl ScenarioRun<'_> {
    pub(super) async fn observe_and_check_invariants(&mut self) -> StepResult {
        if let Some(reason) = self.user.world.operator_crash_reason() {
            self.handle_operator_exit(reason)?;
        }
        let mut observed =
            self.with_api_retries(async |user, cluster| user.observe(cluster).await).await?;
        let split_brains = self.checks.complete_observation(&mut observed, self.last.as_ref());
        self.add_changes_to_timeline(&observed, split_brains);
        self.soak.record_observation(&observed);
        let calls = self.user.world.calls();
        let made = calls.as_ref().map(|now| now.increase_since(&self.last_call_counts));
        self.last_call_counts = calls.unwrap_or_default();
        self.emit_snapshot(ClusterSnapshot::from_observation(&observed, made.as_ref()));
        self.clients.stats.outages.has_deleted_pod |=
            self.converged_at.is_some() && observed.pods.iter().any(|it| it.deleting);
        for violation in self.checks.monitor.check_observation(&observed) {
            self.add_violation_to_timeline(&violation);
        }
        let mut found = self.check_facts(&observed);
        found.extend(self.user.member_connections.watch_violation());
        found.extend(self.check_own_invariants(&observed).await?);
        if self.is_unscripted {
            found.extend(self.check_oracles(&observed).await?);
        } else if !self.is_soak {
            self.applied_spec.record_any_rejection(&observed);
        }
        self.report_violations(found);
        self.findings.ready.judge(&observed);
        let ready = observed.resource.as_ref().map(|it| it.ready).filter(|it| *it > 0);
        if ready.is_some_and(|it| observed.check_converged(it).is_ok()) {
            self.converged_at = Some(observed.at);
        }
        self.last = Some(observed);
        if self.status_at_violation.is_none() && !self.checks.monitor.violations().is_empty() {
            self.status_at_violation =
                Some(status_summary(self.user, self.last.as_ref(), self.converged_at).await);
        }
        match self.checks.monitor.violations().first() {
            Some(first)
                if self.ends_when_broken
                    && self.user.elapsed() > first.at + RUN_TIME_AFTER_VIOLATION =>
            {
                Err(RunFailure::new(Verdict::Safety, first.to_string()).caused_by(first))
            }
            _ => self.take_due_quick_step().await,
        }
    }

    /// Records the violations of a check other than the invariants, unless they are known.
    pub(super) fn report_violations(&mut self, found: Vec<Violation>) {
        for violation in found {
            if self.checks.monitor.record_violation_if_new(&violation) {
                self.add_violation_to_timeline(&violation);
            }
        }
    }

    fn add_violation_to_timeline(&mut self, violation: &Violation) {
        self.events.mark(DiagramMarkerKind::Violation, violation.to_string(), None);
        let what = format!("VIOLATION {violation}");
        self.events.add_at(violation.at, TimelineEntrySource::Violation, what);
    }

    fn check_facts(&mut self, observed: &Observation) -> Vec<Violation> {
        let (user, has_fault) = (self.user, self.faults.has_disturbing_fault(self.user.elapsed()));
        let Some(objects) = user.read_objects_for_fact_checks(&self.scenario.cluster.name) else {
            return Vec::new();
        };
        self.checks.check_facts(observed, &objects, has_fault, || user.read_backup_store())
    }

    async fn check_own_invariants(
        &mut self,
        observed: &Observation,
    ) -> Result<Vec<Violation>, RunFailure> {
        if !self.checks.own_invariants.begin_check(observed) {
            return Ok(Vec::new());
        }
        let needs_zones = self.checks.own_invariants.needs_zones();
        let read = self.with_api_retries(async |user, cluster| {
            let object = user.read_cluster_json(&cluster.name).await?.unwrap_or_default();
            let zones =
                if needs_zones { node_zones(user.world.kube()).await? } else { BTreeMap::new() };
            Ok((json!(*object), user.read_pods_json(observed).await?, zones))
        });
        let (cluster, pods, zones) = read.await?;
        Ok(self.checks.own_invariants.check(observed, cluster, pods.into(), &zones))
    }

    /// Decides whether the operator's exit fails the run.
    ///
    /// The exit is tolerated only if the operator runs as a separate process and a fault is affecting it. Most
    /// operators exit on purpose when they lose their Lease or their connection to the API server.
    fn handle_operator_exit(&mut self, reason: String) -> StepResult {
        if self.user.world.program().is_none() || !self.user.faults.is_operator_impaired() {
            let category = Some(ScoreCardFailureCategory::GetsThere);
            return Err(RunFailure { category, ..RunFailure::new(Verdict::Crash, reason) });
        }
        self.events.add_note(format!(
            "{reason}. This does not fail the run, because an injected fault was affecting the \
            operator. The operator will be restarted"
        ));
        Ok(())
    }

    fn emit_snapshot(&mut self, mut snapshot: ClusterSnapshot) {
        self.clients.stats.outages.has_lost_quorum |=
            self.converged_at.is_some() && snapshot.margin < Some(0);
        self.clients.stats.outages.add_snapshot(&snapshot);
        snapshot.write_order = self.user.world.take_operator_write_order();
        self.events.emit(RunEvent::Looked(Box::new(snapshot)));
    }

    /// Adds the changes since the last observation, and `split_brains`, to the timeline. If a drill (restore
    /// test) has just passed, also increments the drill count.
    fn add_changes_to_timeline(&mut self, observed: &Observation, split_brains: Vec<String>) {
        let changes = timeline::describe_observation_changes(self.last.as_ref(), observed);
        let split_brains = split_brains.into_iter().map(|what| (TimelineEntrySource::Other, what));
        for (kind, what) in changes.into_iter().chain(split_brains) {
            self.events.add_at(observed.at, kind, what);
        }
        let (before, now) =
            (self.last.as_ref().and_then(last_passed_drill_time), last_passed_drill_time(observed));
        if now.is_some() && now != before {
            self.soak.drills += 1;
            let what = "status: a drill (restore test) has passed".to_owned();
            self.events.add_at(observed.at, TimelineEntrySource::Status, what);
        }
    }

    pub(super) fn violations(&self) -> Vec<Violation> {
        let mut all = self.checks.monitor.violations().to_vec();
        let watched = self.user.member_connections.watch_violation();
        all.extend(watched.filter(|it| !self.checks.monitor.violations().contains(it)));
        all.extend(self.user.world.detected_violations());
        all.extend(self.clients.checks.violations.iter().cloned());
        all.extend(self.clients.violations_in_running_history());
        all
    }
}
