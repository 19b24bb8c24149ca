//! Plans defragmentation, and disarms the `NOSPACE` alarm once the databases fit their quota again.
//!
//! Invariants: a member serves no requests while it is defragmented, so members go one at a time, and only while all
//! others are healthy, ready and caught up. The leader goes last, after a leadership transfer. History is never
//! compacted here, because clients may need it.

use jiff::Timestamp;

use super::{Action, Cluster, Step, Waiting, maintenance, moves, rollout};
use crate::{
    api::Defragmentation,
    etcd::{Member, MemberReport},
    observe::Observed,
    quantity,
    resources::pod::most_defragmented,
    version::EtcdVersion,
};

/// The minimum free space in a database that justifies defragmentation. etcd reuses free pages, so small gains do not
/// pay off.
const WORTH_BYTES: i64 = 100 << 20;
const WORTH_PERCENT: i64 = 45;
/// From this percentage of the quota on, less free space justifies defragmentation, because etcd counts free pages
/// against the quota.
const NEAR_PERCENT: i64 = 80;
const WORTH_PERCENT_NEAR: i64 = 10;
/// The `NOSPACE` alarm is disarmed once every database is below this percentage of the quota.
const FITS_PERCENT: i64 = 95;

/// Disarms a stale `NOSPACE` alarm, or defragments the next member.
pub(super) fn reclaim(cluster: &Cluster<'_>, now: Timestamp) -> Step {
    let (desired, observed) = (cluster.desired, cluster.observed);
    if !cluster.others.is_empty() {
        // The operator neither knows the quotas of external members nor manages their disks.
        return Step::Settled;
    }
    let mut pods = observed.pods.values();
    let restarts_wait =
        observed.release_waits.is_some() || maintenance::is_closed(desired, observed, now);
    if !restarts_wait && pods.any(|pod| rollout::is_outdated(desired, pod)) {
        // The pending rollout may change the quota.
        return Step::Settled;
    }
    if let Some(id) = outdated_alarm(cluster) {
        return Step::Act(Action::DisarmSpaceAlarm { id });
    }
    if desired.defragmentation == Defragmentation::Disabled || cluster.is_changing() {
        return Step::Settled;
    }
    let Some((ordinal, member)) = next(cluster) else {
        return Step::Settled;
    };
    let what = || format!("defragmentation of {}", desired.identity.member(ordinal));
    if !is_near_its_quota(cluster, member)
        && let Some(waiting) = maintenance::wait(desired, observed, now, what())
    {
        return Step::Wait(waiting);
    }
    let busy = || match observed {
        // While an alarm blocks writes, defragmenting before the compaction ends delays no client.
        _ if observed.is_compacting && !has_alarm(observed) => Some("the compaction is done"),
        _ if observed.is_backed_up => Some("no backup is in progress"),
        _ => None,
    };
    let why = rollout::unfit(cluster).or_else(|| busy().map(str::to_owned));
    if let Some(why) = why {
        let member = desired.identity.member(ordinal);
        return Step::Wait(Waiting::Defragmentation { member, why });
    }
    let leads = observed.leader() == Some(member.id);
    let handover = leads.then(|| moves::hand_over(cluster, ordinal, member.id));
    Step::Act(handover.flatten().unwrap_or(Action::Defragment { ordinal, id: member.id }))
}

/// Whether etcd rejects writes for lack of space, or soon will. Defragmentation then ignores the maintenance window.
fn is_near_its_quota(cluster: &Cluster<'_>, member: &Member) -> bool {
    let report = cluster.observed.report_of(member.id);
    let quota = cluster.desired.options.quota();
    has_alarm(cluster.observed) || report.is_some_and(|report| is_near(report.db_size, quota))
}

fn is_near(size: i64, quota: i64) -> bool {
    size >= quota / 100 * NEAR_PERCENT
}

fn has_alarm(observed: &Observed) -> bool {
    let mut reports = observed.reports.values().flatten();
    reports.any(MemberReport::has_space_alarm)
}

/// Returns the next member worth defragmenting: highest ordinal first, as in a rollout, and the leader last.
fn next<'a>(cluster: &Cluster<'a>) -> Option<(u32, &'a Member)> {
    let leader = cluster.observed.leader();
    let pays = |(ordinal, member): &(u32, &Member)| {
        let report = cluster.observed.report_of(member.id);
        report.is_some_and(|report| pays(cluster, *ordinal, report))
    };
    cluster
        .voters()
        .filter(pays)
        .max_by_key(|(ordinal, member)| (Some(member.id) != leader, *ordinal))
}

fn pays(cluster: &Cluster<'_>, ordinal: u32, report: &MemberReport) -> bool {
    let observed = cluster.observed;
    let database = observed.databases.get(&ordinal);
    let Some(in_use) = database.map(|it| it.in_use).filter(|it| *it > 0) else {
        return false;
    };
    let (size, quota) = (report.db_size, cluster.desired.options.quota());
    let (free, share) = (size - in_use, |percent: i64| size / 100 * percent);
    let is_near = is_near(size, quota);
    let is_worth_it = free >= WORTH_BYTES && free >= share(WORTH_PERCENT)
        || is_near && free >= share(WORTH_PERCENT_NEAR);
    let version = report.version.parse::<EtcdVersion>();
    is_worth_it
        && version.is_ok_and(EtcdVersion::defragments_safely)
        && in_use <= most_defragmented(cluster.desired)
        && has_room(observed, ordinal, (size, in_use))
}

/// Whether the volume can hold both the old and the defragmented database. An unknown capacity counts as enough. Data
/// kept by an in-place restore is assumed to be as large as the current database.
fn has_room(observed: &Observed, ordinal: u32, (size, in_use): (i64, i64)) -> bool {
    let claim = observed.claims.get(&ordinal);
    let earlier = claim.and_then(|claim| claim.replaces.as_ref()).map_or(0, |_| size);
    let bytes = size + in_use + earlier;
    let capacity = claim.and_then(|claim| quantity::units(claim.capacity.as_ref()?));
    capacity.is_none_or(|capacity| i128::from(bytes) < capacity)
}

/// Returns the member ID of a `NOSPACE` alarm that is still raised although every database fits the quota. An
/// unreachable member counts as full.
fn outdated_alarm(cluster: &Cluster<'_>) -> Option<u64> {
    let (observed, quota) = (cluster.observed, cluster.desired.options.quota());
    let mut reports = observed.reports.values().flatten();
    let id = reports.find_map(|report| report.full_members().next())?;
    let fits = |member: &Member| {
        let report = observed.report_of(member.id);
        report.is_some_and(|report| report.db_size < quota / 100 * FITS_PERCENT)
    };
    cluster.members.values().all(|it| fits(it)).then_some(id)
}
