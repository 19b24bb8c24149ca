//! Runs a scenario, in simulation or on a real cluster: performs its actions and polls until each expectation is met.
//!
//! Each poll also runs all safety checks. Every run ends with a verdict.

mod adapter_notes;
mod clients;
mod data;
mod expect;
mod facts;
mod failure;
mod faults;
mod histories;
mod impact;
mod own_invariants;
mod retained_volumes;
mod schedule;
pub mod soak;
mod split_brain;
mod status_summary;
mod timeline;
mod unscripted;
mod untested;

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{
    Observation, Violation,
    history::{HistorySummary, latency::ClientLatencies},
    traffic::{Traffic, Watcher},
    world::ApiAndEtcdCallCounts,
};

use self::{
    expect::last_passed_drill_time,
    failure::{RunFailure, StepResult, can_slow_host_explain, timeout_failure},
    schedule::FaultSchedule,
};
pub use crate::report::run::{RunEvent, RunOutcome};
use crate::{
    checks::{
        facts::FactChecks,
        invariants::{Invariant, InvariantMonitor},
    },
    client::User,
    report::{
        RUN_TIME_AFTER_VIOLATION, StepReport, TimelineEntry, TimelineEntrySource, UntestedFault,
        Verdict,
        run::{ClusterSnapshot, DiagramMarker, DiagramMarkerKind, RunRequest, SoakConfig},
    },
    scenario::{
        Action, Instruction, Scenario, Step, UserAction, VolumeRetention,
        actions::{
            EffectOnClusterData::{
                Created, Deleted, MembersChange, Recreated, RestoredInPlace,
                RestoredIntoNewCluster, Unchanged,
            },
            external::CREATE_UNMANAGED_OBJECT,
            manual_changes::DELETE_PVCS,
        },
        slot::SlotValue,
    },
};

const OBSERVE_INTERVAL: Duration = Duration::from_millis(250);

/// Runs the scenario, passing each event to `emit` as it happens.
pub async fn run(user: &User, scenario: &Scenario, emit: &mut dyn FnMut(RunEvent)) -> RunOutcome {
    run_with_soak(user, scenario, None, emit).await
}

pub async fn run_with_soak(
    user: &User,
    scenario: &Scenario,
    soak: Option<&SoakConfig>,
    emit: &mut dyn FnMut(RunEvent),
) -> RunOutcome {
    let request = RunRequest { soak: soak.cloned(), ..RunRequest::new(scenario.clone(), 0) };
    run_requested_scenario(user, &request, emit).await
}

pub async fn run_requested_scenario(
    user: &User,
    request: &RunRequest,
    emit: &mut dyn FnMut(RunEvent),
) -> RunOutcome {
    let (scenario, soak) = (&request.scenario, request.soak.as_ref());
    *user.writes_much.lock() = scenario.needs_large_backend_quota();
    let mut run = ScenarioRun::new(user, request, emit);
    let longest =
        soak.map_or(run_timeout(scenario), |soak| soak.lasting * 2 + run_timeout(scenario));
    let running = async {
        match soak {
            None => run.run_all_steps().await,
            Some(soak) => run.run_soak(soak).await,
        }
    };
    let ended = tokio::select! {
        biased;
        ended = running => ended,
        () = user.sleep_for(longest) => Err(timeout_failure(longest)),
    };
    run.finish(ended).await
}

/// Returns the time limit for a whole run: twice the sum of the scenario's waits and timeouts, plus 30 minutes.
fn run_timeout(scenario: &Scenario) -> Duration {
    const RUN_TIMEOUT_MARGIN: Duration = Duration::from_secs(30 * 60);
    let spans = scenario.instructions().map(|instruction| match instruction {
        Instruction::Do(Action::Wait(span)) => span.duration(),
        Instruction::Do(_) => Duration::ZERO,
        Instruction::Expect(expectation) => expectation.max_check_duration(),
    });
    spans.sum::<Duration>() * 2 + RUN_TIMEOUT_MARGIN
}

