//! Checks a finished plan against safety rules, without sharing code with the planner.
//!
//! The audit runs before every plan is executed, and in tests. A finding is a bug in the planner.

use std::collections::BTreeSet;

use super::{Action, DataLossEvidence, Plan, RemovalReason, RestartReason};
use crate::{
    cluster::desired::PeerListenerTlsMode,
    etcd::Member,
    observe::{DroppedMemberDataRetention, Membership, Observed, PreRestoreBackupProgress},
    validate::Desired,
};

/// A safety rule that a plan violates.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum AuditFinding {
    /// The plan takes an action while the membership is unknown.
    #[error("the plan would {0} while the membership is unknown")]
    MembershipUnknown(String),
    /// The plan removes a voter although the remaining responsive voters would not form a quorum.
    #[error("removing member {id:x} would leave only {left} of {voters} voters responding")]
    Quorum { id: u64, left: usize, voters: usize },
    /// The plan scales the StatefulSet down so far that a current member loses its pod.
    #[error(
        "scaling to {replicas} pods would leave the member with ordinal {ordinal} without a pod"
    )]
    PodsBelowMembers { replicas: u32, ordinal: u32 },
    /// The plan writes `initial-cluster-state: new` for a cluster that is already bootstrapped.
    #[error("the plan sets initial-cluster-state: new for an already bootstrapped cluster")]
    SecondBootstrap,
    /// The plan restarts a responsive voter while another voter is unresponsive.
    #[error("the plan restarts healthy member {ordinal} while voter {silent:x} is not responding")]
    RestartWhileVoterUnresponsive { ordinal: u32, silent: u64 },
    /// The plan restarts a healthy voter for a spec change while a learner is joining.
    #[error("the plan restarts member {0} for a spec change while a learner is joining")]
    RestartBesideLearner(u32),
    /// The plan restarts a healthy leader for a spec change without transferring leadership first.
    #[error("the plan restarts member {0} for a spec change while it is the leader")]
    LeaderRestarted(u32),
    /// The plan restarts a pod whose UID differs from the observed one.
    #[error(
        "the plan restarts member {0} using a pod UID that does not match the member's current pod"
    )]
    UnseenPod(u32),
    /// The plan promotes a learner although the responsive voters would not form a quorum afterwards.
    #[error("promoting learner {id:x} would leave only {left} of {voters} voters responding")]
    Promotion { id: u64, left: usize, voters: usize },
    /// The plan removes a member on the grounds of data loss, although the member responds, has its volume and is not
    /// corrupt.
    #[error(
        "the plan removes member {0:x} for data loss, although the member responds and still has its volume"
    )]
    Unproven(u64),
    /// The plan removes a responsive member before its replacement has the data.
    #[error(
        "removing healthy member {id:x} would leave only {left} of the desired {wanted} copies of the data"
    )]
    Copies { id: u64, left: u32, wanted: u32 },
    /// The plan deletes a pod whose terminating PVC holds a member's data.
    #[error(
        "the plan deletes the pod of member {0} while its PVC is being deleted, which would \
         lose its data"
    )]
    DataGoesWithPod(u32),
    /// The plan sets `force-new-cluster` when that is not allowed: while the cluster has quorum, on several members at
    /// once, or without the user's approval.
    #[error("the plan sets force-new-cluster {0}")]
    Forced(&'static str),
    /// The plan changes the membership while a member is running with `force-new-cluster`, other than by removing a
    /// member that has lost its data.
    #[error("the plan would {0} while a member runs with force-new-cluster")]
    BesideForced(String),
    /// The plan changes a peer URL to one on which the pod does not listen.
    #[error("the plan gives member {0} a peer URL on which its pod does not listen")]
    NoListener(u32),
    /// The plan removes an external member without the user's approval.
    #[error("the plan removes external member {0:x} without the user's approval")]
    NotDismissed(u64),
    /// The plan promotes a learner, after which the external voters are no longer a majority. The user has not approved
    /// that.
    #[error(
        "promoting learner {0:x} would take the voting majority away from the external members \
         without the user's approval"
    )]
    TakesTheMajority(u64),
    /// The plan adds a member whose pod has no node, or whose PVC has no volume.
    #[error("the plan adds member {0} before it has a node and a volume")]
    AddedWithoutPlace(u32),
    /// The plan deletes the PVC of a current member.
    #[error("the plan deletes the PVC of member {0}, which is still in the cluster")]
    MembersVolume(u32),
}

