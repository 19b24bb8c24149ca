//! Invariant: after a change of the voters, a quorum of the new voters is alive.
//!
//! The exact time of a change cannot be observed, so a voter counts as alive if it answered within a time window. The
//! window starts one timeout ([`MEMBERSHIP_CHANGE_TIMEOUT`]) before the old membership was last seen. It ends one
//! observation after the new membership is first seen.
//!
//! A voter that did not answer still counts as alive in these cases:
//!
//! - Its pod is ready, so it has answered the kubelet's probe.
//! - It has restarted. A restarted member votes in an election, but cannot answer until the election is over.
//! - It exited only after the previous observation. Kubernetes may take as long as the timeout to report the exit.
//! - It was frozen for less than the timeout and then resumed.
//! - It was promoted within the timeout after it started (or after its pod was created, if no start is reported yet).
//!   The promotion proves that it ran: etcd only promotes learners that have caught up (`isLearnerReady` in
//!   `server.go`).
//!
//! Source: etcd documentation, "runtime reconfiguration". Adding a voter raises the quorum, which is lost for good if
//! too few voters are alive (etcd #3477). Removing a live member while others are dead can have the same effect.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use chaos::{Observation, observation::ListedMember};

use super::{Invariant, membership::StaleMemberListFilter};

/// The longest time that a membership change is assumed to take. The value covers a leader with a slow disk, which can
/// delay a change until its request times out.
const MEMBERSHIP_CHANGE_TIMEOUT: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(crate) struct QuorumIsKept {
    resource: String,
    tracker: StaleMemberListFilter,
    voters: BTreeSet<u64>,
    last_listed: Duration,
    /// When each member was last seen alive, by member ID.
    answered: BTreeMap<u64, Duration>,
    /// The member ID and container instance behind each pod's latest etcd response, by pod name.
    instances: BTreeMap<String, (u64, PodUidAndRestartCount)>,
    /// When each currently running container was first observed, by pod name and container instance.
    ran: BTreeMap<(String, PodUidAndRestartCount), Duration>,
    /// For each pod whose container has never run: when the pod was first observed. Keyed by pod name and UID.
    unstarted_pods: BTreeMap<(String, String), Duration>,
    learners: BTreeSet<u64>,
    /// Member IDs by name from the latest member list. Cached because no list is available without quorum.
    names: BTreeMap<String, u64>,
    /// Membership changes after which no quorum of the resulting voters has been seen alive yet. Each one is checked
    /// again at the next observation.
    pending: Vec<VoterChange>,
}

/// Identifies one run of a pod's container: the pod's UID and its restart count.
type PodUidAndRestartCount = (String, u32);

struct VoterChange {
    seen: Duration,
    /// Whether this membership change has been checked against more than one observation.
    was_rechecked: bool,
    from: BTreeSet<u64>,
    to: BTreeSet<u64>,
    /// The pod name and container instance of every pod that was running when this change of voters was seen.
    ran: BTreeSet<(String, PodUidAndRestartCount)>,
    /// The voters of the new membership that have been seen alive in any observation since the change. A single
    /// observation is not enough, because voters may answer at different times: one may already be removed before
    /// another has found the leader.
    alive: BTreeSet<u64>,
}

impl VoterChange {
    fn record_responding_voters(&mut self, answered: &BTreeSet<u64>) {
        self.alive.extend(self.to.intersection(answered));
    }

    fn describe_quorum_violation(&self) -> Option<String> {
        let (alive, quorum) = (self.alive.len(), self.to.len() / 2 + 1);
        (alive < quorum).then(|| {
            let (from, to) = (format_member_ids(&self.from), format_member_ids(&self.to));
            format!(
                "the voters changed from {from} to {to}. The new set needs {quorum} live voters \
                 for quorum, but has only {alive}"
            )
        })
    }
}

