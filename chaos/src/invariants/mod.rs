//! What must hold at every moment, whatever a step waits for.
//!
//! Owns: the table of invariants, one file each, and the watch over all of them.
//! Always holds: each states its rule and where the rule comes from, judges looks in the order in
//! which they were taken, and reports the same evidence once.
//!
//! | file | rule |
//! |---|---|
//! | [`ready_is_true`] | the status never claims more ready members than pods that run |
//! | [`available_is_true`] | a cluster that lost its quorum is not called available for long |
//! | [`one_cluster`] | one resource is one etcd cluster, with one ID |
//! | [`one_change`] | one new voter at a time, learners within etcd's limit |
//! | [`removed_stays_removed`] | the ID of a removed member never comes back |
//! | [`quorum_is_kept`] | no change of the voters leaves too few of them alive |
//! | [`deletes_by_uid`] | every deletion names the UID of what it means |
//! | [`no_write_storm`] | no object is written over and over |
//! | [`copies_are_kept`] | the operator takes no copy of the data away that is needed |
//! | [`newest_is_kept`] | no volume is deleted that has what no other has |
//! | [`no_empty_successor`] | no empty cluster takes the place of one with data |
//! | [`hands_are_off`] | a paused cluster is left as it is, and healthy members until their user approves |
//! | [`others_decide`] | who was there before can go on alone, and leaves only on the user's word |
//! | [`strangers_are_left_alone`] | what is not ours is never written, adopted or deleted |
//! | [`services_lead_home`] | a Service of the user's own leads to members alone |
//! | [`backups_are_whole`] | no store has a manifest without the snapshot that it names |
//! | [`backups_keep_their_promise`] | a complete backup has what it was asked for, and keeps it |
//! | [`drills_pass`] | no drill finds anything wrong with a backup |

pub mod available_is_true;
pub mod backups_are_whole;
pub mod backups_keep_their_promise;
pub mod copies_are_kept;
pub mod deletes_by_uid;
pub mod drills_pass;
pub mod hands_are_off;
mod membership;
pub mod newest_is_kept;
pub mod no_empty_successor;
pub mod no_write_storm;
pub mod one_change;
pub mod one_cluster;
pub mod others_decide;
pub mod quorum_is_kept;
pub mod ready_is_true;
pub mod removed_stays_removed;
pub mod services_lead_home;
pub mod strangers_are_left_alone;

use std::time::Duration;

use crate::{Observation, Violation, fault::Damage};

/// One rule with its memory.
pub trait Invariant {
    /// Name of the rule.
    fn name(&self) -> &'static str;

    /// Where it comes from, in a few words.
    fn source(&self) -> &'static str;

    /// Judges the next look; evidence when the rule is broken.
    fn judge(&mut self, look: &Observation) -> Option<String>;

    /// Adapts the rule to damage that a fault has done. Returns `false` if the damage itself can
    /// break the rule, so that a violation would say nothing about the operator.
    fn allow_for(&mut self, _damage: Damage) -> bool {
        true
    }
}

/// Something that is wrong only once it has lasted.
#[derive(Default)]
struct Spell {
    since: Option<Duration>,
    /// Whether that was told: how long it lasts is evidence once.
    told: bool,
    longest: Duration,
}

impl Spell {
    /// It is not so now.
    fn end(&mut self) {
        (self.since, self.told) = (None, false);
    }

    /// It is so at this time. For how long, in words, when that has just become too long.
    fn outlasts(&mut self, allowed: Duration, at: Duration) -> Option<String> {
        let since = *self.since.get_or_insert(at);
        let so_far = at.saturating_sub(since);
        self.longest = self.longest.max(so_far);
        if self.told || so_far <= allowed {
            return None;
        }
        self.told = true;
        Some(lasted(since, at, allowed))
    }
}

/// How long something lasted, in words, where less is allowed.
fn lasted(from: Duration, to: Duration, allowed: Duration) -> String {
    let (began, ended) = (from.as_secs_f64(), to.as_secs_f64());
    let allowed = allowed.as_secs();
    format!(
        "for {:.1} s (from {began:.1} s to {ended:.1} s, {allowed} s are allowed)",
        ended - began
    )
}

/// Where the rule of this name comes from; `None` where it is about clients' histories.
#[must_use]
pub fn source(rule: &str) -> Option<&'static str> {
    let all = Watch::default();
    all.invariants.iter().find(|it| it.name() == rule).map(|it| it.source())
}

/// All rules, and what they found.
pub struct Watch {
    invariants: Vec<Box<dyn Invariant>>,
    violations: Vec<Violation>,
}