struct ScenarioRun<'a> {
    user: &'a User,
    scenario: &'a Scenario,
    emit: &'a mut dyn FnMut(RunEvent),
    monitor: InvariantMonitor,
    facts: FactChecks,
    /// Whether a fault has deleted or hidden a file in the backup store.
    has_damaged_store: bool,
    traffic: Option<Traffic>,
    /// A watch client that stays connected across restores.
    watcher: Option<Watcher>,
    bootstraps_from_backup: bool,
    history_violations: Vec<Violation>,
    ended_histories: histories::ClientHistoryChecks,
    summary: HistorySummary,
    /// The latencies in the finished histories.
    latencies: ClientLatencies,
    /// The part of `latencies` that belongs to the current step. `None` after `finally`.
    step_latencies: Option<ClientLatencies>,
    outages: impact::OutageMeter,
    own_invariants: own_invariants::OwnInvariants,
    last: Option<Observation>,
    split_brain: split_brain::SplitBrainDetector,
    cluster_deleted_at: Option<Duration>,
    data_destroyed_at: Option<Duration>,
    retained_volumes: retained_volumes::RetainedVolumes,
    /// When the user last changed the size, and the previous size.
    last_resize: Option<(Duration, u32)>,
    timeline: Vec<TimelineEntry>,
    faults: FaultSchedule,
    /// Faults so far that never triggered or whose effect was never checked.
    untested: Vec<UntestedFault>,
    /// The injected faults whose effect has not been checked, because no expectation or wait has run since their
    /// injection.
    unchecked_faults: Vec<String>,
    status_at_violation: Option<Vec<String>>,
    step_began: Duration,
    /// The sequence number of the test clients' current request log. They start a new log after a restore, for example.
    history_number: u32,
    /// Number of drills (restore tests) that passed.
    drills: u64,
    /// Largest database file of any member since the last soak report, in bytes.
    largest_database: i64,
    /// Longest gap between acknowledged writes since the last soak report.
    longest_stall_ms: u64,
    has_converged: bool,
    /// The highest etcd revision that the test clients had seen when they last stopped. Reset to 0 when revisions may
    /// be reused, as in a new cluster.
    highest_revision: i64,
    findings: adapter_notes::ThirdPartyOperatorFindings,
    /// How many changes of the etcd cluster ID the checks accept. Each restore allows one more.
    allowed_cluster_id_changes: u32,
    situations: BTreeMap<String, u64>,
    /// The operator's call counts at the last observation.
    last_call_counts: ApiAndEtcdCallCounts,
    /// The time unit of the test clients' request rates: one second, unless a soak run sets a longer one.
    traffic_rate_period: Duration,
    /// Whether to skip faults that the test environment cannot inject. True for the generated faults of a soak run.
    skips_unsupported: bool,
    ends_when_broken: bool,
    /// Whether the current step is part of an unscripted scenario, or an unscripted episode of a soak run.
    is_unscripted: bool,
    /// State of the checks for unscripted (randomly generated) scenarios.
    oracles: unscripted::UnscriptedOracleState,
}

impl<'a> ScenarioRun<'a> {
    fn new(user: &'a User, request: &'a RunRequest, emit: &'a mut dyn FnMut(RunEvent)) -> Self {
        let (scenario, soak) = (&request.scenario, request.soak.as_ref());
        Self {
            user,
            scenario,
            emit,
            monitor: InvariantMonitor::default(),
            facts: FactChecks::default(),
            has_damaged_store: false,
            traffic: None,
            watcher: None,
            bootstraps_from_backup: false,
            history_violations: Vec::new(),
            ended_histories: histories::ClientHistoryChecks::new(request),
            summary: HistorySummary::default(),
            latencies: ClientLatencies::default(),
            step_latencies: Some(ClientLatencies::default()),
            outages: impact::OutageMeter::default(),
            own_invariants: own_invariants::OwnInvariants::new(&scenario.invariants),
            last: None,
            split_brain: split_brain::SplitBrainDetector::default(),
            cluster_deleted_at: None,
            data_destroyed_at: None,
            retained_volumes: retained_volumes::RetainedVolumes::default(),
            last_resize: None,
            timeline: Vec::new(),
            faults: FaultSchedule::default(),
            untested: Vec::new(),
            unchecked_faults: Vec::new(),
            status_at_violation: None,
            step_began: Duration::ZERO,
            history_number: 0,
            drills: 0,
            largest_database: 0,
            longest_stall_ms: 0,
            has_converged: false,
            highest_revision: 0,
            findings: adapter_notes::ThirdPartyOperatorFindings::default(),
            allowed_cluster_id_changes: 0,
            situations: BTreeMap::new(),
            last_call_counts: ApiAndEtcdCallCounts::default(),
            traffic_rate_period: soak.map_or(Duration::from_secs(1), |soak| soak.per),
            skips_unsupported: soak.is_some(),
            ends_when_broken: request.ends_when_broken,
            is_unscripted: scenario.unscripted,
            oracles: unscripted::UnscriptedOracleState::default(),
        }
    }

