//! Classifies the voters of a cluster that has lost quorum as lost, unresponsive or surviving.
//!
//! Invariants: a survivor is any voter that runs with its data, whether or not it serves clients, unless it responds as
//! a learner.

use std::fmt;

use jiff::Timestamp;

use super::ranking::sort_best_copy_first;
use crate::{
    api::{EtcdClusterStatus, MemberStatus, REASON_RESUMING, REASON_STOPPED},
    observe::{Observed, parse_member_id},
    plan::{DataLossEvidence, membership::data_loss, quorum_size},
    validate::Desired,
};

/// The state of the last known voters of a cluster without quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct QuorumLoss {
    /// Number of voters in the last known membership.
    pub voters: usize,
    /// Names of the voters whose data is lost, with the evidence.
    pub lost: Vec<(String, DataLossEvidence)>,
    /// Names of the unresponsive voters, with the reason. Their data may still exist.
    pub silent: Vec<(String, String)>,
    /// Voters that run with their data, the most up to date first.
    pub survivors: Vec<Survivor>,
    /// The number of external voters (those that the operator does not run) that respond. They still have their data,
    /// but the operator cannot restart them.
    pub external: usize,
    /// The number of voters that report having a leader. If these voters are a majority, the cluster is only slow and
    /// has not lost quorum.
    pub led: usize,
}

/// A voting member that is still running and still has its data after the cluster lost quorum.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    pub ordinal: u32,
    pub member: String,
    pub id: u64,
    /// The Raft term. Unknown if the member does not serve clients.
    pub term: Option<u64>,
    /// The member's Raft commit index.
    pub index: u64,
}

/// A learner's copy of the data. The copy can be the source of a restore. A quorum recovery from it is not offered,
/// because without the init container, `force-new-cluster` makes a learner panic with "removed all voters".
pub(in crate::plan) struct LearnerDataCopy {
    pub(in crate::plan) ordinal: u32,
    pub(in crate::plan) id: u64,
    /// The learner's revision, or `None` while the learner is not running.
    pub(in crate::plan) revision: Option<i64>,
}

impl LearnerDataCopy {
    /// Returns the copy with the highest revision, if any learner has received data and still has it.
    pub(in crate::plan) fn find_copy_with_highest_revision(
        desired: &Desired,
        observed: &Observed,
        now: Timestamp,
    ) -> Option<Self> {
        let members = observed.status.members.iter();
        let learners = members.filter(|it| it.learner || has_missed_its_promotion(observed, it));
        let copies = learners.filter_map(|member| {
            let (ordinal, id) =
                (desired.identity.ordinal_of_name(&member.name)?, parse_member_id(&member.id)?);
            // The status records a volume once the member has answered on it.
            let has_received_data = member.volume.is_some()
                || observed.status_response_by_member_id(id).is_some()
                || observed
                    .applied_index_of_starting_members
                    .get(&ordinal)
                    .is_some_and(|applied| *applied > 0);
            let revision = observed.revision_from_metrics(ordinal);
            (has_received_data && data_loss::detect_data_loss(observed, ordinal, id, now).is_none())
                .then_some(Self { ordinal, id, revision })
        });
        let mut copies: Vec<_> = copies.collect();
        sort_best_copy_first(desired, observed, &mut copies, |it| it.ordinal);
        copies.into_iter().next()
    }
}

/// Whether a voter in the status responds as a learner, because it was partitioned before it applied its promotion.
fn has_missed_its_promotion(observed: &Observed, member: &MemberStatus) -> bool {
    let report =
        parse_member_id(&member.id).and_then(|id| observed.status_response_by_member_id(id));
    !member.learner && report.is_some_and(|it| it.learner)
}

impl QuorumLoss {
    pub(in crate::plan) fn from_observed(
        desired: &Desired,
        observed: &Observed,
        now: Timestamp,
    ) -> Self {
        let mut loss = Self::default();
        for member in observed.status.members.iter().filter(|m| !m.learner) {
            loss.voters += 1;
            loss.classify_and_record_voter(desired, observed, member, now);
        }
        sort_best_copy_first(desired, observed, &mut loss.survivors, |it| it.ordinal);
        loss
    }

