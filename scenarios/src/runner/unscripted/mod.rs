//! Runs unscripted (randomly generated) scenarios, whose actions may overlap in any way.
//!
//! An action that is impossible in the current state is skipped. [`crate::checks::oracles`] verifies the result.
//!
//! Test clients keep running through quorum loss. They stop during operations that may lose writes, such as a restore,
//! and then restart with an empty request log. One extra client never stops, so that lost writes are still detected
//! (see `client::write_ledger`).

mod expect;
mod requests;

use chaos::{Observation, Violation, world::WorldOperationError};

use super::{RunFailure, ScenarioRun, StepResult};
use crate::{
    checks::oracles::{
        durability::DataRecoveryRequestKind::Restore, evidence::has_completed_backup,
    },
    client::{
        Cluster, User,
        recommended_commands::{
            self,
            RecommendedKubectlCommand::{self, Annotate, Delete},
        },
    },
    inputs::placeholder,
    report::{TimelineEntrySource, Verdict, run::DiagramMarkerKind},
    scenario::{
        Step, UserAction,
        actions::{
            EffectOnClusterData::{
                Created, Deleted, MembersChange, Recreated, RestoredInPlace, RestoredIntoNewCluster,
            },
            external::DELETE_EXTERNAL_MEMBERS,
            generic::ANNOTATE_CLUSTER,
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
        if std::mem::take(&mut self.oracles).dead_end.is_some() {
            let why = "the soak run cannot continue, because an episode has left the cluster in a \
                       state that the operator cannot repair. See the `skipped` lines";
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
            let typed = Annotate { key: key.to_owned(), value: value.clone() };
            let is_advised = self.is_recommended_by_status(&typed);
            self.annotate_and_track_request(key, &value, is_advised).await?;
            return self.observe_and_check_invariants().await;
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
            self.oracles.is_creation_rejected =
                !is_done && self.oracles.spec.was_spec_pruned_by_old_crd();
            let is_recreated = self.checks.disruptions.cluster_deleted_at.is_some();
            self.oracles
                .manual_steps
                .extend(is_recreated.then(|| "recreate the cluster".to_owned()));
            self.track_recreated_cluster().await?;
            let rate = self.scenario.traffic.map_or(1, |it| it.puts);
            self.oracles.ledger.get_or_insert_with(|| self.user.start_lost_write_detector(rate));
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
        let has_fault = !self.faults.has_no_active_faults();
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

    /// Runs the `kubectl` command that a status condition recommends, as a user would. Does nothing until the user's
    /// configured reaction time has passed.
    pub(super) async fn run_recommended_command(&mut self) -> StepResult {
        let resource = self.last.as_ref().and_then(|observed| observed.resource.as_ref());
        let Some(resource) = resource else { return Ok(()) };
        let Some(due) = self.user.take_due_recommended_command(resource) else { return Ok(()) };
        let is_current = self.is_recommended_by_status(&due);
        match &due {
            Annotate { key, value } => {
                if value.contains(placeholder::BACKUP_NAME_PLACEHOLDER)
                    && !self.last.as_ref().is_some_and(has_completed_backup)
                {
                    return Ok(());
                }
                let value = self.expand_placeholders(value).await?;
                let command = self.log_recommended_command(format!("annotate {key}={value}"));
                let prepare = async |user: &User, _: &Cluster| {
                    user.prepare_external_members_for_approval(key).await
                };
                self.try_action_or_record_skip(&command, prepare).await?;
                self.annotate_and_track_request(key, &value, is_current).await
            }
            Delete(objects) => {
                self.record_data_destroyed();
                for (kind, name) in objects {
                    let command = self.log_recommended_command(format!("delete {kind} {name}"));
                    let delete =
                        async |user: &User, _: &Cluster| user.delete_object(kind, name).await;
                    self.try_action_or_record_skip(&command, delete).await?;
                }
                Ok(())
            }
        }
    }

    fn is_recommended_by_status(&self, command: &RecommendedKubectlCommand) -> bool {
        let resource = self.last.iter().flat_map(|observed| &observed.resource);
        resource.flat_map(recommended_commands::recommended_commands).any(|it| it == *command)
    }

    async fn expand_placeholders(&mut self, text: &str) -> Result<String, RunFailure> {
        self.with_api_retries(async |user, cluster| {
            user.expand_placeholders(&cluster.name, text).await
        })
        .await
    }

    fn log_recommended_command(&mut self, command: String) -> String {
        self.oracles.manual_steps.push(command.clone());
        let what = format!("follows the advice in the status: {command}");
        self.events.add(TimelineEntrySource::User, format!("user: {what}"));
        self.events.mark(DiagramMarkerKind::User, what, None);
        command
    }

    fn record_data_destroyed(&mut self) {
        self.checks.disruptions.data_destroyed_at = Some(self.user.elapsed());
        self.oracles.record_etcd_data_destroyed();
    }
}