/// Returns every safety rule that the plan violates.
#[must_use]
pub fn audit(desired: &Desired, observed: &Observed, plan: &Plan) -> Vec<AuditFinding> {
    let mut findings = Vec::new();
    let bootstrapped = observed.status.cluster_id.is_some()
        || matches!(observed.membership, Membership::Known { .. });
    let mut files = plan.config.iter().flat_map(|files| files.values());
    let writes_new = files.any(|file| file.contains("initial-cluster-state: new"));
    if bootstrapped && writes_new {
        findings.push(AuditFinding::SecondBootstrap);
    }
    findings.extend(check_force_new_cluster(desired, observed, plan));
    findings.extend(check_pod_deletions(desired, observed, plan));
    match observed.membership.members() {
        None => {
            // During a forced start, all other pods belong to former members.
            let forcing = [RestartReason::ForceNewCluster, RestartReason::EarlierMember];
            match &plan.action {
                Some(Action::RestartPod { why, .. })
                    if forcing.contains(why) && is_force_new_cluster_set(observed) => {}
                Some(action) if is_non_disruptive(observed, action) => {}
                Some(action) if is_restart_after_ca_loss(desired, observed, action) => {}
                Some(action) if is_restart_to_enable_login(desired, observed, action) => {}
                Some(action) => findings.push(AuditFinding::MembershipUnknown(action.to_string())),
                None => {}
            }
        }
        Some(members) => {
            let urls = members.iter().flat_map(|m| &m.peer_urls);
            let ordinals: BTreeSet<u32> =
                urls.filter_map(|url| desired.identity.ordinal_of_url(url)).collect();
            findings.extend(check_every_member_keeps_pod(desired, observed, plan, &ordinals));
            findings.extend(check_no_member_pvc_is_deleted(plan, &ordinals));
            findings.extend(check_new_member_has_place(observed, plan));
            findings.extend(check_pod_listens_on_new_peer_url(observed, plan));
            findings.extend(check_member_removal_keeps_quorum(observed, plan));
            findings.extend(check_restart_keeps_quorum(desired, observed, plan));
            findings.extend(check_rolling_restart_is_safe(observed, members, plan));
            findings.extend(check_promotion_keeps_quorum(observed, plan));
            findings
                .extend(check_external_member_change_approved(desired, observed, members, plan));
            findings.extend(check_data_loss_is_proven(observed, plan));
            findings.extend(check_replacement_leaves_enough_voters(desired, observed, plan));
            findings
                .extend(check_no_member_change_during_recovery(desired, observed, members, plan));
        }
    }
    findings
}

/// Whether the action leaves the membership and all running, ready pods untouched.
fn is_non_disruptive(observed: &Observed, action: &Action) -> bool {
    match action {
        Action::GrowVolume { .. } | Action::WakeKubelet { .. } | Action::KeepVolume { .. } => true,
        Action::DeleteClaim { ordinal, .. } => {
            observed.stateful_set_replicas() == 0
                && observed.claims.get(ordinal).is_some_and(|claim| {
                    !claim.has_persistent_volume()
                        || claim.kept == Some(DroppedMemberDataRetention::Volume)
                })
        }
        Action::RestartPod { ordinal, .. } | Action::UpdateImage { ordinal, .. } => {
            let pod = observed.pods.get(ordinal);
            pod.is_some_and(|pod| !(pod.running && pod.ready))
        }
        _ => false,
    }
}

