//! The steps with which the user can end each wait of the planner. A wait without steps ends by itself.

use jiff::Timestamp;
use serde_json::{Value, json};

use super::{
    ClusterWithKnownMembers, Plan, Waiting,
    membership::{
        corruption, data_loss::is_volume_unmountable, downtime, failed_nodes::recorded_failed_nodes,
    },
    pending_approvals::pending_approvals,
    pods::login::would_spec_give_operator_a_login,
};
use crate::{
    agent::protocol::{LATEST_RESTORE_TARGET, split_failure_text_and_restorable_revision},
    api::{
        BackupWaitReason, DEFAULT_REPLACE_MEMBER_AFTER, FENCED_ANNOTATION, Need, NextStep,
        PendingApproval, StepAction,
        StepLoss::{AllData, Nothing, OneCopy, RecentWrites},
        version::EtcdVersion,
    },
    cluster::identity::{
        MAINTENANCE_ANNOTATION, RECOVER_QUORUM_ANNOTATION, REMOVE_MEMBERS_ANNOTATION,
        RESTORE_ANNOTATION, START_EMPTY_ANNOTATION, USE_VOLUMES_ANNOTATION,
    },
    observe::{AgentState, DeletedClusterWithRetainedPvcs, Observed, PodView, VolumeReachability},
    validate::{Desired, patch_for_dropped_settings},
};

/// Returns the steps for the wait of `plan`, and for a rejected spec that a more urgent wait hides.
pub(crate) fn steps_for_plan(desired: &Desired, observed: &Observed, plan: &Plan) -> Vec<NextStep> {
    let mut steps = Vec::new();
    if let Some(waiting) = &plan.waiting {
        let found = steps_from_plan(plan, waiting).into_iter();
        let found = found.chain(steps_for_wait(desired, observed, waiting));
        let found = found.map(|it| with_split_brain_guard(desired, observed, it));
        let found = with_harmless_recommendation(found.collect()).into_iter();
        steps.extend(found.map(|it| it.for_reason(waiting.reason())));
    }
    let hidden = Waiting::for_unappliable_spec(desired, observed);
    if let Some(hidden) = hidden.filter(|it| plan.waiting.as_ref() != Some(it)) {
        let found = steps_for_wait(desired, observed, &hidden).into_iter();
        steps.extend(found.map(|it| it.for_reason(hidden.reason())));
    }
    steps
}

/// A recovery or a restore forms a new cluster, which must not run beside members of the old one.
fn with_split_brain_guard(desired: &Desired, observed: &Observed, mut step: NextStep) -> NextStep {
    let forms_new_cluster = |action: &StepAction| {
        matches!(action, StepAction::Annotate { key, .. }
            if [RECOVER_QUORUM_ANNOTATION, RESTORE_ANNOTATION].contains(&key.as_str()))
    };
    let has_external = observed.external_members_in_status(&desired.identity).next().is_some();
    let guard = Need::StoppedExternalMembers.action();
    if has_external && step.actions.iter().any(forms_new_cluster) && !step.actions.contains(&guard)
    {
        step.actions.insert(0, guard);
    }
    step
}

/// Giving up all data is never the recommendation: the cause may be as brief as an outage of the backup store.
fn with_harmless_recommendation(mut steps: Vec<NextStep>) -> Vec<NextStep> {
    if steps.first().is_some_and(|it| it.loses == AllData) {
        steps.insert(0, NextStep::harmless("remove the cause", Need::Diagnosis.action()));
    }
    steps
}

fn steps_from_plan(plan: &Plan, waiting: &Waiting) -> Vec<NextStep> {
    match waiting {
        // These can replace the wait that the options and approvals belong to.
        Waiting::RestorePending { .. } | Waiting::KubernetesRefuses { .. } => Vec::new(),
        Waiting::EarlierCluster { .. } => Vec::new(),
        _ if !plan.options.is_empty() => plan.options.clone(),
        _ => pending_approvals(plan).into_iter().map(step_for_approval).collect(),
    }
}

