//! One round of a reconcile: observe, plan, execute, report.
//!
//! Invariants: the observed state is reported even if executing the plan fails. A cluster without a quorum is observed
//! again before it is reported as unavailable, because it may be electing a leader.

use std::{ops::ControlFlow, time::Duration};

use tokio::time::Instant;
use tracing::{debug, error, warn};

use super::{
    ReconcileFailed, events,
    fleet::PendingRestartAfterOperatorUpgrade,
    observation::ReconcileObservation,
    pruned_bootstrap::with_pending_source_condition,
    reconcile_state::{MIN_STATUS_WRITE_INTERVAL, NextReconcileTiming, ReconcileRound},
    status_patch::drop_fields_unknown_to_crd,
};
use crate::{
    api::{EtcdClusterStatus, MemberStatus, RestorePhase},
    error::error_chain_to_string,
    execute::{
        ActionDeferralReason, ActionOutcome, BackupTaskResult, WriteFailed, with_task_results,
    },
    observe::{ClusterObjects, LiveObjects, Observed},
    plan::{Action, Plan, Waiting, audit::audit, plan},
    report,
};

/// Delay between attempts to disable etcd authentication. When the user turns off client certificates, the operator
/// must disable authentication before it restarts the members.
const DISABLE_AUTH_RETRY_DELAY: Duration = Duration::from_secs(1);

/// Whether `after` has a cluster ID, member, PVC or etcd version that `before` lacks. The caller then updates the PVC
/// annotations that record the membership.
fn has_new_cluster_id_or_members(before: &EtcdClusterStatus, after: &EtcdClusterStatus) -> bool {
    let is_known = |new: &MemberStatus| {
        let mut old = before.members.iter();
        old.any(|it| it.id == new.id && it.volume == new.volume && it.version == new.version)
    };
    before.cluster_id != after.cluster_id || !after.members.iter().all(is_known)
}

