//! Checks the final expectations of an unscripted (randomly generated) scenario; see [`Oracle`].

use std::{collections::BTreeSet, time::Duration};

use chaos::{
    Observation, json_path,
    observation::{ObservedCluster, ObservedPod},
};
use operator::{cluster::identity::RESTORE_ANNOTATION, plan::STOP_EXTERNAL_MEMBERS_ADVICE};
use serde_json::{Value, json};

use self::ExpectationProgress::{DeadEnd, Done, Waiting};
use super::{
    RunFailure, ScenarioRun, StepResult,
    dead_end::DeadEndKind::{self, *},
    state::{degraded_reason, parse_major_minor},
};
use crate::{
    checks::oracles::spec,
    client::{object_fields::FlattenedObjectFields, recommended_commands, second_cluster_name},
    inputs::{INPUT_TABLE, YamlFlowMapping},
    report::{TimelineEntrySource, Verdict},
    runner::expect::expectation_timeout_failure,
    scenario::{Expectation, Oracle},
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// How long an expectation must seem impossible to meet before it is skipped. After quorum loss, the operator waits one
/// minute before it recommends a recovery, so this period must be longer.
const UNMEETABLE_EXPECTATION_GRACE_PERIOD: Duration = Duration::from_secs(150);

const NO_QUORUM_REASONS: [&str; 3] = ["QuorumLost", "MembershipUnknown", "Recovering"];

const NO_BACKUP_STORE_FOR_VERSION_CHANGE_ERROR: &str = "the requested change of etcd version needs a backup \
    first, and the store in spec.backup.store does not exist in the simulator";

enum ExpectationProgress {
    Done,
    /// The expectation is not met yet. The text says what is still missing.
    Waiting(String),
    /// The expectation is impossible to meet and the operator is not to blame, as when all copies of the data are lost.
    DeadEnd(DeadEndKind, String),
}

impl ScenarioRun<'_> {
    pub(in crate::runner) async fn check_oracle_expectation(
        &mut self,
        expectation: &Expectation,
        oracle: &Oracle,
    ) -> StepResult {
        match oracle {
            _ if self.oracles.dead_end.is_some() => {
                let why = "an earlier check was skipped, so this one cannot run either. For the \
                     cause, see the earlier `skipped` lines";
                self.record_skipped_line(expectation, why);
                Ok(())
            }
            _ if self.oracles.is_creation_rejected
                && self.last_observation_and_cluster().is_err() =>
            {
                let why = "the API server rejected the creation of the cluster";
                self.record_skipped_line(expectation, why);
                Ok(())
            }
            Oracle::Recovers => self.check_cluster_recovers(expectation).await,
            Oracle::Converges => self.check_converges(expectation).await,
            Oracle::BackupSucceeds => self.check_backup_succeeds(expectation).await,
            Oracle::EditHasEffect(patch) => self.check_patch_has_effect(expectation, patch).await,
            Oracle::SameAsNew => self.check_objects_match_fresh_cluster(expectation).await,
        }
    }

    async fn poll_until_done(
        &mut self,
        expectation: &Expectation,
        progress: impl AsyncFn(&mut Self) -> Result<ExpectationProgress, RunFailure>,
    ) -> StepResult {
        let deadline = self.user.elapsed() + expectation.max_check_duration();
        let mut dead_end_since = None;
        loop {
            self.observe_and_check_invariants().await?;
            let now = self.user.elapsed();
            match progress(self).await? {
                Done => return Ok(()),
                DeadEnd(kind, why) => {
                    let since = *dead_end_since.get_or_insert(now);
                    if now >= since + UNMEETABLE_EXPECTATION_GRACE_PERIOD {
                        let why = format!("{why}. The check counts as untested, not as failed");
                        self.record_skipped_line(expectation, &why);
                        self.oracles.dead_end = Some(kind);
                        return Ok(());
                    }
                }
                Waiting(missing) if now >= deadline => {
                    return Err(expectation_timeout_failure(expectation, &missing));
                }
                Waiting(_) => dead_end_since = None,
            }
            self.advance_time_with_observe_interval(POLL_INTERVAL, POLL_INTERVAL).await?;
        }
    }

    fn last_observation_and_cluster(&self) -> Result<(&Observation, &ObservedCluster), RunFailure> {
        let seen =
            self.last.as_ref().and_then(|observed| Some((observed, observed.resource.as_ref()?)));
        let reason = "the EtcdCluster does not exist, so there is nothing to check".to_owned();
        seen.ok_or(RunFailure::new(Verdict::Crash, reason))
    }

    async fn check_cluster_recovers(&mut self, expectation: &Expectation) -> StepResult {
        let began = self.user.elapsed();
        self.poll_until_done(expectation, async |run| {
            let (observed, resource) = run.last_observation_and_cluster()?;
            if let Some(dead_end) = run.dead_end_if_corruption_is_inconclusive(observed, resource) {
                return Ok(dead_end);
            }
            // While it rejects the spec, the operator does not finish a resize or a join. Nor does it finish a join
            // before an edit that waits for the maintenance window.
            let join_waits = !observed.external_pods.is_empty()
                && observed.pods.len() == resource.wanted as usize
                && resource.conditions.iter().any(|it| it.reason == "OutsideWindow");
            // An unfinished join can leave a learner, and a learner's pod is never ready.
            let mut unready = observed.pods.iter().filter(|pod| !pod.ready);
            let keeps_members = (join_waits || spec::spec_rejection(&run.oracles.object).is_some())
                && unready.all(|pod| {
                    !observed.external_pods.is_empty() && pod.member.as_ref().is_some_and(|it| it.learner)
                });
            if !keeps_members
                && observed.check_voters_healthy_and_agreeing(resource.wanted).is_err()
            {
                return Ok(run.diagnose_unmet_expectation(observed, resource));
            }
            let needs_copy_by_hand = observed.pods.iter().all(|pod| pod.volume_going)
                && run.needs_manual_snapshot(resource);
            let is_served = run.oracles.last_acked_write_sent_at() > Some(began)
                && run.user.can_new_client_read().await;
            Ok(match (is_served, resource.condition_status("Available")) {
                (true, Some(true)) => Done,
                (true, _) if keeps_members && has_only_learners(observed) => DeadEnd(ImpossibleJoin, format!( "the operator cannot finish joining the external cluster until {}",
                    if join_waits {
                        "it has rolled out a spec change. That rollout waits for the maintenance \
                         window"
                    } else {
                        "the user corrects the rejected spec"
                    }
                )),
                (true, _) => waiting_on_stuck_operator(resource),
                (false, _) if needs_copy_by_hand => {
                    DeadEnd(ManualRecovery, "all PVCs are terminating, and there is no backup".to_owned())
                }
                (false, _) => Waiting(
                    "client requests fail, although all members report the same member list"
                        .to_owned(),
                ),
            })
        })
        .await
    }

    /// Whether there is no backup, and the status asks the user to save a snapshot by hand.
    fn needs_manual_snapshot(&self, resource: &ObservedCluster) -> bool {
        !self.has_completed_backup()
            && recommended_commands::mentions_manual_step(resource, "`etcdctl snapshot save`")
    }

    fn diagnose_unmet_expectation(
        &self,
        observed: &Observation,
        resource: &ObservedCluster,
    ) -> ExpectationProgress {
        self.dead_end_if_corruption_is_inconclusive(observed, resource)
            .or_else(|| self.find_unrecoverable_state(observed, resource))
            .unwrap_or_else(|| waiting_on_stuck_operator(resource))
    }

    /// Returns `DeadEnd` if the operator reports `DataCorrupt` and no clear majority of the voters has the same data.
    /// Only the user can then decide which data is correct.
    fn dead_end_if_corruption_is_inconclusive(
        &self,
        observed: &Observation,
        resource: &ObservedCluster,
    ) -> Option<ExpectationProgress> {
        degraded_reason(resource).filter(|reason| *reason == "DataCorrupt")?;
        let voters = observed.newest_voter_ids()?;
        let is_voter =
            |pod: &&ObservedPod| pod.member.as_ref().is_some_and(|it| voters.contains(&it.id));
        let external = observed.external_pods.iter().filter(is_voter).count();
        let managed = observed.pods.iter().filter(is_voter);
        let corrupt = managed.filter(|pod| self.user.pod_has_bit_flip(pod)).count();
        let intact = voters.len().checked_sub(external + corrupt)?;
        let (larger, smaller) = (intact.max(corrupt), intact.min(corrupt));
        let is_conclusive = larger == voters.len() || larger > voters.len() / 2 && smaller == 1;
        let why = "the members' data differs, and no majority shows which is correct";
        (!is_conclusive).then(|| DeadEnd(InconclusiveCorruption, why.to_owned()))
    }

    /// Whether the user requested a restore that the backup store may be unable to satisfy.
    fn has_restore_that_may_fail(&self, resource: &ObservedCluster) -> bool {
        let (oracles, object) = (&self.oracles, &self.oracles.object);
        let is_bootstrapping_from_backup = object["status"]["clusterID"].is_null()
            && object["spec"]["bootstrap"]["restore"].is_object();
        let is_possible = if is_bootstrapping_from_backup {
            oracles.is_bootstrap_restore_possible
        } else if resource.annotations.contains_key(RESTORE_ANNOTATION) {
            oracles.is_in_place_restore_possible
        } else {
            return false;
        };
        !is_possible
            || oracles.has_lost_backup
            || is_upgrade_skipping_minor_version(object)
            || parse_major_minor(&resource.version) < oracles.newest_release
            || self.needs_client_certificates_to_restore(resource)
    }

    /// Whether the backup may have authentication enabled, the spec does not require client certificates, and the status
    /// tells the user to require them.
    fn needs_client_certificates_to_restore(&self, resource: &ObservedCluster) -> bool {
        let tls = &self.oracles.object["spec"]["tls"];
        let are_required = tls.is_object()
            && tls["mode"].as_str().is_none_or(|mode| mode == "Required")
            && tls["clientCertificates"] != false;
        *self.user.has_created_etcd_user.lock()
            && !are_required
            && recommended_commands::mentions_manual_step(resource, "spec.tls.clientCertificates")
    }

    fn why_join_is_impossible(&self, observed: &Observation) -> Option<&'static str> {
        let spec = &self.oracles.object["spec"];
        let minor = spec["version"].as_str().and_then(parse_major_minor);
        let mut external = observed.external_pods.iter().map(|it| it.member.as_ref());
        let uses_tls = spec["tls"].is_object() && spec["tls"]["mode"] != "Disabled";
        if observed.external_pods.is_empty() || external.clone().any(|it| it.is_none()) {
            Some("an external member is down")
        } else if external.any(|it| it.is_some_and(|it| parse_major_minor(&it.version) != minor)) {
            Some("the spec asks for another minor version than the external members run")
        } else if uses_tls != spec["bootstrap"]["join"]["secretRef"].is_object() {
            Some("the TLS settings differ from those of the external members")
        } else if self.scenario.surroundings.environment.denies_metrics {
            Some("the operator cannot read the external members' metrics")
        } else {
            None
        }
    }

    /// Explains a step that the status rightly leaves to the user, and that the simulated user cannot take.
    fn why_user_must_act(
        &self,
        reason: &str,
        observed: &Observation,
        resource: &ObservedCluster,
    ) -> Option<&'static str> {
        let advises = |step| recommended_commands::mentions_manual_step(resource, step);
        let may_lack_data =
            self.oracles.is_damaged || self.oracles.last_acked_write_sent_at().is_none();
        let has_mesh = self.scenario.surroundings.environment.denies_metrics;
        Some(match reason {
            "EarlierClusterKept" if advises("has no member ID annotation") => {
                "the user must decide about a PVC of the earlier cluster that has no member ID"
            }
            "EarlierClusterKept" if may_lack_data && advises("approve start-empty") => {
                "the approved PVCs never had data, or have lost it"
            }
            "EarlierClusterKept" if advises("Set spec.version to") => {
                "the approved PVCs need another etcd version"
            }
            "QuorumLost" if has_mesh && advises("read its metrics") => {
                "a mesh hides the metrics of the member that has the data"
            }
            "MemberUnhealthy" | "VolumeClaimTerminating"
                if needs_another_node(observed, resource) =>
            {
                "each node runs a member that tolerates no other, and none may restart"
            }
            _ => return None,
        })
    }

    fn find_unrecoverable_state(
        &self,
        observed: &Observation,
        resource: &ObservedCluster,
    ) -> Option<ExpectationProgress> {
        if recommended_commands::mentions_manual_step(
            resource,
            "To start now, approve maintenance-approved-at",
        ) {
            let why = "a relaxed anti-affinity rule takes effect only after a maintenance approval";
            return Some(DeadEnd(ManualRecovery, why.to_owned()));
        }
        let (oracles, reason) = (&self.oracles, fault_reason_besides_corruption(resource)?);
        let cause = match reason {
            "Restoring" | "RestorePending" if self.has_restore_that_may_fail(resource) => Some((
                ImpossibleRestore,
                "the scenario requested a restore from a backup that may be missing, incomplete or \
                 incompatible with the spec. The restore has not finished",
            )),
            "JoinRefused" => self.why_join_is_impossible(observed).map(|it| (ImpossibleJoin, it)),
            _ => self.why_user_must_act(reason, observed, resource).map(|it| (ManualRecovery, it)),
        };
        if let Some((kind, cause)) = cause {
            return Some(DeadEnd(kind, format!("{cause}. See the condition with reason {reason}")));
        }
        let has_external_copy = observed.external_pods.iter().any(|pod| pod.member.is_some());
        if (reason == "QuorumLost" || reason == "MembershipUnknown" && oracles.is_damaged)
            && has_external_copy
            && recommended_commands::mentions_manual_step(resource, STOP_EXTERNAL_MEMBERS_ADVICE)
        {
            let why = "quorum recovery needs the user to stop the external members, which this \
                       test does not do";
            return Some(DeadEnd(ManualRecovery, why.to_owned()));
        }
        let copies = || observed.pods.iter().filter(|pod| self.user.pod_has_etcd_data(pod));
        if reason == "MemberUnhealthy"
            && !has_external_copy
            && self.needs_manual_snapshot(resource)
            && oracles.is_damaged
            && copies().next().is_some()
            && copies().all(|pod| pod.volume_going)
        {
            let why = "all PVCs that hold the data are terminating, and there is no backup. Only \
                 a manual `etcdctl snapshot save` can rescue the data, and this test does not run \
                 it";
            return Some(DeadEnd(ManualRecovery, why.to_owned()));
        }
        let has_lost_quorum = NO_QUORUM_REASONS.contains(&reason);
        let of_this_cluster = format!("/{}", resource.uid);
        let mut backups = observed.backups.iter().filter_map(|it| it.content.as_ref());
        let has_own_backup = backups.any(|it| it.cluster.ends_with(&of_this_cluster));
        if !oracles.is_damaged || has_own_backup || !has_lost_quorum {
            return None;
        }
        self.why_unrecoverable(observed, resource)
    }

    /// Returns why the data cannot be recovered from the members' volumes, or `None` if it can. The reasons are:
    /// - No volume has data, and there is no backup of an earlier cluster with the same name either.
    /// - Only learners or former members have data, and the status recommends restoring the database file of one of
    ///   them. The simulator cannot perform such a restore.
    fn why_unrecoverable(
        &self,
        observed: &Observation,
        resource: &ObservedCluster,
    ) -> Option<ExpectationProgress> {
        let lasting = observed.pods.iter().filter(|pod| !pod.volume_going);
        let copies: Vec<_> = lasting.filter(|pod| self.user.pod_has_etcd_data(pod)).collect();
        if copies.is_empty() {
            let why = "no volume or backup holds the cluster's data";
            return (!self.has_completed_backup()).then(|| DeadEnd(DataLost, why.to_owned()));
        }
        let recorded = || self.oracles.object["status"]["members"].as_array().into_iter().flatten();
        let has_no_voter = copies.iter().all(|pod| match &pod.member {
            Some(member) => member.learner,
            None => recorded().all(|it| it["name"] != pod.name.as_str() || it["learner"] == true),
        });
        let named = copies.iter().find(|pod| {
            let mut members = self.user.member_ids_with_data(pod).into_iter();
            has_no_voter
                && members.any(|id| {
                    recommended_commands::recommends_database_restore(resource, &pod.name, id)
                })
        })?;
        Some(DeadEnd(
            ManualRecovery,
            format!(
                "no voter has data left. The status recommends a manual restore from the database \
             file in pod {}, which the simulator cannot perform",
                named.name
            ),
        ))
    }

    async fn check_converges(&mut self, expectation: &Expectation) -> StepResult {
        self.poll_until_done(expectation, async |run| {
            let (observed, resource) = run.last_observation_and_cluster()?;
            let is_ready = resource.condition_status("Ready") == Some(true)
                && resource.condition_status("Progressing") == Some(false);
            let rejection = spec::spec_rejection(&run.oracles.object);
            Ok(match (rejection, observed.check_converged(resource.wanted)) {
                (Some((reason, _)), _) => DeadEnd(RejectedSpec, format!( "the operator rejected the spec ({reason}), so the cluster cannot converge to \
                     it"
                )),
                (None, Ok(())) if is_ready => Done,
                (None, _) if is_version_change_blocked_by_store(&run.oracles.object) => {
                    DeadEnd(UnreachableStore, NO_BACKUP_STORE_FOR_VERSION_CHANGE_ERROR.to_owned())
                }
                (None, Err(missing)) if is_ready => {
                    Waiting(format!("the cluster is Ready, but {missing}"))
                }
                (None, _) => run.diagnose_unmet_expectation(observed, resource),
            })
        })
        .await
    }

    async fn check_backup_succeeds(&mut self, expectation: &Expectation) -> StepResult {
        if !INPUT_TABLE.has_simulated_backup_store(&self.oracles.object["spec"]) {
            let why = "spec.backup.store is not set, or names a store that does not exist in the \
                 simulator";
            self.record_skipped_line(expectation, why);
            return Ok(());
        }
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
            let mut backups = run.last_observation_and_cluster()?.0.backups.iter();
            if backups.any(|it| it.name == name && it.content.is_some()) {
                return Ok(Done);
            }
            Ok(Waiting("the cluster is healthy, but its backup does not complete".to_owned()))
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
        let before = self.read_pvc_sizes_and_owned_objects(&cluster).await?;
        let what = format!("user: patch the spec with {patch}");
        self.add_timeline_entry(TimelineEntrySource::User, what);
        self.record_time_and_size_before_resize();
        self.with_api_retries(async |user, cluster| user.patch_spec(&cluster.name, patch).await)
            .await?;
        self.poll_until_done(expectation, async |run| {
            let is_rejected = spec::spec_rejection(&run.oracles.object).is_some();
            if is_rejected || run.read_pvc_sizes_and_owned_objects(&cluster).await? != before {
                return Ok(Done);
            }
            if is_version_change_blocked_by_store(&run.oracles.object) {
                return Ok(DeadEnd(
                    UnreachableStore,
                    NO_BACKUP_STORE_FOR_VERSION_CHANGE_ERROR.to_owned(),
                ));
            }
            let field = json_path::first_leaf_path(patch.value());
            Ok(Waiting(format!("the operator neither applied nor rejected the change to {field}")))
        })
        .await
    }

    async fn check_objects_match_fresh_cluster(&mut self, expectation: &Expectation) -> StepResult {
        let (edited, name) =
            (self.oracles.object.clone(), second_cluster_name(&self.scenario.cluster.name));
        let mut spec = edited["spec"].clone();
        json_path::remove(&mut spec, "bootstrap");
        let manifest = YamlFlowMapping::from(json!({
            "apiVersion": edited["apiVersion"], "kind": edited["kind"], "metadata": {"name": name}, "spec": spec,
        }));
        self.with_api_retries(async |user, _| user.apply_manifest(&name, &manifest).await).await?;
        self.poll_until_done(expectation, async |run| {
            let new =
                run.with_api_retries(async |user, _| user.read_cluster_json(&name).await).await?;
            // This matches the scheduler's error text.
            let conditions = new.as_ref().map(|it| it["status"]["conditions"].to_string());
            if conditions.is_some_and(|it| it.contains(" Insufficient ")) {
                return Ok(DeadEnd(
                    NodesTooSmall,
                    "the nodes lack the resources for the second EtcdCluster that this check \
                     needs for comparison"
                        .to_owned(),
                ));
            }
            let Some(new) = new.filter(|it| it["status"]["phase"] == "Running") else {
                return Ok(Waiting(
                    "the check created a second cluster for comparison, but that cluster has not \
                     reached phase Running"
                        .to_owned(),
                ));
            };
            let edited = run.read_owned_objects(&edited).await?;
            let new = run.read_owned_objects(&new).await?;
            Ok(edited.first_differing_path_and_values(&new).map_or(Done, |[path, edited, new]| {
                Waiting(format!(
                    "{path} is {edited} in the edited cluster, but {new} in a new cluster with \
                     the same spec"
                ))
            }))
        })
        .await
    }
}