/// Whether `action` is a permitted restart after the loss of the CA private keys.
///
/// The restarted member must trust only the lost CAs, and so need the restart to load a new CA. Every other member must
/// be ready, see a leader or already trust the current CAs, unless it is down or has a deleted PVC and is not
/// terminating. This makes the members restart one at a time.
fn is_restart_after_ca_loss(desired: &Desired, observed: &Observed, action: &Action) -> bool {
    let Action::RestartPod { ordinal, why: RestartReason::Locked, .. } = action else {
        return false;
    };
    let pod = observed.pods.get(ordinal);
    let is_locked = pod.is_some_and(|pod| observed.has_obsolete_ca_bundle(pod));
    let mut others = observed.pods.iter().filter(|(other, _)| *other != ordinal);
    is_locked
        && others.all(|(other, pod)| {
            let is_restarted = observed.does_pod_trust_active_cas(desired, pod);
            let report = observed.status_response_by_ordinal(*other);
            let has_deleted_pvc = observed.claims.get(other).is_some_and(|it| it.terminating)
                || report.is_some_and(|it| !has_original_pvc(observed, *other, it.member_id));
            let is_up = pod.ready || observed.does_member_see_leader(*other);
            is_up || is_restarted || (!pod.running || has_deleted_pvc) && !pod.terminating
        })
}

/// Whether `action` is a permitted restart while etcd authentication locks the operator out. The restart must give the
/// operator a login, and every member must respond and be ready.
fn is_restart_to_enable_login(desired: &Desired, observed: &Observed, action: &Action) -> bool {
    matches!(action, Action::RestartPod { why, .. } if why.can_be_postponed())
        && observed.membership == Membership::Withheld
        && desired.requires_client_certificates()
        && (0..observed.stateful_set_replicas())
            .all(|it| observed.is_member_ready_and_responding(it))
}

fn check_every_member_keeps_pod(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
    member_ordinals: &BTreeSet<u32>,
) -> Option<AuditFinding> {
    let replicas = plan.replicas.filter(|_| desired.size > 0)?;
    if replicas == 0 && is_pre_restore_backup_done(observed) {
        return None;
    }
    let ordinal = *member_ordinals.iter().find(|ordinal| **ordinal >= replicas)?;
    Some(AuditFinding::PodsBelowMembers { replicas, ordinal })
}

/// Whether an in-place restore is requested for this cluster and its pre-restore backup is done.
fn is_pre_restore_backup_done(observed: &Observed) -> bool {
    let Some(view) = &observed.restore else { return false };
    let replaces = view.source.as_ref().ok().and_then(|it| it.replaces.as_ref());
    replaces.is_some()
        && replaces == observed.status.cluster_id.as_ref()
        && view.first == PreRestoreBackupProgress::Done
}

/// Checks that the plan changes a member's peer URL only to one on which the member's pod already listens. A pod that
/// is not running is exempt, because its replacement will listen on both the TLS and the plaintext URL.
fn check_pod_listens_on_new_peer_url(observed: &Observed, plan: &Plan) -> Option<AuditFinding> {
    let Some(Action::UpdatePeerUrl { ordinal, secure, .. }) = plan.action else { return None };
    let pod = observed.pods.get(&ordinal).filter(|pod| pod.running)?;
    let is_not_listening = match pod.peers {
        PeerListenerTlsMode::Plain => secure,
        PeerListenerTlsMode::Both => false,
        PeerListenerTlsMode::Secure => !secure,
    };
    is_not_listening.then_some(AuditFinding::NoListener(ordinal))
}

fn check_new_member_has_place(observed: &Observed, plan: &Plan) -> Option<AuditFinding> {
    let Some(Action::AddLearner { ordinal }) = plan.action else { return None };
    let objects = observed.pods.get(&ordinal).zip(observed.claims.get(&ordinal));
    let has_place = objects.is_some_and(|(pod, claim)| {
        claim.has_persistent_volume() && (pod.node.is_some() || claim.selected_node.is_some())
    });
    (!has_place).then_some(AuditFinding::AddedWithoutPlace(ordinal))
}

fn check_no_member_pvc_is_deleted(
    plan: &Plan,
    member_ordinals: &BTreeSet<u32>,
) -> Option<AuditFinding> {
    let Some(Action::DeleteClaim { ordinal, .. }) = plan.action else { return None };
    member_ordinals.contains(&ordinal).then_some(AuditFinding::MembersVolume(ordinal))
}

