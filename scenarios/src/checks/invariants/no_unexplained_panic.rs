//! Invariant: etcd panics only because of data that a fault or the user has destroyed.
//!
//! Source: etcd's robustness tests, which found the panics #18055 and #20271. The kubelet restarts a member that has
//! panicked, so no other check would notice.
//!
//! A removed member is not checked. It has to exit anyway, and every etcd release panics if a `Status` request, such as
//! the harness's own, reaches it in that moment (etcd #21966).

use std::{collections::BTreeMap, time::Duration};

use chaos::{Observation, observation::ObservedPod};

use super::Invariant;

pub(crate) const PANIC_RULE: &str = "etcd panics only on damaged data";

/// How long after data was destroyed a healthy cluster shows that the damage is repaired, and not just unnoticed.
const DAMAGE_DETECTION_PERIOD: Duration = Duration::from_secs(60);

/// How long a panic waits for a member list that shows whether its member was removed.
const MEMBER_LIST_TIMEOUT: Duration = Duration::from_secs(5);

#[derive(Default)]
pub(super) struct NoUnexplainedPanic {
    last_converged: Duration,
    /// The panic that each pod's status showed in the previous observation, by pod UID.
    known: BTreeMap<String, String>,
    /// The ID of the member that last ran in each pod, by pod UID.
    member_ids: BTreeMap<String, u64>,
    undecided: Vec<Panic>,
}

struct Panic {
    at: Duration,
    member_id: Option<u64>,
    evidence: String,
}

impl NoUnexplainedPanic {
    fn take_new_panics(&mut self, observed: &Observation) -> Vec<Panic> {
        self.member_ids.retain(|uid, _| observed.pods.iter().any(|pod| pod.uid == *uid));
        let ids =
            observed.pods.iter().filter_map(|it| Some((it.uid.clone(), member_id(it, observed)?)));
        self.member_ids.extend(ids);
        let panics = || observed.pods.iter().filter_map(|pod| Some((pod, pod.panic.as_ref()?)));
        let new = panics().filter(|(pod, panic)| self.known.get(&pod.uid) != Some(panic));
        let new = new.map(|(pod, panic)| Panic {
            at: observed.at,
            member_id: self.member_ids.get(&pod.uid).copied(),
            evidence: format!("etcd in pod {} crashed {panic}", pod.name),
        });
        let new = new.collect();
        self.known = panics().map(|(pod, panic)| (pod.uid.clone(), panic.clone())).collect();
        new
    }
}

/// A learner can be removed before it has ever answered. It publishes its name as it starts.
fn member_id(pod: &ObservedPod, observed: &Observation) -> Option<u64> {
    pod.member.as_ref().map(|it| it.id).or_else(|| {
        let (_, list) = observed.newest_applied_index_and_member_list()?;
        Some(list.members.iter().find(|it| it.name == pod.name)?.id)
    })
}

impl Panic {
    /// Returns `None` while that is unknown. The member that has panicked may be the one that was asked for the list.
    fn is_of_removed_member(&self, observed: &Observation) -> Option<bool> {
        let Some(id) = self.member_id else { return Some(false) };
        match observed.newest_applied_index_and_member_list() {
            Some((_, list)) => Some(list.members.iter().all(|it| it.id != id)),
            None if observed.pods.len() + observed.external_pods.len() == 1 => Some(false),
            None => (observed.at >= self.at + MEMBER_LIST_TIMEOUT).then_some(false),
        }
    }
}

impl Invariant for NoUnexplainedPanic {
    fn name(&self) -> &'static str {
        PANIC_RULE
    }

    fn source(&self) -> &'static str {
        "etcd's robustness tests, which found the panics #18055 and #20271"
    }

    fn judge(&mut self, observed: &Observation) -> Option<String> {
        let is_explained =
            observed.destroyed.is_some_and(|at| self.last_converged < at + DAMAGE_DETECTION_PERIOD);
        let desired = observed.resource.as_ref().map(|it| it.wanted).filter(|it| *it > 0);
        if desired.is_some_and(|it| observed.check_converged(it).is_ok()) {
            self.last_converged = observed.at;
        }
        let new = self.take_new_panics(observed);
        self.undecided.extend(new.into_iter().filter(|_| !is_explained));
        self.undecided.retain(|it| it.is_of_removed_member(observed) != Some(true));
        let decided =
            self.undecided.iter().position(|it| it.is_of_removed_member(observed).is_some())?;
        Some(self.undecided.remove(decided).evidence)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use chaos::example::{observation_at, voter};

    fn observation(panic: &str, destroyed_at_secs: Option<u64>) -> Observation {
        let pod = ObservedPod { panic: Some(panic.to_owned()), ..ObservedPod::default() };
        let destroyed = destroyed_at_secs.map(Duration::from_secs);
        Observation { pods: vec![pod], destroyed, ..Observation::default() }
    }

    #[test]
    fn each_panic_without_damage_is_reported_once() {
        let mut invariant = NoUnexplainedPanic::default();
        let reported = ["a", "a", "b"].map(|it| invariant.judge(&observation(it, None)).is_some());
        assert_eq!(reported, [true, false, true]);
    }

    #[test]
    fn only_a_member_of_the_cluster_is_checked() {
        let is_reported = |membership: &[_], has_answered: bool| {
            let mut invariant = NoUnexplainedPanic::default();
            let mut before = observation_at(1, 10, &[voter(1), voter(2)], &[1, 2]);
            before.pods[1].member.take_if(|_| !has_answered);
            assert_eq!(invariant.judge(&before), None);
            let mut after = observation_at(2, 11, membership, &[1]);
            let panic = Some("a".to_owned());
            after.pods.push(ObservedPod { member: None, panic, ..before.pods[1].clone() });
            invariant.judge(&after).is_some()
        };
        for has_answered in [true, false] {
            assert!(is_reported(&[voter(1), voter(2)], has_answered));
            assert!(!is_reported(&[voter(1)], has_answered));
        }
    }

    #[test]
    fn a_panic_waits_briefly_for_a_member_list() {
        let is_reported = |later: Observation| {
            let mut invariant = NoUnexplainedPanic::default();
            let before = observation_at(1, 10, &[voter(1), voter(2)], &[1, 2]);
            assert_eq!(invariant.judge(&before), None);
            let panic = Some("a".to_owned());
            let panicked = ObservedPod { member: None, panic, ..before.pods[1].clone() };
            let pods = vec![ObservedPod::default(), panicked];
            assert_eq!(invariant.judge(&Observation { pods, ..before }), None);
            invariant.judge(&later).is_some()
        };
        assert!(is_reported(observation_at(2, 11, &[voter(1), voter(2)], &[1])));
        assert!(!is_reported(observation_at(2, 11, &[voter(1)], &[1])));
        assert!(is_reported(observation_at(6, 11, &[], &[])));
    }

    #[test]
    fn damage_explains_a_panic_until_it_is_repaired() {
        let mut invariant = NoUnexplainedPanic::default();
        assert_eq!(invariant.judge(&observation("a", Some(10))), None);
        invariant.last_converged = Duration::from_secs(70);
        assert_eq!(invariant.judge(&observation("a", Some(10))), None, "still the old panic");
        assert!(invariant.judge(&observation("b", Some(10))).is_some());
    }
}