impl ReconcileRound<'_> {
    /// Runs one round (observe, plan, execute, report). The result says when to run the next round.
    pub(super) async fn run_reconcile_round(
        mut self,
        objects: ClusterObjects,
    ) -> Result<NextReconcileTiming, ReconcileFailed> {
        let mut observation = match self.observe_cluster(objects).await? {
            ControlFlow::Continue(observation) => observation,
            ControlFlow::Break(next) => return Ok(next),
        };
        observation.observed.client_service_problem =
            report::client_service_problem(self.desired, &observation.live, &observation.observed);
        let (mut plan, restart) = self.plan_with_concurrency_limits(&mut observation.observed);
        let observed = &observation.observed;
        let (results, may_act) = match self.validate_plan_and_run_tasks(&plan, observed).await {
            Ok(results) => (results, self.reconcile_users_and_check_can_restart(observed).await),
            Err(failed) => (Vec::new(), Err(failed)),
        };
        let done = match may_act {
            Ok(true) => self.execute_plan(&plan, &mut observation).await,
            _ => Ok(ActionOutcome::Nothing),
        };
        if let Err(ReconcileFailed::Write(failed)) = &done
            && let Some(refusal) = failed.wait_reason_if_permanent()
        {
            plan.waiting = Some(refusal);
        }
        let outcome = done.as_ref().unwrap_or(&ActionOutcome::Nothing);
        if let Some(restart) = restart {
            self.record_fleet_restart_outcome(restart, outcome);
        }
        let electing = self.may_be_electing_leader(&observation.observed, observation.began);
        if electing {
            // If this round fails, the backoff from earlier failures must not delay the next observation.
            self.context.memory.reset_backoff(self.cluster);
        }
        let state = with_task_results(observation.observed, results);
        let is_reported = self
            .write_status_unless_stale(&plan, &state, &observation.live, outcome, electing)
            .await?;
        let (may_act, done) = (may_act?, done?);
        if !is_reported {
            return Ok(NextReconcileTiming::Now);
        }
        if !may_act {
            return Ok(NextReconcileTiming::In(DISABLE_AUTH_RETRY_DELAY));
        }
        Ok(self.schedule_next_round(&plan, done, &state, electing))
    }

    /// Computes the plan, subject to the operator-wide limits on concurrent restarts and scheduled backups.
    ///
    /// After an operator upgrade, only a few clusters may restart members at once. If the plan contains such a restart,
    /// this also reserves one of those rollout slots for the cluster, and returns the restart with the plan.
    fn plan_with_concurrency_limits(
        &self,
        observed: &mut Observed,
    ) -> (Plan, Option<PendingRestartAfterOperatorUpgrade>) {
        let (context, desired) = (self.context, self.desired);
        // This function must not await: another cluster could take the slot between the check and the reservation.
        let needs_slot = self.needs_rollout_slot(observed);
        observed.is_fleet_rollout = needs_slot;
        if needs_slot {
            observed.fleet_rollout_wait_reason =
                context.memory.rollout.why_upgrade_restart_must_wait(&desired.identity.key());
        }
        let mut plan = plan(desired, observed, context.backend.clock.now());
        self.defer_scheduled_backup(&mut plan, observed);
        debug!(
            cluster = desired.identity.name,
            rule = plan.rule,
            action = plan.action.as_ref().map(Action::name),
            waiting = plan.waiting.as_ref().map(Waiting::name),
            ?plan,
            "planned"
        );
        let restart = needs_slot.then(|| self.reserve_rollout_slot(&plan)).flatten();
        (plan, restart)
    }

    /// Checks that the plan is safe, then runs its auxiliary tasks, such as backups. The check ([`audit`]) is
    /// independent of the planner, so that it can catch planner bugs.
    async fn validate_plan_and_run_tasks(
        &self,
        plan: &Plan,
        observed: &Observed,
    ) -> Result<Vec<BackupTaskResult>, ReconcileFailed> {
        if let Some(finding) = audit(self.desired, observed, plan).into_iter().next() {
            let cluster = &self.desired.identity.name;
            let action = plan.action.as_ref().map_or("no action".to_owned(), Action::to_string);
            let plan = format!("{action} (rule: {})", plan.rule.unwrap_or("none"));
            error!(cluster, %finding, plan, "planner bug (please report): unsafe change skipped");
            return Err(ReconcileFailed::Unsound(finding));
        }
        Ok(self.executor().execute_auxiliary_tasks(&plan.tasks, observed).await?)
    }

    /// Writes the status if it has changed. Returns `false` if this round started from a stale status and must be
    /// repeated.
    async fn write_status_unless_stale(
        &mut self,
        plan: &Plan,
        observed: &Observed,
        live: &LiveObjects,
        outcome: &ActionOutcome,
        electing: bool,
    ) -> Result<bool, ReconcileFailed> {
        let (context, desired) = (self.context, self.desired);
        if let Some(status) = context.memory.take_status_written_in_background(self.cluster) {
            self.progress.written = status;
            return Ok(false);
        }
        let now = context.backend.clock.now();
        let status = if electing {
            report::status_during_possible_election(desired, observed, now)
        } else {
            report::compute_status(desired, observed, plan, outcome, now)
        };
        let status =
            with_pending_source_condition(status, &observed.status, self.cluster, context, now);
        let status = drop_fields_unknown_to_crd(context, status);
        let metrics = &context.options.metrics;
        metrics.record_observation(desired, observed, plan, &status);
        let continues =
            matches!(outcome, ActionOutcome::Done(_)) && !self.repeats_last_action(outcome);
        let can_wait = continues
            && report::is_equal_ignoring_progressing_text(&self.progress.written, &status);
        let just_written = context.memory.time_since_status_write(self.cluster);
        self.progress.status_is_due =
            report::differ_only_in_messages(&self.progress.written, &status)
                && just_written.is_some_and(|age| age < MIN_STATUS_WRITE_INTERVAL);
        let has_new_members = has_new_cluster_id_or_members(&self.progress.written, &status);
        if !has_new_members {
            context.memory.set_status_annotated_on_pvcs(self.cluster, None);
        }
        let may_skip = status == self.progress.written || can_wait || self.progress.status_is_due;
        if may_skip || !self.executor().can_record_observations().await? {
            return Ok(true);
        }
        if self.reload_status_if_stale().await? {
            return Ok(false);
        }
        let status = self.keep_rejection_if_request_is_outdated(status).await?;
        // A user who sees this status may delete the cluster at once, and a new cluster adopts what the PVCs record.
        if observed.refused_write.is_none() && has_new_members {
            context.memory.set_status_annotated_on_pvcs(self.cluster, Some(&status));
            if let Err(failed) = self.executor().reconcile_pvc_ownership(live, &status).await {
                let error = error_chain_to_string(&failed);
                debug!(error, "failed to annotate a PVC; the next reconcile retries");
            }
        }
        self.write_status(status).await?;
        context.memory.set_status_annotated_on_pvcs(self.cluster, None);
        Ok(true)
    }

    /// Keeps the rejection in `status.restore` if the API server has its request and the cache is outdated. Without its
    /// rejection, that request would start once the cache has caught up.
    async fn keep_rejection_if_request_is_outdated(
        &self,
        mut status: EtcdClusterStatus,
    ) -> Result<EtcdClusterStatus, WriteFailed> {
        let (executor, stored) = (self.executor(), self.progress.written.restore.as_ref());
        if let Some(rejection) = stored.filter(|it| it.phase == RestorePhase::Rejected)
            && !executor.is_spec_current().await?
            && executor.read_live_restore_request().await? == rejection.request
        {
            status.restore = Some(rejection.clone());
        }
        Ok(status)
    }

    /// Checks the plan's preconditions, applies the Kubernetes objects and performs the plan's action.
    async fn execute_plan(
        &self,
        plan: &Plan,
        observation: &mut ReconcileObservation,
    ) -> Result<ActionOutcome, ReconcileFailed> {
        let (executor, observed) = (self.executor(), &observation.observed);
        if self.desired.paused {
            // A pause cancels the restart or removal for which a member was drained.
            executor.undrain_members(plan, observed).await;
            return Ok(self.execute_and_record(plan.action.clone(), plan, observed).await?);
        }
        let preconditions = plan.preconditions_for_lowering_replicas(self.desired, observed);
        if executor.check_preconditions(preconditions, Instant::now(), observed).await?.is_err() {
            return Ok(ActionOutcome::Nothing);
        }
        if let Some(step) = &plan.seeding {
            match executor.execute_seed_pod_step(step, observed).await {
                // A leftover seed pod must not block the members.
                Err(failed) if observed.status.cluster_id.is_some() => {
                    warn!(
                        error = error_chain_to_string(&failed),
                        "failed to delete the temporary pod that initialized a member's data \
                         directory"
                    );
                }
                done => done?,
            }
        }
        executor.undrain_members(plan, observed).await;
        // The rejected object may belong to the member that is being removed.
        let leaves = matches!(plan.action, Some(Action::RemoveMember { .. }));
        let is_rejected = |failed: &WriteFailed| failed.wait_reason_if_permanent().is_some();
        let refused = match executor.apply_objects(plan, observed, &observation.live).await {
            Err(failed) if leaves && is_rejected(&failed) => None,
            // A rejected Service must not block changes to members.
            Err(failed) if is_rejected(&failed) && failed.is_for_resource_kind("Service") => {
                Some(failed)
            }
            declared => {
                declared?;
                None
            }
        };
        if let Some(fields) = executor.taken_out.get() {
            events::report_removed_pod_template_fields(self.context, self.cluster, fields).await;
        }
        if let Some(step) = &plan.restoring {
            if let Err(why) = executor.execute_restore_step(step, observed).await? {
                let reason = error_chain_to_string(&why);
                let cluster = &self.desired.identity.name;
                debug!(cluster, ?step, reason, "restore step deferred");
            }
            return Ok(ActionOutcome::Nothing);
        }
        let outcome = self.execute_action_with_fallback(plan, &mut observation.observed).await?;
        match refused.filter(|_| matches!(outcome, ActionOutcome::Nothing)) {
            Some(failed) => Err(failed.into()),
            None => Ok(outcome),
        }
    }

    /// Executes the plan's action, and also its fallback if the action may stay blocked. Returns the outcome of the
    /// action, so that the status keeps saying what blocks it. Records a rejected fallback in `observed`.
    async fn execute_action_with_fallback(
        &self,
        plan: &Plan,
        observed: &mut Observed,
    ) -> Result<ActionOutcome, WriteFailed> {
        let outcome = self.execute_and_record(plan.action.clone(), plan, observed).await;
        let may_stay_blocked = match &outcome {
            Ok(ActionOutcome::NotNow { why, .. }) => !why.is_brief(),
            Ok(_) => false,
            Err(failed) => failed.request_and_message_if_not_transient().is_some(),
        };
        let fallback = plan.fallback_action.clone().filter(|_| may_stay_blocked);
        let fallback = self.execute_and_record(fallback, plan, observed).await;
        if let Ok(ActionOutcome::NotNow {
            why: ActionDeferralReason::VolumeNotGrown(why), ..
        }) = &fallback
        {
            observed.refused_expansion = Some(why.clone());
        }
        let outcome = outcome?;
        fallback?;
        Ok(outcome)
    }

    async fn execute_and_record(
        &self,
        action: Option<Action>,
        plan: &Plan,
        observed: &Observed,
    ) -> Result<ActionOutcome, WriteFailed> {
        let Self { context, cluster, desired, .. } = *self;
        let (began, metrics) = (Instant::now(), &context.options.metrics);
        let outcome = self.executor().execute_action_of_plan(action, plan, observed).await?;
        match &outcome {
            ActionOutcome::Nothing
            | ActionOutcome::NotNow { why: ActionDeferralReason::Draining { .. }, .. } => {}
            ActionOutcome::Done(action) => {
                metrics.record_action(action.event_reason(), began.elapsed());
                events::log_action_and_publish_event(context, cluster, desired, action).await;
            }
            ActionOutcome::NotNow { action, why } => {
                metrics.count_error(why.label());
                let reason = error_chain_to_string(why);
                debug!(cluster = self.desired.identity.name, %action, reason, "action deferred");
            }
        }
        Ok(outcome)
    }
}
