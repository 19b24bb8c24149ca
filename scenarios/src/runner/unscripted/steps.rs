//! Carries out a step from `status.nextSteps`, and tells the checks what it may lose.

use std::sync::Arc;

use chaos::world::WorldResult;
use operator::{
    api::{Need, NextStep, StepAction, StepLoss},
    cluster::identity::RESTORE_ANNOTATION,
};
use serde_json::{Value, json};
use simulator::kubernetes::object::Meta;

use super::{ScenarioRun, StepResult};
use crate::{
    checks::{
        oracles::durability::{DataRecoveryRequestKind::NewCluster, RevisionThatMustSurvive},
        room::{Room, local_volumes, required_label},
    },
    client::{
        Cluster, KubernetesObjects, User,
        next_steps::{STOP_EXTERNAL_MEMBERS, read_next_steps},
    },
    inputs::{YamlFlowMapping, placeholder::BACKUP_NAME_PLACEHOLDER},
    report::{TimelineEntrySource, run::DiagramMarkerKind},
    scenario::kubernetes_setup::{ZONE_LABEL, local_volume, node_in_zone},
};

impl ScenarioRun<'_> {
    pub(super) async fn take_step(&mut self, step: &NextStep) -> StepResult {
        let cluster = Arc::clone(&self.oracles.object);
        let is_current = read_next_steps(&cluster).iter().any(|it| it.actions == step.actions);
        if is_current && self.settled_observation().is_some() {
            let needless = self.evidence().ok().and_then(|it| it.check_loss_is_necessary(step));
            self.report_violations(needless.into_iter().collect());
        }
        let deletes = step.actions.iter().any(|it| matches!(it, StepAction::Delete { .. }));
        if step.loses == StepLoss::AllData || deletes && step.loses == StepLoss::RecentWrites {
            self.oracles.record_etcd_data_destroyed();
        }
        let gives_up_join = step.reason == "JoinRefused" && step.loses == StepLoss::AllData;
        if gives_up_join || step.actions == [STOP_EXTERNAL_MEMBERS] {
            self.record_data_destroyed();
        }
        if gives_up_join {
            self.user.move_clients_to_new_cluster();
            self.track_recovery_request(NewCluster, "spec.bootstrap".to_owned(), None).await;
            self.provide(Need::StoppedExternalMembers, None, &cluster).await?;
        }
        for action in &step.actions {
            self.perform_step_action(action, &cluster, is_current).await?;
        }
        Ok(())
    }

    async fn perform_step_action(
        &mut self,
        action: &StepAction,
        cluster: &Value,
        is_current: bool,
    ) -> StepResult {
        match action {
            StepAction::Annotate { key, value } => {
                let value = value.as_deref().unwrap_or("${time}");
                let value = value.replace("/BACKUP/", &format!("/{BACKUP_NAME_PLACEHOLDER}/"));
                let value = self.expand_placeholders(&value).await?;
                let prepare = async |user: &User, _: &Cluster| {
                    user.prepare_external_members_for_approval(key).await
                };
                self.perform_advised(format!("annotate {key}={value}"), prepare).await?;
                self.annotate_and_track_request(key, &value, is_current).await
            }
            StepAction::RemoveAnnotation { key } => {
                let has_failed = key == RESTORE_ANNOTATION
                    && self.evidence().is_ok_and(|it| it.may_backup_be_unusable());
                self.oracles.failed_restores += u32::from(has_failed);
                let remove = async |user: &User, it: &Cluster| {
                    user.annotate_cluster(&it.name, key, None).await
                };
                self.perform_advised(format!("remove the annotation {key}"), remove).await
            }
            StepAction::PatchSpec { patch } => {
                let patch: Value = serde_json::from_str(patch).unwrap_or_default();
                if self.is_version_unavailable(&patch["version"]) {
                    self.abandon_final_checks(Need::ValidSpec, "--etcd lacks the advised version");
                    return Ok(());
                }
                if !patch["bootstrap"]["restore"]["to"].is_null() {
                    // The user accepts the loss of the writes after a gap, but of no earlier ones.
                    let floor =
                        self.oracles.floor_for_recovery(&self.user.read_backup_store(), None);
                    self.track_recovery_request(NewCluster, "spec.bootstrap".to_owned(), floor)
                        .await;
                }
                let patch = YamlFlowMapping::literal(patch);
                self.checks.disruptions.record_resize(self.last.as_ref(), self.user.elapsed());
                let edit =
                    async |user: &User, it: &Cluster| user.patch_spec(&it.name, &patch).await;
                self.perform_advised(format!("patch the spec with {patch}"), edit).await
            }
            StepAction::Delete { resource, name } => self.delete_as_advised(resource, name).await,
            StepAction::Provide { need, subject } => {
                self.provide(*need, subject.as_deref(), cluster).await
            }
            StepAction::Etcdctl { args } => {
                let run = async |user: &User, _: &Cluster| user.run_etcdctl(args).await;
                self.perform_advised(format!("run etcdctl {}", args.join(" ")), run).await
            }
        }
    }

    fn is_version_unavailable(&self, version: &Value) -> bool {
        let versions = self.request.etcd_versions.as_ref().zip(version.as_str());
        versions.is_some_and(|(all, wanted)| all.iter().all(|it| it.to_string() != wanted))
    }

    async fn perform_advised(
        &mut self,
        command: String,
        action: impl AsyncFn(&User, &Cluster) -> WorldResult,
    ) -> StepResult {
        self.oracles.manual_steps.push(command.clone());
        let what = format!("follows the advice in the status: {command}");
        self.events.add(TimelineEntrySource::User, format!("user: {what}"));
        self.events.mark(DiagramMarkerKind::User, what, None);
        self.try_action_or_record_skip(&command, action).await.map(drop)
    }

    async fn delete_as_advised(&mut self, resource: &str, name: &str) -> StepResult {
        self.checks.disruptions.data_destroyed_at = Some(self.user.elapsed());
        self.oracles.is_damaged = true;
        if resource == "etcdcluster" {
            self.clients.stop_traffic().await;
            self.checks.disruptions.cluster_deleted_at = Some(self.user.elapsed());
        }
        let delete = async |user: &User, _: &Cluster| match resource {
            "etcdcluster" => user.delete_cluster(name).await,
            _ => user.delete_object(resource, name).await,
        };
        self.perform_advised(format!("delete {resource} {name}"), delete).await
    }

    async fn provide(&mut self, need: Need, subject: Option<&str>, cluster: &Value) -> StepResult {
        match need {
            Need::Node => return self.add_node_for(subject).await,
            Need::RestoredCopy => return self.restore_best_copy(subject, cluster).await,
            Need::NewCluster => return self.create_cluster_again(cluster, None).await,
            Need::MetricsAccess => self.oracles.has_opened_mesh = true,
            _ => {}
        }
        let perform = async |user: &User, it: &Cluster| match need {
            Need::MetricsAccess => {
                user.allow_metrics_requests();
                Ok(())
            }
            Need::ValidSpec if user.last_ready_cluster.lock().is_some() => {
                user.return_to_last_ready_spec(&it.name).await
            }
            Need::ValidSpec => user.replace_spec(&it.name, &it.to_etcd_cluster_spec()).await,
            Need::FreeSpace => user.delete_filler_data(&it.name).await,
            Need::StoppedExternalMembers => user.delete_external_members().await,
            _ => Ok(()),
        };
        self.perform_advised(need.to_string(), perform).await
    }

    /// Adds a node on which `pod` can run.
    pub(super) async fn add_node_for(&mut self, pod: Option<&str>) -> StepResult {
        let Some(objects) = self.user.read_objects_for_fact_checks(&self.scenario.cluster.name)
        else {
            self.abandon_final_checks(Need::Node, "only a simulated Kubernetes can get new nodes");
            return Ok(());
        };
        let name = format!("added-{}-{}", self.user.elapsed().as_secs(), objects.nodes.len());
        let zone = pod.and_then(|it| zone_of_volume(&objects, it));
        let zone = zone.or_else(|| Room::new(&objects).tightest_zone());
        let class = local_volumes(&objects).first().map(|it| it.text("/spec/storageClassName"));
        let volume = class.map(|class| local_volume(&name, 0, class));
        let added: Vec<Value> = [node_in_zone(&name, zone)].into_iter().chain(volume).collect();
        let add = async |user: &User, it: &Cluster| user.add_node(&it.name, &added).await;
        self.perform_advised(format!("add the node {name}"), add).await
    }

    async fn restore_best_copy(&mut self, advised: Option<&str>, cluster: &Value) -> StepResult {
        let claims = self.with_api_retries(async |user, it| user.read_pvc_names(&it.name).await);
        let claims = claims.await?;
        let Some((revision, database)) = self.find_best_copy(advised, &claims) else {
            self.give_up_on_copies(cluster);
            return Ok(());
        };
        let bootstrap = match self.user.upload_copy(cluster.name(), database).await {
            Ok(bootstrap) => bootstrap,
            Err(error) => {
                self.abandon_final_checks(Need::RestoredCopy, &error.to_string());
                return Ok(());
            }
        };
        // The advice leaves the old cluster in place. The checks follow one name, so the user deletes it.
        self.record_data_destroyed();
        self.delete_as_advised("etcdcluster", cluster.name()).await?;
        for claim in claims {
            self.delete_as_advised("pvc", &claim).await?;
        }
        let floor = RevisionThatMustSurvive { revision, because: "an intact copy had revision" };
        self.create_cluster_again(cluster, Some((bootstrap, floor))).await
    }

    fn find_best_copy(&self, advised: Option<&str>, claims: &[String]) -> Option<(i64, Vec<u8>)> {
        let pods = self.last.iter().flat_map(|it| it.all_pods());
        let pods = pods.filter(|it| !self.user.pod_has_bit_flip(it));
        let of_pods =
            pods.filter_map(|it| Some((&*it.name, self.user.copy_database_of(&it.name)?)));
        let of_claims =
            claims.iter().filter_map(|it| Some((&**it, self.user.copy_database_on(it)?)));
        choose_copy(of_pods.collect(), of_claims.collect(), advised)
    }

    /// Makes the user turn to the other steps. The operator cannot know that a copy is damaged before someone reads it.
    fn give_up_on_copies(&mut self, cluster: &Value) {
        let can_start_over =
            read_next_steps(cluster).iter().any(|it| it.loses == StepLoss::AllData);
        if can_start_over && self.user.world.pods().is_some() {
            self.oracles.has_found_no_copy = true;
            self.events.add(TimelineEntrySource::User, "user: finds no intact database".to_owned());
        } else {
            let why = "no volume has an intact simulated database that the test could copy";
            self.abandon_final_checks(Need::RestoredCopy, why);
        }
    }

    async fn create_cluster_again(
        &mut self,
        earlier: &Value,
        source: Option<(Value, RevisionThatMustSurvive)>,
    ) -> StepResult {
        if self.last.as_ref().is_some_and(|it| !it.external_pods.is_empty()) {
            let stop = async |user: &User, _: &Cluster| user.delete_external_members().await;
            self.perform_advised(Need::StoppedExternalMembers.to_string(), stop).await?;
        }
        self.user.move_clients_to_new_cluster();
        let (bootstrap, floor) = source.unzip();
        self.oracles.is_bootstrap_restore_possible = true;
        self.oracles.has_found_no_copy = false;
        self.track_recovery_request(NewCluster, "spec.bootstrap".to_owned(), floor).await;
        let what = match &bootstrap {
            Some(it) => format!("create the cluster again from {}", json!(it["restore"]["file"])),
            None => "create the cluster again, empty".to_owned(),
        };
        let create = async |user: &User, _: &Cluster| {
            user.create_cluster_again(earlier, bootstrap.as_ref()).await
        };
        self.perform_advised(what, create).await
    }

    fn abandon_final_checks(&mut self, need: Need, why: &str) {
        self.oracles.is_abandoned = true;
        self.record_skipped_line(&need, why);
    }
}

