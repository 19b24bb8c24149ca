//! Runs a scenario, in simulation or on a real cluster: performs its actions and polls until each expectation is met.
//!
//! Each poll also runs all safety checks. Every run ends with a verdict.

mod adapter_notes;
mod client_stats;
mod clients;
mod data;
mod events;
mod expect;
mod failure;
mod fault_ledger;
mod faults;
mod impact;
mod observe;
mod schedule;
pub(crate) mod soak;
mod status_summary;
mod timeline;
mod unscripted;

use std::{collections::BTreeSet, time::Duration};

use chaos::{Observation, world::ApiAndEtcdCallCounts};

use self::{
    adapter_notes::ThirdPartyOperatorFindings,
    clients::TestClients,
    events::RunEvents,
    failure::{RunFailure, StepResult, can_slow_host_explain, fail_if_undecided, timeout_failure},
    fault_ledger::FaultLedger,
    schedule::FaultSchedule,
    soak::SoakStatistics,
    status_summary::status_summary,
};
pub use crate::report::run::{RunEvent, RunOutcome};
use crate::{
    checks::{
        applied_spec::AppliedSpecCheck, oracles::state::UnscriptedOracleState, safety::SafetyChecks,
    },
    client::User,
    report::{
        ClientImpact, StepReport, TimelineEntrySource, UntestedFault,
        UntestedFaultReason::{EditRejected, RateNotReached},
        Verdict,
        run::{DiagramMarkerKind, RunRequest, SoakConfig},
        untested::why_not_a_pass,
    },
    scenario::{
        Action, Instruction, Scenario, Step, UserAction,
        actions::{
            EffectOnClusterData::{Deleted, MembersChange, RestoredInPlace},
            external::CREATE_UNMANAGED_OBJECT,
            maintenance::UPGRADE_NODE,
            manual_changes::{DELETE_PVCS, RESTORE_NAMESPACE},
        },
        slot::SlotValue,
    },
};

const OBSERVE_INTERVAL: Duration = Duration::from_millis(250);

/// Runs the scenario, passing each event to `emit` as it happens.
pub async fn run(user: &User, scenario: &Scenario, emit: &mut dyn FnMut(RunEvent)) -> RunOutcome {
    run_with_soak(user, scenario, None, emit).await
}

pub(crate) async fn run_with_soak(
    user: &User,
    scenario: &Scenario,
    soak: Option<&SoakConfig>,
    emit: &mut dyn FnMut(RunEvent),
) -> RunOutcome {
    let request = RunRequest {
        soak: soak.cloned(),
        allow_untested: true,
        ..RunRequest::new(scenario.clone(), 0)
    };
    run_requested_scenario(user, &request, emit).await
}

pub(crate) async fn run_requested_scenario(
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
    let outcome = run.finish(ended).await;
    let is_strict_pass = outcome.verdict == Verdict::Pass && !request.allow_untested;
    match why_not_a_pass(&outcome.untested, outcome.traffic).filter(|_| is_strict_pass) {
        None => outcome,
        reason => RunOutcome { verdict: Verdict::Undecided, reason, ..outcome },
    }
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
    request: &'a RunRequest,
    events: RunEvents<'a>,
    checks: SafetyChecks,
    clients: TestClients<'a>,
    oracles: UnscriptedOracleState,
    faults: FaultSchedule,
    fault_ledger: FaultLedger,
    applied_spec: AppliedSpecCheck,
    soak: SoakStatistics,
    findings: ThirdPartyOperatorFindings,
    last: Option<Observation>,
    /// The operator's call counts at the last observation.
    last_call_counts: ApiAndEtcdCallCounts,
    /// When the cluster was last seen to have converged.
    converged_at: Option<Duration>,
    status_at_violation: Option<Vec<String>>,
    /// A soak run skips the faults that the test environment cannot inject.
    is_soak: bool,
    ends_when_broken: bool,
    /// Whether the current step is part of an unscripted scenario, or an unscripted episode of a soak run.
    is_unscripted: bool,
}