fn sees_leader(observed: &Observed, id: u64) -> bool {
    observed.status_response_by_member_id(id).is_some_and(|report| report.leader.is_some())
}

/// Returns the number of voters, and how many of them see a leader.
fn count_all_and_healthy_voters(
    observed: &Observed,
    ids: impl Iterator<Item = u64>,
) -> (usize, usize) {
    ids.fold((0, 0), |(all, led), id| (all + 1, led + usize::from(sees_leader(observed, id))))
}

fn check_promotion_keeps_quorum(observed: &Observed, plan: &Plan) -> Option<AuditFinding> {
    let Some(Action::Promote { id, .. }) = plan.action else { return None };
    let members = observed.membership.members()?;
    let after = members.iter().filter(|m| !m.learner || m.id == id);
    let (voters, left) = count_all_and_healthy_voters(observed, after.map(|m| m.id));
    (2 * left <= voters).then_some(AuditFinding::Promotion { id, left, voters })
}

/// Checks that the user has approved an action that affects external members. Two actions need approval: removing an
/// external member, and a promotion after which the external voters are no longer a majority.
fn check_external_member_change_approved(
    desired: &Desired,
    observed: &Observed,
    members: &[Member],
    plan: &Plan,
) -> Option<AuditFinding> {
    let dismissed = &observed.external_members.dismissed;
    match plan.action {
        Some(Action::RemoveOther { id, .. }) => {
            (!dismissed.contains(&id)).then_some(AuditFinding::NotDismissed(id))
        }
        Some(Action::Promote { id, .. }) if observed.status.guest => {
            let voters = members.iter().filter(|it| !it.learner);
            let ours = |it: &Member| desired.identity.ordinal_of_member(&it.peer_urls).is_some();
            let all = voters.clone().count() + 1;
            let others = voters.filter(|it| !ours(it)).count();
            let mut theirs = members.iter().filter(|it| !ours(it));
            let is_approved = theirs.all(|it| dismissed.contains(&it.id));
            (others > 0 && !is_approved && 2 * others <= all)
                .then_some(AuditFinding::TakesTheMajority(id))
        }
        _ => None,
    }
}

const FORCE_NEW_CLUSTER_SETTING: &str = "force-new-cluster: true";

fn is_force_new_cluster_set(observed: &Observed) -> bool {
    let files = observed.config.iter().flat_map(|files| files.values());
    files.into_iter().any(|file| file.contains(FORCE_NEW_CLUSTER_SETTING))
}

fn check_force_new_cluster(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
) -> Option<AuditFinding> {
    let files = plan.config.as_ref()?;
    if !files.values().any(|file| file.contains(FORCE_NEW_CLUSTER_SETTING)) {
        return None;
    }
    let voters = observed.status.members.iter().filter(|m| !m.learner);
    let ids = voters.map(|it| u64::from_str_radix(&it.id, 16).unwrap_or(0));
    let (all, lead) = count_all_and_healthy_voters(observed, ids);
    let next = observed.status.recoveries + observed.status.unused_approvals + 1;
    let approval = observed.status.cluster_id.as_ref().map(|id| format!("{id}/{next}"));
    let is_approved = approval.is_some() && desired.recovery_token == approval;
    if observed.membership.members().is_some() {
        Some(AuditFinding::Forced("while the cluster has quorum"))
    } else if !is_force_new_cluster_set(observed) && 2 * lead > all {
        Some(AuditFinding::Forced("while most members see a leader"))
    } else if files.len() != 1 {
        Some(AuditFinding::Forced("for several members at once"))
    } else if !is_force_new_cluster_set(observed) && !is_approved {
        Some(AuditFinding::Forced("without the user's approval"))
    } else {
        None
    }
}

fn check_data_loss_is_proven(observed: &Observed, plan: &Plan) -> Option<AuditFinding> {
    let Some(Action::RemoveMember { ordinal, id, why }) = plan.action else { return None };
    let (RemovalReason::DataLost(_) | RemovalReason::Down) = why else { return None };
    observed.status_response_by_member_id(id)?;
    (!observed.corruption.is_member_corrupt(id) && has_original_pvc(observed, ordinal, id))
        .then_some(AuditFinding::Unproven(id))
}

