//! Decides from the harness's own facts whether a step in `status.nextSteps` is needed, and whether it loses more than
//! necessary. The simulated user declines any other step, so the operator cannot excuse itself by asking for help.

use std::sync::Arc;

use chaos::{Violation, observation::ObservedPod};
use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use operator::{
    api::{Need, NextStep, StepAction, StepLoss, version::EtcdVersion},
    cluster::identity::{MAINTENANCE_ANNOTATION, RESTORE_ANNOTATION},
    k8s::quantity::parse_as_whole_units,
};
use serde_json::Value;

use super::{
    evidence::{ClusterEvidence, has_completed_backup},
    state::{has_quorum, parse_major_minor},
};
use crate::{
    checks::room::{Room, local_volumes},
    client::next_steps::only_improves_spread,
    inputs::{INPUT_TABLE, SpecValidity},
};

const NECESSARY_LOSS_INVARIANT: &str =
    "the status advises a loss of writes only if it is necessary";

/// Why the user declines a step. It completes "The user declined to ..., because".
type Objection = &'static str;

fn unless(is_needed: bool, objection: Objection) -> Option<Objection> {
    (!is_needed).then_some(objection)
}

/// Whether members of the two versions can run side by side, according to etcd's upgrade guides.
fn can_share_cluster(one: &str, other: &str) -> bool {
    let parse = |it: &str| it.parse::<EtcdVersion>().ok();
    let Some((one, other)) = parse(one).zip(parse(other)) else { return false };
    let (older, newer) = (one.min(other), one.max(other));
    let least_patch = if older.minor == 5 { 26 } else { 11 };
    older.minor == newer.minor || older.minor + 1 == newer.minor && older.patch >= least_patch
}

