//! Polls the final expectations of an unscripted (randomly generated) scenario; see [`Oracle`].

use std::{collections::BTreeSet, time::Duration};

use chaos::json_path;
use operator::api::DEFAULT_REPLACE_MEMBER_AFTER;
use serde_json::{Value, json};

use super::{RunFailure, ScenarioRun, StepResult, advice::Deliberation};
use crate::{
    checks::{
        oracles::{
            evidence::ClusterEvidence,
            final_checks::{
                ExpectationProgress::{self, Done, Waiting},
                check_same_objects, diagnose_ignored_patch,
            },
            spec,
        },
        room::{Room, has_member_without_node_for_volume},
    },
    client::{
        effective_spec::opt_out_of_default_tls, object_fields::FlattenedObjectFields,
        second_cluster_name,
    },
    inputs::{INPUT_TABLE, YamlFlowMapping},
    report::{TimelineEntrySource, Verdict},
    runner::expect::expectation_timeout_failure,
    scenario::{Expectation, Oracle},
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

impl ScenarioRun<'_> {
    pub(in crate::runner) async fn check_oracle_expectation(
        &mut self,
        expectation: &Expectation,
        oracle: &Oracle,
    ) -> StepResult {
        if let Some(creation) =
            self.oracles.rejected_creation.take_if(|_| self.oracles.object.is_null())
        {
            Box::pin(self.perform_user_action_if_allowed(&creation)).await?;
        }
        match oracle {
            _ if self.oracles.is_abandoned => {
                let why = "an earlier check was skipped, so this one cannot run either. For the \
                     cause, see the earlier `skipped` lines";
                self.skip_expectation(expectation, why);
                Ok(())
            }
            _ if self.oracles.rejected_creation.is_some() && self.evidence().is_err() => {
                let why = "the API server rejected the creation of the cluster";
                self.skip_expectation(expectation, why);
                Ok(())
            }
            Oracle::Recovers => self.check_cluster_recovers(expectation).await,
            Oracle::Converges => {
                self.poll_until_done(expectation, async |run| Ok(run.evidence()?.check_converged()))
                    .await
            }
            Oracle::BackupSucceeds => self.check_backup_succeeds(expectation).await,
            Oracle::EditHasEffect(patch) => self.check_patch_has_effect(expectation, patch).await,
            Oracle::SameAsNew => self.check_objects_match_fresh_cluster(expectation).await,
        }
    }

    fn skip_expectation(&mut self, expectation: &Expectation, reason: &str) {
        self.oracles.has_skipped_check = true;
        self.record_skipped_line(expectation, reason);
    }

    async fn poll_until_done(
        &mut self,
        expectation: &Expectation,
        progress: impl AsyncFn(&mut Self) -> Result<ExpectationProgress, RunFailure>,
    ) -> StepResult {
        let mut deadline = self.user.elapsed() + expectation.max_check_duration();
        let (mut advice, mut has_waited_for_replacement) = (Deliberation::default(), false);
        loop {
            self.observe_and_check_invariants().await?;
            let Waiting(missing) = progress(self).await? else { return Ok(()) };
            if self.take_due_deliberate_step(&mut advice).await? {
                deadline = self.user.elapsed() + expectation.max_check_duration();
            }
            if self.oracles.is_abandoned {
                self.skip_expectation(expectation, "the user could not take the advised step");
                return Ok(());
            }
            if self.user.elapsed() >= deadline && !has_waited_for_replacement {
                has_waited_for_replacement = true;
                deadline += self.delay_before_replacement().unwrap_or_default();
            }
            if self.user.elapsed() >= deadline {
                let mut failure = expectation_timeout_failure(expectation, &missing);
                failure.reason.extend(advice.objections.iter().map(|it| format!(". {it}")));
                return Err(failure);
            }
            self.advance_time_with_observe_interval(POLL_INTERVAL, POLL_INTERVAL).await?;
        }
    }

    /// Returns how long the spec lets the operator wait for a member's node, if no usable node can mount its volume.
    fn delay_before_replacement(&self) -> Option<Duration> {
        let objects = self.user.read_objects_for_fact_checks(&self.scenario.cluster.name)?;
        let delay = self.last.as_ref()?.resource.as_ref()?.replaces_member_after;
        has_member_without_node_for_volume(&objects)
            .then_some(delay.unwrap_or(DEFAULT_REPLACE_MEMBER_AFTER.unsigned_abs()))
    }

    pub(super) fn evidence_with_objects(&self) -> Result<ClusterEvidence<'_>, RunFailure> {
        let objects = self.user.read_objects_for_fact_checks(&self.scenario.cluster.name);
        Ok(ClusterEvidence { objects, ..self.evidence()? })
    }

    pub(super) fn evidence(&self) -> Result<ClusterEvidence<'_>, RunFailure> {
        let seen =
            self.last.as_ref().and_then(|observed| Some((observed, observed.resource.as_ref()?)));
        let reason = "the EtcdCluster does not exist, so there is nothing to check".to_owned();
        let (observed, resource) = seen.ok_or(RunFailure::new(Verdict::Crash, reason))?;
        let last_ready = self.user.last_ready_cluster.lock().clone();
        Ok(ClusterEvidence {
            oracles: &self.oracles,
            observed,
            resource,
            has_mesh: self.scenario.surroundings.environment.denies_metrics
                && !self.oracles.has_opened_mesh,
            objects: None,
            has_etcd_user: *self.user.has_created_etcd_user.lock(),
            has_been_ready: last_ready.is_some_and(|it| it["metadata"]["uid"] == *resource.uid),
            member_ids_with_data: Box::new(|pod| self.user.member_ids_with_data(pod)),
            member_ids_with_intact_volume: Box::new(|pod| {
                self.user.member_ids_with_intact_volume(pod)
            }),
            has_bit_flip: Box::new(|pod| self.user.pod_has_bit_flip(pod)),
        })
    }

    async fn check_cluster_recovers(&mut self, expectation: &Expectation) -> StepResult {
        let began = self.user.elapsed();
        self.poll_until_done(expectation, async |run| {
            let evidence = run.evidence()?;
            if let Some(progress) = evidence.find_unrecovered_members() {
                return Ok(progress);
            }
            let is_served = run.oracles.last_acked_write_sent_at() > Some(began)
                && run.user.can_new_client_read().await;
            Ok(evidence.check_available(is_served))
        })
        .await
    }

    async fn check_backup_succeeds(&mut self, expectation: &Expectation) -> StepResult {
        if !INPUT_TABLE.has_simulated_backup_store(&self.oracles.object["spec"]) {
            let why = "spec.backup.store is not set, or names a store that does not exist in the \
                 simulator";
            self.skip_expectation(expectation, why);
            return Ok(());
        }
        // The manual asks the user to leave room for a backup pod, which requests a member's resources.
        self.make_room_for(1).await?;
        let name = format!("check-{}", self.user.elapsed().as_millis());
        let backup = YamlFlowMapping::from(json!({
            "apiVersion": "etcd.etcd.io/v1alpha1", "kind": "EtcdBackup", "metadata": {"name": name},
            "spec": {"clusterRef": {"name": self.scenario.cluster.name}},
        }));
        self.with_api_retries(async |user, cluster| {
            user.apply_manifest(&cluster.name, &backup).await
        })
        .await?;
        self.poll_until_done(expectation, async |run| {
            Ok(run.evidence()?.check_backup_completed(&name))
        })
        .await
    }

    async fn read_owned_objects(
        &mut self,
        cluster: &Value,
    ) -> Result<FlattenedObjectFields, RunFailure> {
        self.with_api_retries(async |user, _| user.read_fields_of_owned_objects(cluster).await)
            .await
    }

    /// Reads the sizes of the PVCs of `cluster`, and the Kubernetes objects that `cluster` owns. The effect of any spec
    /// edit is visible in one of the two.
    async fn read_pvc_sizes_and_owned_objects(
        &mut self,
        cluster: &Value,
    ) -> Result<(BTreeSet<String>, FlattenedObjectFields), RunFailure> {
        let sizes =
            self.with_api_retries(async |user, it| user.read_pvc_sizes(&it.name).await).await?;
        Ok((sizes, self.read_owned_objects(cluster).await?))
    }

    async fn check_patch_has_effect(
        &mut self,
        expectation: &Expectation,
        patch: &YamlFlowMapping,
    ) -> StepResult {
        let cluster = self.oracles.object.clone();
        let mut patched = cluster["spec"].clone();
        json_patch::merge(&mut patched, patch.value());
        if patched == cluster["spec"] {
            self.skip_expectation(expectation, "the spec already has these values");
            return Ok(());
        }
        let before = self.read_pvc_sizes_and_owned_objects(&cluster).await?;
        let what = format!("user: patch the spec with {patch}");
        self.events.add(TimelineEntrySource::User, what);
        self.checks.disruptions.record_resize(self.last.as_ref(), self.user.elapsed());
        self.with_api_retries(async |user, cluster| user.patch_spec(&cluster.name, patch).await)
            .await?;
        self.poll_until_done(expectation, async |run| {
            let is_rejected = spec::spec_rejection(&run.oracles.object).is_some();
            if is_rejected || run.read_pvc_sizes_and_owned_objects(&cluster).await? != before {
                return Ok(Done);
            }
            Ok(diagnose_ignored_patch(patch.value()))
        })
        .await
    }

    /// Adds nodes until there is room for `more` pods of a member's size beside the cluster.
    async fn make_room_for(&mut self, more: usize) -> StepResult {
        let evidence = self.evidence_with_objects()?;
        let needed = evidence.resource.wanted as usize + more;
        let room = evidence.objects.as_ref().map_or(needed, |it| Room::new(it).total());
        drop(evidence);
        for _ in room..needed {
            self.add_node_for(None).await?;
        }
        Ok(())
    }

    async fn check_objects_match_fresh_cluster(&mut self, expectation: &Expectation) -> StepResult {
        let (edited, name) =
            (self.oracles.object.clone(), second_cluster_name(&self.scenario.cluster.name));
        let mut spec = edited["spec"].clone();
        json_path::remove(&mut spec, "bootstrap");
        opt_out_of_default_tls(&mut spec);
        // An anti-affinity rule selects the pods of its own cluster by name.
        let label = |name: &str| format!(r#""app.kubernetes.io/instance":"{name}""#);
        let spec = spec.to_string().replace(&label(&self.scenario.cluster.name), &label(&name));
        let spec: Value = serde_json::from_str(&spec).unwrap_or_default();
        let manifest = YamlFlowMapping::from(json!({
            "apiVersion": edited["apiVersion"], "kind": edited["kind"], "metadata": {"name": name}, "spec": spec,
        }));
        let size = self.evidence()?.resource.wanted as usize;
        self.make_room_for(size).await?;
        self.with_api_retries(async |user, _| user.apply_manifest(&name, &manifest).await).await?;
        self.poll_until_done(expectation, async |run| {
            let new =
                run.with_api_retries(async |user, _| user.read_cluster_json(&name).await).await?;
            let Some(new) = new.filter(|it| it["status"]["phase"] == "Running") else {
                return Ok(Waiting(
                    "the check created a second cluster for comparison, but that cluster has not \
                     reached phase Running"
                        .to_owned(),
                ));
            };
            let edited = run.read_owned_objects(&edited).await?;
            let new = run.read_owned_objects(&new).await?;
            Ok(check_same_objects(&edited, &new))
        })
        .await
    }
}
