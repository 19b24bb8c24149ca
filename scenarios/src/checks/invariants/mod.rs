//! Invariants that are checked throughout a run, one per module, and the monitor that runs them.
//!
//! Each invariant documents its source and receives the observations in order. The monitor reports identical violations
//! once.
//!
//! | module | rule |
//! |---|---|
//! | [`ready_count_is_accurate`] | the status never reports more ready members than running pods |
//! | [`available_is_accurate`] | a cluster without quorum is not reported as available for long |
//! | [`single_cluster_id`] | an EtcdCluster is one etcd cluster, with one cluster ID |
//! | [`one_membership_change`] | one new voter at a time, and learners within etcd's limit |
//! | [`removed_stays_removed`] | the ID of a removed member never returns |
//! | [`quorum_is_kept`] | no membership change costs the cluster its quorum |
//! | [`deletes_by_uid`] | every deletion has a UID precondition |
//! | [`no_write_storm`] | no object is written in a hot loop |
//! | [`copies_are_kept`] | the operator removes no needed copy of the data |
//! | [`unique_data_is_kept`] | no volume with the only copy of an entry is deleted |
//! | [`no_empty_successor`] | no empty cluster replaces one with data |
//! | [`pause_is_respected`] | the operator respects a pause and waits for maintenance approval |
//! | [`external_members_keep_majority`] | external members keep their majority and leave only on approval |
//! | [`unowned_objects_untouched`] | unowned objects are never written, adopted or deleted |
//! | [`neighbours_are_isolated`] | the cluster is never changed on behalf of another namespace |
//! | [`services_select_only_members`] | a user's own Service selects only members |
//! | [`backups_are_complete`] | no store has a manifest without its snapshot |
//! | [`backups_match_metadata`] | a completed backup has the requested data, and keeps it |
//! | [`drills_pass`] | every drill (restore test) succeeds |
//! | [`no_unexplained_panic`] | etcd panics only on damaged data |

pub(crate) mod available_is_accurate;
mod backups_are_complete;
mod backups_match_metadata;
mod copies_are_kept;
mod deletes_by_uid;
mod drills_pass;
mod external_members_keep_majority;
mod membership;
mod neighbours_are_isolated;
mod no_empty_successor;
mod no_unexplained_panic;
mod no_write_storm;
pub(crate) mod one_membership_change;
pub(crate) mod pause_is_respected;
pub(crate) mod quorum_is_kept;
pub(crate) mod ready_count_is_accurate;
mod removed_stays_removed;
mod services_select_only_members;
mod single_cluster_id;
mod unique_data_is_kept;
pub(crate) mod unowned_objects_untouched;

use std::time::Duration;

use chaos::{Observation, Violation, targeting::FaultDamageKind, world::Ability};

pub(crate) use self::no_unexplained_panic::PANIC_RULE;

/// A rule that is checked against each observation, and may keep state between them.
pub(crate) trait Invariant {
    fn name(&self) -> &'static str;

    /// Returns a short citation of the rule's source: a noun phrase that completes "this rule is based on".
    fn source(&self) -> &'static str;

    /// Returns the abilities that the environment needs for this invariant to detect anything.
    fn needs(&self) -> &'static [Ability] {
        &[]
    }

    /// Returns the abilities that the environment needs for this invariant to detect every kind of violation.
    fn needs_in_part(&self) -> &'static [Ability] {
        &[]
    }

    /// Returns whether the invariant has a deadline that a correct operator can miss on an overloaded host.
    fn has_deadline(&self) -> bool {
        false
    }

    /// Checks the next observation. Returns a description of the violation, if any.
    fn judge(&mut self, observed: &Observation) -> Option<String>;

    /// Tells the invariant that an injected fault has damaged data. Returns whether to keep checking the invariant.
    /// Return `false` if this damage can violate the invariant even when the operator is correct.
    fn still_applies_after_data_damage(&mut self, _damage: FaultDamageKind) -> bool {
        true
    }
}