fn has_original_pvc(observed: &Observed, ordinal: u32, id: u64) -> bool {
    let mut records = observed.status.members.iter();
    let record = records.find(|it| u64::from_str_radix(&it.id, 16) == Ok(id));
    let known = record.and_then(|it| it.volume.as_ref());
    let claim = observed.claims.get(&ordinal).filter(|claim| claim.has_persistent_volume());
    claim.is_some_and(|claim| !claim.terminating && known.is_none_or(|known| claim.uid == *known))
}

/// Checks that, if the plan removes a responding voter in order to replace its volume, at least `spec.size` other
/// voters respond and so still hold a copy of the data.
fn check_replacement_leaves_enough_voters(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
) -> Option<AuditFinding> {
    let Some(Action::RemoveMember { id, why, .. }) = plan.action else { return None };
    let (RemovalReason::DataLost(DataLossEvidence::VolumeGoing)
    | RemovalReason::VolumeOutdated
    | RemovalReason::Misplaced) = why
    else {
        return None;
    };
    observed.status_response_by_member_id(id).filter(|leaving| !leaving.learner)?;
    let members = observed.membership.members()?.iter();
    let voters = members.filter(|member| !member.learner && member.id != id);
    let left = voters.filter(|member| observed.status_response_by_member_id(member.id).is_some());
    let left = u32::try_from(left.count()).unwrap_or(u32::MAX);
    let wanted = desired.size;
    (left < wanted).then_some(AuditFinding::Copies { id, left, wanted })
}

/// Checks that no pod deletion in the plan destroys a member's data. That would happen if the pod's PVC is terminating,
/// because Kubernetes deletes such a PVC as soon as the pod is gone.
fn check_pod_deletions(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
) -> Option<AuditFinding> {
    let stops = plan.replicas == Some(0) && desired.size == 0;
    let there = observed.pods.iter().filter(|(_, pod)| !pod.terminating);
    let stopped = there.map(|(ordinal, _)| *ordinal).filter(|_| stops);
    let restarted = match plan.action {
        Some(Action::RestartPod { ordinal, .. }) => Some(ordinal),
        _ => None,
    };
    let mut ended = stopped.chain(restarted);
    ended.find_map(|ordinal| check_pod_deletion_keeps_data(desired, observed, ordinal))
}

fn check_pod_deletion_keeps_data(
    desired: &Desired,
    observed: &Observed,
    ordinal: u32,
) -> Option<AuditFinding> {
    let claim = observed.claims.get(&ordinal).filter(|it| it.terminating)?;
    let pod = observed.pods.get(&ordinal)?;
    // A pod that never ran may be deleted, because it cannot be scheduled with a terminating PVC.
    if !pod.running && pod.last_exit.is_none() {
        return None;
    }
    let name = desired.identity.member_name(ordinal);
    let members = observed.membership.members();
    let is_member = |id: &str| {
        let id = u64::from_str_radix(id, 16).ok();
        members.is_none_or(|members| members.iter().any(|it| Some(it.id) == id))
    };
    let mut records = observed.status.members.iter();
    let has_data = records
        .any(|it| it.name == name && it.volume.as_ref() == Some(&claim.uid) && is_member(&it.id));
    has_data.then_some(AuditFinding::DataGoesWithPod(ordinal))
}