    /// Performs the actions in the header. The world has already added the Nodes.
    async fn prepare(&mut self) -> StepResult {
        let preparations = &self.scenario.surroundings.preparations;
        for action in preparations.iter().filter(|it| it.yaml_argument().value()["kind"] != "Node")
        {
            self.with_api_retries(async |user, cluster| {
                (action.row.perform)(user, cluster, action).await
            })
            .await?;
        }
        if !preparations.is_empty() {
            self.with_api_retries(async |user, _| {
                user.exclude_existing_objects_from_leftovers().await
            })
            .await?;
        }
        Ok(())
    }

    async fn run_all_steps(&mut self) -> StepResult {
        self.prepare().await?;
        for own in &self.scenario.surroundings.own {
            let values = [SlotValue::Kind(own.kind), SlotValue::Text(own.name.clone())];
            self.perform_user_action(&CREATE_UNMANAGED_OBJECT.to_user_action(values)).await?;
        }
        for (index, step) in self.scenario.steps.iter().enumerate() {
            self.run_step(index, step).await?;
        }
        self.step_latencies = None;
        for expectation in &self.scenario.finally {
            self.check_expectation(expectation).await?;
        }
        Ok(())
    }

    async fn run_step(&mut self, index: usize, step: &Step) -> StepResult {
        (self.emit)(RunEvent::Began { index, title: step.title.clone() });
        let world = &*self.user.world;
        let (began, calls) = (self.user.elapsed(), world.calls());
        (self.step_began, self.step_latencies) = (began, Some(ClientLatencies::default()));
        let result = self.run_instructions(step).await;
        let report = StepReport {
            title: step.title.clone(),
            began,
            took: self.user.elapsed() - began,
            wall: Duration::ZERO,
            calls: world.calls().map(|now| now.increase_since(&calls.unwrap_or_default())),
            timeline: std::mem::take(&mut self.timeline),
            failed: result.as_ref().err().map(|stopped| stopped.reason.clone()),
        };
        (self.emit)(RunEvent::Ended(report));
        result
    }

    async fn run_instructions(&mut self, step: &Step) -> StepResult {
        for instruction in &step.instructions {
            match instruction {
                Instruction::Do(action) => self.perform_action(action).await?,
                Instruction::Expect(expectation) => self.check_expectation(expectation).await?,
            }
        }
        Ok(())
    }

    async fn perform_action(&mut self, action: &Action) -> StepResult {
        match action {
            Action::InjectFault(fault) => self.inject_or_schedule_fault(*fault).await,
            Action::Heal => {
                self.record_cancelled_faults_as_untested();
                self.heal_all_faults().await
            }
            Action::Wait(span) => {
                self.add_timeline_entry(TimelineEntrySource::User, format!("user: {action}"));
                let end = self.user.elapsed() + span.duration();
                while self.user.elapsed() < end {
                    self.advance_time(end.saturating_sub(self.user.elapsed())).await?;
                    self.observe_and_check_invariants().await?;
                }
                self.unchecked_faults.clear();
                Ok(())
            }
            Action::User(action) => self.perform_user_action(action).await,
        }
    }

    /// Performs a user action. If it deletes or restores the cluster's data, also stops or restarts the test clients.
    async fn perform_user_action(&mut self, action: &UserAction) -> StepResult {
        self.add_timeline_entry(TimelineEntrySource::User, format!("user: {action}"));
        self.emit_diagram_marker(DiagramMarkerKind::User, action.to_string(), None);
        if action.matches_definition(&DELETE_PVCS) {
            self.retained_volumes.record_pvc_deletion_by_user();
        }
        if self.is_unscripted {
            return self.perform_user_action_if_allowed(action).await;
        }
        match action.row.data {
            Deleted => {
                self.stop_traffic().await;
                self.cluster_deleted_at = Some(self.user.elapsed());
            }
            RestoredInPlace => {
                self.stop_traffic().await;
                self.allowed_cluster_id_changes += 1;
            }
            _ => {}
        }
        self.with_api_retries(async |user, cluster| {
            (action.row.perform)(user, cluster, action).await
        })
        .await?;
        let retains_volumes = self.scenario.cluster.volumes == VolumeRetention::Kept;
        match action.row.data {
            MembersChange => self.record_time_and_size_before_resize(),
            // The new cluster may start with data from a backup or from retained volumes.
            Recreated if self.bootstraps_from_backup || retains_volumes => {
                self.start_traffic_with_empty_history();
            }
            Created | Recreated => {
                self.bootstraps_from_backup = false;
                self.highest_revision = 0;
                if retains_volumes && self.cluster_deleted_at.is_some() {
                    self.start_traffic_with_empty_history();
                } else {
                    self.start_traffic(0);
                }
                self.start_key_watcher();
            }
            RestoredIntoNewCluster => {
                self.bootstraps_from_backup = true;
                self.start_traffic_with_empty_history();
            }
            Unchanged | RestoredInPlace | Deleted => {}
        }
        Ok(())
    }

