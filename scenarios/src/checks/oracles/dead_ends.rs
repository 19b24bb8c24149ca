//! Recognizes the dead ends: states that exempt the operator from the final expectations of an unscripted scenario.

use chaos::{
    Observation,
    observation::{ObservedCluster, ObservedPod},
};
use operator::{cluster::identity::RESTORE_ANNOTATION, plan::STOP_EXTERNAL_MEMBERS_ADVICE};
use serde_json::Value;

use super::{
    dead_end_kind::{DeadEnd, DeadEndKind::*},
    evidence::{ClusterEvidence, has_completed_backup},
    spec::spec_rejection,
    state::{degraded_reason, parse_major_minor, progressing_reason},
};
use crate::inputs::INPUT_TABLE;

const NO_QUORUM_REASONS: [&str; 3] = ["QuorumLost", "MembershipUnknown", "Recovering"];

impl ClusterEvidence<'_> {
    /// Returns a dead end if only learners have joined, and the operator rightly does not finish the join.
    pub(super) fn dead_end_if_join_waits(&self) -> Option<DeadEnd> {
        let until = match self.is_join_waiting_for_window() {
            true => {
                "it has rolled out a spec change. That rollout waits for the maintenance window"
            }
            false => "the user corrects the rejected spec",
        };
        let why = format!("the operator cannot finish joining the external cluster until {until}");
        (self.may_keep_members() && has_only_learners(self.observed))
            .then_some(DeadEnd(ImpossibleJoin, why))
    }

    /// While it rejects the spec, the operator does not finish a resize or a join. Nor does it finish a join before an
    /// edit that waits for the maintenance window.
    pub(super) fn may_keep_members(&self) -> bool {
        // An unfinished join can leave a learner, and a learner's pod is never ready.
        let mut unready = self.observed.pods.iter().filter(|pod| !pod.ready);
        (self.is_join_waiting_for_window() || spec_rejection(&self.oracles.object).is_some())
            && unready.all(|pod| {
                !self.observed.external_pods.is_empty()
                    && pod.member.as_ref().is_some_and(|it| it.learner)
            })
    }

    fn is_join_waiting_for_window(&self) -> bool {
        let Self { observed, resource, .. } = *self;
        !observed.external_pods.is_empty()
            && observed.pods.len() == resource.wanted as usize
            && resource.conditions.iter().any(|it| it.reason == "OutsideWindow")
    }

    pub(super) fn dead_end_if_all_pvcs_terminate(&self) -> Option<DeadEnd> {
        let why = "all PVCs are terminating, and there is no backup";
        (self.observed.pods.iter().all(|pod| pod.volume_going) && self.needs_manual_snapshot())
            .then(|| DeadEnd(ManualRecovery, why.to_owned()))
    }

    /// Whether there is no backup, and the status asks the user to save a snapshot by hand.
    fn needs_manual_snapshot(&self) -> bool {
        let Self { observed, resource, .. } = *self;
        !has_completed_backup(observed) && mentions_manual_step(resource, "`etcdctl snapshot save`")
    }

    /// Returns a dead end if the operator reports `DataCorrupt` and no clear majority of the voters has the same data.
    /// Only the user can then decide which data is correct.
    pub(super) fn dead_end_if_corruption_is_inconclusive(&self) -> Option<DeadEnd> {
        let Self { observed, resource, .. } = *self;
        degraded_reason(resource).filter(|reason| *reason == "DataCorrupt")?;
        let voters = observed.newest_voter_ids()?;
        let is_voter =
            |pod: &&ObservedPod| pod.member.as_ref().is_some_and(|it| voters.contains(&it.id));
        let external = observed.external_pods.iter().filter(is_voter).count();
        let managed = observed.pods.iter().filter(is_voter);
        let corrupt = managed.filter(|pod| (self.has_bit_flip)(pod)).count();
        let intact = voters.len().checked_sub(external + corrupt)?;
        let (larger, smaller) = (intact.max(corrupt), intact.min(corrupt));
        let is_conclusive = larger == voters.len() || larger > voters.len() / 2 && smaller == 1;
        let why = "the members' data differs, and no majority shows which is correct";
        (!is_conclusive).then(|| DeadEnd(InconclusiveCorruption, why.to_owned()))
    }

    /// Whether the user requested a restore that the backup store may be unable to satisfy.
    fn has_restore_that_may_fail(&self) -> bool {
        let (oracles, object) = (self.oracles, &self.oracles.object);
        let is_bootstrapping_from_backup = object["status"]["clusterID"].is_null()
            && object["spec"]["bootstrap"]["restore"].is_object();
        let is_possible = if is_bootstrapping_from_backup {
            oracles.is_bootstrap_restore_possible
        } else if self.resource.annotations.contains_key(RESTORE_ANNOTATION) {
            oracles.is_in_place_restore_possible
        } else {
            return false;
        };
        !is_possible
            || oracles.has_lost_backup
            || is_upgrade_skipping_minor_version(object)
            || parse_major_minor(&self.resource.version) < oracles.newest_release
            || self.needs_client_certificates_to_restore()
    }

    /// Whether the backup may have authentication enabled, the spec does not require client certificates, and the status
    /// tells the user to require them.
    fn needs_client_certificates_to_restore(&self) -> bool {
        let tls = &self.oracles.object["spec"]["tls"];
        let are_required = tls.is_object()
            && tls["mode"].as_str().is_none_or(|mode| mode == "Required")
            && tls["clientCertificates"] != false;
        self.has_etcd_user
            && !are_required
            && mentions_manual_step(self.resource, "spec.tls.clientCertificates")
    }

    fn why_join_is_impossible(&self) -> Option<&'static str> {
        let spec = &self.oracles.object["spec"];
        let minor = spec["version"].as_str().and_then(parse_major_minor);
        let mut external = self.observed.external_pods.iter().map(|it| it.member.as_ref());
        let uses_tls = spec["tls"].is_object() && spec["tls"]["mode"] != "Disabled";
        if self.observed.external_pods.is_empty() || external.clone().any(|it| it.is_none()) {
            Some("an external member is down")
        } else if external.any(|it| it.is_some_and(|it| parse_major_minor(&it.version) != minor)) {
            Some("the spec asks for another minor version than the external members run")
        } else if uses_tls != spec["bootstrap"]["join"]["secretRef"].is_object() {
            Some("the TLS settings differ from those of the external members")
        } else if self.has_mesh {
            Some("the operator cannot read the external members' metrics")
        } else {
            None
        }
    }

    /// Explains a step that the status rightly leaves to the user, and that the simulated user cannot take.
    fn why_user_must_act(&self, reason: &str) -> Option<&'static str> {
        let Self { observed, resource, .. } = *self;
        let advises = |step| mentions_manual_step(resource, step);
        let may_lack_data =
            self.oracles.is_damaged || self.oracles.last_acked_write_sent_at().is_none();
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
            "QuorumLost" if self.has_mesh && advises("read its metrics") => {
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

    pub(super) fn find_unrecoverable_state(&self) -> Option<DeadEnd> {
        let Self { observed, resource, .. } = *self;
        if mentions_manual_step(resource, "To start now, approve maintenance-approved-at") {
            let why = "a relaxed anti-affinity rule takes effect only after a maintenance approval";
            return Some(DeadEnd(ManualRecovery, why.to_owned()));
        }
        let (oracles, reason) = (self.oracles, fault_reason_besides_corruption(resource)?);
        let cause = match reason {
            "Restoring" | "RestorePending" if self.has_restore_that_may_fail() => Some((
                ImpossibleRestore,
                "the scenario requested a restore from a backup that may be missing, incomplete or \
                 incompatible with the spec. The restore has not finished",
            )),
            "JoinRefused" => self.why_join_is_impossible().map(|it| (ImpossibleJoin, it)),
            _ => self.why_user_must_act(reason).map(|it| (ManualRecovery, it)),
        };
        if let Some((kind, cause)) = cause {
            return Some(DeadEnd(kind, format!("{cause}. See the condition with reason {reason}")));
        }
        let has_external_copy = observed.external_pods.iter().any(|pod| pod.member.is_some());
        if (reason == "QuorumLost" || reason == "MembershipUnknown" && oracles.is_damaged)
            && has_external_copy
            && mentions_manual_step(resource, STOP_EXTERNAL_MEMBERS_ADVICE)
        {
            let why = "quorum recovery needs the user to stop the external members, which this \
                       test does not do";
            return Some(DeadEnd(ManualRecovery, why.to_owned()));
        }
        let copies = || observed.pods.iter().filter(|pod| self.has_etcd_data(pod));
        if reason == "MemberUnhealthy"
            && !has_external_copy
            && self.needs_manual_snapshot()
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
        self.why_unrecoverable()
    }

    /// Returns why the data cannot be recovered from the members' volumes, or `None` if it can. The reasons are:
    /// - No volume has data, and there is no backup of an earlier cluster with the same name either.
    /// - Only learners or former members have data, and the status recommends restoring the database file of one of
    ///   them. The simulator cannot perform such a restore.
    fn why_unrecoverable(&self) -> Option<DeadEnd> {
        let Self { observed, resource, .. } = *self;
        let lasting = observed.pods.iter().filter(|pod| !pod.volume_going);
        let copies: Vec<_> = lasting.filter(|pod| self.has_etcd_data(pod)).collect();
        if copies.is_empty() {
            let why = "no volume or backup holds the cluster's data";
            return (!has_completed_backup(observed)).then(|| DeadEnd(DataLost, why.to_owned()));
        }
        let recorded = || self.oracles.object["status"]["members"].as_array().into_iter().flatten();
        let has_no_voter = copies.iter().all(|pod| match &pod.member {
            Some(member) => member.learner,
            None => recorded().all(|it| it["name"] != pod.name.as_str() || it["learner"] == true),
        });
        let named = copies.iter().find(|pod| {
            let mut members = (self.member_ids_with_data)(pod).into_iter();
            has_no_voter && members.any(|id| recommends_database_restore(resource, &pod.name, id))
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
}

pub(super) fn dead_end_if_spec_is_rejected(cluster: &Value) -> Option<DeadEnd> {
    let (reason, _) = spec_rejection(cluster)?;
    let why =
        format!("the operator rejected the spec ({reason}), so the cluster cannot converge to it");
    Some(DeadEnd(RejectedSpec, why))
}

/// Returns a dead end if a minor version change can never start, because its backup has no reachable store.
pub(super) fn dead_end_if_store_blocks_version_change(cluster: &Value) -> Option<DeadEnd> {
    let is_blocked = cluster["spec"]["backup"]["store"].is_object()
        && !INPUT_TABLE.has_simulated_backup_store(&cluster["spec"])
        && minor_versions(cluster).is_some_and(|(wanted, running)| wanted != running);
    let why = "the requested change of etcd version needs a backup first, and the store in \
               spec.backup.store does not exist in the simulator";
    is_blocked.then(|| DeadEnd(UnreachableStore, why.to_owned()))
}

pub(crate) fn dead_end_if_nodes_are_too_small(second_cluster: &Value) -> Option<DeadEnd> {
    // This matches the scheduler's error text.
    let lacks_room = second_cluster["status"]["conditions"].to_string().contains(" Insufficient ");
    let why = "the nodes lack the resources for the second EtcdCluster that this check needs for \
               comparison";
    lacks_room.then(|| DeadEnd(NodesTooSmall, why.to_owned()))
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

/// Whether a status condition recommends a restore from one member's database file. `member_id` identifies the member,
/// and `pod` names the pod whose PVC holds the file.
fn recommends_database_restore(resource: &ObservedCluster, pod: &str, member_id: u64) -> bool {
    let source = format!("-{pod}}}}}, file: {member_id:016x}/member/snap/db}}");
    resource.conditions.iter().any(|it| it.message.contains(&source))
}

/// Whether a condition message contains `step`, a manual step that the simulated user cannot perform.
fn mentions_manual_step(resource: &ObservedCluster, step: &str) -> bool {
    resource.conditions.iter().any(|it| it.message.contains(step))
}

#[cfg(test)]
mod tests {
    use chaos::observation::Condition;

    use super::*;

    #[test]
    fn a_database_is_named_by_its_claim_and_its_data_directory() {
        let message = "`{store: {volume: {claimName: data-a-demo-1}}, file: 000000000000001f/member/snap/db}`";
        let condition = Condition { message: message.to_owned(), ..Condition::default() };
        let advice = ObservedCluster { conditions: vec![condition], ..ObservedCluster::default() };
        assert!(recommends_database_restore(&advice, "demo-1", 0x1f));
        assert!(!recommends_database_restore(&advice, "demo-0", 0x1f));
        assert!(!recommends_database_restore(&advice, "demo-1", 0x2f));
    }
}
