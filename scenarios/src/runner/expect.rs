//! Checks scenario expectations, polling until they are met or time out. A failure names what was missing or what
//! changed.

use std::{collections::BTreeMap, time::Duration};

use chaos::{
    Observation,
    history::latency::{Percentile, RequestKind},
    traffic::REQUEST_TIMEOUT,
    world::{ApiAndEtcdCallCounts, WorldOperationError},
};

use super::{OBSERVE_INTERVAL, RunFailure, ScenarioRun, StepResult, data::fail_if_unsafe};
use crate::{
    checks::expectations::{
        check_condition, check_status_is_current, check_status_mentions, last_passed_drill_time,
        pod_identities,
    },
    client::User,
    report::{
        ScoreCardFailureCategory::{self, Data, GetsThere, Manners},
        Verdict, format_count,
        run::RunEvent,
    },
    scenario::{self, Expectation, Span},
};

/// When a scenario expects the operator to be idle, the operator first gets this long to update the status and delete
/// unneeded objects.
const CLEANUP_GRACE_PERIOD: Duration = Duration::from_secs(10);

/// The time that the operator gets to reconnect its watches after a fault, before it must be idle.
const WATCH_RECONNECT_PERIOD: Duration = Duration::from_secs(15);

/// How long after a fault ends a leader election may still happen. A leader that was isolated does not step down
/// immediately, because etcd checks its quorum only once per election timeout (1 s by default).
const REELECTION_GRACE_PERIOD: Duration = Duration::from_secs(5);

/// How long the status may still show a member as not ready after a fault on that member ends. A health check that
/// began during the fault can finish after it.
const STALE_STATUS_GRACE_PERIOD: Duration = Duration::from_secs(3);

/// Interval between observations of a cluster that must stay stable. A disruption between two observations is still
/// detected through pod restart counts or operator writes.
const STABILITY_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// After a fault, the operator's API requests are counted for at least this long to check that it is idle again.
const MIN_IDLE_MEASUREMENT_TIME: Duration = Duration::from_secs(5);

/// How long the check that reads back acknowledged writes waits for etcd to acknowledge a first write. If etcd
/// acknowledges none, the check fails, because there is nothing to read back.
pub(super) const FIRST_ACKNOWLEDGED_WRITE_TIMEOUT: Duration = Duration::from_secs(10);

/// How long `expect N members for DURATION` waits for a cluster that is still being created.
const CLUSTER_CREATION_TIMEOUT: Duration = Duration::from_secs(60);

