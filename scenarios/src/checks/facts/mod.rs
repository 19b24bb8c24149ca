//! Compares the status and the operator's changes with the facts, in every scenario that runs this project's operator
//! on a simulated Kubernetes.
//!
//! | module | rule |
//! |---|---|
//! | [`conditions`] | `Ready` and `Available` are true only if the cluster is |
//! | [`backups`] | `BackedUp` is true only if the store has the data |
//! | [`placement`] | the operator's changes keep the number of nodes and zones that the cluster can lose |
//! | [`window`] | a waiting edit reaches a pod only to repair it |
//! | [`refusal`] | a refused request or edit removes no member later |
//! | [`cycles`] | no member is added and removed again and again |
//! | [`displacement`] | a new member does not keep a voter from its node |

mod backups;
mod conditions;
mod cycles;
mod displacement;
mod placement;
mod refusal;
#[cfg(test)]
mod tests;
mod window;

use std::time::Duration;

use bytes::Bytes;
use chaos::{Observation, Violation, observation::ObservedCluster};
use serde_json::Value;
use simulator::kubernetes::object::Meta;

pub(crate) use self::backups::restorable_times;
use crate::client::KubernetesObjects;

const READY_RULE: &str = "a cluster that differs from its spec is not called ready";
const AVAILABLE_RULE: &str = "a cluster without a Service endpoint is not called available";
const BACKED_UP_RULE: &str = "a cluster is called backed up only if the store has its data";
const PLACEMENT_RULE: &str = "the operator does not weaken the placement of the members";
const WINDOW_RULE: &str = "a waiting edit reaches a pod only to repair it";
const REFUSAL_RULE: &str = "a refused change removes no member later";
const CYCLE_RULE: &str = "no member is added and removed three times without a fault";
const DISPLACEMENT_RULE: &str = "a new member does not keep a voter from its node";

pub(crate) const FACT_RULES: [&str; 8] = [
    READY_RULE,
    AVAILABLE_RULE,
    BACKED_UP_RULE,
    PLACEMENT_RULE,
    WINDOW_RULE,
    REFUSAL_RULE,
    CYCLE_RULE,
    DISPLACEMENT_RULE,
];

/// The rules whose deadline a correct operator can miss on an overloaded host.
pub(crate) const FACT_RULES_WITH_DEADLINE: [&str; 3] = [READY_RULE, AVAILABLE_RULE, BACKED_UP_RULE];

/// One observation of an existing cluster.
#[derive(Clone, Copy)]
struct Facts<'a> {
    observed: &'a Observation,
    resource: &'a ObservedCluster,
    objects: &'a KubernetesObjects,
    has_fault: bool,
}

impl<'a> Facts<'a> {
    fn member_pods(self) -> impl Iterator<Item = &'a Value> {
        let pods = self.objects.pods.iter().map(|it| &**it);
        pods.filter(move |pod| self.observed.pods.iter().any(|it| it.uid == pod.uid()))
    }

    /// Whether the status says `kind=True`, and nothing keeps the operator from correcting that.
    fn claims(self, kind: &str) -> bool {
        self.resource.condition_status(kind) == Some(true) && !self.observed.is_status_unreliable
    }

    fn is_status_current(self) -> bool {
        self.resource.observed_generation == Some(self.resource.generation)
    }

    fn is_converged(self) -> bool {
        self.observed.check_converged(self.resource.wanted).is_ok()
    }
}

/// Measures how long a state has lasted.
#[derive(Debug, Default)]
struct Stopwatch(Option<Duration>);

impl Stopwatch {
    fn has_held_for(&mut self, holds: bool, limit: Duration, now: Duration) -> bool {
        self.0 = self.0.or(Some(now)).filter(|_| holds);
        self.0.is_some_and(|since| now > since + limit)
    }
}

#[derive(Debug, Default)]
pub(crate) struct FactChecks {
    cluster_uid: String,
    ready: Stopwatch,
    available: Stopwatch,
    backups: backups::BackedUpCheck,
    placement: placement::PlacementCheck,
    window: window::WindowCheck,
    refusal: refusal::RefusalCheck,
    cycles: cycles::CycleCheck,
    displacement: displacement::DisplacementCheck,
}

impl FactChecks {
    /// Checks one observation. `read_store` returns the files in the backup store, or `None` if they cannot be judged.
    pub(crate) fn check(
        &mut self,
        observed: &Observation,
        objects: &KubernetesObjects,
        has_fault: bool,
        read_store: &dyn Fn() -> Option<Vec<(String, Bytes)>>,
    ) -> Vec<Violation> {
        let resource = observed.resource.as_ref();
        let Some(resource) = resource.filter(|it| !it.deleting && it.uid == objects.cluster.uid())
        else {
            return Vec::new();
        };
        if resource.uid != self.cluster_uid {
            *self = Self { cluster_uid: resource.uid.clone(), ..Self::default() };
        }
        let facts = Facts { observed, resource, objects, has_fault };
        let found = [
            (READY_RULE, conditions::check_ready(facts, &mut self.ready)),
            (AVAILABLE_RULE, conditions::check_available(facts, &mut self.available)),
            (BACKED_UP_RULE, self.backups.check(facts, read_store)),
            (PLACEMENT_RULE, self.placement.check(facts)),
            (WINDOW_RULE, self.window.check(facts)),
            (REFUSAL_RULE, self.refusal.check(facts)),
            (CYCLE_RULE, self.cycles.check(facts)),
            (DISPLACEMENT_RULE, self.displacement.check(facts)),
        ];
        let violation = |(invariant, evidence): (_, Option<String>)| {
            Some(Violation { invariant, at: observed.at, evidence: evidence? })
        };
        found.into_iter().filter_map(violation).collect()
    }
}
