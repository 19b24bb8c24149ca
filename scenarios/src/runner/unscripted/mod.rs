//! Runs unscripted (randomly generated) scenarios, whose actions may overlap in any way.
//!
//! An action that is impossible in the current state is skipped. [`crate::checks::oracles`] verifies the result.
//!
//! Test clients keep running through quorum loss. They stop during operations that may lose writes, such as a restore,
//! and then restart with an empty request log. One extra client never stops, so that lost writes are still detected
//! (see `client::write_ledger`).

mod advice;
mod expect;
mod requests;
mod steps;

use std::{sync::Arc, time::Duration};

use chaos::{Observation, Violation, world::WorldOperationError};
use operator::api::StepAction;

use super::{OBSERVE_INTERVAL, RunFailure, ScenarioRun, StepResult};
use crate::{
    checks::oracles::durability::DataRecoveryRequestKind::Restore,
    client::{
        Cluster, User,
        next_steps::{read_next_steps, recommended_steps},
    },
    report::Verdict,
    scenario::{
        Step, UserAction,
        actions::{
            EffectOnClusterData::{
                Created, Deleted, MembersChange, Recreated, RestoredInPlace, RestoredIntoNewCluster,
            },
            external::DELETE_EXTERNAL_MEMBERS,
            generic::ANNOTATE_CLUSTER,
            maintenance::UPGRADE_NODE,
            manual_changes::DELETE_PVCS,
        },
    },
};