impl ScenarioRun<'_> {
    /// Checks `expectation`. If it passes, marks the faults injected so far as tested. `Expectation::NoViolation` marks
    /// no faults, because it can pass before a fault has taken effect.
    pub(super) async fn check_expectation(&mut self, expectation: &Expectation) -> StepResult {
        if let Err(mut stopped) = self.dispatch_expectation(expectation).await {
            if [Verdict::Safety, Verdict::Liveness].contains(&stopped.verdict) {
                stopped.category = self.failure_category(expectation, stopped.verdict);
            }
            for fault in self.faults.describe_pending_faults() {
                self.events.add_note(format!(
                    "the expectation failed while the fault `{fault}` was still waiting for its trigger"
                ));
            }
            return Err(stopped);
        }
        if *expectation != Expectation::NoViolation {
            self.fault_ledger.mark_all_as_checked();
        }
        if let Some(observed) =
            self.last.as_ref().filter(|it| expectation.names_problem_of_spec(it))
        {
            self.applied_spec.record_expected_problem(observed);
        }
        Ok(())
    }

    fn failure_category(
        &self,
        failed: &Expectation,
        verdict: Verdict,
    ) -> Option<ScoreCardFailureCategory> {
        Some(match failed {
            Expectation::NoViolation => {
                ScoreCardFailureCategory::from_invariant(self.violations().first()?.invariant)
            }
            Expectation::NothingLeft { .. }
            | Expectation::OnlyVolumesLeft { .. }
            | Expectation::OwnUntouched => Manners,
            Expectation::WritesReadable | Expectation::SameData if verdict == Verdict::Safety => {
                Data
            }
            _ => GetsThere,
        })
    }

    pub(super) fn record_skipped_line(&mut self, line: &impl ToString, reason: &str) {
        self.events.add_note(format!("skipped `{}`: {reason}", line.to_string()));
        self.fault_ledger.record_skipped_line(line.to_string());
    }

    async fn dispatch_expectation(&mut self, expectation: &Expectation) -> StepResult {
        use Expectation::*;
        match expectation {
            Members { count, within } => self.wait_for_members(expectation, *count, *within).await,
            Stays { count, lasting } => {
                self.check_cluster_stays_stable(expectation, *count, *lasting).await
            }
            Beside { count, within } => {
                self.wait_for_second_cluster_to_converge(expectation, *count, *within).await
            }
            NothingLeft { within } => {
                self.wait_for_cluster_deletion(expectation, *within, false).await
            }
            OnlyVolumesLeft { within } => {
                self.wait_for_cluster_deletion(expectation, *within, true).await
            }
            Condition { kind, holds, within } => {
                let reported = |observed: &Observation| {
                    if *kind == scenario::Condition::Ready {
                        check_status_is_current(observed)?;
                    }
                    check_condition(observed, kind.type_name(), *holds)
                };
                self.wait_until_observed(expectation, within.duration(), reported).await
            }
            ConditionStays { kind, holds, lasting } => {
                self.check_condition_stays(expectation, *kind, *holds, *lasting).await
            }
            Latency { percentile, kind, below } => {
                self.check_latency(expectation, *percentile, *kind, *below)
            }
            Tenant { admitted, within } => {
                let lacks = async |user: &User| user.find_etcd_user_access_problem(*admitted).await;
                self.poll_until_met(expectation, *within, lacks).await
            }
            BackedUp { .. }
            | BackupNames { .. }
            | BackupReadable
            | SameData
            | Restored { .. }
            | MomentStored { .. }
            | MomentReadable => self.check_data_expectation(expectation).await,
            Drilled { within } => self.wait_for_drill(expectation, *within).await,
            StatusNames { text, within } => {
                let named = |observed: &Observation| check_status_mentions(observed, text);
                self.wait_until_observed(expectation, within.duration(), named).await
            }
            Oracle { oracle, .. } => self.check_oracle_expectation(expectation, oracle).await,
            FailedRequests { most } => self.check_failed_requests(expectation, *most),
            NoStall { longest } => self.check_no_write_stall(expectation, *longest),
            WritesReadable => self.check_writes_readable(expectation).await,
            OwnUntouched => self.check_user_objects_untouched(expectation).await,
            NoViolation => self.check_no_violation(expectation).await,
        }
    }

    /// Fails if any invariant has been violated so far.
    async fn check_no_violation(&mut self, expectation: &Expectation) -> StepResult {
        let mut violations = self.violations();
        if !violations.is_empty() && !self.clients.violations_in_running_history().is_empty() {
            // A read may have seen a write that is still in flight, and so is not in the request log yet. Wait for such
            // writes, then check again.
            self.user.sleep_for(REQUEST_TIMEOUT + OBSERVE_INTERVAL).await;
            let remaining = self.violations();
            violations.retain(|it| remaining.iter().any(|other| other.invariant == it.invariant));
        }
        let Some(first) = violations.first() else { return Ok(()) };
        fail_if_unsafe(expectation, Some(first.to_string())).map_err(|it| it.caused_by(first))
    }

    async fn check_condition_stays(
        &mut self,
        expectation: &Expectation,
        kind: scenario::Condition,
        holds: bool,
        lasting: Span,
    ) -> StepResult {
        let end = self.user.elapsed() + lasting.duration();
        loop {
            self.observe_and_check_invariants().await?;
            let Some(observed) = &self.last else { continue };
            let checked = check_condition(observed, kind.type_name(), holds);
            checked.map_err(|why| did_not_hold(expectation, &why).due_to_timing())?;
            match end.checked_sub(self.user.elapsed()).filter(|left| !left.is_zero()) {
                Some(left) => self.advance_time(left).await?,
                None => return Ok(()),
            }
        }
    }

    async fn wait_for_members(
        &mut self,
        expectation: &Expectation,
        count: u32,
        within: Span,
    ) -> StepResult {
        let deadline = self.user.elapsed() + within.duration();
        loop {
            self.observe_and_check_invariants().await?;
            let Some(observed) = &self.last else { continue };
            let met =
                observed.check_converged(count).and_then(|()| self.applied_spec.check(observed));
            let Err(missing) = met else { return Ok(()) };
            self.wait_for_next_poll(expectation, deadline, missing).await?;
        }
    }

    async fn wait_for_drill(&mut self, expectation: &Expectation, within: Span) -> StepResult {
        self.observe_and_check_invariants().await?;
        let before = self.last.as_ref().and_then(last_passed_drill_time);
        let another = |observed: &Observation| match last_passed_drill_time(observed) {
            Some(now) if Some(&now) != before.as_ref() => Ok(()),
            Some(last) => Err(format!("no drill (restore test) has passed since {last}")),
            None => Err("status.backup.drill reports no passed drill (restore test)".to_owned()),
        };
        self.wait_until_observed(expectation, within.duration(), another).await
    }

    async fn wait_until_observed(
        &mut self,
        expectation: &Expectation,
        within: Duration,
        mut check_met: impl FnMut(&Observation) -> Result<(), String>,
    ) -> StepResult {
        let deadline = self.user.elapsed() + within;
        loop {
            self.observe_and_check_invariants().await?;
            let unobserved = Err("the test itself failed to record the cluster's state".to_owned());
            let seen = self.last.as_ref().map_or(unobserved, &mut check_met);
            let Err(missing) = seen else { return Ok(()) };
            self.wait_for_next_poll(expectation, deadline, missing).await?;
        }
    }

    async fn wait_for_second_cluster_to_converge(
        &mut self,
        expectation: &Expectation,
        member_count: u32,
        timeout: Span,
    ) -> StepResult {
        let cluster = &self.scenario.cluster;
        let lacks = async |user: &User| {
            let second = user.observe_second_cluster(cluster).await?;
            Ok(second.check_converged(member_count).err())
        };
        self.poll_until_met(expectation, timeout, lacks).await
    }

    /// Polls until `expectation` is met, and fails if that takes longer than `timeout`. `find_unmet` describes what is
    /// still missing, or returns `None` once the expectation is met.
    pub(super) async fn poll_until_met(
        &mut self,
        expectation: &Expectation,
        timeout: Span,
        find_unmet: impl AsyncFn(&User) -> Result<Option<String>, WorldOperationError>,
    ) -> StepResult {
        let deadline = self.user.elapsed() + timeout.duration();
        loop {
            self.observe_and_check_invariants().await?;
            let missing = self.with_api_retries(async |user, _| find_unmet(user).await);
            let Some(missing) = missing.await? else { return Ok(()) };
            self.wait_for_next_poll(expectation, deadline, missing).await?;
        }
    }

    /// Sleeps until it is time to check `expectation` again. Fails with `unmet_reason` if `deadline` has passed.
    async fn wait_for_next_poll(
        &mut self,
        expectation: &Expectation,
        deadline: Duration,
        unmet_reason: String,
    ) -> StepResult {
        let at = self.user.elapsed();
        if at >= deadline {
            let resource = self.last.iter().flat_map(|observed| &observed.resource);
            let rejection =
                resource.flat_map(|it| &it.conditions).find(|it| it.reason == "InvalidSpec");
            let missing = match rejection {
                Some(it) => {
                    format!("the operator rejects the spec ({}), so {unmet_reason}", it.message)
                }
                None => unmet_reason,
            };
            return Err(expectation_timeout_failure(expectation, &missing));
        }
        self.events.emit(RunEvent::Waiting { at, missing: unmet_reason });
        self.advance_time(deadline - at).await
    }

    /// Waits for any late leader election after a fault, then requires `member_count` healthy members.
    ///
    /// An unhealthy cluster during the wait fails the step, unless it has shown a symptom that the fault explains: a
    /// briefly outdated ready count, or members that disagree.
    async fn wait_for_fault_recovery(
        &mut self,
        expectation: &Expectation,
        member_count: u32,
    ) -> StepResult {
        let Some(over) = self.faults.last_fault_end() else { return Ok(()) };
        let left_out_until =
            self.faults.last_member_fault_end_time().map(|it| it + STALE_STATUS_GRACE_PERIOD);
        let mut excused = false;
        while self.user.elapsed() < over + REELECTION_GRACE_PERIOD {
            self.observe_and_check_invariants().await?;
            let Some(observed) = &self.last else { continue };
            let leaves_out = observed.resource.as_ref().is_some_and(|it| it.ready < member_count);
            // The fault explains two symptoms: a ready count that is briefly outdated, and members that disagree. After
            // either one, the cluster may be unhealthy for the rest of the wait.
            excused |= leaves_out && Some(observed.at) < left_out_until;
            excused |= observed.check_voters_healthy_and_agreeing(member_count).is_err();
            if !excused {
                let settled = observed.check_converged(member_count);
                settled.map_err(|missing| did_not_hold(expectation, &missing).due_to_timing())?;
            }
            let left = (over + REELECTION_GRACE_PERIOD).saturating_sub(self.user.elapsed());
            self.advance_time(left).await?;
        }
        let settled = |observed: &Observation| observed.check_converged(member_count);
        self.wait_until_observed(expectation, REELECTION_GRACE_PERIOD, settled).await
    }

    /// Checks that the cluster keeps `member_count` healthy members for `duration`, with no pod or member changes and
    /// an idle operator. For a cluster that is still being created, the period starts once it is healthy.
    async fn check_cluster_stays_stable(
        &mut self,
        expectation: &Expectation,
        member_count: u32,
        duration: Span,
    ) -> StepResult {
        if self.converged_at.is_none() {
            let converged = |observation: &Observation| observation.check_converged(member_count);
            self.wait_until_observed(expectation, CLUSTER_CREATION_TIMEOUT, converged).await?;
        }
        self.wait_for_fault_recovery(expectation, member_count).await?;
        let began = self.user.elapsed();
        let seen = self.faults.last_fault_end().map(|over| over + WATCH_RECONNECT_PERIOD);
        let rests = (began + CLEANUP_GRACE_PERIOD).max(seen.unwrap_or_default());
        let end = (began + duration.duration())
            .max(seen.map_or(began, |seen| seen + MIN_IDLE_MEASUREMENT_TIME));
        let mut first: Option<Observation> = None;
        let mut calls = None;
        loop {
            self.observe_and_check_invariants().await?;
            let Some(observed) = &self.last else { continue };
            let converged = observed.check_converged(member_count);
            converged.map_err(|missing| did_not_hold(expectation, &missing).due_to_timing())?;
            let before = first.get_or_insert_with(|| observed.clone());
            if pod_identities(before) != pod_identities(observed) {
                let what = "a pod or member was replaced or restarted";
                return Err(did_not_hold(expectation, what));
            }
            let at = self.user.elapsed();
            // An operator with scheduled backups is never idle.
            let schedules = observed.resource.as_ref().is_some_and(|it| it.has_scheduled_backups());
            if calls.is_none() && at >= rests && !schedules {
                calls = self.user.world.calls().map(|calls| (at, calls));
            }
            if at >= end {
                // Skip the idle check if calls were not counted.
                let Some((now, (since, before))) = self.user.world.calls().zip(calls) else {
                    return Ok(());
                };
                let made = self.idle_limited_requests(now.increase_since(&before));
                let rest = chaos::idle_budget::check_idle_requests(&made, at - since);
                if self.user.world.adapter().is_some() {
                    self.findings.is_not_idle |= rest.is_err();
                    return Ok(());
                }
                return rest.map_err(|what| did_not_hold(expectation, &what));
            }
            let missing = "checking that the cluster stays stable".to_owned();
            self.events.emit(RunEvent::Waiting { at, missing });
            self.advance_time_with_observe_interval(end - at, STABILITY_CHECK_INTERVAL).await?;
        }
    }

    /// Returns the Kubernetes API requests in `calls` that count towards the request limit for an idle operator.
    fn idle_limited_requests(&self, calls: ApiAndEtcdCallCounts) -> BTreeMap<String, u64> {
        let mut requests = calls.kubernetes;
        // Reconciling an EtcdCluster in another namespace also reads objects in this one, for example to check that it
        // may join this cluster. GETs therefore do not count if there is such an EtcdCluster.
        if *self.user.has_neighbours.lock() {
            requests.retain(|call, _| !call.starts_with("GET "));
        }
        requests
    }

    async fn wait_for_cluster_deletion(
        &mut self,
        expectation: &Expectation,
        within: Span,
        volumes_stay: bool,
    ) -> StepResult {
        let deadline = self.user.elapsed() + within.duration();
        loop {
            self.observe_and_check_invariants().await?;
            let left = self
                .with_api_retries(async |user, cluster| user.list_leftover_objects(cluster).await)
                .await?;
            let mut too_much = left.others;
            if !volumes_stay {
                let is_leaked = |volume: &String| !self.checks.retained_volumes.may_remain(volume);
                too_much.extend(left.volumes.into_iter().filter(is_leaked));
            } else if left.volumes.is_empty() {
                let what = "the volumes were deleted together with the cluster";
                return Err(did_not_hold(expectation, what));
            }
            if too_much.is_empty() {
                return Ok(());
            }
            let missing = format!("objects remain: {}", too_much.join(", "));
            self.wait_for_next_poll(expectation, deadline, missing).await?;
        }
    }

    async fn check_user_objects_untouched(&mut self, expectation: &Expectation) -> StepResult {
        let touched =
            self.with_api_retries(async |user, _| user.describe_changed_user_objects().await);
        fail_if_unsafe(expectation, touched.await?.into_iter().next())
    }

    fn check_no_write_stall(&self, expectation: &Expectation, max_stall: Span) -> StepResult {
        let now = self.user.elapsed();
        let stall = self.clients.clone_history().longest_stall(self.clients.stats.step_began, now);
        if stall <= max_stall.duration() {
            return Ok(());
        }
        let what = format!("no write was acknowledged for {} ms", stall.as_millis());
        Err(did_not_hold(expectation, &what).due_to_timing())
    }

    fn check_latency(
        &self,
        expectation: &Expectation,
        percentile: Percentile,
        kind: RequestKind,
        limit: Span,
    ) -> StepResult {
        let all = self.clients.stats.latencies_with(&self.clients.clone_history());
        let (latencies, count) = (all.of(kind), all.of(kind).count());
        let what = match latencies.at(percentile) {
            Some(latency) if latency < limit.duration() => return Ok(()),
            Some(latency) => format!("it was {} ms, over {count} requests", latency.as_millis()),
            None if count == 0 => {
                let why = format!(
                    "`{expectation}` has no {kind} to judge: add a `wait` before it, and check the \
                     `traffic:` line"
                );
                return Err(RunFailure::new(Verdict::Undecided, why));
            }
            None => format!("{} of {count} requests failed", latencies.failed()),
        };
        Err(did_not_hold(expectation, &what).due_to_timing())
    }

    fn check_failed_requests(&self, expectation: &Expectation, max_failures: u32) -> StepResult {
        let failed =
            self.clients.clone_history().count_failed_requests_since(self.clients.stats.step_began);
        if failed <= max_failures as usize {
            return Ok(());
        }
        Err(did_not_hold(expectation, &format!("{failed} requests failed")).due_to_timing())
    }

    async fn check_writes_readable(&mut self, expectation: &Expectation) -> StepResult {
        let deadline =
            self.user.elapsed() + FIRST_ACKNOWLEDGED_WRITE_TIMEOUT + self.clients.rate_period;
        while self.clients.clone_history().acknowledged_puts().next().is_none() {
            let missing = "not a single write was acknowledged, so there is nothing to read back";
            self.wait_for_next_poll(expectation, deadline, missing.to_owned()).await?;
        }
        let history = self.clients.clone_history();
        let result = self.user.read_back_writes(&history).await?;
        self.events.add_note(format!(
            "clients: {} read back, {} lost{}",
            format_count(result.found, "acknowledged write"),
            result.lost.len(),
            match result.compacted {
                0 => String::new(),
                count => format!(
                    ". Because etcd compacted its history, {} passed only a weaker check: the key \
                     now holds the written value or a newer one",
                    format_count(count, "more write")
                ),
            },
        ));
        let lost = result.lost.first().map(ToString::to_string);
        self.clients.checks.violations.extend(result.lost);
        fail_if_unsafe(expectation, lost)
    }
}

pub(super) fn expectation_timeout_failure(expectation: &Expectation, missing: &str) -> RunFailure {
    let reason = format!("`{expectation}` did not come true: {missing}");
    RunFailure { unmet: Some(missing.to_owned()), ..RunFailure::new(Verdict::Liveness, reason) }
        .due_to_timing()
}

fn did_not_hold(expectation: &Expectation, reason: &str) -> RunFailure {
    RunFailure::new(Verdict::Liveness, format!("`{expectation}` did not hold: {reason}"))
}