    fn record_time_and_size_before_resize(&mut self) {
        let before = self.last.as_ref().and_then(|observed| observed.resource.as_ref());
        self.last_resize = before.map(|before| (self.user.elapsed(), before.wanted));
    }

    async fn observe_and_check_invariants(&mut self) -> StepResult {
        if let Some(reason) = self.user.world.operator_crash_reason() {
            self.handle_operator_exit(reason)?;
        }
        let mut observed =
            self.with_api_retries(async |user, cluster| user.observe(cluster).await).await?;
        observed.deleted = self.cluster_deleted_at;
        observed.destroyed = self.data_destroyed_at;
        observed.resized = self.last_resize;
        observed.in_place_restores = self.allowed_cluster_id_changes;
        self.retained_volumes.record_observation(&observed);
        let split_brains = self.split_brain.hide_split_brain_member_lists(&mut observed);
        if let Some(previous) = &self.last {
            observed.track_removed_voters(previous);
        }
        self.add_changes_to_timeline(&observed, split_brains);
        let databases = observed.member_statuses().map(|member| member.database);
        self.largest_database = databases.fold(self.largest_database, i64::max);
        let calls = self.user.world.calls();
        let made = calls.as_ref().map(|now| now.increase_since(&self.last_call_counts));
        self.last_call_counts = calls.unwrap_or_default();
        self.emit_snapshot(ClusterSnapshot::from_observation(&observed, made.as_ref()));
        self.outages.has_deleted_pod |=
            self.has_converged && observed.pods.iter().any(|it| it.deleting);
        let mut violations = self.monitor.check_observation(&observed);
        let mut found = self.check_facts(&observed);
        found.extend(self.user.member_connections.watch_violation());
        found.extend(self.check_own_invariants(&observed).await?);
        if self.is_unscripted {
            found.extend(self.check_oracles(&observed).await?);
        }
        violations.extend(found.into_iter().filter(|it| self.monitor.record_violation_if_new(it)));
        for violation in violations {
            self.emit_diagram_marker(DiagramMarkerKind::Violation, violation.to_string(), None);
            let what = format!("VIOLATION {violation}");
            self.add_timeline_entry_at(observed.at, TimelineEntrySource::Violation, what);
        }
        self.findings.ready.judge(&observed);
        let ready = observed.resource.as_ref().map(|it| it.ready).filter(|it| *it > 0);
        self.has_converged =
            self.has_converged || ready.is_some_and(|it| observed.check_converged(it).is_ok());
        self.last = Some(observed);
        if self.status_at_violation.is_none() && !self.monitor.violations().is_empty() {
            self.status_at_violation = Some(self.status_summary().await);
        }
        match self.monitor.violations().first() {
            Some(first)
                if self.ends_when_broken
                    && self.user.elapsed() > first.at + RUN_TIME_AFTER_VIOLATION =>
            {
                Err(RunFailure::new(Verdict::Safety, first.to_string()).caused_by(first))
            }
            _ => self.run_recommended_command().await,
        }
    }

    fn emit_snapshot(&mut self, mut snapshot: ClusterSnapshot) {
        self.outages.has_lost_quorum |= self.has_converged && snapshot.margin < Some(0);
        snapshot.write_order = self.user.world.take_operator_write_order();
        (self.emit)(RunEvent::Looked(Box::new(snapshot)));
    }

    fn emit_diagram_marker(&mut self, about: DiagramMarkerKind, what: String, pod: Option<String>) {
        let at = self.user.elapsed();
        (self.emit)(RunEvent::Marked(DiagramMarker { at, about, what, whom: pod }));
    }