/// Returns the `(major, minor)` versions in the spec and in the status.
fn minor_versions(object: &Value) -> Option<((u16, u16), (u16, u16))> {
    let minor = |part: &str| object[part]["version"].as_str().and_then(parse_major_minor);
    minor("spec").zip(minor("status"))
}

/// Whether the spec requests an upgrade that skips a minor version, which the operator rejects.
fn is_upgrade_skipping_minor_version(object: &Value) -> bool {
    minor_versions(object).is_some_and(|((_, wanted), (_, running))| wanted > running + 1)
}

/// Whether a minor version change can never start, because it needs a backup and the backup store is unreachable.
fn is_version_change_blocked_by_store(cluster: &Value) -> bool {
    cluster["spec"]["backup"]["store"].is_object()
        && !INPUT_TABLE.has_simulated_backup_store(&cluster["spec"])
        && minor_versions(cluster).is_some_and(|(wanted, running)| wanted != running)
}

/// Returns `Waiting`, with a message saying that the operator is stuck.
///
/// The message quotes only the `reason` of the `Degraded` or `Progressing` condition, so that failures with the same
/// cause have the same text.
fn waiting_on_stuck_operator(resource: &ObservedCluster) -> ExpectationProgress {
    let Some(reason) = degraded_reason(resource).or(progressing_reason(resource)) else {
        return Waiting("the operator is stuck, and the status gives no reason".to_owned());
    };
    Waiting(format!("the operator is stuck (status condition reason: {reason})"))
}