/// Measures how long a bad state has lasted, for invariants that tolerate the state for a limited time.
#[derive(Default)]
struct GracePeriodTimer {
    since: Option<Duration>,
    is_reported: bool,
    longest: Duration,
}

impl GracePeriodTimer {
    fn reset(&mut self) {
        (self.since, self.is_reported) = (None, false);
    }

    /// Records that the bad state still holds at `now`. Once it has outlasted `grace_period`, returns a message that
    /// says how long it has lasted. Later calls return `None` until the timer is reset.
    fn report_if_overdue(&mut self, grace_period: Duration, now: Duration) -> Option<String> {
        let since = *self.since.get_or_insert(now);
        let so_far = now.saturating_sub(since);
        self.longest = self.longest.max(so_far);
        if self.is_reported || so_far <= grace_period {
            return None;
        }
        self.is_reported = true;
        let (lasted, allowed) = (so_far.as_secs_f64(), grace_period.as_secs());
        Some(format!("for {lasted:.1} s. The limit is {allowed} s"))
    }
}

/// Returns the document or bug that the invariant named `rule` is based on, or `None` for any other kind of check.
fn source_document_of_invariant(rule: &str) -> Option<&'static str> {
    let all = InvariantMonitor::default();
    all.invariants.iter().find(|it| it.name() == rule).map(|it| it.source())
}

/// Returns the names of the invariants that are off in an environment, given whether it `has` each ability. The name of
/// one that still detects some violations ends in "(in part)".
pub(crate) fn inactive_invariants(has: impl Fn(&Ability) -> bool) -> Vec<String> {
    let inactive = InvariantMonitor::default().invariants.into_iter().filter_map(|it| {
        if !it.needs().iter().all(&has) {
            return Some(it.name().to_owned());
        }
        (!it.needs_in_part().iter().all(&has)).then(|| format!("{} (in part)", it.name()))
    });
    inactive.collect()
}

/// Whether a correct operator can miss the deadline of the invariant named `rule` on an overloaded host.
pub(super) fn has_deadline(rule: &str) -> bool {
    InvariantMonitor::default().invariants.iter().any(|it| it.name() == rule && it.has_deadline())
}

/// Formats the invariant's name, the time of the violation, and the invariant's source.
pub(crate) fn describe_violated_invariant(violation: &Violation) -> String {
    let Violation { invariant, at, .. } = violation;
    let source = source_document_of_invariant(invariant)
        .map(|source| format!(". Origin of this rule: {source}"));
    format!("`{invariant}` was violated at {:.1} s{}", at.as_secs_f64(), source.unwrap_or_default())
}

pub(crate) struct InvariantMonitor {
    invariants: Vec<Box<dyn Invariant>>,
    violations: Vec<Violation>,
}

const MAX_RECORDED_VIOLATIONS: usize = 50;

impl Default for InvariantMonitor {
    fn default() -> Self {
        let invariants: Vec<Box<dyn Invariant>> = vec![
            Box::new(ready_count_is_accurate::ReadyCountIsAccurate::default()),
            Box::new(available_is_accurate::AvailableConditionIsAccurate::default()),
            Box::new(deletes_by_uid::DeletesByUid),
            Box::new(no_write_storm::NoWriteStorm),
            Box::new(single_cluster_id::SingleClusterId::default()),
            Box::new(one_membership_change::OneMembershipChangeAtATime),
            Box::new(removed_stays_removed::RemovedStaysRemoved::default()),
            Box::new(quorum_is_kept::QuorumIsKept::default()),
            Box::new(copies_are_kept::KeepsEnoughDataCopies::default()),
            Box::new(unique_data_is_kept::LastCopyOfDataIsKept::default()),
            Box::new(no_empty_successor::ClusterIsNotRecreatedEmpty::default()),
            Box::new(pause_is_respected::PauseIsRespected::default()),
            Box::new(external_members_keep_majority::ExternalMembersKeepMajority::default()),
            Box::new(unowned_objects_untouched::UnownedObjectsUntouched),
            Box::new(neighbours_are_isolated::NamespacesAreIsolated::default()),
            Box::new(services_select_only_members::ServicesSelectOnlyMembers),
            Box::new(backups_are_complete::BackupsAreComplete),
            Box::new(backups_match_metadata::BackupsMatchMetadata::default()),
            Box::new(drills_pass::DrillsPass),
            Box::new(no_unexplained_panic::NoUnexplainedPanic::default()),
        ];
        Self { invariants, violations: Vec::new() }
    }
}