fn step_for_approval(PendingApproval { annotation, value, .. }: PendingApproval) -> NextStep {
    let (goal, loses) = match annotation.as_str() {
        MAINTENANCE_ANNOTATION => ("start the maintenance now", Nothing),
        REMOVE_MEMBERS_ANNOTATION => ("remove the external members", RecentWrites),
        _ => ("repeat the restore", RecentWrites),
    };
    NextStep::new(goal, loses, [StepAction::Annotate { key: annotation, value }])
}

fn edit(goal: impl Into<String>, patch: &Value) -> NextStep {
    NextStep::harmless(goal, StepAction::patch_spec(patch))
}

fn steps_for_wait(desired: &Desired, observed: &Observed, waiting: &Waiting) -> Vec<NextStep> {
    let one = |goal: &str, action| vec![NextStep::harmless(goal, action)];
    match waiting {
        Waiting::FirstMembers { .. } => steps_for_unmountable_seed_volumes(desired, observed),
        Waiting::Restoring { fault: true, .. } => steps_for_failing_restore(desired, observed),
        Waiting::RestorePending { fault: true, .. } => vec![step_to_cancel_restore()],
        // Without a leader, the safety backup cannot be taken.
        Waiting::RestorePending { .. } if observed.leader().is_none() => {
            vec![step_to_cancel_restore()]
        }
        Waiting::RestorePending { .. } => steps_for_failing_safety_backup(observed),
        Waiting::NotOurs(_) => Vec::from_iter(step_to_delete_objects_of_earlier_cluster(observed)),
        Waiting::VersionRefused(error) => vec![NextStep::to_run(error.next_possible_version())],
        Waiting::SpecRefused { .. } => {
            let dropped = patch_for_dropped_settings(desired);
            let restore = dropped.map(|it| edit("add the dropped settings to the spec again", &it));
            vec![restore.unwrap_or_else(step_to_correct_spec)]
        }
        Waiting::VolumeShrinkRefused { has, .. } => {
            vec![edit("keep the size of the volumes", &json!({"storage": {"size": has}}))]
        }
        Waiting::StorageClassRefused { has, .. } => {
            vec![edit("keep the StorageClass", &json!({"storage": {"storageClassName": has}}))]
        }
        // The pod tolerates a dead node, so it is scheduled there instead of being unschedulable.
        Waiting::NoRoom { member, .. } if is_on_failed_node(desired, observed, member) => {
            one("give the new member a working node", Need::Node.action_for(member))
        }
        Waiting::NoRoomForSpare { .. } => one("make room for a spare member", Need::Node.action()),
        Waiting::Fenced { .. } | Waiting::NotFenced { .. } => {
            one("run all members", StepAction::remove_annotation(FENCED_ANNOTATION))
        }
        Waiting::JoinRefused { .. } => steps_for_refused_join(desired, observed),
        Waiting::OthersTooFew { ours, .. } => {
            vec![edit("keep the operator's members", &json!({"size": ours}))]
        }
        Waiting::EarlierCluster { earlier, .. } => steps_for_leftover_pvcs(desired, earlier),
        Waiting::VolumesNotTaken { .. } if observed.awaits_restored_pvcs => {
            vec![step_to_start_empty(&desired.identity.uid)]
        }
        Waiting::LoginRequired if !would_spec_give_operator_a_login(desired, observed) => {
            steps_for_missing_login()
        }
        Waiting::KubernetesRefuses { .. } => one("allow the request", Need::Admission.action()),
        Waiting::DataDiffers { .. } => {
            let members = observed.membership.members().unwrap_or_default();
            let cluster = ClusterWithKnownMembers::from_membership(desired, observed, members);
            let replace = cluster.as_ref().and_then(corruption::step_to_replace_outvoted_member);
            replace.into_iter().chain([step_to_restore_trusted_copy()]).collect()
        }
        _ => Vec::new(),
    }
}

