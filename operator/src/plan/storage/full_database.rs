//! Gives the members a higher quota while a `NOSPACE` alarm blocks writes.
//!
//! Invariants: of the edits that wait for a maintenance window, only the quota is released. Members restart one at a
//! time, but do not wait for one that is absent anyway, because writes are already down.

use crate::{
    observe::Observed,
    plan::{
        ClusterWithKnownMembers, RestartReason, Waiting,
        membership::{deleted_claim::would_pod_deletion_lose_data, steps},
        outcome::PlannerRuleOutcome,
        pods::{restart, rollout, template},
    },
    resources::kept_template::has_quota_repair,
    validate::{Desired, version_from_image},
};

/// Returns the quota for the configuration files of a kept pod template. The template records it first, which makes the
/// running pods differ from the template until they have restarted.
pub(in crate::plan) fn released_quota(desired: &Desired, observed: &Observed) -> Option<i64> {
    let quota = desired.options.effective_quota_bytes();
    has_quota_repair(observed.stateful_set.as_ref()?.template.as_ref()?, quota).then_some(quota)
}

/// Restarts the next voter whose new pod may end the alarm. The leader goes last.
pub(super) fn restart_member_to_end_alarm(
    cluster: &ClusterWithKnownMembers<'_>,
    absent: &[u64],
) -> PlannerRuleOutcome {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    // Otherwise the ordinary rollout does the work.
    let is_urgent = !absent.is_empty()
        || cluster.is_change_in_progress()
        || released_quota(desired, observed).is_some();
    if !observed.has_nospace_alarm() || !is_urgent {
        return PlannerRuleOutcome::Settled;
    }
    let voters = cluster.voters().filter(|it| !absent.contains(&it.1.id));
    let pending = voters.filter(|it| may_restart_help(cluster, it.0));
    let next = pending.max_by_key(|(ordinal, it)| (Some(it.id) != observed.leader(), *ordinal));
    let Some((ordinal, member)) = next else { return PlannerRuleOutcome::Settled };
    if let Some(why) = rollout::describe_wait_before_disruption(cluster, absent) {
        let next = desired.identity.member_name(ordinal);
        let (change, done, total) = (None, 0, cluster.gate.voter_count());
        return PlannerRuleOutcome::Wait(Waiting::Rollout {
            change,
            done,
            total,
            next,
            asked: true,
            why,
        });
    }
    let leads = observed.leader() == Some(member.id);
    let transfer = leads.then(|| steps::leadership_transfer_action(cluster, ordinal, member.id));
    let restart = || restart::action_to_restart_pod(observed, ordinal, RestartReason::DatabaseFull);
    transfer.flatten().or_else(restart).into()
}

/// Whether a new pod may have a higher quota, or a patch release, without which defragmentation can be unsafe.
fn may_restart_help(cluster: &ClusterWithKnownMembers<'_>, ordinal: u32) -> bool {
    let ClusterWithKnownMembers { desired, observed, .. } = *cluster;
    let Some(pod) = observed.pods.get(&ordinal) else { return false };
    let reported = observed.databases.get(&ordinal).map(|it| it.quota).filter(|it| *it > 0);
    let quota = reported.or(pod.quota).unwrap_or_default();
    let raises_quota = quota < desired.options.effective_quota_bytes();
    let image = observed.stateful_set.as_ref().and_then(|it| it.image.as_deref());
    let versions =
        pod.image.as_deref().and_then(version_from_image).zip(image.and_then(version_from_image));
    let mut upgraded = observed.pods.values().filter(|it| it.image.as_deref() == image);
    let helps = match versions {
        _ if pod.image.as_deref() == image => raises_quota,
        Some((old, new)) if old < new && upgraded.all(|it| it.running || it.node.is_none()) => {
            // etcd raises the cluster version only once every member runs the new one, so an absent member can return.
            let may_upgrade =
                !desired.is_rollback_rejected && rollout::why_version_must_stay(cluster).is_none();
            old.minor == new.minor || raises_quota && may_upgrade
        }
        _ => false,
    };
    helps
        && template::differs_from_stateful_set_template(observed, pod)
        && rollout::has_room_to_restart(observed, ordinal)
        && !would_pod_deletion_lose_data(desired, observed, ordinal)
}