/// Checks that the membership does not change while a member runs with `force-new-cluster`. Removing a member that has
/// lost its data is allowed, because that member would block the restart that clears the flag. So is the leadership
/// transfer that precedes the removal of a leader.
fn check_no_member_change_during_recovery(
    desired: &Desired,
    observed: &Observed,
    members: &[Member],
    plan: &Plan,
) -> Option<AuditFinding> {
    let runs = members.iter().any(|member| {
        let ordinal = desired.identity.ordinal_of_member(&member.peer_urls);
        // A member whose PVC was deleted is exempt. Restarting it to clear the flag would lose its data, so it has to
        // be replaced instead. A member that does not respond is exempt too, unless it is the only voter.
        member.name.contains(".recovery-")
            && (observed.status_response_by_member_id(member.id).is_some()
                || members.iter().all(|it| it.learner || it.id == member.id))
            && ordinal.is_none_or(|it| has_original_pvc(observed, it, member.id))
    });
    let action = plan.action.as_ref().filter(|_| runs)?;
    let harmless = matches!(
        action,
        Action::KeepVolume { .. }
            | Action::GrowVolume { .. }
            | Action::RestartPod { why: RestartReason::RecoveryOver, .. }
            | Action::RemoveMember { why: RemovalReason::DataLost(_), .. }
            | Action::MoveLeader { .. }
            | Action::PassLeadership { .. }
    );
    (!harmless).then(|| AuditFinding::BesideForced(action.to_string()))
}

fn check_restart_keeps_quorum(
    desired: &Desired,
    observed: &Observed,
    plan: &Plan,
) -> Option<AuditFinding> {
    let Some(Action::RestartPod { ordinal, uid, .. }) = &plan.action else { return None };
    if observed.pods.get(ordinal).map(|pod| &pod.uid) != Some(uid) {
        return Some(AuditFinding::UnseenPod(*ordinal));
    }
    let action = plan.action.as_ref();
    if action.is_some_and(|action| is_restart_after_ca_loss(desired, observed, action)) {
        return None;
    }
    // While a full database blocks writes, the restart that raises the quota costs clients nothing more.
    let raises_quota =
        matches!(action, Some(Action::RestartPod { why: RestartReason::DatabaseFull, .. }));
    if raises_quota && observed.has_nospace_alarm() {
        return None;
    }
    let own =
        |member: &Member| desired.identity.ordinal_of_member(&member.peer_urls) == Some(*ordinal);
    let voters = observed.membership.members()?.iter();
    let (own, others): (Vec<_>, Vec<_>) =
        voters.filter(|member| !member.learner).partition(|member| own(member));
    let is_healthy = own.iter().any(|member| sees_leader(observed, member.id));
    let silent = others.iter().find(|member| !sees_leader(observed, member.id))?.id;
    is_healthy.then_some(AuditFinding::RestartWhileVoterUnresponsive { ordinal: *ordinal, silent })
}

/// Reports a rolling restart of a healthy voter if that voter is the leader, or if a learner is still joining.
fn check_rolling_restart_is_safe(
    observed: &Observed,
    members: &[Member],
    plan: &Plan,
) -> Option<AuditFinding> {
    let Some(Action::RestartPod { ordinal, why, .. }) = plan.action else { return None };
    let (RestartReason::Outdated | RestartReason::Requested) = why else { return None };
    let report = observed.status_response_by_ordinal(ordinal)?;
    let serves = observed.pods.get(&ordinal).is_some_and(|pod| pod.ready);
    let is_healthy = report.leader.is_some() && report.errors.is_empty();
    if !(serves && is_healthy) || report.learner {
        return None;
    }
    let voters = members.iter().filter(|member| !member.learner).count();
    if members.iter().any(|member| member.learner) {
        Some(AuditFinding::RestartBesideLearner(ordinal))
    } else if voters > 1 && observed.leader() == Some(report.member_id) {
        Some(AuditFinding::LeaderRestarted(ordinal))
    } else {
        None
    }
}

fn check_member_removal_keeps_quorum(observed: &Observed, plan: &Plan) -> Option<AuditFinding> {
    use Action::{RemoveMember, RemoveOther};
    let Some(RemoveMember { id, .. } | RemoveOther { id, .. }) = plan.action else { return None };
    let members = observed.membership.members()?;
    let removed_votes = members.iter().any(|member| member.id == id && !member.learner);
    let rest = members.iter().filter(|member| !member.learner && member.id != id);
    let (voters, left) = count_all_and_healthy_voters(observed, rest.map(|m| m.id));
    (removed_votes && 2 * left <= voters).then_some(AuditFinding::Quorum { id, left, voters })
}