/// Returns the step that replaces a voter that has long been down, if the operator will not do that itself.
pub(super) fn step_to_replace_down_voter(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> Option<NextStep> {
    let (ordinal, _) = cluster.voters().find(|voter| {
        let since = downtime::replaceable_since(cluster, *voter, now);
        since.is_some_and(|it| now.duration_since(it) >= DEFAULT_REPLACE_MEMBER_AFTER)
            && downtime::replacement_time(cluster, *voter, now)
                .is_none_or(|it| it < now && may_pod_repel_its_successor(cluster, voter.0))
    })?;
    let identity = &cluster.desired.identity;
    let goal = format!("replace {}, if it will not return", identity.member_name(ordinal));
    let observed = cluster.observed;
    let claim = observed
        .is_pvc_intact(ordinal)
        .then(|| StepAction::delete("pvc", identity.pvc_name(ordinal)));
    // A pod that is only cut off would hold its PVC forever.
    let pod = observed.pods.get(&ordinal).filter(|it| it.node.is_some() && !it.terminating);
    let pod = pod.map(|_| StepAction::delete("pod", identity.member_name(ordinal)));
    let actions: Vec<_> = claim.into_iter().chain(pod).collect();
    (!actions.is_empty()).then(|| NextStep::new(goal, OneCopy, actions))
}

/// The scheduler counts a pod on a dead node until the pod is gone, so the spare cannot show that there is room.
fn may_pod_repel_its_successor(cluster: &ClusterWithKnownMembers<'_>, ordinal: u32) -> bool {
    let pods = &cluster.observed.pods;
    pods.get(&ordinal).is_some_and(|it| it.terminating)
        && pods.values().any(PodView::is_blocked_by_anti_affinity)
}

fn steps_for_missing_login() -> Vec<NextStep> {
    let certificates = "require client certificates, which gives the operator a login";
    let disable = "let every client read and write all keys, until you enable authentication again";
    vec![
        NextStep::harmless(certificates, Need::ValidSpec.action()),
        NextStep::harmless(disable, StepAction::etcdctl(&["auth", "disable"])),
    ]
}

pub(crate) fn step_to_correct_spec() -> NextStep {
    NextStep::harmless("apply a spec that the operator accepts", Need::ValidSpec.action())
}

pub(crate) fn step_to_cancel_restore() -> NextStep {
    NextStep::harmless("withdraw the restore", StepAction::remove_annotation(RESTORE_ANNOTATION))
}

pub(crate) fn step_to_restore_trusted_copy() -> NextStep {
    let goal = "continue with the member whose data you trust";
    NextStep::new(goal, RecentWrites, [Need::RestoredCopy.action()])
}

fn step_to_start_empty(uid: &str) -> NextStep {
    let approval = StepAction::annotate(START_EMPTY_ANNOTATION, uid);
    NextStep::new("start without the old data, and keep its PVCs", AllData, [approval])
}

fn step_to_drop_bootstrap() -> NextStep {
    NextStep::new("start empty", AllData, [StepAction::patch_spec(&json!({"bootstrap": null}))])
}

fn steps_for_leftover_pvcs(
    desired: &Desired,
    DeletedClusterWithRetainedPvcs { uid, claims }: &DeletedClusterWithRetainedPvcs,
) -> Vec<NextStep> {
    let is_too_small = u32::try_from(claims.len()).is_ok_and(|it| it > desired.size);
    let resize = is_too_small.then(|| StepAction::patch_spec(&json!({"size": claims.len()})));
    let adopt = resize.into_iter().chain([StepAction::annotate(USE_VOLUMES_ANNOTATION, uid)]);
    vec![NextStep::new("start with the old data", Nothing, adopt), step_to_start_empty(uid)]
}

fn steps_for_unmountable_seed_volumes(desired: &Desired, observed: &Observed) -> Vec<NextStep> {
    let stuck = observed.seeds.iter().find(|(ordinal, seed)| {
        let claim = observed.claims.get(ordinal).filter(|it| it.bound && !it.terminating);
        // An empty volume may tie the pod to a node that another member has taken since.
        let is_displaced = seed.pod.is_blocked_by_anti_affinity()
            && claim.is_some_and(|it| it.data_of.is_none() && it.restored.is_none());
        let is_stuck = is_displaced || is_volume_unmountable(&seed.pod, claim);
        claim.is_some() && !seed.pod.terminating && is_stuck
    });
    let deletion = |ordinal| StepAction::delete("pvc", desired.identity.pvc_name(ordinal));
    Vec::from_iter(stuck.map(|(it, _)| NextStep::harmless("use a new volume", deletion(*it))))
}

fn step_to_delete_objects_of_earlier_cluster(observed: &Observed) -> Option<NextStep> {
    let left = observed.unowned_objects.iter().filter(|it| it.is_from_earlier_cluster);
    let deletions: Vec<_> =
        left.map(|it| StepAction::delete(&it.kind.to_lowercase(), &it.name)).collect();
    let goal = "free the names, if the earlier cluster no longer serves clients";
    (!deletions.is_empty()).then(|| NextStep::new(goal, Nothing, deletions))
}

fn steps_for_failing_safety_backup(observed: &Observed) -> Vec<NextStep> {
    match observed.restore_request.as_ref().and_then(|it| it.backup_reason) {
        Some(BackupWaitReason::AttemptFailed | BackupWaitReason::UploadFailed) => vec![
            NextStep::harmless("complete the safety backup", Need::BackupStore.action()),
            step_to_cancel_restore(),
        ],
        _ => Vec::new(),
    }
}

fn is_on_failed_node(desired: &Desired, observed: &Observed, member: &str) -> bool {
    let pod = desired.identity.ordinal_of_name(member).and_then(|it| observed.pods.get(&it));
    pod.and_then(|it| it.node.as_ref())
        .is_some_and(|it| recorded_failed_nodes(observed).contains(it))
}

fn steps_for_failing_restore(desired: &Desired, observed: &Observed) -> Vec<NextStep> {
    let wait = || NextStep::harmless("provide the missing file", Need::BackupStore.action());
    let gap = step_to_restore_up_to_gap(observed).into_iter().flat_map(|it| [wait(), it]);
    let pod = observed.restore.as_ref().and_then(|it| it.pod.as_ref());
    let node = pod.filter(|it| it.node.is_none()).map(|it| {
        NextStep::harmless(format!("schedule pod {}", it.name), Need::Node.action_for(&it.name))
    });
    let remedies = node.into_iter().chain(gap);
    if observed.status.cluster_id.is_none() {
        return remedies.chain([step_to_drop_bootstrap()]).collect();
    }
    let claim = observed.claims.get(&0).filter(|it| !it.terminating);
    let new_volume = claim.filter(|it| it.home == VolumeReachability::Gone).map(|_| {
        let deletion = StepAction::delete("pvc", desired.identity.pvc_name(0));
        NextStep::new("restore onto a new volume, if the old one is lost", OneCopy, [deletion])
    });
    new_volume.into_iter().chain(remedies).chain([step_to_cancel_restore()]).collect()
}

/// Returns the step that gives up the writes after a gap in the backups. It stands while the next attempt runs.
fn step_to_restore_up_to_gap(observed: &Observed) -> Option<NextStep> {
    let pod = observed.restore.as_ref()?.pod.as_ref();
    let Some(AgentState::Failed { message, .. }) = pod.map(|it| &it.state) else {
        let mut recorded = observed.status.next_steps.iter();
        return recorded.find(|it| it.reason == "Restoring" && it.loses == RecentWrites).cloned();
    };
    let revision = split_failure_text_and_restorable_revision(message).1?;
    let action = match observed.restore_request.as_ref() {
        Some(it) if observed.status.cluster_id.is_some() => {
            let request = it.value.replace(LATEST_RESTORE_TARGET, &format!("@{revision}"));
            StepAction::annotate(RESTORE_ANNOTATION, request)
        }
        _ => StepAction::patch_spec(&json!({"bootstrap": {"restore": {"to": revision}}})),
    };
    let goal = format!("restore revision {revision}, the last before the missing file");
    Some(NextStep::new(goal, RecentWrites, [action]))
}

fn steps_for_refused_join(desired: &Desired, observed: &Observed) -> Vec<NextStep> {
    let Some(host) = &observed.external_members.host else { return Vec::new() };
    let members = || host.found.iter().flat_map(|it| it.says.values().flatten());
    let mut versions = members().filter_map(|it| it.report.version.parse::<EtcdVersion>().ok());
    let ours = desired.version;
    let other = versions.find(|it| it.is_later_minor_than(ours) || ours.is_later_minor_than(*it));
    let metrics = members().any(|it| !it.serves_metrics).then(|| {
        NextStep::harmless("let the operator check new members", Need::MetricsAccess.action())
    });
    let give_up = observed.status.cluster_id.is_none().then(step_to_drop_bootstrap);
    [other.map(NextStep::to_run), metrics, give_up].into_iter().flatten().collect()
}
