//! What has become of the voters of a cluster that has lost its majority.
//!
//! Owns: who is lost, who is silent, who survives, and which survivor knows most.
//! Always holds: a survivor is who runs on its data, whether it serves clients or not.
//! Deliberately does not know: what the user says to it.

use std::{cmp::Reverse, fmt};

use jiff::Timestamp;

use super::{Damage, damage, evacuate, quorum, recover::hex};
use crate::{api::MemberStatus, observe::Observed, validate::Desired};

/// What has become of the voters that were known last.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Loss {
    /// Voters that had a say.
    pub voters: usize,
    /// Their data is lost, and why.
    pub lost: Vec<(String, Damage)>,
    /// They do not answer, and why; their data may be there.
    pub silent: Vec<(String, String)>,
    /// They run and have their data, the most advanced first.
    pub survivors: Vec<Survivor>,
    /// The number of external voters that answer. They have their data, but the operator cannot restart them.
    pub external: usize,
    /// Those of all that see a leader: when most do, quorum is not lost, only slow to answer.
    pub led: usize,
}

/// A member that runs on its data but finds no majority.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survivor {
    /// Its ordinal.
    pub ordinal: u32,
    /// Its name.
    pub member: String,
    /// Its ID.
    pub id: u64,
    /// Raft term; unknown of one that serves nobody.
    pub term: Option<u64>,
    /// Last index that it knows to be agreed on.
    pub index: u64,
}

/// A learner's copy of the data. It can be restored, but etcd cannot restart a cluster from it: with `force-new-cluster`
/// a learner panics with "removed all voters".
pub(super) struct LearnerCopy {
    pub(super) ordinal: u32,
    pub(super) id: u64,
    /// Unknown while the learner does not run.
    pub(super) revision: Option<i64>,
}

impl LearnerCopy {
    /// The copy with the highest revision, if any learner has received data and still has it.
    pub(super) fn newest(desired: &Desired, observed: &Observed, now: Timestamp) -> Option<Self> {
        let learners = observed.status.members.iter().filter(|it| it.learner);
        let copies = learners.filter_map(|member| {
            let (ordinal, id) = (desired.identity.ordinal_of_name(&member.name)?, hex(&member.id)?);
            // The status records a volume once the member has answered on it.
            let has_received_data = member.volume.is_some()
                || observed.report_of(id).is_some()
                || observed.unserved.get(&ordinal).is_some_and(|applied| *applied > 0);
            let revision = observed.revision_of(ordinal);
            (has_received_data && damage::of(observed, ordinal, id, now).is_none())
                .then_some(Self { ordinal, id, revision })
        });
        copies.max_by_key(|it| (it.revision, Reverse(it.ordinal)))
    }
}

impl Loss {
    pub(super) fn of(desired: &Desired, observed: &Observed, now: Timestamp) -> Self {
        let mut loss = Self::default();
        for member in observed.status.members.iter().filter(|m| !m.learner) {
            loss.voters += 1;
            loss.judge(desired, observed, member, now);
        }
        // What is agreed on is one sequence, so who knows more of it knows all that the others know,
        // whatever its term.
        let revision = |it: &Survivor| observed.revision_of(it.ordinal);
        let is_pinned = |it: &Survivor| evacuate::takes_data_along(desired, observed, it.ordinal);
        let survivors = &mut loss.survivors;
        survivors.sort_by_key(|it| (Reverse((revision(it), it.index)), is_pinned(it), it.ordinal));
        loss
    }

    fn judge(
        &mut self,
        desired: &Desired,
        observed: &Observed,
        member: &MemberStatus,
        now: Timestamp,
    ) {
        let name = member.name.clone();
        let (Some(ordinal), Some(id)) = (desired.identity.ordinal_of_name(&name), hex(&member.id))
        else {
            return match hex(&member.id).and_then(|id| observed.report_of(id)) {
                Some(_) => self.external += 1,
                None => self.silent.push((name, "external".to_owned())),
            };
        };
        let report = observed.report_of(id);
        self.led += usize::from(report.is_some_and(|report| report.leader.is_some()));
        if let Some(damage) = damage::of(observed, ordinal, id, now) {
            return self.lost.push((name, damage));
        }
        let knows = report.map(|report| (Some(report.term), report.raft_index));
        let unserved = observed.unserved.get(&ordinal).map(|index| (None, *index));
        match knows.or(unserved) {
            Some((term, index)) => {
                self.survivors.push(Survivor { ordinal, member: name, id, term, index })
            }
            None => self.silent.push((name, observed.silence(ordinal))),
        }
    }

    /// Whether no majority can ever answer again.
    pub(super) fn for_good(&self) -> bool {
        self.voters > 0 && self.voters - self.lost.len() < quorum(self.voters)
    }
}

impl fmt::Display for Loss {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        for (member, damage) in &self.lost {
            parts.push(format!("{member} is lost ({damage})"));
        }
        for (member, why) in &self.silent {
            parts.push(format!("{member} does not answer ({why})"));
        }
        for Survivor { member, term, index, .. } in &self.survivors {
            let term = term.map_or("no clients".to_owned(), |term| format!("raft term {term}"));
            parts.push(format!("{member} has its data ({term}, index {index})"));
        }
        if self.external > 0 {
            parts.push(format!("external voters that answer: {}", self.external));
        }
        f.write_str(&parts.join("; "))
    }
}