/// More violations than this tell nothing new.
const MOST_VIOLATIONS: usize = 50;

impl Default for Watch {
    fn default() -> Self {
        let invariants: Vec<Box<dyn Invariant>> = vec![
            Box::new(ready_is_true::ReadyIsTrue::default()),
            Box::new(available_is_true::AvailableIsTrue::default()),
            Box::new(deletes_by_uid::DeletesByUid),
            Box::new(no_write_storm::NoWriteStorm),
            Box::new(one_cluster::OneCluster::default()),
            Box::new(one_change::OneChange),
            Box::new(removed_stays_removed::RemovedStaysRemoved::default()),
            Box::new(quorum_is_kept::QuorumIsKept::default()),
            Box::new(copies_are_kept::CopiesAreKept),
            Box::new(newest_is_kept::NewestIsKept::default()),
            Box::new(no_empty_successor::NoEmptySuccessor::default()),
            Box::new(hands_are_off::HandsAreOff::default()),
            Box::new(others_decide::OthersDecide::default()),
            Box::new(strangers_are_left_alone::StrangersAreLeftAlone),
            Box::new(services_lead_home::ServicesLeadHome),
            Box::new(backups_are_whole::BackupsAreWhole),
            Box::new(backups_keep_their_promise::BackupsKeepTheirPromise::default()),
            Box::new(drills_pass::DrillsPass),
        ];
        Self { invariants, violations: Vec::new() }
    }
}

impl Watch {
    /// Judges the next look and returns what is new.
    pub fn judge(&mut self, look: &Observation) -> Vec<Violation> {
        let mut new = Vec::new();
        for invariant in &mut self.invariants {
            let Some(evidence) = invariant.judge(look) else {
                continue;
            };
            new.push(Violation { invariant: invariant.name(), at: look.at, evidence });
        }
        new.retain(|violation| self.add(violation));
        new
    }

    /// Stops checking, for the rest of the run, what this damage alone can break.
    pub fn allow_for(&mut self, damage: Damage) {
        self.invariants.retain_mut(|invariant| invariant.allow_for(damage));
    }

    /// Records a violation, which may come from a check outside this table. Returns whether it is new.
    pub fn add(&mut self, violation: &Violation) -> bool {
        let is_same = |it: &Violation| {
            it.invariant == violation.invariant && it.evidence == violation.evidence
        };
        let is_new =
            self.violations.len() < MOST_VIOLATIONS && !self.violations.iter().any(is_same);
        if is_new {
            self.violations.push(violation.clone());
        }
        is_new
    }

    /// Everything found so far.
    #[must_use]
    pub fn violations(&self) -> &[Violation] {
        &self.violations
    }

    /// Names of the rules.
    pub fn names(&self) -> impl Iterator<Item = &'static str> {
        self.invariants.iter().map(|invariant| invariant.name())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::example::{look, unstarted, voter};

    #[test]
    fn the_same_evidence_is_reported_once() {
        let mut watch = Watch::default();
        let list = [voter(1), voter(2), voter(3), unstarted(4), unstarted(5)];
        assert_eq!(watch.judge(&look(1, 10, &list, &[1, 2, 3])).len(), 1);
        assert_eq!(watch.judge(&look(2, 10, &list, &[1, 2, 3])).len(), 0);
        assert_eq!(watch.violations().len(), 1);
    }

    #[test]
    fn a_calm_walk_breaks_no_rule() {
        let mut watch = Watch::default();
        let walk = [
            look(1, 10, &[voter(1)], &[1]),
            look(2, 11, &[voter(1), crate::observation::example::learner(2)], &[1]),
            look(3, 12, &[voter(1), crate::observation::example::learner(2)], &[1, 2]),
            look(4, 13, &[voter(1), voter(2)], &[1, 2]),
            look(5, 14, &[voter(1)], &[1, 2]),
            look(6, 14, &[voter(1)], &[1]),
        ];
        for look in walk {
            assert_eq!(watch.judge(&look), [], "at {:?}", look.at);
        }
    }

    #[test]
    fn half_a_backup_is_excused_only_after_a_store_object_was_lost() {
        let half = crate::observation::ForbiddenAct::HalfABackup("a.json names a.db".to_owned());
        let look = Observation { forbidden_acts: vec![half], ..Observation::default() };
        for (damage, violations) in [(Damage::Rollback, 1), (Damage::StoreObject, 0)] {
            let mut watch = Watch::default();
            watch.allow_for(damage);
            assert_eq!(watch.judge(&look).len(), violations, "{damage:?}");
        }
    }
}