impl<'a> ScenarioRun<'a> {
    fn new(user: &'a User, request: &'a RunRequest, emit: &'a mut dyn FnMut(RunEvent)) -> Self {
        let scenario = &request.scenario;
        Self {
            user,
            scenario,
            request,
            events: RunEvents::new(user, emit),
            checks: SafetyChecks::new(&scenario.invariants),
            clients: TestClients::new(user, request),
            oracles: UnscriptedOracleState::default(),
            faults: FaultSchedule::default(),
            fault_ledger: FaultLedger::default(),
            applied_spec: AppliedSpecCheck::new(user.world.adapter().is_none()),
            soak: SoakStatistics::default(),
            findings: ThirdPartyOperatorFindings::default(),
            last: None,
            last_call_counts: ApiAndEtcdCallCounts::default(),
            converged_at: None,
            status_at_violation: None,
            is_soak: request.soak.is_some(),
            ends_when_broken: request.ends_when_broken,
            is_unscripted: scenario.unscripted,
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
        self.clients.stats.end_steps();
        for expectation in &self.scenario.finally {
            self.check_expectation(expectation).await?;
        }
        Ok(())
    }

    async fn run_step(&mut self, index: usize, step: &Step) -> StepResult {
        self.events.emit(RunEvent::Began { index, title: step.title.clone() });
        let world = &*self.user.world;
        let (began, calls) = (self.user.elapsed(), world.calls());
        self.clients.stats.begin_step(began);
        let result = self.run_instructions(step).await;
        let report = StepReport {
            title: step.title.clone(),
            began,
            took: self.user.elapsed() - began,
            wall: Duration::ZERO,
            calls: world.calls().map(|now| now.increase_since(&calls.unwrap_or_default())),
            timeline: self.events.take_timeline(),
            failed: result.as_ref().err().map(|stopped| stopped.reason.clone()),
        };
        self.events.emit(RunEvent::Ended(report));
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
                self.fault_ledger.record_cancelled_faults(&self.faults, self.user.elapsed());
                self.heal_all_faults().await
            }
            Action::Wait(span) => {
                self.events.add(TimelineEntrySource::User, format!("user: {action}"));
                let end = self.user.elapsed() + span.duration();
                while self.user.elapsed() < end {
                    self.advance_time(end.saturating_sub(self.user.elapsed())).await?;
                    self.observe_and_check_invariants().await?;
                }
                self.fault_ledger.mark_all_as_checked();
                Ok(())
            }
            Action::User(action) => self.perform_user_action(action).await,
        }
    }

    /// Performs a user action. If it deletes or restores the cluster's data, also stops or restarts the test clients.
    async fn perform_user_action(&mut self, action: &UserAction) -> StepResult {
        self.events.add(TimelineEntrySource::User, format!("user: {action}"));
        self.events.mark(DiagramMarkerKind::User, action.to_string(), None);
        let risks_volumes = [&DELETE_PVCS, &RESTORE_NAMESPACE, &UPGRADE_NODE];
        if risks_volumes.iter().any(|it| action.matches_definition(it)) {
            self.checks.retained_volumes.record_risk_caused_by_user();
        }
        if self.is_unscripted {
            return self.perform_user_action_if_allowed(action).await;
        }
        match action.row.data {
            Deleted => {
                self.clients.stop_traffic().await;
                self.checks.disruptions.cluster_deleted_at = Some(self.user.elapsed());
            }
            RestoredInPlace => {
                self.clients.stop_traffic().await;
                self.checks.disruptions.allowed_cluster_id_changes += 1;
            }
            _ => {}
        }
        self.with_api_retries(async |user, cluster| {
            (action.row.perform)(user, cluster, action).await
        })
        .await?;
        if matches!(action.row.data, MembersChange) {
            self.checks.disruptions.record_resize(self.last.as_ref(), self.user.elapsed());
        }
        self.clients.start_if_created(
            action.row.data,
            self.checks.disruptions.cluster_deleted_at.is_some(),
        );
        Ok(())
    }

    fn client_impact(&self, end: Duration) -> Option<ClientImpact> {
        let outages = self.scenario.unscripted.then_some(&self.clients.stats.outages)?;
        let mut pods = self.last.iter().flat_map(|observed| &observed.pods);
        outages.client_impact(end, &self.oracles, || pods.any(|it| self.user.pod_has_etcd_data(it)))
    }

    fn has_full_database(&self) -> bool {
        let resource = self.last.as_ref().and_then(|it| it.resource.as_ref());
        let mut conditions = resource.iter().flat_map(|it| &it.conditions);
        *self.user.has_met_full_database.lock()
            || conditions.any(|it| it.kind == "Available" && it.reason == "NoSpace")
    }

    fn take_untested_lines(&mut self) -> Vec<UntestedFault> {
        let mut untested = self.take_untested_faults();
        let edits = self.applied_spec.unexpected_rejections().map(|it| (it, EditRejected));
        let rates = self.clients.missed_rates().into_iter().map(|it| (it, RateNotReached));
        untested.extend(edits.chain(rates).map(|(fault, why)| UntestedFault { fault, why }));
        untested
    }

    async fn finish(mut self, run_result: StepResult) -> RunOutcome {
        if run_result.is_ok() {
            self.clients.wait_for_first_write().await;
        }
        // Report only the failure that ended the run.
        let untested = if run_result.is_ok() { self.take_untested_lines() } else { Vec::new() };
        let end = self.user.elapsed();
        // A real cluster outlives the run, so remove all faults.
        if let Err(stopped) = self.heal_all_faults().await {
            self.events.add_note(format!("failed to heal faults: {}", stopped.reason));
        }
        if run_result.is_err() {
            self.findings.read_back_writes_after_failure(self.user, &mut self.clients).await;
        } else {
            self.clients.wait_for_watch_delivery().await;
        }
        self.clients.stop_traffic().await;
        let violations = self.violations();
        self.events.mark_late_violations(&violations, self.checks.monitor.violations());
        self.fault_ledger.situations.extend(self.user.special_case_hit_counts());
        let has_failed = !violations.is_empty() || run_result.is_err();
        let said = match self.status_at_violation.take() {
            _ if !has_failed => Vec::new(),
            Some(summary) => summary,
            None => status_summary(self.user, self.last.as_ref(), self.converged_at).await,
        };
        let remarks = self.findings.to_notes(self.user, &run_result).await;
        let run_result = run_result
            .and_then(|()| fail_if_undecided(self.clients.checks.why_undecided()))
            .and_then(|()| fail_if_undecided(self.checks.own_invariants.why_undecided()));
        let unmet = run_result.as_ref().err().and_then(|stopped| stopped.unmet.clone());
        let is_timing_failure = can_slow_host_explain(&violations, &run_result);
        let (verdict, reason) = match (violations.first(), run_result) {
            (Some(violation), _) => (Verdict::Safety, Some(violation.to_string())),
            (None, Err(stopped)) => (stopped.verdict, Some(stopped.reason)),
            (None, Ok(())) => (Verdict::Pass, None),
        };
        RunOutcome {
            has_full_database: self.has_full_database(),
            verdict,
            reason,
            unmet,
            is_timing_failure,
            interrupted: false,
            traffic: self.clients.traffic_summary(),
            inactive_checks: self.clients.inactive_client_checks(),
            impact: self.client_impact(end),
            latency: self.scenario.traffic.map(|_| self.clients.stats.latencies),
            client_seconds: self.clients.stats.seconds.unwrap_or_default(),
            histories: self.clients.kept.unwrap_or_default(),
            violations,
            said,
            remarks,
            situations: self.fault_ledger.situations,
            object_counts: self.user.object_create_delete_counts(),
            untested,
            has_skipped_check: self.oracles.has_skipped_check,
            ignored_lines: Vec::new(),
            etcd_errors: BTreeSet::new(),
            took: self.user.elapsed(),
        }
    }
}