fn progressing_reason(resource: &ObservedCluster) -> Option<&str> {
    resource.conditions.iter().find(|it| it.kind == "Progressing").map(|it| it.reason.as_str())
}

/// Returns the reason of the `Degraded` condition. `DataCorrupt` takes precedence there over other faults, such as a
/// quorum loss, so in that case this returns the reason of `Progressing`.
fn fault_reason_besides_corruption(resource: &ObservedCluster) -> Option<&str> {
    match degraded_reason(resource)? {
        "DataCorrupt" => progressing_reason(resource),
        reason => Some(reason),
    }
}

/// Whether the members' required anti-affinity leaves a pod without a node, and no restart may apply the relaxed rule:
/// that pod is one of at most `spec.size` voters, or every restart would lose a deleted PVC.
fn needs_another_node(observed: &Observation, resource: &ObservedCluster) -> bool {
    let mut placed = observed.pods.iter().filter(|pod| !pod.node.is_empty());
    let nodes = placed.clone().count();
    let refusal = format!(" {nodes} node(s) didn't satisfy existing pods anti-affinity");
    let voters = observed.newest_voter_ids().map_or(0, |it| it.len());
    resource.conditions.iter().any(|it| it.message.contains(&refusal))
        && ((nodes + 1..=resource.wanted as usize).contains(&voters)
            || placed.all(|pod| pod.volume_going))
}

fn has_only_learners(observed: &Observation) -> bool {
    let is_learner = |pod: &ObservedPod| pod.member.as_ref().is_some_and(|it| it.learner);
    !observed.pods.is_empty() && observed.pods.iter().all(is_learner)
}
