//! Plans defragmentation, and disarms the `NOSPACE` alarm once the databases fit their quota again.
//!
//! Invariants: a member serves no requests while it is defragmented, so members go one at a time, and only while all
//! others are healthy, ready and caught up. A full database does not wait for a member that is absent anyway. The leader
//! goes last, after a leadership transfer. History is never compacted here, because clients may need it.

use jiff::Timestamp;

use super::full_database;
use crate::{
    api::{Defragmentation, version::EtcdVersion},
    cluster::defaults::WAL_RESERVED_BYTES,
    etcd::{Member, MemberStatusResponse},
    k8s::quantity,
    observe::Observed,
    plan::{
        Action, ClusterWithKnownMembers, Waiting,
        membership::{downtime, steps},
        outcome::PlannerRuleOutcome,
        pods::{maintenance, rollout, template},
    },
    resources::{member_config, pod::max_defragmentable_bytes},
    validate::Desired,
};

/// The minimum free space in a database that justifies defragmentation. etcd reuses free pages, so small gains do not
/// pay off.
const MIN_RECLAIMABLE_BYTES: i64 = 100 << 20;
const MIN_RECLAIMABLE_PERCENT: i64 = 45;
/// The percentage of the quota from which a database counts as nearly full. Such a database is defragmented even if
/// that frees less space than usually required, because etcd counts free pages against the quota.
const NEARLY_FULL_PERCENT_OF_QUOTA: i64 = 80;
const MIN_RECLAIMABLE_PERCENT_NEAR_QUOTA: i64 = 10;
/// The `NOSPACE` alarm is disarmed once every database is below this percentage of the quota.
const QUOTA_PERCENT_TO_DISARM_NOSPACE: i64 = 95;

/// Disarms a stale `NOSPACE` alarm, or defragments the next member.
pub(in crate::plan) fn defragment_or_disarm_nospace_alarm(
    cluster: &ClusterWithKnownMembers<'_>,
    now: Timestamp,
) -> PlannerRuleOutcome {
    let (desired, observed) = (cluster.desired, cluster.observed);
    if why_database_space_is_unmanaged(desired, observed).is_some() {
        return PlannerRuleOutcome::Settled;
    }
    let is_full = observed.has_nospace_alarm();
    let absent = if is_full { downtime::absent_voters(cluster, now) } else { Vec::new() };
    let restart = full_database::restart_member_to_end_alarm(cluster, &absent);
    if !matches!(restart, PlannerRuleOutcome::Settled) {
        return restart;
    }
    let restarts_wait = observed.fleet_rollout_wait_reason.is_some()
        || maintenance::is_outside_maintenance_window(desired, now)
        || !absent.is_empty();
    if !restarts_wait && observed.pods.values().any(|it| template::is_pod_outdated(desired, it)) {
        // The pending rollout may change the quota.
        return PlannerRuleOutcome::Settled;
    }
    if let Some(id) = member_with_stale_nospace_alarm(cluster, &absent) {
        return PlannerRuleOutcome::Act(Action::DisarmSpaceAlarm { id });
    }
    if desired.defragmentation == Defragmentation::Disabled
        || !is_full && cluster.is_change_in_progress()
    {
        return PlannerRuleOutcome::Settled;
    }
    let Some((ordinal, member)) = next_member_to_defragment(cluster) else {
        return PlannerRuleOutcome::Settled;
    };
    let what = || format!("defragmenting {}", desired.identity.member_name(ordinal));
    if !is_defragmentation_urgent(cluster, member)
        && let Some(waiting) =
            maintenance::why_waiting_for_maintenance_window(desired, observed, now, what())
    {
        return PlannerRuleOutcome::Wait(waiting);
    }
    // While an alarm blocks writes, defragmenting before the compaction ends delays no client.
    let awaits_compaction = observed.is_compacting && !is_full;
    let compaction = awaits_compaction.then_some("the compaction is done");
    let busy = compaction.or(observed.is_backup_running.then_some("no backup is in progress"));
    let why = rollout::describe_wait_before_disruption(cluster, &absent)
        .or_else(|| busy.map(str::to_owned));
    if let Some(why) = why {
        let member = desired.identity.member_name(ordinal);
        return PlannerRuleOutcome::Wait(Waiting::Defragmentation { member, why });
    }
    let leads = observed.leader() == Some(member.id);
    let handover = leads.then(|| steps::leadership_transfer_action(cluster, ordinal, member.id));
    PlannerRuleOutcome::Act(
        handover.flatten().unwrap_or(Action::Defragment { ordinal, id: member.id }),
    )
}

/// Returns why the operator neither defragments members nor disarms the `NOSPACE` alarm, as a clause for a message.
pub(crate) fn why_database_space_is_unmanaged(
    desired: &Desired,
    observed: &Observed,
) -> Option<&'static str> {
    let Some(members) = observed.membership.members() else {
        return Some("it cannot read the member list");
    };
    // The operator neither knows the quotas of external members nor manages their disks.
    let is_external = |it: &Member| desired.identity.ordinal_of_member(&it.peer_urls).is_none();
    members.iter().any(is_external).then_some("the cluster has external members")
}