    fn classify_and_record_voter(
        &mut self,
        desired: &Desired,
        observed: &Observed,
        member: &MemberStatus,
        now: Timestamp,
    ) {
        let name = member.name.clone();
        let id = parse_member_id(&member.id);
        let report = id.and_then(|id| observed.status_response_by_member_id(id));
        self.led += usize::from(report.is_some_and(|report| report.leader.is_some()));
        let (Some(ordinal), Some(id)) = (desired.identity.ordinal_of_name(&name), id) else {
            return match report {
                Some(_) => self.external += 1,
                None => self.silent.push((name, "external member".to_owned())),
            };
        };
        if let Some(loss) = data_loss::detect_data_loss(observed, ordinal, id, now) {
            return self.lost.push((name, loss));
        }
        if has_missed_its_promotion(observed, member) {
            return;
        }
        let knows = report.map(|report| (Some(report.term), report.raft_index));
        let unserved =
            observed.applied_index_of_starting_members.get(&ordinal).map(|index| (None, *index));
        match knows.or(unserved) {
            Some((term, index)) => {
                self.survivors.push(Survivor { ordinal, member: name, id, term, index })
            }
            None => self.silent.push((name, observed.unresponsive_reason(ordinal))),
        }
    }

    pub(in crate::plan) fn is_permanent(&self) -> bool {
        self.voters > 0 && self.voters - self.lost.len() < quorum_size(self.voters)
    }
}

impl fmt::Display for QuorumLoss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        for (names, is_plural, loss) in group_by_state(self.lost.iter().map(|it| (&it.0, it.1))) {
            parts.push(match (is_plural, loss) {
                (false, _) => format!("{names} is lost ({loss})"),
                (true, DataLossEvidence::VolumeReplaced) => {
                    format!("{names} are lost (the volumes with their data are gone)")
                }
                (true, _) => format!("{names} are lost (for each, {loss})"),
            });
        }
        let silent = self.silent.iter().map(|it| (&it.0, it.1.as_str()));
        for (names, is_plural, why) in group_by_state(silent) {
            parts.push(match is_plural {
                false => format!("{names} does not answer ({why})"),
                true => format!("{names} do not answer (for each, {why})"),
            });
        }
        let survivors = self.survivors.iter().map(|it| (&it.member, it.term.is_some()));
        for (names, is_plural, is_serving) in group_by_state(survivors) {
            let state = if is_plural { "have their data" } else { "has its data" };
            let note = if is_serving { "" } else { " (not serving clients)" };
            parts.push(format!("{names} {state}{note}"));
        }
        match self.external {
            0 => {}
            1 => parts.push("One external voter is up".to_owned()),
            count => parts.push(format!("{count} external voters are up")),
        }
        f.write_str(&parts.join(". "))
    }
}

/// Groups members that share a state. Returns each group's names as "a, b and c", whether there are several, and the
/// state.
fn group_by_state<'a, T: PartialEq>(
    members: impl Iterator<Item = (&'a String, T)>,
) -> Vec<(String, bool, T)> {
    let mut groups: Vec<(Vec<&str>, T)> = Vec::new();
    for (name, state) in members {
        match groups.iter().position(|group| group.1 == state) {
            Some(index) => groups[index].0.push(name.as_str()),
            None => groups.push((vec![name.as_str()], state)),
        }
    }
    let describe = |(mut names, state): (Vec<&str>, T)| {
        let last = names.pop().unwrap_or_default();
        if names.is_empty() {
            (last.to_owned(), false, state)
        } else {
            (format!("{} and {last}", names.join(", ")), true, state)
        }
    };
    groups.into_iter().map(describe).collect()
}

/// Returns when the cluster became unavailable. A cluster that is stopped or resuming does not count as unavailable.
pub(in crate::plan) fn unavailable_since(status: &EtcdClusterStatus) -> Option<Timestamp> {
    let is_outage = |reason: &str| ![REASON_STOPPED, REASON_RESUMING].contains(&reason);
    Some(status.outage().filter(|it| is_outage(&it.reason))?.last_transition_time.0)
}

/// Returns when `Available` became False, for any reason except a client Service without endpoints.
pub(in crate::plan) fn outage_start(observed: &Observed) -> Option<Timestamp> {
    Some(observed.status.outage()?.last_transition_time.0)
}