/// The name of a pod or PVC, with the revision and the database that it has.
type DatabaseCopy<'a> = (&'a str, (i64, Vec<u8>));

/// Returns the revision of the newest copy, and the database of the `advised` member if it is intact, or else the newest.
/// Advice that names a stale copy therefore loses writes that must survive.
fn choose_copy<'a>(
    of_pods: Vec<DatabaseCopy<'a>>,
    of_claims: Vec<DatabaseCopy<'a>>,
    advised: Option<&str>,
) -> Option<(i64, Vec<u8>)> {
    // The name of a PVC ends with the name of its member.
    let is_advised = |name: &str| advised.is_some_and(|it| name.ends_with(it));
    // A PVC without a pod may be that of an earlier cluster, so it ranks below the pods.
    let newest = of_pods.iter().map(|(_, copy)| copy.0).max();
    let copies = of_claims.into_iter().map(|it| (false, it));
    let copies = copies.chain(of_pods.into_iter().map(|it| (true, it)));
    let best = copies.max_by_key(|(is_pod, (name, copy))| (is_advised(name), *is_pod, copy.0));
    best.map(|(_, (_, (revision, database)))| (revision.max(newest.unwrap_or(0)), database))
}

/// Returns the zone of the volume that `pod` mounts, if it is bound to one.
fn zone_of_volume<'a>(objects: &'a KubernetesObjects, pod: &str) -> Option<&'a str> {
    let mounts = objects.pods.iter().find(|it| it.name() == pod)?.items("/spec/volumes");
    let claim = mounts.iter().find_map(|it| it["persistentVolumeClaim"]["claimName"].as_str())?;
    let mut volumes = objects.volumes.iter().filter(|it| it["status"]["phase"] == "Bound");
    required_label(volumes.find(|it| it["spec"]["claimRef"]["name"] == claim)?, ZONE_LABEL)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_newest_revision_must_survive_even_if_the_advice_names_a_stale_copy() {
        let pods = || vec![("demo-0", (9, vec![0])), ("demo-1", (5, vec![1]))];
        assert_eq!(choose_copy(pods(), Vec::new(), Some("demo-1")), Some((9, vec![1])));
        assert_eq!(choose_copy(pods(), Vec::new(), None), Some((9, vec![0])));
    }
}