impl InvariantMonitor {
    pub(crate) fn check_observation(&mut self, observed: &Observation) -> Vec<Violation> {
        let mut new = Vec::new();
        for invariant in &mut self.invariants {
            let Some(evidence) = invariant.judge(observed) else { continue };
            new.push(Violation { invariant: invariant.name(), at: observed.at, evidence });
        }
        new.retain(|violation| self.record_violation_if_new(violation));
        new
    }

    /// Disables, for the rest of the run, each invariant that `damage` can violate even with a correct operator.
    pub(crate) fn disable_invariants_broken_by(&mut self, damage: FaultDamageKind) {
        self.invariants.retain_mut(|invariant| invariant.still_applies_after_data_damage(damage));
    }

    /// Stores a violation from any check. Returns `false`, storing nothing, if it is a duplicate or the list is full.
    pub(crate) fn record_violation_if_new(&mut self, violation: &Violation) -> bool {
        let is_same = |it: &Violation| {
            it.invariant == violation.invariant && it.evidence == violation.evidence
        };
        let is_new =
            self.violations.len() < MAX_RECORDED_VIOLATIONS && !self.violations.iter().any(is_same);
        if is_new {
            self.violations.push(violation.clone());
        }
        is_new
    }

    pub(crate) fn violations(&self) -> &[Violation] {
        &self.violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::{
        example::{learner, observation_at, unstarted_voter, voter},
        observation::ForbiddenBehavior::HalfABackup,
        targeting::FaultDamageKind::{Rollback, StoreObject},
    };

    #[test]
    fn the_same_evidence_is_reported_once() {
        let mut monitor = InvariantMonitor::default();
        let list = [voter(1), voter(2), voter(3), unstarted_voter(4), unstarted_voter(5)];
        assert_eq!(monitor.check_observation(&observation_at(1, 10, &list, &[1, 2, 3])).len(), 1);
        assert_eq!(monitor.check_observation(&observation_at(2, 10, &list, &[1, 2, 3])).len(), 0);
        assert_eq!(monitor.violations().len(), 1);
    }

    #[test]
    fn normal_scale_up_and_down_breaks_no_rule() {
        let mut monitor = InvariantMonitor::default();
        let walk = [
            observation_at(1, 10, &[voter(1)], &[1]),
            observation_at(2, 11, &[voter(1), learner(2)], &[1]),
            observation_at(3, 12, &[voter(1), learner(2)], &[1, 2]),
            observation_at(4, 13, &[voter(1), voter(2)], &[1, 2]),
            observation_at(5, 14, &[voter(1)], &[1, 2]),
            observation_at(6, 14, &[voter(1)], &[1]),
        ];
        for observed in walk {
            assert_eq!(monitor.check_observation(&observed), [], "at {:?}", observed.at);
        }
    }

    #[test]
    fn incomplete_backup_is_allowed_only_after_store_damage() {
        let half = HalfABackup("a.json names a.db".to_owned());
        let observed = Observation { forbidden_acts: vec![half], ..Observation::default() };
        for (damage, violations) in [(Rollback, 1), (StoreObject, 0)] {
            let mut monitor = InvariantMonitor::default();
            monitor.disable_invariants_broken_by(damage);
            assert_eq!(monitor.check_observation(&observed).len(), violations, "{damage:?}");
        }
    }
}