/// Whether etcd rejects writes for lack of space, or soon will. Defragmentation then ignores the maintenance window.
fn is_defragmentation_urgent(cluster: &ClusterWithKnownMembers<'_>, member: &Member) -> bool {
    let report = cluster.observed.status_response_by_member_id(member.id);
    let quota = enforced_quota_bytes(cluster.desired, cluster.observed);
    cluster.observed.has_nospace_alarm()
        || report.is_some_and(|report| is_near_quota(report.db_size, quota))
}

/// Returns the quota that the databases must fit. A higher quota in the spec counts only once the members have it,
/// because their restart may wait for a maintenance window.
pub(crate) fn enforced_quota_bytes(desired: &Desired, observed: &Observed) -> i64 {
    let reported = observed.databases.values().map(|it| it.quota).filter(|it| *it > 0).min();
    // etcd 3.5 does not report its quota. A pod that has yet to restart still has that of its own template.
    let configured = || {
        let template = observed.stateful_set.as_ref().map(|it| &it.template);
        let serving = observed.databases.keys().filter_map(|it| observed.pods.get(it));
        let outdated = serving.filter(|it| Some(&it.template) != template);
        let in_files = observed.config.as_ref().and_then(member_config::highest_quota_bytes);
        outdated.filter_map(|it| it.quota).chain(in_files).min()
    };
    desired.options.effective_quota_bytes().min(reported.or_else(configured).unwrap_or(i64::MAX))
}

fn is_near_quota(size: i64, quota: i64) -> bool {
    size >= quota / 100 * NEARLY_FULL_PERCENT_OF_QUOTA
}

/// Returns the next member worth defragmenting: highest ordinal first, as in a rollout, and the leader last.
fn next_member_to_defragment<'a>(
    cluster: &ClusterWithKnownMembers<'a>,
) -> Option<(u32, &'a Member)> {
    let leader = cluster.observed.leader();
    let pays = |(ordinal, member): &(u32, &Member)| {
        let report = cluster.observed.status_response_by_member_id(member.id);
        report.is_some_and(|report| should_defragment(cluster, *ordinal, report))
    };
    let candidates = cluster.voters().filter(pays);
    candidates.max_by_key(|(ordinal, member)| (Some(member.id) != leader, *ordinal))
}

fn should_defragment(
    cluster: &ClusterWithKnownMembers<'_>,
    ordinal: u32,
    report: &MemberStatusResponse,
) -> bool {
    let observed = cluster.observed;
    let database = observed.databases.get(&ordinal);
    let Some(in_use) = database.map(|it| it.in_use).filter(|it| *it > 0) else { return false };
    let (size, quota) = (report.db_size, enforced_quota_bytes(cluster.desired, observed));
    let (free, share) = (size - in_use, |percent: i64| size / 100 * percent);
    let is_near = is_near_quota(size, quota);
    let is_worth_it = free >= MIN_RECLAIMABLE_BYTES && free >= share(MIN_RECLAIMABLE_PERCENT)
        || is_near && free >= share(MIN_RECLAIMABLE_PERCENT_NEAR_QUOTA);
    let version = report.version.parse::<EtcdVersion>();
    is_worth_it
        && version.is_ok_and(EtcdVersion::is_defragmentation_safe)
        && in_use <= max_defragmentable_bytes(cluster.desired)
        && has_room_to_defragment(observed, ordinal, (size, in_use))
}

/// Whether the volume can hold both the current database (`size` bytes) and its defragmented copy (`in_use` bytes).
/// True if the capacity is unknown. If an in-place restore left the previous data on the volume, that data is assumed
/// to take another `size` bytes, unless its recorded size plus the old and the current WAL is less.
fn has_room_to_defragment(observed: &Observed, ordinal: u32, (size, in_use): (i64, i64)) -> bool {
    let claim = observed.claims.get(&ordinal);
    let earlier = claim.and_then(|claim| claim.replaces.as_ref()).map_or(0, |_| size);
    let recorded =
        claim.and_then(|it| Some(i128::from(it.replaced_bytes?) + 2 * WAL_RESERVED_BYTES));
    let bytes = i128::from(size + in_use) + i128::from(earlier).min(recorded.unwrap_or(i128::MAX));
    let capacity = claim.and_then(|claim| quantity::parse_as_whole_units(claim.capacity.as_ref()?));
    capacity.is_none_or(|capacity| bytes < capacity)
}

/// Finds a `NOSPACE` alarm that is still raised although every database now fits the quota, and returns the alarm's
/// member ID. Waits for an unreachable voter, whose database may be full, unless it is `absent`. If that voter
/// returns with a full database, it raises the alarm again, and is then defragmented.
fn member_with_stale_nospace_alarm(
    cluster: &ClusterWithKnownMembers<'_>,
    absent: &[u64],
) -> Option<u64> {
    let (observed, quota) =
        (cluster.observed, enforced_quota_bytes(cluster.desired, cluster.observed));
    let mut reports = observed.reports.values().flatten();
    let id = reports.find_map(|report| report.member_ids_with_nospace_alarm().next())?;
    let fits = |member: &Member| {
        let report = observed.status_response_by_member_id(member.id);
        let fits = report.map(|it| it.db_size < quota / 100 * QUOTA_PERCENT_TO_DISARM_NOSPACE);
        fits.unwrap_or(member.learner || absent.contains(&member.id))
    };
    cluster.members.values().all(|it| fits(it)).then_some(id)
}
