//! The advice if no voter runs with its data, but an unresponsive one may still have it.

use super::{
    database_file::option_to_restore_from_learner,
    render::{Advice, RecoveryOption, Step},
};
use crate::{
    api::{Need, StepAction, StepLoss},
    cluster::identity::ClusterIdentity,
    observe::Observed,
    plan::{
        QuorumLoss,
        membership::{
            data_loss::{has_no_node_for_volume, is_volume_unmountable},
            external_removal,
        },
        recovery::quorum_loss::LearnerDataCopy,
        text::describe_external_members,
    },
};

fn option_that_keeps_data(goal: String, need: StepAction) -> RecoveryOption {
    let option = RecoveryOption::new(goal, "this keeps that copy of the data", []);
    option.losing(StepLoss::Nothing).with_actions([need])
}

/// Advises the user to bring back such a voter. External voters that the user has listed in the `remove-members`
/// annotation are left out.
pub(super) fn advice_if_voter_may_return(
    identity: &ClusterIdentity,
    observed: &Observed,
    loss: &QuorumLoss,
    learner: Option<&LearnerDataCopy>,
    may_recover: bool,
) -> Option<Advice> {
    let is_backup_last_resort = may_recover && learner.is_none();
    let mut options = options_for_silent_volumes(identity, observed, loss, is_backup_last_resort);
    // Giving up on external members helps only if that leaves a backup or a learner to continue with.
    let external = external_removal::unapproved_voter_names_and_approval(identity, observed);
    match external.filter(|_| options.is_empty() || learner.is_some()) {
        Some((names, removal)) => {
            let (members, those) = describe_external_members(&names);
            let need = Need::RunningMember.action_for(&names);
            options.push(option_that_keeps_data(format!("bring back {members}"), need));
            options.push(RecoveryOption::new(
                format!("give up on {those}"),
                format!("{those} must never start again. Recovery options then appear here"),
                [Step::approve(identity, removal)],
            ));
        }
        None if options.is_empty() => return None,
        // The cluster cannot be stopped until the user confirms the loss of the external members.
        None => {
            options
                .extend(learner.map(|it| option_to_restore_from_learner(identity, observed, it)));
        }
    }
    let role = if learner.is_some() { "voter" } else { "member" };
    Some(Advice {
        problem: vec![format!("no reachable {role} has the data")],
        only_if: None,
        options,
    })
}

/// Advises the user to start the pod of an unresponsive voter. Deleting PVCs is offered only if nothing else leads to a
/// restore: no such voter can start on the existing nodes, no learner has a copy, and the volumes will never count as lost.
fn options_for_silent_volumes(
    identity: &ClusterIdentity,
    observed: &Observed,
    loss: &QuorumLoss,
    is_backup_last_resort: bool,
) -> Vec<RecoveryOption> {
    let needs_new_node = |ordinal: &u32| {
        observed.pods.get(ordinal).is_some_and(|pod| {
            has_no_node_for_volume(pod) && !is_volume_unmountable(pod, observed.claims.get(ordinal))
        })
    };
    let ordinals: Vec<u32> =
        loss.silent.iter().filter_map(|(member, _)| identity.ordinal_of_name(member)).collect();
    let Some(ordinal) = ordinals.iter().copied().min_by_key(needs_new_node) else {
        return Vec::new();
    };
    let (need, remedy) = if needs_new_node(&ordinal) {
        (Need::Node, "add a node that can mount it")
    } else if observed.is_ready_pod_unreachable(ordinal) {
        (Need::RunningMember, "let the operator reach its pod")
    } else if has_unreadable_metrics(observed, ordinal) {
        let remedy = "let the operator read its metrics on port 2381, which a NetworkPolicy or a \
            service mesh may block";
        (Need::MetricsAccess, remedy)
    } else {
        (Need::RunningMember, "get its pod running")
    };
    let member = identity.member_name(ordinal);
    let goal = format!("member {member} still has its volume, so {remedy}");
    let mut options = vec![option_that_keeps_data(goal, need.action_for(member))];
    let has_backup = observed.latest_backup().is_some_and(|it| it.name.is_some());
    let are_all_ours = ordinals.len() == loss.silent.len();
    if needs_new_node(&ordinal) && has_backup && is_backup_last_resort && are_all_ours {
        options.push(option_to_delete_pvcs(identity, &ordinals));
    }
    options
}

/// Only the metrics show what data a member has that started without quorum.
fn has_unreadable_metrics(observed: &Observed, ordinal: u32) -> bool {
    observed.pods.get(&ordinal).is_some_and(|pod| pod.is_running_and_not_deleted() && pod.joined)
        && observed.revision_from_metrics(ordinal).is_none()
}

fn option_to_delete_pvcs(identity: &ClusterIdentity, ordinals: &[u32]) -> RecoveryOption {
    let namespace = &identity.namespace;
    let deletion =
        |it: &u32| format!("`kubectl delete pvc {} -n {namespace}`", identity.pvc_name(*it));
    let deletions = ordinals.iter().map(deletion).collect::<Vec<_>>().join(" and ");
    let steps = [
        "check that a backup is stored outside that zone".to_owned(),
        "set the reclaim policy of each member's PersistentVolume to Retain".to_owned(),
        format!("delete the data once, while this message is shown: {deletions}"),
        "run the restore command that appears here".to_owned(),
    ];
    let safeguards = [Need::BackupOutsideZone, Need::RetainedVolumes].map(Need::action);
    let deletions = ordinals.iter().map(|it| StepAction::delete("pvc", identity.pvc_name(*it)));
    RecoveryOption::new(
        "restore a backup, only if you cannot add a node",
        "writes that no backup has will be lost",
        steps.map(Step::Manual),
    )
    .with_actions(safeguards.into_iter().chain(deletions))
}