    /// Adds the changes since the last observation, and `split_brains`, to the timeline. If a drill (restore
    /// test) has just passed, also increments the drill count.
    fn add_changes_to_timeline(&mut self, observed: &Observation, split_brains: Vec<String>) {
        let changes = timeline::describe_observation_changes(self.last.as_ref(), observed);
        let split_brains = split_brains.into_iter().map(|what| (TimelineEntrySource::Other, what));
        for (kind, what) in changes.into_iter().chain(split_brains) {
            self.add_timeline_entry_at(observed.at, kind, what);
        }
        let (before, now) =
            (self.last.as_ref().and_then(last_passed_drill_time), last_passed_drill_time(observed));
        if now.is_some() && now != before {
            self.drills += 1;
            let what = "status: a drill (restore test) has passed".to_owned();
            self.add_timeline_entry_at(observed.at, TimelineEntrySource::Status, what);
        }
    }

    fn add_timeline_note(&mut self, message: String) {
        self.add_timeline_entry(TimelineEntrySource::Other, message);
    }

    fn add_timeline_entry(&mut self, source: TimelineEntrySource, message: String) {
        self.add_timeline_entry_at(self.user.elapsed(), source, message);
    }

    fn add_timeline_entry_at(&mut self, at: Duration, kind: TimelineEntrySource, what: String) {
        let entry = TimelineEntry { at, what, kind };
        self.timeline.push(entry.clone());
        (self.emit)(RunEvent::Happened(entry));
    }

    fn violations(&self) -> Vec<Violation> {
        let mut all = self.monitor.violations().to_vec();
        let watched = self.user.member_connections.watch_violation();
        all.extend(watched.filter(|it| !self.monitor.violations().contains(it)));
        all.extend(self.user.world.detected_violations());
        all.extend(self.history_violations.iter().cloned());
        all.extend(self.check_history(&self.clone_history()).violations);
        all
    }

    /// Marks the violations that no observation has shown, such as those in the client history.
    fn mark_late_violations(&mut self, violations: &[Violation]) {
        let seen_before = self.monitor.violations();
        for violation in violations.iter().filter(|it| !seen_before.contains(it)) {
            (self.emit)(RunEvent::Marked(DiagramMarker {
                at: violation.at,
                about: DiagramMarkerKind::Violation,
                what: violation.to_string(),
                whom: None,
            }));
        }
    }

    async fn finish(mut self, run_result: StepResult) -> RunOutcome {
        let untested = match &run_result {
            Ok(()) => self.take_untested_faults(),
            // Report only the failure that ended the run.
            Err(_) => Vec::new(),
        };
        let end = self.user.elapsed();
        // A real cluster outlives the run, so remove all faults.
        if let Err(stopped) = self.heal_all_faults().await {
            self.add_timeline_note(format!("failed to heal faults: {}", stopped.reason));
        }
        if run_result.is_err() {
            self.read_back_writes_after_failure().await;
        } else {
            self.wait_for_watch_delivery().await;
        }
        self.stop_traffic().await;
        let violations = self.violations();
        self.mark_late_violations(&violations);
        self.situations.extend(self.user.special_case_hit_counts());
        let has_failed = !violations.is_empty() || run_result.is_err();
        let said = if has_failed { self.status_summary().await } else { Vec::new() };
        let remarks = self.notes_on_third_party_operator(&run_result).await;
        let run_result = run_result
            .and_then(|()| self.ended_histories.fail_if_any_check_undecided())
            .and_then(|()| self.own_invariants.fail_if_undecided());
        let unmet = run_result.as_ref().err().and_then(|stopped| stopped.unmet.clone());
        let is_timing_failure = can_slow_host_explain(&violations, &run_result);
        let (verdict, reason) = match (violations.first(), run_result) {
            (Some(violation), _) => (Verdict::Safety, Some(violation.to_string())),
            (None, Err(stopped)) => (stopped.verdict, Some(stopped.reason)),
            (None, Ok(())) => (Verdict::Pass, None),
        };
        RunOutcome {
            verdict,
            reason,
            unmet,
            is_timing_failure,
            interrupted: false,
            traffic: self.traffic_summary(),
            inactive_checks: self.inactive_client_checks(),
            impact: self.client_impact(end),
            latency: self.scenario.traffic.map(|_| self.latencies),
            histories: self.ended_histories.kept.unwrap_or_default(),
            violations,
            said,
            remarks,
            situations: self.situations,
            dead_end: self.oracles.dead_end.map(|it| it.to_string()),
            object_counts: self.user.object_create_delete_counts(),
            untested,
            ignored_lines: Vec::new(),
            etcd_errors: BTreeSet::new(),
            took: self.user.elapsed(),
        }
    }
}