impl ClusterEvidence<'_> {
    pub(crate) fn find_objection(&self, step: &NextStep) -> Option<Objection> {
        if only_improves_spread(step) {
            return Some("the cluster does not need that to recover");
        }
        let of_loss = (step.loses == StepLoss::AllData).then(|| self.why_not_start_empty(step));
        let mut actions = step.actions.iter();
        of_loss.flatten().or_else(|| actions.find_map(|it| self.objection_to_action(step, it)))
    }

    /// Returns a violation if `step` gives up writes because quorum cannot return, although it can.
    pub(crate) fn check_loss_is_necessary(&self, step: &NextStep) -> Option<Violation> {
        let is_final = step.reason == "QuorumLost" && step.loses >= StepLoss::RecentWrites;
        (is_final && self.has_intact_majority()).then(|| Violation {
            invariant: NECESSARY_LOSS_INVARIANT,
            at: self.observed.at,
            evidence: format!(
                "the status calls quorum permanently lost, although the volumes of a majority are \
                 intact. It advises to {}",
                step.goal
            ),
        })
    }

    fn objection_to_action(&self, step: &NextStep, action: &StepAction) -> Option<Objection> {
        match action {
            StepAction::Annotate { key, .. } if key == MAINTENANCE_ANNOTATION => unless(
                !self.observed.external_pods.is_empty(),
                "a repair must not wait for the maintenance window",
            ),
            StepAction::Annotate { key, .. } if key == RESTORE_ANNOTATION => {
                unless(!self.oracles.has_given_up_on_backups(), "restores keep failing")
            }
            StepAction::RemoveAnnotation { key } if key == RESTORE_ANNOTATION => unless(
                self.may_restore_fail() || self.may_restore_be_blocked(&step.reason),
                "the backup can be restored",
            ),
            StepAction::PatchSpec { patch } => self.objection_to_patch(step, patch),
            StepAction::Provide { need, .. } => self.objection_to_need(step, *need),
            StepAction::Etcdctl { .. } => {
                unless(!self.requires_client_certificates(), "the operator can log in")
            }
            _ => None,
        }
    }

    fn objection_to_patch(&self, step: &NextStep, patch: &str) -> Option<Objection> {
        let patch: Value = serde_json::from_str(patch).unwrap_or_default();
        let wanted = parse_major_minor(&self.resource.version);
        let recorded = self.oracles.object["status"]["version"].as_str();
        let mut running = self.observed.member_statuses().map(|it| &*it.version).chain(recorded);
        match step.reason.as_str() {
            "VolumeShrinkRefused" => unless(self.may_volume_shrink(), "no volume would shrink"),
            "VolumeExpansionRefused" => {
                unless(self.may_expansion_fail(), "the volumes can be expanded")
            }
            "StorageClassRefused" => unless(
                !self.has_been_ready,
                "the cluster was Ready, so the user chose the new class",
            ),
            "EarlierClusterKept" => None,
            _ if patch.get("version").is_none() => None,
            "JoinRefused" => unless(
                running.any(|it| parse_major_minor(it) != wanted),
                "the members run the minor version of the spec",
            ),
            "UpgradePathRefused" | "DowngradeRefused" => unless(
                running.any(|it| !can_share_cluster(it, &self.resource.version))
                    || self.may_panic_on_old_log()
                    || self.is_spec_questionable(),
                "etcd supports that version change",
            ),
            _ => unless(
                !INPUT_TABLE.has_simulated_backup_store(&self.oracles.object["spec"]),
                "the backup store works",
            ),
        }
    }

    /// etcd 3.7.0 to 3.7.3 cannot read what 3.5 has logged, and only a cluster's whole history rules that out.
    fn may_panic_on_old_log(&self) -> bool {
        self.resource.version.parse::<EtcdVersion>().is_ok_and(|it| it.minor == 7 && it.patch < 4)
    }

    fn may_expansion_fail(&self) -> bool {
        let Some(objects) = &self.objects else { return true };
        let can_expand = |volume: &Arc<Value>| {
            let mut classes = objects.storage_classes.iter();
            let name = &volume["spec"]["storageClassName"];
            classes.any(|it| it["metadata"]["name"] == *name && it["allowVolumeExpansion"] == true)
        };
        objects.has_quota_or_limit_range || !objects.volumes.iter().all(can_expand)
    }

    fn may_volume_shrink(&self) -> bool {
        let bytes = |size: &str| parse_as_whole_units(&Quantity(size.to_owned()));
        let wanted = self.resource.volume_size.as_deref().and_then(bytes);
        let mut sizes = self.observed.pods.iter().filter_map(|it| it.volume_size.as_deref());
        // The PVCs of a stopped cluster are not observed.
        self.observed.pods.is_empty() || sizes.any(|it| bytes(it) > wanted)
    }

    fn objection_to_need(&self, step: &NextStep, need: Need) -> Option<Objection> {
        match need {
            Need::Node => self.objection_to_new_node(),
            Need::MetricsAccess => unless(self.has_mesh, "nothing blocks the metrics"),
            Need::ValidSpec if step.reason == "LoginRequired" => {
                Some("the clients have no certificates")
            }
            Need::BackupOutsideZone | Need::RetainedVolumes => Some("a new node keeps the data"),
            Need::ValidSpec => unless(
                step.reason != "InvalidSpec" || self.is_spec_questionable(),
                "the spec is valid",
            ),
            Need::BackupName => unless(has_completed_backup(self.observed), "there is no backup"),
            Need::StoppedExternalMembers => unless(
                step.actions.len() > 1 || !self.observed.external_pods.is_empty(),
                "no external member is running",
            ),
            Need::RestoredCopy if self.oracles.has_found_no_copy => Some("no copy is intact"),
            Need::RestoredCopy if step.reason == "DataCorrupt" => {
                unless(self.is_corruption_inconclusive(), "a majority shows which data is correct")
            }
            Need::RestoredCopy => self.objection_to_restoring_copy(step),
            Need::FreeSpace | Need::NewCluster => None,
            // The scenario controls these with its own lines.
            Need::UncordonedNode | Need::RunningMember | Need::Admission | Need::BackupStore => {
                Some("the scenario does not provide that")
            }
            Need::Diagnosis => Some("that names no remedy"),
        }
    }

    fn objection_to_new_node(&self) -> Option<Objection> {
        let objects = self.objects.as_ref()?;
        let room = Room::new(objects);
        let size = self.resource.wanted as usize;
        // A new node would also free a repair that wrongly waits for one.
        let voters = self.observed.newest_voter_ids().map_or(size, |it| it.len());
        if has_quorum(self.observed) && voters < size.min(room.total()) {
            return Some("the nodes have room for another voter");
        }
        let has_old_volume = |pod: &ObservedPod| {
            let class = self.resource.storage_class.as_ref();
            pod.volume_going
                || !pod.has_volume_of_size(self.resource.volume_size.as_deref())
                || class.is_some_and(|it| pod.storage_class.as_ref() != Some(it))
        };
        // A member that leaves does not free its hand-made volume, so the spare's is still missing afterwards.
        let has_used_stock = self.observed.pods.len() > size && !local_volumes(objects).is_empty();
        // A voter with a name beyond the size may leave only after its successor has joined.
        let stands_in = |pod: &ObservedPod| {
            let is_voter = pod.member.as_ref().is_some_and(|it| !it.learner);
            is_voter && voters == size && pod.ordinal().is_some_and(|it| it as usize >= size)
        };
        let needs_successor = |pod| has_old_volume(pod) || stands_in(pod);
        let spare = usize::from(has_used_stock || self.observed.pods.iter().any(needs_successor));
        unless(
            !has_quorum(self.observed) || room.total() < size + spare,
            "the cluster has quorum, and the nodes have room for it",
        )
    }

    fn objection_to_restoring_copy(&self, step: &NextStep) -> Option<Objection> {
        if step.reason == "EarlierClusterKept" {
            return unless(!self.may_earlier_cluster_lack_data(), "those volumes may have no data");
        }
        unless(!self.has_intact_majority(), "a majority of the volumes is intact")
    }

    fn why_not_start_empty(&self, step: &NextStep) -> Option<Objection> {
        let has_copy = |pod: &ObservedPod| {
            self.has_etcd_data(pod) && !pod.volume_going && !(self.has_bit_flip)(pod)
        };
        match step.reason.as_str() {
            "Restoring" => unless(self.may_restore_fail(), "the backup can be restored"),
            "JoinRefused" => unless(self.is_join_impossible(), "the cluster can be joined"),
            "EarlierClusterKept" => {
                let may_lack =
                    self.may_earlier_cluster_lack_data() || self.oracles.has_found_no_copy;
                unless(may_lack, "the old volumes have the data")
            }
            _ if self.observed.all_pods().any(has_copy) => Some("a volume has the data"),
            _ => {
                let own = format!("/{}", self.resource.uid);
                let mut backups = self.observed.backups.iter().filter_map(|it| it.content.as_ref());
                let has_backup = backups.any(|it| it.cluster.ends_with(&own));
                unless(!has_backup || self.may_backup_be_unusable(), "a backup has the data")
            }
        }
    }

    fn has_intact_majority(&self) -> bool {
        let members = self.oracles.object["status"]["members"].as_array().into_iter().flatten();
        let voters = members.filter(|it| it["learner"] != true);
        let ids: Vec<u64> =
            voters.filter_map(|it| u64::from_str_radix(it["id"].as_str()?, 16).ok()).collect();
        let intact: Vec<u64> =
            self.observed.pods.iter().flat_map(&self.member_ids_with_intact_volume).collect();
        ids.iter().filter(|it| intact.contains(it)).count() * 2 > ids.len()
    }

    fn is_spec_questionable(&self) -> bool {
        self.oracles.spec.was_spec_pruned_by_old_crd()
            || INPUT_TABLE.validity_of_spec(&self.oracles.object["spec"]) != SpecValidity::Valid
    }

    fn may_earlier_cluster_lack_data(&self) -> bool {
        self.oracles.is_damaged || self.oracles.last_acked_write_sent_at().is_none()
    }

    /// Whether no clear majority of the voters has the same data, so that only the user can decide which is correct.
    fn is_corruption_inconclusive(&self) -> bool {
        let Some(voters) = self.observed.newest_voter_ids() else { return false };
        let is_voter =
            |pod: &&ObservedPod| pod.member.as_ref().is_some_and(|it| voters.contains(&it.id));
        let external = self.observed.external_pods.iter().filter(is_voter).count();
        let managed = self.observed.pods.iter().filter(is_voter);
        let corrupt = managed.filter(|pod| (self.has_bit_flip)(pod)).count();
        let intact = voters.len().saturating_sub(external + corrupt);
        let (larger, smaller) = (intact.max(corrupt), intact.min(corrupt));
        !(larger == voters.len() || larger > voters.len() / 2 && smaller == 1)
    }

    fn may_restore_fail(&self) -> bool {
        let is_possible = match self.oracles.object["status"]["clusterID"].is_null() {
            true => self.oracles.is_bootstrap_restore_possible,
            false => self.oracles.is_in_place_restore_possible,
        };
        !is_possible || self.may_backup_be_unusable()
    }

    /// Whether a restore may be unable to start. A rejection is final, so it may stem from an obstacle that has gone.
    fn may_restore_be_blocked(&self, reason: &str) -> bool {
        match reason {
            "Restoring" => false,
            "RestoreRejected" => self.oracles.was_restore_obstructed,
            _ => self.oracles.has_obstacle_to_restore(self.observed),
        }
    }

    pub(crate) fn may_backup_be_unusable(&self) -> bool {
        self.oracles.has_lost_backup
            || parse_major_minor(&self.resource.version) < self.oracles.newest_release
            // The backup may have authentication enabled.
            || self.has_etcd_user && !self.requires_client_certificates()
    }

    fn requires_client_certificates(&self) -> bool {
        let tls = &self.oracles.object["spec"]["tls"];
        tls.is_object()
            && tls["mode"].as_str().is_none_or(|mode| mode == "Required")
            && tls["clientCertificates"] != false
    }

    fn is_join_impossible(&self) -> bool {
        let (spec, external) = (&self.oracles.object["spec"], &self.observed.external_pods);
        let uses_tls = spec["tls"].is_object() && spec["tls"]["mode"] != "Disabled";
        external.is_empty()
            || external.iter().any(|it| it.member.is_none())
            || uses_tls != spec["bootstrap"]["join"]["secretRef"].is_object()
    }
}