impl Invariant for QuorumIsKept {
    fn name(&self) -> &'static str {
        "no change of the voters puts quorum at risk"
    }

    fn source(&self) -> &'static str {
        "etcd issue #3477 and the page \"Runtime reconfiguration\" in the etcd documentation"
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let uid = observed.resource.as_ref().filter(|resource| !resource.deleting)?.uid.clone();
        if uid != self.resource {
            *self = Self { resource: uid, ..Self::default() };
        }
        if observed.newest_applied_index_and_member_list().is_some() {
            self.names = listed_members(observed).map(|it| (it.name.clone(), it.id)).collect();
        }
        let ended = self.track_newly_exited_members(observed);
        self.track_unstarted_pods(observed);
        let mut alive = alive_member_ids(observed);
        alive.extend(self.track_restarted_unresponsive_members(observed));
        alive.extend(&ended);
        self.answered.extend(alive.iter().map(|id| (*id, observed.at)));
        self.answered.retain(|_, at| *at + MEMBERSHIP_CHANGE_TIMEOUT >= self.last_listed);
        let settled = self.find_violation_in_pending_changes(observed.at, &alive, &ended);
        if let Some(list) = self.tracker.pick_non_stale_member_list(observed) {
            self.last_listed = observed.at;
            let voters = list.voter_ids();
            let from = std::mem::replace(&mut self.voters, voters.clone());
            if !from.is_empty() && from != voters {
                let mut change = VoterChange {
                    seen: observed.at,
                    was_rechecked: false,
                    from,
                    to: voters,
                    ran: self.ran.keys().cloned().collect(),
                    alive: BTreeSet::new(),
                };
                change.record_responding_voters(&self.answered.keys().copied().collect());
                // etcd promotes only learners that have caught up, so a new learner's promotion proves that it ran.
                change.record_responding_voters(&self.recently_started_learners(observed.at));
                self.pending.extend(change.describe_quorum_violation().map(|_| change));
            }
            let learners = list.members.iter().filter(|it| it.learner);
            self.learners = learners.map(|it| it.id).collect();
        }
        settled
    }
}

impl QuorumIsKept {
    /// Rechecks each membership change in `pending`: is a quorum of the resulting voters alive? Returns a violation if
    /// not. If a voter is running but has not answered yet, the change instead stays pending until
    /// `MEMBERSHIP_CHANGE_TIMEOUT` expires.
    fn find_violation_in_pending_changes(
        &mut self,
        now: Duration,
        alive: &BTreeSet<u64>,
        just_exited: &BTreeSet<u64>,
    ) -> Option<String> {
        let mut found = None;
        for mut change in std::mem::take(&mut self.pending) {
            if change.was_rechecked {
                change.record_responding_voters(just_exited);
                let not_restarted = self.members_alive_without_restart(&change.ran, alive);
                change.record_responding_voters(&not_restarted);
            } else {
                change.record_responding_voters(alive);
            }
            change.was_rechecked = true;
            let evidence = change.describe_quorum_violation();
            // A voter that is running may still answer, so wait for it until the timeout.
            if evidence.is_some()
                && now < change.seen + MEMBERSHIP_CHANGE_TIMEOUT
                && self.has_unresponsive_running_voter(&change)
            {
                self.pending.push(change);
            } else {
                found = found.or(evidence);
            }
        }
        found
    }

    /// Returns the learners that started less than [`MEMBERSHIP_CHANGE_TIMEOUT`] before `now`.
    fn recently_started_learners(&self, now: Duration) -> BTreeSet<u64> {
        let ran = self.ran.iter().map(|((pod, _), at)| (pod, at));
        let young = ran.chain(self.unstarted_pods.iter().map(|((pod, _), at)| (pod, at)));
        let young = young.filter(|(_, at)| **at + MEMBERSHIP_CHANGE_TIMEOUT > now);
        let young = young.filter_map(|(pod, _)| self.names.get(pod).copied());
        young.filter(|id| self.learners.contains(id)).collect()
    }

    fn track_unstarted_pods(&mut self, observed: &Observation) {
        let pods = observed.all_pods();
        let unstarted_pods = pods.filter(|pod| !pod.running && pod.restarts == 0);
        let unstarted_pods = unstarted_pods.map(|pod| {
            let pod = (pod.name.clone(), pod.uid.clone());
            let at = self.unstarted_pods.get(&pod).copied().unwrap_or(observed.at);
            (pod, at)
        });
        self.unstarted_pods = unstarted_pods.collect();
    }

    /// Returns the members in `alive` that have not restarted, that is, whose container is one of `earlier_containers`.
    fn members_alive_without_restart(
        &self,
        earlier_containers: &BTreeSet<(String, PodUidAndRestartCount)>,
        alive: &BTreeSet<u64>,
    ) -> BTreeSet<u64> {
        let known = earlier_containers.iter().filter_map(|(pod, instance)| {
            let (id, last) = self.instances.get(pod)?;
            (last == instance).then_some(*id)
        });
        known.filter(|id| alive.contains(id)).collect()
    }

    fn has_unresponsive_running_voter(&self, change: &VoterChange) -> bool {
        let ran = self.ran.keys().filter_map(|(pod, _)| self.names.get(pod));
        let mut silent = ran.filter(|id| !change.alive.contains(id));
        silent.any(|id| change.to.contains(id))
    }