impl ScenarioRun<'_> {
    /// Runs one step of a soak run as an unscripted scenario would, with oracles that start from scratch.
    pub(super) async fn run_unscripted_episode(&mut self, index: usize, step: &Step) -> StepResult {
        self.user.forget_lost_write_detector().await?;
        self.oracles.ledger = Some(self.user.start_lost_write_detector(1));
        self.is_unscripted = true;
        self.run_step(index, step).await?;
        self.is_unscripted = false;
        if std::mem::take(&mut self.oracles).is_abandoned {
            let why = "the soak run cannot continue, because the cluster needs a step that the \
                       simulated user cannot take. See the `skipped` lines";
            return Err(RunFailure::new(Verdict::Undecided, why.to_owned()));
        }
        Ok(())
    }

    /// Performs a user action, or skips it if the cluster's state does not allow it.
    pub(super) async fn perform_user_action_if_allowed(
        &mut self,
        action: &UserAction,
    ) -> StepResult {
        // Generated manifests must not reach a shared namespace.
        self.user.require_own_namespace("run an `unscripted` scenario")?;
        if action.matches_definition(&ANNOTATE_CLUSTER) {
            let value = self.expand_placeholders(action.annotation_value()).await?;
            let key = action.annotation_key();
            let typed = StepAction::Annotate { key: key.to_owned(), value: Some(value.clone()) };
            let steps = read_next_steps(&self.oracles.object);
            let is_advised = recommended_steps(&steps).any(|it| it.actions.contains(&typed));
            self.annotate_and_track_request(key, &value, is_advised).await?;
            return self.observe_and_check_invariants().await;
        }
        if action.matches_definition(&UPGRADE_NODE) {
            return Box::pin(self.upgrade_node(action)).await;
        }
        match action.row.data {
            Deleted => {
                self.clients.stop_traffic().await;
                self.checks.disruptions.cluster_deleted_at = Some(self.user.elapsed());
            }
            RestoredInPlace => self.track_recovery_request(Restore, action.to_string(), None).await,
            MembersChange => {
                self.checks.disruptions.record_resize(self.last.as_ref(), self.user.elapsed())
            }
            _ if action.matches_definition(&DELETE_PVCS)
                || action.matches_definition(&DELETE_EXTERNAL_MEMBERS) =>
            {
                self.record_data_destroyed()
            }
            _ => {}
        }
        let act = async |user: &User, cluster: &Cluster| {
            (action.row.perform)(user, cluster, action).await
        };
        let is_done = self.try_action_or_record_skip(action, act).await?;
        if matches!(action.row.data, Created | Recreated | RestoredIntoNewCluster) {
            let is_rejected = !is_done && self.oracles.spec.was_spec_pruned_by_old_crd();
            self.oracles.rejected_creation = is_rejected.then(|| action.clone());
            if let Some(deleted_at) = self.checks.disruptions.cluster_deleted_at {
                self.oracles.manual_steps.push("recreate the cluster".to_owned());
                self.clients.stats.outages.add_reaction(deleted_at..self.user.elapsed());
            }
            self.track_recreated_cluster().await?;
            let rate = self.scenario.traffic.map_or(1, |it| it.puts);
            self.oracles.ledger.get_or_insert_with(|| self.user.start_lost_write_detector(rate));
        }
        self.observe_and_check_invariants().await
    }

    /// A drain can take minutes, so the observations and checks go on.
    async fn upgrade_node(&mut self, action: &UserAction) -> StepResult {
        let (user, scenario) = (self.user, self.scenario);
        let mut upgrade = (action.row.perform)(user, &scenario.cluster, action);
        let result = loop {
            tokio::select! {
                biased;
                result = &mut upgrade => break result,
                () = user.sleep_for(OBSERVE_INTERVAL) => {}
            }
            self.advance_time(Duration::ZERO).await?;
            self.observe_and_check_invariants().await?;
        };
        match result {
            Ok(()) => self.record_data_destroyed(),
            Err(error @ WorldOperationError::Kubernetes { .. }) => {
                self.record_skipped_line(action, &error.to_string());
            }
            Err(error) => return Err(error.into()),
        }
        self.observe_and_check_invariants().await
    }

    /// Runs `action` and returns whether it succeeded. A Kubernetes or etcd error does not fail the run. Instead, the
    /// action is reported as skipped, under the given `description`.
    async fn try_action_or_record_skip(
        &mut self,
        description: &impl ToString,
        action: impl AsyncFn(&User, &Cluster) -> Result<(), WorldOperationError>,
    ) -> Result<bool, RunFailure> {
        use WorldOperationError::{Etcd, Kubernetes};
        let done = self.with_api_retries(async |user, cluster| match action(user, cluster).await {
            Err(error @ (Kubernetes { .. } | Etcd(_))) => Ok(Some(error)),
            other => other.map(|()| None),
        });
        let error = done.await?;
        if let Some(error) = &error {
            self.record_skipped_line(description, &error.to_string());
        }
        Ok(error.is_none())
    }

    pub(super) async fn check_oracles(
        &mut self,
        observed: &Observation,
    ) -> Result<Vec<Violation>, RunFailure> {
        let object = self
            .with_api_retries(async |user, cluster| user.read_cluster_json(&cluster.name).await);
        self.oracles.object = object.await?.unwrap_or_default();
        self.record_if_ready(observed);
        let has_fault = self.faults.has_disturbing_fault(self.user.elapsed());
        let violations = self.oracles.check_observation(observed, has_fault, self.user.now());
        // The invariants accept one new cluster ID per count, and a restore may start long after its request.
        self.checks.disruptions.allowed_cluster_id_changes +=
            u32::from(self.oracles.requests.has_pending_restore());
        let is_serving = self.oracles.has_recent_acknowledged_write(observed.at);
        let is_there = observed.resource.is_some() || !observed.external_pods.is_empty();
        if is_serving && is_there && !self.oracles.requests.may_still_discard_writes() {
            self.clients.resume();
        }
        Ok(violations)
    }

    fn record_if_ready(&self, observed: &Observation) {
        let is_ready = observed.resource.as_ref().is_some_and(|it| {
            it.condition_status("Ready") == Some(true)
                && it.observed_generation == Some(it.generation)
                && self.oracles.object["metadata"]["generation"] == it.generation
                && it.wanted > 0
        });
        if is_ready && !self.faults.is_spec_pruned() {
            *self.user.last_ready_cluster.lock() = Some(Arc::clone(&self.oracles.object));
        }
    }

    async fn expand_placeholders(&mut self, text: &str) -> Result<String, RunFailure> {
        self.with_api_retries(async |user, cluster| {
            user.expand_placeholders(&cluster.name, text).await
        })
        .await
    }

    fn record_data_destroyed(&mut self) {
        self.checks.disruptions.data_destroyed_at = Some(self.user.elapsed());
        self.oracles.record_etcd_data_destroyed();
    }
}
