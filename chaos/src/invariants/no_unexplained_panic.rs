//! Invariant: etcd panics only because of data that a fault or the user has destroyed.
//!
//! Source: etcd's robustness tests, which found the panics #18055 and #20271. The kubelet restarts a member that has
//! panicked, so no other check would notice.

use std::{collections::BTreeMap, time::Duration};

use super::Invariant;
use crate::Observation;

/// How long after data was destroyed a healthy cluster shows that the damage is repaired, and not just unnoticed.
const DAMAGE_DETECTION_PERIOD: Duration = Duration::from_secs(60);

#[derive(Default)]
pub(super) struct NoUnexplainedPanic {
    last_converged: Duration,
    /// The panic that each pod's status showed in the previous observation, by pod UID.
    known: BTreeMap<String, String>,
}

impl Invariant for NoUnexplainedPanic {
    fn name(&self) -> &'static str {
        "etcd panics only on damaged data"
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
        let panics = || observed.pods.iter().filter_map(|pod| Some((pod, pod.panic.as_ref()?)));
        let new = panics().find(|(pod, panic)| self.known.get(&pod.uid) != Some(panic));
        self.known = panics().map(|(pod, panic)| (pod.uid.clone(), panic.clone())).collect();
        let (pod, panic) = new.filter(|_| !is_explained)?;
        Some(format!("etcd in pod {} crashed {panic}", pod.name))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::observation::ObservedPod;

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
    fn damage_explains_a_panic_until_it_is_repaired() {
        let mut invariant = NoUnexplainedPanic::default();
        assert_eq!(invariant.judge(&observation("a", Some(10))), None);
        invariant.last_converged = Duration::from_secs(70);
        assert_eq!(invariant.judge(&observation("a", Some(10))), None, "still the old panic");
        assert!(invariant.judge(&observation("b", Some(10))).is_some());
    }
}