    /// Returns the members that do not respond and whose container has restarted since their last response.
    fn track_restarted_unresponsive_members(&mut self, observed: &Observation) -> Vec<u64> {
        let mut restarted = Vec::new();
        for pod in observed.all_pods().filter(|pod| pod.running) {
            let instance = (pod.uid.clone(), pod.restarts);
            if let Some(member) = &pod.member {
                self.instances.insert(pod.name.clone(), (member.id, instance));
            } else if let Some((id, last)) = self.instances.get(&pod.name)
                && *last != instance
            {
                restarted.push(*id);
            }
        }
        restarted
    }

    fn track_newly_exited_members(&mut self, observed: &Observation) -> BTreeSet<u64> {
        let running = observed.all_pods().filter(|pod| pod.running);
        let running = running.map(|pod| (pod.name.clone(), (pod.uid.clone(), pod.restarts)));
        let running = running.map(|it| {
            let began = self.ran.get(&it).copied().unwrap_or(observed.at);
            (it, began)
        });
        let running = running.collect();
        let before = std::mem::replace(&mut self.ran, running);
        let ended = before.keys().filter(|it| !self.ran.contains_key(*it));
        ended.filter_map(|(name, _)| self.names.get(name).copied()).collect()
    }
}

fn alive_member_ids(observed: &Observation) -> BTreeSet<u64> {
    let answered = observed.member_statuses().map(|member| member.id);
    let is_ready = |name: &str| observed.all_pods().any(|pod| pod.ready && pod.name == name);
    let ready = listed_members(observed).filter(|it| is_ready(&it.name)).map(|it| it.id);
    answered.chain(ready).collect()
}

fn listed_members(observed: &Observation) -> impl Iterator<Item = &ListedMember> {
    let list = observed.newest_applied_index_and_member_list().into_iter();
    list.flat_map(|(_, list)| &list.members)
}

fn format_member_ids(ids: &BTreeSet<u64>) -> String {
    let ids: Vec<String> = ids.iter().map(|id| format!("{id:x}")).collect();
    format!("[{}]", ids.join(" "))
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{learner, observation_at, unstarted_voter, voter};

    /// Observes members 1 and 2. Member 2 neither answers nor is ready, and its pod runs if `runs`.
    fn second_silent(at: u64, applied: u64, list: &[ListedMember], runs: bool) -> Observation {
        let mut observed = observation_at(at, applied, list, &[1, 2]);
        let pod = &mut observed.pods[1];
        (pod.member, pod.ready, pod.running) = (None, false, runs);
        observed
    }

    #[test]
    fn a_voter_that_never_started_next_to_a_single_one_is_a_violation() {
        let mut rule = QuorumIsKept::default();
        assert_eq!(rule.judge(&observation_at(1, 10, &[voter(1)], &[1])), None);
        let grown = observation_at(2, 11, &[voter(1), unstarted_voter(2)], &[1]);
        assert_eq!(rule.judge(&grown), None);
        let evidence = rule.judge(&grown).expect("a violation");
        assert!(evidence.contains("needs 2 live voters for quorum, but has only 1"));
    }

    #[test]
    fn removing_a_live_member_beside_a_dead_one_is_a_violation() {
        let mut rule = QuorumIsKept::default();
        assert_eq!(rule.judge(&observation_at(1, 10, &[1, 2, 3].map(voter), &[1, 2])), None);
        let shrunk = observation_at(2, 11, &[voter(1), voter(3)], &[1]);
        assert_eq!(rule.judge(&shrunk), None);
        assert!(rule.judge(&shrunk).is_some());
        assert_eq!(rule.judge(&shrunk), None, "the violation is reported once");
    }

    #[test]
    fn a_new_voter_may_answer_in_the_next_observation() {
        let mut rule = QuorumIsKept::default();
        assert_eq!(rule.judge(&observation_at(1, 10, &[voter(1)], &[1])), None);
        let both = [voter(1), voter(2)];
        assert_eq!(rule.judge(&observation_at(2, 11, &both, &[1])), None);
        assert_eq!(rule.judge(&observation_at(3, 12, &both, &[1, 2])), None);
        assert_eq!(rule.judge(&observation_at(4, 12, &both, &[1])), None);
    }

    #[test]
    fn liveness_is_remembered_while_no_member_list_is_available() {
        let mut rule = QuorumIsKept::default();
        let three = [voter(1), voter(2), voter(3)];
        assert_eq!(rule.judge(&observation_at(1, 10, &three, &[1, 2, 3])), None);
        assert_eq!(rule.judge(&observation_at(20, 10, &[], &[])), None);
        let late = observation_at(21, 11, &three[..2], &[1]);
        let evidence = rule.judge(&late).or_else(|| rule.judge(&late));
        assert_eq!(evidence, None);
    }

    #[test]
    fn removing_a_dead_member_is_fine() {
        let mut rule = QuorumIsKept::default();
        assert_eq!(rule.judge(&observation_at(1, 10, &[1, 2, 3].map(voter), &[1, 2])), None);
        assert_eq!(rule.judge(&observation_at(2, 11, &[voter(1), voter(2)], &[1, 2])), None);
    }

    #[test]
    fn a_restarted_member_waiting_for_a_leader_is_alive() {
        let silent = |restarts: u32| {
            let mut rule = QuorumIsKept::default();
            let three = [voter(1), voter(2), voter(3)];
            let mut before = observation_at(1, 10, &three, &[1, 2, 3]);
            before.pods.iter_mut().for_each(|pod| pod.running = true);
            assert_eq!(rule.judge(&before), None);
            let steps = [(59, 10, &three[..]), (60, 11, &three[..2])];
            let [between, mut after] = steps.map(|(at, applied, list)| {
                let mut observed = second_silent(at, applied, list, true);
                observed.pods[1].restarts = restarts;
                observed
            });
            assert_eq!(rule.judge(&between), None);
            assert_eq!(rule.judge(&after), None);
            after.at += MEMBERSHIP_CHANGE_TIMEOUT;
            rule.judge(&after)
        };
        assert_eq!(silent(1), None);
        assert!(silent(0).is_some(), "it hangs");
    }

    #[test]
    fn a_new_voter_that_exited_between_observations_was_alive() {
        let grown = |ran: bool| {
            let mut rule = QuorumIsKept::default();
            let both = [voter(1), voter(2)];
            let mut before = observation_at(1, 10, &[voter(1)], &[1, 2]);
            before.pods[1].member = None;
            before.pods[1].running = ran;
            assert_eq!(rule.judge(&before), None);
            let mut after = second_silent(2, 11, &both, ran);
            assert_eq!(rule.judge(&after), None);
            // Kubernetes reports that the container exited.
            after.pods[1].running = false;
            rule.judge(&after).or_else(|| rule.judge(&after))
        };
        assert_eq!(grown(true), None);
        assert!(grown(false).is_some(), "it never ran");
    }

    /// Runs the check on a learner that never answers and is promoted after `after` seconds.
    fn check_silent_learner_promotion(after: u64, runs: bool) -> Option<String> {
        let mut rule = QuorumIsKept::default();
        let silent = |at: u64, list: &[ListedMember]| second_silent(at, 10 + at, list, runs);
        let learns = [voter(1), learner(2)];
        assert_eq!(rule.judge(&silent(1, &learns)), None);
        assert_eq!(rule.judge(&silent(after, &learns)), None);
        let mut steps = after + 1..after + 6;
        steps.find_map(|at| rule.judge(&silent(at, &[voter(1), voter(2)])))
    }

    #[test]
    fn a_learner_that_was_promoted_soon_after_its_start_had_caught_up() {
        assert_eq!(check_silent_learner_promotion(2, true), None);
        assert!(check_silent_learner_promotion(9, true).is_some(), "it never answered");
    }

    #[test]
    fn a_learner_may_be_promoted_before_kubernetes_knows_that_it_runs() {
        assert_eq!(check_silent_learner_promotion(2, false), None);
        assert!(check_silent_learner_promotion(9, false).is_some(), "it never ran");
    }

    #[test]
    fn a_briefly_frozen_new_voter_was_alive() {
        let check = |still: u64| {
            let mut rule = QuorumIsKept::default();
            let both = [voter(1), voter(2)];
            let silent = |at: u64, list: &[ListedMember]| second_silent(at, 10 + at, list, true);
            assert_eq!(rule.judge(&silent(1, &both[..1])), None);
            let found = (2..2 + still).find_map(|at| rule.judge(&silent(at, &both)));
            found.or_else(|| rule.judge(&observation_at(2 + still, 20, &both, &[1, 2])))
        };
        assert_eq!(check(2), None);
        assert!(check(5).is_some(), "it hangs");
    }

    #[test]
    fn members_that_start_together_are_no_change() {
        let mut rule = QuorumIsKept::default();
        let list = [voter(1), voter(2), voter(3)];
        assert_eq!(rule.judge(&observation_at(1, 4, &list, &[1])), None);
        assert_eq!(rule.judge(&observation_at(2, 5, &list, &[1, 2])), None);
    }
}
